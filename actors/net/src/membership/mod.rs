//! Network membership: tracks which peers are present, based on their UDP datagrams and the results
//! of dials.
//!
//! The core is a pure state machine (no clock or sockets). Its inputs are datagrams with valid
//! signatures, and the results of dials. Its effects are datagrams to send, peers to dial, and
//! peers that appeared or left. A datagram only suggests whom to dial, and is never authoritative:
//! a peer becomes [`Contact::Linked`] only when a link's handshake proves its key.
//!
//! Rules: with N peers, each one announces itself every clamp(N x 0.3 s, 5 s, 300 s), less up to
//! 20% jitter. A peer that is silent for three of *its own* intervals is gone, unless it has a live
//! link. New peers receive a delayed reply if at most 20 peers are known. A datagram that is not
//! newer than the newest one from its key is a replay.
//!
//! Limits: the table is bounded. A flood of new identities evicts unproven peers, longest silent
//! first, so at worst it delays dials to unknown peers. Every announcement contains its sender's
//! interval, so no peer is considered gone merely because others know fewer peers than it does.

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

/// With more proven peers than this, multicast and broadcast announcements get no reply: the peers'
/// regular announcements are frequent enough, and replies from all of them would cause a storm.
const MAX_PEERS_FOR_REPLIES: usize = 20;
/// Maximum number of pending replies. More requests than this indicate an attack or a storm.
const MAX_PENDING_REPLIES: usize = 64;
/// Minimum time between two replies to one key.
const REPLY_PAUSE: Duration = Duration::from_secs(4);
/// Maximum random delay before replying to a multicast or broadcast announcement, so that the
/// replies of many peers do not collide.
const MAX_REPLY_DELAY: Duration = Duration::from_secs(1);
/// Maximum random delay before replying to a unicast announcement, to which no other machine
/// replies.
const MAX_DIRECT_REPLY_DELAY: Duration = Duration::from_millis(100);
/// The first announcement is sent within this time.
const MAX_FIRST_ANNOUNCE_DELAY: Duration = Duration::from_millis(200);
/// Minimum time between announcements that report a change.
const ANNOUNCE_PAUSE: Duration = Duration::from_secs(1);
/// Maximum number of dials at a time: a flood of identities must not become a flood of connections.
const MAX_DIALS: usize = 16;
/// The backoff after the first failed dial, doubled on each additional failure.
const FIRST_RETRY_DELAY: Duration = Duration::from_secs(5);
/// Maximum backoff after a failed dial.
const MAX_RETRY_DELAY: Duration = Duration::from_secs(300);
/// The delay before redialling after a lost link.
const RELINK_DELAY: Duration = Duration::from_secs(1);

/// The settings of the core.
#[derive(Clone, Debug)]
pub struct Settings {
    /// This machine's own key. Datagrams signed with it are counted and ignored.
    pub own: Fingerprint,
    /// Addresses of peers to which announcements are also sent by unicast, for networks without
    /// multicast and broadcast.
    pub static_peers: Vec<SocketAddr>,
    /// Maximum number of remembered peers, including gone ones; at least 1.
    pub capacity: usize,
}

/// How a datagram was delivered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeliveryMode {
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
    /// A datagram with a valid signature was received.
    Heard {
        /// The content of the datagram.
        datagram: Datagram,
        /// The sender's address, which is not authenticated.
        from: SocketAddr,
        /// How the datagram was delivered.
        mode: DeliveryMode,
    },
    /// A report from the owner of the links.
    Link(LinkFeedback),
    /// What this machine announces about itself has changed.
    OwnChanged,
    /// Only time has passed; see [`MembershipCore::deadline`].
    Tick,
    /// This machine leaves the network.
    Stop,
}

/// A report from the owner of the links. Every [`Effect::Dial`] must be answered by `Linked`
/// or `DialFailed`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub enum LinkFeedback {
    /// A link to this key is up, regardless of which end dialled.
    Linked(Fingerprint),
    /// A dial did not lead to a link.
    DialFailed {
        /// The key that was dialled.
        fingerprint: Fingerprint,
        /// Whether an early retry is useless, for example because a different key answered or the
        /// peer's protocol is incompatible.
        hopeless: bool,
    },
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
        /// Whether to use IPv6 even on interfaces that have IPv4, because some peer's datagrams
        /// arrive over IPv6 only.
        ipv6_too: bool,
        /// Whether to broadcast as well, because some peer's datagrams do not arrive through the
        /// multicast group.
        broadcast_too: bool,
    },
    /// A single socket.
    One(SocketAddr),
}

