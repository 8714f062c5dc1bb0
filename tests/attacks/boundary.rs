//! Tests of the outer layer of `runner --sandbox`: what can cross the boundary, what is rejected,
//! and how the wrapper acts on behalf of `runner`.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use flotilla_messages::for_tests::processes_in;
use rustix::process::{Pid, Signal, kill_process};
use support::terminal::Terminal;
use support::{Fixture, Ran, runner_path, until};

use crate::guest::hostile_tree;
use crate::trees::{CANARY, User, below, says, scripts};

/// Runs a command line with `--sandbox` in the root of a tree.
fn run(user: &User, tree: &Fixture, words: &str) -> Ran {
    Ran(command(user, &tree.root(), words).output().unwrap())
}

fn command(user: &User, dir: &Path, words: &str) -> Command {
    let mut command = user.command_in(dir);
    command.args(words.split_whitespace()).arg("--sandbox");
    command
}

fn shown(user: &User, path: &str) -> String {
    user.path(path).display().to_string()
}

#[test]
fn what_cannot_work_inside_is_a_usage_error() {
    let user = User::new();
    let tree = scripts("", ": >ran");
    for words in [
        "--network",
        "--peer=beta",
        "--ssh=beta",
        "--launch=true",
        "--listen=127.0.0.1:0",
        "--slurm=1",
        "--remote=grpc://beta",
        "--baseline=old",
        "--debugger=gdb",
        "--open",
        "--local-jobs=0",
        "bisect s/a --build=true",
        "peers",
    ] {
        let name = words.split([' ', '=']).next().unwrap();
        let expected = [name, "cannot be used with --sandbox"];
        says(&run(&user, &tree, words), 2, &expected);
    }
    assert!(!tree.path("ran").exists());
}

#[test]
fn the_checkout_is_neither_the_system_nor_the_home_nor_behind_a_strangers_link() {
    let user = User::new();
    let tree = scripts("", "");
    symlink(user.path(".ssh"), tree.path("link")).unwrap();
    let above_home = user.path("").parent().unwrap().display().to_string();
    for (root, reason) in [
        ("/", "a system directory"),
        ("/usr", "a system directory"),
        ("/proc/self/cwd", "a system directory"),
        (&shown(&user, ""), "your home directory"),
        (&above_home, "your home directory"),
        ("link", "is a symlink"),
        ("link/.", "is a symlink"),
        ("missing", "No such file"),
    ] {
        let ran = run(&user, &tree, &format!("--root={root}"));
        says(&ran, 2, &[root.trim_end_matches(['.', '/']), reason]);
    }
}

#[test]
#[ignore = "needs confinement"]
fn the_root_is_not_searched_for_above_the_current_directory() {
    let user = User::new();
    let tree = scripts("", "");
    let below_root = |words| {
        Ran(command(&user, &tree.path("test/s"), words)
            .output()
            .unwrap())
    };
    says(&below_root(""), 2, &["--sandbox does not look above it"]);
    says(&below_root("--root=../.."), 0, &["1 passed"]);
}

#[test]
#[ignore = "needs confinement"]
fn the_users_own_link_may_lead_to_the_checkout_and_to_an_input() {
    let user = User::new();
    user.file("data/file", "", 0o644);
    let tree = scripts("", &format!("cat {}", shown(&user, "alias/file")));
    symlink(tree.root(), user.path("checkout")).unwrap();
    symlink("data", user.path("alias")).unwrap();
    let (root, input) = (shown(&user, "checkout"), shown(&user, "alias"));
    says(&run(&user, &tree, &format!("--root={root}")), 1, &[]);
    let ran = run(&user, &tree, &format!("--root={root} --inputs={input}"));
    says(&ran, 0, &["1 passed", &shown(&user, "data")]);
}

#[test]
#[ignore = "needs confinement"]
fn without_user_namespaces_nothing_runs_and_the_fix_is_named() {
    let user = User::new();
    let (tree, tools) = (scripts("", ": >ran"), hostile_tree());
    for lacking in ["without-namespaces", "without-landlock"] {
        let mut command = Command::new(tools.path("attack"));
        command.args([lacking, runner_path(), "--sandbox"]);
        command.current_dir(tree.root()).env("HOME", user.path(""));
        let ran = Ran(command.output().unwrap());
        let fix = (lacking == "without-namespaces").then_some("unprivileged_userns=0");
        says(&ran, 5, fix.as_slice());
        assert!(!tree.path("ran").exists(), "{lacking}");
    }
}

