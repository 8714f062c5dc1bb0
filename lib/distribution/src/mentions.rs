//! Finds the paths in a suite's commands and variables.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use flotilla_messages::case::normalize;

use crate::relative_paths::{children, is_within};

/// The characters that can delimit a path within an option, a search path or a shell command.
pub const SEPARATORS: [char; 15] = [
    '=', ':', ',', ' ', '"', '\'', '<', '>', '|', ';', '&', '(', ')', '[', ']',
];

/// Returns the root-relative paths that seem to occur in `texts`. Only each path's first component
/// is known to exist.
pub fn mentioned_paths(texts: &BTreeSet<String>, root: &Path) -> BTreeSet<PathBuf> {
    let entries = BTreeSet::from_iter(children(root, Path::new("")));
    let root_prefix = format!("{}/", root.display());
    let mut rel_paths = BTreeSet::new();
    for text in texts {
        let text = text.replace(&root_prefix, "{root}/");
        let words = text.split(SEPARATORS).chain([text.as_str()]);
        rel_paths.extend(words.filter_map(rel_path_in));
    }
    rel_paths.retain(|rel_path| is_within(rel_path, &entries));
    rel_paths
}

/// Interprets a word as a path relative to the root.
fn rel_path_in(word: &str) -> Option<PathBuf> {
    let mut path = match word.strip_prefix('-') {
        // Strip a one-letter option, as in `-Iinclude`.
        Some(option) => option.strip_prefix(char::is_alphabetic)?,
        None => word.trim_prefix('@'),
    };
    // Keep what follows the last of these prefixes. A path that starts with `../` probably climbs
    // up to the root.
    for start in ["{root}/", "$PWD/", "../"] {
        path = path.rsplit(start).next()?;
    }
    if let Some((fixed, _)) = path.split_once('{') {
        // The placeholder varies by test, so its whole directory is needed.
        let (dir, _) = fixed.rsplit_once('/')?;
        path = dir;
    }
    Some(normalize(Path::new(path)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_root_relative_paths_are_recognized_in_arguments() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path();
        std::fs::create_dir_all(root.join("tmp/a")).unwrap();
        let absolute = format!("--lib={}/tmp/a", root.display());
        for (text, rel_path) in [
            (&*absolute, Some("tmp/a")),
            ("cat <./tmp/a | wc", Some("tmp/a")),
            ("-I{root}/tmp/a", Some("tmp/a")),
            ("-Itmp/a", Some("tmp/a")),
            ("/lib:$PWD/tmp/a", Some("tmp/a")),
            ("'{dir}/../../tmp/{name}.out'", Some("tmp")),
            ("/tmp/{name}", None),
            ("{dir}/tmp/{name}", None),
            ("mytmp/a", None),
            ("--tmp", None),
            ("{root}/ .", None),
        ] {
            let found = mentioned_paths(&[text.into()].into(), root);
            assert_eq!(
                found,
                rel_path.map(PathBuf::from).into_iter().collect(),
                "{text}"
            );
        }
    }
}
