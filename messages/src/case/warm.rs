//! The protocol for warm engines (`--warm`), which run several tests in one process, each in a
//! separate realm.
//!
//! The engine reads `NUMBER PATH` lines from stdin. For each one, it runs that file and then prints
//! the answer `Flotilla:Done:NUMBER:CODE` to stdout. CODE is the exit code that the test would have
//! produced in a separate process. See `docs/reference/warm-engines.md` for the specification.
//!
//! A timeout in a warm engine is only treated as a hang if the test runs at least four times as
//! fast in a new process. Otherwise the test may just be slow.
//!
//! The remaining engines are shut down after the last test, and their exit is checked for problems
//! such as leaks. That check is skipped if the run stops early. A draining peer shuts its engines
//! down before it leaves. If a peer is lost instead, `runner` reports that its engines weren't
//! checked.

use std::num::NonZeroU32;

use serde::{Deserialize, Serialize};

use crate::untrusted::{LONG, SHORT, untrusted_lines, untrusted_text};
use crate::{CommandArg, FileRecipe, ProcessOutput};

/// The prefix of the response line that the engine prints after each test.
const ANSWER: &[u8] = b"Flotilla:Done:";

/// How a test runs in a warm engine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WarmRunSpec {
    /// The arguments that start the engine.
    pub args: Vec<CommandArg>,
    /// How to generate the test's file. Its harness file, if any, is the script that implements the
    /// protocol.
    pub recipe: FileRecipe,
    /// The number of tests after which the engine is replaced.
    pub tests: NonZeroU32,
    /// Whether the outcome is double-checked in a separate process.
    pub checked: bool,
}

/// Why a persistent process, such as a warm engine, produced no result for a test. The process must
/// not be reused. The message is worded to follow "the warm engine ".
#[derive(Debug, thiserror::Error)]
pub enum PersistentProcessError {
    /// The run was stopped.
    #[error("was stopped")]
    Stopped,
    /// The process exited, with this output.
    #[error("{} before answering. {}", .0.exit.verb_phrase(), describe_end(.0))]
    Ended(Box<ProcessOutput>),
    /// The test timed out, or the answer is stuck in a buffer.
    #[error("did not answer in time")]
    TimedOut(Box<ProcessOutput>),
    /// The engine uses more memory than the test may. Earlier tests may have allocated it.
    #[error("exceeded the memory limit")]
    MemoryLimit,
    /// The engine violated the protocol, so its other answers cannot be trusted either.
    #[error("printed '{printed}' where only the line 'Flotilla:Done:{number}:CODE' was expected")]
    WrongAnswer {
        /// The number of the test.
        number: u32,
        /// The output, from the first answer on.
        printed: String,
    },
    /// A fork server printed this text, which is not a valid response.
    #[error("printed '{0}' where a response was expected")]
    WrongResponse(String),
    /// The engine printed this between tests.
    #[error("printed '{0}' after its answer to the previous test")]
    LateOutput(String),
    /// An I/O error while spawning or communicating with the engine.
    #[error("cannot be used: {0}")]
    System(#[from] std::io::Error),
}

impl PersistentProcessError {
    /// Whether the error is caused by the engine's protocol implementation rather than by a single
    /// test.
    pub fn breaks_protocol(&self) -> bool {
        matches!(
            self,
            Self::WrongAnswer { .. } | Self::WrongResponse(_) | Self::LateOutput(_)
        )
    }
}

/// Splits a warm engine's stdout into the output and exit code of test `number`. Returns `None` if
/// the answer is incomplete.
///
/// # Errors
/// [`PersistentProcessError::WrongAnswer`] if the answer is for a different test, or if anything
/// follows it.
pub fn parse_answer(
    stdout: &[u8],
    number: u32,
) -> Result<Option<(&[u8], i32)>, PersistentProcessError> {
    let Some(start) = answer_start(stdout) else {
        return Ok(None);
    };
    let (output, answer) = stdout.split_at(start);
    if !answer.contains(&b'\n') {
        return Ok(None);
    }
    let answer = answer.trim_ascii_end();
    match exit_code(&answer[ANSWER.len()..], number) {
        Some(code) => Ok(Some((output, code))),
        None => Err(PersistentProcessError::WrongAnswer {
            number,
            printed: untrusted_text(answer, SHORT),
        }),
    }
}

/// Checks how an engine exited after its input was closed, and describes any problem. The message
/// is worded to follow "the warm engine ".
pub fn exit_problem(end: &ProcessOutput) -> Option<String> {
    if !end.exit.success() {
        let stderr = untrusted_text(end.stderr.bytes.trim_ascii(), SHORT);
        return Some(format!(
            "{} after its tests: {stderr}",
            end.exit.verb_phrase()
        ));
    }
    answer_start(&end.stdout.bytes).map(|_| "answered once more after its last test".into())
}

/// Quotes the start of an engine's final output, which is where a crash is described.
pub fn describe_end(end: &ProcessOutput) -> String {
    let printed = [end.stderr.bytes.trim_ascii(), end.stdout.bytes.trim_ascii()].join(&b'\n');
    match printed.trim_ascii() {
        [] => "It printed nothing.".into(),
        printed => format!(
            "It printed:\n  {}",
            untrusted_lines(printed, 2 * LONG).replace('\n', "\n  ")
        ),
    }
}

fn answer_start(stdout: &[u8]) -> Option<usize> {
    stdout.windows(ANSWER.len()).position(|text| text == ANSWER)
}

/// Parses `NUMBER:CODE`. Returns `None` if it is malformed or the number does not match.
fn exit_code(fields: &[u8], number: u32) -> Option<i32> {
    let (answered, code) = str::from_utf8(fields).ok()?.split_once(':')?;
    if answered.parse() != Ok(number) {
        return None;
    }
    code.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_is_the_last_line_and_has_the_number_of_its_test() {
        let parse = |stdout: &'static str| parse_answer(stdout.as_bytes(), 7);
        assert_eq!(
            parse("a\nbFlotilla:Done:7:1\r\n").unwrap(),
            Some((&b"a\nb"[..], 1))
        );
        for unfinished in ["", "a\n", "Flotilla:Done:7:0"] {
            assert_eq!(parse(unfinished).unwrap(), None, "{unfinished}");
        }
        for wrong in [
            "Flotilla:Done:77:0\n",
            "Flotilla:Done:7:0\nmore\n",
            "Flotilla:Done:7:1\nFlotilla:Done:7:0\n",
            "Flotilla:Done:7:\n",
            "Flotilla:Done:\n",
        ] {
            assert!(parse(wrong).unwrap_err().breaks_protocol(), "{wrong}");
        }
    }
}
