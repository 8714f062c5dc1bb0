//! Plain lists with one test per line, as commonly kept by engine developers.
//!
//! A line consists of a test name or pattern, followed by the expected outcomes. Without outcomes,
//! the test is expected to fail. A name in double quotes is taken literally ([`written`]). The name
//! may be followed by a variant and a mode in parentheses, as reports print them: `v/a (stress)
//! FAIL`.
//!
//! Lines written by QuickJS's `run-test262` (`test262/test/x.js:12: strict mode: Error`) are also
//! supported. Lines with `::` refer to [`subtests`].

use std::borrow::Cow;
use std::path::Path;

use flotilla_messages::SubtestStatus;
use flotilla_messages::name::{SLOPPY, STRICT};
use flotilla_messages::name::{quote, unquote};
use flotilla_messages::subtests::WPT;
use flotilla_messages::suggestion::{hint, nearest};
use flotilla_messages::untrusted::is_harmful;

use super::conflicts::{ConflictRegion, first_conflict, regions};
use super::entries::{
    ExpectationEntry, ExpectationsFile, TEST262_DIRS, TestNamingStyle, mode_name,
};
use super::outcomes::Outcomes;
use super::subtests::{self, SubtestLine};
use crate::syntax::python::{Diagnostic, SourceProblem};

/// The prefix that marks a name as a test262 feature rather than a test: `feature:Temporal SKIP`.
const FEATURE: &str = "feature:";
/// The maximum number of lines in a list. An entry takes about 500 bytes of memory.
pub(super) const MAX_LINES: usize = 1_000_000;
/// Stands for all variants in `(*, MODE)`.
pub(super) const ANY_VARIANT: &str = "*";

/// The error for a feature with any expectation other than an unconditional SKIP.
pub(super) const ONLY_SKIP: &str =
    "the tests of a feature can only have the outcome SKIP, in all variants and modes";

/// Keywords that restrict an entry to one mode. Other test262 runners call the sloppy mode
/// `default`.
const MODES: [(&str, &str); 3] = [(STRICT, STRICT), (SLOPPY, SLOPPY), ("default", SLOPPY)];

/// Parses a keyword in a list or table, ignoring case. The keywords of all V8 versions are
/// accepted.
pub fn word(word: &str) -> Option<Outcomes> {
    match word.to_ascii_uppercase().as_str() {
        "PASS_OR_FAIL" | "FLAKY" => Some(Outcomes::PASS | Outcomes::FAIL),
        word => Outcomes::from_name(word),
    }
}

/// Returns the error message for an unknown keyword, with a suggestion and the list of valid
/// keywords.
pub fn unknown_word(word: &str) -> String {
    let known: Vec<&str> = Outcomes::words().chain(["PASS_OR_FAIL"]).collect();
    let near = nearest(word, known.iter().copied());
    format!(
        "unknown outcome '{word}'{} (outcomes: {})",
        hint(near),
        known.join(", ")
    )
}

/// Formats a test's full name for a list, quoting it if it could otherwise be parsed as anything
/// but this one test.
pub fn written(name: &str) -> Cow<'_, str> {
    let is_special = |c: char| c == '*' || c.is_whitespace() || is_harmful(c);
    let may_be_other = name.starts_with(['"', '#', '[', '.'])
        || name.ends_with(['/', ':'])
        || is_configuration(name)
        // These forms would be parsed as file names.
        || name.ends_with(".js")
        || name.ends_with(".mjs")
        || name.starts_with(FEATURE) || name.starts_with("test/")
        || name.starts_with("test262/test/")
        || TEST262_DIRS.iter().any(|dir| name.strip_prefix(dir).is_some_and(|rest| rest.starts_with('/')));
    if may_be_other || name.contains(is_special) {
        quote(name).into()
    } else {
        name.into()
    }
}

/// Reads a plain list, including both sides of any [conflict](ExpectationsFile::conflict). A single word
/// in parentheses is a mode, unless it is one of the project's `variants`.
///
/// # Errors
/// A name is followed by something other than an outcome, or a line looks like part of a
/// configuration file. The error includes the position.
pub fn read(
    path: &Path,
    text: &str,
    naming: TestNamingStyle,
    variants: &[&str],
) -> Result<ExpectationsFile, Diagnostic> {
    read_with(path, text, naming, |line, number| {
        entry(line, number, variants)
    })
}

