//! The options that are merged with `runner.toml`: the groups declared by other crates, and the
//! options that make up a run's policy.

use std::collections::BTreeMap;
use std::path::PathBuf;

use clap::{Args, ValueEnum};
use flotilla_options::paths::AsText;
use flotilla_options::{heading, options};
use flotilla_run::request::{
    Builds, ConsoleOutput, Invocation, LaunchTable, LiveOptions, Machines, RemoteTable,
    ReportOptions,
};
use flotilla_suites::{SelectOptions, SuiteOptions};
use serde::{Deserialize, Serialize};

options! {
    /// The options of a run. `runner.toml` has keys of the same names.
    #[derive(Clone, Debug, Default, PartialEq, Args, Deserialize, Serialize)]
    #[cfg_attr(test, derive(schemars::JsonSchema))]
    #[cfg_attr(test, schemars(deny_unknown_fields))]
    #[serde(rename_all = "kebab-case", default, expecting = "a table")]
    pub struct Settings {
        /// The suites.
        #[command(flatten)] #[serde(flatten)]
        pub suites: SuiteOptions [group],

        /// The kinds of tests.
        #[command(flatten)] #[serde(flatten)]
        pub select: SelectOptions [group],

        /// What is printed.
        #[command(flatten)] #[serde(flatten)]
        pub console: ConsoleOutput [group],

        /// The reports.
        #[command(flatten)] #[serde(flatten)]
        pub reports: ReportOptions [group],

        /// Additional outputs.
        #[command(flatten)] #[serde(flatten)]
        pub live: LiveOptions [group],

        /// Where tests run.
        #[command(flatten)] #[serde(flatten)]
        pub machines: Machines [group],

        /// How each test is started.
        #[command(flatten)] #[serde(flatten)]
        pub invocation: Invocation [group],

        /// The engine and the builds.
        #[command(flatten)] #[serde(flatten)]
        pub builds: Builds [group],

        /// Same as --variants=default.
        #[arg(long, alias = "novariants", conflicts_with_all = ["variants", "quickcheck"], help_heading = heading::SELECTION)]
        pub no_variants: bool [clears "variants" "exhaustive-variants"],

        /// Same as --variants=exhaustive.
        #[arg(long, conflicts_with_all = ["variants", "no_variants", "quickcheck"], help_heading = heading::SELECTION)]
        pub exhaustive_variants: bool [clears "variants" "no-variants"],

        /// Timeout for each command that lists tests, in seconds [default: 60].
        #[arg(skip)]
        pub list_timeout: Option<u32> [key_only],

        /// Stop the run after N unexpected results; 0 means no limit [default: 100, or no limit for
        /// test262 and Node.js].
        #[arg(long, visible_alias = "exit-after-n-failures", value_name = "N", help_heading = heading::EXECUTION)]
        #[serde(alias = "exit-after-n-failures")]
        pub max_fail: Option<u64>,

        /// The order in which to start tests. Also applies to the output of --list [default:
        /// likely].
        #[arg(long, value_name = "likely|longest|listed", help_heading = heading::EXECUTION)]
        pub order: Option<Order> [clears "no-sorting"],

        /// Same as --order=listed.
        #[arg(long, alias = "nosorting", conflicts_with = "order", help_heading = heading::EXECUTION)]
        pub no_sorting: bool [clears "order"],

        /// Stop the run after this many seconds. The summary counts the tests that did not run.
        #[arg(long, value_name = "SECONDS", help_heading = heading::EXECUTION)]
        pub total_timeout_sec: Option<u32>,

        /// What to do if the engine, its libraries or its snapshots change during the run [default:
        /// stop].
        #[arg(skip)]
        pub changing_inputs: Option<ChangingInputs> [key_only],

        /// Show native stacks for the first N unexpected crashes and hangs on each machine, using
        /// gdb, eu-stack or lldb. A crashed test is rerun to capture its stack. Set to 0 to disable
        /// stack capture [default: 5].
        #[arg(long, value_name = "N", help_heading = heading::OUTPUT)]
        pub stacks: Option<u32>,

        /// Rerun tests with unexpected results up to N times. Tests that pass on a retry are
        /// reported as flaky [default: 0].
        #[arg(long, visible_alias = "rerun-failures-count", value_name = "N", help_heading = heading::REPEATS)]
        #[serde(alias = "rerun-failures-count")]
        pub retries: Option<u32>,

        /// Skip reruns if more than N tests fail [default: 100].
        #[arg(long, value_name = "N", help_heading = heading::REPEATS)]
        pub rerun_failures_max: Option<u64>,

        /// How to count flaky tests [default: fail for V8 12.0 and later, otherwise pass].
        #[arg(long, value_name = "fail|pass", help_heading = heading::REPEATS)]
        pub flaky: Option<Flaky>,

        /// Do not read or update the run history. Implies --no-record.
        #[arg(long, help_heading = heading::EXECUTION)]
        pub no_history: bool,

        /// Do not record this run. It will not appear in 'runner runs'.
        #[arg(long, help_heading = heading::EXECUTION)]
        pub no_record: bool,


        /// Check unexpected results from other machines by running the test again, locally if
        /// possible [default: on].
        #[arg(long, value_name = "on|off", help_heading = heading::OTHER_MACHINES)]
        pub confirm_failures: Option<Confirm>,

        /// Write the tests that did not pass to this file, for use with --expectations. If the run
        /// already uses the file, it is updated in place [default FILE: the project's list.
        /// Expectations from imported lists are merged into it].
        #[arg(long, value_name = "FILE", help_heading = heading::REPORTS)]
        #[serde(with = "AsText::<Option<Option<PathBuf>>>")]
        pub write_expectations: Option<Option<PathBuf>> [command_line_only],

        /// Disable GitHub Actions annotations and the job summary.
        #[arg(long, help_heading = heading::REPORTS)]
        pub no_github: bool,

        /// Settings for launching workers with ssh, Slurm or a custom command.
        #[arg(skip)]
        pub launch: Option<LaunchTable> [secret table key_only],

        /// Settings for connecting to a Remote Execution API server.
        #[arg(skip)]
        pub remote: Option<RemoteTable> [secret table key_only],

        /// Named profiles: additional settings, selected with --profile.
        #[arg(skip)] #[serde(rename = "profile", skip_serializing)]
        pub profiles: Profiles [none],
    }
}