#[test]
#[ignore = "needs confinement"]
fn a_checkouts_settings_apply_but_cannot_change_the_boundary() {
    let user = User::new();
    let key = shown(&user, ".ssh/key");
    let tree = scripts("", &format!("[ $PREFIXED ] && ! cat {key}"));
    tree.file("runner.toml", "command-prefix = 'env PREFIXED=1'");
    says(&run(&user, &tree, ""), 0, &["1 passed"]);

    user.file(".config/flotilla/runner.toml", "sandbox = true", 0o600);
    let secrets = shown(&user, ".ssh");
    for (setting, advice) in [
        ("sandbox = false".into(), "cannot be set by a checkout"),
        (format!("inputs = ['{secrets}']"), "--inputs"),
        (format!("shell = '{key}'"), "--inputs"),
        (format!("outdir = '{secrets}'"), "--inputs"),
        (format!("junit = '{key}'"), "--junit"),
    ] {
        tree.file("runner.toml", &setting);
        let ran = Ran(user.command_in(&tree.root()).output().unwrap());
        says(&ran, 2, &[advice]);
    }
    assert_eq!(fs::read_to_string(key).unwrap(), CANARY);
}

#[test]
#[ignore = "needs confinement"]
fn a_project_that_init_has_set_up_needs_no_further_option() {
    let user = User::new();
    let tree = Fixture::empty();
    support::copy(&support::test262::checkout().root(), &tree.path("test262"));
    let engine = format!("#!/bin/sh\nexec {} shell \"$@\"", runner_path());
    tree.program("build/myjs", engine);
    let init = run(&user, &tree, "init --shell build/myjs");
    says(&init, 0, &[]);
    let outside = Ran(user.command_in(&tree.root()).output().unwrap());
    let inside = run(&user, &tree, "");
    let counts = |ran: &Ran| {
        let summary = ran.stdout().lines().last().unwrap().to_owned();
        (ran.code(), summary.split('(').next().unwrap().to_owned())
    };
    assert!(counts(&inside).1.contains("passed"), "{}", inside.all());
    assert_eq!(counts(&inside), counts(&outside));
}

#[test]
#[ignore = "needs confinement"]
fn the_history_is_private_to_sandboxed_runs_of_one_checkout() {
    let user = User::new();
    let cache = shown(&user, ".cache");
    let tree = scripts("", &format!("find {cache} /run/flotilla -type f; exit 1"));
    for _ in 0..2 {
        let ran = run(&user, &tree, "");
        says(&ran, 1, &[]);
        assert!(!ran.all().contains("sqlite"), "{}", ran.all());
    }
    says(&run(&user, &tree, "why s/a"), 0, &["Run 2"]);
    says(&run(&user, &tree, "history"), 0, &["s/a"]);
    says(&run(&user, &tree, "--rerun-failed"), 1, &["1 failed"]);

    let unsandboxed = user.run(&tree, &["runs", "replay"]);
    let other_checkout = run(&user, &scripts("", ""), "runs replay");
    for ran in [unsandboxed, other_checkout] {
        assert!(!ran.all().contains("s/a"), "{}", ran.all());
    }
}

#[test]
#[ignore = "needs confinement"]
fn a_cache_that_the_checkout_can_reach_or_that_was_planted_is_not_used() {
    let user = User::new();
    let tree = scripts("", "");
    fs::create_dir(user.path("victim")).unwrap();
    fs::create_dir_all(user.path("planted/flotilla")).unwrap();
    symlink(user.path("victim"), user.path("planted/flotilla/sandbox")).unwrap();
    symlink(user.path("victim"), tree.path("cache")).unwrap();
    symlink(tree.path("cache"), user.path("into-the-checkout")).unwrap();
    for cache in [
        tree.path("cache"),
        user.path("into-the-checkout"),
        user.path("planted"),
    ] {
        let mut command = command(&user, &tree.root(), "");
        let ran = Ran(command.env("XDG_CACHE_HOME", &cache).output().unwrap());
        says(&ran, 0, &["1 passed"]);
        assert!(below(&user.path("victim")).is_empty(), "{cache:?}");
    }
}

