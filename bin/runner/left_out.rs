//! Reports which tests a run skips and why, so that nobody mistakes some of the tests for all of them.

use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use flotilla_messages::{Event, EventKind, Omission, Reporter, SkippedTest, shell_words};
use flotilla_roots::ReadRoot;
use flotilla_suites::{Products, Unmatched};

use crate::report::Console;
use crate::runner::data;
use crate::runner::error::AppError;
use crate::runner::settings::{OnMissing, Settings};

/// `--download-data`: prints how to fetch the data that suites lack.
pub fn report_missing_data(root: &ReadRoot, settings: &Settings) {
    let lacking = data::missing(root, &test_root(root, settings), |_| true);
    for data in &lacking {
        notice!("runner: {}", data.line);
    }
    if lacking.is_empty() {
        notice!("runner: no suite lacks data");
    }
}

/// Returns the directory of suites.
pub fn test_root(root: &Path, settings: &Settings) -> PathBuf {
    root.join(settings.test_root.as_deref().unwrap_or(Path::new("test")))
}

/// The data that the selected suites lack.
pub fn lacking_data(tree: &Products, root: &ReadRoot, settings: &Settings) -> Vec<data::Lacking> {
    data::missing(root, &test_root(root, settings), |suite| {
        tree.may_lack_data(suite)
    })
}

/// Warns of suites that lack data: they have fewer tests, or none.
///
/// # Errors
/// [`AppError::NoData`] if test262 would run without its data. V8's runner exits with 5 in this case, too.
pub fn needs_data(lacking: &[data::Lacking], lists: bool) -> Result<(), AppError> {
    for data in lacking {
        if data.suite == flotilla_suites::TEST262 && !lists {
            return Err(AppError::NoData(data.line.clone()));
        }
        notice!("runner: warning: {}", data.line);
    }
    Ok(())
}

/// Returns whether all selectors are patterns for tests of any suite, such as `*array*`. They find the tests that there
/// are: suites whose programs are not built were not requested.
pub fn are_for_any_suite(selectors: &[OsString]) -> bool {
    let is_for_any = |text: &OsString| {
        let suite = text.as_bytes().split(|byte| *byte == b'/').next();
        suite.is_some_and(|suite| suite.contains(&b'*'))
    };
    !selectors.is_empty() && selectors.iter().all(is_for_any)
}

/// Prints the tree's warnings, and the programs that are not built. If the selectors are for any suite, one line names the
/// suites.
pub fn before_run(tree: &Products, selectors: &[OsString]) {
    for warning in tree.warnings() {
        notice!("runner: warning: {warning}");
    }
    for reason in tree.refused() {
        notice!("runner: {reason}");
    }
    let missing = tree.missing();
    if are_for_any_suite(selectors) && !missing.is_empty() {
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
pub const REFUSED: u8 = 5;

/// Returns what keeps a run from passing whatever its tests do: refused suites and, unless the settings allow them,
/// programs that are not built and suites that are not supported.
pub fn omissions(tree: &Products, settings: &Settings) -> Vec<Omission> {
    let refused = |reason: &String| Omission {
        reason: reason.clone(),
        exit_code: REFUSED,
    };
    let mut omissions = Vec::from_iter(tree.refused().iter().map(refused));
    if settings.missing == Some(OnMissing::Skip) {
        return omissions;
    }
    let unbuilt: BTreeSet<String> = tree
        .missing()
        .into_iter()
        .map(|missing| missing.suite)
        .collect();
    let unsupported = BTreeSet::from_iter(tree.unsupported());
    for (what, suites) in [
        ("suites whose programs are not built", unbuilt),
        ("unsupported suites", unsupported),
    ] {
        if !suites.is_empty() {
            let suites = Vec::from_iter(suites).join(", ");
            let reason = format!("{what}: {suites} (to ignore this: --missing=skip)");
            omissions.push(Omission {
                reason,
                exit_code: 1,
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
}

impl Reporter for LeftOut {
    fn event(&mut self, event: &Event) {
        if let EventKind::RunFinished(_) = &event.kind {
            report(&self.tree, self.coverage_dir.as_deref());
        }
    }
}

fn report(tree: &Products, coverage_dir: Option<&Path>) {
    not_understood(tree.not_understood());
    for (reason, tests) in tree.withheld_by_host() {
        let tests = if tests == 1 {
            "1 test".to_owned()
        } else {
            format!("{tests} tests")
        };
        notice!("runner: skipped: {tests}: {reason}");
    }
    if let Some(dir) = coverage_dir {
        let option = [b"--coverage-dir=", dir.as_os_str().as_encoded_bytes()].concat();
        let option = shell_words::word(OsStr::from_bytes(&option));
        notice!(
            "runner: coverage is in {}; to merge it: tools/sanitizers/sancov_merger.py {}",
            dir.display(),
            String::from_utf8_lossy(&option)
        );
    }
}

/// Prints how many parts of a tree were not understood, if any.
pub fn not_understood(parts: usize) {
    let message = match parts {
        0 => None,
        1 => Some("1 part of this tree was not understood: see the warning.".to_owned()),
        many => Some(format!(
            "{many} parts of this tree were not understood: see the warnings."
        )),
    };
    if let Some(message) = message {
        Console::monochrome().line(&message);
    }
}

/// The message for a selector without tests: `no test matches 'mjsunit/marc'; did you mean 'mjsunit/mark'?`
pub fn no_test(unmatched: &Unmatched) -> String {
    let Unmatched { selector, nearest } = unmatched;
    let hint = nearest
        .as_ref()
        .map(|nearest| format!("; did you mean '{nearest}'?"))
        .unwrap_or_default();
    format!("no test matches '{selector}'{hint}")
}
