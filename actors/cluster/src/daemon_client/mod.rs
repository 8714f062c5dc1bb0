//! The client side of the Local port, at which this machine's own daemon answers.
//!
//! A [`Client`] asks one question after the other, as the `peerd` command does. A run hands its client to a
//! [`DaemonSession`], which talks to the daemon in the background while tests run.

mod session;

use std::rc::Rc;
use std::time::Duration;

use actix::{Actor, Addr, Context, Handler};
use flotilla_messages::port::activity::Activities;
use flotilla_messages::port::local::{Answer, LocalMessage, Overview, PeerView, Question};
use flotilla_messages::wire::Hello;
use flotilla_net::Endpoint;
use flotilla_net::link::{
    Admission, Close, End, Link, LinkEvent, LinkNews, Open, SendMessage, Settings, Timing, Tls,
    TlsError,
};
use flotilla_net::trust::TrustedKeys;
use flotilla_net::trust::identity::Identity;
use tokio::sync::mpsc::{Receiver, Sender, channel};

pub use session::{DaemonSession, KnownPeers, PeerChange, ProgressReporter};

/// Maximum time for an answer; the daemon may have to write trust to a disk first.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);
/// During a flood of connections, the daemon drops one that is silent for a few milliseconds, as ours is if this process
/// has to wait for a CPU.
const CONNECT_TRIES: u32 = 10;

/// Why there is no link to a daemon.
#[derive(Debug, thiserror::Error)]
pub enum ConnectError {
    /// Nothing listens at the address.
    #[error("peerd is not responding on {address}: {reason}")]
    Nobody {
        /// The address that was dialled.
        address: Endpoint,
        /// The system's error.
        reason: String,
    },
    /// A daemon with another identity.
    #[error("the peerd on {address} has a different identity from this home: {reason}")]
    OtherIdentity {
        /// The daemon's address.
        address: Endpoint,
        /// How the link ended; it names the other key.
        reason: String,
    },
    /// A daemon that refuses the link, or a program that does not speak the protocol.
    #[error("cannot query the peerd on {address}: {end}")]
    Refused {
        /// The address that was dialled.
        address: Endpoint,
        /// How the link ended.
        end: End,
    },
    /// This machine's key cannot be used.
    #[error(transparent)]
    Tls(#[from] TlsError),
}

/// Why there is no answer.
#[derive(Debug, thiserror::Error)]
pub enum AskError {
    /// The link has ended.
    #[error("lost the connection to peerd: {0}")]
    Gone(String),
    /// The answer takes too long.
    #[error("peerd is not responding")]
    Late,
    /// The daemon refuses; its reason.
    #[error("{0}")]
    Refused(String),
    /// The daemon sent something other than the answer to the question.
    #[error("unexpected answer from peerd")]
    Other,
}

/// A link to this machine's own daemon. Dropping it ends the link and releases the slots that were claimed over it.
pub struct Client {
    link: Addr<Link<LocalMessage>>,
    open: Open,
    news: Receiver<LinkEvent<LocalMessage>>,
}

/// Forwards the events of the link; an event is dropped if the channel is full.
struct LinkOwner(Sender<LinkEvent<LocalMessage>>);

impl Actor for LinkOwner {
    type Context = Context<Self>;
}

impl Handler<LinkNews<LocalMessage>> for LinkOwner {
    type Result = ();

    fn handle(&mut self, news: LinkNews<LocalMessage>, _: &mut Self::Context) {
        // A daemon only answers questions, one at a time. The channel can only be full of messages that nobody asked
        // for.
        let _ = self.0.try_send(news.what);
    }
}

impl Client {
    /// Connects to the daemon at `address` if it has this `identity`. Must be called in an actix system.
    ///
    /// # Errors
    /// [`ConnectError`].
    pub async fn connect(
        address: impl Into<Endpoint>,
        identity: &Identity,
    ) -> Result<Self, ConnectError> {
        let address = address.into();
        for _ in 1..CONNECT_TRIES {
            match Self::connect_once(address.clone(), identity).await {
                Err(ConnectError::Refused {
                    end: End::Cut(_), ..
                }) => {}
                other => return other,
            }
        }
        Self::connect_once(address, identity).await
    }

