//! Checks which build a run tests, and the configuration name under which the history stores its
//! results, for each project layout and source of settings.
//!
//! The names in the snapshots are keys in users' existing histories. Changing one loses the results
//! stored under it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::fs;

use support::{BUILD_CONFIG, Fixture, Ran, runs};

/// A program that logs its path, and passes as an engine or as a GoogleTest binary with one test.
const PROGRAM: &str = r#"#!/bin/sh
case $1 in
  --gtest_list_tests) printf 'A.\n  a\n'; exit ;;
  --gtest_filter=*) echo "[       OK ] A.a" ;;
  *cli) exec "$@" ;;
esac
case $* in *a.js*|*A.a*) echo "$0" >> "$FIXTURE/ran" ;; esac
"#;

/// Runs each row in a new project, and returns a transcript of what was tested.
///
/// A row is a command line with some special words. `ORIGIN:KEY=VALUE` adds a setting, where
/// `ORIGIN` is `user`, `project`, `profile` or `env`. `path:dir=DIR` adds a directory to `PATH`.
/// `$OUTSIDE` is a directory outside the project with the programs `e` and `interpreter`.
///
/// For each program in the project that a row ran, the row is repeated with that program broken,
/// and must then fail.
fn table(project: impl Fn() -> Fixture, rows: &[&str]) -> String {
    let outside = Fixture::empty();
    outside.program("e", PROGRAM);
    outside.program("interpreter", PROGRAM);
    let outside = outside.root().display().to_string();

    let mut text = String::new();
    let repeated = Vec::from_iter(support::sample(rows));
    for row in rows {
        let tree = project();
        let ran = run(&tree, &row.replace("$OUTSIDE", &outside));
        for program in programs_that_ran(&tree)
            .iter()
            .filter(|path| !path.starts_with('/') && repeated.contains(&row))
        {
            let broken = project();
            broken.program(
                program,
                PROGRAM.to_owned()
                    + "case $* in *a.js*|*A.a*) exit 1 ;; esac\n"
                    + &runs::text(&tree, program)[PROGRAM.len()..],
            );
            let ran = run(&broken, &row.replace("$OUTSIDE", &outside));
            assert_eq!(
                ran.code(),
                Some(1),
                "{row} with a broken {program}: {}",
                ran.all()
            );
        }
        writeln!(text, "$ {row}").unwrap();
        for line in tree.redact(&outcome(&tree, &ran)).lines() {
            writeln!(text, "    {}", line.replace(&outside, "$OUTSIDE")).unwrap();
        }
    }
    text
}

fn run(tree: &Fixture, row: &str) -> Ran {
    let mut command = runs::command(tree, "--events events.ndjson");
    let mut files = BTreeMap::from([("runner.toml", String::new())]);
    for word in row.split_whitespace() {
        let Some((origin, setting)) = word.split_once(':') else {
            command.arg(word);
            continue;
        };
        let (key, value) = setting.split_once('=').unwrap();
        let (file, table) = match origin {
            "user" => ("no-config/flotilla/runner.toml", ""),
            "project" => ("runner.toml", ""),
            "path" => {
                command.env(
                    "PATH",
                    format!("{value}:{}", std::env::var("PATH").unwrap()),
                );
                continue;
            }
            "profile" => {
                command.arg("--profile=p");
                ("runner.toml", "profile.p.")
            }
            _ => {
                let key = key.to_uppercase().replace('-', "_");
                command.env(format!("FLOTILLA_RUNNER__{key}"), value);
                continue;
            }
        };
        writeln!(files.entry(file).or_default(), "{table}{key} = '{value}'").unwrap();
    }
    for (file, text) in files {
        tree.file(file, text);
    }
    Ran(command.output().unwrap())
}

/// Returns the programs that have run tests, relative to the root if they are inside it.
fn programs_that_ran(tree: &Fixture) -> Vec<String> {
    let log = fs::read_to_string(tree.path("ran")).unwrap_or_default();
    let log = log.replace(&format!("{}/", tree.root().display()), "");
    Vec::from_iter(BTreeSet::from_iter(log.lines().map(String::from)))
}

/// Returns the run's messages, the programs that ran its tests, and its configurations.
fn outcome(tree: &Fixture, ran: &Ran) -> String {
    let mut text = ran.stderr();
    if ran.code() != Some(0) {
        return format!("{text}{}", ran.0.status);
    }
    let programs = programs_that_ran(tree);
    writeln!(text, "ran: {}", programs.join(" ")).unwrap();
    let info = &runs::lines(&runs::text(tree, "events.ndjson"))[0]["run"];
    write!(text, "stored as: {}", info["configuration"]).unwrap();
    if let Some(by_suite) = info.get("suite_configurations") {
        write!(text, " {by_suite}").unwrap();
    }
    text
}

