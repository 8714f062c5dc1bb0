//! Decides which client of the Work port is served next: a state machine without clock, link or actor.
//!
//! One client is served at a time, in order of arrival. A peer that only fetches blobs leaves the queue and is served
//! alongside.

use std::collections::VecDeque;

use flotilla_messages::Fingerprint;
use flotilla_messages::inputs::Digest;
use flotilla_messages::port::work::{MOST_FETCHED, WorkMessage};
use flotilla_messages::ticket::Ticket;

use super::messages::ClientLoad;
use crate::net::link::{KEY_NOT_TRUSTED, LinkId, SHUTTING_DOWN};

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
    /// The session of the served client has ended.
    SessionEnded(LinkId),
    /// The number of the served client's running tests has changed.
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
    /// Report to the session whether other clients wait.
    Others(bool),
    /// Report to the session whether this machine drains.
    Drain(bool),
    /// End the session: its client may no longer be served.
    RefuseSession,
    /// End the session: this daemon ends, for this reason.
    StopSession(String),
    /// The load that clients put on this machine has changed.
    Load(ClientLoad),
}

/// The served client and the waiting clients.
#[derive(Debug, Default)]
pub struct ClientQueue {
    serving: Option<Serving>,
    waiting: VecDeque<Waiting>,
    /// As last reported by [`Effect::Load`].
    client_load: ClientLoad,
    stopped: bool,
    draining: bool,
}

#[derive(Debug)]
struct Serving {
    link: LinkId,
    key: Fingerprint,
    running: u16,
}

#[derive(Debug)]
struct Waiting {
    link: LinkId,
    key: Fingerprint,
}

impl ClientQueue {
    /// Returns the number of clients that are served or waiting.
    pub fn clients(&self) -> u16 {
        let clients = self.waiting.len() + usize::from(self.serving.is_some());
        u16::try_from(clients).unwrap_or(u16::MAX)
    }

    /// Handles one input and appends the resulting effects to `effects`, in the order in which they must be performed.
    pub fn handle(&mut self, input: Input, effects: &mut Vec<Effect>) {
        match input {
            Input::Arrived { link, .. } if self.stopped => {
                effects.push(Effect::Close { link, reason: SHUTTING_DOWN.into() });
            }
            Input::Arrived { link, key } => {
                self.waiting.push_back(Waiting { link, key });
                if self.draining {
                    effects.push(Effect::TellDraining(link));
                } else if self.serving.is_some() {
                    self.tell_places(self.waiting.len() - 1, effects);
                }
                self.next(effects);
            }
            Input::Message { link, message, trusted } => self.message(link, message, trusted, effects),
            Input::LinkEnded(link) => {
                self.leaves(link, effects);
            }
            Input::SessionEnded(link) => {
                if self.serving.as_ref().is_some_and(|serving| serving.link == link) {
                    self.serving = None;
                    self.next(effects);
                }
            }
            Input::Running { link, running } => {
                if let Some(serving) = self.serving.as_mut().filter(|serving| serving.link == link) {
                    serving.running = running;
                    self.changed(effects);
                }
            }
            Input::Distrusted(key) => self.distrusted(key, effects),
            Input::Drain(on) => {
                self.draining = on;
                effects.push(Effect::Drain(on));
                if on {
                    effects.extend(self.waiting.iter().map(|client| Effect::TellDraining(client.link)));
                }
                self.next(effects);
            }
            Input::Stop(reason) => {
                self.stopped = true;
                let close = |Waiting { link, .. }| Effect::Close { link, reason: reason.clone() };
                effects.extend(self.waiting.drain(..).map(close));
                if self.serving.is_some() {
                    effects.push(Effect::StopSession(reason));
                }
            }
        }
    }

    /// Handles a message that a client sends before its turn.
    fn message(&mut self, link: LinkId, message: WorkMessage, trusted: bool, effects: &mut Vec<Effect>) {
        let effect = match message {
            // This is not a client but a peer that fetches blobs.
            WorkMessage::Fetch { blobs, ticket } if trusted && blobs.len() <= MOST_FETCHED => {
                Effect::Give { link, blobs, ticket }
            }
            WorkMessage::Done => Effect::Refuse { link, reason: "done" },
            _ => Effect::Refuse { link, reason: "it is not this client's turn" },
        };
        if self.leaves(link, effects) {
            effects.push(effect);
        }
    }

    fn distrusted(&mut self, key: Fingerprint, effects: &mut Vec<Effect>) {
        let mut links = Vec::new();
        links.extend(self.waiting.iter().filter(|client| client.key == key).map(|client| client.link));
        for link in links {
            self.leaves(link, effects);
            effects.push(Effect::Close { link, reason: KEY_NOT_TRUSTED.to_owned() });
        }
        if self.serving.as_ref().is_some_and(|serving| serving.key == key) {
            effects.push(Effect::RefuseSession);
        }
    }

    /// Removes a waiting client. Returns false if it is not waiting.
    fn leaves(&mut self, link: LinkId, effects: &mut Vec<Effect>) -> bool {
        let Some(place) = self.waiting.iter().position(|client| client.link == link) else { return false };
        self.waiting.remove(place);
        self.tell_places(place, effects);
        self.changed(effects);
        true
    }

    /// Begins to serve the next client, if none is being served.
    fn next(&mut self, effects: &mut Vec<Effect>) {
        if self.serving.is_none()
            && !self.stopped
            && !self.draining
            && let Some(Waiting { link, key }) = self.waiting.pop_front()
        {
            self.serving = Some(Serving { link, key, running: 0 });
            effects.push(Effect::Begin(link));
            self.tell_places(0, effects);
        }
        self.changed(effects);
    }

    /// Sends their places to the waiting clients from index `from` on.
    fn tell_places(&self, from: usize, effects: &mut Vec<Effect>) {
        effects.extend(self.waiting.iter().enumerate().skip(from).map(|(place, client)| {
            let ahead = u16::try_from(place + 1).unwrap_or(u16::MAX);
            Effect::TellAhead { link: client.link, ahead }
        }));
    }

    /// Reports whether others wait, since the served client then gets less patience, and the load, for other daemons.
    fn changed(&mut self, effects: &mut Vec<Effect>) {
        if self.serving.is_some() {
            effects.push(Effect::Others(!self.waiting.is_empty()));
        }
        let running = self.serving.as_ref().map_or(0, |serving| serving.running);
        let client_load = ClientLoad { running, clients: self.clients(), draining: self.draining };
        if client_load != self.client_load {
            self.client_load = client_load;
            effects.push(Effect::Load(client_load));
        }
    }
}

#[cfg(test)]
#[path = "queue_tests.rs"]
mod tests;
