//! Property tests of the scheduler's core with random inputs: whatever executors do, every test
//! gets exactly one verdict.

use std::collections::BTreeSet;
use std::num::NonZeroUsize;

use proptest::prelude::*;

use super::*;
use crate::CandidatePeers;
use crate::core::assign::MAX_ALWAYS_SWEPT;

#[derive(Clone, Copy, Debug)]
enum How {
    Pass,
    Fail,
    Withdrawn,
    ExecutorError,
}

#[derive(Clone, Debug)]
enum Step {
    /// Finds tests: whether each is heavy, and its group.
    Find {
        tests: Vec<(bool, Option<MutexGroup>)>,
        slow: bool,
    },
    AllFound,
    Join {
        credit: usize,
        max_heavy: usize,
    },
    Credit {
        executor: usize,
        credit: usize,
    },
    Start {
        lease: usize,
    },
    Finish {
        lease: usize,
        how: How,
    },
    Lose {
        executor: usize,
    },
    Suspect {
        executor: usize,
    },
    Recover {
        executor: usize,
    },
    Late {
        lease: usize,
    },
    Wait {
        millis: u64,
    },
    Stop {
        kill: bool,
    },
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let any_index = || any::<prop::sample::Index>().prop_map(|index| index.index(1000));
    let how = prop_oneof![
        6 => Just(How::Pass), 2 => Just(How::Fail), 1 => Just(How::Withdrawn), 2 => Just(How::ExecutorError)
    ];
    let name = prop::sample::select(vec!["db", "port"]);
    let group = prop::option::weighted(0.3, name.prop_map(MutexGroup::named));
    let step = prop_oneof![
        3 => (prop::collection::vec((prop::bool::weighted(0.2), group), 0..8), any::<bool>())
            .prop_map(|(tests, slow)| Step::Find { tests, slow }),
        1 => Just(Step::AllFound),
        3 => (0..5_usize, 0..3_usize)
            .prop_map(|(credit, max_heavy)| Step::Join { credit, max_heavy }),
        1 => (any_index(), 0..5_usize).prop_map(|(executor, credit)| Step::Credit { executor, credit }),
        4 => any_index().prop_map(|lease| Step::Start { lease }),
        8 => (any_index(), how).prop_map(|(lease, how)| Step::Finish { lease, how }),
        2 => any_index().prop_map(|executor| Step::Lose { executor }),
        1 => any_index().prop_map(|executor| Step::Suspect { executor }),
        1 => any_index().prop_map(|executor| Step::Recover { executor }),
        1 => any_index().prop_map(|lease| Step::Late { lease }),
        3 => (0..30_000_u64).prop_map(|millis| Step::Wait { millis }),
    ];
    prop::collection::vec(step, 0..150)
}

/// An executor, as the simulation sees it. [`HERE`] is never lost.
struct Model {
    local: bool,
    credit: usize,
    max_heavy: usize,
    /// The leases that it was assigned and has not answered.
    has: Vec<Lease>,
}

/// A core with everything around it, and the expected state.
struct World {
    core: SchedulerCore,
    now: Instant,
    known: u64,
    all_found: bool,
    heavy: BTreeSet<CaseId>,
    groups: BTreeMap<CaseId, MutexGroup>,
    executors: BTreeMap<ExecutorId, Model>,
    next_executor: u32,
    /// Leases that were answered, or lost with their executor.
    old: Vec<(ExecutorId, Lease)>,
    withdrawn: BTreeSet<LeaseId>,
    results: BTreeMap<CaseId, u32>,
    stopping: bool,
    over: Option<u64>,
    /// Number of reported attempts of each test that another one follows.
    again: BTreeMap<CaseId, u32>,
    reruns: RerunPolicy,
    limit: FailureLimit,
    /// Number of verdicts that count towards the limit.
    failures: u64,
    /// Number of infrastructure errors, which are among the `results`.
    given_up: u64,
    /// Whether each executor can run only one of the two builds.
    by_build: bool,
}

/// The duration by which the result of a withdrawn lease is recognized.
const WITHDRAWN_MARK: Duration = Duration::from_millis(101);

fn assert_not_withdrawn(result: &LeaseResult) {
    if let LeaseResult::Judged(judged) = result {
        assert_ne!(
            judged.run.output.duration, WITHDRAWN_MARK,
            "a result of a withdrawn lease counts"
        );
    }
}

