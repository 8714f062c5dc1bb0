//! Bisects random histories with an injected bug. `BISECT_HISTORIES=200` sets the number of
//! histories, and `BISECT_SEED` the first seed.
//!
//! Everything that a bisection must ignore is deliberately misleading: using the old tests,
//! settings or lists gives the wrong result, as does building the engine with another commit's
//! submodule.

use std::collections::BTreeMap;
use std::fmt::Write;

use fastrand::Rng;

use super::project::{Project, names, range};

/// The number of histories in an ordinary run of the tests.
const FEW: u64 = 1;
/// That number in `.ci/full`.
const MANY: u64 = 200;
/// The largest number of commits after the good one.
const MAX_COMMITS: usize = 64;

const SUITE: &str = "kind = 'files'\nfiles = '*.sh'\ncommand = '{shell} {file}'\n";
const TEST: &str = ". test/common/check\n";
const CHECK: &str = "[ $SUM = 4 ] || { echo 'Error: the sum is wrong' >&2; exit 1; }\n";

/// The versions of `suite.toml`, of the test and of its harness. The first is that of the starting
/// commit.
const TESTS: [[(&str, &str); 3]; 6] = [
    [
        ("s/suite.toml", SUITE),
        ("s/sum.sh", TEST),
        ("common/check", CHECK),
    ],
    [
        ("s/suite.toml", SUITE),
        ("s/sum.sh", "true\n"),
        ("common/check", CHECK),
    ],
    [
        ("s/suite.toml", SUITE),
        ("s/sum.sh", TEST),
        ("common/check", "true\n"),
    ],
    [
        ("s/suite.toml", SUITE),
        ("s/sum.sh", "SUM=5\n. test/common/check\n"),
        ("common/check", CHECK),
    ],
    [
        (
            "s/suite.toml",
            "kind = 'files'\nfiles = '*.sh'\ncommand = 'true'\n",
        ),
        ("s/sum.sh", TEST),
        ("common", ""),
    ],
    [
        ("old/suite.toml", "not valid"),
        ("old/sum.sh", TEST),
        ("s", ""),
    ],
];
/// The versions of `runner.toml`. The first is that of the starting commit, and an empty one stands
/// for none.
const SETTINGS: [&str; 4] = [
    "shell = 'out/engine'\nexpectations = ['known.txt']\n",
    "",
    "shell = '/bin/true'\n",
    "not valid",
];
/// The versions of `known.txt`. The starting commit may have any but the last.
const LISTS: [&str; 4] = ["", "s/sum SKIP\n", "s/sum FAIL\n", "[not valid\n"];
/// What the engine does first. All but the first are other failures.
const OTHER_FAILURES: [&str; 4] = [
    "",
    "kill -SEGV $$",
    "echo 'Error: no memory' >&2; exit 1",
    "echo 'Error: the sum is wrong' >&2; exit 3",
];
/// What the build does last. The last one breaks it.
const BUILDS: [&str; 4] = [
    "",
    "[ ! -f test/s/sum.sh ] || echo true >test/s/sum.sh",
    "rm -f test/s/* known.txt 2>/dev/null; true",
    "exit 1",
];
/// The number of versions of the library. Those of the upper half have the bug.
const LIB_VERSIONS: usize = 4;

/// How a commit has the library.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
enum Lib {
    #[default]
    Absent,
    Vendored,
    Submodule,
    /// A submodule whose commit is nowhere.
    Lost,
}

/// The content of a commit. Numbers are indices into the tables above.
#[derive(Clone, Debug, Default)]
struct Commit {
    parents: Vec<usize>,
    has_engine_bug: bool,
    lib: Lib,
    lib_version: usize,
    tests: usize,
    are_tests_a_submodule: bool,
    settings: usize,
    list: usize,
    other_failure: usize,
    build: usize,
}

impl Commit {
    fn has_lib_bug(&self) -> bool {
        self.lib_version >= LIB_VERSIONS / 2
    }

    fn can_be_judged(&self) -> bool {
        self.other_failure == 0 && self.build != BUILDS.len() - 1 && self.lib != Lib::Lost
    }

    fn make_judgeable(&mut self) {
        self.other_failure = 0;
        self.build %= BUILDS.len() - 1;
        if self.lib == Lib::Lost {
            self.lib = Lib::Submodule;
        }
    }

