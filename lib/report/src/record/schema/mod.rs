//! The serialized form of the event log. Other programs read the log, so it has its own types. The
//! conversions destructure every field of the runner's types, so changing one of those breaks the
//! build until someone decides how the change affects the log.
//!
//! Within a major [version](run::FormatVersion), only additions are allowed: optional fields, line
//! types and enum values. The doc comments on types and fields become the descriptions in
//! conf/schemas/events.schema.json.

/// Declares the log's objects. Optional fields are omitted if they are empty, zero or false.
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
                #[serde(default, skip_serializing_if = "crate::record::schema::is_default")]
                pub $ofield: $oty,
            )*)?
        }
    )*};
}

/// Converts in both directions between a runner type and its form. Adding a field to only one side
/// is a compile error.
///
/// The first fields are the same on both sides. Each line of `converted` has a field's two names,
/// the function that converts it for the form, and the function that converts it back.
macro_rules! convert {
    ($own:ident, $form:ident { $($field:ident),* $(,)? }
        $(converted { $($own_field:ident => $form_field:ident: $to:expr, $back:expr;)* })?
        $(unlogged { $($unlogged:ident),* })?
    ) => {
        impl From<$own> for $form {
            fn from($own { $($field,)* $($($own_field,)*)? $($($unlogged: _,)*)? }: $own) -> Self {
                Self { $($field,)* $($($form_field: $to($own_field),)*)? }
            }
        }

        impl From<$form> for $own {
            fn from($form { $($field,)* $($($form_field,)*)? }: $form) -> Self {
                Self {
                    $($field,)*
                    $($($own_field: $back($form_field),)*)?
                    $($($unlogged: None,)*)?
                }
            }
        }
    };
}

pub mod run;
pub mod test;

use std::borrow::Cow;
use std::ffi::{OsStr, OsString};
use std::time::{Duration, SystemTime};

use flotilla_messages::subtests::MAX_SUBTESTS;
use flotilla_messages::{
    CaseId, ExecutionPlace, Outcome, RunStats, StopReason, TestName, VerdictCounts,
};
use run::{EndForm, FORMAT_NAME, MAJOR_VERSION, NotRunForm, SkippedForm, StartForm};
use serde::de::Error as _;
use serde::{Deserialize, Serialize};
use test::{
    EmptyForm, NoticeForm, PeerForm, PlacedForm, ResultForm, SendingForm, SlowForm, StartedForm,
};

use crate::printable::printable_json;

/// Whether an optional field should be omitted.
pub fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// A string from an open set of values, which later versions may extend.
pub type OpenEnumValue = Cow<'static, str>;

/// The fields that only hold values defined by the format, never external data.
pub const FIXED_VALUE_FIELDS: [&str; 9] = [
    "type",
    "kind",
    "format",
    "conclusion",
    "key",
    "outcome",
    "outcomes",
    "cause",
    "role",
];

/// The fields used to match tests and runs across logs. `configuration` is redacted when it is
/// created.
pub const IDENTITY_FIELDS: [&str; 10] = [
    "list_context",
    "all_variants",
    "test",
    "id",
    "variant",
    "variants",
    "labels",
    "product",
    "commit",
    "configuration",
];

/// Identifies a test within this log, and is meaningless elsewhere. Up to 16 hexadecimal digits.
// Serialized as a string, because readers that only have floating point would round a number.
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
    /// The name of a test.
    struct TestForm {
        /// The suite, such as `mjsunit`.
        suite: String,
        /// The test's name within the suite.
        name: String,
        /// The variant. Empty for a test that is skipped in all variants.
        variant: String,
    } optional {
        /// Anything else that distinguishes runs of the same test: test262's `strict`, the build,
        /// or the round.
        detail: Option<String>,
        /// Whether this is the project's only variant, in which case reports omit it from the name.
        is_only_variant: bool,
    }
}

convert!(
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

/// Returns the value of the `peer` field for a place.
pub fn peer_of(place: ExecutionPlace) -> Option<String> {
    match place {
        ExecutionPlace::Local => None,
        ExecutionPlace::Peer(name) => Some(name),
    }
}

/// The reverse of [`peer_of`].
pub fn place_of(peer: Option<String>) -> ExecutionPlace {
    peer.map_or(ExecutionPlace::Local, ExecutionPlace::Peer)
}

/// Returns a duration in nanoseconds.
pub fn nanos(duration: Duration) -> u64 {
    duration.as_nanos().try_into().unwrap_or(u64::MAX)
}

/// Returns a time in microseconds since the Unix epoch.
pub fn unix_micros(time: SystemTime) -> u64 {
    nanos(
        time.duration_since(SystemTime::UNIX_EPOCH)
            .unwrap_or_default(),
    ) / 1000
}

/// The reverse of [`unix_micros`]. Saturates, so that the result is always a representable date.
pub fn time_of(micros: u64) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_nanos(micros.saturating_mul(1000))
}

