//! Test names, and how they are printed and parsed. A name is double-quoted if it would otherwise
//! be ambiguous.

use std::borrow::Cow;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::untrusted::is_harmful;

/// The mode of a test262 test that runs as written. Lists treat a test without modes as sloppy too.
pub const SLOPPY: &str = "sloppy";
/// The strict mode of a test262 test.
pub const STRICT: &str = "strict";

/// A test's name, as used in reports and on the command line.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TestName {
    /// The suite, such as `mjsunit`.
    pub suite: String,
    /// The test within the suite: path without extension, `/` between components.
    pub name: String,
    /// The variant, such as `default` or `stress`.
    pub variant: String,
    /// Distinguishes subtests of one variant (test262: `strict`); `None` if there is only one.
    pub detail: Option<String>,
    /// Whether this is the only variant of the tree's tests, in which case the printed name omits
    /// it.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub is_only_variant: bool,
}

impl TestName {
    /// `suite/name`, as it is typed on the command line.
    pub fn path(&self) -> String {
        [&self.suite, "/", &self.name].concat()
    }

    /// The test's identity in every run, whatever else is selected: `mjsunit/a (default, strict)`.
    /// Unlike the printed name, it always has the variant, and is never quoted.
    pub fn id(&self) -> String {
        let Self {
            suite,
            name,
            variant,
            detail,
            ..
        } = self;
        match detail {
            // A test that is skipped as a whole has no variant.
            None if variant.is_empty() => self.path(),
            Some(detail) if variant.is_empty() => format!("{suite}/{name} ({detail})"),
            Some(detail) => format!("{suite}/{name} ({variant}, {detail})"),
            None => format!("{suite}/{name} ({variant})"),
        }
    }

    /// The variant and detail as V8's output formats print them, such as `stress` or `default
    /// strict`.
    pub fn variant_and_detail(&self) -> String {
        match self.detail.as_deref() {
            None | Some(SLOPPY) => self.variant.clone(),
            Some(detail) => format!("{} {detail}", self.variant),
        }
    }

    /// The part of the printed name that distinguishes the runs of one test, such as `stress` or
    /// `default, strict`.
    pub fn variation(&self) -> String {
        self.variation_parts().collect::<Vec<_>>().join(", ")
    }

    /// Whether `wanted`, the parenthesized part of a test name on the command line, selects this
    /// test.
    ///
    /// `wanted` can be the printed [variation](Self::variation), or `MODE`, `VARIANT` or
    /// `VARIANT, MODE` as in a list of known failures, where `*` matches any variant. A single word
    /// is read as a variant if it is one of the run's `variants`, and as a mode otherwise.
    pub fn has_variation(&self, wanted: &str, variants: &[impl AsRef<str>]) -> bool {
        let (variant, mode) = match wanted.split_once(',') {
            Some((variant, mode)) => (variant.trim(), mode.trim()),
            None if wanted == "*" || variants.iter().any(|variant| variant.as_ref() == wanted) => {
                (wanted, SLOPPY)
            }
            None => ("*", wanted),
        };
        wanted == self.variation()
            || (variant == "*" || variant == self.variant)
                && mode == self.detail.as_deref().unwrap_or(SLOPPY)
    }

    /// The [variation](Self::variation), or an empty string if the printed name omits it.
    pub fn printed_variation(&self) -> String {
        if self.omits_variant() {
            String::new()
        } else {
            self.variation()
        }
    }

    /// Whether the printed name omits the parenthesized variant, although the test has one.
    fn omits_variant(&self) -> bool {
        self.is_only_variant && self.detail.is_none()
    }

    fn variation_parts(&self) -> impl Iterator<Item = &str> {
        let is_implied = self.is_only_variant && self.detail.is_some();
        let variant = (!is_implied && !self.variant.is_empty()).then_some(self.variant.as_str());
        variant.into_iter().chain(self.detail.as_deref())
    }
}

