//! The last lines of a log: the tests without a verdict, and the summary.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use flotilla_messages::{Counts, InfraError, PeerShare, RunEnd, Skip, SkippedTest, Summary};

use super::values::{StopForm, TestForm, TestKey, bounded, nanos, os_string, text_of};

forms! {
    /// A test that was not selected to run.
    struct SkippedForm {
        /// Its names.
        test: TestForm,
        /// Its identity, which is the same in every run.
        id: String,
        /// The rule or option that skips it, or why the host or the build cannot run it.
        rule: String,
    } optional {
        /// The condition of the rule's section.
        condition: String,
        /// The variant that the rule is about.
        variant: Option<String>,
        /// The rule's file, relative to the root.
        file: Option<String>,
        /// Its line, from 1.
        line: usize,
        /// The reason that the file gives.
        reason: Option<String>,
    }

    /// A listed test without a verdict.
    struct NotRunForm {
        /// The test's key.
        key: TestKey,
        /// Its names.
        test: TestForm,
        /// Its identity, which is the same in every run.
        id: String,
    }

    /// How a run ended. The line's counts are final.
    struct EndForm {
        /// The runner's exit code, unless a report could not be written afterwards.
        exit_code: u8,
        /// The time from the start to the last verdict, or to an early end.
        duration_ns: u64,
        /// The number of tests that were skipped, or skipped themselves.
        skipped: u64,
        /// The number of listed tests without a verdict.
        not_run: u64,
        /// Whether all tests were listed.
        all_listed: bool,
    } optional {
        /// Why the run ended early.
        stopped: Option<StopForm>,
        /// What broke it off.
        reason: Option<String>,
        /// Whether flaky tests make it fail.
        flaky_fails: bool,
        /// Whether it fails if the total timeout cuts tests off.
        timeout_fails: bool,
        /// The tests that no machine could finish.
        infrastructure_errors: Vec<InfraErrorForm>,
        /// The peers from which verdicts came.
        peers: BTreeSet<String>,
        /// What it left out of the tree.
        omissions: Omissions,
    }

    /// What a run left out of its tree.
    struct Omissions {} optional {
        /// Whether the run fails because programs are not built, or suites are not supported.
        fail: bool,
        /// The number of parts of the tree that were not understood.
        not_understood: usize,
        /// Why suites were refused, each with its name.
        refused: Vec<String>,
    }

    /// A test that no machine could finish.
    struct InfraErrorForm {
        /// The test's key.
        key: TestKey,
        /// What happened.
        reason: String,
    }
}

/// The end of a run in brief, as its last line has it.
#[derive(Clone, Debug)]
pub struct RunBrief {
    /// The summary.
    pub summary: Summary,
    /// The exit code.
    pub exit_code: u8,
    /// The peers from which verdicts came.
    pub peers: Vec<String>,
}

fn used_peers(peers: &BTreeMap<String, PeerShare>) -> BTreeSet<String> {
    peers.iter().filter(|(_, share)| share.tests > 0).map(|(name, _)| name.clone()).collect()
}

impl Omissions {
    /// The exit code of a run with refused suites.
    pub const REFUSED: u8 = 5;

    /// Returns the lowest exit code of a run with these omissions.
    pub fn exit_code(&self) -> u8 {
        if self.refused.is_empty() { self.fail.into() } else { Self::REFUSED }
    }
}

impl EndForm {
    /// Converts the end of a run, without what follows from earlier lines.
    pub fn new(end: RunEnd, omissions: Omissions) -> Self {
        let RunEnd { summary, infra_errors, cause, peers, not_run: _, flaky: _ } = end;
        let Summary {
            counts: _,
            skipped,
            not_run,
            listing_complete,
            stopped,
            elapsed,
            flaky_fails,
            timeout_fails,
        } = summary;
        let error = |InfraError { test, reason }| InfraErrorForm { key: test.into(), reason };
        Self {
            exit_code: summary.exit_code().max(omissions.exit_code()),
            duration_ns: nanos(elapsed),
            skipped,
            not_run,
            all_listed: listing_complete,
            stopped: stopped.map(Into::into),
            reason: cause,
            flaky_fails,
            timeout_fails,
            infrastructure_errors: infra_errors.into_iter().map(error).collect(),
            peers: used_peers(&peers),
            omissions,
        }
    }

    /// Returns the end in brief, with the counts of its line.
    pub fn brief(&self, counts: Counts) -> RunBrief {
        RunBrief {
            summary: self.summary(counts),
            exit_code: self.exit_code,
            peers: Vec::from_iter(self.peers.clone()),
        }
    }

    /// Returns the summary, with the counts of its line.
    pub fn summary(&self, counts: Counts) -> Summary {
        Summary {
            counts: Counts { infra_errors: self.infrastructure_errors.len() as u64, ..counts },
            skipped: bounded(self.skipped),
            not_run: bounded(self.not_run),
            listing_complete: self.all_listed,
            stopped: self.stopped.clone().map(Into::into),
            elapsed: Duration::from_nanos(self.duration_ns),
            flaky_fails: self.flaky_fails,
            timeout_fails: self.timeout_fails,
        }
    }
}

impl From<InfraErrorForm> for InfraError {
    fn from(InfraErrorForm { key, reason }: InfraErrorForm) -> Self {
        Self { test: key.into(), reason }
    }
}

impl From<SkippedTest> for SkippedForm {
    fn from(SkippedTest { name, id, skip }: SkippedTest) -> Self {
        let Skip { rule, condition, variant, place, reason } = skip;
        let (file, line) = place.map_or((None, 0), |(file, line)| (Some(text_of(file)), line));
        Self { test: name.into(), id, rule, condition, variant, file, line, reason }
    }
}

impl From<SkippedForm> for SkippedTest {
    fn from(SkippedForm { test, id, rule, condition, variant, file, line, reason }: SkippedForm) -> Self {
        let place = file.map(|file| (os_string(&file).into(), line));
        Self { name: test.into(), id, skip: Skip { rule, condition, variant, place, reason } }
    }
}
