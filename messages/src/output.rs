//! The exit status and captured output of a finished process.

use std::borrow::Cow;
use std::fmt;
use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};

use crate::diagnosis::{BaselineComparison, FailureDiagnosis, StackTraces};
use crate::reason::{FailureReason, FailureReasonKind};
use crate::subtests::SubtestResults;

/// SIGABRT's number: V8 counts an abort as an ordinary failure, not as a crash.
const SIGABRT: i32 = 6;

/// The names of the signals from 1 on, as Linux numbers them on x86 and ARM (signal(7)).
const SIGNAL_NAMES: &str = "SIGHUP SIGINT SIGQUIT SIGILL SIGTRAP SIGABRT SIGBUS SIGFPE SIGKILL \
    SIGUSR1 SIGSEGV SIGUSR2 SIGPIPE SIGALRM SIGTERM SIGSTKFLT SIGCHLD SIGCONT SIGSTOP SIGTSTP \
    SIGTTIN SIGTTOU SIGURG SIGXCPU SIGXFSZ SIGVTALRM SIGPROF SIGWINCH SIGIO SIGPWR SIGSYS";

/// How the leader of the test's process group terminated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ProcessExit {
    /// The process exited with this code: 0 to 255 on Unix. Windows codes are unsigned 32-bit
    /// values, so those with the top bit set are negative here.
    Code(i32),
    /// The process was terminated by this signal, numbered as on Linux.
    Signal(i32),
}

impl Default for ProcessExit {
    fn default() -> Self {
        Self::Code(0)
    }
}

impl ProcessExit {
    /// Returns the reason for a failure of which only this is known.
    pub fn reason(self) -> FailureReason {
        FailureReason::new(FailureReasonKind::BareExit, self.description())
    }

    /// Returns a reason that appends `details` to the [description](Self::description).
    pub fn reason_with(self, details: &str) -> FailureReason {
        FailureReason::new(FailureReasonKind::Exit, self.description() + details)
    }

    /// Python's `returncode`: the code, or minus the signal's number. Reports use this form, as
    /// V8's do.
    pub fn returncode(self) -> i64 {
        match self {
            Self::Code(code) => code.cast_unsigned().into(),
            Self::Signal(signal) => -i64::from(signal),
        }
    }

    /// Looks up a Linux signal by name, such as `SIGSEGV`.
    pub fn from_signal_name(name: &str) -> Option<Self> {
        let (number, _) = (1..)
            .zip(SIGNAL_NAMES.split(' '))
            .find(|(_, known)| *known == name)?;
        Some(Self::Signal(number))
    }

    /// Whether the code is a Windows exception, such as 0xC0000005 (V8 13.8 `objects/output.py`:
    /// HasCrashed; Node has the same rule). This excludes some codes, such as 0xC0000409, which
    /// `abort` produces.
    pub fn is_exception(self) -> bool {
        matches!(self, Self::Code(code) if code < 0 && code & 0x3FFF_FF00 == 0)
    }

    /// The signal's name, if this is the exit code with which `sh` reports that its child crashed.
    pub fn crash_signal_of_child(self) -> Option<&'static str> {
        let Self::Code(code @ 129..) = self else {
            return None;
        };
        let name = Self::Signal(code - 128).signal_name()?;
        [
            "SIGILL", "SIGTRAP", "SIGABRT", "SIGBUS", "SIGFPE", "SIGSEGV",
        ]
        .contains(&name)
        .then_some(name)
    }

    /// The name of the signal that killed the process, such as `SIGSEGV`. `None` for an exit code
    /// or a real-time signal.
    pub fn signal_name(self) -> Option<&'static str> {
        let Self::Signal(signal) = self else {
            return None;
        };
        let index = usize::try_from(signal).ok()?.checked_sub(1)?;
        SIGNAL_NAMES.split(' ').nth(index)
    }

    /// Describes the exit as a standalone reason: `exited with code 1`, or
    /// `killed by signal 11 (SIGSEGV)`.
    pub fn description(self) -> String {
        match self {
            Self::Code(code) => format!("exited with code {}", format_code(code)),
            Self::Signal(_) => format!("killed by {self}"),
        }
    }

    /// Like [`description`](Self::description), but worded to follow a subject such as "the
    /// engine": `exited with code 1`, or `was killed by signal 11 (SIGSEGV)`.
    pub fn verb_phrase(self) -> String {
        match self {
            Self::Code(_) => self.description(),
            Self::Signal(_) => format!("was {}", self.description()),
        }
    }

    /// Whether it exited with code 0.
    pub fn success(self) -> bool {
        self == Self::Code(0)
    }
}

