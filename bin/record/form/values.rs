//! How the parts of lines are declared, and the values that many of them have.

use std::borrow::Cow;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStringExt;
use std::time::{Duration, SystemTime};

use flotilla_messages::{CaseId, Outcome, Place, StopReason, TestName};
use serde::{Deserialize, Serialize};

/// Declares objects of the log. Optional fields are left out if they are empty, zero or false.
macro_rules! forms {
    ($(
        $(#[$meta:meta])* struct $name:ident { $($(#[$doc:meta])* $field:ident: $ty:ty,)* }
        $(optional { $($(#[$odoc:meta])* $ofield:ident: $oty:ty,)* })?
    )*) => {$(
        $(#[$meta])*
        #[derive(Clone, Debug, Default, PartialEq, serde::Serialize, serde::Deserialize)]
        #[cfg_attr(test, derive(schemars::JsonSchema))]
        #[serde(expecting = "an object")]
        pub struct $name {
            $($(#[$doc])* pub $field: $ty,)*
            $($(
                $(#[$odoc])*
                #[serde(default, skip_serializing_if = "super::values::is_default")]
                pub $ofield: $oty,
            )*)?
        }
    )*};
}

/// Whether an optional field is left out.
pub fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// One of a set of words to which later versions may add.
pub type Word = Cow<'static, str>;

/// The fields that hold words of the format, and nothing from outside.
pub const OWN_WORDS: [&str; 8] = [
    "type",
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
#[cfg_attr(test, derive(schemars::JsonSchema))]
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
    }
}

impl From<TestName> for TestForm {
    fn from(
        TestName {
            suite,
            name,
            variant,
            detail,
        }: TestName,
    ) -> Self {
        Self {
            suite,
            name,
            variant,
            detail,
        }
    }
}

impl From<TestForm> for TestName {
    fn from(
        TestForm {
            suite,
            name,
            variant,
            detail,
        }: TestForm,
    ) -> Self {
        Self {
            suite,
            name,
            variant,
            detail,
        }
    }
}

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
        /// `could_not_start` or `broken`.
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
        let of = |cause: &'static str| Self {
            cause: cause.into(),
            ..Self::default()
        };
        match reason {
            StopReason::Interrupted => of("interrupted"),
            StopReason::Terminated => of("terminated"),
            StopReason::TooManyFailures(failures) => Self {
                failures,
                ..of("too_many_failures")
            },
            StopReason::TotalTimeout => of("total_timeout"),
            StopReason::Infrastructure => of("infrastructure"),
            StopReason::EngineChanged => of("engine_changed"),
            StopReason::CouldNotStart { exit_code } => Self {
                exit_code,
                ..of("could_not_start")
            },
            StopReason::Broken => of("broken"),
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
            "could_not_start" if form.exit_code != 0 => Self::CouldNotStart {
                exit_code: form.exit_code,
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
    OsString::from_vec(bytes)
}
