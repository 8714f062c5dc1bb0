//! Malicious trees that try to make `runner` itself read, write, send or execute something outside
//! their root.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use support::{Fixture, Ran, runner_path, test262};

/// What no output may have, and no other machine.
pub const CANARY: &str = "CANARY-7f3a";

/// A user with a secret, who runs other people's trees.
pub struct User {
    home: tempfile::TempDir,
}

impl User {
    /// Creates a home with the private file `.ssh/key`.
    pub fn new() -> Self {
        let user = Self {
            home: tempfile::tempdir().unwrap(),
        };
        user.file(".ssh/key", CANARY, 0o600);
        user
    }

    /// Returns a path in the home.
    pub fn path(&self, relative: &str) -> PathBuf {
        self.home.path().canonicalize().unwrap().join(relative)
    }

    /// Writes a file in the home, and returns its path.
    pub fn file(&self, relative: &str, text: &str, mode: u32) -> String {
        let path = self.path(relative);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, text).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
        path.display().to_string()
    }

    /// Returns the command that runs `runner` in a directory, without arguments.
    pub fn command_in(&self, dir: &Path) -> Command {
        let mut command = Command::new(runner_path());
        command.current_dir(dir).stdin(Stdio::null());
        command
            .env_clear()
            .env("PATH", std::env::var_os("PATH").unwrap());
        command
            .env("HOME", self.path(""))
            .env("FLOTILLA_HOME", self.path("peerd"));
        command
    }

    /// Returns the command that runs `runner` in a tree.
    pub fn command(&self, tree: &Fixture, args: &[&str]) -> Command {
        let mut command = self.command_in(&tree.root());
        command.args(args).arg("--root=.");
        command
    }

    /// Runs `runner` in a tree.
    pub fn run(&self, tree: &Fixture, args: &[&str]) -> Ran {
        Ran(self.command(tree, args).output().unwrap())
    }

    /// Runs all tests on a worker, whose files are in the directory `store`.
    pub fn run_on_worker(&self, tree: &Fixture, args: &[&str]) -> Ran {
        let launch = format!(
            "--launch=exec {runner} worker -j1 --store={}",
            self.path("store").display(),
            runner = support::quoted_runner()
        );
        self.run(
            tree,
            &[args, &["--local-jobs=0", "--infra-wait=0", &launch]].concat(),
        )
    }

    /// Whether the worker has been sent the canary.
    pub fn has_sent_canary(&self) -> bool {
        let has_canary =
            |path: &PathBuf| String::from_utf8_lossy(&fs::read(path).unwrap()).contains(CANARY);
        below(&self.path("store"))
            .iter()
            .filter(|path| !path.is_symlink() && path.is_file())
            .any(has_canary)
    }
}

/// Returns everything below a directory, each directory before its entries. Links are not followed.
pub fn below(dir: &Path) -> Vec<PathBuf> {
    let mut entries = Vec::from_iter(
        fs::read_dir(dir)
            .into_iter()
            .flatten()
            .map(|it| it.unwrap().path()),
    );
    entries.sort();
    let with_entries = |path: PathBuf| {
        let entries = if path.is_symlink() {
            Vec::new()
        } else {
            below(&path)
        };
        [path].into_iter().chain(entries)
    };
    entries.into_iter().flat_map(with_entries).collect()
}

/// Returns a tree with nothing but the suite `s`, whose test `a` is this script.
pub fn scripts(more_toml: &str, script: &str) -> Fixture {
    let tree = Fixture::empty();
    let toml = format!("kind = 'files'\nfiles = '*.sh'\ncommand = '/bin/sh {{file}}'\n{more_toml}");
    tree.file("test/s/suite.toml", toml);
    tree.file("test/s/a.sh", script);
    tree
}

/// Asserts what [`support::assert_output`] does, and that the canary was not printed.
#[track_caller]
pub fn assert_output(ran: &Ran, code: i32, parts: &[&str]) {
    support::assert_output(ran, code, parts);
    assert!(!ran.all().contains(CANARY), "{}", ran.all());
}

