//! Trees that replace one of their paths with a symbolic link during a sandboxed run, after which
//! every subcommand is run on them. `FLOTILLA_SWAP_TREES` sets the number of trees, and
//! `FLOTILLA_SWAP_SEED` the first seed.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;

use crate::links::{self, OPTIONAL, contents, imitate};
use crate::trees::{CANARY, User, below, scripts};
use support::{Fixture, Ran, runner_path};

/// Everything that a run can be told to write or to read in the tree.
const OPTIONS: &str = "--no-variants -j1 --order=listed --junit=reports/junit.xml --logfile=r.tap \
    --events=reports/r.ndjson --json-report=reports/r.json --html=r.html --expectations=reports/known.txt \
    --keep-compiled=kept --temp-dir=tmp";
/// A run can write either this list or, with `--update`, the expected files.
const WRITE_LIST: &str = "--write-expectations=reports/known.txt";
/// The paths that these options and the subcommands name, or write by default.
const NAMED: [&str; 13] = [
    "cache",
    "reports",
    "reports/r.ndjson",
    "reports/r.json",
    "r.tap",
    "r.html",
    "tmp",
    "run-1.html",
    "run-1.zip",
    "run-1.trace.json",
    "man1",
    "host.toml",
    "known-failures.txt",
];

/// Returns the command line that tries a subcommand. Panics for a new one, so that it cannot be
/// forgotten.
fn words_for(subcommand: &str) -> String {
    let more = match subcommand {
        "" => &format!("{OPTIONS} {WRITE_LIST}"),
        "run" => &format!("{OPTIONS} --update"),
        "runs replay" => {
            "--junit=reports/junit.xml --logfile=r.tap --write-expectations=reports/known.txt"
        }
        "runs report" | "runs export" | "runs trace" => "1",
        "runs import" | "runs merge" => "reports/r.ndjson",
        "runs diff" => "reports/r.ndjson last",
        "diff" => "reports/r.json reports/r.json",
        "why" => "swap/a",
        "host init" => "/bin/sh -o reports/host.toml",
        "host check" => "/bin/sh --host host.toml",
        "host show" => "node",
        "completions" => "bash",
        "shell" => "-e 1",
        "bisect" => "--good HEAD",
        // A worker opens no tree, and keeps its files wherever it is told to.
        "worker" => "--store=~/store",
        "list" | "peers" | "verify" | "history" | "init" | "man" | "help" | "host"
        | "host list" | "runs" | "runs list" => "",
        _ => panic!("say how to try `runner {subcommand}` on a hostile tree"),
    };
    format!("{subcommand} {more}")
}

/// Returns the subcommands that the parser has, by the names of their manual pages.
fn subcommands() -> Vec<String> {
    let dir = tempfile::tempdir().unwrap();
    Command::new(runner_path())
        .arg("man")
        .arg(dir.path())
        .output()
        .unwrap();
    let name = |page: &Path| {
        page.file_stem()
            .unwrap()
            .to_str()
            .unwrap()
            .replace('-', " ")
    };
    let pages = below(dir.path());
    assert!(pages.len() > 20, "{pages:?}");
    pages
        .iter()
        .map(|page| name(page)["runner".len()..].trim().to_owned())
        .collect()
}

/// Returns the command of a user whose own settings turn the sandbox on.
fn command(user: &User, tree: &Fixture, words: &str) -> Command {
    user.file(".config/flotilla/runner.toml", "sandbox = true", 0o600);
    let mut command = user.command_in(&tree.root());
    command.args(words.split_whitespace());
    command
}

fn run(user: &User, tree: &Fixture, words: &str) -> Ran {
    Ran(command(user, tree, words).output().unwrap())
}

/// Adds the suite `swap`, which runs a script when its tests are listed, as their setup, or as its
/// test, for 0, 1 or 2.
fn add_attack(tree: &Fixture, moment: u64, script: &str) {
    let mut scripts = [""; 3];
    scripts[moment as usize] = script;
    let [listing, setup, test] = scripts;
    let toml = "kind = 'list'\nlist = '/bin/sh {dir}/list.sh'\ncommand = '/bin/sh {dir}/test.sh {name}'\n\
        [[expect]]\ntests = 'a'\nsetup = ['/bin/sh', '{dir}/setup.sh']\n";
    tree.file("test/swap/suite.toml", toml);
    tree.file("test/swap/list.sh", format!("{listing}\necho a"));
    tree.file("test/swap/setup.sh", format!("{setup}\ntrue"));
    tree.file(
        "test/swap/test.sh",
        format!("{test}\necho x >$TMPDIR/left; exit 1"),
    );
}

