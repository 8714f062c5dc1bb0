//! The command-line options that select builds, suites and tests, and those specific to one kind of
//! suite.

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::path::PathBuf;

use clap::ValueEnum;
use flotilla_options::{NonDefaultOptions, heading, option_group};
use serde::{Deserialize, Serialize};

use super::commit_hash::CommitHash;

option_group! {
    /// The engine, and the builds of the tree that are tested.
    #[command(next_help_heading = heading::TREE)]
    pub struct BuildOptions {
        /// JavaScript engine to test: builtin, or the name or path of a shell [default: the
        /// checkout's engine if it has one, otherwise builtin].
        #[arg(long, value_name = "builtin|PATH", display_order = 1)]
        pub shell: Option<String> [name_or_path chooses_build],

        /// Build directory. If the configured engine is build/myjs, then DIR/myjs is tested. For
        /// V8, v8_build_config.json must be in DIR or DIR/build. For Node.js, node must be in DIR
        /// or DIR/Release. For those two, DIR may be a comma-separated list [default: out].
        #[arg(long, value_name = "DIR")]
        pub outdir: Option<PathBuf> [chooses_build],

        /// Target architecture. Must match the build. If there is no build, this option determines
        /// which status file rules apply. Pass a comma-separated list to test every combination of
        /// architecture and mode.
        #[arg(long, value_name = "ARCH")]
        pub arch: Option<String> [chooses_build],

        /// Build mode, debug or release. If there is no build, this option determines which status
        /// file rules apply. Accepts a comma-separated list.
        #[arg(short, long, value_name = "MODE")]
        pub mode: Option<String> [chooses_build],

        /// Comma-separated pairs of architecture and mode, such as x64.release,ia32.debug.
        #[arg(long, value_name = "ARCH.MODE", conflicts_with_all = ["arch", "mode"])]
        pub arch_and_mode: Option<String> [command_line_only chooses_build],

        /// Use the latest build in out.gn.
        #[arg(long, conflicts_with_all = ["outdir", "buildbot"], help_heading = heading::V8)]
        pub gn: bool [command_line_only chooses_build],

        /// Look for builds in OUTDIR/MODE, like V8's bots. MODE is used verbatim (for example,
        /// Release).
        #[arg(long, help_heading = heading::V8)]
        pub buildbot: bool [command_line_only chooses_build],
    }
}

option_group! {
    /// The suites of a tree, and what is expected of them. Paths are absolute, or relative to the
    /// root.
    #[command(next_help_heading = heading::TREE)]
    pub struct SuiteOptions {
        /// Directory that contains the suites, or that is the only suite [default: test/ or tests/ in the project root].
        #[arg(long, value_name = "DIR")]
        pub test_root: Option<PathBuf> [path],

        /// Path to a test262 checkout, which is run as the test262 suite. If your user-level
        /// runner.toml specifies a checkout, it is used for projects that have no other suites.
        #[arg(long, value_name = "DIR")]
        pub test262: Option<PathBuf> [path],

        /// Full hash of the commit that the test262 checkout must be at. --fetch checks it out.
        #[arg(skip)]
        pub test262_commit: Option<CommitHash> [key_only],

        /// Path to a full or partial Web Platform Tests checkout, which is run as the wpt suite.
        #[arg(long, value_name = "DIR")]
        pub wpt: Option<PathBuf> [path],

        /// GoogleTest binary to run as a suite, named after the file. Can be repeated.
        #[arg(long, value_name = "PATH")]
        pub gtest: Vec<PathBuf> [append path chooses_build],

        /// How to run test262 and Node.js tests on the engine. Takes the name of a built-in host
        /// (see 'runner host list') or the path to a host file, not a network hostname [default:
        /// detected from the engine's name, or by probing the engine].
        #[arg(long, value_name = "KIND|FILE")]
        pub host: Option<String> [name_or_path],

        /// Directory containing the engine's binaries [default: the build directory].
        #[arg(long, value_name = "DIR")]
        pub shell_dir: Option<PathBuf> [path chooses_build],

        /// Override the checkout's expectations with those in this file: a status file, TOML or a
        /// plain list. Can be repeated.
        #[arg(long, value_name = "FILE", help_heading = heading::SELECTION)]
        pub expectations: Vec<PathBuf> [append path],

        /// Skip the paths and features in this file: a plain list, or a QuickJS, JavaScriptCore,
        /// Boa or Hermes skip list. Can be repeated.
        #[arg(long, value_name = "FILE", help_heading = heading::SELECTION)]
        pub skip_list: Vec<PathBuf> [append path],
    }
}

