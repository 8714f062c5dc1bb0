//! The form in which `page/model.js` gets a run. What exists once for each test or attempt is a row of numbers, and its
//! texts are indices into one table. Times are microseconds.

use std::collections::HashMap;
use std::time::Duration;

use flotilla_messages::{CaseId, TestName, Verdict};
use serde_json::{Value, json};

use super::slots::Span;
use super::timeline::{Track, TrackMark};
use crate::printable::{on_one_line, printable};

/// Returns a text on one line, with its control characters written out.
pub(super) fn shown(text: &str) -> String {
    on_one_line(&printable(text.as_bytes(), false)).into_owned()
}

/// Returns whole microseconds, at most as many as JavaScript counts exactly.
pub(super) fn micros(time: Duration) -> u64 {
    time.as_micros().min(1 << 53) as u64
}

/// The differences from an earlier run.
#[derive(Debug)]
pub struct PageChanges {
    /// The earlier run; reads well after "compared with".
    pub against: String,
    /// The tests by their kind of change, such as "newly failing".
    pub lists: Vec<(&'static str, Vec<PageChange>)>,
    /// What limits the comparison.
    pub notes: Vec<String>,
}

/// A test that differs from the earlier run.
#[derive(Debug)]
pub struct PageChange {
    /// As [`TestName::path`].
    pub path: String,
    /// As [`TestName::variation`].
    pub variation: String,
    /// What it did then; may be empty.
    pub before: String,
}

/// A test in the page's lists.
#[derive(Debug)]
pub(super) struct PageTest {
    /// Its number, if it was listed.
    pub id: Option<CaseId>,
    pub name: TestName,
    /// A key of `CATEGORIES` in `page/model.js`.
    pub category: &'static str,
    /// The word on its badge.
    pub verdict: &'static str,
    /// One line about it; may be empty.
    pub message: String,
}

/// The tests and the texts that they refer to.
#[derive(Debug, Default)]
pub(super) struct PageRows {
    /// The first one is empty.
    pub texts: Vec<String>,
    /// Directory, file, variation, category, verdict, message.
    pub tests: Vec<[usize; 6]>,
    /// The index in `tests` of each test that was listed.
    pub by_id: HashMap<CaseId, usize>,
    by_text: HashMap<String, usize>,
}

impl PageRows {
    /// Makes the rows of these tests, in the order of their names.
    pub fn new(mut tests: Vec<PageTest>) -> Self {
        let mut rows = Self::default();
        rows.text("");
        tests.sort_by(|one, other| one.name.cmp(&other.name));
        for test in tests {
            let name = rows.name(&test.name.path(), &test.name.variation());
            let index = rows.add(name, [test.category, test.verdict, &test.message]);
            rows.by_id.extend(test.id.map(|id| (id, index)));
        }
        rows
    }

    /// Returns the data of a machine.
    pub fn machine(&mut self, track: &Track) -> Value {
        let mark = |mark: &TrackMark| json!({"kind": mark.kind, "start": micros(mark.start), "end": micros(mark.end), "text": shown(&mark.text)});
        let slots: Vec<_> = track.slots.iter().map(|spans| self.slot(spans)).collect();
        json!({"name": shown(&track.name), "slots": slots, "marks": Value::from_iter(track.marks.iter().map(mark))})
    }

    /// Returns for each attempt: test, pause before it, duration, verdict, time queued, time of transfer.
    fn slot(&mut self, spans: &[Span]) -> Vec<[u64; 6]> {
        let mut free = 0;
        let row = |span: &Span| {
            let test = *self.by_id.get(&span.test)? as u64;
            let verdict = self.text(span.verdict.map_or("", Verdict::as_str)) as u64;
            let [start, end, queued, transfer] = [
                span.start,
                span.end(),
                span.times.queued,
                span.times.transfer,
            ]
            .map(micros);
            let pause = start - std::mem::replace(&mut free, end);
            Some([test, pause, end - start, verdict, queued, transfer])
        };
        spans.iter().filter_map(row).collect()
    }

    /// Returns the data of differences. Tests that only the earlier run has get rows without a category.
    pub fn changes(&mut self, changes: &PageChanges) -> Value {
        let names = self
            .tests
            .iter()
            .map(|[directory, file, variation, ..]| [*directory, *file, *variation]);
        let known: HashMap<[usize; 3], usize> = names.zip(0..).collect();
        let mut row = |change: &PageChange| {
            let name @ [directory, file, _] = self.name(&change.path, &change.variation);
            // A test that is skipped in all variants has one row for them.
            let found = known
                .get(&name)
                .or(known.get(&[directory, file, 0]))
                .copied();
            let test = found.unwrap_or_else(|| self.add(name, ["", "", "not part of this run"]));
            [test, self.text(&change.before)]
        };
        let lists = changes.lists.iter().filter(|(_, tests)| !tests.is_empty());
        let lists: Vec<(_, Vec<_>)> = lists
            .map(|(label, tests)| (label, tests.iter().map(&mut row).collect()))
            .collect();
        let notes: Vec<String> = changes.notes.iter().map(|note| shown(note)).collect();
        json!({"against": shown(&changes.against), "lists": lists, "notes": notes})
    }

    fn add(&mut self, [directory, file, variation]: [usize; 3], texts: [&str; 3]) -> usize {
        let [category, verdict, message] = texts.map(|text| self.text(text));
        self.tests
            .push([directory, file, variation, category, verdict, message]);
        self.tests.len() - 1
    }

    fn name(&mut self, path: &str, variation: &str) -> [usize; 3] {
        // Colours are part of a name: without them, two tests could look alike.
        let path = path.replace('\x1b', "\\x1b");
        let (directory, file) = path.split_at(path.rfind('/').map_or(0, |slash| slash + 1));
        [directory, file, variation].map(|text| self.text(text))
    }

    fn text(&mut self, text: &str) -> usize {
        if let Some(index) = self.by_text.get(text) {
            return *index;
        }
        self.by_text.insert(text.to_owned(), self.texts.len());
        self.texts.push(shown(text));
        self.texts.len() - 1
    }
}
