# Many simulated histories of a cluster.
cargo run --release --locked -p flotilla-simulator -- histories --count 100000