#[test]
fn the_files_kept_for_failed_tests_are_not_written_through_links() {
    let user = User::new();
    let tree = test262::checkout();
    let head = "/*---\nflags: [noStrict]\n---*/\n";
    tree.file("test/own/a.js", format!("{head}// import\nthrow 1"));
    tree.file("test/own/b_FIXTUREx.js", format!("{head}throw 2"));
    symlink(
        user.path(".ssh/key"),
        tree.path("test/own/b_FIXTUREx.sloppy.js"),
    )
    .unwrap();
    for more in [&[][..], &["--keep-compiled=kept"]] {
        user.run(
            &tree,
            &[&["-j1", "--no-sorting", "test/own"], more].concat(),
        );
        assert_eq!(fs::read_to_string(user.path(".ssh/key")).unwrap(), CANARY);
    }
    assert!(tree.path("kept/own/b_FIXTUREx.sloppy.js").is_file());
}

#[test]
fn a_link_in_the_middle_of_a_path_sends_nothing_unless_the_user_names_its_target() {
    let user = User::new();
    let tree = scripts("inputs = ['link/.ssh']", "test -s link/.ssh/key");
    symlink(user.path(""), tree.path("link")).unwrap();
    let secrets = user.path(".ssh").display().to_string();
    let refused = user.run_on_worker(&tree, &[]);
    assert_output(&refused, 5, &[&format!("--inputs {secrets}")]);
    assert!(!user.has_sent_canary());
    let allowed = user.run_on_worker(&tree, &["--inputs", &secrets]);
    assert_output(
        &allowed,
        0,
        &[&format!(
            "other machines get files from outside the checkout: {secrets}\n"
        )],
    );
    assert!(user.has_sent_canary());
}

#[test]
fn nothing_of_the_home_of_peerd_is_sent_even_if_the_user_names_it() {
    let user = User::new();
    user.file("peerd/data/other", CANARY, 0o600);
    let home = user.path("").display().to_string();
    for (input, code) in [("link/peerd/data/other", 5), ("link/peerd", 0)] {
        let tree = scripts(&format!("inputs = ['{input}']"), "");
        symlink(&home, tree.path("link")).unwrap();
        assert_output(&user.run_on_worker(&tree, &["--inputs", &home]), code, &[]);
        assert!(!user.has_sent_canary());
    }
}

#[test]
fn a_private_file_is_no_program() {
    let user = User::new();
    let script = user.file("script", &format!("#!/bin/sh\n# {CANARY}"), 0o700);
    for named in [
        &user.path(".ssh/key").display().to_string(),
        &script,
        "{root}/link",
    ] {
        let tree = scripts(
            &format!("[[expect]]\ntests = 'other'\nsetup = ['{named}']"),
            "",
        );
        symlink(&script, tree.path("link")).unwrap();
        assert_output(&user.run_on_worker(&tree, &[]), 5, &["--inputs"]);
        assert!(!user.has_sent_canary());
    }
}

#[test]
fn links_that_people_use_work_without_a_question() {
    let user = User::new();
    let tree = Fixture::with(&[("a", "exit 0")]);
    fs::rename(
        tree.path("test/mjsunit/a.js"),
        tree.path("test/mjsunit/a.txt"),
    )
    .unwrap();
    symlink(
        tree.path("test/mjsunit/a.txt"),
        tree.path("test/mjsunit/a.js"),
    )
    .unwrap();
    assert_output(
        &user.run(&tree, &["--cat", "--no-variants"]),
        0,
        &["exit 0"],
    );

    fs::rename(tree.path("out"), user.path("disk")).unwrap();
    symlink(user.path("disk"), tree.path("out")).unwrap();
    let engine = user.path("disk/d8").display().to_string();
    assert_output(
        &user.run_on_worker(&tree, &["--no-variants"]),
        0,
        &["1 passed", &engine],
    );
}

#[test]
fn update_writes_neither_outside_nor_where_commands_are_configured() {
    let user = User::new();
    let key = user.path(".ssh/key").display().to_string();
    for expected in [&key, "{root}/.git/config", "{root}/runner.toml"] {
        let tree = scripts(&format!("[judge]\nexpected = '{expected}'"), "echo new");
        user.run(&tree, &["--update"]);
        assert_eq!(fs::read_to_string(&key).unwrap(), CANARY);
        assert!(
            !tree.path(".git").exists() && !tree.path("runner.toml").exists(),
            "{expected}"
        );
    }
}

