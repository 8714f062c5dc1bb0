//! Tests of the core alone: which messages are legal, and inputs in any order.

use std::assert_matches;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use flotilla_messages::inputs::{BlobPack, Digest};
use flotilla_messages::port::work::{
    JudgedRun, LeaseUpdate, MAX_LEASES, MAX_UPDATE_BYTES, MAX_UPDATE_DELAY, MAX_UPDATES_PER_BATCH,
    MAX_WANTED, RemoteLease, RemoteLeaseResult, WorkMessage,
};
use flotilla_messages::wire::CloseReason;
use flotilla_messages::{CapturedStream, CommandArg, Judgement, Outcome, ProcessOutput};
use flotilla_net::link::LinkId;
use flotilla_pool::executor::{JudgedResult, LeaseResult};
use proptest::prelude::*;

use crate::work::admission::tests::{case, key, packet, policy};
use crate::work::session::{Effect, Input, SessionCore};
use crate::work::settings::ClientTimeouts;
use crate::work::slot_scheduler::{self, SlotScheduler};

const SLOTS: u16 = 2;
/// Two slots, and a queue of eight.
const CREDIT: u32 = 10;

/// Passes an input to the only session of a machine. Returns the effects that are not between the
/// two cores.
pub(in crate::work) fn handle(
    session: &mut SessionCore,
    slot_scheduler: &mut SlotScheduler,
    now: Instant,
    input: Input,
) -> Vec<Effect> {
    let mut effects = Vec::new();
    let mut outer = Vec::new();
    let mut allotted = Vec::new();
    session.handle(now, input, &mut effects);
    for effect in effects {
        match effect {
            Effect::Demand(demand) => {
                slot_scheduler.handle(
                    now,
                    slot_scheduler::Input::Job(LinkId::Accepted(0), demand),
                    &mut allotted,
                );
            }
            other => outer.push(other),
        }
    }
    for (_, allotment) in allotted {
        outer.extend(handle(
            session,
            slot_scheduler,
            now,
            Input::Allotted(allotment),
        ));
    }
    outer
}

/// A core and its clock.
struct Bench {
    core: SessionCore,
    slot_scheduler: SlotScheduler,
    now: Instant,
}

fn signed() -> WorkMessage {
    WorkMessage::Packet(packet().sign(&key(1)).unwrap().into())
}

fn pack() -> BlobPack {
    BlobPack {
        unpacked: 1,
        data: vec![1],
    }
}

fn lease(number: u64) -> RemoteLease {
    RemoteLease {
        lease: number,
        case: case("a"),
        keep_output: false,
    }
}

fn assign(numbers: impl IntoIterator<Item = u64>) -> Input {
    Input::ClientMessage(WorkMessage::Assign(
        numbers.into_iter().map(lease).collect(),
    ))
}

fn judged(outcome: Outcome, text: usize) -> LeaseResult {
    let stdout = CapturedStream::whole(vec![b'x'; text]);
    let duration = Duration::from_millis(1);
    let output = ProcessOutput {
        stdout,
        duration,
        ..ProcessOutput::default()
    };
    let judgement = Judgement { outcome, why: None };
    LeaseResult::Judged(Box::new(JudgedResult::from_output(
        case("a"),
        output,
        judgement,
    )))
}

fn started(lease: u64) -> Input {
    Input::Started {
        lease,
        name: case("a").name,
    }
}

fn passed(lease: u64) -> Input {
    Input::Finished {
        lease,
        ending: judged(Outcome::Pass, 5),
    }
}

/// Returns the leases that were handed to the pool.
fn run(effects: &[Effect]) -> Vec<u64> {
    let runs = effects.iter().filter_map(|effect| match effect {
        Effect::Run(lease) => Some(lease.lease),
        _ => None,
    });
    runs.collect()
}

fn news(effects: &[Effect]) -> Vec<LeaseUpdate> {
    let news = effects.iter().filter_map(|effect| match effect {
        Effect::Send(WorkMessage::Updates(news)) => Some(news.clone()),
        _ => None,
    });
    news.flatten().collect()
}

fn ended(effects: &[Effect]) -> Vec<(u64, RemoteLeaseResult)> {
    let ends = news(effects).into_iter().filter_map(|news| match news {
        LeaseUpdate::Finished { lease, ending, .. } => Some((lease, ending)),
        LeaseUpdate::Started { .. } => None,
    });
    ends.collect()
}

