//! The values that Flotilla's crates exchange. This crate has no socket, no clock and no file.
//!
//! # A tour
//!
//! **From a tree to a result.** A suite lists its tests as [`Cases`], and makes a [`TestCase`] for each: a command with
//! paths relative to the root, perhaps a [`Recipe`] for a file that is put together where the test runs, and the
//! [`Judge`] for its output. A machine runs the case and gets an [`Output`], from which the crate `flotilla-judge` makes a
//! [`Judgement`]. The suites and the code that runs tests do not know each other: they meet only in these types.
//!
//! **From results to reports.** All that happens in a run is an [`Event`], and every [`Reporter`] gets the same ones. A
//! [`TestReport`] has the verdict on one test with its evidence. The last event has the [`RunEnd`], whose [`Conclusion`]
//! gives the exit code.
//!
//! **Between machines.** Machines find each other by a signed [`Datagram`] or [`hint`], and are known by the
//! [`Fingerprint`] of their key. They trust each other after [`pairing`], and tell others so in a [`statement`]. A client asks for work
//! with a signed [`packet`], and sends its files as [`inputs`]. The messages of each [`port`] travel in the frames of
//! [`wire`]. Whatever text comes from another machine is [`untrusted`].
//!
//! Every crate depends on this one, so an edit here rebuilds them all. Code that only one crate needs belongs there.

pub mod amount;
pub mod case;
pub mod confinement;
pub mod datagram;
pub mod diagnosis;
pub mod event;
mod exec_settings;
mod failure;
pub mod file_times;
pub mod fingerprint;
#[cfg(any(test, feature = "for-tests"))]
pub mod for_tests;
pub mod hash;
pub mod hint;
pub mod inputs;
pub mod judge;
pub mod listing;
pub mod name;
pub mod nearest;
pub mod outcome;
pub mod output;
pub mod packet;
pub mod pairing;
mod place;
pub mod port;
pub mod progress;
mod reason;
pub mod recipe;
pub mod run;
pub mod shell_words;
mod ssh_host;
pub mod statement;
pub mod subtests;
mod system;
pub mod ticket;
pub mod untrusted;
pub mod wire;

pub use case::service::{self, Service};
pub use case::warm::{self, WarmRun};
pub use case::{
    Arg, CaseId, Expectation, LeaseId, MarkedFlaky, ProcessSetup, Program, SetupCommand, SmokeTest,
    SmokeTestKind, Streams, Supplied, TestCase, TestContent,
};
pub use confinement::Extent;
pub use datagram::{Datagram, DatagramError, DatagramKind, Presence};
pub use diagnosis::{Baseline, Comparison, Diagnosis, SourceExcerpt, Stacks};
pub use event::{
    ChangedInputs, Event, EventKind, OutputViewer, PeerNews, PeerPart, Placement, PrintedTo,
    Reporter, Shortcut, TestReport, Times, Why,
};
pub use exec_settings::ExecSettings;
pub use failure::{Failure, Likeness, Symptoms};
pub use fingerprint::Fingerprint;
pub use hash::history_key;
pub use judge::{
    Checks, Compare, CompareBy, CrashRule, ExitRule, InlineOutput, Judge, Judgement, Negative,
    NodeJudge, NodeTemplate, Patterns, Phase, Replacement, SkipRule, Stream, Tap, TemplateRules,
    Uncaught,
};
pub use listing::{
    Cases, Entry, Labels, ListCommand, ListOutput, ListRunner, Priority, Skip, SkippedTest,
    StartError, TestGroup, Unrunnable,
};
pub use name::TestName;
pub use outcome::{Outcome, Verdict};
pub use output::{Captured, Exit, LeftBehind, Memory, Output};
pub use pairing::{Label, MachineName};
pub use place::Place;
pub use progress::{Moment, Progress};
pub use reason::{Reason, SourceLine, is_vague};
pub use recipe::{Part, Recipe, RecipeError};
pub use run::{
    Asked, BuildHeader, Conclusion, Counts, ExitCode, FlakyTest, Forecast, InfraError, Omission,
    PeerShare, Rounds, RunEnd, RunHeader, RunOutcome, RunStats, RunStatus, RunningTest, StopReason,
    Summary,
};
pub use ssh_host::SshHost;
pub use subtests::{Subtest, SubtestExpectation, SubtestRule, SubtestStatus, Subtests};
pub use system::System;
pub use untrusted::{untrusted_lines, untrusted_text, with_bytes_shown};

/// The environment variable with the secret by which workers join a run. No test inherits it.
pub const JOIN_SECRET_VARIABLE: &str = "FLOTILLA_JOIN_SECRET";

/// Tells serde that a field need not be sent.
fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}
