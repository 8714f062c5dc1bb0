//! Reports which tests a run leaves out and why, so that nobody mistakes some of the tests for all of them. For suites whose
//! data is not part of the tree, it says where to get that (`--download-data`).

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use flotilla_messages::nearest::hint;
use flotilla_messages::{Event, EventKind, ExitCode, Omission, Reporter, SkippedTest, shell_words};
use flotilla_os::ReadRoot;
use flotilla_report::Console;
use flotilla_report::format::{clause, counted};
use flotilla_suites::{OnMissing, Products, Unmatched, default_test_root, guide};

use crate::request::{Selection, Subject};

/// Returns the lines of `--download-data`, which say how to fetch the data that suites lack.
pub fn how_to_fetch_data(root: &ReadRoot, subject: &Subject) -> Vec<String> {
    let lacking = missing_data(root, &test_root(subject), |_| true);
    if lacking.is_empty() {
        return vec!["no suite lacks data".into()];
    }
    lacking.into_iter().map(|data| data.line).collect()
}

/// Returns the directory of suites.
pub fn test_root(subject: &Subject) -> PathBuf {
    let root = &subject.root;
    match (&subject.suites.test_root, &subject.suites.test262) {
        (Some(dir), _) => root.join(dir),
        (None, Some(checkout)) if guide(root).is_none() => checkout.join("test"),
        (None, _) => root.join(default_test_root(root)),
    }
}

/// The data that the selected suites lack.
pub fn lacking_data(tree: &Products, root: &ReadRoot, subject: &Subject) -> Vec<Lacking> {
    missing_data(root, &test_root(subject), |suite| tree.may_lack_data(suite))
}

/// Warns of suites that lack data: they have fewer tests, or none. If the selectors are for any suite, one line names them.
pub fn warn_of_lacking(lacking: &[Lacking], is_for_any: bool) {
    if is_for_any && !lacking.is_empty() {
        let suites: Vec<&str> = lacking.iter().map(|data| data.suite).collect();
        let suites = suites.join(", ");
        notice!("runner: not searched, because their data is missing (--download-data): {suites}");
        return;
    }
    for data in lacking {
        notice!("runner: warning: {}", data.line);
    }
}

/// Returns whether all selectors are for tests of any suite, such as `*array*` or a part of names. They find the tests that there
/// are: suites whose programs are not built were not requested.
pub fn are_for_any_suite(tree: &Products, selectors: &[String]) -> bool {
    let is_for_any = |text: &String| {
        text.split('/')
            .next()
            .is_some_and(|suite| suite.contains('*'))
    };
    tree.name_part().is_some() || !selectors.is_empty() && selectors.iter().all(is_for_any)
}

/// Prints the `typed` options that no suite uses, the tree's warnings, and the programs that are not built. If the selectors
/// are for any suite, one line names the suites.
pub fn before_run(tree: &Products, selectors: &[String], typed: &[String]) {
    for warning in [tree.unused_options(typed), tree.warnings()].concat() {
        notice!("runner: warning: {warning}");
    }
    for reason in &tree.gaps().refused {
        notice!("runner: {reason}");
    }
    let missing = &tree.gaps().missing;
    if are_for_any_suite(tree, selectors) && !missing.is_empty() {
        let suites: BTreeSet<&str> = missing
            .iter()
            .map(|missing| missing.suite.as_str())
            .collect();
        let suites = Vec::from_iter(suites).join(", ");
        notice!("runner: skipped, because their programs are not built: {suites}");
        return;
    }
    for missing in missing {
        notice!("runner: skipped: {missing}");
    }
}

/// The number of skipped tests that are named.
const MAX_SKIPPED: usize = 10;

/// Prints why tests that were requested by name do not run.
pub fn skipped_by_name(tree: &Products) {
    let skipped = tree.skipped_by_name();
    for SkippedTest { name, skip, .. } in skipped.iter().take(MAX_SKIPPED) {
        let lifted = if skip.is_lifted_by_option() {
            "; --run-skipped runs it"
        } else {
            ""
        };
        notice!("runner: skipped: {}: {skip}{lifted}", name.path());
    }
    if skipped.len() > MAX_SKIPPED {
        let more = skipped.len() - MAX_SKIPPED;
        notice!("runner: skipped: {more} more tests; --list-format=json has the reasons");
    }
}

