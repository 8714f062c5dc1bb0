//! Where a test failed: its file, and the line that its output names.

use std::path::Path;

use flotilla_messages::{Arg, TestCase, TestReport};

/// A place in the source of a test.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SourcePlace {
    /// The file, relative to the root.
    pub file: String,
    /// The line, from 1, if the output names one.
    pub line: Option<usize>,
}

impl SourcePlace {
    /// Returns the place at which a test failed; `None` if the test has no file.
    pub fn of(report: &TestReport, root: &Path) -> Option<Self> {
        let Some(case) = &report.case else {
            // Its file cannot be read or is invalid.
            return Self::named_in(report.why.as_deref()?, &report.name.name);
        };
        let file = file(case)?.to_owned();
        let output = report.output.as_ref();
        let streams = output
            .into_iter()
            .flat_map(|output| [&output.stderr, &output.stdout]);
        let line = streams
            .into_iter()
            .find_map(|stream| line_in(&stream.text(), &root.join(&file), &file));
        Some(Self { file, line })
    }

    /// Returns the place of this test that a message names: `test/d/a.js:3: ...`, `cannot read test/d/a.js: ...`.
    fn named_in(message: &str, name: &str) -> Option<Self> {
        message.match_indices(name).find_map(|(at, _)| {
            let start = message[..at]
                .rfind(char::is_whitespace)
                .map_or(0, |blank| blank + 1);
            let after = &message[at + name.len()..];
            let extension = after.find(|char: char| char == ':' || char.is_whitespace())?;
            after.starts_with('.').then(|| Self {
                file: message[start..at + name.len() + extension].into(),
                line: number(&after[extension..]),
            })
        })
    }
}

/// Returns the test's own file. Other files in its command, such as a harness, have other names.
fn file(case: &TestCase) -> Option<&str> {
    if let Some(file) = case.recipe.as_ref().and_then(|recipe| recipe.test_file()) {
        return Some(file);
    }
    let paths = case.args.iter().rev().filter_map(|arg| match arg {
        Arg::Path(path) | Arg::Embedded { path, .. } => Some(path.as_str()),
        _ => None,
    });
    let stem = |path: &str| Path::new(path).with_extension("");
    paths
        .into_iter()
        .find(|path| stem(path).ends_with(stem(&case.name.name)))
}

/// Returns the number after the first `FILE:` in a text.
fn line_in(text: &str, absolute: &Path, relative: &str) -> Option<usize> {
    let absolute = absolute.display().to_string();
    let numbers = [absolute.as_str(), relative].into_iter().flat_map(|name| {
        text.match_indices(name)
            .filter_map(|(at, name)| number(&text[at + name.len()..]))
    });
    numbers.into_iter().next()
}

/// Returns the number of a line, such as 3 from `:3: error`.
fn number(text: &str) -> Option<usize> {
    let digits = text.strip_prefix(':')?;
    let end = digits
        .find(|char: char| !char.is_ascii_digit())
        .unwrap_or(digits.len());
    digits[..end].parse().ok().filter(|number| *number > 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_line_is_that_of_the_tests_own_file() {
        let text = "at f (/r/test/assert.js:7)\nat /r/test/a.js: x\n/r/test/a.js:12:3";
        assert_eq!(
            line_in(text, Path::new("/r/test/a.js"), "test/a.js"),
            Some(12)
        );
        assert_eq!(
            line_in("test/a.js:4", Path::new("/r/test/a.js"), "test/a.js"),
            Some(4)
        );
        assert_eq!(line_in("a.js:0", Path::new("/r/a.js"), "a.js"), None);
    }

    /// The annotation for broken frontmatter had no file.
    #[test]
    fn a_test_without_a_case_has_the_place_that_the_reason_names() {
        let place = |message| SourcePlace::named_in(message, "d/a");
        let at = |line| {
            Some(SourcePlace {
                file: "test/d/a.js".into(),
                line,
            })
        };
        assert_eq!(
            place("cannot run the test: test/d/a.js:3: the frontmatter: x"),
            at(Some(3))
        );
        assert_eq!(
            place("cannot run the test: cannot read test/d/a.js: gone"),
            at(None)
        );
        for other in [
            "there is no such test",
            "d/a fails",
            "d/a",
            "test/d/ab.js: x",
        ] {
            assert_eq!(place(other), None, "{other}");
        }
    }

    #[test]
    fn the_test_is_known_among_other_files() {
        let path = |path: &str| Arg::Path(path.into());
        let args = vec![
            path("test/s/harness.js"),
            path("test/s/d/a.js"),
            Arg::Text("x".into()),
        ];
        let mut case = TestCase {
            args,
            ..TestCase::for_tests("d/a")
        };
        assert_eq!(file(&case), Some("test/s/d/a.js"));
        case.args.remove(1);
        assert_eq!(file(&case), None);
    }
}