/// Why a peer is no longer present.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GoneReason {
    /// The peer sent Goodbye.
    Goodbye,
    /// Three of the peer's announcements did not arrive.
    Silent,
    /// The table was full, and this unproven peer was evicted because it had been silent longest.
    Evicted,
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
    /// A peer appeared, or its addresses or properties changed. Changes of the sequence, the
    /// interval and the unicast port alone are not reported.
    Updated(Peer),
    /// A peer is no longer present.
    Gone {
        /// The key of the peer.
        fingerprint: Fingerprint,
        /// Why the peer is no longer listed.
        why: GoneReason,
    },
}

/// Counters of validly signed datagrams that were duplicates or were ignored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// This machine's own datagrams.
    pub own: u64,
    /// Datagrams older than the newest of their key, or repeated after the peer left.
    pub replayed: u64,
    /// Additional copies of the newest datagram, received by another route.
    pub duplicate: u64,
    /// Datagrams from new peers that were dropped because the table was full and no peer could be
    /// evicted.
    pub refused: u64,
}

#[derive(Clone, Copy, Debug)]
struct PlannedReply {
    to: SocketAddr,
    /// Whether the announcement was a unicast.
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
    /// Creates a core with no peers. Its first announcement is sent within 0.2 s.
    pub fn new(settings: Settings, now: Instant, mut random: fastrand::Rng) -> Self {
        let next_announce = Some(now + random_fraction(MAX_FIRST_ANNOUNCE_DELAY, &mut random));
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

    /// Handles one input at time `now`, which must be monotonic. Appends the resulting effects to
    /// `effects`.
    pub fn handle(&mut self, now: Instant, input: Input, effects: &mut Vec<Effect>) {
        match input {
            Input::Heard {
                datagram,
                from,
                mode,
            } => self.heard(now, &datagram, from, mode, effects),
            Input::Link(feedback) => self.feedback(now, feedback),
            Input::OwnChanged => self.announce_soon(now),
            Input::Tick => {}
            Input::Stop => self.leave(now, effects),
        }
        self.handle_deadlines(now, effects);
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
            .present()
            .map(|(fingerprint, entry)| entry.peer(fingerprint))
    }

    /// Returns the number of remembered peers, including gone ones; at most [`Settings::capacity`].
    #[cfg(test)]
    fn remembered(&self) -> usize {
        self.table.len()
    }

    /// Returns the counters of duplicate and ignored datagrams.
    pub fn counters(&self) -> Counters {
        self.counters
    }

    fn heard(
        &mut self,
        now: Instant,
        datagram: &Datagram,
        from: SocketAddr,
        mode: DeliveryMode,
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
                if stamp < entry.stamp() || (stamp == entry.stamp() && entry.gone_at.is_some()) =>
            {
                self.counters.replayed += 1;
            }
            Some(entry) if stamp == entry.stamp() => {
                self.heard_again(now, datagram, from, mode, effects);
            }
            Some(_) if datagram.kind == DatagramKind::Goodbye => {
                let was_there = self.table.change(fingerprint, |entry| {
                    entry.presence = datagram.presence;
                    entry.last_heard = now;
                    mark_gone(entry, now)
                });
                if was_there == Some(true) {
                    log::debug!("{fingerprint} sent Goodbye");
                    effects.push(Effect::Gone {
                        fingerprint,
                        why: GoneReason::Goodbye,
                    });
                }
            }
            Some(_) => self.heard_newer(now, datagram, from, mode, effects),
            // An unknown peer that leaves is of no interest.
            None if datagram.kind == DatagramKind::Goodbye => {}
            None => {
                if self.make_room(effects) {
                    let mut entry = Entry::new(datagram.issuer, datagram.presence, now);
                    // `heard_newer` marks the peer as present.
                    entry.gone_at = Some(now);
                    self.table.insert(fingerprint, entry);
                    self.heard_newer(now, datagram, from, mode, effects);
                } else {
                    self.counters.refused += 1;
                }
            }
        }
    }

    /// Handles another copy of a peer's newest datagram, received by another route.
    fn heard_again(
        &mut self,
        now: Instant,
        datagram: &Datagram,
        from: SocketAddr,
        mode: DeliveryMode,
        effects: &mut Vec<Effect>,
    ) {
        self.counters.duplicate += 1;
        let fingerprint = datagram.fingerprint;
        let updated = self.table.change(fingerprint, |entry| {
            if mode == DeliveryMode::Group {
                entry.last_multicast = Some(now);
            }
            let is_new = entry.heard_also_from(from, now);
            is_new.then(|| entry.peer(fingerprint))
        });
        effects.extend(updated.flatten().map(Effect::Updated));
    }

