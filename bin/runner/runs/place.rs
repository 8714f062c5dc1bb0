//! Finds the records of a tree, as a run finds its history.

use std::cell::OnceCell;
use std::path::PathBuf;

use clap::{Args, Parser};

use super::error::RunsError;
use crate::record::{RecordError, RecordStore, RunReader, RunRef};
use crate::runner::builds::Builds;
use crate::runner::cli::Cli;
use crate::runner::directories;
use crate::runner::error::AppError;
use crate::runner::settings::Settings;
use crate::runner::{app, opening};

options! {
    // The options of a run that decide where its record is.
    #[derive(Debug, Default, Args)]
    #[command(next_help_heading = "Tree and engine")]
    pub struct RecordPlace {
        /// Root of the tree [default: this directory or the nearest one above that looks like a test tree].
        [program] #[arg(long, value_name = "DIR")]
        root: Option<PathBuf>,
        /// Do not read runner.toml.
        [harmless] #[arg(long)]
        no_config: bool,
        /// Apply [profile.NAME] in runner.toml.
        [program] #[arg(long, value_name = "NAME", conflicts_with = "no_config")]
        profile: Option<String>,
        /// Directory that contains the suites.
        [program] #[arg(long, value_name = "DIR")]
        test_root: Option<PathBuf>,
        /// Build directory. Each build has its own records.
        [program] #[arg(long, value_name = "DIR")]
        outdir: Option<PathBuf>,
        /// Architecture of the build.
        [program] #[arg(long, value_name = "ARCH")]
        arch: Option<String>,
        /// Mode of the build.
        [program] #[arg(short, long, value_name = "MODE")]
        mode: Option<String>,
        [group] #[command(flatten)]
        builds: Builds,
        [none] #[arg(skip)]
        found: OnceCell<RecordStore>,
    }
}

impl RecordPlace {
    /// Returns the store of the tree; outside of any tree, one in the user's cache directory.
    ///
    /// # Errors
    /// The tree, its configuration or its build cannot be read.
    pub fn store(&self) -> Result<RecordStore, RunsError> {
        if let Some(store) = self.found.get() {
            return Ok(store.clone());
        }
        let history = self.history()?.ok_or(AppError::NoRecords)?;
        Ok(self
            .found
            .get_or_init(|| RecordStore::beside(&history))
            .clone())
    }

    /// Whether there is no tree, so that only imported runs are found.
    pub fn lacks_tree(&self) -> bool {
        matches!(
            opening::root(self.root.as_deref(), self.test_root.is_some()),
            Err(AppError::NoRoot)
        )
    }

    fn history(&self) -> Result<Option<PathBuf>, AppError> {
        let root = match opening::root(self.root.as_deref(), self.test_root.is_some()) {
            Err(AppError::NoRoot) => {
                return Ok(directories::cache_directory().map(|dir| dir.join("imported")));
            }
            root => root?,
        };
        let mut cli = Cli {
            root: self.root.clone(),
            no_config: self.no_config,
            profile: self.profile.clone(),
            settings: Settings {
                test_root: self.test_root.clone(),
                outdir: self.outdir.clone(),
                arch: self.arch.clone(),
                mode: self.mode.clone(),
                ..Settings::default()
            },
            ..Cli::parse_from(["runner"])
        };
        let settings = app::settings(&mut cli, &root)?;
        opening::history_file(
            &self.builds,
            &settings,
            &*opening::tree_root(&root, &cli, &settings)?,
        )
    }

    /// Opens a run. A file needs no tree.
    ///
    /// # Errors
    /// There is no such run, or it cannot be read.
    pub fn open(&self, run: &RunRef) -> Result<RunReader, RunsError> {
        let reader = match run {
            RunRef::File(path) => RunReader::open(path)?,
            recorded => match self.store()?.open(recorded) {
                Err(RecordError::NoRuns(_)) if self.lacks_tree() => return Err(RunsError::NoTree),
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
