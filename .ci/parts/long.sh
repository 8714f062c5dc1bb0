# The large versions of slow tests, and all other ignored tests that have no part of their own.
need_root
cargo_test --tests --no-fail-fast -- --ignored --skip pages:: --skip elsewhere:: --skip .md
