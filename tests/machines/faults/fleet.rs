//! Test fixture: the runner's machine and its peers, optionally with small disks.

use std::fs::{self, File};
use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use support::bridge::{Bridge, Host, succeeded_all, tool, usable};
use support::machine::Machine;

use super::run::{Ended, Known, NEXT, NEXT_TESTS, Run};

/// The machine of the runner and its peers. The runner's machine and each peer trust each other.
pub struct Fleet {
    /// The machine on which runners are started.
    pub own: Host,
    pub peers: Vec<Host>,
    /// Small disks for the homes of some peers. Declared after the hosts, whose daemons must end
    /// first.
    pub disks: Vec<Disk>,
    pub bridge: Bridge,
}

const NAMES: [&str; 5] = ["own", "p1", "p2", "p3", "p4"];

impl Fleet {
    /// Starts four peers with two jobs each.
    pub fn start() -> Self {
        Self::with_disks(&[None; 4])
    }

    /// Starts four peers. Those with a size have their homes on disks of this many MiB.
    pub fn with_disks(sizes: &[Option<u32>; 4]) -> Self {
        let bridge = Bridge::build(&NAMES);
        let own = Host::new(&bridge, "own");
        let mut peers = Vec::new();
        let mut disks = Vec::new();
        for (name, size) in NAMES.iter().skip(1).zip(sizes) {
            let machine = Machine::bare();
            if let Some(size) = size {
                disks.push(Disk::mount(&machine.path(""), *size).unwrap());
            }
            machine.done(&["setup"]);
            fs::write(machine.path("peerd.toml"), "[work]\njobs = 2\n").unwrap();
            peers.push(Host::with(&bridge, name, machine));
        }
        let fleet = Self {
            own,
            peers,
            disks,
            bridge,
        };
        for peer in &fleet.peers {
            fleet.own.approve(peer);
            peer.approve(&fleet.own);
        }
        fleet.start_daemons();
        for peer in &fleet.peers {
            fleet.until_usable(peer);
        }
        fleet
    }

    /// Starts all daemons in parallel.
    fn start_daemons(&self) {
        let start = |host: &Host| -> Child {
            let mut command = host.command(&["start", "--allow-root"]);
            command
                .stdout(Stdio::piped())
                .stderr(Stdio::piped())
                .spawn()
                .unwrap()
        };
        let starting: Vec<Child> = self.peers.iter().chain([&self.own]).map(start).collect();
        succeeded_all(starting);
    }

    /// Restarts one peer after the other, with these options.
    pub fn restart_peers(&self, options: &[&str]) {
        for peer in &self.peers {
            peer.done(&[&["restart", "--allow-root"], options].concat());
        }
    }

    /// Returns all peers.
    pub fn all(&self) -> Vec<&Host> {
        self.peers.iter().collect()
    }

    /// Waits until the daemon reports that this peer can be used.
    pub fn until_usable(&self, peer: &Host) {
        support::until(&format!("{} can be used", peer.name), || {
            usable(&self.own.sees(peer))
        });
    }

    /// Starts a run of the whole tree, over all peers.
    pub fn run(&self, known: &Known) -> Run {
        Run::start(&self.own, known, &[])
    }

    /// Waits until no machine has any remains of a job. (The remains on a killed peer are removed
    /// by its next job.)
    pub fn until_clean(&self, known: &Known) {
        support::until("no process is left", || known.tree.processes().is_empty());
        self.until_free();
    }

    /// Waits until no peer works for anybody.
    pub fn until_free(&self) {
        for peer in &self.peers {
            support::until(&format!("{} is free", peer.name), || {
                match fs::read_dir(peer.machine.path("work/tmp")) {
                    Ok(left) => left.count() == 0,
                    // A daemon removes it when it opens its store, and creates it when it lays out
                    // a job.
                    Err(error) => error.kind() == ErrorKind::NotFound,
                }
            });
        }
    }

    /// Asserts that a peer alone can run all tests of the next run.
    pub fn works_alone(&self, known: &Known, peer: &Host) {
        let ended = self.next(known, &["--local-jobs=0", "--peer", &peer.address]);
        assert_eq!(
            ended.places.get(&peer.address),
            Some(&NEXT_TESTS),
            "{ended:#?}"
        );
    }

