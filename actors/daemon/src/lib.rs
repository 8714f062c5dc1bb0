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
//! Threads: the main arbiter, and one each for trust, input stores and discovery's sockets.
//!
//! Invariants: when an actor dies, the daemon ends; only keys that are trusted at the moment can have tests run.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

use std::time::SystemTime;

use actix::{Addr, Message};
use flotilla_messages::port::activity::Activities;
use flotilla_messages::port::local::{Overview, PeerView};
use flotilla_runtime::ActorDied;

use self::local::{GetStatus, LocalHandler};
use self::status::{GetActivities, StatusHandler};

mod ports;

mod local;
mod pairing;
pub mod registry;
mod settings;
mod start;
pub mod status;
#[cfg(test)]
mod tests;
pub mod work;
mod worker;

pub use settings::{Route, Settings, UdpSettings};
pub use start::{Addresses, Daemon, StartError};
pub use worker::{RunnerAt, WorkerError, serve_runner};

/// What the program around a daemon must act on. All but [`Self::PageWanted`] end the daemon.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DaemonEvent {
    /// A client of the Local port asked the daemon to shut down.
    Asked,
    /// A client of the Local port asked for the cluster page.
    PageWanted,
    /// The actor with this name has died. The daemon cannot work without it.
    Died(&'static str),
}

impl From<ActorDied> for DaemonEvent {
    fn from(ActorDied(name): ActorDied) -> Self {
        Self::Died(name)
    }
}

/// Reads the state of a daemon, from any thread, and can give it no orders. Answers are `None` once it shuts down.
#[derive(Clone)]
pub struct Observer {
    local: Addr<LocalHandler>,
    status: Addr<StatusHandler>,
}

impl Observer {
    /// Returns the daemon's view of itself and of all peers.
    pub async fn status(&self) -> Option<(Overview, Vec<PeerView>)> {
        self.local.send(GetStatus).await.ok()
    }

    /// Returns what the machines are doing, and adds that to the last hour. Neighbours report only while this is
    /// called every few seconds.
    pub async fn activities(&self) -> Option<Activities> {
        self.status.send(GetActivities).await.ok()
    }
}

/// Has the handler of a port close all links with Bye, accept no new ones, and end. The Work handler
/// answers when nothing of any job is left, or when the wait for that times out.
#[derive(Clone, Debug, Message)]
#[rtype(result = "()")]
struct Stop {
    /// The reason, shown to users at the other ends.
    reason: String,
}

fn seconds_since_1970(time: SystemTime) -> u64 {
    time.duration_since(SystemTime::UNIX_EPOCH)
        .map_or(0, |since| since.as_secs())
}
