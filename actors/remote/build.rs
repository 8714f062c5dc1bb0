//! Builds the wrapper as a static program, which the library embeds. Cargo cannot give one package of a workspace its own
//! way of linking, so this runs it once more.

use std::error::Error;
use std::path::PathBuf;
use std::process::Command;
use std::{env, fs};

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed=wrapper");
    let out = PathBuf::from(env::var("OUT_DIR")?);
    let target = env::var("TARGET")?;
    let build = |linking: &str| {
        let mut cargo = Command::new(env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
        cargo.args([
            "rustc",
            "--quiet",
            "--manifest-path=wrapper/Cargo.toml",
            "--bin=flotilla-wrapper",
        ]);
        cargo
            .args(["--profile=wrapper", "--target", &target, "--target-dir"])
            .arg(&out);
        // Those of clippy, and flags such as -Ctarget-cpu=native.
        cargo
            .env_remove("RUSTC_WORKSPACE_WRAPPER")
            .env("CARGO_ENCODED_RUSTFLAGS", "");
        cargo
            .args(["--", linking])
            .status()
            .map(|status| status.success())
    };
    if !build("-Ctarget-feature=+crt-static")? {
        println!(
            "cargo::warning=the wrapper of --remote is linked dynamically: install the static C library (libc.a)"
        );
        build("-Ctarget-feature=-crt-static")?
            .then_some(())
            .ok_or("cannot build the wrapper")?;
    }
    fs::copy(
        out.join(target).join("wrapper/flotilla-wrapper"),
        out.join("program"),
    )?;
    Ok(())
}