/// Reads a skip list, which has one test, directory, pattern or feature per line.
///
/// # Errors
/// A line contains anything else. The error includes the position.
pub fn read_skips(
    path: &Path,
    text: &str,
    naming: TestNamingStyle,
) -> Result<ExpectationsFile, Diagnostic> {
    let skip = |line: &str, number| {
        let Some(name) = name_in(line) else {
            return entry(line, number, &[]);
        };
        let after = line.len() - line.trim_start().len() + name.len();
        if let Some((at, _)) =
            words(&line[after..]).find(|(_, text)| word(text) != Some(Outcomes::SKIP))
        {
            return Err(SourceProblem::new(
                after + at,
                "only a comment may follow the name of a test to skip",
            ));
        }
        let named = entry(&line[..after], number, &[])?;
        Ok(named.map(|named| ExpectationEntry {
            outcomes: Outcomes::SKIP,
            ..named
        }))
    };
    let file = read_with(path, text, naming, skip)?;
    Ok(ExpectationsFile {
        allows_bare_directories: true,
        ..file
    })
}

/// Checks that a text may be a list, before it takes memory for each line.
///
/// # Errors
/// It has a NUL byte, or too many lines.
pub(super) fn check_list(text: &str) -> Result<(), SourceProblem> {
    if let Some(at) = text.find('\0') {
        return Err(SourceProblem::new(at, "expected a test"));
    }
    match memchr::memchr_iter(b'\n', text.trim_end().as_bytes()).nth(MAX_LINES - 1) {
        Some(end) => Err(SourceProblem::new(
            end + 1,
            format!("a list can have at most {MAX_LINES} lines"),
        )),
        None => Ok(()),
    }
}

/// Checks that a text may be a list of names.
///
/// # Errors
/// It has a NUL byte, too many lines, or a line that is too long for a name.
pub fn check_test_list(path: &Path, text: &str) -> Result<(), Diagnostic> {
    const MAX_LINE_BYTES: usize = 16 << 10;
    check_list(text).map_err(|problem| problem.located(path, text))?;
    match text.lines().find(|line| line.len() > MAX_LINE_BYTES) {
        Some(line) => {
            let start = offset_in(text, line);
            let message = format!("a line can have at most {} KiB", MAX_LINE_BYTES >> 10);
            Err(SourceProblem::new(start, message).located(path, text))
        }
        None => Ok(()),
    }
}

/// Reads a list, using `entry` to parse each line.
fn read_with(
    path: &Path,
    text: &str,
    naming: TestNamingStyle,
    entry: impl Fn(&str, usize) -> Result<Option<ExpectationEntry>, SourceProblem>,
) -> Result<ExpectationsFile, Diagnostic> {
    check_list(text).map_err(|problem| problem.located(path, text))?;
    let mut file = ExpectationsFile::new(path, naming);
    for ((number, line), region) in (1..).zip(text.split('\n')).zip(regions(text)) {
        if region == ConflictRegion::Markup {
            continue;
        }
        let start = offset_in(text, line);
        // Reject configuration files: they also list tests to skip, which would be misread as tests
        // that must fail.
        if is_configuration(line) {
            let message =
                "expected a test: a plain list cannot contain `[section]` or `key=value` lines";
            return Err(SourceProblem::new(start, message).located(path, text));
        }
        let entry = entry(line, number).map_err(|problem| {
            SourceProblem::new(start + problem.at, problem.message).located(path, text)
        })?;
        if let Some(entry) = entry {
            match entry.text.strip_prefix(FEATURE).filter(|_| !entry.quoted) {
                Some(_) if entry.outcomes != Outcomes::SKIP || entry.mode.is_some() => {
                    return Err(SourceProblem::new(start, ONLY_SKIP).located(path, text));
                }
                Some(feature) => file.skipped_features.add(feature, entry.clone()),
                None => file.entries.push(entry),
            }
        }
    }
    file.conflict = first_conflict(text, &file.entries).map(|problem| problem.located(path, text));
    Ok(file)
}

/// Returns whether a line has the form `[section]` or `key=value`, as in QuickJS's `test262.conf`.
/// Patterns such as `[ab]*/[cd]` and test names such as `suite/a=b` do not count.
fn is_configuration(line: &str) -> bool {
    let line = line.split('#').next().unwrap_or_default().trim();
    let is_section = line.starts_with('[') && line.ends_with(']') && !line.contains('*');
    let is_key = |key: &str| {
        key.chars()
            .all(|c| c.is_alphanumeric() || "_-.".contains(c))
    };
    is_section
        || line
            .split_once('=')
            .is_some_and(|(key, _)| is_key(key.trim_end()))
}

