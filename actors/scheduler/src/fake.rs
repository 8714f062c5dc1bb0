//! Fake tests that run shell commands.

#![allow(
    missing_docs,
    clippy::unwrap_used,
    clippy::panic,
    reason = "this is test code"
)]

use std::time::Duration;

use flotilla_messages::{
    CaseId, CommandArg, TestCase, TestCaseProvider, TestEntry, TestName, TestProgram,
    UnrunnableTest,
};
use flotilla_pool::executor::{ExecutorEventKind, LeaseId};

/// Returns a case that runs `argv`. The first element is the program: an absolute path, or a name
/// to be found in PATH.
pub fn case(id: CaseId, argv: &[&str]) -> TestCase {
    let (program, args) = argv.split_first().unwrap();
    TestCase {
        name: name(id),
        id: format!("fake/{}", id.0),
        program: TestProgram::Shell(CommandArg::Text((*program).to_owned())),
        args: args
            .iter()
            .map(|arg| CommandArg::Text((*arg).to_owned()))
            .collect(),
        ..TestCase::for_tests("")
    }
}

/// Returns the entry of a test that may run beside any others. Its number is also its history key.
pub fn entry(number: u64) -> TestEntry {
    TestEntry {
        id: CaseId(number),
        build: 0,
        suite: 0,
        slow: false,
        heavy: false,
        alone: false,
        serial: false,
        group: None,
        history_key: number,
        priority: None,
    }
}

pub fn name(id: CaseId) -> TestName {
    TestName {
        suite: "fake".into(),
        name: id.0.to_string(),
        variant: "default".into(),
        detail: None,
        is_only_variant: false,
    }
}

/// Returns an executor's report that the test of this lease has started, with a deadline of a
/// minute.
pub fn started(lease: LeaseId, name: TestName) -> ExecutorEventKind {
    ExecutorEventKind::Started {
        lease,
        name,
        timeout: Duration::from_mins(1),
        expects_timeout: false,
        history_key: 0,
    }
}

/// The function that makes one test of [`FakeTests`].
type MakeTestFn = Box<dyn Fn(CaseId) -> Result<TestCase, Box<UnrunnableTest>> + Send + Sync>;

/// `count` tests, all made by the same function.
pub struct FakeTests {
    pub count: u64,
    pub make: MakeTestFn,
}

impl FakeTests {
    /// Returns `count` tests that run `/bin/sh -c script`, with the test's number as `$0`.
    pub fn scripts(count: u64, script: &'static str) -> Self {
        let make = move |id: CaseId| Ok(case(id, &["/bin/sh", "-c", script, &id.0.to_string()]));
        Self {
            count,
            make: Box::new(make),
        }
    }
}

impl TestCaseProvider for FakeTests {
    fn entries(&self) -> Box<dyn Iterator<Item = TestEntry> + Send + '_> {
        Box::new((0..self.count).map(entry))
    }

    fn case(&self, id: CaseId) -> Result<TestCase, Box<UnrunnableTest>> {
        (self.make)(id)
    }
}