/// Returns a project with the builds `build` and `asan`, and a suite with this command.
fn plain(command: &str) -> Fixture {
    let tree = Fixture::empty();
    for build in ["build", "asan"] {
        for program in ["e", "cli", "units", "slow"] {
            tree.program(&format!("{build}/{program}"), PROGRAM);
        }
    }
    let suite = format!("files = '*.js'\ncommand = '{command}'");
    tree.file("test/s/suite.toml", suite);
    tree.file("test/s/a.js", "");
    tree
}

#[test]
fn an_engine() {
    let rows = [
        "project:shell=build/e",
        "project:shell=build/e --shell asan/e",
        "project:shell=build/e --outdir build",
        "project:shell=build/e --outdir asan",
        "project:shell=build/e --outdir asan --shell asan/e",
        "project:shell=build/e --shell-dir asan",
        "project:shell=build/e --shell-dir .",
        "project:shell=build/e profile:outdir=asan",
        "project:shell=build/e profile:outdir=asan s",
        "project:shell=build/e profile:outdir=asan --outdir build",
        "project:shell=build/e profile:outdir=asan --shell asan/e",
        "project:shell=build/e profile:outdir=asan profile:shell=asan/e",
        "project:shell=build/e project:outdir=asan",
        "project:shell=build/e --mode debug",
        "project:shell=build/e --mode debug,release",
        "profile:shell=build/e env:outdir=asan",
        "profile:shell=build/e env:outdir=asan env:shell=asan/e",
        "profile:shell=build/e env:outdir=build",
        "user:shell=build/e project:outdir=asan",
        "project:shell=$OUTSIDE/interpreter --outdir asan",
        "project:shell=builtin --outdir asan",
        "project:shell=build/e --outdir test",
        "project:shell=asan/e --outdir build",
        "project:outdir=asan project:shell=asan/e --outdir build",
        "project:outdir=test project:shell=build/e --outdir asan",
        "project:shell=build/e profile:outdir=test --outdir asan",
        "path:dir=$OUTSIDE project:shell=interpreter --outdir asan",
    ];
    insta::assert_snapshot!(table(|| plain("{shell} {file}"), &rows));
}

#[test]
fn builds_beside_and_inside_the_configured_one() {
    let project = || {
        let tree = plain("{shell} {file}");
        for program in [
            "target/release/e",
            "target/debug/e",
            "target/debug/units",
            "build/bin/e",
            "build/tests/debug/bin/e",
            "stale/e",
            "stale/bin/other",
        ] {
            tree.program(program, PROGRAM);
        }
        tree
    };
    let rows = [
        "project:shell=target/release/e --outdir target/debug",
        "project:shell=build/bin/e --outdir build/tests/debug",
        "project:shell=build/bin/e --outdir asan",
        // The shorter tail `stale/e` exists, but may be any program.
        "project:shell=build/bin/e --outdir stale",
        "project:shell=build/units project:gtest=asan/units --outdir target/debug",
    ];
    insta::assert_snapshot!(table(project, &rows));
}

#[test]
fn an_engine_that_gets_the_build() {
    let rows = [
        "project:shell=$OUTSIDE/interpreter",
        "path:dir=$OUTSIDE project:shell=$OUTSIDE/interpreter --outdir asan",
        "path:dir=$OUTSIDE project:shell=interpreter profile:outdir=asan",
        "path:dir=$OUTSIDE project:shell=interpreter env:shell-dir=asan",
        "project:shell=$OUTSIDE/interpreter --outdir asan --shell $OUTSIDE/interpreter",
        // Each of these shells may be another build of the engine, so it must not be used to test
        // `asan`.
        "project:shell=$OUTSIDE/interpreter --outdir asan",
        "path:dir=$OUTSIDE project:shell=e --outdir asan",
        "project:shell=build/e --outdir asan",
        "path:dir=build project:shell=e --outdir test",
    ];
    insta::assert_snapshot!(table(|| plain("{shell} {build}/cli {file}"), &rows));
}

#[test]
fn a_program_in_the_build() {
    let rows = [
        "",
        "--outdir build",
        "--outdir ./asan/",
        "--outdir out",
        "--outdir asan,build",
        "user:outdir=build project:outdir=asan",
        "project:shell=build/e --outdir asan",
        "project:shell-dir=build --outdir asan",
        "project:shell-dir=build --shell-dir asan",
        "project:outdir=build --shell-dir asan",
    ];
    insta::assert_snapshot!(table(|| plain("{build}/e {file}"), &rows));
}

#[test]
fn google_test_binaries() {
    let rows = [
        "project:gtest=build/units",
        "user:gtest=build/units",
        "profile:gtest=asan/units",
        "env:gtest=asan/units",
        "./asan/units",
        "./asan/units ./build/units",
        "project:gtest=build/units ./build/units",
        "project:gtest=build/units ./asan/units",
        "project:gtest=build/units --gtest asan/units",
        "project:gtest=build/units profile:gtest=build/slow",
        "project:gtest=build/units profile:gtest=build/units",
        "project:gtest=build/units --outdir build",
        "project:gtest=build/units --outdir asan",
        "project:gtest=build/units profile:outdir=asan",
        "project:gtest=build/units profile:outdir=asan s",
        "project:gtest=build/units profile:outdir=asan ./asan/units",
        "project:gtest=build/units profile:outdir=asan ./build/units",
        "project:gtest=build/units profile:outdir=asan profile:gtest=asan/units",
        "profile:gtest=build/units --outdir asan",
        "project:gtest=build/units --outdir asan ./asan/units",
        "project:gtest=build/units --outdir test",
    ];
    insta::assert_snapshot!(table(|| plain("{build}/e {file}"), &rows));
}

