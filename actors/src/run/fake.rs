//! Fake tests that run shell commands.

use std::time::Duration;

use flotilla_messages::{Arg, CaseId, Cases, Entry, Program, TestCase, TestName, Unrunnable};

use crate::execution::executor::{ExecutorEventKind, LeaseId};

/// Returns a case that runs `words`. The first word is the program: an absolute path, or a name to be found in PATH.
pub(crate) fn case(id: CaseId, words: &[&str]) -> TestCase {
    let (program, args) = words.split_first().unwrap();
    TestCase {
        name: name(id),
        id: format!("fake/{}", id.0),
        program: Program::Shell(Arg::Text((*program).to_owned())),
        args: args
            .iter()
            .map(|arg| Arg::Text((*arg).to_owned()))
            .collect(),
        ..TestCase::for_tests("")
    }
}

pub(crate) fn name(id: CaseId) -> TestName {
    TestName {
        suite: "fake".into(),
        name: id.0.to_string(),
        variant: "default".into(),
        detail: None,
    }
}

/// Returns an executor's report that the test of this lease has started, with a deadline of a minute.
pub(crate) fn started(lease: LeaseId, name: TestName) -> ExecutorEventKind {
    ExecutorEventKind::Started {
        lease,
        name,
        timeout: Duration::from_secs(60),
    }
}

/// The function that makes one test of [`Fake`].
type Make = Box<dyn Fn(CaseId) -> Result<TestCase, Box<Unrunnable>> + Send + Sync>;

/// `count` tests, all made by the same function.
pub(crate) struct Fake {
    pub(crate) count: u64,
    pub(crate) make: Make,
}

impl Fake {
    /// Returns `count` tests that run `/bin/sh -c script`, with the test's number as `$0`.
    pub(crate) fn scripts(count: u64, script: &'static str) -> Self {
        let make = move |id: CaseId| Ok(case(id, &["/bin/sh", "-c", script, &id.0.to_string()]));
        Self {
            count,
            make: Box::new(make),
        }
    }
}

impl Cases for Fake {
    fn entries(&self) -> Box<dyn Iterator<Item = Entry> + Send + '_> {
        let entry = |id| Entry {
            id: CaseId(id),
            slow: false,
            heavy: false,
            serial: false,
            group: None,
            history_key: id,
        };
        Box::new((0..self.count).map(entry))
    }

    fn case(&self, id: CaseId) -> Result<TestCase, Box<Unrunnable>> {
        (self.make)(id)
    }
}
