//! Worktrees, submodules and monorepos: the right project is tested, whole, and no line is lost.

use std::fs;
use std::os::unix::fs::{PermissionsExt, chown, symlink};

use support::runs::text;
use support::{Fixture, Ran, assert_output, runner_path};

const SUITE: &str = "files = '**/*.sh'\ncommand = 'sh {file}'\n";
const PASSES: &str = "/*---\ndescription: a test\n---*/\n";

fn run_in(tree: &Fixture, dir: &str, words: &str) -> Ran {
    let mut command = tree.in_environment(runner_path());
    command
        .args(words.split_whitespace())
        .current_dir(tree.path(dir));
    Ran(command.output().unwrap())
}

#[track_caller]
fn passes_without_warning(ran: &Ran) {
    assert_output(ran, 0, &[]);
    assert!(!ran.all().contains("submodule"), "{}", ran.all());
}

fn add_submodule(tree: &Fixture, upstream: &Fixture, path: &str) {
    let url = upstream.root().display().to_string();
    tree.git(&[
        "-c",
        "protocol.file.allow=always",
        "submodule",
        "add",
        &url,
        path,
    ]);
    tree.commit("add a submodule");
}

/// Returns a monorepo with a project in `engine`, and a test262 submodule at `path`. The last commit of
/// test262 adds the failing test `new`.
fn with_test262(path: &str) -> Fixture {
    let upstream = Fixture::empty();
    support::copy(
        &support::test262::checkout().path("harness"),
        &upstream.path("harness"),
    );
    upstream.file("test/a/old.js", PASSES);
    upstream.init_repository();
    upstream.file("test/a/new.js", format!("{PASSES}throw 1"));
    upstream.commit("new");
    let tree = Fixture::empty();
    tree.file("engine/runner.toml", format!("test262 = '../{path}'"));
    tree.file("engine/test/own/suite.toml", SUITE);
    tree.file("engine/test/own/a.sh", "");
    tree.init_repository();
    add_submodule(&tree, &upstream, path);
    tree
}

#[test]
fn a_submodule_behind_its_pinned_commit_fails_runs_and_refuses_updates() {
    for path in ["engine/test262", "shared/test262"] {
        let tree = with_test262(path);
        passes_without_warning(&run_in(&tree, "engine", "--write-expectations"));
        let list = text(&tree, "engine/known-failures.txt");
        assert!(list.contains("a/new FAIL"));

        tree.git_in(&tree.path(path), &["checkout", "HEAD~"]);
        passes_without_warning(&run_in(&tree, "engine", "own --write-expectations"));
        let messages = [
            "not at its pinned commit",
            "update --init --checkout",
            "git add",
        ];
        assert_output(&run_in(&tree, "engine", ""), 1, &messages);
        assert_output(&run_in(&tree, "engine", "--missing=skip"), 0, &messages);
        tree.file("engine/test/own/a.sh", "false");
        assert_output(&run_in(&tree, "engine", "--missing=skip"), 1, &["1 failed"]);
        tree.file("engine/test/own/a.sh", "");
        for words in ["runs replay --write-expectations", "--write-expectations"] {
            assert_output(&run_in(&tree, "engine", words), 5, &messages);
            assert_eq!(text(&tree, "engine/known-failures.txt"), list);
        }
        tree.git(&["add", path]);
        assert_output(
            &run_in(&tree, "engine", "--write-expectations"),
            0,
            &["1 removed"],
        );
    }
}

#[test]
fn a_submodule_ahead_of_its_pinned_commit_is_only_a_warning() {
    let tree = with_test262("test262");
    let check_out = |commit| tree.git_in(&tree.path("test262"), &["checkout", commit]);
    check_out("HEAD~");
    tree.git(&["add", "test262"]);
    check_out("-");
    assert_output(
        &run_in(&tree, "engine", "test262/a/old"),
        0,
        &["not at its pinned commit"],
    );
    assert_output(&run_in(&tree, "engine", "test262"), 1, &["a/new", "failed"]);
}

