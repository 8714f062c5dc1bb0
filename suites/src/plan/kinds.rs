//! The kinds of trees and suites. Nothing else in `plan` names one.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use flotilla_messages::case::normalize;
use flotilla_os::PathExt;

use crate::custom::CustomLoader;
use crate::kind::{Loader, RunFacts, TreeKind, any_suite};
use crate::kit::error::OpenError;
use crate::kit::options::Options;
use crate::node::NodeTree;
use crate::test262::Test262Tree;
use crate::v8::V8Tree;
use crate::wpt::WptTree;
use crate::{custom, node, test262, v8, wpt};

/// The file with which users describe a suite that no other kind recognizes.
pub const SUITE_FILE: &str = custom::FILE;

/// The kinds of the suites in one tree.
#[derive(Debug)]
pub struct Kinds {
    /// The kind of the tree itself.
    pub own: Box<dyn TreeKind>,
    custom: CustomLoader,
    /// Whether all suites of the tree are custom ones.
    pub has_only_custom_suites: bool,
}

impl Kinds {
    /// Reads the tree and the build that the options select.
    ///
    /// # Errors
    /// A problem with the options, the build's configuration or the tree's tables.
    pub fn read(mut options: Options) -> Result<Self, OpenError> {
        options.root = options.root.at(normalize(&options.root));
        options
            .test_root
            .get_or_insert_with(|| default_test_root(&options.root).into());
        let test_root = options.test_root();
        if custom::is_suite(&test_root, "") && test_root != *options.root {
            return Err(OpenError::Suite {
                file: test_root.join(SUITE_FILE),
                reason: "this directory is taken for the one that contains the suites, so it cannot be a suite itself".into(),
            });
        }
        let is_suite_itself = options.test_root.as_deref() == Some(Path::new(""));
        // Node has a part of WPT, which `--wpt` may name. The tree then counts as a project like any other.
        let is_native =
            node::is_root(&options.root) || !is_suite_itself && any_suite(&test_root, is_v8_suite);
        let has_own_runner = is_native && options.wpt.is_none();
        if has_own_runner && let Some(dir) = &options.test262 {
            return Err(OpenError::Option {
                option: "--test262",
                value: dir.display().to_string(),
                reason: "the trees of V8 and Node.js take no further checkout; name it with --root"
                    .into(),
            });
        }
        let has_test262 = options.test262.is_some() || test262::is_root(&options.root);
        let has_custom_suites =
            !options.gtest.is_empty() || any_suite(&test_root, custom::is_suite);
        let has_only_custom_suites =
            has_custom_suites && !has_own_runner && !has_test262 && options.wpt.is_none();
        // V8 comes last: Node has files called `testcfg.py` too, and custom suites may use V8's variants and builds.
        let own: Box<dyn TreeKind> = if let Some(dir) = options.wpt.clone() {
            Box::new(WptTree::read(options, &dir, has_test262)?)
        } else if node::is_root(&options.root) {
            Box::new(NodeTree::read(options)?)
        } else if has_test262 {
            Box::new(Test262Tree::read(options, !has_custom_suites)?)
        } else {
            Box::new(Arc::new(V8Tree::read(options, has_only_custom_suites)?))
        };
        let run = Arc::clone(own.facts());
        Ok(Self {
            own,
            custom: CustomLoader::new(run)?,
            has_only_custom_suites,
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

/// The file with the settings of a tree. It marks a root.
pub const SETTINGS_FILE: &str = "runner.toml";

/// What a command line must know about a tree before it is opened.
#[derive(Clone, Copy, Debug)]
pub struct TreeFeatures {
    /// Whether [`NodeOptions`](crate::NodeOptions) and the variables of Node's runner have a meaning in the tree.
    pub takes_node_options: bool,
    /// Whether the tree's tests can be marked FLAKY.
    pub marks_flaky_tests: bool,
    /// Whether each test gets a temporary directory, even if no option says where.
    pub supplies_temp_dirs: bool,
    /// Whether the tree's tests may need the machine's temporary directory. V8's runner does not look at it.
    pub needs_temp_dir: bool,
    /// Whether the tree is somebody's own project, and not a checkout of V8, Node.js or test262.
    pub is_project: bool,
    /// The topic of `runner help` for the suites that the tree has without any settings; `None` if it has none.
    pub guide: Option<&'static str>,
}

impl TreeFeatures {
    /// Looks at the tree in `root`.
    pub fn at(root: &Path) -> Self {
        let is_node = node::is_root(root);
        let test_root = root.join(default_test_root(root));
        let native = if is_node {
            Some("node")
        } else if test262::is_root(root) {
            Some("test262")
        } else {
            (test_root != root && any_suite(&test_root, is_v8_suite)).then_some("v8")
        };
        Self {
            takes_node_options: is_node,
            marks_flaky_tests: is_node,
            supplies_temp_dirs: is_node,
            needs_temp_dir: native != Some("v8"),
            is_project: native.is_none(),
            guide: native.or_else(|| any_suite(&test_root, custom::is_suite).then_some("suites")),
        }
    }
}

/// Returns the nearest directory, from `start` upwards, that has a [`SETTINGS_FILE`] or suites of any kind.
pub fn find_root(start: &Path) -> Option<PathBuf> {
    let is_root = |dir: &&Path| {
        dir.join(SETTINGS_FILE).symlink_metadata().is_ok() || TreeFeatures::at(dir).guide.is_some()
    };
    start.ancestors().find(is_root).map(Path::to_path_buf)
}

/// Returns a tree's directory of suites, relative to its root: `test`, unless that has no suite and `tests` has a custom one.
/// If neither has one, and either is itself a custom suite, it is the root.
pub fn default_test_root(root: &Path) -> &'static str {
    let is_itself_one = |name| custom::is_suite(&root.join(name), name);
    let other = if any_suite(&root.join("tests"), custom::is_suite) {
        "tests"
    } else if is_itself_one("test") || is_itself_one("tests") {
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

/// Whether a directory is a suite by V8's rules. A custom suite may have a status file, too.
fn is_v8_suite(dir: &Path, name: &str) -> bool {
    v8::is_suite(dir, name) && !custom::is_suite(dir, name) && !test262::is_root(dir)
}

fn is_suite(dir: &Path, name: &str) -> bool {
    custom::is_suite(dir, name) || node::is_suite(dir) || is_v8_suite(dir, name)
}

/// Returns the suite that an existing file belongs to, in whatever tree it lies. No program is run to find that out.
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
        // A checkout of WPT may be the root itself, with the project's reports in it.
        if file.extension().is_some_and(|end| end == "js") && wpt::is_root(dir) {
            return Some(wpt::SUITE.into());
        }
        // The tests of a custom suite may lie elsewhere in its tree.
        let suites = fs::read_dir(dir.join(default_test_root(dir))).ok()?;
        let mut suites = suites.flatten().map(|entry| entry.path());
        suites
            .find(|suite| custom::has_test_file(suite, &file))
            .map(|suite| name_of(&suite))
    })
}

/// Returns whether the directory `suites`, which contains a tree's suites, has one called `name`. Looks only at which
/// files are there, so that the tree need not be one that can be opened.
pub fn has_suite(suites: &Path, name: &str) -> bool {
    is_suite(&suites.join(name), name)
}

#[cfg(test)]
mod tests {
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
