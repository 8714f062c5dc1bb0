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
            runner = runner_path()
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

/// Asserts what [`support::says`] does, and that the canary was not printed.
#[track_caller]
pub fn says(ran: &Ran, code: i32, parts: &[&str]) {
    support::says(ran, code, parts);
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
        tree.path("test/own/b_FIXTUREx.default.js"),
    )
    .unwrap();
    for more in [&[][..], &["--keep-compiled=kept"]] {
        user.run(
            &tree,
            &[&["-j1", "--no-sorting", "test/own"], more].concat(),
        );
        assert_eq!(fs::read_to_string(user.path(".ssh/key")).unwrap(), CANARY);
    }
    assert!(tree.path("kept/own/b_FIXTUREx.default.js").is_file());
}

#[test]
fn a_link_in_the_middle_of_a_path_sends_nothing_unless_the_user_names_its_target() {
    let user = User::new();
    let tree = scripts("inputs = ['link/.ssh']", "test -s link/.ssh/key");
    symlink(user.path(""), tree.path("link")).unwrap();
    let secrets = user.path(".ssh").display().to_string();
    let refused = user.run_on_worker(&tree, &[]);
    says(&refused, 2, &[&format!("--inputs {secrets}")]);
    assert!(!user.has_sent_canary());
    let allowed = user.run_on_worker(&tree, &["--inputs", &secrets]);
    says(
        &allowed,
        0,
        &[&format!(
            "tests use files outside the checkout: {secrets}\n"
        )],
    );
    assert!(user.has_sent_canary());
}

#[test]
fn nothing_of_the_home_of_peerd_is_sent_even_if_the_user_names_it() {
    let user = User::new();
    user.file("peerd/data/other", CANARY, 0o600);
    let home = user.path("").display().to_string();
    for (input, code) in [("link/peerd/data/other", 2), ("link/peerd", 0)] {
        let tree = scripts(&format!("inputs = ['{input}']"), "");
        symlink(&home, tree.path("link")).unwrap();
        says(&user.run_on_worker(&tree, &["--inputs", &home]), code, &[]);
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
        says(&user.run_on_worker(&tree, &[]), 2, &["--inputs"]);
        assert!(!user.has_sent_canary());
    }
}

#[test]
#[ignore = "needs confinement"]
fn a_program_in_the_home_is_in_the_sandbox_only_if_it_is_named() {
    let user = User::new();
    let tool = user.file("bin/tool", "#!/bin/sh\n[ $1 != list ] || echo one", 0o755);
    let tree = scripts("", "");
    tree.file(
        "test/s/suite.toml",
        "kind = 'list'\nlist = 'tool list'\ncommand = 'tool {name}'",
    );
    let path = format!("{}:/usr/bin:/bin", user.path("bin").display());
    let run = |args: &[&str]| {
        Ran(user
            .command(&tree, args)
            .env("PATH", &path)
            .output()
            .unwrap())
    };
    says(&run(&["--sandbox"]), 5, &["tool", "--inputs"]);
    let ran = run(&["--sandbox", "--inputs", &tool]);
    says(&ran, 0, &["1 passed"]);
    assert_eq!(
        ran.stderr(),
        format!("runner: from outside the checkout, tests can read {tool}\n")
    );
}

#[test]
#[ignore = "needs confinement"]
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
    says(
        &user.run(&tree, &["--cat", "--no-variants", "--sandbox"]),
        0,
        &["exit 0"],
    );

    fs::rename(tree.path("out"), user.path("disk")).unwrap();
    symlink(user.path("disk"), tree.path("out")).unwrap();
    let engine = user.path("disk/d8").display().to_string();
    says(
        &user.run_on_worker(&tree, &["--no-variants"]),
        0,
        &["1 passed", &engine],
    );
    says(&user.run(&tree, &["--sandbox"]), 2, &["--inputs"]);
    // A pull request could point `out` anywhere, so its target must be named.
    let through_link = ["--sandbox", "--no-variants", "--outdir=out"];
    says(&user.run(&tree, &through_link), 2, &["--inputs"]);
    let target = format!("--inputs={}", user.path("disk").display());
    let ran = user.run(&tree, &[&through_link[..], &[&target]].concat());
    says(&ran, 0, &["1 passed"]);
}