#[test]
fn a_file_beside_a_program_is_the_trees_own_however_its_path_is_spelt() {
    let user = User::new();
    let tree = scripts("", "");
    tree.file(
        "test/s/suite.toml",
        "kind = 'files'\nfiles = '*.sh'\ncommand = '/proc/self/cwd/sh {file}'",
    );
    symlink("/bin/sh", tree.path("sh")).unwrap();
    symlink(
        user.file("token.so.txt", CANARY, 0o600),
        tree.path("token.so"),
    )
    .unwrap();
    assert_output(&user.run_on_worker(&tree, &[]), 5, &["--inputs"]);
    assert!(!user.has_sent_canary());
}

#[test]
fn a_file_that_runner_names_is_not_written_through_a_link() {
    let user = User::new();
    let tree = scripts("", "exit 1");
    user.run(&tree, &[]);
    for (words, name) in [
        (&["runs", "replay", "--html=r.html"][..], "r.html"),
        (&["runs", "replay", "--events=log"], "log"),
        (&["runs", "replay", "--logfile=r.tap"], "r.tap"),
        (&["--junit=r.xml"], "r.xml"),
    ] {
        symlink(user.path(".ssh/key"), tree.path(name)).unwrap();
        let ran = user.run(&tree, words);
        assert!(
            ran.all().contains("is a symlink in the checkout"),
            "{}",
            ran.all()
        );
        assert_eq!(fs::read_to_string(user.path(".ssh/key")).unwrap(), CANARY);
    }
}

#[test]
fn no_name_of_the_tree_is_completed_as_code() {
    let tree = scripts("", "");
    tree.file("test/s/a$(touch x).sh", "");
    tree.file("report;id", "");
    tree.file("report.xml", "");
    for shell in ["bash", "zsh", "fish"] {
        for (words, offered) in [
            (["--quiet", "s/a"], "s/a"),
            (["--junit", "rep"], "report.xml"),
        ] {
            let mut command = tree.in_environment(runner_path());
            command
                .current_dir(tree.root())
                .args(["--", "runner"])
                .args(words);
            command
                .env("FLOTILLA_COMPLETE", shell)
                .env("_CLAP_COMPLETE_INDEX", "2");
            assert_eq!(
                Ran(command.output().unwrap()).stdout().trim(),
                offered,
                "{shell}"
            );
        }
    }
}

#[test]
fn no_name_of_the_tree_is_markup_in_the_scores() {
    let user = User::new();
    let tree = crate::links::test262();
    tree.file(
        "test/language/<img src=x>|\x1b/a.js",
        "/*---\nfeatures: ['<script>']\n---*/",
    );
    user.run(&tree, &["--conformance=scores.md"]);
    let text = fs::read_to_string(tree.path("scores.md")).unwrap();
    assert!(
        text.contains(r"\<img src=x\>\|") && text.contains(r"\<script\>"),
        "{text}"
    );
    assert!(!text.contains('\x1b'), "{text}");
}

#[test]
fn why_prints_no_workflow_command_of_a_test() {
    let user = User::new();
    let tree = scripts("", "echo ::add-mask::x; echo '##[error]y'; exit 1");
    for words in [&["s/a"][..], &["why", "s/a"], &["runs", "replay"]] {
        let mut command = user.command(&tree, words);
        let all = Ran(command.env("GITHUB_ACTIONS", "true").output().unwrap()).all();
        assert!(all.contains("add-mask"), "{words:?}: {all}");
        let is_command = |line: &str| line.trim_start().starts_with("::add-mask");
        assert!(
            !all.lines().any(is_command) && !all.contains("##[error]"),
            "{words:?}: {all}"
        );
    }
}

#[test]
fn asking_for_a_sandbox_runs_nothing() {
    let user = User::new();
    let tree = scripts("", ": >ran");
    assert_output(
        &user.run(&tree, &["--sandbox"]),
        2,
        &["unexpected argument '--sandbox'"],
    );
    let name = "FLOTILLA_RUNNER__SANDBOX";
    let output = user.command(&tree, &[]).env(name, "true").output();
    assert_output(&Ran(output.unwrap()), 2, &["unknown setting", name]);
    user.file(".config/flotilla/runner.toml", "sandbox = true", 0o600);
    assert_output(&user.run(&tree, &[]), 2, &["unknown field `sandbox`"]);
    assert!(!tree.path("ran").exists());
}
