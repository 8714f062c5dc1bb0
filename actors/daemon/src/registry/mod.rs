//! The registry of peers: everything that the daemon knows about each of them.
//!
//! [`PeerRegistry`] combines what discovery hears with what the trust store decides, so that trusted
//! peers are dialled. The decisions are those of [`RegistryCore`], which keeps a [`PeerRecord`] for each
//! peer and, in a large mesh, chooses the neighbours. Peers that discovery does not hear are found by the
//! address book and by hints. [`view()`] words a record for users, with the reason
//! if the peer cannot be used.

use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use actix::fut::wrap_future;
use actix::{
    Actor, ActorFutureExt, Addr, AsyncContext, Context, Handler, Message, Recipient,
    ResponseActFuture, ResponseFuture,
};
use flotilla_messages::Fingerprint;
use flotilla_messages::port::local::{HeardView, PeerView};
use flotilla_messages::port::status::STATUS_PORT;
use flotilla_net::discovery::{Census, Discovery, GetCensus, Notice};
use flotilla_net::host;
use flotilla_net::membership::Peer;
use flotilla_net::trust::identity::{AddressBook, Home};
use flotilla_net::trust::{
    Decision, GetStandings, GetUnconfirmed, Standings, TrustInput, TrustStore, TrustedKeys,
};
use flotilla_runtime::{DeathWatch, reactor_now};
use tokio::net::TcpStream;
use tokio::sync::oneshot;
use tokio::task::{JoinHandle, spawn_blocking};

use crate::lifecycle::DaemonEvent;
use crate::status::{self, LinkReport};

mod core;
mod duplicate_keys;
mod neighbours;
mod own_hint;
mod search;
mod table;
#[cfg(test)]
mod tests;
mod view;

pub use core::{Effect, Input, RegistryCore};
pub use neighbours::TICK;
pub use own_hint::OwnHint;
pub use table::{PeerRecord, RegistryTable};
pub use view::{Viewpoint, view};

/// The time between two checks of Work ports that did not answer, and of this machine's own addresses.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// How long a Work port may take to answer.
const CHECK_TIMEOUT: Duration = Duration::from_secs(5);
/// How long [`GetWorkAddress`] waits for a link to a spare peer.
const LINK_TIMEOUT: Duration = Duration::from_secs(2);

/// The registry of all peers. Has trusted peers dialled.
pub struct PeerRegistry {
    core: RegistryCore,
    dependencies: RegistryDependencies,
    /// The requests for the addresses of spare peers that are being dialled.
    awaited: Vec<(Fingerprint, oneshot::Sender<Option<SocketAddr>>)>,
    /// The latest write of the address book.
    writing: Option<JoinHandle<()>>,
    watch: DeathWatch<DaemonEvent>,
}

/// The parts of the daemon that a [`PeerRegistry`] uses.
pub struct RegistryDependencies {
    /// The fingerprint of this machine's key.
    pub own: Fingerprint,
    /// The directory with the address book.
    pub home: Home,
    /// The address that the Status port is bound to.
    pub status: SocketAddr,
    /// The keys that are trusted now.
    pub trusted: TrustedKeys,
    /// The actor that keeps trust.
    pub trust: Addr<TrustStore>,
    /// The owner of the links to other daemons.
    pub links: Recipient<status::Input>,
    /// The actor that finds peers; `None` if discovery is off.
    pub discovery: Option<Addr<Discovery>>,
}

/// Requests everything that is known about all peers.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "PeerSnapshot")]
pub struct GetPeers;

/// Everything that is known about all peers.
#[derive(Clone, Debug, Default)]
pub struct PeerSnapshot {
    /// The peers, in the order of their fingerprints.
    pub peers: Vec<PeerView>,
    /// Counters of what discovery has received; `None` if discovery does not run.
    pub heard: Option<HeardView>,
    /// The state of trust of every known key.
    pub standings: Standings,
    /// Warnings about keys that were used in two places.
    pub warnings: Vec<String>,
}

/// Requests the key with this fingerprint, if its machine was heard.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "Option<[u8; 32]>")]
pub struct GetHeardKey(pub Fingerprint);

/// Requests the address of a peer's Work port, if a link proves that the peer is on that host. A spare peer is
/// dialled for that.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "Option<SocketAddr>")]
pub struct GetWorkAddress(pub Fingerprint);

