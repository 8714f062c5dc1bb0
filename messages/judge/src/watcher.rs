//! What a judge wants to know of a stream that is too long to be kept, found out while the stream goes by.

use flotilla_messages::judge::{Checks, HarnessReport, Judge, Stream};

use super::checks::ExpectedLines;
use super::decoder::Decoder;
use super::line_reader::{LineEnds, LineJudge, LineReader};
use super::printed::Watched;
use super::search::Searches;
use super::text::is_space;
use super::word::WordSearch;
use super::{allocations, checks, exception, grokdump, lines, node, template, test262};

/// Watches one stream for a judge.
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
        let searches = Searches::new(patterns(judge, stream), matches!(judge, Judge::Checks(_)));
        Self {
            lines,
            decoder: Decoder::default(),
            searches,
            word,
            blank: true,
        }
    }

    /// Takes the next bytes of the stream.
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
            lines: self.lines.map_or(Ok(None), LineReader::finish),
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
    let (judge, ends): (Box<dyn LineJudge + 'a>, _) = match judge {
        Judge::Checks(Checks { compare, .. }) => {
            let compare = compare.filter(|compare| compare.stream == stream)?;
            (
                Box::new(ExpectedLines::new(expected, compare)),
                checks::line_ends(compare),
            )
        }
        _ if stream == Stream::Stderr => return None,
        Judge::Template {
            basename, rules, ..
        } => (
            Box::new(template::TemplateLines::new(expected, basename, rules)),
            LineEnds::Python,
        ),
        Judge::Lines { .. } => (
            Box::new(lines::BlockLines::new(expected, lines::Rules::of(judge)?)),
            LineEnds::Python,
        ),
        Judge::GrokDump => (
            Box::new(grokdump::DumpLines::new(expected)),
            LineEnds::Python,
        ),
        Judge::PlausibleGrokDump => (Box::<grokdump::LineCount>::default(), LineEnds::Python),
        Judge::Test262 {
            asynchronous: true, ..
        } => (Box::<test262::Completion>::default(), LineEnds::Python),
        Judge::Allocations { .. } => (Box::<allocations::LastHash>::default(), LineEnds::Python),
        _ => return None,
    };
    Some(LineReader::new(judge, ends, expected))
}

/// All texts and patterns that the judge looks for in the stream, as regular expressions.
fn patterns(judge: &Judge, stream: Stream) -> Vec<String> {
    let texts = |texts: &[&str]| texts.iter().map(|text| regex::escape(text)).collect();
    match (judge, stream) {
        (Judge::Checks(checks), _) => checks::searched(checks, stream),
        (
            Judge::Test262 {
                uncaught, harness, ..
            },
            _,
        ) => {
            let reports = *harness != HarnessReport::Silent;
            let loaded = (reports && stream == Stream::Stdout).then(|| test262::LOADED.as_str());
            [Some(uncaught.pattern.as_str()), loaded]
                .into_iter()
                .flatten()
                .map(String::from)
                .collect()
        }
        (Judge::Exception { .. }, Stream::Stdout) => {
            let mut patterns: Vec<String> = texts(&[exception::FAILED, exception::COMPLETE]);
            patterns.push(exception::REPORT.as_str().to_owned());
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
        (Judge::Node(_), Stream::Stdout) => vec![node::SKIP.into(), node::DEOPT.into()],
        (Judge::GrokDump, Stream::Stdout) => texts(&[grokdump::SHIPPING, grokdump::NON_SHIPPING]),
        (Judge::PlausibleGrokDump, Stream::Stdout) => texts(&grokdump::REQUIRED_TEXTS),
        _ => Vec::new(),
    }
}
