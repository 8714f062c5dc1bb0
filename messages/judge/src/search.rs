//! Regular expressions that are matched against a text while the text goes by.
//!
//! The crate `regex` needs the whole text in memory. The automata below it do not: they take one byte after the other,
//! and need the same memory for a text of any length. They tell where the first match ends, but not where it begins.
//! So the last part of the text is kept, and `regex` finds the match in that. Patterns with `\b` are searched in another
//! way from the first character on that is not ASCII: see [`WindowSearch`].

use regex::{Captures, Regex};
use regex_automata::Input;
use regex_automata::hybrid::LazyStateID;
use regex_automata::hybrid::dfa::{Cache, DFA};
use regex_automata::nfa::thompson;
use regex_automata::util::syntax;
use regex_syntax::hir::{Class, Hir, HirKind};

use crate::printed::TooLong;
use crate::text::{output_regex, pattern_of, with_any_line_end};

/// Number of bytes that are kept before the end of a match.
const BEFORE: usize = 64 << 10;

/// Number of bytes that are kept after it: explanations show the rest of the line.
const AFTER: usize = 4 << 10;

/// The maximum compiled size of a pattern in bytes: it may come from another machine.
pub(super) const MAX_COMPILED_BYTES: usize = 1 << 20;

/// The first match of a pattern.
pub(super) struct First<'t> {
    pub(super) captures: Captures<'t>,
    /// The text around it.
    pub(super) text: &'t str,
}

/// Searches for the first match of each of several patterns.
#[derive(Default)]
pub(super) struct Searches {
    searches: Vec<Search>,
    /// The last part of the text, and the number of bytes before it.
    recent: String,
    before: u64,
}

impl Searches {
    /// With `multi_line`, `^` and `$` match at line ends in each pattern.
    pub(super) fn new(patterns: Vec<String>, multi_line: bool) -> Self {
        let searches = patterns
            .into_iter()
            .filter_map(|pattern| Search::new(pattern, multi_line));
        Self {
            searches: searches.collect(),
            ..Self::default()
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.searches.is_empty()
    }

    /// Takes the next piece of the text.
    pub(super) fn read(&mut self, piece: &str) {
        if self.searches.iter().all(|search| search.excerpt.is_some()) {
            return;
        }
        let old = boundary(&self.recent, self.recent.len().saturating_sub(BEFORE));
        self.recent.drain(..old);
        self.before += old as u64;
        let start = self.before + self.recent.len() as u64;
        self.recent.push_str(piece);
        for search in &mut self.searches {
            search.read(piece, start, &self.recent, self.before);
            search.keep(&self.recent, self.before, false);
        }
    }

    /// Ends the text.
    pub(super) fn finish(&mut self) {
        let end = self.before + self.recent.len() as u64;
        for search in &mut self.searches {
            search.finish(end);
            search.keep(&self.recent, self.before, true);
        }
    }

    /// Whether the pattern matches anywhere.
    pub(super) fn matches(&self, pattern: &str) -> Result<bool, TooLong> {
        Ok(self.decided(pattern)?.end.is_some())
    }

    /// The first match of the pattern.
    pub(super) fn first(&self, regex: &Regex) -> Result<Option<First<'_>>, TooLong> {
        let search = self.decided(&pattern_of(regex))?;
        if search.end.is_none() {
            return Ok(None);
        }
        // The automaton knows only where the match ends. `regex` finds its start and its groups in the text that was kept
        // around that place. It finds no match with that end if the start lies before the kept text.
        let found = search.excerpt.as_ref().and_then(|(text, end)| {
            let ends_there = |found: &Captures<'_>| found.get_match().end() == *end;
            Some(First {
                captures: regex.captures_iter(text).find(ends_there)?,
                text,
            })
        });
        let too_long = || TooLong(format!("the match of {:?} is too long", pattern_of(regex)));
        found.map(Some).ok_or_else(too_long)
    }

    fn decided(&self, pattern: &str) -> Result<&Search, TooLong> {
        let search = self
            .searches
            .iter()
            .find(|search| search.pattern == pattern);
        let unreadable = || TooLong(format!("{pattern:?} needs all of it at once"));
        search
            .filter(|search| search.status != Status::Unreadable)
            .ok_or_else(unreadable)
    }
}

/// The search for the first match of one pattern.
struct Search {
    pattern: String,
    multi_line: bool,
    automaton: DFA,
    cache: Cache,
    state: LazyStateID,
    status: Status,
    /// Searches in place of the automaton.
    window: Option<Box<WindowSearch>>,
    /// Where the first match ends in the text, as far as is known.
    end: Option<u64>,
    /// The text around the end of the first match, and where in it that is.
    excerpt: Option<(String, usize)>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Status {
    /// What comes next can change the result.
    Open,
    Decided,
    /// The automaton cannot read this text, and nothing else does.
    Unreadable,
}

impl Search {
    /// `None` if the pattern cannot be used.
    fn new(pattern: String, multi_line: bool) -> Option<Self> {
        let automaton = DFA::builder()
            .configure(
                DFA::config()
                    .unicode_word_boundary(true)
                    .skip_cache_capacity_check(true),
            )
            .syntax(syntax::Config::new().multi_line(multi_line))
            .thompson(thompson::Config::new().nfa_size_limit(Some(MAX_COMPILED_BYTES)))
            .build(&with_any_line_end(&pattern))
            .inspect_err(|error| {
                log::debug!("cannot search a long output for {pattern:?}: {error}");
            })
            .ok()?;
        let mut cache = automaton.create_cache();
        let state = automaton
            .start_state_forward(&mut cache, &Input::new(""))
            .ok()?;

        Some(Self {
            pattern,
            multi_line,
            automaton,
            cache,
            state,
            status: Status::Open,
            window: None,
            end: None,
            excerpt: None,
        })
    }