    /// Asserts that the next run succeeds.
    pub fn next(&self, known: &Known, args: &[&str]) -> Ended {
        let ended = Run::start(&self.own, known, &[&[NEXT], args].concat()).end();
        assert_eq!(ended.status.code(), Some(0), "{ended:#?}");
        assert_eq!(ended.verdicts.len(), NEXT_TESTS, "{ended:#?}");
        ended
    }

    /// Asserts that nothing is left of the previous run, and that each peer can be used again.
    pub fn is_well(&self, known: &Known) {
        support::until("no process is left", || known.tree.processes().is_empty());
        for peer in &self.peers {
            self.until_usable(peer);
            self.works_alone(known, peer);
        }
        self.until_clean(known);
    }
}

/// Freezes a machine's daemon, or lets it continue.
pub fn freeze(peer: &Host, frozen: bool) {
    peer.machine
        .send(if frozen { Signal::STOP } else { Signal::CONT });
}

/// Kills the daemons of these machines at once, and starts them again.
pub fn kill_and_start(peers: &[Host]) {
    // Otherwise, on a busy machine, the last peer has time to start the tests of the first.
    for peer in peers {
        freeze(peer, true);
    }
    for peer in peers {
        peer.machine.send(Signal::KILL);
    }
    for peer in peers {
        support::until("it is dead", || peer.machine.pid().is_none());
        peer.start_again();
    }
}

/// Kills the job processes that a daemon has started.
pub fn kill_job_processes(peer: &Host) {
    let parent = format!("PPid:\t{}\n", peer.machine.pid().unwrap());
    for process in fs::read_dir("/proc").unwrap().flatten() {
        let has = |file, text| {
            fs::read_to_string(process.path().join(file)).is_ok_and(|all| all.contains(text))
        };
        if has("status", parent.as_str()) && has("cmdline", "--job-process") {
            let pid = Pid::from_raw(process.file_name().to_str().unwrap().parse().unwrap());
            // The job process may have ended by now.
            let _ = kill_process(pid.unwrap(), Signal::KILL);
        }
    }
}

/// Cuts each blob and pack of an idle peer or flips a bit in it, and empties the workspaces so that
/// they are needed.
pub fn damage_store(peer: &Host, seed: u64) {
    let mut dice = fastrand::Rng::with_seed(seed);
    let entries = |path| {
        fs::read_dir(path)
            .into_iter()
            .flatten()
            .flatten()
            .map(|entry| entry.path())
    };
    for file in entries(peer.machine.path("blobs")).flat_map(entries) {
        let Some(mut bytes) = fs::read(&file).ok().filter(|bytes| !bytes.is_empty()) else {
            continue;
        };
        let at = dice.usize(..bytes.len());
        if dice.bool() {
            bytes.truncate(at);
        } else {
            bytes[at] ^= 1;
        }
        fs::write(file, bytes).unwrap();
    }
    for workspace in entries(peer.machine.path("work")) {
        let _ = fs::remove_dir_all(workspace.join("root/test"));
    }
}

/// A tmpfs, unmounted when dropped.
pub struct Disk(PathBuf);

impl Disk {
    /// Mounts a tmpfs of this many MiB at a directory, which is created.
    ///
    /// # Errors
    /// The error output of `mount`.
    pub fn mount(at: &Path, size: u32) -> Result<Self, String> {
        fs::create_dir_all(at).map_err(|error| error.to_string())?;
        let at = at.canonicalize().map_err(|error| error.to_string())?;
        tool(
            "mount",
            &format!(
                "-t tmpfs -o size={size}m,mode=700 flotilla-test {}",
                at.display()
            ),
        )?;
        Ok(Self(at))
    }

    fn ballast(&self) -> PathBuf {
        self.0.join("ballast")
    }

    /// Fills the disk to the last byte.
    pub fn fill(&self) {
        let mut file = File::create(self.ballast()).unwrap();
        for block in [1 << 20, 1 << 12, 1] {
            let zeros = vec![0; block];
            while file.write_all(&zeros).is_ok() {}
        }
    }

    /// Frees the space again.
    pub fn clear(&self) {
        fs::remove_file(self.ballast()).unwrap();
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        let _ = tool("umount", &format!("-l {}", self.0.display()));
    }
}
