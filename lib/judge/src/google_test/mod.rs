//! Decides from what GoogleTest reports whether one of its tests passed or was skipped.
//!
//! There are two sources. A binary may replace the printer of `[       OK ]` lines, so the JSON report
//! is needed. That is not always written, and lacks the reasons for skips and, in some versions,
//! the failures of a suite's teardown, so the printed text is needed too.
//!
//! - Without a valid report of at most 16 MiB, the `[ OK ]` line is required. No report is used if
//!   the binary wrote no JSON listing, or if the suite sets `GTEST_OUTPUT` or `--gtest_output`, or
//!   has `unset-env = ["GTEST_OUTPUT"]`.
//! - If a test dies only because it can't write the report, as after `setuid`, it runs again
//!   without one.
//! - With repetitions, the report only covers the last one. Before GoogleTest 1.16, it omits
//!   failures in a suite's setup or teardown, and before 1.12, also failures in a global
//!   environment. With a custom printer, only the exit code shows these failures, so `main` must
//!   return the result of `RUN_ALL_TESTS()`.
//!
//! `runner` lists the tests with the suite's flags and `--gtest_list_tests
//! --gtest_output=json:FILE`. If that file is missing or damaged, the binary's output is read
//! instead. A filter can't express `-`, `:` or `*` in a name, so `runner` replaces them with the
//! wildcard `?`, and excludes the other tests that the filter then matches. Two tests may still run
//! together if their names differ only at those positions, and the other name has `:`, `*` or `?`
//! there.

mod json;

use std::path::Path;

use flotilla_messages::untrusted::plain_message;
use flotilla_messages::{CapturedStream, GoogleTestResult, OutputChecks, ProcessOutput};

pub use self::json::GoogleTestJson;
use crate::regexes::{AnchorMode, RegexCache};

/// Extends `checks` with the checks for the GoogleTest test called `name`.
///
/// GoogleTest's exit code is not reliable: it is 0 if the code under test calls `exit(0)` after a
/// failed assertion, or if no test has the requested name. What it reports is checked instead.
pub fn with_google_test(mut checks: OutputChecks, name: &str) -> OutputChecks {
    checks.skip.stdout.extend(skip_patterns(name));
    checks.google_test = Some(name.to_owned());
    checks
}

/// What the JSON report and the printed text say together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReportedOutcome {
    Passed,
    /// Only for a skip in the report. The checks' patterns find those in the text, with their reasons.
    Skipped,
    Failed,
    /// The test did not finish, or did not run.
    Unknown,
}

/// Returns what GoogleTest has reported about the test called `name`.
pub(super) fn reported_outcome(
    name: &str,
    output: &ProcessOutput,
    stdout: &str,
    regexes: &RegexCache,
) -> ReportedOutcome {
    match output.google_test {
        Some(GoogleTestResult::Failed(_)) => ReportedOutcome::Failed,
        _ if has_printed_failure(name, stdout, regexes) => ReportedOutcome::Failed,
        Some(GoogleTestResult::Passed) => ReportedOutcome::Passed,
        _ if has_line(stdout, &passed_pattern(name), regexes) => ReportedOutcome::Passed,
        Some(GoogleTestResult::Skipped) => ReportedOutcome::Skipped,
        None => ReportedOutcome::Unknown,
    }
}

/// Whether the test has failed in any repetition, or an assertion outside it, as in a suite's setup.
/// What a passing test prints itself doesn't count, since it may run other GoogleTest programs.
fn has_printed_failure(name: &str, stdout: &str, regexes: &RegexCache) -> bool {
    if !has_line(stdout, PRINTED_FAILURE, regexes) {
        return false;
    }
    let is_tagged = |line: &str, tag: &str| {
        let line = plain_message(line);
        let rest = line
            .split_once(tag)
            .and_then(|(_, rest)| rest.strip_prefix(name));
        rest.is_some_and(|end| end.is_empty() || end.starts_with([' ', ',']))
    };
    let mut is_running = false;
    let mut is_failing = false;
    for line in stdout.lines() {
        if is_tagged(line, "[ RUN      ] ") {
            if is_failing {
                break;
            }
            is_running = true;
        } else if is_tagged(line, "[       OK ] ") || is_tagged(line, "[  SKIPPED ] ") {
            is_failing &= !is_running;
            is_running = false;
        } else {
            is_failing |= has_line(line, PRINTED_FAILURE, regexes);
        }
    }
    is_failing
}

