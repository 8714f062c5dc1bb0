//! Commands that list tests. The crate `suites` knows what to ask; the program that uses it supplies a
//! [`ListRunner`], because processes are the business of `actors`.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fmt;
use std::time::Duration;

use crate::outcome::{Exit, Output};

/// A command that prints the names of tests.
#[derive(Clone, Debug)]
pub struct ListCommand {
    /// The program and its arguments. A program without `/` is looked up in PATH.
    pub argv: Vec<OsString>,
    /// Variables on top of the environment of tests.
    pub env: BTreeMap<String, String>,
    /// Variables of that environment that the command must not see.
    pub unset_env: Vec<String>,
    /// The time after which there must be a result.
    pub timeout: Duration,
    /// The number of bytes that it may print on each stream.
    pub max_output: usize,
}

/// What a [`ListCommand`] did.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListOutput {
    /// How it ended.
    pub exit: Exit,
    /// Whether it was ended because the time was over.
    pub timed_out: bool,
    /// Whether it was ended because it printed too much.
    pub too_long: bool,
    /// Standard output.
    pub stdout: Vec<u8>,
    /// Standard error.
    pub stderr: Vec<u8>,
}

impl From<Output> for ListOutput {
    fn from(output: Output) -> Self {
        Self {
            exit: output.exit,
            timed_out: output.timed_out,
            too_long: output.stdout.cut() > 0 || output.stderr.cut() > 0,
            stdout: output.stdout.bytes,
            stderr: output.stderr.bytes,
        }
    }
}

/// Runs commands that list tests.
pub trait ListRunner: fmt::Debug + Send + Sync {
    /// Runs a command in the tree's root until its first process ends. Nothing that it started is left then.
    ///
    /// # Errors
    /// The reason why it could not be started.
    fn run(&self, command: &ListCommand) -> Result<ListOutput, String>;
}
