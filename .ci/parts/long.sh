# Runs the large versions of slow tests, and all ignored tests that no other part covers.
need_root
cargo_test --tests --no-fail-fast -- --ignored --skip pages:: --skip elsewhere:: --skip .md --skip ten_thousand
WHOLE_MATRICES=1 cargo_test --test cli --test machines --no-fail-fast