/// Splits a line on whitespace and returns each word with its byte offset. Stops at a comment,
/// which is a `#` at the start of the line or after whitespace.
fn words(line: &str) -> impl Iterator<Item = (usize, &str)> {
    let words = line
        .split_whitespace()
        .map(|word| (offset_in(line, word), word));
    words.take_while(|(_, word)| !word.starts_with('#'))
}

/// Returns the byte offset of `part`, which is a slice of `text`.
fn offset_in(text: &str, part: &str) -> usize {
    text.substr_range(part).map_or(0, |range| range.start)
}

/// Parses the line with this 1-based number. Returns `None` if it is blank or a comment.
pub(super) fn entry(
    line: &str,
    number: usize,
    variants: &[&str],
) -> Result<Option<ExpectationEntry>, SourceProblem> {
    let start = line.len() - line.trim_start().len();
    if let Some(read) = unquote(&line[start..]) {
        let (name, rest) = read.map_err(|(at, message)| SourceProblem::new(start + at, message))?;
        let entry = ExpectationEntry {
            quoted: true,
            ..ExpectationEntry::new(name, number, Outcomes::default())
        };
        return with_rest(entry, line, line.len() - rest.len(), variants).map(Some);
    }
    let Some((at, name)) = words(line).next() else {
        return Ok(None);
    };
    let after = at + name.len();
    if let Some(name) = quickjs_error_file(name) {
        return Ok(Some(quickjs_error(name, number, &line[after..])));
    }
    with_rest(
        ExpectationEntry::new(name, number, Outcomes::default()),
        line,
        after,
        variants,
    )
    .map(Some)
}

/// Parses the rest of a line into `entry`. The name ends at byte offset `after`.
fn with_rest(
    mut entry: ExpectationEntry,
    line: &str,
    after: usize,
    variants: &[&str],
) -> Result<ExpectationEntry, SourceProblem> {
    let mut start = after;
    if let Some((variation, end)) = variation(line, after)? {
        let variation = variation.trim();
        let (variant, mode) = match variation.split_once(',') {
            Some((variant, mode)) => (variant.trim(), mode),
            None if variation == ANY_VARIANT || variants.contains(&variation) => {
                (variation, SLOPPY)
            }
            None => (ANY_VARIANT, variation),
        };
        entry.variant_name = (variant != ANY_VARIANT).then(|| variant.to_owned());
        entry.mode = Some(mode.trim().to_owned());
        start = end;
    }
    if let Some(SubtestLine { mut rule, comment }) = subtests::read(line, start)? {
        if rule.statuses.contains(&SubtestStatus::Skip) && entry.text.split('/').next() == Some(WPT)
        {
            let message = "a WPT subtest cannot be skipped: skip its file, or accept any result with PASS FAIL";
            return Err(SourceProblem::new(start, message));
        }
        // A pattern matches many files, so do not require each of them to have this subtest.
        rule.must_match &= !entry.is_pattern();
        entry.subtests = Some(rule);
        entry.has_comment = !comment.is_empty();
        return Ok(entry);
    }
    entry.has_comment = line[start..].contains('#');
    with_outcomes(entry, words(&line[start..]))
        .map_err(|problem| SourceProblem::new(start + problem.at, problem.message))
}

/// Returns the parenthesized text after the name that ends at byte offset `after`, and the offset
/// past the closing parenthesis.
///
/// # Errors
/// The text is not a variant, a mode or both.
fn variation(line: &str, after: usize) -> Result<Option<(&str, usize)>, SourceProblem> {
    let rest = line[after..].trim_start();
    let at = line.len() - rest.len();
    let Some(inner) = rest.strip_prefix('(') else {
        return Ok(None);
    };
    let inner = inner.split_once(')').map(|(inner, _)| inner);
    let is_well_formed = |inner: &&str| {
        let mut parts = inner.split(',').map(str::trim);
        parts.next().is_some_and(|variant| !variant.is_empty())
            && parts.next() != Some("")
            && parts.next().is_none()
    };
    let expected = "expected a variant or a mode, as reports print them: (stress), (strict) or (stress, strict)";
    let inner = inner
        .filter(is_well_formed)
        .ok_or_else(|| SourceProblem::new(at, expected))?;
    Ok(Some((inner, at + inner.len() + 2)))
}

