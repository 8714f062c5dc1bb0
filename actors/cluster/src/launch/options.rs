//! How workers are started.

use std::net::SocketAddr;
use std::num::NonZeroU16;
use std::path::PathBuf;
use std::str::FromStr;

/// How one worker is started.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WorkerStart {
    /// By ssh.
    Ssh(SshHost),
    /// By this command for `sh`, whose standard input and output are those of the worker.
    Command(String),
    /// The worker runs already, and listens at this unix socket.
    Socket(PathBuf),
    /// As the pilot with this number, from 1.
    Pilot(u32),
}

/// Parts of the messages with which a worker, or the script that starts it, complains about its directory.
const STORE_COMPLAINTS: [&str; 5] = [
    "cannot keep runner in",
    "cannot use the store",
    "work.min-free-disk",
    "No space left",
    "quota exceeded",
];

impl WorkerStart {
    /// Returns the setting that helps if the worker's directory is the reason why it is not used.
    pub fn way_out(&self, reason: &str) -> Option<String> {
        if !STORE_COMPLAINTS.iter().any(|words| reason.contains(words)) {
            return None;
        }
        let key = match self {
            Self::Ssh(_) => "launch.ssh.store",
            Self::Command(_) | Self::Socket(_) => "the worker's --store",
            Self::Pilot(_) => "launch.slurm.store",
        };
        Some(format!(
            "set {key} to a private directory that has room and where programs can run"
        ))
    }
}

/// What all workers of a run share.
#[derive(Clone, Debug, Default)]
pub struct LaunchOptions {
    /// This program: the worker for machines of this platform.
    pub program: PathBuf,
    /// The directory with programs for other platforms (`--worker-binaries`).
    pub binaries: Option<PathBuf>,
    /// The options of ssh.
    pub ssh: SshOptions,
    /// The options of Slurm, if the run has pilots.
    pub slurm: Option<SlurmOptions>,
}

/// How ssh is run.
#[derive(Clone, Debug, Default)]
pub struct SshOptions {
    /// The program; `None` for `ssh`.
    pub program: Option<String>,
    /// Arguments before all others.
    pub args: Vec<String>,
    /// The workers' `--store`.
    pub store: Option<String>,
}

/// How pilots are submitted.
#[derive(Clone, Debug)]
pub struct SlurmOptions {
    /// The number of pilots.
    pub pilots: u32,
    /// More arguments for `sbatch`.
    pub args: Vec<String>,
    /// Where this machine listens for them; `None`: any port of all addresses.
    pub listen: Option<SocketAddr>,
    /// The `HOST:PORT` that they connect to, if it is not the same.
    pub connect: Option<String>,
    /// A directory that the nodes share with this machine, at the same absolute path.
    pub directory: PathBuf,
    /// The pilots' `--store`.
    pub store: Option<String>,
}

/// A host for ssh, written `[USER@]HOST[:PORT][*JOBS]`. An IPv6 address needs brackets if a port follows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SshHost {
    /// `[USER@]HOST`, as ssh takes it.
    pub destination: String,
    /// `None`: as ssh is configured.
    pub port: Option<NonZeroU16>,
    /// The number of tests at a time; `None`: one for each processor.
    pub jobs: Option<NonZeroU16>,
}

impl FromStr for SshHost {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let text = text.strip_prefix("ssh://").unwrap_or(text);
        let (place, jobs) = text
            .split_once('*')
            .map_or((text, None), |(place, jobs)| (place, Some(jobs)));
        let (user, host) = place.split_at(place.rfind('@').map_or(0, |at| at + 1));
        let (host, port) = match (
            host.strip_prefix('[').and_then(|it| it.split_once(']')),
            host.split_once(':'),
        ) {
            (Some((address, "")), _) => (address, None),
            (Some((address, rest)), _) => {
                (address, Some(rest.strip_prefix(':').unwrap_or_default()))
            }
            (None, Some((name, port))) if !port.contains(':') => (name, Some(port)),
            (None, _) => (host, None),
        };
        let destination = format!("{user}{host}");
        if host.is_empty() || user == "@" || user.starts_with('-') || host.starts_with('-') {
            return Err("expected [USER@]HOST[:PORT][*JOBS]");
        }
        // ssh puts these names into commands for a shell, such as a ProxyCommand.
        if !destination
            .chars()
            .all(|letter| letter.is_ascii_alphanumeric() || "._@:%-".contains(letter))
        {
            return Err("USER and HOST may have only letters, digits and ._@:%-");
        }
        let number =
            |text: Option<&str>, wrong| text.map(str::parse).transpose().map_err(|_| wrong);
        Ok(Self {
            destination,
            port: number(port, "the port must be a number from 1 to 65535")?,
            jobs: number(jobs, "the number of jobs must be from 1 to 65535")?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_disk_is_told_with_the_setting_that_names_another() {
        let told = WorkerStart::Pilot(1)
            .way_out("Disk quota exceeded (os error 122)")
            .unwrap();
        assert!(told.starts_with("set launch.slurm.store to"), "{told}");
        assert_eq!(WorkerStart::Pilot(1).way_out("its job has failed"), None);
    }

    #[test]
    fn a_host_has_a_user_a_port_and_jobs() {
        let read = |text: &str| {
            let SshHost {
                destination,
                port,
                jobs,
            } = text.parse().ok()?;
            Some(format!(
                "{destination} {} {}",
                port.map_or(0, NonZeroU16::get),
                jobs.map_or(0, NonZeroU16::get)
            ))
        };
        for (text, expected) in [
            ("board", "board 0 0"),
            ("a@b@board:22*4", "a@b@board 22 4"),
            ("::1*2", "::1 0 2"),
            ("ada@[::1]:2222", "ada@::1 2222 0"),
        ] {
            assert_eq!(read(text).as_deref(), Some(expected));
        }
        for text in [
            "",
            "ada@",
            "@a",
            "-oProxyCommand=x",
            "a b",
            "a:",
            "a:x",
            "a*0",
            "a*",
            "[::1]2",
            "[::1",
        ] {
            assert_eq!(read(text), None, "{text}");
        }
    }
}
