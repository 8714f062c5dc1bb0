//! The lifecycle of a link, as a pure state machine (no clock, sockets or actors).
//!
//! ```text
//!  Securing ──Secured──▶ Greeting ──Hello──▶ Up ⇄ suspected
//!      │                    │                 │
//!      └────────────────────┴─────────────────┴──▶ Over: exactly one Ended, nothing after it
//! ```

use std::time::{Duration, Instant};

use flotilla_messages::untrusted::{SHORT, untrusted_text};
use flotilla_messages::wire::{CloseReason, Hello, LinkRefusal, ProtocolVersion};

use super::end::{LinkEnd, LinkSetupStage};

/// The timeouts of a link.
#[derive(Clone, Copy, Debug)]
pub struct LinkTimeouts {
    /// Maximum time for the connection and the TLS handshake.
    pub handshake: Duration,
    /// Maximum time from the end of the handshake to the peer's Hello.
    pub hello: Duration,
    /// Maximum time without sending anything; then a heartbeat is due.
    pub heartbeat: Duration,
    /// A peer that is silent this long is suspected.
    pub suspected: Duration,
    /// A peer that is silent this long is lost.
    pub lost: Duration,
    /// Maximum lifetime, after Hello, of a link with an untrusted key.
    pub stranger: Duration,
}

impl Default for LinkTimeouts {
    /// Handshake 5 s, Hello 5 s, heartbeat 1 s, suspected after 3 s, lost after 10 s, 5 s for
    /// untrusted keys.
    fn default() -> Self {
        Self {
            handshake: Duration::from_secs(5),
            hello: Duration::from_secs(5),
            heartbeat: Duration::from_secs(1),
            suspected: Duration::from_secs(3),
            lost: Duration::from_secs(10),
            stranger: Duration::from_secs(5),
        }
    }
}

/// What a peer may send on a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MessageAllowance {
    /// Any number of messages, with no timeout.
    Full,
    /// For untrusted keys: one message, within the size limits of a greeting and within
    /// [`LinkTimeouts::stranger`]. The link's owner can allow more with [`Input::Allow`].
    OneMessage,
}

/// An input of the link's state machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Input {
    /// Time has passed; see [`LinkCore::deadline`].
    Time,
    /// The TLS handshake succeeded.
    Secured(MessageAllowance),
    /// The connection or the handshake failed, or this end rejected the peer right after it.
    SecuringFailed(LinkEnd),
    /// The peer's Hello was received.
    Hello(Hello),
    /// The peer rejected the link.
    Refused(LinkRefusal),
    /// Part of a frame was received.
    Progress,
    /// A heartbeat was received.
    Heartbeat,
    /// A message was received. The actor holds its content until [`Effect::Deliver`].
    Message,
    /// The owner has handled the last message. Until then no further message is read, and the
    /// silence timeouts are suspended.
    Delivered,
    /// The peer's Bye was received.
    Bye(CloseReason),
    /// We sent something, which resets the heartbeat timer.
    Sent,
    /// Resets the number of messages and the time that a peer with an untrusted key has left.
    Allow {
        /// Number of messages.
        messages: u8,
        /// The remaining lifetime of the link.
        time: Duration,
    },
    /// Close the link from this end; with Bye if it is up.
    Close(CloseReason),
    /// The link broke, so neither a rejection nor Bye can be sent: the connection was lost, the
    /// send queue overflowed, or the peer violated the protocol.
    Broke(LinkEnd),
}

