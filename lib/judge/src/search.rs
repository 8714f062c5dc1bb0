//! Streaming regular expression search.
//!
//! The `regex` crate needs the whole input in memory. Its underlying automata do not: they consume
//! one byte at a time in constant memory. They report where the first match ends but not where it
//! starts, so we buffer the most recent text and let `regex` find the match in that. Patterns with
//! `\b` switch to a different strategy at the first non-ASCII character: see [`WindowSearch`].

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
const BYTES_BEFORE_MATCH: usize = 64 << 10;

/// Number of bytes that are kept after a match, because explanations show the rest of the line.
const BYTES_AFTER_MATCH: usize = 4 << 10;

/// The maximum compiled size of a pattern in bytes. A limit is needed because patterns may come
/// from another machine.
pub(super) const MAX_COMPILED_BYTES: usize = 1 << 20;

/// The first match of a pattern.
pub(super) struct First<'t> {
    pub(super) captures: Captures<'t>,
    /// The text around the match.
    pub(super) text: &'t str,
}

/// Searches for the first match of each of several patterns.
#[derive(Default)]
pub(super) struct Searches {
    searches: Vec<Search>,
    /// The most recent text, and its offset in the stream.
    recent: String,
    recent_at: u64,
}

impl Searches {
    /// Creates the searches. With `multi_line`, `^` and `$` match at line ends in each pattern.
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

    /// Processes the next chunk.
    pub(super) fn read(&mut self, piece: &str) {
        if self.searches.iter().all(|search| search.excerpt.is_some()) {
            return;
        }
        let keep_from = boundary(
            &self.recent,
            self.recent.len().saturating_sub(BYTES_BEFORE_MATCH),
        );
        self.recent.drain(..keep_from);
        self.recent_at += keep_from as u64;
        let start = self.recent_at + self.recent.len() as u64;
        self.recent.push_str(piece);
        for search in &mut self.searches {
            search.read(piece, start, &self.recent, self.recent_at);
            search.save_excerpt(&self.recent, self.recent_at, false);
        }
    }

    /// Signals the end of the input.
    pub(super) fn finish(&mut self) {
        let end = self.recent_at + self.recent.len() as u64;
        for search in &mut self.searches {
            search.finish(end);
            search.save_excerpt(&self.recent, self.recent_at, true);
        }
    }

    /// Whether the pattern matches anywhere.
    pub(super) fn matches(&self, pattern: &str) -> Result<bool, TooLong> {
        Ok(self.searchable(pattern)?.end.is_some())
    }

    /// The first match of the pattern.
    pub(super) fn first(&self, regex: &Regex) -> Result<Option<First<'_>>, TooLong> {
        let search = self.searchable(&pattern_of(regex))?;
        if search.end.is_none() {
            return Ok(None);
        }
        // The automaton only reports where the match ends. Run `regex` on the saved excerpt to find
        // its start and groups. If the match starts before the excerpt, this finds a shorter match
        // with the same end, or nothing.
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

