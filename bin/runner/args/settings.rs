//! Options that both the command line and `runner.toml` have, and their values.

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::path::PathBuf;

use clap::{Args, ValueEnum};
use flotilla_options::{heading, options, paths};
use flotilla_report::terminal::Color;
use flotilla_report::{ProgressStyle, ShowOutput};
use flotilla_run::request::{LaunchTable, RemoteTable};
use serde::{Deserialize, Serialize};

options! {
    /// The options that `runner.toml` may hold, by the same names.
    #[derive(Clone, Debug, Default, PartialEq, Args, Deserialize, Serialize)]
    #[cfg_attr(test, derive(schemars::JsonSchema))]
    #[serde(rename_all = "kebab-case", deny_unknown_fields, default, expecting = "a table")]
    pub struct Settings {
        /// Build directory: DIR or DIR/build contains v8_build_config.json; for Node.js, DIR or DIR/Release contains
        /// node. Separate several with commas [default: out].
        #[arg(long, value_name = "DIR", help_heading = heading::TREE)]
        #[serde(with = "paths::OnePath")] #[cfg_attr(test, schemars(with = "Option<PathBuf>"))]
        pub outdir: Option<PathBuf>,

        /// Target architecture. It must match the build; without a build, it selects rules in status files. Separate
        /// several with commas: each runs in each mode.
        #[arg(long, value_name = "ARCH", help_heading = heading::TREE)]
        pub arch: Option<String>,

        /// Build mode, debug or release. Without a build, it selects rules in status files. Separate several with
        /// commas.
        #[arg(short, long, value_name = "MODE", help_heading = heading::TREE)]
        pub mode: Option<String>,

        /// Directory that contains the suites [default: test or tests in the root].
        #[arg(long, value_name = "DIR", help_heading = heading::TREE)]
        #[serde(with = "paths::OnePath")] #[cfg_attr(test, schemars(with = "Option<PathBuf>"))]
        pub test_root: Option<PathBuf>,

        /// Checkout of test262 to run as the suite test262. A project's runner.toml may only name a checkout inside the
        /// project. One in your own runner.toml is used for projects that have no other suites.
        #[arg(long, value_name = "DIR", help_heading = heading::TREE)]
        #[serde(with = "paths::OnePath")] #[cfg_attr(test, schemars(with = "Option<PathBuf>"))]
        pub test262: Option<PathBuf> [below_root],

        /// Checkout of the Web Platform Tests, or a part of one, to run as the suite wpt. A project's runner.toml may only
        /// name a checkout inside the project.
        #[arg(long, value_name = "DIR", help_heading = heading::TREE)]
        #[serde(with = "paths::OnePath")] #[cfg_attr(test, schemars(with = "Option<PathBuf>"))]
        pub wpt: Option<PathBuf> [below_root],

        /// GoogleTest binary whose tests are a suite, named after the file. Can be repeated.
        #[arg(long, value_name = "PATH", help_heading = heading::TREE)]
        #[serde(with = "paths::PathList")] #[cfg_attr(test, schemars(with = "Vec<PathBuf>"))]
        pub gtest: Vec<PathBuf> [append],

        /// JavaScript engine to test: builtin, or the name or path of a shell [default: the tree's own, else
        /// builtin].
        #[arg(long, value_name = "builtin|PATH", help_heading = heading::TREE)]
        pub shell: Option<String>,

        /// For test262 and Node.js: how to run tests on the engine. This is the name of a known kind of engine (see
        /// runner host list), or a host file that describes one. It does not name a machine [default: by the engine's
        /// name, else by trying it out].
        #[arg(long, value_name = "KIND|FILE", help_heading = heading::TREE)]
        pub host: Option<String>,

        /// Directory with the engine's binaries [default: the build directory].
        #[arg(long, value_name = "DIR", help_heading = heading::TREE)]
        #[serde(with = "paths::OnePath")] #[cfg_attr(test, schemars(with = "Option<PathBuf>"))]
        pub shell_dir: Option<PathBuf>,

        /// Variants to run, separated by commas. A variant is a set of flags for the engine, such as stress; dev and
        /// exhaustive stand for several variants [default: dev].
        #[arg(long, value_name = "LIST", help_heading = heading::SELECTION)]
        pub variants: Option<String> [clears "no-variants" "exhaustive-variants"],

        /// Same as --variants=default.
        #[arg(long, alias = "novariants", conflicts_with_all = ["variants", "quickcheck"], help_heading = heading::SELECTION)]
        pub no_variants: bool [clears "variants" "exhaustive-variants"],

        /// Same as --variants=exhaustive.
        #[arg(long, conflicts_with_all = ["variants", "no_variants", "quickcheck"], help_heading = heading::SELECTION)]
        pub exhaustive_variants: bool [clears "variants" "no-variants"],

        /// What to do with tests marked SLOW [default: dontcare].
        #[arg(long, value_name = "run|skip|dontcare", help_heading = heading::SELECTION)]
        pub slow_tests: Option<Filter>,

        /// What to do with tests that are expected to either pass or fail [default: dontcare].
        #[arg(long, value_name = "run|skip|dontcare", help_heading = heading::SELECTION)]
        pub pass_fail_tests: Option<Filter>,

        /// Also run the tests that are skipped by status files, skip lists or expectations.
        #[arg(long, help_heading = heading::SELECTION)]
        pub run_skipped: bool,

        /// What to do if a group such as 'default' has suites whose programs are not built. These suites are skipped in
        /// any case [default: fail].
        #[arg(long, value_name = "fail|skip", help_heading = heading::SELECTION)]
        pub missing: Option<OnMissing>,

        /// Override the tree's expectations with those in this file: a status file, TOML or a plain list. Can be
        /// repeated.
        #[arg(long, value_name = "FILE", help_heading = heading::SELECTION)]
        #[serde(with = "paths::PathList")] #[cfg_attr(test, schemars(with = "Vec<PathBuf>"))]
        pub expectations: Vec<PathBuf> [append],

        /// Skip the paths and features in this file: a plain list, or the list of QuickJS, JavaScriptCore, Boa or Hermes. Can
        /// be repeated.
        #[arg(long, value_name = "FILE", help_heading = heading::SELECTION)]
        #[serde(with = "paths::PathList")] #[cfg_attr(test, schemars(with = "Vec<PathBuf>"))]
        pub skip_list: Vec<PathBuf> [append],

        /// Time limit for each command that lists tests, in seconds [default: 60].
        #[arg(skip)]
        pub list_timeout: Option<u32> [key_only],

        /// Flags to pass to every test. Can be repeated.
        #[arg(long, value_name = "FLAGS", allow_hyphen_values = true, help_heading = "Execution")]
        pub extra_flags: Vec<String> [append],

        /// Prefix for each test command, such as 'nice -n 5'.
        #[arg(long, value_name = "WORDS", help_heading = "Execution")]
        pub command_prefix: Option<String>,

        /// Random seed to pass to every test; 0 picks one for the run [default: 0].
        #[arg(long, value_name = "N", allow_negative_numbers = true, help_heading = "Execution")]
        pub random_seed: Option<i32>,

        /// Time limit for each test in seconds. Slow tests, slow builds and some variants get a multiple of it
        /// [default: 60; Node.js: 120; test262: 10].
        #[arg(short, long, value_name = "SECONDS", value_parser = clap::value_parser!(u32).range(1..=1_000_000), help_heading = "Execution")]
        pub timeout: Option<u32>,

        /// Number of tests to run in parallel; 0 means one per processor [default: 0].
        #[arg(short, long, value_name = "N", help_heading = "Execution")]
        pub jobs: Option<usize>,

        /// Number of tests marked HEAVY to run in parallel [default: 1].
        #[arg(long, value_name = "N", help_heading = "Execution")]
        pub max_heavy_tests: Option<NonZeroUsize>,

        /// Stop the run after N unexpected outcomes; 0 means never [default: 100; never for test262 and Node.js].
        #[arg(long, visible_alias = "exit-after-n-failures", value_name = "N", help_heading = "Execution")]
        #[serde(alias = "exit-after-n-failures")]
        pub max_fail: Option<u64>,

        /// Which tests start first: likely failures, the longest, or those that are listed first. With --list, print
        /// them in this order [default: likely].
        #[arg(long, value_name = "likely|longest|listed", help_heading = "Execution")]
        pub order: Option<Order> [clears "no-sorting"],

        /// Same as --order=listed.
        #[arg(long, alias = "nosorting", conflicts_with = "order", help_heading = "Execution")]
        pub no_sorting: bool [clears "order"],

        /// Stop the run after this many seconds. The summary counts the tests that did not run.
        #[arg(long, value_name = "SECONDS", help_heading = "Execution")]
        pub total_timeout_sec: Option<u32>,

        /// What to do if the engine, its libraries or its snapshots change during the run [default: stop].
        #[arg(skip)]
        pub changing_inputs: Option<ChangingInputs> [key_only],

        /// Show native stacks of the first N unexpected crashes and hangs on each machine, using gdb, eu-stack or
        /// lldb. A test that crashed runs once more for that; 0 turns it off [default: 5].
        #[arg(long, value_name = "N", help_heading = heading::OUTPUT)]
        pub stacks: Option<u32>,

        /// Rerun tests with unexpected outcomes up to N times. Tests that then pass are flaky [default: 0].
        #[arg(long, visible_alias = "rerun-failures-count", value_name = "N", help_heading = heading::REPEATS)]
        #[serde(alias = "rerun-failures-count")]
        pub retries: Option<u32>,

        /// Rerun nothing if more than N tests fail [default: 100].
        #[arg(long, value_name = "N", help_heading = heading::REPEATS)]
        pub rerun_failures_max: Option<u64>,

        /// How to count flaky tests [default: fail in trees of V8 12.0 and later, else pass].
        #[arg(long, value_name = "fail|pass", help_heading = heading::REPEATS)]
        pub flaky: Option<Flaky>,

        /// Neither use nor record the history of runs. Implies --no-record.
        #[arg(long, help_heading = "Execution")]
        pub no_history: bool,

        /// Do not record this run for runner runs.
        #[arg(long, help_heading = "Execution")]
        pub no_record: bool,

        /// Run tests without their suite's harness files where possible.
        #[arg(long, alias = "noharness", help_heading = "Execution")]
        pub no_harness: bool,

        /// Run each test in two isolates.
        #[arg(long, help_heading = "Execution")]
        pub isolates: bool,

        /// Pass flags that stress the garbage collector.
        #[arg(long, help_heading = "Execution")]
        pub gc_stress: bool,

        /// Pass flags that stress the garbage collector at random.
        #[arg(long, help_heading = "Execution")]
        pub random_gc_stress: bool,

        /// Maximum number of bytes to keep of each output stream: the first and the last half of that; 0 keeps
        /// everything (on peers: 1.5 MiB). Verdicts always depend on the full output [default: 1 MiB].
        #[arg(long, value_name = "BYTES", help_heading = "Execution")]
        pub max_output: Option<usize>,

        /// Confine the whole run, for a checkout that you do not trust. It sees only the checkout (--root, or else this
        /// directory), the installed system and the paths that you name, and has no network. A checkout's runner.toml
        /// cannot set this.
        #[arg(long, help_heading = "Execution")]
        pub sandbox: bool [user_only],

        /// Also run tests on peers, the machines with peerd that trust this one. If that is not possible, say why
        /// [default on Linux, if peerd is running].
        #[arg(long, overrides_with = "no_network", help_heading = heading::OTHER_MACHINES)]
        pub network: bool [clears "no-network"],

        /// Run all tests on this machine.
        #[arg(long, alias = "nonetwork", conflicts_with = "peer", help_heading = heading::OTHER_MACHINES)]
        pub no_network: bool [clears "network"],

        /// Also run tests on this peer, from the start, and on no other peers. The two machines must trust each
        /// other. Can be repeated.
        #[arg(long, value_name = "HOST[:PORT]", help_heading = heading::OTHER_MACHINES)]
        pub peer: Vec<String> [clears "no-network"],

        /// Number of tests to run in parallel on this machine; 0 runs all tests on other machines [default: as -j].
        #[arg(long, value_name = "N", help_heading = heading::OTHER_MACHINES)]
        pub local_jobs: Option<usize>,

        /// Use peers only in runs that last longer than this, in seconds [default: as soon as they are expected to
        /// save time; 0 with --peer or --local-jobs=0].
        #[arg(long, value_name = "SECONDS", help_heading = heading::OTHER_MACHINES)]
        pub network_min_seconds: Option<u32>,

        /// Stop using a peer if it makes no progress for this many seconds beyond the time limits of its tests
        /// [default: 120].
        #[arg(skip)]
        pub peer_timeout: Option<u32> [key_only],

        /// If peers repeatedly go down while they run a test, try that test alone on a peer up to N times. After that,
        /// it is reported as an infrastructure error [default: 3].
        #[arg(skip)]
        pub infra_retries: Option<u32> [key_only],

        /// With --local-jobs=0, wait this many seconds for a peer to come back when none is left [default: 60].
        #[arg(long, value_name = "SECONDS", help_heading = heading::OTHER_MACHINES)]
        pub infra_wait: Option<u32>,

        /// Which tests to run again on this machine if they have an unexpected outcome on a peer. The outcome here then
        /// counts [default: auto].
        #[arg(long, value_name = "auto|all|off", help_heading = heading::OTHER_MACHINES)]
        pub confirm_failures: Option<Confirm>,

        /// A further file or directory that the tests need. It is sent to peers, and is readable with --sandbox.
        /// If it is outside the tree, the tree's symlinks may lead to it. Can be repeated.
        #[arg(long, value_name = "PATH", help_heading = heading::OTHER_MACHINES)]
        #[serde(with = "paths::PathList")] #[cfg_attr(test, schemars(with = "Vec<PathBuf>"))]
        pub inputs: Vec<PathBuf> [secret append],

        /// Also pass this environment variable to tests on peers and in the sandbox. Can be repeated.
        #[arg(long, value_name = "NAME", help_heading = heading::OTHER_MACHINES)]
        pub env: Vec<String> [secret append],

        /// How to show progress [default: bar on a terminal, else plain].
        #[arg(short, long, value_name = "STYLE", help_heading = heading::OUTPUT)]
        pub progress: Option<ProgressStyle>,

        /// Print no header and, unless --progress is given, no progress: only failures and the summary.
        #[arg(short, long, overrides_with = "no_quiet", help_heading = heading::OUTPUT)]
        pub quiet: bool [clears "no-quiet"],

        /// Print the usual output, even if an environment variable is set that makes the runner of V8 15.6 quiet.
        #[arg(long, help_heading = heading::OUTPUT)]
        pub no_quiet: bool [clears "quiet"],

        /// Which tests' whole output to show. Without this option, at most ten failures are shown, each with the part of
        /// its output that adds something.
        #[arg(long, value_name = "failed|all|passed|none", help_heading = heading::OUTPUT)]
        pub show_output: Option<ShowOutput>,

        /// When to colour output [default: auto].
        #[arg(long, value_name = "auto|always|never", help_heading = heading::OUTPUT)]
        pub color: Option<Color>,

        /// Do not read keys during the run, and leave the terminal's settings alone.
        #[arg(skip)]
        pub no_input_handler: bool [key_only],

        /// Print where each test runs, why, and where the time goes, as 'runner why' does later.
        /// Without --progress, the style is plain.
        #[arg(long, help_heading = heading::OUTPUT)]
        pub explain: bool,

        /// Print the slowest tests at the end.
        #[arg(long, help_heading = heading::OUTPUT)]
        pub time: bool,

        /// Number of slowest tests in --time and --json-report [default: 100].
        #[arg(long, value_name = "N", help_heading = heading::REPORTS)]
        pub slow_tests_cutoff: Option<usize>,

        /// Write results to this file as JSON, in V8's format.
        #[arg(long, visible_alias = "json-test-results", value_name = "FILE", help_heading = heading::REPORTS)]
        #[serde(alias = "json-test-results", with = "paths::OnePath")] #[cfg_attr(test, schemars(with = "Option<PathBuf>"))]
        pub json_report: Option<PathBuf> [below_root],

        /// Write a list of the tests that did not pass to this file, for --expectations. If the run reads this file,
        /// update it [default FILE: the project's list, which then takes over what imported lists expect].
        #[arg(long, value_name = "FILE", help_heading = heading::REPORTS)]
        #[serde(with = "paths::AsText::<Option<Option<PathBuf>>>")] #[cfg_attr(test, schemars(with = "Option<PathBuf>"))]
        pub write_expectations: Option<Option<PathBuf>> [below_root],

        /// Write a JUnit XML report to this file.
        #[arg(long, visible_alias = "junitout", value_name = "FILE", help_heading = heading::REPORTS)]
        #[serde(alias = "junitout", with = "paths::OnePath")] #[cfg_attr(test, schemars(with = "Option<PathBuf>"))]
        pub junit: Option<PathBuf> [below_root],

        /// Name of the test suite in the JUnit report [default: that of your project's directory, else v8tests].
        #[arg(long, value_name = "NAME", help_heading = heading::REPORTS)]
        pub junittestsuite: Option<String>,

        /// What 'runner runs merge' calls this run's configuration in a matrix [default: its platform and its build].
        #[arg(long, value_name = "LABEL", help_heading = heading::REPORTS)]
        pub label: Option<String>,

        /// Write results to this file as TAP, while the tests run.
        #[arg(long, value_name = "FILE", help_heading = heading::REPORTS)]
        #[serde(with = "paths::OnePath")] #[cfg_attr(test, schemars(with = "Option<PathBuf>"))]
        pub logfile: Option<PathBuf> [below_root],

        /// On GitHub Actions, print no annotations and write no job summary.
        #[arg(long, help_heading = heading::REPORTS)]
        pub no_github: bool,

        /// Run the tests that must otherwise run one at a time in parallel, each with a private network. A test that
        /// fails there runs again alone.
        #[arg(long, help_heading = "Node.js")]
        pub isolate_network: bool,

        /// What to do with tests marked FLAKY [default: run].
        #[arg(long, value_name = "MODE", help_heading = "Node.js")]
        pub flaky_tests: Option<OnFlaky>,

        /// Also treat tests as marked FLAKY if 'runner history' shows them as flaky. Without --flaky-tests, the mode is
        /// keep_retrying.
        #[arg(long, help_heading = "Node.js")]
        pub flaky_from_history: bool,

        /// One argument for node, before each test's file. Can be repeated.
        #[arg(long, value_name = "ARG", allow_hyphen_values = true, help_heading = "Node.js")]
        pub node_args: Vec<String> [append],

        /// Words before and after each test's command, URL-encoded.
        #[arg(long, value_name = "PREFIX@SUFFIX", help_heading = "Node.js")]
        pub special_command: Option<String>,

        /// Run each test in a worker thread, through tools/run-worker.js.
        #[arg(long, help_heading = "Node.js")]
        pub worker: bool,

        /// Expect every test to fail.
        #[arg(long, help_heading = "Node.js")]
        pub expect_fail: bool,

        /// Make V8 optimize all functions, and fail tests in which it gives up on one.
        #[arg(long, help_heading = "Node.js")]
        pub check_deopts: bool,

        /// Send SIGABRT to a test that exceeds its time limit, so that it leaves a core file.
        #[arg(long, help_heading = "Node.js")]
        pub abort_on_timeout: bool,

        /// Value of $type in status files [default: fips or simple, as the binary says].
        #[arg(long, value_name = "TYPE", visible_alias = "type", help_heading = "Node.js")]
        pub build_type: Option<String>,

        /// Directory below which tests get their temporary files [default: NODE_TEST_DIR, else TMPDIR].
        #[arg(long, value_name = "DIR", help_heading = "Node.js")]
        #[serde(with = "paths::OnePath")] #[cfg_attr(test, schemars(with = "Option<PathBuf>"))]
        pub temp_dir: Option<PathBuf> [below_root],

        /// Workers that a run starts: by ssh, by Slurm, or by any command.
        #[arg(skip)]
        pub launch: Option<LaunchTable> [secret table key_only],

        /// A server of the Remote Execution API.
        #[arg(skip)]
        pub remote: Option<RemoteTable> [secret table key_only],

        /// Profiles by name: further settings, which --profile selects.
        #[arg(skip)] #[serde(rename = "profile", skip_serializing)]
        pub profiles: Profiles [none],
    }
}

