//! The membership of the network: which peers are present, from their UDP datagrams and from the results of dials.
//!
//! The core is a pure state machine without clock and socket. Its inputs are datagrams with good signatures, and the
//! results of dials. Its effects are datagrams to send, peers to dial, and peers that came or went. A datagram is a
//! hint for a dial, never an authority: only a link whose handshake proved the key makes a peer [`Contact::Linked`].
//!
//! Rules: A peer announces itself every clamp(N x 0.3 s, 5 s, 300 s) for N peers, up to a fifth earlier by chance. A
//! peer that is silent for three of *its* intervals is gone, unless it has a live link. Newcomers get a delayed reply
//! if at most 20 peers are known. A datagram that is not newer than the newest one of its key is a replay.
//!
//! Limits: The table is bounded. A flood of new identities displaces unproven ones, the longest silent first. It can
//! delay dials of strangers, nothing more. Every announcement contains its
//! interval, so no peer counts as gone because others know fewer peers than it does.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use actix::Message;
use flotilla_messages::datagram::INTERVAL_LIMITS;
use flotilla_messages::{Datagram, DatagramKind, Fingerprint, Presence};

use self::table::{Entry, PeerTable, host, with_port};

#[cfg(test)]
mod simulation;
mod table;
#[cfg(test)]
mod tests;

pub use table::{Contact, Peer};

/// With more proven peers than this, no peer replies to an announcement that went to all: together the peers announce
/// often enough, and replies from all of them would be a storm.
const MAX_TO_REPLY: usize = 20;
/// Maximum number of replies that may wait. More requests than this are an attack or a storm.
const MAX_REPLIES: usize = 64;
/// Minimum time between two replies to one key.
const REPLY_PAUSE: Duration = Duration::from_secs(4);
/// Maximum random delay of a reply to an announcement that went to all, so that the replies of many peers do not
/// collide.
const REPLY_DELAY: Duration = Duration::from_secs(1);
/// Maximum random delay of a reply to an announcement that went to this machine alone: no other machine replies.
const DIRECT_REPLY_DELAY: Duration = Duration::from_millis(100);
/// The first announcement is sent within this time.
const FIRST_ANNOUNCE: Duration = Duration::from_millis(200);
/// Minimum time between announcements that report a change.
const ANNOUNCE_PAUSE: Duration = Duration::from_secs(1);
/// Maximum number of dials at a time: a flood of identities must not become a flood of connections.
const MAX_DIALS: usize = 16;
/// The wait after the first failed dial; each further failure doubles it.
const FIRST_RETRY: Duration = Duration::from_secs(5);
/// Maximum wait after a failed dial.
const MAX_RETRY: Duration = Duration::from_secs(300);
/// The wait after a lost link.
const RELINK: Duration = Duration::from_secs(1);

/// The settings of the core.
#[derive(Clone, Debug)]
pub struct Settings {
    /// This machine's own key. Its datagrams are echoes.
    pub own: Fingerprint,
    /// Addresses of peers to which announcements are also sent by unicast, for networks without multicast and
    /// broadcast.
    pub static_peers: Vec<SocketAddr>,
    /// Maximum number of remembered peers, including gone ones; at least 1.
    pub capacity: usize,
}

/// The way in which a datagram was sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Way {
    /// Through the multicast group.
    Group,
    /// By broadcast to a network.
    Broadcast,
    /// By unicast, to this machine alone.
    Direct,
}

/// An input of the core.
#[derive(Clone, Debug)]
pub enum Input {
    /// A datagram with a good signature was received.
    Heard {
        /// The content of the datagram.
        datagram: Datagram,
        /// The address of the sender, which nothing proves.
        from: SocketAddr,
        /// The way in which the datagram was sent.
        way: Way,
    },
    /// The owner of the links reports.
    Link(LinkFeedback),
    /// What this machine announces about itself has changed.
    OwnChanged,
    /// Only time has passed; see [`MembershipCore::deadline`].
    Tick,
    /// This machine leaves the network.
    Stop,
}

/// A report from the owner of the links. Every [`Effect::Dial`] must be answered by `Linked`,
/// `DialFailed` or `Spare`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub enum LinkFeedback {
    /// A link to this key is up, regardless of which end dialled.
    Linked(Fingerprint),
    /// A dial did not lead to a link.
    DialFailed {
        /// The key that was dialled.
        fingerprint: Fingerprint,
        /// True if an early retry is useless: another key answered, or the peer speaks another protocol.
        hopeless: bool,
    },
    /// This key is trusted, but was not dialled.
    Spare(Fingerprint),
    /// The link to this key has ended.
    LinkLost(Fingerprint),
    /// A link to this key is wanted now, regardless of how the last dial ended.
    Wanted(Fingerprint),
}

