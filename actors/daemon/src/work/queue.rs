//! Decides which client of the Work port is served next, as a pure state machine (no clock, links
//! or actors).
//!
//! Only a limited number of clients are served concurrently. The others wait in order of arrival,
//! except that a client whose inputs are probably cached overtakes those that would have to send
//! theirs.

use std::collections::VecDeque;
use std::num::NonZeroU16;

use flotilla_messages::Fingerprint;
use flotilla_messages::port::work::WorkMessage;
use flotilla_messages::wire::CloseReason;
use flotilla_net::link::LinkId;

use super::ClientLoad;

/// How many times a waiting client may be overtaken.
const MAX_OVERTAKES: u8 = 4;
/// How many keys are remembered as having their inputs cached.
const MAX_RECENT: usize = 32;

/// An input to [`ClientQueue`].
#[derive(Debug)]
pub enum Input {
    /// A client's link is up.
    Arrived {
        /// The client's link.
        link: LinkId,
        /// The client's authenticated key.
        key: Fingerprint,
    },
    /// A waiting client has left: its link closed, or it was rejected.
    Left(LinkId),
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
    /// Starts or stops draining. No new client is served while draining.
    Drain(bool),
    /// Drain permanently, because the daemon is shutting down.
    Leave,
    /// Stop serving clients. The reason is shown to their users.
    Stop(CloseReason),
}

/// An action for the handler.
#[derive(Debug, PartialEq)]
pub enum Effect {
    /// Send a waiting client the number of clients ahead of it.
    SendPosition {
        /// The client's link.
        link: LinkId,
        /// Number of clients ahead of it; at least 1.
        ahead: u16,
    },
    /// Notify a waiting client that this machine is draining.
    SendDraining(LinkId),
    /// Notify the client whose turn it is, and start its session.
    Begin(LinkId),

    /// Close the link of a client that was waiting or that arrived after the stop. The client is no
    /// longer in the queue.
    Close {
        /// The client's link.
        link: LinkId,
        /// The reason, shown to the client's user.
        reason: CloseReason,
    },
    /// Notify all sessions whether other clients are waiting.
    OthersWaiting(bool),
    /// Notify all sessions whether this machine is draining.
    Drain(bool),
    /// End this session: its client may no longer be served.
    RefuseSession(LinkId),
    /// End all sessions, because the daemon is stopping for this reason.
    StopSessions(CloseReason),
    /// No session is left after [`Input::Leave`], so the daemon may exit.
    Drained,
    /// The load that clients put on this machine has changed.
    Load(ClientLoad),
}

/// Returns the reason for rejecting a client that sends this message while it is still waiting.
pub fn out_of_turn(message: &WorkMessage) -> &'static str {
    match message {
        WorkMessage::Done => "done",
        _ => "it is not this client's turn",
    }
}

/// The served clients and the waiting clients.
#[derive(Debug, Default)]
pub struct ClientQueue {
    /// How many clients are served concurrently.
    max_served: usize,
    serving: Vec<ServedClient>,
    /// The keys whose inputs were received recently, most recent first.
    recent: VecDeque<Fingerprint>,
    waiting: VecDeque<WaitingClient>,
    /// The load as last reported by [`Effect::Load`].
    client_load: ClientLoad,
    stopped: bool,
    draining: bool,
    leaving: bool,
}

#[derive(Debug)]
struct ServedClient {
    link: LinkId,
    key: Fingerprint,
    running: u16,
    ending: bool,
}

#[derive(Debug)]
struct WaitingClient {
    link: LinkId,
    key: Fingerprint,
    /// How many more clients may overtake this one.
    overtakes_left: u8,
    /// The queue position last sent to the client; 0 if none.
    last_position: u16,
}

impl ClientQueue {
    /// Creates a queue that serves `max_served` clients concurrently. If that is 1, no client
    /// overtakes another.
    pub fn new(max_served: NonZeroU16) -> Self {
        Self {
            max_served: max_served.get().into(),
            ..Self::default()
        }
    }

    /// Returns the number of clients that are served or waiting.
    pub fn client_count(&self) -> u16 {
        let clients = self.waiting.len() + self.serving.len();
        u16::try_from(clients).unwrap_or(u16::MAX)
    }