/// Returns the reason of the refusal that ends the session.
fn refused(effects: &[Effect]) -> &str {
    match effects {
        [
            ..,
            Effect::Send(WorkMessage::Refused { reason }),
            Effect::Close(close),
            Effect::Over(over),
        ] => {
            assert_eq!((reason, &reason.to_string()), (close, over));
            over
        }
        other => panic!("{other:?}"),
    }
}

impl Bench {
    fn new() -> Self {
        let now = Instant::now();
        Self {
            core: SessionCore::new(now, policy(), ClientTimeouts::default(), SLOTS),
            slot_scheduler: SlotScheduler::new(SLOTS, true),
            now,
        }
    }

    fn input(&mut self, input: Input) -> Vec<Effect> {
        handle(&mut self.core, &mut self.slot_scheduler, self.now, input)
    }

    fn claim(&mut self, slots: u16) -> Vec<Effect> {
        let mut allotted = Vec::new();
        self.slot_scheduler.handle(
            self.now,
            slot_scheduler::Input::Claimed(slots),
            &mut allotted,
        );
        allotted
            .into_iter()
            .flat_map(|(_, allotment)| self.input(Input::Allotted(allotment)))
            .collect()
    }

    fn said(&mut self, message: WorkMessage) -> Vec<Effect> {
        self.input(Input::ClientMessage(message))
    }

    fn pass(&mut self, time: Duration) -> Vec<Effect> {
        self.now += time;
        self.input(Input::Time)
    }

    /// Returns a session that is ready for its first lease and needed no blobs.
    fn working() -> Self {
        let mut this = Self::new();
        let admitted = this.said(signed());
        assert_matches!(&admitted[..], [Effect::Admitted(_), Effect::Scan]);
        assert_eq!(this.input(Input::Scanned(Vec::new())), [Effect::Prepare]);
        let ready = Effect::Send(WorkMessage::Ready { credit: CREDIT });
        assert_eq!(this.input(Input::Prepared), [ready]);
        this
    }
}

/// Returns a session on a full machine, and the effects of its packet.
fn on_full_machine(is_optional: bool) -> (Bench, Vec<Effect>) {
    let mut bench = Bench::new();
    bench.claim(SLOTS);
    bench.core = SessionCore::new(bench.now, policy(), ClientTimeouts::default(), 0);
    let mut packet = packet();
    packet.is_optional = is_optional;
    let signed = packet.sign(&key(1)).unwrap().into();
    let effects = bench.input(Input::ClientMessage(WorkMessage::Packet(signed)));
    (bench, effects)
}

#[test]
fn a_full_machine_only_asks_for_the_inputs_of_a_run_that_needs_it() {
    let (_, effects) = on_full_machine(false);
    assert_matches!(effects[..], [.., Effect::Scan]);

    let (mut bench, effects) = on_full_machine(true);
    assert_matches!(
        effects[..],
        [Effect::Admitted(_), Effect::Send(WorkMessage::Share(share))] if share.slots == 0
    );
    assert_eq!(bench.core.deadline(), None);
    assert_matches!(
        bench.claim(1)[..],
        [Effect::Send(WorkMessage::Share(share)), Effect::Scan] if share.slots == 1
    );
}

#[test]
fn a_deferred_job_does_not_delay_a_drain() {
    let (mut bench, _) = on_full_machine(true);
    let effects = bench.input(Input::Drain(true));
    assert_matches!(
        effects[..],
        [.., Effect::Close(CloseReason::Drained), Effect::Over(_)]
    );
}

#[test]
fn blobs_are_wanted_until_none_is_missing() {
    let mut bench = Bench::new();
    bench.said(signed());
    let digests: Vec<_> = (0..MAX_WANTED + 1)
        .map(|number| Digest::from_content(&number.to_be_bytes()))
        .collect();
    let want = |digests: &[Digest]| Effect::Send(WorkMessage::Want(digests.to_vec()));
    let (first, last) = digests.split_at(MAX_WANTED);
    assert_eq!(
        bench.input(Input::Scanned(digests.clone())),
        [want(first), want(last)]
    );
    assert_eq!(
        bench.said(WorkMessage::Pack(pack())),
        [Effect::Store(pack())]
    );
    assert_eq!(bench.input(Input::Stored { left: 1 }), []);
    bench.said(WorkMessage::Pack(pack()));
    assert_eq!(bench.input(Input::Stored { left: 0 }), [Effect::Scan]);
    assert_eq!(bench.input(Input::Scanned(Vec::new())), [Effect::Prepare]);
    // A blob was found damaged when it was used.
    assert_eq!(bench.input(Input::Lacking), [Effect::Scan]);
    assert_eq!(bench.input(Input::Scanned(last.to_vec())), [want(last)]);
}

