//! [`RunRequest`]: an immutable description of what to run.
//!
//! Options are grouped by what they affect, so no other code needs to maintain a list of options:
//!
//! | group | specifies | in the history key | in suggested commands | in the record, for `why` |
//! |---|---|---|---|---|
//! | [`TestTarget`] | which tree, build and engine | the engine | yes | yes |
//! | [`TestSelection`] | which tests | | yes | yes |
//! | [`InvocationOptions`] | how each test is started | yes | yes | yes |
//! | [`RunPolicy`] | how many times, in which order, and what fails the run | | | |
//! | [`MachineOptions`] | where | | for a rerun | |
//! | [`OutputOptions`] | where results are reported | | | |
//!
//! Each field is named after its option, and is usually the option's only declaration. `None` means
//! a default that depends on the tree or the machine.

mod commands;
mod earlier_runs;
mod environment;
mod executors;
mod invocation;
mod machines;
mod outputs;
mod policy;
mod selection;
mod target;
mod warnings;

use std::path::{Path, PathBuf};

use flotilla_options::{Origins, SourcedValue, key};
use flotilla_os::ReadRoot;
use flotilla_report::record::{SecretRedactor, text_of};

pub use self::commands::looks_like_run;
pub(crate) use self::earlier_runs::names_any;
pub use self::earlier_runs::{
    RedRun, RerunSelection, SelectionSnapshot, TestIdParts, TestList, TestListError,
};
pub use self::environment::{
    CallerEnvironment, CurrentExe, CurrentExeError, SANITIZER_OPTIONS, expanded,
};
pub use self::executors::{ActionCacheMode, LaunchTable, RemoteTable, RemoteUrl, ValidatedString};
pub use self::invocation::InvocationOptions;
pub use self::machines::{ExecutorOptions, MachineOptions};
pub use self::outputs::{ConsoleOutput, LiveOptions, OutputOptions, ReportOptions};
pub use self::policy::{
    BaselinePolicy, CommandLinePolicy, CrossCheckSetting, CutOffPolicy, DEFAULT_MAX_FAILURES,
    EngineChangePolicy, FlakyResultPolicy, RunPolicy, TestOrder,
};
pub use self::selection::{ConfiguredTests, TestSelection};
pub use self::target::{BUILTIN, TestTarget};
pub use self::warnings::WarningLog;
pub use flotilla_suites::BuildOptions;

/// What to run. To run something else, derive a new request:
/// `RunRequest { policy, ..request.clone() }`.
#[derive(Clone, Debug, Default)]
pub struct RunRequest {
    /// What is tested.
    pub test_target: TestTarget,
    /// Which tests run.
    pub selection: TestSelection,
    /// How each test is started.
    pub invocation: InvocationOptions,
    /// How many times and in which order tests run, and what fails the run.
    pub policy: RunPolicy,
    /// Where tests run.
    pub machines: MachineOptions,
    /// Where results are reported.
    pub outputs: OutputOptions,
    /// Where each setting came from. Suggested commands only repeat the settings from the command
    /// line, because they will read the settings files and the environment themselves.
    pub origins: Origins,
    /// The state of the calling process.
    pub environment: CallerEnvironment,
}

impl RunRequest {
    /// Prints a warning, which the run's reports include too.
    pub fn warn(&self, text: impl std::fmt::Display) {
        self.environment.warnings.warn(format!("warning: {text}"));
    }

    /// Returns the root of the tree, through which its files are read and written.
    pub fn root(&self) -> ReadRoot {
        ReadRoot::new(&self.test_target.root)
    }

    /// Returns the absolute paths of the engine, suites, lists and inputs that the settings
    /// specify.
    pub fn named_paths(&self) -> Vec<PathBuf> {
        let test_target = &self.test_target;
        let mut paths = [
            &test_target.suites.expectations[..],
            &test_target.suites.skip_list,
            &test_target.suites.gtest,
        ]
        .concat();
        paths.extend(self.machines.included().cloned());
        paths.extend(test_target.suites.test_root.clone());
        paths.extend(test_target.suites.shell_dir.clone());
        paths.extend(test_target.suites.checkouts().cloned());
        paths.extend(test_target.engine());
        if let Some(outdir) = &test_target.builds.outdir {
            match outdir.to_str() {
                Some(list) if !test_target.root.join(outdir).exists() => {
                    paths.extend(list.split(',').map(PathBuf::from));
                }
                _ => paths.push(outdir.clone()),
            }
        }
        paths
            .iter()
            .map(|path| test_target.root.join(path))
            .collect()
    }

    /// Returns the pattern of each exclusion in `inputs`.
    pub fn excluded_inputs(&self) -> impl Iterator<Item = SourcedValue<&str>> {
        self.origins
            .values(key!(MachineOptions.inputs))
            .filter_map(|input| {
                Some(SourcedValue {
                    value: machines::exclusion(input.value.as_str()?.as_ref())?,
                    origin: input.origin,
                })
            })
    }

    /// Returns the directory for data that is cached between runs, unless `--no-history` disables
    /// it.
    pub fn cache_directory(&self) -> Option<&Path> {
        if self.policy.no_history {
            return None;
        }
        self.environment.cache_directory.as_deref()
    }

    /// Returns the values that must be redacted from logs: the `--env` variables, the variables
    /// that become part of commands, and the `--remote` headers.
    pub fn secrets(&self) -> SecretRedactor {
        let mut secrets = SecretRedactor::default();
        let named = self.machines.env.iter().map(String::as_str);
        for word in named.chain(SANITIZER_OPTIONS) {
            // `--env NAME=value` does not set a variable, but users may type it out of habit, so
            // redact the value anyway.
            if let Some((name, value)) = word.split_once('=') {
                secrets.add(name, &text_of(value));
            } else if let Some(value) = self.environment.variable(word) {
                secrets.add(word, &text_of(value));
            }
        }
        for (name, value) in &self.machines.remote.headers {
            secrets.add(name, value);
            // The token of `Bearer TOKEN` may also be printed alone.
            if let Some((_scheme, token)) = value.split_once(' ') {
                secrets.add(name, token);
            }
        }
        secrets
    }
}