    /// Makes one change that neither introduces the bug nor fixes it.
    fn change(&mut self, rng: &mut Rng) {
        match rng.usize(..14) {
            0 | 1 => self.tests = rng.usize(..TESTS.len()),
            2 => self.are_tests_a_submodule ^= true,
            3 => self.settings = rng.usize(..SETTINGS.len()),
            4 => self.list = rng.usize(..LISTS.len()),
            5 => self.other_failure = rng.usize(..OTHER_FAILURES.len()),
            6 => self.build = rng.usize(..BUILDS.len()),
            7 => self.build = BUILDS.len() - 1,
            8 => self.lib_version ^= 1,
            9 if !self.has_lib_bug() && rng.bool() => self.lib = Lib::Absent,
            9 | 10 => {
                self.lib = rng
                    .choice([Lib::Vendored, Lib::Submodule, Lib::Lost])
                    .unwrap();
            }
            _ => self.make_judgeable(),
        }
    }

    fn plant(&mut self, rng: &mut Rng) {
        if self.lib != Lib::Absent && rng.bool() {
            self.lib_version += LIB_VERSIONS / 2;
        } else {
            self.has_engine_bug = true;
        }
    }

    /// Returns the files, apart from the tests and the library.
    fn files(&self) -> BTreeMap<String, String> {
        let version = match self.lib {
            Lib::Absent => String::new(),
            _ => self.lib_version.to_string(),
        };
        let has_bug = self.has_engine_bug || self.has_lib_bug();
        let build = format!(
            "mkdir -p out; VERSION= SUM=4; [ ! -f lib/part.sh ] || . lib/part.sh\n\
             [ {engine_bug} = false ] || SUM=5\n\
             [ \"$VERSION\" = '{version}' ] || SUM={wrong_sum}\n\
             {{ echo '#!/bin/sh'; echo SUM=$SUM; cat src/engine.sh; }} >out/engine; chmod +x out/engine\n{last}\n",
            engine_bug = self.has_engine_bug,
            wrong_sum = if has_bug { 4 } else { 5 },
            last = BUILDS[self.build],
        );
        let mut files = BTreeMap::new();
        files.insert(".gitignore".into(), "/out\n".into());
        files.insert("build.sh".into(), build);
        let engine = format!("{}\n. \"$1\"\n", OTHER_FAILURES[self.other_failure]);
        files.insert("src/engine.sh".into(), engine);
        files.insert("known.txt".into(), LISTS[self.list].into());
        if !SETTINGS[self.settings].is_empty() {
            files.insert("runner.toml".into(), SETTINGS[self.settings].into());
        }
        files
    }
}

/// Returns the commits of a history, of which the first is good and the last is checked out, and
/// the planted one.
fn generate(rng: &mut Rng) -> (Vec<Commit>, usize) {
    let last = rng.usize(2..=MAX_COMMITS);
    let planted = rng.usize(1..=last);
    let mut commits = vec![Commit::default()];
    for _ in 0..10 {
        commits[0].change(rng);
    }
    commits[0].make_judgeable();
    // The newest commits of the main line and of a branch that is not merged yet.
    let mut main = 0;
    let mut side = None;
    for number in 1..=last {
        let is_on_side = number < last && rng.usize(..5) == 0;
        let parent = if is_on_side {
            side.unwrap_or(main)
        } else {
            main
        };
        let mut commit = Commit {
            parents: vec![parent],
            ..commits[parent].clone()
        };
        if !is_on_side && let Some(merged) = side.take_if(|_| number == last || rng.bool()) {
            let merged_commit: &Commit = &commits[merged];
            commit.has_engine_bug |= merged_commit.has_engine_bug || merged_commit.has_lib_bug();
            commit.parents.push(merged);
        }
        commit.change(rng);
        if number == planted {
            commit.plant(rng);
        }
        commits.push(commit);
        if is_on_side {
            side = Some(number);
        } else {
            main = number;
        }
    }
    let start = &mut commits[last];
    start.make_judgeable();
    start.tests = 0;
    start.settings = 0;
    start.list %= LISTS.len() - 1;
    (commits, planted)
}

fn lib_files(version: usize) -> BTreeMap<String, String> {
    let sum = if version < LIB_VERSIONS / 2 { 4 } else { 5 };
    BTreeMap::from([("part.sh".into(), format!("VERSION={version} SUM={sum}\n"))])
}

fn test_files(version: usize) -> BTreeMap<String, String> {
    let files = TESTS[version].iter();
    files
        .map(|&(path, text)| (path.into(), text.into()))
        .collect()
}

/// The input of `git fast-import`, which makes a history much faster than a command for each
/// commit.
#[derive(Default)]
struct Import(String);

