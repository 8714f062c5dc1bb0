//! Where tests run.

use std::net::SocketAddr;
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::str::FromStr;

use clap::Args;
use flotilla_messages::SshHost;
use flotilla_options::paths::{OnePath, PathList};
use flotilla_options::{heading, option_group, options};
use flotilla_suites::split_words;
use flotilla_suites::syntax::shlex::SplitError;
use serde::Serialize;

use super::executors::{CacheMode, Checked, LaunchTable, RemoteTable, RemoteUrl};

option_group! {
    /// Where tests run.
    #[command(next_help_heading = heading::OTHER_MACHINES)]
    pub struct Machines {
        /// Number of tests to run in parallel; 0 means one per processor [default: 0].
        #[arg(short, long, value_name = "N", help_heading = heading::EXECUTION)]
        pub jobs: Option<usize>,

        /// Number of tests marked HEAVY to run in parallel [default: 1].
        #[arg(long, value_name = "N", help_heading = heading::EXECUTION)]
        pub max_heavy_tests: Option<NonZeroUsize>,

        /// Also run tests on peers, the machines with peerd that trust this one. If that is not possible, say why
        /// [default on Linux, if peerd is running].
        #[arg(long, overrides_with = "no_network")]
        pub network: bool [clears "no-network"],

        /// Run all tests on this machine.
        #[arg(long, alias = "nonetwork", conflicts_with = "peer")]
        pub no_network: bool [clears "network"],

        /// Also run tests on this peer, from the start, and on no other peers. The two machines must trust each
        /// other. Can be repeated.
        #[arg(long, value_name = "HOST[:PORT]")]
        pub peer: Vec<String> [clears "no-network"],

        /// Number of tests to run in parallel on this machine; 0 runs all tests on other machines [default: as -j].
        #[arg(long, value_name = "N")]
        pub local_jobs: Option<usize>,

        /// Use peers only in runs that last longer than this, in seconds [default: as soon as they are expected to
        /// save time; 0 with --peer or --local-jobs=0].
        #[arg(long, value_name = "SECONDS")]
        pub network_min_seconds: Option<u32>,

        /// Stop using a peer if it makes no progress for this many seconds beyond the time limits of its tests
        /// [default: 120].
        #[arg(skip)]
        pub peer_timeout: Option<u32> [key_only],

        /// The arguments with which an engine that is a script prints its version. A machine on which it prints
        /// something else is not used; an empty list turns the check off [default: --version].
        #[arg(skip)]
        pub fingerprint_args: Option<Vec<String>> [key_only],

        /// If peers repeatedly go down while they run a test, try that test alone on a peer up to N times. After that,
        /// it is reported as an infrastructure error [default: 3].
        #[arg(skip)]
        pub infra_retries: Option<u32> [key_only],

        /// With --local-jobs=0, wait this many seconds for a peer to come back when none is left [default: 60].
        #[arg(long, value_name = "SECONDS")]
        pub infra_wait: Option<u32>,

        /// A further file or directory that the tests need. It is sent to peers, and is readable with --sandbox.
        /// If it is outside the tree, the tree's symlinks may lead to it. Can be repeated.
        #[arg(long, value_name = "PATH")]
        #[serde(with = "PathList")]
        pub inputs: Vec<PathBuf> [secret append],

        /// Also pass this environment variable to tests on peers and in the sandbox. Can be repeated.
        #[arg(long, value_name = "NAME")]
        pub env: Vec<String> [secret append],

        /// Directory with this machine's identity (see peerd) [default: FLOTILLA_HOME, or flotilla in the user's data
        /// directory].
        #[arg(long, value_name = "DIR")]
        #[serde(with = "OnePath")]
        pub home: Option<PathBuf> [typed_only],

        /// The options for ssh, Slurm and Remote Execution, as they were typed.
        #[arg(skip)] #[serde(skip)]
        pub executors: ExecutorOptions [none],

        /// The workers that the run starts: the table `[launch]` with those options.
        #[arg(skip)] #[serde(skip)]
        pub launch: LaunchTable [none],

        /// The server of the Remote Execution API: the table `[remote]` with those options.
        #[arg(skip)] #[serde(skip)]
        pub remote: RemoteTable [none],
    }
}

impl Machines {
    /// Whether the run opens a port for workers that join.
    pub fn listens(&self) -> bool {
        !self.no_network && self.launch.join.listen.is_some()
    }
}

options! {
    /// The options for machines without a daemon. They override the tables `[launch]` and `[remote]` of `runner.toml`.
    #[derive(Clone, Debug, Default, PartialEq, Args, Serialize)]
    #[serde(rename_all = "kebab-case")]
    #[command(next_help_heading = heading::EXECUTORS)]
    pub struct ExecutorOptions {
        /// Also run tests on these hosts by ssh, separated by commas. They need nothing installed. Can be repeated.
        #[arg(long, value_name = "[USER@]HOST[:PORT][*JOBS]", value_delimiter = ',', conflicts_with = "no_network")]
        pub ssh: Vec<Checked<SshHost>>,

        /// Also run tests in N jobs of Slurm. Each job, called a pilot, takes tests until the run ends.
        #[arg(long, value_name = "N", conflicts_with = "no_network")]
        pub slurm: Option<u16>,

        /// More arguments for sbatch, such as '--partition=short --cpus-per-task=16'. Can be repeated.
        #[arg(long, value_name = "ARGS", allow_hyphen_values = true)]
        pub slurm_args: Vec<Checked<SbatchWords>>,

        /// The address to which the jobs of Slurm connect back, such as 0.0.0.0:7000 [default: any port of all
        /// addresses].
        #[arg(long, value_name = "ADDR:PORT")]
        pub slurm_listen: Option<Checked<SocketAddr>>,

        /// Also run tests on the worker that this shell command starts, such as 'docker exec -i NAME runner worker'.
        /// Can be repeated.
        #[arg(long, value_name = "COMMAND", conflicts_with = "no_network")]
        pub launch: Vec<String>,

        /// Also run tests on the workers that connect to this address, such as 0.0.0.0:7000, with 'runner worker --join'.
        /// Both sides read a secret from FLOTILLA_JOIN_SECRET; 'runner worker --new-secret' makes one.
        #[arg(long, value_name = "ADDR:PORT", conflicts_with = "no_network")]
        pub listen: Option<Checked<SocketAddr>>,

        /// Accept only workers with this --join-id, such as the number of the CI run.
        #[arg(long, value_name = "ID")]
        pub join_id: Option<String>,

        /// Read the secret of --listen from this file instead, which must have the mode 0600.
        #[arg(long, value_name = "FILE")]
        #[serde(with = "OnePath")]
        pub join_secret_file: Option<PathBuf>,

        /// Also run tests on this server of the Remote Execution API. The table remote in runner.toml has further settings.
        #[arg(long, value_name = "grpc[s]://HOST[:PORT][/INSTANCE]", conflicts_with = "no_network")]
        pub remote: Option<Checked<RemoteUrl>>,

        /// Whether to skip a test that has already passed on the server of --remote with the same files and command.
        /// V8's tests also need a fixed --random-seed for that [default: off].
        #[arg(long, value_name = "off|read|on")]
        pub remote_cache: Option<CacheMode>,
    }
}

/// One value of `--slurm-args`, split as a shell would split it.
#[derive(Clone, Debug, PartialEq)]
pub struct SbatchWords(pub Vec<String>);

impl FromStr for SbatchWords {
    type Err = SplitError;

    fn from_str(text: &str) -> Result<Self, SplitError> {
        split_words(text).map(Self)
    }
}
