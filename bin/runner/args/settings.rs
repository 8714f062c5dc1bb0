//! The options that are merged with `runner.toml`. Most are in groups that other crates declare.

use std::collections::BTreeMap;
use std::path::PathBuf;

use clap::Args;
use flotilla_options::Seconds;
use flotilla_options::{heading, options};
use flotilla_plan::request::{
    BuildOptions, ConsoleOutput, InvocationOptions, LaunchTable, LiveOptions, MachineOptions,
    RemoteTable, ReportOptions, RunPolicy,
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
        pub machines: MachineOptions [group],

        /// How each test is started.
        #[command(flatten)] #[serde(flatten)]
        pub invocation: InvocationOptions [group],

        /// The engine and the builds.
        #[command(flatten)] #[serde(flatten)]
        pub builds: BuildOptions [group],

        /// Order, retries and limits.
        #[command(flatten)] #[serde(flatten)]
        pub policy: RunPolicy [group],

        /// Record this run's results in a list of known failures [default FILE: the run's only plain
        /// list, or known-failures.txt].
        #[arg(long, value_name = "FILE", help_heading = heading::REPORTS)]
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
        pub profiles: BTreeMap<String, Profile> [none],
    }
}

/// The keys for which `false` means the option `--no-KEY`.
pub const NEGATABLE: [&str; 3] = ["network", "quiet", "warm"];

/// The settings that only apply when they are selected with `--profile`.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Profile(Settings);

impl Settings {
    /// Checks for invalid values.
    ///
    /// # Errors
    /// Returns a description of the first problem.
    pub fn check(&self) -> Result<(), &'static str> {
        if self.invocation.timeout == Some(Seconds::new(0)) {
            return Err("timeout must be greater than 0");
        }
        if self.machines.peer_timeout == Some(Seconds::new(0)) {
            return Err("peer-timeout must be greater than 0");
        }
        if let Some(percent) = self.invocation.test262.warm_check
            && !(0.0..=100.0).contains(&percent)
        {
            return Err("warm-check must be a number from 0 to 100");
        }
        if self.policy.list_timeout == Some(Seconds::new(0)) {
            return Err("list-timeout must be greater than 0");
        }
        Ok(())
    }
}
