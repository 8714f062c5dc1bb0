//! Lists the kinds of suites.

use std::path::Path;
use std::sync::Arc;

use crate::custom::{self, CustomLoader};
use crate::kind::{Loader, RunnerQuery};
use crate::kit::error::OpenError;
use crate::kit::options::Options;
use crate::node::{self, NodeLoader};
use crate::test262::Test262Loader;
use crate::v8::dialect::Layout;
use crate::v8::facts::{RunFacts, TreeFacts};
use crate::v8::suites::V8Loader;

/// The file with which users describe a suite that no other kind recognizes.
pub const SUITE_FILE: &str = custom::FILE;

/// A kind of suite.
struct KnownKind {
    /// The kind's [`Loader::is_root`].
    is_root: fn(&Path) -> bool,
    /// The kind's [`Loader::is_suite`].
    is_suite: fn(&Path, &str) -> bool,
    /// Whether trees of a layout can have such suites. V8 and Node both have files called `testcfg.py`.
    occurs: fn(Layout) -> bool,
    /// Creates the kind's loader for a run.
    loader: fn(&Arc<RunFacts>) -> Box<dyn Loader>,
}

/// All kinds, in the order in which they are tried for a directory. A `suite.toml` comes before the built-in rules for
/// a suite of that name.
const KINDS: &[KnownKind] = &[
    KnownKind {
        is_root: CustomLoader::is_root,
        is_suite: CustomLoader::is_suite,
        occurs: |_| true,
        loader: |run| Box::new(custom(run)),
    },
    KnownKind {
        is_root: NodeLoader::is_root,
        is_suite: NodeLoader::is_suite,
        occurs: |layout| layout == Layout::Node,
        loader: |run| Box::new(NodeLoader::new(Arc::clone(run))),
    },
    KnownKind {
        is_root: Test262Loader::is_root,
        is_suite: Test262Loader::is_suite,
        occurs: |layout| layout != Layout::Node,
        loader: |run| Box::new(Test262Loader::new(Arc::clone(run))),
    },
    KnownKind {
        is_root: V8Loader::is_root,
        is_suite: V8Loader::is_suite,
        occurs: |layout| layout != Layout::Node,
        loader: |run| Box::new(V8Loader::new(Arc::clone(run))),
    },
];

/// Returns whether a directory is the root of a tree with suites of any kind.
pub fn is_root(dir: &Path) -> bool {
    KINDS.iter().any(|kind| (kind.is_root)(dir))
}

/// Returns whether a directory is the root of a tree all of whose suites are described by a `suite.toml`.
pub fn has_only_custom_suites(dir: &Path) -> bool {
    // In a tree of V8, the first check ends at the first suite.
    !V8Loader::is_root(dir)
        && !Test262Loader::is_root(dir)
        && !is_node(dir)
        && CustomLoader::is_root(dir)
}

/// Returns whether the directory `suites`, which contains a tree's suites, has one called `name`. Looks only at which
/// files are there, so that the tree need not be one that can be opened.
pub fn has_suite(suites: &Path, name: &str) -> bool {
    KINDS
        .iter()
        .any(|kind| (kind.is_suite)(&suites.join(name), name))
}

/// Returns the loaders of all kinds, in the order in which they are tried for a directory.
pub fn kinds(run: &Arc<RunFacts>) -> Vec<Box<dyn Loader>> {
    KINDS
        .iter()
        .filter(|kind| (kind.occurs)(run.dialect.layout))
        .map(|kind| (kind.loader)(run))
        .collect()
}

/// Returns whether a directory is a checkout of Node.js.
pub fn is_node(root: &Path) -> bool {
    node::is_tree(root)
}

/// Reads the tree and the build that the options select.
///
/// # Errors
/// A problem with the build's configuration or the tree's tables.
pub fn ground(options: &Options) -> Result<TreeFacts, OpenError> {
    let facts = if is_node(&options.root) {
        node::ground(options)?
    } else {
        TreeFacts::read(options)?
    };
    // The history is written there, and a directory may be a build although no file of it was read.
    if let Some(dir) = facts.build.dir.as_ref().filter(|dir| dir.exists()) {
        options.root.check(dir).map_err(|source| OpenError::Read {
            path: dir.clone(),
            source,
        })?;
    }
    Ok(facts)
}

/// Returns the question to the runner of a Node.js checkout; `None` in other trees.
pub fn node_query(run: &RunFacts) -> Option<RunnerQuery> {
    (run.dialect.layout == Layout::Node).then(|| node::own_listing::query(run))
}

/// Creates the loader of custom suites. They do not use V8's rules.
fn custom(run: &RunFacts) -> CustomLoader {
    let build = run
        .options
        .shell_dir
        .as_ref()
        .map(|dir| run.root().join(dir));
    CustomLoader {
        root: run.root().to_owned(),
        shell: run.program(run.dialect.shell),
        build: build.or_else(|| run.build.dir.clone()),
        prefix: run.prefix.clone(),
        on_predictable_build: run.is_predictable(),
        listings: run.options.listings.clone(),
    }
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
            let found: Vec<bool> = KINDS
                .iter()
                .map(|kind| (kind.is_root)(root.path()))
                .collect();
            assert_eq!(found, expected, "{files:?}");
            assert_eq!(is_root(root.path()), expected != NONE, "{files:?}");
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
        assert!(v8.limits_failures() && !v8.has_labels());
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
            !test262.limits_failures() && test262.has_labels() && !test262.may_lack_data("test262")
        );
        assert!(!ignored(&test262), "{:?}", test262.warnings());
    }
}
