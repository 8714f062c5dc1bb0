//! The `suite.toml` rules for tests with expected output: replacements that normalize the output,
//! and source comments that specify it, such as `// expect: 3`.

use flotilla_messages::text_file::NO_BREAK_SPACE;
use flotilla_messages::{InlineExpectedOutput, OutputReplacement, with_bytes_shown};
use regex::{Captures, Regex};
use toml::Spanned;

use super::patterns::expression;
use super::raw_config::{RawCommentRule, RawReplacement};
use crate::syntax::python::SourceProblem;

/// The pseudo-group (`$line`) that expands to the comment's line number.
const LINE: &str = "line";

/// A rule for source comments that specify a test's expected output.
#[derive(Clone, Debug)]
pub struct CommentRule {
    regex: Regex,
    stdout: Option<Expansion>,
    stderr: Option<Expansion>,
    exit_code: Option<u8>,
}

/// The expectations specified by one test's comments.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct CommentExpectations {
    /// The expected text of each stream that some rule covers, even if this test has no matching
    /// comment.
    pub output: InlineExpectedOutput,
    /// The expected exit code, if a comment specifies one.
    pub exit_code: Option<u8>,
}

/// An invalid expectation comment. The field is the line number.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum CommentError {
    /// Two comments contradict each other.
    #[error("line {0}: this comment expects a different exit code than an earlier one")]
    ExitCode(usize),
    /// A comment is not valid UTF-8.
    #[error("line {0}: the expected output is not UTF-8")]
    NotUtf8(usize),
}

/// A string that refers to a pattern's capture groups, in the syntax of [`Captures::expand`].
#[derive(Clone, Debug)]
struct Expansion(Vec<Piece>);

#[derive(Clone, Debug)]
enum Piece {
    Text(String),
    Group(usize),
    LineNumber,
}

impl Expansion {
    /// Parses an expansion and rejects unknown groups. The regex crate would treat them as empty,
    /// which hides mistakes such as `$1st`.
    fn read(text: &Spanned<String>, regex: &Regex) -> Result<Self, SourceProblem> {
        let mut pieces = Vec::new();
        let mut rest = text.get_ref().as_str();
        while let Some((before, after)) = rest.split_once('$') {
            pieces.push(Piece::Text(before.into()));
            if let Some(after) = after.strip_prefix('$') {
                pieces.push(Piece::Text("$".into()));
                rest = after;
                continue;
            }
            let name;
            (name, rest) = split_name(after);
            let piece = match group(regex, name) {
                Some(index) => Piece::Group(index),
                None if name == LINE => Piece::LineNumber,
                None => return Err(no_group(text, name)),
            };
            pieces.push(piece);
        }
        pieces.push(Piece::Text(rest.into()));
        Ok(Self(pieces))
    }

    /// Appends the expansion for one comment to `expected` as a line, and records the comment's
    /// line number in `origins`.
    fn add_line(
        &self,
        found: &Captures<'_>,
        line_number: usize,
        expected: &mut String,
        origins: &mut Vec<usize>,
    ) {
        let start = expected.len();
        for piece in &self.0 {
            match piece {
                Piece::Text(text) => expected.push_str(text),
                Piece::Group(index) => {
                    expected.extend(found.get(*index).map(|group| group.as_str()));
                }
                Piece::LineNumber => expected.push_str(&line_number.to_string()),
            }
        }
        expected.push('\n');
        origins.extend(expected[start..].lines().map(|_| line_number));
    }
}

