//! Parses the subset of Python in which V8's test suites store their data: literals, a few
//! operators, and conditions.
//!
//! A status file is one literal whose strings contain conditions. `variants.py` and similar files
//! are modules, of which only the literal assignments are read. Both share one tokenizer and
//! one expression parser. Nesting is limited ([`expr::MAX_DEPTH`]), and every error has a position.

use std::path::{Path, PathBuf};

use flotilla_messages::text_file::invisible_cause;
use unicode_width::UnicodeWidthChar;

pub mod expr;
pub mod module;
pub mod token;

pub use expr::{ExprKind, PythonExpr, parse};
pub use module::{PythonLiteral, PythonModule};

/// The number of characters to show on either side of the error position in a long line.
const SHOWN: usize = 70;
/// The maximum length of a message.
const MAX_MESSAGE_CHARS: usize = 2000;

/// An error at a byte offset in some source text. The caller supplies the file and its content.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SourceProblem {
    /// Byte offset into the text.
    pub at: usize,
    /// The message for the user.
    pub message: String,
}

impl SourceProblem {
    /// Returns a problem at this byte offset.
    pub fn new(at: usize, message: impl Into<String>) -> Self {
        Self {
            at,
            message: message.into(),
        }
    }

    /// Returns a problem at the start of a value in a TOML file.
    pub fn in_value<T>(value: &toml::Spanned<T>, message: impl Into<String>) -> Self {
        Self::new(value.span().start, message)
    }

    /// Adds the file, line and column. An offset past the end is clamped.
    pub fn located(self, file: &Path, text: &str) -> Diagnostic {
        let at = text.floor_char_boundary(self.at);
        let start = text[..at].rfind('\n').map_or(0, |newline| newline + 1);
        let end = text[at..]
            .find('\n')
            .map_or(text.len(), |newline| at + newline);
        Diagnostic {
            file: file.into(),
            line: text[..start].matches('\n').count() + 1,
            column: text[start..at].chars().count() + 1,
            text: text[start..end].trim_end_matches('\r').into(),
            message: shortened(self.message) + invisible_cause(text, at),
        }
    }
}

/// Shortens a message, which may quote a word of any length.
fn shortened(mut message: String) -> String {
    if let Some((end, _)) = message.char_indices().nth(MAX_MESSAGE_CHARS) {
        message.replace_range(end.., "...");
    }
    message
}

/// An error in a hand-written file. Displayed as the position and message, then the source line,
/// then a caret:
///
/// ```text
/// test/mjsunit/mjsunit.status:12:9: unknown outcome 'FIAL'; did you mean 'FAIL'?
///     'a': [FIAL],
///           ^
/// ```
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}:{line}:{column}: {message}{}", file.display(), self.excerpt())]
pub struct Diagnostic {
    /// The path of the file.
    pub file: PathBuf,
    /// The line number, starting at 1.
    pub line: usize,
    /// The column in characters, starting at 1.
    pub column: usize,
    /// The source line, without its line terminator.
    pub text: String,
    /// The message for the user.
    pub message: String,
}

impl Diagnostic {
    /// Returns the source line, and a second line with a caret under the position.
    pub fn excerpt(&self) -> String {
        let Self { column, text, .. } = self;
        let before = column - 1;
        let skipped = before.saturating_sub(SHOWN);
        let shown: String = text
            .chars()
            .skip(skipped)
            .take(before - skipped + SHOWN)
            .map(|c| if c.is_control() && c != '\t' { ' ' } else { c })
            .collect();
        // Keep tabs, so that the caret is in the right column whatever the tab width.
        let mut indent = String::new();
        for c in shown.chars().take(before - skipped) {
            match c.width() {
                Some(columns) => indent.extend(std::iter::repeat_n(' ', columns)),
                None => indent.push(c),
            }
        }
        format!("\n    {shown}\n    {indent}^")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wide_character_moves_the_caret_by_two_columns() {
        let text = "\t'漢': x";
        let diagnostic = SourceProblem::new(text.len() - 1, "").located(Path::new("a"), text);
        assert_eq!(diagnostic.excerpt(), "\n    \t'漢': x\n    \t      ^");
    }

    #[test]
    fn the_caret_stands_below_the_position() {
        let text = "a\n\tbé x\n";
        let shown = SourceProblem::new(text.find('x').unwrap(), "wrong")
            .located(Path::new("f"), text)
            .to_string();
        assert_eq!(shown, "f:2:5: wrong\n    \tbé x\n    \t   ^");
    }

    #[test]
    fn long_lines_are_cut_around_the_position() {
        let text = format!("{}!{}", "a".repeat(500), "b".repeat(500));
        let shown = SourceProblem::new(500, "wrong")
            .located(Path::new("f"), &text)
            .to_string();
        let lines: Vec<&str> = shown.lines().collect();
        assert_eq!(lines[1].find('!'), lines[2].find('^'));
        assert!(lines[1].len() < 160);
    }

    #[test]
    fn an_offset_past_the_end_is_the_end() {
        let found = SourceProblem::new(99, "wrong").located(Path::new("f"), "a\nb");
        assert_eq!((found.line, found.column), (2, 2));
    }
}
