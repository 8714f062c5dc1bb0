//! What the actors around pure cores have in common.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod death_watch;
pub mod rate_limit;
pub mod runtime;
pub mod shell;

pub use death_watch::{ActorDied, DeathWatch, Watched};
pub use shell::reactor_now;
