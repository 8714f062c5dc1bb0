//! Tests that skip themselves: they find out only when they run that this machine lacks something.

use flotilla_messages::judge::{Checks, Stream};

use super::checks::{compile, exit_failure, skip_patterns};
use super::printed::Printed;
use super::search::First;
use super::too_long::TooLong;
use flotilla_messages::outcome::{Captured, Exit, Output};
use flotilla_messages::untrusted::{SHORT, untrusted_text};

/// The reason why the test was skipped; `None` if it was not.
pub(super) fn reason<'t>(
    output: &Output,
    stdout: &Printed<'t>,
    stderr: &Printed<'t>,
    checks: &Checks,
) -> Result<Option<String>, TooLong> {
    let rule = &checks.skip;
    if let (Some(code), Exit::Code(own)) = (rule.exit_code, output.exit)
        && code == own
    {
        let line = last_line(&output.stderr).or_else(|| last_line(&output.stdout));
        let line = line.map(|line| format!(": {line}")).unwrap_or_default();
        return Ok(Some(format!("exit code {code}{line}")));
    }
    if exit_failure(output.exit, checks.exit).is_some() {
        return Ok(None);
    }
    for (stream, printed) in [(Stream::Stdout, stdout), (Stream::Stderr, stderr)] {
        for pattern in skip_patterns(checks, stream) {
            // An unusable pattern matches nothing.
            let Ok(regex) = compile(pattern) else {
                continue;
            };
            if printed.matches(&regex)? {
                let found = printed
                    .first(&regex)
                    .ok()
                    .flatten()
                    .and_then(|found| said(&found));
                return Ok(Some(
                    found.unwrap_or_else(|| format!("its output matches {pattern:?}")),
                ));
            }
        }
    }
    Ok(None)
}

/// What a match says: its first group, or else its line.
fn said(found: &First<'_>) -> Option<String> {
    let whole = found.captures.get(0)?;
    let before = found
        .text
        .get(..whole.start())?
        .rfind('\n')
        .map_or(0, |end| end + 1);
    let after = found
        .text
        .get(whole.end()..)?
        .find('\n')
        .map_or(found.text.len(), |end| whole.end() + end);
    let group = found
        .captures
        .get(1)
        .map(|group| group.as_str().trim())
        .filter(|group| !group.is_empty());
    let text = group
        .or_else(|| found.text.get(before..after))
        .map(str::trim)?;
    (!text.is_empty()).then(|| untrusted_text(text, SHORT))
}

/// The last line that is not blank.
fn last_line(stream: &Captured) -> Option<String> {
    let text = stream.text();
    let line = text.lines().map(str::trim).rfind(|line| !line.is_empty())?;
    Some(untrusted_text(line, SHORT))
}

#[cfg(test)]
mod tests {
    use flotilla_messages::judge::{ExitRule, Judge, Patterns, SkipRule};

    use super::super::judge;
    use super::*;
    use flotilla_messages::outcome::Outcome;

    fn judged(skip: &SkipRule, stdout: &str, stderr: &str, code: i32) -> (Outcome, Option<String>) {
        let checks = Checks {
            exit: ExitRule::Code(0),
            compare: None,
            stdout: Patterns {
                required: vec!["done".into()],
                forbidden: Vec::new(),
            },
            stderr: Patterns::default(),
            error: None,
            skip: skip.clone(),
            leaks_fail: false,
            google_test: None,
        };
        let mut output = Output::for_tests(stdout, Exit::Code(code));
        output.stderr = Captured::whole(stderr);
        let judged = judge(&Judge::Checks(checks), &output, None);
        (judged.outcome, judged.why)
    }

    fn skipped(reason: &str) -> (Outcome, Option<String>) {
        (Outcome::Skip, Some(reason.into()))
    }

    #[test]
    fn an_exit_code_skips_with_the_last_line_as_its_reason() {
        let by_code = SkipRule {
            exit_code: Some(77),
            ..SkipRule::default()
        };
        assert_eq!(
            judged(&by_code, "a\n", "b\nneeds root\n\n", 77),
            skipped("exit code 77: needs root")
        );
        assert_eq!(
            judged(&by_code, "no \x1b[31mdisk\n", " \n", 77),
            skipped("exit code 77: no \\x1b[31mdisk")
        );
        assert_eq!(judged(&by_code, "", "", 77), skipped("exit code 77"));
        assert_eq!(judged(&by_code, "done", "", 1).0, Outcome::Fail);
        assert_eq!(
            judged(&SkipRule::default(), "done", "", 77).0,
            Outcome::Fail,
            "77 means nothing by itself"
        );
    }

    #[test]
    fn a_pattern_skips_only_a_test_that_ended_well() {
        let of = |stdout: &[&str], stderr: &[&str]| {
            let texts = |texts: &[&str]| texts.iter().map(|text| (*text).to_owned()).collect();
            SkipRule {
                exit_code: None,
                stdout: texts(stdout),
                stderr: texts(stderr),
            }
        };
        let by_line = of(&["^SKIP"], &["^skip: (.*)"]);
        assert_eq!(
            judged(&by_line, "x\nSKIP no net \ny\n", "", 0),
            skipped("SKIP no net")
        );
        assert_eq!(judged(&by_line, "", "skip: no net\n", 0), skipped("no net"));
        assert_eq!(judged(&by_line, "SKIP no net\n", "", 1).0, Outcome::Fail);
        assert_eq!(
            judged(&by_line, "done, nothing to SKIP\n", "", 0).0,
            Outcome::Pass
        );
    }
}
