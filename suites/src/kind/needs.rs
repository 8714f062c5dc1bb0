//! Inputs and programs that another machine needs to run the tests of a suite.

use std::path::PathBuf;

use flotilla_messages::Program;

/// An empty script on every machine where an engine runs. Most engines are probed with it as their argument.
pub const EMPTY: &str = "/dev/null";

/// Inputs and programs that another machine needs to run the tests of a suite.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Needs {
    /// Directories and files, relative to the root. A directory includes everything below it.
    pub paths: Vec<PathBuf>,
    /// The programs that tests run. Interpreters are not included: an interpreter is useless without its library, and a
    /// machine that has the library has the interpreter.
    pub engines: Vec<Engine>,
    /// True if any test is a program itself.
    pub native: bool,
    /// True if tests may load files from elsewhere in the tree.
    pub rest: bool,
}

/// A program that tests run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Engine {
    /// The program.
    pub program: Program,
    /// The argument for a command that shows whether the program runs, or `None` if no such argument is known.
    pub probe: Option<&'static str>,
}

/// The reason why the tests can run only on this machine.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Bound {
    /// Coverage is collected in a directory of this machine.
    #[error("--sancov-dir is for this machine")]
    Coverage,
    /// The words before the command name programs of this machine.
    #[error("--command-prefix is for this machine")]
    Prefix,
    /// The same for Node's option.
    #[error("--special-command is for this machine")]
    SpecialCommand,
    /// A suite talks to other machines, which peers do not allow by default.
    #[error("the suite {0} needs the network")]
    Network(String),
    /// A suite is not part of the tree.
    #[error("the suite {0} lies outside the tree")]
    Suite(String),
    /// An engine has no path: it would be searched for in PATH.
    #[error("it is not known where the engine {0} is")]
    Engine(String),
    /// A command names a file of this machine.
    #[error("a command names {0}, which lies outside of the tree")]
    Argument(String),
}
