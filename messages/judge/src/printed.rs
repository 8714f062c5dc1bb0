//! What judges need to know about a stream.

use std::borrow::Cow;
use std::cell::OnceCell;

use regex::Regex;

use super::search::{First, Searches};
use super::text::strip;
use super::too_long::TooLong;
use super::word::WordSearch;
use flotilla_messages::outcome::Captured;

/// A stream that has ended. Each answer is true of all of it, even if only a part was kept.
pub(super) struct Printed<'t> {
    captured: &'t Captured,
    text: OnceCell<Cow<'t, str>>,
    watched: Option<Watched>,
}

/// What was learned from a stream while it was read.
pub(super) struct Watched {
    /// The result of judging its lines.
    pub(super) lines: Result<Option<String>, TooLong>,
    pub(super) searches: Searches,
    /// Whether it has the word that the judge looks for.
    pub(super) has_word: bool,
    /// Whether it has only whitespace.
    pub(super) blank: bool,
}

impl<'t> Printed<'t> {
    pub(super) fn new(captured: &'t Captured, watched: Option<Watched>) -> Self {
        Self {
            captured,
            text: OnceCell::new(),
            watched,
        }
    }

    /// The bytes of a stream that was kept in full.
    pub(super) fn bytes(&self) -> Result<&'t [u8], TooLong> {
        match self.captured.cut() {
            0 => Ok(&self.captured.bytes),
            _ => Err(TooLong("only a part of it was kept".into())),
        }
    }

    /// Its text: UTF-8 with replacement characters, as V8 decodes it.
    fn text(&self) -> Result<&str, TooLong> {
        let bytes = self.bytes()?;
        Ok(self.text.get_or_init(|| String::from_utf8_lossy(bytes)))
    }

    /// What was found out while the stream went by, if it was too long to be kept.
    pub(super) fn watched(&self) -> Option<&Watched> {
        self.watched.as_ref()
    }

    /// Whether the stream contains this text.
    pub(super) fn says(&self, text: &str) -> Result<bool, TooLong> {
        match &self.watched {
            Some(watched) => watched.searches.matches(&regex::escape(text)),
            None => Ok(self.text()?.contains(text)),
        }
    }

    /// Whether it contains this word as a whole.
    pub(super) fn names(&self, word: &str) -> Result<bool, TooLong> {
        if let Some(watched) = &self.watched {
            return Ok(watched.has_word);
        }
        let mut search = WordSearch::new(word);
        search.read(self.text()?);
        Ok(search.finish())
    }

    /// Whether it has only whitespace.
    pub(super) fn is_blank(&self) -> Result<bool, TooLong> {
        match &self.watched {
            Some(watched) => Ok(watched.blank),
            None => Ok(strip(self.bytes()?).is_empty()),
        }
    }

    /// Whether the pattern matches.
    pub(super) fn matches(&self, regex: &Regex) -> Result<bool, TooLong> {
        match &self.watched {
            Some(watched) => watched.searches.matches(regex.as_str()),
            None => Ok(regex.is_match(self.text()?)),
        }
    }

    /// The first match of the pattern.
    pub(super) fn first(&self, regex: &Regex) -> Result<Option<First<'_>>, TooLong> {
        if let Some(watched) = &self.watched {
            return watched.searches.first(regex);
        }
        let text = self.text()?;
        Ok(regex
            .captures(text)
            .map(|captures| First { captures, text }))
    }
}