/// The destination of a datagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Destination {
    /// All peers, on every interface.
    Everyone {
        /// True if some peer's datagrams arrive over IPv6 only, so that interfaces with IPv4 must use IPv6 too.
        ipv6_too: bool,
        /// True if some peer's datagrams do not arrive through the group, so that the datagram must be broadcast too.
        broadcast_too: bool,
    },
    /// A single socket.
    One(SocketAddr),
}

/// Why a peer is no longer present.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Why {
    /// The peer said Goodbye.
    Goodbye,
    /// Three of the peer's announcements did not arrive.
    Silent,
    /// The table was full, and this was the unproven peer that was silent longest.
    Crowded,
}

/// An action that the core requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Sign a datagram of this kind that promises this interval, and send it.
    Send {
        /// Where to send it.
        to: Destination,
        /// The purpose of the datagram.
        kind: DatagramKind,
        /// Maximum number of seconds until the next announcement.
        interval: u16,
    },
    /// Open a link to this peer, unless one exists, and check that it holds the key.
    Dial(Peer),
    /// A peer appeared, or its addresses or properties changed. Changes of the sequence, the interval and the unicast
    /// port alone are not reported.
    Updated(Peer),
    /// A peer is no longer present.
    Gone {
        /// The key of the peer.
        fingerprint: Fingerprint,
        /// Why the peer is no longer listed.
        why: Why,
    },
}

/// Counters of datagrams with a good signature that announced nothing new.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// This machine's own datagrams.
    pub own: u64,
    /// Datagrams older than the newest of their key, or repeated after the peer left.
    pub replayed: u64,
    /// Further copies of the newest datagram, received another way.
    pub duplicate: u64,
    /// Datagrams of new peers when the table was full and no peer in it could be dropped.
    pub refused: u64,
}

#[derive(Clone, Copy, Debug)]
struct PlannedReply {
    to: SocketAddr,
    /// The announcement went to this machine alone.
    direct: bool,
}

/// The state machine of membership, without sockets and clock.
#[derive(Debug)]
pub struct MembershipCore {
    settings: Settings,
    random: fastrand::Rng,
    table: PeerTable,
    /// When the next announcement is due; `None` once this machine has left.
    next_announce: Option<Instant>,
    last_announce: Option<Instant>,
    /// The interval that was promised last, in seconds.
    interval: u16,
    /// The planned replies, by time and peer.
    replies: BTreeMap<(Instant, Fingerprint), PlannedReply>,
    last_ticket: u64,
    counters: Counters,
}

impl MembershipCore {
    /// Creates a core that knows no peers. Its first announcement comes within 0.2 s.
    pub fn new(settings: Settings, now: Instant, mut random: fastrand::Rng) -> Self {
        let next_announce = Some(now + part(FIRST_ANNOUNCE, &mut random));
        Self {
            settings,
            random,
            table: PeerTable::default(),
            next_announce,
            last_announce: None,
            interval: INTERVAL_LIMITS.0,
            replies: BTreeMap::new(),
            last_ticket: 0,
            counters: Counters::default(),
        }
    }

    /// Handles one input at time `now`, which never goes back. Appends the resulting effects to `effects`.
    pub fn handle(&mut self, now: Instant, input: Input, effects: &mut Vec<Effect>) {
        match input {
            Input::Heard {
                datagram,
                from,
                way,
            } => self.heard(now, &datagram, from, way, effects),
            Input::Link(feedback) => self.feedback(now, feedback),
            Input::OwnChanged => self.announce_soon(now),
            Input::Tick => {}
            Input::Stop => self.leave(now, effects),
        }
        self.do_what_is_due(now, effects);
        self.dial(effects);
    }

    /// Returns when [`Input::Tick`] is due, unless another input comes first.
    pub fn deadline(&self) -> Option<Instant> {
        let due = self.table.first_due().map(|(due, _)| due);
        let reply = self.replies.keys().next().map(|(due, _)| *due);
        [due, reply, self.next_announce].into_iter().flatten().min()
    }

    /// Returns the peers that are present, in order of fingerprint.
    pub fn peers(&self) -> impl Iterator<Item = Peer> {
        self.table
            .live()
            .map(|(fingerprint, entry)| entry.peer(fingerprint))
    }

