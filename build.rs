//! Tells `--version` of a release build which commit it was built from, and sets the linker's options.

use std::env;
use std::process::Command;

fn main() {
    println!("cargo:rerun-if-changed=build.rs");
    // The main thread has 8 MiB of stack on Linux and macOS, which the built-in shell counts on.
    // Windows gives 1 MiB.
    let target = env::var("TARGET").unwrap_or_default();
    if target.ends_with("windows-msvc") {
        println!("cargo:rustc-link-arg=/STACK:8388608");
    } else if target.contains("windows") {
        println!("cargo:rustc-link-arg=-Wl,--stack,8388608");
    }
    let is_debug = env::var("PROFILE").as_deref() != Ok("release");
    // The tests start the programs thousands of times. At a fixed address, a debug build needs no
    // relocation, which is most of its start-up time.
    if is_debug && target == "x86_64-unknown-linux-gnu" {
        println!("cargo:rustc-link-arg=-no-pie");
    }
    // Debug builds name no commit, so that a commit does not make Cargo build the tests again.
    if is_debug {
        return;
    }
    // Without git, or outside a checkout, there is no commit to name.
    let Some(commit) = git(&["rev-parse", "--short=9", "HEAD"]) else {
        return;
    };
    println!("cargo:rustc-env=FLOTILLA_COMMIT={commit}");
    if let Some(log) = git(&["rev-parse", "--git-path", "logs/HEAD"]) {
        println!("cargo:rerun-if-changed={log}");
    }
}

/// What git prints for `args`, or `None` if it fails or prints nothing.
fn git(args: &[&str]) -> Option<String> {
    let output = Command::new("git").args(args).output().ok()?;
    if !output.status.success() {
        return None;
    }
    let text = String::from_utf8(output.stdout).ok()?;
    Some(text.trim().to_owned()).filter(|text| !text.is_empty())
}