impl Import {
    /// Begins the commit with this number, without any file. It is the branch `c` and the number,
    /// and has that subject.
    fn commit(&mut self, number: usize, parents: &[usize]) {
        let name = format!("c{number}");
        let time = 1_000_000_000 + number;
        writeln!(
            self.0,
            "commit refs/heads/{name}\ncommitter A <a@example.org> {time} +0000"
        )
        .unwrap();
        writeln!(self.0, "data {}\n{name}", name.len()).unwrap();
        for (word, parent) in ["from", "merge"].iter().zip(parents) {
            writeln!(self.0, "{word} refs/heads/c{parent}").unwrap();
        }
        self.0 += "deleteall\n";
    }

    fn files(&mut self, prefix: &str, files: &BTreeMap<String, String>) {
        for (path, text) in files {
            writeln!(
                self.0,
                "M 644 inline {prefix}{path}\ndata {}\n{text}",
                text.len()
            )
            .unwrap();
        }
    }

    fn submodule(&mut self, path: &str, id: &str) {
        writeln!(self.0, "M 160000 {id} {path}").unwrap();
    }

    fn run(&self, project: &Project, git_dir: &str) {
        project.fixture.file("import", &self.0);
        project.script(&format!(
            "git --git-dir={git_dir} fast-import --quiet <../import"
        ));
    }
}

/// Creates the repository of a submodule where git keeps it, and returns the commit of each
/// version.
fn create_submodule(
    project: &Project,
    name: &str,
    versions: impl Iterator<Item = BTreeMap<String, String>>,
) -> Vec<String> {
    let git_dir = format!(".git/modules/{name}");
    project.script(&format!(
        "git init -q --bare {git_dir}; git --git-dir={git_dir} config core.bare false"
    ));
    let mut import = Import::default();
    for (number, files) in versions.enumerate() {
        import.commit(number, &[]);
        import.files("", &files);
    }
    import.run(project, &git_dir);
    let ids = project.script(&format!("git --git-dir={git_dir} rev-parse --branches"));
    ids.lines().map(String::from).collect()
}

fn create(commits: &[Commit], rng: &mut Rng) -> Project {
    let project = Project::empty();
    let libs = create_submodule(&project, "lib", (0..LIB_VERSIONS).map(lib_files));
    let tests = create_submodule(&project, "test", (0..TESTS.len()).map(test_files));
    let mut import = Import::default();
    for (number, commit) in commits.iter().enumerate() {
        import.commit(number, &commit.parents);
        let mut files = commit.files();
        let declarations = ["lib", "test"]
            .map(|name| format!("[submodule \"{name}\"]\npath = {name}\nurl = /none\n"));
        files.insert(".gitmodules".into(), declarations.concat());
        import.files("", &files);
        match commit.lib {
            Lib::Absent => {}
            Lib::Vendored => import.files("lib/", &lib_files(commit.lib_version)),
            Lib::Submodule => import.submodule("lib", &libs[commit.lib_version]),
            Lib::Lost => import.submodule("lib", &"1".repeat(40)),
        }
        if commit.are_tests_a_submodule {
            import.submodule("test", &tests[commit.tests]);
        } else {
            import.files("test/", &test_files(commit.tests));
        }
    }
    import.run(&project, ".git");
    let last = commits.len() - 1;
    project.script(&format!(
        "git checkout -q c{last}; git submodule -q update --init; put test/mine mine"
    ));
    if commits[last].lib == Lib::Submodule && rng.bool() {
        project.script("git -C lib checkout -qb work; put lib/mine mine");
    }
    project
}

fn variable(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |value| value.parse().unwrap())
}

#[test]
fn the_planted_commit_is_named_if_it_and_its_parents_can_be_judged_and_no_other_ever_is() {
    bisect_histories(FEW);
}

#[test]
#[ignore = "slow: .ci/full long"]
fn many_histories_have_no_wrong_commit() {
    bisect_histories(MANY);
}

fn bisect_histories(default_count: u64) {
    let first = variable("BISECT_SEED", 0);
    let count = variable("BISECT_HISTORIES", default_count);
    let (mut exact, mut ranges) = (0, 0);
    for seed in support::sample(first..first + count) {
        println!("BISECT_SEED={seed}");
        let mut rng = Rng::with_seed(seed);
        let (commits, planted) = generate(&mut rng);
        let ran = create(&commits, &mut rng).bisect(&["s/sum", "--good=c0"]);

        let subject = format!("c{planted}");
        let mut deciding = commits[planted].parents.clone();
        deciding.push(planted);
        // A parent that cannot be judged is known to be good if a commit on another branch from it
        // is.
        if deciding
            .iter()
            .all(|&number| commits[number].can_be_judged())
            || ran.code() == Some(0)
        {
            names(&ran, &subject);
            exact += 1;
        } else {
            assert!(range(&ran).contains(&subject), "{subject}\n{}", ran.all());
            ranges += 1;
        }
    }
    println!("{exact} exact commits, and {ranges} ranges with the commit");
}
