//! Decides which client of the Work port is served next: a state machine without clock, link or actor.
//!
//! A limited number of clients is served at a time. The others wait in order of arrival, except that a client whose
//! inputs are probably here passes those that would have to send theirs. A peer that only fetches blobs leaves the
//! queue and is served alongside.

use std::collections::VecDeque;
use std::num::NonZeroU16;

use flotilla_messages::Fingerprint;
use flotilla_messages::inputs::Digest;
use flotilla_messages::port::work::{MAX_FETCHED, WorkMessage};
use flotilla_messages::ticket::Ticket;
use flotilla_net::link::{KEY_NOT_TRUSTED, LinkId, SHUTTING_DOWN};

use super::messages::ClientLoad;

/// How many later clients may pass one that waits.
const MAX_PASSES: u8 = 4;
/// How many keys are remembered as having their inputs here.
const MAX_RECENT: usize = 32;

/// An input of the queue.
#[derive(Debug)]
pub enum Input {
    /// A client's link is up.
    Arrived {
        /// The client's link.
        link: LinkId,
        /// The key that the client proved to hold.
        key: Fingerprint,
    },
    /// A waiting client sent a message.
    Message {
        /// The client's link.
        link: LinkId,
        /// The message.
        message: WorkMessage,
        /// Whether the client's key is still trusted.
        trusted: bool,
    },
    /// The link of a waiting client has ended.
    LinkEnded(LinkId),
    /// All inputs of a served client are here.
    Ready(LinkId),
    /// The job of a served client is over, and is being cleaned up.
    SessionEnding(LinkId),
    /// The session of a served client has ended.
    SessionEnded(LinkId),
    /// The number of a served client's running tests has changed.
    Running {
        /// The client's link.
        link: LinkId,
        /// Number of running test processes.
        running: u16,
    },
    /// This key is no longer trusted.
    Distrusted(Fingerprint),
    /// Whether this machine drains. Meanwhile it is nobody's turn.
    Drain(bool),
    /// Drain for good, because the daemon is to end.
    Leave,
    /// Stop serving clients. The reason is shown to users at the other ends.
    Stop(String),
}

/// An action for the handler.
#[derive(Debug, PartialEq)]
pub enum Effect {
    /// Send a waiting client the number of clients ahead of it.
    TellAhead {
        /// The client's link.
        link: LinkId,
        /// Number of clients ahead of it; at least 1.
        ahead: u16,
    },
    /// Tell a waiting client that this machine drains.
    TellDraining(LinkId),
    /// It is this client's turn: notify it, and start its session.
    Begin(LinkId),
    /// Send these blobs to the peer that fetches them, if its ticket is good. It has left the queue.
    Give {
        /// The peer's link.
        link: LinkId,
        /// The digests that the peer requested.
        blobs: Vec<Digest>,
        /// The peer's permission, which has not been checked.
        ticket: Ticket,
    },
    /// Refuse a waiting client and close its link. It has left the queue.
    Refuse {
        /// The client's link.
        link: LinkId,
        /// The reason, as text for users.
        reason: &'static str,
    },
    /// Close the link of a client that waited, or that came after the stop. It has left the queue.
    Close {
        /// The client's link.
        link: LinkId,
        /// The reason, as text for users.
        reason: String,
    },
    /// Report to all sessions whether other clients wait.
    Others(bool),
    /// Report to all sessions whether this machine drains.
    Drain(bool),
    /// End this session: its client may no longer be served.
    RefuseSession(LinkId),
    /// End all sessions: this daemon ends, for this reason.
    StopSession(String),
    /// No session is left after [`Input::Leave`]: the daemon may end.
    Drained,
    /// The load that clients put on this machine has changed.
    Load(ClientLoad),
}

/// The served clients and the waiting clients.
#[derive(Debug, Default)]
pub struct ClientQueue {
    /// How many clients are served at a time.
    places: usize,
    serving: Vec<Serving>,
    /// The keys whose inputs were here last, the latest first.
    recent: VecDeque<Fingerprint>,
    waiting: VecDeque<Waiting>,
    /// As last reported by [`Effect::Load`].
    client_load: ClientLoad,
    stopped: bool,
    draining: bool,
    leaving: bool,
}

