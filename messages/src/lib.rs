//! The data types shared by all of Flotilla's crates: test cases, results, events and wire
//! messages. This crate performs no network or file I/O, and never reads the clock.
//!
//! # A tour
//!
//! **From a checkout to a result.** A suite lists its tests through a [`TestCaseProvider`], and builds a [`TestCase`]
//! for each. A case consists of a command with paths relative to the root, an optional [`FileRecipe`]
//! for a file that is generated where the test runs, and the [`Judge`] for its output. Running a
//! case produces a [`ProcessOutput`], which the `flotilla-judge` crate turns into a [`Judgement`]. Suites
//! and executors do not depend on each other; these types are their only interface.
//!
//! **From results to reports.** Everything that happens in a run is an [`Event`], and every
//! [`Reporter`] receives the same events. A [`TestReport`] contains one test's verdict and the
//! evidence for it. The last event carries the [`RunEnd`], whose [`RunConclusion`] determines the exit
//! code.
//!
//! **Between machines.** Machines discover each other through a signed [`Datagram`] or [`hint`],
//! and are identified by the [`Fingerprint`] of their key. They establish trust by [`pairing`], and
//! publish it in a [`statement`]. A client submits work in a signed [`packet`], and sends its files
//! as [`inputs`]. The messages for each [`port`] are framed by [`wire`]. Any text from another
//! machine is [`untrusted`].
//!
//! Every crate depends on this one, so an edit here rebuilds them all. Code that only one crate
//! needs belongs there.

pub mod amount;
pub mod case;
pub mod confinement;
mod cross_check;
pub mod datagram;
pub mod diagnosis;
pub mod event;
mod exec_settings;
mod failure;
mod failure_conditions;
pub mod file_times;
pub mod fingerprint;
#[cfg(any(test, feature = "for-tests"))]
pub mod for_tests;
pub mod hash;
pub mod hint;
mod host_port;
pub mod inputs;
pub mod judge;
pub mod listing;
pub mod name;
pub mod outcome;
pub mod output;
pub mod packet;
pub mod pairing;
mod place;
pub mod port;
mod probe;
pub mod progress;
mod reason;
pub mod recipe;
pub mod run;
pub mod shell_words;
mod ssh_host;
pub mod statement;
pub mod subtests;
pub mod suggestion;
mod system;
pub mod text_file;
pub mod untrusted;
pub mod wire;
pub mod wording;

pub use case::fork_server;
pub use case::service::{self, TestService};
pub use case::warm::{self, WarmRunSpec};
pub use case::{
    CaseId, CommandArg, ExecutorValue, FlakyAnnotation, LeaseId, ProcessSetup, SetupCommand,
    SmokeTest, SmokeTestKind, StreamSetup, TestCase, TestExpectation, TestProgram,
};
pub use confinement::ConfinementLevel;
pub use cross_check::{CrossCheck, CrossCheckFinding};
pub use datagram::{Datagram, DatagramError, DatagramKind, SenderPresence};
pub use diagnosis::{Baseline, BaselineComparison, FailureDiagnosis, SourceExcerpt, StackTraces};
pub use event::{
    ChangedInputs, Event, EventKind, OutputViewer, OverheadTimes, PeerRole, PeerRoleChange,
    Reporter, ResultSource, StandardStream, TestPlacement, TestReport,
};
pub use exec_settings::{ExecSettings, ForkPolicy};
pub use failure::{FailureMatch, FailureSignature, FailureSymptoms};
pub use failure_conditions::FailureConditions;
pub use fingerprint::Fingerprint;
pub use hash::history_key;
pub use host_port::split_port;
pub use judge::{
    ComparisonMethod, CrashRule, ErrorPhase, ExitRule, ExpectedError, InlineExpectedOutput, Judge,
    Judgement, LineComparisonRules, NodeJudge, NodeOutputTemplate, OutputChecks, OutputComparison,
    OutputDiff, OutputPatterns, OutputReplacement, OutputStream, OutputTemplateRules, SelfSkipRule,
    TapRules, UncaughtErrorFormat,
};
pub use listing::{
    HostFileSkips, ListCommand, ListCommandError, ListCommandRunner, ListOutput, MutexGroup,
    SkipCause, SkippedTest, StartPriority, SuiteId, TestCaseProvider, TestEntry, TestLabels,
    UnrunnableTest,
};
pub use name::TestName;
pub use outcome::{Outcome, Verdict};
pub use output::{CapturedStream, GoogleTestResult, LeakedProcess, ProcessExit, ProcessOutput};
pub use pairing::{MachineLabel, MachineName};
pub use place::ExecutionPlace;
pub use probe::{ProbeCommand, SuiteEnv};
pub use progress::{ProgressTracker, Timestamp};
pub use reason::{FailureReason, FailureReasonKind, SourceLine, is_regex_literal, is_vague};
pub use recipe::{FileRecipe, RecipeError, RecipePart};
pub use run::{
    BuildHeader, ExitCode, ExpectedCounts, FlakyTest, InfraError, KeyPressResponse,
    PeerContribution, RepeatCount, RunConclusion, RunEnd, RunHeader, RunOmission, RunOutcome,
    RunStats, RunStatus, RunSummary, RunningTest, StopReason, VerdictCounts,
};
pub use ssh_host::SshHost;
pub use subtests::{SubtestExpectation, SubtestResult, SubtestResults, SubtestRule, SubtestStatus};
pub use system::OperatingSystem;
pub use untrusted::{untrusted_lines, untrusted_text, with_bytes_shown};

/// The environment variable holding the secret that workers use to join a run. Tests never inherit
/// it.
pub const JOIN_SECRET_VARIABLE: &str = "FLOTILLA_JOIN_SECRET";

/// A `skip_serializing_if` predicate for fields that have their default value.
fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}
