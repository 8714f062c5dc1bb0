//! Whatever a peer sends, each lease is answered once.

use std::assert_matches;
use std::collections::BTreeSet;
use std::time::Duration;

use flotilla_messages::inputs::{BlobPack, Digest};
use flotilla_messages::port::work::{
    LeaseUpdate, MAX_LEASES, RemoteLeaseResult, SlotShare, WorkMessage,
};
use flotilla_messages::wire::CloseReason;
use flotilla_messages::wire::{FrameCodec, FrameLimits};
use flotilla_messages::{CaseId, Judgement, Outcome, OutputDiff, ProcessExit, ProcessOutput};
use flotilla_net::link::LinkEnd;
use flotilla_pool::executor::{ExecutorEventKind, Lease, LeaseId, LeaseResult, UnjudgedFailure};
use flotilla_scheduler::fake;
use proptest::prelude::*;

use super::{Effect, Input, PeerLimits, ProxyCore, ProxyEnd, ProxyFailure, RetryDecision};

const BLOBS: usize = 10;
const LIMITS: PeerLimits = PeerLimits {
    output_cap: 100,
    timeout: Duration::from_secs(10),
    debugger_time: Duration::ZERO,
    is_needed: true,
};

fn lease(id: u64) -> Lease {
    Lease::new(LeaseId(id), CaseId(id), 1)
}

fn made(id: u64) -> (LeaseId, super::CaseResult) {
    (
        LeaseId(id),
        Ok(Box::new(fake::case(CaseId(id), &["/bin/true"]))),
    )
}

fn finished(lease: u64, ending: RemoteLeaseResult) -> LeaseUpdate {
    LeaseUpdate::Finished {
        lease,
        ending,
        queued: Duration::ZERO,
    }
}

fn failed() -> RemoteLeaseResult {
    RemoteLeaseResult::Failed {
        outcome: Outcome::Fail,
        reason: "x\u{1b}[2J".into(),
    }
}

/// A core, and all effects so far.
struct Bench {
    core: ProxyCore,
    done: Vec<Effect>,
}

impl Bench {
    fn new() -> Self {
        Self {
            core: ProxyCore::new(BLOBS, false, 9992, LIMITS),
            done: Vec::new(),
        }
    }

    fn serving() -> Self {
        let mut bench = Self::new();
        bench.take(Input::Up);
        bench.say(WorkMessage::Queue { ahead: 0 });
        bench.say(WorkMessage::Ready { credit: 8 });
        bench
    }

    fn take(&mut self, input: Input) -> &[Effect] {
        let from = self.done.len();
        self.core.handle(input, &mut self.done);
        &self.done[from..]
    }

    fn say(&mut self, message: WorkMessage) -> &[Effect] {
        self.take(Input::Received(message))
    }

    /// Lets time pass, with `each` before each second. Returns how many the peer survives; `None`
    /// for all 1000.
    fn lasts(&mut self, mut each: impl FnMut(&mut Self, u64)) -> Option<u64> {
        (0..1000).find(|&second| {
            each(self, second);
            matches!(
                self.take(Input::Tick),
                [
                    ..,
                    Effect::Over(ProxyEnd {
                        failure: Some(ProxyFailure {
                            retry: RetryDecision::Never,
                            ..
                        }),
                        ..
                    })
                ]
            )
        })
    }

    /// Gives the peer a test with a timeout of 20 s.
    fn give(&mut self, id: u64) {
        let mut case = made(id).1.unwrap();
        case.timeout = Duration::from_secs(20);
        case.term_grace = None;
        self.take(Input::Assign(vec![lease(id)]));
        self.take(Input::Made(vec![(LeaseId(id), Ok(case))]));
    }

    fn answers(&self) -> Vec<(u64, &LeaseResult)> {
        let answer = |effect| match effect {
            &Effect::ToScheduler(ExecutorEventKind::Finished { lease, ref ending }) => {
                Some((lease.0, ending))
            }
            _ => None,
        };
        self.done.iter().filter_map(answer).collect()
    }