#[test]
fn the_client_has_no_deadline_while_its_packs_are_stored() {
    let mut bench = Bench::new();
    bench.said(signed());
    let blob = |number| vec![Digest([number; 32])];
    bench.input(Input::Scanned([1, 2, 3].map(blob).concat()));
    bench.said(WorkMessage::Pack(pack()));
    bench.said(WorkMessage::Pack(pack()));
    bench.input(Input::Stored { left: 1 });
    assert_eq!(
        bench.pass(Duration::from_secs(1000)),
        [],
        "the second is still being stored"
    );
    bench.input(Input::Stored { left: 1 });
    assert!(
        refused(&bench.pass(Duration::from_secs(1000))).contains("no blobs were received in time")
    );
}

#[test]
fn a_tree_that_never_becomes_complete_is_given_up() {
    let mut bench = Bench::new();
    bench.said(signed());
    for _ in 0..1000 {
        bench.input(Input::Scanned(vec![Digest::from_content(b"x")]));
        bench.said(WorkMessage::Pack(pack()));
        let effects = bench.input(Input::Stored { left: 0 });
        if effects != [Effect::Scan] {
            assert!(refused(&effects).contains("complete"));
            return;
        }
    }
    panic!("it goes on for ever");
}

#[test]
fn unexpected_messages_are_refused_with_a_reason() {
    let asked = || Bench::new();
    let scanning = || {
        let mut bench = Bench::new();
        bench.said(signed());
        bench
    };
    let receiving = || {
        let mut bench = scanning();
        bench.input(Input::Scanned(vec![Digest::from_content(b"x")]));
        bench
    };
    let preparing = || {
        let mut bench = scanning();
        bench.input(Input::Scanned(Vec::new()));
        bench
    };
    let states: [(&dyn Fn() -> Bench, &[usize]); 5] = [
        // The indices of the messages below that are legal in each state. Done is always legal.
        (&asked, &[0]),
        (&scanning, &[]),
        (&receiving, &[1]),
        (&preparing, &[]),
        (&Bench::working, &[2, 3]),
    ];
    for (state, (make, legal)) in states.iter().enumerate() {
        let messages = [
            signed(),
            WorkMessage::Pack(pack()),
            WorkMessage::Assign(vec![lease(1)]),
            WorkMessage::Withdraw(vec![1]),
            WorkMessage::Queue { ahead: 0 },
            WorkMessage::Want(Vec::new()),
            WorkMessage::Ready { credit: 1 },
            WorkMessage::Updates(Vec::new()),
            WorkMessage::Refused { reason: "".into() },
            WorkMessage::Withdraw(vec![1; MAX_LEASES + 1]),
        ];
        for (number, message) in messages.into_iter().enumerate() {
            let effects = make().said(message);
            if legal.contains(&number) {
                let refusal = |effect: &Effect| matches!(effect, Effect::Over(_));
                assert!(
                    !effects.iter().any(refusal),
                    "state {state}, message {number}: {effects:?}"
                );
            } else {
                assert!(
                    !refused(&effects).is_empty(),
                    "state {state}, message {number}"
                );
            }
        }
        let done = make().said(WorkMessage::Done);
        assert_eq!(
            done,
            [
                Effect::Close(CloseReason::RunOver),
                Effect::Over(CloseReason::RunOver.to_string())
            ]
        );
    }
}

#[test]
fn leases_beyond_the_credit_and_twice_the_same_are_refused() {
    let mut bench = Bench::working();
    assert_eq!(run(&bench.input(assign(0..10))).len(), 10);
    assert!(refused(&bench.input(assign([10]))).contains("more than 10"));
    let mut bench = Bench::working();
    bench.input(assign([1]));
    assert!(refused(&bench.input(assign([1]))).contains("twice"));
    let mut bench = Bench::working();
    assert!(refused(&bench.input(assign([1, 1]))).contains("twice"));
}

