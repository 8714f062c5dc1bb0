//! The settings of machines without a daemon (ssh, Slurm, any command, and Remote Execution): the tables `[launch]` and
//! `[remote]` of `runner.toml`, and the options that override them.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::num::NonZeroU16;
use std::path::PathBuf;
use std::str::FromStr;

use clap::{Args, ValueEnum};
use flotilla_messages::SshHost;
use flotilla_suites::split_words;
use flotilla_suites::syntax::shlex::SplitError;
use serde::{Deserialize, Serialize};

use super::settings::Settings;
use crate::runner::cli::{given, heading};

/// Declares a table all of whose keys are optional.
macro_rules! table {
    ($(#[$doc:meta])* struct $name:ident { $($(#[$field_doc:meta])* $field:ident: $ty:ty,)* }) => {
        $(#[$doc])*
        #[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
        #[cfg_attr(test, derive(schemars::JsonSchema))]
        #[serde(rename_all = "kebab-case", deny_unknown_fields, default, expecting = "a table")]
        pub struct $name {
            $($(#[$field_doc])* pub $field: $ty,)*
        }
    };
}

table! {
    /// Workers that a run starts.
    struct LaunchTable {
        /// Commands that each start `runner worker` with its standard input and output, or `unix:PATH`.
        commands: Vec<String>,
        /// Directory with builds of runner for other platforms, named like `runner-aarch64-linux`.
        worker_binaries: Option<PathBuf>,
        /// Workers by ssh.
        ssh: SshTable,
        /// Workers by Slurm.
        slurm: SlurmTable,
    }
}

table! {
    /// Workers by ssh.
    struct SshTable {
        /// The hosts, each `[USER@]HOST[:PORT][*JOBS]`.
        hosts: Vec<Checked<SshHost>>,
        /// The program to use in place of ssh [default: ssh].
        program: Option<String>,
        /// More arguments for ssh.
        args: Vec<String>,
        /// Directory on the hosts that keeps the inputs and the program [default: below ~/.cache/flotilla].
        store: Option<String>,
    }
}

table! {
    /// Workers by Slurm.
    struct SlurmTable {
        /// Number of Slurm's jobs to start; 0 means none.
        pilots: u16,
        /// More arguments for sbatch.
        args: Vec<String>,
        /// Address and port at which the runner listens for the jobs [default: any port of all addresses].
        listen: Option<Checked<SocketAddr>>,
        /// The HOST:PORT to which the jobs connect, if the nodes know this machine by another address than `listen`.
        connect: Option<String>,
        /// Directory that the nodes share with this machine [default: ~/.cache/flotilla].
        directory: Option<PathBuf>,
        /// Directory on the nodes that keeps the inputs [default: ~/.cache/flotilla/worker/HOSTNAME].
        store: Option<String>,
    }
}

table! {
    /// A server of the Remote Execution API.
    struct RemoteTable {
        /// `grpc[s]://HOST[:PORT][/INSTANCE]`.
        url: Option<Checked<RemoteUrl>>,
        /// Number of tests to give to the server at a time [default: 32].
        jobs: Option<NonZeroU16>,
        /// How the action cache is used [default: off].
        cache: Option<CacheMode>,
        /// Priority of the actions; on most servers, lower is sooner.
        priority: i32,
        /// PEM file with the authorities to trust [default: those of the system].
        ca: Option<PathBuf>,
        /// PEM file with the client's certificate.
        certificate: Option<PathBuf>,
        /// PEM file with the key of the client's certificate [default: the certificate's file].
        key: Option<PathBuf>,
        /// Headers for every request.
        headers: BTreeMap<String, String>,
        /// Properties that a worker must have.
        platform: BTreeMap<String, String>,
    }
}

/// How the action cache is used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum CacheMode {
    /// Run every test, and keep no result.
    Off,
    /// Do not run a test that has passed with the same inputs, but keep no result.
    Read,
    /// The same, and keep results.
    On,
}

/// A text that was parsed when it was read, so that an error has its place.
#[derive(Clone, Debug, PartialEq)]
pub struct Checked<T> {
    /// As it was written.
    pub text: String,
    /// What it means.
    pub value: T,
}

impl<T: FromStr> FromStr for Checked<T> {
    type Err = T::Err;

    fn from_str(text: &str) -> Result<Self, T::Err> {
        Ok(Self {
            text: text.into(),
            value: text.parse()?,
        })
    }
}

impl<'de, T: FromStr<Err: std::fmt::Display>> Deserialize<'de> for Checked<T> {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?
            .parse()
            .map_err(serde::de::Error::custom)
    }
}

impl<T> Serialize for Checked<T> {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.text.serialize(serializer)
    }
}

#[cfg(test)]
impl<T> schemars::JsonSchema for Checked<T> {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> std::borrow::Cow<'static, str> {
        String::schema_name()
    }

    fn json_schema(generator: &mut schemars::SchemaGenerator) -> schemars::Schema {
        String::json_schema(generator)
    }
}