/// Requests the machines on which `peerd pair` runs and that are not trusted here.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "Vec<Peer>")]
pub struct GetPairingPeers {
    /// Requests the machine with this key instead, if it was heard, even if it does not run `peerd pair`.
    pub only: Option<Fingerprint>,
}

/// The daemon stops. Answered once the address book is on disk.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "()")]
pub struct WriteBook;

/// A report from a runner that this peer did not respond as it should.
#[derive(Clone, Debug, Message)]
#[rtype(result = "()")]
pub struct Unresponsive(pub Fingerprint);

impl PeerRegistry {
    /// Creates a registry without any peers.
    pub fn new(
        core: RegistryCore,
        dependencies: RegistryDependencies,
        watch: DeathWatch<DaemonEvent>,
    ) -> Self {
        Self {
            core,
            dependencies,
            awaited: Vec::new(),
            writing: None,
            watch,
        }
    }

    /// Writes the address book if it has changed, unless the last write is still in progress.
    fn write_book(&mut self) {
        if self
            .writing
            .as_ref()
            .is_some_and(|write| !write.is_finished())
        {
            return;
        }
        if let Some(book) = self.core.take_changed_book() {
            self.writing = Some(write(self.dependencies.home.clone(), book));
        }
    }

    /// Finds the address that the host of a key has now, if a person has named one.
    fn look_up(&self, key: Fingerprint, context: &mut Context<Self>) {
        let Some(name) = self.dependencies.home.host_of(&key) else {
            return;
        };
        let registry = context.address();
        actix_rt::spawn(async move {
            match host::look_up(&name, STATUS_PORT).await {
                Ok(address) => registry.do_send(Input::Located(key, address)),
                Err(error) => log::debug!("cannot look up {name}: {error}"),
            }
        });
    }

    /// Answers the requests for addresses whose peers are not spare, or no longer.
    fn answer_awaited(&mut self) {
        let table = self.core.table();
        let is_spare = |key: &Fingerprint| table.get(key).is_some_and(PeerRecord::is_spare);
        for (key, answer) in self
            .awaited
            .extract_if(.., |(key, answer)| answer.is_closed() || !is_spare(key))
        {
            let linked = table.get(&key).filter(|seen| seen.is_linked());
            // Whoever asked may have given up.
            let _ = answer.send(linked.and_then(PeerRecord::work_address));
        }
    }

    fn input(&mut self, input: Input, context: &mut Context<Self>) {
        let mut effects = Vec::new();
        for input in [
            Input::TrustedCount(self.dependencies.trusted.count()),
            input,
        ] {
            self.core.handle(Instant::now(), input, &mut effects);
        }
        self.answer_awaited();
        for effect in effects {
            match effect {
                Effect::Dial { key, addresses } => self
                    .dependencies
                    .links
                    .do_send(status::Input::Dial { key, addresses }),
                Effect::Announced { issuer, serial } => {
                    self.dependencies
                        .trust
                        .do_send(TrustInput::Announced { issuer, serial });
                }
                Effect::Feedback(feedback) => {
                    if let Some(discovery) = &self.dependencies.discovery {
                        discovery.do_send(feedback);
                    }
                }
                Effect::Bound(bounded) => self
                    .dependencies
                    .links
                    .do_send(status::Input::Bound(bounded)),
                Effect::Confirm(peers) => {
                    let asked =
                        wrap_future::<_, Self>(self.dependencies.trust.send(GetUnconfirmed(peers)));
                    context.spawn(asked.map(|keys, this, context| {
                        this.input(Input::Unconfirmed(keys.unwrap_or_default()), context);
                    }));
                }
                Effect::Tell(key, message) => self
                    .dependencies
                    .links
                    .do_send(status::Input::Tell(key, message)),
                Effect::LookUp(key) => self.look_up(key, context),
                Effect::Warn(line) => log::warn!(target: "registry", "{line}"),
                Effect::Announce(state) => {
                    if let Some(discovery) = &self.dependencies.discovery {
                        discovery.do_send(state);
                    }
                }
                Effect::Check { key, address } => {
                    let checked = wrap_future::<_, Self>(check(address));
                    context.spawn(checked.map(move |failure, this, context| {
                        this.input(
                            Input::Checked {
                                key,
                                address,
                                failure,
                            },
                            context,
                        );
                    }));
                }
            }
        }
    }
}