    /// Handles a new datagram from a peer, other than Goodbye.
    fn heard_newer(
        &mut self,
        now: Instant,
        datagram: &Datagram,
        from: SocketAddr,
        mode: DeliveryMode,
        effects: &mut Vec<Effect>,
    ) {
        let fingerprint = datagram.fingerprint;
        let presence = datagram.presence;
        self.last_ticket += 1;
        let outcome = self.table.change(fingerprint, |entry| {
            // A peer that has restarted is treated as newly arrived, and may have moved.
            let before = entry.presence;
            let rebooted = presence.boot != before.boot;
            let arrived = entry.gone_at.take().is_some() || rebooted;
            if arrived {
                entry.forget_addresses();
            }
            entry.presence = presence;
            entry.last_heard = now;
            if mode == DeliveryMode::Group {
                entry.last_multicast = Some(now);
            }

            // Only a peer that has this machine in its configuration announces itself by unicast.
            let uses_unicast =
                mode == DeliveryMode::Direct && datagram.kind == DatagramKind::Announce;
            let newly_unicast = uses_unicast && !entry.uses_unicast;
            entry.uses_unicast |= uses_unicast;
            let ports = |p: &Presence| (p.work_port, p.status_port);
            let moved = entry.heard_from(from, now) || ports(&presence) != ports(&before);
            // These fields change all the time, so ignore them when looking for changes.
            let as_before = Presence {
                sequence: before.sequence,
                interval: before.interval,
                unicast_port: before.unicast_port,
                ..presence
            };

            // A peer that has restarted or moved may answer now, so skip its backoff.
            let dial = match entry.contact {
                Contact::None => true,
                Contact::Failed { retry_at, .. } => arrived || moved || retry_at <= now,
                Contact::Waiting | Contact::Dialling | Contact::Linked => false,
            };
            if dial {
                entry.queue_for_dial(self.last_ticket);
            }
            let updated = arrived || moved || newly_unicast || as_before != before;
            (arrived, updated.then(|| entry.peer(fingerprint)))
        });
        let Some((arrived, updated)) = outcome else {
            return;
        };
        if arrived {
            log::debug!("{fingerprint} has appeared at {from}");
        }
        effects.extend(updated.map(Effect::Updated));
        if datagram.kind == DatagramKind::Announce {
            let direct = mode == DeliveryMode::Direct;
            // Always reply to a unicast, since its sender may receive nothing else from this
            // machine.
            if direct || arrived {
                let to = with_port(from, presence.unicast_port);
                self.schedule_reply(now, fingerprint, PlannedReply { to, direct });
            }
        }
    }

    /// Schedules a reply, unless there was one recently.
    fn schedule_reply(&mut self, now: Instant, fingerprint: Fingerprint, reply: PlannedReply) {
        let direct = reply.direct;
        let suppressed = !direct && self.table.count_proven() > MAX_PEERS_FOR_REPLIES;
        if suppressed || self.next_announce.is_none() || self.replies.len() >= MAX_PENDING_REPLIES {
            return;
        }
        let delay = random_fraction(
            if direct {
                MAX_DIRECT_REPLY_DELAY
            } else {
                MAX_REPLY_DELAY
            },
            &mut self.random,
        );
        let due = now + delay;
        let planned = self.table.change(fingerprint, |entry| {
            let pause_is_over = entry
                .last_reply
                .is_none_or(|last| last + REPLY_PAUSE <= now);
            if pause_is_over {
                entry.last_reply = Some(due);
            }
            pause_is_over
        });
        if planned == Some(true) {
            self.replies.insert((due, fingerprint), reply);
        }
    }