#[test]
fn news_wait_a_little_for_more_and_credit_returns_sooner() {
    let mut bench = Bench::working();
    bench.input(assign(0..10));
    assert_eq!(bench.input(started(0)), []);
    bench.now += Duration::from_millis(7);
    assert_eq!(bench.input(passed(0)), []);
    assert_eq!(
        bench.core.deadline(),
        Some(bench.now + MAX_UPDATE_DELAY - Duration::from_millis(7))
    );
    let told = news(&bench.pass(MAX_UPDATE_DELAY));
    let [
        LeaseUpdate::Started { lease: 0, .. },
        LeaseUpdate::Finished {
            lease: 0, queued, ..
        },
    ] = &told[..]
    else {
        panic!("{told:?}")
    };
    assert_eq!(*queued, Duration::ZERO);
    // A quarter of the credit is returned at once.
    assert_eq!(bench.input(passed(1)), []);
    assert_eq!(bench.input(passed(2)), []);
    assert_eq!(ended(&bench.input(passed(3))).len(), 3);
    // If hardly any leases wait, credit is returned at once.
    let mut bench = Bench::working();
    bench.input(assign(0..4));
    bench.input(started(0));
    bench.input(started(1));
    assert_eq!(
        ended(&bench.input(passed(0))),
        [],
        "as many wait as there are jobs"
    );
    assert_eq!(ended(&bench.input(started(2))).len(), 1);
    assert_eq!(ended(&bench.input(passed(1))).len(), 1);
}

#[test]
fn a_large_output_goes_by_itself_and_an_expected_one_stays_behind() {
    let mut bench = Bench::working();
    let mut kept = lease(1);
    kept.keep_output = true;
    bench.said(WorkMessage::Assign(vec![
        lease(0),
        kept,
        lease(2),
        lease(3),
    ]));
    let finished = |lease, outcome, text| Input::Finished {
        lease,
        ending: judged(outcome, text),
    };
    let text = |effects: &[Effect]| -> Vec<(u64, usize)> {
        let text = |(lease, ending)| match ending {
            RemoteLeaseResult::Judged(JudgedRun { output, .. }) => {
                (lease, output.stdout.bytes.len())
            }
            other => panic!("{other:?}"),
        };
        ended(effects).into_iter().map(text).collect()
    };
    assert_eq!(bench.input(finished(0, Outcome::Pass, 9)), []);
    assert_eq!(bench.input(finished(1, Outcome::Pass, 8)), []);
    let effects = bench.input(finished(2, Outcome::Fail, MAX_UPDATE_BYTES));
    assert_eq!(effects.len(), 2, "two messages");
    assert_eq!(text(&effects), [(0, 0), (1, 8), (2, MAX_UPDATE_BYTES)]);
    let done = bench.core.lease_counts();
    assert_eq!((done.ran, done.unexpected, done.others), (3, 1, 0));
}

#[test]
fn claimed_slots_hold_leases_back() {
    let mut bench = Bench::working();
    let ready = |credit| Effect::Send(WorkMessage::Ready { credit });
    assert_eq!(bench.claim(1)[1], ready(9));
    // The client assigned these before it received the lower credit.
    assert_eq!(run(&bench.input(assign(0..10))), [0]);
    assert_eq!(run(&bench.input(passed(0))), [1]);
    bench.claim(2);
    assert!(run(&bench.input(passed(1))).is_empty());
    let effects = bench.claim(0);
    assert!(effects.contains(&ready(10)));
    assert_eq!(run(&effects), Vec::from_iter(2..10));
}

#[test]
fn withdrawn_leases_that_wait_are_answered_at_once_and_others_by_the_pool() {
    let mut bench = Bench::working();
    bench.claim(1);
    bench.input(assign(0..3));
    let effects = bench.said(WorkMessage::Withdraw(vec![0, 1, 99]));
    assert_eq!(effects, [Effect::Withdraw(vec![0])]);
    let effects = bench.input(Input::Finished {
        lease: 0,
        ending: LeaseResult::Withdrawn,
    });
    assert_eq!(run(&effects), [2]);
    let told = ended(&bench.pass(MAX_UPDATE_DELAY));
    assert_eq!(
        told,
        [
            (1, RemoteLeaseResult::Withdrawn),
            (0, RemoteLeaseResult::Withdrawn)
        ]
    );
}

