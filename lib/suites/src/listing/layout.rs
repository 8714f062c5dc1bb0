//! Detects and reads a tree's layout. This is where `listing` dispatches to the V8 and Node.js
//! modules.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use flotilla_options::keys;
use flotilla_os::{PathExt, ReadRoot, is_linked_worktree};

use crate::common::error::{OpenError, ReadError, UpstreamRunnerError};
use crate::common::option_groups::{NodeOptions, V8Options};
use crate::common::options::{SETTINGS_FILE, TreeOptions};
use crate::files::select::TestSelector;
use crate::interface::{
    ProjectConfig, SuiteLoader, TestFlags, TreeLayout, UpstreamQuery, any_suite,
};
use crate::node::NodeTree;
use crate::v8::V8Tree;
use crate::{custom, node, plain, test262, v8, wpt};

/// The file with which users describe a suite that no other kind recognizes.
pub const SUITE_FILE: &str = custom::FILE;

impl TreeLayout {
    /// Returns the layout of the tree in `root`. `test_root` is the value of `--test-root`.
    ///
    /// The layout depends only on the tree's files. Other options, builds and additional suites do
    /// not change it.
    pub fn at(root: &Path, test_root: Option<&Path>) -> Self {
        // Check for Node first, because it also has files called `testcfg.py`.
        if node::is_root(root) {
            Self::Node
        } else if v8::is_root(root) || has_v8_suites(root, test_root) {
            Self::V8
        } else {
            Self::Plain
        }
    }

    /// Whether the layout applies the option with this key to all of its suites.
    pub(super) fn uses_option(self, key: &str) -> bool {
        match self {
            Self::Plain => false,
            Self::V8 => {
                keys::<V8Options>().iter().any(|other| other == key)
                    && !V8Options::FOR_V8_SUITES.contains(&key)
            }
            Self::Node => NodeOptions::FOR_ALL_SUITES.contains(&key),
        }
    }
}

/// A layout that was read for one run, with its build.
#[derive(Debug)]
pub enum LoadedLayout {
    Plain(Arc<ProjectConfig>),
    V8(Arc<V8Tree>),
    Node(NodeTree),
}

impl LoadedLayout {
    /// Reads the layout and the build that the options select.
    ///
    /// # Errors
    /// A problem with the options, the build's configuration or the tree's tables.
    pub fn read(options: TreeOptions) -> Result<Self, OpenError> {
        Ok(
            match TreeLayout::at(&options.root, options.suites.test_root.as_deref()) {
                TreeLayout::V8 => Self::V8(Arc::new(V8Tree::read(options)?)),
                TreeLayout::Node => Self::Node(NodeTree::read(options)?),
                TreeLayout::Plain => {
                    if options.outdir.is_some() && options.suites.shell_dir.is_none() {
                        let dir = options.root.join(options.outdir());
                        let listed = options.root.list(&dir).map(drop);
                        listed.map_err(ReadError::at(&dir))?;
                    }
                    // A plain project may use the programs of a V8 build, but not its flags or
                    // variables.
                    let mut build_dir = None;
                    if options.uses_tree_engine() {
                        build_dir = v8::find_build(&options)?.map(|build| build.dir);
                    }
                    Self::Plain(Arc::new(plain::facts(options, build_dir)?))
                }
            },
        )
    }

    /// Returns the facts that all tests of the run share.
    pub fn facts(&self) -> &Arc<ProjectConfig> {
        match self {
            Self::Plain(run) => run,
            Self::V8(tree) => &tree.run,
            Self::Node(tree) => &tree.run,
        }
    }

    /// Returns the loader for the suites that come with the checkout.
    pub fn loader(&self) -> Option<&dyn SuiteLoader> {
        match self {
            Self::Plain(_) => None,
            Self::V8(tree) => Some(tree),
            Self::Node(tree) => Some(tree),
        }
    }

    /// Returns the checkout if it is V8's. Only V8 has tables that can be misread and flags that
    /// can contradict each other.
    pub fn v8(&self) -> Option<&V8Tree> {
        match self {
            Self::V8(tree) => Some(tree),
            Self::Plain(_) | Self::Node(_) => None,
        }
    }

