//! The target that a symbolic link has in the tree.

use std::ffi::OsStr;
use std::fs;
use std::path::{Component, Path};

use flotilla_messages::inputs::Target;

use super::error::ScanError;

/// Returns the target of the link at `path`, which has the place `place` below `root`. `root` must not contain links.
///
/// A target that stays inside the root by its text is kept unchanged, even if nothing exists there. Any other target,
/// such as an absolute one, is accepted if it leads to something inside, and becomes the shortest relative path.
pub(super) fn target(root: &Path, place: &Path, path: &Path) -> Result<Target, ScanError> {
    let text = fs::read_link(path).map_err(ScanError::io(path))?;
    let depth = place.components().count().saturating_sub(1);
    if let Ok(target) = Target::new(text.as_os_str().as_encoded_bytes())
        && target.climbs() <= depth
    {
        return Ok(target);
    }
    let inside = fs::canonicalize(path).ok().and_then(|real| {
        let inside = relative(
            place.parent().unwrap_or(Path::new("")),
            real.strip_prefix(root).ok()?,
        );
        Target::new(&inside).ok()
    });
    inside.ok_or_else(|| ScanError::Leaves {
        path: path.to_owned(),
        target: text,
        root: root.to_owned(),
    })
}

/// Returns the path from the directory `from` to `to`. Both are below the same root.
fn relative(from: &Path, to: &Path) -> Vec<u8> {
    let shared = from
        .components()
        .zip(to.components())
        .take_while(|(a, b)| a == b)
        .count();
    let up = from.components().skip(shared).map(|_| OsStr::new(".."));
    let down = to.components().skip(shared).map(Component::as_os_str);
    let path = up.chain(down).collect::<Vec<_>>().join(OsStr::new("/"));
    if path.is_empty() {
        b".".to_vec()
    } else {
        path.into_encoded_bytes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_shortest_way_is_found() {
        let way = |from: &str, to: &str| {
            String::from_utf8(relative(Path::new(from), Path::new(to))).unwrap()
        };
        assert_eq!(way("a/b", "a/c/d"), "../c/d");
        assert_eq!(way("", "a"), "a");
        assert_eq!(way("a", ""), "..");
        assert_eq!(way("a", "a"), ".");
        assert_eq!(way("ab", "a"), "../a");
    }
}
