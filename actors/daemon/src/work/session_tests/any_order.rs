//! Inputs in any order.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_messages::port::work::MAX_NEWS;
use proptest::prelude::*;

use super::*;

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
    Surveyed(bool),
    Stored(bool),
    Prepared,
    Lacking,
    Started(usize),
    Finished(usize, u8),
    Claimed(u16),
    Others(bool),
    Drain(bool),
    Recalled(usize),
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
        20 => any::<bool>().prop_map(Step::Surveyed),
        20 => any::<bool>().prop_map(Step::Stored),
        20 => Just(Step::Prepared),
        10 => Just(Step::Lacking),
        60 => (0..9_usize).prop_map(Step::Started),
        90 => ((0..9_usize), (0..5_u8)).prop_map(|(at, how)| Step::Finished(at, how)),
        30 => (0..4_u16).prop_map(Step::Claimed),
        20 => any::<bool>().prop_map(Step::Others),
        10 => prop::bool::weighted(0.2).prop_map(Step::Drain),
        20 => (0..9_usize).prop_map(Step::Recalled),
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
                Effect::Send(WorkMessage::News(news)) => {
                    prop_assert!((1..=MAX_NEWS).contains(&news.len()));
                    for news in news {
                        match news {
                            RemoteNews::Started { lease, .. } => {
                                prop_assert!(self.out.contains(lease))
                            }
                            RemoteNews::Finished { lease, .. } => {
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
        0 => judged(Outcome::Fail, NEWS_BYTES / 2),
        1 => LeaseResult::Unable {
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
                Step::Surveyed(all) => {
                    bench.input(Input::Surveyed(if all { vec![] } else { vec![Digest::of(b"x")] }))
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
                Step::Others(others) => bench.input(Input::Others(others)),
                Step::Drain(on) => bench.input(Input::Drain(on)),
                Step::Recalled(at) => match running.get(at).filter(|lease| !witness.pool[lease]) {
                    Some(lease) => {
                        witness.pool.remove(lease);
                        bench.input(recalled(*lease))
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
            // Once the pool has finished its leases, everything is answered.
            while let Some((&lease, _)) = witness.pool.first_key_value() {
                witness.pool.remove(&lease);
                let effects = bench.input(passed(lease));
                witness.see(&effects)?;
            }
            let effects = bench.pass(NEWS_WAIT);
            witness.see(&effects)?;
            if !witness.over {
                prop_assert!(witness.out.is_empty(), "not answered: {:?}", witness.out);
                prop_assert_eq!(witness.answered, witness.leased);
            }
        }
    }
}
