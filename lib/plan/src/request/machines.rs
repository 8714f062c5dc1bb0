//! Where tests run.

use std::net::SocketAddr;
use std::num::{NonZeroU16, NonZeroUsize};
use std::path::{Path, PathBuf};
use std::str::FromStr;

use clap::Args;
use clap::builder::{PathBufValueParser, TypedValueParser};
use flotilla_messages::SshHost;
use flotilla_options::Seconds;
use flotilla_options::{heading, option_group, options};
use flotilla_store::exclusion::{ExclusionError, ExclusionPattern};
use flotilla_suites::split_words;
use flotilla_suites::syntax::shlex::SplitError;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize};

use super::executors::{ActionCacheMode, LaunchTable, RemoteTable, RemoteUrl, ValidatedString};

fn parse_jobs(text: &str) -> Result<usize, &'static str> {
    if text == "auto" {
        return Ok(0);
    }
    if let Some(percent) = text.strip_suffix('%') {
        let percent: NonZeroU16 = percent
            .parse()
            .map_err(|_| "expected a whole percentage above 0, such as 50%")?;
        let processors = std::thread::available_parallelism().map_or(1, NonZeroUsize::get);
        return Ok((processors * usize::from(percent.get()) / 100).max(1));
    }
    text.parse()
        .map_err(|_| "expected a number, a percentage, or auto")
}

/// Returns the pattern of an input that is written as `!PATTERN`.
pub(super) fn exclusion(input: &Path) -> Option<&str> {
    input.to_str()?.strip_prefix('!')
}

fn check_input(input: PathBuf) -> Result<PathBuf, ExclusionError> {
    if let Some(pattern) = exclusion(&input) {
        ExclusionPattern::check(pattern)?;
    }
    Ok(input)
}

fn input_list<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<PathBuf>, D::Error> {
    let inputs = Vec::<PathBuf>::deserialize(from)?;
    // An empty path would stand for the root, with all of its hidden files.
    if inputs.contains(&PathBuf::new()) {
        return Err(D::Error::custom("an input cannot be empty"));
    }
    let checked: Result<_, _> = inputs.into_iter().map(check_input).collect();
    checked.map_err(D::Error::custom)
}

option_group! {
    /// Where tests run.
    #[command(next_help_heading = heading::OTHER_MACHINES)]
    pub struct MachineOptions {
        /// Number of tests to run in parallel; auto or 0 means one per processor, and 50% half of
        /// that [default: auto].
        #[arg(short, long, value_parser = parse_jobs, value_name = "N", help_heading = heading::EXECUTION)]
        pub jobs: Option<usize>,

        /// Number of tests marked HEAVY to run in parallel [default: 1].
        #[arg(long, value_name = "N", help_heading = heading::EXECUTION)]
        pub max_heavy_tests: Option<NonZeroUsize>,

        /// Distribute tests to peers (machines that run peerd and trust this one), even if that sends
        /// them the project. Ignored files are only sent if they are beside the tests or the
        /// engine, or your settings refer to them. Without this, peers only get the suites that
        /// need no consent.
        #[arg(long, overrides_with = "no_network")]
        pub network: bool [clears "no-network"],

        /// Run all tests on this machine, like `network = false` in runner.toml.
        #[arg(long, alias = "nonetwork", conflicts_with = "peer")]
        pub no_network: bool [clears "network", command_line_only],

        /// Whether suites that need the project may run on other machines, which then get its
        /// files. Ignored files are only sent if they are beside the tests or the engine, or your
        /// settings refer to them. A suite.toml can override this [default: only if the run asks
        /// for other machines].
        #[arg(skip)]
        pub distribute: Option<bool> [key_only],

        /// Use this peer instead of choosing peers automatically: a name from `runner peers`, a host
        /// name or an address. It is used from the start of the run. The two machines must trust each
        /// other. Can be repeated.
        #[arg(long, value_name = "HOST[:PORT]")]
        pub peer: Vec<String> [clears "no-network"],

        /// Number of tests to run in parallel on this machine; 0 runs all tests on other machines
        /// [default: same as -j].
        #[arg(long, value_name = "N")]
        pub local_jobs: Option<usize>,

        /// Use peers only in runs that last longer than this [default: 1, or 0 if
        /// the command line specifies other machines or the history shows that the run is long].
        #[arg(long, value_name = "TIME")]
        pub network_min_seconds: Option<Seconds>,

        /// Stop using a peer if it makes no progress for this long beyond the timeouts of
        /// its tests [default: 120].
        #[arg(skip)]
        pub peer_timeout: Option<Seconds> [key_only],

        /// Arguments that make an engine, or its wrapper script, print its version. Machines that report a
        /// different version are skipped. Set this to an empty list to disable the check [default:
        /// --version].
        #[arg(skip)]
        pub fingerprint_args: Option<Vec<String>> [key_only],


        /// With --local-jobs=0, how long to wait for a peer to reconnect after all peers
        /// have been lost [default: 60].
        #[arg(long, value_name = "TIME")]
        pub infra_wait: Option<Seconds>,

        /// An additional file or directory that the tests need. It is sent to peers, and watched by
        /// --watch. If it is outside the checkout, symlinks in the checkout may point to it. A system
        /// library is sent in place of the peer's. '!PATTERN' withholds files from peers instead, in
        /// the syntax of .gitignore. Can be repeated.
        #[arg(long, value_name = "PATH", value_parser = PathBufValueParser::new().try_map(check_input))]
        #[serde(deserialize_with = "input_list")]
        pub inputs: Vec<PathBuf> [secret append],

        /// Also pass this environment variable to tests on peers. With LANG or LC_*, suites use your
        /// locale on all machines. Can be repeated.
        #[arg(long, value_name = "NAME")]
        pub env: Vec<String> [secret append],

        /// Directory containing this machine's identity (see peerd) [default: FLOTILLA_HOME, or
        /// flotilla in the user's data directory].
        #[arg(long, value_name = "DIR")]
        pub home: Option<PathBuf> [command_line_only],

        /// The options for ssh, Slurm and Remote Execution, as they were typed.
        #[arg(skip)] #[serde(skip)]
        pub executors: ExecutorOptions [none],

        /// The workers that the run starts: the `[launch]` table, with those options applied.
        #[arg(skip)] #[serde(skip)]
        pub launch: LaunchTable [none],

        /// The Remote Execution API server: the `[remote]` table, with those options applied.
        #[arg(skip)] #[serde(skip)]
        pub remote: RemoteTable [none],
    }
}

