//! The terminal on Linux and macOS.
//!
//! A run changes the terminal's modes. The runner restores them when it ends or is paused, and the
//! reaper does if the runner was killed.

use std::fmt;
use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::fs::OpenOptionsExt;

use nix::sys::signal::{SigSet, SigmaskHow, Signal};
use rustix::fs::OFlags;
use rustix::io::Errno;
use rustix::termios::{
    InputModes, LocalModes, OptionalActions, QueueSelector, tcflush, tcgetattr, tcgetpgrp,
    tcsetattr,
};

use super::TypedKeys;

/// Whether standard output is the terminal of this process, and not of others (`setsid`).
pub fn owns_output() -> bool {
    is_controlling(io::stdout())
}

/// Whether standard input is the terminal of this process.
pub fn owns_input() -> bool {
    is_controlling(io::stdin())
}

/// Returns true if this process is in the terminal's foreground. In the background (`runner &`), somebody types there.
pub fn in_foreground() -> bool {
    is_foreground_of(io::stdout())
}

/// The error of `tcgetpgrp` if the foreground group was created outside this process's PID namespace, as with `--sandbox`.
const GROUP_HAS_NO_ID: Errno = Errno::OPNOTSUPP;

fn is_controlling(terminal: impl AsFd) -> bool {
    matches!(tcgetpgrp(terminal), Ok(_) | Err(GROUP_HAS_NO_ID))
}

fn is_foreground_of(terminal: impl AsFd) -> bool {
    match tcgetpgrp(terminal) {
        // Unlike rustix, nix allows for a group whose id is 0 in this namespace.
        Ok(group) => group.as_raw_nonzero().get() == nix::unistd::getpgrp().as_raw(),
        Err(GROUP_HAS_NO_ID) => may_read_terminal().unwrap_or(false),
        Err(_) => false,
    }
}

/// Tells foreground from background without ids: while SIGTTIN is blocked, a read in the background fails with EIO
/// (POSIX.1-2024, 11.1.4). The read is empty, so it takes no input.
fn may_read_terminal() -> io::Result<bool> {
    let terminal = open_terminal()?;
    let mask = SigSet::from(Signal::SIGTTIN).thread_swap_mask(SigmaskHow::SIG_BLOCK)?;
    let read = rustix::io::read(&terminal, &mut [0_u8; 0]);
    mask.thread_set_mask()?;
    Ok(read != Err(Errno::IO))
}

/// Opens the controlling terminal for reads and writes that never wait.
fn open_terminal() -> io::Result<File> {
    File::options()
        .read(true)
        .write(true)
        .custom_flags(OFlags::NONBLOCK.bits().cast_signed())
        .open("/dev/tty")
}

/// The controlling terminal of this process, and the local modes (such as the echo of typed keys) that a run switches
/// off. In the background, a terminal is left alone: its modes are another process's, and using it would stop this one
/// (SIGTTOU, SIGTTIN).
#[derive(Debug)]
pub(crate) struct TerminalModes {
    terminal: File,
    unwanted: LocalModes,
    /// What this process has switched off. Another runner in the same terminal may have been first: then it is that one
    /// which switches the modes on again.
    off: LocalModes,
}

impl TerminalModes {
    /// Prepares the terminal, and changes nothing yet. `None` if it stays as it is, or there is none.
    ///
    /// Without ICANON, each key can be read at once. Then keys are for this process alone: whatever
    /// was typed and not read is discarded when the modes change.
    pub(crate) fn new(keys: TypedKeys) -> Option<Self> {
        let unwanted = match keys {
            TypedKeys::Left => return None,
            TypedKeys::Hidden => LocalModes::ECHO,
            TypedKeys::Read => LocalModes::ECHO | LocalModes::ICANON,
        };
        Some(Self {
            terminal: open_terminal().ok()?,
            unwanted,
            off: LocalModes::empty(),
        })
    }

    /// Returns another descriptor of the terminal, for the reaper.
    pub(crate) fn descriptor(&self) -> io::Result<OwnedFd> {
        self.terminal.as_fd().try_clone_to_owned()
    }

