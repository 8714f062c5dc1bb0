//! A look at the processes of a command that has exceeded its time limit, before they are ended.

use std::fmt::Debug;

/// Looks at commands that hang. The time that this takes is not part of their duration. Windows asks none.
pub trait HangInspector: Debug {
    /// Is called once at the time limit, on the worker's thread. The command is ended afterwards.
    fn inspect(&self, hang: &Hang);
}

/// A command that has exceeded its time limit and still runs.
pub struct Hang(#[cfg_attr(windows, expect(dead_code))] pub(super) u32);

/// A process of a command that hangs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HungProcess {
    /// The number of the process.
    pub pid: u32,
    /// The number of its ancestors among the command's processes.
    pub depth: usize,
    /// The name of the process's main thread, which is usually that of its program.
    pub name: String,
    /// The threads of the process, the main one first.
    pub threads: Vec<HungThread>,
}

/// A thread of a process that hangs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HungThread {
    /// The number of the thread.
    pub id: u32,
    /// The name that the thread has given itself, or else inherited.
    pub name: String,
    /// What the thread does, in the system's words: `running`, `sleeping in futex_wait`.
    pub state: String,
}

#[cfg(unix)]
impl Hang {
    /// The most processes that are described, so that a fork bomb takes no time.
    pub(super) const MAX_PROCESSES: usize = 64;

    /// Returns the command's processes, each before its children, and stops them where they are.
    /// Otherwise the test would go on beyond its time limit while a debugger starts.
    pub fn freeze(&self) -> Vec<HungProcess> {
        use rustix::process::{Pid, Signal};
        let Some(leader) = Pid::from_raw(self.0.cast_signed()) else {
            return Vec::new();
        };
        let found = super::backend::hung_processes(leader);
        super::system::pause::signal(leader, Signal::STOP);
        found
    }
}