    /// Returns the search for `pattern`, or an error if it could not be run on this input.
    fn searchable(&self, pattern: &str) -> Result<&Search, TooLong> {
        let search = self
            .searches
            .iter()
            .find(|search| search.pattern == pattern);
        let unsearchable = || TooLong(format!("{pattern:?} needs the full output"));
        search
            .filter(|search| search.status != Status::Unsearchable)
            .ok_or_else(unsearchable)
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
    /// The fallback search, used instead of the automaton if set.
    window: Option<Box<WindowSearch>>,
    /// The end offset of the automaton's best match so far. After a window search, only `is_some()`
    /// is meaningful.
    end: Option<u64>,
    /// The text around the end of the first match, and the offset of that end within it.
    excerpt: Option<(String, usize)>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Status {
    /// More input can still change the result.
    Open,
    Decided,
    /// Neither the automaton nor the fallback can search this input.
    Unsearchable,
}

impl Search {
    /// Returns `None` if the pattern is invalid or too large.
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

    /// Processes the next chunk, which is at offset `start`. `recent` is the buffered text
    /// including this chunk, and `recent_at` is its offset.
    fn read(&mut self, piece: &str, start: u64, recent: &str, recent_at: u64) {
        if self.status == Status::Open
            && let Some(window) = &mut self.window
        {
            let found = window.read(piece);
            self.record_window_match(found, start);
            return;
        }
        for (at, byte) in (start..).zip(piece.bytes()) {
            if self.status != Status::Open {
                break;
            }
            let next = self.automaton.next_state(&mut self.cache, self.state, byte);
            self.enter(next.ok(), at);
        }
        // The automaton quits when a pattern with `\b` meets a non-ASCII character. Nothing is
        // decided yet, so switch to the window search and rescan the buffered text.
        if self.status == Status::Unsearchable
            && let Some(window) =
                WindowSearch::new(&self.pattern, self.multi_line, recent, recent_at == 0)
        {
            self.status = Status::Open;
            self.end = None;
            self.window = Some(Box::new(window));
        }
    }

    /// Records the window search's first match.
    fn record_window_match(&mut self, found: Option<(String, usize)>, at: u64) {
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
                self.status = Status::Unsearchable;
            }
            self.record_window_match(found, end);
        } else if self.status == Status::Open {
            let last = self.automaton.next_eoi_state(&mut self.cache, self.state);
            self.enter(last.ok(), end);
        }
    }

    /// Moves to the next state. The automaton reports a match one step after its end, `at`.
    fn enter(&mut self, state: Option<LazyStateID>, at: u64) {
        match state {
            Some(state) if !state.is_tagged() => self.state = state,
            Some(state) if state.is_match() => {
                self.state = state;
                self.end = Some(at);
            }
            Some(state) if state.is_dead() => self.status = Status::Decided,
            _ => self.status = Status::Unsearchable,
        }
    }

    /// Saves an excerpt around the end of the first match, once the match is final and enough text
    /// follows it, or once the input has `ended`. `recent` is the buffered text, and `recent_at` is
    /// its offset.
    fn save_excerpt(&mut self, recent: &str, recent_at: u64, ended: bool) {
        if self.excerpt.is_some() {
            return;
        }
        let Some(end) = self.end else {
            return;
        };
        let Some(end) = end
            .checked_sub(recent_at)
            .and_then(|end| usize::try_from(end).ok())
        else {
            return;
        };
        if ended || self.status == Status::Decided && recent.len() >= end + BYTES_AFTER_MATCH {
            let start = boundary(recent, end.saturating_sub(BYTES_BEFORE_MATCH));
            let text = &recent[start..boundary(recent, end + BYTES_AFTER_MATCH)];
            self.excerpt = Some((text.to_owned(), end - start));
        }
    }
}

/// The fallback for word boundaries (`\b`) in non-ASCII input, which the automaton cannot handle.
///
/// Searches overlapping windows of the input, so it finds any match that is no longer than
/// [`BYTES_BEFORE_MATCH`].
struct WindowSearch {
    regex: Regex,
    /// The current window.
    text: String,
    /// The earliest offset at which a match may start. Once text has been dropped, the first
    /// character only provides context.
    from: usize,
    /// The number of bytes in the window that have already been searched.
    searched: usize,
    /// For each ASCII character, whether a match can contain it; `None` if every match is short
    /// anyway.
    alphabet: Option<[bool; 128]>,
    /// The length of the current run of bytes that a match could contain.
    stretch: usize,
    /// Whether the input could have contained a match that is too long to find.
    may_have_missed: bool,
}

