//! The files of the engines of a run.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use flotilla_store::engine::{survey, with_files_beside};
use flotilla_store::inputs::{StatCache, WatchedFile};

/// A file, and the numbers of the programs that need it.
type EngineFile = (WatchedFile, Vec<usize>);

/// The programs that run tests, and what they load.
pub(super) struct WatchedEngines {
    programs: Vec<PathBuf>,
    beside: Vec<EngineFile>,
    /// Libraries in other directories, except the system's. No test waits until they are found.
    elsewhere: OnceLock<Vec<EngineFile>>,
}

impl WatchedEngines {
    /// Watches these programs from now on. `builtin` is the built-in shell, which loads nothing from its directory.
    pub(super) fn from_now(programs: Vec<PathBuf>, builtin: &Path) -> Self {
        let beside = watched(&programs, |program| {
            if program == builtin {
                return vec![program.clone()];
            }
            let mut files = with_files_beside(program);
            files.retain(|path| path == program || is_engine_file(path));
            files
        });
        Self {
            programs,
            beside,
            elsewhere: OnceLock::new(),
        }
    }

    /// Finds the other libraries, and reads all files that the cache in this file does not know.
    pub(super) fn read(&self, library_path: &[PathBuf], cache: Option<&Path>) {
        let libraries = |program: &PathBuf| {
            let found =
                survey(std::slice::from_ref(program), library_path).unwrap_or_else(|error| {
                    log::debug!(
                        "the libraries of {} are not watched: {error}",
                        program.display()
                    );
                    Default::default()
                });
            let is_new = |path: &PathBuf| self.beside.iter().all(|(file, _)| file.path() != path);
            found.libraries.into_values().filter(is_new).collect()
        };
        self.elsewhere
            .get_or_init(|| watched(&self.programs, libraries));
        let Some(path) = cache else {
            for file in self.files(None) {
                file.original();
            }
            return;
        };
        let mut cache = StatCache::load(path);
        for file in self.files(None) {
            file.read_original(&mut cache);
        }
        if let Err(error) = cache.save() {
            log::info!("the next run will read the engine again: {error}");
        }
    }

    pub(super) fn are_several(&self) -> bool {
        self.programs.len() > 1
    }

    /// Returns this engine's files. Any other program may start any engine, so it gets the files of all engines.
    pub(super) fn files(
        &self,
        program: Option<&Path>,
    ) -> impl Iterator<Item = &WatchedFile> + use<'_> {
        let number = self
            .programs
            .iter()
            .position(|known| Some(known.as_path()) == program);
        let all = self
            .beside
            .iter()
            .chain(self.elsewhere.get().into_iter().flatten());
        all.filter(move |(_, users)| number.is_none_or(|number| users.contains(&number)))
            .map(|(file, _)| file)
    }
}

/// Watches the files of all programs, each once.
fn watched(programs: &[PathBuf], files_of: impl Fn(&PathBuf) -> Vec<PathBuf>) -> Vec<EngineFile> {
    let mut files: BTreeMap<PathBuf, Vec<usize>> = BTreeMap::new();
    for (number, program) in programs.iter().enumerate() {
        for path in files_of(program) {
            files.entry(path).or_default().push(number);
        }
    }
    files
        .into_iter()
        .filter_map(|(path, users)| Some((WatchedFile::from_now(path)?, users)))
        .collect()
}

/// Whether a file beside a program is a library, or data that V8 loads. Other data may be the output of tests.
fn is_engine_file(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    !(name.ends_with(".bin") || name.ends_with(".dat"))
        || [
            "snapshot_blob",
            "natives_blob",
            "v8_context_snapshot",
            "icudt",
        ]
        .iter()
        .any(|known| name.starts_with(known))
}
