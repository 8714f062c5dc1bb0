//! The section `work` of the settings: how a machine runs the tests of others. `peerd` and `runner worker` both have it.

use std::collections::BTreeMap;
use std::net::{Ipv6Addr, SocketAddr};
use std::num::{NonZeroU16, NonZeroU32};
use std::path::Path;
use std::time::Duration;

use flotilla_daemon::work::{Patience, WorkSettings};
use flotilla_messages::Extent;
use flotilla_options::options;
use flotilla_run::helper_commands::{job_process_command, shell_command};
use flotilla_sandbox::confine::JobNetwork;
use flotilla_sandbox::limits::JobLimits;
use serde::{Deserialize, Serialize};

options! {
    /// Section `work`.
    #[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
    #[cfg_attr(test, derive(schemars::JsonSchema))]
    #[serde(default, deny_unknown_fields, rename_all = "kebab-case", expecting = "a table")]
    pub struct Work {
        /// Address for runners of trusted peers; without IPv6, 0.0.0.0 is used.
        pub address: SocketAddr,
        /// How many tests run at once [default: one per processor].
        pub jobs: Option<NonZeroU16>,
        /// How clients share this machine: fair (test by test) or serial (one whole run after the other).
        pub share: ShareMode,
        /// How many clients are served at once if sharing is fair; others wait.
        pub max_clients: NonZeroU16,
        /// Disk space in GiB, in the home directory, for tests and engines received from peers.
        pub store_limit: NonZeroU32,
        /// Days after which received files that were not used are removed.
        pub store_days: NonZeroU16,
        /// Disk space in GiB for the workspaces of all peers.
        pub workspace_limit: NonZeroU32,
        /// Days without a connection after which a peer's workspace is removed.
        pub workspace_days: NonZeroU16,
        /// The least confinement that this machine accepts for peers' tests: full, partial or off. The best that works is used.
        pub confine: LeastConfinement,
        /// The network of peers' tests: none, loopback (one of their own) or host.
        pub network: TestNetwork,
        /// Memory in MiB that the tests of all jobs may use together [default: three quarters of this machine's].
        pub max_memory: Option<NonZeroU32>,
        /// Maximum number of processes and threads of a job [default: 1024, and 128 for each test that runs at once].
        pub max_processes: Option<NonZeroU32>,
        /// Disk space in MiB for the files that the tests of a job write [default: 8192].
        pub max_disk: Option<NonZeroU32>,
        /// A job ends if fewer MiB are free on the disk; at most 5 % of its size count [default: 1024].
        pub min_free_disk: Option<u32>,
        /// Maximum duration of a job in seconds [default: 21600, six hours].
        pub max_job_seconds: Option<NonZeroU32>,
        /// Maximum duration of a test in seconds; a test that needs more goes back to its client.
        pub max_test_seconds: NonZeroU32,
        /// Seconds for which `peerd stop` and `peerd restart` let running tests end.
        pub drain: u32,
        /// Environment variables for peers' tests, in addition to PATH, HOME, TMPDIR and the runner's harmless ones.
        pub env: BTreeMap<String, String> [table key_only],
    }
}

/// How clients share a machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum ShareMode {
    /// Each client has an equal part of the job slots.
    Fair,
    /// One client at a time, in order of arrival.
    Serial,
}

/// The least confinement of tests that a machine accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum LeastConfinement {
    /// Namespaces, Landlock and seccomp.
    Full,
    /// Landlock and seccomp are enough.
    Partial,
    /// Tests run even if they cannot be confined.
    Off,
}

impl From<LeastConfinement> for Extent {
    fn from(least: LeastConfinement) -> Self {
        match least {
            LeastConfinement::Full => Self::Full,
            LeastConfinement::Partial => Self::Partial,
            LeastConfinement::Off => Self::Off,
        }
    }
}

/// The network of peers' tests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum TestNetwork {
    /// Neither IPv4 nor IPv6.
    None,
    /// A loopback interface that only the job has.
    Loopback,
    /// The network of this machine.
    Host,
}

impl From<TestNetwork> for JobNetwork {
    fn from(network: TestNetwork) -> Self {
        match network {
            TestNetwork::None => Self::None,
            TestNetwork::Loopback => Self::Loopback,
            TestNetwork::Host => Self::Host,
        }
    }
}

impl Default for Work {
    fn default() -> Self {
        Self {
            address: SocketAddr::from((Ipv6Addr::UNSPECIFIED, 9992)),
            jobs: None,
            share: ShareMode::Fair,
            max_clients: NonZeroU16::MIN.saturating_add(15),
            store_limit: NonZeroU32::MIN.saturating_add(9),
            store_days: NonZeroU16::MIN.saturating_add(29),
            workspace_limit: NonZeroU32::MIN.saturating_add(19),
            workspace_days: NonZeroU16::MIN.saturating_add(13),
            confine: LeastConfinement::Partial,
            network: TestNetwork::Loopback,
            max_memory: None,
            max_processes: None,
            max_disk: None,
            min_free_disk: None,
            max_job_seconds: None,
            max_test_seconds: NonZeroU32::MIN.saturating_add(3599),
            drain: 60,
            env: BTreeMap::new(),
        }
    }
}

impl Work {
    /// The number of tests at a time.
    pub fn jobs(&self) -> u16 {
        let processors = || std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
        self.jobs.map_or_else(
            || u16::try_from(processors()).unwrap_or(u16::MAX),
            NonZeroU16::get,
        )
    }

    /// The number of clients at a time.
    pub fn clients(&self) -> NonZeroU16 {
        match self.share {
            ShareMode::Fair => self.max_clients,
            ShareMode::Serial => NonZeroU16::MIN,
        }
    }

    /// The limits of each job.
    pub fn limits(&self) -> JobLimits {
        let default = JobLimits::for_slots(self.jobs());
        let number = |value: NonZeroU32| u64::from(value.get());
        JobLimits {
            memory: self
                .max_memory
                .map_or(default.memory, |mib| number(mib) << 20),
            processes: self.max_processes.map_or(default.processes, number),
            disk: self.max_disk.map_or(default.disk, |mib| number(mib) << 20),
            free_disk: self
                .min_free_disk
                .map_or(default.free_disk, |mib| u64::from(mib) << 20),
            time: self
                .max_job_seconds
                .map(number)
                .map_or(default.time, Duration::from_secs),
            ..default
        }
    }

    /// Returns the settings for the tests of other machines. `program` is this one: their built-in shell.
    pub fn settings(&self, program: Option<&Path>) -> WorkSettings {
        let days = |days: NonZeroU16| Duration::from_secs(u64::from(days.get()) * 24 * 60 * 60);
        let gib = |gib: NonZeroU32| u64::from(gib.get()) << 30;
        let variable = |(name, value): (&String, &String)| (name.into(), value.into());
        WorkSettings {
            builtin: program.map(shell_command).unwrap_or_default(),
            job_process: job_process_command(),
            confine: self.confine.into(),
            network: self.network.into(),
            limits: self.limits(),
            store_limit: gib(self.store_limit),
            store_age: days(self.store_days),
            workspace_limit: gib(self.workspace_limit),
            workspace_age: days(self.workspace_days),
            clients: self.clients(),
            patience: Patience {
                test: Duration::from_secs(self.max_test_seconds.get().into()),
                ..Patience::default()
            },
            drain: Duration::from_secs(self.drain.into()),
            env: self.env.iter().map(variable).collect(),
            ..WorkSettings::default()
        }
    }
}
