//! Turns the [`ProcessSetup`] of a test into its command, variables and streams on this machine.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use flotilla_messages::{Output, ProcessSetup, Streams, Supplied, TestCase};
use flotilla_os::files::is_disk_full;
use flotilla_os::process::preparation::{self, PrepareStep};
use flotilla_os::process::{Launch, ProcessError, Wiring};

use super::control::Setup;
use super::scratch_dir::read_tree_file;
use super::scratch_dir::{ScratchDir, ScratchError};
use crate::executor::LeaseId;

/// What one attempt is started with.
pub(super) struct Surroundings {
    /// The test's variables, with those that are supplied.
    env: BTreeMap<String, String>,
    lease: LeaseId,
    /// The value by which the processes of the lease are recognized.
    marker: String,
    steps: Vec<PrepareStep>,
    streams: Streams,
    /// Where files for its output are created, if it gets files.
    output_file: PathBuf,
    /// What is typed, if it gets a terminal.
    typed: Vec<u8>,
    /// The test's standard input, if it gets no terminal.
    input: Option<PathBuf>,
    /// The test's working directory, if that is not the root.
    dir: Option<PathBuf>,
}

impl Surroundings {
    /// Prepares for an attempt. `isolated`: it gets a network namespace.
    ///
    /// # Errors
    /// The test's directory cannot be created, or its input cannot be read.
    pub(super) fn new(
        case: &TestCase,
        lease: LeaseId,
        isolated: bool,
        setup: &Setup,
        scratch_dir: &mut ScratchDir,
    ) -> Result<Self, ScratchError> {
        let root = setup.launcher.root();
        let mut steps = Vec::new();
        if isolated {
            steps.push(PrepareStep::OwnNetwork);
        }
        let mut env = case.env.clone();
        env.extend(case.identifying_env(scratch_dir.slot()));
        let mut new = Self {
            env,
            lease,
            marker: setup.run.value(lease),
            steps,
            streams: Streams::Pipes,
            output_file: PathBuf::new(),
            typed: Vec::new(),
            input: None,
            dir: None,
        };
        let Some(process) = case.process.as_deref() else {
            return Ok(new);
        };
        new.steps
            .extend(preparation_steps(process, setup.launcher.umask()));
        for (name, supplied) in &process.supplied {
            let value = match supplied {
                Supplied::LeaseNumber => lease.0.to_string(),
                Supplied::SlotNumber => scratch_dir.slot().to_string(),
                Supplied::Directory => scratch_dir.for_test()?.to_string_lossy().into_owned(),
            };
            new.env.insert(name.clone(), value);
        }
        if process.fresh_dir {
            new.dir = Some(scratch_dir.fresh()?.to_owned());
        }
        new.streams = process.streams;
        new.input = case.input().map(|file| file.resolve(root).into());
        if process.streams == Streams::Files {
            new.output_file = scratch_dir.own_file("output")?;
        }
        if process.streams == Streams::Terminal
            && let Some(path) = new.input.take()
        {
            new.typed = read_tree_file(root, &path)
                .map_err(|source| ScratchError::Read { path, source })?;
        }
        Ok(new)
    }

    /// Turns the result into an error if the preparation failed or its output may be lost, so that it is not taken for
    /// the test's own result.
    pub(super) fn checked<T>(
        &self,
        ran: Option<(Output, T)>,
    ) -> Result<Option<(Output, T)>, ProcessError> {
        if let Some(dir) = self.output_file.parent()
            && is_disk_full(dir)
        {
            return Err(ProcessError::Prepare(format!(
                "no space is left for its output in {}",
                dir.display()
            )));
        }
        if !self.steps.is_empty()
            && let Some((output, _)) = &ran
            && let Some(reason) = preparation::failure(output)
        {
            return Err(ProcessError::Prepare(reason));
        }
        Ok(ran)
    }

    /// Returns the command that starts the test. `compiled` is the file that was made from its recipe.
    pub(super) fn command(
        &self,
        case: &TestCase,
        compiled: Option<&Path>,
        setup: &Setup,
    ) -> Vec<OsString> {
        let argv = case.argv(setup.launcher.root(), &setup.builtin, compiled);
        match setup.builtin.first() {
            Some(program) if !self.steps.is_empty() => {
                preparation::command(program, &self.steps, argv)
            }
            _ => argv,
        }
    }

    /// Returns how the test's [command](Self::command) is started.
    pub(super) fn launch<'a>(
        &'a self,
        argv: &'a [OsString],
        case: &'a TestCase,
        setup: &'a Setup,
    ) -> Launch<'a> {
        Launch {
            orphans: setup.orphans.as_ref().map(|orphans| (orphans, self.lease)),
            wiring: self.wiring(),
            input: self.input.as_deref(),
            dir: self.dir.as_deref(),
            ..Launch::plain(argv, &self.env, &case.unset_env, &self.marker)
        }
    }

    fn wiring(&self) -> Wiring<'_> {
        match self.streams {
            Streams::Pipes => Wiring::Pipes,
            Streams::OnePipe => Wiring::OnePipe,
            Streams::Files => Wiring::Files(&self.output_file),
            Streams::Terminal => Wiring::Terminal(&self.typed),
        }
    }
}

/// Returns the steps that a process needs. `umask` is the one that it would inherit, if that is known.
fn preparation_steps(
    process: &ProcessSetup,
    umask: Option<u32>,
) -> impl Iterator<Item = PrepareStep> {
    let steps = [
        (process.streams == Streams::Terminal).then_some(PrepareStep::Terminal),
        process.no_core.then_some(PrepareStep::NoCore),
        process
            .umask
            .filter(|wanted| Some(*wanted) != umask)
            .map(PrepareStep::Umask),
        // Last: the steps themselves may need more.
        process.address_space.map(PrepareStep::AddressSpace),
    ];
    steps.into_iter().flatten()
}