#[derive(Debug)]
struct Serving {
    link: LinkId,
    key: Fingerprint,
    running: u16,
    ending: bool,
}

#[derive(Debug)]
struct Waiting {
    link: LinkId,
    key: Fingerprint,
    /// How many more clients may pass it.
    passes: u8,
    /// The place that it was told last; 0 if none.
    told: u16,
}

impl ClientQueue {
    /// Creates a queue that serves this many clients at a time. With one place, nobody passes.
    pub fn new(places: NonZeroU16) -> Self {
        Self {
            places: places.get().into(),
            ..Self::default()
        }
    }

    /// Returns the number of clients that are served or waiting.
    pub fn clients(&self) -> u16 {
        let clients = self.waiting.len() + self.serving.len();
        u16::try_from(clients).unwrap_or(u16::MAX)
    }

    /// Returns the load as it was last reported.
    pub fn load(&self) -> ClientLoad {
        self.client_load
    }

    /// Whether the daemon ends as soon as it has drained. Draining can then not be turned off.
    pub fn is_leaving(&self) -> bool {
        self.leaving
    }

    /// Handles one input and appends the resulting effects to `effects`, in the order in which they must be performed.
    pub fn handle(&mut self, input: Input, effects: &mut Vec<Effect>) {
        match input {
            Input::Arrived { link, .. } if self.stopped => {
                effects.push(Effect::Close {
                    link,
                    reason: SHUTTING_DOWN.into(),
                });
            }
            Input::Arrived { link, key } => {
                self.arrived(link, key);
                if self.draining {
                    effects.push(Effect::TellDraining(link));
                }
                self.next(effects);
            }
            Input::Message {
                link,
                message,
                trusted,
            } => self.message(link, message, trusted, effects),
            Input::LinkEnded(link) => {
                self.leaves(link, effects);
            }
            Input::Ready(link) => {
                if let Some(key) = self.served(link).map(|serving| serving.key) {
                    self.recent.retain(|other| *other != key);
                    self.recent.push_front(key);
                    self.recent.truncate(MAX_RECENT);
                }
            }
            Input::SessionEnding(link) => {
                if let Some(serving) = self.served(link) {
                    serving.ending = true;
                }
            }
            Input::SessionEnded(link) => {
                self.serving.retain(|serving| serving.link != link);
                self.next(effects);
                self.report_drained(effects);
            }
            Input::Running { link, running } => {
                if let Some(serving) = self.served(link) {
                    serving.running = running;
                    self.changed(effects);
                }
            }
            Input::Distrusted(key) => self.distrusted(key, effects),
            Input::Leave => {
                self.handle(Input::Drain(true), effects);
                self.leaving = true;
                self.report_drained(effects);
            }
            Input::Drain(_) if self.leaving => {}
            Input::Drain(on) => {
                self.draining = on;
                effects.push(Effect::Drain(on));
                if on {
                    effects.extend(
                        self.waiting
                            .iter()
                            .map(|client| Effect::TellDraining(client.link)),
                    );
                }
                self.next(effects);
            }
            Input::Stop(reason) => {
                self.stopped = true;
                let close = |Waiting { link, .. }| Effect::Close {
                    link,
                    reason: reason.clone(),
                };
                effects.extend(self.waiting.drain(..).map(close));
                if !self.serving.is_empty() {
                    effects.push(Effect::StopSession(reason));
                }
            }
        }
    }

    fn report_drained(&self, effects: &mut Vec<Effect>) {
        if self.leaving && self.serving.is_empty() {
            effects.push(Effect::Drained);
        }
    }

    fn served(&mut self, link: LinkId) -> Option<&mut Serving> {
        self.serving.iter_mut().find(|serving| serving.link == link)
    }