#[test]
fn an_unconfined_case_fails_without_being_run() {
    let mut bench = Bench::working();
    let mut bad = lease(1);
    bad.case.args = vec![CommandArg::Path("../x".into())];
    let effects = bench.said(WorkMessage::Assign(vec![bad]));
    assert_eq!(run(&effects), [0_u64; 0]);
    let told = ended(&effects);
    assert_matches!(
        &told[..],
        [(
            1,
            RemoteLeaseResult::Failed {
                outcome: Outcome::Fail,
                ..
            }
        )]
    );
}

#[test]
fn an_idle_client_times_out() {
    let timeouts = ClientTimeouts::default();
    let mut bench = Bench::new();
    assert_eq!(bench.pass(timeouts.packet - Duration::from_millis(1)), []);
    assert!(refused(&bench.pass(Duration::from_millis(1))).contains("packet"));
    let mut bench = Bench::new();
    bench.said(signed());
    assert_eq!(
        bench.core.deadline(),
        None,
        "it is this machine that has to do something"
    );
    bench.input(Input::Scanned(vec![Digest::from_content(b"x")]));
    assert!(refused(&bench.pass(timeouts.pack)).contains("blobs"));
    let mut bench = Bench::working();
    assert_eq!(bench.pass(10 * timeouts.idle), [], "nobody else waits");
    bench.input(Input::OthersWaiting(true));
    bench.input(assign([1]));
    assert_eq!(bench.pass(10 * timeouts.idle), [], "it has a lease");
    bench.input(passed(1));
    bench.pass(MAX_UPDATE_DELAY);
    // Regression: it was refused, and so had no peer left when its other one was lost.
    let reason = "nothing was assigned while others waited";
    assert_eq!(
        bench.pass(timeouts.idle),
        [Effect::Close(reason.into()), Effect::Over(reason.into())]
    );
}

#[test]
fn pending_results_are_sent_before_a_refusal() {
    let mut bench = Bench::working();
    bench.input(assign(1..6));
    bench.input(passed(1));
    let effects = bench.input(Input::Refuse("the end".into()));
    assert_eq!(ended(&effects).len(), 1);
    assert_eq!(refused(&effects), "the end");
    // A daemon that ends does not refuse: it may be back in a moment.
    let mut bench = Bench::working();
    bench.input(assign(1..6));
    bench.input(passed(1));
    let effects = bench.input(Input::Stop("restart".into()));
    assert_eq!(ended(&effects).len(), 1);
    assert_eq!(
        effects[1..],
        [
            Effect::Close("restart".into()),
            Effect::Over("restart".into())
        ]
    );
}

fn reclaimed(lease: u64) -> Input {
    Input::Reclaimed {
        lease,
        case: Box::new(case("a")),
    }
}

#[test]
fn draining_returns_what_has_not_started_and_ends_after_the_last_result() {
    let mut bench = Bench::working();
    bench.input(assign(0..2));
    let told = [WorkMessage::Draining, WorkMessage::Ready { credit: 0 }].map(Effect::Send);
    assert_eq!(bench.input(Input::Drain(true))[1..], told);
    assert_eq!(
        ended(&bench.input(reclaimed(1))),
        [(1, RemoteLeaseResult::Withdrawn)]
    );
    assert_eq!(
        ended(&bench.input(assign([2]))),
        [(2, RemoteLeaseResult::Withdrawn)],
        "it was on its way"
    );
    let effects = bench.input(passed(0));
    assert_matches!(
        &effects[..],
        [
            Effect::Send(WorkMessage::Updates(_)),
            Effect::Close(_),
            Effect::Over(_)
        ]
    );
    assert_matches!(
        &Bench::new().input(Input::Drain(true))[..],
        [Effect::Close(_), Effect::Over(_)]
    );
}

#[test]
fn a_lease_that_comes_back_after_draining_runs_unless_it_was_withdrawn() {
    let mut bench = Bench::working();
    bench.input(assign(0..2));
    bench.input(Input::Drain(true));
    bench.said(WorkMessage::Withdraw(vec![1]));
    assert_eq!(
        bench.input(Input::Drain(false)),
        [Effect::Send(WorkMessage::Ready { credit: CREDIT })]
    );
    assert_eq!(
        ended(&bench.input(reclaimed(1))),
        [(1, RemoteLeaseResult::Withdrawn)]
    );
    assert_eq!(run(&bench.input(reclaimed(0))), [0]);
}