/// The exit code of a run or a list with refused suites.
pub const REFUSED: ExitCode = ExitCode::Broken;

/// Returns what keeps a run from passing whatever its tests do: refused suites and, unless the settings allow them,
/// programs that are not built and suites that are not supported.
pub fn omissions(tree: &Products, selection: &Selection, selectors: &[String]) -> Vec<Omission> {
    // The lines after the first, such as a traceback, were shown before the run.
    let refused = |reason: &String| Omission {
        reason: reason.lines().next().unwrap_or_default().into(),
        exit_code: REFUSED,
    };
    let mut omissions = Vec::from_iter(tree.gaps().refused.iter().map(refused));
    let by_default = are_for_any_suite(tree, selectors);
    let missing = selection.options.missing;
    if missing.map_or(by_default, |missing| missing == OnMissing::Skip) {
        return omissions;
    }
    let unbuilt: BTreeSet<String> = tree
        .gaps()
        .missing
        .iter()
        .map(|missing| missing.suite.clone())
        .collect();
    let unsupported = BTreeSet::from_iter(tree.gaps().unsupported.clone());
    for (what, suites) in [
        ("suites whose programs are not built", unbuilt),
        ("unsupported suites", unsupported),
    ] {
        if !suites.is_empty() {
            let suites = Vec::from_iter(suites).join(", ");
            let reason = format!("{what}: {suites} (to ignore this: --missing=skip)");
            omissions.push(Omission {
                reason,
                exit_code: ExitCode::Failed,
            });
        }
    }
    omissions
}

/// A reporter that prints what did not run, as far as it does not keep the run from passing.
pub struct LeftOut {
    /// The trees.
    pub tree: Arc<Products>,
    /// The directory to which sanitizers write coverage.
    pub coverage_dir: Option<PathBuf>,
    /// Whether each reason for skipped tests is named, and not only the largest.
    pub is_verbose: bool,
}

impl Reporter for LeftOut {
    fn event(&mut self, event: &Event) {
        if let EventKind::RunFinished(_) = &event.kind {
            self.report();
        }
    }
}

impl LeftOut {
    fn report(&self) {
        not_understood(self.tree.gaps().not_understood);
        let mut reasons = self.tree.withheld_by_host();
        reasons.sort_by_key(|(_, tests)| Reverse(*tests));
        let others = reasons.split_off(if self.is_verbose {
            reasons.len()
        } else {
            reasons.len().min(1)
        });
        let more: u64 = others.iter().map(|(_, tests)| tests).sum();
        let more = clause(
            "; and ",
            (more > 0).then_some(more),
            " for other reasons, which -v names",
        );
        for (reason, tests) in reasons {
            let tests = counted(tests, "test");
            notice!("runner: warning: skipped {tests}: {reason}{more}");
        }
        if let Some(dir) = &self.coverage_dir {
            let option = [b"--coverage-dir=", dir.as_os_str().as_encoded_bytes()].concat();
            let option = shell_words::word(flotilla_os::os_string(option));
            notice!(
                "runner: coverage is in {}; to merge it: tools/sanitizers/sancov_merger.py {}",
                dir.display(),
                String::from_utf8_lossy(&option)
            );
        }
    }
}

/// Prints how many parts of a tree were not understood, if any.
pub fn not_understood(parts: usize) {
    let message = match parts {
        0 => return,
        1 => "1 part of this tree was not understood: see the warning.".to_owned(),
        many => format!("{many} parts of this tree were not understood: see the warnings."),
    };
    Console::monochrome().line(&message);
}

/// The message for a selector without tests: `no test matches 'mjsunit/marc'; did you mean 'mjsunit/mark'?`
pub fn no_test(unmatched: &Unmatched) -> String {
    let Unmatched { selector, nearest } = unmatched;
    let hint = hint(nearest.as_deref());
    format!("no test matches '{selector}'{hint}")
}

