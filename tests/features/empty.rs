//! This package only enables features. See its `Cargo.toml`.

fn main() {}
