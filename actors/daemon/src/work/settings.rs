//! The settings of the Work port.

use std::ffi::OsString;
use std::num::NonZeroU16;
use std::path::PathBuf;
use std::time::Duration;

use flotilla_messages::{Extent, TestCase};
use flotilla_sandbox::confine::JobNetwork;
use flotilla_sandbox::limits::JobLimits;
use flotilla_store::cleaning::Retention;

use super::input_store::StorePaths;

/// The maximum number of bytes that may wait for one client: enough for the output of dozens of failing tests.
pub const OUTGOING: usize = 128 << 20;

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
    /// The built-in shell's command, whose program is an absolute path. Empty: there is no built-in shell.
    pub builtin: Vec<OsString>,
    /// The command that starts the [job process](flotilla_sandbox::job_process) of each job. Empty: all jobs are refused.
    pub job_process: Vec<OsString>,
    /// Jobs are confined as well as this machine can, and refused if that is less than this.
    pub confine: Extent,
    /// The network of the tests.
    pub network: JobNetwork,
    /// The limits of each job.
    pub limits: JobLimits,
    /// Variables that are set for all tests of peers. They override the client's.
    pub env: Vec<(OsString, OsString)>,
    /// How many clients are served at a time.
    pub clients: NonZeroU16,
    /// How long a shutdown that drains waits for running tests.
    pub drain: Duration,
    /// The timeouts for clients.
    pub patience: Patience,
    /// How long the result of a test that SIGTERM or SIGKILL has ended is held back. A batch system signals all processes
    /// of a job, in any order: if this one is next, the result is not the test's own, and is never sent.
    pub hold_killed: Duration,
}

impl WorkSettings {
    /// Returns these directories with the limits of the store. `user` is that of tests, if not that of this process.
    pub fn store_paths(&self, blobs: PathBuf, work: PathBuf, user: Option<u32>) -> StorePaths {
        let retention = Retention {
            blob_age: self.store_age,
            workspace_age: self.workspace_age,
            workspace_limit: self.workspace_limit,
            free_disk: self.limits.free_disk,
        };
        StorePaths {
            blobs,
            work,
            limit: self.store_limit,
            retention,
            user,
        }
    }
}

impl Default for WorkSettings {
    /// 10 GiB of blobs for 30 days, 20 GiB of workspaces for 14, no built-in shell, no job process, no variables.
    fn default() -> Self {
        Self {
            store_limit: 10 << 30,
            store_age: Duration::from_secs(30 * 24 * 60 * 60),
            workspace_limit: 20 << 30,
            workspace_age: Duration::from_secs(14 * 24 * 60 * 60),
            builtin: Vec::new(),
            job_process: Vec::new(),
            confine: Extent::Partial,
            network: JobNetwork::default(),
            limits: JobLimits::for_slots(1),
            env: Vec::new(),
            // Twice the links that one key may have.
            clients: NonZeroU16::MIN.saturating_add(15),
            drain: Duration::from_secs(60),
            patience: Patience::default(),
            hold_killed: Duration::ZERO,
        }
    }
}

/// The time limits for a client that this machine or another client waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Patience {
    /// From its turn to its packet. It may have to scan its inputs first.
    pub packet: Duration,
    /// From one pack to the next, while blobs are wanted.
    pub pack: Duration,
    /// For each MiB of a blob from another peer. After that the client sends the blob.
    pub piece: Duration,
    /// Without any lease, while another client waits.
    pub idle: Duration,
    /// For one test, whatever time limit it asks for.
    pub test: Duration,
}

impl Patience {
    /// Cuts the times that a test asks for. Returns whether its time limit was among them.
    pub(super) fn cut(&self, case: &mut TestCase) -> bool {
        let is_cut = case.timeout > self.test;
        for command in case.preparing_commands_mut() {
            command.timeout = self.test.min(command.timeout);
        }
        for time in [&mut case.timeout].into_iter().chain(&mut case.term_grace) {
            *time = self.test.min(*time);
        }
        is_cut
    }
}

impl Default for Patience {
    /// One minute; half a minute for an idle client, 1.25 s for another peer, and an hour for a test.
    fn default() -> Self {
        let minute = Duration::from_secs(60);
        Self {
            packet: minute,
            pack: minute,
            piece: Duration::from_millis(1250),
            idle: minute / 2,
            test: 60 * minute,
        }
    }
}
