//! A peer as an executor: [`PeerProxy`] takes the scheduler's orders as
//! [`LocalPool`](flotilla_execution::pool::LocalPool) does, and has a peer carry them out.
//!
//! ```text
//!  Scheduler ──Order──▶ PeerProxy ──SendMessage──▶ Link ◀──▶ the peer's Work port
//!      ▲                 │  ▲  │
//!      └─ExecutorEvent───┘  │  └─▶ CaseMaker, packs: threads that read files
//! ```
//!
//! # How far a peer is trusted
//!
//! A peer is a machine that the user has approved, or that an approved machine has approved in turn. It can give any
//! answer for the tests it is given, once each, and for no others. Names, cases and expectations stay on this machine,
//! and results for leases that the peer does not have are not counted.
//!
//! - An unexpected outcome is tried again on this machine before it counts (`--confirm-failures`). A peer that was
//!   wrong three times gets no more tests. So a peer on which everything fails costs time, but no verdict.
//! - An expected outcome is believed. A peer that answers every test with PASS is found out by the first tests that are
//!   expected to fail, since these come out unexpected. In a run without such tests it is not found out. A test that
//!   fails unexpectedly passes if a lying peer reports PASS.
//! - A peer that is silent, stalls, floods or breaks the protocol costs only time: its leases run elsewhere.
//!
//! Passes are not confirmed by sampling. A liar can hide a few failures among many passes: with three failures among
//! 5000 tests, a sample of one in a hundred finds one or more of them in 3 % of all runs, for 1 % of the work. A broken
//! machine, which is what happens in practice, does not pass everything, or is caught by the expected failures. Users
//! who must not depend on other machines run with `--no-network`. Each report names the place where its test ran.
//!
//! | file | holds |
//! |---|---|
//! | `core` | the conversation with a peer: a state machine without a clock, a socket or an actor |
//! | `actor` | [`PeerProxy`], the actor around the core |
//! | `check` | [`check_port`]: whether a peer answers, for `runner peers` |
//! | `dialling` | [`PortDialler`]: dials daemons |
//! | `event` | [`ProxyEvent`]: what a proxy reports |
//! | `gateway` | [`Gateway`]: a peer within this process, in front of a service such as Remote Execution |
//! | `exchange` | [`Exchange`]: where each peer gets a large blob from |
//! | `cases` | [`CaseMaker`]: makes the cases of leases, away from the arbiter |
//! | `peer_names` | [`PeerNames`]: what a run calls its peers |
//! | `share` | this run's share of the peer |
//! | `stall` | how long a peer may keep the run waiting |
//! | `target` | [`Target`]: which peer a proxy dials |
//! | `packing` | makes packs, compressed as hard as the link leaves time for |
//! | `transfer` | the progress of the inputs that a peer has requested: another state machine |
//! | `wire_case` | a case as it is sent, and its approximate size in bytes |

mod actor;
mod cases;
mod check;
mod core;
#[cfg(test)]
mod core_tests;
mod dialling;
mod event;
mod exchange;
mod gateway;
mod packing;
mod peer_names;
mod share;
mod stall;
mod target;
mod transfer;
mod wire_case;

pub use actor::{Distrust, JobTerms, PeerProxy, StopProxy};
pub use cases::CaseMaker;
pub use cases::{MadeCases, Make};
pub use check::check_port;
pub use core::{Effect, Input, Made, PeerLimits, ProxyCore};
pub use dialling::PortDialler;
pub use event::ProxyEvent;
pub use exchange::Exchange;
pub use gateway::{Gateway, GatewayEvent, GatewayJob};
pub use peer_names::{PeerNames, shown_address};
pub use target::{Reach, Target};