/// V8's names of settings, each with ours. A layer is renamed before anything looks at its keys.
pub const ALIASES: [(&str, &str); 4] = [
    ("exit-after-n-failures", "max-fail"),
    ("rerun-failures-count", "retries"),
    ("json-test-results", "json-report"),
    ("junitout", "junit"),
];

/// The profiles of a file: settings that count only if `--profile` names them.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(transparent)]
pub struct Profiles(BTreeMap<String, Profile>);

/// One profile. It cannot hold further profiles.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(try_from = "Settings")]
struct Profile(Settings);

impl Profiles {
    /// The settings of each.
    pub fn settings(&self) -> impl Iterator<Item = &Settings> {
        self.0.values().map(|Profile(settings)| settings)
    }
}

impl TryFrom<Settings> for Profile {
    type Error = &'static str;

    fn try_from(settings: Settings) -> Result<Self, Self::Error> {
        if settings.profiles.0.is_empty() {
            Ok(Self(settings))
        } else {
            Err("a profile cannot contain profiles")
        }
    }
}

/// How a test counts that failed and then passed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Flaky {
    /// As failures: the exit code is 1.
    Fail,
    /// As passed, but named in reports.
    Pass,
}

/// What a run does if its engine changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum ChangingInputs {
    /// End the run: the exit code is 5.
    Stop,
    /// Go on, and mark the results that come from the changed engine.
    Allow,
}

