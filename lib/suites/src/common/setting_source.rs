//! The origin of a test's property. Computed only on request, so files are reread to find line
//! numbers.

use std::fmt;
use std::path::Path;

use flotilla_messages::OperatingSystem;
use flotilla_os::ReadRoot;
use serde::Serialize;

/// The rule, option or file that a property comes from. Formats as `the test, test/s/a.js:3`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct SettingSource {
    /// A human-readable description.
    pub what: String,
    /// The cause's file, relative to the root if it is below it.
    pub file: Option<String>,
    /// The 1-based line in that file.
    pub line: Option<usize>,
}

impl SettingSource {
    /// Creates a cause with no source location.
    pub(crate) fn new(what: impl Into<String>) -> Self {
        Self {
            what: what.into(),
            file: None,
            line: None,
        }
    }

    /// Sets the cause's location to this line of a file.
    pub(crate) fn at(self, file: &Path, line: usize) -> Self {
        Self {
            file: Some(
                OperatingSystem::HOST
                    .with_slashes(&file.to_string_lossy())
                    .into(),
            ),
            line: Some(line),
            ..self
        }
    }

    /// Sets the cause's location to the first line of a file that contains `marker` and `word`. If
    /// `marker` is empty, `#` comment lines are ignored. If there is no such line, the word is
    /// built in or computed, and the cause is unchanged.
    pub(crate) fn found_in(self, root: &ReadRoot, file: &Path, marker: &str, word: &str) -> Self {
        let text = root.read(file).unwrap_or_default();
        match line_of(&String::from_utf8_lossy(&text), marker, word) {
            Some(line) => self.at(file.trim_prefix(root), line),
            None => self,
        }
    }
}

impl fmt::Display for SettingSource {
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
    // Ignore comment lines only if there is no marker, because a marker such as `Flags:` is itself
    // in a comment.
    let is_candidate = |line: &str| {
        if marker.is_empty() {
            !line.trim_start().starts_with('#')
        } else {
            line.contains(marker)
        }
    };
    text.lines()
        .position(|line| is_candidate(line) && has_word(line))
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