/// Formats an exit code. A negative one is a Windows status, which is also shown in hexadecimal.
fn format_code(code: i32) -> String {
    if code < 0 {
        format!("{} [{code:08X}]", ProcessExit::Code(code).returncode())
    } else {
        code.to_string()
    }
}

impl fmt::Display for ProcessExit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Code(code) => write!(f, "exit code {}", format_code(*code)),
            Self::Signal(signal) => match self.signal_name() {
                Some(name) => write!(f, "signal {signal} ({name})"),
                None => write!(f, "signal {signal}"),
            },
        }
    }
}

/// One captured stream. If the stream exceeds the cap, its beginning and end are kept and the
/// middle is cut.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CapturedStream {
    /// The bytes kept; not necessarily UTF-8.
    #[serde(with = "serde_bytes")]
    pub bytes: Vec<u8>,
    /// Number of bytes the process wrote; more than the length of `bytes` if some were cut.
    pub total: u64,
    /// Number of bytes at the end of `bytes` that the process wrote last, after the cut. 0 if
    /// nothing was cut, or if only the beginning was kept.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub tail: usize,
}

impl CapturedStream {
    /// A stream kept in full.
    pub fn whole(bytes: impl Into<Vec<u8>>) -> Self {
        let bytes = bytes.into();
        let total = bytes.len() as u64;
        Self {
            bytes,
            total,
            tail: 0,
        }
    }

    /// Number of bytes that were cut.
    pub fn cut_bytes(&self) -> u64 {
        self.total.saturating_sub(self.bytes.len() as u64)
    }

    /// The kept bytes before the cut, and those after it. If nothing was cut, all are before it.
    pub fn parts(&self) -> (&[u8], &[u8]) {
        self.bytes
            .split_at(self.bytes.len().saturating_sub(self.tail))
    }

    /// Removes the last `count` bytes, as if the process had not written them. They must all come
    /// after the cut.
    pub fn remove_end(&mut self, count: usize) {
        self.bytes.truncate(self.bytes.len().saturating_sub(count));
        self.total = self.total.saturating_sub(count as u64);
        self.tail = self.tail.saturating_sub(count);
    }

    /// Joins this stream and `next`. If this one was cut, only its beginning is kept, since a
    /// stream has one cut at most.
    #[must_use]
    pub fn followed_by(&self, next: &Self) -> Self {
        let total = self.total.saturating_add(next.total);
        if self.cut_bytes() > 0 {
            return Self {
                bytes: self.parts().0.to_vec(),
                total,
                tail: 0,
            };
        }
        Self {
            bytes: [&*self.bytes, &*next.bytes].concat(),
            total,
            tail: next.tail,
        }
    }

    /// Truncates the stream to at most `cap` bytes, half from its start and half from its end, and
    /// frees the rest.
    pub fn cut_to(&mut self, cap: usize) {
        if self.bytes.len() <= cap {
            return;
        }
        // A stream can only have one cut. If it was already cut, take the start from before that
        // cut and the end from after it.
        let (head, tail) = if self.cut_bytes() == 0 {
            (&*self.bytes, &*self.bytes)
        } else {
            self.parts()
        };
        let head = &head[..head.len().min(cap - cap / 2)];
        let tail = &tail[tail.len().saturating_sub(cap / 2)..];
        let total = self.total.max(self.bytes.len() as u64);
        *self = Self {
            bytes: [head, tail].concat(),
            total,
            tail: tail.len(),
        };
    }

    /// Decodes the stream for display, lossily as V8 does. A note is inserted where bytes were cut.
    pub fn text(&self) -> Cow<'_, str> {
        if self.cut_bytes() == 0 {
            return String::from_utf8_lossy(&self.bytes);
        }
        let (head, tail) = self.parts();
        let head = String::from_utf8_lossy(head);
        let line_end = if head.is_empty() || head.ends_with('\n') {
            ""
        } else {
            "\n"
        };
        Cow::Owned(format!(
            "{head}{line_end}{}\n{}",
            cut_note(self.cut_bytes()),
            String::from_utf8_lossy(tail)
        ))
    }
}

