//! The options for machines without a daemon. They override the tables `[launch]` and `[remote]` of `runner.toml`.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::{Args, ValueEnum};
use flotilla_messages::SshHost;
use flotilla_options::{heading, options};
use flotilla_run::request::{Checked, RemoteUrl};
use flotilla_suites::split_words;
use flotilla_suites::syntax::shlex::SplitError;

options! {
    /// The options.
    #[derive(Clone, Debug, Default, Args)]
    #[command(next_help_heading = heading::EXECUTORS)]
    pub struct ExecutorArgs {
        /// Also run tests on these hosts by ssh, separated by commas. They need nothing installed. Can be repeated.
        #[arg(long, value_name = "[USER@]HOST[:PORT][*JOBS]", value_delimiter = ',', conflicts_with = "no_network")]
        pub ssh: Vec<Checked<SshHost>>,

        /// Also run tests in N jobs of Slurm. Each job, called a pilot, takes tests until the run ends.
        #[arg(long, value_name = "N", conflicts_with = "no_network")]
        pub slurm: Option<u16>,

        /// More arguments for sbatch, such as '--partition=short --cpus-per-task=16'. Can be repeated.
        #[arg(long, value_name = "ARGS", allow_hyphen_values = true, value_parser = words)]
        pub slurm_args: Vec<SbatchWords>,

        /// The address to which the jobs of Slurm connect back, such as 0.0.0.0:7000 [default: any port of all
        /// addresses].
        #[arg(long, value_name = "ADDR:PORT")]
        pub slurm_listen: Option<Checked<SocketAddr>>,

        /// Also run tests on the worker that this shell command starts, such as 'docker exec -i NAME runner worker'.
        /// Can be repeated.
        #[arg(long = "launch", value_name = "COMMAND", conflicts_with = "no_network")]
        pub launch_commands: Vec<String>,

        /// Also run tests on the workers that connect to this address, such as 0.0.0.0:7000, with 'runner worker --join'.
        /// Both sides read a secret from FLOTILLA_JOIN_SECRET; 'runner worker --new-secret' makes one.
        #[arg(long, value_name = "ADDR:PORT", conflicts_with = "no_network")]
        pub listen: Option<Checked<SocketAddr>>,

        /// Accept only workers with this --join-id, such as the number of the CI run.
        #[arg(long, value_name = "ID")]
        pub join_id: Option<String>,

        /// Read the secret of --listen from this file instead, which must have the mode 0600.
        #[arg(long, value_name = "FILE")]
        pub join_secret_file: Option<PathBuf>,

        /// Also run tests on this server of the Remote Execution API. The table remote in runner.toml has further settings.
        #[arg(long = "remote", value_name = "grpc[s]://HOST[:PORT][/INSTANCE]", conflicts_with = "no_network")]
        pub remote_url: Option<Checked<RemoteUrl>>,

        /// Whether to skip a test that has already passed on the server of --remote with the same files and command.
        /// V8's tests also need a fixed --random-seed for that [default: off].
        #[arg(long, value_name = "off|read|on")]
        pub remote_cache: Option<RemoteCache>,
    }
}

/// One value of `--slurm-args`, split as a shell would split it.
#[derive(Clone, Debug)]
pub struct SbatchWords(pub Vec<String>);

fn words(text: &str) -> Result<SbatchWords, SplitError> {
    split_words(text).map(SbatchWords)
}

/// How the action cache is used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum RemoteCache {
    /// Run every test, and keep no result.
    Off,
    /// Do not run a test that has passed with the same inputs, but keep no result.
    Read,
    /// Do not run a test that has passed with the same inputs, and keep results.
    On,
}
