//! The end of a run: all that its last event tells.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::case::CaseId;
use crate::conclusion::{Conclusion, Omission};
use crate::name::TestName;
use crate::outcome::Outcome;
use crate::placement::Place;
use crate::summary::{RunStats, StopReason, Summary};

/// The end of a run, with the data for its last lines.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunEnd {
    /// The result.
    pub summary: Summary,
    /// The listed tests without a verdict, in the order of the listing: [`Summary::not_run`] of them.
    pub not_run: Vec<CaseId>,
    /// Those of `not_run` that no executor could finish.
    pub infra_errors: Vec<InfraError>,
    /// The tests that were flaky, in the order of their verdicts.
    pub flaky: Vec<FlakyTest>,
    /// Each peer's share, by the peer's name.
    pub peers: BTreeMap<String, PeerShare>,
    /// What broke the run off, if that is known.
    pub cause: Option<String>,
    /// What the run left out of the selected tests.
    pub omissions: Vec<Omission>,
}

impl RunEnd {
    /// Returns what the run amounts to.
    pub fn conclusion(&self) -> Conclusion {
        Conclusion::new(&self.summary, self.cause.as_deref(), &self.omissions)
    }

    /// Returns why no executor could finish this test, if that is so.
    pub fn infra_error(&self, test: CaseId) -> Option<&str> {
        self.infra_errors
            .iter()
            .find(|error| error.test == test)
            .map(|error| error.reason.as_str())
    }

    /// The end of a run that broke off at this progress, before it could end in order.
    pub fn broken(stats: RunStats, elapsed: Duration, cause: String) -> Self {
        let summary = Summary {
            counts: stats.counts,
            skipped: stats.counts.skipped,
            not_run: stats.listed.saturating_sub(stats.counts.finished()),
            listing_complete: stats.listing_complete,
            stopped: Some(StopReason::Broken),
            elapsed,
            flaky_fails: false,
            timeout_fails: false,
        };
        Self {
            cause: Some(cause),
            ..Self::of(summary)
        }
    }

    /// The end of a run in which every test has a verdict, without flaky tests and peers.
    pub fn of(summary: Summary) -> Self {
        let (not_run, infra_errors, flaky, peers) = Default::default();
        Self {
            summary,
            not_run,
            infra_errors,
            flaky,
            peers,
            cause: None,
            omissions: Vec::new(),
        }
    }
}

/// An infrastructure error: a test that no executor could finish. It has neither passed nor failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct InfraError {
    /// The test's number.
    pub test: CaseId,
    /// What happened; reads well after the test's name and a colon.
    pub reason: String,
}

/// A test whose outcome was first unexpected, then expected in a rerun.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FlakyTest {
    /// Its names.
    pub name: TestName,
    /// The outcome and the place of each attempt that counts, in order.
    pub attempts: Vec<(Outcome, Place)>,
}

/// A peer's share in a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerShare {
    /// The number of tests whose verdict comes from this peer.
    pub tests: u64,
    /// Whether it was asked to join. Short runs end before they ask peers.
    pub asked: bool,
    /// Size of the packs that it was sent before it joined, in bytes; `None` if it never joined.
    pub sent: Option<u64>,
    /// The reason why it ran no tests, or no further tests; reads well after "NAME was not used: ".
    pub out: Option<String>,
}
