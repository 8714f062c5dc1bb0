# Checks that everything compiles with the minimum Rust version that Cargo.toml promises.
minimum=$(sed -n 's/^rust-version = "\(.*\)"$/\1/p' Cargo.toml)
rustup run "$minimum" cargo --version || rustup toolchain install "$minimum" --profile minimal --no-self-update ||
  skip "Rust $minimum"
rustup run "$minimum" cargo check --quiet --locked --workspace --all-targets --target-dir "$target/ci-msrv"