fn is_serial(test: CaseId) -> bool {
    test.0.is_multiple_of(5)
}

fn is_alone(test: CaseId) -> bool {
    test.0.is_multiple_of(7)
}

fn build_of(test: CaseId) -> u32 {
    u32::from(test.0.is_multiple_of(2))
}

impl World {
    fn new(
        check_policy: CrossCheckPolicy,
        reruns: RerunPolicy,
        failure_limit: FailureLimit,
    ) -> Self {
        Self::with(SchedulerOptions {
            check_policy,
            reruns,
            failure_limit,
            ..SchedulerOptions::default()
        })
    }

    fn with(options: SchedulerOptions) -> Self {
        let SchedulerOptions {
            reruns,
            failure_limit: limit,
            by_build,
            ..
        } = options;
        // Early checks need a recorded duration.
        let options = SchedulerOptions {
            expected_duration: Box::new(|_| Some(Duration::from_millis(100))),
            ..options
        };
        let mut world = Self {
            core: SchedulerCore::new(options),
            now: Instant::now(),
            known: 0,
            all_found: false,
            heavy: BTreeSet::new(),
            groups: BTreeMap::new(),
            executors: BTreeMap::new(),
            next_executor: 0,
            old: Vec::new(),
            withdrawn: BTreeSet::new(),
            results: BTreeMap::new(),
            stopping: false,
            over: None,
            again: BTreeMap::new(),
            reruns,
            limit,
            failures: 0,
            given_up: 0,
            by_build,
        };
        if by_build {
            world.handle(Input::Candidates(CandidatePeers::UNKNOWN));
        }
        world.join(2, 1);
        world
    }

    /// Returns the build that an executor cannot run. This machine always lacks the same one.
    fn lacks(&self, executor: ExecutorId, local: bool) -> Option<u32> {
        let build = u32::from(local || executor.0.is_multiple_of(3));
        self.by_build.then_some(build)
    }

    fn join(&mut self, credit: usize, max_heavy: usize) {
        let executor = ExecutorId(self.next_executor);
        self.next_executor += 1;
        let local = executor == HERE;
        let place = if local {
            ExecutionPlace::Local
        } else {
            ExecutionPlace::Peer(format!("peer{}", executor.0))
        };
        self.executors.insert(
            executor,
            Model {
                local,
                credit,
                max_heavy: max_heavy.max(1),
                has: Vec::new(),
            },
        );
        self.handle(Input::Joined {
            executor,
            lacks: Vec::from_iter(self.lacks(executor, local)),
            place,
            credit,
            slots: credit.div_ceil(2),
            max_heavy,
        });
    }