    fn reason(&self) -> Option<&str> {
        self.done.iter().find_map(|effect| match effect {
            Effect::Over(end) => Some(end.failure.as_ref()?.reason.as_str()),
            _ => None,
        })
    }
}

#[test]
fn a_dead_job_calls_for_a_retry_and_a_changed_file_for_a_new_scan() {
    let end = |input| match Bench::serving().take(input) {
        [.., Effect::Over(end)] => end.failure.as_ref().unwrap().retry,
        other => panic!("{other:?}"),
    };
    let died = WorkMessage::JobDied {
        reason: "killed".into(),
    };
    assert_eq!(end(Input::Received(died)), RetryDecision::Later);
    let drained = LinkEnd::ByeByPeer(CloseReason::Drained);
    assert_eq!(end(Input::Ended(drained)), RetryDecision::AfterDrain);
    assert_eq!(
        end(Input::Outdated("a.js".into())),
        RetryDecision::AfterRescan
    );
    assert_eq!(
        end(Input::LocalError("no memory".into())),
        RetryDecision::Never
    );
}

#[test]
fn a_shared_peer_has_more_time_but_not_for_ever_and_cannot_flood_the_terminal() {
    let share = |clients| {
        WorkMessage::Share(SlotShare {
            clients,
            slots: 4,
            local_run: false,
        })
    };
    let mut bench = Bench::serving();
    bench.give(1);
    let told = bench.say(share(2));
    assert_matches!(
        told,
        [_, Effect::Notice(text)] if text == "is shared: this run has 1/2 of 4 job slots"
    );
    assert_eq!(
        bench.lasts(|bench, second| {
            bench.say(share(1 + second as u16 % 3));
        }),
        Some(320)
    );
    assert!(
        bench
            .done
            .iter()
            .filter(|effect| matches!(effect, Effect::Notice(_)))
            .count()
            <= 33
    );
}

#[test]
fn a_full_peer_is_waited_for_as_long_as_a_busy_one() {
    let mut bench = Bench::serving();
    let told = bench.say(WorkMessage::Share(SlotShare {
        clients: 1,
        slots: 0,
        local_run: true,
    }));
    assert_matches!(told, [Effect::ToScheduler(ExecutorEventKind::Slots(0)), Effect::Notice(text)]
            if text.starts_with("is busy with its owner"));
    assert_eq!(bench.lasts(|_, _| {}), Some(300));
}

#[test]
fn a_peer_that_defers_the_job_is_only_timed_once_it_has_a_slot() {
    let mut bench = Bench::new();
    bench.core.is_needed = false;
    bench.take(Input::Up);
    bench.say(WorkMessage::Queue { ahead: 0 });
    let share = |slots| {
        WorkMessage::Share(SlotShare {
            clients: 1,
            slots,
            local_run: true,
        })
    };
    assert_matches!(bench.say(share(0)), [Effect::Waits { .. }]);
    assert_eq!(bench.lasts(|_, _| {}), None);
    bench.say(share(1));
    assert_eq!(bench.lasts(|_, _| {}), Some(10));
}

#[test]
fn a_peer_that_drains_is_not_blamed_for_the_tests_that_it_returns() {
    let mut bench = Bench::serving();
    bench.give(1);
    assert_matches!(bench.say(WorkMessage::Draining), [Effect::Draining]);
    assert!(
        bench.say(WorkMessage::Draining).is_empty(),
        "it is said once"
    );
    bench.say(WorkMessage::Ready { credit: 0 });
    bench.say(WorkMessage::Updates(vec![finished(
        1,
        RemoteLeaseResult::Withdrawn,
    )]));
    assert_eq!(bench.answers(), [(1, &LeaseResult::Withdrawn)]);
}

