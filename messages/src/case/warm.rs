//! The protocol of warm engines (`--warm`): one process for several tests, each in a realm of its own.
//!
//! The engine reads lines `NUMBER PATH` from standard input. For each it runs that file, and then prints the line
//! `Flotilla:Done:NUMBER:CODE` on standard output. CODE is the exit code that the test would have had alone.
//! `docs/reference/warm-engines.md` is the specification.

use std::num::NonZeroU32;

use serde::{Deserialize, Serialize};

use crate::untrusted::{LONG, SHORT, untrusted_lines, untrusted_text};
use crate::{Arg, Output, Recipe};

/// The beginning of each answer.
const ANSWER: &[u8] = b"Flotilla:Done:";

/// How a test runs in a warm engine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WarmRun {
    /// The arguments that start the engine.
    pub args: Vec<Arg>,
    /// The test's file. Its harness file, if it has one, is the program that reads the lines.
    pub recipe: Recipe,
    /// The number of tests after which the engine is replaced.
    pub tests: NonZeroU32,
    /// Whether the outcome is checked in a process of its own.
    pub checked: bool,
}

/// Why a warm engine has no result for a test. The engine must not be used again. The message reads well after
/// "the warm engine ".
#[derive(Debug, thiserror::Error)]
pub enum WarmError {
    /// The run was stopped.
    #[error("was stopped")]
    Stopped,
    /// The process has ended, after this output.
    #[error("ended with {} before its answer. {}", .0.exit, describe_end(.0))]
    Ended(Box<Output>),
    /// The test has exceeded its time limit, or the answer is stuck in a buffer.
    #[error("did not answer in time")]
    TimedOut(Box<Output>),
    /// The engine has broken the protocol, so its other answers are doubtful too.
    #[error("printed '{printed}' where only the line 'Flotilla:Done:{number}:CODE' was due")]
    WrongAnswer {
        /// The number of the test.
        number: u32,
        /// The output, from the first answer on.
        printed: String,
    },
    /// The engine has printed this after an answer, when it had no test.
    #[error("printed '{0}' after its answer to the test before")]
    LateOutput(String),
    /// The engine cannot be started, asked or followed.
    #[error("cannot be used: {0}")]
    System(#[from] std::io::Error),
}

impl WarmError {
    /// Whether the program that serves the tests is at fault, and not one test.
    pub fn breaks_protocol(&self) -> bool {
        matches!(self, Self::WrongAnswer { .. } | Self::LateOutput(_))
    }
}

/// Splits the standard output of a warm engine into that of the test with this number, and its exit code. Returns `None`
/// if the answer is not complete.
///
/// # Errors
/// [`WarmError::WrongAnswer`] if the answer is that of another test, or if anything follows it.
pub fn parse_answer(stdout: &[u8], number: u32) -> Result<Option<(&[u8], i32)>, WarmError> {
    let Some(start) = answer_start(stdout) else {
        return Ok(None);
    };
    let (own, answer) = stdout.split_at(start);
    if !answer.contains(&b'\n') {
        return Ok(None);
    }
    let answer = answer.trim_ascii_end();
    match exit_code(&answer[ANSWER.len()..], number) {
        Some(code) => Ok(Some((own, code))),
        None => Err(WarmError::WrongAnswer {
            number,
            printed: untrusted_text(answer, SHORT),
        }),
    }
}

/// Returns what is wrong with the way in which an engine has ended after its input, if anything. The text reads well after
/// "the warm engine ".
pub fn end_problem(end: &Output) -> Option<String> {
    if !end.exit.success() {
        let said = untrusted_text(end.stderr.bytes.trim_ascii(), SHORT);
        return Some(format!("ended with {} after its tests: {said}", end.exit));
    }
    answer_start(&end.stdout.bytes).map(|_| "answered once more after its last test".into())
}

/// Quotes the beginning of what an engine has printed last, which is where a crash is described.
pub fn describe_end(end: &Output) -> String {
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

/// Parses `NUMBER:CODE`. Returns `None` for any other text, and for another number.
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
