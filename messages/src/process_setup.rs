//! How the process of a test differs from a plain one: its streams, limits, and variables that only its executor knows.

use serde::{Deserialize, Serialize};

use crate::arg::Arg;

/// How the process of a test differs from a plain one. The default differs in nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ProcessSetup {
    /// What its standard streams are connected to.
    pub streams: Streams,
    /// The limit of its address space in bytes (RLIMIT_AS).
    pub address_space: Option<u64>,
    /// Whether it must leave no core file (RLIMIT_CORE).
    pub no_core: bool,
    /// Its umask; `None`: that of the executor.
    pub umask: Option<u32>,
    /// Whether it gets SIGABRT instead of SIGTERM when it exceeds its time limit.
    pub abort_on_timeout: bool,
    /// Whether it talks to other machines, and so cannot have a network namespace of its own.
    pub needs_network: bool,
    /// The variables whose values the executor supplies, by name.
    pub supplied: Vec<(String, Supplied)>,
}

/// What the standard streams of a test are connected to.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Streams {
    /// No input; both outputs are pipes.
    #[default]
    Pipes,
    /// No input; both outputs are regular files. Node writes to these synchronously, and its tests rely on that.
    Files,
    /// All three are one pseudo-terminal, which is the controlling one. All output counts as standard output.
    Terminal {
        /// The file whose content is typed.
        input: Option<Arg>,
    },
}

/// A value that only the executor of a test knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Supplied {
    /// A number that no other attempt of the run has.
    LeaseNumber,
    /// The number of the job slot, from 0.
    SlotNumber,
    /// An empty directory outside the tree, which no other running test uses.
    Directory,
}

impl ProcessSetup {
    /// Returns the file that is typed into the terminal, if there is one.
    pub fn input(&self) -> Option<&Arg> {
        match &self.streams {
            Streams::Terminal { input } => input.as_ref(),
            Streams::Pipes | Streams::Files => None,
        }
    }
}