#[test]
fn the_packet_is_sent_when_it_is_our_turn_and_once() {
    let mut bench = Bench::new();
    bench.take(Input::Up);
    assert_matches!(
        bench.say(WorkMessage::Queue { ahead: 2 }),
        [Effect::Waits { reason }] if reason.contains("2 ahead")
    );
    assert!(
        bench.say(WorkMessage::Queue { ahead: 1 }).is_empty(),
        "it is said once"
    );
    assert_matches!(
        bench.say(WorkMessage::Queue { ahead: 0 }),
        [Effect::SendPacket]
    );
    assert!(bench.say(WorkMessage::Queue { ahead: 0 }).is_empty());
    let want = WorkMessage::Want(vec![Digest::from_content(b"")]);
    assert_matches!(bench.say(want), [Effect::SendBlobs(asked)] if asked.len() == 1);
    assert_matches!(
        bench.say(WorkMessage::Ready { credit: 3 }),
        [Effect::Join { credit: 3 }]
    );
    let news = bench.say(WorkMessage::Ready { credit: 1 });
    assert_matches!(
        news,
        [Effect::ToScheduler(ExecutorEventKind::Ready { credit: 1 })]
    );
}

#[test]
fn a_peer_that_asks_for_blobs_without_end_is_left() {
    let mut bench = Bench::new();
    bench.take(Input::Up);
    bench.say(WorkMessage::Queue { ahead: 0 });
    for _ in 0..3 {
        bench.say(WorkMessage::Want(vec![Digest::from_content(b""); BLOBS]));
    }
    assert_eq!(
        bench.reason(),
        Some("it violated the protocol: too many requests for blobs")
    );
}

#[test]
fn messages_from_a_peers_judge_are_escaped_and_limited() {
    let mut bench = Bench::serving();
    bench.take(Input::Assign(vec![lease(1)]));
    bench.take(Input::Made(vec![made(1)]));
    let why = format!("\u{1b}]0;mine\u{7} \u{202e}{}", "x".repeat(3000));
    let judgement = Judgement {
        outcome: Outcome::Fail,
        why: Some(why.into()),
    };
    let difference = Some(OutputDiff::for_tests("-a\tb\n+c\u{1b}[2J\n"));
    let output = ProcessOutput {
        exit: ProcessExit::Code(1),
        ..ProcessOutput::default()
    };
    let judged = RemoteLeaseResult::Judged(flotilla_messages::port::work::JudgedRun {
        output,
        judgement,
        difference,
        persistent_attempt: None,
    });
    bench.say(WorkMessage::Updates(vec![finished(1, judged)]));
    let [(1, LeaseResult::Judged(judged))] = bench.answers()[..] else {
        panic!("{:?}", bench.answers())
    };
    let why = judged.run.judgement.explanation().unwrap();
    assert!(
        why.starts_with(r"\x1b]0;mine\x07 \u{202e}xxx") && why.ends_with("x..."),
        "{why}"
    );
    assert!(why.chars().count() <= 2000);
    assert_eq!(
        judged.run.difference,
        Some(OutputDiff::for_tests("-a\tb\n+c\\x1b[2J\n")),
        "lines stay lines"
    );
}

#[test]
fn a_second_result_and_a_result_for_nothing_are_not_counted() {
    let mut bench = Bench::serving();
    bench.take(Input::Assign(vec![lease(1), lease(2)]));
    bench.take(Input::Made(vec![made(1)]));
    // The case of the second lease is not made yet.
    for id in [1, 1, 2, 3] {
        bench.say(WorkMessage::Updates(vec![finished(id, failed())]));
    }
    let [(1, LeaseResult::Failed(failure))] = bench.answers()[..] else {
        panic!("{:?}", bench.answers())
    };
    assert_eq!(
        failure.reason, r"x\x1b[2J",
        "a peer does not write on the terminal"
    );
    assert!(!bench.core.is_over());
    for _ in 0..20 {
        bench.say(WorkMessage::Updates(vec![finished(7, failed()); 64]));
    }
    assert!(
        bench
            .reason()
            .unwrap()
            .contains("tests that it was not given")
    );
}