/// The canonical printed form of a test's name: `suite/name (variant, detail)`. A test without a
/// variant has only the first part, which is [quoted](quote_if_ambiguous) if necessary.
impl fmt::Display for TestName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Write the parts separately to avoid allocating: a listing has many thousands of names.
        if is_plain(&self.suite) && is_plain(&self.name) {
            f.write_str(&self.suite)?;
            f.write_str("/")?;
            f.write_str(&self.name)?;
        } else {
            f.write_str(&quote_if_ambiguous(&self.path()))?;
        }
        if self.omits_variant() {
            return Ok(());
        }
        let mut parts = self.variation_parts();
        let Some(first) = parts.next() else {
            return Ok(());
        };
        write!(f, " ({first}")?;
        for part in parts {
            write!(f, ", {part}")?;
        }
        f.write_str(")")
    }
}

/// Returns the name as it must be typed to select exactly this test. It is quoted if it contains
/// control or invisible characters or a `*`, or could be mistaken for an option, a path, or another
/// test's variant: `a (default)`. It is also quoted if a list would [cut](without_comment) it.
pub fn quote_if_ambiguous(name: &str) -> Cow<'_, str> {
    if is_plain(name) {
        return Cow::Borrowed(name);
    }
    let is_special = |c: char| c == '*' || is_harmful(c);
    let is_path = name.split('/').any(|part| matches!(part, "" | "." | ".."));
    let has_variant = name.ends_with(')') && name.contains(" (");
    let is_cut = without_comment(name) != name;
    if name.starts_with(['"', '-']) || is_path || has_variant || is_cut || name.contains(is_special)
    {
        Cow::Owned(quote(name))
    } else {
        Cow::Borrowed(name)
    }
}

/// Returns a line of a list without its comment and the whitespace around the rest. A comment starts with a `#` at the
/// start of the line or after whitespace, but not in a quoted name.
pub fn without_comment(line: &str) -> &str {
    let line = line.trim_start();
    let rest = match unquote(line) {
        Some(Ok((_, rest))) => rest,
        _ => line,
    };
    let mut hashes = rest.match_indices('#').map(|(at, _)| at);
    let comment = hashes.find(|at| *at == 0 || rest[..*at].ends_with(char::is_whitespace));
    line[..line.len() - rest.len() + comment.unwrap_or(rest.len())].trim_end()
}

/// The fast path for almost all names. Whether a name contains only letters, digits, `_`, `-`, `.`
/// and `/`, does not look like an option, and has no component that is empty or starts with a dot.
fn is_plain(name: &str) -> bool {
    // Branch-free, so that the compiler can vectorise it.
    let fits =
        |byte: u8| byte.is_ascii_alphanumeric() | matches!(byte, b'-'..=b'/') | (byte == b'_');
    let bytes = name.as_bytes();
    let [first, rest @ ..] = bytes else {
        return false;
    };
    let all_fit = std::iter::zip(bytes, rest).fold(fits(*first), |all, (&before, &byte)| {
        all & fits(byte) & !((before == b'/') & matches!(byte, b'.' | b'/'))
    });
    all_fit && !matches!(first, b'-'..=b'/') && !name.ends_with('/')
}

/// Returns the name in quotes, on one line. Within quotes only `\` is special: `\"`, `\\`, `\n`,
/// `\r`, `\t` and `\u{1f}` stand for one character each.
pub fn quote(name: &str) -> String {
    let mut quoted = String::with_capacity(name.len() + 2);
    quoted.push('"');
    for c in name.chars() {
        match c {
            '"' | '\\' => quoted.extend(['\\', c]),
            '\n' | '\r' | '\t' => quoted.extend(c.escape_default()),
            c if is_harmful(c) => quoted.extend(c.escape_unicode()),
            c => quoted.push(c),
        }
    }
    quoted.push('"');
    quoted
}

