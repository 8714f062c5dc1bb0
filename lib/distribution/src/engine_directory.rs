//! Decides which parts of the directory around an engine are sent to peers.
//!
//! An engine may load any file relative to itself, and may silently fall back to an installed copy
//! if that file is missing. So everything is sent, except for what is known to belong to a build
//! tool or to another build. A wrong guess then costs bytes instead of a verdict.

use std::path::{Path, PathBuf};

use flotilla_messages::case::normalize;
use flotilla_store::inputs::EXCLUDED;

/// The files in the top directory of a build by CMake, GN or Meson, and Autoconf.
const BUILD_FILES: [&str; 3] = ["CMakeCache.txt", "build.ninja", "config.status"];
/// The directories that Cargo keeps for itself in the directory of each profile.
const CARGO_DIRECTORIES: [&str; 4] = ["deps", "build", "incremental", ".fingerprint"];
/// The number of symlinks that Linux follows in one path.
const MAX_LINKS: usize = 40;

/// Follows the symlinks in `path` for as long as they stay in the project, and adds them to
/// `links`. Returns the resulting path. All paths are relative to `root`.
pub fn follow_links(root: &Path, path: &Path, links: &mut Vec<PathBuf>) -> PathBuf {
    let mut path = normalize(path);
    for _ in 0..MAX_LINKS {
        let Some((link, resolved)) = follow_first_link(root, &path) else {
            break;
        };
        links.push(link);
        path = resolved;
    }
    path
}

/// Returns the links that [`follow_links`] follows, and then its result.
pub fn link_chain(root: &Path, path: &Path) -> Vec<PathBuf> {
    let mut chain = Vec::new();
    let target = follow_links(root, path, &mut chain);
    chain.push(target);
    chain
}

/// Returns the first symlink in `path`, and the path without it, unless that is outside `root`.
fn follow_first_link(root: &Path, path: &Path) -> Option<(PathBuf, PathBuf)> {
    let links = path.ancestors().filter(|part| root.join(part).is_symlink());
    let link = links.last()?;
    let target = root.join(link).read_link().ok()?;
    let rest = path.strip_prefix(link).ok()?;
    let resolved = normalize(&root.join(link.parent()?).join(target).join(rest));
    Some((link.into(), resolved.strip_prefix(root).ok()?.into()))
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
            .any(|engine| is_sibling_build(dir, parent, engine))
}

/// Whether `dir` is like `target/release` or `target/TRIPLE/release`.
fn is_cargo_profile(dir: &Path) -> bool {
    // Cargo tags the directory of each triple too. Meson tags its builds as well.
    contains_any(dir, &["deps", ".fingerprint"])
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

/// Whether `dir` has an entry with one of these names.
pub fn contains_any(dir: &Path, names: &[&str]) -> bool {
    names.iter().any(|name| dir.join(name).exists())
}

/// Returns the fewest paths that cover `path` without the `omitted` directories. All paths are
/// relative to `root`.
pub fn without(root: &Path, path: PathBuf, omitted: &[PathBuf]) -> Vec<PathBuf> {
    if omitted.contains(&path) || EXCLUDED.iter().any(|name| path.ends_with(name)) {
        return Vec::new();
    }
    if omitted.iter().any(|dir| dir.starts_with(&path))
        && let Ok(entries) = root.join(&path).read_dir()
    {
        let children = entries.flatten().map(|entry| path.join(entry.file_name()));
        return children
            .flat_map(|child| without(root, child, omitted))
            .collect();
    }
    vec![path]
}

/// Returns the entry of the root that contains a relative path.
pub fn top_level(path: &Path) -> Option<PathBuf> {
    path.iter()
        .next()
        .filter(|name| *name != "..")
        .map(PathBuf::from)
}

/// Whether a normalized, relative path starts with a hidden name.
pub fn is_hidden(path: &Path) -> bool {
    path.as_os_str().as_encoded_bytes().starts_with(b".")
}
