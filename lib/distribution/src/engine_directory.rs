//! Decides which parts of the directory around an engine are sent to peers.
//!
//! An engine may load any file relative to itself, and may silently fall back to an installed copy
//! if that file is missing. So everything is sent, except for what is known to belong to a build
//! tool or to another build. A wrong guess then costs bytes instead of a verdict.
//!
//! The directories that the engine's symlinks point into are sent too, even if they are hidden. For
//! a `setup` or `service` program, a hidden directory is only sent if it is a Python virtual
//! environment. A script is treated like an engine if it comes before `{file}` in a command, and is
//! executable or has the extension of a scripting language.
//!
//! In a checkout of V8 or Node, the build directories are omitted. In other projects, the following
//! directories are omitted if the engine is a native program:
//!
//! - Sibling builds, such as `out/debug` beside `out/release`. A directory is a sibling build if it
//!   contains a program with the engine's name, or if both builds have a `CMakeCache.txt`,
//!   `build.ninja` or `config.status`.
//! - Builds inside the engine's, such as `build/tests/debug`. Such a directory has one of those
//!   files, and a program at the engine's relative path. Others, such as CMake's `_deps`, are parts
//!   of the engine's build.
//! - `CMakeFiles` in the engine's top-level directory.
//! - Cargo's `deps`, `build`, `incremental` and `.fingerprint`, and its other profiles.
//!
//! Even from an omitted directory, peers get the engine's libraries, the targets of symlinks in the
//! engine's directory, and the paths that a suite mentions.

use std::path::{Path, PathBuf};

use flotilla_suites::{PeerInputs, ProgramRole};

use crate::relative_paths::link_chain;

/// The files in the top directory of a build by CMake, GN or Meson, and Autoconf.
const BUILD_FILES: [&str; 3] = ["CMakeCache.txt", "build.ninja", "config.status"];
/// The directories that Cargo keeps for itself in the directory of each profile. Only versions
/// before 1.100 have `deps` and `.fingerprint`.
const CARGO_DIRECTORIES: [&str; 4] = ["deps", "build", "incremental", ".fingerprint"];

/// Returns the root-relative paths of the project's programs and of the symlinks to them, each with
/// whether it is treated as an engine. A setup program is only treated as one if it is in a Python
/// virtual environment.
pub fn program_paths(root: &Path, inputs: &PeerInputs) -> impl Iterator<Item = (PathBuf, bool)> {
    let inside = inputs.programs.iter();
    let inside =
        inside.filter_map(move |(path, it)| Some((path.strip_prefix(root).ok()?, it.role)));
    inside.flat_map(move |(path, role)| {
        link_chain(root, path).into_iter().map(move |rel_path| {
            let is_venv = |dir: &Path| root.join(dir).join("pyvenv.cfg").exists();
            let is_engine = role > ProgramRole::Setup || rel_path.ancestors().any(is_venv);
            (rel_path, is_engine)
        })
    })
}

/// Returns the directories below `dir` that the `engines` don't need, and adds the symlinks in the
/// others to `links`. All paths are absolute.
pub fn intermediates(dir: &Path, engines: &[PathBuf], links: &mut Vec<PathBuf>) -> Vec<PathBuf> {
    let mut found = Vec::new();
    // Python's virtual environments may have a CACHEDIR.TAG too, and packages may have any name.
    if dir.join("pyvenv.cfg").exists() {
        return found;
    }
    for entry in dir.read_dir().into_iter().flatten().flatten() {
        let path = entry.path();
        match entry.file_type() {
            Ok(kind) if kind.is_symlink() => links.push(path),
            Ok(kind) if kind.is_file() => {}
            _ if is_intermediate(&path, dir, engines) => found.push(path),
            _ => found.extend(intermediates(&path, engines, links)),
        }
    }
    found
}

fn is_intermediate(dir: &Path, parent: &Path, engines: &[PathBuf]) -> bool {
    if engines.iter().any(|engine| engine.starts_with(dir)) {
        return false;
    }
    if is_cargo_profile(parent) {
        return CARGO_DIRECTORIES.iter().any(|name| dir.ends_with(name));
    }
    dir.ends_with("CMakeFiles")
        || is_cargo_profile(dir)
        || engines
            .iter()
            .any(|engine| is_sibling_build(dir, parent, engine) || is_nested_build(dir, engine))
}

/// Whether `dir` is like `target/release` or `target/TRIPLE/release`.
fn is_cargo_profile(dir: &Path) -> bool {
    // Cargo's lock files and `.fingerprint` identify a profile, but a copied build may have only
    // `deps`. That name is common, so also require the `CACHEDIR.TAG` that Cargo writes when it
    // creates the parent directory. Meson writes that tag too, so rule out a parent with
    // `build.ninja`.
    contains_any(dir, &[".cargo-lock", ".cargo-build-lock", ".fingerprint"])
        || dir.join("deps").exists()
            && dir.with_file_name("CACHEDIR.TAG").exists()
            && !dir.with_file_name("build.ninja").exists()
}

/// Whether `dir` is another build beside that of `engine`, like `out/debug` beside `out/release`.
fn is_sibling_build(dir: &Path, parent: &Path, engine: &Path) -> bool {
    let Ok(below_parent) = engine.strip_prefix(parent) else {
        return false;
    };
    let mut in_build = below_parent.iter();
    let own_build = parent.join(in_build.next().unwrap_or_default());
    // The builds inside a build are its parts, and `bin/myjs` may start `libexec/myjs`.
    if contains_any(parent, &BUILD_FILES) || own_build.ends_with("bin") {
        return false;
    }
    dir.join(in_build).is_file()
        || (contains_any(dir, &BUILD_FILES) && contains_any(&own_build, &BUILD_FILES))
}

/// Whether `dir` is another build inside that of `engine`, like `build/tests/debug` in `build`.
fn is_nested_build(dir: &Path, engine: &Path) -> bool {
    let mut in_builds = dir
        .ancestors()
        .filter_map(|build| engine.strip_prefix(build).ok());
    contains_any(dir, &BUILD_FILES) && in_builds.any(|in_build| dir.join(in_build).is_file())
}

/// Whether `dir` has an entry with one of these names.
fn contains_any(dir: &Path, names: &[&str]) -> bool {
    names.iter().any(|name| dir.join(name).exists())
}
