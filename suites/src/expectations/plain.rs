//! Plain lists of tests, one per line, as developers of engines keep them.
//!
//! A line consists of a test's name or a pattern, followed by the expected outcomes. Without outcomes, the test is
//! expected to fail. A name in double quotes is that of one test, whatever it contains ([`written`]). After a name, a
//! variant and a mode may stand in brackets, as reports print them: `v/a (stress) FAIL`. Lines that
//! QuickJS's `run-test262` writes (`test262/test/x.js:12: strict mode: Error`) are also understood. Lines with `::`
//! are about [`subtests`].

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use flotilla_messages::name::{quote, unquote};
use flotilla_messages::nearest::{hint, nearest};
use flotilla_messages::subtests::WPT;
use flotilla_messages::untrusted::is_harmful;

use super::entries::{Entry, EntryFile, Half, Layer, Naming, Subject, TEST262_DIRS};
use super::outcomes::Outcomes;
use super::subtests::{self, SubtestLine};
use crate::syntax::python::{Diagnostic, Problem};

/// What begins the name of a feature of test262, in place of a test: `feature:Temporal SKIP`.
const FEATURE: &str = "feature:";
/// The error for any other expectation about a feature.
pub(super) const ONLY_SKIP: &str =
    "the tests of a feature can only have the outcome SKIP, in all variants and modes";

/// Words that restrict an entry to one mode of a test.
const MODES: [(&str, Half); 3] = [
    ("strict", Half::Strict),
    ("sloppy", Half::Sloppy),
    ("default", Half::Sloppy),
];

/// Returns the set that a word of a list or a table stands for, whichever version accepts it. Case is ignored.
pub fn word(word: &str) -> Option<Outcomes> {
    match word.to_ascii_uppercase().as_str() {
        "PASS_OR_FAIL" | "FLAKY" => Some(Outcomes::PASS | Outcomes::FAIL),
        word => Outcomes::from_name(word),
    }
}

/// Returns the error message for an unknown word, with the nearest known word and a list of all words.
pub fn unknown_word(word: &str) -> String {
    let known: Vec<&str> = Outcomes::words().chain(["PASS_OR_FAIL"]).collect();
    let near = nearest(word, known.iter().copied());
    format!(
        "unknown outcome '{word}'{} (outcomes: {})",
        hint(near),
        known.join(", ")
    )
}

/// Returns a test's full name as a list must have it, so that it is read as this test alone: in quotes unless its plain
/// form has no other meaning.
pub fn written(name: &str) -> Cow<'_, str> {
    let is_special = |c: char| c == '*' || c.is_whitespace() || is_harmful(c);
    let may_be_other = name.starts_with(['"', '#', '[', '.'])
        || name.ends_with(['/', ':'])
        || is_configuration(name)
        // In these forms, people write the names of files.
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

/// Reads a plain list.
///
/// # Errors
/// A word after a name that is not an outcome, or a line of a configuration file, with its position.
pub fn read(path: &Path, text: &str, naming: Naming) -> Result<EntryFile, Diagnostic> {
    read_with(path, text, naming, entry)
}

/// Reads a list of tests to skip: a test, a directory, a pattern or a feature on each line.
///
/// # Errors
/// A line with more than that, with its position.
pub fn read_skips(path: &Path, text: &str, naming: Naming) -> Result<EntryFile, Diagnostic> {
    let skip = |line: &str, number| {
        let Some(name) = name_in(line) else {
            return entry(line, number);
        };
        let after = line.len() - line.trim_start().len() + name.len();
        if let Some((at, _)) =
            words(&line[after..]).find(|(_, text)| word(text) != Some(Outcomes::SKIP))
        {
            return Err(Problem::new(
                after + at,
                "expected nothing but a comment after the name of a test to skip",
            ));
        }
        let named = entry(&line[..after], number)?;
        Ok(named.map(|named| Entry {
            outcomes: Outcomes::SKIP,
            ..named
        }))
    };
    let file = read_with(path, text, naming, skip)?;
    Ok(EntryFile {
        has_bare_directories: true,
        ..file
    })
}

