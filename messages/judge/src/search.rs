//! Regular expressions that are matched against a text while the text goes by.
//!
//! The crate `regex` needs the whole text in memory. The automata below it do not: they take one byte after the other,
//! and need the same memory for a text of any length. They tell where the first match ends, but not where it begins.
//! So the last part of the text is kept, and `regex` finds the match in that. Patterns with `\b` are searched in another
//! way from the first character on that is not ASCII: see [`window`](super::window).

use regex::{Captures, Regex};
use regex_automata::Input;
use regex_automata::hybrid::LazyStateID;
use regex_automata::hybrid::dfa::{Cache, DFA};
use regex_automata::nfa::thompson;
use regex_automata::util::syntax;

use super::too_long::TooLong;
use super::window::{AFTER, BEFORE, MAX_COMPILED_BYTES, WindowSearch, boundary};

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
        let search = self.decided(regex.as_str())?;
        if search.end.is_none() {
            return Ok(None);
        }
        let found = search.excerpt.as_ref().and_then(|(text, end)| {
            let ends_there =
                |found: &Captures<'_>| found.get(0).is_some_and(|whole| whole.end() == *end);
            Some(First {
                captures: regex.captures_iter(text).find(ends_there)?,
                text,
            })
        });
        let too_long = || TooLong(format!("the match of {:?} is too long", regex.as_str()));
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
            .build(&pattern)
            .ok()?;
        let mut cache = automaton.create_cache();
        let state = automaton
            .start_state_forward(&mut cache, &Input::new(""))
            .ok()?;
        let status = Status::Open;
        let window = None;
        let end = None;
        let excerpt = None;
        Some(Self {
            pattern,
            multi_line,
            automaton,
            cache,
            state,
            status,
            window,
            end,
            excerpt,
        })
    }

    /// Takes the next piece of the text, which begins at `start`. `recent` is the last part of the text with this piece,
    /// after the first `before` bytes.
    fn read(&mut self, piece: &str, start: u64, recent: &str, before: u64) {
        if let Some(window) = self.window.as_mut().filter(|_| self.status == Status::Open) {
            let found = window.read(piece);
            return self.found(found, start);
        }
        for (at, byte) in (start..).zip(piece.bytes()) {
            if self.status != Status::Open {
                break;
            }
            let next = self.automaton.next_state(&mut self.cache, self.state, byte);
            self.enter(next.ok(), at);
        }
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
        if let Some(window) = self.window.as_mut().filter(|_| self.status == Status::Open) {
            let found = window.finish();
            if window.may_have_missed() {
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
        let (Some(end), None) = (self.end, &self.excerpt) else {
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
