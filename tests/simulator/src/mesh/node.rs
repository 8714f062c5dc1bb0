//! One simulated daemon: the real cores of membership, registry, Status port and trust, wired as
//! their actors wire them.

use std::collections::VecDeque;
use std::net::IpAddr;
use std::time::Instant;

use ed25519_dalek::SigningKey;
use flotilla_daemon::status::LinkReport;
use flotilla_daemon::{UdpSettings, registry, status};
use flotilla_messages::hint::Hint;
use flotilla_messages::port::status::StatusMessage;
use flotilla_messages::statement::SignedStatement;
use flotilla_messages::wire::SUPPORTED_VERSIONS;
use flotilla_messages::{Fingerprint, Label, Presence};
use flotilla_net::discovery::OwnState;
use flotilla_net::membership::{self, Destination};
use flotilla_net::trust::TrustInput;
use flotilla_net::trust::{self, Decision, Policy, State, TrustOrder};

/// An input of one of the cores.
pub enum Input {
    Membership(membership::Input),
    Registry(registry::Input),
    Status(status::Input),
    Trust(trust::Input),
}

/// What a daemon does on the network.
pub enum Output {
    Datagram(Destination, Vec<u8>),
    /// Connect, Send or Close.
    Link(status::Effect),
}

pub struct Node {
    pub name: Fingerprint,
    pub key: SigningKey,
    membership: membership::MembershipCore,
    pub registry: registry::RegistryCore,
    pub trust: trust::TrustCore,
    status: status::StatusCore,
    published: SignedStatement,
    sequence: u64,
    inputs: VecDeque<Input>,
    outputs: Vec<Output>,
}

impl Node {
    /// Creates a daemon whose `state` contains the statement that it has `published`.
    pub fn new(
        key: SigningKey,
        host: IpAddr,
        policy: Policy,
        state: State,
        published: SignedStatement,
        now: Instant,
        seed: u64,
    ) -> Self {
        let name = published.issuer();
        let settings = membership::Settings {
            own: name,
            static_peers: Vec::new(),
            capacity: UdpSettings::default().capacity,
        };
        let own = OwnState {
            slots: 4,
            serial: published.content().serial,
            pairing: false,
        };
        let mut trust = trust::TrustCore::new(key.verifying_key(), policy, state);
        trust.compute_trusted(published.content().issued);
        let count = Input::Registry(registry::Input::TrustedCount(trust.trusted().count()));
        let restore = Input::Registry(registry::Input::Restore {
            trusted: trust.trusted().copied().collect(),
            book: Default::default(),
        });
        let hint = Hint {
            serial: 1,
            work_port: 1,
            status_port: 1,
            hosts: vec![host],
            ..Hint::default()
        };
        let hint = registry::OwnHint::new(key.clone(), hint);
        Self {
            name,
            key,
            membership: membership::MembershipCore::new(
                settings,
                now,
                fastrand::Rng::with_seed(seed),
            ),
            registry: registry::RegistryCore::new(SUPPORTED_VERSIONS, own, hint, seed),
            trust,
            status: status::StatusCore::new(name, None),
            inputs: [
                count,
                restore,
                order(TrustOrder::Own(published.bytes().to_vec().into())),
            ]
            .into(),
            published,
            sequence: 0,
            outputs: Vec::new(),
        }
    }

    /// Handles an input and all that follows from it within the daemon. `unix` is `now` in seconds
    /// since 1970.
    pub fn handle(&mut self, now: Instant, unix: u64, input: Input) -> Vec<Output> {
        self.inputs.push_back(input);
        while let Some(input) = self.inputs.pop_front() {
            match input {
                Input::Membership(input) => {
                    let effects = collected(|effects| self.membership.handle(now, input, effects));
                    self.route(effects, Self::of_membership);
                }
                Input::Registry(input) => {
                    let effects = collected(|effects| self.registry.handle(now, input, effects));
                    self.route(effects, |this, effect| this.of_registry(unix, effect));
                }
                Input::Status(input) => {
                    let effects = collected(|effects| self.status.handle(input, effects));
                    self.route(effects, Self::of_status);
                }
                Input::Trust(input) => {
                    let effects = collected(|effects| self.trust.handle(unix, input, effects));
                    self.route(effects, Self::of_trust);
                }
            }
        }
        std::mem::take(&mut self.outputs)
    }

    fn route<E>(&mut self, effects: Vec<E>, perform: impl Fn(&mut Self, E) -> Option<Input>) {
        for effect in effects {
            let next = perform(self, effect);
            self.inputs.extend(next);
        }
    }