/// Returns the name or pattern on a line exactly as [written], or `None` if there is none.
fn name_in(line: &str) -> Option<&str> {
    let line = line.trim_start();
    match unquote(line) {
        Some(read) => Some(&line[..line.len() - read.ok()?.1.len()]),
        None => words(line).next().map(|(_, name)| name),
    }
}

/// Returns the start of a line up to the end of its name, including the variant if there is one.
fn name_and_variant_in(line: &str) -> Option<&str> {
    let name = name_in(line).filter(|name| quickjs_error_file(name).is_none())?;
    let after = line.len() - line.trim_start().len() + name.len();
    let end = variation(line, after).ok()?.map_or(after, |(_, end)| end);
    Some(&line[..end])
}

/// Replaces the outcomes on a line of a list, preserving modifiers such as SLOW, the comment and
/// whitespace. Returns `None` if the line cannot take outcomes.
pub fn with_new_outcomes(line: &str, outcomes: &str) -> Option<String> {
    let (name, rest) = line.split_at(name_and_variant_in(line)?.len());
    if let Some(SubtestLine { rule, comment }) = subtests::read(line, name.len()).ok()? {
        return Some(format!(
            "{name} {} {} {outcomes}{comment}",
            subtests::SEPARATOR,
            rule.label()
        ));
    }
    let stays = |part: &&str| {
        !part.is_empty() && !word(part).is_some_and(|set| set.has(Outcomes::DECIDING))
    };
    let mut text = name.to_owned();
    let mut copied_up_to = 0;
    let mut new = Some(outcomes);
    for (at, word_text) in words(rest) {
        let end = at + word_text.len();
        if word_text.split(',').all(|part| stays(&part)) {
            text.push_str(&rest[copied_up_to..end]);
        } else {
            let kept: Vec<&str> = new
                .take()
                .into_iter()
                .chain(word_text.split(',').filter(stays))
                .collect();
            text.push_str(if kept.is_empty() {
                ""
            } else {
                &rest[copied_up_to..at]
            });
            text.push_str(&kept.join(" "));
        }
        copied_up_to = end;
    }
    // If the line had no outcomes (an implicit FAIL), append the new ones.
    text.extend(new.into_iter().flat_map(|new| [" ", new]));
    text.push_str(&rest[copied_up_to..]);
    Some(text)
}

/// Parses the outcomes and modes that follow a name into `entry`.
fn with_outcomes<'a>(
    mut entry: ExpectationEntry,
    words: impl Iterator<Item = (usize, &'a str)>,
) -> Result<ExpectationEntry, SourceProblem> {
    let mut strict = false;
    for (at, word_text) in words {
        for part in word_text.split(',').filter(|part| !part.is_empty()) {
            let mode = MODES
                .iter()
                .find(|(mode, _)| part.eq_ignore_ascii_case(mode))
                .map(|(_, mode)| *mode);
            match (word(part), mode) {
                (Some(outcome), _) => entry.outcomes |= outcome,
                (None, Some(mode)) => {
                    strict = mode == STRICT;
                    entry.mode = Some(mode.into());
                }
                // test262-harness writes `strict mode`.
                (None, None) if strict && part == "mode" => {}
                (None, None) => return Err(SourceProblem::new(at, unknown_word(part))),
            }
        }
    }
    if entry.outcomes.is_empty() {
        entry.outcomes = Outcomes::FAIL;
    }
    Ok(entry)
}

/// Extracts the file from `FILE.js:LINE:`.
fn quickjs_error_file(word: &str) -> Option<&str> {
    let (file, line) = word.strip_suffix(':')?.rsplit_once(':')?;
    let is_line = !line.is_empty() && line.bytes().all(|byte| byte.is_ascii_digit());
    (is_line && file.ends_with(".js")).then_some(file)
}

