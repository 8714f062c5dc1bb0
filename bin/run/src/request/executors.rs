//! The settings of machines without a daemon (ssh, Slurm, any command, and Remote Execution): the tables `[launch]` and
//! `[remote]` of `runner.toml`.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::num::NonZeroU16;
use std::path::PathBuf;
use std::str::FromStr;

use flotilla_messages::SshHost;
use serde::{Deserialize, Serialize};

/// Declares a table all of whose keys are optional.
macro_rules! table {
    ($(#[$doc:meta])* struct $name:ident { $($(#[$field_doc:meta])* $field:ident: $ty:ty,)* }) => {
        $(#[$doc])*
        #[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
        #[cfg_attr(feature = "schemas", derive(schemars::JsonSchema))]
        #[serde(rename_all = "kebab-case", deny_unknown_fields, default, expecting = "a table")]
        pub struct $name {
            $($(#[$field_doc])* pub $field: $ty,)*
        }
    };
}

table! {
    /// Workers that a run starts, or that join it.
    struct LaunchTable {
        /// Commands that each start `runner worker` with its standard input and output, or `unix:PATH`.
        commands: Vec<String>,
        /// Directory with builds of runner for other platforms, named like `runner-aarch64-linux` [default:
        /// PREFIX/lib/flotilla, if this program is in PREFIX/bin].
        worker_binaries: Option<PathBuf>,
        /// Workers by ssh.
        ssh: SshTable,
        /// Workers by Slurm.
        slurm: SlurmTable,
        /// Workers that join by themselves.
        join: JoinTable,
    }
}

table! {
    /// Workers that join by themselves, with `runner worker --join`.
    struct JoinTable {
        /// Address and port at which the runner listens for them [default: none].
        listen: Option<Checked<SocketAddr>>,
        /// A word that the workers of this run have too, such as the number of the CI run.
        id: Option<String>,
        /// File with the secret, of mode 0600 [default: the variable FLOTILLA_JOIN_SECRET].
        secret_file: Option<PathBuf>,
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
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum, Deserialize, Serialize)]
#[cfg_attr(feature = "schemas", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum CacheMode {
    /// Run every test, and keep no result.
    #[default]
    Off,
    /// Do not run a test that has passed with the same inputs, but keep no result.
    Read,
    /// Do not run a test that has passed with the same inputs, and keep results.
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

#[cfg(feature = "schemas")]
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
