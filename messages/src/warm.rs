//! `--warm`: several tests in one process of an engine, each in a realm of its own.
//!
//! The engine reads lines `NUMBER PATH` from standard input. For each it runs that file, and then prints the line
//! `Flotilla:Done:NUMBER:CODE` on standard output. CODE is the exit code that the test would have had alone.

use std::num::NonZeroU32;

use serde::{Deserialize, Serialize};

use crate::case::Arg;
use crate::recipe::Recipe;

/// How a test runs in a warm engine. Only a pass counts from there.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WarmRun {
    /// The arguments that start the engine.
    pub args: Vec<Arg>,
    /// The test's file. Its harness file is the program that reads the lines.
    pub recipe: Recipe,
    /// The number of tests after which the engine is replaced.
    pub tests: NonZeroU32,
    /// Whether a pass is checked in a process of its own.
    pub checked: bool,
}

/// How a warm engine was involved in an output.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Warmth {
    /// The output comes from a warm engine.
    Warm,
    /// The test passed in a warm engine, but not in the process that this output is from.
    Refuted,
}

/// Splits the output of a warm engine into that of the test with this number, and its exit code. `None` if the answer
/// is not complete.
pub fn answer(stdout: &[u8], number: u32) -> Option<(&[u8], i32)> {
    let lines = stdout.strip_suffix(b"\n")?;
    let marker = format!("Flotilla:Done:{number}:");
    let at = lines
        .windows(marker.len())
        .rposition(|text| text == marker.as_bytes())?;
    let code = std::str::from_utf8(&lines[at + marker.len()..]).ok()?;
    Some((&lines[..at], code.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_is_the_last_line_and_has_the_number_of_its_test() {
        assert_eq!(
            answer(b"a\nbFlotilla:Done:7:1\n", 7),
            Some((&b"a\nb"[..], 1))
        );
        for other in [
            "Flotilla:Done:7:0",
            "Flotilla:Done:77:0\n",
            "Flotilla:Done:7:0\nmore\n",
            "Flotilla:Done:7:\n",
        ] {
            assert_eq!(answer(other.as_bytes(), 7), None, "{other}");
        }
    }
}
