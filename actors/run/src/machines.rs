//! The types with which a run asks about other machines. They are the same on every platform.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use flotilla_plan::request::RunRequest;
use flotilla_suites::BuildMatrix;

/// The parts of a run that are needed to find peers.
pub struct PeerSearchContext<'a> {
    /// What to run.
    pub request: &'a RunRequest,
    /// The builds under test, with their tests.
    pub build_matrix: &'a Arc<BuildMatrix>,
    /// The number of tests that run concurrently on this machine.
    pub slots: usize,
    /// The path of this program.
    pub program: &'a Path,
}

/// The results of checking the machines in a request.
#[derive(Debug)]
pub struct MachineReport {
    /// One row for each executor, this machine first.
    pub rows: Vec<ExecutorRow>,
    /// Why the run would use no other machine.
    pub why_no_peers: Option<String>,
    /// Whether a machine that the run would try to use is unusable.
    pub has_unusable: bool,
    /// The size in bytes of each top-level entry that peers would get, or with `--verbose` of each file.
    /// Only the paths of files outside the root are absolute.
    pub sent: BTreeMap<PathBuf, u64>,
    /// Why suites stay on this machine, and other remarks about the inputs.
    pub notes: Vec<String>,
}

/// The status of one executor.
#[derive(Debug)]
pub struct ExecutorRow {
    /// The name of the executor in a run.
    pub name: String,
    /// How it is reached, such as `ssh`.
    pub by: &'static str,
    /// Whether a run would use it.
    pub is_used: bool,
    /// The executor's description of itself, or the reason why it is not used.
    pub details: String,
}
