//! The last lines of a log: the tests without a verdict, and the summary.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use flotilla_messages::{
    Conclusion, Counts, InfraError, Omission, PeerShare, RunEnd, Skip, SkippedTest, Summary,
};

use super::values::{StopForm, TestForm, TestKey, Word, bounded, each, nanos, os_string, text_of};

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
        /// `passed`, `failed`, `incomplete` or `could_not_start`. Only the first is green.
        conclusion: Word,
        /// What counts against the engine, in words.
        failures: Vec<String>,
        /// Why the run says less than it was asked to, in words.
        gaps: Vec<String>,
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
        /// What it left out of the selected tests.
        omissions: Vec<OmissionForm>,
        /// The number of parts of the tree that were not understood.
        not_understood: usize,
    }

    /// Tests that were selected but never listed.
    struct OmissionForm {
        /// What is left out, and why.
        reason: String,
        /// The lowest exit code of a run that leaves it out.
        exit_code: u8,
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
    /// The conclusion.
    pub conclusion: Conclusion,
    /// The peers from which verdicts came.
    pub peers: Vec<String>,
}

fn used_peers(peers: &BTreeMap<String, PeerShare>) -> BTreeSet<String> {
    peers
        .iter()
        .filter(|(_, share)| share.tests > 0)
        .map(|(name, _)| name.clone())
        .collect()
}

impl EndForm {
    /// Converts the end of a run, without what follows from earlier lines.
    pub fn new(end: RunEnd) -> Self {
        let RunEnd {
            summary,
            infra_errors,
            cause,
            peers,
            omissions,
            not_run: _,
            flaky: _,
        } = end;
        let error = |InfraError { test, reason }| InfraErrorForm {
            key: test.into(),
            reason,
        };
        let omission = |Omission { reason, exit_code }| OmissionForm { reason, exit_code };
        let mut form = Self {
            duration_ns: nanos(summary.elapsed),
            skipped: summary.skipped,
            not_run: summary.not_run,
            all_listed: summary.listing_complete,
            stopped: summary.stopped.map(Into::into),
            reason: cause,
            flaky_fails: summary.flaky_fails,
            timeout_fails: summary.timeout_fails,
            infrastructure_errors: infra_errors.into_iter().map(error).collect(),
            peers: used_peers(&peers),
            omissions: omissions.into_iter().map(omission).collect(),
            ..Self::default()
        };
        form.conclude(summary.counts);
        form
    }

    /// Fills in the conclusion, which follows from the other fields and the counts of the line.
    pub fn conclude(&mut self, counts: Counts) {
        let Conclusion {
            status,
            exit_code,
            failures,
            gaps,
        } = self.concluded(counts);
        self.conclusion = status.as_str().into();
        self.exit_code = exit_code;
        self.failures = failures;
        self.gaps = gaps;
    }

    fn concluded(&self, counts: Counts) -> Conclusion {
        Conclusion::new(
            &self.summary(counts),
            self.reason.as_deref(),
            &each(self.omissions.clone()),
        )
    }

    /// Returns the end in brief, with the counts of its line.
    pub fn brief(&self, counts: Counts) -> RunBrief {
        // A newer runner may have ended for a reason that this one does not know.
        let conclusion = Conclusion {
            exit_code: self.exit_code,
            ..self.concluded(counts)
        };
        RunBrief {
            summary: self.summary(counts),
            conclusion,
            peers: Vec::from_iter(self.peers.clone()),
        }
    }

    /// Returns the summary, with the counts of its line.
    pub fn summary(&self, counts: Counts) -> Summary {
        Summary {
            counts: Counts {
                infra_errors: self.infrastructure_errors.len() as u64,
                ..counts
            },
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

impl From<OmissionForm> for Omission {
    fn from(OmissionForm { reason, exit_code }: OmissionForm) -> Self {
        Self { reason, exit_code }
    }
}

impl From<InfraErrorForm> for InfraError {
    fn from(InfraErrorForm { key, reason }: InfraErrorForm) -> Self {
        Self {
            test: key.into(),
            reason,
        }
    }
}

impl From<SkippedTest> for SkippedForm {
    fn from(SkippedTest { name, id, skip }: SkippedTest) -> Self {
        let Skip {
            rule,
            condition,
            variant,
            place,
            reason,
        } = skip;
        let (file, line) = place.map_or((None, 0), |(file, line)| (Some(text_of(file)), line));
        Self {
            test: name.into(),
            id,
            rule,
            condition,
            variant,
            file,
            line,
            reason,
        }
    }
}

impl From<SkippedForm> for SkippedTest {
    fn from(
        SkippedForm {
            test,
            id,
            rule,
            condition,
            variant,
            file,
            line,
            reason,
        }: SkippedForm,
    ) -> Self {
        let place = file.map(|file| (os_string(&file).into(), line));
        Self {
            name: test.into(),
            id,
            skip: Skip {
                rule,
                condition,
                variant,
                place,
                reason,
            },
        }
    }
}