/// A parsed name and the remaining input, or an error's byte offset and message.
pub type UnquoteResult<'a> = Result<(String, &'a str), (usize, &'static str)>;

/// Parses a quoted name at the start of `text`. Returns the name and the remaining input, or `None`
/// if `text` does not start with a quotation mark.
///
/// # Errors
/// An unclosed quotation mark, or an unknown escape.
pub fn unquote(text: &str) -> Option<UnquoteResult<'_>> {
    let mut rest = text.strip_prefix('"')?;
    let mut name = String::new();
    loop {
        let Some(special) = rest.find(['"', '\\']) else {
            return Some(Err((0, "the quotation mark is not closed")));
        };
        name.push_str(&rest[..special]);
        let after = &rest[special + 1..];
        if rest[special..].starts_with('"') {
            return Some(Ok((name, after)));
        }
        let Some((c, next)) = parse_escape(after) else {
            let at = text.len() - rest.len() + special;
            return Some(Err((at, r#"expected \", \\, \n, \r, \t or \u{...}"#)));
        };
        name.push(c);
        rest = next;
    }
}

/// Parses the escape sequence after a backslash. Returns the character and the remaining input.
fn parse_escape(text: &str) -> Option<(char, &str)> {
    let c = text.chars().next()?;
    let rest = &text[c.len_utf8()..];
    Some(match c {
        '"' | '\\' => (c, rest),
        'n' => ('\n', rest),
        'r' => ('\r', rest),
        't' => ('\t', rest),
        'u' => {
            let (digits, rest) = rest.strip_prefix('{')?.split_once('}')?;
            (char::from_u32(u32::from_str_radix(digits, 16).ok()?)?, rest)
        }
        _ => return None,
    })
}

/// The parts of a test's printed name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PrintedName<'a> {
    /// The name as written, perhaps in quotes.
    pub written: &'a str,
    /// The name: `mjsunit/a`.
    pub name: Cow<'a, str>,
    /// The text in parentheses, such as `stress`.
    pub variation: &'a str,
}

impl<'a> PrintedName<'a> {
    /// Splits a name such as `mjsunit/a (stress)`. Returns `None` if there is no parenthesized
    /// part. The name may be a pattern.
    pub fn parse(text: &'a str) -> Option<Self> {
        let (written, variation) = text.strip_suffix(')')?.rsplit_once(" (")?;
        let name = match unquote(written) {
            Some(Ok((name, ""))) => name.into(),
            Some(_) => return None,
            None => written.into(),
        };
        Some(Self {
            written,
            name,
            variation,
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_name_has_one_printed_form() {
        let name = |variant: &str, detail: Option<&str>| TestName {
            suite: "s".into(),
            name: "a/b".into(),
            variant: variant.into(),
            detail: detail.map(String::from),
            is_only_variant: false,
        };
        assert_eq!(name("default", None).to_string(), "s/a/b (default)");
        assert_eq!(
            name("default", Some("strict")).to_string(),
            "s/a/b (default, strict)"
        );
        assert_eq!(name("", None).to_string(), "s/a/b");
        let odd = TestName {
            name: "a*\n".into(),
            ..name("default", None)
        };
        assert_eq!(odd.to_string(), "\"s/a*\\n\" (default)");
    }

    #[test]
    fn names_are_quoted_only_where_needed() {
        for (name, written) in [
            ("mjsunit/array-sort", "mjsunit/array-sort"),
            ("s/a?[b]'\"", "s/a?[b]'\""),
            ("s/a b", "s/a b"),
            ("s/a*", "\"s/a*\""),
            ("s/a (default)", "\"s/a (default)\""),
            ("s/a(b)", "s/a(b)"),
            ("s/a\nb\u{1b}\"\\", r#""s/a\nb\u{1b}\"\\""#),
            ("-s/a", "\"-s/a\""),
            ("s/d/", "\"s/d/\""),
            ("s/../t/a", "\"s/../t/a\""),
            ("s//a", "\"s//a\""),
            ("s/...", "s/..."),
        ] {
            assert_eq!(quote_if_ambiguous(name), written);
        }
    }

    #[test]
    fn invalid_names_are_refused_with_their_position() {
        assert_eq!(unquote("a\"b\""), None);
        assert_eq!(
            unquote("\"a").unwrap(),
            Err((0, "the quotation mark is not closed"))
        );
        for wrong in [r#""ab\x""#, r#""ab\"#, r#""ab\u{}""#, r#""ab\u{d800}""#] {
            assert_eq!(unquote(wrong).unwrap().unwrap_err().0, 3, "{wrong}");
        }
    }

    proptest! {
        #[test]
        fn any_name_comes_back_from_one_line(name in any::<String>(), after in "[ a-z\"]{0,5}") {
            let quoted = quote(&name);
            prop_assert_eq!(quoted.lines().count(), 1);
            let text = format!("{quoted}{after}");
            prop_assert_eq!(unquote(&text), Some(Ok((name, after.as_str()))));
        }
    }
}
