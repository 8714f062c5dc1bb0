//! Operations on normalized paths that are relative to the root.

use std::collections::BTreeSet;
use std::fs::FileType;
use std::ops::Bound;
use std::path::{Path, PathBuf};

use flotilla_messages::case::normalize;
use flotilla_os::PathExt;
use flotilla_store::inputs::EXCLUDED;

/// The number of symlinks that Linux follows in one path.
const MAX_LINKS: usize = 40;

/// Follows the symlinks in `path` for as long as they stay in the project, and adds them to
/// `links`. Returns the resulting relative path.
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

/// Returns the first symlink in `path`, and the path without it, if peers can have that link.
fn follow_first_link(root: &Path, path: &Path) -> Option<(PathBuf, PathBuf)> {
    let links = path.ancestors().filter(|part| root.join(part).is_symlink());
    let link = links.last()?;
    let text = root.join(link).read_link().ok()?;
    let mut target = normalize(&link.parent()?.join(text));
    // The scan rewrites such a link so that it leads straight to its real path.
    if target.is_absolute() || target.starts_with("..") {
        target = real_rel_path(root, link)?;
    }
    let rest = path.strip_prefix(link).ok()?;
    Some((link.into(), normalize(&target.join(rest))))
}

/// Resolves a path, and returns it relative to the root, unless that is missing or outside the
/// project.
pub fn real_rel_path(root: &Path, path: &Path) -> Option<PathBuf> {
    let real = root.join(path).real_path().ok()?;
    Some(real.strip_prefix(root).ok()?.into())
}

/// Whether `rel_path` is one of `rel_paths`, or is below one.
pub fn is_within(rel_path: &Path, rel_paths: &BTreeSet<PathBuf>) -> bool {
    rel_path.ancestors().any(|part| rel_paths.contains(part))
}

/// Whether sending the `named` paths also sends the file that `rel_path` resolves to. Sending a
/// directory includes its symlinks, but not their targets.
pub fn is_part_of(root: &Path, rel_path: &Path, named: &BTreeSet<PathBuf>) -> bool {
    is_within(rel_path, named)
        && !rel_path
            .ancestors()
            .any(|part| root.join(part).is_symlink())
}

/// Whether one of `rel_paths` is `dir`, or is below it.
pub fn has_any_of(dir: &Path, rel_paths: &BTreeSet<PathBuf>) -> bool {
    // Paths are sorted by components, so everything in a directory comes right after it.
    let mut following = rel_paths.range::<Path, _>((Bound::Included(dir), Bound::Unbounded));
    following.next().is_some_and(|next| next.starts_with(dir))
}

/// Whether a scan skips the entry at this relative path because of its name.
pub fn is_never_sent(rel_path: &Path) -> bool {
    EXCLUDED.iter().any(|name| rel_path.ends_with(name))
}

/// Returns the largest entries at or below `rel_path` that contain none of `others`, and could be
/// sent.
pub fn parts_without(root: &Path, rel_path: &Path, others: &BTreeSet<PathBuf>) -> Vec<PathBuf> {
    if others.contains(rel_path) || is_never_sent(rel_path) {
        Vec::new()
    } else if has_any_of(rel_path, others) {
        let entries = children(root, rel_path);
        Vec::from_iter(entries.flat_map(|entry| parts_without(root, &entry, others)))
    } else {
        vec![rel_path.into()]
    }
}

/// Returns the relative paths of a directory's entries, or none if it cannot be read.
pub fn children(root: &Path, dir: &Path) -> impl Iterator<Item = PathBuf> {
    typed_children(root, dir).map(|(rel_path, _)| rel_path)
}

/// Like [`children`], with the type of each entry. Symlinks are not followed.
pub fn typed_children(root: &Path, dir: &Path) -> impl Iterator<Item = (PathBuf, FileType)> {
    let entries = root.join(dir).read_dir().into_iter().flatten().flatten();
    entries.filter_map(move |entry| Some((dir.join(entry.file_name()), entry.file_type().ok()?)))
}

/// Returns the entry of the root that contains a relative path.
pub fn top_level(path: &Path) -> Option<PathBuf> {
    path.iter()
        .next()
        .filter(|name| *name != "..")
        .map(PathBuf::from)
}

/// Whether the last component of `rel_path` starts with a dot.
pub fn has_hidden_name(rel_path: &Path) -> bool {
    (rel_path.file_name()).is_some_and(|name| name.as_encoded_bytes().starts_with(b"."))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sending_a_directory_does_not_send_its_symlink_targets() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path();
        for dir in ["tests/own", "generated/tables"] {
            std::fs::create_dir_all(root.join(dir)).unwrap();
        }
        std::os::unix::fs::symlink("../generated", root.join("tests/link")).unwrap();
        let is_sent =
            |rel_path: &str| is_part_of(root, rel_path.as_ref(), &["tests".into()].into());
        assert!(is_sent("tests/own"));
        assert!(!is_sent("tests/link") && !is_sent("tests/link/tables") && !is_sent("generated"));
    }
}
