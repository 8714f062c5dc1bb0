//! Decides which of a project's build trees are sent to peers. They are large and change with every
//! build, so peers only get those that contain an engine.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use flotilla_suites::PeerInputs;

use crate::contents::{ShipmentContents, main_programs};
use crate::engine_directory::{contains_any, intermediates};
use crate::listing::ProjectFileLister;
use crate::places::{is_within, real_place};
use crate::project::CheckoutQueries;
use crate::scripts::is_script;

/// The files with which Cargo, CMake and other tools mark their output directories.
const MARKERS: [&str; 2] = ["CACHEDIR.TAG", "CMakeCache.txt"];

/// Returns the directories that the `engines` don't need, in their top-level directories and among the
/// root's `other_entries`. Names what their links lead to there. All paths are places.
pub fn unneeded_builds(
    lister: ProjectFileLister<'_>,
    contents: &mut ShipmentContents,
    engines: &[PathBuf],
    engine_dirs: &BTreeSet<PathBuf>,
    other_entries: &BTreeSet<PathBuf>,
) -> BTreeSet<PathBuf> {
    let root = &lister.project.root;
    if !has_native_engine(&contents.inputs, root) {
        return BTreeSet::new();
    }
    let mut omitted = ignored_build_trees(root, lister.checkout, other_entries);
    let engines = Vec::from_iter(engines.iter().map(|path| root.join(path)));
    let mut links = Vec::new();
    for dir in engine_dirs
        .iter()
        .filter(|dir| *dir != Path::new("node_modules"))
    {
        for path in intermediates(&root.join(dir), &engines, &mut links) {
            omitted.extend(path.strip_prefix(root).map(PathBuf::from));
        }
    }
    // A build may share files with one that is omitted.
    for link in links.iter().flat_map(|link| link.strip_prefix(root)) {
        if real_place(root, link).is_some_and(|target| is_within(&target, &omitted)) {
            contents.name(root, link, lister.exclusions);
        }
    }
    omitted
}

/// Whether the engine's location is known. A script, or an interpreter such as `sh`, may start the
/// real engine from any directory.
fn has_native_engine(inputs: &PeerInputs, root: &Path) -> bool {
    let is_engine = |path: &PathBuf| inputs.programs[path].is_shell || path.starts_with(root);
    main_programs(inputs).any(is_engine) && !main_programs(inputs).any(|path| is_script(path))
}

/// Returns those of the root's `entries` that git ignores, and that contain a marker.
fn ignored_build_trees(
    root: &Path,
    checkout: &dyn CheckoutQueries,
    entries: &BTreeSet<PathBuf>,
) -> BTreeSet<PathBuf> {
    let mut names = Vec::new();
    for name in entries {
        if contains_any(&root.join(name), &MARKERS) && name != Path::new("node_modules") {
            names.extend(name.to_str());
        }
    }
    if !names.is_empty() {
        // Without an answer, sending more is the safe guess.
        let ignored = checkout.ignored(root, &names).unwrap_or_default();
        names.retain(|name| ignored.contains(&root.join(name)));
    }
    names.into_iter().map(PathBuf::from).collect()
}
