//! Runs a pool in a separate, confined process. There is one for each client job.
//!
//! ```text
//!  peerd or worker           supervisor           job process                   tests
//!  JobProcess ────starts───▶ checks limits ─────▶ confined; init of the job ──▶ ...
//!     │ ▲                    ends what is left    relay ◀──▶ ProcessRunner*
//!     │ └─────────────── JobEvent (stdout) ─────────┘ ▲
//!     └───────────────── JobOrder (stdin) ────────────┘
//! ```
//!
//! There are two processes because only a child can be init of a new PID namespace. This also
//! leaves the supervisor outside the confinement, where tests cannot reach it. If either exits
//! early, it writes the reason to standard error.
//!
//! Invariants: the job ends when the order pipe is closed, including when its owner dies. Once the
//! supervisor has exited, none of the job's processes remain. The owner never opens a file named by
//! a test case, and does not trust events.
//!
//! This file defines the frames exchanged between a job process and its owner. Both are the same
//! program, so the format is unversioned.
//!
//! Before the first test, a job checks that the engine starts in the tests' environment. It runs
//! the shell (`d8` or `--shell`) on `/dev/null`, Node's binary with `--version`, and the binary of
//! a project's own GoogleTest suite with `--gtest_list_tests`. If any of these commands crashes,
//! exits with code 126 or 127, or takes a minute, the peer isn't used for any suite. Other
//! programs, such as V8's `cctest` and `inspector-test`, are not checked in advance, so if one is
//! broken, only its own tests fail.

mod handle;
mod probes;
mod relay;
mod supervisor;

use std::ffi::OsString;
use std::io::{self, Read};
use std::num::NonZeroUsize;

use bytes::BytesMut;
use flotilla_messages::ExecSettings;
use flotilla_messages::packet::{NativeEngine, SystemConditions};
use flotilla_messages::port::work::{RemoteLease, RemoteLeaseResult};
use flotilla_messages::wire::{FrameCodec, FrameLimits};
use flotilla_os::process::RunId;
use flotilla_pool::pool::ClientPathMap;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

pub use self::handle::{BestConfinement, JobEventHandlers, JobProcess, JobProcessError, detect};
pub use self::probes::probe_failure;
pub use self::supervisor::main;
use crate::confine::ConfinementPolicy;
use crate::limits::{Cgroup, JobLimits};

/// The capacity of a pipe in bytes.
const PIPE_CAPACITY: usize = 64 << 10;
/// The size limits for frames whose content no other machine controls.
const LOCAL_FRAME_LIMITS: FrameLimits = FrameLimits {
    wire: 1 << 30,
    body: 1 << 30,
};

/// The size limits for events. They are those of a link, since results must fit there anyway.
const EVENT_LIMITS: FrameLimits = FrameLimits::ESTABLISHED;

/// The supervisor's exit code if the job cannot continue regardless of which tests run. After any
/// other exit, a new job may succeed.
const EXIT_UNFIT: u8 = 3;

/// Everything that a job process needs before its first lease. Paths are absolute, and need not be
/// UTF-8.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct JobSetup {
    /// The job's ID.
    pub run: RunId,
    /// What tests may access.
    pub confinement: ConfinementPolicy,
    /// The tests' resource limits; `None` if the job only checks that confinement works.
    pub limits: Option<JobLimits>,
    /// The number of tests that run at a time.
    pub jobs: NonZeroUsize,
    /// The directory that commands run in.
    pub root: OsString,
    /// The directory for files generated for tests.
    pub scratch: OsString,
    /// The whole environment of the tests.
    pub env: Vec<(OsString, OsString)>,
    /// The built-in shell's command.
    pub builtin: Vec<OsString>,
    /// How the tests are executed.
    pub exec: ExecSettings,
    /// The client's paths; `None` if the job only checks that confinement works.
    pub client: Option<ClientPathMap>,
    /// The client's programs. Their probes and fingerprints are checked before the job is ready.
    pub native: NativeEngine,
    /// The conditions of the client's tests.
    pub conditions: SystemConditions,
}

impl JobSetup {
    /// Returns a minimal setup with one slot.
    pub fn bare(confinement: ConfinementPolicy) -> Self {
        Self {
            run: RunId::random(),
            confinement,
            limits: None,
            jobs: NonZeroUsize::MIN,
            root: "/".into(),
            scratch: OsString::new(),
            env: Vec::new(),
            builtin: Vec::new(),
            exec: ExecSettings::default(),
            client: None,
            native: NativeEngine::here(),
            conditions: SystemConditions::default(),
        }
    }

    /// Returns the job's cgroup, if it has one.
    fn cgroup(&self) -> Option<Cgroup> {
        Some(self.limits.as_ref()?.cgroups.as_ref()?.for_job(&self.run))
    }
}

/// A frame to the job process, after its setup.
#[derive(Debug, Serialize, Deserialize)]
enum JobOrder {
    /// Run a test, ahead of the queued ones if it is urgent.
    Run {
        lease: Box<RemoteLease>,
        urgent: bool,
    },
    Withdraw(Vec<u64>),
    /// Return the leases that are waiting for a thread.
    Reclaim,
}

/// A frame from the job process. The numbers are lease IDs. A client's test could forge one, so this is
/// public for the fuzzer.
#[derive(Debug, Serialize, Deserialize)]
pub enum JobEvent {
    /// The job process is confined, and the probes have succeeded.
    Ready,
    /// A test has started.
    Started(u64),
    /// A lease has ended.
    Finished {
        /// The lease.
        lease: u64,
        /// The lease's result.
        ending: Box<RemoteLeaseResult>,
    },
    /// The reply to `Reclaim`. No results will be sent for these leases.
    Reclaimed(Vec<u64>),
    /// An engine cannot run any test, for this reason.
    EngineFailed(String),
}

/// Reads exactly one frame from the owner, without buffering, because two processes read from the
/// pipe in succession.
fn read_frame<T: DeserializeOwned>(mut pipe: impl Read) -> io::Result<T> {
    let mut length = [0; 4];
    pipe.read_exact(&mut length)?;
    let mut frame = length.to_vec();
    pipe.take(u32::from_be_bytes(length).into())
        .read_to_end(&mut frame)?;
    let decoded = FrameCodec::new(LOCAL_FRAME_LIMITS)
        .decode(&mut BytesMut::from(&frame[..]))
        .map_err(io::Error::other)?;
    decoded.ok_or_else(|| io::ErrorKind::UnexpectedEof.into())
}