#[test]
fn a_stale_submodule_only_fails_runs_that_could_miss_a_test() {
    let tree = with_test262("engine/test262");
    tree.git_in(&tree.path("engine/test262"), &["checkout", "HEAD~"]);
    for (words, code) in [
        ("test262/test/a/old.js", 0),
        ("test262/a/old test/own/a.sh", 0),
        ("test262/a/old own", 1),
        ("test262/test/a", 1),
        ("test262/test/a/*.js", 1),
        ("old", 1),
    ] {
        let ran = run_in(&tree, "engine", words);
        assert_output(&ran, code, &["not at its pinned commit", " passed"]);
    }
    let ran = run_in(&tree, "engine", "test262/a/old test262/a/new");
    assert_output(&ran, 2, &["no test matches 'test262/a/new'"]);
}

/// Regression: in CI's shallow clones, a submodule that was updated to its newest commit failed the run.
#[test]
fn dates_decide_whether_a_shallow_submodule_is_behind() {
    let commit_in = |repository: &Fixture, year: u32| {
        let date = format!("GIT_COMMITTER_DATE={year}-01-01T00:00:00Z");
        let git = "git -C \"$FIXTURE\" -c user.name=A -c user.email=a@example.org";
        let script = format!("{git} add . && {date} {git} commit --allow-empty -m {year}");
        assert!(repository.shell(&script).status.success());
        repository.git(&["tag", &format!("y{year}")]);
    };
    let upstream = Fixture::empty();
    upstream.file("suite.toml", SUITE);
    upstream.file("a.sh", "");
    upstream.git(&["init"]);
    for year in [2020, 2022, 2024] {
        commit_in(&upstream, year);
    }
    let url = format!("file://{}", upstream.root().display());
    for (checked_out, has_pinned_commit, code) in [
        ("y2024", true, 0),
        ("y2024", false, 0),
        ("y2020", true, 1),
        ("y2020", false, 1),
    ] {
        let tree = Fixture::empty();
        let clone = |tag| tree.git(&["clone", "--depth=1", "--branch", tag, &url, "test/s"]);
        tree.file(
            ".gitmodules",
            "[submodule \"s\"]\npath = test/s\nurl = ../s\n",
        );
        tree.git(&["init"]);
        clone("y2022");
        commit_in(&tree, 2023);
        fs::remove_dir_all(tree.path("test/s")).unwrap();
        clone(checked_out);
        if has_pinned_commit {
            let fetch = ["fetch", "--depth=1", "origin", "tag", "y2022"];
            tree.git_in(&tree.path("test/s"), &fetch);
        }
        assert_output(&run_in(&tree, "", ""), code, &["not at its pinned commit"]);
        // A local commit on top doesn't add the pinned commit's tests, so the result must be the
        // same.
        tree.git_in(
            &tree.path("test/s"),
            &["commit", "--allow-empty", "-m", "mine"],
        );
        assert_output(&run_in(&tree, "", ""), code, &["not at its pinned commit"]);
    }
}

/// Dates don't help in a shallow clone of the project: the pinned commit's date is unknown, and the
/// project's only commit is newer than all of the submodule's.
#[test]
fn in_a_shallow_project_only_the_remotes_newest_commit_counts_as_ahead() {
    let upstream = Fixture::empty();
    upstream.file("suite.toml", SUITE);
    upstream.file("a.sh", "");
    upstream.init_repository();
    upstream.git(&["tag", "old"]);
    upstream.file("b.sh", "");
    upstream.commit("pinned");
    let project = Fixture::empty();
    project.file("engine.c", "");
    project.init_repository();
    add_submodule(&project, &upstream, "test/s");
    upstream.file("c.sh", "");
    upstream.commit("newest");
    project.file("engine.c", "changed");
    project.commit("work");

    let url = |repository: &Fixture| format!("file://{}", repository.root().display());
    for (branch, code) in [("HEAD", 0), ("old", 1)] {
        let tree = Fixture::empty();
        tree.git(&["clone", "--depth=1", &url(&project), "clone"]);
        tree.git(&["clone", "--depth=1", &url(&upstream), "clone/test/s"]);
        let submodule = tree.path("clone/test/s");
        tree.git_in(&submodule, &["fetch", "--depth=1", "origin", branch]);
        tree.git_in(&submodule, &["checkout", "FETCH_HEAD"]);
        assert_output(
            &run_in(&tree, "clone", ""),
            code,
            &["not at its pinned commit"],
        );
    }
}

