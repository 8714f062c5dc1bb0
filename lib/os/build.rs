//! Compiles the library that pauses engines, for `process::preload` to embed.

use std::path::PathBuf;
use std::process::Command;
use std::{env, fs, io};

const SOURCE: &str = "src/process/preload/library.rs";

fn main() -> io::Result<()> {
    // The library also includes `protocol.rs`.
    println!("cargo::rerun-if-changed=src/process/preload");
    let variable = |name| env::var(name).unwrap_or_default();
    let library = PathBuf::from(variable("OUT_DIR")).join("preload.so");
    // The library relies on the constants and the calling conventions of these targets.
    let is_supported = variable("CARGO_CFG_TARGET_OS") == "linux"
        && variable("CARGO_CFG_TARGET_POINTER_WIDTH") == "64"
        && ["x86_64", "aarch64"].contains(&&*variable("CARGO_CFG_TARGET_ARCH"));
    if is_supported {
        let mut rustc = Command::new(variable("RUSTC"));
        rustc
            .args([SOURCE, "--edition=2024", "--crate-type=cdylib"])
            .args(["--target", &variable("TARGET"), "-o"])
            .arg(&library)
            .args(["-Cpanic=abort", "-Copt-level=s", "-Clto", "-Cstrip=symbols"])
            // The library uses the C library of whichever engine loads it, so it must name none.
            // That lets a static build for musl pause an engine that was built for glibc.
            .args(["-Ctarget-feature=-crt-static", "-Clink-arg=-nostdlib"]);
        if let Ok(linker) = env::var("RUSTC_LINKER") {
            rustc.arg(format!("-Clinker={linker}"));
        }
        if rustc.status()?.success() {
            return Ok(());
        }
        // The library only saves time, so an unusual linker must not prevent the installation.
        println!("cargo::warning=cannot build {SOURCE}, so tests will not be forked from engines");
    }
    fs::write(library, [])
}
