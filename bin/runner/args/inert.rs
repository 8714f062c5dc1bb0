//! Options of V8's and Node's runners that have no effect here. They are accepted so that existing
//! commands and bots keep working, and each prints a note about what to use instead.

use clap::{Arg, ArgAction, ArgMatches, Command, FromArgMatches};
use flotilla_options::heading;

/// An option that has no effect.
#[derive(Clone, Copy, Debug, PartialEq)]
struct InertOption {
    /// All spellings, separated by spaces. Messages use the first.
    spellings: &'static str,
    /// The value's name; empty if the option takes no value.
    value_name: &'static str,
    /// What to do instead; empty if there is no advice.
    advice: &'static str,
}

/// The advice for all options of V8's `run-num-fuzzer.py`. They share one note and are hidden from
/// the help.
const FUZZER_ADVICE: &str = "--framework=num_fuzzer runs only what V8's number fuzzer runs first";
/// The only option that is rejected: ignoring it would silently run fewer tests than requested.
const SUITE_OPTION: &str = "--suite";

const fn inert(
    spellings: &'static str,
    value_name: &'static str,
    advice: &'static str,
) -> InertOption {
    InertOption {
        spellings,
        value_name,
        advice,
    }
}

#[rustfmt::skip]
const OPTIONS: [InertOption; 36] = [
    // V8's run-tests.py.
    inert("--ignition", "", "use --variants=ignition"),
    inert("--ignition-turbofan", "", "use --variants=ignition_turbofan"),
    inert("--enable-inspector", "", "the inspector suite runs if its binary has been built"),
    inert("--no-presubmit --nopresubmit", "", "this runner has no presubmit checks"),
    inert("--swarming", "", "-v prints each command"),
    inert("--infra-staging", "", "there is only one runner"),
    inert("--no-infra-staging", "", "there is only one runner"),
    inert("--mastername", "NAME", ""),
    inert("--buildername", "NAME", ""),
    inert("--device -d", "ID", "tests run on this machine and its peers"),
    // V8's run-num-fuzzer.py.
    inert("--tests-count", "N", FUZZER_ADVICE),
    inert("--fuzzer-random-seed", "N", FUZZER_ADVICE),
    inert("--allocation-offset", "N", FUZZER_ADVICE),
    inert("--scavenge-chaos", "N", FUZZER_ADVICE),
    inert("--stress-bytecode-budget", "N", FUZZER_ADVICE),
    inert("--stress-marking", "N", FUZZER_ADVICE),
    inert("--stress-scavenge", "N", FUZZER_ADVICE),
    inert("--stress-compaction", "N", FUZZER_ADVICE),
    inert("--stress-gc", "N", FUZZER_ADVICE),
    inert("--stress-stack-size", "N", FUZZER_ADVICE),
    inert("--stress-delay-tasks", "N", FUZZER_ADVICE),
    inert("--stress-thread-pool-size", "N", FUZZER_ADVICE),
    inert("--stress-deopt", "N", FUZZER_ADVICE),
    inert("--stress-deopt-min", "N", FUZZER_ADVICE),
    inert("--stress-interrupt-budget", "N", FUZZER_ADVICE),
    inert("--combine-tests", "", FUZZER_ADVICE),
    inert("--combine-max", "N", FUZZER_ADVICE),
    inert("--combine-min", "N", FUZZER_ADVICE),
    inert("--skip-rare-tests-prob", "P", FUZZER_ADVICE),
    // Node's tools/test.py.
    inert("--suite -s", "DIR", "link the directory into test/, or pass its parent to --test-root"),
    inert("--measure-flakiness", "N", "use --retries=N, or rerun with --rerun-failed --stress=N"),
    inert("-J", "", "all processors are used unless -j is given"),
    inert("--error-reporter", "", "it is enabled if the upstream runner supports it"),
    inert("--snapshot", "", ""),
    inert("--suppress-dialogs --no-suppress-dialogs", "", "it only applies to Windows"),
    inert("--store-unexpected-output --no-store-unexpected-output", "", "use --show-output"),
];

impl InertOption {
    /// Returns the first spelling, which is also the id in clap.
    fn name(&self) -> &'static str {
        self.spellings.split(' ').next().unwrap_or_default()
    }

    /// Returns `start`, followed by the advice if there is any.
    fn with_advice(&self, start: &str) -> String {
        match self.advice {
            "" => start.to_owned(),
            advice => format!("{start}: {advice}"),
        }
    }

    fn arg(&self) -> Arg {
        let effect = if self.name() == SUITE_OPTION {
            "Not supported"
        } else {
            "No effect"
        };
        let mut arg = Arg::new(self.name())
            .help(self.with_advice(effect))
            .help_heading(heading::COMPATIBILITY)
            .hide(self.advice == FUZZER_ADVICE);
        for spelling in self.spellings.split(' ') {
            arg = match spelling.strip_prefix("--") {
                Some(long) if spelling == self.name() => arg.long(long),
                Some(long) => arg.alias(long),
                None => arg.short(spelling.chars().nth(1)),
            };
        }
        match self.value_name {
            "" => arg.action(ArgAction::SetTrue),
            name => arg
                .value_name(name)
                .value_parser(clap::value_parser!(std::ffi::OsString)),
        }
    }
}

/// The no-op options that were passed.
#[derive(Clone, Debug, Default)]
pub struct InertArgs(Vec<InertOption>);

impl InertArgs {
    /// Returns a note for each option, with what to use instead.
    pub fn notes(&self) -> Vec<String> {
        let mut notes = Vec::new();
        for option in &self.0 {
            let note = match option.advice {
                FUZZER_ADVICE => {
                    option.with_advice("the options of V8's number fuzzer have no effect")
                }
                _ => option.with_advice(&format!("{} has no effect", option.name())),
            };
            notes.push(note);
        }
        notes.dedup();
        notes
    }

    /// Returns the error message if the command line must be rejected.
    pub fn refusal(&self) -> Option<String> {
        let suite = self.0.iter().find(|option| option.name() == SUITE_OPTION)?;
        Some(suite.with_advice(&format!("{SUITE_OPTION} is not supported")))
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
