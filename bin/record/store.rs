//! The records of a tree: a directory with one file for each run. There is no index that runs would have to share.

#![allow(
    clippy::disallowed_methods,
    reason = "a record is created anew, in a directory that is checked not to be planted"
)]

use std::ffi::OsString;
use std::fs::{self, DirBuilder, File, OpenOptions};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::{fmt, io};

use flotilla_actors::history::{BUILD_HISTORY_DIR, check_not_planted};

use super::error::RecordError;
use super::file::{MAX_BYTES, RecordFile, is_being_written, last_line};
use super::form::end::RunBrief;
use super::form::line::{CountsForm, EventLine, LineBody};
use super::reader::RunReader;

/// The number of runs that a store keeps.
const MAX_RUNS: usize = 20;
/// What follows the number in the name of a record.
const SUFFIX: &str = ".ndjson.zst";

/// A run as people name it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RunRef {
    /// `12`: the run with this number.
    Number(u64),
    /// `last`, `last~2`: the run that this many others follow.
    Last(usize),
    /// Anything else: a file with a log.
    File(PathBuf),
}

impl Default for RunRef {
    fn default() -> Self {
        Self::Last(0)
    }
}

impl From<OsString> for RunRef {
    fn from(word: OsString) -> Self {
        let named = word
            .to_str()
            .and_then(|text| match text.strip_prefix("last") {
                Some("") => Some(Self::Last(0)),
                Some(rest) => rest.strip_prefix('~')?.parse().ok().map(Self::Last),
                None => text.parse().ok().map(Self::Number),
            });
        named.unwrap_or_else(|| Self::File(word.into()))
    }
}

impl fmt::Display for RunRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Number(number) => number.fmt(f),
            Self::Last(0) => f.write_str("last"),
            Self::Last(back) => write!(f, "last~{back}"),
            Self::File(path) => path.display().fmt(f),
        }
    }
}

/// The records of a tree. Runs are numbered in the order in which they were started or added.
#[derive(Clone, Debug)]
pub struct RecordStore {
    dir: PathBuf,
}

impl RecordStore {
    /// The store beside this file of a history. Neither need exist.
    pub fn beside(history: &Path) -> Self {
        Self {
            dir: history.with_extension("runs"),
        }
    }

    /// Returns the file of the history that it is beside.
    pub fn history(&self) -> PathBuf {
        self.dir.with_extension("sqlite")
    }

    /// Returns the path of a run's record.
    pub fn path(&self, number: u64) -> PathBuf {
        self.dir.join(format!("{number}{SUFFIX}"))
    }