impl Actor for PeerRegistry {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Self::Context) {
        // Discovery never waits for this actor. If its mailbox is full, discovery sends `Missed` later.
        context.set_mailbox_capacity(256);
        context.run_interval(TICK, |this, context| {
            this.input(Input::Tick, context);
            this.write_book();
        });
        context.run_interval(CHECK_INTERVAL, |this, context| {
            this.input(Input::CheckAgain, context);
            let hosts = hosts_of(this.dependencies.status);
            this.input(Input::Interfaces(hosts), context);
        });
    }
}

/// Returns the addresses of this machine at which a port answers that is bound to this address.
pub fn hosts_of(bound: SocketAddr) -> Vec<IpAddr> {
    host::reachable_at(bound)
        .iter()
        .map(SocketAddr::ip)
        .collect()
}

impl Handler<WriteBook> for PeerRegistry {
    type Result = ResponseFuture<()>;

    fn handle(&mut self, _: WriteBook, _: &mut Self::Context) -> Self::Result {
        let earlier = self.writing.take();
        let book = self.core.take_changed_book();
        let home = self.dependencies.home.clone();
        Box::pin(async move {
            // A write reports its own errors.
            if let Some(earlier) = earlier {
                let _ = earlier.await;
            }
            if let Some(book) = book {
                let _ = write(home, book).await;
            }
        })
    }
}

fn write(home: Home, book: AddressBook) -> JoinHandle<()> {
    spawn_blocking(move || {
        if let Err(error) = home.store_address_book(&book) {
            log::warn!(target: "registry", "{error}");
        }
    })
}

/// Returns why nothing answers at this address; `None` if something does.
async fn check(address: SocketAddr) -> Option<String> {
    match tokio::time::timeout(CHECK_TIMEOUT, TcpStream::connect(address)).await {
        Ok(connected) => connected.err().map(|error| error.to_string()),
        Err(_) => Some("timed out".to_owned()),
    }
}

impl Handler<Notice> for PeerRegistry {
    type Result = ();

    fn handle(&mut self, notice: Notice, context: &mut Self::Context) {
        match notice {
            Notice::Dial(peer) => {
                let trusted = self.dependencies.trusted.contains(peer.fingerprint);
                self.input(Input::Dial { peer, trusted }, context);
            }
            Notice::Updated(peer) => {
                let trusted = self.dependencies.trusted.contains(peer.fingerprint);
                self.input(Input::Updated { peer, trusted }, context);
            }
            Notice::Gone { fingerprint, why } => {
                self.input(
                    Input::Gone {
                        key: fingerprint,
                        why,
                    },
                    context,
                );
            }
            Notice::OwnKey { boot, address } => {
                self.input(
                    Input::OwnKey {
                        key: self.dependencies.own,
                        boot,
                        address,
                    },
                    context,
                );
            }
            Notice::Missed => {
                let Some(discovery) = &self.dependencies.discovery else {
                    return;
                };
                let census = wrap_future::<_, Self>(discovery.send(GetCensus));
                // Later notices wait: a peer that appears after the census must not count as gone.
                context.wait(census.map(|census, this, context| {
                    if let Ok(census) = census {
                        this.input(Input::Census(census.peers), context);
                    }
                }));
            }
            Notice::Failed => self.watch.give_up(),
        }
    }
}

impl Handler<Decision> for PeerRegistry {
    type Result = ();

    fn handle(&mut self, decision: Decision, context: &mut Self::Context) {
        self.input(Input::Decision(decision), context);
    }
}

impl Handler<LinkReport> for PeerRegistry {
    type Result = ();

    fn handle(&mut self, report: LinkReport, context: &mut Self::Context) {
        // A check for a twin does not make this machine its own peer.
        if !matches!(report, LinkReport::Shown { key, .. } if key == self.dependencies.own) {
            self.input(Input::Link(report), context);
        }
    }
}

impl Handler<Unresponsive> for PeerRegistry {
    type Result = ();

    fn handle(&mut self, Unresponsive(key): Unresponsive, context: &mut Self::Context) {
        if self
            .core
            .table()
            .get(&key)
            .is_some_and(PeerRecord::is_spare)
        {
            self.input(Input::Needed(key), context);
        } else {
            self.dependencies.links.do_send(status::Input::Doubt(key));
        }
    }
}

impl Handler<Input> for PeerRegistry {
    type Result = ();

    fn handle(&mut self, input: Input, context: &mut Self::Context) {
        self.input(input, context);
    }
}

impl Handler<GetHeardKey> for PeerRegistry {
    type Result = Option<[u8; 32]>;

