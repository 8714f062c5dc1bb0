//! One machine of the cluster: a daemon with a temporary home.
//!
//! A separate process owns both, and removes them when its standard input closes. That happens
//! however the demo ends, even by SIGKILL.

use std::ffi::OsString;
use std::io::{self, BufRead, BufReader, Write};
use std::net::UdpSocket;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use serde_json::Value;

use crate::Result;
use crate::role::{Role, output};

/// The settings of peerd.toml that differ from those of a real machine.
const SETTINGS: [&str; 5] = [
    // Port 0 is any free port.
    "work.address=127.0.0.1:0",
    "status.address=127.0.0.1:0",
    "discovery.interfaces=lo",
    "work.jobs=1",
    // This is only the minimum. Tests are still confined where the system allows it.
    "work.confine=off",
];

/// A handle to a running machine. Dropping it removes the machine.
pub struct Machine {
    owner: Child,
    home: PathBuf,
    discovery_port: u16,
}

impl Machine {
    /// Starts a daemon that announces itself to `neighbor`. On a real network, all daemons share
    /// one UDP port and find each other by multicast.
    pub fn start(name: &str, neighbor: Option<&Self>) -> Result<Self> {
        let discovery_port = free_udp_port()
            .map_err(|error| format!("the demo needs a loopback interface: {error}"))?;
        let mut command = Role::Machine.command()?;
        command.args(SETTINGS);
        command.arg(format!("discovery.name={name}"));
        command.arg(format!("discovery.port={discovery_port}"));
        if let Some(neighbor) = neighbor {
            command.arg(format!(
                "discovery.peers=127.0.0.1:{}",
                neighbor.discovery_port
            ));
        }
        // The owner must survive Ctrl-C to clean up.
        #[cfg(unix)]
        std::os::unix::process::CommandExt::process_group(&mut command, 0);
        let mut owner = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()?;

        let stdout = owner.stdout.take().ok_or("no pipe")?;
        let Some(home) = BufReader::new(stdout).lines().next() else {
            return Err(format!("{name} did not start").into());
        };
        Ok(Self {
            owner,
            home: home?.into(),
            discovery_port,
        })
    }

    /// The directory with the machine's key, and the keys that it trusts.
    pub fn home(&self) -> &Path {
        &self.home
    }

    /// Runs a `peerd` command on this machine, and returns its output.
    pub fn peerd(&self, args: &[&str]) -> Result<String> {
        output(peerd(&self.home)?.args(args))
    }

    /// Trusts the key of `other`, and the keys that it approves. People do this with `peerd pair`.
    pub fn approve(&self, other: &Self) -> Result {
        let fingerprint = other.peerd(&["fingerprint"])?;
        let public_key = other
            .home
            .join(format!("trusted/{}.pem", fingerprint.trim()));
        output(peerd(&self.home)?.arg("approve").arg(public_key))?;
        Ok(())
    }

    /// Describes each peer that would accept tests from this machine.
    pub fn usable_peers(&self) -> Result<Vec<String>> {
        let status: Value = serde_json::from_str(&self.peerd(&["status", "--json"])?)?;
        let mut peers = Vec::new();
        for peer in status["peers"]
            .as_array()
            .ok_or("the status has no peers")?
        {
            if peer["usable"] == true {
                let [name, address, key] = ["name", "address", "fingerprint"]
                    .map(|field| peer[field].as_str().unwrap_or_default());
                peers.push(format!("{name} is ready at {address}, with key {key:.16}"));
            }
        }
        peers.sort();
        Ok(peers)
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        // Waiting closes the owner's standard input first. The owner reports its own errors.
        let _ = self.owner.wait();
    }
}

/// The process that owns a machine. Prints the path of the home once the daemon is ready.
pub fn main(settings: &[OsString]) -> Result {
    let home = tempfile::TempDir::with_prefix("flotilla-demo-")
        .map_err(|error| format!("cannot create a directory; set TMPDIR: {error}"))?;
    let mut start = peerd(home.path())?;
    start.args(["start", "--allow-root"]);
    for setting in settings {
        start.arg("--set").arg(setting);
    }
    output(&mut start)?;

    // An error on either pipe also means that the demo has ended.
    let _ = writeln!(io::stdout(), "{}", home.path().display());
    let _ = io::read_to_string(io::stdin());

    output(peerd(home.path())?.args(["stop", "--now"]))?;
    Ok(home.close()?)
}

fn peerd(home: &Path) -> Result<Command> {
    let mut command = Role::Peerd.command()?;
    command.arg("--home").arg(home);
    Ok(command)
}

fn free_udp_port() -> io::Result<u16> {
    let socket = UdpSocket::bind("127.0.0.1:0")?;
    let address = socket.local_addr()?;
    // Binding succeeds even if the interface is down.
    socket.connect(address)?;
    Ok(address.port())
}
