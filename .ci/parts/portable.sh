# The backend of macOS passes the tests of local runs, and runner links for both kinds of Mac.
cargo test --locked --no-fail-fast -p flotilla-os --features portable
with_runnable_tests cargo test --locked --no-fail-fast --features portable --test cli --test portable
.ci/cross aarch64-apple-darwin build --bin runner
.ci/cross x86_64-apple-darwin build --bin runner