/// Reads a list, each of whose lines `entry` reads.
fn read_with(
    path: &Path,
    text: &str,
    naming: Naming,
    entry: impl Fn(&str, usize) -> Result<Option<Entry>, Problem>,
) -> Result<EntryFile, Diagnostic> {
    // Such a file lists tests to skip as well, which would be taken for tests that must fail.
    if let Some(line) = text.split('\n').find(|line| is_configuration(line)) {
        let at = line.as_ptr() as usize - text.as_ptr() as usize;
        let message = "expected a test: a plain list has no lines `[section]` or `key=value`";
        return Err(Problem::new(at, message).located(path, text));
    }
    let mut file = EntryFile::new(path, naming);
    let mut start = 0;
    for (number, line) in (1..).zip(text.split('\n')) {
        let entry = entry(line, number).map_err(|problem| {
            Problem::new(start + problem.at, problem.message).located(path, text)
        })?;
        if let Some(entry) = entry {
            match entry.text.strip_prefix(FEATURE) {
                Some(_) if entry.outcomes != Outcomes::SKIP || entry.half.is_some() => {
                    return Err(Problem::new(start, ONLY_SKIP).located(path, text));
                }
                Some(feature) => file.features.add(feature, entry.clone()),
                None => file.entries.push(entry),
            }
        }
        start += line.len() + 1;
    }
    Ok(file)
}

/// True for `[section]` and `key=value`, as in QuickJS's `test262.conf`. A pattern such as `[ab]*/[cd]`, and a test with
/// `=` after its suite, are neither.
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

/// Returns the words of a line, each with its byte offset in the line, up to a comment: a `#` at the line's start or
/// after whitespace.
fn words(line: &str) -> impl Iterator<Item = (usize, &str)> {
    let words = line
        .split_whitespace()
        .map(|word| (word.as_ptr() as usize - line.as_ptr() as usize, word));
    words.take_while(|(_, word)| !word.starts_with('#'))
}

fn entry(line: &str, number: usize) -> Result<Option<Entry>, Problem> {
    let start = line.len() - line.trim_start().len();
    if let Some(read) = unquote(&line[start..]) {
        let (name, rest) = read.map_err(|(at, message)| Problem::new(start + at, message))?;
        let entry = Entry {
            quoted: true,
            ..Entry::new(name, number, Outcomes::default())
        };
        return with_rest(entry, line, line.len() - rest.len()).map(Some);
    }
    let mut words = words(line);
    let Some((at, name)) = words.next() else {
        return Ok(None);
    };
    let after = at + name.len();
    if let Some(name) = reported(name) {
        let strict = words.next().is_some_and(|(_, word)| word == "strict")
            && words.next().is_some_and(|(_, word)| word == "mode:");
        let half = if strict { Half::Strict } else { Half::Sloppy };
        return Ok(Some(Entry {
            half: Some(half),
            ..Entry::new(name, number, Outcomes::FAIL)
        }));
    }
    with_rest(Entry::new(name, number, Outcomes::default()), line, after).map(Some)
}

/// Adds what a line says after the name, which ends at the byte offset `after`.
fn with_rest(mut entry: Entry, line: &str, after: usize) -> Result<Entry, Problem> {
    let mut start = after;
    if let Some((variation, end)) = variation(line, after)? {
        let (variant, mode) = variation.split_once(',').unwrap_or((variation, ""));
        entry.variant_name = Some(variant.trim().to_owned());
        entry.half = Some(if mode.is_empty() {
            Half::Sloppy
        } else {
            Half::Strict
        });
        start = end;
    }
    if let Some(SubtestLine { mut rule, .. }) = subtests::read(line, start)? {
        // Of many files, only some may have such a subtest.
        rule.must_match &= !entry.is_pattern();
        entry.subtests = Some(rule);
        return Ok(entry);
    }
    with_outcomes(entry, words(&line[start..]))
        .map_err(|problem| Problem::new(start + problem.at, problem.message))
}

