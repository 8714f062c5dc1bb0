//! Plants hidden, private and ignored files in a project, before and during a run, and compares
//! what a worker receives with the rule in docs/reference/what-peers-get.md.

use std::collections::{BTreeMap, BTreeSet};

use proptest::collection::{btree_map, vec};
use proptest::prelude::*;
use proptest::sample::select;
use support::{Fixture, Ran, assert_output, quoted_runner, runner_path};

/// `build` has the engine and `test/s` the tests. Git ignores `build` and `generated` as a whole.
/// Only the owner can read a directory called `keys`.
const DIRS: [&str; 19] = [
    "",
    "src/",
    "src/.libs/",
    ".ci/",
    "test/s/",
    "test/s/net/",
    "test/s/generated/",
    "generated/",
    "build/",
    "build/lib/",
    "data/",
    "data/.keys/",
    "keys/",
    "src/.aws/",
    "src/.aws/sso/",
    "src/keys/old/",
    "test/s/.secrets/",
    "test/s/generated/keys/",
    "build/lib/.cache/",
];
/// Git ignores `*.pem` and `.env`.
const NAMES: [&str; 4] = ["notes", "key.pem", ".env", ".npmrc"];

/// When a file is created.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Creation {
    /// Before the run, and git tracks it even if it matches an ignore pattern.
    Tracked,
    BeforeRun,
    /// After the first scan, and before the worker gets its files.
    DuringRun,
}

#[derive(Clone, Copy, Debug)]
struct PlantedFile {
    creation: Creation,
    is_private: bool,
}

/// The files, by their directory and name.
type PlantedFiles = BTreeMap<(&'static str, &'static str), PlantedFile>;

fn planted_files() -> impl Strategy<Value = PlantedFiles> {
    let creation = select(
        &[
            Creation::Tracked,
            Creation::BeforeRun,
            Creation::BeforeRun,
            Creation::DuringRun,
            Creation::DuringRun,
        ][..],
    );
    let file =
        (creation, prop::bool::weighted(0.3)).prop_map(|(creation, is_private)| PlantedFile {
            creation,
            is_private,
        });
    btree_map((select(&DIRS[..]), select(&NAMES[..])), file, 20..50)
}

/// Returns prose in which some words are paths of the project.
fn prose() -> impl Strategy<Value = String> {
    let path =
        (select(&DIRS[..]), select(&NAMES[..])).prop_map(|(dir, name)| format!("{dir}{name}"));
    let word = prop_oneof![path, select(&DIRS[..]).prop_map(String::from)];
    vec(word, 1..4).prop_map(|words| format!("see https://example.org/1 {}", words.join(" ")))
}

/// Whether the documented rule sends a file, given that `inputs` contains `data`.
fn is_sent(dir: &str, name: &str, files: &PlantedFiles) -> bool {
    let file = files[&(dir, name)];
    let is_ignored = dir.starts_with("build/")
        || dir.contains("generated/")
        || ["key.pem", ".env"].contains(&name);
    let is_personal = |name: &str| name.starts_with('.') && name != ".libs" || name == "keys";
    let is_beside_tests_or_engine = dir.starts_with("test/s/") || dir.starts_with("build/");
    file.creation == Creation::Tracked
        || dir.starts_with("data/")
        || !file.is_private
            && !dir.split('/').chain([name]).any(is_personal)
            && (!is_ignored || is_beside_tests_or_engine)
}

/// Returns the commands that create the files of one kind.
fn planting(files: &PlantedFiles, creation: Creation) -> String {
    let mut script = String::from("umask 022\n");
    for ((dir, name), file) in files.iter().filter(|(_, file)| file.creation == creation) {
        let mode = if file.is_private { 600 } else { 644 };
        script +=
            &format!("mkdir -p ./{dir}; echo planted >{dir}{name}; chmod {mode} {dir}{name}\n");
    }
    script + "find . -name keys -exec chmod 700 {} +\n"
}

