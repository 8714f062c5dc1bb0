//! Statically determines what an engine requires of a machine, and whether a machine provides it,
//! before anything is sent or run.
//!
//! The client reads the engine and its libraries, resolving them as the dynamic loader would.
//! Libraries that the peer cannot be expected to have are sent with the engine. For the others, the
//! work packet lists the highest required symbol versions, which the peer compares with those that
//! its libraries define. The probe run catches what this misses, such as a library that the peer
//! lacks, or a different loader.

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

/// Name prefixes of the C library's components. They are tied to their loader and cannot be sent
/// without it.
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

/// What a set of engines requires of a machine.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Requirements {
    /// The highest required version in each family, for the libraries that are not sent.
    pub versions: Vec<Version>,
    /// The highest x86-64 level that any of the files requires, or 0 if none declares one.
    pub level: u8,
    /// Libraries to send under these names, so that they take precedence over all others. They are
    /// not next to the engine, and other machines cannot be expected to have them at the same path.
    pub libraries: BTreeMap<String, PathBuf>,
    /// The first engine that is not an ELF program, such as a script. Its dependencies are unknown.
    pub not_elf: Option<PathBuf>,
}

/// An error determining or sending the dependencies of an engine. The message is a phrase that
/// follows "cannot ".
#[derive(Debug, thiserror::Error)]
pub enum RequirementsError {
    /// A program or library cannot be read.
    #[error(transparent)]
    Elf(#[from] ElfError),
    /// An engine runs with a C library that is not the system's.
    #[error("send {} with its own C library {}", needed_by.display(), library.display())]
    OwnCLibrary {
        /// The program or library that loads it.
        needed_by: PathBuf,
        /// The C library.
        library: PathBuf,
    },
}

/// Determines the requirements of these engines, given as absolute paths, and of the libraries that
/// they load. `ld_library_path` is LD_LIBRARY_PATH. Blocking.
///
/// Libraries that an engine loads by `dlopen` are not found.
///
/// # Errors
/// [`RequirementsError`] if a file cannot be read, or an engine runs with a C library that is not
/// the system's.
pub fn requirements(
    engines: &[PathBuf],
    ld_library_path: &[PathBuf],
) -> Result<Requirements, RequirementsError> {
    let search = Search::new(ld_library_path.to_vec());
    let mut found = Requirements::default();
    let mut versions = BTreeSet::new();
    // The names of the libraries to send. Names are enough, since the loader loads only one library
    // of each name.
    let mut sent = BTreeSet::new();
    let mut pending = Vec::new();
    for engine in engines {
        match read_elf(engine)? {
            // `$ORIGIN` refers to the program's real location, not to a symlink through which it is
            // started.
            Some(object) => {
                let path = engine.real_path().unwrap_or_else(|_| engine.clone());
                pending.push((path, object, Vec::new()));
            }
            None => found.not_elf = found.not_elf.or_else(|| Some(engine.clone())),
        }
    }
    let dirs: BTreeSet<_> = engines
        .iter()
        .filter_map(|engine| engine.parent().map(Path::to_owned))
        .collect();
    // Follow the dependencies as the loader would. System libraries are neither sent nor followed:
    // the peer has its own, so only the required versions matter. All other libraries are sent and
    // followed recursively.
    while let Some((path, object, inherited)) = pending.pop() {
        found.level = found.level.max(object.level);
        versions.extend(object.versions.iter().cloned());
        for name in &object.needed {
            // Libraries that are specified by path, or that are missing here too, are left to the
            // probe run.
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
                return Err(RequirementsError::OwnCLibrary {
                    needed_by: path,
                    library: library.path,
                });
            }
            sent.insert(name.clone());
            let Library {
                path: library_path,
                object: library,
                via_origin,
            } = library;
            // A library that the engine finds next to itself is sent with the rest of that
            // directory anyway.
            if !(via_origin && is_in(&library_path, &dirs)) {
                found.libraries.insert(name.clone(), library_path.clone());
            }
            pending.push((library_path, library, passed_on(&inherited, &path, &object)));
        }
    }
    // Libraries that are sent satisfy their own version requirements.
    versions.retain(|version| !sent.contains(&version.library));
    found.versions = highest(versions);
    Ok(found)
}

/// Returns Rust's name for a program's architecture. Returns `None` if the program is not ELF or
/// the architecture is unknown.
pub fn arch_of(program: &Path) -> Option<&'static str> {
    read_elf(program).ok()??.kind.arch()
}

/// Whether this machine may run programs for an architecture.
pub fn runs_here(arch: &str) -> bool {
    runs_on(arch, std::env::consts::ARCH)
}

/// Whether programs for `arch` can run on `host_arch`: the architectures are the same, or `arch` is
/// the 32-bit predecessor of `host_arch`.
pub fn runs_on(arch: &str, host_arch: &str) -> bool {
    arch == host_arch || matches!((arch, host_arch), ("x86", "x86_64") | ("arm", "aarch64"))
}

/// Whether a library is directly inside one of these directories, and is therefore sent with their
/// other files.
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

/// Returns the program, and the libraries, snapshots and data files next to it. These are
/// recognized by name only.
pub fn with_files_beside(program: &Path) -> Vec<PathBuf> {
    let entries = program
        .parent()
        .and_then(|directory| directory.read_dir().ok());
    let companions = entries
        .into_iter()
        .flatten()
        .flatten()
        .filter(|entry| is_companion_file(&entry.file_name().to_string_lossy()));
    companions
        .map(|entry| entry.path())
        .chain([program.to_owned()])
        .collect()
}

fn is_companion_file(name: &str) -> bool {
    let without_version = name.trim_end_matches(|char: char| char == '.' || char.is_ascii_digit());
    name.ends_with(".bin") || name.ends_with(".dat") || without_version.ends_with(".so")
}
