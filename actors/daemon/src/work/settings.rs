//! The settings of the Work port.

use std::ffi::OsString;
use std::num::NonZeroU16;
use std::path::PathBuf;
use std::time::Duration;

use flotilla_messages::{ConfinementLevel, TestCase};
use flotilla_sandbox::confine::JobNetwork;
use flotilla_sandbox::limits::JobLimits;
use flotilla_store::cleaning::RetentionPolicy;

use super::input_store::StoreSettings;

/// The maximum number of bytes queued for sending to one client: enough for the output of dozens of
/// failing tests.
pub const MAX_QUEUED_BYTES: usize = 128 << 20;

/// The settings for running the tests of peers.
#[derive(Clone, Debug)]
pub struct WorkSettings {
    /// The maximum size of the inputs kept on disk in bytes, counted in whole blocks.
    pub store_limit: u64,
    /// Blobs that were not used for this long are removed.
    pub store_age: Duration,
    /// The maximum size of all workspaces in bytes.
    pub workspace_limit: u64,
    /// Workspaces that were not used for this long are removed.
    pub workspace_age: Duration,
    /// The built-in shell's command, whose program is an absolute path. Empty: there is no built-in
    /// shell.
    pub builtin: Vec<OsString>,
    /// The command that spawns each job's [job process](flotilla_sandbox::job_process). If empty,
    /// all jobs are rejected.
    pub job_process: Vec<OsString>,
    /// The minimum confinement. Jobs use the best level available, and are rejected if that is
    /// weaker than this.
    pub confine: ConfinementLevel,
    /// Whether partial confinement only suffices if tests cannot signal this user's processes.
    pub must_block_signals: bool,
    /// The network access of the tests.
    pub network: JobNetwork,
    /// The limits of each job.
    pub limits: JobLimits,
    /// Variables that are set for all tests of peers. They override the client's.
    pub env: Vec<(OsString, OsString)>,
    /// How many clients are served concurrently.
    pub clients: NonZeroU16,
    /// How long a graceful shutdown waits for running tests.
    pub drain: Duration,
    /// The timeouts for clients.
    pub timeouts: ClientTimeouts,
    /// How long to hold back the result of a test that was killed by SIGTERM or SIGKILL. A batch
    /// system signals all processes of a job in arbitrary order. If this process is signalled next,
    /// the test was not at fault, and its result is never sent.
    pub hold_killed: Duration,
}

impl WorkSettings {
    /// Combines these directories with the store's limits. `user` is the user that tests run as, if
    /// different from this process's.
    pub fn store_settings(
        &self,
        blobs: PathBuf,
        work: PathBuf,
        user: Option<u32>,
    ) -> StoreSettings {
        let retention = RetentionPolicy {
            blob_age: self.store_age,
            workspace_age: self.workspace_age,
            workspace_limit: self.workspace_limit,
            min_free_disk: self.limits.free_disk,
        };
        StoreSettings {
            blobs,
            work,
            limit: self.store_limit,
            retention,
            user,
        }
    }
}

impl Default for WorkSettings {
    /// Keeps 10 GiB of blobs for 30 days and 20 GiB of workspaces for 14 days. Sets no built-in
    /// shell, job process or environment variables.
    fn default() -> Self {
        Self {
            store_limit: 10 << 30,
            store_age: Duration::from_hours(30 * 24),
            workspace_limit: 20 << 30,
            workspace_age: Duration::from_hours(14 * 24),
            builtin: Vec::new(),
            job_process: Vec::new(),
            confine: ConfinementLevel::Partial,
            must_block_signals: true,
            network: JobNetwork::default(),
            limits: JobLimits::for_slots(1),
            env: Vec::new(),
            // 16, which is twice the number of links that one key may have.
            clients: NonZeroU16::MIN.saturating_add(15),
            drain: Duration::from_mins(1),
            timeouts: ClientTimeouts::default(),
            hold_killed: Duration::ZERO,
        }
    }
}

/// The timeouts that keep a client from blocking this machine or other clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClientTimeouts {
    /// From the start of the client's turn until its packet arrives. The client may have to scan
    /// its inputs first.
    pub packet: Duration,
    /// Between two packs, while blobs are outstanding.
    pub pack: Duration,
    /// For holding no leases while another client is waiting.
    pub idle: Duration,
    /// For a single test, regardless of the timeout that it requests.
    pub test: Duration,
}

impl ClientTimeouts {
    /// Caps all of a test's timeouts at this machine's limit. Returns whether the test's main
    /// timeout was reduced.
    pub(super) fn cap(&self, case: &mut TestCase) -> bool {
        let is_capped = case.timeout > self.test;
        for command in case.preparing_commands_mut() {
            command.timeout = self.test.min(command.timeout);
        }
        for time in [&mut case.timeout].into_iter().chain(&mut case.term_grace) {
            *time = self.test.min(*time);
        }
        is_capped
    }
}

impl Default for ClientTimeouts {
    /// One minute, except 30 s for an idle client, and one hour for a
    /// test.
    fn default() -> Self {
        let minute = Duration::from_mins(1);
        Self {
            packet: minute,
            pack: minute,
            idle: minute / 2,
            test: 60 * minute,
        }
    }
}