    /// Returns the number of remembered peers, including gone ones; at most [`Settings::capacity`].
    #[cfg(test)]
    fn remembered(&self) -> usize {
        self.table.len()
    }

    /// Returns the counters of datagrams that announced nothing new.
    pub fn counters(&self) -> Counters {
        self.counters
    }

    fn heard(
        &mut self,
        now: Instant,
        datagram: &Datagram,
        from: SocketAddr,
        way: Way,
        effects: &mut Vec<Effect>,
    ) {
        let fingerprint = datagram.fingerprint;
        if fingerprint == self.settings.own {
            self.counters.own += 1;
            return;
        }
        let stamp = (datagram.presence.boot, datagram.presence.sequence);
        let from = host(from);
        match self.table.get(fingerprint) {
            Some(entry)
                if stamp < entry.stamp() || (stamp == entry.stamp() && entry.gone.is_some()) =>
            {
                self.counters.replayed += 1;
            }
            Some(entry) if stamp == entry.stamp() => {
                self.heard_again(now, datagram, from, way, effects);
            }
            Some(_) if datagram.kind == DatagramKind::Goodbye => {
                let was_there = self.table.change(fingerprint, |entry| {
                    entry.presence = datagram.presence;
                    entry.last_heard = now;
                    leave(entry, now)
                });
                if was_there == Some(true) {
                    log::debug!("{fingerprint} has said Goodbye");
                    effects.push(Effect::Gone {
                        fingerprint,
                        why: Why::Goodbye,
                    });
                }
            }
            Some(_) => self.heard_news(now, datagram, from, way, effects),
            // An unknown peer that leaves is of no interest.
            None if datagram.kind == DatagramKind::Goodbye => {}
            None => {
                if self.make_room(effects) {
                    let mut entry = Entry::new(datagram.issuer, datagram.presence, now);
                    // `heard_news` marks the peer as present.
                    entry.gone = Some(now);
                    self.table.insert(fingerprint, entry);
                    self.heard_news(now, datagram, from, way, effects);
                } else {
                    self.counters.refused += 1;
                }
            }
        }
    }

    /// Handles another copy of a peer's newest datagram, received another way .
    fn heard_again(
        &mut self,
        now: Instant,
        datagram: &Datagram,
        from: SocketAddr,
        way: Way,
        effects: &mut Vec<Effect>,
    ) {
        self.counters.duplicate += 1;
        let fingerprint = datagram.fingerprint;
        let updated = self.table.change(fingerprint, |entry| {
            if way == Way::Group {
                entry.by_group = Some(now);
            }
            let news = entry.heard_also_from(from, now);
            news.then(|| entry.peer(fingerprint))
        });
        effects.extend(updated.flatten().map(Effect::Updated));
    }

    /// Handles a new datagram of a peer that is not Goodbye.
    fn heard_news(
        &mut self,
        now: Instant,
        datagram: &Datagram,
        from: SocketAddr,
        way: Way,
        effects: &mut Vec<Effect>,
    ) {
        let fingerprint = datagram.fingerprint;
        let presence = datagram.presence;
        self.last_ticket += 1;
        let news = self.table.change(fingerprint, |entry| {
            // A peer that has restarted counts as newly arrived, and may have moved.
            let before = entry.presence;
            let rebooted = presence.boot != before.boot;
            let arrived = entry.gone.take().is_some() || rebooted;
            if arrived {
                entry.forget_addresses();
            }
            entry.presence = presence;
            entry.last_heard = now;
            if way == Way::Group {
                entry.by_group = Some(now);
            }

            // Only a peer that has this machine in its configuration announces itself by unicast.
            let distant = way == Way::Direct && datagram.kind == DatagramKind::Announce;
            let newly_distant = distant && !entry.distant;
            entry.distant |= distant;
            let ports = |p: &Presence| (p.work_port, p.status_port);
            let moved = entry.heard_from(from, now) || ports(&presence) != ports(&before);
            // These fields change all the time, and are no news to anybody.
            let as_before = Presence {
                sequence: before.sequence,
                interval: before.interval,
                unicast_port: before.unicast_port,
                ..presence
            };

            // A peer that has restarted or moved may answer now, so it does not wait for its retry.
            let dial = match entry.contact {
                Contact::None => true,
                Contact::Spare => arrived || moved,
                Contact::Failed { retry, .. } => arrived || moved || retry <= now,
                Contact::Waiting | Contact::Dialling | Contact::Linked => false,
            };
            if dial {
                entry.queue_for_dial(self.last_ticket);
            }
            let updated = arrived || moved || newly_distant || as_before != before;
            (arrived, updated.then(|| entry.peer(fingerprint)))
        });
        let Some((arrived, updated)) = news else {
            return;
        };
        if arrived {
            log::debug!("{fingerprint} has appeared at {from}");
        }
        effects.extend(updated.map(Effect::Updated));
        if datagram.kind == DatagramKind::Announce {
            let direct = way == Way::Direct;
            // A peer that has this machine's address in its configuration may receive nothing else from here.
            if direct || arrived {
                let to = with_port(from, presence.unicast_port);
                self.reply(now, fingerprint, PlannedReply { to, direct });
            }
        }
    }

