//! Simulated daemons on one network. Time passes in ticks, and all that is sent in a tick arrives
//! in it, in order.

use std::collections::{BTreeMap, VecDeque};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::{Duration, Instant};

use ed25519_dalek::SigningKey;
use flotilla_daemon::registry::{self, TICK, Viewpoint, view};
use flotilla_daemon::status::{self, Effect, FULL_MESH};
use flotilla_messages::port::status::StatusMessage;
use flotilla_messages::statement::{Statement, StatementError};
use flotilla_messages::wire::{Hello, SUPPORTED_VERSIONS};
use flotilla_messages::{Datagram, Fingerprint};
use flotilla_net::link::{Allowance, End, LinkId};
use flotilla_net::membership::{self, DeliveryMode, Destination};
use flotilla_net::trust::{self, Policy, State};

use super::node::{Input, Node, Output};

/// The start, in seconds since 1970.
const EPOCH: u64 = 1_800_000_000;

/// How a daemon starts.
#[derive(Default)]
pub struct Setup {
    pub approves: Vec<usize>,
    pub policy: Policy,
    /// Whether it has not exchanged statements with others yet.
    pub is_new: bool,
    /// The network within which its multicast arrives.
    pub site: usize,
}

/// A daemon with its ends of links.
pub struct Host {
    pub node: Node,
    /// The other end of each link.
    pub links: BTreeMap<LinkId, (usize, LinkId)>,
    /// The most links that it had at a time, while it trusted too many keys for a full mesh.
    most_links: usize,
    /// The time spent in its cores and on signatures.
    pub busy: Duration,
    site: usize,
}

pub struct World {
    pub hosts: Vec<Host>,
    /// Whether anything passes between two hosts.
    pub reaches: fn(usize, usize) -> bool,
    /// Whether daemons pass on the statements of others.
    pub relays: bool,
    pub dials: u64,
    begun: Instant,
    now: Instant,
    /// What is on its way to each host's links.
    wire: VecDeque<(usize, LinkId, Result<StatusMessage, End>)>,
    outputs: VecDeque<(usize, Output)>,
}

pub fn address(host: usize) -> SocketAddr {
    (Ipv4Addr::from_bits(10 << 24 | host as u32), 1).into()
}

fn host_at(address: SocketAddr) -> usize {
    let IpAddr::V4(ip) = address.ip() else {
        return 0;
    };
    ip.to_bits() as usize & 0xff_ffff
}

impl World {
    pub fn new(
        size: usize,
        seed: u64,
        setup: impl Fn(usize) -> Setup,
    ) -> Result<Self, StatementError> {
        let now = Instant::now();
        let mut random = fastrand::Rng::with_seed(seed);
        let keys: Vec<_> = (0..size)
            .map(|_| SigningKey::from_bytes(&std::array::from_fn(|_| random.u8(..))))
            .collect();
        let approvals = |host| {
            setup(host)
                .approves
                .into_iter()
                .map(|other| keys[other].verifying_key())
        };
        let statement = |host: usize| {
            let names = approvals(host).map(|key| Fingerprint::from_key(&key));
            Statement::new(keys[host].verifying_key(), 1, EPOCH, names).sign(&keys[host])
        };
        let all = (0..size).map(statement).collect::<Result<Vec<_>, _>>()?;
        let old: Vec<_> = (0..size)
            .filter(|host| !setup(*host).is_new)
            .map(|host| all[host].clone())
            .collect();
        let host = |host: usize| {
            let Setup {
                policy,
                is_new,
                site,
                ..
            } = setup(host);
            let own = all[host].clone();
            let statements = if is_new {
                vec![own.clone()]
            } else {
                old.clone()
            };
            let state = State {
                approvals: approvals(host).collect(),
                statements,
                ..State::default()
            };
            let node = Node::new(
                keys[host].clone(),
                address(host).ip(),
                policy,
                state,
                own,
                now,
                random.u64(..),
            );
            Host {
                node,
                links: BTreeMap::new(),
                most_links: 0,
                busy: Duration::ZERO,
                site,
            }
        };
        let hosts = (0..size).map(host).collect();
        let (wire, outputs) = Default::default();
        Ok(Self {
            hosts,
            reaches: |_, _| true,
            relays: true,
            dials: 0,
            begun: now,
            now,
            wire,
            outputs,
        })
    }

    /// Lets this many ticks pass.
    pub fn run(&mut self, ticks: u32) {
        for _ in 0..ticks {
            self.now += TICK;
            for host in 0..self.hosts.len() {
                let cut = self.hosts[host]
                    .links
                    .iter()
                    .filter(|(_, (other, _))| !(self.reaches)(host, *other));
                self.wire
                    .extend(cut.map(|(link, _)| (host, *link, Err(End::Silent(TICK)))));
                self.give(host, Input::Membership(membership::Input::Tick));
                self.give(host, Input::Registry(registry::Input::Tick));
            }
            self.deliver();
        }
    }

    pub fn revoke(&mut self, who: usize, whom: usize) {
        self.give(
            who,
            Input::Trust(trust::Input::Revoke(self.hosts[whom].node.name)),
        );
        self.deliver();
    }

    /// Returns the number of daemons that trust this one.
    pub fn trusting(&self, whom: usize) -> usize {
        (0..self.hosts.len())
            .filter(|who| self.trusts(*who, whom))
            .count()
    }