/// Returns the text in brackets after a name that ends at the byte offset `after`, and the offset behind the brackets.
///
/// # Errors
/// The text is no variant, perhaps followed by `strict`.
fn variation(line: &str, after: usize) -> Result<Option<(&str, usize)>, Problem> {
    let rest = line[after..].trim_start();
    let at = line.len() - rest.len();
    let Some(inner) = rest.strip_prefix('(') else {
        return Ok(None);
    };
    let inner = inner.split_once(')').map(|(inner, _)| inner);
    let is_known = |inner: &&str| {
        let mut parts = inner.split(',').map(str::trim);
        parts.next().is_some_and(|variant| !variant.is_empty())
            && matches!((parts.next(), parts.next()), (None | Some("strict"), None))
    };
    let expected =
        "expected a variant in brackets, as reports print it: (stress) or (default, strict)";
    let inner = inner
        .filter(is_known)
        .ok_or_else(|| Problem::new(at, expected))?;
    Ok(Some((inner, at + inner.len() + 2)))
}

/// Returns the name or pattern of a line, as it is [written] there; `None` if the line has none.
pub fn name_in(line: &str) -> Option<&str> {
    let line = line.trim_start();
    match unquote(line) {
        Some(read) => Some(&line[..line.len() - read.ok()?.1.len()]),
        None => words(line).next().map(|(_, name)| name),
    }
}

/// Returns the beginning of a line, up to the end of its name or of the variant after that.
pub fn name_and_variant_in(line: &str) -> Option<&str> {
    let name = name_in(line).filter(|name| reported(name).is_none())?;
    let after = line.len() - line.trim_start().len() + name.len();
    let end = variation(line, after).ok()?.map_or(after, |(_, end)| end);
    Some(&line[..end])
}

/// Replaces the outcomes in a line of a list. Everything else stays: other words such as SLOW, the comment, blanks.
/// `None` if the line has no place for outcomes.
pub fn with_new_outcomes(line: &str, outcomes: &str) -> Option<String> {
    let (name, rest) = line.split_at(name_and_variant_in(line)?.len());
    let stays = |part: &&str| {
        !part.is_empty() && !word(part).is_some_and(|set| set.has(Outcomes::DECIDING))
    };
    let mut text = name.to_owned();
    let mut done = 0;
    let mut new = Some(outcomes);
    for (at, word_text) in words(rest) {
        let end = at + word_text.len();
        if word_text.split(',').all(|part| stays(&part)) {
            text.push_str(&rest[done..end]);
        } else {
            let kept: Vec<&str> = new
                .take()
                .into_iter()
                .chain(word_text.split(',').filter(stays))
                .collect();
            text.push_str(if kept.is_empty() { "" } else { &rest[done..at] });
            text.push_str(&kept.join(" "));
        }
        done = end;
    }
    // A name without outcomes is expected to fail.
    text.extend(new.into_iter().flat_map(|new| [" ", new]));
    text.push_str(&rest[done..]);
    Some(text)
}

/// Adds what the words after a name say.
fn with_outcomes<'a>(
    mut entry: Entry,
    words: impl Iterator<Item = (usize, &'a str)>,
) -> Result<Entry, Problem> {
    let mut strict = false;
    for (at, word_text) in words {
        for part in word_text.split(',').filter(|part| !part.is_empty()) {
            let mode = MODES
                .iter()
                .find(|(mode, _)| part.eq_ignore_ascii_case(mode))
                .map(|(_, half)| *half);
            match (word(part), mode) {
                (Some(outcome), _) => entry.outcomes |= outcome,
                (None, Some(half)) => {
                    strict = half == Half::Strict;
                    entry.half = Some(half);
                }
                // test262-harness writes `strict mode`.
                (None, None) if strict && part == "mode" => {}
                (None, None) => return Err(Problem::new(at, unknown_word(part))),
            }
        }
    }
    if entry.outcomes.is_empty() {
        entry.outcomes = Outcomes::FAIL;
    }
    Ok(entry)
}

