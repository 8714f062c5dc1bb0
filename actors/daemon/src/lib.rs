//! A complete daemon: its ports, its actors, and its shutdown.
//!
//! ```text
//!            Local port      Work port       Status port          UDP
//!                │               │                │                │
//!          LocalHandler     WorkHandler     StatusHandler      Discovery
//!            │   │  └─────────────┴─ListenerState─┘ ▲  │           ▲ │
//!   Command  │   └──GetPeers─▶ PeerRegistry ──Dial──┘  │           │ │ Notice
//!            ▼                    │   ▲ ▲              │           │ │
//!        TrustStore ───Decision───┼───┘ └──LinkReport──┘           │ │
//!    (on its own arbiter)         └──────────LinkFeedback──────────┘ │
//!            └──TrustOrder──▶ StatusHandler     PeerRegistry ◀───────┘
//! ```
//!
//! | module or file | holds |
//! |---|---|
//! | [`registry`] | the peers, with everything that is known of them |
//! | [`status`] | the Status port: links between daemons |
//! | [`pairing`] | people make two machines trust each other by comparing a code |
//! | [`local`] | the Local port: this host's own runners and commands |
//! | [`work`] | the Work port: runners of peers |
//! | `worker` | [`serve_runner`]: the Work port alone, for the runner that started it |
//! | `settings` | the settings of a daemon |
//! | `start` | [`Daemon`]: from a home directory to open ports, and back |
//! | `observer` | [`Observer`]: read access for the page |
//! | `descriptors` | how many connections each port can afford |
//! | `load` | the load of the system |
//! | `event` | the events that end a daemon |
//!
//! Threads: the main arbiter, and one each for trust, input stores, discovery's sockets and durations.
//!
//! Invariants: when an actor dies, the daemon ends; only keys that are trusted at the moment can have tests run.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod descriptors;
mod event;
mod load;
pub mod local;
mod observer;
pub mod pairing;
pub mod registry;
mod settings;
mod start;
pub mod status;
#[cfg(test)]
mod tests;
pub mod work;
mod worker;

pub use event::DaemonEvent;
pub use observer::Observer;
pub use settings::{Route, Settings, UdpSettings};
pub use start::{Addresses, Daemon, StartError};
pub use worker::{RunnerAt, WorkerError, serve_runner};
