//! Tracks the daemon that is running in a home directory. `data/peerd.pid` is locked while it runs,
//! and `data/peerd.ports` contains the addresses that it listens on.
//!
//! A daemon takes `data/lock`, locks its pid file, and then releases `data/lock`. A command that
//! modifies the directory directly takes `data/lock` and then checks whether a daemon is running.
//! Neither can miss the other, so after [`HomeDir::claim`] no other process modifies what the daemon
//! reads.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, Read, Seek, Write};
use std::net::SocketAddr;
use std::os::unix::fs::OpenOptionsExt;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};

use flotilla_os::files::is_same_file;
use rustix::fs::OFlags;
use serde::{Deserialize, Serialize};

use super::files::PUBLIC;
use super::home::{HomeDir, HomeLock};
use super::{HomeError, files};
use crate::Endpoint;

/// Maximum size of the ports file in bytes; four addresses take less.
const MAX_BYTES: usize = 4096;

/// The addresses at which a daemon listens, which may differ from its configuration (port 0, no
/// IPv6).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListenAddresses {
    /// The address of the Work port.
    pub work: SocketAddr,
    /// The address of the Status port.
    pub status: SocketAddr,
    /// The daemon's own UDP port; `None` if discovery is off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub discovery: Option<u16>,
    /// The address of the cluster page; `None` if it is off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub web: Option<SocketAddr>,
}

/// Why a daemon cannot run in this home directory.
#[derive(Debug, thiserror::Error)]
pub enum HomeClaimError {
    /// The home directory cannot be used.
    #[error(transparent)]
    Home(#[from] HomeError),
    /// A daemon with this pid is already running.
    #[error("peerd is already running (pid {0})")]
    Running(u32),
}

/// The daemon's claim to its home directory, held while the daemon runs. Removes its files when
/// dropped.
#[derive(Debug)]
pub struct HomeClaim {
    /// The pid file, locked for the life of the claim.
    _file: File,
    pid_file: PathBuf,
    ports_file: PathBuf,
    socket: PathBuf,
    stale_pid: Option<u32>,
}

impl HomeDir {
    fn pid_file(&self) -> PathBuf {
        self.path().join("data/peerd.pid")
    }

    fn ports_file(&self) -> PathBuf {
        self.path().join("data/peerd.ports")
    }

    /// Returns the path of the Local port's unix socket.
    pub fn socket(&self) -> PathBuf {
        self.path().join("data/peerd.sock")
    }

    /// Returns the endpoint of the Local port.
    pub fn local_endpoint(&self) -> Endpoint {
        Endpoint::Unix(self.socket())
    }

    /// Makes this process the daemon of the home directory.
    ///
    /// # Errors
    /// Returns a [`HomeClaimError`] if a daemon is already running, or if the directory cannot be used.
    pub fn claim(&self) -> Result<HomeClaim, HomeClaimError> {
        let _lock = self.lock()?;
        let pid_file = self.pid_file();
        let mut file = loop {
            let flags = OFlags::NOFOLLOW.bits().cast_signed();
            let mut options = OpenOptions::new();
            options
                .read(true)
                .write(true)
                .create(true)
                .truncate(false)
                .mode(PUBLIC)
                .custom_flags(flags);
            let file = options
                .open(&pid_file)
                .map_err(HomeError::io("write", &pid_file))?;
            match file.try_lock() {
                Ok(()) => {}
                Err(TryLockError::WouldBlock) => {
                    return Err(HomeClaimError::Running(read_pid(&file).unwrap_or(0)));
                }
                Err(TryLockError::Error(error)) => {
                    return Err(HomeError::io("lock", &pid_file)(error).into());
                }
            }
            // A daemon that exited in the meantime has unlinked the opened file, and a lock on an
            // unlinked file excludes nobody.
            if is_still_at_path(&file, &pid_file) {
                break file;
            }
        };
        let stale_pid = read_pid(&file);
        let written = file
            .set_len(0)
            .and_then(|()| file.rewind())
            .and_then(|()| file.write_all(format!("{}\n", std::process::id()).as_bytes()));
        written.map_err(HomeError::io("write", &pid_file))?;
        let claim = HomeClaim {
            _file: file,
            pid_file,
            ports_file: self.ports_file(),
            socket: self.socket(),
            stale_pid,
        };
        files::remove(&claim.ports_file)?;
        Ok(claim)
    }

