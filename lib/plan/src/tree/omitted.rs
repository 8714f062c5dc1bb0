//! Reports which tests a run omits and why, so that nobody mistakes a partial run for a complete
//! one. For suites whose data is not part of the tree, it also explains how to fetch the data
//! (`--download-data`).

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use flotilla_messages::suggestion::hint;
use flotilla_messages::wording::counted;
use flotilla_messages::{
    Event, EventKind, ExitCode, Reporter, RunOmission, SkippedTest, TestCaseProvider, shell_words,
};
use flotilla_options::{Origin, key};
use flotilla_os::ReadRoot;
use flotilla_report::Console;
use flotilla_report::format::clause;
use flotilla_suites::{
    BuildMatrix, MissingProgram, MissingProgramPolicy, MissingSuiteData, SkipOrigin, TestTree,
    UnmatchedSelector, UnreachableSuite, default_test_root, guide_topic, missing_data,
};

use crate::request::{InvocationOptions, RunRequest, TestSelection, TestTarget, WarningLog};

/// Returns the output of `--download-data`: instructions for fetching the missing data of each
/// suite.
pub fn how_to_fetch_data(root: &ReadRoot, test_target: &TestTarget) -> Vec<String> {
    let without_data = missing_data(root, &test_root(test_target), |_| true);
    if without_data.is_empty() {
        return vec!["no suite is missing data".into()];
    }
    without_data.into_iter().map(|data| data.line).collect()
}

/// Returns the directory that contains the suites.
pub fn test_root(test_target: &TestTarget) -> PathBuf {
    let root = &test_target.root;
    match (&test_target.suites.test_root, &test_target.suites.test262) {
        (Some(dir), _) => root.join(dir),
        (None, Some(checkout)) if guide_topic(root).is_none() => checkout.join("test"),
        (None, _) => root.join(default_test_root(root)),
    }
}

/// Warns about suites that have fewer tests, or none, because their data is missing. If the
/// selectors [apply across suites](selects_across_suites), lists the suites on a single line.
pub fn warn_of_missing_data(
    without_data: &[MissingSuiteData],
    is_across_suites: bool,
    request: &RunRequest,
) {
    if is_across_suites && !without_data.is_empty() {
        let suites: Vec<&str> = without_data.iter().map(|data| data.suite).collect();
        let suites = suites.join(", ");
        request.environment.warnings.warn(format!(
            "not searched, because their data is missing (--download-data): {suites}"
        ));
        return;
    }
    for data in without_data {
        request.warn(&data.line);
    }
}

/// Whether every selector can match tests in any suite, such as `*array*` or a substring of a name.
/// Such selectors only ask for the tests that are available, so they do not request suites whose
/// programs are not built.
pub fn selects_across_suites(build_matrix: &BuildMatrix, selectors: &[String]) -> bool {
    let has_suite_glob = |text: &String| {
        text.split('/')
            .next()
            .is_some_and(|suite| suite.contains('*'))
    };
    !build_matrix.name_parts().is_empty()
        || !selectors.is_empty() && selectors.iter().all(has_suite_glob)
}

/// Warns about the options that no selected suite uses. Top-level keys are exempt, because they serve
/// every selection.
pub fn print_unused_options(build_matrix: &BuildMatrix, request: &RunRequest) {
    let RunRequest {
        origins, selection, ..
    } = request;
    let warn = |key: &str, name: String| {
        if let Some(reason) = build_matrix.why_unused(key) {
            request.warn(format!(
                "{name} has no effect on the selected tests: {reason}"
            ));
        }
    };
    for key in origins.keys_from(Origin::CommandLine) {
        warn(&key, format!("--{key}"));
    }
    let suites = BTreeSet::from_iter(
        build_matrix
            .trees()
            .flat_map(TestTree::suites_with_own_timeout),
    );
    if origins.is_typed(key!(InvocationOptions.timeout)) && !suites.is_empty() {
        request.warn(format!(
            "--timeout is overridden by `timeout` in the suite.toml of {}",
            Vec::from_iter(suites).join(", ")
        ));
    }
    let memory_limit = request.invocation.memory_limit;
    if memory_limit.is_some_and(|limit| limit.bytes() > 0)
        && !flotilla_os::process::can_limit_memory()
    {
        request.warn("--memory-limit has no effect on this machine: it needs Linux and /proc");
    }
    // A profile may be meant for the suites that were left out.
    if !selection.may_omit_suites() {
        for origin in [Origin::Environment, Origin::Profile] {
            for key in origins.keys_from(origin) {
                warn(&key, format!("the setting `{key}`"));
            }
        }
    }
}