impl SuiteOptions {
    /// Returns the specified checkouts of conformance suites.
    pub fn checkouts(&self) -> impl Iterator<Item = &PathBuf> {
        self.test262.iter().chain(&self.wpt)
    }

    /// Like [`Self::checkouts`], for resolving the paths in place.
    pub fn checkouts_mut(&mut self) -> impl Iterator<Item = &mut PathBuf> {
        self.test262.iter_mut().chain(&mut self.wpt)
    }
}

option_group! {
    /// The options that determine whether a selected test runs, and in which variants.
    #[command(next_help_heading = heading::SELECTION)]
    pub struct SelectOptions {
        /// Variants to run, separated by commas. A variant is a set of flags for the engine, such
        /// as stress; dev and exhaustive expand to several variants [default: dev].
        #[arg(long, value_name = "LIST")]
        pub variants: Option<String> [selects],

        /// Additional variants, mapping each name to its engine flags. --variants selects them for
        /// test262, WPT and suites with variants = true.
        #[arg(skip)]
        pub variant_flags: BTreeMap<String, Vec<String>> [key_only],

        /// The tests to run if no TESTS are given, written like TESTS in the project's root
        /// [default: the default suites].
        #[arg(skip)]
        pub tests: Vec<String> [key_only],

        /// Tests to exclude from every run, specified as for --exclude.
        #[arg(skip)]
        pub exclude: Vec<String> [append key_only],

        /// What to do with tests marked SLOW [default: dontcare].
        #[arg(long, value_name = "run|skip|dontcare")]
        pub slow_tests: Option<TestClassPolicy> [selects],

        /// What to do with tests that are expected to either pass or fail [default: dontcare].
        #[arg(long, value_name = "run|skip|dontcare")]
        pub pass_fail_tests: Option<TestClassPolicy> [selects],

        /// Also run the tests that are skipped by status files, skip lists or expectations.
        #[arg(long)]
        pub run_skipped: bool [selects],

        /// What to do if some suites in a group, such as 'default', have not been built or checked
        /// out. They are skipped either way [default: fail].
        #[arg(long, value_name = "fail|skip")]
        pub missing: Option<MissingProgramPolicy>,
    }
}

impl SelectOptions {
    /// Returns the filter for tests marked SLOW.
    pub(crate) fn slow(&self) -> TestClassPolicy {
        self.slow_tests.unwrap_or_default()
    }

    /// Returns the filter for tests that may pass or fail.
    pub(crate) fn pass_fail(&self) -> TestClassPolicy {
        self.pass_fail_tests.unwrap_or_default()
    }
}

option_group! {
    /// Options for a V8 checkout.
    #[command(next_help_heading = heading::V8)]
    pub struct V8Options {
        /// Run tests without their suite's harness files where possible.
        #[arg(long, alias = "noharness")]
        pub no_harness: bool [history],

        /// Run each test in two isolates.
        #[arg(long)]
        pub isolates: bool [history],

        /// Pass flags that stress the garbage collector.
        #[arg(long)]
        pub gc_stress: bool [history],

        /// Pass flags that stress the garbage collector at random.
        #[arg(long)]
        pub random_gc_stress: bool [history],

        /// Write V8's sanitizer coverage data to this existing directory. Requires a build with
        /// sanitizer coverage.
        #[arg(long, value_name = "DIR")]
        pub sancov_dir: Option<PathBuf> [command_line_only path],

        /// The build is for ARM without VFP3.
        #[arg(long)]
        pub novfp3: bool [command_line_only],

        /// Also run tests that status files skip for being too slow on CPU simulators.
        #[arg(long)]
        pub dont_skip_slow_simulator_tests: bool [command_line_only],

        /// How the build was configured.
        #[command(flatten)] #[serde(flatten)]
        pub build: BuildFlags [group],
    }
}

impl V8Options {
    /// The keys of the options that only V8's suites use. The others describe the build, which all
    /// suites share.
    pub const FOR_V8_SUITES: [&str; 2] = ["no-harness", "isolates"];