    /// Returns the numbers of the runs, oldest first.
    ///
    /// # Errors
    /// The directory cannot be read, or was planted in a build.
    pub fn numbers(&self) -> Result<Vec<u64>, RecordError> {
        let entries = match self.check().and_then(|()| self.dir.read_dir()) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries.map_err(RecordError::reading(&self.dir))?,
        };
        let number = |entry: fs::DirEntry| {
            let number: u64 = entry
                .file_name()
                .to_str()?
                .strip_suffix(SUFFIX)?
                .parse()
                .ok()?;
            (entry.file_type().ok()?.is_file() && entry.path() == self.path(number))
                .then_some(number)
        };
        let mut numbers: Vec<u64> = entries.flatten().filter_map(number).collect();
        numbers.sort_unstable();
        Ok(numbers)
    }

    /// Applies the rule of the history to a store in a build.
    fn check(&self) -> io::Result<()> {
        match self
            .dir
            .parent()
            .filter(|parent| parent.ends_with(BUILD_HISTORY_DIR))
        {
            Some(parent) => check_not_planted(parent).and_then(|()| check_not_planted(&self.dir)),
            None => Ok(()),
        }
    }

    /// Opens a run.
    ///
    /// # Errors
    /// There is no such run, or its log cannot be read.
    pub fn open(&self, run: &RunRef) -> Result<RunReader, RecordError> {
        let found = match run {
            RunRef::File(path) => return RunReader::open(path),
            RunRef::Number(wanted) => self.numbers()?.into_iter().find(|number| number == wanted),
            RunRef::Last(back) => self.numbers()?.into_iter().nth_back(*back),
        };
        match found {
            Some(number) => RunReader::of_file(&self.path(number), self.file(number)?, found),
            None if self.numbers()?.is_empty() => Err(RecordError::NoRuns(self.dir.clone())),
            None => Err(RecordError::NoSuchRun(run.to_string())),
        }
    }

    /// Opens the file of a run.
    ///
    /// # Errors
    /// It cannot be read, or is another user's.
    pub fn file(&self, number: u64) -> Result<File, RecordError> {
        let path = self.path(number);
        check_not_planted(&path)
            .and_then(|()| flotilla_roots::open(&path))
            .map_err(RecordError::reading(&path))
    }

    /// Returns the end of a run that has finished, without reading its log.
    pub fn brief(&self, number: u64) -> Option<RunBrief> {
        let line = EventLine::parse(&last_line(&self.file(number).ok()?)?).ok()??;
        let LineBody::RunFinished(end) = line.body else {
            return None;
        };
        Some(end.brief(CountsForm::sum(&[line.counts]).counts))
    }

    /// Begins the record of the next run; `is_own` unless that is imported or merged. Only its owner can read it.
    ///
    /// # Errors
    /// The directory cannot be written, or was planted in a build.
    pub fn create(&self, is_own: bool) -> Result<RecordFile, RecordError> {
        let mut number = self.numbers()?.last().copied().unwrap_or(0);
        let mut create = || {
            self.dir
                .parent()
                .map_or(Ok(()), flotilla_roots::create_dirs)?;
            DirBuilder::new()
                .recursive(true)
                .mode(0o700)
                .create(&self.dir)?;
            loop {
                let exhausted =
                    || io::Error::other(format!("no run number is left: remove {number}{SUFFIX}"));
                number = number.checked_add(1).ok_or_else(exhausted)?;
                let path = self.path(number);
                match OpenOptions::new()
                    .write(true)
                    .create_new(true)
                    .mode(0o600)
                    .open(&path)
                {
                    // Another run has just taken it.
                    Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
                    file => {
                        return RecordFile::new(number, path, file?, is_own)
                            .inspect_err(|_| self.remove(number));
                    }
                }
            }
        };
        create().map_err(RecordError::writing(&self.dir))
    }

    /// Removes a record, if that is possible. Who is reading it can go on.
    pub fn remove(&self, number: u64) {
        if let Err(error) = self
            .check()
            .and_then(|()| fs::remove_file(self.path(number)))
        {
            log::info!("the record of run {number} was not removed: {error}");
        }
    }

    /// Removes the oldest records beyond the limits, but not that of the run `kept`, nor those of runs that go on.
    /// Returns the number of bytes that may still be added, or fewer.
    pub fn prune(&self, kept: u64) -> u64 {
        let mut size = 0_u64;
        for (newer, number) in self
            .numbers()
            .unwrap_or_default()
            .into_iter()
            .rev()
            .enumerate()
        {
            size = size.saturating_add(self.size(number));
            let is_beyond = newer >= MAX_RUNS || size > MAX_BYTES;
            if is_beyond
                && number != kept
                && self.file(number).is_ok_and(|file| !is_being_written(&file))
            {
                self.remove(number);
            }
        }
        MAX_BYTES.saturating_sub(size)
    }

    /// Returns the size of a record in bytes, or 0 if its file is missing or inaccessible.
    pub fn size(&self, number: u64) -> u64 {
        self.path(number).metadata().map_or(0, |file| file.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_20_runs_stay_and_those_that_go_on() {
        let dir = tempfile::tempdir().unwrap();
        let store = RecordStore::beside(&dir.path().join("history.sqlite"));
        let _running = store.create(true).unwrap();
        (2..=25).for_each(|number| fs::write(store.path(number), "").unwrap());
        store.prune(3);
        assert_eq!(
            store.numbers().unwrap(),
            Vec::from_iter([1, 3].into_iter().chain(6..=25))
        );

        for number in [22, 24] {
            File::create(store.path(number))
                .unwrap()
                .set_len(MAX_BYTES * 2 / 3)
                .unwrap();
        }
        store.prune(25);
        assert_eq!(store.numbers().unwrap(), [1, 23, 24, 25]);
    }

    #[test]
    fn runs_at_the_same_time_get_numbers_of_their_own() {
        let dir = tempfile::tempdir().unwrap();
        let store = RecordStore::beside(&dir.path().join("history.sqlite"));
        std::thread::scope(|scope| {
            for _ in 0..8 {
                scope.spawn(|| (0..10).for_each(|_| drop(store.create(true).unwrap())));
            }
        });
        assert_eq!(store.numbers().unwrap(), Vec::from_iter(1..=80));
    }
}
