//! The `run:` steps of the recipe in docs/ci.md, on the demo tree.

use std::path::Path;
use std::process::Command;

/// Returns the scripts of the `run: |` steps in a text: the lines below each that are indented further.
fn steps(text: &str) -> Vec<String> {
    let indent = |line: &str| line.len() - line.trim_start().len();
    let lines: Vec<&str> = text.lines().collect();
    let starts = lines
        .iter()
        .enumerate()
        .filter(|(_, line)| line.trim() == "run: |");
    starts
        .map(|(at, start)| {
            let below = lines[at + 1..]
                .iter()
                .take_while(|line| indent(line) > indent(start));
            below
                .map(|line| line.trim_start())
                .collect::<Vec<_>>()
                .join("\n")
        })
        .collect()
}

#[test]
fn the_steps_of_the_recipe_run_both_shards() {
    let repository = Path::new(env!("CARGO_MANIFEST_DIR"));
    let steps = steps(&std::fs::read_to_string(repository.join("docs/ci.md")).unwrap());
    assert_eq!(steps.len(), 1, "{steps:?}");
    let dir = tempfile::tempdir().unwrap();
    let copied = Command::new("cp")
        .arg("-R")
        .arg(repository.join("tests/demo/."))
        .arg(dir.path())
        .status();
    assert!(copied.unwrap().success());
    let programs = Path::new(support::runner_path()).parent().unwrap();
    let path = format!(
        "{}:{}",
        programs.display(),
        std::env::var("PATH").unwrap_or_default()
    );
    let mut tests = 0;
    for shard in ["1", "2"] {
        // As GitHub Actions runs a step.
        let output = Command::new("bash")
            .args(["--noprofile", "--norc", "-eo", "pipefail", "-c", &steps[0]])
            .current_dir(dir.path())
            .env("PATH", &path)
            .env("XDG_CACHE_HOME", dir.path().join("cache"))
            .envs([
                ("SHARD", shard),
                ("SHARDS", "2"),
                ("CI", "true"),
                ("GITHUB_ACTIONS", "true"),
            ])
            .env("GITHUB_STEP_SUMMARY", dir.path().join("summary.md"))
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
        let report =
            std::fs::read_to_string(dir.path().join(format!("results-{shard}.xml"))).unwrap();
        tests += report.matches("<testcase ").count();
        assert!(dir.path().join(format!("results-{shard}.json")).exists());
    }
    assert!(tests > 100, "{tests}");
    let summary = std::fs::read_to_string(dir.path().join("summary.md")).unwrap();
    assert!(
        summary.contains("### Tests (shard 1 of 2)") && summary.contains("(shard 2 of 2)"),
        "{summary}"
    );
}
