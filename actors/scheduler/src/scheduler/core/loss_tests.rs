//! Runs in which executors are lost or die.

use std::collections::BTreeMap;

use flotilla_execution::executor::Death;

use super::*;
use crate::scheduler::Candidates;

/// A run whose peers start every test at once. This machine has no credit at first.
struct Room {
    core: SchedulerCore,
    now: Instant,
    last: u32,
    running: BTreeMap<ExecutorId, Vec<Lease>>,
    effects: Vec<Effect>,
}

impl Room {
    fn new(tests: &[u64]) -> Self {
        let (core, running, effects) = Default::default();
        let mut room = Self {
            core,
            now: Instant::now(),
            last: 0,
            running,
            effects,
        };
        join(&mut room.core, HERE, 0);
        room.handle(found(tests));
        room.handle(Input::AllFound);
        room
    }

    fn handle(&mut self, input: Input) {
        let mut effects = Vec::new();
        self.core.handle(self.now, input, &mut effects);
        self.effects.extend(effects.clone());
        for effect in effects {
            if let Effect::Assign { executor, leases } = effect {
                self.running.entry(executor).or_default().extend(&leases);
                leases
                    .iter()
                    .for_each(|lease| self.handle(started(executor, lease.id.0)));
            }
        }
    }

    fn wait(&mut self, seconds: u64) {
        self.now += Duration::from_secs(seconds);
        self.handle(Input::Tick);
    }

    fn join(&mut self, name: &str, credit: usize) -> ExecutorId {
        self.last += 1;
        let executor = ExecutorId(self.last);
        self.handle(Input::Joined {
            executor,
            place: Place::Peer(name.into()),
            credit,
            max_heavy: 1,
        });
        executor
    }

    fn tests(&self, executor: ExecutorId) -> Vec<u64> {
        self.running
            .get(&executor)
            .into_iter()
            .flatten()
            .map(|lease| lease.test.0)
            .collect()
    }

    fn lose(&mut self, executor: ExecutorId, death: Option<Death>) {
        self.handle(Input::from_executor(
            executor,
            ExecutorEventKind::end(death, "gone".into()),
        ));
    }

    fn pass(&mut self, executor: ExecutorId) {
        for lease in self.running.remove(&executor).unwrap_or_default() {
            self.handle(ended(executor, lease.id.0, Outcome::Pass));
        }
    }

    fn make_suspects(&mut self) {
        for _ in 0..2 {
            let bob = self.join("bob", 8);
            self.lose(bob, Some(Death::JobProcess));
        }
    }
}

/// Returns the infrastructure errors.
fn errors(effects: &[Effect]) -> Vec<(u64, String)> {
    let of = |effect: &Effect| match effect {
        Effect::Tell(AggregatorMsg::GivenUp(error)) => Some((error.test.0, error.reason.clone())),
        _ => None,
    };
    effects.iter().filter_map(of).collect()
}

/// Regression: after two restarts of all peers, tests were "CRASH: took down 2 executors".
#[test]
fn peers_that_leave_in_order_or_die_together_count_against_no_test() {
    for death in [None, Some(Death::Daemon)] {
        let mut room = Room::new(&[1, 2, 3, 4]);
        for _ in 0..20 {
            let peers = [room.join("ada", 2), room.join("bob", 2)];
            assert_eq!(peers.map(|peer| room.tests(peer).len()), [2, 2]);
            peers.into_iter().for_each(|peer| room.lose(peer, death));
            room.wait(60);
        }
        assert!(verdicts(&room.effects).is_empty() && errors(&room.effects).is_empty());
    }
}

#[test]
fn a_test_that_kills_its_executor_is_an_infrastructure_error_and_the_others_pass() {
    for (death, expected) in [(Death::JobProcess, 2 + 3), (Death::Daemon, 6 + 3)] {
        let mut room = Room::new(&[1, 2, 3]);
        let mut deaths = 0;
        let mut bob = room.join("bob", 3);
        for _ in 0..50 {
            if room.tests(bob).contains(&2) {
                deaths += 1;
                room.lose(bob, Some(death));
                bob = room.join("bob", 3);
            } else {
                room.pass(bob);
                room.wait(1);
            }
        }
        let reason = "its executor died 3 times while it ran alone, last on bob: gone".to_owned();
        assert_eq!(
            (deaths, errors(&room.effects)),
            (expected, vec![(2, reason)])
        );
        assert_eq!(verdicts(&room.effects).len(), 2);
        let over = AggregatorMsg::Over {
            not_run: vec![CaseId(2)],
            all_found: true,
        };
        assert_eq!(room.effects.last(), Some(&Effect::Tell(over)));
    }
}

