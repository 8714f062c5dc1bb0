//! A look at the processes of a command that has exceeded its time limit, before they are ended.

use std::fmt::Debug;
use std::fs;
use std::path::Path;

use rustix::process::{Pid, Signal};

use super::switch;
use crate::linux::procfs;

/// The most processes that are described, so that a fork bomb takes no time.
const MAX_PROCESSES: usize = 64;

/// Looks at commands that hang. The time that this takes is not part of their duration.
pub trait HangInspector: Debug {
    /// Is called once at the time limit, on the worker's thread. The command is ended afterwards.
    fn inspect(&self, hang: &Hang);
}

/// A command that has exceeded its time limit and still runs.
pub struct Hang(pub(super) Pid);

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

impl Hang {
    /// Returns the command's processes, each before its children, and stops them where they are.
    /// Otherwise the test would go on beyond its time limit while a debugger starts.
    pub fn freeze(&self) -> Vec<HungProcess> {
        let mut found = Vec::new();
        add_with_children(self.0, 0, &mut found);
        // A process whose parent has ended is still in the group.
        let all = procfs::processes().into_iter().flatten();
        for member in all.filter(|pid| procfs::is_in_group(*pid, self.0)) {
            add_with_children(member, 0, &mut found);
        }
        switch::signal(self.0, Signal::STOP);
        found
    }
}

fn add_with_children(pid: Pid, depth: usize, found: &mut Vec<HungProcess>) {
    let number = pid.as_raw_nonzero().get().cast_unsigned();
    if found.len() >= MAX_PROCESSES || found.iter().any(|known| known.pid == number) {
        return;
    }
    // A process that has just ended has no directory.
    let dirs = fs::read_dir(format!("/proc/{pid}/task"))
        .into_iter()
        .flatten();
    let dirs: Vec<_> = dirs.flatten().map(|entry| entry.path()).collect();
    let threads: Vec<_> = dirs.iter().filter_map(|dir| thread(dir)).collect();
    let Some(main) = threads.first() else {
        return;
    };
    found.push(HungProcess {
        pid: number,
        depth,
        name: main.name.clone(),
        threads,
    });
    for child in dirs.iter().flat_map(|dir| procfs::children(dir)) {
        add_with_children(child, depth + 1, found);
    }
}

/// Reads a thread's directory in /proc; `None` if the thread has ended.
fn thread(dir: &Path) -> Option<HungThread> {
    let status = fs::read(dir.join("status")).ok()?;
    let status = String::from_utf8_lossy(&status);
    let field = |name| status.lines().find_map(|line| line.strip_prefix(name));
    // The field reads `S (sleeping)`.
    let (_, state) = field("State:")?.trim_end_matches(')').split_once('(')?;
    let waits_in = fs::read_to_string(dir.join("wchan")).unwrap_or_default();
    let state = match waits_in.as_str() {
        "" | "0" => state.to_owned(),
        function => format!("{state} in {function}"),
    };
    Some(HungThread {
        id: field("Pid:")?.trim().parse().ok()?,
        name: field("Name:")?.trim().to_owned(),
        state,
    })
}