    /// Returns the options for a build with these [flags](BuildFlags::names). Unknown names are
    /// ignored.
    pub fn with_build_flags(names: &[&str]) -> Self {
        let flags = names.iter().map(|name| (name.replace('_', "-"), true));
        serde_json::from_value(flags.collect()).unwrap_or_default()
    }
}

option_group! {
    /// How a V8 build was configured, for builds without a configuration file.
    #[command(next_help_heading = heading::V8_BUILD)]
    pub struct BuildFlags {
        /// The build has AddressSanitizer enabled.
        #[arg(long)]
        pub asan: bool [command_line_only],

        /// The build has MemorySanitizer enabled.
        #[arg(long)]
        pub msan: bool [command_line_only],

        /// The build has ThreadSanitizer enabled.
        #[arg(long)]
        pub tsan: bool [command_line_only],

        /// The build has UndefinedBehaviorSanitizer's vptr checks enabled.
        #[arg(long)]
        pub ubsan_vptr: bool [command_line_only],

        /// The build has control-flow integrity checks enabled.
        #[arg(long)]
        pub cfi_vptr: bool [command_line_only],

        /// The build has no internationalization support.
        #[arg(long, alias = "noi18n")]
        pub no_i18n: bool [command_line_only],

        /// The build has no startup snapshot.
        #[arg(long, alias = "nosnap")]
        pub no_snap: bool [command_line_only],

        /// The build has DCHECKs enabled in release mode.
        #[arg(long)]
        pub dcheck_always_on: bool [command_line_only],

        /// The build has V8's predictable-execution checks enabled.
        #[arg(long)]
        pub predictable: bool [command_line_only],

        /// The build measures coverage with gcov. This only selects rules in status files; it does
        /// not turn coverage on.
        #[arg(long)]
        pub gcov_coverage: bool [command_line_only],
    }
}

impl BuildFlags {
    /// Returns the flags that are set, by their names in status files: `asan`, `no_i18n`.
    pub fn names(&self) -> Vec<&'static str> {
        let NonDefaultOptions(set) = NonDefaultOptions::of(self);
        set.iter().map(|(option, _)| option.field).collect()
    }
}

option_group! {
    /// Options for a Node.js checkout.
    #[command(next_help_heading = heading::NODE)]
    pub struct NodeOptions {
        /// Run serial tests in parallel, each with a private network. If a test fails in its
        /// private network, it is rerun on its own.
        #[arg(long)]
        pub isolate_network: bool,

        /// What to do with tests marked FLAKY [default: run].
        #[arg(long, value_name = "MODE")]
        pub flaky_tests: Option<FlakyTestPolicy> [selects],


        /// Skip tests whose absolute path contains one of these strings, separated by commas.
        #[arg(long, value_name = "LIST")]
        pub skip_tests: Option<String> [command_line_only selects],

        /// An argument to pass to node before the test file. Can be repeated.
        #[arg(long, value_name = "ARG", allow_hyphen_values = true)]
        pub node_args: Vec<String> [append],

        /// Arguments to add before and after each test's command, URL-encoded.
        #[arg(long, value_name = "PREFIX@SUFFIX")]
        pub special_command: Option<String> [history],

        /// Run each test in a worker thread, through tools/run-worker.js.
        #[arg(long)]
        pub worker: bool [history],

        /// Expect every test to fail.
        #[arg(long)]
        pub expect_fail: bool [history],

        /// Fail tests in which a function is deoptimized. Before Node 25, also optimize all functions.
        #[arg(long)]
        pub check_deopts: bool [history],

        /// Send SIGABRT to a test that times out, so that it leaves a core file.
        #[arg(long)]
        pub abort_on_timeout: bool,

        /// Value of $type in status files [default: fips or simple, detected from the binary].
        #[arg(long, value_name = "TYPE", visible_alias = "type")]
        pub build_type: Option<String>,
    }
}

impl NodeOptions {
    /// The keys of the options that apply to all suites in the checkout, not only to Node's.
    pub const FOR_ALL_SUITES: [&str; 3] = ["isolate-network", "flaky-tests", "build-type"];

    /// Returns how tests marked FLAKY are handled.
    pub(crate) fn on_flaky(&self) -> FlakyTestPolicy {
        self.flaky_tests.unwrap_or_default()
    }

