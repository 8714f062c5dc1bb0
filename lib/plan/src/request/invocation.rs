//! How each test is started: every option that can change the result of a given test on a given
//! engine.

use std::path::PathBuf;

use flotilla_options::{Mebibytes, NonDefaultOptions, Seconds, heading, option_group};
use flotilla_suites::{NodeOptions, Test262Options, V8Options};

option_group! {
    /// How each test is started.
    #[command(next_help_heading = heading::EXECUTION)]
    pub struct InvocationOptions {
        /// Flags to pass to every test. Can be repeated.
        #[arg(long, value_name = "FLAGS", allow_hyphen_values = true)]
        pub extra_flags: Vec<String> [append],

        /// Prefix for each test command, such as 'nice -n 5'.
        #[arg(long, value_name = "COMMAND")]
        pub command_prefix: Option<String> [history],

        /// Random seed to pass to every test; 0 picks one for the run [default: 0].
        #[arg(long, value_name = "N", allow_negative_numbers = true)]
        pub random_seed: Option<i32>,

        /// Timeout for each test: 0.5, 5s or 2m. It is scaled up for slow tests, slow builds and
        /// some variants [default: 60; Node.js: 120; test262: 10].
        #[arg(short, long, value_name = "TIME", value_parser = Seconds::parse_nonzero)]
        pub timeout: Option<Seconds>,

        /// Memory limit for each test, in MiB or with a unit: 500 or 4GiB. On Linux, a test whose
        /// processes use more is killed, and its outcome is TIMEOUT. 0 turns the limit off
        /// [default: 0; test262: 3GiB].
        #[arg(long, value_name = "SIZE")]
        pub memory_limit: Option<Mebibytes>,

        /// Maximum number of bytes to keep from each output stream. Longer output is truncated in
        /// the middle. Set to 0 to keep everything (up to 1.5 MiB on peers). Results are based
        /// on up to 16 MiB, or on this many bytes if that is more [default: 1 MiB].
        #[arg(long, value_name = "BYTES")]
        pub max_output: Option<usize>,

        /// Start a new process for each test, instead of forking it from an engine that has already
        /// started.
        #[arg(long)]
        pub no_fork_server: bool,

        /// Run each test under tools/run-valgrind.py.
        #[arg(long, help_heading = heading::SPECIAL_RUNS)]
        pub valgrind: bool [command_line_only history],

        /// Directory in which tests create their temporary files [default: NODE_TEST_DIR, falling
        /// back to TMPDIR].
        #[arg(long, value_name = "DIR", help_heading = heading::NODE)]
        pub temp_dir: Option<PathBuf> [below_root path],

        /// Options for test262.
        #[command(flatten)] #[serde(flatten)]
        pub test262: Test262Options [group],

        /// Options for V8. They apply only in a V8 checkout.
        #[command(flatten)] #[serde(flatten)]
        pub v8: V8Options [group],

        /// Options for Node.js. They apply only in a Node.js checkout.
        #[command(flatten)] #[serde(flatten)]
        pub node: NodeOptions [group],
    }
}

impl InvocationOptions {
    /// Returns the arguments that distinguish configurations in the history: the options with the
    /// `history` rule, followed by the engine flags.
    pub fn configuration(&self) -> Vec<String> {
        let mut options = NonDefaultOptions::of(self).only(|option| option.rule.history);
        // An empty value only cancels a value from a settings file.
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
        let with = |prefix: &str| InvocationOptions {
            command_prefix: Some(prefix.into()),
            timeout: Some(Seconds::new(5)),
            ..InvocationOptions::default()
        };
        assert_eq!(with("nice").configuration(), ["--command-prefix=nice"]);
        assert_eq!(with("").configuration(), [""; 0]);
    }
}
