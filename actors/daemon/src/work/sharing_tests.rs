//! Jobs on a simulated machine, whose job processes run whatever they are given.

use proptest::prelude::*;

use super::*;

/// A run. Times are in milliseconds.
#[derive(Clone, Debug, Default)]
struct Run {
    begins: u64,
    tests: u64,
    length: u64,
    exclusion: Option<Exclusion>,
    /// The leases that wait in its job process, and those that run, with their ends.
    queue: VecDeque<u64>,
    running: Vec<(u64, u64)>,
    /// When its results came, from its beginning.
    results: Vec<u64>,
}

fn run(begins: u64, tests: u64, length: u64) -> Run {
    Run {
        begins,
        tests,
        length,
        ..Run::default()
    }
}

fn link(number: usize) -> LinkId {
    LinkId::Accepted(number as u64)
}

fn take(sharing: &mut Sharing, input: Input) -> Vec<Allotment> {
    let mut effects = Vec::new();
    sharing.handle(Instant::now(), input, &mut effects);
    effects
        .into_iter()
        .map(|(_, allotment)| allotment)
        .collect()
}

/// Returns the times of the results of each run. Checks at each moment what runs together.
fn simulate(slots: u16, mut runs: Vec<Run>) -> Vec<Vec<u64>> {
    let mut sharing = Sharing::new(slots, false);
    let zero = Instant::now();
    let mut next = Some(0);
    while let Some(now) = next {
        let mut demands = VecDeque::new();
        for (number, run) in runs.iter_mut().enumerate() {
            if run.begins == now {
                demands.push_back((number, Demand::Ready(run.tests)));
                demands.extend(
                    (0..run.tests)
                        .map(|lease| (number, Demand::Waits(lease, run.exclusion.clone()))),
                );
            }
            for (lease, _) in run.running.extract_if(.., |(_, end)| *end == now) {
                run.results.push(now - run.begins);
                demands.push_back((number, Demand::Ended(lease)));
            }
        }
        while let Some((number, demand)) = demands.pop_front() {
            let mut effects = Vec::new();
            sharing.handle(
                zero + Duration::from_millis(now),
                Input::Job(link(number), demand),
                &mut effects,
            );
            for (to, allotment) in effects {
                let to = (0..).find(|number| link(*number) == to).unwrap();
                match allotment {
                    Allotment::Start(lease) => runs[to].queue.push_back(lease),
                    Allotment::Recall => {
                        demands.extend(
                            runs[to]
                                .queue
                                .drain(..)
                                .map(|lease| (to, Demand::Recalled(lease))),
                        );
                    }
                    Allotment::Share(_) => {}
                }
            }
        }
        for run in &mut runs {
            let count = run.queue.len().min(usize::from(slots) - run.running.len());
            run.running.extend(
                run.queue
                    .drain(..count)
                    .map(|lease| (lease, now + run.length)),
            );
        }
        check(slots.into(), &runs, now);
        let times = runs
            .iter()
            .flat_map(|run| run.running.iter().map(|(_, end)| *end).chain([run.begins]));
        next = times.filter(|time| *time > now).min();
    }
    assert!(
        runs.iter().all(|run| run.results.len() as u64 == run.tests),
        "each test runs once"
    );
    runs.into_iter().map(|run| run.results).collect()
}

fn check(slots: usize, runs: &[Run], now: u64) {
    let running: Vec<_> = runs
        .iter()
        .flat_map(|run| run.running.iter().map(|_| &run.exclusion))
        .collect();
    let waits =
        |run: &Run| run.begins <= now && run.results.len() + run.running.len() < run.tests as usize;
    assert!(running.len() <= slots);
    assert!(
        running.len() == slots || !runs.iter().any(|run| run.exclusion.is_none() && waits(run)),
        "a slot idles"
    );
    let exclusions = || running.iter().copied().flatten();
    let heavy: Vec<_> = exclusions()
        .filter_map(|exclusion| exclusion.max_heavy)
        .collect();
    assert!(heavy.iter().all(|most| heavy.len() <= usize::from(*most)));
    let mut groups = BTreeSet::new();
    assert!(
        exclusions()
            .flat_map(|exclusion| &exclusion.group)
            .all(|group| groups.insert(group))
    );
}