/// Caps a count or size read from a file, so that reporters can add and multiply it without
/// overflow.
pub fn bounded(number: u64) -> u64 {
    number.min(1 << 44)
}

/// Returns the serialized name of an outcome.
pub fn outcome_word(outcome: Outcome) -> OpenEnumValue {
    OpenEnumValue::Borrowed(match outcome {
        Outcome::Pass => "pass",
        Outcome::Fail => "fail",
        Outcome::Crash => "crash",
        Outcome::Timeout => "timeout",
        Outcome::Skip => "skip",
    })
}

/// The reverse of [`outcome_word`]. An unknown outcome is treated as a failure.
pub fn outcome_of(word: impl AsRef<str>) -> Outcome {
    Outcome::ALL
        .into_iter()
        .find(|outcome| outcome_word(*outcome) == word.as_ref())
        .unwrap_or(Outcome::Fail)
}

/// Returns the serialized names of several outcomes.
pub fn outcome_words(outcomes: Vec<Outcome>) -> Vec<OpenEnumValue> {
    outcomes.into_iter().map(outcome_word).collect()
}

/// The reverse of [`outcome_words`].
pub fn outcomes_of(words: Vec<OpenEnumValue>) -> Vec<Outcome> {
    words.into_iter().map(outcome_of).collect()
}