/// What to do with a kind of test.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Filter {
    /// Run only these tests.
    Run,
    /// Skip these tests.
    Skip,
    /// Treat these tests like all others.
    #[value(name = "dontcare")]
    #[serde(rename = "dontcare")]
    DontCare,
}

/// What to do with tests marked FLAKY.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
#[value(rename_all = "snake_case")]
pub enum OnFlaky {
    /// Treat them like all others.
    Run,
    /// Skip them, and tests marked SLOW.
    Skip,
    /// Accept any outcome.
    #[value(name = "dontcare")]
    #[serde(rename = "dontcare")]
    DontCare,
    /// Rerun them until they pass, at most 99 times.
    KeepRetrying,
}

/// How it counts that programs of a group's suites are not built.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum OnMissing {
    /// Exit with code 1.
    Fail,
    /// Only print a warning.
    Skip,
}

/// Which unexpected results of peers are confirmed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Confirm {
    /// The first 20, and all that a peer's confinement may have caused.
    Auto,
    /// All.
    All,
    /// None.
    Off,
}

/// The order in which tests start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Order {
    /// Tests that failed last time, new and edited tests, tests related to the change, and then the longest.
    Likely,
    /// The longest first, by the history.
    Longest,
    /// The order in which tests are found.
    Listed,
}

impl Settings {
    /// Checks for contradictions and invalid values.
    ///
    /// # Errors
    /// What is wrong.
    pub fn check(&self) -> Result<(), &'static str> {
        let given = [
            self.variants.is_some(),
            self.no_variants,
            self.exhaustive_variants,
        ];
        if given.iter().filter(|given| **given).count() > 1 {
            return Err("use only one of variants, no-variants and exhaustive-variants");
        }
        if self.timeout == Some(0) {
            return Err("timeout must be at least 1 second");
        }
        if self.peer_timeout == Some(0) {
            return Err("peer-timeout must be at least 1 second");
        }
        if self.list_timeout == Some(0) {
            return Err("list-timeout must be at least 1 second");
        }
        Ok(())
    }

    /// The value of `--variants`, or of the option that stands for one.
    pub fn chosen_variants(&self) -> Option<String> {
        if self.no_variants {
            Some("default".into())
        } else if self.exhaustive_variants {
            Some("exhaustive".into())
        } else {
            self.variants.clone()
        }
    }
}