#[test]
fn a_replay_only_updates_the_list_if_its_run_tested_the_pinned_commit() {
    let tree = with_test262("shared/test262");
    let run = |words| run_in(&tree, "engine", words);
    let check_out = |commit| tree.git_in(&tree.path("shared/test262"), &["checkout", commit]);
    assert_output(&run("test262"), 1, &["a/new"]);
    check_out("HEAD~");
    assert_output(&run("test262 --missing=skip"), 0, &[]);
    check_out("-");
    assert_output(&run("own"), 0, &[]);
    assert_output(
        &run("runs merge 1 2"),
        2,
        &["commits of shared/test262 differ"],
    );
    assert_output(&run("runs merge 3 2"), 0, &[]);
    for words in [
        "runs replay 2 --write-expectations",
        "runs replay --write-expectations",
    ] {
        assert_output(&run(words), 5, &["did not test the pinned commit"]);
    }
    assert!(!tree.path("engine/known-failures.txt").exists());

    // A deliberate roll may be staged after its run.
    check_out("HEAD~");
    tree.git(&["add", "shared/test262"]);
    assert_output(&run("runs replay 1 --write-expectations"), 5, &[]);
    assert_output(&run("runs replay 2 --write-expectations"), 0, &[]);
}

#[test]
fn a_submodule_behind_a_link_is_checked_too() {
    let upstream = Fixture::empty();
    upstream.file("suite.toml", SUITE);
    upstream.file("d/old.sh", "");
    upstream.init_repository();
    upstream.file("d/new.sh", "false");
    upstream.file("only-new/a.sh", "false");
    upstream.commit("new");
    for (link, target, code_if_empty) in [
        ("test/s/x", "third/x", 5),
        ("test/s/above", "third", 5),
        ("test/s/below", "third/x/d", 5),
        ("test/s/es.next", "third/x/only-new", 5),
        ("test/s/file.sh", "third/x/d/new.sh", 5),
        ("test/whole", "third/x", 1),
    ] {
        let tree = Fixture::empty();
        tree.file("test/s/suite.toml", SUITE);
        tree.file("test/s/a.sh", "");
        symlink(tree.path(target), tree.path(link)).unwrap();
        tree.init_repository();
        add_submodule(&tree, &upstream, "third/x");
        let update = || run_in(&tree, "", "--write-expectations");
        passes_without_warning(&update());
        let list = text(&tree, "known-failures.txt");
        assert!(list.contains(" FAIL"), "{link}");

        tree.git_in(&tree.path("third/x"), &["checkout", "HEAD~"]);
        assert_output(&update(), 5, &["third/x is not at its pinned commit"]);
        tree.git(&["submodule", "deinit", "--all", "--force"]);
        assert_output(&update(), code_if_empty, &["third/x is not checked out"]);
        assert_eq!(text(&tree, "known-failures.txt"), list, "{link}");
        // A broken link that looks like a directory is an error for any selection.
        if target != "third/x/d" {
            passes_without_warning(&run_in(&tree, "", "s/a"));
        }
    }
}