/// Parses what follows `FILE.js:LINE:` in a line of QuickJS's `run-test262`.
fn quickjs_error(name: &str, number: usize, rest: &str) -> ExpectationEntry {
    let in_strict_mode = rest.trim().strip_prefix("strict mode:");
    let mut message = in_strict_mode.unwrap_or(rest).trim();
    // These words come from that runner, so they are not in the engine's output.
    for prefix in ["unexpected error type: ", "unexpected error: "] {
        message = message.trim_prefix(prefix);
    }
    // The paths of modules depend on how a runner loads them.
    let message = message.split("test262/").next().unwrap_or_default();
    // The last of these comes from the harness, which some hosts omit if a test must not parse.
    let unprinted = [
        "",
        "expected error",
        "TypeError: $DONE() not called",
        "Test262: This statement should not be evaluated.",
    ];
    let is_printed = !unprinted.contains(&message);
    ExpectationEntry {
        mode: Some(mode_name(in_strict_mode.is_some()).into()),
        message: is_printed.then(|| message.to_owned()),
        ..ExpectationEntry::new(name, number, Outcomes::FAIL)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;
    use crate::expectations::entries::{ExpectationLayer, ExpectationQuery};

    fn list(text: &str) -> Result<ExpectationsFile, String> {
        read(
            Path::new("list.txt"),
            text,
            TestNamingStyle::Across,
            &["default", "stress"],
        )
        .map_err(|e| e.to_string())
    }

    fn shown(text: &str) -> Vec<String> {
        let shown = |entry: &ExpectationEntry| {
            format!(
                "{} {} {} {}",
                entry.line,
                entry.text,
                entry.outcomes,
                entry.mode.as_deref().unwrap_or("any")
            )
        };
        list(text).unwrap().entries.iter().map(shown).collect()
    }

    #[test]
    fn a_name_alone_is_expected_to_fail() {
        assert_eq!(
            shown(
                "# known\n\nmjsunit/a\n  webkit/b*  CRASH # why\r\ns/c pass,fail SLOW\ns/d#e flaky"
            ),
            [
                "3 mjsunit/a FAIL any",
                "4 webkit/b* CRASH any",
                "5 s/c PASS, FAIL, SLOW any",
                "6 s/d#e PASS, FAIL any"
            ]
        );
    }

    /// Regression: the line was written anew, without its comment and its marks.
    #[test]
    fn only_the_outcomes_of_a_line_are_replaced() {
        for (line, expected) in [
            ("s/a FAIL", "s/a PASS"),
            ("  s/a   FAIL  SLOW # bug 7", "  s/a   PASS  SLOW # bug 7"),
            (
                "s/a\tSLOW pass,fail,heavy CRASH\r",
                "s/a\tSLOW PASS heavy\r",
            ),
            ("s/a # why", "s/a PASS # why"),
            ("\"s/a b\" (stress) FAIL", "\"s/a b\" (stress) PASS"),
            ("test/x.js strict mode", "test/x.js strict mode PASS"),
        ] {
            assert_eq!(with_new_outcomes(line, "PASS").as_deref(), Some(expected));
        }
        assert_eq!(
            with_new_outcomes("test262/test/a.js:33: strict mode: x", "PASS"),
            None
        );
    }

    #[test]
    fn a_variant_may_stand_in_brackets_as_in_reports() {
        let parts = |text: &str| {
            let entry = list(text).unwrap().entries.remove(0);
            (
                entry.text,
                entry.variant_name.unwrap(),
                entry.mode.unwrap(),
                entry.outcomes,
            )
        };
        let entry = |variant: &str, strictness| {
            (
                "s/a".to_owned(),
                variant.to_owned(),
                strictness,
                Outcomes::CRASH,
            )
        };
        assert_eq!(parts("s/a (stress) CRASH"), entry("stress", SLOPPY.into()));
        assert_eq!(
            parts("\"s/a\" (default, strict) CRASH # x"),
            entry("default", STRICT.into())
        );
        for wrong in ["s/a (stress CRASH", "s/a () CRASH", "s/a (a, b, c)"] {
            let error = list(wrong).unwrap_err();
            assert!(
                error.starts_with("list.txt:1:5: expected a variant or a mode"),
                "{error}"
            );
        }
        assert!(
            list("s/a (stress) FIAL")
                .unwrap_err()
                .starts_with("list.txt:1:14: unknown outcome")
        );
    }

    #[test]
    fn modes_are_those_of_test262() {
        assert_eq!(
            shown(
                "test/x.js strict\ntest/x.js default SKIP\ntest/y.js strict mode\ntest/z.js sloppy FAIL"
            ),
            [
                "1 test/x.js FAIL strict",
                "2 test/x.js SKIP sloppy",
                "3 test/y.js FAIL strict",
                "4 test/z.js FAIL sloppy"
            ]
        );
    }

    #[test]
    fn lines_of_quickjs_are_understood() {
        assert_eq!(
            shown(
                "test262/test/a.js:33: strict mode: Test262Error: x #1\ntest262/test/b.js:7: SyntaxError: y"
            ),
            [
                "1 test262/test/a.js FAIL strict",
                "2 test262/test/b.js FAIL sloppy"
            ]
        );
    }

    #[test]
    fn an_unknown_word_is_refused_with_its_place() {
        let error = list("a\nb  FIAL\n").unwrap_err();
        assert!(
            error.starts_with(
                "list.txt:2:4: unknown outcome 'FIAL'; did you mean 'FAIL'? (outcomes: PASS"
            ),
            "{error}"
        );
        assert!(error.ends_with("    b  FIAL\n       ^"), "{error}");
    }

    #[test]
    fn a_configuration_file_is_refused_at_its_first_section_or_setting() {
        for (text, place) in [
            ("s/a\n[exclude] # why\r\nk=v", "list.txt:2:1"),
            (
                "# a comment\n\n  Array.prototype.at = skip\n[a]",
                "list.txt:3:1",
            ),
            ("harnessdir=test262/harness", "list.txt:1:1"),
        ] {
            let error = list(text).unwrap_err();
            assert!(
                error.starts_with(&format!("{place}: expected a test")),
                "{error}"
            );
        }
        assert_eq!(
            shown("# k=v\ns/a=b\n[ab]*/[cd]\n\"k=v/a\"\ns # k=v\na.js:3: x = y").len(),
            5
        );
    }

    #[test]
    fn a_name_in_quotes_is_one_test() {
        assert_eq!(
            shown("\"s/a b\" CRASH # why\n  \"s/#*\"\n\"s/c\\n\"  strict PASS"),
            [
                "1 s/a b CRASH any",
                "2 s/#* FAIL any",
                "3 s/c\n PASS strict"
            ]
        );
        let error = list("ok\n  \"s/a\\x\" FAIL").unwrap_err();
        assert!(error.starts_with("list.txt:2:7: expected \\\","), "{error}");
        assert!(
            list("\"s/a\" FIAL")
                .unwrap_err()
                .starts_with("list.txt:1:7: unknown outcome 'FIAL'")
        );
    }

    /// Names with blanks or stars were left out of lists, or taken for patterns.
    fn reads_back(suites: &[&str], names: &[String]) {
        let all = suites
            .iter()
            .flat_map(|suite| names.iter().map(move |name| (*suite, name)));
        for (suite, name) in all.clone() {
            let whole = format!("{suite}/{name}");
            let text = format!("{} FAIL\n", written(&whole));
            let file = Arc::new(list(&text).unwrap());
            let found = all.clone().filter(|(suite, name)| {
                ExpectationLayer::new(&file, suite)
                    .matching(ExpectationQuery::named(name), None)
                    .next()
                    .is_some()
            });
            let found: BTreeSet<String> = found
                .map(|(suite, name)| format!("{suite}/{name}"))
                .collect();
            assert_eq!(found, BTreeSet::from([whole]), "{text}");
        }
    }

    #[test]
    fn what_is_written_is_read_as_the_same_tests() {
        let names = [
            "a",
            "a.js",
            "a b",
            "a*",
            "a*b",
            "acb",
            "a?",
            "[a]",
            "#a",
            "a #b",
            "a\nb",
            "\"a\"",
            "-a",
            "d/",
            "d/a",
            "a:",
            "a=b",
            "a.js:7:",
            "test/a",
            "built-ins/a",
            "\u{feff}a",
            "a\\",
            "FAIL",
            "strict",
            "\u{e9}",
            "a ",
        ];
        let names = names.map(String::from);
        reads_back(
            &["s", "test", "test262", "built-ins", "#s", "[s", "-s", "k=v"],
            &names,
        );
    }

    proptest! {
        #[test]
        fn any_names_are_read_as_the_same_tests(
            names in prop::collection::vec("[ab*?\\[\\]#\"\\\\/. \n\t:-]{1,6}", 1..5),
        ) {
            let names: BTreeSet<String> = names.into_iter().collect();
            reads_back(&["s", "test"], &names.into_iter().collect::<Vec<_>>());
        }

        #[test]
        fn any_text_is_read_or_refused(text in any::<String>()) {
            if let Ok(file) = list(&text) {
                let lines = text.split('\n').count();
                prop_assert!(file.entries.iter().all(|entry| entry.line <= lines && !entry.outcomes.is_empty()));
            }
        }

        #[test]
        fn names_come_back(names in prop::collection::vec("[a-z][a-z/*.-]{0,20}", 0..6)) {
            let file = list(&names.join("\n")).unwrap();
            let read: Vec<&str> = file.entries.iter().map(|entry| entry.text.as_str()).collect();
            prop_assert_eq!(read, names);
        }
    }
}
