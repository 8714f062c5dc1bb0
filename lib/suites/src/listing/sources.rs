//! Locates the scripts of the selected suites, as opposed to the engine and its sources.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use flotilla_messages::case::normalize;

use super::build_matrix::BuildMatrix;
use crate::files::submodules::{Submodule, destination, submodules};
use crate::interface::SourceText;

/// The locations of the selected suites' tests and of the files that they load. All paths are
/// absolute.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SourceLocations {
    /// The directories that contain the tests and their harness. This includes the test root,
    /// because tests load files from next to their suite, such as Node's `test/common`. It excludes
    /// any directory that contains the root, unless the whole tree is one suite.
    pub directories: BTreeSet<PathBuf>,
    /// The `inputs` that the suites declare. These may belong to the tests or to the engine.
    pub inputs: BTreeSet<PathBuf>,
}

impl BuildMatrix {
    /// Returns the submodules that overlap a selected suite or contain a selected test, also through
    /// links.
    pub fn tested_submodules(&self) -> Vec<Submodule> {
        let tree = self.first();
        let mut tested = submodules(tree.run.root());
        if tested.is_empty() {
            return tested;
        }
        let mut suites = Vec::new();
        for suite in &tree.suites {
            let dirs = suite.info.directories.iter().chain(&suite.info.links);
            suites.extend(dirs.map(|dir| destination(dir)));
        }
        let tests = self.test_locations();
        tested.retain(|Submodule { path, .. }| {
            suites.iter().any(|dir| path.starts_with(dir))
                || suites.iter().chain(&tests).any(|dir| dir.starts_with(path))
        });
        tested
    }

    /// Returns the real paths of the directories that contain the selected tests' files.
    fn test_locations(&self) -> Vec<PathBuf> {
        let mut locations = BTreeSet::new();
        for test in self.first().tests() {
            // The many tests of test262 and WPT are all in their suite's directory.
            if test.suite.info.scoring.is_none()
                && let SourceText::File(file) = test.source()
            {
                let file = if file.is_symlink() {
                    destination(&file)
                } else {
                    file
                };
                locations.extend(file.parent().map(Path::to_owned));
            }
        }
        locations.iter().map(|dir| destination(dir)).collect()
    }

    /// Returns where the scripts of the selected suites are.
    pub fn test_sources(&self) -> SourceLocations {
        let mut sources = SourceLocations::default();
        for tree in self.trees() {
            let run = &tree.run;
            let test_root = normalize(&run.test_root);
            if !run.root().starts_with(&test_root) && !tree.project.has_single_suite() {
                sources.directories.insert(test_root);
            }
            for suite in &tree.suites {
                sources.directories.extend(suite.info.directories.clone());
                let inputs = suite.info.inputs.iter();
                sources
                    .inputs
                    .extend(inputs.map(|path| run.root().join(path)));
            }
        }
        sources
    }
}
