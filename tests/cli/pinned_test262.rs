//! The key `test262-commit`, and `--fetch`. A local repository stands in for GitHub.

use std::fs;
use std::os::unix::fs::symlink;

use support::runs::text;
use support::{Fixture, Ran, assert_output, runner_path};

const PASSES: &str = "/*---\nflags: [noStrict]\n---*/\n";

/// A project without a test262 checkout, and an upstream test262 repository with three commits.
/// Each commit adds a test, and edits `a/first`.
struct PinnedProject {
    tree: Fixture,
    upstream: Fixture,
    commits: Vec<String>,
}

impl PinnedProject {
    /// Creates a project that pins the commit with this index.
    fn new(pinned: usize) -> Self {
        let upstream = Fixture::empty();
        let harness = support::test262::checkout();
        support::copy(&harness.path("harness"), &upstream.path("harness"));
        upstream.init_repository();
        let commit = |name| {
            upstream.file(&format!("test/a/{name}.js"), PASSES);
            upstream.file("test/a/first.js", format!("{PASSES}// {name}\n"));
            upstream.commit(name);
            upstream.git(&["rev-parse", "HEAD"]).trim().to_owned()
        };
        let commits = ["first", "second", "third"].map(commit).to_vec();
        let tree = Fixture::empty();
        tree.file(".gitignore", "/test262\n");
        tree.init_repository();
        let project = Self {
            tree,
            upstream,
            commits,
        };
        project.pin(pinned);
        project
    }

    fn pin(&self, index: usize) {
        let commit = &self.commits[index];
        let settings = format!("test262 = 'test262'\ntest262-commit = '{commit}'\n");
        self.tree.file("runner.toml", settings);
    }

    fn url(&self) -> String {
        format!("file://{}", self.upstream.root().display())
    }

    /// Runs a command in the project, where git takes test262 from the local repository.
    fn command(&self, program: &str, args: &[&str]) -> Ran {
        let mut command = self.tree.in_environment(program);
        command
            .args(args)
            .current_dir(self.tree.root())
            // The default of Git 3.0.
            .env("GIT_DEFAULT_HASH", "sha256")
            .env("GIT_CONFIG_COUNT", "1")
            .env("GIT_CONFIG_KEY_0", format!("url.{}.insteadOf", self.url()))
            .env("GIT_CONFIG_VALUE_0", "https://github.com/tc39/test262");
        Ran(command.output().unwrap())
    }

    fn run(&self, words: &str) -> Ran {
        self.command(runner_path(), &Vec::from_iter(words.split_whitespace()))
    }

    /// Runs git in the checkout.
    fn git(&self, words: &str) -> String {
        let words = Vec::from_iter(words.split(' '));
        self.tree
            .git_in(&self.tree.path("test262"), &words)
            .trim()
            .to_owned()
    }

    fn clone_all(&self) {
        self.tree.git(&["clone", &self.url(), "test262"]);
    }

    #[track_caller]
    fn assert_fetches(&self, index: usize) {
        self.pin(index);
        let ran = self.run("--fetch");
        assert_output(&ran, 0, &[&format!("{} passed", index + 1)]);
        assert!(!ran.all().contains("warning"), "{}", ran.all());
        assert_eq!(self.git("rev-parse HEAD"), self.commits[index]);
    }
}

#[test]
fn only_fetch_creates_the_checkout_and_the_pin_can_move_both_ways() {
    let project = PinnedProject::new(1);
    let missing = project.run("");
    assert_output(&missing, 5, &["pass --fetch"]);
    assert!(!missing.all().contains("git "), "{}", missing.all());
    assert!(!project.tree.path("test262").exists());
    for index in [1, 2, 0, 2, 1] {
        project.assert_fetches(index);
    }
    assert_eq!(project.git("rev-list --count HEAD"), "1");
    assert!(!project.run("--fetch").all().contains("fetching"));
}

#[test]
fn the_advice_for_a_checkout_outside_the_project_gets_the_pinned_commit() {
    let project = PinnedProject::new(1);
    let outside = Fixture::empty();
    let settings = format!(
        "test262 = '{}'\ntest262-commit = '{}'",
        outside.path("test262").display(),
        project.commits[1]
    );
    project.tree.file("runner.toml", settings);
    let advice = project.run("").stderr();
    let command = advice
        .lines()
        .find(|line| line.contains("git init"))
        .unwrap();
    assert_output(&project.command("sh", &["-c", command]), 0, &[]);
    assert_output(&project.run(""), 0, &["2 passed"]);
}