/// Returns the file of `FILE.js:LINE:`.
fn reported(word: &str) -> Option<&str> {
    let (file, line) = word.strip_suffix(':')?.rsplit_once(':')?;
    let is_line = !line.is_empty() && line.bytes().all(|byte| byte.is_ascii_digit());
    (is_line && file.ends_with(".js")).then_some(file)
}

/// Whether an entry names a file of WPT, and so all variants of that file.
fn is_wpt_file(entry: &Entry) -> bool {
    let is_of_wpt = entry
        .text
        .split_once('/')
        .is_some_and(|(suite, _)| suite == WPT);
    is_of_wpt && !entry.quoted && entry.extension().is_some()
}

/// The lines of a plain list, with what a run has found out about the tests that they name. Tests are given by their full
/// names, with `.mjs` for Node's modules.
pub struct ListLines {
    file: Arc<EntryFile>,
    /// The list as it applies to each suite that was asked about.
    layers: BTreeMap<String, Layer>,
    /// The entries that are about a variant and mode that ran.
    tried: BTreeSet<usize>,
    /// Those of them for which that is all there is to know: they name the variant, or the default one ran.
    settled: BTreeSet<usize>,
    /// The entries that are about a test that was skipped, or that ran only in other variants and modes.
    untried: BTreeSet<usize>,
}

impl ListLines {
    /// Reads a list; `None` if the text is none.
    pub fn read(text: &str) -> Option<Self> {
        let file = Arc::new(read(Path::new(""), text, Naming::Across).ok()?);
        Some(Self {
            file,
            layers: BTreeMap::new(),
            tried: BTreeSet::new(),
            settled: BTreeSet::new(),
            untried: BTreeSet::new(),
        })
    }

    /// Notes that a test ran in a variant and mode.
    pub fn ran(&mut self, test: &str, variant: &str, strict: bool) {
        for index in self.entries_of(test) {
            let entry = &self.file.entries[index];
            let is_covered = entry.covers(variant, strict);
            if is_covered {
                self.tried.insert(index);
            }
            if is_covered && (entry.variant_name.is_some() || variant == crate::kind::DEFAULT) {
                self.settled.insert(index);
            } else {
                self.untried.insert(index);
            }
        }
    }

    /// Returns the words of the lines that name a test for both of its modes.
    pub fn words_for_both_modes(&mut self, test: &str) -> BTreeSet<String> {
        let entries = self.entries_of(test).into_iter();
        let entries = entries.map(|index| &self.file.entries[index]);
        let general = entries.filter(|entry| entry.is_general() && !entry.is_pattern());
        let words = general.map(|entry| entry.outcomes.to_string().replace(',', ""));
        words.filter(|words| !words.is_empty()).collect()
    }

    /// Notes that a test was skipped.
    pub fn skipped(&mut self, test: &str) {
        let entries = self.entries_of(test);
        self.untried.extend(entries);
    }

    /// Returns the numbers, from 1, of the lines that the run does not replace. If it `is_narrowed`, a line that names none
    /// of its tests may be about others. Otherwise such tests no longer exist.
    pub fn remaining(&self, is_narrowed: bool) -> BTreeSet<usize> {
        let stays = |(index, entry): &(usize, &Entry)| {
            let is_settled =
                self.settled.contains(index) && !entry.is_pattern() && !is_wpt_file(entry);
            !is_settled && (is_narrowed || self.untried.contains(index))
        };
        self.file
            .entries
            .iter()
            .enumerate()
            .filter(stays)
            .map(|(_, entry)| entry.line)
            .chain(self.file.features.lines())
            .collect()
    }