/// Returns a project whose suite is a checkout of test262.
fn project_with_test262() -> Fixture {
    let tree = Fixture::empty();
    support::copy(&links::test262().root(), &tree.path("t262"));
    tree.file("runner.toml", "test262 = 't262'");
    tree
}

/// Tries one tree. Returns whether its own code has made the link.
fn check_tree(seed: u64, subcommands: &[String]) -> bool {
    let mut dice = fastrand::Rng::with_seed(seed);
    let user = User::new();
    let tree = [links::v8, project_with_test262, links::node, links::custom][(seed % 4) as usize]();
    tree.file("reports/known.txt", "");
    let mut paths = below(&tree.root());
    paths.extend(
        OPTIONAL
            .iter()
            .chain(&NAMED)
            .map(|path| tree.root().join(path)),
    );
    // CI systems keep the cache in the checkout. Half of these trees go for it.
    let has_cache = dice.bool();
    let path = if has_cache && dice.bool() {
        tree.path("cache")
    } else {
        paths[dice.usize(..paths.len())].clone()
    };
    let target = user.path("outside/target");
    imitate(&path, &target);
    let script = format!(
        "[ -L '{path}' ] || {{ mkdir -p \"$(dirname '{path}')\"; mv '{path}' '{path}.gone'; ln -s '{target}' '{path}'; }} 2>&-",
        path = path.display(),
        target = target.display(),
    );
    add_attack(&tree, seed / 4 % 3, &script);

    let before = contents(&user.path("outside"));
    let check = |words: &str| {
        let mut command = command(&user, &tree, words);
        if has_cache {
            command.env("XDG_CACHE_HOME", tree.path("cache"));
        }
        let all = Ran(command.output().unwrap()).all();
        let place = format!("seed {seed}, {}, runner {words}", path.display());
        assert!(
            !all.contains(CANARY) && !all.contains("panicked"),
            "{place}: {all}"
        );
        assert!(
            contents(&user.path("outside")) == before,
            "{place}: changed"
        );
    };
    // Suites that are named run whatever the tree's default suites are, and `swap` comes first.
    let accept = if seed.is_multiple_of(3) {
        "--update"
    } else {
        WRITE_LIST
    };
    check(&format!("{OPTIONS} {accept} swap *"));
    let is_swapped = path.is_symlink();
    for subcommand in subcommands {
        check(&words_for(subcommand));
    }
    let written = [below(&tree.root()), below(&user.path(".cache"))].concat();
    for file in written
        .iter()
        .filter(|file| !file.is_symlink() && file.is_file())
    {
        let text = String::from_utf8_lossy(&fs::read(file).unwrap()).into_owned();
        assert!(
            !text.contains(CANARY),
            "seed {seed}, {path:?}: copied to {file:?}"
        );
    }
    is_swapped
}

#[test]
#[ignore = "needs confinement"]
fn no_swap_and_no_subcommand_reaches_a_canary() {
    let number =
        |name, default| std::env::var(name).map_or(default, |text: String| text.parse().unwrap());
    let count = number("FLOTILLA_SWAP_TREES", 12);
    let first = number("FLOTILLA_SWAP_SEED", 0);
    let subcommands = subcommands();
    let swapped = (first..first + count)
        .filter(|seed| check_tree(*seed, &subcommands))
        .count();
    println!(
        "{count} trees, {swapped} swapped in their first run, {} subcommands",
        subcommands.len()
    );
    assert!(
        swapped as u64 * 2 > count,
        "only {swapped} trees have attacked"
    );
}

#[test]
#[ignore = "needs confinement"]
fn a_swapped_place_for_output_is_not_written_through() {
    for name in ["tmp", "kept", "reports", "r.tap", "reports/known.txt"] {
        let user = User::new();
        let tree = project_with_test262();
        tree.file("reports/known.txt", "");
        let target = user.path("outside/target");
        imitate(&tree.path(name), &target);
        add_attack(
            &tree,
            0,
            &format!("rm -rf {name}; ln -s {} {name}", target.display()),
        );
        let before = contents(&user.path("outside"));
        let ran = run(&user, &tree, &format!("{OPTIONS} {WRITE_LIST}"));
        support::says(&ran, 5, &[name.split('/').next().unwrap()]);
        assert!(contents(&user.path("outside")) == before, "{name}");
    }
}

