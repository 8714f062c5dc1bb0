//! A complete daemon: its ports, its actors, and its shutdown.
//!
//! ```text
//!            Local port      Work port       Status port          UDP
//!                │               │                │                │
//!          LocalHandler     WorkHandler     StatusHandler      Discovery
//!            │   │  └─────────────┴──GetPortView──┘ ▲  │           ▲ │
//!   Command  │   └──GetPeers─▶ PeerRegistry ──Dial──┘  │           │ │ Notice
//!            ▼                    │   ▲ ▲              │           │ │
//!        TrustStore ───Decision───┼───┘ └──LinkReport──┘           │ │
//!    (on its own arbiter)         └──────────LinkFeedback──────────┘ │
//!            └──TrustOrder──▶ StatusHandler     PeerRegistry ◀───────┘
//! ```
//!
//! A tour: [`Daemon::start`] reads a home directory, opens the ports and starts one actor for each.
//! `local` answers this machine's own runners and commands. [`status`] keeps the links between
//! daemons, over which trust travels. [`work`] runs the tests of trusted peers. [`registry`] combines
//! discovery and trust to decide who is dialled, and `pairing` lets people make two machines trust each
//! other by comparing a code. A worker ([`serve_runner`]) is the Work port alone, for the runner that
//! started it.
//!
//! Imports go one way: from `local` to `work` and `pairing`, from those to `registry`, and from there to `status`. To
//! report in the other direction, an actor holds only a `Recipient` of its message, which `start` supplies.
//!
//! Threads: the main arbiter, and one each for trust, input stores and discovery's sockets.
//!
//! Invariants: when an actor dies, the daemon ends; only keys that are trusted at the moment can have tests run.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod lifecycle;
mod local;
mod observer;
mod pairing;
mod port;
pub mod registry;
mod settings;
mod start;
pub mod status;
#[cfg(test)]
mod tests;
pub mod work;
mod worker;

pub use lifecycle::DaemonEvent;
pub use observer::Observer;
pub use port::Route;
pub use settings::{Settings, UdpSettings};
pub use start::{Addresses, Daemon, StartError};
pub use worker::{Joining, RunnerAt, StoreAt, WorkerError, serve_runner};