#[test]
#[ignore = "needs confinement"]
fn a_secret_is_not_shown_as_the_content_of_a_trees_file() {
    let user = User::new();
    for file in [
        "runner.toml",
        "test/s/suite.toml",
        "test/s/s.status",
        "test/s/a.sh",
    ] {
        let tree = scripts("", "");
        let _ = fs::remove_file(tree.path(file));
        symlink(user.path(".ssh/key"), tree.path(file)).unwrap();
        let all = user.run(&tree, &["--cat", "--sandbox"]).all();
        assert!(all.contains(file) && !all.contains(CANARY), "{file}: {all}");
    }
}

#[test]
#[ignore = "needs confinement"]
fn commands_that_list_tests_run_in_the_sandbox() {
    let user = User::new();
    let tree = scripts("", "");
    tree.file(
        "list.sh",
        format!("cat {}; echo one", user.path(".ssh/key").display()),
    );
    tree.file(
        "test/s/suite.toml",
        "kind = 'list'\nlist = 'sh list.sh'\ncommand = 'true {name}'",
    );
    says(&user.run(&tree, &["--list", "--sandbox"]), 0, &["s/one"]);
    says(&user.run(&tree, &["--sandbox"]), 0, &["1 passed"]);
}

#[test]
#[ignore = "needs confinement"]
fn sandboxed_tests_get_the_variables_of_peers_and_cannot_change_the_settings() {
    let user = User::new();
    let tree = scripts(
        "",
        r#"[ "$TZ $ASKED $TOKEN" = "UTC yes " ] && ! (echo >>runner.toml)"#,
    );
    tree.file("runner.toml", "jobs = 1");
    let mut command = user.command(&tree, &["--sandbox", "--env=ASKED"]);
    command.envs([("TZ", "UTC"), ("ASKED", "yes"), ("TOKEN", CANARY)]);
    says(&Ran(command.output().unwrap()), 0, &["1 passed"]);

    // A test can create the file if there is none.
    tree.file("runner.toml", "[launch]\ncommands = ['touch ran']");
    fs::set_permissions(tree.path("runner.toml"), fs::Permissions::from_mode(0o600)).unwrap();
    user.run(&tree, &["--sandbox"]);
    assert!(!tree.path("ran").exists());
}

#[test]
#[ignore = "needs confinement"]
fn the_commands_of_a_repository_run_in_the_sandbox() {
    let user = User::new();
    let tree = scripts("", "");
    let git = |dir: &str, words: &str| {
        let script = format!("cd {dir} && git -c user.name=a -c user.email=a@b {words}");
        Command::new("sh")
            .args(["-c", &script])
            .current_dir(tree.root())
            .output()
            .unwrap()
            .status
            .success()
    };
    assert!(git(".", "init"));
    tree.file(".gitignore", "ignored\n");
    let repositories = ["test/s/ignored", "test/s/module", "test/s/untracked", "."];
    let owned = format!("touch {}; cat", user.path("owned").display());
    for dir in repositories {
        tree.file(&format!("{dir}/.gitattributes"), "* filter=own\n");
        tree.file(&format!("{dir}/file"), "old");
        assert!(git(dir, "init") && git(dir, "add .") && git(dir, "commit -m all"));
    }
    assert!(git(".", "rm -q --cached test/s/untracked") && git(".", "commit -m less"));
    for dir in repositories {
        assert!(
            git(dir, &format!("config filter.own.clean '{owned}'"))
                && git(dir, "config filter.own.required true")
        );
        tree.file(&format!("{dir}/file"), "new");
    }
    tree.file("test/s/a.sh", "true");
    let list = ["--list", "-E", "changed(HEAD)"];
    let ran = user.run(&tree, &[&list[..], &["--sandbox"]].concat());
    says(&ran, 0, &["s/a"]);
    assert!(!user.path("owned").exists());
    // Without the sandbox, the checkout is trusted.
    says(&user.run(&tree, &list), 0, &["s/a"]);
    assert!(user.path("owned").exists());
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
#[ignore = "needs confinement"]
fn a_test_cannot_move_the_history_out_of_the_tree() {
    let user = User::new();
    fs::create_dir_all(user.path("build/.flotilla")).unwrap();
    let tree = Fixture::with(&[(
        "a",
        &format!("mv out old; ln -s {} out", user.path("build").display()),
    )]);
    user.run(&tree, &["--sandbox", "--no-variants"]);
    assert!(tree.path("out").is_symlink());
    assert_eq!(below(&user.path("build")).len(), 1);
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
    says(&user.run_on_worker(&tree, &[]), 2, &["--inputs"]);
    assert!(!user.has_sent_canary());
}