#[test]
fn the_next_isolated_attempt_comes_later_and_on_another_peer() {
    let mut room = Room::new(&[1]);
    room.make_suspects();
    let bob = room.join("bob", 8);
    room.lose(bob, Some(Death::JobProcess));
    let peers = [room.join("bob", 8), room.join("ada", 8)];
    assert_eq!(peers.map(|peer| room.tests(peer).len()), [0, 0]);
    room.wait(1);
    room.wait(1000);
    assert_eq!(peers.map(|peer| room.tests(peer).len()), [0, 1]);
}

/// Regression: all suspects waited for this machine, while the peers were idle.
#[test]
fn suspects_run_side_by_side_here_and_alone_on_peers() {
    let mut room = Room::new(&[1, 2, 3, 4, 5, 6]);
    room.make_suspects();
    room.handle(Input::from_executor(
        HERE,
        ExecutorEventKind::Ready { credit: 2 },
    ));
    let all = [HERE, room.join("ada", 8), room.join("bob", 8)];
    assert_eq!(all.map(|executor| room.tests(executor).len()), [2, 1, 1]);
}

/// Regression: with `--local-jobs 0`, the run waited for this machine to try the test.
#[test]
fn a_test_that_no_peer_can_run_is_an_infrastructure_error() {
    let mut room = Room::new(&[1]);
    let peers = [room.join("ada", 1), room.join("bob", 1)];
    room.handle(unable(peers[0], 1));
    room.handle(unable(peers[1], 2));
    assert_eq!(
        errors(&room.effects),
        [(
            1,
            "no peer can run it: ada: no memory; bob: no memory".into()
        )]
    );
    assert!(room.core.over);
}

/// Regression: the test was given up at once, although the peer that can run it was only restarting.
#[test]
fn a_test_that_the_present_peers_cannot_run_waits_for_one_that_is_away() {
    let candidates = |peers| {
        Input::Candidates(Candidates {
            peers,
            reserve: false,
            wait: Duration::from_secs(60),
        })
    };
    let waiting = || {
        let mut room = Room::new(&[1]);
        room.handle(candidates(2));
        let ada = room.join("ada", 1);
        room.wait(100);
        room.lose(ada, None);
        let bob = room.join("bob", 1);
        room.handle(unable(bob, 2));
        room.wait(59);
        assert!(!room.core.over && room.core.peers_wanted(room.now) > Some(0));
        room
    };
    let mut back = waiting();
    let mut late = waiting();
    let mut given_up = waiting();
    let ada = back.join("ada", 1);
    back.pass(ada);
    late.wait(1);
    given_up.handle(candidates(1));
    let ends = [back, late, given_up].map(|room| (room.core.over, errors(&room.effects).len()));
    assert_eq!(ends, [(true, 0), (true, 1), (true, 1)]);
}

/// Regression: in a run older than `--infra-wait`, the test was given up before the reserve was dialled.
#[test]
fn a_test_that_the_present_peers_cannot_run_waits_for_the_reserve() {
    let candidates = |reserve| {
        Input::Candidates(Candidates {
            peers: 2,
            reserve,
            wait: Duration::from_secs(60),
        })
    };
    let mut room = Room::new(&[1]);
    room.handle(candidates(true));
    room.wait(100);
    let bob = room.join("bob", 1);
    room.handle(unable(bob, 1));
    room.handle(candidates(false));
    room.wait(59);
    assert!(!room.core.over);
    room.wait(1);
    assert_eq!(errors(&room.effects).len(), 1);
}

/// Regression: a flaky test failed, because another test had killed the job of its rerun twice.
#[test]
fn the_rerun_of_a_suspect_runs_alone() {
    let mut room = Room::new(&[1, 2]);
    room.core = room.core.with_reruns(Reruns {
        count: Some(1),
        most_tests: 9,
        ..Reruns::default()
    });
    let bob = room.join("bob", 8);
    room.handle(ended(bob, 1, Outcome::Fail));
    room.lose(bob, None);
    room.make_suspects();
    let bob = room.join("bob", 8);
    for _ in 0..2 {
        assert_eq!(room.tests(bob).len(), 1);
        room.pass(bob);
    }
    assert!(room.core.over && verdicts(&room.effects).iter().all(|verdict| verdict.1));
}
