//! The scanned files, and which of them a test uses.

use std::collections::{BTreeSet, HashMap};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use flotilla_messages::case::normalize;
use flotilla_os::PathExt;
use flotilla_store::inputs::{ScannedFile, WatchedFile};

/// How many leading bytes of a file are searched for the paths of other files.
const MAX_SEARCHED_BYTES: u64 = 64 << 10;

/// The inputs of a run, without its engines.
pub struct WatchedInputs {
    /// The root with symlinks resolved, matching the paths of a scan.
    pub(super) root: PathBuf,
    /// Each file, and the indices of the files that it mentions.
    files: Vec<(WatchedFile, OnceLock<Vec<usize>>)>,
    /// The first index of each path. Built lazily, so that it does not delay peers.
    indices: OnceLock<HashMap<PathBuf, usize>>,
}

impl WatchedInputs {
    pub fn new(root: &Path, scanned: Vec<ScannedFile>) -> Self {
        let files = scanned
            .into_iter()
            .map(|file| (file.into(), OnceLock::new()))
            .collect();
        Self {
            root: root.real_path().unwrap_or_else(|_| root.to_owned()),
            files,
            indices: OnceLock::new(),
        }
    }

    /// Returns the index of each path.
    pub fn indices(&self) -> &HashMap<PathBuf, usize> {
        let numbered = || self.files.iter().enumerate().rev();
        self.indices.get_or_init(|| {
            numbered()
                .map(|(number, (file, _))| (file.path().to_owned(), number))
                .collect()
        })
    }

    /// Returns at most `size` files. Successive values of `turn` cycle through all files.
    pub fn part(&self, turn: usize, size: usize) -> impl Iterator<Item = &WatchedFile> {
        let parts = self.files.len().div_ceil(size).max(1);
        let part = self
            .files
            .iter()
            .map(|(file, _)| file)
            .enumerate()
            .skip(turn % parts * size)
            .take(size);
        // A file that appears at two paths in the tree was scanned twice, so skip the duplicate.
        part.filter(|(number, file)| self.indices().get(file.path()) == Some(number))
            .map(|(_, file)| file)
    }

    /// Returns the paths of the files that are missing or different in a later scan.
    pub fn changed_in(&self, later: &[ScannedFile]) -> Vec<PathBuf> {
        let later: HashMap<&Path, _> = later
            .iter()
            .map(|file| (&*file.path, file.digest))
            .collect();
        let files = self.files.iter().map(|(file, _)| file);
        let changed = files.filter(|file| later.get(file.path()).copied() != file.original());
        changed.map(|file| file.path().to_owned()).collect()
    }

    /// Returns the file at this root-relative path, if it was scanned.
    pub fn get(&self, relative_path: &Path) -> Option<&WatchedFile> {
        Some(&self.files[self.number(relative_path)?].0)
    }

    /// Returns the files at these paths and, transitively, the files that they mention. The files
    /// that a test loads or imports do not appear in its command.
    pub fn used<'a>(&self, paths: impl Iterator<Item = &'a Path>) -> Vec<&WatchedFile> {
        let mut pending: Vec<usize> = paths
            .filter_map(|relative_path| self.number(relative_path))
            .collect();
        let mut used = BTreeSet::new();
        while let Some(number) = pending.pop() {
            if used.insert(number) {
                let (file, mentioned) = &self.files[number];
                pending.extend(mentioned.get_or_init(|| self.mentioned_by(file)));
            }
        }
        used.into_iter()
            .map(|number| &self.files[number].0)
            .collect()
    }

    fn number(&self, relative_path: &Path) -> Option<usize> {
        let path = self.root.join(relative_path);
        let past_links = || {
            self.indices()
                .get(&path.parent()?.real_path().ok()?.join(path.file_name()?))
        };
        self.indices().get(&path).or_else(past_links).copied()
    }

    /// Returns the files whose paths appear in this file, relative either to it or to the root.
    fn mentioned_by(&self, file: &WatchedFile) -> Vec<usize> {
        let head = file.head(MAX_SEARCHED_BYTES).unwrap_or_default();
        let text = String::from_utf8_lossy(&head);
        let words = text.split(|char: char| !char.is_alphanumeric() && !"./_-".contains(char));
        let paths: BTreeSet<&str> = words.filter(|word| word.contains(['.', '/'])).collect();
        let bases = [&self.root, file.path().parent().unwrap_or(&self.root)];
        // Strip a leading slash, which usually follows a variable, as in `dir + "/a.js"`.
        let paths = paths
            .iter()
            .flat_map(|path| bases.map(|base| base.join(path.trim_start_matches('/'))));
        paths
            .filter_map(|path| self.indices().get(&normalize(&path)).copied())
            .collect()
    }
}
