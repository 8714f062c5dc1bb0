//! POSIX extended regular expressions, as LLVM's `Regex` matches them: on bytes, and with the longest match.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::LazyLock;

use regex::bytes::RegexBuilder;
use regex::{Captures, Regex};
use regex_automata::hybrid::dfa::DFA;
use regex_automata::nfa::thompson;
use regex_automata::util::syntax;
use regex_automata::{Anchored, Input, MatchKind};

use crate::filecheck::pattern::CheckError;
use crate::text::constant_regex;

/// The expressions that mean the same to LLVM and to the crate `regex`. This leaves out back references, escaped letters,
/// repeated repetitions, counts above 199, `[:cntrl:]`, backslashes in sets, and all that is not ASCII.
static COMMON: LazyLock<Regex> = LazyLock::new(|| {
    constant_regex(
        r"(?x) ^ (?: [(|^$] | (?:
            [\ -~&&[^\\\[({|^$*+?]]
            | \\ [[:punct:]\ &&[^<>]]
            | \[ \^? -? (?:
                \[: (?:al(?:num|pha)|blank|x?digit|graph|lower|print|punct|space|upper) :\]
                | [\ -~&&[^\[\]\\^&~-]] (?: - [[:alnum:]] )?
              )+ -? \]
          ) (?: [*+?] | \{ 1?[0-9]{1,2} (?: , (?:1?[0-9]{1,2})? )? \} )? )+ $",
    )
});

/// What LLVM rejects or treats otherwise, in an expression without escapes: an empty alternative, a count of zero, and a
/// repeated anchor.
static DIFFERENT: LazyLock<Regex> =
    LazyLock::new(|| constant_regex(r"(?:^|[(|])(?:[|)]|$)|\{0+(?:,0+)?\}|[$^]\)+[*+?{]"));
static ESCAPE: LazyLock<Regex> = LazyLock::new(|| constant_regex(r"\\."));

/// The start of a negated set, or else an escaped character, which must not be taken for such a start.
static NEGATION: LazyLock<Regex> = LazyLock::new(|| constant_regex(r"\\.|\[\^-?"));

/// Translates an expression to the syntax of the crate `regex`. Returns `None` if it is invalid or not supported.
pub(super) fn translate(posix: &str) -> Option<String> {
    if !COMMON.is_match(posix)
        || DIFFERENT.is_match(&ESCAPE.replace_all(posix, "x"))
        || regex_syntax::parse(posix).is_err()
    {
        return None;
    }
    // A negated set does not match a line break.
    let translated = NEGATION.replace_all(posix, |found: &Captures<'_>| match &found[0] {
        start @ ("[^" | "[^-") => format!(r"{start}\n"),
        escaped => escaped.to_owned(),
    });
    Some(translated.into_owned())
}

/// Appends an expression that matches exactly these bytes.
pub(super) fn push_literal(out: &mut String, bytes: &[u8]) {
    for byte in bytes {
        out.push_str(&format!(r"\x{byte:02X}"));
    }
}

/// Returns the leftmost and longest match of a [translated](translate) expression, and stores the text of its named groups
/// in `variables`.
///
/// # Errors
/// The expression is too large, or what its groups capture may differ from LLVM.
pub(super) fn find<'t>(
    source: &str,
    text: &'t [u8],
    variables: &mut HashMap<String, &'t [u8]>,
) -> Result<Option<Range<usize>>, CheckError> {
    let regex = RegexBuilder::new(source)
        .unicode(false)
        .multi_line(true)
        .build()
        .map_err(|_| CheckError::Unsupported)?;
    let Some(captures) = regex.captures(text) else {
        return Ok(None);
    };
    // The crate prefers the first alternative that matches, and POSIX the longest one.
    let first = captures.get_match();
    let end = longest_end(source, text, first.start()).ok_or(CheckError::Unsupported)?;
    for name in regex.capture_names().flatten() {
        if end != first.end() || AMBIGUOUS.is_match(source) {
            return Err(CheckError::Unsupported);
        }
        variables.insert(
            name.into(),
            captures.name(name).map_or(&[], |group| group.as_bytes()),
        );
    }
    Ok(Some(first.start()..end))
}

/// An alternative, followed by a repetition or another alternative in a later group. The same text may then be divided
/// among the groups in several ways.
static AMBIGUOUS: LazyLock<Regex> = LazyLock::new(|| constant_regex(r"\|.*\).*(?:[|*+{]|[^(]\?)"));

fn longest_end(source: &str, text: &[u8], start: usize) -> Option<usize> {
    let syntax = syntax::Config::new()
        .unicode(false)
        .utf8(false)
        .multi_line(true);
    let dfa = DFA::builder()
        .configure(DFA::config().match_kind(MatchKind::All))
        .syntax(syntax)
        .thompson(thompson::Config::new().utf8(false))
        .build(source)
        .ok()?;
    let input = Input::new(text).range(start..).anchored(Anchored::Yes);
    let end = dfa.try_search_fwd(&mut dfa.create_cache(), &input).ok()??;
    Some(end.offset())
}