    /// Returns the load as it was last reported.
    pub fn load(&self) -> ClientLoad {
        self.client_load
    }

    /// Whether the daemon exits once it has drained, in which case draining cannot be turned off.
    pub fn is_leaving(&self) -> bool {
        self.leaving
    }

    /// Handles one input and appends the resulting effects to `effects`, in the order in which they
    /// must be performed.
    pub fn handle(&mut self, input: Input, effects: &mut Vec<Effect>) {
        match input {
            Input::Arrived { link, .. } if self.stopped => {
                effects.push(Effect::Close {
                    link,
                    reason: CloseReason::ShuttingDown,
                });
            }
            Input::Arrived { link, key } => {
                self.arrived(link, key);
                if self.draining {
                    effects.push(Effect::SendDraining(link));
                }
                self.serve_next(effects);
            }
            Input::Left(link) => self.remove_waiting(link, effects),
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
                self.serve_next(effects);
                self.report_drained(effects);
            }
            Input::Running { link, running } => {
                if let Some(serving) = self.served(link) {
                    serving.running = running;
                    self.report_waiting_and_load(effects);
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
                            .map(|client| Effect::SendDraining(client.link)),
                    );
                }
                self.serve_next(effects);
            }
            Input::Stop(reason) => {
                self.stopped = true;
                let close = |WaitingClient { link, .. }| Effect::Close {
                    link,
                    reason: reason.clone(),
                };
                effects.extend(self.waiting.drain(..).map(close));
                if !self.serving.is_empty() {
                    effects.push(Effect::StopSessions(reason));
                }
            }
        }
    }

    fn report_drained(&self, effects: &mut Vec<Effect>) {
        if self.leaving && self.serving.is_empty() {
            effects.push(Effect::Drained);
        }
    }

    fn served(&mut self, link: LinkId) -> Option<&mut ServedClient> {
        self.serving.iter_mut().find(|serving| serving.link == link)
    }

    fn arrived(&mut self, link: LinkId, key: Fingerprint) {
        // A client whose inputs are cached can start immediately, so it overtakes others. Each
        // client can be overtaken only a few times, so that none starves.
        let is_preferred = self.max_served > 1 && self.recent.contains(&key);
        let mut place = self.waiting.len();
        for passed in self
            .waiting
            .iter_mut()
            .rev()
            .take_while(|client| is_preferred && client.overtakes_left > 0)
        {
            passed.overtakes_left -= 1;
            place -= 1;
        }
        log::debug!("{key} queued behind {place} waiting clients");
        let overtakes_left = if is_preferred { 0 } else { MAX_OVERTAKES };
        self.waiting.insert(
            place,
            WaitingClient {
                link,
                key,
                overtakes_left,
                last_position: 0,
            },
        );
    }

    fn distrusted(&mut self, key: Fingerprint, effects: &mut Vec<Effect>) {
        let waiting = self.waiting.iter().filter(|client| client.key == key);
        let links: Vec<_> = waiting.map(|client| client.link).collect();
        for link in links {
            self.remove_waiting(link, effects);
            effects.push(Effect::Close {
                link,
                reason: CloseReason::Distrusted(String::new()),
            });
        }
        let served = self.serving.iter().filter(|serving| serving.key == key);
        effects.extend(served.map(|serving| Effect::RefuseSession(serving.link)));
    }

    /// Removes a client, if it is waiting.
    fn remove_waiting(&mut self, link: LinkId, effects: &mut Vec<Effect>) {
        if let Some(place) = self.waiting.iter().position(|client| client.link == link) {
            self.waiting.remove(place);
            self.send_positions(effects);
            self.report_waiting_and_load(effects);
        }
    }

    /// Starts serving the next clients, while there are free places.
    fn serve_next(&mut self, effects: &mut Vec<Effect>) {
        while self.serving.len() < self.max_served && !self.stopped && !self.draining {
            // Skip a client whose previous job is still being cleaned up: waiting for that
            // workspace is faster than laying out another one.
            let is_being_cleaned = |key| {
                self.serving
                    .iter()
                    .any(|serving| serving.ending && serving.key == key)
            };
            let place = self
                .waiting
                .iter()
                .position(|client| !is_being_cleaned(client.key));
            let Some(WaitingClient { link, key, .. }) =
                place.and_then(|place| self.waiting.remove(place))
            else {
                break;
            };
            self.serving.push(ServedClient {
                link,
                key,
                running: 0,
                ending: false,
            });
            log::debug!("now serving {key}");
            effects.push(Effect::Begin(link));
        }
        self.send_positions(effects);
        self.report_waiting_and_load(effects);
    }

    /// Sends each waiting client its position in the queue (from 1), if that has changed. Sends
    /// nothing while a place is free.
    fn send_positions(&mut self, effects: &mut Vec<Effect>) {
        if self.serving.len() < self.max_served {
            return;
        }
        for (client, ahead) in self.waiting.iter_mut().zip(1..=u16::MAX) {
            if std::mem::replace(&mut client.last_position, ahead) != ahead {
                effects.push(Effect::SendPosition {
                    link: client.link,
                    ahead,
                });
            }
        }
    }

    /// Reports whether other clients are waiting, which enables the sessions' idle timeout, and
    /// reports the load for other daemons.
    fn report_waiting_and_load(&mut self, effects: &mut Vec<Effect>) {
        if !self.serving.is_empty() {
            effects.push(Effect::OthersWaiting(!self.waiting.is_empty()));
        }
        let running = self
            .serving
            .iter()
            .map(|serving| serving.running)
            .fold(0, u16::saturating_add);
        let client_load = ClientLoad {
            running,
            clients: self.client_count(),
            draining: self.draining,
        };
        if client_load != self.client_load {
            self.client_load = client_load;
            effects.push(Effect::Load(client_load));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::collections::{BTreeMap, BTreeSet};

    use proptest::prelude::*;

    use super::*;

    fn link(number: u64) -> LinkId {
        LinkId::Accepted(number)
    }

    /// Returns the key of a client. Clients 2n and 2n + 1 have the same key.
    fn key(number: u64) -> Fingerprint {
        Fingerprint([(number / 2) as u8; 32])
    }

    /// A queue, and the combined result of its effects.
    #[derive(Default)]
    struct Bench {
        queue: ClientQueue,
        /// The last place sent to each waiting client.
        ahead: BTreeMap<LinkId, u16>,
        session: Option<LinkId>,
        others: Option<bool>,
        load: ClientLoad,
        /// In the order in which sessions began.
        begun: Vec<LinkId>,
        /// Clients that left the queue by an effect.
        out: BTreeSet<LinkId>,
        session_ends: bool,
    }

    impl Bench {
        fn serial() -> Self {
            Self {
                queue: ClientQueue::new(NonZeroU16::MIN),
                ..Self::default()
            }
        }

        fn take(&mut self, input: Input) -> Vec<Effect> {
            let mut effects = Vec::new();
            self.queue.handle(input, &mut effects);
            for effect in &effects {
                match effect {
                    Effect::SendPosition { link, ahead } => {
                        assert!(*ahead > 0, "zero means that it is its turn");
                        self.ahead.insert(*link, *ahead);
                    }
                    Effect::Begin(link) => {
                        assert_eq!(self.session.replace(*link), None, "one at a time");
                        assert!(!self.out.contains(link), "it has left");
                        self.ahead.remove(link);
                        self.begun.push(*link);
                    }
                    Effect::Close { link, .. } => {
                        assert_ne!(self.session, Some(*link), "its session closes its link");
                        self.ahead.remove(link);
                        self.out.insert(*link);
                    }
                    Effect::OthersWaiting(others) => {
                        assert!(self.session.is_some());
                        self.others = Some(*others);
                    }
                    Effect::RefuseSession(_) | Effect::StopSessions(_) => {
                        assert!(self.session.is_some());
                        self.session_ends = true;
                    }
                    Effect::SendDraining(_) | Effect::Drain(_) | Effect::Drained => {}
                    Effect::Load(client_load) => self.load = *client_load,
                }
            }
            effects
        }

        fn arrive(&mut self, number: u64) -> Vec<Effect> {
            self.take(Input::Arrived {
                link: link(number),
                key: key(number),
            })
        }

        fn end_session(&mut self) {
            if let Some(link) = self.session.take() {
                self.session_ends = false;
                self.take(Input::SessionEnded(link));
            }
        }
    }

    #[test]
    fn clients_are_served_in_the_order_in_which_they_came() {
        let mut bench = Bench::serial();
        assert_eq!(bench.arrive(0)[0], Effect::Begin(link(0)));
        assert_eq!(
            bench.arrive(1)[0],
            Effect::SendPosition {
                link: link(1),
                ahead: 1
            }
        );
        assert_eq!(
            bench.arrive(2)[0],
            Effect::SendPosition {
                link: link(2),
                ahead: 2
            }
        );
        assert_eq!(bench.others, Some(true));
        assert_eq!(
            bench.load,
            ClientLoad {
                running: 0,
                clients: 3,
                draining: false
            }
        );
        bench.end_session();
        assert_eq!(bench.begun, [link(0), link(1)]);
        assert_eq!(bench.ahead, [(link(2), 1)].into());
    }

    #[test]
    fn those_behind_a_client_that_leaves_move_up() {
        let mut bench = Bench::serial();
        for number in 0..4 {
            bench.arrive(number);
        }
        bench.take(Input::Left(link(1)));
        assert_eq!(bench.ahead.get(&link(2)), Some(&1));
        assert_eq!(bench.ahead.get(&link(3)), Some(&2));
        bench.take(Input::Left(link(2)));
        bench.take(Input::Left(link(3)));
        assert_eq!(bench.load.clients, 1);
    }

    #[test]
    fn after_the_stop_nobody_is_served() {
        let mut bench = Bench::serial();
        bench.arrive(0);
        bench.arrive(1);
        let effects = bench.take(Input::Stop("the end".into()));
        let close = Effect::Close {
            link: link(1),
            reason: "the end".into(),
        };
        assert_eq!(effects, [close, Effect::StopSessions("the end".into())]);
        assert_matches!(&bench.arrive(2)[..], [Effect::Close { .. }]);
        bench.end_session();
        assert_eq!(bench.begun, [link(0)]);
    }

    #[test]
    fn clients_wait_until_draining_ends() {
        let mut bench = Bench::serial();
        bench.arrive(0);
        bench.arrive(1);
        assert_eq!(
            bench.take(Input::Drain(true))[..2],
            [Effect::Drain(true), Effect::SendDraining(link(1))]
        );
        bench.end_session();
        assert_eq!(bench.arrive(2)[0], Effect::SendDraining(link(2)));
        bench.take(Input::Left(link(1)));
        assert_eq!((bench.begun.len(), bench.load.draining), (1, true));
        bench.take(Input::Drain(false));
        assert_eq!(bench.begun, [link(0), link(2)]);
    }

    /// Returns the clients that a queue with two places begins to serve, in order.
    fn begun(inputs: impl IntoIterator<Item = Input>) -> Vec<LinkId> {
        let mut queue = ClientQueue::new(NonZeroU16::new(2).unwrap());
        let mut effects = Vec::new();
        inputs
            .into_iter()
            .for_each(|input| queue.handle(input, &mut effects));
        effects
            .into_iter()
            .filter_map(|effect| {
                if let Effect::Begin(link) = effect {
                    Some(link)
                } else {
                    None
                }
            })
            .collect()
    }

    fn arrived(number: u64, of: u64) -> Input {
        Input::Arrived {
            link: link(number),
            key: key(of),
        }
    }

    #[test]
    fn clients_whose_inputs_are_here_pass_another_one_but_only_a_few() {
        let full = [
            arrived(0, 0),
            arrived(1, 0),
            Input::Ready(link(0)),
            arrived(2, 2),
        ];
        let later = (3..8).map(|number| arrived(number, 0));
        let ends = [1, 3, 4, 5, 6].map(|number| Input::SessionEnded(link(number)));
        assert_eq!(
            begun(full.into_iter().chain(later).chain(ends)),
            [0, 1, 3, 4, 5, 6, 2].map(link)
        );
    }

    #[test]
    fn a_client_waits_for_its_workspace_to_be_cleaned_and_keeps_nobody_else_waiting() {
        let ending = Input::SessionEnding(link(0));
        let ended = Input::SessionEnded(link(0));
        assert_eq!(
            begun([arrived(0, 0), ending, arrived(1, 0), arrived(2, 2), ended]),
            [0, 2, 1].map(link)
        );
    }

    #[derive(Clone, Debug)]
    enum Step {
        Arrive,

        Hang(u64),
        EndSession,
        Running(u64, u16),
        Distrust(u64),
        Stop,
    }

    fn step() -> impl Strategy<Value = Step> {
        let who = 0..20_u64;
        prop_oneof![
            6 => Just(Step::Arrive),
            3 => who.clone().prop_map(Step::Hang),
            3 => Just(Step::EndSession),
            2 => (who.clone(), 0..9_u16).prop_map(|(who, running)| Step::Running(who, running)),
            1 => who.prop_map(Step::Distrust),
            1 => Just(Step::Stop),
        ]
    }

    proptest! {
        #[test]
        fn all_know_their_place_and_each_is_served_once_or_has_left(steps in prop::collection::vec(step(), 0..80)) {
            let mut bench = Bench::serial();
            // The waiting clients, in the simplest possible queue.
            let mut model: Vec<LinkId> = Vec::new();
            let mut came = 0;
            let mut stopped = false;
            for step in steps {
                match step {
                    Step::Arrive => {
                        if !stopped {
                            model.push(link(came));
                        }
                        bench.arrive(came);
                        came += 1;
                    }
                    Step::Hang(who) => {
                        bench.take(Input::Left(link(who)));
                        bench.ahead.remove(&link(who));
                        model.retain(|waits| *waits != link(who));
                    }
                    Step::EndSession => bench.end_session(),
                    Step::Running(who, running) => {
                        bench.take(Input::Running { link: link(who), running });
                    }
                    Step::Distrust(who) => {
                        let serves = bench.session.is_some_and(|session| key_of(session) == key(who));
                        bench.session_ends = false;
                        bench.take(Input::Distrusted(key(who)));
                        prop_assert_eq!(bench.session_ends, serves);
                        model.retain(|waits| key_of(*waits) != key(who));
                    }
                    Step::Stop => {
                        stopped = true;
                        bench.take(Input::Stop("the end".into()));
                        model.clear();
                    }
                }
                if let Some(session) = bench.session && model.first() == Some(&session) {
                    model.remove(0);
                }
                prop_assert!(stopped || bench.session.is_some() || model.is_empty(), "somebody is served while any wait");
                let served = usize::from(bench.session.is_some());
                let places = model.iter().enumerate().map(|(place, link)| (*link, (place + served) as u16));
                prop_assert_eq!(&bench.ahead, &places.collect());
                prop_assert_eq!(usize::from(bench.queue.client_count()), model.len() + served);
                if !stopped {
                    prop_assert_eq!(bench.load.clients, bench.queue.client_count());
                    prop_assert!(bench.session.is_none() || bench.others == Some(!model.is_empty()));
                }
            }
            let mut sorted = bench.begun.clone();
            sorted.sort();
            sorted.dedup();
            prop_assert_eq!(sorted, bench.begun, "in the order in which they came, each once");
        }
    }

    fn key_of(link: LinkId) -> Fingerprint {
        match link {
            LinkId::Accepted(number) | LinkId::Dialed(number) => key(number),
        }
    }

    #[test]
    fn a_daemon_that_leaves_ends_after_its_last_session_and_begins_no_other() {
        assert!(
            Bench::serial()
                .take(Input::Leave)
                .contains(&Effect::Drained)
        );
        let mut bench = Bench::serial();
        bench.arrive(0);
        bench.arrive(1);
        assert!(!bench.take(Input::Leave).contains(&Effect::Drained));
        assert_eq!(bench.take(Input::Drain(false)), []);
        assert!(
            bench
                .take(Input::SessionEnded(link(0)))
                .contains(&Effect::Drained)
        );
        assert_eq!(bench.begun, [link(0)]);
    }
}
