//! Decides from what GoogleTest reports whether one of its tests passed or was skipped.

mod json;

use flotilla_messages::OutputChecks;

pub use self::json::GoogleTestJson;

/// Extends `checks` with the checks for the GoogleTest test called `name`.
///
/// GoogleTest's exit code is not reliable: it is 0 if the code under test calls `exit(0)` after a
/// failed assertion, or if no test has the requested name. The output is checked instead.
pub fn with_google_test(mut checks: OutputChecks, name: &str) -> OutputChecks {
    checks.skip.stdout.extend(skip_patterns(name));
    checks.stdout.forbidden.push(LATE_FAILURE.into());
    checks.google_test = Some(name.to_owned());
    checks
}

/// The escape sequence that `--gtest_color=yes` prints before and after a tag such as
/// `[       OK ]`.
const COLOR: &str = r"(?:\x1b\[[0-9;]*m)?";

/// Returns a pattern for the line that reports this test as passed:
/// `[       OK ] Suite.Name (3 ms)`.
pub(super) fn passed_pattern(name: &str) -> String {
    format!(
        r"\[       OK \] {COLOR}{}(?: \(\d+ ms\))?\r?$",
        regex::escape(name)
    )
}

/// Matches an assertion that fails after the test, during suite or environment teardown.
const LATE_FAILURE: &str = r"\[       OK \] (?s:.*): Failure\r?$";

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
}