    /// Returns why the engine rejects these flags in this variant, if it does. The test is then
    /// expected to fail.
    pub fn contradiction(&self, variant: Option<&str>, flags: TestFlags<'_>) -> Option<String> {
        self.v8()?.conflicts.reason(variant, flags)
    }

    /// Returns the query that makes the upstream runner list the selected tests.
    ///
    /// # Errors
    /// Fails if the checkout has no runner that can be queried.
    pub fn query(&self, selectors: &[TestSelector]) -> Result<UpstreamQuery, UpstreamRunnerError> {
        match self {
            Self::Plain(_) => Err(UpstreamRunnerError::Missing),
            Self::V8(tree) => tree.query(selectors),
            Self::Node(tree) => Ok(tree.query()),
        }
    }

    /// Returns the queries whose results replace our native listing for the suites of these
    /// selectors. The runner lists at least the selected tests, and leaves sharding and filtering
    /// to `listing`.
    ///
    /// # Errors
    /// Returns a user-facing reason if the runner cannot be queried in this run.
    pub fn listing_queries(
        &self,
        selectors: &[&TestSelector],
        jobs: usize,
    ) -> Result<Vec<UpstreamQuery>, &'static str> {
        match self {
            Self::Plain(_) => Err("the checkout has no upstream runner"),
            Self::V8(tree) => tree.listing_queries(selectors, jobs),
            Self::Node(tree) => Ok(vec![tree.listing_query(selectors)?]),
        }
    }
}

/// Returns the `runner help` topic for the suites that a tree has without any settings, or `None`
/// if it has none.
pub fn guide_topic(root: &Path) -> Option<&'static str> {
    match TreeLayout::at(root, None) {
        TreeLayout::Node => Some("node"),
        TreeLayout::V8 => Some("v8"),
        TreeLayout::Plain if test262::is_root(root) => Some(test262::SUITE),
        TreeLayout::Plain => {
            any_suite(&root.join(default_test_root(root)), custom::is_suite).then_some("suites")
        }
    }
}

/// Whether any custom suite in the tree's default test root may run the engine. A suite with an
/// invalid `suite.toml` is assumed to run it.
pub fn may_custom_suites_use_engine(root: &Path) -> bool {
    any_suite(&root.join(default_test_root(root)), |dir, name| {
        let config = custom::config(&ReadRoot::default(), dir).ok();
        custom::is_suite(dir, name)
            && config.is_none_or(|(config, _)| config.may_use_option("shell"))
    })
}

/// Whether a directory contains a [`SETTINGS_FILE`] or suites of any kind.
pub fn is_root(dir: &Path) -> bool {
    dir.join(SETTINGS_FILE).symlink_metadata().is_ok() || guide_topic(dir).is_some()
}

/// Returns the [roots](is_root) at and above `start`, nearest first. The search ends at the top of a
/// linked worktree, since anything above it belongs to another checkout.
pub fn enclosing_roots(start: &Path) -> impl Iterator<Item = &Path> {
    let dirs = std::iter::successors(Some(start), |dir| {
        if is_linked_worktree(dir) {
            None
        } else {
            dir.parent()
        }
    });
    dirs.filter(|dir| is_root(dir))
}

/// Returns a tree's test root, relative to its root. This is `test`, unless that contains no suite
/// and `tests` contains a custom one. If neither contains a suite but one of them is itself a
/// custom suite, the test root is the tree's root (`""`).
pub fn default_test_root(root: &Path) -> &'static str {
    let is_custom_suite = |name| custom::is_suite(&root.join(name), name);
    let other = if any_suite(&root.join("tests"), custom::is_suite) {
        "tests"
    } else if is_custom_suite("test") || is_custom_suite("tests") {
        ""
    } else {
        return "test";
    };
    if any_suite(&root.join("test"), is_suite) {
        "test"
    } else {
        other
    }
}