#[test]
fn changed_sees_an_edit_a_roll_and_a_new_submodule() {
    for path in ["engine/test262", "shared/test262"] {
        let tree = with_test262(path);
        let changed = |revision: &str| {
            let listing = run_in(&tree, "engine", &format!("list -E changed({revision})")).stdout();
            ["a/old", "a/new"].map(|test| listing.contains(test))
        };
        assert_eq!(changed("HEAD~"), [true, true]);
        for commit in ["HEAD~", "-"] {
            tree.git_in(&tree.path(path), &["checkout", commit]);
            tree.commit("roll");
        }
        assert_eq!(changed("HEAD~"), [false, true]);
        tree.file(&format!("{path}/test/a/old.js"), format!("{PASSES}1"));
        assert_eq!(changed("HEAD"), [true, false]);
    }
}

#[test]
fn changed_sees_a_roll_of_a_nested_submodule() {
    let shared = with_test262("test262");
    let tree = Fixture::empty();
    tree.file("runner.toml", "test262 = 'shared/test262'");
    tree.init_repository();
    add_submodule(&tree, &shared, "shared");
    tree.git(&[
        "clone",
        shared.path("test262").to_str().unwrap(),
        "shared/test262",
    ]);
    for commit in ["HEAD~", "-"] {
        tree.git_in(&tree.path("shared/test262"), &["checkout", commit]);
        tree.git_in(&tree.path("shared"), &["commit", "--all", "--message=roll"]);
        tree.commit("roll");
    }
    let listing = run_in(&tree, "", "list -E changed(HEAD~)").stdout();
    assert!(
        listing.contains("a/new") && !listing.contains("a/old"),
        "{listing}"
    );
}

#[test]
fn a_commit_that_only_git_can_resolve_is_checked_too() {
    let tree = with_test262("test262");
    // This has the same effect as a reftable, which older versions of git cannot create.
    for words in [
        ["checkout", "-bstale", "HEAD~"],
        ["symbolic-ref", "refs/heads/alias", "refs/heads/stale"],
        ["symbolic-ref", "HEAD", "refs/heads/alias"],
    ] {
        tree.git_in(&tree.path("test262"), &words);
    }
    assert_output(
        &run_in(&tree, "engine", "--write-expectations"),
        5,
        &["not at its pinned commit"],
    );
}

#[test]
fn an_empty_submodule_never_makes_a_run_silently_smaller() {
    let upstream = Fixture::empty();
    upstream.file("bad.sh", "false");
    upstream.init_repository();
    let tree = Fixture::empty();
    tree.file("engine/test/s/suite.toml", SUITE);
    tree.file("engine/test/s/a.sh", "");
    tree.file("engine/known-failures.txt", "s/spec/bad FAIL\n");
    tree.init_repository();
    for path in ["engine/test/s/spec", "engine/test/whole", "engine/zlib"] {
        add_submodule(&tree, &upstream, path);
    }
    passes_without_warning(&run_in(&tree, "engine", ""));

    tree.git(&["submodule", "deinit", "--all"]);
    tree.file("engine/test/s/spec/.DS_Store", "");
    fs::remove_dir(tree.path("engine/test/whole")).unwrap();
    for words in ["", "s", "s/spec/bad", "--write-expectations"] {
        assert_output(
            &run_in(&tree, "engine", words),
            5,
            &["update --init --checkout test/s/spec"],
        );
    }
    tree.program("refusing/git", "#!/bin/sh\nexit 128");
    let mut without_git = tree.in_environment(runner_path());
    without_git
        .current_dir(tree.path("engine"))
        .env("PATH", format!("{}:/bin", tree.path("refusing").display()));
    assert_output(&Ran(without_git.output().unwrap()), 5, &["test/s/spec"]);
    passes_without_warning(&run_in(&tree, "engine", "s/a"));
    tree.file(
        "engine/test/s/suite.toml",
        format!("{SUITE}exclude = 'spec/**'"),
    );
    let updated = run_in(&tree, "engine", "--write-expectations");
    assert_output(
        &updated,
        1,
        &["Excluded: the submodule test/whole", "0 removed"],
    );
    assert!(!updated.all().contains("zlib"));
    assert_output(&run_in(&tree, "engine", "--list"), 0, &["s/a"]);
    assert_output(
        &run_in(&tree, "engine", "whole"),
        5,
        &["test/whole is not checked out"],
    );
    for words in ["--missing=skip", "--exclude whole", "--exclude test/whole"] {
        passes_without_warning(&run_in(&tree, "engine", words));
    }
    tree.file("engine/runner.toml", "exclude = ['whole']");
    for words in ["", "s/a"] {
        let ran = run_in(&tree, "engine", words);
        assert_eq!((ran.code(), ran.stderr()), (Some(0), String::new()));
    }
}