/// What the link's actor must do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Send Hello.
    SendHello,
    /// Send a heartbeat.
    SendHeartbeat,
    /// Send Bye with this reason.
    SendBye(CloseReason),
    /// The link is up.
    Up {
        /// The peer's Hello.
        hello: Hello,
        /// What the peer may send.
        allowance: MessageAllowance,
    },
    /// Deliver the message to the owner.
    Deliver,
    /// The peer has been silent for [`LinkTimeouts::suspected`].
    Suspected,
    /// The suspected peer sent something again.
    Recovered,
    /// The link is over: close the connection. The [`LinkEnd`] decides whether to flush it first.
    Ended(LinkEnd),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LinkState {
    Securing {
        until: Instant,
    },
    Greeting {
        until: Instant,
        allowance: MessageAllowance,
    },
    Up(LiveState),
    Over,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct LiveState {
    /// When something was last received from the peer.
    heard: Instant,
    /// When we last sent something.
    last_sent: Instant,
    suspected: bool,
    /// Whether a message is on its way to the owner.
    delivering: bool,
    /// For untrusted keys: the link's deadline, and the number of messages still allowed.
    stranger: Option<(Instant, u8)>,
}

/// The state machine of one link.
#[derive(Clone, Debug)]
pub struct LinkCore {
    protocol: ProtocolVersion,
    timeouts: LinkTimeouts,
    state: LinkState,
}

impl LinkCore {
    /// Creates the core of a link that is dialed or accepted at `now`. `protocol` is the version of
    /// this end.
    pub fn new(now: Instant, protocol: ProtocolVersion, timeouts: LinkTimeouts) -> Self {
        Self {
            protocol,
            timeouts,
            state: LinkState::Securing {
                until: now + timeouts.handshake,
            },
        }
    }

    /// Returns when [`Input::Time`] is due unless another input comes first. `None` once the link
    /// is over.
    pub fn deadline(&self) -> Option<Instant> {
        match &self.state {
            LinkState::Securing { until } | LinkState::Greeting { until, .. } => Some(*until),
            LinkState::Up(up) => {
                let silence = if up.suspected {
                    self.timeouts.lost
                } else {
                    self.timeouts.suspected
                };
                let silent = (!up.delivering).then_some(up.heard + silence);
                let stranger = up.stranger.map(|(until, _)| until);
                [
                    Some(up.last_sent + self.timeouts.heartbeat),
                    silent,
                    stranger,
                ]
                .into_iter()
                .flatten()
                .min()
            }
            LinkState::Over => None,
        }
    }

    /// Whether the link is up.
    pub fn is_up(&self) -> bool {
        matches!(self.state, LinkState::Up(_))
    }

    /// Whether the link has ended.
    pub fn is_over(&self) -> bool {
        self.state == LinkState::Over
    }

    /// Handles one input and appends the resulting effects to `effects`, in the order in which to
    /// perform them. `now` must be monotonic.
    pub fn handle(&mut self, now: Instant, input: Input, effects: &mut Vec<Effect>) {
        match self.state {
            LinkState::Securing { until } => self.securing(now, until, input, effects),
            LinkState::Greeting { until, allowance } => {
                self.greeting(now, until, allowance, input, effects);
            }
            LinkState::Up(up) => self.up(now, up, input, effects),
            LinkState::Over => {}
        }
    }

    fn securing(&mut self, now: Instant, until: Instant, input: Input, effects: &mut Vec<Effect>) {
        match input {
            Input::Secured(allowance) => {
                self.state = LinkState::Greeting {
                    until: now + self.timeouts.hello,
                    allowance,
                };
                effects.push(Effect::SendHello);
            }
            Input::SecuringFailed(end) | Input::Broke(end) => self.end(end, effects),
            // A rejection cannot be sent before the handshake.
            Input::Close(reason) => self.end(LinkEnd::Closed(reason), effects),
            _ if now >= until => self.end(LinkEnd::TimedOut(LinkSetupStage::Handshake), effects),
            _ => {}
        }
    }

    fn greeting(
        &mut self,
        now: Instant,
        until: Instant,
        allowance: MessageAllowance,
        input: Input,
        effects: &mut Vec<Effect>,
    ) {
        match input {
            Input::Hello(hello) => self.greeted(now, hello, allowance, effects),
            Input::Refused(LinkRefusal { reason, protocol }) => {
                self.end(
                    LinkEnd::RefusedByPeer {
                        reason: untrusted_text(reason, SHORT),
                        protocol,
                    },
                    effects,
                );
            }
            // No rejection is sent here or below: a peer that has received our Hello is up, and
            // would treat it as a protocol violation.
            Input::Close(reason) => self.end(LinkEnd::Closed(reason), effects),
            Input::Broke(end) | Input::SecuringFailed(end) => self.end(end, effects),
            Input::Heartbeat | Input::Message | Input::Bye(_) => {
                self.violated("a packet before Hello", effects);
            }
            Input::Time
            | Input::Progress
            | Input::Sent
            | Input::Delivered
            | Input::Allow { .. }
            | Input::Secured(_) => {
                if now >= until {
                    self.end(LinkEnd::TimedOut(LinkSetupStage::Hello), effects);
                }
            }
        }
    }

    fn greeted(
        &mut self,
        now: Instant,
        hello: Hello,
        allowance: MessageAllowance,
        effects: &mut Vec<Effect>,
    ) {
        if let Err(mismatch) = self.protocol.check(hello.protocol) {
            // The peer has this end's Hello, and comes to the same conclusion.
            self.end(LinkEnd::OtherProtocol(mismatch), effects);
            return;
        }
        let stranger = (allowance == MessageAllowance::OneMessage)
            .then_some((now + self.timeouts.stranger, 1));
        self.state = LinkState::Up(LiveState {
            heard: now,
            last_sent: now,
            suspected: false,
            delivering: false,
            stranger,
        });
        effects.push(Effect::Up { hello, allowance });
    }

    fn up(&mut self, now: Instant, mut up: LiveState, input: Input, effects: &mut Vec<Effect>) {
        let heard = matches!(
            input,
            Input::Progress | Input::Heartbeat | Input::Message | Input::Bye(_) | Input::Delivered
        );
        if heard {
            up.heard = now;
            if std::mem::take(&mut up.suspected) {
                effects.push(Effect::Recovered);
            }
        }
        match input {
            Input::Message if up.delivering => {
                self.violated("a message before the previous one was handled", effects);
                return;
            }
            Input::Message => {
                if let Some((_, to_come)) = &mut up.stranger {
                    let Some(rest) = to_come.checked_sub(1) else {
                        self.bye("untrusted keys may not send more messages".into(), effects);
                        return;
                    };
                    *to_come = rest;
                }
                up.delivering = true;
                effects.push(Effect::Deliver);
            }
            Input::Delivered => up.delivering = false,
            Input::Bye(reason) => {
                self.end(LinkEnd::ByeByPeer(reason.sanitized(SHORT)), effects);
                return;
            }
            Input::Sent => up.last_sent = now,
            Input::Allow { messages, time } => {
                up.stranger = up.stranger.map(|_| (now + time, messages));
            }
            Input::Close(reason) => {
                self.bye(reason, effects);
                return;
            }
            Input::Broke(end) | Input::SecuringFailed(end) => {
                self.end(end, effects);
                return;
            }
            Input::Hello(_) | Input::Refused(_) => {
                self.violated("a second Hello", effects);
                return;
            }
            Input::Time | Input::Progress | Input::Heartbeat | Input::Secured(_) => {}
        }
        self.state = LinkState::Up(up);
        self.enforce_deadlines(now, up, effects);
    }

    fn enforce_deadlines(&mut self, now: Instant, mut up: LiveState, effects: &mut Vec<Effect>) {
        if up.stranger.is_some_and(|(until, _)| now >= until) {
            self.bye("the timeout for untrusted keys has expired".into(), effects);
            return;
        }
        if !up.delivering {
            let silent = now.saturating_duration_since(up.heard);
            if silent >= self.timeouts.suspected && !up.suspected {
                up.suspected = true;
                effects.push(Effect::Suspected);
            }
            if silent >= self.timeouts.lost {
                self.end(LinkEnd::Silent(silent), effects);
                return;
            }
        }
        if now >= up.last_sent + self.timeouts.heartbeat {
            up.last_sent = now;
            effects.push(Effect::SendHeartbeat);
        }
        self.state = LinkState::Up(up);
    }

    fn bye(&mut self, reason: CloseReason, effects: &mut Vec<Effect>) {
        effects.push(Effect::SendBye(reason.clone()));
        self.end(LinkEnd::Closed(reason), effects);
    }

    fn violated(&mut self, how: &str, effects: &mut Vec<Effect>) {
        self.end(LinkEnd::Violated(how.to_owned()), effects);
    }

    fn end(&mut self, end: LinkEnd, effects: &mut Vec<Effect>) {
        self.state = LinkState::Over;
        effects.push(Effect::Ended(end));
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::time::{Duration, Instant};

    use flotilla_messages::wire::{Hello, LinkRefusal, ProtocolVersion};
    use proptest::prelude::*;

    use super::super::end::{LinkEnd, LinkSetupStage};
    use super::{Effect, Input, LinkCore, LinkTimeouts, MessageAllowance};

    const OURS: ProtocolVersion = ProtocolVersion(2);

    fn hello(version: u16) -> Hello {
        Hello {
            protocol: ProtocolVersion(version),
            ..Hello::for_this_build(4)
        }
    }

    /// A core with its start time.
    struct Life {
        start: Instant,
        core: LinkCore,
    }

    impl Life {
        fn new() -> Self {
            let start = Instant::now();
            Self {
                start,
                core: LinkCore::new(start, OURS, LinkTimeouts::default()),
            }
        }

        /// Creates a core whose link is up since second 0.
        fn up(allowance: MessageAllowance) -> Self {
            let mut life = Self::new();
            life.at(0.0, Input::Secured(allowance));
            life.at(0.0, Input::Hello(hello(2)));
            life
        }

        fn at(&mut self, seconds: f64, input: Input) -> Vec<Effect> {
            let mut effects = Vec::new();
            self.core.handle(
                self.start + Duration::from_secs_f64(seconds),
                input,
                &mut effects,
            );
            effects
        }

        fn due(&self) -> Option<f64> {
            self.core
                .deadline()
                .map(|deadline| (deadline - self.start).as_secs_f64())
        }
    }

    fn ended(end: LinkEnd) -> Vec<Effect> {
        vec![Effect::Ended(end)]
    }

    #[test]
    fn a_link_is_up_once_both_ends_have_sent_hello() {
        let mut life = Life::new();
        assert_eq!(
            life.at(1.0, Input::Secured(MessageAllowance::Full)),
            [Effect::SendHello]
        );
        assert!(!life.core.is_up());
        let up = Effect::Up {
            hello: hello(2),
            allowance: MessageAllowance::Full,
        };
        assert_eq!(life.at(2.0, Input::Hello(hello(2))), [up]);
    }

    #[test]
    fn the_handshake_and_hello_have_five_seconds_each() {
        let mut life = Life::new();
        assert_eq!(life.due(), Some(5.0));
        assert_eq!(life.at(4.9, Input::Time), []);
        assert_eq!(
            life.at(5.0, Input::Time),
            ended(LinkEnd::TimedOut(LinkSetupStage::Handshake))
        );
        assert_eq!(life.due(), None);

        let mut life = Life::new();
        life.at(4.0, Input::Secured(MessageAllowance::Full));
        assert_eq!(life.due(), Some(9.0));
        assert_eq!(
            life.at(8.9, Input::Progress),
            [],
            "a drop of a frame now and then buys no time"
        );
        let effects = life.at(9.0, Input::Progress);
        assert_eq!(
            effects.last(),
            Some(&Effect::Ended(LinkEnd::TimedOut(LinkSetupStage::Hello)))
        );
    }

    /// Regression: after five seconds of packet loss, a run gave an honest peer up for violating
    /// the protocol.
    #[test]
    fn no_refusal_follows_a_hello_that_the_peer_can_accept() {
        for (input, end) in [
            (Input::Time, LinkEnd::TimedOut(LinkSetupStage::Hello)),
            (Input::Close("done".into()), LinkEnd::Closed("done".into())),
        ] {
            let mut life = Life::new();
            life.at(0.0, Input::Secured(MessageAllowance::Full));
            assert_eq!(life.at(5.0, input), ended(end));
        }
    }

    #[test]
    fn another_version_is_refused_with_the_machine_to_upgrade() {
        for (version, machine) in [(1, "that"), (3, "this")] {
            let mut life = Life::new();
            life.at(0.0, Input::Secured(MessageAllowance::Full));
            let effects = life.at(0.0, Input::Hello(hello(version)));
            let [Effect::Ended(end)] = &effects[..] else {
                panic!("{effects:?}")
            };
            assert_eq!(
                end.to_string(),
                format!(
                    "it speaks protocol version {version}, this machine 2: upgrade Flotilla on {machine} machine"
                )
            );
        }
    }

    #[test]
    fn a_peers_refusal_is_shown_with_its_version_and_cannot_forge_lines() {
        let mut life = Life::new();
        life.at(0.0, Input::Secured(MessageAllowance::Full));
        let refused = LinkRefusal {
            reason: "go\naway".into(),
            protocol: ProtocolVersion(9),
        };
        let effects = life.at(0.0, Input::Refused(refused));
        let [Effect::Ended(end)] = &effects[..] else {
            panic!("{effects:?}")
        };
        assert_eq!(
            end.to_string(),
            "refused by the peer (protocol version 9): go\\naway"
        );
    }

    #[test]
    fn a_heartbeat_goes_out_when_nothing_else_did_for_a_second() {
        let mut life = Life::up(MessageAllowance::Full);
        assert_eq!(life.due(), Some(1.0));
        assert_eq!(life.at(0.5, Input::Sent), []);
        assert_eq!(life.at(1.0, Input::Time), []);
        assert_eq!(life.due(), Some(1.5));
        assert_eq!(life.at(1.5, Input::Time), [Effect::SendHeartbeat]);
        assert_eq!(life.due(), Some(2.5));
    }

    #[test]
    fn silence_is_suspected_after_three_seconds_and_the_end_after_ten() {
        let mut life = Life::up(MessageAllowance::Full);
        assert_eq!(life.at(2.9, Input::Time), [Effect::SendHeartbeat]);
        assert_eq!(life.at(3.0, Input::Time), [Effect::Suspected]);
        assert_eq!(life.at(3.5, Input::Heartbeat), [Effect::Recovered]);
        assert_eq!(life.at(6.5, Input::Sent), [Effect::Suspected]);
        life.at(13.4, Input::Time);
        let silent = LinkEnd::Silent(Duration::from_secs(10));
        assert_eq!(life.at(13.5, Input::Sent), ended(silent));
    }

    #[test]
    fn a_slow_owner_does_not_make_the_peer_seem_silent() {
        let mut life = Life::up(MessageAllowance::Full);
        assert_eq!(
            life.at(1.0, Input::Message),
            [Effect::Deliver, Effect::SendHeartbeat]
        );
        assert_eq!(life.at(60.0, Input::Time), [Effect::SendHeartbeat]);
        assert_eq!(life.due(), Some(61.0), "and nothing but a heartbeat is due");
        assert_eq!(life.at(60.5, Input::Delivered), []);
        assert_eq!(life.at(60.5, Input::Message), [Effect::Deliver]);
    }

    #[test]
    fn bye_and_a_lost_connection_are_distinguished() {
        let bye = Life::up(MessageAllowance::Full).at(0.0, Input::Bye("done".into()));
        let cut =
            Life::up(MessageAllowance::Full).at(0.0, Input::Broke(LinkEnd::Cut("reset".into())));
        assert_eq!(bye, ended(LinkEnd::ByeByPeer("done".into())));
        assert_eq!(cut, ended(LinkEnd::Cut("reset".into())));
        let ours = Life::up(MessageAllowance::Full).at(0.0, Input::Close("done".into()));
        assert_eq!(
            ours,
            [
                Effect::SendBye("done".into()),
                Effect::Ended(LinkEnd::Closed("done".into()))
            ]
        );
    }

    #[test]
    fn a_stranger_may_send_one_message_within_five_seconds() {
        let mut life = Life::up(MessageAllowance::OneMessage);
        assert_eq!(life.at(0.1, Input::Message), [Effect::Deliver]);
        life.at(0.2, Input::Delivered);
        let effects = life.at(0.3, Input::Message);
        assert_matches!(
            effects[..],
            [Effect::SendBye(_), Effect::Ended(LinkEnd::Closed(_))]
        );

        let mut life = Life::up(MessageAllowance::OneMessage);
        for second in 1..5 {
            life.at(f64::from(second), Input::Heartbeat);
        }
        let effects = life.at(5.0, Input::Heartbeat);
        assert_matches!(
            effects[..],
            [Effect::SendBye(_), Effect::Ended(LinkEnd::Closed(_))]
        );
    }

    #[test]
    fn the_owner_may_allow_a_stranger_more_messages_but_not_any_number() {
        let mut life = Life::up(MessageAllowance::OneMessage);
        let allow = Input::Allow {
            messages: 2,
            time: Duration::from_mins(1),
        };
        assert_eq!(life.at(0.0, allow.clone()), []);
        for second in [1.0, 20.0] {
            assert_eq!(life.at(second, Input::Message)[..1], [Effect::Deliver]);
            life.at(second, Input::Delivered);
            life.at(second + 9.0, Input::Heartbeat);
        }
        let effects = life.at(30.0, Input::Message);
        assert_matches!(
            effects[..],
            [Effect::SendBye(_), Effect::Ended(LinkEnd::Closed(_))]
        );
        let mut trusted = Life::up(MessageAllowance::Full);
        trusted.at(0.0, allow);
        for _ in 0..3 {
            assert_eq!(trusted.at(0.0, Input::Message), [Effect::Deliver]);
            trusted.at(0.0, Input::Delivered);
        }
    }

    fn input() -> impl Strategy<Value = Input> {
        prop_oneof![
            10 => Just(Input::Time),
            1 => any::<bool>().prop_map(|full| {
                Input::Secured(if full { MessageAllowance::Full } else { MessageAllowance::OneMessage })
            }),
            1 => Just(Input::SecuringFailed(LinkEnd::Unreachable("no".into()))),
            1 => (1..4_u16).prop_map(|version| Input::Hello(hello(version))),
            1 => Just(Input::Refused(LinkRefusal { reason: "no".into(), protocol: OURS })),
            4 => Just(Input::Progress),
            8 => Just(Input::Heartbeat),
            8 => Just(Input::Message),
            8 => Just(Input::Delivered),
            1 => Just(Input::Bye("bye".into())),
            4 => Just(Input::Sent),
            1 => (0..4_u8).prop_map(|messages| Input::Allow { messages, time: Duration::from_secs(9) }),
            1 => Just(Input::Close("enough".into())),
            1 => Just(Input::Broke(LinkEnd::Cut("cut".into()))),
        ]
    }

    proptest! {
        /// For any sequence of inputs: Hello is sent first and only once, messages are delivered
        /// only while the link is up and one at a time, and the link ends once, with no effect
        /// after the end.
        #[test]
        fn every_history_is_a_life(
            beginning in prop_oneof![Just(0..0), Just(0..1), Just(1..2), Just(0..2)],
            steps in prop::collection::vec((0..1500_u64, input()), 0..80),
        ) {
            let mut now = Instant::now();
            let mut core = LinkCore::new(now, OURS, LinkTimeouts::default());
            let mut greeted = false;
            let mut up = false;
            let mut over = false;
            let mut suspected = false;
            let mut delivering = false;
            // Few random sequences begin like a real link, so some are given such a beginning.
            let beginning = [(0, Input::Secured(MessageAllowance::Full)), (0, Input::Hello(hello(2)))][beginning].to_vec();
            let steps = beginning.into_iter().chain(steps);
            for (millis, input) in steps {
                now += Duration::from_millis(millis);
                if input == Input::Delivered && !delivering {
                    continue;
                }
                delivering &= input != Input::Delivered;
                let mut effects = Vec::new();
                core.handle(now, input, &mut effects);
                for effect in effects {
                    prop_assert!(!over, "{effect:?} after the end");
                    match effect {
                        Effect::SendHello => {
                            prop_assert!(!greeted);
                            greeted = true;
                        }
                        Effect::Up { hello, .. } => {
                            prop_assert!(greeted && !up);
                            prop_assert_eq!(hello.protocol, OURS);
                            up = true;
                        }
                        Effect::Deliver => {
                            prop_assert!(up && !delivering);
                            delivering = true;
                        }
                        Effect::SendHeartbeat | Effect::SendBye(_) => prop_assert!(up),
                        Effect::Suspected => {
                            prop_assert!(up && !suspected);
                            suspected = true;
                        }
                        Effect::Recovered => {
                            prop_assert!(suspected);
                            suspected = false;
                        }
                        Effect::Ended(_) => over = true,
                    }
                }
                prop_assert_eq!(core.is_over(), over);
                prop_assert_eq!(core.deadline().is_none(), over);
                // The core handles what is due: it never requests a wake-up at a time that has
                // passed.
                if let Some(deadline) = core.deadline() {
                    let mut none = Vec::new();
                    if deadline <= now {
                        core.handle(now, Input::Time, &mut none);
                        prop_assert!(core.deadline().is_none_or(|deadline| deadline > now));
                        over |= core.is_over();
                        suspected |= none.contains(&Effect::Suspected);
                    }
                }
            }
        }

        /// A peer that sends nothing more is lost within the longest wait, whatever happened
        /// before.
        #[test]
        fn a_silent_peer_is_always_given_up(steps in prop::collection::vec((0..900_u64, input()), 0..40)) {
            let mut now = Instant::now();
            let mut core = LinkCore::new(now, OURS, LinkTimeouts::default());
            let mut effects = Vec::new();
            for (millis, input) in steps {
                now += Duration::from_millis(millis);
                core.handle(now, input, &mut effects);
            }
            core.handle(now, Input::Delivered, &mut effects);
            let silent_since = now;
            while let Some(deadline) = core.deadline() {
                prop_assert!(deadline <= silent_since + Duration::from_secs(10));
                now = now.max(deadline);
                core.handle(now, Input::Time, &mut effects);
            }
            prop_assert!(matches!(effects.last(), Some(Effect::Ended(_))));
        }
    }
}
