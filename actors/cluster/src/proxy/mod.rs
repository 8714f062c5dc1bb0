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
//! - The scheduler confirms its first results and a sample of the others on another machine (`--confirm-failures`). That
//!   finds a broken machine, but not a liar who hides a few failures among many passes.
//! - A peer that is silent, stalls, floods or breaks the protocol costs only time: its leases run elsewhere.
//!
//! Users who must not depend on other machines run with `--no-network`. Each report names the place where its test ran.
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
mod turns;

pub use actor::PeerProxy;
pub(crate) use actor::{
    Distrust, JobInputs, JobTerms, ProxyEvent, ProxyEventKind, Scan, StopProxy,
};
pub(crate) use cases::CaseMaker;
pub use core::{Blameless, Effect, Input, Made, PeerLimits, ProxyCore, ProxyEnd};
pub(crate) use dial::PortDialler;
pub use dial::{CheckError, check_port};
pub use gateway::{Gateway, GatewayError, GatewayEvent, GatewayJob};
pub use platform::Platform;
pub use target::{PeerNames, Reach, Target, shown_address, unused_name};
pub(crate) use turns::Turns;