    /// Returns the pid of the daemon that runs in this home directory. Requires the
    /// [`lock`](Self::lock), so that no daemon starts in the meantime.
    ///
    /// # Errors
    /// [`HomeError`] when the pid file cannot be opened or locked.
    pub fn daemon_pid_under_lock(&self, _lock: &HomeLock) -> Result<Option<u32>, HomeError> {
        let pid_file = self.pid_file();
        let file = match files::open(&pid_file, false) {
            Err(error) if error.is_not_found() => return Ok(None),
            opened => opened?,
        };
        match file.try_lock_shared() {
            Ok(()) => Ok(None),
            Err(TryLockError::WouldBlock) => Ok(Some(read_pid(&file).unwrap_or(0))),
            Err(TryLockError::Error(error)) => Err(HomeError::io("lock", &pid_file)(error)),
        }
    }

    /// Returns the pid of the daemon that runs in this home directory now.
    ///
    /// # Errors
    /// [`HomeError`] when the directory cannot be used.
    pub fn daemon_pid(&self) -> Result<Option<u32>, HomeError> {
        self.daemon_pid_under_lock(&self.lock()?)
    }

    /// Whether the process `pid` has this home's pid file open. Several machines may share a home
    /// directory, so the pid may belong to another machine. A local process with the same pid must
    /// not be signalled.
    pub fn held_by(&self, pid: u32) -> bool {
        let Ok(named) = fs::metadata(self.pid_file()) else {
            return false;
        };
        let descriptors = fs::read_dir(format!("/proc/{pid}/fd"))
            .into_iter()
            .flatten()
            .flatten();
        descriptors
            .filter_map(|entry| fs::metadata(entry.path()).ok())
            .any(|open| is_same_file(&open, &named))
    }

    /// Whether this home's daemon runs on another machine that shares the directory.
    pub fn is_claimed_elsewhere(&self) -> bool {
        let Ok(Some(pid)) = self.daemon_pid() else {
            return false;
        };
        // A daemon in a container has another pid here, but its socket works. One that has just
        // exited no longer has a pid.
        !self.held_by(pid)
            && UnixStream::connect(self.socket()).is_err()
            && self.daemon_pid().is_ok_and(|now| now == Some(pid))
    }

    /// Returns where this home's daemon listens; `None` if no daemon has published its ports. After
    /// a daemon was killed, these are its former addresses, so a client must check whose key
    /// answers.
    ///
    /// # Errors
    /// Returns a [`HomeError`] if the file cannot be read or is malformed.
    pub fn ports(&self) -> Result<Option<ListenAddresses>, HomeError> {
        let path = self.ports_file();
        let bytes = match files::read(&path, false, MAX_BYTES) {
            Err(error) if error.is_not_found() => return Ok(None),
            read => read?,
        };
        match toml::from_slice(&bytes) {
            Ok(ports) => Ok(Some(ports)),
            Err(error) => Err(HomeError::MalformedPorts {
                path,
                why: error.message().to_owned(),
            }),
        }
    }
}

impl HomeClaim {
    /// Returns the pid of an earlier daemon that did not exit cleanly, if its pid file was left
    /// behind.
    pub fn stale_pid(&self) -> Option<u32> {
        self.stale_pid
    }

