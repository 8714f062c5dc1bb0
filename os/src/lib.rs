//! Everything that a local run needs from the operating system.
//!
//! The other crates of a local run name no system call, descriptor or signal: they speak of
//! [processes](process) and their trees, [interrupts], the [terminal], [standard streams](stdio),
//! [files] with their stamps and locks, and the [machine]. Where the systems differ, a module has a
//! `unix.rs` beside a `windows.rs`, with the same items.
//!
//! A path that a tree, a peer or a record has chosen may end at a pipe or at a file of any size. Such files are read
//! through a [`ReadRoot`] and written through a [`WriteRoot`]. [`open`], [`read`], [`replace`] and [`create_dirs`] do the
//! same for a single path.
//!
//! This is the only crate that may have `unsafe` code. Its functions are sound however they are called.

pub mod checksummed;
mod clock;
mod destination;
mod errors;
pub mod files;
#[cfg(feature = "for-tests")]
pub mod for_tests;
pub mod interrupts;
#[cfg(target_os = "linux")]
pub mod linux;
mod locking;
pub mod machine;
mod paths;
pub mod process;
mod read_root;
mod repository;
pub mod stdio;
pub mod terminal;
mod write_root;

pub use clock::{date, nanoseconds, unix_nanos, unix_seconds};
pub use destination::Destination;
pub use errors::{
    THREAD_LIMIT, explain_thread_panics, is_about_thread_limit, is_absent, is_damage, is_shortage,
    starting_threads,
};
pub use files::os_string;
pub use locking::lock;
pub use machine::host_name;
pub use paths::PathExt;
pub use read_root::{OutsideError, ReadRoot, open, read};
pub use repository::{is_repository, repository_of};
pub use write_root::{Access, Draft, WriteRoot, create_dirs, replace};
