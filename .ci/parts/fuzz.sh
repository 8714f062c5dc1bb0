# Runs each fuzz target for a limited time.
# Cargo also refuses a nightly that is too old, which rustup then updates.
cargo +nightly check --quiet --locked -p flotilla-options || rustup toolchain install --profile minimal nightly ||
  skip "a current nightly Rust"
cargo fuzz --version >/dev/null 2>&1 || cargo install --locked --quiet cargo-fuzz || skip "cargo-fuzz"
status=0
for file in fuzz/fuzz_targets/*.rs; do
  step cargo +nightly fuzz run "$(basename "$file" .rs)" -- -max_total_time="${FLOTILLA_FUZZ_SECONDS:-60}" || status=1
done
exit $status
