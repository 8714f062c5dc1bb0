//! A project: a layout, and the suites in it.
//!
//! The [layout](super::layout) provides the build, the variants and the groups. A V8 or Node.js
//! checkout comes with its own suites. test262, WPT and `suite.toml` suites can be in any layout,
//! and are independent of each other.

use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use flotilla_messages::case::normalize;
use flotilla_os::PathExt;

use super::layout::{LoadedLayout, default_test_root};
use crate::common::error::OpenError;
use crate::common::options::TreeOptions;
use crate::custom::{self, CustomLoader};
use crate::interface::{PathMatch, ProjectConfig, SuiteLoader, TreeLayout, any_suite};
use crate::test262::{self, Test262Loader};
use crate::wpt::{self, WptLoader};

/// A project, read for one run. None of its suites is open yet.
#[derive(Debug)]
pub struct Project {
    /// The facts that all tests of the run share.
    pub run: Arc<ProjectConfig>,
    /// The layout, with its build.
    pub checkout: LoadedLayout,
    /// The suites that are defined by options. They need no directory in the test root.
    pub option_suites: Vec<String>,
    /// Warnings about a test262 checkout that no option selects and, with `--verbose`, about each
    /// of the tree's own suites that is replaced by one in `option_suites`.
    pub warnings: Vec<String>,
    /// If set, only these entries of the test root may be suites. It is set if the configured test
    /// root is itself a suite, in which case its parent is used as the test root.
    suite_dirs: Option<Vec<OsString>>,
    custom: CustomLoader,
    test262: Option<Test262Loader>,
    wpt: Option<WptLoader>,
}

impl Project {
    /// Reads the project and the build that the options select.
    ///
    /// # Errors
    /// A problem with the options, the build's configuration or the tree's tables, or two suites
    /// have the same name.
    pub fn read(options: TreeOptions) -> Result<Self, OpenError> {
        let mut project = Self::read_without_binaries(options)?;
        for name in project.custom.binary_names()? {
            project.add_option_suite(&name, GTEST)?;
        }
        Ok(project)
    }

    /// Like [`Self::read`], but doesn't add the suites of GoogleTest binaries. Adding them can fail
    /// with a name clash that depends on the selected tests, which is irrelevant for describing the
    /// tree.
    ///
    /// # Errors
    /// As for [`Self::read`].
    pub fn read_without_binaries(mut options: TreeOptions) -> Result<Self, OpenError> {
        options.root = options.root.at(normalize(&options.root));
        let suite_dirs = resolve_test_root(&mut options)?;
        let checkout = LoadedLayout::read(options)?;
        let run = Arc::clone(checkout.facts());
        let mut project = Self {
            custom: CustomLoader::new(Arc::clone(&run)),
            test262: Test262Loader::new(&run),
            wpt: WptLoader::new(&run),
            option_suites: Vec::new(),
            warnings: Vec::new(),
            suite_dirs,
            checkout,
            run,
        };
        if project.test262.is_some() {
            project.add_option_suite(test262::SUITE, "--test262")?;
        } else {
            project.warn_of_unselected_test262();
        }
        if project.wpt.is_some() {
            project.add_option_suite(wpt::SUITE, "--wpt")?;
        }
        Ok(project)
    }

    /// Whether this entry of the test root may be a suite.
    pub fn may_be_suite(&self, name: &OsStr) -> bool {
        let dirs = self.suite_dirs.as_ref();
        dirs.is_none_or(|dirs| dirs.iter().any(|dir| dir == name))
    }

    /// Whether the project's tests are a single suite, and the test root is merely that suite's
    /// parent directory.
    pub fn has_single_suite(&self) -> bool {
        self.suite_dirs.is_some()
    }

    /// Warns if a run of all suites would ignore a test262 checkout in the test root.
    fn warn_of_unselected_test262(&mut self) {
        let dir = self.run.test_root.join(test262::SUITE);
        if self.run.options.tests.is_empty()
            && test262::is_root(&dir)
            && self.loader(&dir, test262::SUITE).is_none()
        {
            let shown = self.run.relative(&dir).display();
            self.warnings.push(format!(
                "the tests in {shown} run only with --test262 {shown}"
            ));
        }
    }

    /// Adds the suite that an option defines.
    fn add_option_suite(&mut self, name: &str, option: &'static str) -> Result<(), OpenError> {
        let dir = self.run.test_root.join(name);
        let shown = self.run.relative(&dir);
        let checkout_loader = self.checkout.loader();
        let is_checkout_suite =
            dir.is_dir() && checkout_loader.is_some_and(|loader| loader.recognizes(&dir, name));
        let clash = |other: String| OpenError::SameName {
            name: name.to_owned(),
            option,
            other,
        };
        if self.option_suites.iter().any(|known| known == name) {
            return Err(clash("another option".into()));
        }
        // If TESTS are given along with a binary, they refer to the binary's tests, so it may
        // shadow a suite with the same name.
        let may_hide = option == GTEST && !self.run.options.tests.is_empty();
        if custom::is_suite(&dir, name) && !may_hide {
            return Err(clash(shown.join(custom::FILE).display().to_string()));
        }
        if is_checkout_suite && option == GTEST && !may_hide {
            return Err(clash(shown.display().to_string()));
        }
        if is_checkout_suite && option != GTEST && self.run.options.listings.is_verbose {
            let line = format!("{option} replaces the suite in {}", shown.display());
            self.warnings.push(line);
        }
        self.option_suites.push(name.to_owned());
        Ok(())
    }

