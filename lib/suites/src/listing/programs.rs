//! The programs that another machine needs, and the files that belong to each.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use flotilla_messages::SuiteEnv;
use flotilla_os::PathExt;

use crate::interface::ProgramRole;

/// The extensions of files that V8's engine loads from its directory: snapshots, ICU data, and the
/// shared libraries of component builds.
const LOADED: [&str; 3] = ["bin", "dat", "so"];

/// What another machine needs to know about one program. Paths are absolute.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PeerProgram {
    /// The program's most important role in any suite.
    pub role: ProgramRole,
    /// Whether it is a build's JavaScript shell, such as that of `--shell`.
    pub is_shell: bool,
    /// Whether the program is outside the tree, and so must be mapped to a path inside the tree on
    /// other machines.
    pub is_external: bool,
    /// The program, and the files beside it that it loads. For a symlink, the target is sent instead.
    pub files: BTreeSet<PathBuf>,
    /// Other programs that tests look for in this program's directory, after resolving symlinks.
    pub companions: BTreeSet<PathBuf>,
    /// The environment of the suite that uses the program. If several do, a suite with a probe is
    /// preferred, then the most important role, then the first suite.
    pub env: SuiteEnv,
    /// The argument that a peer passes to the program to check that it runs.
    pub probe: Option<&'static str>,
}

impl PeerProgram {
    /// Returns the files without which the program at `path` cannot run: itself, shared libraries,
    /// and V8's data.
    pub fn essential_files(&self, path: &Path) -> impl Iterator<Item = &PathBuf> {
        self.files.iter().filter(move |file| {
            *file == path
                || is_library_or_v8_data(&file.file_name().unwrap_or_default().to_string_lossy())
        })
    }

    /// Merges in another suite's entry for the same program.
    pub(super) fn merge(&mut self, mut other: Self) {
        if (other.probe.is_some(), other.role) > (self.probe.is_some(), self.role) {
            std::mem::swap(self, &mut other);
        }
        self.role = self.role.max(other.role);
        self.is_shell |= other.is_shell;
        self.files.extend(other.files);
        self.companions.extend(other.companions);
    }
}

/// Returns a program outside the tree, and the files beside it that it loads.
pub(super) fn external_files(program: &Path) -> BTreeSet<PathBuf> {
    let dir = program.parent().unwrap_or(Path::new("/"));
    // A directory such as `~/bin` also contains unrelated files, so treat it like a project's root.
    with_loaded_files(dir, program.trim_prefix(dir))
}

/// Whether a file has the name of a shared library, of one of V8's snapshots, or of ICU's data.
fn is_library_or_v8_data(name: &str) -> bool {
    let unversioned = name.trim_end_matches(|char: char| char.is_ascii_digit() || char == '.');
    let extension = Path::new(unversioned).extension().unwrap_or_default();
    extension == "so"
        || ["snapshot", "natives_blob", "icudt"]
            .iter()
            .any(|word| name.contains(word))
}

/// Returns the files with these names beside the real file of `engine`.
pub(super) fn companions_of(engine: &Path, names: &[&str]) -> BTreeSet<PathBuf> {
    let Ok(real) = engine.real_path() else {
        return BTreeSet::new();
    };
    let files = names.iter().map(|name| real.with_file_name(name));
    files.filter(|file| file.is_file()).collect()
}

/// Returns the engine, which is relative to `root`, and the files next to it that it loads. A symlink is
/// included only if its target is inside the root, is next to the engine, or is a library.
/// Otherwise a symlink in the tree could cause any of the user's files to be sent to peers.
pub(super) fn with_loaded_files(root: &Path, engine: &Path) -> BTreeSet<PathBuf> {
    let dir = engine.parent().unwrap_or(Path::new(""));
    let loaded = |name: &Path| {
        let known = name
            .extension()
            .is_some_and(|kind| LOADED.iter().any(|loaded| kind == *loaded));
        let name = name.to_string_lossy();
        // In the root, a file such as `wallet.dat` may have nothing to do with the engine.
        let is_in_root = dir.is_empty();
        (known || name.contains(".so.")) && (!is_in_root || is_library_or_v8_data(&name))
    };
    let real = |path: &Path| root.join(path).real_path().ok();
    let real_root = real(Path::new(""));
    let real_engine = real(engine);
    let belongs = |file: PathBuf| {
        let name = file.file_name().unwrap_or_default().to_string_lossy();
        let is_library = name.ends_with(".so") || name.contains(".so.");
        let is_beside = loaded(Path::new(&*name))
            && real_engine
                .as_ref()
                .is_some_and(|engine| engine.parent() == file.parent());
        file.is_file()
            && (is_library
                || is_beside
                || real_root
                    .as_ref()
                    .is_some_and(|root| file.starts_with(root)))
    };
    let beside = root.join(dir).read_dir().into_iter().flatten().flatten();
    let beside = beside
        .map(|entry| entry.file_name())
        .filter(|name| loaded(Path::new(name)) && real(&dir.join(name)).is_some_and(belongs))
        .map(|name| root.join(dir).join(name));
    std::iter::once(root.join(engine)).chain(beside).collect()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn unrelated_data_files_beside_an_engine_in_the_root_are_not_sent() {
        let dir = tempfile::tempdir().unwrap();
        for name in ["d8", "icudtl.dat", "wallet.dat"] {
            fs::write(dir.path().join(name), "").unwrap();
        }
        let files = with_loaded_files(dir.path(), Path::new("d8"));
        assert_eq!(
            files,
            ["d8", "icudtl.dat"]
                .map(|name| dir.path().join(name))
                .into()
        );
    }

    #[test]
    fn only_shared_libraries_and_v8_data_are_recognized_by_name() {
        for name in [
            "libv8.so",
            "libicu.so.72.1",
            "snapshot_blob.bin",
            "icudtl.dat",
        ] {
            assert!(is_library_or_v8_data(name), "{name}");
        }
        for name in ["wallet.dat", "key.bin", "notes.so.txt"] {
            assert!(!is_library_or_v8_data(name), "{name}");
        }
    }
}
