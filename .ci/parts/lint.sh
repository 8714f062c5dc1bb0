# The lints that .ci/run omits because each needs another build: the documentation, the fuzz targets,
# other features and other systems.
export CARGO_BUILD_WARNINGS=deny

# With --examples, the dependencies have the features that they had for clippy, and are not checked again.
step cargo doc --workspace --no-deps --locked --quiet \
  --lib --examples --bin runner --bin peerd --bin flotilla-simulator
# In the same directory, most dependencies are there already. Nothing is linked, so libFuzzer, which would need a C++
# compiler, is not built.
CUSTOM_LIBFUZZER_PATH=$target/libunused.a step cargo check --quiet --locked --manifest-path fuzz/Cargo.toml --target-dir "$target"
step cargo clippy -p flotilla-os --features portable --locked
# The whole workspace has the features `for-tests`, which the programs must not need.
step cargo check --quiet --locked
# Without the daemon and Remote Execution.
step cargo check --quiet --locked --no-default-features

for system in aarch64-apple-darwin x86_64-pc-windows-gnu; do
  if [ -d "$(rustc --print target-libdir --target $system)" ] || rustup target add $system; then
    TARGET_CC=$PWD/.ci/no-cc TARGET_AR=$PWD/.ci/no-cc \
      step cargo clippy --locked --bins --examples --test portable --target $system --target-dir "$target/ci-ports"
  else
    echo "skipped: lint: needs Rust's target $system"
  fi
done
