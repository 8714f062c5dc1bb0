//! Finds out from files what an engine needs from a machine, and whether a machine provides it, before anything is sent
//! or run.
//!
//! The client reads the engine and the libraries that it loads, found as the dynamic loader would find them. Libraries
//! that the peer cannot be expected to have are sent along. For the others, the work packet lists the highest symbol
//! versions that are required. The peer compares these with what its libraries define. The probe run finds what this
//! misses, such as a library that the peer lacks, or another loader.

mod loader;
mod machine;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use flotilla_messages::packet::Version;
use flotilla_os::PathExt;

pub use self::loader::ElfError;
use self::loader::{Library, Object, Search, read_elf};
pub use self::machine::Machine;
use self::machine::numbered;

/// Name prefixes of the parts of the C library. They belong to its loader and cannot be sent without it.
const C_LIBRARY: [&str; 9] = [
    "libc.so.",
    "ld-linux",
    "ld64.so.",
    "libm.so.",
    "libpthread.so.",
    "libdl.so.",
    "librt.so.",
    "libresolv.so.",
    "libc.musl-",
];

/// What engines need from a machine.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Survey {
    /// The highest version of each family that a library which is not sent along must define.
    pub versions: Vec<Version>,
    /// The highest x86-64 level that one of the files declares to need; 0 if none declares one.
    pub level: u8,
    /// Libraries to send along under these names, so that they are found before all others. Other machines cannot be
    /// expected to have them at the same place, and they do not lie beside the engine.
    pub libraries: BTreeMap<String, PathBuf>,
    /// The first engine that is not an ELF program, such as a script: it is unknown what it loads.
    pub not_elf: Option<PathBuf>,
}

/// Why it is unknown what engines need, or why that cannot be sent. The message reads well after "cannot ".
#[derive(Debug, thiserror::Error)]
pub enum SurveyError {
    /// A program or library cannot be read.
    #[error(transparent)]
    Elf(#[from] ElfError),
    /// An engine runs with a C library that is not the system's.
    #[error("send {} with its own C library {}", engine.display(), library.display())]
    OwnCLibrary {
        /// The program or library that loads it.
        engine: PathBuf,
        /// The C library.
        library: PathBuf,
    },
}

/// Reads these engines, given by absolute paths, and what they load. `environment` is LD_LIBRARY_PATH. Blocks.
///
/// Libraries that an engine loads by `dlopen` are not found.
///
/// # Errors
/// [`SurveyError`] if a file cannot be read, or an engine runs with a C library that is not the system's.
pub fn survey(engines: &[PathBuf], environment: &[PathBuf]) -> Result<Survey, SurveyError> {
    let search = Search::new(environment.to_vec());
    let mut found = Survey::default();
    let mut versions = BTreeSet::new();
    // Names of libraries to send: the loader loads only one library of each name.
    let mut sent = BTreeSet::new();
    let mut open = Vec::new();
    for engine in engines {
        match read_elf(engine)? {
            // A program that is started through a link finds libraries next to itself, not next to the link.
            Some(object) => {
                let path = engine.real_path().unwrap_or_else(|_| engine.clone());
                open.push((path, object, Vec::new()));
            }
            None => found.not_elf = found.not_elf.or_else(|| Some(engine.clone())),
        }
    }
    let dirs: BTreeSet<_> = engines
        .iter()
        .filter_map(|engine| engine.parent().map(Path::to_owned))
        .collect();
    // Follow what each file loads, as the loader would. A library of the system is neither sent nor followed: the peer has
    // its own, and only the versions that are required of it matter. Any other library is sent, and followed in turn.
    while let Some((path, object, inherited)) = open.pop() {
        found.level = found.level.max(object.level);
        versions.extend(object.versions.iter().cloned());
        for name in &object.needed {
            // The probe run finds out about libraries that are missing here too or are named by a path.
            if name.contains('/') || sent.contains(name) {
                continue;
            }
            let Some(library) = search.find(name, &path, &object, &inherited) else {
                continue;
            };
            if loader::is_in_system_dir(&library.path) {
                continue;
            }
            if C_LIBRARY.iter().any(|part| name.starts_with(part)) {
                return Err(SurveyError::OwnCLibrary {
                    engine: path,
                    library: library.path,
                });
            }
            sent.insert(name.clone());
            let Library {
                path: place,
                object: library,
                beside,
            } = library;
            // A library beside the engine, which the engine looks for there, travels with the other files of that directory.
            if !(beside && is_in(&place, &dirs)) {
                found.libraries.insert(name.clone(), place.clone());
            }
            open.push((place, library, passed_on(&inherited, &path, &object)));
        }
    }
    // A library that is sent brings its versions along.
    versions.retain(|version| !sent.contains(&version.library));
    found.versions = highest(versions);
    Ok(found)
}

/// Returns the architecture of a program, as Rust names it; `None` if it is no ELF file of a known one.
pub fn arch_of(program: &Path) -> Option<&'static str> {
    read_elf(program).ok()??.kind.arch()
}

/// Whether this machine may run programs for an architecture.
pub fn runs_here(arch: &str) -> bool {
    runs_on(arch, std::env::consts::ARCH)
}

/// Whether programs for `arch` may run on a `machine`: they are for its own architecture, or the 32-bit one before it.
pub fn runs_on(arch: &str, machine: &str) -> bool {
    arch == machine || matches!((arch, machine), ("x86", "x86_64") | ("arm", "aarch64"))
}

/// Whether a library lies directly in one of these directories, and is therefore sent with their other files.
fn is_in(library: &Path, dirs: &BTreeSet<PathBuf>) -> bool {
    let real = |dir: &Path| dir.real_path().ok();
    let dir = library.parent().and_then(real);
    dir.is_some() && dirs.iter().any(|known| real(known) == dir)
}

fn passed_on(inherited: &[PathBuf], path: &Path, object: &Object) -> Vec<PathBuf> {
    let mut given = loader::passed_on_dirs(path, object);
    given.extend_from_slice(inherited);
    given
}

/// Returns the highest version of each library and family.
fn highest(versions: BTreeSet<Version>) -> Vec<Version> {
    let mut highest: BTreeMap<(String, String), Version> = BTreeMap::new();
    for version in versions {
        let family = numbered(&version.name).map_or(version.name.as_str(), |(family, _)| family);
        let best = highest
            .entry((version.library.clone(), family.to_owned()))
            .or_insert_with(|| version.clone());
        let numbers = |version: &Version| numbered(&version.name).map(|(_, numbers)| numbers);
        if numbers(best) < numbers(&version) {
            *best = version;
        }
    }
    highest.into_values().collect()
}

/// Returns the program, and the libraries, snapshots and data files beside it. Only their names tell.
pub fn with_files_beside(program: &Path) -> Vec<PathBuf> {
    let entries = program
        .parent()
        .and_then(|directory| directory.read_dir().ok());
    let loaded = entries
        .into_iter()
        .flatten()
        .flatten()
        .filter(|entry| is_loaded(&entry.file_name().to_string_lossy()));
    loaded
        .map(|entry| entry.path())
        .chain([program.to_owned()])
        .collect()
}

fn is_loaded(name: &str) -> bool {
    let without_version = name.trim_end_matches(|char: char| char == '.' || char.is_ascii_digit());
    name.ends_with(".bin") || name.ends_with(".dat") || without_version.ends_with(".so")
}
