# Checks that the macOS backend passes the local run tests, and that runner links for both Mac architectures.
cargo test --locked --no-fail-fast -p flotilla-os --features portable
with_runnable_tests cargo test --locked --no-fail-fast --features portable --test cli --test portable
.ci/cross aarch64-apple-darwin build --bin runner
.ci/cross x86_64-apple-darwin build --bin runner