    /// Returns the substrings given with `--skip-tests`.
    pub(crate) fn skipped_texts(&self) -> Vec<&str> {
        let parts = self.skip_tests.iter().flat_map(|list| list.split(','));
        parts.filter(|part| !part.is_empty()).collect()
    }
}

option_group! {
    /// Options for test262.
    #[command(next_help_heading = heading::TEST262)]
    pub struct Test262Options {
        /// Run only tests with these features (+NAME) or without them (-NAME), separated by commas.
        /// Can be repeated.
        #[arg(long, value_name = "LIST", allow_hyphen_values = true)]
        pub features: Vec<String> [command_line_only selects],

        /// Run each file once, using strict mode only if the test requires it.
        #[arg(long)]
        pub one_mode: bool [command_line_only selects],

        /// Save time by running up to N tests in one engine process, each with a new global object.
        /// A test with an unexpected result is rerun in a fresh process [default N: 500].
        #[arg(long, value_name = "N", overrides_with = "no_warm",
              value_parser = parse_warm, require_equals = true, num_args = 0..=1, default_missing_value = "500")]
        pub warm: Option<WarmMode> [clears "no-warm"],

        /// Run each test in a fresh process, even if runner.toml sets `warm`.
        #[arg(long, overrides_with = "warm")]
        pub no_warm: bool [clears "warm", command_line_only],

        /// With --warm, the percentage of passes and known failures to rerun in a fresh process. If
        /// a result differs, all remaining tests run in fresh processes [default: 1].
        #[arg(skip)]
        pub warm_check: Option<f64> [key_only],

        /// With --warm, tests or directories of tests that always run in a fresh process.
        #[arg(skip)]
        pub always_cold: Vec<String> [append key_only],
    }
}

/// The value of `warm`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[cfg_attr(feature = "schemas", derive(schemars::JsonSchema))]
#[serde(
    untagged,
    expecting = "true, false, or a number of tests that is at least 1"
)]
pub enum WarmMode {
    /// On with the default number of tests, or off.
    Enabled(bool),
    /// The number of tests per process.
    Tests(NonZeroU32),
}

impl Test262Options {
    /// Returns the number of tests per warm engine, or `None` if tests run cold.
    pub fn warm_tests(&self) -> Option<NonZeroU32> {
        match self.warm? {
            WarmMode::Enabled(true) => NonZeroU32::new(500),
            WarmMode::Enabled(false) => None,
            WarmMode::Tests(count) => Some(count),
        }
    }
}

fn parse_warm(text: &str) -> Result<WarmMode, &'static str> {
    let count = text
        .parse()
        .map_err(|_| "expected a number of tests, at least 1")?;
    Ok(WarmMode::Tests(count))
}

/// What to do with a class of tests, such as those marked SLOW.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum, Deserialize, Serialize)]
#[cfg_attr(feature = "schemas", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
#[value(rename_all = "lower")]
pub enum TestClassPolicy {
    /// Run only these tests.
    Run,
    /// Skip these tests.
    Skip,
    /// Treat these tests like all others.
    #[default]
    DontCare,
}

impl TestClassPolicy {
    /// Returns whether a test is excluded. `is_in_class` is true if the test belongs to the class.
    pub(crate) fn excludes(self, is_in_class: bool) -> bool {
        match self {
            Self::Run => !is_in_class,
            Self::Skip => is_in_class,
            Self::DontCare => false,
        }
    }

    /// Returns the option's value.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Run => "run",
            Self::Skip => "skip",
            Self::DontCare => "dontcare",
        }
    }
}

/// What to do if a group contains suites whose programs are not built.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Deserialize, Serialize)]
#[cfg_attr(feature = "schemas", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum MissingProgramPolicy {
    /// Exit with code 1.
    Fail,
    /// Only print a warning.
    Skip,
}

/// What to do with tests marked FLAKY.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum, Deserialize, Serialize)]
#[cfg_attr(feature = "schemas", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
#[value(rename_all = "snake_case")]
pub enum FlakyTestPolicy {
    /// Treat them like all others.
    #[default]
    Run,
    /// Skip them, along with tests marked SLOW.
    Skip,
    /// Accept any outcome.
    #[value(name = "dontcare")]
    #[serde(rename = "dontcare")]
    DontCare,
    /// Rerun them until they pass, at most 99 times.
    KeepRetrying,
}