#[test]
fn a_test_that_a_peer_cannot_run_or_returns_has_no_verdict() {
    let mut bench = Bench::serving();
    bench.take(Input::Assign((1..=4).map(lease).collect()));
    bench.take(Input::Made((1..=4).map(made).collect()));
    bench.take(Input::Withdraw(vec![LeaseId(3), LeaseId(4)]));
    let executor_error = || RemoteLeaseResult::ExecutorError {
        reason: "no space left".into(),
    };
    for (id, ending) in [
        (1, executor_error()),
        (2, RemoteLeaseResult::Withdrawn),
        (3, RemoteLeaseResult::Withdrawn),
        (4, executor_error()),
    ] {
        bench.say(WorkMessage::Updates(vec![finished(id, ending)]));
    }
    let executor_error = |reason: &str| LeaseResult::ExecutorError {
        reason: reason.into(),
    };
    let expected = [
        (1, &executor_error("no space left")),
        (2, &executor_error("it returned the test")),
        (3, &LeaseResult::Withdrawn),
        (4, &LeaseResult::Withdrawn),
    ];
    assert_eq!(bench.answers(), expected);
}

#[test]
fn a_test_that_cannot_be_made_is_answered_here() {
    let mut bench = Bench::serving();
    bench.take(Input::Assign(vec![lease(1)]));
    let failed = Box::new(UnjudgedFailure::nameless(CaseId(1), "gone".into()));
    bench.take(Input::Made(vec![(LeaseId(1), Err(failed))]));
    assert_matches!(bench.answers()[..], [(1, LeaseResult::Failed(_))]);
    assert!(
        !bench
            .done
            .iter()
            .any(|effect| matches!(effect, Effect::Send(_)))
    );
}

#[test]
fn many_and_large_cases_go_in_messages_that_fit() {
    let mut bench = Bench::serving();
    let count = 2 * MAX_LEASES as u64 + 10;
    bench.take(Input::Assign((0..count).map(lease).collect()));
    let text = |id: u64| match id {
        // A few of 200 kB among small ones, and one that is too large for any frame.
        0..10 => 200_000,
        10 => 5 << 20,
        _ => 10,
    };
    let large = |id: u64| {
        let (lease, made) = made(id);
        let mut case = made.unwrap();
        // Snappy cannot compress this.
        let noise =
            (0..text(id)).map(|at| char::from(b' ' + ((at * at * 31 + at / 7 + id) % 90) as u8));
        case.args
            .push(flotilla_messages::CommandArg::Text(noise.collect()));
        (lease, Ok(case))
    };
    bench.take(Input::Made((0..count).map(large).collect()));
    let mut codec = FrameCodec::new(FrameLimits::ESTABLISHED);
    let mut assigned = Vec::new();
    for effect in &bench.done {
        let Effect::Send(message) = effect else {
            continue;
        };
        let mut frame = bytes::BytesMut::new();
        codec.encode(message, &mut frame).unwrap();
        assert!(message.is_within_limits() && frame.len() < 1 << 20);
        let WorkMessage::Assign(leases) = message else {
            panic!("{message:?}")
        };
        assigned.extend(leases.iter().map(|lease| lease.lease));
    }
    assert_eq!(assigned, Vec::from_iter((0..count).filter(|id| *id != 10)));
    let [(10, LeaseResult::ExecutorError { reason })] = bench.answers()[..] else {
        panic!("{:?}", bench.answers())
    };
    assert!(reason.contains("too long to be sent"), "{reason}");
}