impl WindowSearch {
    /// Starts with `text`, the most recent input. `whole` indicates whether that is all the input
    /// so far. Returns `None` if the pattern is invalid or too large.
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
            .is_some_and(|longest| longest < BYTES_BEFORE_MATCH - BYTES_AFTER_MATCH);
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
        search.track_stretch(text);
        Some(search)
    }

    /// Updates `stretch` and `may_have_missed` for the next chunk.
    fn track_stretch(&mut self, piece: &str) {
        let Some(alphabet) = &self.alphabet else {
            return;
        };
        for byte in piece.bytes() {
            // A match that is too long for the window requires an equally long run of characters
            // that the pattern can match. Without such a run, "not found" is conclusive.
            self.stretch = if alphabet.get(usize::from(byte)) == Some(&false) {
                0
            } else {
                self.stretch + 1
            };
            self.may_have_missed |= self.stretch >= BYTES_BEFORE_MATCH - BYTES_AFTER_MATCH;
        }
    }

    /// Processes the next chunk. Once the first match is final, returns an excerpt and the offset
    /// of the match's end within it.
    fn read(&mut self, piece: &str) -> Option<(String, usize)> {
        self.track_stretch(piece);
        self.text.push_str(piece);
        if self.text.len() < self.searched + BYTES_BEFORE_MATCH {
            return None;
        }
        let unsettled = match self.search(false) {
            Ok(found) => return Some(found),
            Err(start) => start,
        };
        // Keep the end of the window, where a match may start, and any match that is not final yet.
        // Keep one more character before that, as context for `\b` and `^`.
        let keep_from = self
            .text
            .len()
            .saturating_sub(BYTES_BEFORE_MATCH)
            .min(unsettled.saturating_sub(1));
        let keep_from = (0..=keep_from)
            .rev()
            .find(|at| self.text.is_char_boundary(*at))
            .unwrap_or(0);
        if keep_from > 0 {
            self.text.drain(..keep_from);
            self.from = boundary(&self.text, 1);
        }
        self.searched = self.text.len();
        None
    }

    /// Returns the first match if it is final, or else the offset at which one may start.
    fn search(&self, ended: bool) -> Result<(String, usize), usize> {
        let found = self
            .regex
            .find_at(&self.text, self.from)
            .ok_or(self.text.len())?;
        let end = found.end();
        // More input may still change the match, unless it is already very long.
        if !ended
            && self.text.len() < end + BYTES_AFTER_MATCH
            && self.text.len() < 4 * BYTES_BEFORE_MATCH
        {
            return Err(found.start());
        }
        let start = boundary(
            &self.text,
            end.saturating_sub(BYTES_BEFORE_MATCH).min(found.start()),
        );
        Ok((
            self.text[start..boundary(&self.text, end + BYTES_AFTER_MATCH)].to_owned(),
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

/// Returns the first character boundary at or after `at`.
fn boundary(text: &str, at: usize) -> usize {
    (at..text.len())
        .find(|at| text.is_char_boundary(*at))
        .unwrap_or(text.len())
}

/// A streaming search for a whole word: `SyntaxError`, but not `MySyntaxErrors`.
pub(super) struct WordSearch<'a> {
    word: &'a str,
    /// A prefix of the current word, long enough to distinguish it from `word`.
    current: String,
    found: bool,
}

impl<'a> WordSearch<'a> {
    pub(super) fn new(word: &'a str) -> Self {
        Self {
            word,
            current: String::new(),
            found: false,
        }
    }

    /// Processes the next chunk.
    pub(super) fn read(&mut self, piece: &str) {
        for char in piece.chars() {
            if !(char.is_alphanumeric() || matches!(char, '_' | '$')) {
                self.found |= self.current == self.word;
                self.current.clear();
            } else if self.current.len() <= self.word.len() {
                self.current.push(char);
            }
        }
    }

    /// Returns whether the word was found.
    pub(super) fn finish(self) -> bool {
        self.found || self.current == self.word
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
        let filler = "é ".repeat(BYTES_BEFORE_MATCH);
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
        let filler = "é ".repeat(BYTES_BEFORE_MATCH / 3 - 1);
        let long = "x".repeat(1000);
        assert_eq!(
            found(r"\bx+\b", &[&filler, "xx", &long, " ", &filler, &filler])
                .unwrap()
                .len(),
            1002
        );
    }
}
