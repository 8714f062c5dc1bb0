//! The system calls for which neither std nor rustix has a safe wrapper.
//!
//! This is the only crate of Flotilla that may have `unsafe` code. Its functions are sound however they are called.

pub mod ctrl_z;
mod descriptors;
mod fork;
mod signals;

pub use descriptors::keep_descriptors;
pub use fork::{Forked, fork};
pub use signals::is_ignored;
