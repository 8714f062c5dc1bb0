//! Queries V8's upstream runner for the tests that it would run with this run's options.
//!
//! To start sooner, the query patches V8's loader to read only the selected tests, and only once.
//! `runner verify` uses the unpatched loader, so it also checks the query.
//!
//! `runner` also splits a large query among several Python processes: as many as `-j` specifies, up
//! to 16 and at most one per processor. This applies to all of mjsunit or test262, to one of their
//! top-level directories, and to a list of more than 500 names.
//!
//! A named test that exists, but that the upstream runner does not list, is reported as skipped. A
//! compiled suite is rejected if the upstream runner lists none of the tests that its program
//! lists.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::V8Tree;
use super::tables::{STANDARD_RUNNER, VARIANTS_FILE};
use crate::files::known_code::KnownCodeHashes;
use crate::files::python::{PythonScript, option};
use crate::files::select::{TestPattern, TestSelector};
use crate::interface::{ProjectConfig, UpstreamQuery};

const SCRIPT: PythonScript = PythonScript {
    purpose: "asks tools/run-tests.py what it would run",
    source: include_str!("upstream_listing.py"),
    max_output: PythonScript::MAX_LISTING,
    default_timeout: Duration::MAX,
};
const RUNNER: &str = "tools/run-tests.py";
/// The modules of `tools/testrunner` that determine the tests of all suites.
const CORE_MODULES: [&str; 7] = [
    "base_runner",
    "standard_runner",
    "build_config",
    "local/statusfile",
    "local/testsuite",
    "objects/testcase",
    "testproc/variant",
];
/// The class in `outproc/base.py` that compares a test's output with a file.
pub const EXPECTED_FILE_JUDGE: &str = "ExpectedOutProc";
/// The judges that depend on [`EXPECTED_FILE_JUDGE`]: the class itself, and the modules that
/// subclass it.
const EXPECTED_FILE_JUDGES: [&str; 3] = [EXPECTED_FILE_JUDGE, "message", "webkit"];
/// With more selections than this in a large suite, loading them takes longer than starting Python.
const MAX_UNDIVIDED: usize = 500;
/// The suites that are large enough to be queried in parts.
const LARGE_SUITES: [&str; 2] = ["mjsunit", "test262"];
/// The maximum number of parts. Each part starts Python and reads the status files, so more would
/// gain little.
const MAX_PARTS: usize = 16;

/// Returns the query for `runner verify`, which lists the tests of these selectors with V8's
/// unmodified loader.
pub fn query(tree: &V8Tree, selectors: &[TestSelector]) -> UpstreamQuery {
    let run = &tree.run;
    let mut args = options(run);
    args.extend([
        option("--slow-tests", run.options.select.slow().as_str()),
        option("--pass-fail-tests", run.options.select.pass_fail().as_str()),
    ]);
    if let Some(shard) = run.options.shard {
        args.push(option("--shard-run", shard.run.to_string()));
        args.push(option("--shard-count", shard.count.to_string()));
    }
    // Let the upstream runner resolve groups itself, so that errors in our table of groups are
    // detected.
    let typed = &run.options.tests;
    let groups: Vec<&String> = run
        .groups
        .iter()
        .map(|(name, _)| name)
        .filter(|name| typed.contains(name))
        .collect();
    let has_only_groups = groups.len() == typed.len();
    args.extend(groups.into_iter().map(OsString::from));

    let mut widened = Vec::new();
    for selector in selectors
        .iter()
        .filter(|selector| selector.is_typed() || !has_only_groups)
    {
        let selections = selections(selector);
        if !matches!(
            selector.pattern,
            TestPattern::All | TestPattern::Exact(_) | TestPattern::Below(_)
        ) && selections != [selector.text.as_str()]
        {
            widened.push(selector.suite.clone());
        }
        args.extend(selections.into_iter().map(OsString::from));
    }
    UpstreamQuery {
        runner: RUNNER,
        script: SCRIPT,
        args,
        selections: Vec::new(),
        ends_with_count: true,
        is_built: tree.build.config.is_some(),
        widened,
    }
}

