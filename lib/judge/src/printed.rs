//! Lets judges query a stream, even one that was too long to capture in full.
//!
//! Judges query a [`Printed`]. It uses the stream's bytes if they were all captured, and otherwise
//! the results that a [`Watcher`] collected while streaming. Any search added to a judge must
//! therefore be added to [`patterns`] too.

use std::borrow::Cow;
use std::cell::OnceCell;

use flotilla_messages::judge::{Checks, Judge, Stream};
use flotilla_messages::{Captured, Reason};
use regex::Regex;

use crate::golden::Golden;
use crate::line_reader::{LineJudge, LineReader};
use crate::line_splitter::LineEnds;
use crate::search::{First, Searches, WordSearch};
use crate::text::{is_space, pattern_of, strip};
use crate::{allocations, checks, crash, exception, grokdump, lines, node, template, test262};

/// A finished stream. Queries cover all of it, even if it was truncated.
pub(super) struct Printed<'t> {
    captured: &'t Captured,
    text: OnceCell<Cow<'t, str>>,
    watched: Option<Watched>,
}

/// The results that a [`Watcher`] collected.
pub(super) struct Watched {
    /// The result of judging the stream's lines.
    pub(super) lines_result: CheckResult,
    pub(super) searches: Searches,
    /// Whether the stream contains the word that the judge looks for.
    pub(super) has_word: bool,
    /// Whether the stream contains only whitespace.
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

    /// Returns the stream's bytes, or an error if it was truncated.
    pub(super) fn bytes(&self) -> Result<&'t [u8], TooLong> {
        match self.captured.cut_bytes() {
            0 => Ok(&self.captured.bytes),
            _ => Err(TooLong("only a part of it was kept".into())),
        }
    }

    /// The text of the stream: UTF-8 with replacement characters, as V8 decodes it.
    fn text(&self) -> Result<&str, TooLong> {
        let bytes = self.bytes()?;
        Ok(self.text.get_or_init(|| String::from_utf8_lossy(bytes)))
    }

    /// Returns the results collected while streaming, if the stream was too long to capture.
    pub(super) fn watched(&self) -> Option<&Watched> {
        self.watched.as_ref()
    }

    /// Whether the stream contains this text.
    pub(super) fn contains(&self, text: &str) -> Result<bool, TooLong> {
        match &self.watched {
            Some(watched) => watched.searches.matches(&regex::escape(text)),
            None => Ok(self.text()?.contains(text)),
        }
    }

    /// Whether the stream contains `word` as a whole word.
    pub(super) fn contains_word(&self, word: &str) -> Result<bool, TooLong> {
        if let Some(watched) = &self.watched {
            return Ok(watched.has_word);
        }
        let mut search = WordSearch::new(word);
        search.read(self.text()?);
        Ok(search.finish())
    }

    /// Whether the stream contains only whitespace.
    pub(super) fn is_blank(&self) -> Result<bool, TooLong> {
        match &self.watched {
            Some(watched) => Ok(watched.blank),
            None => Ok(strip(self.bytes()?).is_empty()),
        }
    }

    /// Whether the pattern matches.
    pub(super) fn matches(&self, regex: &Regex) -> Result<bool, TooLong> {
        match &self.watched {
            Some(watched) => watched.searches.matches(&pattern_of(regex)),
            None => Ok(regex.is_match(self.text()?)),
        }
    }

    /// Whether the pattern is known to match. For a truncated stream that was not watched, only the
    /// captured part is searched.
    pub(super) fn shows(&self, regex: &Regex) -> bool {
        self.matches(regex)
            .unwrap_or_else(|_| regex.is_match(&self.captured.text()))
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

/// Why truncated output cannot be judged. This always fails the test, even a negative one.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the output is too long to be judged: {0}; --max-output=0 keeps all of it")]
pub(super) struct TooLong(pub(super) String);

/// The result of a check of the output: why the test fails, or `None` if it passes the check.
pub(super) type CheckResult = Result<Option<Reason>, TooLong>;

/// Runs a judge's checks incrementally on one stream.
pub(super) struct Watcher<'a> {
    lines: Option<LineReader<'a>>,
    decoder: Decoder,
    searches: Searches,
    word: Option<WordSearch<'a>>,
    blank: bool,
}

impl<'a> Watcher<'a> {
    pub(super) fn new(judge: &'a Judge, expected: &'a [u8], stream: Stream) -> Self {
        let word = match judge {
            Judge::Checks(Checks {
                error: Some(error), ..
            }) => Some(WordSearch::new(error)),
            _ => None,
        };
        let lines = line_reader(judge, expected, stream);
        let patterns = [patterns(judge, stream), crash::searched(judge)].concat();
        let searches = Searches::new(patterns, matches!(judge, Judge::Checks(_)));
        Self {
            lines,
            decoder: Decoder::default(),
            searches,
            word,
            blank: true,
        }
    }

    /// Processes the next bytes of the stream.
    pub(super) fn read(&mut self, bytes: &[u8]) {
        if let Some(lines) = &mut self.lines {
            lines.read(bytes);
        }
        self.blank = self.blank && bytes.iter().all(is_space);
        if self.word.is_some() || !self.searches.is_empty() {
            let text = self.decoder.read(bytes);
            self.read_text(&text);
        }
    }

    fn read_text(&mut self, text: &str) {
        self.searches.read(text);
        if let Some(word) = &mut self.word {
            word.read(text);
        }
    }

