//! How each test is started: all that can change the result of one test on one engine.

use std::path::PathBuf;

use flotilla_options::paths::OnePath;
use flotilla_options::{Values, heading, option_group};
use flotilla_suites::{NodeOptions, Test262Options, V8Options};

option_group! {
    /// How each test is started.
    #[command(next_help_heading = heading::EXECUTION)]
    pub struct Invocation {
        /// Flags to pass to every test. Can be repeated.
        #[arg(long, value_name = "FLAGS", allow_hyphen_values = true)]
        pub extra_flags: Vec<String> [append],

        /// Prefix for each test command, such as 'nice -n 5'.
        #[arg(long, value_name = "WORDS")]
        pub command_prefix: Option<String> [history],

        /// Random seed to pass to every test; 0 picks one for the run [default: 0].
        #[arg(long, value_name = "N", allow_negative_numbers = true)]
        pub random_seed: Option<i32>,

        /// Time limit for each test in seconds. Slow tests, slow builds and some variants get a multiple of it
        /// [default: 60; Node.js: 120; test262: 10].
        #[arg(short, long, value_name = "SECONDS", value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
        pub timeout: Option<u32>,

        /// Maximum number of bytes to keep of each output stream: the first and the last half of that; 0 keeps
        /// everything (on peers: 1.5 MiB). Verdicts always depend on the full output [default: 1 MiB].
        #[arg(long, value_name = "BYTES")]
        pub max_output: Option<usize>,

        /// Run each test under tools/run-valgrind.py.
        #[arg(long, help_heading = heading::SPECIAL_RUNS)]
        pub valgrind: bool [typed_only history],

        /// Directory below which tests get their temporary files [default: NODE_TEST_DIR, else TMPDIR].
        #[arg(long, value_name = "DIR", help_heading = heading::NODE)]
        #[serde(with = "OnePath")]
        pub temp_dir: Option<PathBuf> [below_root path],

        /// The options of test262.
        #[command(flatten)] #[serde(flatten)]
        pub test262: Test262Options [group],

        /// The options of V8. They count only in a checkout of V8.
        #[command(flatten)] #[serde(flatten)]
        pub v8: V8Options [group],

        /// The options of Node.js. They count only in a checkout of Node.js.
        #[command(flatten)] #[serde(flatten)]
        pub node: NodeOptions [group],
    }
}

impl Invocation {
    /// Returns the words by which the history tells configurations apart: the options with the rule `history`, and then
    /// the engine's own flags.
    pub fn configuration(&self) -> Vec<String> {
        let mut options = Values::of(self).only(|option| option.rule.history);
        // An empty value only cancels that of a file.
        options.0.retain(|(_, value)| value != "");
        [
            &options.labels()[..],
            &self.extra_flags,
            &self.node.node_args,
        ]
        .concat()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_empty_prefix_is_no_configuration_of_its_own() {
        let with = |prefix: &str| Invocation {
            command_prefix: Some(prefix.into()),
            timeout: Some(5),
            ..Invocation::default()
        };
        assert_eq!(with("nice").configuration(), ["--command-prefix=nice"]);
        assert_eq!(with("").configuration(), [""; 0]);
    }
}
