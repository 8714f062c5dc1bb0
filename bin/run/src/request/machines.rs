//! Where tests run.

use std::num::NonZeroUsize;
use std::path::PathBuf;

use flotilla_messages::shell_words;

use super::executors::{LaunchTable, RemoteTable};
use super::option_list::{OptionList, Value};

/// Where tests run. Times are in seconds.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Machines {
    /// The number of tests that run at a time; 0 and `None` stand for the number of processors.
    pub jobs: Option<usize>,
    /// That number for this machine, in the place of `jobs`; with 0, no test runs here.
    pub local_jobs: Option<usize>,
    /// The number of tests marked HEAVY that run at a time.
    pub max_heavy_tests: Option<NonZeroUsize>,
    /// Whether other machines are used.
    pub network: NetworkUse,
    /// The only peers to use, as `HOST[:PORT]`; empty for all that the daemon knows.
    pub peer: Vec<String>,
    /// The directory with this machine's identity.
    pub home: Option<PathBuf>,
    /// How long a run must last before it uses peers.
    pub network_min_seconds: Option<u32>,
    /// How long a peer may make no progress.
    pub peer_timeout: Option<u32>,
    /// How often a test is tried alone if peers go down while they run it.
    pub infra_retries: Option<u32>,
    /// How long a run without slots of its own waits for a peer to come back.
    pub infra_wait: Option<u32>,
    /// Further files that tests get on peers and in the sandbox.
    pub inputs: Vec<PathBuf>,
    /// The names of further variables that they get there.
    pub env: Vec<String>,
    /// The workers that the run starts.
    pub launch: LaunchTable,
    /// The server of the Remote Execution API.
    pub remote: RemoteTable,
}

/// Whether a run uses other machines.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum NetworkUse {
    /// The run uses the peers that it finds.
    #[default]
    IfPossible,
    /// The user counts on peers, and is told why if there are none.
    Wanted,
    /// All tests run on this machine.
    Off,
}

impl Machines {
    /// Whether the run opens a port for workers that join.
    pub fn listens(&self) -> bool {
        self.network != NetworkUse::Off && self.launch.join.listen.is_some()
    }

    /// Returns the options. The other fields are keys of `runner.toml` only, so a command reads them again.
    pub(super) fn options(&self) -> OptionList {
        let Self {
            jobs,
            local_jobs,
            max_heavy_tests,
            network,
            peer,
            home,
            network_min_seconds,
            peer_timeout: _,
            infra_retries: _,
            infra_wait,
            inputs,
            env,
            launch,
            remote,
        } = self;
        let mut list = OptionList::default();
        list.number("jobs", *jobs);
        list.number("max-heavy-tests", max_heavy_tests.map(NonZeroUsize::get));
        list.switch("network", *network == NetworkUse::Wanted);
        list.switch("no-network", *network == NetworkUse::Off);
        list.number("local-jobs", *local_jobs);
        list.number("network-min-seconds", *network_min_seconds);
        list.number("infra-wait", *infra_wait);
        list.appending("inputs", inputs.iter().map(|path| Value::in_root(path)));
        list.appending("env", env);
        list.replacing("peer", peer);
        add_executors(&mut list, launch, remote);
        list.single("home", home.as_ref());
        list
    }
}

fn add_executors(list: &mut OptionList, launch: &LaunchTable, remote: &RemoteTable) {
    let slurm = &launch.slurm;
    list.replacing("ssh", launch.ssh.hosts.iter().map(|host| &host.text));
    list.number("slurm", Some(slurm.pilots));
    list.appending("slurm-args", slurm.args.iter().map(|word| quoted(word)));
    list.single(
        "slurm-listen",
        slurm.listen.as_ref().map(|address| &address.text),
    );
    let join = &launch.join;
    list.single("listen", join.listen.as_ref().map(|address| &address.text));
    list.single("join-id", join.id.as_ref());
    list.single("join-secret-file", join.secret_file.as_ref());
    list.replacing("launch", &launch.commands);
    list.single("remote", remote.url.as_ref().map(|url| &url.text));
    list.single(
        "remote-cache",
        Some(remote.cache.unwrap_or_default().as_str()),
    );
}

/// Returns a word as the value of an option that is split as a shell would split it.
fn quoted(word: &str) -> Value {
    Value::Text(flotilla_os::os_string(shell_words::word(word)))
}