    pub(super) fn finish(mut self) -> Watched {
        let rest = self.decoder.finish();
        self.read_text(&rest);
        self.searches.finish();
        Watched {
            lines_result: self.lines.map_or(Ok(None), LineReader::finish),
            searches: self.searches,
            has_word: self.word.is_some_and(WordSearch::finish),
            blank: self.blank,
        }
    }
}

/// The reader of the stream's lines, if the judge compares or counts them.
pub(super) fn line_reader<'a>(
    judge: &'a Judge,
    expected: &'a [u8],
    stream: Stream,
) -> Option<LineReader<'a>> {
    let judge: Box<dyn LineJudge + 'a> = match judge {
        Judge::Checks(checks) if checks.compares_whole_text() => return None,
        Judge::Checks(checks) => return Golden::new(checks, expected, stream).map(Golden::reader),
        _ if stream == Stream::Stderr => return None,
        Judge::Template {
            basename, rules, ..
        } => Box::new(template::TemplateLines::new(expected, basename, rules)),
        Judge::Lines(rules) => Box::new(lines::BlockLines::new(expected, *rules)),
        Judge::GrokDump => Box::new(grokdump::DumpLines::new(expected)),
        Judge::PlausibleGrokDump => Box::<grokdump::LineCount>::default(),
        Judge::Test262 {
            asynchronous: true, ..
        } => Box::<test262::Completion>::default(),
        Judge::Allocations { .. } => Box::<allocations::LastHash>::default(),
        _ => return None,
    };
    Some(LineReader::new(judge, LineEnds::Python, expected))
}

/// Returns all strings and patterns that the judge looks for in the stream, as regular expressions.
fn patterns(judge: &Judge, stream: Stream) -> Vec<String> {
    let texts = |texts: &[&str]| texts.iter().map(|text| regex::escape(text)).collect();
    match (judge, stream) {
        (Judge::Checks(checks), _) => checks::searched(checks, stream),
        (Judge::Test262 { uncaught, .. }, Stream::Stdout) => vec![
            uncaught.pattern.clone(),
            pattern_of(&test262::LOADED),
            pattern_of(&test262::ENDED),
        ],
        (Judge::Test262 { uncaught, .. }, Stream::Stderr) => vec![uncaught.pattern.clone()],
        (Judge::Exception { .. }, Stream::Stdout) => {
            let mut patterns: Vec<String> = texts(&[exception::FAILED, exception::COMPLETE]);
            patterns.push(pattern_of(&exception::REPORT));
            patterns
        }
        (
            Judge::Phrases {
                required,
                forbidden,
                ..
            },
            Stream::Stdout,
        ) => required
            .iter()
            .chain(forbidden)
            .map(|text| regex::escape(text))
            .collect(),
        (Judge::Node(_), Stream::Stdout) => {
            vec![pattern_of(&node::SKIP), pattern_of(&node::DEOPT)]
        }
        (Judge::GrokDump, Stream::Stdout) => texts(&[grokdump::SHIPPING, grokdump::NON_SHIPPING]),
        (Judge::PlausibleGrokDump, Stream::Stdout) => texts(&grokdump::REQUIRED_TEXTS),
        _ => Vec::new(),
    }
}

/// Decodes UTF-8 chunk by chunk, with the same result as [`String::from_utf8_lossy`] on the whole.
#[derive(Default)]
struct Decoder {
    /// The bytes of an incomplete character at the end of the last chunk.
    pending: Vec<u8>,
}

impl Decoder {
    /// Decodes the next chunk, up to its last complete character.
    fn read(&mut self, piece: &[u8]) -> String {
        let mut bytes = std::mem::take(&mut self.pending);
        bytes.extend_from_slice(piece);
        self.pending = bytes.split_off(bytes.len() - incomplete_suffix_len(&bytes));
        String::from_utf8(bytes)
            .unwrap_or_else(|error| String::from_utf8_lossy(error.as_bytes()).into_owned())
    }

    /// Decodes any remaining bytes.
    fn finish(&mut self) -> String {
        String::from_utf8_lossy(&std::mem::take(&mut self.pending)).into_owned()
    }
}

/// Returns the number of trailing bytes that may be an incomplete character.
fn incomplete_suffix_len(bytes: &[u8]) -> usize {
    const MAX_PENDING: usize = 3;
    let may_continue = |at: &usize| {
        std::str::from_utf8(&bytes[*at..])
            .is_err_and(|error| error.valid_up_to() == 0 && error.error_len().is_none())
    };
    (bytes.len().saturating_sub(MAX_PENDING)..bytes.len())
        .find(may_continue)
        .map_or(0, |at| bytes.len() - at)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn pieces_are_decoded_as_the_whole(
            text in "[aé€😀]{0,8}",
            noise in prop::collection::vec(any::<u8>(), 0..8),
            cuts in prop::collection::vec(0..40_usize, 0..6),
        ) {
            let whole = [text.as_bytes(), &noise, text.as_bytes()].concat();
            let mut cuts: Vec<usize> = cuts.into_iter().map(|cut| cut.min(whole.len())).collect();
            cuts.extend([0, whole.len()]);
            cuts.sort_unstable();
            let mut decoder = Decoder::default();
            let mut decoded: String = cuts.windows(2).map(|cut| decoder.read(&whole[cut[0]..cut[1]])).collect();
            decoded += &decoder.finish();
            prop_assert_eq!(decoded, String::from_utf8_lossy(&whole));
        }
    }
}
