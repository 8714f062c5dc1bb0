//! The kinds of trees and suites. Nothing else in `plan` names one.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use flotilla_messages::case::normalize;

use crate::custom::CustomLoader;
use crate::kind::{Loader, RunFacts, TreeKind, any_suite};
use crate::kit::error::{OpenError, ReadError};
use crate::kit::options::Options;
use crate::node::NodeTree;
use crate::test262::Test262Tree;
use crate::v8::V8Tree;
use crate::{custom, node, test262, v8};

/// The file with which users describe a suite that no other kind recognizes.
pub const SUITE_FILE: &str = custom::FILE;

/// The kinds of the suites in one tree.
#[derive(Debug)]
pub struct Kinds {
    /// The kind of the tree itself.
    pub own: Box<dyn TreeKind>,
    custom: CustomLoader,
}

impl Kinds {
    /// Reads the tree and the build that the options select.
    ///
    /// # Errors
    /// A problem with the options, the build's configuration or the tree's tables.
    pub fn read(mut options: Options) -> Result<Self, OpenError> {
        options.root = options.root.at(normalize(&options.root));
        // V8 comes last: Node has files called `testcfg.py` too, and custom suites may use V8's variants and builds.
        let own: Box<dyn TreeKind> = if node::is_root(&options.root) {
            Box::new(NodeTree::read(options)?)
        } else if test262::is_root(&options.root) {
            Box::new(Test262Tree::read(options)?)
        } else {
            Box::new(Arc::new(V8Tree::read(options)?))
        };
        let run = Arc::clone(own.facts());
        // The history is written there, and a directory may be a build although no file of it was read.
        if let Some(dir) = &run.build.dir
            && dir.exists()
        {
            run.root().check(dir).map_err(ReadError::at(dir))?;
        }
        Ok(Self {
            own,
            custom: CustomLoader { run },
        })
    }

    /// Returns the facts that all tests of the run share.
    pub fn run(&self) -> &Arc<RunFacts> {
        self.own.facts()
    }

    /// Returns the loaders in the order in which they are tried for a directory. A `suite.toml` comes before the built-in rules
    /// for a suite of that name.
    pub fn loaders(&self) -> [&dyn Loader; 2] {
        [&self.custom, &*self.own]
    }

    /// Returns the loader that recognizes a directory as the suite called `name`.
    pub fn loader(&self, dir: &Path, name: &str) -> Option<&dyn Loader> {
        self.loaders()
            .into_iter()
            .find(|loader| loader.recognizes(dir, name))
    }
}

/// What a command line must know about a tree before it is opened.
#[derive(Clone, Copy, Debug)]
pub struct TreeFeatures {
    /// Whether [`NodeOptions`](crate::NodeOptions) and the variables of Node's runner have a meaning in the tree.
    pub takes_node_options: bool,
    /// Whether the tree's tests can be marked FLAKY.
    pub marks_flaky_tests: bool,
    /// Whether each test gets a temporary directory, even if no option says where.
    pub supplies_temp_dirs: bool,
}

impl TreeFeatures {
    /// Looks at the tree in `root`.
    pub fn at(root: &Path) -> Self {
        let is_node = node::is_root(root);
        Self {
            takes_node_options: is_node,
            marks_flaky_tests: is_node,
            supplies_temp_dirs: is_node,
        }
    }
}

/// Returns the nearest directory, from `start` upwards, that is the root of a tree with suites of any kind.
pub fn find_root(start: &Path) -> Option<PathBuf> {
    let is_root = |dir: &&Path| has_native_suites(dir) || any_suite(dir, custom::is_suite);
    start.ancestors().find(is_root).map(Path::to_path_buf)
}

/// Returns whether a directory is the root of a tree all of whose suites are described by a `suite.toml`.
pub fn has_only_custom_suites(dir: &Path) -> bool {
    !has_native_suites(dir) && any_suite(dir, custom::is_suite)
}

fn has_native_suites(root: &Path) -> bool {
    node::is_root(root) || test262::is_root(root) || any_suite(root, v8::is_suite)
}

/// Returns whether the directory `suites`, which contains a tree's suites, has one called `name`. Looks only at which
/// files are there, so that the tree need not be one that can be opened.
pub fn has_suite(suites: &Path, name: &str) -> bool {
    let dir = suites.join(name);
    custom::is_suite(&dir, name) || node::is_suite(&dir) || v8::is_suite(&dir, name)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::kit::for_tests::tree;
    use crate::plan::products::Products;
    use crate::plan::repeats::Repeats;
    use crate::plan::tree::Tree;

    #[test]
    fn each_kind_recognizes_the_roots_of_its_trees() {
        const NONE: [bool; 4] = [false; 4];
        const CUSTOM: [bool; 4] = [true, false, false, false];
        const NODE: [bool; 4] = [false, true, false, false];
        const TEST262: [bool; 4] = [false, false, true, false];
        const V8: [bool; 4] = [false, false, false, true];
        for (files, expected) in [
            (["test/mjsunit/mjsunit.status", "a"], V8),
            (["test/other/testcfg.py", "a"], V8),
            (["test/testpy/__init__.py", "a"], NODE),
            (["test/mine/suite.toml", "a"], CUSTOM),
            (["harness/assert.js", "test/a/a.js"], TEST262),
            (["test/language/a.js", "test/built-ins/a.js"], TEST262),
            (["test/mjsunit/other.status", "mine/suite.toml"], NONE),
            (["test/suite.toml", "test/testcfg.py"], NONE),
            (["harness/assert.js", "tests/a.js"], NONE),
        ] {
            let root = tree(&files);
            let root = root.path();
            let found = [
                any_suite(root, custom::is_suite),
                node::is_root(root),
                test262::is_root(root),
                any_suite(root, v8::is_suite),
            ];
            assert_eq!(found, expected, "{files:?}");
            assert_eq!(
                find_root(root).as_deref() == Some(root),
                expected != NONE,
                "{files:?}"
            );
        }
    }

    fn opened(files: &[(&str, &str)]) -> Products {
        let root = tree(&files.iter().map(|(file, _)| *file).collect::<Vec<_>>());
        for (file, text) in files {
            fs::write(root.path().join(file), text).unwrap();
        }
        let features = vec!["-Temporal".into()];
        let options = Options {
            root: root.path().into(),
            features,
            ..Options::default()
        };
        Products::new(vec![Tree::open(options).unwrap()], Repeats::Once).unwrap()
    }

    #[test]
    fn each_kind_answers_what_a_run_asks() {
        let suite = "kind = 'files'\nfiles = '*.js'\n";
        let v8 = opened(&[
            ("test/mjsunit/mjsunit.status", "[]"),
            ("test/mozilla/suite.toml", suite),
            ("test/mozilla/a.js", ""),
        ]);
        assert!(v8.limits_failures() && v8.scoring().is_none());
        assert!(
            v8.may_lack_data("mjsunit")
                && v8.may_lack_data("mozilla")
                && !v8.may_lack_data("test262")
        );
        let ignored = |products: &Products| {
            products
                .warnings()
                .iter()
                .any(|text| text.contains("--features"))
        };
        assert!(ignored(&v8), "{:?}", v8.warnings());

        let test262 = opened(&[
            ("harness/assert.js", ""),
            ("test/a/a.js", ""),
            ("features.txt", "Temporal\n"),
        ]);
        assert!(
            !test262.limits_failures()
                && test262.scoring() == Some(crate::Scoring::ByFeature)
                && !test262.may_lack_data("test262")
        );
        assert!(!ignored(&test262), "{:?}", test262.warnings());
    }
}
