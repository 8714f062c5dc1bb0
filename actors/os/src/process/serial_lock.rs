//! Keeps the serial tests of all runs in one network namespace apart, with or without a daemon.
//!
//! The lock is the name of an abstract socket. Like a port, it belongs to the network namespace, is shared by all users,
//! and is free again when its process dies.

use std::io;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::time::{Duration, Instant};

use crate::process::StopSwitch;

/// The name that is bound while a serial test runs.
const RUNNING: &str = "flotilla/serial-test";
/// The name that is bound by whichever run is next. Without it, a run would take the lock again before another one looks.
const NEXT: &str = "flotilla/serial-test-next";
/// The time between two attempts.
const RETRY: Duration = Duration::from_millis(10);
/// How long a test waits before the user is told.
const SILENT: Duration = Duration::from_secs(15);

/// The right to run a serial test. Dropping it lets the next one run.
pub struct SerialLock {
    /// `None` where such sockets cannot be used. A daemon still keeps the runs of its machine apart.
    _socket: Option<UnixDatagram>,
}

impl SerialLock {
    /// Waits for the lock. `None` if the test was stopped meanwhile.
    pub fn take(switch: &StopSwitch) -> Option<Self> {
        let begun = Instant::now();
        let mut told = false;
        let mut wait = |name| loop {
            match bind(name) {
                Err(error) if error.kind() == io::ErrorKind::AddrInUse => {}
                bound => return Some(bound.ok()),
            }
            if begun.elapsed() > SILENT && !std::mem::replace(&mut told, true) {
                log::warn!(
                    "waiting for a serial test of another run, which may be suspended; `ss -xap` shows @{RUNNING}"
                );
            }
            std::thread::sleep(RETRY);
            if switch.is_raised() {
                return None;
            }
        };
        let _next = wait(NEXT)?;
        Some(Self {
            _socket: wait(RUNNING)?,
        })
    }
}

fn bind(name: &str) -> io::Result<UnixDatagram> {
    UnixDatagram::bind_addr(&SocketAddr::from_abstract_name(name)?)
}