forms! {
    /// Why a run stopped early.
    struct StopForm {
        /// `interrupted`, `terminated`, `too_many_failures`, `total_timeout`, `infrastructure`,
        /// `engine_changed`, `wrong_results` (none of the run's results are valid),
        /// `nothing_to_rerun`, `no_time_left`, `could_not_start` or `broken`.
        cause: OpenEnumValue,
    } optional {
        /// For `too_many_failures`, the number of failures.
        failures: u64,
        /// For `could_not_start`, the exit code for the error.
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

/// A byte that is not valid UTF-8 is encoded as this code point plus its value, in the private use
/// area, as in MirBSD's OPTU-8.
const RAW_BYTE_BASE: u32 = 0xef00;

/// Returns the raw byte that a character encodes, if any.
fn raw_byte(char: char) -> Option<u8> {
    u8::try_from(u32::from(char).checked_sub(RAW_BYTE_BASE)?)
        .ok()
        .filter(|byte| !byte.is_ascii())
}

/// Encodes a path, an argument or output as a string, from which [`os_string`] restores it exactly.
pub fn text_of(bytes: impl AsRef<OsStr>) -> String {
    let bytes = bytes.as_ref().as_encoded_bytes();
    let raw = |byte: &u8| char::from_u32(RAW_BYTE_BASE + u32::from(*byte));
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

/// The maximum number of values in a line. An empty string takes three bytes in JSON, but dozens in
/// memory. A line has at most [`MAX_SUBTESTS`], and each has fewer than eight values.
const MAX_VALUES: usize = 8 * MAX_SUBTESTS;

/// One line of a run's event log. See docs/reference/events.md for the rules that readers must
/// follow.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "schemas", derive(schemars::JsonSchema))]
pub struct EventLine {
    /// What happened.
    #[serde(flatten)]
    pub body: LineBody,
    /// The counts so far, including this event.
    pub counts: CountsForm,
    /// The wall-clock time in microseconds since the Unix epoch. It can jump if the clock is
    /// adjusted.
    pub time_us: u64,
    /// The time since the start of the run. It never decreases.
    pub elapsed_ns: u64,
}

/// Declares the line types. To deserialize a tagged enum, serde would first buffer the whole line,
/// including unknown fields, and lose the position of any error.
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
    /// The run started. Always the first line.
    "run_started" => RunStarted(Box<StartForm>),
    /// More tests were listed. See `counts`.
    "tests_listed" => TestsListed(EmptyForm),
    /// A test was assigned to a machine.
    "test_placed" => TestPlaced(PlacedForm),
    /// A test's process started.
    "test_started" => TestStarted(StartedForm),
    /// A test has used a third of its timeout.
    "test_slow" => TestSlow(SlowForm),
    /// An attempt had an unexpected outcome, and the test will run again.
    "test_rerun" => TestRerun(Box<ResultForm>),
    /// An attempt finished during the cross-check of a peer's result, and doesn't count for now.
    "test_held" => TestHeld(Box<ResultForm>),
    /// A test finished, and its result is final. Emitted at most once per `key`.
    "test_finished" => TestFinished(Box<ResultForm>),
    /// A peer's status in the run changed.
    "peer_changed" => PeerChanged(PeerForm),
    /// Inputs are being sent to a peer. Emitted at most once per second for each peer.
    "inputs_sent" => InputsSent(SendingForm),
    /// A human-readable message.
    "notice" => Notice(NoticeForm),
    /// A warning about the run, as printed to standard error.
    "warning" => Warning(NoticeForm),
    /// The run was paused with Ctrl-Z.
    "run_paused" => RunPaused(EmptyForm),
    /// The run is stopping early and will not start any more tests.
    "run_stopping" => RunStopping(StopForm),
    /// A test was skipped. Emitted after all test results.
    "test_skipped" => TestSkipped(SkippedForm),
    /// A test was listed but produced no result. Emitted after all test results.
    "test_not_run" => TestNotRun(NotRunForm),
    /// The run finished. Always the last line, unless the run was killed.
    "run_finished" => RunFinished(EndForm),
}

forms! {
    /// Test counts.
    #[derive(Copy)]
    struct CountsForm {
        /// Tests that have been listed.
        listed: u64,
        /// Tests that are running.
        running: u64,
        /// Tests with an expected result.
        expected: u64,
        /// Tests with an unexpected result.
        unexpected: u64,
    } optional {
        /// Whether `listed` may still grow.
        listing: bool,
        /// Tests in `expected` that needed a rerun.
        flaky: u64,
        /// Tests in `flaky` that fail the run.
        flaky_failures: u64,
        /// Known failures: tests in `expected` that failed, crashed or timed out, excluding flaky
        /// ones.
        known_failures: u64,
        /// Tests in `expected` that skipped themselves.
        skipped: u64,
        /// Tests in `unexpected` that crashed.
        crashed: u64,
        /// Tests in `unexpected` that timed out.
        timed_out: u64,
        /// Tests in `unexpected` that passed.
        passed_unexpectedly: u64,
        /// Tests in `unexpected` to which an unrecognized rule may apply.
        doubtful: u64,
        /// Tests in `unexpected` whose cross-check was cut short.
        unconfirmed: u64,
        /// Tests in `unexpected` that failed on a peer, and were not checked.
        not_checked: u64,
        /// Tests that leaked processes.
        leaked: u64,
        /// Tests whose result came from an action cache.
        cached: u64,
        /// Tests whose result came from a warm engine.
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
fn separator_count(json: &[u8]) -> usize {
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

/// Why a file cannot be read as an event log.
#[derive(Debug, thiserror::Error)]
pub enum VersionError {
    /// The first line does not specify this format.
    #[error("it is not an event log; write one with --events")]
    NotALog(#[source] Option<serde_json::Error>),
    /// The log has this unsupported major and minor version.
    #[error("its format is {0}.{1}, and this runner reads only {MAJOR_VERSION}.x")]
    Major(u32, u32),
}

impl EventLine {
    /// Parses a line. Returns `None` if its type is unknown.
    pub fn parse(line: &[u8]) -> serde_json::Result<Option<Self>> {
        if line.len() > MAX_VALUES && separator_count(line) >= MAX_VALUES {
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

        let FirstLine { format } =
            serde_json::from_slice(line).map_err(|error| VersionError::NotALog(Some(error)))?;
        if format.major != MAJOR_VERSION {
            return Err(VersionError::Major(format.major, format.minor));
        }
        if format.name.as_deref() != Some(FORMAT_NAME) {
            return Err(VersionError::NotALog(None));
        }
        Ok(())
    }

    /// Appends the line, with its line feed.
    pub fn write(&self, out: &mut Vec<u8>) {
        // Serializing these types cannot fail.
        let json = serde_json::to_string(self).unwrap_or_default();
        out.extend_from_slice(printable_json(&json).as_bytes());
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
        let VerdictCounts {
            expected,
            flaky,
            flaky_failures,
            known_failures,
            skipped,
            leaked,
            cached,
            warm,
            unexpected,
            crashed,
            timed_out,
            passed_unexpectedly,
            doubtful,
            unconfirmed,
            not_checked,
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
            known_failures,
            skipped,
            crashed,
            timed_out,
            passed_unexpectedly,
            doubtful,
            unconfirmed,
            not_checked,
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
            counts: VerdictCounts {
                expected: sum(|part| part.expected),
                flaky: sum(|part| part.flaky),
                flaky_failures: sum(|part| part.flaky_failures),
                known_failures: sum(|part| part.known_failures),
                skipped: sum(|part| part.skipped),
                leaked: sum(|part| part.leaked),
                cached: sum(|part| part.cached),
                warm: sum(|part| part.warm),
                unexpected: sum(|part| part.unexpected),
                crashed: sum(|part| part.crashed),
                timed_out: sum(|part| part.timed_out),
                passed_unexpectedly: sum(|part| part.passed_unexpectedly),
                doubtful: sum(|part| part.doubtful),
                unconfirmed: sum(|part| part.unconfirmed),
                not_checked: sum(|part| part.not_checked),
                infra_errors: 0,
            },
        }
    }
}