    /// Returns the loaders in the order in which they are tried. A `suite.toml` takes precedence
    /// over the checkout's built-in rules for a suite with that name.
    pub fn loaders(&self) -> impl Iterator<Item = &dyn SuiteLoader> {
        let loaders: [Option<&dyn SuiteLoader>; 4] = [
            self.test262.as_ref().map(|loader| loader as _),
            self.wpt.as_ref().map(|loader| loader as _),
            Some(&self.custom),
            self.checkout.loader(),
        ];
        loaders.into_iter().flatten()
    }

    /// Returns the loader that recognizes a directory as the suite called `name`.
    pub fn loader(&self, dir: &Path, name: &str) -> Option<&dyn SuiteLoader> {
        self.loaders().find(|loader| loader.recognizes(dir, name))
    }

    /// Returns what an existing absolute path selects in a suite, if that has a `suite.toml`.
    pub fn match_path(&self, suite: &str, path: &Path) -> PathMatch {
        let dir = self.run.test_root.join(suite);
        match self
            .custom
            .config_at(&dir)
            .zip(self.custom.test_dir_at(&dir))
        {
            Some((config, tests)) => custom::match_path(&config, &tests, path),
            None => PathMatch::Outside,
        }
    }

    /// Whether a suite's tests come from records, which may name files anywhere.
    pub fn has_records(&self, suite: &str) -> bool {
        let config = self.custom.config_at(&self.run.test_root.join(suite));
        config.is_some_and(|config| config.has_records())
    }

    /// Returns the absolute directories of these suites' tests, both as they are named and without
    /// links.
    pub fn test_dirs(&self, suites: &[String]) -> Vec<PathBuf> {
        let root = self.run.root();
        let mut dirs = Vec::from_iter(
            self.run
                .options
                .suites
                .checkouts()
                .map(|dir| root.join(dir)),
        );
        if test262::is_root(root) || wpt::is_root(root) {
            dirs.push(root.to_path_buf());
        }
        for dir in suites.iter().map(|suite| self.run.test_root.join(suite)) {
            dirs.extend(self.custom.test_dir_at(&dir));
            dirs.push(dir);
        }
        dirs.extend(Vec::from_iter(dirs.iter().flat_map(|dir| dir.real_path())));
        dirs
    }

    /// Whether any of these suites comes from a `suite.toml` or from `--gtest`, and may use the option with this
    /// key. An invalid file may be meant to use anything.
    pub fn may_custom_suite_use(&self, names: &BTreeSet<String>, key: &str) -> bool {
        names.iter().any(|name| {
            let dir = self.run.test_root.join(name);
            self.custom.recognizes(&dir, name)
                && self
                    .custom
                    .config_of(&dir, name)
                    .is_none_or(|config| config.may_use_option(key))
        })
    }

    /// Whether any suite, selected or not, may run the engine.
    pub fn may_use_engine(&self) -> bool {
        !self.has_only_custom_suites() || self.may_any_custom_suite_use("shell")
    }

    /// Whether any custom suite, selected or not, may use the option with this key.
    pub fn may_any_custom_suite_use(&self, key: &str) -> bool {
        any_suite(&self.run.test_root, |_, name| {
            self.may_custom_suite_use(&BTreeSet::from([name.into()]), key)
        })
    }

    /// Whether all suites come from a `suite.toml` or from `--gtest`.
    pub fn has_only_custom_suites(&self) -> bool {
        self.run.rules.layout == TreeLayout::Plain && self.test262.is_none() && self.wpt.is_none()
    }

    /// Returns the test262 suite's name and advice on how to fetch it, if it is configured but not
    /// checked out.
    pub fn unfetched_suite(&self) -> Option<(&'static str, String)> {
        Some((test262::SUITE, self.test262.as_ref()?.why_unfetched()?))
    }

    /// Returns the top-level directories of the project's test262. Entries in expectation files
    /// may start with them.
    pub fn test262_dirs(&self) -> Vec<String> {
        self.test262.iter().flat_map(Test262Loader::dirs).collect()
    }
}

const GTEST: &str = "--gtest";

/// Sets the test root in `options`. If the configured directory is itself a suite, its parent
/// becomes the test root, so that the suite is named after its directory like any other. Returns
/// the only entries of the test root that may be suites, or `None` if all may be.
fn resolve_test_root(options: &mut TreeOptions) -> Result<Option<Vec<OsString>>, OpenError> {
    let default = || default_test_root(&options.root).into();
    if options
        .suites
        .test_root
        .get_or_insert_with(default)
        .is_empty()
    {
        return Ok(Some(vec!["test".into(), "tests".into()]));
    }
    let dir = normalize(&options.test_root());
    let (true, Some(parent), Some(name)) =
        (custom::is_suite(&dir, ""), dir.parent(), dir.file_name())
    else {
        return Ok(None);
    };
    if any_suite(&dir, custom::is_suite) {
        return Err(OpenError::Suite {
            file: dir.join(custom::FILE),
            reason: "this directory contains the suites, so it cannot be a suite itself\nhelp: move suite.toml and its tests into a subdirectory".into(),
        });
    }
    options.suites.test_root = Some(parent.into());
    Ok(Some(vec![name.into()]))
}
