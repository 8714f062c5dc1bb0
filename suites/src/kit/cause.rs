//! Where something about a test comes from. Worked out only when a user asks, so files are read again for their lines.

use std::fmt;
use std::path::Path;

use flotilla_messages::System;
use flotilla_os::ReadRoot;
use serde::Serialize;

/// The rule, option or file that something comes from. Formats as `the test, test/s/a.js:3`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Cause {
    /// What it is, in words.
    pub what: String,
    /// The cause's file, relative to the root if it is below it.
    pub file: Option<String>,
    /// The cause's line in that file, from 1.
    pub line: Option<usize>,
}

impl Cause {
    /// A cause that is in no file.
    pub(crate) fn new(what: impl Into<String>) -> Self {
        Self {
            what: what.into(),
            file: None,
            line: None,
        }
    }

    /// Places the cause on this line of a file.
    pub(crate) fn at(self, file: &Path, line: usize) -> Self {
        Self {
            file: Some(System::HOST.with_slashes(&file.to_string_lossy()).into()),
            line: Some(line),
            ..self
        }
    }

    /// Places the cause on the first line of a file that has `marker` and `word` and is no comment of Python or TOML. Unchanged
    /// if there is none: the word is then built in, or computed.
    pub(crate) fn found_in(self, root: &ReadRoot, file: &Path, marker: &str, word: &str) -> Self {
        let text = root.read(file).unwrap_or_default();
        match line_of(&String::from_utf8_lossy(&text), marker, word) {
            Some(line) => self.at(file.strip_prefix(root).unwrap_or(file), line),
            None => self,
        }
    }
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.file, self.line) {
            (Some(file), Some(line)) => write!(f, "{}, {file}:{line}", self.what),
            _ => f.write_str(&self.what),
        }
    }
}

fn line_of(text: &str, marker: &str, word: &str) -> Option<usize> {
    let continues = |char: char| char.is_alphanumeric() || "-_=.".contains(char);
    let has_word = |line: &str| {
        let is_whole = |at| {
            !line[..at].ends_with(continues) && !line[at + word.len()..].starts_with(continues)
        };
        line.match_indices(word).any(|(at, _)| is_whole(at))
    };
    // A marker may itself be in a comment, as a directive is.
    let counts = |line: &str| {
        if marker.is_empty() {
            !line.trim_start().starts_with('#')
        } else {
            line.contains(marker)
        }
    };
    text.lines()
        .position(|line| counts(line) && has_word(line))
        .map(|index| index + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_words_on_lines_that_count_are_found() {
        let text =
            "# --opt\nx = ['--opt-more', '--no--opt', '--opt=1']\ny = ['--opt']\n# Flags: --opt";
        assert_eq!(line_of(text, "", "--opt"), Some(3));
        assert_eq!(line_of(text, "Flags:", "--opt"), Some(4));
        assert_eq!(line_of(text, "", "--op"), None);
    }
}