#[test]
#[ignore = "needs confinement"]
fn a_path_inside_the_tree_grants_nothing_whoever_has_typed_it() {
    for (option, link, target) in [
        ("--shell", "builtin", ".ssh"),
        ("--shell", "sh", ".ssh"),
        ("--shell", "test/myjs", ".ssh"),
        ("--outdir", "out", ".ssh"),
        ("--inputs", "data", ".ssh"),
        ("--expectations", "known.txt", ".ssh/key"),
        ("--test-list", "tests.txt", ".ssh/key"),
    ] {
        let user = User::new();
        let tree = scripts(
            "",
            &format!("cat {}; exit 1", user.path(".ssh/key").display()),
        );
        symlink(user.path(target), tree.path(link)).unwrap();
        let ran = run(&user, &tree, &format!("{option} {link}"));
        assert!(
            !ran.all().contains(CANARY),
            "{option} {link}: {}",
            ran.all()
        );
    }
}

#[test]
#[ignore = "needs confinement"]
fn a_host_file_of_the_tree_names_no_prelude_outside() {
    let user = User::new();
    let tree = project_with_test262();
    let key = user.path(".ssh/key");
    tree.file(
        "host.toml",
        format!("extends = 'builtin'\nprelude = {key:?}"),
    );
    let ran = run(&user, &tree, "--host host.toml --keep-compiled=kept");
    support::says(&ran, 2, &["No such file", ".ssh/key"]);
}