impl MachineOptions {
    /// Returns the `inputs` that are not exclusions.
    pub fn included(&self) -> impl Iterator<Item = &PathBuf> {
        self.inputs.iter().filter(|path| exclusion(path).is_none())
    }

    /// Whether the run opens a port for workers to join.
    pub fn listens(&self) -> bool {
        !self.no_network && self.launch.join.listen.is_some()
    }
}

options! {
    /// The options for machines without a daemon. They override the `[launch]` and `[remote]`
    /// tables in `runner.toml`.
    #[derive(Clone, Debug, Default, PartialEq, Args, Serialize)]
    #[serde(rename_all = "kebab-case")]
    #[command(next_help_heading = heading::EXECUTORS)]
    pub struct ExecutorOptions {
        /// Also run tests on these comma-separated hosts over ssh. Nothing needs to be installed on
        /// them. Can be repeated.
        #[arg(long, value_name = "[USER@]HOST[:PORT][*JOBS]", value_delimiter = ',', conflicts_with = "no_network")]
        pub ssh: Vec<ValidatedString<SshHost>>,

        /// Also run tests in N Slurm jobs. Each job, called a pilot, runs tests until the run ends.
        #[arg(long, value_name = "N", conflicts_with = "no_network")]
        pub slurm: Option<u16>,

        /// Extra arguments for sbatch, such as '--partition=short --cpus-per-task=16'. Can be
        /// repeated.
        #[arg(long, value_name = "ARGS", allow_hyphen_values = true)]
        pub slurm_args: Vec<ValidatedString<SbatchArgs>>,

        /// The address that Slurm jobs connect back to, such as 0.0.0.0:7000 [default: any port, on
        /// all addresses].
        #[arg(long, value_name = "ADDR:PORT")]
        pub slurm_listen: Option<ValidatedString<SocketAddr>>,

        /// Also run tests on the worker that this shell command starts, such as 'docker exec -i
        /// NAME runner worker'. Can be repeated.
        #[arg(long, value_name = "COMMAND", conflicts_with = "no_network")]
        pub launch: Vec<String>,

        /// Listen on this address, such as 0.0.0.0:7000, and also run tests on workers that connect
        /// using 'runner worker --join'. Both sides read a secret from FLOTILLA_JOIN_SECRET;
        /// 'runner worker --new-secret' creates one.
        #[arg(long, value_name = "ADDR:PORT", conflicts_with = "no_network")]
        pub listen: Option<ValidatedString<SocketAddr>>,

        /// Accept only workers with this --join-id, such as the CI run number.
        #[arg(long, value_name = "ID")]
        pub join_id: Option<String>,

        /// Read the secret for --listen from this file instead. It must have mode 0600.
        #[arg(long, value_name = "FILE")]
        pub join_secret_file: Option<PathBuf>,

        /// Also run tests on this Remote Execution API server. Further settings go in the
        /// 'remote' table of runner.toml.
        #[arg(long, value_name = "grpc[s]://HOST[:PORT][/INSTANCE]", conflicts_with = "no_network")]
        pub remote: Option<ValidatedString<RemoteUrl>>,

        /// Whether to skip tests that have already passed on the --remote server with the same
        /// files and command. V8's tests also need a fixed --random-seed for this [default: off].
        #[arg(long, value_name = "off|read|on")]
        pub remote_cache: Option<ActionCacheMode>,
    }
}

/// One value of `--slurm-args`, split as a shell would split it.
#[derive(Clone, Debug, PartialEq)]
pub struct SbatchArgs(pub Vec<String>);

impl FromStr for SbatchArgs {
    type Err = SplitError;

    fn from_str(text: &str) -> Result<Self, SplitError> {
        split_words(text).map(Self)
    }
}

impl ExecutorOptions {
    /// Whether these options name any worker or server.
    pub fn specifies_machines(&self) -> bool {
        !self.ssh.is_empty()
            || !self.launch.is_empty()
            || self.slurm > Some(0)
            || self.listen.is_some()
            || self.remote.is_some()
    }
}
