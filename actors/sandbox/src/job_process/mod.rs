//! A pool in a confined process of its own: one for each job of a client, and for `runner --sandbox`.
//!
//! ```text
//!  peerd or runner           supervisor           job process                   tests
//!  JobProcess ────starts───▶ checks limits ─────▶ confined; init of the job ──▶ ...
//!     │ ▲                    ends what is left    relay ◀──▶ ProcessRunner*
//!     │ └─────────────── JobEvent (stdout) ─────────┘ ▲
//!     └───────────────── JobOrder (stdin) ────────────┘
//! ```
//!
//! There are two processes because only a child can be init of a new PID namespace. That leaves the supervisor outside
//! the confinement, where tests cannot reach it. Both write the reason for an early end to standard error.
//!
//! Invariants: the job ends when the pipe for orders is closed, also by the death of its owner. When the supervisor has
//! exited, no process of the job is left. The owner opens no file that a test case names, and does not trust events.
//!
//! This file has the frames between a job process and its owner. Both are the same program, so these have no version.

mod handle;
mod listing;
mod probes;
mod relay;
mod supervisor;

use std::ffi::OsString;
use std::io::{self, Read};
use std::num::NonZeroUsize;
use std::path::Path;
use std::time::SystemTime;

use bytes::BytesMut;
use flotilla_execution::pool::ClientPaths;
use flotilla_messages::port::work::{RemoteEnding, RemoteLease};
use flotilla_messages::wire::{Codec, Limits};
use flotilla_messages::{CaseId, ExecSettings, PrintedTo, TestName};
use flotilla_os::process::{Launcher, RunId};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;

pub use self::handle::{BestConfinement, JobOwner, JobProcess, JobProcessError, detect};
pub use self::listing::list_confined;
pub use self::probes::probe_failure;
pub use self::supervisor::main;
use crate::confine::Confinement;
use crate::limits::{Cgroup, JobLimits};

/// The capacity of a pipe in bytes.
const PIPE: usize = 64 << 10;
/// The size limits of frames that no other machine has a say in.
const LARGE: Limits = Limits {
    wire: 1 << 30,
    body: 1 << 30,
};

/// The supervisor's exit code if the job cannot go on whichever tests run. After any other end, a new job may succeed.
const UNFIT: u8 = 3;

/// Everything that a job process needs before its first lease. Paths are absolute, and need not be UTF-8.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct JobSetup {
    /// The job's identity.
    pub run: RunId,
    /// What tests may access.
    pub confinement: Confinement,
    /// How much they may use; `None` for this machine's own tests.
    pub limits: Option<JobLimits>,
    /// The number of tests that run at a time.
    pub jobs: NonZeroUsize,
    /// The directory that commands run in.
    pub root: OsString,
    /// The directory of files that are put together for tests.
    pub scratch: OsString,
    /// The whole environment of the tests.
    pub env: Vec<(OsString, OsString)>,
    /// The built-in shell's command.
    pub builtin: Vec<OsString>,
    /// How the tests are executed.
    pub exec: ExecSettings,
    /// Whether to pass on what tests print at once.
    pub viewed: bool,
    /// The paths of the client, if the tests are those of another machine.
    pub client: Option<ClientPaths>,
    /// Commands that must run before the job is ready. Each program is relative to the root.
    pub probes: Vec<Vec<String>>,
    /// What the engines that are scripts must answer before that.
    pub fingerprints: Vec<flotilla_messages::packet::EngineFingerprint>,
}

impl JobSetup {
    /// Returns the setup of a job with one slot and nothing else.
    pub fn bare(confinement: Confinement) -> Self {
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
            viewed: false,
            client: None,
            probes: Vec::new(),
            fingerprints: Vec::new(),
        }
    }

    /// Returns the setup of a job process for this machine's own commands. The directory `tmp` is their HOME and TMPDIR.
    pub fn for_sandbox(mut confinement: Confinement, launcher: &Launcher, tmp: &Path) -> Self {
        confinement.write.push(tmp.into());
        let mut env = launcher.env().to_vec();
        env.extend(["HOME", "TMPDIR"].map(|name| (name.into(), tmp.into())));
        Self {
            root: launcher.root().as_os_str().into(),
            scratch: tmp.into(),
            env,
            ..Self::bare(confinement)
        }
    }

    /// Returns the job's cgroup, if it gets one.
    fn cgroup(&self) -> Option<Cgroup> {
        Some(self.limits.as_ref()?.cgroups.as_ref()?.for_job(&self.run))
    }

    /// Returns the codec for events. A result for a client has to fit into a frame of its link anyway.
    fn event_codec(&self) -> Codec {
        Codec::new(if self.client.is_some() {
            Limits::ESTABLISHED
        } else {
            LARGE
        })
    }
}

/// A frame to the job process, after its setup.
#[derive(Debug, Serialize, Deserialize)]
enum JobOrder {
    /// Run a test; if it is urgent, before those that wait.
    Run {
        lease: Box<RemoteLease>,
        urgent: bool,
    },
    Withdraw(Vec<u64>),
    /// Give back the leases that wait for a thread.
    Reclaim,
    /// End all tests, and start no more.
    Stop {
        kill: bool,
    },
    /// Stop the tests and their clocks.
    Pause,
    Resume,
    /// Send what the running tests have printed.
    ShowOutputs,
}

/// A frame from the job process. Numbers are those of leases.
#[derive(Debug, Serialize, Deserialize)]
enum JobEvent {
    /// The job process is confined, and the probes have succeeded.
    Ready,
    Started(u64),
    /// `started` is the field of the output that is not serialized with it.
    Finished {
        lease: u64,
        ending: Box<RemoteEnding>,
        started: Option<SystemTime>,
    },
    /// The answer to `Reclaim`. These leases get no result.
    SelectionSnapshot(Vec<u64>),
    /// This event and the next two are calls of the owner's viewer.
    OutputStarts(TestName),
    Printed(PrintedTo, ByteBuf),
    OutputEnds,
    /// An engine cannot run any test, for this reason.
    SmokeTestFailed(String),
    /// The answer to `ShowOutputs`, and without outputs to `Pause`.
    Answer(Vec<(CaseId, Vec<u8>)>),
}

/// Reads one frame of the owner, and not a byte more: two processes read from the pipe, one after the other.
fn read_frame<T: DeserializeOwned>(mut pipe: impl Read) -> io::Result<T> {
    let mut length = [0; 4];
    pipe.read_exact(&mut length)?;
    let mut frame = length.to_vec();
    pipe.take(u32::from_be_bytes(length).into())
        .read_to_end(&mut frame)?;
    let decoded = Codec::new(LARGE)
        .decode(&mut BytesMut::from(&frame[..]))
        .map_err(io::Error::other)?;
    decoded.ok_or_else(|| io::ErrorKind::UnexpectedEof.into())
}
