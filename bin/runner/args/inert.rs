//! The options of V8's and Node's runners that have no effect here. Existing commands of people and bots keep working,
//! and say once what to write instead.

use clap::{Arg, ArgAction, ArgMatches, Command, FromArgMatches};
use flotilla_options::heading;

/// An option without effect.
#[derive(Clone, Copy, Debug, PartialEq)]
struct InertOption {
    /// All spellings, separated by blanks. Messages have the first.
    spellings: &'static str,
    /// The name of its value; empty if it takes none.
    value: &'static str,
    /// What to do instead; empty if there is nothing to say.
    advice: &'static str,
}

/// The advice for all options of V8's `run-num-fuzzer.py`. They share one line, and the help does not list them.
const FUZZER: &str = "--framework=num_fuzzer runs only what V8's number fuzzer runs first";
/// The only option that is refused: without its suites, the run would be smaller than requested.
const SUITE: &str = "--suite";

const fn inert(spellings: &'static str, value: &'static str, advice: &'static str) -> InertOption {
    InertOption {
        spellings,
        value,
        advice,
    }
}

#[rustfmt::skip]
const OPTIONS: [InertOption; 36] = [
    // V8's run-tests.py.
    inert("--ignition", "", "use --variants=ignition"),
    inert("--ignition-turbofan", "", "use --variants=ignition_turbofan"),
    inert("--enable-inspector", "", "the suite inspector runs if the build has its shell"),
    inert("--no-presubmit --nopresubmit", "", "this runner has no presubmit checks"),
    inert("--swarming", "", "-v prints each command"),
    inert("--infra-staging", "", "there is only one runner"),
    inert("--no-infra-staging", "", "there is only one runner"),
    inert("--mastername", "NAME", ""),
    inert("--buildername", "NAME", ""),
    inert("--device -d", "ID", "tests run on this machine and its peers"),
    // V8's run-num-fuzzer.py.
    inert("--tests-count", "N", FUZZER),
    inert("--fuzzer-random-seed", "N", FUZZER),
    inert("--allocation-offset", "N", FUZZER),
    inert("--scavenge-chaos", "N", FUZZER),
    inert("--stress-bytecode-budget", "N", FUZZER),
    inert("--stress-marking", "N", FUZZER),
    inert("--stress-scavenge", "N", FUZZER),
    inert("--stress-compaction", "N", FUZZER),
    inert("--stress-gc", "N", FUZZER),
    inert("--stress-stack-size", "N", FUZZER),
    inert("--stress-delay-tasks", "N", FUZZER),
    inert("--stress-thread-pool-size", "N", FUZZER),
    inert("--stress-deopt", "N", FUZZER),
    inert("--stress-deopt-min", "N", FUZZER),
    inert("--stress-interrupt-budget", "N", FUZZER),
    inert("--combine-tests", "", FUZZER),
    inert("--combine-max", "N", FUZZER),
    inert("--combine-min", "N", FUZZER),
    inert("--skip-rare-tests-prob", "P", FUZZER),
    // Node's tools/test.py.
    inert("--suite -s", "DIR", "link the directory into test/, or name its parent with --test-root"),
    inert("--measure-flakiness", "N", "use --retries=N, or afterwards --rerun-failed --stress=N"),
    inert("-J", "", "all processors are used unless -j is given"),
    inert("--error-reporter", "", "it is on wherever the tree's runner has it"),
    inert("--snapshot", "", ""),
    inert("--suppress-dialogs --no-suppress-dialogs", "", "it is for Windows"),
    inert("--store-unexpected-output --no-store-unexpected-output", "", "use --show-output"),
];

impl InertOption {
    /// Returns the first spelling, which is also the id in clap.
    fn name(&self) -> &'static str {
        self.spellings.split(' ').next().unwrap_or_default()
    }

    /// Returns `start`, with the advice if there is any.
    fn with_advice(&self, start: &str) -> String {
        match self.advice {
            "" => start.to_owned(),
            advice => format!("{start}: {advice}"),
        }
    }

    fn arg(&self) -> Arg {
        let effect = if self.name() == SUITE {
            "Not supported"
        } else {
            "No effect"
        };
        let mut arg = Arg::new(self.name())
            .help(self.with_advice(effect))
            .help_heading(heading::OLD)
            .hide(self.advice == FUZZER);
        for spelling in self.spellings.split(' ') {
            arg = match spelling.strip_prefix("--") {
                Some(long) if spelling == self.name() => arg.long(long),
                Some(long) => arg.alias(long),
                None => arg.short(spelling.chars().nth(1)),
            };
        }
        match self.value {
            "" => arg.action(ArgAction::SetTrue),
            value => arg
                .value_name(value)
                .value_parser(clap::value_parser!(std::ffi::OsString)),
        }
    }
}

/// The options without effect that were given.
#[derive(Clone, Debug, Default)]
pub struct InertArgs(Vec<InertOption>);

impl InertArgs {
    /// Returns a line for each, with what to write instead.
    pub fn notes(&self) -> Vec<String> {
        let mut notes = Vec::new();
        for option in &self.0 {
            let note = match option.advice {
                FUZZER => option.with_advice("the options of V8's number fuzzer have no effect"),
                _ => option.with_advice(&format!("{} has no effect", option.name())),
            };
            notes.push(note);
        }
        notes.dedup();
        notes
    }

    /// Returns why the command line is refused, if it is.
    pub fn refusal(&self) -> Option<String> {
        let suite = self.0.iter().find(|option| option.name() == SUITE)?;
        Some(suite.with_advice(&format!("{SUITE} is not supported")))
    }
}

impl clap::Args for InertArgs {
    fn augment_args(command: Command) -> Command {
        command.args(OPTIONS.iter().map(InertOption::arg))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for InertArgs {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let mut given = OPTIONS.to_vec();
        given.retain(|option| {
            matches.value_source(option.name()) == Some(clap::parser::ValueSource::CommandLine)
        });
        Ok(Self(given))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}
