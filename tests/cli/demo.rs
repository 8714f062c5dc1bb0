//! The demo tree: all as expected on the built-in shell, but not for a runner that reads no status files.

use std::path::Path;
use std::process::{Command, Output};

fn demo(args: &[&str]) -> Output {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/demo");
    Command::new(support::runner_path())
        .arg("--root")
        .arg(root)
        .args(["--no-config", "--exit-after-n-failures=0"])
        .args(args)
        // Keeps the history out of the user's own cache.
        .env("XDG_CACHE_HOME", env!("CARGO_TARGET_TMPDIR"))
        .output()
        .unwrap()
}

fn green(args: &[&str]) -> String {
    let output = demo(args);
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    assert_eq!(
        output.status.code(),
        Some(0),
        "{text}\n{}",
        String::from_utf8_lossy(&output.stderr)
    );
    text
}

#[test]
fn the_demo_is_green() {
    let text = green(&[]);
    assert!(text.contains("built-in shell"), "{text}");
    let summary = text.lines().last().unwrap();
    assert!(
        summary.contains(" passed, ") && summary.contains(" failed as expected, "),
        "{text}"
    );
    assert!(
        summary.contains(" skipped (") && !summary.contains("unexpected"),
        "{text}"
    );
}

#[test]
fn the_demo_is_green_in_all_variants() {
    green(&["--variants=exhaustive"]);
}

#[test]
fn skipped_demo_tests_would_fail() {
    let output = demo(&["--run-skipped"]);
    assert_eq!(output.status.code(), Some(1));
}
