//! What GoogleTest prints about a test. Its exit code proves nothing: it is 0 if the code under test calls `exit(0)`
//! after a failed assertion, and if no test has the name that was asked for.

use flotilla_messages::Checks;

/// Returns `checks` together with those for the test of this name in a GoogleTest binary.
pub fn with_google_test(mut checks: Checks, name: &str) -> Checks {
    checks.skip.stdout.extend(skipped(name));
    checks.stdout.forbidden.push(LATE_FAILURE.into());
    checks.google_test = Some(name.to_owned());
    checks
}

/// The control sequence that follows a tag such as `[       OK ]` with `--gtest_color=yes`, or comes before it.
const COLOR: &str = r"(?:\x1b\[[0-9;]*m)?";

/// Returns the pattern of the line that says that this test passed: `[       OK ] Suite.Name (3 ms)`.
pub(super) fn passed(name: &str) -> String {
    format!(
        r"\[       OK \] {COLOR}{}(?: \(\d+ ms\))?\r?$",
        regex::escape(name)
    )
}

/// The pattern of an assertion that fails after the test, while its suite or the environment is torn down.
const LATE_FAILURE: &str = r"\[       OK \] (?s:.*): Failure\r?$";

/// Returns the patterns that say that this test did not run on purpose.
fn skipped(name: &str) -> Vec<String> {
    // `GTEST_SKIP()` prints `FILE:LINE: Skipped` and its message first.
    let own = regex::escape(name);
    let mut patterns = vec![
        format!(
            r"(?:: Skipped\n(.*)\n(?s:.*?))?^{COLOR}\[  SKIPPED \] {COLOR}{own}(?: \(\d+ ms\))?\r?$"
        ),
        // If the environment skips, GoogleTest begins no test.
        r"Global test environment set-up\.\n.*: Skipped\n(.*)".into(),
    ];
    if name.contains("DISABLED_") {
        patterns.push("YOU HAVE 1 DISABLED TEST".into());
    }
    patterns
}

#[cfg(test)]
mod tests {
    use flotilla_messages::Output;

    use flotilla_messages::judge::{Checks, Judge};

    use crate::judge;
    use flotilla_messages::outcome::{Exit, Outcome};

    fn outcome(name: &str, stdout: &str) -> Outcome {
        let output = Output::for_tests(stdout, Exit::Code(0));
        judge(
            &Judge::Checks(super::with_google_test(Checks::default(), name)),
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