/// Appends the failures in the JSON report to the output, unless the binary has printed them as usual.
/// Call this after judging.
pub fn show_reported_failures(output: &mut ProcessOutput) {
    let Some(GoogleTestResult::Failed(failures)) = &mut output.google_test else {
        return;
    };
    let failures = std::mem::take(failures);
    if !has_line(
        &output.stdout.text(),
        PRINTED_FAILURE,
        &RegexCache::default(),
    ) {
        let added =
            CapturedStream::whole(format!("\n[runner] From GoogleTest's report:\n{failures}"));
        output.stdout = output.stdout.followed_by(&added);
    }
}

/// Whether the process has died because it could not write its report `file`, and printed no failure
/// before that. `is_created` returns whether that file exists.
pub fn failed_only_to_report(
    output: &ProcessOutput,
    file: &Path,
    is_created: impl FnOnce() -> bool,
) -> bool {
    let message = format!("Unable to open file \"{}\"", file.display());
    let is_unopened = || {
        [&output.stderr, &output.stdout]
            .iter()
            .any(|stream| stream.text().contains(&message))
    };
    !output.exit.success()
        && (is_unopened() || output.exit.signal_name() == Some("SIGXFSZ") && is_created())
        && output.stdout.cut_bytes() == 0
        && !has_line(
            &output.stdout.text(),
            PRINTED_FAILURE,
            &RegexCache::default(),
        )
}

fn has_line(stdout: &str, pattern: &str, regexes: &RegexCache) -> bool {
    let regex = regexes.get(pattern, AnchorMode::Lines);
    regex.is_ok_and(|regex| regex.is_match(stdout))
}

/// Matches the first line of a failed assertion, as GoogleTest's own printers write it.
const PRINTED_FAILURE: &str = r"(?::[0-9]+|unknown file): Failure\r?$";

/// The escape sequence that `--gtest_color=yes` prints before and after a tag such as
/// `[       OK ]`.
const COLOR: &str = r"(?:\x1b\[[0-9;]*m)?";

/// Returns a pattern for the line that reports this test as passed:
/// `[       OK ] Suite.Name (3 ms)`.
fn passed_pattern(name: &str) -> String {
    format!(
        r"\[       OK \] {COLOR}{}(?: \(\d+ ms\))?\r?$",
        regex::escape(name)
    )
}

/// Returns the patterns that indicate that this test was deliberately skipped.
fn skip_patterns(name: &str) -> Vec<String> {
    // `GTEST_SKIP()` prints `FILE:LINE: Skipped` and its message before the SKIPPED line. Capture
    // that message as the skip reason.
    let escaped_name = regex::escape(name);
    let mut patterns = vec![
        format!(
            r"(?:: Skipped\n(.*)\n(?s:.*?))?^{COLOR}\[  SKIPPED \] {COLOR}{escaped_name}(?: \(\d+ ms\))?\r?$"
        ),
        // If the global environment skips, GoogleTest does not start any test. The environment may print lines
        // first, but none that starts like GoogleTest's own, with `[-` or `[ `.
        format!(
            r"Global test environment set-up\.\n(?:(?:{COLOR}(?:\[[^- \n]|[^\[\x1b\n]).*)?\n)*?.*: Skipped\n(.*)"
        ),
    ];
    if name.contains("DISABLED_") {
        patterns.push("YOU HAVE 1 DISABLED TEST".into());
    }
    patterns
}

#[cfg(test)]
mod tests {
    use flotilla_messages::{Judge, Outcome, ProcessExit, ProcessOutput};

    use super::*;
    use crate::judge;

    fn outcome(name: &str, stdout: &str) -> Outcome {
        let output = ProcessOutput::for_tests(stdout, ProcessExit::Code(0));
        judge(
            &Judge::Checks(with_google_test(OutputChecks::default(), name)),
            &output,
            None,
        )
        .outcome
    }

