//! Regular expressions written for Python's `re`, as used in V8's CHECK lines and Node's path
//! patterns.
//!
//! The `fancy-regex` crate has nearly the same syntax, including backreferences and look-around. A
//! small translation handles the constructs that it would silently interpret differently.
//! These differences remain:
//!
//! | Syntax | In `runner` |
//! |---|---|
//! | `(?a)`, octal escapes, `\N{NAME}`, repeated look-arounds or empty groups, over 63 nested groups | The test fails |
//! | Some syntax that Python rejects, such as `(?i)` mid-pattern | Accepted |
//! | `(a*)*` | May capture a different repetition |
//! | `(?-m:$)` | Doesn't match before a final newline |
//! | `\s`, `\w`, `\b`, `(?i)` | Follow Unicode's definitions |
//! | Numbers in `[[#NAME:]]` | ASCII digits, up to 127 bits |
//! | Excessive backtracking | The test fails |

use fancy_regex::{Captures, CompileError, ParseError, Regex, RegexBuilder, RegexInput};

/// The maximum number of backtracking steps to match one name: far more than a name needs.
const MAX_BACKTRACKS_IN_NAME: usize = 100_000;

/// The letters that may follow a backslash. `fancy-regex` accepts several others that Python
/// rejects.
const ESCAPED_LETTERS: &str = "AbBdDsSwWafnrtvxuU";

/// A Python regular expression, compiled with `re.MULTILINE`.
#[derive(Debug)]
pub struct PythonPattern(Regex);

/// An error compiling a [`PythonPattern`].
#[derive(Debug, thiserror::Error)]
pub enum PythonPatternError {
    /// An unknown or unsupported escape sequence.
    #[error("bad escape \\{0}")]
    Escape(char),
    /// Anything else that is malformed, too large, or not supported.
    #[error("{}", describe(.0))]
    Refused(#[from] fancy_regex::Error),
}

/// A search exceeded its backtracking limit.
#[derive(Debug, thiserror::Error)]
#[error("matching takes more steps than are allowed")]
pub(crate) struct BacktrackLimitError;

impl PythonPattern {
    /// Compiles a pattern for matching short strings, such as names.
    ///
    /// # Errors
    /// [`PythonPatternError`] if the pattern is malformed or not supported.
    pub fn new(pattern: &str) -> Result<Self, PythonPatternError> {
        Self::with_limit(pattern, MAX_BACKTRACKS_IN_NAME)
    }

    /// Compiles a pattern with the given backtracking limit. A pattern without backreferences or
    /// look-around never backtracks.
    pub(crate) fn with_limit(pattern: &str, backtracks: usize) -> Result<Self, PythonPatternError> {
        let regex = RegexBuilder::new(&translate(pattern)?)
            .multi_line(true)
            .backtrack_limit(backtracks)
            .build()?;
        Ok(Self(regex))
    }

    /// Python's `re.match`: whether the pattern matches at the start of `text`. `None` if that
    /// takes too long to decide.
    pub fn matches_at_start(&self, text: &str) -> Option<bool> {
        let found = self.search(RegexInput::new(text).anchored(true)).ok()?;
        Some(found.is_some())
    }

    /// The first match in the input.
    pub(crate) fn search<'t>(
        &self,
        input: RegexInput<'t, str>,
    ) -> Result<Option<Captures<'t, str>>, BacktrackLimitError> {
        // A search can only fail by exceeding the backtracking limit or the stack limit.
        self.0
            .captures_input(input)
            .map_err(|_| BacktrackLimitError)
    }
}

/// Rewrites the constructs that Python and `fancy-regex` interpret differently. Both treat a lone
/// `{` as a literal, and in multi-line mode both match `$` before every newline.
fn translate(pattern: &str) -> Result<String, PythonPatternError> {
    let mut translated = String::with_capacity(pattern.len());
    let mut in_set = false;
    let mut chars = pattern.chars().peekable();
    while let Some(char) = chars.next() {
        match char {
            '\\' => match chars.next() {
                // Python's `\Z` matches only at the very end, but `fancy-regex` also matches it
                // before trailing newlines.
                Some('Z') => translated.push_str(r"\z"),
                // `fancy-regex` would treat these as word boundaries.
                Some(bracket @ ('<' | '>')) => translated.push(bracket),
                Some(letter)
                    if letter.is_ascii_alphabetic() && !ESCAPED_LETTERS.contains(letter) =>
                {
                    return Err(PythonPatternError::Escape(letter));
                }
                Some(other) => translated.extend(['\\', other]),
                None => translated.push('\\'),
            },
            // Python's character classes do not nest, and have no `&&` or `~~` operators.
            '[' | '&' | '~' if in_set => translated.extend(['\\', char]),
            '[' => {
                in_set = true;
                translated.push('[');
                // A leading `]` is a literal, and does not close the class.
                translated.extend(chars.next_if_eq(&'^'));
                translated.extend(chars.next_if_eq(&']'));
            }
            ']' => {
                in_set = false;
                translated.push(']');
            }
            other => translated.push(other),
        }
    }
    Ok(translated)
}