#[test]
fn only_a_peer_that_went_without_a_word_is_worth_another_dial() {
    let is_retryable = |input| {
        let mut bench = Bench::serving();
        match bench.take(input) {
            [
                ..,
                Effect::Over(ProxyEnd {
                    joined: true,
                    failure,
                }),
            ] => matches!(failure, Some(failure) if failure.retry == RetryDecision::Later),
            other => panic!("{other:?}"),
        }
    };
    assert!(is_retryable(Input::Ended(LinkEnd::Cut("reset".into()))));
    assert!(!is_retryable(Input::Ended(LinkEnd::RefusedByUs {
        reason: "no".into()
    })));
    assert!(!is_retryable(Input::Received(WorkMessage::Refused {
        reason: "no".into()
    })));
    assert!(
        !is_retryable(Input::Received(WorkMessage::Done)),
        "it violated the protocol"
    );
    assert!(!is_retryable(Input::LocalError(
        "a file has changed".into()
    )));
    assert!(!is_retryable(Input::Distrusted("revoked".into())));
    assert!(!is_retryable(Input::Stop));
}

#[test]
fn a_peer_that_never_gets_ready_is_given_up_unless_inputs_flow() {
    let lasts = |ahead: Option<u16>, each: fn(u64) -> Input| {
        let mut bench = Bench::new();
        bench.take(Input::Up);
        if let Some(ahead) = ahead {
            bench.say(WorkMessage::Queue { ahead });
        }
        bench.lasts(|bench, second| _ = bench.take(each(second)))
    };
    assert_eq!(lasts(None, |_| Input::Suspected(false)), Some(10));
    assert_eq!(
        lasts(Some(2), |_| Input::Received(WorkMessage::Queue {
            ahead: 1
        })),
        Some(300)
    );
    assert_eq!(
        lasts(Some(0), |_| Input::Received(WorkMessage::Queue {
            ahead: 0
        })),
        Some(10)
    );
    assert_eq!(
        lasts(Some(0), |_| Input::Received(WorkMessage::Want(Vec::new()))),
        Some(10)
    );
    assert_eq!(
        lasts(Some(0), |_| Input::Transferred(100)),
        Some(10),
        "a trickle"
    );
    assert_eq!(lasts(Some(0), |_| Input::Transferred(20_000)), None);
}

#[test]
fn only_results_keep_a_peer_that_has_tests() {
    assert_eq!(
        Bench::serving().lasts(|_, _| {}),
        None,
        "it has nothing to do"
    );
    assert_eq!(
        Bench::serving().lasts(|bench, _| _ = bench.say(WorkMessage::Ready { credit: 0 })),
        Some(10)
    );
    assert_eq!(Bench::serving().lasts(Bench::give), Some(30));
    for (withdrawn, expected) in [(false, None), (true, Some(30))] {
        let lasts = Bench::serving().lasts(|bench, second| {
            if withdrawn {
                bench.take(Input::Withdraw(vec![LeaseId(second)]));
            }
            bench.say(WorkMessage::Updates(vec![finished(second, failed())]));
            bench.give(second + 1);
        });
        assert_eq!(lasts, expected);
    }
}

#[derive(Clone, Debug)]
enum Step {
    Assign(u8),
    Make,
    Withdraw(u64),
    Say(WorkMessage),
    Stop,
    End,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let ending = || {
        prop_oneof![
            4 => Just(failed()),
            1 => Just(RemoteLeaseResult::Withdrawn),
            1 => Just(RemoteLeaseResult::ExecutorError { reason: String::new() }),
        ]
    };
    let name = fake::name(CaseId(0));
    let news = prop_oneof![
        (0..30_u64).prop_map(move |lease| LeaseUpdate::Started {
            lease,
            name: name.clone()
        }),
        (0..30_u64, ending()).prop_map(|(lease, ending)| finished(lease, ending)),
    ];
    let said = prop_oneof![
        30 => prop::collection::vec(news, 0..6).prop_map(WorkMessage::Updates),
        5 => (0..3_u16).prop_map(|ahead| WorkMessage::Queue { ahead }),
        10 => (0..9_u32).prop_map(|credit| WorkMessage::Ready { credit }),
        2 => Just(WorkMessage::Want(vec![Digest::from_content(b"")])),
        1 => Just(WorkMessage::Pack(BlobPack { unpacked: 0, data: Vec::new() })),
        1 => Just(WorkMessage::Done),
        1 => Just(WorkMessage::JobDied { reason: String::new() }),
        1 => Just(WorkMessage::Refused { reason: "".into() }),
    ];
    let step = prop_oneof![
        20 => (0..4_u8).prop_map(Step::Assign),
        20 => Just(Step::Make),
        10 => (0..30_u64).prop_map(Step::Withdraw),
        40 => said.prop_map(Step::Say),
        1 => Just(Step::Stop),
        1 => Just(Step::End),
    ];
    prop::collection::vec(step, 0..80)
}

