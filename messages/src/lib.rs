//! The values that Flotilla's crates exchange.
//!
//! This crate holds values only: no socket, no clock, no file. `suites` makes [`TestCase`]s and `actors` runs them;
//! the two meet only in [`TestCase`], in the trait [`Cases`], and where a command lists tests ([`ListRunner`]).
//!
//! | module | holds |
//! |---|---|
//! | [`case`] | [`TestCase`]: everything a machine needs to run one test; [`Cases`]: the tests of a run |
//! | [`process_setup`] | how the process of a test differs from a plain one |
//! | [`content`] | everything besides the engine that affects a test's outcome |
//! | [`changed`] | the files of an attempt that changed under the run |
//! | [`name`] | the names of a test, and their one printed form |
//! | [`skip`] | why a test is skipped |
//! | [`outcome`] | what a process did ([`Output`]) and how it is classified ([`Outcome`], [`Verdict`]) |
//! | [`denial`] | signs in an output that a test ran into the confinement of a peer |
//! | [`fingerprint`] | public keys: their encoding, their fingerprints, and how a prefix is resolved |
//! | [`statement`] | which keys a key approves, signed |
//! | [`handover`] | that a new key replaces an old one, signed by both |
//! | [`mod@judge`] | from output to outcome, one file per kind of judge |
//! | [`event`] | the one event type that feeds every reporter |
//! | [`header`] | what a run is about to do |
//! | [`summary`] | how far a run is, and how it went |
//! | [`conclusion`] | what a run amounts to: the source of the exit code and of every report |
//! | [`run_end`] | all that a run's last event tells |
//! | [`datagram`] | the signed UDP datagrams by which peers find each other |
//! | [`confinement`] | how well a machine confines the tests of its clients |
//! | [`label`] | what a machine calls itself |
//! | [`pairing`] | the code that two people compare before their machines trust each other |
//! | [`recipe`] | files that are put together for a test where it runs |
//! | [`listing`] | commands that list tests, and the trait [`ListRunner`] that runs them |
//! | [`placement`] | why a test was given to an executor |
//! | [`warm`] | several tests in one process of an engine |
//! | [`amount`] | formats amounts for users |
//! | [`quoted`] | names of tests in quotes, where they could mean something else |
//! | [`shell_words`] | commands for pasting into a shell |
//! | [`file_times`] | when the times of a file prove that it has not changed |
//! | [`hash`] | the hash that identifies a test across runs |
//! | [`nearest`] | the known name that a person may have meant |
//! | [`untrusted`] | text from other machines, made fit for a log, a terminal and a report |
//! | [`inputs`] | the files a run needs, by content: digests, directories, packs |
//! | [`wire`] | frames: length, snappy, CBOR, and their limits |
//! | [`packet`] | a client's signed request that a peer run its tests |
//! | [`ticket`] | a client's signed permission for one peer to fetch blobs from another |
//! | [`port`] | the messages of the Local, Work and Status ports |

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

pub mod amount;
mod arg;
pub mod case;
pub mod changed;
pub mod conclusion;
pub mod confinement;
pub mod content;
pub mod datagram;
pub mod denial;
pub mod event;
pub mod file_times;
pub mod fingerprint;
#[cfg(any(test, feature = "for-tests"))]
pub mod for_tests;
pub mod handover;
pub mod hash;
pub mod header;
pub mod inputs;
pub mod judge;
pub mod label;
pub mod listing;
pub mod name;
pub mod nearest;
pub mod outcome;
pub mod packet;
pub mod pairing;
pub mod placement;
pub mod port;
pub mod process_setup;
pub mod progress;
pub mod quoted;
pub mod recipe;
pub mod reporter;
pub mod run_end;
pub mod shell_words;
pub mod skip;
pub mod statement;
pub mod summary;
pub mod ticket;
pub mod untrusted;
pub mod warm;
pub mod wire;

pub use case::{
    Arg, CaseId, Cases, Entry, Expectation, MarkedFlaky, Program, SetupCommand, TestCase,
    TestGroup, Trial, Unrunnable,
};
pub use changed::ChangedInputs;
pub use conclusion::{Conclusion, Omission, RunOutcome};
pub use confinement::Extent;
pub use content::TestContent;
pub use datagram::{Datagram, DatagramError, DatagramKind, Presence};
pub use event::{Event, EventKind, PeerNews, PeerPart, Shortcut, TestReport, Times};
pub use fingerprint::Fingerprint;
pub use hash::history_key;
pub use header::{BuildHeader, Forecast, Rounds, RunHeader};
pub use judge::{
    Checks, Compare, ExitRule, Judge, Judgement, Negative, NodeJudge, NodeTemplate, Patterns,
    Phase, SkipRule, Stream, TemplateRules, Uncaught,
};
pub use label::{Label, MachineName};
pub use listing::{ListCommand, ListOutput, ListRunner};
pub use name::TestName;
pub use outcome::{Captured, Exit, LeftBehind, Memory, Outcome, Output, Verdict};
pub use placement::{Place, Placement, Why};
pub use process_setup::{ProcessSetup, Streams, Supplied};
pub use progress::{Moment, Progress};
pub use recipe::{Part, Recipe, RecipeError};
pub use reporter::{OutputViewer, PrintedTo, Reporter};
pub use run_end::{FlakyTest, InfraError, PeerShare, RunEnd};
pub use skip::{Skip, SkippedTest};
pub use summary::{Asked, Counts, RunStats, RunStatus, RunningTest, StopReason, Summary};
pub use untrusted::{untrusted_lines, untrusted_text, with_bytes_shown};
pub use warm::{WarmRun, Warmth};
