//! Machine activity, for monitoring only. Nothing makes decisions based on it.
//!
//! Activity is sent to neighbors that the machine's clients may not trust, so it contains no paths
//! or test names.

use serde::{Deserialize, Serialize};

use crate::Fingerprint;
use crate::untrusted::untrusted_text;

/// The maximum number of jobs in a [`MachineActivity`], and of runs.
pub const MAX_LISTED: usize = 16;
/// The maximum length of each name in a [`RunDescription`], in characters.
const MAX_NAME_LENGTH: usize = 32;
/// The interval that one [`ActivityTotals`] covers.
pub const SAMPLE_SECONDS: u64 = 30;
/// The number of samples in an hour.
pub const SAMPLES: u64 = 3600 / SAMPLE_SECONDS;

/// One machine's self-reported activity.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MachineActivity {
    /// The tests on this machine since its daemon started, for both clients and local runs.
    pub tests: TestTally,
    /// Tests per minute, over the last few seconds.
    pub per_minute: u32,
    /// Number of clients being served.
    pub served: u16,
    /// Number of clients waiting for their turn.
    pub waiting: u16,
    /// Number of active runs that were started on this machine.
    pub own_runs: u16,
    /// The first [`MAX_LISTED`] jobs of clients.
    pub jobs: Vec<JobActivity>,
    /// The first [`MAX_LISTED`] local runs.
    pub runs: Vec<RunProgress>,
    /// The size of the blob store, once it has been measured.
    pub store: Option<StoreSize>,
}

/// Test counts for one machine. Every attempt is counted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TestTally {
    /// Client tests waiting for a slot.
    pub queued: u32,
    /// Tests that are running.
    pub running: u32,
    /// Tests that ran to completion.
    pub ran: u64,
    /// The subset of `ran` with an unexpected outcome.
    pub unexpected: u64,
}

/// How full a store is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoreSize {
    /// Bytes on disk.
    pub used: u64,
    /// The size limit in bytes.
    pub limit: u64,
}

/// What is being tested. A name that is not known yet is empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunDescription {
    /// The last component of the tree's root.
    pub tree: String,
    /// The names of the suites, separated by commas.
    pub suite: String,
}

/// What a machine does for one client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobActivity {
    /// The client's key.
    pub client: Fingerprint,
    /// What it tests.
    pub subject: RunDescription,
    /// The job's current stage.
    pub stage: JobStage,
    /// The job's tests.
    pub tests: TestTally,
}

/// The stage of a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum JobStage {
    /// Inputs are being transferred.
    Receiving,
    /// The workspace and job process are being set up.
    Preparing,
    /// The job is accepting tests.
    Working,
    /// The job is being cleaned up.
    Ending,
}

/// The progress of a run, as reported by its runner to the local daemon.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunProgress {
    /// What it tests.
    pub subject: RunDescription,
    /// The duration of the run so far.
    pub seconds: u64,
    /// Number of its tests, once all are listed.
    pub total: Option<u64>,
    /// Number of verdicts, from all machines.
    pub finished: u64,
    /// Number of unexpected ones.
    pub unexpected: u64,
    /// The run's tests on its own machine.
    pub here: TestTally,
    /// The part of `here` that had finished when the run connected to this daemon. The daemon
    /// doesn't add those tests to its own totals, since an earlier daemon may have counted them.
    pub before_link: TestTally,
}

impl RunProgress {
    /// Returns the run's tests on its own machine since it connected to this daemon.
    pub fn since_link(&self) -> TestTally {
        TestTally {
            ran: self.here.ran.saturating_sub(self.before_link.ran),
            unexpected: self
                .here
                .unexpected
                .saturating_sub(self.before_link.unexpected),
            ..self.here
        }
    }
}

/// The activity of a daemon and its neighbors.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct ClusterActivity {
    /// This machine's activity, at most a second old.
    pub own: MachineActivity,
    /// The activity of each neighbor that has sent it and is still responding.
    pub neighbors: Vec<(Fingerprint, MachineActivity)>,
    /// The maximums of the last [`SAMPLES`] intervals, oldest first. `None` for intervals when nobody was watching.
    pub hour: Vec<Option<ActivityTotals>>,
}

/// Sums over the machines whose activity is known.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct ActivityTotals {
    /// Number of these machines.
    pub machines: f32,
    /// Tests per second.
    pub rate: f32,
    /// Tests that are running.
    pub running: f32,
    /// Tests that wait for a slot.
    pub queued: f32,
}

impl MachineActivity {
    /// Truncates and escapes an activity received from another machine.
    pub fn sanitized(mut self) -> Self {
        // Allocate new lists, because `truncate` would keep the capacity of oversized ones.
        self.jobs = self.jobs.drain(..).take(MAX_LISTED).collect();
        self.runs = self.runs.drain(..).take(MAX_LISTED).collect();
        let of_jobs = self.jobs.iter_mut().map(|job| &mut job.subject);
        for subject in of_jobs.chain(self.runs.iter_mut().map(|run| &mut run.subject)) {
            *subject = RunDescription::new(&subject.tree, &subject.suite);
        }
        self
    }

    /// Tests per second.
    pub fn rate(&self) -> f32 {
        self.per_minute as f32 / 60.0
    }
}

impl TestTally {
    /// Returns the saturating sum.
    pub fn plus(self, other: Self) -> Self {
        Self {
            queued: self.queued.saturating_add(other.queued),
            running: self.running.saturating_add(other.running),
            ran: self.ran.saturating_add(other.ran),
            unexpected: self.unexpected.saturating_add(other.unexpected),
        }
    }
}

impl RunDescription {
    /// Creates the description of a run of `suites` in the tree at `root`. Both arguments may be
    /// untrusted.
    pub fn of_suites<'a>(root: &str, suites: impl IntoIterator<Item = &'a str>) -> Self {
        Self::new(root, &Vec::from_iter(suites).join(", "))
    }

    /// Creates the subject for `suite` in the tree at `root`. Both may be untrusted.
    pub fn new(root: &str, suite: &str) -> Self {
        let tree = root
            .rsplit('/')
            .find(|name| !name.is_empty())
            .unwrap_or_default();
        Self {
            tree: untrusted_text(tree, MAX_NAME_LENGTH),
            suite: untrusted_text(suite, MAX_NAME_LENGTH),
        }
    }
}

impl ClusterActivity {
    /// The sums at this moment.
    pub fn sample(&self) -> ActivityTotals {
        let all = self
            .neighbors
            .iter()
            .map(|(_, activity)| activity)
            .chain([&self.own]);
        all.fold(ActivityTotals::default(), |sum, activity| ActivityTotals {
            machines: sum.machines + 1.0,
            rate: sum.rate + activity.rate(),
            running: sum.running + activity.tests.running as f32,
            queued: sum.queued + activity.tests.queued as f32,
        })
    }
}