/// Prints the tree's warnings, and one line that lists the suites whose programs are not built.
/// That line includes the build command, unless the selectors apply across suites.
pub fn print_tree_notices(build_matrix: &BuildMatrix, selectors: &[String], request: &RunRequest) {
    for warning in build_matrix.warnings() {
        request.warn(warning);
    }
    for reason in &build_matrix.gaps().refused {
        request.environment.warnings.warn(reason.clone());
    }
    let missing = &build_matrix.gaps().missing;
    if missing.is_empty() {
        return;
    }
    let suites = MissingProgram::suite_list(missing);
    let mut line = format!("skipped, because their programs are not built: {suites}");
    if !selects_across_suites(build_matrix, selectors) {
        line += &format!("; run `{}`", MissingProgram::build_command(missing));
    }
    request.environment.warnings.warn(line);
}

/// The maximum number of skipped tests to list.
const MAX_LISTED_SKIPPED: usize = 10;

/// Prints why tests that were requested by name do not run.
pub fn print_skipped_by_name(build_matrix: &BuildMatrix) {
    let skipped = build_matrix.named_but_skipped();
    for SkippedTest { name, skip, .. } in skipped.iter().take(MAX_LISTED_SKIPPED) {
        let override_hint = if skip.is_overridden_by_run_skipped() {
            "; --run-skipped runs it"
        } else {
            ""
        };
        notice!("runner: skipped: {}: {skip}{override_hint}", name.path());
    }
    if skipped.len() > MAX_LISTED_SKIPPED {
        let more = skipped.len() - MAX_LISTED_SKIPPED;
        notice!("runner: skipped: {more} more tests; 'runner list --json' has the reasons");
    }
}

/// The exit code of a run or listing in which a suite was rejected.
pub const REFUSED: ExitCode = ExitCode::Broken;

/// Returns the reasons why a run cannot pass regardless of its results: rejected suites and, unless
/// the settings allow them, unbuilt programs and suites that are unsupported or out of reach.
pub fn omissions(
    build_matrix: &BuildMatrix,
    selection: &TestSelection,
    selectors: &[String],
) -> Vec<RunOmission> {
    // Keep only the first line. The rest, such as a traceback, was printed before the run.
    let refused =
        |reason: &String| RunOmission::new(reason.lines().next().unwrap_or_default(), REFUSED);
    let mut omissions = Vec::from_iter(build_matrix.gaps().refused.iter().map(refused));
    let skips_by_default = selects_across_suites(build_matrix, selectors);
    let missing = selection.options.missing;
    if missing.map_or(skips_by_default, |missing| {
        missing == MissingProgramPolicy::Skip
    }) {
        return omissions;
    }
    let unbuilt: BTreeSet<String> = build_matrix
        .gaps()
        .missing
        .iter()
        .map(|missing| missing.suite.clone())
        .collect();
    let unsupported = BTreeSet::from_iter(build_matrix.gaps().unsupported.clone());
    for (what, suites) in [
        ("suites whose programs are not built", unbuilt),
        ("unsupported suites", unsupported),
    ] {
        if !suites.is_empty() {
            let suites = Vec::from_iter(suites).join(", ");
            let reason = format!("{what}: {suites} (to ignore this: --missing=skip)");
            omissions.push(RunOmission::new(reason, ExitCode::Failed));
        }
    }
    for UnreachableSuite { name, reason } in &build_matrix.gaps().unreachable {
        let exclusion = name.as_ref().map(|name| {
            let word = String::from_utf8_lossy_owned(shell_words::word(name));
            format!("--exclude {word}, or `exclude = [{name:?}]` in runner.toml")
        });
        omissions.push(
            RunOmission::new(
                format!(
                    "{reason} (to ignore this: --missing=skip{})",
                    clause(", ", exclusion, "")
                ),
                ExitCode::Failed,
            )
            .with_whole_score(),
        );
    }
    omissions
}

