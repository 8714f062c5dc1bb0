//! Finds a test in recorded runs.

use std::collections::BTreeSet;
use std::time::UNIX_EPOCH;

use flotilla_messages::nearest::nearest;
use flotilla_messages::{Cases, EventKind, shell_words};

use crate::record::{RecordError, RecordStore, RunReader, RunRef, RunState, os_string};
use crate::report::why::answer::RunLabel;
use crate::report::why::finding::{AskedTest, Finding, TestSearch};
use crate::report::why::machines::MachineParts;

/// What a recorded run says about a test, without where it ran and why.
pub struct Mention {
    /// The run's number.
    pub number: u64,
    /// Its configuration.
    pub configuration: String,
    /// Empty if the run does not have the test.
    pub findings: Vec<Finding>,
}

/// Looks for a test in all runs of a store, and returns them in the order of their starts. Those that cannot be read
/// get a note instead.
pub fn mentions(store: &RecordStore, test: &AskedTest, notes: &mut Vec<String>) -> Vec<Mention> {
    let name = test.path.split_once('/').map_or(test.path.as_str(), |(_, name)| name);
    let read = |number| {
        let mut reader = store.open(&RunRef::Number(number))?.only_lines_with(name);
        let (findings, _) = search(&mut reader, test)?;
        Ok((
            reader.started(),
            Mention { number, configuration: reader.info().configuration.clone(), findings },
        ))
    };
    let mut note = |error: RecordError| notes.push(format!("Left out: {error}"));
    let numbers = store.numbers().map_err(&mut note).unwrap_or_default();
    let mut all: Vec<_> =
        numbers.into_iter().filter_map(|number| read(number).map_err(&mut note).ok()).collect();
    // An imported run has a new number, however old it is.
    all.sort_by_key(|(started, _)| *started);
    all.into_iter().map(|(_, mention)| mention).collect()
}

/// Reads a run to its end, and returns what it says about a test and about its machines.
pub fn search(reader: &mut RunReader, test: &AskedTest) -> Result<(Vec<Finding>, MachineParts), RecordError> {
    let (run, cases) = (label(reader), reader.cases());
    let mut search = TestSearch::new(test, &run.name, run.commit.as_deref());
    reader.play(&mut |event| search.event(event, &*cases))?;
    Ok(search.finish())
}

/// Describes a run. Whether it is complete is known only once it is read.
pub fn label(reader: &RunReader) -> RunLabel {
    let info = reader.info();
    let words = ["runner".into()].into_iter().chain(info.argv.iter().skip(1).map(|word| os_string(word)));
    RunLabel {
        name: reader.number().map_or_else(|| reader.name(), |number| number.to_string()),
        started: reader.started().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs(),
        machine: info.machine.clone(),
        commit: info.commit.clone(),
        command: String::from_utf8_lossy(&shell_words::words(words)).into_owned(),
        incomplete: match reader.state() {
            RunState::Running => Some("it still goes on"),
            RunState::Cut => Some("it was killed, or its record is cut"),
            RunState::Finished => None,
        },
    }
}

/// Returns the test of a run that may have been meant.
pub fn nearest_test(mut reader: RunReader, text: &str) -> Option<String> {
    let mut names = BTreeSet::new();
    for event in reader.by_ref().flatten() {
        if let EventKind::Finished(report) = event.kind {
            names.insert(report.name.path());
        }
    }
    names.extend(reader.cases().skipped_tests().map(|skipped| skipped.name.path()));
    let (names, end) = (|| names.iter().map(String::as_str), format!("/{text}"));
    names().find(|name| name.ends_with(&end)).or_else(|| nearest(text, names())).map(String::from)
}