/// Returns a `suite.toml` with one of the `texts` in each key that holds text instead of a path.
fn suite_toml(texts: &[String]) -> String {
    let mut settings = String::from(
        "files = '*.sh'\nexclude = '@'\ndirectives = '@'\nunset-env = ['@']\nupdate = 'echo @ {file}'\ninputs = ['data']\n\
         [judge]\nstdout-not = '@'\nstderr-not = '@'\nstderr = 'listed|@'\nskip-stdout = '@'\nskip-stderr = '@'\n\
         reasons = '(?<message>@)'\n\
         [[judge.comment]]\npattern = '@'\nstdout = '@'\n\
         [[judge.replace]]\npattern = '@'\nwith = '@'\n\
         [[expect]]\ntests = 'a'\noutcomes = 'PASS'\nreason = '@'\ngroup = '@'\n",
    );
    for text in texts.iter().cycle().take(settings.matches('@').count()) {
        settings = settings.replacen('@', text, 1);
    }
    settings
}

/// Runs the project's only test on a worker. Returns the planted files that the worker has
/// received.
fn received_files(
    files: &PlantedFiles,
    texts: &[String],
    does_git_fail_later: bool,
) -> BTreeSet<String> {
    let (tree, outside) = (Fixture::empty(), Fixture::empty());
    tree.file("test/s/a.sh", "grep -rlx planted . >&2; echo listed >&2");
    tree.file("test/s/suite.toml", suite_toml(texts));
    tree.file(".gitignore", "*.pem\n.env\n/build\ngenerated/\n/cache\n");
    // A file of this size is read again when it is sent. If it has changed by then, the project is
    // scanned again.
    tree.file("large", "a".repeat(200_000));
    outside.file(
        "launch",
        format!(
            "set -e\nif [ ! -e {marker} ]; then\n: >{marker}\n{}echo changed >large\n{}\nfi\nexec {} worker --store {}",
            planting(files, Creation::DuringRun),
            if does_git_fail_later { "echo damaged >.git/index" } else { "" },
            quoted_runner(),
            outside.path("store").display(),
            marker = outside.path("planted").display(),
        ),
    );
    let script = [
        "mkdir -p build data; cp /bin/sh build/js; git init --quiet\n",
        &planting(files, Creation::Tracked),
        "grep -rlx planted . | xargs -r git add --force\n",
        &planting(files, Creation::BeforeRun),
        r#"exec "$0" --shell=build/js --local-jobs=0 --show-output=all --launch="sh $1/launch""#,
    ];
    let mut shell = tree.in_environment("sh");
    shell
        .current_dir(tree.root())
        .args(["-ec", &script.concat(), runner_path()])
        .arg(outside.root());
    let ran = Ran(shell.output().unwrap());
    assert_output(&ran, 0, &["1 passed"]);
    let output = ran.stdout();
    let lines = output
        .lines()
        .filter_map(|line| line.trim().strip_prefix("./"));
    lines.map(String::from).collect()
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 8, max_shrink_iters: 30, ..ProptestConfig::default() })]

    #[test]
    fn a_worker_receives_exactly_what_the_rule_says(files in planted_files(), texts in vec(prose(), 18)) {
        let sent = files.keys().filter(|(dir, name)| is_sent(dir, name, &files));
        let expected = BTreeSet::from_iter(sent.map(|(dir, name)| format!("{dir}{name}")));
        prop_assert_eq!(received_files(&files, &texts, false), expected);
    }
}

#[test]
fn nothing_new_is_sent_if_git_fails_during_a_later_scan() {
    let file = |creation| PlantedFile {
        creation,
        is_private: false,
    };
    let files = PlantedFiles::from([
        (("src/", ".npmrc"), file(Creation::Tracked)),
        (("src/", "notes"), file(Creation::DuringRun)),
        (("test/s/", "key.pem"), file(Creation::DuringRun)),
    ]);
    let received = received_files(&files, &["no such text".into()], true);
    assert_eq!(received, ["src/.npmrc".into()].into());
}
