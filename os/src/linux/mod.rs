//! What only Linux has. Outside of this crate, it is for the code that stays Linux-only: the
//! sandbox, the daemon and its workspaces.

pub mod namespaces;
pub mod procfs;
pub mod trash;