    fn of_membership(&mut self, effect: membership::Effect) -> Option<Input> {
        use membership::Effect;
        Some(Input::Registry(match effect {
            Effect::Dial(peer) => registry::Input::Dial {
                trusted: self.trust.trusts(&peer.fingerprint),
                peer,
            },
            Effect::Updated(peer) => registry::Input::Updated {
                trusted: self.trust.trusts(&peer.fingerprint),
                peer,
            },
            Effect::Gone { fingerprint, why } => registry::Input::Gone {
                key: fingerprint,
                why,
            },
            Effect::Send {
                to, kind, interval, ..
            } => {
                self.sequence += 1;
                let OwnState {
                    slots: jobs,
                    serial,
                    ..
                } = self.registry.state();
                let presence = Presence {
                    boot: 1,
                    sequence: self.sequence,
                    interval,
                    protocol: (SUPPORTED_VERSIONS.oldest, SUPPORTED_VERSIONS.newest),
                    work_port: 1,
                    status_port: 1,
                    unicast_port: 1,
                    jobs,
                    serial,
                    label: Label::default(),
                };
                self.outputs
                    .push(Output::Datagram(to, presence.sign(kind, &self.key)));
                return None;
            }
        }))
    }

    fn of_registry(&self, unix: u64, effect: registry::Effect) -> Option<Input> {
        use registry::Effect;
        Some(match effect {
            Effect::Dial { key, addresses } => {
                Input::Status(status::Input::Dial { key, addresses })
            }
            Effect::LimitLinks(bounded) => Input::Status(status::Input::LimitLinks(bounded)),
            Effect::Announced { issuer, serial } => {
                Input::Trust(trust::Input::Announced { issuer, serial })
            }
            Effect::FindUnconfirmed(peers) => Input::Registry(registry::Input::Unconfirmed(
                self.trust.unconfirmed(unix, &peers),
            )),
            Effect::Announce(_) => Input::Membership(membership::Input::OwnChanged),
            Effect::Feedback(feedback) => Input::Membership(membership::Input::Link(feedback)),
            Effect::Tell(key, message) => Input::Status(status::Input::Tell(key, message)),
            Effect::Warn(_) | Effect::Check { .. } | Effect::LookUp(_) => return None,
        })
    }

    fn of_status(&mut self, effect: status::Effect) -> Option<Input> {
        use status::Effect;

        Some(match effect {
            Effect::Trust(TrustInput::Statement { bytes, .. }) if self.trust.holds(&bytes) => {
                return None;
            }
            Effect::Trust(TrustInput::Statement { from, bytes }) => {
                let statement = SignedStatement::open(&bytes).ok()?;
                Input::Trust(trust::Input::Statement {
                    from: Some(from),
                    statement,
                })
            }
            Effect::Trust(TrustInput::Listed { from, serials }) => {
                let serials = serials
                    .iter()
                    .map(|listed| (listed.issuer, listed.serial))
                    .collect();
                Input::Trust(trust::Input::Listed { from, serials })
            }
            Effect::Wanted { link, issuers } => {
                let held = |issuer| {
                    self.trust
                        .held(issuer)
                        .or((*issuer == self.name).then_some(&self.published))
                };
                for statement in issuers.iter().filter_map(held) {
                    let message = StatusMessage::Statement(statement.bytes().to_vec().into());
                    self.outputs
                        .push(Output::Link(Effect::Send { link, message }));
                }
                return None;
            }
            Effect::Trust(TrustInput::LinkUp(key)) => Input::Trust(trust::Input::LinkUp(key)),
            Effect::Trust(TrustInput::LinkDown(key)) => Input::Trust(trust::Input::LinkDown(key)),
            Effect::Report(LinkReport::DuplicateKey(_) | LinkReport::Load { .. }) => return None,
            Effect::Report(report) => Input::Registry(registry::Input::Link(report)),
            Effect::Connect { .. } | Effect::Send { .. } | Effect::Close { .. } => {
                self.outputs.push(Output::Link(effect));
                return None;
            }
            Effect::Trust(_) | Effect::Watch(..) => {
                return None;
            }
        })
    }

    fn of_trust(&mut self, effect: trust::Effect) -> Option<Input> {
        use trust::Effect;
        Some(match effect {
            Effect::Publish(statement) => {
                self.published = statement.sign(&self.key).ok()?;
                self.inputs.push_back(order(TrustOrder::Own(
                    self.published.bytes().to_vec().into(),
                )));
                self.decide(Decision::Issued(self.published.content().serial))
            }
            Effect::Trust { key, .. } => self.decide(Decision::Trusted(key)),
            Effect::Distrust { key, .. } => self.decide(Decision::Distrusted(key)),
            other => order(TrustOrder::from_effect(&other, &self.trust)?),
        })
    }

    fn decide(&mut self, decision: Decision) -> Input {
        self.inputs
            .push_back(Input::Registry(registry::Input::TrustedCount(
                self.trust.trusted().count(),
            )));
        Input::Registry(registry::Input::Decision(decision))
    }
}

fn order(order: TrustOrder) -> Input {
    Input::Status(status::Input::Order(order))
}

fn collected<E>(handle: impl FnOnce(&mut Vec<E>)) -> Vec<E> {
    let mut effects = Vec::new();
    handle(&mut effects);
    effects
}
