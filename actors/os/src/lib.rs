//! The system calls for which neither std nor rustix has a safe wrapper.
//!
//! This is the only crate of Flotilla that may have `unsafe` code. Its functions are sound however they are called.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

pub mod clock;
pub mod ctrl_z;
mod descriptors;
mod disk;
mod file_system;
mod fork;
mod machine;
pub mod namespaces;
mod open_files;
mod owner;
mod read_root;
pub mod sealed;
mod signals;
mod thread_limit;
mod write_root;

pub use clock::{date, nanoseconds, unix_nanos, unix_seconds};
pub use descriptors::keep_descriptors;
pub use disk::{DiskSpace, make_directory};
pub use file_system::{has_reliable_times, lock_error, means_no_locks};
pub use fork::{Forked, fork};
pub use machine::host_name;
pub use open_files::allow_descriptors;
pub use owner::other_owner;
pub use read_root::{OutsideError, ReadRoot, open, read};
pub use signals::is_ignored;
pub use thread_limit::{
    THREAD_LIMIT, explain_thread_panics, is_about_thread_limit, starting_threads,
};
pub use write_root::{Draft, WriteRoot, create_dirs, replace};
