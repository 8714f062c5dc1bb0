//! Linux-specific APIs. Outside this crate, they are only for code that is itself Linux-only: the
//! sandbox, the daemon and its workspaces.

pub mod installed;
pub mod locale;
pub mod memory;
pub mod namespaces;
pub mod procfs;
pub mod time_zone;
pub mod trash;