    /// Plans a reply, unless there was one recently.
    fn reply(&mut self, now: Instant, fingerprint: Fingerprint, reply: PlannedReply) {
        let direct = reply.direct;
        let suppressed = !direct && self.table.count_proven() > MAX_TO_REPLY;
        if suppressed || self.next_announce.is_none() || self.replies.len() >= MAX_REPLIES {
            return;
        }
        let delay = part(
            if direct {
                DIRECT_REPLY_DELAY
            } else {
                REPLY_DELAY
            },
            &mut self.random,
        );
        let due = now + delay;
        let planned = self.table.change(fingerprint, |entry| {
            let pause_is_over = entry.replied.is_none_or(|last| last + REPLY_PAUSE <= now);
            if pause_is_over {
                entry.replied = Some(due);
            }
            pause_is_over
        });
        if planned == Some(true) {
            self.replies.insert((due, fingerprint), reply);
        }
    }

    /// Makes room for one more peer, if necessary by dropping an unproven one. Returns whether there is room.
    fn make_room(&mut self, effects: &mut Vec<Effect>) -> bool {
        if self.table.len() < self.settings.capacity.max(1) {
            return true;
        }
        let Some(fingerprint) = self.table.most_expendable() else {
            return false;
        };
        if self
            .table
            .remove(fingerprint)
            .is_some_and(|entry| entry.gone.is_none())
        {
            effects.push(Effect::Gone {
                fingerprint,
                why: Why::Crowded,
            });
        }
        true
    }

    fn feedback(&mut self, now: Instant, feedback: LinkFeedback) {
        match feedback {
            LinkFeedback::Linked(fingerprint) => {
                self.table.change(fingerprint, |entry| {
                    entry.contact = Contact::Linked;
                    entry.proven = true;
                    entry.dials = 0;
                });
            }
            LinkFeedback::DialFailed {
                fingerprint,
                hopeless,
            } => self.dial_failed(now, fingerprint, hopeless),
            LinkFeedback::Spare(fingerprint) => {
                self.table.change(fingerprint, Entry::set_spare);
            }
            LinkFeedback::LinkLost(fingerprint) => {
                self.table.change(fingerprint, |entry| {
                    if entry.contact == Contact::Linked {
                        entry.contact = Contact::Failed {
                            attempts: 0,
                            retry: now + RELINK,
                        };
                    }
                });
            }
            LinkFeedback::Wanted(fingerprint) => {
                self.last_ticket += 1;
                self.table.change(fingerprint, |entry| {
                    let idle = matches!(
                        entry.contact,
                        Contact::None | Contact::Spare | Contact::Failed { .. }
                    );
                    if entry.gone.is_none() && idle {
                        entry.queue_for_dial(self.last_ticket);
                        entry.dials = 0;
                    }
                });
            }
        }
    }

    fn dial_failed(&mut self, now: Instant, fingerprint: Fingerprint, hopeless: bool) {
        let random = &mut self.random;
        self.table.change(fingerprint, |entry| {
            // A link may have come up from the other side in the meantime.
            if entry.contact != Contact::Dialling {
                return;
            }
            let wait = if hopeless {
                MAX_RETRY
            } else {
                retry_delay(entry.dials)
            };
            log::debug!("{fingerprint} is dialled again within {} s", wait.as_secs());
            entry.dials += 1;
            entry.contact = Contact::Failed {
                attempts: entry.dials,
                retry: now + shortened(wait, random),
            };
        });
    }

    fn announce_soon(&mut self, now: Instant) {
        let soonest = self
            .last_announce
            .map_or(now, |last| now.max(last + ANNOUNCE_PAUSE));
        self.next_announce = self.next_announce.map(|next| next.min(soonest));
    }

