//! Finds libraries as the dynamic loader does (ld.so(8)), without its cache and without variants by processor.

#![allow(
    clippy::disallowed_methods,
    reason = "it reads the configuration of the system's loader"
)]

use std::fs;
use std::path::{Path, PathBuf};

use super::elf::{self, Kind, Object};

/// Directories of the system's libraries. Other machines can be expected to have these libraries, or to report a
/// missing one.
const SYSTEM: [&str; 8] = [
    "/lib",
    "/lib32",
    "/lib64",
    "/libx32",
    "/usr/lib",
    "/usr/lib32",
    "/usr/lib64",
    "/usr/libx32",
];
/// The loader's list of directories.
const LIST: &str = "/etc/ld.so.conf";
/// The maximum depth of lists that include lists.
const DEPTH: u32 = 4;

/// The directories to search in addition to those that programs name themselves.
#[derive(Clone, Debug, Default)]
pub(super) struct Search {
    /// The directories of LD_LIBRARY_PATH.
    environment: Vec<PathBuf>,
    /// The system's directories.
    system: Vec<PathBuf>,
}

/// A library that was found.
#[derive(Clone, Debug)]
pub(super) struct Library {
    pub path: PathBuf,
    pub object: Object,
    /// True if the program that loads it names its directory relative to the program's location (`$ORIGIN`).
    pub beside: bool,
}

impl Search {
    /// Creates the search of this machine, with the directories of LD_LIBRARY_PATH before the system's.
    pub(super) fn new(environment: Vec<PathBuf>) -> Self {
        let mut system = Vec::new();
        listed(Path::new(LIST), DEPTH, &mut system);
        // Multiarch directories, for systems without such a list.
        let triplet = format!("{}-linux-gnu", std::env::consts::ARCH);
        for dir in ["/lib", "/usr/lib"] {
            system.push(Path::new(dir).join(&triplet));
        }
        system.extend(
            ["/lib64", "/usr/lib64", "/lib", "/usr/lib", "/usr/local/lib"].map(PathBuf::from),
        );
        Self {
            environment,
            system,
        }
    }

    /// Finds the library with this name that the program or library `of` at `path` loads; `None` if no library of its
    /// kind exists. `inherited` are the directories passed on by the files that load `of`.
    pub(super) fn find(
        &self,
        name: &str,
        path: &Path,
        of: &Object,
        inherited: &[PathBuf],
    ) -> Option<Library> {
        let named = |word: &String| (expand(word, path), word.contains("ORIGIN"));
        let given = |dir: &PathBuf| (dir.clone(), false);
        let mut places = (of.rpath.iter().map(named))
            .chain(inherited.iter().chain(&self.environment).map(given))
            .chain(of.runpath.iter().map(named))
            .chain(self.system.iter().map(given));
        places.find_map(|(dir, beside)| {
            let path = dir.join(name);
            let object = read_library(&path, of.kind)?;
            Some(Library {
                path,
                object,
                beside,
            })
        })
    }

    /// Returns the system's library with this name.
    pub(super) fn find_in_system(&self, name: &str, kind: Kind) -> Option<Object> {
        self.system
            .iter()
            .find_map(|dir| read_library(&dir.join(name), kind))
    }
}

/// Returns the directories that a program or library passes on to what it loads.
pub(super) fn passed_on_dirs(path: &Path, object: &Object) -> Vec<PathBuf> {
    object.rpath.iter().map(|word| expand(word, path)).collect()
}

/// Whether a library is in one of the system's directories.
pub(super) fn is_in_system_dir(path: &Path) -> bool {
    SYSTEM.iter().any(|dir| path.starts_with(dir))
}

/// Reads the library at this path, if there is one of this kind.
fn read_library(path: &Path, kind: Kind) -> Option<Object> {
    // The loader, too, skips files that it cannot read.
    let object = if path.is_file() {
        elf::read(path).ok().flatten()
    } else {
        None
    };
    object.filter(|object| object.kind == kind)
}

/// Replaces `$ORIGIN` in a directory that the file at `path` names.
fn expand(word: &str, path: &Path) -> PathBuf {
    let origin = path.parent().unwrap_or(Path::new("/")).to_string_lossy();
    PathBuf::from(
        word.replace("${ORIGIN}", &origin)
            .replace("$ORIGIN", &origin),
    )
}

/// Appends the directories of a list, and of the lists that it includes (`include /etc/ld.so.conf.d/*.conf`).
fn listed(list: &Path, depth: u32, found: &mut Vec<PathBuf>) {
    let text = fs::read_to_string(list).unwrap_or_default();
    for line in text.lines() {
        let line = line.split('#').next().unwrap_or_default().trim();
        if let Some(pattern) = line
            .strip_prefix("include")
            .filter(|rest| rest.starts_with([' ', '\t']))
        {
            if depth > 0 {
                for list in included(Path::new(pattern.trim())) {
                    listed(&list, depth - 1, found);
                }
            }
        } else if line.starts_with('/') {
            found.push(line.into());
        }
    }
}

/// Returns the files that match a pattern, sorted. A pattern may have one star, in its last component.
fn included(pattern: &Path) -> Vec<PathBuf> {
    let pattern = Path::new("/etc").join(pattern);
    let name = pattern
        .file_name()
        .unwrap_or_default()
        .to_string_lossy()
        .into_owned();
    let Some((before, after)) = name.split_once('*') else {
        return vec![pattern];
    };
    let dir = pattern.parent().unwrap_or(Path::new("/"));
    let mut found: Vec<_> = fs::read_dir(dir)
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.path())
        .filter(|path| {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            name.len() >= before.len() + after.len()
                && name.starts_with(before)
                && name.ends_with(after)
        })
        .collect();
    found.sort();
    found
}
