//! The lines about tests before their results, and about peers.

use std::time::Duration;

use flotilla_messages::{PeerNews, PeerPart, Placement, RunningTest, TestName, Why};

use super::values::{TestForm, TestKey, Word, bounded, nanos, peer_of, place_of};

forms! {
    /// Nothing besides the time and the counts.
    struct EmptyForm {}

    /// Where a test is to run, and why there.
    struct PlacedForm {
        /// The test's key.
        key: TestKey,
        /// Its names.
        test: TestForm,
        /// The number of the attempt, from 1.
        attempt: u32,
        /// `next`, `share`, `heavy`, `group`, `taken_over`, `late`, `lost`, `taken_back`, `unable`, `rerun` or
        /// `confirmation`.
        cause: Word,
    } optional {
        /// How many tests were listed before it.
        position: u32,
        /// The peer that gets it.
        peer: Option<String>,
        /// With `next` and `share`, its estimated duration.
        estimate_ns: Option<u64>,
        /// The peer that had it before.
        from_peer: Option<String>,
        /// With `late`, how long the other machine has had it.
        late_ns: u64,
        /// With `lost`, `taken_back` and `unable`, what happened there.
        reasons: Vec<String>,
    }

    /// A test that starts.
    struct StartedForm {
        /// The test's key.
        key: TestKey,
        /// Its names.
        test: TestForm,
        /// Its time limit.
        timeout_ns: u64,
    } optional {
        /// The peer that runs it.
        peer: Option<String>,
    }

    /// A test that is slow.
    struct SlowForm {
        /// Its names.
        test: TestForm,
        /// The time from the run's start to its own.
        since_ns: u64,
        /// Its time limit.
        timeout_ns: u64,
    } optional {
        /// The peer that runs it.
        peer: Option<String>,
    }

    /// A transfer of inputs.
    struct SendingForm {
        /// The peer that gets them.
        peer: String,
        /// The size of the files sent so far.
        sent_bytes: u64,
        /// The size of those that it has requested so far.
        total_bytes: u64,
    }

    /// A peer's part in the run.
    struct PeerForm {
        /// Its name.
        peer: String,
        /// `idle` (not used for now), `asked`, `joined` or `out`.
        part: Word,
    } optional {
        /// With `joined`, the size of what it was sent.
        sent_bytes: u64,
        /// Why it runs no tests.
        reason: String,
    }

    /// A message for people.
    struct NoticeForm {
        /// The message.
        text: String,
    }
}

impl PlacedForm {
    /// Converts the placement of the test with this name.
    pub fn new(
        Placement {
            test,
            position,
            place,
            attempt,
            why,
        }: Placement,
        name: TestName,
    ) -> Self {
        let key = test.into();
        let test = name.into();
        let peer = peer_of(place);
        let form = Self {
            key,
            test,
            position,
            attempt,
            cause: why.word().into(),
            peer,
            ..Self::default()
        };
        match why {
            Why::Next { expected } | Why::Share { expected } => Self {
                estimate_ns: expected.map(nanos),
                ..form
            },
            Why::Heavy | Why::Group | Why::Serial | Why::Rerun | Why::Alone => form,
            Why::TakenOver { from } => Self {
                from_peer: peer_of(from),
                ..form
            },
            Why::Late { at, since } => Self {
                from_peer: peer_of(at),
                late_ns: nanos(since),
                ..form
            },
            Why::Lost { at: from, reason } | Why::TakenBack { from, reason } => Self {
                from_peer: peer_of(from),
                reasons: vec![reason],
                ..form
            },
            Why::Unable { reasons } => Self { reasons, ..form },
            Why::Confirmation { peer } => Self {
                from_peer: Some(peer),
                ..form
            },
        }
    }

    /// Converts back; `None` if the cause is unknown.
    pub fn into_placement(self) -> Option<Placement> {
        let expected = self.estimate_ns.map(Duration::from_nanos);
        let from = place_of(self.from_peer);
        let why = match &*self.cause {
            "next" => Why::Next { expected },
            "share" => Why::Share { expected },
            "heavy" => Why::Heavy,
            "group" => Why::Group,
            "serial" => Why::Serial,
            "alone" => Why::Alone,
            "taken_over" => Why::TakenOver { from },
            "late" => Why::Late {
                at: from,
                since: Duration::from_nanos(self.late_ns),
            },
            "lost" => Why::Lost {
                at: from,
                reason: self.reasons.join("; "),
            },
            "taken_back" => Why::TakenBack {
                from,
                reason: self.reasons.join("; "),
            },
            "unable" => Why::Unable {
                reasons: self.reasons,
            },
            "rerun" => Why::Rerun,
            "confirmation" => Why::Confirmation {
                peer: from.to_string(),
            },
            _ => return None,
        };
        Some(Placement {
            test: self.key.into(),
            position: self.position,
            place: place_of(self.peer),
            attempt: self.attempt,
            why,
        })
    }
}

impl From<RunningTest> for SlowForm {
    fn from(
        RunningTest {
            name,
            place,
            since,
            timeout,
        }: RunningTest,
    ) -> Self {
        Self {
            test: name.into(),
            since_ns: nanos(since),
            timeout_ns: nanos(timeout),
            peer: peer_of(place),
        }
    }
}

impl From<SlowForm> for RunningTest {
    fn from(
        SlowForm {
            test,
            since_ns,
            timeout_ns,
            peer,
        }: SlowForm,
    ) -> Self {
        let [since, timeout] = [since_ns, timeout_ns].map(Duration::from_nanos);
        Self {
            name: test.into(),
            place: place_of(peer),
            since,
            timeout,
        }
    }
}

impl From<PeerNews> for PeerForm {
    fn from(PeerNews { peer, part }: PeerNews) -> Self {
        let of = |part: &'static str| Self {
            peer,
            part: part.into(),
            ..Self::default()
        };
        match part {
            PeerPart::Asked => of("asked"),
            PeerPart::Joined { sent } => Self {
                sent_bytes: sent,
                ..of("joined")
            },
            PeerPart::Idle { reason } => Self {
                reason,
                ..of("idle")
            },
            PeerPart::Out { reason } => Self {
                reason,
                ..of("out")
            },
        }
    }
}

impl PeerForm {
    /// Converts back; `None` if the part is unknown.
    pub fn into_news(self) -> Option<PeerNews> {
        let part = match &*self.part {
            "asked" => PeerPart::Asked,
            "joined" => PeerPart::Joined {
                sent: bounded(self.sent_bytes),
            },
            "idle" => PeerPart::Idle {
                reason: self.reason,
            },
            "out" => PeerPart::Out {
                reason: self.reason,
            },
            _ => return None,
        };
        Some(PeerNews {
            peer: self.peer,
            part,
        })
    }
}
