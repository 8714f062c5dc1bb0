//! What a command does with its request.

use crate::runner::args::{Args, ListFormat};

/// What a command does with its request.
#[derive(Clone, Debug, PartialEq)]
pub enum Mode {
    /// It runs the tests.
    Once,
    /// It runs them after each change.
    Watch,
    /// It runs them until one fails.
    UntilFail,
    /// It prints them.
    List(Listing),
    /// It starts the only one in this debugger.
    Debug(String),
    /// It compares them with those of the tree's own runner.
    Verify,
    /// It asks the machines that would run them.
    Peers,
    /// It only says which data the suites lack.
    MissingData,
    /// It is a subcommand that only needs the tree and its settings.
    Inquiry,
}

/// What is printed about tests that do not run.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Listing {
    /// Their names or commands.
    Tests {
        format: ListFormat,
        /// Whether they come in the order of their starts. An order in the settings is only for runs.
        is_ordered: bool,
    },
    /// The header of their run.
    Overview(ListFormat),
    /// Their sources.
    Sources,
}

impl Mode {
    /// Returns the mode that the options of a run ask for.
    pub fn new(args: &Args) -> Self {
        if args.download_data_only {
            return Self::MissingData;
        }
        if let Some(debugger) = &args.special.debugger {
            return Self::Debug(debugger.clone());
        }
        let is_list = args.list || args.list_format.is_some();
        let format = args.list_format.unwrap_or(ListFormat::Text);
        if is_list && (args.settings.console.report || args.settings.console.warn_unused) {
            Self::List(Listing::Overview(format))
        } else if is_list {
            Self::List(Listing::Tests {
                format,
                is_ordered: args.settings.order.is_some(),
            })
        } else if args.cat {
            Self::List(Listing::Sources)
        } else if args.control.watch {
            Self::Watch
        } else if args.control.until_fail {
            Self::UntilFail
        } else {
            Self::Once
        }
    }

    /// Whether tests get verdicts, so that there are reports.
    pub fn runs_tests(&self) -> bool {
        matches!(self, Self::Once | Self::Watch | Self::UntilFail)
    }
}