/// The note inserted in the output where bytes were cut.
pub fn cut_note(bytes: u64) -> String {
    format!("... {bytes} bytes cut ...")
}

/// The result of running one test's process.
///
/// The default represents a process that exited immediately with code 0 and printed nothing.
/// Construct it as `ProcessOutput { exit, ..ProcessOutput::default() }`, so that adding a field only affects the
/// code that uses it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProcessOutput {
    /// How the group's leader terminated.
    pub exit: ProcessExit,
    /// Whether the group was killed at its timeout or its memory limit. The two have one outcome,
    /// because the machine's speed decides which a runaway test reaches first.
    pub timed_out: bool,
    /// The memory limit in bytes, if that is why the group was killed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exceeded_memory_limit: Option<u64>,
    /// Standard output.
    pub stdout: CapturedStream,
    /// Standard error.
    pub stderr: CapturedStream,
    /// The time from just before the spawn until the leader exited.
    pub duration: Duration,
    /// The test's processes that were still running when the leader exited, and were then killed.
    /// Not recorded after a timeout. At most [`MAX_LEFT_BEHIND`] are listed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub left_behind: Vec<LeakedProcess>,
    /// When the leader was spawned, by the clock of the machine that spawned it: never sent to
    /// another machine.
    #[serde(skip)]
    pub started: Option<SystemTime>,
    /// Whether this output is from an earlier run, through the action cache of `--remote`. Never
    /// accepted from another machine.
    #[serde(skip)]
    pub cached: bool,
    /// Whether the output is from a warm engine.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub warm: bool,
    /// The test's result in GoogleTest's report, if that was
    /// [asked for](crate::ProcessSetup::google_test) and has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub google_test: Option<GoogleTestResult>,
    /// The subtest results, if the suite supports subtests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subtests: Option<Box<SubtestResults>>,
    /// Extra information collected after an unexpected failure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub diagnosis: Option<Box<FailureDiagnosis>>,
}

/// What GoogleTest's JSON report says about a test.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum GoogleTestResult {
    /// The test ran to its end, and nothing failed.
    Passed,
    /// The test skipped itself or was not started, and nothing failed.
    Skipped,
    /// The test failed, or something else in its process, such as a global environment. Holds the
    /// failures, as GoogleTest's own printer would write them.
    Failed(String),
}

/// The maximum length of [`ProcessOutput::left_behind`].
pub const MAX_LEFT_BEHIND: usize = 8;

/// A process that outlived its test. Formats as `sleep (pid 4711)`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeakedProcess {
    /// The process name: its program's name, truncated to 15 bytes.
    pub name: String,
    /// The process id on the machine where the test ran.
    pub pid: u32,
}

impl fmt::Display for LeakedProcess {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} (pid {})", self.name, self.pid)
    }
}

impl ProcessOutput {
    /// Returns the diagnosis, creating an empty one if necessary.
    pub fn diagnosis_mut(&mut self) -> &mut FailureDiagnosis {
        self.diagnosis.get_or_insert_default()
    }

    /// Whether the process was killed at its timeout, as opposed to its memory limit.
    pub fn ran_out_of_time(&self) -> bool {
        self.timed_out && self.exceeded_memory_limit.is_none()
    }

    /// Names the limit that a process with the outcome TIMEOUT has reached.
    pub fn timeout_reason(&self) -> String {
        match self.exceeded_memory_limit {
            Some(limit) => format!(
                "used more than {} MiB of memory (--memory-limit)",
                limit >> 20
            ),
            None => "timed out".into(),
        }
    }

    /// The stack traces of a crash or hang, if they were collected.
    pub fn stacks(&self) -> Option<&StackTraces> {
        self.diagnosis.as_ref()?.stacks.as_ref()
    }

    /// The test's result on the baseline, if it ran there.
    pub fn comparison(&self) -> Option<BaselineComparison> {
        self.diagnosis.as_ref()?.baseline
    }