/// The address of a server.
#[derive(Clone, Debug, PartialEq)]
pub struct RemoteUrl {
    /// Whether it has TLS.
    pub tls: bool,
    /// `HOST[:PORT]`.
    pub authority: String,
    /// May be empty.
    pub instance: String,
}

impl RemoteUrl {
    /// Whether credentials for this address may be sent to the other: only the instance may differ.
    pub fn is_same_server(&self, other: &Self) -> bool {
        self.tls == other.tls && self.authority == other.authority
    }
}

impl FromStr for RemoteUrl {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        const EXPECTED: &str = "expected grpc[s]://HOST[:PORT][/INSTANCE]";
        let (scheme @ ("grpc" | "grpcs"), rest) = text.split_once("://").ok_or(EXPECTED)? else {
            return Err(EXPECTED);
        };
        let (authority, instance) = rest.split_once('/').unwrap_or((rest, ""));
        if authority.contains('@') {
            return Err("credentials belong into remote.headers in runner.toml");
        }
        // The colons of an IPv6 address are in brackets.
        let port = if authority.ends_with(']') {
            None
        } else {
            authority.rsplit_once(':')
        };
        let is_odd = |letter: char| !letter.is_ascii_graphic();
        if authority.is_empty()
            || text.contains(is_odd)
            || port
                .is_some_and(|(host, port)| host.is_empty() || port.parse::<NonZeroU16>().is_err())
        {
            return Err(EXPECTED);
        }
        Ok(Self {
            tls: scheme == "grpcs",
            authority: authority.into(),
            instance: instance.trim_matches('/').into(),
        })
    }
}

options! {
    /// The options.
    #[derive(Debug, Default, Args)]
    #[command(next_help_heading = heading::EXECUTORS)]
    pub struct ExecutorOptions {
        /// Also run tests on these hosts by ssh, separated by commas. They need nothing installed. Can be repeated.
        [network] #[arg(long, value_name = "[USER@]HOST[:PORT][*JOBS]", value_delimiter = ',', conflicts_with = "no_network")]
        ssh: Vec<Checked<SshHost>>,

        /// Also run tests in N jobs of Slurm. Each job, called a pilot, takes tests until the run ends.
        [network] #[arg(long, value_name = "N", conflicts_with = "no_network")]
        slurm: Option<u16>,

        /// More arguments for sbatch, such as '--partition=short --cpus-per-task=16'. Can be repeated.
        [program] #[arg(long, value_name = "ARGS", allow_hyphen_values = true, value_parser = words)]
        slurm_args: Vec<SbatchWords>,

        /// The address to which the jobs of Slurm connect back, such as 0.0.0.0:7000 [default: any port of all
        /// addresses].
        [network] #[arg(long, value_name = "ADDR:PORT")]
        slurm_listen: Option<Checked<SocketAddr>>,

        /// Also run tests on the worker that this shell command starts, such as 'docker exec -i NAME runner worker'.
        /// Can be repeated.
        [program] #[arg(long = "launch", value_name = "COMMAND", conflicts_with = "no_network")]
        launch_commands: Vec<String>,

        /// Directory with builds of runner for hosts and nodes of other platforms, named like runner-aarch64-linux
        /// [default: PREFIX/lib/flotilla, if this program is in PREFIX/bin].
        [program] #[arg(long, value_name = "DIR")]
        worker_binaries: Option<PathBuf>,

        /// Also run tests on this server of the Remote Execution API. The table remote in runner.toml has further settings.
        [network] #[arg(long = "remote", value_name = "grpc[s]://HOST[:PORT][/INSTANCE]", conflicts_with = "no_network")]
        remote_url: Option<Checked<RemoteUrl>>,

        /// Number of tests to give to the server of --remote at a time [default: 32].
        [harmless] #[arg(long, value_name = "N")]
        remote_jobs: Option<NonZeroU16>,

        /// Whether to skip a test that has already passed on the server of --remote with the same files and command.
        /// V8's tests also need a fixed --random-seed for that [default: off].
        [network] #[arg(long, value_name = "off|read|on")]
        remote_cache: Option<CacheMode>,
    }
}

