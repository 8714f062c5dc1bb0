//! The scheduler decides which executor runs which test.
//!
//! Executors pull: each reports how many leases it takes at a time, and gets the next tests, the longest first, as it
//! returns them. Towards the end each gets only its share, and an idle executor takes over from a busy one.
//!
//! | file | holds |
//! |---|---|
//! | `core` | the decisions: a state machine without clock, thread or actor; its children are parts of it |
//! | `core/assign` | which executor gets the waiting tests |
//! | `core/relieve` | what idle executors take from others near the end |
//! | `core/confirm` | whether an unexpected result of a peer counts, and whether the peer gets more tests |
//! | `core/rerun` | which tests run again because their outcome was unexpected |
//! | `core/changed` | failures with changed inputs, which a peer repeats with the scanned content |
//! | `core/unable` | what becomes of tests that an executor cannot run |
//! | `core/hand_back` | tests of groups that should run elsewhere |
//! | `core/lost` | what becomes of the tests of lost executors |
//! | `core/unrun` | verdicts that no executor gives |
//! | `core/explain` | why each test went where it did (`--explain`) |
//! | `table`, `length` | the tests, thirteen bytes each, and how long they are expected to take |
//! | `constraint` | what keeps a test from running beside others |
//! | `leases` | which executor has which test, and how many attempts a test has had |
//! | `executors`, `executor` | the executors, and the load and measured speed of each |
//! | `sweeps` | when all executors are looked at, which keeps the cost per lease flat |
//! | `confirmations` | results that are being confirmed, and how reliable they show each peer to be |
//! | `reruns` | the tests that run again |
//! | `refusals` | which executors were unable to run which tests |
//! | `absences` | peers that are away, and may yet run those tests |
//! | `unrun_verdicts` | verdicts without an executor's result that wait for their test cases |
//! | `strikes` | tests that were running when executors died |
//! | `failures` | how many tests have failed, and whether that ends the run |
//! | `explanations`, `orders` | explanations and orders, collected during an input and sent at its end |
//! | `ending` | whether and when the run was stopped |
//! | `effect` | the inputs and effects of the core |
//! | `policy` | the run's options, and durations from earlier runs |
//! | `actor` | [`Scheduler`], the actor around the core |
//! | `lister` | the thread on which tests are found |
//! | `case_reader` | the thread that reads test cases for verdicts that no executor gives |

mod absences;
mod actor;
mod case_reader;
mod confirmations;
mod constraint;
mod core;
mod effect;
#[cfg(test)]
mod efficiency;
mod ending;
mod executor;
mod executors;
mod explanations;
mod failures;
mod leases;
mod length;
mod lister;
mod orders;
mod policy;
mod refusals;
mod reruns;
#[cfg(test)]
mod simulation;
mod strikes;
mod sweeps;
mod table;
mod unrun_verdicts;

pub use absences::Candidates;
pub use actor::{HowMany, Join, PeersWanted, Rated, Rates, Scheduler, Stop, TimeLeft};
pub use core::SchedulerCore;
pub use effect::{CaseRead, Effect, Input, ReadCase};
pub use lister::Listing;
pub use policy::{
    AUTO_CONFIRMED, ConfirmFailures, FailureLimit, History, INFRA_RETRIES, NoHistory, Reruns,
};