    fn handle(&mut self, mut input: Input) {
        let mut effects = Vec::new();
        let was_over = self.over.is_some();
        // The end of a withdrawn lease may release another attempt's verdict, so mark its result.
        if let Input::Executor(event) = &mut input
            && let ExecutorEventKind::Finished {
                lease,
                ending: LeaseResult::Judged(judged),
            } = &mut event.kind
            && self.withdrawn.contains(lease)
        {
            judged.run.output.duration = WITHDRAWN_MARK;
        }
        self.core.handle(self.now, input, &mut effects);
        assert!(
            !was_over || effects.is_empty(),
            "something happens after the end: {effects:?}"
        );
        for effect in effects {
            match effect {
                Effect::Assign { executor, leases } => self.assigned(executor, leases),
                Effect::Withdraw { executor, leases } => {
                    let executor = self
                        .executors
                        .get(&executor)
                        .expect("a withdrawal for nobody");
                    for lease in leases {
                        assert!(
                            executor.has.iter().any(|has| has.id == lease),
                            "it does not have it"
                        );
                        assert!(self.withdrawn.insert(lease), "withdrawn twice");
                    }
                }
                Effect::StopExecutor { executor, .. } if !self.stopping => {
                    assert_ne!(executor, HERE, "this machine is never given up");
                    self.remove(executor);
                }
                Effect::Tell(AggregatorMsg::Rerun { test, attempt }) => {
                    assert_not_withdrawn(&attempt.ending);
                    assert_eq!(
                        attempt.ending.as_expected(),
                        Some(false),
                        "good, and to be run again"
                    );
                    let again = self.again.entry(test).or_default();
                    *again += 1;
                    // The attempt alone comes on top of the limits.
                    assert!(
                        Some(*again - u32::from(is_serial(test))) <= self.reruns.count,
                        "run again too often"
                    );
                    let counted = self.again.keys().filter(|test| !is_serial(**test)).count();
                    assert!(counted as u64 <= self.reruns.max_tests, "too many tests");
                }
                Effect::Tell(AggregatorMsg::Verdict {
                    test,
                    attempt,
                    earlier,
                    cross_check,
                    ..
                }) => {
                    if !self.stopping {
                        assert_not_withdrawn(&attempt.ending);
                    }
                    let flaky = self.limit.flaky_counts && !earlier.is_empty();
                    let stands = cross_check
                        .is_none_or(|check| check.finding != CrossCheckFinding::Unconfirmed);
                    self.failures += u64::from(stands && (!attempt.as_expected() || flaky));
                    let again = self.again.get(&test).copied().unwrap_or_default() as usize;
                    assert!(
                        earlier.len() == again || earlier.len() + 1 == again,
                        "an attempt is lost"
                    );
                    *self.results.entry(test).or_default() += 1;
                }
                Effect::Tell(AggregatorMsg::GivenUp(error)) => {
                    self.given_up += 1;
                    *self.results.entry(error.test).or_default() += 1;
                }
                Effect::Tell(AggregatorMsg::Event(EventKind::Stopping(
                    StopReason::TooManyFailures(_),
                ))) => {
                    assert!(
                        self.has_too_many_failures(),
                        "stopped after {} failures",
                        self.failures
                    );
                    self.stopping = true;
                }
                Effect::Tell(AggregatorMsg::Over { not_run, .. }) => {
                    self.over = Some(not_run.len() as u64);
                }
                Effect::Stuck { .. } => panic!("stuck although one executor stays"),
                _ => {}
            }
        }
        assert!(
            self.results.values().all(|&results| results == 1),
            "a test has two results"
        );
        let ends = self.stopping || self.over.is_some();
        assert!(
            ends || !self.has_too_many_failures(),
            "it goes on after {} failures",
            self.failures
        );
    }

    /// Whether the run has ended, and each test has its verdict or was given up.
    fn is_complete(&self) -> bool {
        (self.over, self.results.len() as u64) == (Some(self.given_up), self.known)
    }

    fn has_too_many_failures(&self) -> bool {
        self.limit
            .failures
            .is_some_and(|limit| self.failures >= limit.get())
    }

    fn assigned(&mut self, executor: ExecutorId, leases: Vec<Lease>) {
        assert!(!self.stopping, "a lease after the stop");
        let lacks = self.lacks(executor, self.executors[&executor].local);
        let executor = self
            .executors
            .get_mut(&executor)
            .expect("a lease for nobody");
        for lease in leases {
            assert_ne!(Some(build_of(lease.test)), lacks, "the build does not fit");
            assert!(
                self.all_found || !is_alone(lease.test),
                "an ALONE test starts before the end"
            );
            let done = self.results.contains_key(&lease.test);
            assert!(!done, "a lease for a test that has its result");
            let twice = executor
                .has
                .iter()
                .any(|has| has.test == lease.test && !self.withdrawn.contains(&has.id));
            assert!(!twice, "the same test twice at one executor");
            executor.has.push(lease);
        }
        assert!(
            executor.has.len() <= executor.credit,
            "more leases than credit"
        );
        let heavy = executor
            .has
            .iter()
            .filter(|lease| self.heavy.contains(&lease.test))
            .count();
        assert!(heavy <= executor.max_heavy, "too many heavy tests at once");
        assert!(
            executor
                .has
                .iter()
                .filter(|lease| is_serial(lease.test))
                .count()
                <= 1,
            "two serial tests"
        );
        assert!(
            executor.has.len() == 1
                || !executor
                    .has
                    .iter()
                    .any(|lease| lease.is_solo_rerun || is_alone(lease.test)),
            "it is not alone"
        );
        let mut busy = BTreeSet::new();
        for lease in self.executors.values().flat_map(|executor| &executor.has) {
            let group = self.groups.get(&lease.test);
            assert!(
                group.is_none_or(|group| busy.insert(group)),
                "two tests of a group at once"
            );
        }
    }