    fn leave(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        if self.next_announce.take().is_some() {
            self.replies.clear();
            self.tell_everyone(now, DatagramKind::Goodbye, effects);
        }
    }

    fn do_what_is_due(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        while let Some((due, fingerprint)) = self.table.first_due()
            && due <= now
        {
            self.entry_is_due(now, fingerprint, effects);
        }
        if self.next_announce.is_some_and(|due| due <= now) {
            let peers = self.table.count_proven() + 1;
            self.interval = interval(peers);
            // This announcement answers peers that announced themselves to all.
            self.replies.retain(|_, reply| reply.direct);
            self.tell_everyone(now, DatagramKind::Announce, effects);
            self.last_announce = Some(now);
            let next = shortened(Duration::from_secs(self.interval.into()), &mut self.random);
            self.next_announce = Some(now + next);
        }
        while let Some(first) = self.replies.first_entry()
            && first.key().0 <= now
        {
            let PlannedReply { to, direct } = first.remove();
            if direct || self.table.count_proven() <= MAX_TO_REPLY {
                effects.push(Effect::Send {
                    to: Destination::One(to),
                    kind: DatagramKind::Reply,
                    interval: self.interval,
                });
            }
        }
    }

    /// Handles an entry that is due: forgets a peer that is gone, marks a silent one as gone, or queues the next dial.
    fn entry_is_due(&mut self, now: Instant, fingerprint: Fingerprint, effects: &mut Vec<Effect>) {
        let Some(entry) = self.table.get(fingerprint) else {
            return;
        };
        if entry.gone.is_some() {
            self.table.remove(fingerprint);
        } else if entry.expiry() <= now {
            log::debug!("{fingerprint} has fallen silent");
            self.table.change(fingerprint, |entry| leave(entry, now));
            effects.push(Effect::Gone {
                fingerprint,
                why: Why::Silent,
            });
        } else {
            self.last_ticket += 1;
            self.table.change(fingerprint, |entry| {
                entry.queue_for_dial(self.last_ticket);
            });
        }
    }

    fn tell_everyone(&self, now: Instant, kind: DatagramKind, effects: &mut Vec<Effect>) {
        let interval = self.interval;
        let everyone = Destination::Everyone {
            ipv6_too: self.table.live().any(|(_, entry)| entry.ipv6_only()),
            broadcast_too: self
                .table
                .live()
                .any(|(_, entry)| entry.missed_by_group(now)),
        };
        effects.push(Effect::Send {
            to: everyone,
            kind,
            interval,
        });
        // A configured peer may never have been heard.
        let statics = self
            .settings
            .static_peers
            .iter()
            .map(|address| Destination::One(*address));
        effects.extend(statics.map(|to| Effect::Send { to, kind, interval }));
    }

    fn dial(&mut self, effects: &mut Vec<Effect>) {
        while self.table.count_dialling() < MAX_DIALS
            && let Some(fingerprint) = self.table.first_waiting()
        {
            let peer = self.table.change(fingerprint, |entry| {
                entry.contact = Contact::Dialling;
                entry.peer(fingerprint)
            });
            effects.extend(peer.map(Effect::Dial));
        }
    }
}

/// Returns the wait after a failed dial, if this many have failed before it.
pub fn retry_delay(failures: u32) -> Duration {
    FIRST_RETRY
        .saturating_mul(1 << failures.min(10))
        .min(MAX_RETRY)
}

/// Marks a peer as gone. Returns whether it was present.
fn leave(entry: &mut Entry, now: Instant) -> bool {
    // A dial in progress will still be answered, and a link ends by itself.
    if !matches!(entry.contact, Contact::Dialling | Contact::Linked) {
        entry.contact = Contact::None;
    }
    entry.gone.replace(now).is_none()
}

/// Returns the seconds between announcements of one peer if there are this many peers: all of them together send about
/// three per second, within limits.
fn interval(peers: usize) -> u16 {
    let (shortest, longest) = INTERVAL_LIMITS;
    let wanted = peers.saturating_mul(3).div_ceil(10);
    u16::try_from(wanted)
        .unwrap_or(longest)
        .clamp(shortest, longest)
}

/// Shortens a time by a random part of up to a fifth. The result is never longer, so a promised interval is kept.
fn shortened(time: Duration, random: &mut fastrand::Rng) -> Duration {
    time - part(time / 5, random)
}

/// Returns a random part of this time.
fn part(time: Duration, random: &mut fastrand::Rng) -> Duration {
    time.mul_f64(random.f64())
}