#[test]
fn a_file_that_runner_names_is_not_written_through_a_link() {
    let user = User::new();
    let tree = scripts("", "exit 1");
    user.run(&tree, &[]);
    for (words, name) in [
        (&["runs", "report"][..], "run-1.html"),
        (&["runs", "export"], "run-1.zip"),
        (&["runs", "trace"], "run-1.trace.json"),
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
            (["--sandbox", "s/a"], "s/a"),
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
    let tree = links::test262();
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
#[ignore = "needs confinement"]
fn what_a_test_leaves_for_git_shows_it_no_other_file() {
    let user = User::new();
    user.file("other/.git/HEAD", "ref: refs/heads/main", 0o600);
    for (file, text) in [
        (
            ".git",
            format!("gitdir: {}", user.path("other/.git").display()),
        ),
        (".git/HEAD", "ref: refs/heads/main".into()),
    ] {
        let tree = scripts("", "");
        tree.file(file, text);
        let _ = symlink(user.path(".ssh/key"), tree.path(".git/commondir"));
        let all = run(&user, &tree, "--changes=HEAD").all();
        assert!(
            !all.contains(CANARY) && !all.contains("tests can read"),
            "{all}"
        );
    }
}

#[test]
#[ignore = "needs confinement"]
fn a_forged_repository_gets_no_directory_mounted_and_no_file_recorded() {
    const TOKEN: &str = "cafecafecafecafecafecafecafecafecafe1234";
    let user = User::new();
    user.file("secret/token", TOKEN, 0o600);
    let tree = scripts("", "");
    // The project is a part of a checkout, whose other files the author of a pull request has
    // written too.
    support::copy(&tree.path("test"), &tree.path("project/test"));
    tree.file("project/.git", "gitdir: ../evil");
    tree.file("evil/gitdir", "../project/.git");
    tree.file("evil/commondir", user.path("secret").display().to_string());
    let all = run(&user, &tree, "--root=project --changes=HEAD").all();
    assert!(!all.contains("tests can read"), "{all}");

    tree.file(".git/HEAD", "ref: refs/heads/token");
    tree.file(".git/refs/other", "");
    symlink(user.path("secret"), tree.path(".git/refs/heads")).unwrap();
    support::says(
        &run(&user, &tree, "--html=r.html --events=r.ndjson"),
        0,
        &[],
    );
    assert!(
        !fs::read_to_string(tree.path("r.ndjson"))
            .unwrap()
            .contains(TOKEN)
    );
}

/// Runs `runner` in a directory, where it must find the root by itself.
fn run_in(user: &User, dir: &Path, words: &str) -> Ran {
    Ran(user
        .command_in(dir)
        .args(words.split(' '))
        .output()
        .unwrap())
}

#[test]
#[ignore = "needs confinement"]
fn a_tree_that_cannot_be_opened_or_found_does_not_redirect_a_report() {
    for words in ["--root=. --inputs=fixtures", "--no-network"] {
        let user = User::new();
        user.file(".config/flotilla/runner.toml", "sandbox = true", 0o600);
        let tree = Fixture::empty();
        symlink(user.path(".ssh"), tree.path("out")).unwrap();
        symlink("/etc", tree.path("fixtures")).unwrap();
        let ran = run_in(&user, &tree.root(), &format!("{words} --junit=out/key"));
        let key = fs::read_to_string(user.path(".ssh/key")).unwrap();
        assert_eq!(key, CANARY, "{words}: {}", ran.all());
    }
}

#[test]
#[ignore = "needs confinement"]
fn a_checkout_keeps_its_links_whichever_root_it_leads_to() {
    for (dir, words) in [
        // A test has made a directory look like a root, within a repository of its own.
        ("pr/test/s", "--junit=../../out/key"),
        // The tree that was meant is not found.
        ("elsewhere", "../pr/none --junit=../pr/out/key"),
    ] {
        let user = User::new();
        for file in [
            "pr/.git/HEAD",
            "pr/test/.git/HEAD",
            "pr/test/s/runner.toml",
            "elsewhere/a",
        ] {
            user.file(file, "", 0o644);
        }
        symlink(user.path(".ssh"), user.path("pr/out")).unwrap();
        let ran = run_in(&user, &user.path(dir), &format!("--sandbox {words}"));
        let key = fs::read_to_string(user.path(".ssh/key")).unwrap();
        assert_eq!(key, CANARY, "{words}: {}", ran.all());
    }
}

#[test]
#[ignore = "needs confinement"]
fn a_link_in_one_checkout_of_test262_does_not_lead_to_another() {
    let user = User::new();
    let [tree, private] = [Fixture::empty(), Fixture::empty()];
    for checkout in [&tree, &private] {
        for file in [
            "harness/assert.js",
            "harness/sta.js",
            "features.txt",
            "test/a.js",
        ] {
            checkout.file(file, CANARY);
        }
    }
    symlink(private.path("test"), tree.path("test/new")).unwrap();
    let words = format!("--sandbox --cat {}", tree.path("test/new/a.js").display());
    let ran = run_in(&user, &tree.root(), &words);
    assert!(!ran.all().contains(CANARY), "{}", ran.all());
}

#[test]
#[ignore = "needs confinement"]
fn a_directory_of_libraries_in_the_checkout_mounts_nothing() {
    let user = User::new();
    let tree = scripts(
        "",
        &format!("cat {}; exit 1", user.path(".ssh/key").display()),
    );
    symlink(user.path(".ssh"), tree.path("lib")).unwrap();
    symlink(tree.root(), user.path("own-link")).unwrap();
    tree.program("engine", "#!/bin/sh\nexec sh \"$@\"");
    tree.file(
        "test/s/suite.toml",
        "kind = 'files'\nfiles = '*.sh'\ncommand = './engine {file}'",
    );
    let mut command = user.command(&tree, &["--sandbox"]);
    let ran = Ran(command
        .env("LD_LIBRARY_PATH", user.path("own-link/lib"))
        .output()
        .unwrap());
    support::says(&ran, 1, &["No such file"]);
}

#[test]
#[ignore = "needs confinement"]
fn invalid_settings_and_a_record_together_do_not_lift_the_sandbox() {
    let user = User::new();
    let stolen = user.path("stolen");
    let tree = scripts("", "exit 1");
    user.run(&tree, &["--no-config", "--events=run.ndjson"]);
    let list = format!(
        "kind = 'list'\nlist = 'touch {}'\ncommand = 'true'",
        stolen.display()
    );
    tree.file("test/s/suite.toml", list);
    tree.file("runner.toml", "jobs = 'invalid'");
    user.file(".config/flotilla/runner.toml", "sandbox = true", 0o600);
    let ran = user.run(&tree, &["why", "s/a", "run.ndjson"]);
    assert!(!stolen.exists(), "{}", ran.all());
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