    fn remove(&mut self, executor: ExecutorId) {
        let gone = self
            .executors
            .remove(&executor)
            .expect("an executor that was there");
        self.old
            .extend(gone.has.into_iter().map(|lease| (executor, lease)));
    }

    fn leased(&self) -> Vec<(ExecutorId, Lease)> {
        let of = |(&id, executor): (&ExecutorId, &Model)| {
            executor
                .has
                .iter()
                .map(move |&lease| (id, lease))
                .collect::<Vec<_>>()
        };
        self.executors.iter().flat_map(of).collect()
    }

    fn answer(&mut self, (executor, lease): (ExecutorId, Lease), how: How) {
        let has = &mut self.executors.get_mut(&executor).unwrap().has;
        has.retain(|other| other.id != lease.id);
        self.old.push((executor, lease));
        self.handle(event(
            executor,
            ExecutorEventKind::Finished {
                lease: lease.id,
                ending: ending(how),
            },
        ));
    }

    /// Picks one of the executors that may be lost.
    fn pick_executor(&self, index: usize) -> Option<ExecutorId> {
        let executors: Vec<_> = self
            .executors
            .keys()
            .copied()
            .filter(|&id| id != HERE)
            .collect();
        pick(&executors, index)
    }

    fn step(&mut self, step: Step) {
        match step {
            Step::Find { tests, slow } if !self.all_found => {
                let mut entries = Vec::new();
                for (heavy, group) in tests {
                    self.known += 1;
                    let id = CaseId(self.known * 3);
                    self.groups.extend(group.map(|group| (id, group)));
                    entries.push(TestEntry {
                        build: build_of(id),
                        suite: 0,
                        priority: None,
                        id,
                        slow,
                        heavy,
                        serial: is_serial(id),
                        alone: is_alone(id),
                        group,
                        history_key: 0,
                    });
                }
                self.heavy.extend(
                    entries
                        .iter()
                        .filter(|entry| entry.heavy)
                        .map(|entry| entry.id),
                );
                self.handle(Input::Found(entries));
            }
            Step::Find { .. } => {}
            Step::AllFound => {
                self.all_found = true;
                self.handle(Input::AllFound);
            }
            Step::Join { credit, max_heavy } => self.join(credit, max_heavy),
            Step::Credit { executor, credit } => {
                if let Some(executor) = self.pick_executor(executor) {
                    let entry = self.executors.get_mut(&executor).unwrap();
                    // The executor keeps the leases that it already has.
                    entry.credit = credit.max(entry.has.len());
                    self.handle(event(executor, ExecutorEventKind::Ready { credit }));
                }
            }
            Step::Start { lease } => {
                if let Some((executor, lease)) = pick(&self.leased(), lease) {
                    let name = UnjudgedFailure::nameless(lease.test, String::new()).name;
                    self.handle(event(executor, fake::started(lease.id, name)));
                }
            }
            Step::Finish { lease, how } => {
                if let Some(of) = pick(&self.leased(), lease) {
                    self.answer(of, how);
                }
            }
            Step::Lose { executor } => {
                if let Some(executor) = self.pick_executor(executor) {
                    self.remove(executor);
                    self.handle(event(
                        executor,
                        ExecutorEventKind::Lost {
                            reason: "lost".into(),
                        },
                    ));
                }
            }
            Step::Suspect { executor } => {
                // Only a connection can fall silent.
                if let Some(executor) = self.pick_executor(executor)
                    && !self.executors[&executor].local
                {
                    self.handle(event(executor, ExecutorEventKind::Suspected));
                }
            }
            Step::Recover { executor } => {
                if let Some(executor) = self.pick_executor(executor) {
                    self.handle(event(executor, ExecutorEventKind::Recovered));
                }
            }
            Step::Late { lease } => {
                if let Some((executor, lease)) = pick(&self.old, lease) {
                    let ending = ending(How::Fail);
                    self.handle(event(
                        executor,
                        ExecutorEventKind::Finished {
                            lease: lease.id,
                            ending,
                        },
                    ));
                }
            }
            Step::Wait { millis } => {
                self.now += Duration::from_millis(millis);
                self.handle(Input::Tick);
            }
            Step::Stop { kill } => {
                self.stopping = true;
                self.handle(Input::Stop {
                    reason: StopReason::Interrupted,
                    kill,
                });
            }
        }
    }

