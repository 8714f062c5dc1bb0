//! The messages between a proxy and the actor that started it.

use std::time::Duration;

use actix::Message;
use flotilla_messages::Fingerprint;
use flotilla_pool::executor::ExecutorId;

use super::core::ProxyEnd;

/// An event that a proxy reports to the actor that started it.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub struct ProxyEvent {
    /// The executor number of the proxy.
    pub executor: ExecutorId,
    pub kind: ProxyEventKind,
}

/// The kinds of proxy event. `key` is the key that the peer presented, if a link was established.
#[derive(Debug)]
pub enum ProxyEventKind {
    /// Transfer progress: `sent` of the `total` requested bytes have been passed to the link.
    /// Emitted at most once a second. If any progress was reported, a final event with equal
    /// numbers follows when the peer joins or the proxy ends.
    Sending { sent: u64, total: u64 },
    /// The peer has joined the run. `after` is the time since dialing started, `sent` is the bytes
    /// of packs sent, and `slots` is the peer's number of job slots.
    Joined {
        slots: usize,
        sent: u64,
        after: Duration,
    },
    /// The peer differs from this machine in a way that may change results. The text is for
    /// display.
    Caveat(String),
    /// The peer runs tests without full confinement, which its owner has allowed. The text is for
    /// display.
    WeakConfinement(String),
    /// A pack of input files has been sent to the peer.
    PackSent,
    /// The peer has stopped starting tests for now.
    Draining,
    /// The peer rejected the run (`refusal` is the reason), or ran a test (`None`).
    Service {
        key: Fingerprint,
        refusal: Option<String>,
    },
    /// A status message that is displayed after the peer's name.
    Notice(String),
    /// The link to a `--listen` worker is up.
    Connected,
    /// The peer has sent its first result since it joined.
    Worked,
    /// The peer is busy with other clients, or with its owner's run.
    Waits {
        /// What it is doing, as a phrase that follows "is".
        reason: String,
    },
    /// The proxy has ended: the peer did not join the run, or has left it.
    Over {
        key: Option<Fingerprint>,
        end: ProxyEnd,
    },
}

/// A key is no longer trusted. Stops the proxy if its peer has this key.
#[derive(Clone, Debug, Message)]
#[rtype(result = "()")]
pub struct KeyDistrusted {
    /// The key.
    pub key: Fingerprint,
    /// Why the key is not trusted. Displayed after the peer's name and a colon.
    pub reason: String,
}

/// The run is over. Sends `Bye` to the peer.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "()")]
pub struct StopProxy;