    #[test]
    fn only_the_line_of_the_test_itself_is_a_pass() {
        for passing in [
            "[       OK ] A.B/0\n",
            "no newline[       OK ] A.B/0 (12 ms)\r\n",
            "\x1b[0;32m[       OK ] \x1b[mA.B/0\n",
        ] {
            assert_eq!(outcome("A.B/0", passing), Outcome::Pass, "{passing}");
        }
        for failing in [
            "",
            "[ RUN      ] A.B/0\n",
            "[       OK ] A.B/01\n",
            "[  PASSED  ] 0 tests.\n",
        ] {
            assert_eq!(outcome("A.B/0", failing), Outcome::Fail, "{failing}");
        }
        assert_eq!(
            outcome("A.B", "[       OK ] A.B\nunit.cc:4: Failure\nFailed\n"),
            Outcome::Fail
        );
        assert_eq!(
            outcome("A.B", "[  SKIPPED ] Other.Test\n[       OK ] A.B\n"),
            Outcome::Pass
        );
    }

    #[test]
    fn tests_that_do_not_run_on_purpose_are_skipped() {
        assert_eq!(
            outcome("A.B", "\x1b[0;32m[  SKIPPED ] \x1b[mA.B\n"),
            Outcome::Skip
        );
        let all = "[----------] Global test environment set-up.\nunit.cc:3: Skipped\nno device\n";
        assert_eq!(outcome("A.B", all), Outcome::Skip);
        let disabled = "[  PASSED  ] 0 tests.\n\n  YOU HAVE 1 DISABLED TEST\n";
        assert_eq!(outcome("A.DISABLED_B", disabled), Outcome::Skip);
        assert_eq!(outcome("A.B", disabled), Outcome::Fail);
    }

    #[test]
    fn a_printed_failure_counts_unless_a_passing_test_prints_it() {
        for (lines, expected) in [
            ("run failure ok", Outcome::Pass),
            ("run failure skipped", Outcome::Skip),
            ("failure run ok", Outcome::Fail),
            ("failure run skipped", Outcome::Fail),
            ("run skipped failure", Outcome::Fail),
            ("run failure failed run ok", Outcome::Fail),
            ("run ok run failure failed", Outcome::Fail),
            ("run failure other", Outcome::Fail),
        ] {
            let stdout = String::from_iter(lines.split(' ').map(|line| match line {
                "run" => "\x1b[0;32m[ RUN      ] \x1b[mA.B\n",
                "ok" => "[       OK ] A.B (1 ms)\r\n",
                "other" => "[       OK ] A.BC\n",
                "skipped" => "[  SKIPPED ] A.B\n",
                "failed" => "[  FAILED  ] A.B\n",
                _ => "unit.cc:4: Failure\n",
            }));
            assert_eq!(outcome("A.B", &stdout), expected, "{lines}");
        }
    }

    #[test]
    fn the_report_stands_in_for_the_line_but_hides_no_failure() {
        use GoogleTestResult::{Failed, Passed, Skipped};

        let judge_of_test = Judge::Checks(with_google_test(OutputChecks::default(), "A.B"));
        for (reported, stdout, code, expected) in [
            (Passed, "", 0, Outcome::Pass),
            (Passed, "status: Failure\n", 0, Outcome::Pass),
            (Passed, "", 1, Outcome::Fail),
            (Passed, "unit.cc:4: Failure\n", 0, Outcome::Fail),
            (Passed, "unknown file: Failure\r\n", 0, Outcome::Fail),
            (Skipped, "", 0, Outcome::Skip),
            (Skipped, "[       OK ] A.B\n", 0, Outcome::Pass),
            (Skipped, "", 1, Outcome::Fail),
            (Skipped, "unit.cc:4: Failure\n", 0, Outcome::Fail),
            (
                Failed(String::new()),
                "[       OK ] A.B\n",
                0,
                Outcome::Fail,
            ),
            (
                Failed(String::new()),
                "[  SKIPPED ] A.B\n",
                0,
                Outcome::Fail,
            ),
        ] {
            let output = ProcessOutput {
                google_test: Some(reported.clone()),
                ..ProcessOutput::for_tests(stdout, ProcessExit::Code(code))
            };
            let outcome = judge(&judge_of_test, &output, None).outcome;
            assert_eq!(outcome, expected, "{reported:?} {stdout:?} {code}");
        }
    }
}
