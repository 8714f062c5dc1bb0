//! Several checks at once, as configured for custom suites: exit code, expected text, patterns, an error.

use regex::Regex;

use flotilla_messages::judge::{Checks, Compare, ExitRule, Patterns, Stream};

use super::comparison::Comparison;
use super::google_test;
use super::line_reader::{LineEnds, LineJudge};
use super::printed::Printed;
use super::text::{quoted, rstrip, split_lines};
use super::too_long::TooLong;
use super::window::MAX_COMPILED_BYTES;
use flotilla_messages::outcome::{Exit, Output};

/// The patterns for this stream.
fn patterns(checks: &Checks, stream: Stream) -> &Patterns {
    match stream {
        Stream::Stdout => &checks.stdout,
        Stream::Stderr => &checks.stderr,
    }
}

/// The patterns by which a test reports on this stream that it was skipped.
pub(super) fn skip_patterns(checks: &Checks, stream: Stream) -> &[String] {
    match stream {
        Stream::Stdout => &checks.skip.stdout,
        Stream::Stderr => &checks.skip.stderr,
    }
}

/// All regular expressions that are matched against this stream.
pub(super) fn searched(checks: &Checks, stream: Stream) -> Vec<String> {
    let Patterns {
        required,
        forbidden,
    } = patterns(checks, stream);
    let mut searched = [required, forbidden, skip_patterns(checks, stream)].concat();
    if stream == Stream::Stdout
        && let Some(name) = &checks.google_test
    {
        searched.push(google_test::passed(name));
    }
    searched
}

/// What is wrong with a pattern; `None` if it is usable.
pub fn pattern_problem(pattern: &str) -> Option<String> {
    compile(pattern).err()
}

/// Returns true if a usable pattern matches any text, because it can match nothing at all: ``, `^`, `.*`, `(SKIP)?`.
pub fn matches_anything(pattern: &str) -> bool {
    // At the end of a text, only nothing is left to match, whatever comes before it.
    let at_end = |regex: &Regex| {
        ["", "a", " ", "\n"]
            .iter()
            .all(|text| regex.find_at(text, text.len()).is_some())
    };
    pattern == "^" || compile(pattern).is_ok_and(|regex| at_end(&regex))
}

/// `^` and `$` match at line ends, since output has many lines.
pub(super) fn compile(pattern: &str) -> Result<Regex, String> {
    let built = regex::RegexBuilder::new(pattern)
        .multi_line(true)
        .size_limit(MAX_COMPILED_BYTES)
        .build();
    built.map_err(|error| match error {
        regex::Error::CompiledTooBig(_) => "the regular expression is too large".into(),
        // The last line has the error, the ones before show its position.
        error => {
            let text = error.to_string();
            let last = text.lines().last().unwrap_or_default();
            last.strip_prefix("error: ").unwrap_or(last).to_owned()
        }
    })
}

/// Why a check fails; `None` if all succeed. `difference` is the result of the comparison with the expected file.
pub(super) fn failure(
    output: &Output,
    stdout: &Printed<'_>,
    stderr: &Printed<'_>,
    difference: impl FnOnce() -> Result<Option<String>, TooLong>,
    checks: &Checks,
) -> Result<Option<String>, TooLong> {
    if let Some(why) = exit_failure(output.exit, checks.exit) {
        return Ok(Some(why));
    }
    if let Some(name) = checks
        .google_test
        .as_ref()
        .filter(|_| output.exit.success())
        && !compile(&google_test::passed(name)).map_or(Ok(false), |line| stdout.matches(&line))?
    {
        return Ok(Some(
            "ended with exit code 0, but GoogleTest did not report that the test passed".into(),
        ));
    }
    if let Some(processes) = output.leftovers().filter(|_| checks.leaks_fail) {
        return Ok(Some(format!("left behind: {processes}")));
    }
    if let Some(error) = &checks.error
        && !stdout.names(error)?
        && !stderr.names(error)?
    {
        return Ok(Some(format!("the output does not mention {error}")));
    }
    if let Some(why) = difference()? {
        return Ok(Some(why));
    }
    match pattern_failure(Stream::Stdout, stdout, checks)? {
        Some(why) => Ok(Some(why)),
        None => pattern_failure(Stream::Stderr, stderr, checks),
    }
}

pub(super) fn exit_failure(exit: Exit, rule: ExitRule) -> Option<String> {
    match rule {
        ExitRule::Any => None,
        ExitRule::Failure if !exit.success() => None,
        ExitRule::Failure => Some(format!("ended with {exit}, expected a failure")),
        ExitRule::Code(code) if exit == Exit::Code(code) => None,
        ExitRule::Code(0) => Some(format!("ended with {exit}")),
        ExitRule::Code(code) => Some(format!("ended with {exit}, expected exit code {code}")),
    }
}

/// Compares the lines of a stream with those of the expected file, as bytes.
pub(super) struct ExpectedLines<'a> {
    comparison: Comparison<'a>,
    by_line: bool,
    /// The number of empty lines that may be the last ones, which do not count by line.
    empty: usize,
}