#[test]
fn an_interpreter_is_accepted_for_every_selection_unless_the_build_has_its_own() {
    let tree = plain("{shell} {build}/cli {file}");
    tree.file("runner.toml", "shell = 'sh'");
    tree.file("test/t/suite.toml", "files = '*.js'");
    tree.file("test/t/a.js", "");
    runs::runner(&tree, "--outdir asan", 0);
    assert!(
        runs::runner(&tree, "--outdir asan t", 0)
            .stderr()
            .contains("--outdir has no effect")
    );
    tree.program("asan/bin/sh", PROGRAM);
    runs::runner(&tree, "--outdir asan t", 0);
    assert!(programs_that_ran(&tree).contains(&"asan/bin/sh".into()));
}

#[test]
fn a_directory_does_not_hide_a_program_in_path() {
    let tree = plain("{shell} {file}");
    tree.file("runner.toml", "shell = 'sh'");
    tree.file("sh/README", "");
    runs::runner(&tree, "", 0);
}

/// Returns a checkout of V8 with these builds.
fn v8(builds: &[&str]) -> Fixture {
    let tree = Fixture::with(&[("a", "")]);
    fs::remove_dir_all(tree.path("out")).unwrap();
    for build in builds {
        let is_debug = format!(r#""is_debug": {}"#, build.ends_with("debug"));
        let config = BUILD_CONFIG.replace(r#""is_debug": false"#, &is_debug);
        tree.file(&format!("{build}/v8_build_config.json"), config);
        tree.program(&format!("{build}/d8"), PROGRAM);
    }
    tree
}

#[test]
fn v8_builds() {
    let rows = [
        "",
        "--outdir out/x64.debug",
        "--outdir out --arch x64 --mode debug",
        "--mode debug,release --arch x64",
        "--outdir out/x64.release --mode debug",
        "env:outdir=out/x64.release",
        "env:outdir=out/x64.release --arch x64 --mode debug",
        "env:outdir=out/x64.release --mode debug,release",
        "env:outdir=out/x64.release --arch arm64",
        "env:outdir=out.gn/asan --arch x64 --mode release",
        "env:outdir=out/x64.release --gn",
        "project:outdir=out/x64.release project:mode=debug",
        "project:outdir=out/x64.release project:shell=out/x64.release/d8 --mode debug",
        "project:shell=out/x64.release/d8 --outdir out/x64.debug",
        "project:shell=out/x64.release/d8 --gn",
        "project:shell=out/x64.release/d8 --mode debug",
        "project:shell-dir=out/x64.release --mode debug",
        "project:shell=$OUTSIDE/e --mode debug",
        "project:shell=$OUTSIDE/interpreter --outdir out/x64.debug",
        "project:outdir=out/x64.debug --shell $OUTSIDE/e",
        "project:outdir=out/x64.debug --gc-stress --extra-flags=--jitless",
    ];
    let builds = ["out/x64.release", "out/x64.debug", "out.gn/asan"];
    insta::assert_snapshot!(table(|| v8(&builds), &rows));
}

#[test]
fn the_only_v8_build() {
    let rows = ["", "--outdir out", "--outdir ./out"];
    let tables = ["out/x64.release", "out.gn/asan"].map(|build| table(|| v8(&[build]), &rows));
    insta::assert_snapshot!(tables.join("\n"));
}

#[test]
fn node_builds() {
    let node = || {
        let tree = Fixture::node(&[("parallel/test-a.js", "")]);
        let answers = runs::text(&tree, "out/Release/node");
        let program = format!("{PROGRAM}{answers}");
        for build in ["out/Release", "out/Debug", "asan/Release"] {
            tree.program(&format!("{build}/node"), &program);
        }
        tree
    };
    let rows = [
        "",
        "--outdir out",
        "--mode debug",
        "profile:outdir=asan",
        "project:outdir=asan --mode release",
        "project:shell=out/Release/node --outdir asan",
        "project:shell=out/Release/node --outdir out/Debug",
        "project:shell=out/Debug/node --outdir asan",
        "project:shell=out/Release/node --outdir asan --shell asan/Release/node",
    ];
    insta::assert_snapshot!(table(node, &rows));
}

#[test]
fn a_listing_needs_no_consistent_build() {
    let tree = plain("{shell} {file}");
    tree.file("runner.toml", "shell = 'build/e'");
    for words in ["--outdir asan --list", "--mode debug,release --list"] {
        assert!(runs::runner(&tree, words, 0).stdout().contains("s/a"));
    }
}