    /// Whether a wrapper shell or the dynamic loader failed before the program started, so the
    /// output does not reflect the program.
    pub fn failed_to_start(&self) -> bool {
        // glibc's loader exits with the ordinary code 1 if a library is too old, so look for its
        // message.
        let lacks_version = self.stderr.text().contains("' not found (required by ");
        lacks_version || matches!(self.exit, ProcessExit::Code(126 | 127))
    }

    /// The processes that the test left behind, as text: `sleep (pid 4711), sh (pid 4712)`. `None`
    /// if there were none.
    pub fn leftovers(&self) -> Option<String> {
        let names: Vec<String> = self.left_behind.iter().map(ToString::to_string).collect();
        (!names.is_empty()).then(|| names.join(", "))
    }

    /// Whether the test crashed: any signal except SIGABRT, or an exception on Windows (V8
    /// `Output.HasCrashed`). A test that timed out did not crash.
    pub fn crashed(&self) -> bool {
        let by_signal = matches!(self.exit, ProcessExit::Signal(signal) if signal != SIGABRT);
        !self.timed_out && (by_signal || self.exit.is_exception())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stream_is_cut_to_its_ends_whatever_its_counts_claim() {
        let stream = |bytes: &str, total, tail| CapturedStream {
            bytes: bytes.into(),
            total,
            tail,
        };
        for (total, tail, cap, expected) in [
            (8, 0, 8, stream("abcdefgh", 8, 0)),
            (8, 0, 5, stream("abcgh", 8, 2)),
            (99, 1, 4, stream("abh", 99, 1)),
            (0, 0, 1, stream("a", 8, 0)),
            (99, usize::MAX, 4, stream("gh", 99, 2)),
        ] {
            let mut captured = stream("abcdefgh", total, tail);
            captured.cut_to(cap);
            assert_eq!(captured, expected);
        }
    }

    fn ended(exit: ProcessExit, timed_out: bool) -> ProcessOutput {
        ProcessOutput {
            exit,
            timed_out,
            ..ProcessOutput::default()
        }
    }

    #[test]
    fn a_signal_is_a_crash_but_sigabrt_and_timeouts_are_not() {
        assert!(ended(ProcessExit::Signal(11), false).crashed());
        assert!(!ended(ProcessExit::Signal(6), false).crashed());
        assert!(!ended(ProcessExit::Signal(9), true).crashed());
        assert!(!ended(ProcessExit::Code(139), false).crashed());
    }

    #[test]
    fn cut_output_states_what_was_cut_and_where() {
        assert_eq!(CapturedStream::whole("abc").cut_bytes(), 0);
        assert_eq!(
            CapturedStream::whole("ab\n").parts(),
            (&b"ab\n"[..], &b""[..])
        );
        let captured = CapturedStream {
            bytes: b"ab\xff".to_vec(),
            total: 10,
            tail: 1,
        };
        assert_eq!(
            (captured.cut_bytes(), captured.parts()),
            (7, (&b"ab"[..], &b"\xff"[..]))
        );
        assert_eq!(captured.text(), "ab\n... 7 bytes cut ...\n\u{fffd}");
        let wrong = CapturedStream {
            bytes: b"ab".to_vec(),
            total: 1,
            tail: 9,
        };
        assert_eq!(
            (wrong.cut_bytes(), wrong.parts()),
            (0, (&b""[..], &b"ab"[..])),
            "a peer may send anything"
        );
    }

    #[test]
    fn windows_crashes_by_the_formula_of_v8() {
        let crashed = |code: u32| {
            ProcessOutput {
                exit: ProcessExit::Code(code.cast_signed()),
                ..ProcessOutput::default()
            }
            .crashed()
        };
        assert_eq!(
            [0xC000_0005, 0x8000_0003, 0xC000_00FD].map(crashed),
            [true; 3]
        );
        assert_eq!([0xC000_0409, 0xFFFF_FFFF, 3, 255].map(crashed), [false; 4]);
        let violation = ProcessExit::Code(0xC000_0005_u32.cast_signed());
        assert_eq!(violation.to_string(), "exit code 3221225477 [C0000005]");
    }

    #[test]
    fn a_signal_is_found_by_its_name() {
        assert_eq!(
            ProcessExit::from_signal_name("SIGBUS"),
            Some(ProcessExit::Signal(7))
        );
        assert_eq!(ProcessExit::from_signal_name("SIGINFO"), None);
    }
}