    /// Returns the number of peers that a daemon offers to runs.
    pub fn usable(&self, who: usize) -> usize {
        let node = &self.hosts[who].node;
        let here = Viewpoint {
            now: self.now,
            versions: SUPPORTED_VERSIONS,
            own: node.name,
            others: None,
        };
        let trust_statuses = node.trust.trust_statuses(self.unix());
        let views = trust_statuses.iter().map(|peer| {
            view(
                peer.key,
                node.registry.table().get(&peer.key),
                Some(peer),
                here,
            )
        });
        views.filter(|view| view.obstacle.is_none()).count()
    }

    pub fn most_links(&self) -> usize {
        self.hosts
            .iter()
            .map(|host| host.most_links)
            .max()
            .unwrap_or(0)
    }

    pub fn give(&mut self, host: usize, input: Input) {
        let begun = Instant::now();
        let unix = self.unix();
        let outputs = self.hosts[host].node.handle(self.now, unix, input);
        self.hosts[host].busy += begun.elapsed();
        for output in outputs {
            match output {
                Output::Link(Effect::Send {
                    message: StatusMessage::Statement(_),
                    ..
                }) if !self.relays => {}
                Output::Link(Effect::Send { link, message }) => self.send(host, link, Ok(message)),
                Output::Link(Effect::Close { link, reason })
                    if self.hosts[host].links.contains_key(&link) =>
                {
                    self.send(host, link, Err(End::ByeByPeer(reason.clone())));
                    self.wire.push_front((host, link, Err(End::Closed(reason))));
                }
                other => self.outputs.push_back((host, other)),
            }
        }
    }

    fn trusts(&self, who: usize, whom: usize) -> bool {
        self.hosts[who]
            .node
            .trust
            .trusts(&self.hosts[whom].node.name)
    }

    fn unix(&self) -> u64 {
        EPOCH + (self.now - self.begun).as_secs()
    }

    fn send(&mut self, host: usize, link: LinkId, what: Result<StatusMessage, End>) {
        let far = self.hosts[host]
            .links
            .get(&link)
            .filter(|(other, _)| (self.reaches)(host, *other));
        self.wire
            .extend(far.map(|(other, link)| (*other, *link, what)));
    }

    fn deliver(&mut self) {
        loop {
            while let Some((host, link, what)) = self.wire.pop_front() {
                let links = &mut self.hosts[host].links;
                let input = match what {
                    Ok(message) if links.contains_key(&link) => {
                        status::Input::Message { link, message }
                    }
                    Err(end) if links.remove(&link).is_some() => status::Input::Ended { link, end },
                    _ => continue,
                };
                self.give(host, Input::Status(input));
            }
            match self.outputs.pop_front() {
                Some((host, Output::Datagram(to, bytes))) => self.announce(host, to, &bytes),
                Some((
                    host,
                    Output::Link(Effect::Connect {
                        number, address, ..
                    }),
                )) => {
                    self.connect(host, LinkId::Dialled(number), host_at(address));
                }
                // A dial that was closed before it was up.
                Some((host, Output::Link(Effect::Close { link, reason }))) => {
                    self.send(host, link, Err(End::Cut(reason.to_string())));
                    self.wire.push_back((host, link, Err(End::Closed(reason))));
                }
                Some(_) => {}
                None => return,
            }
        }
    }

    fn announce(&mut self, from: usize, to: Destination, bytes: &[u8]) {
        // Verified once, and charged to every receiver.
        let begun = Instant::now();
        let Ok(datagram) = Datagram::open(bytes) else {
            return;
        };
        let cost = begun.elapsed();
        let (receivers, mode) = match to {
            Destination::Everyone { .. } => (0..self.hosts.len(), DeliveryMode::Group),
            Destination::One(to) => (host_at(to)..host_at(to) + 1, DeliveryMode::Direct),
        };
        for host in receivers {
            let shares_group = self.hosts[host].site == self.hosts[from].site;
            if (self.reaches)(from, host) && (shares_group || mode == DeliveryMode::Direct) {
                self.hosts[host].busy += cost;
                self.give(
                    host,
                    Input::Membership(membership::Input::Heard {
                        datagram,
                        from: address(from),
                        mode,
                    }),
                );
            }
        }
    }

    fn connect(&mut self, from: usize, link: LinkId, to: usize) {
        self.dials += 1;
        if !(self.reaches)(from, to) {
            return self.give(
                from,
                Input::Status(status::Input::Ended {
                    link,
                    end: End::Unreachable("cut".into()),
                }),
            );
        }
        let near = (from, link);
        let far = (to, LinkId::Accepted(self.dials));
        for ((host, link), other) in [(near, far), (far, near)] {
            let allowance = if self.trusts(host, other.0) {
                Allowance::Full
            } else {
                Allowance::OneMessage
            };
            let key = self.hosts[other.0].node.name;
            let hello = Hello::for_this_build(4);
            let Host {
                node,
                links,
                most_links,
                ..
            } = &mut self.hosts[host];
            links.insert(link, other);
            if node.trust.trusted().nth(FULL_MESH).is_some() {
                *most_links = links.len().max(*most_links);
            }
            self.give(
                host,
                Input::Status(status::Input::Up {
                    link,
                    key,
                    address: address(other.0),
                    hello,
                    allowance,
                }),
            );
        }
    }
}