impl<'a> ExpectedLines<'a> {
    pub(super) fn new(expected: &'a [u8], Compare { stream, by_line }: Compare) -> Self {
        let comparison =
            Comparison::new(stream.name(), compared_lines(expected, by_line).into_iter());
        Self {
            comparison,
            by_line,
            empty: 0,
        }
    }

    fn compare(&mut self, line: &[u8]) {
        self.comparison.line(line, |expected| Ok(line == expected));
    }
}

impl LineJudge for ExpectedLines<'_> {
    fn line(&mut self, line: &[u8], _: bool) {
        if !self.by_line {
            return self.compare(line);
        }
        let line = rstrip(line);
        if line.is_empty() {
            self.empty += 1;
            return;
        }
        while self.empty > 0 && !self.comparison.differs() {
            self.empty -= 1;
            self.compare(b"");
        }
        self.compare(line);
    }

    fn finish(self: Box<Self>) -> Result<Option<String>, TooLong> {
        Ok(self.comparison.finish())
    }
}

/// Where the compared lines end.
pub(super) fn line_ends(compare: Compare) -> LineEnds {
    if compare.by_line {
        LineEnds::Python
    } else {
        LineEnds::Newline
    }
}

/// The lines of a text that are compared.
pub(super) fn compared_lines(text: &[u8], by_line: bool) -> Vec<&[u8]> {
    if !by_line {
        return text.split(|byte| *byte == b'\n').collect();
    }
    let mut lines: Vec<&[u8]> = split_lines(text).map(rstrip).collect();
    let full = lines
        .iter()
        .rposition(|line| !line.is_empty())
        .map_or(0, |last| last + 1);
    lines.truncate(full);
    lines
}