    /// Makes room for one more peer, evicting an unproven one if necessary. Returns whether there
    /// is room.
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
            .is_some_and(|entry| entry.gone_at.is_none())
        {
            effects.push(Effect::Gone {
                fingerprint,
                why: GoneReason::Evicted,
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
                    entry.failed_dials = 0;
                });
            }
            LinkFeedback::DialFailed {
                fingerprint,
                hopeless,
            } => self.dial_failed(now, fingerprint, hopeless),
            LinkFeedback::LinkLost(fingerprint) => {
                self.table.change(fingerprint, |entry| {
                    if entry.contact == Contact::Linked {
                        entry.contact = Contact::Failed {
                            attempts: 0,
                            retry_at: now + RELINK_DELAY,
                        };
                    }
                });
            }
            LinkFeedback::Wanted(fingerprint) => {
                self.last_ticket += 1;
                self.table.change(fingerprint, |entry| {
                    let idle = matches!(entry.contact, Contact::None | Contact::Failed { .. });
                    if entry.gone_at.is_none() && idle {
                        entry.queue_for_dial(self.last_ticket);
                        entry.failed_dials = 0;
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
                MAX_RETRY_DELAY
            } else {
                retry_delay(entry.failed_dials)
            };
            log::debug!("redialling {fingerprint} within {} s", wait.as_secs());
            entry.failed_dials += 1;
            entry.contact = Contact::Failed {
                attempts: entry.failed_dials,
                retry_at: now + shortened(wait, random),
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
            self.send_to_everyone(now, DatagramKind::Goodbye, effects);
        }
    }

    fn handle_deadlines(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        while let Some((due, fingerprint)) = self.table.first_due()
            && due <= now
        {
            self.entry_is_due(now, fingerprint, effects);
        }
        if self.next_announce.is_some_and(|due| due <= now) {
            let peer_count = self.table.count_proven() + 1;
            self.interval = interval(peer_count);
            // This announcement makes pending replies to multicast and broadcast announcements
            // redundant.
            self.replies.retain(|_, reply| reply.direct);
            self.send_to_everyone(now, DatagramKind::Announce, effects);
            self.last_announce = Some(now);
            let next = shortened(Duration::from_secs(self.interval.into()), &mut self.random);
            self.next_announce = Some(now + next);
        }
        while let Some(first) = self.replies.first_entry()
            && first.key().0 <= now
        {
            let PlannedReply { to, direct } = first.remove();
            if direct || self.table.count_proven() <= MAX_PEERS_FOR_REPLIES {
                effects.push(Effect::Send {
                    to: Destination::One(to),
                    kind: DatagramKind::Reply,
                    interval: self.interval,
                });
            }
        }
    }

    /// Handles an entry that is due: forgets a peer that is gone, marks a silent one as gone, or
    /// queues the next dial.
    fn entry_is_due(&mut self, now: Instant, fingerprint: Fingerprint, effects: &mut Vec<Effect>) {
        let Some(entry) = self.table.get(fingerprint) else {
            return;
        };
        if entry.gone_at.is_some() {
            self.table.remove(fingerprint);
        } else if entry.expiry() <= now {
            log::debug!("{fingerprint} has fallen silent");
            self.table
                .change(fingerprint, |entry| mark_gone(entry, now));
            effects.push(Effect::Gone {
                fingerprint,
                why: GoneReason::Silent,
            });
        } else {
            self.last_ticket += 1;
            self.table.change(fingerprint, |entry| {
                entry.queue_for_dial(self.last_ticket);
            });
        }
    }

    fn send_to_everyone(&self, now: Instant, kind: DatagramKind, effects: &mut Vec<Effect>) {
        let interval = self.interval;
        let everyone = Destination::Everyone {
            ipv6_too: self.table.present().any(|(_, entry)| entry.ipv6_only()),
            broadcast_too: self
                .table
                .present()
                .any(|(_, entry)| entry.missed_by_group(now)),
        };
        effects.push(Effect::Send {
            to: everyone,
            kind,
            interval,
        });
        // Static peers are always included, even if nothing was ever received from them.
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

/// Returns the backoff after a failed dial, given the number of earlier failures.
pub fn retry_delay(failures: u32) -> Duration {
    FIRST_RETRY_DELAY
        .saturating_mul(1 << failures.min(10))
        .min(MAX_RETRY_DELAY)
}

/// Marks a peer as gone. Returns whether it was present.
fn mark_gone(entry: &mut Entry, now: Instant) -> bool {
    // A dial in progress will still be answered, and a link ends by itself.
    if !matches!(entry.contact, Contact::Dialling | Contact::Linked) {
        entry.contact = Contact::None;
    }
    entry.gone_at.replace(now).is_none()
}

/// Returns each peer's announcement interval in seconds, chosen so that all peers together send
/// about three per second, within limits.
fn interval(peer_count: usize) -> u16 {
    let (shortest, longest) = INTERVAL_LIMITS;
    let wanted = peer_count.saturating_mul(3).div_ceil(10);
    u16::try_from(wanted)
        .unwrap_or(longest)
        .clamp(shortest, longest)
}

/// Shortens a duration by up to 20% at random. The result is never longer, so a promised interval
/// is kept.
fn shortened(time: Duration, random: &mut fastrand::Rng) -> Duration {
    time - random_fraction(time / 5, random)
}

/// Returns a random fraction of a duration.
fn random_fraction(time: Duration, random: &mut fastrand::Rng) -> Duration {
    time.mul_f64(random.f64())
}
