//! The lines of an event log. Other programs read them, so they have types of their own. The conversions name every
//! field of the runner's types: if one of those changes, this module does not compile until somebody has decided what
//! that means for the log.
//!
//! Within a major [version](run::FormatVersion), only add: optional fields, types of lines, and words. The comments on types
//! and fields become the descriptions in conf/schemas/events.schema.json.

/// Declares objects of the log. Optional fields are left out if they are empty, zero or false.
macro_rules! forms {
    ($(
        $(#[$meta:meta])* struct $name:ident { $($(#[$doc:meta])* $field:ident: $ty:ty,)* }
        $(optional { $($(#[$odoc:meta])* $ofield:ident: $oty:ty,)* })?
    )*) => {$(
        $(#[$meta])*
        #[derive(Clone, Debug, Default, PartialEq, serde::Serialize, serde::Deserialize)]
        #[cfg_attr(feature = "schemas", derive(schemars::JsonSchema))]
        #[serde(expecting = "an object")]
        pub struct $name {
            $($(#[$doc])* pub $field: $ty,)*
            $($(
                $(#[$odoc])*
                #[serde(default, skip_serializing_if = "crate::record::form::is_default")]
                pub $ofield: $oty,
            )*)?
        }
    )*};
}

/// Converts in both directions between a type of the runner and a form with the same fields. All fields are named, so a
/// new one on either side does not compile.
macro_rules! same_fields {
    ($own:ident, $form:ident { $($field:ident),* }) => {
        impl From<$own> for $form {
            fn from($own { $($field),* }: $own) -> Self {
                Self { $($field),* }
            }
        }

        impl From<$form> for $own {
            fn from($form { $($field),* }: $form) -> Self {
                Self { $($field),* }
            }
        }
    };
}

pub mod run;
pub mod test;

use std::borrow::Cow;
use std::ffi::{OsStr, OsString};
use std::time::{Duration, SystemTime};

use flotilla_messages::{CaseId, Counts, Outcome, Place, RunStats, StopReason, TestName};
use run::{EndForm, FORMAT_NAME, MAJOR_VERSION, NotRunForm, SkippedForm, StartForm};
use serde::de::Error as _;
use serde::{Deserialize, Serialize};
use test::{
    EmptyForm, NoticeForm, PeerForm, PlacedForm, ResultForm, SendingForm, SlowForm, StartedForm,
};

/// Whether an optional field is left out.
pub fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// One of a set of words to which later versions may add.
pub type Word = Cow<'static, str>;

/// The fields that hold words of the format, and nothing from outside.
pub const OWN_WORDS: [&str; 9] = [
    "type",
    "format",
    "conclusion",
    "key",
    "outcome",
    "outcomes",
    "cause",
    "part",
    "framework",
];

/// The fields by which tests and runs are matched with those of other runs. `configuration` is redacted where it is made.
pub const IDENTITIES: [&str; 8] = [
    "test",
    "id",
    "variant",
    "variants",
    "labels",
    "product",
    "commit",
    "configuration",
];

/// Tells a test from the others of this log, and means nothing elsewhere: up to 16 hexadecimal digits.
// As a number, it would be rounded by readers that have only floating point.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schemas", derive(schemars::JsonSchema))]
#[serde(into = "String", try_from = "String")]
pub struct TestKey(pub u64);

impl From<TestKey> for String {
    fn from(key: TestKey) -> Self {
        format!("{:x}", key.0)
    }
}

impl TryFrom<String> for TestKey {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        u64::from_str_radix(&text, 16)
            .map(Self)
            .map_err(|_| "the key of a test is not hexadecimal")
    }
}

forms! {
    /// A test.
    struct TestForm {
        /// The suite, such as `mjsunit`.
        suite: String,
        /// The test within the suite.
        name: String,
        /// The variant; empty for a test that is skipped in all of them.
        variant: String,
    } optional {
        /// What else distinguishes runs of one test: test262's `strict`, the build, the round.
        detail: Option<String>,
        /// Whether the tree's tests have no other variant, so that reports print the name without it.
        is_only_variant: bool,
    }
}

same_fields!(
    TestName,
    TestForm {
        suite,
        name,
        variant,
        detail,
        is_only_variant
    }
);

impl From<CaseId> for TestKey {
    fn from(id: CaseId) -> Self {
        Self(id.0)
    }
}

impl From<TestKey> for CaseId {
    fn from(key: TestKey) -> Self {
        Self(key.0)
    }
}

/// Converts each item.
pub fn each<A, B: From<A>>(items: Vec<A>) -> Vec<B> {
    items.into_iter().map(B::from).collect()
}

/// Returns the field `peer` for a place.
pub fn peer_of(place: Place) -> Option<String> {
    match place {
        Place::Local => None,
        Place::Peer(name) => Some(name),
    }
}

/// The reverse of [`peer_of`].
pub fn place_of(peer: Option<String>) -> Place {
    peer.map_or(Place::Local, Place::Peer)
}

/// Returns a duration in nanoseconds.
pub fn nanos(duration: Duration) -> u64 {
    duration.as_nanos().try_into().unwrap_or(u64::MAX)
}

/// Returns a time in microseconds since 1970.
pub fn micros(time: SystemTime) -> u64 {
    nanos(
        time.duration_since(SystemTime::UNIX_EPOCH)
            .unwrap_or_default(),
    ) / 1000
}

/// The reverse of [`micros`]. Any number gives a time that calendars reach.
pub fn time_of(micros: u64) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_nanos(micros.saturating_mul(1000))
}

/// Limits a count or a size from a file, so that reporters can add and multiply it.
pub fn bounded(number: u64) -> u64 {
    number.min(1 << 44)
}

/// Returns the word for an outcome.
pub fn outcome_word(outcome: Outcome) -> Word {
    Word::Borrowed(match outcome {
        Outcome::Pass => "pass",
        Outcome::Fail => "fail",
        Outcome::Crash => "crash",
        Outcome::Timeout => "timeout",
        Outcome::Skip => "skip",
    })
}

/// The reverse of [`outcome_word`]. An unknown outcome is a kind of failure.
pub fn outcome_of(word: &str) -> Outcome {
    Outcome::ALL
        .into_iter()
        .find(|outcome| outcome_word(*outcome) == word)
        .unwrap_or(Outcome::Fail)
}

forms! {
    /// Why a run ends early.
    struct StopForm {
        /// `interrupted`, `terminated`, `too_many_failures`, `total_timeout`, `infrastructure`, `engine_changed`,
        /// `wrong_results` (no verdict of the run is valid), `nothing_to_rerun`, `no_time_left`, `could_not_start` or `broken`.
        cause: Word,
    } optional {
        /// With `too_many_failures`, their number.
        failures: u64,
        /// With `could_not_start`, the exit code for the error.
        exit_code: u8,
    }
}

impl From<StopReason> for StopForm {
    fn from(reason: StopReason) -> Self {
        let plain = |cause: &'static str| Self {
            cause: cause.into(),
            ..Self::default()
        };
        match reason {
            StopReason::Interrupted => plain("interrupted"),
            StopReason::Terminated => plain("terminated"),
            StopReason::TooManyFailures(failures) => Self {
                failures,
                ..plain("too_many_failures")
            },
            StopReason::TotalTimeout => plain("total_timeout"),
            StopReason::Infrastructure => plain("infrastructure"),
            StopReason::EngineChanged => plain("engine_changed"),
            StopReason::WrongResults => plain("wrong_results"),
            StopReason::CouldNotStart { exit_code } => Self {
                exit_code: exit_code.into(),
                ..plain("could_not_start")
            },
            StopReason::NothingToRerun => plain("nothing_to_rerun"),
            StopReason::NoTimeLeft => plain("no_time_left"),
            StopReason::Broken => plain("broken"),
        }
    }
}

impl From<StopForm> for StopReason {
    fn from(form: StopForm) -> Self {
        match &*form.cause {
            "interrupted" => Self::Interrupted,
            "terminated" => Self::Terminated,
            "too_many_failures" => Self::TooManyFailures(form.failures),
            "total_timeout" => Self::TotalTimeout,
            "infrastructure" => Self::Infrastructure,
            "engine_changed" => Self::EngineChanged,
            "wrong_results" => Self::WrongResults,
            "nothing_to_rerun" => Self::NothingToRerun,
            "no_time_left" => Self::NoTimeLeft,
            "could_not_start" if form.exit_code != 0 => Self::CouldNotStart {
                exit_code: form.exit_code.into(),
            },
            _ => Self::Broken,
        }
    }
}

/// A byte that is not UTF-8 is added to this code point, which gives one for private use, as in MirBSD's OPTU-8.
const RAW_BYTES: u32 = 0xef00;

/// Returns the byte that a character stands for, if it does.
fn raw_byte(char: char) -> Option<u8> {
    u8::try_from(u32::from(char).checked_sub(RAW_BYTES)?)
        .ok()
        .filter(|byte| !byte.is_ascii())
}

/// Returns a path, an argument or an output as text, from which [`os_string`] restores it exactly.
pub fn text_of(bytes: impl AsRef<OsStr>) -> String {
    let bytes = bytes.as_ref().as_encoded_bytes();
    let raw = |byte: &u8| char::from_u32(RAW_BYTES + u32::from(*byte));
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        if chunk.valid().is_ascii() {
            text.push_str(chunk.valid());
        } else {
            for char in chunk.valid().chars() {
                match raw_byte(char) {
                    Some(_) => text.extend(
                        char.encode_utf8(&mut [0; 4])
                            .as_bytes()
                            .iter()
                            .filter_map(raw),
                    ),
                    None => text.push(char),
                }
            }
        }
        text.extend(chunk.invalid().iter().filter_map(raw));
    }
    text
}

/// The reverse of [`text_of`].
pub fn os_string(text: &str) -> OsString {
    if text.is_ascii() {
        return text.into();
    }
    let mut bytes = Vec::with_capacity(text.len());
    for char in text.chars() {
        match raw_byte(char) {
            Some(byte) => bytes.push(byte),
            None => bytes.extend_from_slice(char.encode_utf8(&mut [0; 4]).as_bytes()),
        }
    }
    flotilla_os::os_string(bytes)
}

/// The maximum length of a line in bytes.
pub const MAX_LINE_BYTES: usize = 64 << 20;

/// The maximum number of values in a line. An empty string takes three bytes there, and dozens in memory.
const MAX_VALUES: usize = 500_000;

/// One line of the event log of a run. docs/reference/events.md has the rules for readers.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "schemas", derive(schemars::JsonSchema))]
pub struct EventLine {
    /// What happened.
    #[serde(flatten)]
    pub body: LineBody,
    /// The counts so far, including this event.
    pub counts: CountsForm,
    /// The time in microseconds since 1970. It can jump, because clocks are set.
    pub time_us: u64,
    /// The time since the run's start. It never decreases.
    pub elapsed_ns: u64,
}

/// Declares the types of lines. To read a tagged enum, serde would copy the whole line into a tree first, with the
/// fields that nobody knows, and lose the place of an error.
macro_rules! bodies {
    ($($(#[$doc:meta])* $word:literal => $variant:ident($form:ty),)*) => {
        /// What happened.
        #[derive(Clone, Debug, Serialize)]
        #[cfg_attr(feature = "schemas", derive(schemars::JsonSchema))]
        #[serde(tag = "type")]
        pub enum LineBody {
            $($(#[$doc])* #[serde(rename = $word)] $variant($form),)*
        }

        impl LineBody {
            fn parse(kind: &str, line: &[u8]) -> serde_json::Result<Option<Self>> {
                Ok(match kind {
                    $($word => Some(Self::$variant(serde_json::from_slice(line)?)),)*
                    _ => None,
                })
            }
        }
    };
}

bodies! {
    /// The run starts. Always the first line.
    "run_started" => RunStarted(Box<StartForm>),
    /// More tests were listed: see the counts.
    "tests_listed" => TestsListed(EmptyForm),
    /// A test was given to a machine.
    "test_placed" => TestPlaced(PlacedForm),
    /// A test's process starts.
    "test_started" => TestStarted(StartedForm),
    /// A test has taken a third of its time limit.
    "test_slow" => TestSlow(SlowForm),
    /// An attempt had an unexpected outcome, and the test will run again.
    "test_rerun" => TestRerun(Box<ResultForm>),
    /// A test has its verdict. At most one for each key.
    "test_finished" => TestFinished(Box<ResultForm>),
    /// A peer's part in the run has changed.
    "peer_changed" => PeerChanged(PeerForm),
    /// Inputs are being sent to a peer. At most one a second for each.
    "inputs_sent" => InputsSent(SendingForm),
    /// A message for people.
    "notice" => Notice(NoticeForm),
    /// The run is paused by Ctrl-Z.
    "run_paused" => RunPaused(EmptyForm),
    /// The run ends early, and starts no further tests.
    "run_stopping" => RunStopping(StopForm),
    /// A test was skipped. After all verdicts.
    "test_skipped" => TestSkipped(SkippedForm),
    /// A listed test has no verdict. After all verdicts.
    "test_not_run" => TestNotRun(NotRunForm),
    /// The run has ended. Always the last line, unless the run was killed.
    "run_finished" => RunFinished(EndForm),
}

forms! {
    /// Numbers of tests.
    #[derive(Copy)]
    struct CountsForm {
        /// The tests that are listed.
        listed: u64,
        /// The tests that are running.
        running: u64,
        /// The tests whose verdict is as expected.
        expected: u64,
        /// The tests whose verdict is not.
        unexpected: u64,
    } optional {
        /// Whether `listed` may still grow.
        listing: bool,
        /// The tests of `expected` that needed a rerun.
        flaky: u64,
        /// The tests of `flaky` that make the run fail.
        flaky_failures: u64,
        /// The tests of `expected` that failed, crashed or timed out, without the flaky ones.
        failed_as_expected: u64,
        /// The tests of `expected` that skipped themselves.
        skipped: u64,
        /// The tests of `unexpected` that crashed.
        crashed: u64,
        /// The tests of `unexpected` that timed out.
        timed_out: u64,
        /// The tests of `unexpected` that passed.
        passed_unexpectedly: u64,
        /// The tests of `unexpected` to which a rule may apply that was not understood.
        doubtful: u64,
        /// The tests that left processes behind.
        leaked: u64,
        /// The tests whose result is from an action cache.
        cached: u64,
        /// The tests whose result is from a warm engine.
        warm: u64,
    }
}

/// The fields that all lines have.
#[derive(Deserialize)]
#[serde(expecting = "an event")]
struct CommonFields {
    r#type: String,
    counts: CountsForm,
    time_us: u64,
    elapsed_ns: u64,
}

/// Counts the commas outside of strings.
fn separators(json: &[u8]) -> usize {
    let mut count = 0;
    let mut in_string = false;
    let mut is_escaped = false;
    for byte in json {
        match byte {
            _ if is_escaped => is_escaped = false,
            b'\\' => is_escaped = true,
            b'"' => in_string = !in_string,
            b',' if !in_string => count += 1,
            _ => {}
        }
    }
    count
}

/// Why a file is not read as a log.
#[derive(Debug, thiserror::Error)]
pub enum VersionError {
    /// The first line names no format.
    #[error("it is not an event log")]
    NoLog(#[source] serde_json::Error),
    /// The log has this major and minor version.
    #[error("its format is {0}.{1}, and this runner reads only {MAJOR_VERSION}.x")]
    Major(u32, u32),
    /// The format has no name.
    #[error("it was written by a build before the first release, whose format is no longer read")]
    Prerelease,
}

impl EventLine {
    /// Reads a line; `None` if its type is unknown.
    pub fn parse(line: &[u8]) -> serde_json::Result<Option<Self>> {
        if line.len() > MAX_VALUES && separators(line) >= MAX_VALUES {
            return Err(serde_json::Error::custom(format!(
                "it has more than {MAX_VALUES} values"
            )));
        }
        let CommonFields {
            r#type,
            counts,
            time_us,
            elapsed_ns,
        } = serde_json::from_slice(line)?;
        Ok(LineBody::parse(&r#type, line)?.map(|body| Self {
            body,
            counts,
            time_us,
            elapsed_ns,
        }))
    }

    /// Checks that this is the first line of a log that this version can read.
    pub fn check_version(line: &[u8]) -> Result<(), VersionError> {
        #[derive(Deserialize)]
        struct FirstLine {
            format: Format,
        }

        #[derive(Deserialize)]
        struct Format {
            name: Option<String>,
            major: u32,
            minor: u32,
        }

        let FirstLine { format } = serde_json::from_slice(line).map_err(VersionError::NoLog)?;
        if format.major != MAJOR_VERSION {
            return Err(VersionError::Major(format.major, format.minor));
        }
        if format.name.as_deref() != Some(FORMAT_NAME) {
            return Err(VersionError::Prerelease);
        }
        Ok(())
    }

    /// Appends the line, with its line feed.
    pub fn write(&self, out: &mut Vec<u8>) {
        // Neither these types nor a vector can fail.
        let _ = serde_json::to_writer(&mut *out, self);
        out.push(b'\n');
    }
}

impl From<RunStats> for CountsForm {
    fn from(
        RunStats {
            listed,
            listing_complete,
            running,
            counts,
        }: RunStats,
    ) -> Self {
        let Counts {
            expected,
            flaky,
            flaky_failures,
            failed_as_expected,
            skipped,
            leaked,
            cached,
            warm,
            unexpected,
            crashed,
            timed_out,
            passed_unexpectedly,
            doubtful,
            infra_errors: _,
        } = counts;
        Self {
            listed,
            running,
            expected,
            unexpected,
            listing: !listing_complete,
            flaky,
            flaky_failures,
            failed_as_expected,
            skipped,
            crashed,
            timed_out,
            passed_unexpectedly,
            doubtful,
            leaked,
            cached,
            warm,
        }
    }
}

impl CountsForm {
    /// Converts the counts of a run, or adds up those of its shards.
    pub fn sum(parts: &[Self]) -> RunStats {
        let sum = |count: fn(&Self) -> u64| parts.iter().map(count).map(bounded).sum();
        RunStats {
            listed: sum(|part| part.listed),
            listing_complete: !parts.iter().any(|part| part.listing),
            running: sum(|part| part.running),
            counts: Counts {
                expected: sum(|part| part.expected),
                flaky: sum(|part| part.flaky),
                flaky_failures: sum(|part| part.flaky_failures),
                failed_as_expected: sum(|part| part.failed_as_expected),
                skipped: sum(|part| part.skipped),
                leaked: sum(|part| part.leaked),
                cached: sum(|part| part.cached),
                warm: sum(|part| part.warm),
                unexpected: sum(|part| part.unexpected),
                crashed: sum(|part| part.crashed),
                timed_out: sum(|part| part.timed_out),
                passed_unexpectedly: sum(|part| part.passed_unexpectedly),
                doubtful: sum(|part| part.doubtful),
                infra_errors: 0,
            },
        }
    }
}