/// Describes a pattern error without its position, which would refer to the translated pattern.
fn describe(error: &fancy_regex::Error) -> String {
    match error {
        // For the most common mistake on a command line, use the same wording as Node's upstream
        // runner.
        fancy_regex::Error::ParseError(_, ParseError::UnclosedOpenParen) => {
            "missing ), unterminated subpattern".into()
        }
        fancy_regex::Error::ParseError(_, error) => error.to_string(),
        fancy_regex::Error::CompileError(error) => match &**error {
            CompileError::InnerError(inner) => match inner.syntax_error() {
                Some(regex_syntax::Error::Parse(syntax)) => syntax.kind().to_string(),
                _ => inner.to_string(),
            },
            other => other.to_string(),
        },
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A pattern, a text, and the result of `re.search(pattern, text, re.MULTILINE)`: the bytes of
    /// the match and of each group.
    const FOUND: &[(&str, &str, &str)] = &[
        (r"a|ab", "xab", "1-2"),
        (r"(?:a|ab)(c|bcd)(d*)", "abcd", "0-4 1-4 4-4"),
        (r"(a|ab)(bc|c)?", "abc", "0-3 0-1 1-3"),
        (r"a*?b", "aab", "0-3"),
        (r"(?:(a)|b)*", "ab", "0-2 0-1"),
        (r"(?:(a)|(b))*", "ab", "0-2 0-1 1-2"),
        (r"(a?)*?b", "aab", "0-3 1-2"),
        (r"(?:a?){2,3}?b", "aab", "0-3"),
        (r"(a|ab){2}+c", "aabc", ""),
        (r"(?:a|ab){2}c", "aabc", "0-4"),
        (r"a++ab", "aaab", ""),
        (r"(?>a|ab)c", "abc", ""),
        (r"(?>a*)b", "aaab", "0-4"),
        (r"(.)\1", "abccd", "2-4 2-3"),
        (r"(?i)(.)\1", "aBb", "1-3 1-2"),
        (r"(a)?(?(1)b|c)", "ac", "1-2 -"),
        (r"(a)?(?(1)b|c)", "ab", "0-2 0-1"),
        (r"(?(1)x|y)(a)?", "ya", "0-2 1-2"),
        (r"((?(1)a|b))+", "ba", "0-2 1-2"),
        (r"(?=(a+))a*b\1", "baaabac", "3-6 3-4"),
        (r"(?!foo)...", "foobar", "1-4"),
        (r"(?<=a)b", "bab", "2-3"),
        (r"(?<!a)b", "abb", "2-3"),
        (r"(?<=^)b", "a\nb", "2-3"),
        (r"\bfoo\b", "foobar foo", "7-10"),
        (r"\Boo", "foo", "1-3"),
        (r"^b$", "a\nb\nc", "2-3"),
        (r"\Ab", "a\nb", ""),
        (r"(?-m:^b)", "a\nb", ""),
        (r"a\Z", "a\na", "2-3"),
        (r".+", "\nab\ncd", "1-3"),
        (r"(?s).+", "\nab", "0-3"),
        (r"(?s:.)b(.)?", "\nb\n", "0-2 -"),
        (r"[^a]b", "\nb", "0-2"),
        (r"[]a]+", "a]b", "0-2"),
        (r"[^]a]", "]ab", "2-3"),
        (r"[a-]+", "x-a-", "1-4"),
        (r"[\w.-]+", " a.b-1 ", "1-6"),
        (r"[\d-]+", "a1-2", "1-4"),
        (r"\d+", "x٣٤", "1-5"),
        (r"(?i)É", "xé", "1-3"),
        (r"(?i)[a-c]+", "xABcd", "1-4"),
        (r"(?i)k", "\u{212a}", "0-3"),
        (r"a{2}", "aaa", "0-2"),
        (r"a{,2}", "aaa", "0-2"),
        (r"a{1,}?", "aaa", "0-1"),
        (r"a{x", "a{x", "0-3"),
        (r"a{}", "a{}", "0-3"),
        (r"(?P<n>a|b)(?P=n)", "abb", "1-3 1-2"),
        (r"(?P<n>a)(b)(?P=n)\2", "abab", "0-4 0-1 1-2"),
        (r"(?x) a  b # c", "ab", "0-2"),
        (r"(?#x)a", "a", "0-1"),
        (r"a(?#x)*", "aa", "0-2"),
        (r"(?:^)*a", "a", "0-1"),
        (r"()*a", "a", "0-1 0-0"),
        (r"(a)*?\1b", "aab", "0-3 0-1"),
        (r"(?:(a)|b|(c))+?$", "acb", "0-3 0-1 1-2"),
        (r"x*", "b", "0-0"),
        (r"(^|x)b", "ab xb", "3-5 3-4"),
        (r"a.c", "a\nc abc", "4-7"),
        (r"(?:(?=(a))a)+b", "aab", "0-3 1-2"),
        (r"(?:(a)(?!b))*", "aab", "0-1 0-1"),
        (r"(?:(?>(a))c|a)(?(1)x|y)", "ay", "0-2 -"),
        (r"(?:(?=(a))ac|a)(?(1)x|y)", "ay", "0-2 -"),
        (r"(?:(?:(a)|b)*c|a)(?(1)x|y)", "aby", ""),
        (r"(.*?)\1c", "aabc abc", "3-4 3-3"),
        (r"(a*)b\1c", "aabac", "1-5 1-2"),
        (r"[\U0001f600-\U0001f64f]", "a😀", "1-5"),
        (r"\<a\>", "<a>", "0-3"),
        (r"[[a]+", "x[a]", "1-3"),
        (r"[a&&b]+", "xa&b", "1-4"),
        (r"[~~a]+", "x~a", "1-3"),
        (r"\x41\u0042", "AB", "0-2"),
        (r"a\Z", "a\n", ""),
    ];

    fn search(pattern: &str, text: &str, start: usize) -> String {
        let regex =
            PythonPattern::new(pattern).unwrap_or_else(|error| panic!("{pattern}: {error}"));
        let Some(found) = regex.search(RegexInput::new(text).from_pos(start)).unwrap() else {
            return String::new();
        };
        let groups = found.iter().map(|group| match group {
            Some(group) => format!("{}-{}", group.start(), group.end()),
            None => "-".into(),
        });
        groups.collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn patterns_find_what_they_find_in_python() {
        let differing: Vec<_> = FOUND
            .iter()
            .map(|&(pattern, text, expected)| (pattern, expected, search(pattern, text, 0)))
            .filter(|(_, expected, found)| expected != found)
            .collect();
        assert_eq!(differing, []);
    }

    #[test]
    fn what_lies_before_the_start_is_seen() {
        assert_eq!(search("^b", "ab", 1), "");
        assert_eq!(search("^b", "a\nb", 2), "2-3");
        assert_eq!(search(r"\bb", "ab b", 1), "3-4");
        assert_eq!(search("(?<=a)b", "ab", 1), "1-2");
        assert_eq!(search("x*", "ab", 2), "2-2");
    }

    #[test]
    fn a_name_is_matched_from_its_start() {
        let pattern = PythonPattern::new("b").unwrap();
        assert_eq!(pattern.matches_at_start("ba"), Some(true));
        assert_eq!(pattern.matches_at_start("ab"), Some(false));
    }

    #[test]
    fn malformed_patterns_are_refused() {
        let malformed = [
            r"a**",
            r"a*+*",
            r"*a",
            r"(",
            r")",
            r"(?:a",
            r"(?P<n>",
            r"(?P=n)",
            r"\1",
            r"[",
            r"[a",
            r"[]",
            r"[b-a]",
            r"[\d-z]",
            r"[a-\d]",
            r"\q",
            r"\h",
            r"\K",
            r"\8",
            r"[\8]",
            r"\x4",
            r"\u12",
            r"\U00110000",
            r"(?i",
            r"(?L)a",
            r"(?<a)",
            r"(?<=a*)b",
            r"(?#a",
            r"(?q)",
            r"(?",
            "a\\",
        ];
        let accepted: Vec<_> = malformed
            .into_iter()
            .filter(|pattern| PythonPattern::new(pattern).is_ok())
            .collect();
        assert_eq!(accepted, [""; 0]);
        let unclosed = PythonPattern::new("^test-(os$").unwrap_err();
        assert_eq!(unclosed.to_string(), "missing ), unterminated subpattern");
    }

    /// The module's documentation lists these constructs as unsupported.
    #[test]
    fn rare_syntax_is_refused_and_not_misread() {
        for pattern in [r"\N{BULLET}", r"\141", r"(?a)\d", r"(?=a)*a"] {
            assert!(PythonPattern::new(pattern).is_err(), "{pattern}");
        }
    }
}
