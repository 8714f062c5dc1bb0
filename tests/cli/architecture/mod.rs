//! Enforces the rules in ARCHITECTURE.md that Cargo cannot.

use std::fs;
use std::path::Path;

use self::imports::{import_cycles, imports_of};

mod imports;

/// The code of a local run, which must work on other systems with nothing but another `os` crate.
const PORTABLE: [&str; 14] = [
    "actors/pool",
    "actors/run",
    "actors/runtime",
    "actors/scheduler",
    "bin",
    "lib/history",
    "lib/judge",
    "lib/options",
    "lib/plan",
    "lib/report",
    "lib/shell",
    "lib/store",
    "lib/suites",
    "messages",
];

/// The parts of those folders that only Linux has.
const LINUX_ONLY: [&str; 8] = [
    "lib/store/src/blobs",
    "lib/store/src/cleaning.rs",
    "lib/store/src/workspace",
    // This file starts the job process, among others.
    "bin/helper_process.rs",
    "bin/peerd",
    "actors/run/src/distributed",
    "bin/runner/commands/worker/serve.rs",
    "bin/work.rs",
];

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// Returns each line of production code below a folder, as `PATH: CODE`.
fn code_lines(folder: &str) -> Vec<String> {
    let mut lines = Vec::new();
    for entry in walkdir::WalkDir::new(root().join(folder)) {
        let file = entry.unwrap().into_path();
        let path = file.strip_prefix(root()).unwrap().display().to_string();
        if !path.ends_with(".rs") || path.ends_with("tests.rs") || path.contains("/tests/") {
            continue;
        }
        let text = fs::read_to_string(&file).unwrap();
        let code = text.lines().take_while(|line| *line != "mod tests {");
        let code = code.map(str::trim).filter(|line| !line.starts_with("//"));
        lines.extend(code.map(|line| format!("{path}: {line}")));
    }
    assert!(!lines.is_empty(), "{folder} has no code");
    lines
}

/// Returns the lines that contain one of `words`, outside of the paths that may.
fn uses(folders: &[&str], words: &[&str], allowed: &[&str]) -> Vec<String> {
    for path in allowed {
        assert!(
            root().join(path).exists(),
            "{path} is exempt from a rule, but is gone"
        );
    }
    let mut lines: Vec<String> = folders.iter().flat_map(|it| code_lines(it)).collect();
    lines.retain(|line| words.iter().any(|word| line.contains(word)));
    lines.retain(|line| !allowed.iter().any(|path| line.starts_with(path)));
    lines
}

fn manifest(folder: &str) -> toml::Value {
    let text = fs::read_to_string(root().join(folder).join("Cargo.toml")).unwrap();
    toml::from_str(&text).unwrap()
}

/// Returns the folder of each crate in the workspace.
fn crates() -> Vec<String> {
    let mut folders = vec![".".to_owned(), "messages".to_owned()];
    for parent in ["actors", "lib", "tests"] {
        for entry in fs::read_dir(root().join(parent)).unwrap() {
            let entry = entry.unwrap();
            if entry.path().join("Cargo.toml").is_file() {
                folders.push(format!("{parent}/{}", entry.file_name().display()));
            }
        }
    }
    folders
}

#[test]
fn no_library_depends_on_an_actor() {
    let crates = crates();
    let actors = crates
        .iter()
        .filter_map(|folder| folder.strip_prefix("actors/"));
    let names = Vec::from_iter(actors.map(|name| format!("flotilla_{name}::")));
    let mut words = Vec::from_iter(names.iter().map(String::as_str));
    words.push("actix::");
    assert_eq!(uses(&["lib", "messages"], &words, &[]), [""; 0]);
}

#[test]
fn a_local_run_reaches_the_system_through_the_os_crate() {
    let words = [
        "rustix::",
        "nix::",
        "signal_hook::",
        "std::os::",
        "\"/proc",
        "flotilla_os::linux",
    ];
    assert_eq!(uses(&PORTABLE, &words, &LINUX_ONLY), [""; 0]);
}

#[test]
fn runner_names_the_crates_for_linux_in_one_folder() {
    let words = [
        "flotilla_proxy",
        "flotilla_daemon",
        "flotilla_net",
        "flotilla_reapi",
        "flotilla_sandbox",
    ];
    assert_eq!(uses(&PORTABLE, &words, &LINUX_ONLY), [""; 0]);
}

#[test]
fn only_the_project_and_its_layout_name_the_kinds_of_suites() {
    let folders = ["lib/suites/src/interface", "lib/suites/src/listing"];
    let words = [
        "crate::custom",
        "crate::node",
        "crate::test262",
        "crate::v8",
        "crate::wpt",
        "\"test262\"",
        "\"d8\"",
        "\"infra_staging\"",
    ];
    let allowed = [
        "lib/suites/src/listing/layout.rs",
        "lib/suites/src/listing/project.rs",
    ];
    assert_eq!(uses(&folders, &words, &allowed), [""; 0]);
}

#[test]
fn only_the_detection_of_layouts_imports_v8() {
    let words = ["crate::v8", " v8,", " v8}"];
    let allowed = ["lib/suites/src/v8", "lib/suites/src/listing/layout.rs"];
    assert_eq!(uses(&["lib/suites/src"], &words, &allowed), [""; 0]);
}

#[test]
fn the_modules_of_the_daemon_import_each_other_in_one_direction() {
    let cycles = import_cycles(&root().join("actors/daemon/src"), "crate::");
    assert_eq!(cycles, [""; 0]);
}

