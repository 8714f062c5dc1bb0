//! Finds the paths in a suite's commands and variables.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use flotilla_messages::case::normalize;
use flotilla_os::PathExt;
use flotilla_suites::PeerInputs;

use crate::places::real_place;

/// Returns the existing places in these entries of the root that the suites seem to mention.
pub fn mentioned_paths(
    inputs: &PeerInputs,
    entries: &BTreeSet<PathBuf>,
    root: &Path,
) -> BTreeSet<PathBuf> {
    let mut paths = BTreeSet::new();
    for text in &inputs.mentions {
        // A path may be the value of an option, or part of a search path or of a shell command.
        for word in text
            .split(['=', ':', ',', ' ', '"', '\''])
            .chain([text.as_str()])
        {
            let names = entries.iter().filter_map(|entry| entry.to_str());
            let names = names.filter(|name| word.contains(name));
            paths.extend(names.filter_map(|name| mentioned_path(word, name, root)));
        }
    }
    paths
}

/// Returns the places that the suites seem to mention below a top-level link out of the project, such as a
/// linked build directory. Their programs are sent in another way.
pub fn mentioned_outside_paths(inputs: &PeerInputs, root: &Path) -> BTreeSet<PathBuf> {
    let entries = root.read_dir().into_iter().flatten().flatten();
    let mut links = BTreeSet::from_iter(entries.map(|entry| PathBuf::from(entry.file_name())));
    links.retain(|entry| root.join(entry).is_symlink() && real_place(root, entry).is_none());
    let programs = BTreeSet::from_iter(inputs.programs.keys().flat_map(|path| path.real_path()));
    let mut places = mentioned_paths(inputs, &links, root);
    places.retain(|place| {
        root.join(place)
            .real_path()
            .is_ok_and(|real| !programs.contains(&real))
    });
    places
}

/// Returns the existing path in the top-level directory `dir` that `word` seems to mention.
fn mentioned_path(word: &str, dir: &str, root: &Path) -> Option<PathBuf> {
    let word = word.replace(&format!("{}/", root.display()), "");
    let word = word.rsplit("{root}/").next()?;
    // Skip a prefix such as `-I` or `../`.
    let mut path = &word[word.find(&format!("{dir}/")).unwrap_or(0)..];
    if let Some((fixed, _)) = path.split_once('{') {
        // The placeholder varies by test, so its whole directory is needed.
        let (directory, _) = fixed.rsplit_once('/')?;
        path = directory;
    }
    let path = normalize(Path::new(path));
    (path.starts_with(dir) && root.join(&path).exists()).then_some(path)
}
