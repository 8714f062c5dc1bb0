//! Which peer a proxy dials.

use std::net::SocketAddr;

use flotilla_messages::Fingerprint;
use flotilla_messages::port::local::PeerView;

use super::peer_names::PeerNames;
use crate::launch::WorkerStart;

/// A peer that may be used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target {
    /// The peer's name, as users know it.
    pub name: String,
    /// How it is reached.
    pub reach: Reach,
    /// The key of its daemon; `None` accepts any trusted key.
    pub key: Option<Fingerprint>,
}

/// How a peer is reached.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reach {
    /// At the Work port of its daemon.
    Port(SocketAddr),
    /// It is a worker that the run starts.
    Worker(WorkerStart),
    /// It is a service behind the run's [`Gateway`](super::Gateway).
    Gateway,
}

impl Reach {
    /// Returns the address of its Work port, if it has one.
    pub fn address(&self) -> Option<SocketAddr> {
        match self {
            Self::Port(address) => Some(*address),
            Self::Worker(_) | Self::Gateway => None,
        }
    }

    /// Whether it is awaited from the start, however little work there is: a pilot costs its allocation anyway, and may
    /// take hours to come.
    pub fn is_awaited(&self) -> bool {
        matches!(self, Self::Worker(WorkerStart::Pilot(_)) | Self::Gateway)
    }
}

impl Target {
    /// Returns the peer that this host's daemon reports, if it can be used.
    pub fn reported(peer: &PeerView, names: &PeerNames<'_>) -> Option<Self> {
        let address = peer
            .address
            .as_deref()
            .filter(|_| peer.obstacle.is_none())?
            .parse()
            .ok()?;
        Some(Self {
            name: names.name(peer),
            reach: Reach::Port(address),
            key: Some(peer.fingerprint),
        })
    }
}