/// Whether a tree's test root contains a suite in V8's format. `test_root` is the value of
/// `--test-root`.
fn has_v8_suites(root: &Path, test_root: Option<&Path>) -> bool {
    let dir = match test_root {
        Some(named) => named,
        None => match default_test_root(root) {
            // The root is only the test root because `test` is itself a suite. Its other
            // directories are not suites.
            "" => return false,
            found => found.as_ref(),
        },
    };
    any_suite(&root.join(dir), is_v8_suite)
}

/// Whether a directory is a suite by V8's rules. A custom suite may have a status file, too.
fn is_v8_suite(dir: &Path, name: &str) -> bool {
    v8::is_suite(dir, name) && !custom::is_suite(dir, name) && !test262::is_root(dir)
}

fn is_suite(dir: &Path, name: &str) -> bool {
    custom::is_suite(dir, name) || node::has_testcfg(dir) || is_v8_suite(dir, name)
}

/// Returns the suite that an existing file belongs to, in any tree. Does not run any program.
pub fn suite_of_file(file: &Path) -> Option<String> {
    let file = file.real_path().ok().filter(|file| file.is_file())?;
    let name_of = |path: &Path| {
        path.file_name()
            .unwrap_or_default()
            .to_string_lossy()
            .into_owned()
    };

    file.ancestors().skip(1).find_map(|dir| {
        let name = name_of(dir);
        if is_suite(dir, &name) {
            return Some(name);
        }
        if matches!(name.as_str(), "test" | "harness") && dir.parent().is_some_and(test262::is_root)
        {
            return Some(test262::SUITE.into());
        }
        // Accept only scripts, because a WPT checkout may be the root itself and contain the
        // project's reports.
        if file.extension().is_some_and(|end| end == "js") && wpt::is_root(dir) {
            return Some(wpt::SUITE.into());
        }
        // The tests of a custom suite may be elsewhere in its tree.
        let suites = fs::read_dir(dir.join(default_test_root(dir))).ok()?;
        let mut suites = suites.flatten().map(|entry| entry.path());
        suites
            .find(|suite| custom::has_test_file(suite, &file))
            .map(|suite| name_of(&suite))
    })
}

/// Returns whether `test_root` contains a suite called `name`. Only checks which files
/// exist, so this works even if the tree cannot be opened.
pub fn has_suite(test_root: &Path, name: &str) -> bool {
    is_suite(&test_root.join(name), name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Test262Options;
    use crate::common::for_tests::tree;
    use crate::listing::build_matrix::BuildMatrix;
    use crate::listing::repeats::RepeatSettings;
    use crate::listing::tree::TestTree;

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
            (["test/test.status", "test/testcfg.py"], NONE),
            (["harness/assert.js", "tests/a.js"], NONE),
        ] {
            let root = tree(&files);
            let root = root.path();
            let found = [
                any_suite(&root.join("test"), custom::is_suite),
                node::is_root(root),
                test262::is_root(root),
                any_suite(&root.join("test"), v8::is_suite),
            ];
            assert_eq!(found, expected, "{files:?}");
            assert_eq!(is_root(root), expected != NONE, "{files:?}");
        }
    }

    fn opened(files: &[(&str, &str)]) -> BuildMatrix {
        let root = tree(&files.iter().map(|(file, _)| *file).collect::<Vec<_>>());
        for (file, text) in files {
            fs::write(root.path().join(file), text).unwrap();
        }
        let features = vec!["-Temporal".into()];
        let options = TreeOptions {
            root: root.path().into(),
            test262: Test262Options {
                features,
                ..Test262Options::default()
            },
            ..TreeOptions::default()
        };
        BuildMatrix::new(vec![TestTree::open(options).unwrap()], RepeatSettings::Once).unwrap()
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
        let ignored = |build_matrix: &BuildMatrix| build_matrix.why_unused("features").is_some();
        assert!(ignored(&v8));

        let test262 = opened(&[
            ("harness/assert.js", ""),
            ("test/a/a.js", ""),
            ("features.txt", "Temporal\n"),
        ]);
        assert!(
            !test262.limits_failures()
                && test262.scoring() == Some(crate::ScoringMethod::ByFeature)
                && !test262.may_lack_data("test262")
        );
        assert!(!ignored(&test262));
    }
}
