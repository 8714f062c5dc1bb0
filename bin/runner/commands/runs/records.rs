//! Finds the recorded runs of a tree, and writes files about them.

use std::cell::OnceCell;
use std::path::{Path, PathBuf};

use flotilla_messages::ExitCode;
use flotilla_options::heading;
use flotilla_os::{PathExt, ReadRoot};
use flotilla_report::record::{RecordError, RecordStore, RunReader, RunRef};
use flotilla_report::{ReportError, ReportFile, ReportFiles, format};
use flotilla_run::PlanError;
use flotilla_run::outputs::{check_output_name, interrupted};
use flotilla_run::plan::TreeSetup;
use flotilla_run::request::{Builds, Environment};

use crate::runner::args::Args;
use crate::runner::args::tree::TreeArgs;
use crate::runner::commands::error::CommandError;
use crate::runner::resolve::{Mode, Refusal, ResolveError, resolve, tell};

// The options of a run that decide where its record is.
#[derive(Debug, Default, clap::Args)]
#[command(next_help_heading = heading::TREE, mut_arg("shell", |arg| arg.hide(true)))]
pub struct RecordPlace {
    #[command(flatten)]
    tree: TreeArgs,
    /// Directory that contains the suites.
    #[arg(long, value_name = "DIR")]
    test_root: Option<PathBuf>,
    #[command(flatten)]
    builds: Builds,
}

/// The recorded runs of a tree. The tree is looked for only when a recorded run is needed.
pub struct Records<'a> {
    /// The options of a run whose record would be among these.
    args: Args,
    pub environment: &'a Environment,
    /// The store, and whether it is that of a tree.
    found: OnceCell<(RecordStore, bool)>,
}

impl<'a> Records<'a> {
    /// Prepares to find the records in this place.
    pub fn new(place: RecordPlace, environment: &'a Environment) -> Self {
        let mut args = Args {
            tree: place.tree,
            ..Args::default()
        };
        args.settings.suites.test_root = place.test_root;
        args.settings.builds = place.builds;
        Self {
            args,
            environment,
            found: OnceCell::new(),
        }
    }

    /// Returns the store of the tree; outside of any tree, one in the user's cache directory.
    ///
    /// # Errors
    /// The tree, its configuration or its build cannot be read.
    pub fn store(&self) -> Result<RecordStore, CommandError> {
        if let Some((store, _)) = self.found.get() {
            return Ok(store.clone());
        }
        let (history, has_tree) = match resolve(&self.args, &Mode::Inquiry, self.environment, &tell)
        {
            Ok(request) => (TreeSetup::new(&request)?.history_file(&request)?, true),
            Err(Refusal {
                error: ResolveError::NoRoot { .. },
                ..
            }) => (
                self.environment
                    .cache_directory
                    .as_ref()
                    .map(|dir| dir.join("imported")),
                false,
            ),
            Err(refusal) => return Err(refusal.into()),
        };
        let store = RecordStore::beside(&history.ok_or(PlanError::NoRecords)?);
        Ok(self.found.get_or_init(|| (store, has_tree)).0.clone())
    }

    /// Returns the root of the tree, or else the current directory. Its links do not redirect the files that the user names.
    pub fn root(&self) -> ReadRoot {
        match resolve(&self.args, &Mode::Inquiry, self.environment, &|_| ()) {
            Ok(request) => request.root(),
            Err(refusal) => refusal.request.root(),
        }
    }

    /// Whether the store was looked for, and there is no tree, so that only imported runs are found.
    pub fn lacks_tree(&self) -> bool {
        matches!(self.found.get(), Some((_, false)))
    }

    /// Opens the run of the arguments `[RUN] [FILE]`, and returns it with the file to write. A single argument that is
    /// no recorded run is the file.
    ///
    /// # Errors
    /// As for [`Self::open`].
    pub fn open_with_output(
        &self,
        run: &RunRef,
        file: Option<&Path>,
        extension: &str,
    ) -> Result<(RunReader, PathBuf), CommandError> {
        if let (RunRef::File(path), None) = (run, file) {
            return Ok((self.open(&RunRef::default())?, path.clone()));
        }
        let reader = self.open(run)?;
        let path = output(file, &reader, extension)?;
        Ok((reader, path))
    }

    /// Opens a run. A file needs no tree.
    ///
    /// # Errors
    /// There is no such run, or it cannot be read.
    pub fn open(&self, run: &RunRef) -> Result<RunReader, CommandError> {
        let reader = match run {
            RunRef::File(path) => RunReader::open(path)?,
            recorded => match self.store()?.open(recorded) {
                Err(RecordError::NoRuns(_)) if self.lacks_tree() => {
                    return Err(CommandError::NoTree);
                }
                reader => reader?,
            },
        };
        if reader.is_newer() {
            notice!(
                "runner: warning: {} is from a newer runner: unknown fields and events are ignored",
                reader.name()
            );
        }
        Ok(reader)
    }
}

/// Returns the file that the user has `named`, or else one in the current directory, such as `run-12.html`.
///
/// # Errors
/// The latter is a link. Whether or not this directory is a tree, the user has not named its target.
pub fn output(
    named: Option<&Path>,
    run: &RunReader,
    extension: &str,
) -> Result<PathBuf, CommandError> {
    if let Some(named) = named {
        return Ok(named.to_owned());
    }
    let path = PathBuf::from(format!(
        "run{}.{extension}",
        format::clause("-", run.number(), "")
    ));
    let here = ReadRoot::new(Path::new(".").real_path()?);
    let checked = here.destination(&path).check();
    checked.map_err(|source| ReportError::new(&path, source))?;
    Ok(path)
}

/// Writes a file as the reports of a run are written: whole or not at all. Returns the exit code.
pub fn write_file(
    records: &Records,
    path: &Path,
    write: impl FnOnce(&ReportFile) -> Result<(), ReportError>,
) -> Result<ExitCode, CommandError> {
    check_output_name(path)?;
    let mut files = ReportFiles::for_tree(&records.root());
    let file = files.file(path)?;
    write(&file)?;
    file.announce();
    let is_delivered = actix_rt::System::new().block_on(files.finish(interrupted()));
    Ok(if is_delivered {
        ExitCode::Success
    } else {
        ExitCode::Broken
    })
}
