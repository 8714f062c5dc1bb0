//! Finds the paths in a suite's commands and variables.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use flotilla_messages::case::normalize;

use crate::places::{children, is_within};

/// What separates a path from the rest of an option, of a search path or of a shell command.
const SEPARATORS: [char; 15] = [
    '=', ':', ',', ' ', '"', '\'', '<', '>', '|', ';', '&', '(', ')', '[', ']',
];

/// Returns the existing places that these texts seem to mention, apart from those that are sent as part of a
/// `named` one.
pub fn mentioned_places(
    texts: &BTreeSet<String>,
    named: &BTreeSet<PathBuf>,
    root: &Path,
) -> BTreeSet<PathBuf> {
    let entries = BTreeSet::from_iter(children(root, Path::new("")));
    let root_prefix = format!("{}/", root.display());
    let mut places = BTreeSet::new();
    for text in texts {
        let text = text.replace(&root_prefix, "{root}/");
        let words = text.split(SEPARATORS).chain([text.as_str()]);
        places.extend(words.filter_map(place_in));
    }
    // Records may have millions of words, so the disk is asked last, and only once about each directory.
    places.retain(|place| is_within(place, &entries));
    let dirs = places.iter().flat_map(|place| place.ancestors().skip(1));
    let mut linked_dirs = BTreeSet::new();
    for dir in BTreeSet::from_iter(dirs) {
        if !dir.is_empty() && root.join(dir).is_symlink() {
            linked_dirs.insert(dir.to_owned());
        }
    }
    places.retain(|place| {
        let path = root.join(place);
        // A named directory brings its links, but not their targets.
        let is_sent =
            is_within(place, named) && !is_within(place, &linked_dirs) && !path.is_symlink();
        !is_sent && path.exists()
    });
    places
}

/// Reads a word as a path that starts at the root.
fn place_in(word: &str) -> Option<PathBuf> {
    let mut path = match word.strip_prefix('-') {
        // As in `-Iinclude`.
        Some(option) => option.strip_prefix(char::is_alphabetic)?,
        None => word.trim_prefix('@'),
    };
    // A path that climbs out of the tests' directory probably gets as far as the root.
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
    fn a_mention_below_a_named_directory_counts_if_it_follows_a_link() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path();
        for dir in ["tests/own", "generated/tables"] {
            std::fs::create_dir_all(root.join(dir)).unwrap();
        }
        std::os::unix::fs::symlink("../generated", root.join("tests/link")).unwrap();
        let texts = ["tests/own tests/link tests/link/tables".into()].into();
        let found = mentioned_places(&texts, &["tests".into()].into(), root);
        let expected = ["tests/link", "tests/link/tables"].map(PathBuf::from);
        assert_eq!(found, expected.into());
    }

    #[test]
    fn only_a_path_from_the_root_is_a_mention() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path();
        std::fs::create_dir_all(root.join("tmp/a")).unwrap();
        let absolute = format!("--lib={}/tmp/a", root.display());
        for (text, place) in [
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
            ("tmp/b", None),
            ("{root}/ .", None),
        ] {
            let found = mentioned_places(&[text.into()].into(), &BTreeSet::new(), root);
            assert_eq!(
                found,
                place.map(PathBuf::from).into_iter().collect(),
                "{text}"
            );
        }
    }
}
