//! The options that override `[launch]` and `[remote]`.

use std::net::SocketAddr;
use std::num::NonZeroU16;
use std::path::PathBuf;

use clap::Args;
use flotilla_actors::run::launch::SshHost;
use flotilla_suites::split_words;

use super::tables::{CacheMode, Checked, LaunchTable, RemoteTable, RemoteUrl};

options! {
    /// The options.
    #[derive(Debug, Default, Args)]
    #[command(next_help_heading = "ssh, Slurm and Remote Execution")]
    pub struct ElsewhereOptions {
        /// Also run tests on these hosts by ssh, separated by commas. They need nothing installed. Can be repeated.
        [network] #[arg(long, value_name = "[USER@]HOST[:PORT][*JOBS]", value_delimiter = ',', conflicts_with = "no_network")]
        ssh: Vec<Checked<SshHost>>,

        /// Also run tests on N pilot workers that Slurm starts. They are cancelled when the run ends.
        [network] #[arg(long, value_name = "N", conflicts_with = "no_network")]
        slurm: Option<u16>,

        /// More arguments for sbatch, such as '--partition=short --cpus-per-task=16'. Can be repeated.
        [program] #[arg(long, value_name = "ARGS", allow_hyphen_values = true, value_parser = words)]
        slurm_args: Vec<SbatchWords>,

        /// Where to listen for the pilots, such as 0.0.0.0:7000 [default: any port of all addresses].
        [network] #[arg(long, value_name = "ADDR:PORT")]
        slurm_listen: Option<Checked<SocketAddr>>,

        /// Also run tests on the worker that this shell command starts, such as 'docker exec -i NAME runner worker'.
        /// Can be repeated.
        [program] #[arg(long = "launch", value_name = "COMMAND", conflicts_with = "no_network")]
        launch_commands: Vec<String>,

        /// Directory with builds of runner for hosts and nodes of other platforms, named like runner-aarch64-linux.
        [program] #[arg(long, value_name = "DIR")]
        worker_binaries: Option<PathBuf>,

        /// Also run tests on this server of the Remote Execution API. The table remote in runner.toml has further settings.
        [network] #[arg(long = "remote", value_name = "grpc[s]://HOST[:PORT][/INSTANCE]", conflicts_with = "no_network")]
        remote_url: Option<Checked<RemoteUrl>>,

        /// Number of actions in flight there [default: 32].
        [harmless] #[arg(long, value_name = "N")]
        remote_jobs: Option<NonZeroU16>,

        /// Whether a test that has passed there with the same inputs runs again. V8's tests also need a fixed
        /// --random-seed for that [default: off].
        [network] #[arg(long, value_name = "off|read|on")]
        remote_cache: Option<CacheMode>,
    }
}

#[derive(Clone, Debug)]
struct SbatchWords(Vec<String>);

fn words(text: &str) -> Result<SbatchWords, String> {
    split_words(text)
        .map(SbatchWords)
        .map_err(|error| error.to_string())
}

impl ElsewhereOptions {
    /// Whether they name any machine.
    pub fn names_any(&self) -> bool {
        !(self.ssh.is_empty() && self.launch_commands.is_empty())
            || self.slurm > Some(0)
            || self.remote_url.is_some()
    }

    /// Returns warnings about those that have no effect with these settings.
    pub fn warnings(&self, launch: &LaunchTable, remote: &RemoteTable) -> Vec<String> {
        let no_slurm = launch.slurm.pilots == 0;
        let no_remote = remote.url.is_none();
        let idle = [
            (
                "--slurm-args",
                no_slurm && !self.slurm_args.is_empty(),
                "--slurm",
            ),
            (
                "--slurm-listen",
                no_slurm && self.slurm_listen.is_some(),
                "--slurm",
            ),
            (
                "--remote-jobs",
                no_remote && self.remote_jobs.is_some(),
                "--remote",
            ),
            (
                "--remote-cache",
                no_remote && self.remote_cache.is_some(),
                "--remote",
            ),
        ];
        idle.iter()
            .filter(|it| it.1)
            .map(|(option, _, needed)| format!("warning: {option} has no effect without {needed}"))
            .collect()
    }

    /// Replaces settings of the files by those that were given. Arguments for sbatch are added.
    pub fn apply(&self, launch: &mut LaunchTable, remote: &mut RemoteTable) {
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
    }
}