/// Returns the queries whose combined results replace our own listing, for a run with this many
/// `jobs`. They may list more tests than these selectors select, and ignore sharding and the filters
/// for slow and pass-fail tests.
pub fn listing_queries(
    tree: &V8Tree,
    selectors: &[&TestSelector],
    jobs: usize,
) -> Vec<UpstreamQuery> {
    let mut by_suite: BTreeMap<&str, BTreeSet<String>> = BTreeMap::new();
    for selector in selectors {
        by_suite
            .entry(&selector.suite)
            .or_default()
            .extend(selections(selector));
    }
    let mut small = Vec::new();
    let mut large = Vec::new();
    for (suite, selections) in by_suite {
        // The whole suite, or one of its top-level directories.
        let is_broad = |text: &String| text.ends_with("/*") && text.matches('/').count() <= 2;
        let are_many = selections.len() > MAX_UNDIVIDED || selections.iter().any(is_broad);
        if jobs > 1 && LARGE_SUITES.contains(&suite) && are_many {
            large.extend(selections);
        } else {
            small.extend(selections);
        }
    }

    let mut queries = Vec::new();
    for (selections, part_count) in [(small, 1), (large, jobs.min(MAX_PARTS))] {
        if selections.is_empty() {
            continue;
        }
        for part in 0..part_count {
            let mut args = vec![
                OsString::new(),
                "--fast".into(),
                format!("{part}/{part_count}").into(),
            ];
            args.extend(options(&tree.run));
            queries.push(UpstreamQuery {
                selections: selections.clone(),
                args,
                ..query(tree, &[])
            });
        }
    }
    queries
}

/// Returns the known versions of V8's code.
fn known_code(tree: &V8Tree) -> KnownCodeHashes {
    KnownCodeHashes {
        table: include_str!("known_code.txt"),
        version: tree
            .detected
            .version
            .map(|version| (version.major, version.minor)),
    }
}

/// Whether the suite with this `testcfg.py` has an upstream runner whose code is compared with the
/// known versions. The runners until V8 6.3 are not: they changed little and cannot be queried.
fn has_checked_runner(tree: &V8Tree, config_file: &Path) -> bool {
    tree.run.root().join(STANDARD_RUNNER).is_file() && config_file.is_file()
}

/// Whether a suite's `testcfg.py` is that of a known version.
pub fn is_known_config(tree: &V8Tree, suite: &str, config_file: &Path) -> bool {
    known_code(tree).matches_any_version(suite, tree.run.root(), &[config_file])
}

/// Returns the path of a Python module that implements this
/// [judge](crate::interface::UpstreamTest::judge), if the module's code matches no known version.
pub fn unknown_judging(tree: &V8Tree, judge: &str, config_file: &Path) -> Option<String> {
    if !has_checked_runner(tree, config_file) {
        return None;
    }
    let root = tree.run.root();
    let known = known_code(tree);
    ["base", judge].into_iter().find_map(|module| {
        let name = format!("outproc/{module}");
        let file = format!("tools/testrunner/{name}.py");
        if !root.join(&file).is_file() {
            return None;
        }
        let code = root.text(&file).unwrap_or_default();
        // V8 changes `ExpectedOutProc` far more often than the rest of `base.py`. For a judge that
        // does not use this class, it is enough that the rest of the module is known.
        let is_used_part_known = || {
            module == "base"
                && !EXPECTED_FILE_JUDGES.contains(&judge)
                && known.is_known(
                    "outproc/base-rest",
                    &without_class(&code, EXPECTED_FILE_JUDGE),
                )
        };
        (!known.is_known(&name, &code) && !is_used_part_known()).then_some(file)
    })
}

/// Returns Python code without the top-level class of this name.
fn without_class(code: &str, name: &str) -> String {
    let header = format!("class {name}(");
    let mut is_inside = false;
    let lines = code.split_inclusive('\n').filter(|line| {
        if !line.starts_with(char::is_whitespace) {
            is_inside = line.starts_with(&header);
        }
        !is_inside
    });
    lines.collect()
}