#[test]
fn an_empty_test262_is_like_any_empty_submodule() {
    let tree = with_test262("engine/test262");
    passes_without_warning(&run_in(&tree, "engine", "--write-expectations"));
    let list = text(&tree, "engine/known-failures.txt");
    tree.git(&["submodule", "deinit", "--all"]);

    let fetch = "update --init --checkout test262";
    for (words, code, summary) in [
        ("", 1, "1 passed"),
        ("--write-expectations", 1, "0 removed"),
        ("--missing=skip own test262", 5, "no checkout of test262"),
        ("old", 2, "no test matches"),
    ] {
        assert_output(&run_in(&tree, "engine", words), code, &[fetch, summary]);
        assert_eq!(text(&tree, "engine/known-failures.txt"), list);
    }
    for words in [
        "own",
        "--exclude test262",
        "--missing=skip",
        "--missing=skip --write-expectations",
    ] {
        passes_without_warning(&run_in(&tree, "engine", words));
        assert_eq!(text(&tree, "engine/known-failures.txt"), list);
    }
    tree.file("engine/test/own/a.sh", "false");
    assert_output(&run_in(&tree, "engine", "--missing=skip"), 1, &["1 failed"]);
}

#[test]
fn a_hook_notices_an_empty_nested_submodule() {
    let [inner, outer, tree] = [(); 3].map(|()| Fixture::empty());
    for (repository, file) in [(&inner, "bad.sh"), (&outer, "a.sh"), (&tree, "test/s/a.sh")] {
        repository.file(file, "");
        repository.init_repository();
    }
    tree.file("test/s/suite.toml", SUITE);
    add_submodule(&outer, &inner, "inner");
    add_submodule(&tree, &outer, "test/s/outer");
    let mut in_hook = tree.in_environment(runner_path());
    in_hook
        .current_dir(tree.root())
        .env("GIT_DIR", tree.path(".git"))
        .env("GIT_INDEX_FILE", tree.path(".git/index"));
    assert_output(
        &Ran(in_hook.output().unwrap()),
        5,
        &["test/s/outer/inner is not checked out"],
    );
}

#[test]
fn changed_needs_no_old_file_of_a_blobless_clone() {
    let upstream = Fixture::empty();
    upstream.file("test/s/suite.toml", SUITE);
    for test in ["a", "b"] {
        upstream.file(&format!("test/s/{test}.sh"), "");
    }
    upstream.file("test/s/a.sh", "old");
    upstream.init_repository();
    upstream.file("test/s/a.sh", "new");
    upstream.commit("edit");
    upstream.git(&["config", "uploadpack.allowFilter", "true"]);
    let tree = Fixture::empty();
    tree.git(&[
        "clone",
        "--filter=blob:none",
        &format!("file://{}", upstream.root().display()),
        "clone",
    ]);
    // A stale time makes git compare the file's content.
    let file = fs::File::options()
        .write(true)
        .open(tree.path("clone/test/s/a.sh"))
        .unwrap();
    file.set_modified(std::time::UNIX_EPOCH).unwrap();
    assert_eq!(
        run_in(&tree, "clone", "list -E changed(HEAD~)").stdout(),
        "s/a\n"
    );
}

