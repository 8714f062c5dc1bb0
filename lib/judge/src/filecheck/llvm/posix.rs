//! POSIX extended regular expressions with the semantics of LLVM's `Regex`: byte-oriented and
//! leftmost-longest.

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

/// Matches the expressions that LLVM and the `regex` crate interpret identically. This excludes
/// backreferences, escaped letters, stacked quantifiers, counts above 199, `[:cntrl:]`, backslashes
/// in character classes, and non-ASCII text.
static SUPPORTED_SYNTAX: LazyLock<Regex> = LazyLock::new(|| {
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

/// Matches constructs that LLVM rejects or interprets differently: an empty alternative, a count of
/// zero, and a quantified anchor. Escapes must be removed first.
static INCOMPATIBLE_SYNTAX: LazyLock<Regex> =
    LazyLock::new(|| constant_regex(r"(?:^|[(|])(?:[|)]|$)|\{0+(?:,0+)?\}|[$^]\)+[*+?{]"));
static ESCAPE: LazyLock<Regex> = LazyLock::new(|| constant_regex(r"\\."));

/// Matches the start of a negated character class. Also consumes escapes, so that `\[^` is not
/// mistaken for one.
static NEGATION: LazyLock<Regex> = LazyLock::new(|| constant_regex(r"\\.|\[\^-?"));

/// Translates an expression to the `regex` crate's syntax. Returns `None` if it is invalid or
/// unsupported.
pub(super) fn translate(posix: &str) -> Option<String> {
    if !SUPPORTED_SYNTAX.is_match(posix)
        || INCOMPATIBLE_SYNTAX.is_match(&ESCAPE.replace_all(posix, "x"))
        || regex_syntax::parse(posix).is_err()
    {
        return None;
    }
    // In LLVM, a negated class does not match a line break, so add `\n` to each one.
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

/// Returns the leftmost and longest match of a [translated](translate) expression, and stores the
/// text of its named groups in `variables`.
///
/// # Errors
/// Fails if the expression is too large, or if its captures might differ from LLVM's.
pub(super) fn find_and_capture<'t>(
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
    // The `regex` crate prefers the first matching alternative, whereas POSIX prefers the longest,
    // so find the end of the longest match separately.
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

/// Matches an alternation followed by a quantifier or another alternation in a later group. The
/// same text could then be split among the groups in several ways.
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