    async fn connect_once(address: Endpoint, identity: &Identity) -> Result<Self, ConnectError> {
        let own = identity.fingerprint();
        // The link checks the daemon's key, rather than the handshake, so that the error can name another identity.
        let tls = Tls::new(
            identity.signing_key(),
            Admission::AnyKey(TrustedKeys::from_iter([own])),
        )?;
        let timing = Timing {
            suspected: ANSWER_TIMEOUT,
            lost: ANSWER_TIMEOUT,
            ..Timing::default()
        };
        let settings = Settings {
            timing,
            ..Settings::new(Hello::for_this_build(0))
        };
        let open = settings.open.clone();
        let (sender, mut news) = channel(16);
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
            match news.recv().await {
                Some(LinkEvent::Up(_)) => {
                    return Ok(Self { link, open, news });
                }
                Some(LinkEvent::Ended(end)) => return Err(failed(address, end)),
                Some(_) => {}
                None => return Err(failed(address, End::Cut("the link has died".to_owned()))),
            }
        }
    }

    /// Asks one question and waits for its answer.
    ///
    /// # Errors
    /// [`AskError`]. After any error except [`AskError::Refused`] the link is unusable.
    pub async fn ask(&mut self, question: Question) -> Result<Answer, AskError> {
        let sent = self
            .link
            .send(SendMessage(LocalMessage::Ask(question)))
            .await;
        sent.map_err(|_| AskError::Gone("its link was closed".to_owned()))?
            .map_err(|error| AskError::Gone(error.to_string()))?;
        let answer = async {
            loop {
                match self.news.recv().await {
                    Some(LinkEvent::Message(LocalMessage::Answer(answer))) => return Ok(*answer),
                    Some(LinkEvent::Message(LocalMessage::Ask(_)) | LinkEvent::Up(_)) => {
                        return Err(AskError::Other);
                    }
                    Some(LinkEvent::Ended(end)) => return Err(AskError::Gone(end.to_string())),
                    Some(LinkEvent::Suspected | LinkEvent::Recovered) => {}
                    None => return Err(AskError::Gone("its link has died".to_owned())),
                }
            }
        };
        match tokio::time::timeout(ANSWER_TIMEOUT, answer).await {
            Ok(Ok(Answer::Refused { reason })) => Err(AskError::Refused(reason)),
            Ok(answer) => answer,
            Err(_) => Err(AskError::Late),
        }
    }

    /// Closes the link in order, and waits until the daemon has seen that.
    pub async fn close(self) {
        let open = self.open.clone();
        drop(self);
        open.drained().await;
    }

    /// Returns the state of the daemon.
    ///
    /// # Errors
    /// [`AskError`].
    pub async fn overview(&mut self) -> Result<Overview, AskError> {
        match self.ask(Question::Overview).await? {
            Answer::Overview(overview) => Ok(*overview),
            _ => Err(AskError::Other),
        }
    }

    /// Returns what this machine and its neighbours are doing.
    ///
    /// # Errors
    /// [`AskError`].
    pub async fn activities(&mut self) -> Result<Activities, AskError> {
        match self.ask(Question::Activities).await? {
            Answer::Activities(activities) => Ok(*activities),
            _ => Err(AskError::Other),
        }
    }

    /// Returns all peers, in the order of their fingerprints.
    ///
    /// # Errors
    /// [`AskError`].
    pub async fn peers(&mut self) -> Result<Vec<PeerView>, AskError> {
        let mut all: Vec<PeerView> = Vec::new();
        loop {
            let after = all.last().map(|peer| peer.fingerprint);
            let Answer::Peers { page, more } = self.ask(Question::Peers { after }).await? else {
                return Err(AskError::Other);
            };
            let Some(first) = page.first() else {
                return Ok(all);
            };
            // Pages must advance. Otherwise a daemon could send pages without end.
            if Some(first.fingerprint) <= after {
                return Err(AskError::Other);
            }
            all.extend(page);
            if !more {
                return Ok(all);
            }
        }
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        self.link.do_send(Close {
            reason: "done".into(),
        });
    }
}

fn failed(address: Endpoint, end: End) -> ConnectError {
    match end {
        End::Unreachable(reason) => ConnectError::Nobody { address, reason },
        End::PortClosed => ConnectError::Nobody {
            address,
            reason: "nothing listens there".into(),
        },
        End::OtherKey { .. } => ConnectError::OtherIdentity {
            address,
            reason: end.to_string(),
        },
        end => ConnectError::Refused { address, end },
    }
}
