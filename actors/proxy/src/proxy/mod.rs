//! Presents a peer as an executor. [`PeerProxy`] accepts the same orders from the scheduler as
//! [`LocalPool`](flotilla_pool::pool::LocalPool), and forwards them to the peer.
//!
//! ```text
//!  Scheduler ──ExecutorOrder──▶ PeerProxy ──SendMessage──▶ Link ◀──▶ the peer's Work port
//!      ▲                         │  ▲  │
//!      └──────ExecutorEvent──────┘  │  └─▶ CaseBuilder, packs: threads that read files
//! ```
//!
//! # How far a peer is trusted
//!
//! A peer is a machine that the user has approved, directly or through another approved machine. It
//! can report any result for the tests leased to it, once each, but not for other tests. Names,
//! cases and expectations stay on this machine, and results for leases that the peer does not hold
//! are ignored.
//!
//! - The scheduler checks a peer's unexpected results on another machine
//!   (`--confirm-failures`). This detects a broken machine, but not a malicious one that hides
//!   failures.
//! - A peer that goes silent, stalls, floods us or violates the protocol only costs time: its
//!   leases are run elsewhere.
//!
//! Users who must not depend on other machines should pass `--no-network`. Every test report
//! records where the test ran.
//!
//! # Structure
//!
//! [`ProxyCore`] implements the protocol as a pure state machine. The actor that wraps it connects
//! to the peer (a daemon's port, a worker or a [`ServiceGateway`]) and sends it any missing inputs. All
//! proxies of a run share one `CaseBuilder`, and those that send the same inputs share their packs.

mod actor;
mod cases;
mod core;
mod dial;
mod gateway;
mod job;
mod messages;
mod packing;
mod platform;
mod selector;
mod size_advice;
mod stall;
mod system_differences;
mod target;
mod transfer;
mod waiting_peers;

pub use actor::PeerProxy;
pub(crate) use cases::CaseBuilder;
pub use core::{
    CaseResult, Effect, Input, PeerLimits, ProxyCore, ProxyEnd, ProxyFailure, RetryDecision,
};
pub(crate) use dial::WorkPortDialer;
pub use dial::{ConnectivityError, check_port};
pub use gateway::{GatewayError, GatewayEvent, GatewayJob, ServiceGateway};
pub(crate) use job::{InputScan, JobInputs, JobSettings};
pub(crate) use messages::{KeyDistrusted, ProxyEvent, ProxyEventKind, StopProxy};
pub use platform::PlatformBuilds;
pub use selector::{InputSelector, OmissionHint};
pub use system_differences::{DifferencePolicy, SuiteLocales};
pub use target::{PeerNames, PeerTarget, PeerTransport, shown_address, unused_name};
pub(crate) use waiting_peers::WaitingPeerQueue;