#[test]
fn an_older_checkout_fails_the_run_and_a_newer_one_only_warns() {
    let project = PinnedProject::new(1);
    project.clone_all();
    let stale = "the checkout test262 is not at its pinned commit";
    assert_output(&project.run(""), 0, &[stale, "3 passed"]);
    assert_output(&project.run("--write-expectations"), 5, &[stale]);

    project.git(&format!("checkout {}", project.commits[0]));
    for selection in ["", "test262/test/a"] {
        assert_output(&project.run(selection), 1, &[stale, "pass --fetch"]);
    }
    assert!(!project.run("--test262 test262").all().contains(stale));
    fs::remove_dir_all(project.tree.path("test262/.git")).unwrap();
    assert!(!project.run("").all().contains(stale));
    assert_output(&project.run("--fetch"), 2, &["no repository of its own"]);
}

#[test]
fn a_shallow_checkout_without_the_pinned_commit_fails_the_run() {
    let project = PinnedProject::new(0);
    project.assert_fetches(0);
    project.pin(1);
    assert_output(&project.run(""), 1, &["not at its pinned commit"]);
}

#[test]
fn a_full_clone_stays_full() {
    let project = PinnedProject::new(0);
    project
        .upstream
        .git(&["reset", "--hard", &project.commits[0]]);
    project.clone_all();
    project
        .upstream
        .git(&["reset", "--hard", &project.commits[2]]);
    for index in [2, 1, 0] {
        project.assert_fetches(index);
    }
    assert_eq!(project.git("rev-parse --is-shallow-repository"), "false");
}

#[test]
fn no_local_change_or_commit_is_lost() {
    let project = PinnedProject::new(0);
    project.assert_fetches(0);
    project.pin(1);
    for file in ["test262/test/a/first.js", "test262/test/a/second.js"] {
        project.tree.file(file, "mine");
        assert_output(&project.run("--fetch"), 5, &["cannot fetch test262"]);
        assert_eq!(text(&project.tree, file), "mine");
        project.git("checkout .");
    }
    project.git("add .");
    project.git("commit -m mine");
    assert_output(
        &project.run("--fetch"),
        5,
        &["commits that are on no branch"],
    );
    project.git("branch mine");
    project.assert_fetches(1);
}

#[test]
fn an_interrupted_fetch_can_be_repeated() {
    let project = PinnedProject::new(0);
    // Interrupted before `git init`. Git must not fall back to the enclosing project's repository.
    fs::create_dir_all(project.tree.path("test262/.git")).unwrap();
    project.assert_fetches(0);
    // Killed during the download.
    project.tree.file("test262/.git/shallow.lock", "");
    project.assert_fetches(2);
    project.assert_fetches(0);
    // Killed during the checkout, with one file written, one created, and one missing.
    project
        .tree
        .file("test262/.git/flotilla-fetch", &project.commits[2]);
    project.tree.file("test262/.git/index.lock", "");
    let written = text(&project.upstream, "test/a/first.js");
    project.tree.file("test262/test/a/first.js", written);
    project.tree.file("test262/test/a/second.js", "");
    project.assert_fetches(2);
    assert_eq!(project.git("status --porcelain"), "");
}

#[test]
fn an_unfinished_checkout_is_stale_until_a_fetch_finishes_it() {
    let project = PinnedProject::new(2);
    let journal = "test262/.git/flotilla-fetch";
    for has_head in [true, false] {
        project.assert_fetches(2);
        // The disk filled up in the middle of one file, and left the next one empty.
        project.tree.file(journal, &project.commits[2]);
        project
            .tree
            .file("test262/test/a/first.js", PASSES.trim_end());
        project.tree.file("test262/test/a/second.js", "");
        fs::remove_file(project.tree.path("test262/test/a/third.js")).unwrap();
        if !has_head {
            project.git("symbolic-ref HEAD refs/heads/unborn");
            project.git("update-ref -d refs/flotilla/fetched");
            fs::remove_file(project.tree.path("test262/.git/index")).unwrap();
        }
        project
            .tree
            .file("known-failures.txt", "test262/a/third SLOW\n");
        let stale = "the checkout test262 is incomplete";
        assert_output(&project.run("a/f*"), 1, &[stale, "pass --fetch"]);
        assert_output(&project.run("--write-expectations"), 5, &[stale]);
        project.assert_fetches(2);
        assert_eq!(project.git("status --porcelain"), "");
        let replay = project.run("runs replay last~2 --write-expectations");
        assert_output(&replay, 5, &["did not test the pinned commit"]);
    }
}

