//! Patterns and regular expressions for the names of suites, tests and variants.

use std::fmt;

use flotilla_messages::name::quote;
use flotilla_messages::subtests::name_without_variant;
use regex::Regex;

use crate::syntax::glob::Glob;

/// A name or a glob, with the same syntax as TESTS: `?` and `[` are special only if there is also a
/// `*`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NamePattern {
    /// Exactly this name.
    Exact(String),
    /// All names that match.
    Glob {
        /// The pattern as written.
        text: String,
        /// The compiled pattern.
        glob: Glob,
        /// The part before the first slash, which is matched against the suite.
        suite: Option<Glob>,
    },
}

impl NamePattern {
    /// Parses a name or a pattern.
    pub fn new(text: &str) -> Self {
        if !text.contains('*') {
            return Self::Exact(text.to_owned());
        }
        let suite = text.split_once('/').map(|(suite, _)| Glob::new(suite));
        Self::Glob {
            text: text.to_owned(),
            glob: Glob::new(text),
            suite,
        }
    }

    /// Returns the text as written, without quotes.
    pub fn text(&self) -> &str {
        match self {
            Self::Exact(text) | Self::Glob { text, .. } => text,
        }
    }

    /// Returns whether the whole name matches.
    pub fn matches(&self, name: &str) -> bool {
        match self {
            Self::Exact(text) => text == name,
            Self::Glob { glob, .. } => glob.matches(name),
        }
    }

    /// Returns whether a test's name matches, with or without its suite.
    pub fn matches_test(&self, suite: &str, name: &str) -> bool {
        if let (Self::Glob { .. }, Some(file)) = (self, name_without_variant(suite, name))
            && self.matches_test(suite, file)
        {
            return true;
        }
        let with_suite = || suite.chars().chain(['/']).chain(name.chars());
        self.matches(name)
            || match self {
                Self::Exact(text) => {
                    text.strip_prefix(suite)
                        .and_then(|rest| rest.strip_prefix('/'))
                        == Some(name)
                }
                Self::Glob {
                    glob,
                    suite: suite_glob,
                    ..
                } => {
                    suite_glob
                        .as_ref()
                        .is_some_and(|suite_glob| suite_glob.matches(suite))
                        && glob.matches_chars(with_suite())
                }
            }
    }
}

impl fmt::Display for NamePattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            // Unquoted, a star would turn the name into a pattern.
            Self::Exact(text) if text.contains('*') => f.write_str(&quote(text)),
            Self::Exact(text) => f.write_str(&argument(text)),
            Self::Glob { text, .. } => f.write_str(text),
        }
    }
}

/// Formats a string as an argument, quoting it if it would otherwise be parsed differently.
pub(super) fn argument(text: &str) -> String {
    let is_bare = !text.starts_with(['"', '/'])
        && !text.is_empty()
        && text.trim() == text
        && closing(text).is_none()
        && text.matches('(').count() == text.matches(')').count();
    if is_bare {
        text.to_owned()
    } else {
        quote(text)
    }
}

/// Returns the byte offset of the first unmatched closing parenthesis.
pub(super) fn closing(text: &str) -> Option<usize> {
    let mut open = 0_usize;
    for (at, c) in text.char_indices() {
        match c {
            '(' => open += 1,
            ')' if open == 0 => return Some(at),
            ')' => open -= 1,
            _ => {}
        }
    }
    None
}

/// A regular expression that may match anywhere in a name.
#[derive(Clone, Debug)]
pub struct NameRegex(Regex);

impl NameRegex {
    /// Compiles a regular expression.
    ///
    /// # Errors
    /// Returns the byte offset and a description of the error.
    pub fn new(text: &str) -> Result<Self, (usize, String)> {
        Regex::new(text).map(Self).map_err(|error| {
            // Only `regex_syntax` reports the position of an error.
            match regex_syntax::ast::parse::Parser::new().parse(text) {
                Err(error) => (error.span().start.offset, error.kind().to_string()),
                Ok(_) => {
                    let text = error.to_string();
                    let last = text.lines().last().unwrap_or_default();
                    (0, last.trim_start_matches("error: ").to_owned())
                }
            }
        })
    }

    /// Returns whether any part of the name matches.
    pub fn matches(&self, name: &str) -> bool {
        self.0.is_match(name)
    }
}

impl PartialEq for NameRegex {
    fn eq(&self, other: &Self) -> bool {
        self.0.as_str() == other.0.as_str()
    }
}

impl Eq for NameRegex {}

impl fmt::Display for NameRegex {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "/{}/", self.0.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tests_name_matches_with_or_without_its_suite() {
        let matches =
            |pattern: &str, name: &str| NamePattern::new(pattern).matches_test("mjsunit", name);
        assert!(matches("array-sort", "array-sort") && matches("mjsunit/array-sort", "array-sort"));
        assert!(matches("array-*", "array-sort") && matches("mjs*/array-*", "array-sort"));
        assert!(matches("es6/*", "es6/x") && !matches("es6/*", "x"));
        assert!(!matches("array-sort", "d/array-sort") && matches("*array-sort", "d/array-sort"));
        assert!(
            !matches("m*", "array-sort"),
            "the suite alone is not the name"
        );
        assert!(!matches("webkit/a*", "array-sort") && !matches("mjsunit", "array-sort"));
    }

    #[test]
    fn an_error_in_a_regular_expression_has_its_place() {
        assert_eq!(
            NameRegex::new("ab(c").unwrap_err(),
            (2, "unclosed group".into())
        );
        assert_eq!(NameRegex::new("a[z-a]").unwrap_err().0, 2);
        assert!(
            NameRegex::new("a{100000000}")
                .unwrap_err()
                .1
                .contains("size"),
            "too large"
        );
        assert!(NameRegex::new(r"es\/6$").unwrap().matches("xes/6"));
    }
}
