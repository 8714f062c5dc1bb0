//! How busy this machine is, and who is notified of changes: a state machine without clock or actor.

use flotilla_messages::port::status::Load;
use flotilla_net::link::LinkId;

use super::slots::Slots;
use crate::work::ClientLoad;

/// An input of [`HostLoad`].
#[derive(Clone, Copy, Debug)]
pub enum Input {
    /// A runner on this host claims job slots. The claim replaces its earlier one.
    Claim {
        /// The runner's link.
        link: LinkId,
        /// The number of slots that it wants.
        slots: u16,
    },
    /// The link of a runner on this host has ended.
    LinkEnded(LinkId),
    /// The number of clients from other hosts, or of the tests that run for them, has changed.
    ClientLoad(ClientLoad),
    /// It is time to look at the system's load average.
    Look,
}

/// An action for the handler.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Answer a claim.
    Grant {
        /// The runner's link.
        link: LinkId,
        /// The number of slots that the runner now has.
        granted: u16,
        /// The number of slots of this machine.
        of: u16,
    },
    /// Send the number of claimed slots to the Work port.
    TellWork(u16),
    /// Send this machine's load to other daemons.
    TellPeers(Load),
}

/// The claims of this host's runners, and the clients from other hosts.
#[derive(Debug)]
pub struct HostLoad {
    slots: Slots,
    /// As last reported by the Work port.
    client_load: ClientLoad,
}

impl HostLoad {
    /// Creates the state of a machine with this many job slots.
    pub fn new(jobs: u16) -> Self {
        Self {
            slots: Slots::new(jobs),
            client_load: ClientLoad::default(),
        }
    }

    /// Returns the load with these clients from other hosts.
    /// `average` is the system's load average in hundredths; it is rounded down to tenths, because every change is sent
    /// to other daemons.
    pub fn load(&self, clients: ClientLoad, average: Option<u32>) -> Load {
        let average = average.map(|average| average / 10 * 10);
        let ClientLoad {
            running,
            draining,
            clients: waiting,
        } = clients;
        Load {
            running,
            claimed: self.slots.claimed(),
            waiting,
            average,
            draining,
        }
    }

    /// Handles one input and appends the resulting effects to `effects`. For `average`, see [`load`](Self::load).
    pub fn handle(&mut self, average: Option<u32>, input: Input, effects: &mut Vec<Effect>) {
        match input {
            Input::Claim { link, slots } => {
                let granted = self.slots.claim(link, slots);
                self.tell_all(average, effects);
                effects.push(Effect::Grant {
                    link,
                    granted,
                    of: self.slots.jobs(),
                });
            }
            Input::LinkEnded(link) => {
                let before = self.slots.claimed();
                self.slots.release(link);
                if self.slots.claimed() != before {
                    self.tell_all(average, effects);
                }
            }
            Input::ClientLoad(client_load) => {
                self.client_load = client_load;
                self.tell_peers(average, effects);
            }
            Input::Look => self.tell_all(average, effects),
        }
    }

    fn tell_all(&self, average: Option<u32>, effects: &mut Vec<Effect>) {
        effects.push(Effect::TellWork(self.slots.claimed()));
        self.tell_peers(average, effects);
    }

    fn tell_peers(&self, average: Option<u32>, effects: &mut Vec<Effect>) {
        effects.push(Effect::TellPeers(self.load(self.client_load, average)));
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    fn input() -> impl Strategy<Value = Input> {
        let link = (0..4_u64).prop_map(LinkId::Accepted);
        prop_oneof![
            (link.clone(), 0..9_u16).prop_map(|(link, slots)| Input::Claim { link, slots }),
            link.prop_map(Input::LinkEnded),
            (0..9_u16, 0..9_u16).prop_map(|(running, clients)| Input::ClientLoad(ClientLoad {
                running,
                clients,
                draining: false
            })),
            Just(Input::Look),
        ]
    }

    proptest! {
        #[test]
        fn everybody_knows_the_newest_numbers(jobs in 0..12_u16, inputs in prop::collection::vec((any::<Option<u16>>(), input()), 1..60)) {
            let mut host = HostLoad::new(jobs);
            let mut claims = BTreeMap::new();
            let mut client_load = ClientLoad::default();
            let mut work = 0;
            let mut peers = host.load(client_load, None);
            for (average, input) in inputs {
                let mut effects = Vec::new();
                host.handle(average.map(u32::from), input, &mut effects);
                match input {
                    Input::Claim { link, slots } => {
                        claims.remove(&link);
                        let free = jobs - claims.values().sum::<u16>();
                        let granted = slots.min(free);
                        claims.insert(link, granted);
                        let grant = Effect::Grant { link, granted, of: jobs };
                        prop_assert!(effects.contains(&grant), "{:?}", effects);
                    }
                    Input::LinkEnded(link) => drop(claims.remove(&link)),
                    Input::ClientLoad(now) => client_load = now,
                    Input::Look => prop_assert_eq!(effects.len(), 2),
                }
                for effect in effects {
                    match effect {
                        Effect::Grant { .. } => {}
                        Effect::TellWork(claimed) => work = claimed,
                        Effect::TellPeers(load) => {
                            prop_assert_eq!(load.average, average.map(|average| u32::from(average) / 10 * 10));
                            peers = load;
                        }
                    }
                }
                let claimed = claims.values().sum::<u16>();
                prop_assert_eq!(work, claimed);
                prop_assert_eq!((peers.claimed, peers.running, peers.waiting), (claimed, client_load.running, client_load.clients));
            }
        }
    }
}