    fn arrived(&mut self, link: LinkId, key: Fingerprint) {
        let is_preferred = self.places > 1 && self.recent.contains(&key);
        let mut place = self.waiting.len();
        for passed in self
            .waiting
            .iter_mut()
            .rev()
            .take_while(|client| is_preferred && client.passes > 0)
        {
            passed.passes -= 1;
            place -= 1;
        }
        let passes = if is_preferred { 0 } else { MAX_PASSES };
        self.waiting.insert(
            place,
            Waiting {
                link,
                key,
                passes,
                told: 0,
            },
        );
    }

    /// Handles a message that a client sends before its turn.
    fn message(
        &mut self,
        link: LinkId,
        message: WorkMessage,
        trusted: bool,
        effects: &mut Vec<Effect>,
    ) {
        let effect = match message {
            // This is not a client but a peer that fetches blobs.
            WorkMessage::Fetch { blobs, ticket } if trusted && blobs.len() <= MAX_FETCHED => {
                Effect::Give {
                    link,
                    blobs,
                    ticket,
                }
            }
            WorkMessage::Done => Effect::Refuse {
                link,
                reason: "done",
            },
            _ => Effect::Refuse {
                link,
                reason: "it is not this client's turn",
            },
        };
        if self.leaves(link, effects) {
            effects.push(effect);
        }
    }

    fn distrusted(&mut self, key: Fingerprint, effects: &mut Vec<Effect>) {
        let mut links = Vec::new();
        links.extend(
            self.waiting
                .iter()
                .filter(|client| client.key == key)
                .map(|client| client.link),
        );
        for link in links {
            self.leaves(link, effects);
            effects.push(Effect::Close {
                link,
                reason: KEY_NOT_TRUSTED.to_owned(),
            });
        }
        let served = self.serving.iter().filter(|serving| serving.key == key);
        effects.extend(served.map(|serving| Effect::RefuseSession(serving.link)));
    }

    /// Removes a waiting client. Returns false if it is not waiting.
    fn leaves(&mut self, link: LinkId, effects: &mut Vec<Effect>) -> bool {
        let Some(place) = self.waiting.iter().position(|client| client.link == link) else {
            return false;
        };
        self.waiting.remove(place);
        self.tell_places(effects);
        self.changed(effects);
        true
    }

    /// Begins to serve the next clients, as far as there are places.
    fn next(&mut self, effects: &mut Vec<Effect>) {
        while self.serving.len() < self.places && !self.stopped && !self.draining {
            // Waiting for a workspace that is almost free is faster than laying out another one.
            let is_cleaned = |key| {
                self.serving
                    .iter()
                    .any(|serving| serving.ending && serving.key == key)
            };
            let place = self
                .waiting
                .iter()
                .position(|client| !is_cleaned(client.key));
            let Some(Waiting { link, key, .. }) =
                place.and_then(|place| self.waiting.remove(place))
            else {
                break;
            };
            self.serving.push(Serving {
                link,
                key,
                running: 0,
                ending: false,
            });
            effects.push(Effect::Begin(link));
        }
        self.tell_places(effects);
        self.changed(effects);
    }

    /// Tells those who wait for a place how many jobs must end first, if that has changed.
    fn tell_places(&mut self, effects: &mut Vec<Effect>) {
        if self.serving.len() < self.places {
            return;
        }
        for (client, ahead) in self.waiting.iter_mut().zip(1..=u16::MAX) {
            if std::mem::replace(&mut client.told, ahead) != ahead {
                effects.push(Effect::TellAhead {
                    link: client.link,
                    ahead,
                });
            }
        }
    }

    /// Reports whether others wait, since served clients then get less patience, and the load, for other daemons.
    fn changed(&mut self, effects: &mut Vec<Effect>) {
        if !self.serving.is_empty() {
            effects.push(Effect::Others(!self.waiting.is_empty()));
        }
        let running = self
            .serving
            .iter()
            .map(|serving| serving.running)
            .fold(0, u16::saturating_add);
        let client_load = ClientLoad {
            running,
            clients: self.clients(),
            draining: self.draining,
        };
        if client_load != self.client_load {
            self.client_load = client_load;
            effects.push(Effect::Load(client_load));
        }
    }
}

#[cfg(test)]
#[path = "queue_tests.rs"]
mod tests;