#[test]
fn recovery_keeps_the_files_that_the_user_has_shortened_or_edited() {
    let project = PinnedProject::new(2);
    project.assert_fetches(2);
    project.pin(1);
    project.assert_fetches(1);
    let journal = format!("{}\n{}\n", project.commits[2], project.commits[1]);
    project.tree.file("test262/.git/flotilla-fetch", journal);
    project.pin(2);
    // The move doesn't change `second`, so git can't have cut it short.
    project
        .tree
        .file("test262/test/a/second.js", PASSES.trim_end());
    project.tree.file("test262/test/a/first.js", "mine");
    project.tree.file("test262/harness/.env", "secret");
    fs::remove_file(project.tree.path("test262/harness/doneprintHandle.js")).unwrap();
    assert_output(&project.run("--fetch"), 5, &["cannot fetch test262"]);
    assert_eq!(text(&project.tree, "test262/test/a/first.js"), "mine");
    fs::remove_file(project.tree.path("test262/test/a/first.js")).unwrap();
    project.assert_fetches(2);
    assert_eq!(
        project.git("status --porcelain"),
        "D harness/doneprintHandle.js\n M test/a/second.js\n?? harness/.env"
    );
}

#[test]
fn recovery_from_a_first_fetch_keeps_the_edits_that_followed_it() {
    let project = PinnedProject::new(2);
    project.assert_fetches(2);
    (project.tree).file("test262/.git/flotilla-fetch", &project.commits[2]);
    project.git("symbolic-ref HEAD refs/heads/unborn");
    fs::remove_file(project.tree.path("test262/.git/index")).unwrap();
    // One file has lost its last line, and the other has gained one.
    project.tree.file("test262/test/a/first.js", PASSES);
    (project.tree).file("test262/test/a/second.js", format!("{PASSES}// mine\n"));
    project.assert_fetches(2);
    assert_eq!(
        project.git("status --porcelain"),
        "M test/a/first.js\n M test/a/second.js"
    );
}

#[test]
fn fetch_works_in_an_empty_repository_for_sha256_and_runs_no_hooks() {
    let project = PinnedProject::new(0);
    project
        .tree
        .git(&["init", "--object-format=sha256", "test262"]);
    project
        .tree
        .program("test262/.git/hooks/post-checkout", "#!/bin/sh\nexit 1");
    project.assert_fetches(0);
}

#[test]
fn fetch_leaves_submodules_and_other_directories_alone() {
    let project = PinnedProject::new(0);
    let elsewhere = Fixture::empty();
    symlink(elsewhere.root(), project.tree.path("link")).unwrap();
    let add = [
        "-c",
        "protocol.file.allow=always",
        "submodule",
        "add",
        &project.url(),
        "sub",
    ];
    project.tree.git(&add);
    for (dir, why) in [
        ("link", "not a directory inside the project"),
        ("../beside", "not a directory inside the project"),
        (".git/new", "not a directory inside the project"),
        ("sub", "belongs to a submodule"),
        ("sub/new", "belongs to a submodule"),
    ] {
        let settings = format!(
            "test262 = '{dir}'\ntest262-commit = '{}'",
            project.commits[0]
        );
        project.tree.file("runner.toml", settings);
        assert_output(&project.run("--fetch"), 2, &[why]);
    }
    assert!(!elsewhere.path(".git").exists());
}

#[test]
fn the_pin_must_be_a_full_hash() {
    let project = PinnedProject::new(0);
    for pin in [
        "main",
        &project.commits[0][..12],
        "--upload-pack=touch ran                 ",
    ] {
        project.tree.file(
            "runner.toml",
            format!("test262 = 'test262'\ntest262-commit = '{pin}'"),
        );
        assert_output(
            &project.run("--fetch"),
            2,
            &["line 2", "the full hash of a commit"],
        );
    }
    project.tree.file("runner.toml", "test262 = 'test262'");
    assert_output(&project.run("--fetch"), 2, &["`test262-commit`"]);
}

#[test]
fn init_copies_the_pin_of_boas_list() {
    let project = PinnedProject::new(0);
    fs::remove_file(project.tree.path("runner.toml")).unwrap();
    let commit = &project.commits[1];
    project.tree.file(
        "test262_config.toml",
        format!("commit = '{commit}'\n[ignored]\n"),
    );
    let key = format!("test262-commit = \"{commit}\"");
    assert_output(&project.run("init"), 0, &[&key, "runner --fetch"]);
    let ran = project.run("--fetch");
    assert_output(&ran, 0, &["2 passed"]);
    assert!(!ran.all().contains("warning"), "{}", ran.all());
}

#[test]
fn a_comparison_says_that_the_pin_has_moved() {
    let project = PinnedProject::new(0);
    project.assert_fetches(0);
    project.assert_fetches(1);
    assert_output(
        &project.run("runs replay --against 1 --markdown changes.md"),
        0,
        &[],
    );
    let [before, now] = [0, 1].map(|index| &project.commits[index][..10]);
    let changes = text(&project.tree, "changes.md");
    assert!(
        changes.contains(&format!("test262 has moved from commit {before} to {now}.")),
        "{changes}"
    );
}
