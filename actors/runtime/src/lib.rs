//! What the actors around pure cores have in common.
//!
//! A *core* is a state machine without clock or I/O: it takes the time and an input, and returns effects. The actor
//! around it implements [`CoreActor`], which passes each input to the core and then carries out the effects. If the core
//! has deadlines, the actor also implements [`Timed`], which keeps one timer set to the earliest of them. Both go by
//! [`reactor_now`], so a test can pause the time.
//!
//! An actor that must live as long as its run or its daemon holds a [`DeathWatch`]. An actor that logs what strangers do
//! uses the limits in [`rate_limit`].

mod core_actor;
mod death_watch;
pub mod rate_limit;

pub use core_actor::{CoreActor, Timed, Timer, has_runtime, reactor_now, run_later};
pub use death_watch::{ActorDied, DeathWatch, Watched};