/// Regression: it waited for the whole long run.
#[test]
fn a_short_run_gets_half_of_the_machine_however_long_the_other_tests_are() {
    for (slots, length) in [(2, 200), (1, 200), (1, 1000), (3, 200)] {
        let results = simulate(slots, vec![run(0, 300, length), run(2050, 30, 100)]);
        let twice_alone = 6000 / u64::from(slots);
        assert!(
            results[1][29].abs_diff(twice_alone) <= 2 * length,
            "{slots}, {length}: {:?}",
            results[1]
        );
    }
}

#[test]
fn more_jobs_than_slots_take_turns() {
    for results in simulate(2, (0..8).map(|number| run(number, 20, 200)).collect()) {
        assert!(results[0] <= 1000 && results[19] >= 14_000, "{results:?}");
    }
}

#[test]
fn the_shorter_job_goes_first_within_a_turn() {
    let results = simulate(1, vec![run(0, 1, 10), run(1, 100, 10), run(1, 5, 10)]);
    assert!(results[2][4] < results[1][1], "{results:?}");
}

#[test]
fn a_stream_of_new_jobs_starves_nobody() {
    let new = (1..100).map(|number| run(number * 100 - 50, 1, 100));
    assert!(simulate(1, [run(0, 5, 100)].into_iter().chain(new).collect())[0][4] < 5000);
}

#[test]
fn a_lone_job_has_a_queue_until_somebody_else_needs_a_slot() {
    for other in [
        Input::Claimed(1),
        Input::Job(link(1), Demand::Waits(0, None)),
    ] {
        let mut sharing = Sharing::new(2, true);
        (0..2).for_each(|job| drop(take(&mut sharing, Input::Job(link(job), Demand::Ready(0)))));
        for lease in 0..50 {
            assert_eq!(
                take(
                    &mut sharing,
                    Input::Job(link(0), Demand::Waits(lease, None))
                ),
                [Allotment::Start(lease)]
            );
        }
        assert_eq!(take(&mut sharing, other).last(), Some(&Allotment::Recall));
    }
}

#[test]
fn a_network_namespace_frees_groups_and_serial_tests_from_the_local_run_but_not_heavy_tests() {
    let group = Exclusion {
        group: Some("db".into()),
        ..Exclusion::default()
    };
    let heavy = Exclusion {
        max_heavy: Some(1),
        ..Exclusion::default()
    };
    let serial = Exclusion {
        serial: true,
        ..Exclusion::default()
    };
    for (exclusion, isolated, waits) in [
        (&group, false, true),
        (&group, true, false),
        (&heavy, true, true),
        (&serial, false, true),
        (&serial, true, false),
    ] {
        let mut sharing = Sharing::new(2, isolated);
        take(&mut sharing, Input::Job(link(0), Demand::Ready(0)));
        take(
            &mut sharing,
            Input::Local(link(0), vec![(1, exclusion.clone())]),
        );
        let lease = Input::Job(link(0), Demand::Waits(7, Some(exclusion.clone())));
        assert_eq!(take(&mut sharing, lease).is_empty(), waits);
        let next = Input::Local(link(0), vec![(2, exclusion.clone())]);
        assert_eq!(take(&mut sharing, next) == [Allotment::Start(7)], waits);
        assert_eq!(sharing.permits(link(0)).is_empty(), waits);
        take(&mut sharing, Input::JobEnded(link(0)));
        assert_eq!(sharing.permits(link(0)), [2]);
    }
}

fn any_run() -> impl Strategy<Value = Run> {
    let group = prop::sample::select(vec![None, Some("a".to_owned()), Some("b".to_owned())]);
    let exclusion = (prop::option::of(1..4_u16), group).prop_map(|(max_heavy, group)| Exclusion {
        max_heavy,
        group,
        serial: false,
    });
    (
        0..900_u64,
        1..15_u64,
        1..300_u64,
        prop::option::of(exclusion),
    )
        .prop_map(|(begins, tests, length, exclusion)| Run {
            exclusion,
            ..run(begins, tests, length)
        })
}

proptest! {
    #[test]
    fn all_tests_run_and_never_too_many_together(slots in 1..5_u16, runs in prop::collection::vec(any_run(), 1..6)) {
        simulate(slots, runs);
    }
}