#[derive(Clone, Debug)]
struct SbatchWords(Vec<String>);

fn words(text: &str) -> Result<SbatchWords, SplitError> {
    split_words(text).map(SbatchWords)
}

impl ExecutorOptions {
    /// Whether they name any machine.
    fn names_any(&self) -> bool {
        !(self.ssh.is_empty() && self.launch_commands.is_empty())
            || self.slurm > Some(0)
            || self.remote_url.is_some()
    }

    /// Returns warnings about those that have no effect with these settings.
    fn warnings(&self, launch: &LaunchTable, remote: &RemoteTable) -> Vec<String> {
        let no_slurm = launch.slurm.pilots == 0;
        let no_remote = remote.url.is_none();
        given([
            (
                no_slurm && !self.slurm_args.is_empty(),
                "warning: --slurm-args has no effect without --slurm",
            ),
            (
                no_slurm && self.slurm_listen.is_some(),
                "warning: --slurm-listen has no effect without --slurm",
            ),
            (
                no_remote && self.remote_jobs.is_some(),
                "warning: --remote-jobs has no effect without --remote",
            ),
            (
                no_remote && self.remote_cache.is_some(),
                "warning: --remote-cache has no effect without --remote",
            ),
        ])
    }

    /// Replaces settings of the files by those that were given. Arguments for sbatch are added. Returns warnings.
    pub fn apply(&self, settings: &mut Settings) -> Vec<String> {
        if self.names_any() {
            settings.no_network = false;
        }
        let launch = settings.launch.get_or_insert_default();
        let remote = settings.remote.get_or_insert_default();
        if !self.ssh.is_empty() {
            launch.ssh.hosts.clone_from(&self.ssh);
        }
        if !self.launch_commands.is_empty() {
            launch.commands.clone_from(&self.launch_commands);
        }
        let binaries = self
            .worker_binaries
            .as_ref()
            .and_then(|dir| std::path::absolute(dir).ok());
        launch.worker_binaries = binaries.or(launch.worker_binaries.take());
        launch.slurm.pilots = self.slurm.unwrap_or(launch.slurm.pilots);
        launch
            .slurm
            .args
            .extend(self.slurm_args.iter().flat_map(|words| words.0.clone()));
        launch.slurm.listen = self.slurm_listen.clone().or(launch.slurm.listen.take());
        if let Some(url) = &self.remote_url {
            // Credentials that were written for one server must not reach another.
            if remote
                .url
                .as_ref()
                .is_some_and(|known| !known.value.is_same_server(&url.value))
            {
                *remote = RemoteTable::default();
            }
            remote.url = Some(url.clone());
        }
        remote.jobs = self.remote_jobs.or(remote.jobs);
        remote.cache = self.remote_cache.or(remote.cache);
        self.warnings(launch, remote)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_has_a_scheme_a_host_and_an_instance() {
        let read = |text: &str| {
            text.parse()
                .map(|url: RemoteUrl| format!("{} {} {}", url.tls, url.authority, url.instance))
        };
        assert_eq!(
            read("grpcs://a.b/projects/p/instances/i/").unwrap(),
            "true a.b projects/p/instances/i"
        );
        assert_eq!(read("grpc://[::1]").unwrap(), "false [::1] ");
        for text in [
            "a:1",
            "http://a",
            "grpc://",
            "grpc://a:x",
            "grpc://:1",
            "grpc://a b",
            "grpc://u:p@a",
        ] {
            assert!(read(text).is_err(), "{text}");
        }
    }
}