fn pattern_failure(
    stream: Stream,
    printed: &Printed<'_>,
    checks: &Checks,
) -> Result<Option<String>, TooLong> {
    let what = stream.name();
    let patterns = patterns(checks, stream);
    let unusable =
        |pattern: &String, why| Some(format!("cannot use the pattern {pattern:?}: {why}"));
    for pattern in &patterns.required {
        match compile(pattern) {
            Ok(regex) if printed.matches(&regex)? => {}
            Ok(_) => return Ok(Some(format!("{what} does not match {pattern:?}"))),
            Err(why) => return Ok(unusable(pattern, why)),
        }
    }
    for pattern in &patterns.forbidden {
        match compile(pattern) {
            Ok(regex) if printed.matches(&regex)? => {
                let found = printed.first(&regex).ok().flatten();
                // The match may be too long to be shown.
                let found =
                    found.and_then(|found| Some(quoted(Some(found.captures.get(0)?.as_str()))));
                let found = found.unwrap_or_else(|| "a long text".into());
                return Ok(Some(format!(
                    "{what} contains {found}, which {pattern:?} forbids"
                )));
            }
            Ok(_) => {}
            Err(why) => return Ok(unusable(pattern, why)),
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use flotilla_messages::judge::Judge;

    use super::super::judge;
    use super::*;
    use flotilla_messages::outcome::{Captured, LeftBehind};

    fn failure(output: &Output, expected: &[u8], checks: &Checks) -> Option<String> {
        judge(&Judge::Checks(checks.clone()), output, Some(expected)).why
    }

    fn why(stdout: &str, code: i32, checks: &Checks) -> Option<String> {
        failure(&Output::for_tests(stdout, Exit::Code(code)), b"", checks)
    }

    #[test]
    fn exit_codes_are_as_asked_for() {
        let with = |exit| Checks {
            exit,
            ..Checks::default()
        };
        assert_eq!(why("", 0, &with(ExitRule::Code(0))), None);
        assert_eq!(
            why("", 1, &with(ExitRule::Code(0))).unwrap(),
            "ended with exit code 1"
        );
        assert_eq!(why("", 3, &with(ExitRule::Code(3))), None);
        assert!(why("", 0, &with(ExitRule::Code(3))).is_some());
        assert!(why("", 0, &with(ExitRule::Failure)).is_some());
        assert_eq!(why("", 7, &with(ExitRule::Failure)), None);
        assert_eq!(why("", 7, &with(ExitRule::Any)), None);
    }

    #[test]
    fn texts_are_compared_exactly_or_by_line() {
        let compared = |by_line, stdout: &str, expected: &str| {
            let compare = Some(Compare {
                stream: Stream::Stdout,
                by_line,
            });
            failure(
                &Output::for_tests(stdout, Exit::Code(0)),
                expected.as_bytes(),
                &Checks {
                    compare,
                    ..Checks::default()
                },
            )
        };
        assert_eq!(compared(false, "a\nb\n", "a\nb\n"), None);
        assert_eq!(
            compared(false, "a\nb", "a\nb\n").unwrap(),
            "stdout lacks the final newline"
        );
        assert_eq!(
            compared(false, "\n", "a\n").unwrap(),
            "line 1 of stdout is \"\", expected \"a\""
        );
        for by_line in [false, true] {
            let why = compared(by_line, "", "a\n").unwrap();
            assert_eq!(why, "no output on stdout; expected line 1: \"a\"");
        }
        assert_eq!(
            compared(true, "a\n", "a\nb\n").unwrap(),
            "stdout ends after line 1; expected line 2: \"b\""
        );
        assert_eq!(compared(true, "a \r\nb\n\n", "a\nb"), None);
        assert_eq!(
            compared(true, "a\nx\n", "a\nb\n").unwrap(),
            "line 2 of stdout is \"x\", expected \"b\""
        );
        assert!(
            compared(true, "a\n\nb\n", "a\nb\n").is_some(),
            "empty lines between others count"
        );
    }

    /// Bytes that are not UTF-8 were all equal to one another and to U+FFFD.
    #[test]
    fn texts_are_compared_as_bytes() {
        for by_line in [true, false] {
            let compare = Some(Compare {
                stream: Stream::Stdout,
                by_line,
            });
            let why = |expected: &[u8]| {
                let mut output = Output::for_tests("", Exit::Code(0));
                output.stdout = Captured::whole(b"a\xffb\n");
                failure(
                    &output,
                    expected,
                    &Checks {
                        compare,
                        ..Checks::default()
                    },
                )
            };
            assert_eq!(why(b"a\xffb\n"), None);
            assert_eq!(
                why(b"a\xfeb\n").unwrap(),
                r#"line 1 of stdout is "a\xffb", expected "a\xfeb""#
            );
            assert!(why("a\u{fffd}b\n".as_bytes()).is_some());
        }
    }

    #[test]
    fn patterns_must_and_must_not_match() {
        let patterns = Patterns {
            required: vec!["^ok \\d+$".into()],
            forbidden: vec!["not ok".into()],
        };
        let checks = Checks {
            stdout: patterns,
            ..Checks::default()
        };
        assert_eq!(
            why("1..1\nok 1\n", 0, &checks),
            None,
            "lines have ends of their own"
        );
        assert_eq!(
            why("ok\n", 0, &checks).unwrap(),
            "stdout does not match \"^ok \\\\d+$\""
        );
        assert_eq!(
            why("ok 1\nnot ok 2\n", 0, &checks).unwrap(),
            "stdout contains \"not ok\", which \"not ok\" forbids"
        );
        assert_eq!(pattern_problem("a|b"), None);
        assert_eq!(pattern_problem("(a").unwrap(), "unclosed group");
        assert!(pattern_problem("((a{500}){500}){500}").is_some());
        for any in ["", "^", "$", ".*", "(SKIP)?", "a|"] {
            assert!(matches_anything(any), "{any}");
        }
        for some in ["a", ".", "^$", "^[^a]*$", r"\b", r"\A\z", "^a*$", "("] {
            assert!(!matches_anything(some), "{some}");
        }
    }

    #[test]
    fn processes_left_behind_fail_a_test_only_if_that_is_asked_for() {
        let mut output = Output::for_tests("", Exit::Code(0));
        output.left_behind = vec![LeftBehind {
            name: "sleep".into(),
            pid: 7,
        }];
        assert_eq!(failure(&output, b"", &Checks::default()), None);
        let why = failure(
            &output,
            b"",
            &Checks {
                leaks_fail: true,
                ..Checks::default()
            },
        );
        assert_eq!(why.unwrap(), "left behind: sleep (pid 7)");
    }

    #[test]
    fn the_error_is_named_on_either_stream() {
        let checks = Checks {
            exit: ExitRule::Failure,
            error: Some("SyntaxError".into()),
            ..Checks::default()
        };
        assert_eq!(why("a.js:1: SyntaxError: x", 1, &checks), None);
        assert!(why("a.js:1: MySyntaxErrors: x", 1, &checks).is_some());
        assert!(
            why("SyntaxError", 0, &checks).is_some(),
            "it must not end well"
        );
        let mut output = Output::for_tests("", Exit::Code(1));
        output.stderr = Captured::whole("SyntaxError: x");
        assert_eq!(failure(&output, b"", &checks), None);
    }

    proptest! {
        #[test]
        fn any_output_equals_itself(bytes in any::<Vec<u8>>(), by_line: bool) {
            let mut output = Output::for_tests("", Exit::Code(0));
            output.stdout = Captured::whole(bytes.clone());
            let compare = Some(Compare { stream: Stream::Stdout, by_line });
            prop_assert_eq!(failure(&output, &bytes, &Checks { compare, ..Checks::default() }), None);
        }

        #[test]
        fn outputs_that_differ_fail(one in any::<Vec<u8>>(), other in any::<Vec<u8>>()) {
            let mut output = Output::for_tests("", Exit::Code(0));
            output.stdout = Captured::whole(one.clone());
            let compare = Some(Compare { stream: Stream::Stdout, by_line: false });
            let failed = failure(&output, &other, &Checks { compare, ..Checks::default() }).is_some();
            prop_assert_eq!(failed, one != other);
        }
    }
}
