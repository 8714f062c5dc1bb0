//! Locates the scripts of the selected suites, as opposed to the engine and its sources.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use flotilla_messages::case::normalize;

use super::products::Products;

/// The locations of the selected suites' tests and of the files that they load. All paths are
/// absolute.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TestSources {
    /// The directories that contain the tests and their harness. This includes the test root,
    /// because tests load files from next to their suite, such as Node's `test/common`. It excludes
    /// any directory that contains the root, unless the whole tree is one suite.
    pub directories: BTreeSet<PathBuf>,
    /// The `inputs` that the suites declare. These may belong to the tests or to the engine.
    pub inputs: BTreeSet<PathBuf>,
}

impl Products {
    /// Whether a directory overlaps a selected suite. `dir` is absolute.
    pub fn has_tests_in(&self, dir: &Path) -> bool {
        let tree = self.first();
        tree.suites.iter().any(|suite| {
            let overlaps = |own: &PathBuf| own.starts_with(dir) || dir.starts_with(own);
            // A custom suite's tests may be anywhere in the project, unlike those of test262 and WPT.
            suite.info.directories.iter().any(overlaps)
                || (suite.info.scoring.is_none()
                    && tree
                        .find_test_file(&suite.name, |test| test.starts_with(dir))
                        .is_some())
        })
    }

    /// Returns where the scripts of the selected suites are.
    pub fn test_sources(&self) -> TestSources {
        let mut sources = TestSources::default();
        for tree in self.trees() {
            let run = &tree.run;
            let test_root = normalize(&run.test_root);
            if !run.root().starts_with(&test_root) {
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
