//! The search for a pattern in a text that goes by, for patterns that the automata of [`search`](super::search) cannot
//! read: they know word boundaries (`\b`) only between ASCII characters.

use regex::{Regex, RegexBuilder};
use regex_syntax::hir::{Class, Hir, HirKind};

/// Number of bytes that are kept before the end of a match.
pub(super) const BEFORE: usize = 64 << 10;
/// Number of bytes that are kept after it: explanations show the rest of the line.
pub(super) const AFTER: usize = 4 << 10;
/// The maximum compiled size of a pattern in bytes: it may come from another machine.
pub(super) const MAX_COMPILED_BYTES: usize = 1 << 20;

/// Searches the text part by part. The parts overlap, so that a match is found wherever it begins, unless it is longer
/// than [`BEFORE`].
pub(super) struct WindowSearch {
    regex: Regex,
    /// The last part of the text.
    text: String,
    /// Where in it a match may begin: not at its start, where the character before is missing.
    from: usize,
    /// The number of bytes of it that were searched already.
    searched: usize,
    /// For each ASCII character, whether a match can contain it; `None` if every match is short anyway.
    alphabet: Option<[bool; 128]>,
    /// The number of bytes since the last one that no match can contain, and whether that ever reached [`BEFORE`].
    stretch: usize,
    may_have_missed: bool,
}

impl WindowSearch {
    /// Begins with `text`, the last part of what has gone by. `whole` tells whether nothing came before it. `None` if the
    /// pattern cannot be used.
    pub(super) fn new(pattern: &str, multi_line: bool, text: &str, whole: bool) -> Option<Self> {
        let mut regex = RegexBuilder::new(pattern);
        let regex = regex
            .multi_line(multi_line)
            .size_limit(MAX_COMPILED_BYTES)
            .build()
            .ok()?;
        let from = if whole { 0 } else { boundary(text, 1) };
        let parsed = regex_syntax::parse(pattern).ok()?;
        let is_short = parsed
            .properties()
            .maximum_len()
            .is_some_and(|most| most < BEFORE - AFTER);
        let alphabet =
            (!is_short).then(|| std::array::from_fn(|byte| can_contain(&parsed, byte as u8)));
        let mut search = Self {
            regex,
            text: text.to_owned(),
            from,
            searched: 0,
            alphabet,
            stretch: 0,
            may_have_missed: false,
        };
        search.measure(text);
        Some(search)
    }

    /// Whether the text had room for a match that is too long to be found.
    pub(super) fn may_have_missed(&self) -> bool {
        self.may_have_missed
    }

    fn measure(&mut self, piece: &str) {
        let Some(alphabet) = &self.alphabet else {
            return;
        };
        for byte in piece.bytes() {
            self.stretch = if alphabet.get(usize::from(byte)) == Some(&false) {
                0
            } else {
                self.stretch + 1
            };
            self.may_have_missed |= self.stretch >= BEFORE - AFTER;
        }
    }

    /// Takes the next piece of the text. Returns the first match as soon as it is known: the text around it, and where in
    /// that it ends.
    pub(super) fn read(&mut self, piece: &str) -> Option<(String, usize)> {
        self.measure(piece);
        self.text.push_str(piece);
        if self.text.len() < self.searched + BEFORE {
            return None;
        }
        let unsettled = match self.search(false) {
            Ok(found) => return Some(found),
            Err(start) => start,
        };
        let old = self
            .text
            .len()
            .saturating_sub(BEFORE)
            .min(unsettled.saturating_sub(1));
        let old = (0..=old)
            .rev()
            .find(|at| self.text.is_char_boundary(*at))
            .unwrap_or(0);
        if old > 0 {
            self.text.drain(..old);
            self.from = boundary(&self.text, 1);
        }
        self.searched = self.text.len();
        None
    }

    /// Ends the text, and returns the first match if there is one.
    pub(super) fn finish(&mut self) -> Option<(String, usize)> {
        self.search(true).ok()
    }

    /// Returns the first match, or where one may begin that is not settled.
    fn search(&self, ended: bool) -> Result<(String, usize), usize> {
        let found = self
            .regex
            .find_at(&self.text, self.from)
            .ok_or(self.text.len())?;
        let end = found.end();
        // What follows may still change the match, unless it is very long already.
        if !ended && self.text.len() < end + AFTER && self.text.len() < 4 * BEFORE {
            return Err(found.start());
        }
        let start = boundary(&self.text, end.saturating_sub(BEFORE).min(found.start()));
        Ok((
            self.text[start..boundary(&self.text, end + AFTER)].to_owned(),
            end - start,
        ))
    }
}

/// Whether a match of a pattern can contain this ASCII character.
fn can_contain(pattern: &Hir, byte: u8) -> bool {
    match pattern.kind() {
        HirKind::Literal(literal) => literal.0.contains(&byte),
        HirKind::Class(Class::Unicode(class)) => class
            .iter()
            .any(|range| (range.start()..=range.end()).contains(&byte.into())),
        HirKind::Class(Class::Bytes(class)) => class
            .iter()
            .any(|range| (range.start()..=range.end()).contains(&byte)),
        other => other.subs().iter().any(|part| can_contain(part, byte)),
    }
}

/// The first end of a character from `at` on.
pub(super) fn boundary(text: &str, at: usize) -> usize {
    (at..text.len())
        .find(|at| text.is_char_boundary(*at))
        .unwrap_or(text.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the match that is found in a text of pieces.
    fn found(pattern: &str, pieces: &[&str]) -> Option<String> {
        let mut search = WindowSearch::new(pattern, true, "", true).unwrap();
        let found = pieces
            .iter()
            .find_map(|piece| search.read(piece))
            .or_else(|| search.finish())?;
        let (text, end) = &found;
        let regex = Regex::new(pattern).unwrap();
        regex
            .find_iter(text)
            .find(|found| found.end() == *end)
            .map(|found| found.as_str().to_owned())
    }

    #[test]
    fn a_word_is_found_anywhere_in_a_long_text() {
        let filler = "é ".repeat(BEFORE);
        for (before, word, after) in [
            ("", "wörter", ""),
            (&filler, "wörter", &filler),
            (&filler, "wörter", ""),
        ] {
            let text = format!("{before}{word} {after}");
            let mut pieces = Vec::new();
            let mut rest = text.as_str();
            while !rest.is_empty() {
                let (piece, more) = rest.split_at(boundary(rest, 10_007.min(rest.len())));
                pieces.push(piece);
                rest = more;
            }
            assert_eq!(found(r"\bwört\w+\b", &pieces).as_deref(), Some(word));
            assert_eq!(found(r"\börter\b", &pieces), None, "within a word");
        }
    }

    #[test]
    fn a_match_between_two_parts_is_found_whole() {
        let filler = "é ".repeat(BEFORE / 3 - 1);
        let long = "x".repeat(1000);
        assert_eq!(
            found(r"\bx+\b", &[&filler, "xx", &long, " ", &filler, &filler])
                .unwrap()
                .len(),
            1002
        );
    }
}