#[test]
fn unsafe_code_is_forbidden_in_all_crates_but_one() {
    let workspace = &manifest(".")["workspace"];
    assert_eq!(
        workspace["lints"]["rust"]["unsafe_code"].as_str(),
        Some("forbid")
    );
    let mut folders = crates();
    folders.retain(|folder| manifest(folder)["lints"].get("workspace").is_none());
    assert_eq!(folders, ["lib/os"]);
}

#[test]
fn the_crate_that_runs_a_request_reads_no_settings_and_knows_no_loop_of_its_callers() {
    for folder in ["actors/run", "lib/plan"] {
        let dependencies = &manifest(folder)["dependencies"];
        assert!(
            dependencies.get("flotilla-suites").is_some() && dependencies.get("toml").is_none()
        );
    }
    assert_eq!(
        uses(
            &["actors/run", "lib/plan"],
            &["watch", "until_fail", "until-fail", "env::var"],
            // This watches for inputs that change during a run.
            &["actors/run/src/drive/supervise.rs"]
        ),
        [""; 0]
    );
}

#[test]
fn options_settings_and_requests_are_never_lent_for_change() {
    let words = ["&mut Args", "&mut Settings", "&mut RunRequest"];
    assert_eq!(
        uses(&["actors/run", "bin/runner", "lib/plan"], &words, &[]),
        [""; 0]
    );
}

#[test]
fn only_main_parses_a_command_line() {
    let words = ["parse_from", "get_matches", "::parse()"];
    assert_eq!(
        uses(
            &["actors/run", "bin/runner", "lib/plan"],
            &words,
            // `values.rs` is exempt because it passes a setting's value through its option's
            // parser.
            &["bin/runner/mod.rs", "bin/runner/config/values.rs"]
        ),
        [""; 0]
    );
}

#[test]
fn only_help_and_documents_read_a_heading() {
    let allowed = ["bin/runner/args/help.rs", "bin/manual.rs"];
    assert_eq!(uses(&["bin"], &["get_help_heading"], &allowed), [""; 0]);
}

#[test]
fn the_modules_between_the_command_line_and_a_run_import_each_other_in_one_direction() {
    for (folder, prefix) in [
        ("actors/run/src", "crate::"),
        ("actors/run/src/outputs", "crate::outputs::"),
        ("actors/run/src/run", "crate::run::"),
        ("bin/runner", "crate::runner::"),
        ("bin/runner/commands", "crate::runner::commands::"),
        ("bin/runner/resolve", "crate::runner::resolve::"),
        ("lib/plan/src", "crate::"),
        ("lib/plan/src/plan", "crate::plan::"),
    ] {
        assert_eq!(
            import_cycles(&root().join(folder), prefix),
            [""; 0],
            "{folder}"
        );
    }
}

#[test]
fn the_modules_of_the_pool_and_the_libraries_import_each_other_in_one_direction() {
    for (folder, prefix) in [
        ("actors/pool/src", "crate::"),
        ("actors/pool/src/pool", "crate::pool::"),
        ("lib/judge/src", "crate::"),
        ("lib/report/src", "crate::"),
        ("lib/report/src/console", "crate::console::"),
        ("lib/report/src/results", "crate::results::"),
        ("lib/report/src/text", "crate::text::"),
        ("lib/suites/src", "crate::"),
        ("messages/src", "crate::"),
    ] {
        let cycles = import_cycles(&root().join(folder), prefix);
        assert_eq!(cycles, [""; 0], "{folder}");
    }
}

#[test]
fn the_console_the_report_files_and_the_record_are_separate() {
    let imports = |module| imports_of(module, &root().join("lib/report/src"), "crate::");
    assert_eq!(imports("record"), ["text"]);
    assert_eq!(imports("console"), ["record", "results", "text"]);
    assert_eq!(imports("files"), ["record", "results", "text"]);
}

#[test]
fn only_the_launch_of_a_test_prepares_its_process() {
    let words = [
        "fresh_dir",
        "preparation::command(",
        "StdioWiring::Terminal",
    ];
    // A record only notes that a test needs such a preparation.
    let allowed = [
        "actors/pool/src/pool/launch.rs",
        "lib/report/src/record/schema/test.rs",
    ];
    assert_eq!(
        uses(
            &[
                "actors/pool",
                "actors/reapi",
                "actors/run",
                "bin",
                "lib/plan",
                "lib/report"
            ],
            &words,
            &allowed
        ),
        [""; 0]
    );
}

#[test]
#[should_panic = "docs has no code"]
fn a_rule_that_reads_no_file_fails() {
    uses(&["lib/plan", "docs"], &["anything"], &[]);
}

#[test]
#[should_panic = "docs has no modules"]
fn a_search_for_cycles_that_reads_no_file_fails() {
    import_cycles(&root().join("docs"), "crate::");
}

#[test]
fn every_glob_for_mutation_testing_matches_a_file() {
    let text = fs::read_to_string(root().join(".config/mutants.toml")).unwrap();
    let config: toml::Value = toml::from_str(&text).unwrap();
    for glob in config["examine_globs"].as_array().unwrap() {
        let glob = root().join(glob.as_str().unwrap());
        let matcher = globset::Glob::new(glob.file_name().unwrap().to_str().unwrap())
            .unwrap()
            .compile_matcher();
        let entries = fs::read_dir(glob.parent().unwrap()).into_iter().flatten();
        let mut names = entries.map(|entry| entry.unwrap().file_name());
        assert!(
            names.any(|name| matcher.is_match(name)),
            "{} matches nothing",
            glob.display()
        );
    }
}
