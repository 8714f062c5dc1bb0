//! Tracks the files that make up a run's engines.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use flotilla_store::engine::{requirements, with_files_beside};
use flotilla_store::inputs::{StatCache, WatchedFile};

/// A file, and the indices of the programs that need it.
type EngineFile = (WatchedFile, Vec<usize>);

/// The programs that run tests, and what they load.
pub(super) struct WatchedEngines {
    programs: Vec<PathBuf>,
    beside: Vec<EngineFile>,
    /// Non-system libraries in other directories. They are found in the background, so that tests
    /// do not wait.
    elsewhere: OnceLock<Vec<EngineFile>>,
}

impl WatchedEngines {
    /// Starts watching these programs. `builtin` is the built-in shell, which loads nothing from
    /// its directory.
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

    /// Finds the remaining libraries, and hashes every file that is not in `cache`.
    pub(super) fn find_and_hash(&self, library_path: &[PathBuf], cache: Option<&Path>) {
        let libraries = |program: &PathBuf| {
            let found =
                requirements(std::slice::from_ref(program), library_path).unwrap_or_else(|error| {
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

    pub(super) fn has_multiple(&self) -> bool {
        self.programs.len() > 1
    }

    /// Returns the files of this engine. Any other program might start any engine, so the files of
    /// all engines are returned for it.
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

/// Starts watching the files of all programs, without duplicates.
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

/// Whether a file next to a program is a library or a data file that V8 loads. Other data files may
/// be test output.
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
