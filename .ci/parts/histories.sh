# Many simulated histories of a cluster.
cargo run --release --locked -p flotilla-simulator -- histories --count "${FLOTILLA_HISTORIES:-100000}"
cargo run --release --locked -p flotilla-simulator -- histories --mode office --count 2000
# Without optimization, this takes more than half an hour.
cargo test --release --locked -p flotilla-scheduler --lib -- --ignored --nocapture ten_thousand
