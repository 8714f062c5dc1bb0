//! The directory in which a peer runs a client's tests, laid out from a tree and a store of blobs.
//!
//! ```text
//! DIR/root     what the tests see
//! DIR/state    what was laid out there, with the stamps by which changes are detected
//! DIR/size     about how many bytes that takes
//! DIR/suspect  exists if the next update must read all files
//! DIR/trash    what is being removed
//! DIR/lock     held while the workspace is open
//! ```
//!
//! A workspace is laid out once and then updated by differences. Unchanged files stay, files that a test changed are
//! restored, and files that a test created are removed.
//!
//! **Files are copies**, never hard links to blobs. Tests may write to their inputs. Through a hard link, that would
//! change the blob behind its digest, and the same file in every other workspace. Where the file system shares blocks
//! between files (FICLONE: Btrfs, XFS, bcachefs), a copy costs no data.
//!
//! **Nothing outside is touched.** Tests may leave links behind. Every directory is opened from the one above it,
//! without following links. Files are created, never opened and overwritten. No test may run in a workspace while it is
//! updated.
//!
//! **A power failure** can leave a file empty behind an unchanged stamp, since nothing is synced. So the state is valid
//! only in the boot in which it was written. After a reboot, everything is laid out again.
//!
//! **A failing disk** can change a file behind its stamp at any time. Reading everything for each job would delay its
//! first test, so that is done only for a [suspected](Workspace::suspect) workspace.
//!
//! Everything here blocks and must not be called on the thread of an arbiter.
//!
//! | file | holds |
//! |---|---|
//! | `update` | [`Workspace`]: its directory and its state |
//! | `laying` | [`Laying`]: corrects the differences as blobs arrive |
//! | `differences` | finds them, for one directory |
//! | `recheck` | finds damage that stamps do not show |
//! | `shelf` | [`FoundWorkspace`]: all workspaces of a peer, seen from outside |
//! | `verify` | [`verify_workspaces`] |
//! | `state` | the state file |
//! | `confined` | access to directories and files by descriptors, never through a link |
//! | `error` | [`WorkspaceError`] |

#![allow(
    clippy::disallowed_methods,
    reason = "what a client names goes through `confined`"
)]

mod confined;
mod differences;
mod error;
mod laying;
mod recheck;
mod shelf;
mod state;
#[cfg(test)]
mod tests;
mod update;
mod verify;

pub use error::WorkspaceError;
pub use flotilla_os::linux::trash::remove_tree;
pub use laying::{Laying, Updated};
pub use shelf::FoundWorkspace;
pub use update::Workspace;
pub use verify::verify_workspaces;