#[test]
#[ignore = "needs confinement"]
fn reports_outside_the_checkout_are_written_by_runner_alone() {
    let user = User::new();
    let names = ["r.xml", "r.json", "r.tap", "r.html", "r.ndjson", "known"];
    let options = "junit json-report logfile html events write-expectations".split(' ');
    let paths = names.map(|name| shown(&user, name));
    let summary = user.file("summary.md", "earlier\n", 0o644);
    let attack = format!(
        "for f in {} {summary}; do [ -e $f ] && echo REACHED; done; exit 1",
        paths.join(" ")
    );
    let tree = scripts("", &attack);
    let mut command = command(&user, &tree.root(), "");
    for (option, path) in options.zip(&paths) {
        command.arg(format!("--{option}={path}"));
    }
    command.env("GITHUB_ACTIONS", "true");
    let ran = Ran(command
        .env("GITHUB_STEP_SUMMARY", &summary)
        .output()
        .unwrap());
    assert!(!ran.all().contains("REACHED"), "{}", ran.all());
    for path in paths.iter().chain([&summary]) {
        let text = fs::read_to_string(path).unwrap();
        assert!(text.len() > "earlier\n".len(), "{path}: {}", ran.all());
    }
    assert!(
        fs::read_to_string(summary)
            .unwrap()
            .starts_with("earlier\n")
    );
}

#[test]
#[ignore = "needs confinement"]
fn runner_reads_no_outside_report_through_a_link_of_the_checkout() {
    let user = User::new();
    let log = user.file("earlier.log", CANARY, 0o644);
    let tree = scripts("[[judge.comment]]\npattern = '(.+)'\nstdout = '$1'", "");
    symlink(&log, tree.path("test/s/b.sh")).unwrap();
    let ran = run(&user, &tree, &format!("--ci-test-completion={log}"));
    assert!(ran.all().contains("permission denied"), "{}", ran.all());
    assert!(!ran.all().contains(CANARY), "{}", ran.all());
}

#[test]
#[ignore = "needs confinement"]
fn no_config_does_not_turn_the_users_sandbox_off() {
    let user = User::new();
    user.file(".config/flotilla/runner.toml", "sandbox = true", 0o600);
    let tree = scripts("", &format!("! cat {}", shown(&user, ".ssh/key")));
    says(&user.run(&tree, &["--no-config"]), 0, &["1 passed"]);
}

#[test]
#[ignore = "needs confinement"]
fn inputs_and_reports_can_be_pipes() {
    let user = User::new();
    let tree = scripts("", "");
    let script = r#"echo s/a | "$0" --sandbox --test-list=/dev/stdin --junit=/dev/fd/3 3>&1 >/dev/null | cat"#;
    let mut command = Command::new("sh");
    command.args(["-c", script, runner_path()]);
    command.current_dir(tree.root()).env("HOME", user.path(""));
    says(
        &Ran(command.output().unwrap()),
        0,
        &["<testcase name=\"s/a\""],
    );
}

#[test]
#[ignore = "needs confinement"]
fn an_output_that_is_a_link_or_a_directory_outside_is_rejected() {
    let user = User::new();
    let tree = scripts("", "");
    fs::create_dir(user.path("reports")).unwrap();
    symlink(user.path(".ssh/key"), user.path("reports/link")).unwrap();
    for (option, path, reason) in [
        ("junit", "reports/link", "is a symlink"),
        ("junit", "reports", "neither a regular file nor a pipe"),
        ("junit", "missing/r.xml", "No such file"),
        ("keep-compiled", "reports", "a path inside it"),
    ] {
        let path = shown(&user, path);
        let ran = run(&user, &tree, &format!("--{option}={path}"));
        says(&ran, 2, &[&path, reason]);
    }
    assert_eq!(fs::read_to_string(user.path(".ssh/key")).unwrap(), CANARY);
}

#[test]
#[ignore = "needs confinement"]
fn no_program_of_the_tree_can_reach_runner() {
    let user = User::new();
    // In the job's own namespace, the only other process is the job process, which cannot be traced
    // or killed.
    let attack = "kill -KILL -1; grep -l -e --sandbo[x] /proc/[0-9]*/cmdline >&2 && exit 1; cat /proc/1/environ && exit 1; echo a";
    let tree = scripts("", attack);
    let suite = "kind = 'list'\nlist = 'sh {dir}/a.sh'\ncommand = 'sh {dir}/a.sh {name}'";
    tree.file("test/s/suite.toml", suite);
    says(&run(&user, &tree, ""), 0, &["1 test: 1 passed"]);
}

#[test]
#[ignore = "needs root, confinement"]
fn tests_that_root_starts_cannot_read_roots_files_or_leave_a_setuid_program() {
    let user = User::new();
    let input = user.file("input", CANARY, 0o600);
    let script = format!(
        "cp /bin/sh new; chmod u+s new; chmod g+s new; cat /etc/shadow || cat {input} || exit 0; exit 1"
    );
    let tree = scripts("", &script);
    says(
        &run(&user, &tree, &format!("--inputs={input}")),
        0,
        &["1 passed"],
    );
    let created = tree.path("new").metadata().unwrap();
    assert_eq!((created.uid(), created.mode() & 0o6000), (0, 0));
}