    /// Takes the next piece of the text, which begins at `start`. `recent` is the last part of the text with this piece,
    /// after the first `before` bytes.
    fn read(&mut self, piece: &str, start: u64, recent: &str, before: u64) {
        if self.status == Status::Open
            && let Some(window) = &mut self.window
        {
            let found = window.read(piece);
            self.found(found, start);
            return;
        }
        for (at, byte) in (start..).zip(piece.bytes()) {
            if self.status != Status::Open {
                break;
            }
            let next = self.automaton.next_state(&mut self.cache, self.state, byte);
            self.enter(next.ok(), at);
        }
        // The automaton gives up where a `\b` meets a character that is not ASCII. It has decided nothing so far, so the
        // window takes over, and searches the recent text again.
        if self.status == Status::Unreadable
            && let Some(window) =
                WindowSearch::new(&self.pattern, self.multi_line, recent, before == 0)
        {
            self.status = Status::Open;
            self.end = None;
            self.window = Some(Box::new(window));
        }
    }

    /// Notes the first match of the window.
    fn found(&mut self, found: Option<(String, usize)>, at: u64) {
        if found.is_some() {
            self.status = Status::Decided;
            self.end = Some(at);
            self.excerpt = found;
        }
    }

    fn finish(&mut self, end: u64) {
        if self.status == Status::Open
            && let Some(window) = &mut self.window
        {
            let found = window.search(true).ok();
            if window.may_have_missed {
                self.status = Status::Unreadable;
            }
            self.found(found, end);
        } else if self.status == Status::Open {
            let last = self.automaton.next_eoi_state(&mut self.cache, self.state);
            self.enter(last.ok(), end);
        }
    }

    /// Enters the next state. An automaton tells of a match one step after its end `at`.
    fn enter(&mut self, state: Option<LazyStateID>, at: u64) {
        match state {
            Some(state) if !state.is_tagged() => self.state = state,
            Some(state) if state.is_match() => {
                self.state = state;
                self.end = Some(at);
            }
            Some(state) if state.is_dead() => self.status = Status::Decided,
            _ => self.status = Status::Unreadable,
        }
    }

    /// Keeps what is around the end of the first match, once that is known and enough of the text follows it, or once
    /// the text has `ended`. `recent` is the last part of the text, after the first `before` bytes.
    fn keep(&mut self, recent: &str, before: u64, ended: bool) {
        if self.excerpt.is_some() {
            return;
        }
        let Some(end) = self.end else {
            return;
        };
        let Some(end) = end
            .checked_sub(before)
            .and_then(|end| usize::try_from(end).ok())
        else {
            return;
        };
        if ended || self.status == Status::Decided && recent.len() >= end + AFTER {
            let start = boundary(recent, end.saturating_sub(BEFORE));
            let text = &recent[start..boundary(recent, end + AFTER)];
            self.excerpt = Some((text.to_owned(), end - start));
        }
    }
}

/// Searches in place of an automaton, which knows word boundaries (`\b`) only between ASCII characters.
///
/// The text is searched part by part. The parts overlap, so that a match is found wherever it begins, unless it is longer
/// than [`BEFORE`].
struct WindowSearch {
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
    /// Whether the text had room for a match that is too long to be found.
    may_have_missed: bool,
}

impl WindowSearch {
    /// Begins with `text`, the last part of what has gone by. `whole` tells whether nothing came before it. `None` if the
    /// pattern cannot be used.
    fn new(pattern: &str, multi_line: bool, text: &str, whole: bool) -> Option<Self> {
        let mut regex = output_regex(pattern);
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
            .is_some_and(|longest| longest < BEFORE - AFTER);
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

    fn measure(&mut self, piece: &str) {
        let Some(alphabet) = &self.alphabet else {
            return;
        };
        for byte in piece.bytes() {
            // A match that is too long for the window needs a stretch of that length of characters that it can contain.
            // If there is none, "not found" is certain.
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
    fn read(&mut self, piece: &str) -> Option<(String, usize)> {
        self.measure(piece);
        self.text.push_str(piece);
        if self.text.len() < self.searched + BEFORE {
            return None;
        }
        let unsettled = match self.search(false) {
            Ok(found) => return Some(found),
            Err(start) => start,
        };
        // The window keeps its last part, since a match may begin there, and also a match that is not settled. One more
        // character stays before that, so that `\b` and `^` see what precedes the match.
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
fn boundary(text: &str, at: usize) -> usize {
    (at..text.len())
        .find(|at| text.is_char_boundary(*at))
        .unwrap_or(text.len())
}

/// Searches a text that comes in pieces for a whole word: `SyntaxError`, not `MySyntaxErrors`.
pub(super) struct WordSearch<'a> {
    word: &'a str,
    /// The beginning of the last word, long enough to tell it from `word`.
    last: String,
    found: bool,
}

impl<'a> WordSearch<'a> {
    pub(super) fn new(word: &'a str) -> Self {
        Self {
            word,
            last: String::new(),
            found: false,
        }
    }

    /// Takes the next piece of the text.
    pub(super) fn read(&mut self, piece: &str) {
        for char in piece.chars() {
            if !(char.is_alphanumeric() || matches!(char, '_' | '$')) {
                self.found |= self.last == self.word;
                self.last.clear();
            } else if self.last.len() <= self.word.len() {
                self.last.push(char);
            }
        }
    }

    /// Whether the text has the word.
    pub(super) fn finish(self) -> bool {
        self.found || self.last == self.word
    }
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
            .or_else(|| search.search(true).ok())?;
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
