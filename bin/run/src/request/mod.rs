//! What is to be run: one value that never changes.
//!
//! The groups of a [`Request`] say what each option matters for, so nothing else has to list options:
//!
//! | group | says | the history's key | commands to paste | the record, for `why` |
//! |---|---|---|---|---|
//! | [`Subject`] | which tree, build and engine | the engine | yes | yes |
//! | [`Selection`] | which tests | | yes | yes |
//! | [`Invocation`] | how each test is started | yes | yes | yes |
//! | [`Policy`] | how often, in which order, and what fails the run | | | |
//! | [`Machines`] | where | | for a rerun | |
//! | [`Outputs`] | who hears of it | | | |
//!
//! A field has the name of its option, and most fields are the option's only declaration. `None` stands for a default that only the tree or the machine knows.

mod commands;
mod earlier;
mod environment;
mod executors;
mod invocation;
mod machines;
mod outputs;
mod policy;
mod sandbox_view;
mod selection;
mod subject;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use flotilla_os::ReadRoot;
use flotilla_report::record::{Secrets, text_of};

pub use self::commands::looks_like_run;
pub use self::earlier::{IdParts, LastRun, SelectionSnapshot, TestList, TestListError};
pub use self::environment::{Environment, OwnProgram, ProgramError, SANITIZER_OPTIONS, expanded};
pub use self::executors::{CacheMode, Checked, LaunchTable, RemoteTable, RemoteUrl};
pub use self::invocation::Invocation;
pub use self::machines::{ExecutorOptions, Machines};
pub use self::outputs::{ConsoleOutput, LiveOptions, Outputs, ReportOptions};
pub use self::policy::{BaselinePolicy, CutOff, MAX_FAILURES, Order, Policy};
pub use self::sandbox_view::SandboxView;
pub use self::selection::Selection;
pub use self::subject::{BUILTIN, Builds, Subject};

/// What is to be run. To run something else, make another request from it: `Request { policy, ..request.clone() }`.
#[derive(Clone, Debug, Default)]
pub struct Request {
    /// What is tested.
    pub subject: Subject,
    /// Which tests run.
    pub selection: Selection,
    /// How each test is started.
    pub invocation: Invocation,
    /// How often and in which order tests run, and what fails the run.
    pub policy: Policy,
    /// Where tests run.
    pub machines: Machines,
    /// Who hears of the results.
    pub outputs: Outputs,
    /// The keys of the options that the command line has, so that the run can name those that no suite uses.
    pub typed: Vec<String>,
    /// The process that asks.
    pub environment: Environment,
    /// What the files of settings and the environment ask for without any option. A command to paste reads these again,
    /// so it names only what differs from this. `None` stands for the defaults.
    pub configured: Option<Arc<Request>>,
}

impl Request {
    /// Returns the root of the tree, through which its files are read and written.
    pub fn root(&self) -> ReadRoot {
        let root = ReadRoot::new(&self.subject.root);
        match &self.environment.sandbox {
            // A symlink could otherwise lead `runner` to what tests cannot reach themselves.
            Some(view) => root
                .without_writes_through_links()
                .with_forbidden(view.private_paths()),
            None => root,
        }
    }

    /// Returns the absolute paths of the engine, the suites, the lists and the inputs that the settings name.
    pub fn named_paths(&self) -> Vec<PathBuf> {
        let subject = &self.subject;
        let mut paths = [
            &subject.suites.expectations[..],
            &subject.suites.skip_list,
            &subject.suites.gtest,
            &self.machines.inputs,
        ]
        .concat();
        let dirs = [
            &subject.suites.test_root,
            &subject.suites.shell_dir,
            &subject.suites.test262,
            &subject.suites.wpt,
        ];
        paths.extend(dirs.into_iter().flatten().cloned());
        paths.extend(subject.engine());
        if let Some(outdir) = &subject.builds.outdir {
            match outdir.to_str() {
                Some(list) if !subject.root.join(outdir).exists() => {
                    paths.extend(list.split(',').map(PathBuf::from));
                }
                _ => paths.push(outdir.clone()),
            }
        }
        paths.iter().map(|path| subject.root.join(path)).collect()
    }

    /// Returns the directory for what runs remember to be quicker, unless `--no-history` forbids that.
    pub fn cache_directory(&self) -> Option<&Path> {
        if self.policy.no_history {
            return None;
        }
        self.environment.cache_directory.as_deref()
    }

    /// Returns the values that a log must not have: those of `--env`, those that become part of commands, and the headers
    /// for `--remote`.
    pub fn secrets(&self) -> Secrets {
        let mut secrets = Secrets::default();
        let named = self.machines.env.iter().map(String::as_str);
        for word in named.chain(SANITIZER_OPTIONS) {
            // `--env NAME=value` passes nothing on, but other programs have taught people to type it.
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
