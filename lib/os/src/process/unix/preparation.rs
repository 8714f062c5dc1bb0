//! The steps of a [preparation](crate::process::preparation) on Linux and macOS.

use std::io;
use std::os::unix::process::CommandExt;
use std::process::Command;

use rustix::fs::{Mode, RawMode};
use rustix::io::Errno;
use rustix::process::{Resource, Rlimit, Signal, ioctl_tiocsctty, setrlimit, setsid, umask};
use signal_hook::consts::{SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2, SIGXFSZ};

use crate::interrupts::survive;
use crate::process::preparation::{PrepareError, PrepareStep};

/// Applies a step to this process.
pub(crate) fn take_step(step: PrepareStep) -> Result<(), PrepareError> {
    let limit = |resource, soft, hard| {
        setrlimit(
            resource,
            Rlimit {
                current: Some(soft),
                maximum: Some(hard),
            },
        )
    };
    let (what, done) = match step {
        #[cfg(target_os = "linux")]
        PrepareStep::OwnNetwork => return Ok(crate::linux::namespaces::isolate_network()?),
        #[cfg(not(target_os = "linux"))]
        PrepareStep::OwnNetwork => ("create a network namespace", Err(Errno::NOTSUP)),
        PrepareStep::Terminal => (
            "take its terminal",
            setsid().and_then(|_| ioctl_tiocsctty(io::stdin())),
        ),
        PrepareStep::Attendant => (
            "start a session",
            setsid().and_then(|_| set_parent_death_signal(Signal::TERM)),
        ),
        PrepareStep::Supervised => {
            // Install handlers, because exec resets handled signals to their default actions but
            // leaves ignored signals ignored.
            survive(&[SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2, SIGXFSZ]);
            (
                "follow its supervisor",
                set_parent_death_signal(Signal::KILL),
            )
        }
        PrepareStep::NoCore => ("forbid core files", limit(Resource::Core, 0, 0)),
        // The hard limit is one byte higher, as in Node's tools/test.py.
        PrepareStep::AddressSpace(bytes) => (
            "limit its address space",
            limit(Resource::As, bytes, bytes.saturating_add(1)),
        ),
        PrepareStep::Umask(mask) => {
            umask(Mode::from_raw_mode((mask & 0o777) as RawMode));
            return Ok(());
        }
    };
    done.map_err(|errno| PrepareError::Step {
        what,
        source: errno.into(),
    })
}

/// Replaces this process with a command. Only returns, with the error, if that fails.
pub(crate) fn execute(command: &mut Command) -> io::Error {
    command.exec()
}

/// Arranges for this process to receive `signal` when the thread that spawned it exits.
#[cfg(target_os = "linux")]
pub(super) fn set_parent_death_signal(signal: Signal) -> Result<(), Errno> {
    rustix::process::set_parent_process_death_signal(Some(signal))
}

/// Always fails: only Linux can signal a process when its parent exits.
#[cfg(not(target_os = "linux"))]
pub(super) fn set_parent_death_signal(_: Signal) -> Result<(), Errno> {
    Err(Errno::NOTSUP)
}
