//! Decides which test runs where, and gives each test one verdict.
//!
//! # A tour
//!
//! [`Scheduler::spawn`] starts the actor, and a thread that finds the run's tests. Each executor, be it this machine's
//! pool or the proxy of a peer, then sends [`Join`]. Executors pull: each says how many leases it takes at a time, and
//! gets the next tests, the longest first, as it answers them. Towards the end each gets only its share, and an idle
//! executor takes over from a busy one.
//!
//! Not every result is a verdict. A peer's failure may first be confirmed on this machine, a failed test may run again,
//! and the tests of a lost executor go to others: [`SchedulerOptions`] says how far that goes. Verdicts go to the
//! [`aggregator`], which counts them, feeds the reporters, and at last sends [`RunEvent::Done`] to the run's owner.
//! Meanwhile, [`changes`] watches that the engine stays the one that the run began with.
//!
//! All decisions are made by [`SchedulerCore`], which turns each [`Input`] into [`Effect`]s and has no clock, thread or
//! actor. So tests and simulators drive it directly. `FLOTILLA_LOG=debug` shows each decision.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod actor;
pub mod aggregator;
pub mod changes;
mod core;
#[cfg(any(test, feature = "for-tests"))]
pub mod fake;
mod lister;
mod options;
pub mod peers;
mod run_event;

pub use self::actor::{HowMany, Join, PeersWanted, Rated, Rates, Scheduler, Stop, TimeLeft};
pub use self::core::{Candidates, CaseRead, Effect, Input, ReadCase, SchedulerCore};
pub use self::options::{ConfirmFailures, FailureLimit, INFRA_RETRIES, Reruns, SchedulerOptions};
pub use self::run_event::{RunEvent, StopRequest};
