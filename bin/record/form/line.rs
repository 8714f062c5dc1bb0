//! One line of a log.

use std::io::Write;

use flotilla_messages::{Counts, RunStats};
use serde::de::Error as _;
use serde::{Deserialize, Serialize};

use super::end::{EndForm, NotRunForm, SkippedForm};
use super::progress::{
    EmptyForm, NoticeForm, PeerForm, PlacedForm, SendingForm, SlowForm, StartedForm,
};
use super::result::ResultForm;
use super::start::{FORMAT, FormatVersion, StartForm};
use super::values::{StopForm, bounded};

/// The maximum length of a line in bytes.
pub const LONGEST_LINE: usize = 64 << 20;

/// The maximum number of values in a line. An empty string takes three bytes there, and dozens in memory.
const MAX_VALUES: usize = 500_000;

/// One line of the event log of a run. docs/events.md has the rules for readers.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct EventLine {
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
        #[cfg_attr(test, derive(schemars::JsonSchema))]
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
        /// Those that are listed.
        listed: u64,
        /// Those that are running.
        running: u64,
        /// Those whose verdict is as expected.
        expected: u64,
        /// Those whose verdict is not.
        unexpected: u64,
    } optional {
        /// Whether `listed` may still grow.
        listing: bool,
        /// Those of `expected` that needed a rerun.
        flaky: u64,
        /// Those of `expected` that failed, crashed or timed out, without the flaky ones.
        failed_as_expected: u64,
        /// Those of `expected` that skipped themselves.
        skipped: u64,
        /// Those of `unexpected` that crashed.
        crashed: u64,
        /// Those of `unexpected` that timed out.
        timed_out: u64,
        /// Those of `unexpected` that passed.
        passed_unexpectedly: u64,
        /// Those of `unexpected` to which a rule may apply that was not understood.
        doubtful: u64,
        /// Those that left processes behind.
        leaked: u64,
        /// Those whose result is from an action cache.
        cached: u64,
        /// Those whose result is from a warm engine.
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

    /// Fails unless this is the first line of a log that this version can read.
    pub fn check_version(line: &[u8]) -> serde_json::Result<()> {
        #[derive(Deserialize)]
        struct Versioned {
            format: FormatVersion,
        }
        let fault = match serde_json::from_slice(line) {
            Ok(Versioned { format }) if format.major == FORMAT.major => return Ok(()),
            Ok(Versioned {
                format: FormatVersion { major, minor },
            }) => {
                format!(
                    "its format is {major}.{minor}, and this runner reads only {}.x",
                    FORMAT.major
                )
            }
            Err(_) => "it is not an event log".to_owned(),
        };
        Err(serde_json::Error::custom(fault))
    }

    /// Appends the line, with its line feed.
    pub fn write(&self, out: &mut Vec<u8>) {
        LineEnd::new(self.counts, self.time_us, self.elapsed_ns).write(&self.body, out);
    }
}

/// The fields after the body of an [`EventLine`], encoded. The last event of a run has thousands of lines that share them.
pub struct LineEnd(Vec<u8>);

impl LineEnd {
    /// Encodes the fields.
    pub fn new(counts: CountsForm, time_us: u64, elapsed_ns: u64) -> Self {
        let mut end = Vec::with_capacity(256);
        end.extend_from_slice(br#","counts":"#);
        // Neither these types nor a vector can fail.
        let _ = serde_json::to_writer(&mut end, &counts);
        let _ = writeln!(end, r#","time_us":{time_us},"elapsed_ns":{elapsed_ns}}}"#);
        Self(end)
    }

    /// Appends the line with this body.
    pub fn write(&self, body: &LineBody, out: &mut Vec<u8>) {
        let _ = serde_json::to_writer(&mut *out, body);
        // In place of the closing brace.
        out.pop();
        out.extend_from_slice(&self.0);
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