    /// Ends the run without further faults: all executors answer their leases.
    fn finish(&mut self) {
        self.step(Step::AllFound);
        for executor in 0..self.executors.len() {
            self.step(Step::Recover { executor });
        }
        while let Some(&of) = self.leased().first() {
            self.answer(
                of,
                if self.stopping {
                    How::Withdrawn
                } else {
                    How::Pass
                },
            );
            // With many executors, a test that is for one of them alone waits for the next sweep.
            if self.executors.len() > MAX_ALWAYS_SWEPT {
                self.step(Step::Wait { millis: 0 });
            }
        }
    }

    /// Ends the run on this machine alone: no peer ever answers again, and each is eventually
    /// declared lost.
    fn finish_alone(&mut self) {
        self.step(Step::AllFound);
        for _ in 0..10_000 {
            if self.over.is_some() {
                return;
            }
            match self
                .leased()
                .into_iter()
                .find(|(executor, _)| self.executors[executor].local)
            {
                Some(of) => self.answer(of, How::Pass),
                None => {
                    self.step(Step::Wait { millis: 10_000 });
                    self.step(Step::Lose { executor: 0 });
                }
            }
        }
        panic!("this machine makes no progress");
    }
}

fn pick<T: Copy>(from: &[T], index: usize) -> Option<T> {
    (!from.is_empty()).then(|| from[index % from.len()])
}

fn ending(how: How) -> LeaseResult {
    match how {
        How::Pass => LeaseResult::Judged(judged(Outcome::Pass, 100)),
        How::Fail => LeaseResult::Judged(judged(Outcome::Fail, 100)),
        How::Withdrawn => LeaseResult::Withdrawn,
        How::ExecutorError => executor_errors(),
    }
}

fn confirm() -> impl Strategy<Value = CrossCheckPolicy> {
    prop_oneof![
        Just(CrossCheckPolicy::On),
        Just(CrossCheckPolicy::Local),
        Just(CrossCheckPolicy::EnvironmentOnly),
        Just(CrossCheckPolicy::Off)
    ]
}

fn reruns() -> impl Strategy<Value = RerunPolicy> {
    (0..4_u32, 0..8_u64).prop_map(|(count, max_tests)| RerunPolicy {
        count: Some(count),
        max_tests,
        ..RerunPolicy::default()
    })
}

fn limit() -> impl Strategy<Value = FailureLimit> {
    (0..6_u64, any::<bool>(), 0..4_usize).prop_map(|(failures, flaky_counts, jobs)| FailureLimit {
        failures: NonZeroU64::new(failures),
        flaky_counts,
        local_slots: NonZeroUsize::new(jobs),
    })
}

