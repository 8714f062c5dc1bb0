//! Verifies all workspaces.

use std::path::Path;

use rustix::io::Errno;

use super::confined;
use super::error::WorkspaceError;
use super::recheck::drop_damaged;
use super::shelf::FoundWorkspace;
use super::state::{FileTable, Files, boot_id};
use super::update::Workspace;
use crate::damage::Findings;

/// Reads the files that later jobs would keep in the workspaces in `work`. Damaged ones are written again before the next
/// job there. Takes no lock, so jobs may run meanwhile.
///
/// # Errors
/// An error of the system.
pub fn verify_workspaces(work: &Path) -> Result<Findings, WorkspaceError> {
    let mut findings = Findings::default();
    let boot = boot_id();
    for FoundWorkspace { dir, .. } in FoundWorkspace::all(work) {
        let path = dir.join("root");
        let root = match confined::open_top(&path) {
            // The next job lays it out anew.
            Err(Errno::NOENT | Errno::NOTDIR | Errno::LOOP) => continue,
            root => root.map_err(WorkspaceError::io("open", &path))?,
        };
        let mut state = FileTable::load(&dir.join("state"), &boot);
        findings.files += state.0.values().map(Files::len).sum::<usize>();
        let damaged = drop_damaged(&root, &mut state);
        if !damaged.is_empty() {
            Workspace::suspect(&path)?;
        }
        findings
            .damaged
            .extend(damaged.iter().map(|file| path.join(file)));
    }
    Ok(findings)
}
