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
//! # The parts
//!
//! [`ProxyCore`] holds the conversation with the peer, without a clock, a socket or an actor. The actor around it reaches
//! the peer at a port, as a worker or through a [`Gateway`], and sends it the inputs that it lacks. All proxies of a run
//! share one `CaseMaker`, and one exchange that decides which peers get large blobs from other peers.

mod actor;
mod cases;
mod core;
mod dial;
mod exchange;
mod gateway;
mod packing;
mod platform;
mod stall;
mod target;
mod transfer;

pub use actor::PeerProxy;
pub(crate) use actor::{
    Distrust, JobInputs, JobTerms, ProxyEvent, ProxyEventKind, Scan, StopProxy,
};
pub(crate) use cases::CaseMaker;
pub use core::{Effect, Excuse, Input, Made, PeerLimits, ProxyCore, ProxyEnd};
pub(crate) use dial::PortDialler;
pub use dial::{CheckError, check_port};
pub use gateway::{Gateway, GatewayError, GatewayEvent, GatewayJob};
pub use platform::Platform;
pub use target::{PeerNames, Reach, Target, shown_address, unused_name};
