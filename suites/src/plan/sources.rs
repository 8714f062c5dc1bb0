//! Says where the scripts of the selected suites are, as opposed to the engine and its sources.

use std::collections::BTreeSet;
use std::path::PathBuf;

use flotilla_messages::case::normalize;

use super::products::Products;

/// The places of the selected suites' tests and of what these load. All paths are absolute.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TestSources {
    /// The directories that have the tests and their harness. The test root is one of them, because tests load files that
    /// lie beside their suite, such as Node's `test/common`. A directory that contains the root is none, unless the
    /// whole tree is one suite.
    pub directories: BTreeSet<PathBuf>,
    /// What the suites name as their `inputs`. It may belong to the tests or to the engine.
    pub inputs: BTreeSet<PathBuf>,
}

impl Products {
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