/// Returns the omission of the tests that need a feature which this run's probe did not find. Only a saved host
/// tells a feature that the engine never had from one that has just broken.
pub fn skipped_by_probe(build_matrix: &BuildMatrix, request: &RunRequest) -> Option<RunOmission> {
    let reasons = Vec::from_iter(build_matrix.skip_counts(&[SkipOrigin::Probe]).into_keys());
    if reasons.is_empty() {
        return None;
    }
    let engine = build_matrix
        .main_engine()
        .into_path()?
        .resolve(&request.test_target.root);
    Some(RunOmission::new(format!(
            "tests that were skipped because {} (if that is intended, run `{}`, and add --host host.toml)",
            reasons.join("; "),
            request.host_init_command(Path::new(&engine)),
        ), ExitCode::Failed).with_whole_score())
}

/// A reporter that prints notices about tests that did not run, where that does not fail the run.
pub struct OmittedTestsReporter {
    /// The builds that are tested.
    pub build_matrix: Arc<BuildMatrix>,
    /// The directory to which sanitizers write coverage.
    pub coverage_dir: Option<PathBuf>,
    /// Whether to also print why the test262 host configuration skips tests.
    pub is_verbose: bool,
    /// The run's warnings.
    pub warnings: WarningLog,
}

impl Reporter for OmittedTestsReporter {
    fn event(&mut self, event: &Event) {
        if let EventKind::RunFinished(_) = &event.kind {
            self.report();
        }
    }
}

impl OmittedTestsReporter {
    /// Returns one line per skip reason that has one of these `origins`, with the most common
    /// reason first.
    fn skip_lines(&self, origins: &[SkipOrigin]) -> Vec<String> {
        let mut reasons = Vec::from_iter(self.build_matrix.skip_counts(origins));
        reasons.sort_by_key(|(_, count)| Reverse(*count));
        let line = |(reason, count)| format!("skipped {}: {reason}", counted(count, "test"));
        reasons.into_iter().map(line).collect()
    }

    fn report(&self) {
        print_not_understood(self.build_matrix.gaps().not_understood_count);
        for line in self.skip_lines(&[SkipOrigin::MissingPrerequisite]) {
            self.warnings.warn(format!("warning: {line}"));
        }
        if self.is_verbose {
            let of_host = [
                SkipOrigin::FixedLimit,
                SkipOrigin::HostFile,
                SkipOrigin::Probe,
            ];
            for line in self.skip_lines(&of_host) {
                notice!("runner: {line}");
            }
            if let Some(skips) = self.build_matrix.host_file_skips() {
                notice!(
                    "help: if the engine has improved, delete {} and run 'runner host init'",
                    skips.file.display()
                );
            }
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
pub fn print_not_understood(part_count: usize) {
    let message = match part_count {
        0 => return,
        1 => "1 part of this checkout was not understood: see the warning.".to_owned(),
        many => format!("{many} parts of this checkout were not understood: see the warnings."),
    };
    Console::monochrome().line(&message);
}

/// The message for a selector without tests: `no test matches 'mjsunit/marc'; did you mean
/// 'mjsunit/mark'?`
pub fn no_match_message(unmatched: &UnmatchedSelector) -> String {
    let UnmatchedSelector {
        selector, nearest, ..
    } = unmatched;
    let hint = hint(nearest.as_deref());
    format!("no test matches '{selector}'{hint}")
}