/// One step of a random session.
#[derive(Clone, Debug)]
enum Step {
    Packet,
    Pack,
    /// The number of leases; if the flag is true, even beyond the credit.
    Assign(u64, bool),
    /// Some of the leases that are out, by index.
    Withdraw(Vec<usize>),
    Done,
    Foreign,
    Scanned(bool),
    Stored(bool),
    Prepared,
    Lacking,
    Started(usize),
    Finished(usize, u8),
    Claimed(u16),
    Others(bool),
    Drain(bool),
    Reclaimed(usize),
    Time(u64),
    /// The pool reports a lease that it was not given.
    Invented(u64),
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        1 => Just(Step::Packet),
        1 => Just(Step::Pack),
        1 => Just(Step::Foreign),
        1 => Just(Step::Done),
        90 => (1..6_u64, prop::bool::weighted(0.01)).prop_map(|(count, beyond)| Step::Assign(count, beyond)),
        40 => prop::collection::vec(0..CREDIT as usize, 1..4).prop_map(Step::Withdraw),
        20 => any::<bool>().prop_map(Step::Scanned),
        20 => any::<bool>().prop_map(Step::Stored),
        20 => Just(Step::Prepared),
        10 => Just(Step::Lacking),
        60 => (0..9_usize).prop_map(Step::Started),
        90 => ((0..9_usize), (0..5_u8)).prop_map(|(at, how)| Step::Finished(at, how)),
        30 => (0..4_u16).prop_map(Step::Claimed),
        20 => any::<bool>().prop_map(Step::Others),
        10 => prop::bool::weighted(0.2).prop_map(Step::Drain),
        20 => (0..9_usize).prop_map(Step::Reclaimed),
        60 => (0..90_u64).prop_map(Step::Time),
        20 => (0..200_u64).prop_map(Step::Invented),
    ]
}

/// A model of the client and the pool, to check the core against.
#[derive(Default)]
struct Witness {
    /// Leases that are out, to the client's knowledge.
    out: BTreeSet<u64>,
    /// Leases that the pool has and has not finished, with whether each has started.
    pool: BTreeMap<u64, bool>,
    over: bool,
    credit: Option<u32>,
    most_credit: u32,
    answered: usize,
    leased: usize,
}

impl Witness {
    fn see(&mut self, effects: &[Effect]) -> Result<(), TestCaseError> {
        for effect in effects {
            prop_assert!(!self.over, "after the end: {:?}", effect);
            match effect {
                Effect::Run(lease) => {
                    prop_assert!(self.out.contains(&lease.lease), "run and not leased");
                    prop_assert!(self.pool.insert(lease.lease, false).is_none(), "run twice");
                }
                Effect::Withdraw(leases) => {
                    prop_assert!(leases.iter().all(|lease| self.out.contains(lease)));
                }
                Effect::Send(WorkMessage::Updates(news)) => {
                    prop_assert!((1..=MAX_UPDATES_PER_BATCH).contains(&news.len()));
                    for news in news {
                        match news {
                            LeaseUpdate::Started { lease, .. } => {
                                prop_assert!(self.out.contains(lease));
                            }
                            LeaseUpdate::Finished { lease, .. } => {
                                prop_assert!(
                                    self.out.remove(lease),
                                    "a result for what is not leased"
                                );
                                self.answered += 1;
                            }
                        }
                    }
                }
                Effect::Send(WorkMessage::Ready { credit }) => {
                    prop_assert!(Some(*credit) != self.credit);
                    self.credit = Some(*credit);
                    self.most_credit = self.most_credit.max(*credit);
                }
                Effect::Over(_) => self.over = true,
                _ => {}
            }
        }
        Ok(())
    }
}

fn ending(how: u8) -> LeaseResult {
    match how {
        0 => judged(Outcome::Fail, MAX_UPDATE_BYTES / 2),
        1 => LeaseResult::ExecutorError {
            reason: "no".into(),
        },
        2 => LeaseResult::Withdrawn,
        _ => judged(Outcome::Pass, 9),
    }
}