/// The data of one suite.
struct Data {
    /// The data's directory below the test root; the first component is the suite.
    place: &'static str,
    /// A directory in `place` that exists if the data is there; empty: `place` itself.
    holds: &'static str,
    /// Where to get it.
    source: DataSource,
}

impl Data {
    fn suite(&self) -> &'static str {
        self.place.split('/').next().unwrap_or_default()
    }
}

/// Where to get data.
enum DataSource {
    /// A Git repository; `DEPS` names the commit.
    Git(&'static str),
    /// An archive in this Google Storage bucket; the file `tests.tar.gz.sha1` beside the data has its name.
    Bucket(&'static str),
}

/// The data that V8's trees of any age lack until it is fetched. Addresses that no longer exist are replaced by others
/// with the same data.
const ALL_DATA: [Data; 9] = [
    Data {
        place: "test262/data",
        holds: "test",
        source: DataSource::Git("https://github.com/tc39/test262.git"),
    },
    Data {
        place: "test262/harness",
        holds: "src",
        source: DataSource::Git("https://github.com/test262-utils/test262-harness-py.git"),
    },
    Data {
        place: "mozilla/data",
        holds: "js1_5",
        source: DataSource::Git(
            "https://chromium.googlesource.com/v8/deps/third_party/mozilla-tests.git",
        ),
    },
    Data {
        place: "benchmarks/data",
        holds: "octane",
        source: DataSource::Git(
            "https://chromium.googlesource.com/v8/deps/third_party/benchmarks.git",
        ),
    },
    Data {
        place: "simdjs/data",
        holds: "src",
        source: DataSource::Git(
            "https://chromium.googlesource.com/external/github.com/tc39/ecmascript_simd.git",
        ),
    },
    Data {
        place: "promises-aplus/promises-tests",
        holds: "lib",
        source: DataSource::Git("https://github.com/promises-aplus/promises-tests.git"),
    },
    Data {
        place: "wasm-spec-tests/tests",
        holds: "",
        source: DataSource::Bucket("v8-wasm-spec-tests"),
    },
    Data {
        place: "wasm-js/tests",
        holds: "",
        source: DataSource::Bucket("v8-wasm-spec-tests"),
    },
    Data {
        place: "wasm-js/data",
        holds: "test",
        source: DataSource::Git("https://github.com/WebAssembly/spec.git"),
    },
];

/// Returns the directories of data, below the test root. People often link them to a copy that several trees share.
pub fn data_places() -> impl Iterator<Item = &'static str> {
    ALL_DATA.iter().map(|data| data.place)
}

/// A suite that lacks its data.
#[derive(Debug, PartialEq, Eq)]
pub struct Lacking {
    /// The suite.
    pub suite: &'static str,
    /// What it lacks, and the command that fetches it.
    pub line: String,
}

/// The wanted suites that lack their data. `test_root` is the directory of the suites. `DEPS` is read only if some data
/// is missing.
fn missing_data(root: &ReadRoot, test_root: &Path, wanted: impl Fn(&str) -> bool) -> Vec<Lacking> {
    let is_absent = |data: &&Data| {
        wanted(data.suite())
            && test_root.join(data.suite()).is_dir()
            && !test_root.join(data.place).join(data.holds).is_dir()
    };
    let absent: Vec<&Data> = ALL_DATA.iter().filter(is_absent).collect();
    if absent.is_empty() {
        return Vec::new();
    }
    let deps = root.text("DEPS").unwrap_or_default();
    // Older trees get this data from a bucket, newer ones from a repository: report only the one that applies.
    let mut lacking = Vec::new();
    for data in absent {
        let does_not_apply = match data.place {
            "wasm-js/tests" => !test_root.join("wasm-js/tests.tar.gz.sha1").is_file(),
            "wasm-js/data" => test_root.join("wasm-js/tests.tar.gz.sha1").is_file(),
            "test262/harness" => !deps.contains("test/test262/harness"),
            _ => false,
        };
        if !does_not_apply {
            lacking.push(Lacking {
                suite: data.suite(),
                line: how_to_fetch(data, root, test_root, &deps),
            });
        }
    }
    lacking
}

fn how_to_fetch(data: &Data, root: &Path, test_root: &Path, deps: &str) -> String {
    let suite = data.suite();
    let path = test_root.join(data.place);
    let path = path
        .strip_prefix(root)
        .unwrap_or(&path)
        .display()
        .to_string();
    match data.source {
        DataSource::Git(url) => {
            let at = revision_in_deps(deps, &format!("test/{}", data.place));
            let checkout = clause(&format!(" && git -C {path} checkout "), at, "");
            format!("the suite {suite} lacks {path}; to fetch it: git clone {url} {path}{checkout}")
        }
        DataSource::Bucket(bucket) => {
            let dir = path.strip_suffix("/tests").unwrap_or(&path);
            format!(
                "the suite {suite} lacks {path}; to fetch it: curl -L \
                 https://storage.googleapis.com/{bucket}/$(cat {dir}/tests.tar.gz.sha1) | tar xz -C {dir}"
            )
        }
    }
}

/// The commit that `DEPS` names for a place: forty hexadecimal digits after the place's name.
fn revision_in_deps<'a>(deps: &'a str, place: &str) -> Option<&'a str> {
    const LENGTH: usize = 40;
    let behind = [
        format!("'{place}'"),
        format!("\"{place}\""),
        format!("/{place}\""),
    ]
    .iter()
    .find_map(|name| deps.find(name.as_str()).map(|at| at + name.len()))
    .and_then(|at| deps.get(at..))?;
    // Only up to the next entry.
    let entry = behind.split_inclusive(',').next()?;
    let mut words = entry.split(|c: char| !c.is_ascii_hexdigit());
    words.find(|word| word.len() == LENGTH)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const REVISION: &str = "6d353a4436747e2de8820efac27ae5ef7e601b60";

    #[test]
    fn each_suite_without_its_data_has_a_line_with_the_command() {
        let root = tempfile::tempdir().unwrap();
        let test = root.path().join("test");
        for dir in [
            "test262",
            "mozilla/data/js1_5",
            "wasm-spec-tests",
            "mjsunit",
        ] {
            std::fs::create_dir_all(test.join(dir)).unwrap();
        }
        let deps = format!(
            "deps = {{\n  'test/test262/data':\n    Var('x') + '/y.git' + '@' + '{REVISION}',\n}}"
        );
        std::fs::write(root.path().join("DEPS"), deps).unwrap();
        let lines = missing_data(&root.path().into(), &test, |_| true)
            .into_iter()
            .map(|data| data.line)
            .collect::<Vec<_>>();
        assert_eq!(lines.len(), 2, "{lines:?}");
        assert_eq!(
            lines[0],
            format!(
                "the suite test262 lacks test/test262/data; to fetch it: git clone \
                 https://github.com/tc39/test262.git test/test262/data && git -C test/test262/data checkout \
                 {REVISION}"
            )
        );
        assert!(
            lines[1].ends_with("tests.tar.gz.sha1) | tar xz -C test/wasm-spec-tests"),
            "{}",
            lines[1]
        );
    }

    #[test]
    fn a_revision_is_that_of_its_own_place() {
        let deps = format!("'test/a': 'x@' + 'short', 'test/b': 'y@' + '{REVISION}',");
        assert_eq!(revision_in_deps(&deps, "test/a"), None);
        assert_eq!(revision_in_deps(&deps, "test/b"), Some(REVISION));
        assert_eq!(revision_in_deps("", "test/b"), None);
    }

    proptest! {
        #[test]
        fn any_deps_can_be_read(deps in "([a-f0-9]{38,42}|'test/é'|[,'é@ ]|test/b){0,12}") {
            let found = revision_in_deps(&deps, "test/é");
            prop_assert!(found.is_none_or(|found| found.len() == 40));
        }
    }
}
