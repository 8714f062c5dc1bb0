//! Checks that git-ignored files are only sent if the settings refer to them, however the user
//! consented to sending.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;

use support::{Fixture, Ran, assert_output, quoted_runner, runner_path};

const SUITE: &str = "files = '*.sh'\ncommand = 'sh {file}'\n";

/// Returns a repository with one suite, and an ignored key.
fn project(suite_settings: &str) -> Fixture {
    let tree = Fixture::empty();
    tree.file("test/s/a.sh", "");
    tree.file("test/s/suite.toml", [SUITE, suite_settings].concat());
    tree.file(".gitignore", "*.pem\n/cache\n/no-config\n");
    tree.file("keys/deploy.pem", "");
    tree.file("keys/README", "");
    tree.git(&["init"]);
    tree
}

/// Returns what `runner peers -v` prints, which includes the files that would be sent.
fn listing(tree: &Fixture, args: &[&str]) -> String {
    let mut runner = tree.in_environment(runner_path());
    runner.args(["peers", "-v"]).args(args);
    runner
        .current_dir(tree.root())
        .env("HOME", tree.path("no-home"));
    Ran(runner.output().unwrap()).all()
}

/// Runs the tests on a worker, and none locally.
fn on_worker(tree: &Fixture, args: &[&str]) -> Ran {
    let store = Fixture::empty();
    let worker = format!(
        "--launch={} worker --store {}",
        quoted_runner(),
        store.root().display()
    );
    let options = ["--local-jobs=0", "--infra-wait=0", &worker];
    tree.subcommand(&[&options, args].concat())
}

#[track_caller]
fn assert_sent(listing: &str, file: &str) {
    assert!(
        !listing.contains("stay on this machine") && listing.contains(file),
        "{listing}"
    );
}

#[track_caller]
fn assert_left_out(listing: &str, file: &str) {
    assert_sent(listing, "a.sh");
    let (sent, _) = (listing.split_once("paths stay here")).unwrap_or((listing, ""));
    assert!(!sent.contains(file), "{listing}");
}

fn write_settings(tree: &Fixture, file: &str, text: &str, mode: u32) {
    tree.file(file, text);
    fs::set_permissions(tree.path(file), Permissions::from_mode(mode)).unwrap();
}

#[test]
fn no_kind_of_consent_sends_an_ignored_file() {
    let tree = project("");
    assert!(listing(&tree, &[]).contains("stay on this machine"));
    for option in [
        "--network",
        "--peer=127.0.0.1:1",
        "--local-jobs=0",
        "--launch=exit 1",
    ] {
        assert_left_out(&listing(&tree, &[option]), "deploy.pem");
    }
    for setting in ["distribute = true", "network = true", "local-jobs = 0"] {
        for mode in [0o644, 0o600] {
            write_settings(&tree, "runner.toml", setting, mode);
            assert_left_out(&listing(&tree, &[]), "deploy.pem");
        }
    }
}

#[test]
fn the_advice_for_a_missing_directory_works_as_printed() {
    let tree = project("");
    tree.file(".gitignore", "*.pem\n*.o\n/cache\n/gen data\n");
    tree.file("gen data/table", "");
    tree.file("test/s/a.sh", "cat 'gen data/table'");
    for number in 0..20 {
        tree.file(&format!("{number}.o"), "");
    }
    let ran = on_worker(&tree, &[]);
    assert_output(
        &ran,
        1,
        &[
            "not sent to other machines: gen data, 0.o, ",
            "and 15 more\n",
        ],
    );
    let printed = ran.stderr();
    let (_, advice) = printed.split_once("suite.toml: ").unwrap();
    assert_eq!(advice, "inputs = [\"gen data\"]\n");

    assert_output(&on_worker(&tree, &["--inputs=gen data"]), 0, &["1 passed"]);
    write_settings(&tree, "runner.toml", advice, 0o644);
    assert_output(&on_worker(&tree, &[]), 0, &["1 passed"]);
    tree.file("runner.toml", "");
    tree.file("test/s/suite.toml", [SUITE, advice].concat());
    assert_output(&on_worker(&tree, &[]), 0, &["1 passed"]);

    // The hint must not suggest an `inputs` line if only plain files, such as the secret key, are
    // omitted.
    tree.file("test/s/a.sh", "false");
    let ran = on_worker(&tree, &["--inputs=cache"]);
    assert_output(&ran, 1, &["not sent to other machines: 0.o, "]);
    assert!(!ran.all().contains("inputs = "), "{}", ran.all());
}