/// V8's names for settings, paired with ours. Keys are renamed before anything else inspects a
/// layer.
pub const ALIASES: [(&str, &str); 4] = [
    ("exit-after-n-failures", "max-fail"),
    ("rerun-failures-count", "retries"),
    ("json-test-results", "json-report"),
    ("junitout", "junit"),
];

/// A file's profiles: settings that only apply when selected with `--profile`.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(transparent)]
pub struct Profiles(BTreeMap<String, Profile>);

/// A single profile. Profiles cannot be nested.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(try_from = "Settings")]
struct Profile(Settings);

impl Profiles {
    /// Returns each profile's settings.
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

/// How to count a test that failed and then passed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Flaky {
    /// Count them as failures and exit with code 1.
    Fail,
    /// Count them as passes, but list them in reports.
    Pass,
}

/// What a run does if its engine changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum ChangingInputs {
    /// Stop the run and exit with code 5.
    Stop,
    /// Continue, and mark the results that come from the changed engine.
    Allow,
}

/// Whether results from peers are cross-checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Confirm {
    /// Check unexpected results, and tests that skip themselves.
    On,
    /// Accept every result as it is.
    Off,
}

/// The order in which tests start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Order {
    /// Tests that failed last time, new and edited tests, tests related to the change, and then the
    /// longest.
    Likely,
    /// Longest first, according to the history.
    Longest,
    /// The order in which tests are found.
    Listed,
}

impl Settings {
    /// Checks for contradictions and invalid values.
    ///
    /// # Errors
    /// Returns a description of the first problem.
    pub fn check(&self) -> Result<(), &'static str> {
        let given = [
            self.select.variants.is_some(),
            self.no_variants,
            self.exhaustive_variants,
        ];
        if given.iter().filter(|given| **given).count() > 1 {
            return Err("use only one of variants, no-variants and exhaustive-variants");
        }
        if self.invocation.timeout == Some(0) {
            return Err("timeout must be at least 1 second");
        }
        if self.machines.peer_timeout == Some(0) {
            return Err("peer-timeout must be at least 1 second");
        }
        if let Some(percent) = self.invocation.test262.warm_check
            && !(0.0..=100.0).contains(&percent)
        {
            return Err("warm-check must be a number from 0 to 100");
        }
        if self.list_timeout == Some(0) {
            return Err("list-timeout must be at least 1 second");
        }
        Ok(())
    }

    /// The value of `--variants`, or of one of its shorthands.
    pub fn chosen_variants(&self) -> Option<String> {
        if self.no_variants {
            Some("default".into())
        } else if self.exhaustive_variants {
            Some("exhaustive".into())
        } else {
            self.select.variants.clone()
        }
    }
}
