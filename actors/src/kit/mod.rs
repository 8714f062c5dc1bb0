//! Small tools for all wings. They know nothing about tests, peers or runs.
//!
//! | file | holds |
//! |---|---|
//! | `address` | addresses of peers |
//! | `clock` | the clocks: time of day, of files, of the reactor |
//! | `death_watch` | [`DeathWatch`]: detects the death of an actor |
//! | `open_files` | raises the limit of open files |
//! | `owner` | whether a file belongs to another user |
//! | `disk` | [`DiskSpace`]: the free space of a disk; private directories |
//! | `endpoint` | [`Endpoint`]: a TCP address or a unix socket |
//! | `file_system` | what some file systems lack: reliable times, locks |
//! | `rate_limit` | limits how often something may happen |
//! | `runtime` | whether the runtime of an arbiter still exists |
//! | `shell` | what actors around pure cores have in common: a timer, effects |
//! | `thread_limit` | names the limit on processes and threads |
//!
//! This wing has no threads and no state.

mod address;
mod clock;
mod death_watch;
mod disk;
mod endpoint;
mod file_system;
mod open_files;
mod owner;
pub(crate) mod rate_limit;
pub(crate) mod runtime;
pub(crate) mod shell;
mod thread_limit;

pub(crate) use address::{canonical, is_link_local};
pub use address::{host_name, host_text};
pub use clock::{date, unix_seconds};
pub(crate) use clock::{nanoseconds, reactor_now, unix_nanos};
pub use death_watch::{ActorDied, DeathWatch, Watched};
pub use disk::DiskSpace;
pub(crate) use disk::make_directory;
pub use endpoint::Endpoint;
pub(crate) use file_system::{has_reliable_times, lock_error, means_no_locks};
pub use open_files::allow_descriptors;
pub use owner::other_owner;
pub(crate) use thread_limit::starting_threads;
pub use thread_limit::{THREAD_LIMIT, explain_thread_panics, is_about_thread_limit};