/// Splits what follows a `$` into the name of a group and the rest.
fn split_name(text: &str) -> (&str, &str) {
    if let Some(braced) = text.strip_prefix('{').and_then(|rest| rest.split_once('}')) {
        return braced;
    }
    let end = text.find(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    text.split_at(end.unwrap_or(text.len()))
}

/// Returns the index of the group with this number or name.
fn group(regex: &Regex, name: &str) -> Option<usize> {
    match name.parse() {
        Ok(index) => (index < regex.captures_len()).then_some(index),
        Err(_) => regex.capture_names().position(|group| group == Some(name)),
    }
}

fn no_group(text: &Spanned<String>, name: &str) -> SourceProblem {
    let message = format!(
        "the pattern has no group '{name}'; write ${{1}} before a letter, and $$ for a dollar sign"
    );
    SourceProblem::in_value(text, message)
}

fn compile(pattern: &Spanned<String>) -> Result<Regex, SourceProblem> {
    Regex::new(&expression(pattern)?)
        .map_err(|error| SourceProblem::in_value(pattern, error.to_string()))
}

/// Validates the `replace` tables.
///
/// # Errors
/// A pattern is invalid, or a replacement refers to a group that does not exist.
pub fn replacements(tables: &[RawReplacement]) -> Result<Vec<OutputReplacement>, SourceProblem> {
    let mut replacements = Vec::new();
    for RawReplacement { pattern, with } in tables {
        let Expansion(pieces) = Expansion::read(with, &compile(pattern)?)?;
        if pieces
            .iter()
            .any(|piece| matches!(piece, Piece::LineNumber))
        {
            return Err(no_group(with, LINE));
        }
        replacements.push(OutputReplacement {
            pattern: pattern.get_ref().clone(),
            with: with.get_ref().clone(),
        });
    }
    Ok(replacements)
}

impl CommentRule {
    /// Validates a `[[judge.comment]]` table.
    ///
    /// # Errors
    /// The pattern is invalid, a referenced group does not exist, or the table expects nothing.
    pub fn read(table: &RawCommentRule) -> Result<Self, SourceProblem> {
        if table.stdout.is_none() && table.stderr.is_none() && table.exit_code.is_none() {
            let message =
                "this comment rule expects nothing: set `stdout`, `stderr` or `exit-code`";
            return Err(SourceProblem::in_value(&table.pattern, message));
        }
        let regex = compile(&table.pattern)?;
        let expansion = |text| Expansion::read(text, &regex);
        Ok(Self {
            stdout: table.stdout.as_ref().map(expansion).transpose()?,
            stderr: table.stderr.as_ref().map(expansion).transpose()?,
            exit_code: table.exit_code,
            regex,
        })
    }
}

impl CommentExpectations {
    /// Reads the comments of a test's source.
    ///
    /// # Errors
    /// [`CommentError`]
    pub fn read(source: &[u8], rules: &[CommentRule]) -> Result<Self, CommentError> {
        let mut stdout = String::new();
        let mut stderr = String::new();
        let mut output = InlineExpectedOutput::default();
        let mut exit_code = None;
        for (number, bytes) in (1..).zip(source.split(|byte| *byte == b'\n')) {
            let line = with_bytes_shown(bytes.trim_suffix(b"\r"));
            // A comment that was pasted with a no-break space must not be overlooked.
            let respaced = line
                .contains(NO_BREAK_SPACE)
                .then(|| line.replace(NO_BREAK_SPACE, " "));
            let mut forms = [&*line].into_iter().chain(respaced.as_deref());
            let Some((rule, found)) = forms.find_map(|line| {
                rules
                    .iter()
                    .find_map(|rule| Some((rule, rule.regex.captures(line)?)))
            }) else {
                continue;
            };
            if str::from_utf8(bytes).is_err() {
                return Err(CommentError::NotUtf8(number));
            }
            if let Some(text) = &rule.stdout {
                text.add_line(&found, number, &mut stdout, &mut output.origins.stdout);
            }
            if let Some(text) = &rule.stderr {
                text.add_line(&found, number, &mut stderr, &mut output.origins.stderr);
            }
            if let Some(code) = rule.exit_code
                && *exit_code.get_or_insert(code) != code
            {
                return Err(CommentError::ExitCode(number));
            }
        }
        output.stdout = rules
            .iter()
            .any(|rule| rule.stdout.is_some())
            .then_some(stdout);
        output.stderr = rules
            .iter()
            .any(|rule| rule.stderr.is_some())
            .then_some(stderr);
        Ok(Self { output, exit_code })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn rules(tables: &[&str]) -> Vec<CommentRule> {
        let read = |text: &&str| CommentRule::read(&toml::from_str(text).unwrap()).unwrap();
        tables.iter().map(read).collect()
    }

    const OUTPUT: &str = "pattern = '// expect: (.*)'\nstdout = '$1'";
    const ERROR: &str =
        "pattern = '// error: (?<what>.*)'\nstderr = '$line: ${what}s $$'\nexit-code = 65";
    const HALT: &str = "pattern = '// halt'\nexit-code = 70";

    #[test]
    fn comments_give_the_lines_of_both_streams_and_the_exit_code() {
        let source = b"a // expect: $1 // error: no\r\n\nb // error: bug\n// expect: 2";
        let found = CommentExpectations::read(source, &rules(&[OUTPUT, ERROR])).unwrap();
        assert_eq!(found.output.stdout.unwrap(), "$1 // error: no\n2\n");
        assert_eq!(found.output.stderr.unwrap(), "3: bugs $\n");
        assert_eq!(found.exit_code, Some(65));
    }

    #[test]
    fn a_test_without_comments_must_print_nothing_on_the_streams_of_the_rules() {
        let found = CommentExpectations::read(b"a", &rules(&[OUTPUT])).unwrap();
        assert_eq!(found.output.stdout.unwrap(), "");
        assert_eq!(found.output.stderr, None);
    }

    #[test]
    fn comments_that_cannot_be_followed_are_refused_with_their_line() {
        let read = |source| CommentExpectations::read(source, &rules(&[ERROR, HALT]));
        assert_eq!(
            read(b"// halt\n// error: a"),
            Err(CommentError::ExitCode(2))
        );
        assert_eq!(read(b"\xff\n// error: \xff"), Err(CommentError::NotUtf8(2)));
    }

    proptest! {
        #[test]
        fn a_text_that_is_accepted_expands_as_in_the_library(text in "[$1a{} _]{0,8}") {
            let regex = Regex::new("(?<a>x)(y)?").unwrap();
            if let Ok(expansion) = Expansion::read(&Spanned::new(0..0, text.clone()), &regex) {
                let found = regex.captures("x").unwrap();
                let [mut ours, mut theirs] = [String::new(), String::new()];
                expansion.add_line(&found, 1, &mut ours, &mut Vec::new());
                found.expand(&text, &mut theirs);
                prop_assert_eq!(ours, theirs + "\n");
            }
        }
    }
}