    /// Writes where the daemon listens.
    ///
    /// # Errors
    /// [`HomeError`] when the file cannot be written.
    pub fn publish(&self, ports: &ListenAddresses) -> Result<(), HomeError> {
        let text = toml::to_string(ports)
            .map_err(io::Error::other)
            .map_err(HomeError::io("write", &self.ports_file))?;
        files::replace(&self.ports_file, text.as_bytes())
    }
}

impl Drop for HomeClaim {
    fn drop(&mut self) {
        for path in [&self.ports_file, &self.socket, &self.pid_file] {
            // If a file is left behind, the next daemon recognizes it as stale.
            if let Err(error) = fs::remove_file(path) {
                log::debug!("cannot remove {}: {error}", path.display());
            }
        }
    }
}

/// Reads the pid in an open pid file.
fn read_pid(mut file: &File) -> Option<u32> {
    let mut text = String::new();
    file.rewind().ok()?;
    file.take(32).read_to_string(&mut text).ok()?;
    text.trim().parse().ok()
}

/// Whether the path still leads to this open file.
fn is_still_at_path(file: &File, path: &Path) -> bool {
    match (file.metadata(), fs::symlink_metadata(path)) {
        (Ok(open), Ok(named)) => is_same_file(&open, &named),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    fn home() -> (tempfile::TempDir, HomeDir) {
        let dir = tempfile::tempdir().unwrap();
        let home = HomeDir::at(dir.path().join("home"));
        home.setup().unwrap();
        (dir, home)
    }

    fn ports() -> ListenAddresses {
        let address = |port| SocketAddr::from(([127, 0, 0, 1], port));
        ListenAddresses {
            work: address(2),
            status: address(3),
            discovery: Some(4),
            web: None,
        }
    }

    #[test]
    fn one_daemon_claims_a_home_and_leaves_nothing_behind() {
        let (_dir, home) = home();
        assert_eq!(home.daemon_pid().unwrap(), None);
        assert_eq!(home.ports().unwrap(), None);
        let claim = home.claim().unwrap();
        assert_eq!(claim.stale_pid(), None);
        assert_eq!(home.daemon_pid().unwrap(), Some(std::process::id()));
        assert_matches!(
            home.claim(),
            Err(HomeClaimError::Running(pid)) if pid == std::process::id()
        );
        assert!(home.held_by(std::process::id()));
        assert!(!home.held_by(1) && !home.held_by(u32::MAX));
        claim.publish(&ports()).unwrap();
        assert_eq!(home.ports().unwrap(), Some(ports()));
        drop(claim);
        assert_eq!(home.daemon_pid().unwrap(), None);
        assert_eq!(home.ports().unwrap(), None);
        assert!(!home.pid_file().exists());
    }

    #[test]
    fn a_lock_on_a_removed_file_does_not_count_for_its_successor() {
        let (_dir, home) = home();
        let file = File::create(home.pid_file()).unwrap();
        assert!(is_still_at_path(&file, &home.pid_file()));
        fs::remove_file(home.pid_file()).unwrap();
        assert!(!is_still_at_path(&file, &home.pid_file()));
        fs::write(home.pid_file(), "").unwrap();
        assert!(!is_still_at_path(&file, &home.pid_file()));
    }

    #[test]
    fn a_stale_pid_file_is_detected_and_its_ports_are_removed() {
        let (_dir, home) = home();
        fs::write(home.pid_file(), "4711\n").unwrap();
        fs::write(home.ports_file(), "local = \"127.0.0.1:9\"\n").unwrap();
        assert_eq!(home.daemon_pid().unwrap(), None, "nobody has it locked");
        let claim = home.claim().unwrap();
        assert_eq!(claim.stale_pid(), Some(4711));
        assert_eq!(home.ports().unwrap(), None);
        assert_eq!(
            fs::read_to_string(home.pid_file()).unwrap(),
            format!("{}\n", std::process::id())
        );
    }

    #[test]
    fn a_daemon_waits_for_the_command_that_changes_the_home() {
        let (_dir, home) = home();
        let lock = home.lock().unwrap();
        std::thread::scope(|scope| {
            let claimed = scope.spawn(|| home.claim().unwrap());
            assert_eq!(
                home.daemon_pid_under_lock(&lock).unwrap(),
                None,
                "it has no claim before the command is done"
            );
            drop(lock);
            claimed.join().unwrap();
        });
    }

    #[test]
    fn a_ports_file_that_no_daemon_wrote_is_refused() {
        let (_dir, home) = home();
        fs::write(home.ports_file(), "work = 9992\n").unwrap();
        let error = home.ports().unwrap_err().to_string();
        assert!(error.contains("peerd.ports"), "{error}");
    }

    #[test]
    fn setup_leaves_a_running_daemons_temporary_files_alone() {
        let (_dir, home) = home();
        let temporary = home.path().join("trusted/.x.0000000000000000.draft");
        fs::write(&temporary, "").unwrap();
        let claim = home.claim().unwrap();
        home.setup().unwrap();
        assert!(temporary.exists());
        drop(claim);
        home.setup().unwrap();
        assert!(!temporary.exists());
    }
}