/// Returns the path of any unknown Python code that determines a suite's tests.
pub fn unknown_code(tree: &V8Tree, suite: &str, config_file: &Path) -> Option<PathBuf> {
    if !has_checked_runner(tree, config_file) {
        return None;
    }
    let root = tree.run.root();
    let known = known_code(tree);
    if !known.has(suite, root, &[config_file]) {
        return Some(tree.run.relative(config_file).into());
    }
    let files = CORE_MODULES.map(|name| format!("tools/testrunner/{name}.py"));
    // The rules for a newer tree's commands are only right for the newest version that we know.
    if tree.detected.newer || !known.has("testrunner", root, &files) {
        return Some("tools/testrunner".into());
    }
    if !known.has(VARIANTS_FILE, root, &[VARIANTS_FILE]) {
        return Some(VARIANTS_FILE.into());
    }
    None
}

/// Returns the options that make V8's runner use the same commands and expectations as this run.
fn options(run: &ProjectConfig) -> Vec<OsString> {
    let options = &run.options;
    let mut args = vec![
        option("--test-root", &run.test_root),
        option(
            "--outdir",
            run.build.dir.as_deref().unwrap_or(options.outdir()),
        ),
        option("--random-seed", options.random_seed.to_string()),
        // Compiled suites start their programs to list their tests.
        option("--command-prefix", &options.command_prefix),
    ];
    args.extend(
        options
            .select
            .variants
            .iter()
            .map(|list| option("--variants", list.replace(' ', ""))),
    );
    args.extend(
        options
            .extra_flags
            .iter()
            .map(|flags| option("--extra-flags", flags)),
    );
    args.extend(
        options
            .timeout
            .map(|seconds| option("--timeout", seconds.ceil().to_string())),
    );
    args.extend(
        options
            .v8
            .sancov_dir
            .iter()
            .map(|dir| option("--sancov-dir", dir)),
    );
    let switches = [
        (options.select.run_skipped, "--run-skipped"),
        (options.v8.no_harness, "--no-harness"),
        (options.v8.isolates, "--isolates"),
        (options.v8.gc_stress, "--gc-stress"),
        (options.v8.random_gc_stress, "--random-gc-stress"),
        (options.v8.novfp3, "--novfp3"),
        (
            options.v8.dont_skip_slow_simulator_tests,
            "--dont-skip-slow-simulator-tests",
        ),
    ];
    args.extend(
        switches
            .into_iter()
            .filter(|(is_on, _)| *is_on)
            .map(|(_, switch)| switch.into()),
    );
    args
}

/// Returns arguments that make V8's runner select at least the tests of a selector.
fn selections(selector: &TestSelector) -> Vec<String> {
    let prefix = format!("{}/", selector.suite);
    match &selector.pattern {
        // V8 treats an argument as a pattern only if it contains `*`.
        TestPattern::FullNameGlob(glob) => glob
            .remainders(&prefix)
            .iter()
            .map(|rest| format!("{prefix}{rest}*"))
            .collect(),
        TestPattern::Glob(glob) => vec![prefix + &glob.to_fnmatch()],
        TestPattern::Exact(name) => vec![prefix + name],
        TestPattern::Below(dir) => vec![format!("{prefix}{dir}/*")],
        TestPattern::All
        | TestPattern::Components(_)
        | TestPattern::Source(_)
        | TestPattern::SourceGlob(..) => {
            vec![prefix + "*"]
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn code_after_a_removed_class_is_kept() {
        let code = "class A(B):\n  a = 1\n\nclass AB(B):\n  b = 2\r\n\r\n  c = 3\nA.a = 4\n";
        assert_eq!(
            without_class(code, "AB"),
            "class A(B):\n  a = 1\n\nA.a = 4\n"
        );
        assert_eq!(without_class(code, "C"), code);
    }
}