    /// Switches the unwanted modes off if this process is in the foreground. `reaper` is told first: this process may be
    /// killed at any time. May be called again and again: a shell may have moved this process to the foreground, or set
    /// the modes.
    pub(crate) fn change(&mut self, reaper: &mut impl Write) -> io::Result<()> {
        if !self.in_foreground() {
            return Ok(());
        }
        let mut modes = tcgetattr(&self.terminal)?;
        let on = modes.local_modes & self.unwanted;
        if on.is_empty() {
            return Ok(());
        }
        let off = self.off | on;
        modes.local_modes -= on;
        writeln!(
            reaper,
            "{}",
            ModeChange {
                off,
                left: modes.local_modes
            }
        )?;
        tcsetattr(&self.terminal, OptionalActions::Now, &modes)?;
        self.off = off;
        self.discard_keys()
    }

    /// Returns the keys that were typed since the last call. Nothing in the background, and if ICANON is on.
    pub(crate) fn read_keys(&mut self) -> Vec<u8> {
        let mut buffer = [0; 256];
        let reads = self.unwanted.contains(LocalModes::ICANON) && self.in_foreground();
        // An error means that there are none, or no terminal any more.
        let count = if reads {
            self.terminal.read(&mut buffer).unwrap_or(0)
        } else {
            0
        };
        buffer[..count].to_vec()
    }

    /// Switches on what [`TerminalModes::change`] has switched off.
    pub(crate) fn restore(&mut self, reaper: &mut impl Write) -> io::Result<()> {
        let off = std::mem::replace(&mut self.off, LocalModes::empty());
        if off.is_empty() {
            return Ok(());
        }
        if self.in_foreground() {
            switch_on(&self.terminal, off)?;
            self.discard_keys()?;
        }
        writeln!(
            reaper,
            "{}",
            ModeChange {
                off: LocalModes::empty(),
                left: LocalModes::empty()
            }
        )
    }

    fn discard_keys(&self) -> io::Result<()> {
        if self.unwanted.contains(LocalModes::ICANON) {
            tcflush(&self.terminal, QueueSelector::IFlush)?;
        }
        Ok(())
    }

    fn in_foreground(&self) -> bool {
        is_foreground_of(&self.terminal)
    }
}

/// The message about the terminal from a runner to its reaper, in one line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ModeChange {
    /// The local modes that the runner has switched off.
    off: LocalModes,
    /// Those that it left on.
    left: LocalModes,
}

impl fmt::Display for ModeChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.off.bits(), self.left.bits())
    }
}

impl ModeChange {
    /// Reads a line that a runner wrote.
    pub(crate) fn parse(line: &str) -> Option<Self> {
        let (off, left) = line.split_once(' ')?;
        let modes = |word: &str| word.parse().ok().map(LocalModes::from_bits_retain);
        Some(Self {
            off: modes(off)?,
            left: modes(left)?,
        })
    }

    /// Undoes the change, unless somebody else has set the modes since: a shell does so at once when its job was killed.
    /// Erases what the runner had drawn below the cursor, too. Meant for a process of another session, which a terminal
    /// never stops.
    pub(crate) fn undo(self, mut terminal: impl AsFd + Write) {
        if self.off.is_empty() {
            return;
        }
        // The write does not wait, so it fails while the shell prints "Killed". The terminal may also be gone.
        for _ in 0..100 {
            match terminal.write_all(b"\x1b[J") {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    std::thread::sleep(std::time::Duration::from_millis(5));
                }
                _ => break,
            }
        }
        // The line editor of bash wants the same local modes as a run. Unlike a run, it also switches ICRNL off.
        if let Ok(modes) = tcgetattr(&terminal)
            && modes.local_modes == self.left
            && modes.input_modes.contains(InputModes::ICRNL)
        {
            let _ = switch_on(terminal, self.off);
        }
    }
}

fn switch_on(terminal: impl AsFd, off: LocalModes) -> io::Result<()> {
    let mut modes = tcgetattr(&terminal)?;
    modes.local_modes |= off;
    Ok(tcsetattr(&terminal, OptionalActions::Now, &modes)?)
}
