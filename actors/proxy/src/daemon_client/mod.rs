//! The client for the local daemon's Local port.
//!
//! A [`DaemonClient`] sends one request at a time, which is all that the `peerd` command needs. A run
//! passes its client to a [`DaemonSession`], which talks to the daemon in the background while
//! tests run.

mod known_peers;
mod progress;
mod session;

use std::rc::Rc;
use std::time::Duration;

use actix::{Actor, Addr, Context, Handler};
use flotilla_messages::port::local::{
    DaemonOverview, DaemonRequest, DaemonResponse, LocalMessage, PeerView,
};
use flotilla_messages::wire::{Hello, ProtocolMismatch};
use flotilla_net::Endpoint;
use flotilla_net::link::{
    CloseLink, KeyAdmissionRule, Link, LinkEnd, LinkEvent, LinkEventEnvelope, LinkSettings,
    LinkTimeouts, OpenConnections, SendMessage, TlsConfig, TlsError,
};
use flotilla_net::trust::TrustedKeys;
use flotilla_net::trust::identity::Identity;
use tokio::sync::mpsc::{Receiver, Sender, channel};

pub use known_peers::{KnownPeers, PeerChange};
pub use progress::ProgressReporter;
pub use session::DaemonSession;

/// How long to wait for a response. The daemon may have to write trust changes to disk first.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);
/// During a connection flood, the daemon drops connections that are idle for a few milliseconds. It
/// may drop ours if this process is waiting for a CPU, so connecting is tried this many times.
const CONNECT_TRIES: u32 = 10;

/// An error connecting to the daemon.
#[derive(Debug, thiserror::Error)]
pub enum DaemonConnectError {
    /// Nothing is listening at the address.
    #[error("peerd is not responding on {address}: {reason}")]
    Unreachable {
        /// The address that was dialed.
        address: Endpoint,
        /// The underlying OS error.
        reason: String,
    },
    /// The daemon has a different identity.
    #[error("the peerd on {address} has a different identity from this home: {reason}")]
    OtherIdentity {
        /// The daemon's address.
        address: Endpoint,
        /// How the link ended, including the daemon's key.
        reason: String,
    },
    /// The daemon speaks another version of the protocol, usually because it predates an upgrade.
    #[error(
        "the running peerd speaks protocol version {}, and this program {}\nhelp: {}",
        .0.theirs, .0.ours, local_remedy(*.0)
    )]
    OtherProtocol(ProtocolMismatch),
    /// The daemon rejected the link, or the listener does not speak the protocol.
    #[error("cannot query the peerd on {address}: {end}")]
    LinkEnded {
        /// The address that was dialed.
        address: Endpoint,
        /// How the link ended.
        end: LinkEnd,
    },
    /// This machine's key cannot be used.
    #[error(transparent)]
    Tls(#[from] TlsError),
}

impl DaemonConnectError {
    /// Whether retrying is pointless, because the daemon has a different key or protocol version,
    /// or TLS failed.
    pub fn is_permanent(&self) -> bool {
        matches!(
            self,
            Self::OtherIdentity { .. } | Self::OtherProtocol(_) | Self::Tls(_)
        )
    }
}

/// Says how to get the same version for this program and this machine's daemon.
fn local_remedy(mismatch: ProtocolMismatch) -> &'static str {
    if mismatch.is_ours_older() {
        "upgrade this program, or go back to its version with `peerd restart`"
    } else {
        "after an upgrade, run `peerd restart`, or restart its service"
    }
}

/// An error querying the daemon.
#[derive(Debug, thiserror::Error)]
pub enum DaemonRequestError {
    /// The connection was lost.
    #[error("lost the connection to peerd: {0}")]
    Gone(String),
    /// The request timed out.
    #[error("peerd is not responding")]
    Timeout,
    /// The daemon rejected the request, for this reason.
    #[error("{0}")]
    Refused(String),
    /// The daemon's response does not match the request.
    #[error("unexpected answer from peerd")]
    UnexpectedAnswer,
}

/// A connection to the local daemon. Dropping it closes the link and releases the slots claimed
/// through it.
pub struct DaemonClient {
    address: Endpoint,
    link: Addr<Link<LocalMessage>>,
    open: OpenConnections,
    events: Receiver<LinkEvent<LocalMessage>>,
}

/// Forwards the events of the link; an event is dropped if the channel is full.
struct LinkOwner(Sender<LinkEvent<LocalMessage>>);

impl Actor for LinkOwner {
    type Context = Context<Self>;
}

impl Handler<LinkEventEnvelope<LocalMessage>> for LinkOwner {
    type Result = ();

    fn handle(&mut self, update: LinkEventEnvelope<LocalMessage>, _: &mut Self::Context) {
        // The daemon only responds to requests, one at a time, so the channel can only fill up with
        // unsolicited messages.
        let _ = self.0.try_send(update.what);
    }
}

impl DaemonClient {
    /// Connects to the daemon at `address`, which must have this `identity`. Must be called in an
    /// actix system.
    ///
    /// # Errors
    /// [`DaemonConnectError`].
    pub async fn connect(
        address: impl Into<Endpoint>,
        identity: &Identity,
    ) -> Result<Self, DaemonConnectError> {
        let address = address.into();
        for _ in 1..CONNECT_TRIES {
            match Self::connect_once(address.clone(), identity).await {
                Err(DaemonConnectError::LinkEnded {
                    end: LinkEnd::Cut(_),
                    ..
                }) => {}
                other => return other,
            }
        }
        Self::connect_once(address, identity).await
    }