#[test]
fn the_search_for_the_root_leaves_a_submodule_but_not_a_worktree() {
    let tree = with_test262("engine/test262");
    assert_output(
        &run_in(&tree, "engine/test262/test", "own"),
        0,
        &["1 passed"],
    );
    tree.git(&["worktree", "add", "engine/.worktrees/other"]);
    assert_output(
        &run_in(&tree, "engine/.worktrees/other", "own"),
        2,
        &["no checkout"],
    );
}

#[test]
fn a_test_root_belongs_to_the_project_that_names_it() {
    let tree = Fixture::empty();
    tree.file(
        "runner.toml",
        "shell = '/bin/false'\ntest-root = 'engine/tests'",
    );
    for dir in ["engine", "other"] {
        tree.file(&format!("{dir}/tests/s/suite.toml"), "files = '*.js'");
        tree.file(&format!("{dir}/tests/s/a.js"), "");
    }
    assert_output(&run_in(&tree, "engine/tests/s", ""), 1, &["/bin/false"]);
    assert_output(&run_in(&tree, "other", ""), 0, &["built-in shell"]);
    tree.file("runner.toml", "test-root = 'engine/tests'\njobs =");
    assert_output(&run_in(&tree, "engine", ""), 2, &["line 2"]);
}

#[test]
fn test262_may_be_a_link_to_a_shared_checkout() {
    let shared = with_test262("test262");
    let tree = Fixture::empty();
    tree.file("runner.toml", "test262 = 'test262'");
    symlink(shared.path("test262"), tree.path("test262")).unwrap();
    passes_without_warning(&run_in(&tree, "", "test262/test/a/old.js"));
    assert_output(&run_in(&tree, "", ""), 1, &["a/new"]);
}

#[test]
#[ignore = "needs root"]
fn another_users_files_in_a_shared_directory_are_not_used() {
    let tree = Fixture::empty();
    tree.file("mine/s/suite.toml", "files = '*.sh'");
    tree.file("mine/s/a.sh", "false");
    for (file, content, shell, code) in [
        ("sh", "#!/bin/true", "sh", 5),
        ("myjs", "#!/bin/true", "myjs", 5),
        ("known-failures.txt", "s/a FAIL", "sh", 5),
    ] {
        let file = format!("shared/{file}");
        tree.program(&file, content);
        fs::set_permissions(tree.path("shared"), fs::Permissions::from_mode(0o1777)).unwrap();
        chown(tree.path(&file), Some(61_003), None).unwrap();
        assert_output(
            &run_in(
                &tree,
                "shared",
                &format!("--test-root ../mine --shell {shell}"),
            ),
            code,
            &["--root"],
        );
        let trusting = format!("--root . --test-root ../mine --shell {shell}");
        assert_output(&run_in(&tree, "shared", &trusting), 0, &[]);
        fs::remove_file(tree.path(&file)).unwrap();
    }
}

#[test]
fn a_worktree_of_test262_belongs_to_the_project_that_names_it() {
    let tree = with_test262("shared");
    tree.file("engine/runner.toml", "test262 = 'test262'");
    tree.git_in(
        &tree.path("shared"),
        &["worktree", "add", "../engine/test262"],
    );
    assert_output(
        &run_in(&tree, "engine/test262/test", "own"),
        0,
        &["1 passed"],
    );
}

#[test]
fn changed_works_if_test262_is_unpacked_below_an_ignored_directory() {
    let tree = Fixture::empty();
    let checkout = support::test262::checkout();
    support::copy(
        &checkout.path("harness"),
        &tree.path("third_party/test262/harness"),
    );
    tree.file("third_party/test262/test/a/old.js", PASSES);
    tree.file("runner.toml", "test262 = 'third_party/test262'");
    tree.file("test/s/suite.toml", SUITE);
    tree.file("test/s/a.sh", "true");
    tree.file(".gitignore", "third_party/");
    tree.init_repository();
    tree.file("test/s/a.sh", "true # edited");
    let ran = run_in(&tree, "", "--list -E changed(HEAD)");
    assert_output(&ran, 0, &["s/a"]);
    assert!(!ran.stdout().contains("old"), "{}", ran.all());
}