#[test]
#[ignore = "needs confinement"]
fn a_checkout_with_a_hard_link_to_the_outside_or_a_setuid_program_is_rejected() {
    let user = User::new();
    let tree = scripts("", "echo changed >out/a/link");
    tree.file("out/file", "");
    tree.file("out/a/other", "");
    let link = tree.path("out/a/link");

    // Build tools link files within a checkout, which is harmless.
    fs::hard_link(tree.path("out/file"), &link).unwrap();
    says(&run(&user, &tree, ""), 0, &["1 passed"]);

    tree.file(".git/config", CANARY);
    tree.file("runner.toml", "");
    let protected = [".git/config", "runner.toml"].map(|name| tree.path(name));
    for target in protected.iter().chain([&user.path(".ssh/key")]) {
        let before = fs::read(target).unwrap();
        fs::remove_file(&link).unwrap();
        fs::hard_link(target, &link).unwrap();
        for words in ["", "list", "--junit=out/a/link"] {
            says(&run(&user, &tree, words), 2, &["out/a/link", "hard link"]);
        }
        assert_eq!(fs::read(target).unwrap(), before);
    }
    fs::remove_file(&link).unwrap();

    let set_mode = |path, mode| fs::set_permissions(tree.path(path), Permissions::from_mode(mode));
    set_mode("out/file", 0o4755).unwrap();
    says(&run(&user, &tree, ""), 2, &["out/file", "setuid"]);
    set_mode("out/file", 0o755).unwrap();

    set_mode("out/a", 0o100).unwrap();
    says(&run(&user, &tree, ""), 2, &["out/a", "cannot be checked"]);
    set_mode("out/a", 0o755).unwrap();
}

#[test]
#[ignore = "needs confinement"]
fn the_git_directory_of_a_worktree_is_visible_only_if_it_is_named() {
    let user = User::new();
    let (main, worktree) = (scripts("", ""), Fixture::empty());
    main.init_repository();
    let mut git = Command::new("git");
    git.args(["worktree", "add", "-q", "-b", "pr"]);
    let added = git.arg(worktree.root()).current_dir(main.root()).status();
    assert!(added.unwrap().success());
    worktree.file("test/s/b.sh", "");
    let changed = "--list -E changed(HEAD)";
    assert_ne!(run(&user, &worktree, changed).code(), Some(0));
    let named = format!("{changed} --inputs={}", main.path(".git").display());
    assert_eq!(run(&user, &worktree, &named).stdout(), "s/b\n");
}

/// Starts a run whose one test never ends, and waits until that has begun.
fn start_endless(user: &User, tree: &Fixture) -> Child {
    let _ = fs::remove_file(tree.path("begun"));
    let mut command = command(user, &tree.root(), "");
    let child = command.stdout(Stdio::null()).spawn().unwrap();
    until("the test runs", || tree.path("begun").exists());
    child
}

#[test]
#[ignore = "needs confinement"]
fn a_signal_to_the_outer_process_ends_everything() {
    let user = User::new();
    let tree = scripts("", "setsid sleep 100 & : >begun; sleep 100");
    for (signal, code) in [
        (Signal::INT, Some(3)),
        (Signal::TERM, Some(4)),
        (Signal::KILL, None),
    ] {
        let mut outer = start_endless(&user, &tree);
        kill_process(Pid::from_child(&outer), signal).unwrap();
        assert_eq!(outer.wait().unwrap().code(), code, "{signal:?}");
        until("nothing is left", || processes_in(&tree.root()) == 0);
    }
}

#[test]
#[ignore = "needs confinement"]
fn ctrl_c_arrives_once_and_the_terminal_is_restored() {
    let tree = Fixture::with(&[("long", ": >begun; exec sleep 100")]);
    let runner = tree.command(&["--sandbox", "--no-variants"]);
    let mut terminal = Terminal::new(80);
    let mut shell = terminal.start(&["-m"], "\"$@\"; echo code $?", &runner);
    terminal.until("the test runs", |terminal| {
        tree.path("begun").exists() && !terminal.is_untouched()
    });
    terminal.type_keys(b"\x03");
    terminal.wait(&mut shell);
    assert!(terminal.text().contains("code 3"), "{}", terminal.text());
    assert!(terminal.is_untouched());
}