    async fn connect_once(
        address: Endpoint,
        identity: &Identity,
    ) -> Result<Self, DaemonConnectError> {
        let own = identity.fingerprint();
        // Check the daemon's key in the link rather than in the handshake, so that the error can
        // report the mismatched identity.
        let tls = TlsConfig::new(
            identity.signing_key(),
            KeyAdmissionRule::AnyKey(TrustedKeys::from_iter([own])),
        )?;
        let timeouts = LinkTimeouts {
            suspected: ANSWER_TIMEOUT,
            lost: ANSWER_TIMEOUT,
            ..LinkTimeouts::default()
        };
        let settings = LinkSettings {
            timeouts,
            ..LinkSettings::new(Hello::for_this_build(0))
        };
        let open = settings.open.clone();
        let (sender, mut events) = channel(16);
        let owner = LinkOwner(sender).start().recipient();
        let link = Link::dial(
            0,
            address.clone(),
            Some(own),
            &tls,
            Rc::new(settings),
            owner,
        );
        loop {
            match events.recv().await {
                Some(LinkEvent::Up(_)) => {
                    return Ok(Self {
                        address,
                        link,
                        open,
                        events,
                    });
                }
                Some(LinkEvent::Ended(end)) => return Err(connect_error(address, end)),
                Some(_) => {}
                None => {
                    return Err(connect_error(
                        address,
                        LinkEnd::Cut("the link stopped unexpectedly".to_owned()),
                    ));
                }
            }
        }
    }

    /// Sends a request and waits for the response.
    ///
    /// # Errors
    /// [`DaemonRequestError`]. After any error except [`DaemonRequestError::Refused`] the link is unusable.
    pub async fn ask(
        &mut self,
        question: DaemonRequest,
    ) -> Result<DaemonResponse, DaemonRequestError> {
        let sent = self
            .link
            .send(SendMessage(LocalMessage::Ask(question)))
            .await;
        sent.map_err(|_| DaemonRequestError::Gone("its link was closed".to_owned()))?
            .map_err(|error| DaemonRequestError::Gone(error.to_string()))?;
        let answer = async {
            loop {
                match self.events.recv().await {
                    Some(LinkEvent::Message(LocalMessage::Answer(answer))) => return Ok(*answer),
                    Some(LinkEvent::Message(LocalMessage::Ask(_)) | LinkEvent::Up(_)) => {
                        return Err(DaemonRequestError::UnexpectedAnswer);
                    }
                    Some(LinkEvent::Ended(end)) => {
                        return Err(DaemonRequestError::Gone(end.to_string()));
                    }
                    Some(LinkEvent::Suspected | LinkEvent::Recovered) => {}
                    None => {
                        return Err(DaemonRequestError::Gone(
                            "its link stopped unexpectedly".to_owned(),
                        ));
                    }
                }
            }
        };
        match tokio::time::timeout(ANSWER_TIMEOUT, answer).await {
            Ok(Ok(DaemonResponse::Refused { reason })) => Err(DaemonRequestError::Refused(reason)),
            Ok(answer) => answer,
            Err(_) => Err(DaemonRequestError::Timeout),
        }
    }

    /// Closes the link gracefully, and waits until the daemon has noticed.
    pub async fn close(self) {
        let open = self.open.clone();
        drop(self);
        open.drained().await;
    }

    /// Returns the state of the daemon.
    ///
    /// # Errors
    /// [`DaemonRequestError`].
    pub async fn overview(&mut self) -> Result<DaemonOverview, DaemonRequestError> {
        match self.ask(DaemonRequest::Overview).await? {
            DaemonResponse::Overview(overview) => Ok(*overview),
            _ => Err(DaemonRequestError::UnexpectedAnswer),
        }
    }

    /// Returns all peers, sorted by fingerprint.
    ///
    /// # Errors
    /// [`DaemonRequestError`].
    pub async fn peers(&mut self) -> Result<Vec<PeerView>, DaemonRequestError> {
        let mut all: Vec<PeerView> = Vec::new();
        loop {
            let after = all.last().map(|peer| peer.fingerprint);
            let DaemonResponse::Peers { page, more } =
                self.ask(DaemonRequest::Peers { after }).await?
            else {
                return Err(DaemonRequestError::UnexpectedAnswer);
            };
            let Some(first) = page.first() else {
                return Ok(all);
            };
            // Each page must make progress, or a daemon could keep us looping forever.
            if Some(first.fingerprint) <= after {
                return Err(DaemonRequestError::UnexpectedAnswer);
            }
            all.extend(page);
            if !more {
                return Ok(all);
            }
        }
    }
}

impl Drop for DaemonClient {
    fn drop(&mut self) {
        self.link.do_send(CloseLink {
            reason: "done".into(),
        });
    }
}

fn connect_error(address: Endpoint, end: LinkEnd) -> DaemonConnectError {
    match end {
        LinkEnd::Unreachable(reason) => DaemonConnectError::Unreachable { address, reason },
        LinkEnd::PortClosed => DaemonConnectError::Unreachable {
            address,
            reason: "nothing is listening there".into(),
        },
        LinkEnd::OtherKey { .. } => DaemonConnectError::OtherIdentity {
            address,
            reason: end.to_string(),
        },
        LinkEnd::OtherProtocol(mismatch) => DaemonConnectError::OtherProtocol(mismatch),
        end => DaemonConnectError::LinkEnded { address, end },
    }
}