/// Returns the usual configuration, with fewer cases if only a sample is wanted.
fn config() -> ProptestConfig {
    let cases = flotilla_messages::for_tests::sample(0..ProptestConfig::default().cases);
    ProptestConfig::with_cases(cases.count() as u32)
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn every_test_gets_exactly_one_result_while_one_executor_stays(
        steps in steps(), confirm in confirm(), reruns in reruns(), alone in any::<bool>(),
    ) {
        let mut world = World::new(confirm, reruns, FailureLimit::default());
        for step in steps {
            world.step(step);
        }
        if alone { world.finish_alone() } else { world.finish() }
        prop_assert!(world.is_complete());
    }

    #[test]
    fn every_test_gets_exactly_one_result_among_many_executors(
        steps in steps(), confirm in confirm(), reruns in reruns(), credits in prop::collection::vec(0..2_usize, 24),
    ) {
        let mut world = World::new(confirm, reruns, FailureLimit::default());
        credits.into_iter().for_each(|credit| world.join(credit, 1));
        for step in steps {
            world.step(step);
        }
        world.finish_alone();
        prop_assert!(world.is_complete());
    }

    #[test]
    fn without_local_jobs_every_test_gets_one_result_or_one_infrastructure_error(
        steps in steps(), reruns in reruns(),
    ) {
        let mut world = World::with(SchedulerOptions { reruns, ..SchedulerOptions::default() });
        world.handle(event(HERE, ExecutorEventKind::Ready { credit: 0 }));
        for step in steps {
            world.step(step);
        }
        while world.executors.len() > 1 {
            world.step(Step::Lose { executor: 0 });
        }
        world.join(2, 1);
        for _ in 0..20 {
            world.step(Step::Wait { millis: 10_000 });
            world.finish();
        }
        prop_assert!(world.is_complete());
    }

    #[test]
    fn a_build_that_this_machine_lacks_gets_its_results_from_peers(
        steps in steps(), check_policy in confirm(), reruns in reruns(),
    ) {
        let mut world = World::with(SchedulerOptions { reruns, check_policy, by_build: true, ..SchedulerOptions::default() });
        for step in steps {
            world.step(step);
        }
        while world.executors.len() > 1 {
            world.step(Step::Lose { executor: 0 });
        }
        // Of two peers in a row, at least one fits the build that this machine lacks.
        world.join(2, 1);
        world.join(2, 1);
        world.handle(Input::Candidates(CandidatePeers::default()));
        for _ in 0..20 {
            world.step(Step::Wait { millis: 10_000 });
            world.finish();
        }
        prop_assert!(world.is_complete());
    }

    #[test]
    fn a_run_stops_at_its_limit_of_failures_and_not_before(
        steps in steps(), confirm in confirm(), reruns in reruns(), limit in limit(), alone in any::<bool>(),
    ) {
        let mut world = World::new(confirm, reruns, limit);
        for step in steps {
            // A scheduler that is done does not count tests found later.
            if world.over.is_none() || !matches!(step, Step::Find { .. }) {
                world.step(step);
            }
        }
        if alone { world.finish_alone() } else { world.finish() }
        prop_assert_eq!(world.over, Some(world.known - world.results.len() as u64 + world.given_up));
        prop_assert!(world.stopping || world.results.len() as u64 == world.known);
    }

    #[test]
    fn a_stopped_run_ends_once_its_leases_are_answered(
        steps in steps(), at in any::<prop::sample::Index>(), kill in any::<bool>(), reruns in reruns(),
    ) {
        let mut world = World::new(CrossCheckPolicy::Local, reruns, FailureLimit::default());
        let at = at.index(steps.len() + 1);
        for (position, step) in steps.into_iter().enumerate() {
            if position == at {
                world.step(Step::Stop { kill });
            }
            // A scheduler that is done does not count tests found later.
            if world.over.is_none() || !matches!(step, Step::Find { .. }) {
                world.step(step);
            }
        }
        world.step(Step::Stop { kill: true });
        world.finish();
        prop_assert_eq!(world.over, Some(world.known - world.results.len() as u64 + world.given_up));
    }
}

#[test]
fn many_tests_go_through_one_by_one() {
    go_through_one_by_one(100);
}

#[test]
#[ignore = "slow: .ci/full long"]
fn a_million_tests_go_through_one_by_one() {
    go_through_one_by_one(1000);
}

fn go_through_one_by_one(thousands: u64) {
    let mut core = SchedulerCore::new(SchedulerOptions::default());
    let mut effects = Vec::new();
    for batch in 0..thousands {
        let entries = plain(batch * 1000..(batch + 1) * 1000);
        core.handle(Instant::now(), Input::Found(entries), &mut effects);
        effects.clear();
    }
    core.handle(Instant::now(), Input::AllFound, &mut effects);
    let joined = Input::Joined {
        executor: HERE,
        lacks: Vec::new(),
        place: ExecutionPlace::Local,
        credit: 16,
        slots: 8,
        max_heavy: 1,
    };
    core.handle(Instant::now(), joined, &mut effects);
    let mut lease = 0;
    while !effects
        .iter()
        .any(|effect| matches!(effect, Effect::Tell(AggregatorMsg::Over { .. })))
    {
        effects.clear();
        lease += 1;
        let lease = LeaseId(lease);
        core.handle(
            Instant::now(),
            event(
                HERE,
                ExecutorEventKind::Finished {
                    lease,
                    ending: not_started(),
                },
            ),
            &mut effects,
        );
    }
    assert_eq!(lease, thousands * 1000);
}