proptest! {
    #[test]
    fn each_lease_is_answered_once_or_the_peer_is_lost(steps in steps(), early in any::<bool>()) {
        let mut bench = if early { Bench::new() } else { Bench::serving() };
        bench.take(Input::Up);
        let mut leased = BTreeSet::new();
        let mut making = Vec::new();
        let mut joined = !early;
        let mut lost = false;
        for step in steps {
            let from = bench.done.len();
            let was_over = bench.core.is_over();
            match step {
                Step::Assign(count) if joined && !lost => {
                    let next = leased.len() as u64;
                    let ids: Vec<u64> = (next..next + u64::from(count)).collect();
                    leased.extend(&ids);
                    bench.take(Input::Assign(ids.into_iter().map(lease).collect()));
                }
                Step::Assign(_) => {}
                Step::Make => {
                    bench.take(Input::Made(making.drain(..).map(made).collect()));
                }
                Step::Withdraw(id) => {
                    bench.take(Input::Withdraw(vec![LeaseId(id)]));
                }
                Step::Say(message) => {
                    bench.say(message);
                }
                Step::Stop => {
                    bench.take(Input::Stop);
                }
                Step::End => {
                    bench.take(Input::Ended(LinkEnd::Cut("reset".into())));
                }
            }
            for effect in &bench.done[from..] {
                match effect {
                    Effect::Make(leases) => making.extend(leases.iter().map(|lease| lease.id.0)),
                    Effect::Join { .. } => joined = true,
                    Effect::ToScheduler(what) => {
                        prop_assert!(joined && !lost, "news of one the scheduler does not know: {what:?}");
                        lost = matches!(what, ExecutorEventKind::Lost { .. });
                    }
                    other => prop_assert!(!was_over, "after its end: {other:?}"),
                }
            }
        }
        bench.take(Input::Made(making.drain(..).map(made).collect()));
        bench.take(Input::Stop);
        let answers: Vec<u64> = bench.answers().into_iter().map(|(lease, _)| lease).collect();
        let once: BTreeSet<u64> = answers.iter().copied().collect();
        prop_assert_eq!(answers.len(), once.len(), "twice: {:?}", answers);
        prop_assert!(once.is_subset(&leased));
        if !lost {
            prop_assert_eq!(once, leased);
        }
        let overs = bench.done.iter().filter(|effect| matches!(effect, Effect::Over(ProxyEnd { .. }))).count();
        prop_assert_eq!(overs, 1);
    }
}

#[test]
fn time_in_a_services_queue_has_its_own_limit() {
    let lasts = |queued_seconds| {
        let mut bench = Bench::serving();
        bench.give(1);
        let seconds = bench.lasts(|bench, second| {
            bench.core.handle(
                Input::Queued((1..=queued_seconds).contains(&second)),
                &mut Vec::new(),
            );
        });
        seconds.unwrap()
    };
    assert_eq!(lasts(100), lasts(0) + 100);
    assert!((300..=302).contains(&lasts(1000)));
}