    /// Whether one of the [remaining](Self::remaining) lines is about tests which ran, and about others.
    pub fn has_shared_line(&self, remaining: &BTreeSet<usize>) -> bool {
        let stays = |index: &usize| remaining.contains(&self.file.entries[*index].line);
        self.tried.iter().any(stays)
    }

    fn entries_of(&mut self, test: &str) -> Vec<usize> {
        let Some((suite, name)) = test.split_once('/') else {
            return Vec::new();
        };
        let layer = self
            .layers
            .entry(suite.to_owned())
            .or_insert_with(|| Layer::new(&self.file, suite));
        let as_script = Subject {
            name,
            file: Some(".js"),
        };
        let as_module = name.strip_suffix(".mjs").map(|name| Subject {
            name,
            file: Some(".mjs"),
        });
        [as_script]
            .into_iter()
            .chain(as_module)
            .flat_map(|subject| layer.entries_of(subject))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;
    use crate::expectations::entries::{Layer, Subject};

    fn list(text: &str) -> Result<EntryFile, String> {
        read(Path::new("list.txt"), text, Naming::Across).map_err(|e| e.to_string())
    }

    fn shown(text: &str) -> Vec<String> {
        let shown = |entry: &Entry| {
            format!(
                "{} {} {} {:?}",
                entry.line, entry.text, entry.outcomes, entry.half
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
                "3 mjsunit/a FAIL None",
                "4 webkit/b* CRASH None",
                "5 s/c PASS, FAIL, SLOW None",
                "6 s/d#e PASS, FAIL None"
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
                entry.half.unwrap(),
                entry.outcomes,
            )
        };
        let entry =
            |variant: &str, half| ("s/a".to_owned(), variant.to_owned(), half, Outcomes::CRASH);
        assert_eq!(parts("s/a (stress) CRASH"), entry("stress", Half::Sloppy));
        assert_eq!(
            parts("\"s/a\" (default, strict) CRASH # x"),
            entry("default", Half::Strict)
        );
        for wrong in ["s/a (stress CRASH", "s/a () CRASH", "s/a (default, odd)"] {
            let error = list(wrong).unwrap_err();
            assert!(
                error.starts_with("list.txt:1:5: expected a variant in brackets"),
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
                "1 test/x.js FAIL Some(Strict)",
                "2 test/x.js SKIP Some(Sloppy)",
                "3 test/y.js FAIL Some(Strict)",
                "4 test/z.js FAIL Some(Sloppy)"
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
                "1 test262/test/a.js FAIL Some(Strict)",
                "2 test262/test/b.js FAIL Some(Sloppy)"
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
                "; no comment here\n\n  Array.prototype.at = skip\n[a]",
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
                "1 s/a b CRASH None",
                "2 s/#* FAIL None",
                "3 s/c\n PASS Some(Strict)"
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
                Layer::new(&file, suite)
                    .matching(Subject::named(name), None)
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

    #[test]
    fn lines_stay_unless_what_they_name_has_run() {
        let list = "s/ran FAIL\ns/ran (stress) FAIL\ns/ran strict CRASH\nz/* FAIL\nz/ FAIL\n\
                    test/n/t.js CRASH\nn/m.mjs FAIL\nn/m.js FAIL\ns/gone FAIL\ns/* FAIL\n";
        let mut lines = ListLines::read(list).unwrap();
        lines.ran("s/ran", "default", false);
        lines.ran("n/m.mjs", "default", false);
        lines.skipped("z/a");
        lines.skipped("n/t");
        assert_eq!(lines.remaining(false), [2, 3, 4, 5, 6].into());
        assert_eq!(lines.remaining(true), [2, 3, 4, 5, 6, 8, 9, 10].into());
    }
}
