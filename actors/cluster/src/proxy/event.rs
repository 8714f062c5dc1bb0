//! What a proxy reports to the actor that started it.

use std::time::Duration;

use actix::Message;
use flotilla_execution::executor::ExecutorId;
use flotilla_messages::Fingerprint;

/// An event of a proxy: its peer waits, receives inputs, has joined, or is over.
#[derive(Clone, Debug, Message)]
#[rtype(result = "()")]
pub enum ProxyEvent {
    /// Inputs are on their way to the peer. Sent at most once a second. If it was sent at all, the last one comes when
    /// the peer has joined or is over, with `sent` equal to `total`.
    Sending {
        /// The executor number of the proxy.
        executor: ExecutorId,
        /// Bytes of files handed to the link.
        sent: u64,
        /// Bytes of files that the peer has requested.
        total: u64,
    },
    /// The peer has joined the run.
    Joined {
        /// The executor number of the proxy.
        executor: ExecutorId,
        /// The key that the peer showed.
        key: Option<Fingerprint>,
        /// Bytes of packs that were sent to the peer.
        sent: u64,
        /// Time since the beginning of the dial.
        after: Duration,
    },
    /// The peer does not confine tests fully.
    Caveat {
        /// The executor number of the proxy.
        executor: ExecutorId,
        /// What that means for tests.
        caveat: &'static str,
    },
    /// The peer has refused the run, or has run a test of it.
    Service {
        /// The executor number of the proxy.
        executor: ExecutorId,
        /// The key that the peer showed.
        key: Fingerprint,
        /// The peer's own words, if it has refused.
        refusal: Option<String>,
    },
    /// There is something to tell the user.
    Notice {
        /// The executor number of the proxy.
        executor: ExecutorId,
        /// Reads well after the peer's name.
        text: String,
    },
    /// The peer has sent its first result since it joined.
    Worked {
        /// The executor number of the proxy.
        executor: ExecutorId,
    },
    /// The run had no test for the peer. `Over` follows.
    Unneeded {
        /// The executor number of the proxy.
        executor: ExecutorId,
    },
    /// The peer's job process has died. `Over` follows.
    JobDied {
        /// The executor number of the proxy.
        executor: ExecutorId,
    },
    /// The peer lacks a file that has changed since the scan. `Over` follows.
    Outdated {
        /// The executor number of the proxy.
        executor: ExecutorId,
    },
    /// The peer works for other clients first.
    Waits {
        /// The executor number of the proxy.
        executor: ExecutorId,
        /// Number of clients ahead of this run.
        ahead: u16,
    },
    /// The proxy has ended: the peer did not join the run, or has left it.
    Over {
        /// The executor number of the proxy.
        executor: ExecutorId,
        /// The key that the peer showed, if a link was up.
        key: Option<Fingerprint>,
        /// Why the proxy ended; `None` if the scheduler stopped it.
        reason: Option<String>,
        /// Whether the peer had joined.
        joined: bool,
        /// Whether the peer may return: its link was cut, or it is restarting.
        again: bool,
    },
}