#[test]
fn the_omitted_paths_hint_lists_no_sent_or_nested_directory() {
    let tree = project("inputs = ['data/table']");
    tree.file(".gitignore", "*.o\n/data\n/cache\n");
    tree.file("data/table", "");
    tree.file("obj/debug/a.o", "");
    tree.file("test/s/a.sh", "false");
    assert_output(&on_worker(&tree, &[]), 1, &["inputs = [\"obj\"]\n"]);
}

#[test]
fn omitted_paths_are_reported_if_the_engine_fails_to_start() {
    let tree = project("");
    tree.file(".gitignore", "/cache\n/build\n");
    tree.file("test/s/suite.toml", "files = '*.sh'");
    tree.program("tools/js", "#!/bin/sh\nexec build/js \"$@\"\n");
    tree.program("build/js", "#!/bin/sh\n");
    let ran = on_worker(&tree, &["--shell=tools/js"]);
    assert_output(&ran, 5, &["the engine does not work"]);
    assert_eq!(
        ran.all().matches(r#"inputs = ["build"]"#).count(),
        1,
        "{}",
        ran.all()
    );
}

#[test]
fn a_scripts_directory_is_sent_only_if_the_script_precedes_the_test_file() {
    let tree = project("");
    tree.file(".gitignore", "/cache\n/out\n/gen\n/private\n");
    for file in [
        "out/cli.sh",
        "out/lib/a",
        "gen/data.sh",
        "gen/key",
        "private/key",
    ] {
        tree.file(file, "");
    }
    let suite = "files = '*.sh'\ncommand = 'sh out/cli.sh {file} gen/data.sh' # not private/key\n\
        exclude = ['private/key']\ndistribute = true";
    tree.file("test/s/suite.toml", suite);
    let listing = listing(&tree, &[]);
    assert_sent(&listing, "out/lib/a");
    assert_sent(&listing, "gen/data.sh");
    assert_left_out(&listing, "/key");
}

#[test]
fn an_excluded_suite_runs_locally_and_the_others_are_distributed() {
    let tree = project("distribute = true\n");
    tree.file("test/t/b.sh", "");
    tree.file("test/t/suite.toml", [SUITE, "distribute = true"].concat());
    write_settings(&tree, "runner.toml", "inputs = ['!/test/t']", 0o644);
    let stays = "all tests in the suite t stay on this machine: `inputs` excludes test/t/b.sh";
    assert_output(&on_worker(&tree, &[]), 5, &[stays, "1 passed"]);
    assert_output(
        &tree.subcommand(&["--launch=exit 1"]),
        0,
        &[stays, "2 passed"],
    );
}

#[test]
fn a_mercurial_checkout_is_only_sent_with_an_explicit_root() {
    let tree = project("distribute = true\n");
    fs::rename(tree.path(".git"), tree.path(".hg")).unwrap();
    let message = listing(&tree, &[]);
    assert!(!message.contains("a.sh"), "{message}");
    let (_, rest) = message.split_once("pass --root ").unwrap();
    let (root, _) = rest.split_once(';').unwrap();
    assert_left_out(&listing(&tree, &["--root", root]), "deploy.pem");
}

#[test]
fn a_tracked_file_or_one_beside_the_tests_is_sent() {
    let tree = project("distribute = true\n");
    tree.git(&["add", "--force", "keys/deploy.pem"]);
    tree.file("test/s/fixture.pem", "");
    let listing = listing(&tree, &[]);
    assert_sent(&listing, "keys/deploy.pem");
    assert_sent(&listing, "test/s/fixture.pem");
}

#[test]
fn a_nested_repository_decides_what_it_ignores() {
    let tree = project("distribute = true\n");
    tree.file("keys/.gitignore", "*.token\n");
    tree.file("keys/a.token", "");
    tree.git_in(&tree.path("keys"), &["init"]);
    assert_left_out(&listing(&tree, &[]), "keys/a.token");
}

#[test]
fn a_root_ignored_by_an_outer_repository_uses_only_its_own_gitignore() {
    let outer = project("");
    outer.file(".gitignore", "*\n");
    outer.file("inner/.gitignore", "*.key\n");
    outer.file("inner/lib/a.key", "");
    outer.file("inner/runner.toml", "");
    outer.file("inner/test/s/a.sh", "");
    outer.file(
        "inner/test/s/suite.toml",
        [SUITE, "distribute = true"].concat(),
    );
    outer.file("inner/lib/data.txt", "");
    let listing = listing(&outer, &["--root=inner"]);
    assert_sent(&listing, "lib/data.txt");
    assert_left_out(&listing, "a.key");
}

#[test]
fn every_kind_of_ignore_file_applies_if_git_fails() {
    let tree = project("distribute = true\n");
    tree.file(".git/index", "damaged");
    tree.file(".git/info/exclude", "*.local");
    tree.file("no-config/git/ignore", "*.global");
    tree.file("keys/deploy.local", "");
    tree.file("keys/deploy.global", "");
    let listing = listing(&tree, &[]);
    assert_sent(&listing, "keys/README");
    assert_left_out(&listing, "keys/deploy");
    assert!(
        listing.contains("cannot tell which files git tracks"),
        "{listing}"
    );
}

#[test]
fn the_reports_of_an_earlier_run_are_not_sent() {
    let tree = project("distribute = true\n");
    write_settings(&tree, "runner.toml", "junit = 'report.xml'", 0o644);
    assert_output(&tree.subcommand(&[]), 0, &["1 passed"]);
    assert!(tree.path("report.xml").exists());
    assert_left_out(&listing(&tree, &[]), "report.xml");
}

#[test]
fn a_checkout_of_node_sends_no_untracked_file_from_outside_its_tests() {
    let tree = Fixture::node(&[("test/parallel/test-a.js", "")]);
    tree.file(".gitignore", "*.pem\n*.node\nconfig.gypi\n/cache\n/out\n");
    for file in [
        "deps/uv/uv.c",
        "keys/deploy.pem",
        "config.gypi",
        "test/addons/a.node",
    ] {
        tree.file(file, "");
    }
    tree.git(&["init"]);
    tree.git(&["add", "--all"]);
    for file in [
        "test/parallel/test-new.js",
        "lib/report.md",
        "repro/report.js",
    ] {
        tree.file(file, "");
    }
    // Files that an untracked nested repository tracks are not part of Node's public sources, so
    // they aren't sent.
    tree.git_in(&tree.path("repro"), &["init"]);
    tree.git_in(&tree.path("repro"), &["add", "--all"]);
    let listing = listing(&tree, &[]);
    for file in [
        "deps/uv/uv.c",
        "config.gypi",
        "test/addons/a.node",
        "test-new.js",
    ] {
        assert_sent(&listing, file);
    }
    assert!(
        !listing.contains("deploy.pem") && !listing.contains("/report."),
        "{listing}"
    );
}

#[test]
fn an_unsent_symlink_is_only_reported_after_a_failure() {
    let tree = project("");
    let outside = Fixture::empty();
    std::os::unix::fs::symlink(outside.root(), tree.path("test/s/tools")).unwrap();
    let ran = on_worker(&tree, &[]);
    assert_output(&ran, 0, &[]);
    assert!(!ran.all().contains("test/s/tools"), "{}", ran.all());
    tree.file("test/s/a.sh", "test -e test/s/tools");
    assert_output(&on_worker(&tree, &[]), 1, &["test/s/tools"]);
}

#[test]
fn the_peers_command_lists_the_ignored_paths_that_leave_and_the_untracked_ones_that_stay() {
    let tree = project("distribute = true\n");
    tree.file(".gitignore", "*.pem\n*.o\n/cache\ngenerated/\n");
    tree.git(&["add", ".gitignore"]);
    for file in [
        "net/key.pem",
        "excluded.pem",
        "generated/a",
        "generated/b",
        ".aws/a",
        ".aws/b",
        ".env",
    ] {
        tree.file(&format!("test/s/{file}"), "");
    }
    let words = |args: &[&str]| {
        let ran = tree.subcommand(&[&["peers", "--inputs=!excluded.pem"], args].concat());
        Vec::from_iter(ran.stdout().split_whitespace()).join(" ")
    };
    let few = words(&[]);
    for list in [
        "would get them: test/s/generated/, test/s/net/key.pem help:",
        "hidden or private: test/s/.aws/, test/s/.env help:",
    ] {
        assert!(few.contains(list), "{few}");
    }
    for number in 10..60 {
        tree.file(&format!("test/s/{number}.o"), "");
    }
    let many = words(&[]);
    assert!(
        many.contains("them: test/s/generated/, test/s/10.o"),
        "{many}"
    );
    assert!(many.contains("test/s/28.o and 32 more"), "{many}");
    assert!(words(&["-v"]).contains("test/s/59.o, test/s/net/key.pem help:"));
}

#[test]
fn a_file_that_a_nested_repository_tracks_is_sent_although_it_is_hidden() {
    let tree = project("distribute = true\n");
    tree.file("test/s/vendor/.tracked", "");
    tree.git_in(&tree.path("test/s/vendor"), &["init"]);
    tree.git_in(&tree.path("test/s/vendor"), &["add", "--all"]);
    tree.file("test/s/vendor/.env", "");
    let listing = listing(&tree, &[]);
    assert_sent(&listing, "vendor/.tracked");
    assert_left_out(&listing, "vendor/.env");
}

#[test]
fn a_suite_that_refers_to_a_private_file_runs_locally_unless_the_file_is_an_input() {
    let tree = project("distribute = true\nenv = { KEY = '{suite}/id' }\n");
    write_settings(&tree, "test/s/id", "", 0o600);
    tree.file("test/s/a.sh", "cat \"$KEY\"");
    let stays = "test/s/id, which is readable only by its owner";
    assert_output(&on_worker(&tree, &[]), 5, &[stays, r#"add "test/s/id" to"#]);
    assert_output(&on_worker(&tree, &["--inputs=test/s/id"]), 0, &["1 passed"]);
}

#[test]
fn each_setting_that_holds_a_path_sends_an_ignored_file() {
    for setting in [
        "flags = ['--table={root}/gen/a.txt']\ncommand = 'sh {file} {flags}'",
        "command = 'sh {file} gen/{name}.txt'",
        "command = 'gen/{name}.txt'",
        "command = 'sh {file}'\nenv = { TABLE = 'gen/a.txt' }",
        "command = 'sh {file}'\nstdin = '{root}/gen/{name}.txt'",
        "command = 'sh {file}'\nsetup = 'cat gen/a.txt'",
        "command = 'sh {file}'\nservice = 'cat gen/a.txt {port}'",
        "command = 'sh {file}'\njudge.expected = '{root}/gen/{name}.txt'",
        "command = 'sh {file} {flags}'\n[[expect]]\ntests = 'a'\nflags = ['gen/a.txt']",
        "command = 'sh {file}'\n[[expect]]\ntests = 'a'\nsetup = 'cat gen/a.txt'",
        "command = 'sh {file}'\n[[override]]\nfiles = 'a.sh'\ncommand = 'sh {file} gen/a.txt'",
    ] {
        let tree = project("");
        tree.file(".gitignore", "/cache\n/gen\n");
        tree.file("gen/a.txt", "");
        tree.file(
            "test/s/suite.toml",
            format!("files = '*.sh'\ndistribute = true\n{setting}"),
        );
        let listing = listing(&tree, &[]);
        assert!(listing.contains("  gen/a.txt\n"), "{setting}\n{listing}");
    }
}

#[test]
fn no_config_keeps_the_exclusions_or_needs_consent_on_the_command_line() {
    let tree = project("distribute = true\n");
    tree.file("test/s/fixture.pem", "");
    tree.file(
        "runner.toml",
        "unknown-key = 1\ninputs = ['keys', '!fixture.pem']",
    );
    assert_left_out(&listing(&tree, &["--no-config"]), ".pem");

    for damaged in ["inputs = ['!fixture.pem'", "inputs = '!fixture.pem'"] {
        tree.file("runner.toml", damaged);
        let message = listing(&tree, &["--no-config"]);
        assert!(
            message.contains("stay on this machine") && !message.contains("a.sh"),
            "{message}"
        );
        for consent in ["--network", "--launch=exit 1"] {
            let listing = listing(&tree, &["--no-config", consent]);
            assert_sent(&listing, "a.sh");
            assert_sent(&listing, "the exclusions in runner.toml cannot be read");
        }
    }
}