proptest! {
    #[test]
    fn each_lease_is_answered_once_and_nothing_else_is(
        begin in prop::bool::weighted(0.9), steps in prop::collection::vec(step(), 1..200),
    ) {
        let mut bench = if begin { Bench::working() } else { Bench::new() };
        let mut witness = Witness::default();
        let mut next = 0;
        for step in steps {
            let running: Vec<u64> = witness.pool.keys().copied().collect();
            let effects = match step {
                Step::Packet => bench.said(signed()),
                Step::Pack => bench.said(WorkMessage::Pack(pack())),
                Step::Assign(count, beyond) => {
                    let room = u64::from(CREDIT).saturating_sub(witness.out.len() as u64);
                    let numbers = next..next + if beyond { count } else { count.min(room) };
                    next = numbers.end;
                    witness.leased += numbers.clone().count();
                    witness.out.extend(numbers.clone());
                    bench.input(assign(numbers))
                }
                Step::Withdraw(places) => {
                    let out: Vec<u64> = witness.out.iter().copied().collect();
                    let numbers = places.iter().filter_map(|place| out.get(*place)).copied();
                    bench.said(WorkMessage::Withdraw(numbers.collect()))
                }
                Step::Done => bench.said(WorkMessage::Done),
                Step::Foreign => bench.said(WorkMessage::Ready { credit: 3 }),
                Step::Scanned(all) => {
                    bench.input(Input::Scanned(if all { vec![] } else { vec![Digest::from_content(b"x")] }))
                }
                Step::Stored(all) => bench.input(Input::Stored { left: usize::from(!all) }),
                Step::Prepared => bench.input(Input::Prepared),
                Step::Lacking => bench.input(Input::Lacking),
                Step::Started(at) => match running.get(at) {
                    Some(lease) => {
                        witness.pool.insert(*lease, true);
                        bench.input(started(*lease))
                    }
                    None => continue,
                },
                Step::Finished(at, how) => match running.get(at) {
                    Some(lease) => {
                        witness.pool.remove(lease);
                        bench.input(Input::Finished { lease: *lease, ending: ending(how) })
                    }
                    None => continue,
                },
                Step::Claimed(claimed) => bench.claim(claimed),
                Step::Others(others) => bench.input(Input::OthersWaiting(others)),
                Step::Drain(on) => bench.input(Input::Drain(on)),
                Step::Reclaimed(at) => match running.get(at).filter(|lease| !witness.pool[lease]) {
                    Some(lease) => {
                        witness.pool.remove(lease);
                        bench.input(reclaimed(*lease))
                    }
                    None => continue,
                },
                Step::Time(passed) => bench.pass(Duration::from_millis(passed)),
                Step::Invented(lease) if !witness.pool.contains_key(&lease) && !witness.out.contains(&lease) => {
                    bench.input(passed(lease))
                }
                Step::Invented(_) => continue,
            };
            witness.see(&effects)?;
            let running = witness.pool.values().filter(|started| **started).count();
            prop_assert!(witness.over || bench.core.tally().running as usize == running);
            prop_assert!(witness.over || witness.pool.len() <= witness.most_credit.max(CREDIT) as usize);
            prop_assert_eq!(bench.core.is_over(), witness.over);
        }
        if !witness.over {
            // Once the owner has left and the pool has finished its leases, everything is answered.
            witness.see(&bench.claim(0))?;
            while let Some((&lease, _)) = witness.pool.first_key_value() {
                witness.pool.remove(&lease);
                let effects = bench.input(passed(lease));
                witness.see(&effects)?;
            }
            let effects = bench.pass(MAX_UPDATE_DELAY);
            witness.see(&effects)?;
            if !witness.over {
                prop_assert!(witness.out.is_empty(), "not answered: {:?}", witness.out);
                prop_assert_eq!(witness.answered, witness.leased);
            }
        }
    }
}

#[test]
fn a_draining_session_ends_only_after_its_warm_engines_are_retired() {
    let mut bench = Bench::working();
    bench.input(assign([1]));
    bench.input(Input::Drain(true));
    let LeaseResult::Judged(mut result) = judged(Outcome::Pass, 0) else {
        unreachable!()
    };
    result.run.output.warm = true;
    let ending = LeaseResult::Judged(result.clone());
    let effects = bench.input(Input::Finished { lease: 1, ending });
    assert_matches!(effects[..], [Effect::Send(_)]);

    let mut retirement = lease(0);
    retirement.case.retires_engines = true;
    let message = WorkMessage::Assign(vec![retirement]);
    assert_eq!(run(&bench.input(Input::ClientMessage(message))), [0]);
    result.case.retires_engines = true;
    let ending = LeaseResult::Judged(result);
    let effects = bench.input(Input::Finished { lease: 0, ending });
    assert!(effects.contains(&Effect::Close(CloseReason::Drained)));
}
