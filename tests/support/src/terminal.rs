//! A terminal in which tests start programs.

use std::fs::File;
use std::io::Read;
use std::os::fd::OwnedFd;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::pty::{OpenptFlags, grantpt, ioctl_tiocgptpeer, openpt, unlockpt};
use rustix::termios::{LocalModes, Winsize, tcgetattr, tcsetwinsize};

/// A pseudo-terminal: what a terminal emulator has on its side. When it is dropped, the terminal
/// hangs up.
pub struct Terminal {
    emulator: File,
    /// Everything that was printed.
    text: Vec<u8>,
}

impl Terminal {
    /// Opens a terminal with this number of columns.
    pub fn new(columns: u16) -> Self {
        let emulator =
            openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC).unwrap();
        grantpt(&emulator).unwrap();
        unlockpt(&emulator).unwrap();
        let size = Winsize {
            ws_row: 24,
            ws_col: columns,
            ws_xpixel: 0,
            ws_ypixel: 0,
        };
        tcsetwinsize(&emulator, size).unwrap();
        Self {
            emulator: emulator.into(),
            text: Vec::new(),
        }
    }

    /// Returns the program's side of the terminal.
    pub fn descriptor(&self) -> OwnedFd {
        let flags = OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC;
        ioctl_tiocgptpeer(&self.emulator, flags).unwrap()
    }

    /// Starts a shell script in a session of its own, whose controlling terminal this is. `"$@"` is
    /// the command.
    pub fn start(&self, shell: &[&str], script: &str, command: &Command) -> Child {
        let mut session = Command::new("setsid");
        session
            .args(["--ctty", "/bin/sh"])
            .args(shell)
            .args(["-c", script, "sh"]);
        session.arg(command.get_program()).args(command.get_args());
        session
            .env_remove("CI")
            .env_remove("GITHUB_ACTIONS")
            .envs(
                command
                    .get_envs()
                    .filter_map(|(name, value)| Some((name, value?))),
            )
            .env("TERM", "xterm");
        if let Some(dir) = command.get_current_dir() {
            session.current_dir(dir);
        }
        let side = || Stdio::from(self.descriptor());
        session
            .stdin(side())
            .stdout(side())
            .stderr(side())
            .spawn()
            .unwrap()
    }

    /// Types these keys.
    pub fn type_keys(&self, keys: &[u8]) {
        assert_eq!(rustix::io::write(&self.emulator, keys).unwrap(), keys.len());
    }

    /// Returns true if typed keys are echoed, and programs get them as lines: both as it was when
    /// the terminal was opened.
    pub fn is_untouched(&self) -> bool {
        let modes = tcgetattr(&self.emulator).unwrap().local_modes;
        modes.contains(LocalModes::ECHO | LocalModes::ICANON)
    }

    /// Returns everything that was printed so far.
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.text).into_owned()
    }

    /// Shows what programs print until `condition` returns true; panics with `what` after half a
    /// minute.
    pub fn until(&mut self, what: &str, mut condition: impl FnMut(&Self) -> bool) {
        let start = Instant::now();
        while !condition(self) {
            let waited = start.elapsed();
            assert!(
                waited < Duration::from_secs(30),
                "waited too long until {what}: {}",
                self.text()
            );
            self.show(Duration::from_millis(5));
        }
    }

    /// Shows what programs print until this one has ended; returns its exit code.
    pub fn wait(&mut self, child: &mut Child) -> Option<i32> {
        let mut status = None;
        self.until("the program ends", |_| {
            status = child.try_wait().unwrap();
            status.is_some()
        });
        while self.show(Duration::ZERO) {}
        status.and_then(|status| status.code())
    }

    /// Shows what was printed. Waits this long if that is nothing, and then returns false.
    pub fn show(&mut self, patience: Duration) -> bool {
        let mut list = [PollFd::new(&self.emulator, PollFlags::IN)];
        let mut buffer = [0; 4096];
        let count = match poll(&mut list, Some(&Timespec::try_from(patience).unwrap())) {
            // An error means that no program uses the terminal.
            Ok(1) => self.emulator.read(&mut buffer).unwrap_or(0),
            _ => 0,
        };
        self.text.extend_from_slice(&buffer[..count]);
        count > 0
    }
}