    fn handle(&mut self, GetHeardKey(key): GetHeardKey, _: &mut Self::Context) -> Self::Result {
        self.core
            .table()
            .get(&key)?
            .peer
            .as_ref()
            .map(|peer| peer.key)
    }
}

impl Handler<GetWorkAddress> for PeerRegistry {
    type Result = ResponseFuture<Option<SocketAddr>>;

    fn handle(
        &mut self,
        GetWorkAddress(key): GetWorkAddress,
        context: &mut Self::Context,
    ) -> Self::Result {
        let (answer, answered) = oneshot::channel();
        self.awaited.push((key, answer));
        self.input(Input::Needed(key), context);
        Box::pin(async {
            tokio::time::timeout(LINK_TIMEOUT, answered)
                .await
                .ok()?
                .ok()?
        })
    }
}

impl Handler<GetPairingPeers> for PeerRegistry {
    type Result = Vec<Peer>;

    fn handle(
        &mut self,
        GetPairingPeers { only }: GetPairingPeers,
        _: &mut Self::Context,
    ) -> Self::Result {
        let present = self
            .core
            .table()
            .iter()
            .filter(|(_, seen)| seen.is_present());
        let heard = present.filter_map(|(_, seen)| seen.peer.as_ref());
        let pairing = |peer: &&Peer| match only {
            Some(only) => peer.fingerprint == only,
            None => {
                let says_so = peer.presence.label.pairing;
                says_so && !self.dependencies.trusted.contains(peer.fingerprint)
            }
        };
        heard.filter(pairing).cloned().collect()
    }
}

impl Handler<GetPeers> for PeerRegistry {
    type Result = ResponseActFuture<Self, PeerSnapshot>;

    fn handle(&mut self, _: GetPeers, _: &mut Self::Context) -> Self::Result {
        let standings = self.dependencies.trust.send(GetStandings);
        let census = self
            .dependencies
            .discovery
            .as_ref()
            .map(|discovery| discovery.send(GetCensus));
        let asked = async move {
            let census = match census {
                Some(census) => census.await.ok(),
                None => None,
            };
            (standings.await, census)
        };
        Box::pin(
            wrap_future::<_, Self>(asked).map(|(standings, census), this, _| {
                // If the trust store is gone, the daemon ends. Until then, no key is trusted.
                let standings = standings.unwrap_or_default();
                this.snapshot(standings, census)
            }),
        )
    }
}

impl PeerRegistry {
    fn snapshot(&self, standings: Standings, census: Option<Census>) -> PeerSnapshot {
        let here = Viewpoint {
            now: reactor_now(),
            versions: self.core.versions(),
            own: self.dependencies.own,
            others: Some(self.core.table()),
        };
        let heard_keys = census
            .iter()
            .flat_map(|census| &census.peers)
            .map(|peer| peer.fingerprint);
        let certain = heard_keys
            .chain(standings.keys.iter().map(|standing| standing.key))
            .collect();
        let keys = self.core.table().shown(
            certain,
            census.as_ref().map_or(usize::MAX, |census| census.capacity),
        );
        let mut peers = Vec::with_capacity(keys.len());
        for key in keys {
            let standing = standings
                .keys
                .binary_search_by_key(&key, |standing| standing.key)
                .ok()
                .map(|at| &standings.keys[at]);
            peers.push(
                match census.as_ref().and_then(|census| listed(census, &key)) {
                    // Discovery has the newest data: it does not report every datagram.
                    Some(peer) => {
                        let mut seen = self.core.table().get(&key).cloned().unwrap_or_default();
                        seen.peer = Some(peer.clone());
                        view(key, Some(&seen), standing, here)
                    }
                    None => view(key, self.core.table().get(&key), standing, here),
                },
            );
        }
        PeerSnapshot {
            peers,
            heard: census.map(|census| heard(&census)),
            standings,
            warnings: self.core.warnings(),
        }
    }
}

fn listed<'a>(census: &'a Census, key: &Fingerprint) -> Option<&'a Peer> {
    let at = census
        .peers
        .binary_search_by_key(key, |peer| peer.fingerprint)
        .ok()?;
    census.peers.get(at)
}

fn heard(census: &Census) -> HeardView {
    HeardView {
        port: census.unicast_port,
        shared_port: census.shared_port,
        good: census.heard.good,
        forged: census.heard.forged,
        malformed: census.heard.malformed,
        dropped: census.heard.dropped,
        replayed: census.counters.replayed,
    }
}
