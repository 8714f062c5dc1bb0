//! The tests of a log, in place of the tree.

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, PoisonError};

use flotilla_messages::{CaseId, Cases, Entry, SkippedTest, TestCase, TestName, Unrunnable};
use flotilla_suites::Labels;

use super::form::line::LineBody;
use super::form::values::os_string;

/// What the lines that were read so far tell of tests, besides their events.
#[derive(Debug, Default)]
pub struct RecordedCases(Mutex<KnownTests>);

#[derive(Debug, Default)]
struct KnownTests {
    names: HashMap<CaseId, TestName>,
    cases: HashMap<CaseId, TestCase>,
    labels: HashMap<CaseId, Labels>,
    stable_ids: HashMap<CaseId, String>,
    compiled_files: HashMap<String, PathBuf>,
    skipped: Vec<SkippedTest>,
}

impl RecordedCases {
    fn known(&self) -> MutexGuard<'_, KnownTests> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn note(&self, body: &LineBody) {
        let mut known = self.known();
        let (key, test) = match body {
            LineBody::TestPlaced(form) => (form.key, &form.test),
            LineBody::TestStarted(form) => (form.key, &form.test),
            LineBody::TestRerun(form) | LineBody::TestFinished(form) => {
                known.labels.extend(
                    form.labels
                        .clone()
                        .map(|labels| (form.key.into(), labels.into())),
                );
                let file = form
                    .case
                    .as_ref()
                    .and_then(|case| case.compiled_file.as_deref());
                known
                    .compiled_files
                    .extend(file.map(|file| (form.id.clone(), os_string(file).into())));
                (form.key, &form.test)
            }
            LineBody::TestNotRun(form) => {
                known.stable_ids.insert(form.key.into(), form.id.clone());
                (form.key, &form.test)
            }
            LineBody::TestSkipped(form) => return known.skipped.push(form.clone().into()),
            _ => return,
        };
        known
            .names
            .entry(key.into())
            .or_insert_with(|| test.clone().into());
    }

    /// Adds a case for [`Cases::case`], which has no others: a log has them only in results.
    pub fn add_case(&self, test: CaseId, case: TestCase) {
        self.known().cases.insert(test, case);
    }

    /// Returns the labels of a test that has a result.
    pub fn labels(&self, test: CaseId) -> Option<Labels> {
        self.known().labels.get(&test).cloned()
    }

    /// Returns the stable identity of a test that did not run.
    pub fn stable_id(&self, test: CaseId) -> Option<String> {
        self.known().stable_ids.get(&test).cloned()
    }

    /// Returns where the run kept the file that it put together for the test with this stable identity.
    pub fn compiled_file(&self, id: &str) -> Option<PathBuf> {
        self.known().compiled_files.get(id).cloned()
    }
}

impl Cases for RecordedCases {
    fn entries(&self) -> Box<dyn Iterator<Item = Entry> + Send + '_> {
        Box::new(std::iter::empty())
    }

    fn case(&self, id: CaseId) -> Result<TestCase, Box<Unrunnable>> {
        let known = self.known();
        known.cases.get(&id).cloned().ok_or_else(|| {
            let unknown = Unrunnable::no_such_test(id);
            Box::new(Unrunnable {
                name: known.names.get(&id).cloned().unwrap_or(unknown.name),
                ..unknown
            })
        })
    }

    fn skipped(&self) -> u64 {
        self.known().skipped.len() as u64
    }

    fn skipped_tests(&self) -> Box<dyn Iterator<Item = SkippedTest> + Send + '_> {
        Box::new((0..).map_while(|index: usize| self.known().skipped.get(index).cloned()))
    }
}
