//! The tests that the tree's own runner would run, for `runner verify`.

use std::collections::BTreeMap;

use serde::Deserialize;

use crate::files::python::ScriptOutput;
use crate::kind::RunnerQuery;
use crate::kit::error::ListError;
use crate::plan::kinds::{SUITE_FILE, node_query};
use crate::plan::tree::Tree;
use crate::v8::own_listing as v8_listing;

/// A test as the tree's own runner would run it.
#[derive(Clone, Debug, Deserialize)]
pub struct OwnTest {
    /// The test's full name, such as `mjsunit/array-sort`.
    pub name: String,
    /// The variant; `default` for Node.
    pub variant: String,
    /// The command, with the absolute path of the program.
    pub argv: Vec<String>,
    /// The variables that differ from the inherited ones; `None` for one that is removed.
    pub env: BTreeMap<String, Option<String>>,
    /// Everything else, by words for users: `time limit` in seconds, `expected outcomes` in alphabetical order, and more.
    pub facts: BTreeMap<String, serde_json::Value>,
}

/// The reason why the tree's own runner cannot say what it would run.
#[derive(Debug, thiserror::Error)]
pub enum OwnRunnerError {
    /// The tree is neither V8's nor Node's, or lacks its runner.
    #[error(
        "there is nothing to compare with: the tree has neither V8's tools/run-tests.py nor Node's tools/test.py"
    )]
    Missing,
    /// The tree is too old.
    #[error("cannot ask tools/run-tests.py: before V8 9.8 it needs Python 2")]
    Python2,
    /// The user has forbidden to run the tree's code.
    #[error(
        "cannot ask the tree's own runner: that runs its Python, which --untrusted-tree forbids"
    )]
    Untrusted,
    /// The runner needs a build.
    #[error("cannot ask {0}: it needs a build; choose one with --outdir")]
    NoBuild(&'static str),
    /// The runner has failed.
    #[error("cannot ask {runner} with python3: {source}")]
    Failed {
        /// The runner, relative to the root.
        runner: &'static str,
        /// The reason.
        source: ListError,
    },
}

/// The answer of the tree's own runner.
#[derive(Debug)]
pub struct OwnListing<'a> {
    /// The runner, relative to the root.
    pub runner: &'static str,
    /// The selected suites that it was not asked for, with the reason.
    pub left_out: BTreeMap<String, &'static str>,
    tree: &'a Tree,
    /// The suites of which it has listed all tests, because it has no way to select the requested ones.
    widened: Vec<&'a str>,
    output: ScriptOutput,
}

impl Tree {
    /// Asks the tree's own runner which tests it would run with the options that the tree was opened with. Runs no test.
    /// Options that only `runner` has, such as `--exclude`, are not passed on.
    ///
    /// # Errors
    /// [`OwnRunnerError`]
    pub fn own_listing(&self) -> Result<OwnListing<'_>, OwnRunnerError> {
        let run = &self.run;
        let mut widened = Vec::new();
        let RunnerQuery {
            runner,
            script,
            mut args,
            is_built,
        } = match node_query(run) {
            Some(query) => query,
            None if run.detected.needs_python2() => return Err(OwnRunnerError::Python2),
            None => v8_listing::query(run, self.v8_selection(&mut widened)),
        };
        if !run.root().join(runner).is_file() {
            return Err(OwnRunnerError::Missing);
        }
        if !is_built {
            return Err(OwnRunnerError::NoBuild(runner));
        }
        let left_out = self.suites_not_to_ask_for();
        args.insert(0, Vec::from_iter(left_out.keys().cloned()).join(",").into());
        let output = script
            .run(args, &run.options.listings)
            .map_err(|source| OwnRunnerError::Failed { runner, source })?;
        Ok(OwnListing {
            runner,
            left_out,
            tree: self,
            widened,
            output,
        })
    }

    /// Returns the selected suites that the tree's own runner cannot list, with the reason.
    fn suites_not_to_ask_for(&self) -> BTreeMap<String, &'static str> {
        let names = self.suites.iter().map(|suite| &suite.name);
        let custom = names.filter(|name| self.run.test_root().join(name).join(SUITE_FILE).exists());
        let custom =
            custom.map(|name| (name.clone(), "it has a suite.toml, which only runner reads"));
        custom
            .chain(
                self.missing
                    .iter()
                    .map(|missing| (missing.suite.clone(), "its program is not built")),
            )
            .collect()
    }

    /// Returns TESTS for V8's runner, and adds the suites of which they select too much to `widened`.
    fn v8_selection<'a>(&'a self, widened: &mut Vec<&'a str>) -> Vec<String> {
        // The runner resolves groups itself, so that a wrong table of them shows.
        let groups = self.run.tables.groups.iter().flatten();
        let typed_groups = groups
            .map(|(name, _)| name)
            .filter(|name| self.run.options.tests.contains(name));
        let mut tests: Vec<String> = typed_groups.cloned().collect();
        let has_only_groups = tests.len() == self.run.options.tests.len();
        for selector in self
            .selectors
            .iter()
            .filter(|selector| selector.is_typed() || !has_only_groups)
        {
            tests.push(v8_listing::selection(selector).unwrap_or_else(|| {
                widened.push(&selector.suite);
                format!("{}/*", selector.suite)
            }));
        }
        tests
    }
}

impl OwnListing<'_> {
    /// Returns the tests in the order in which they would start.
    pub fn tests(&self) -> impl Iterator<Item = Result<OwnTest, OwnRunnerError>> {
        let unreadable = |source| OwnRunnerError::Failed {
            runner: self.runner,
            source,
        };
        let all = self
            .output
            .values()
            .map(move |test| test.map_err(unreadable));
        all.filter(|test| test.as_ref().map_or(true, |test| self.is_requested(test)))
    }

    fn is_requested(&self, test: &OwnTest) -> bool {
        let (suite, name) = test.name.split_once('/').unwrap_or_default();
        let mut suites = self.tree.suites.iter();
        !self.widened.contains(&suite)
            || suites.any(|own| own.name == suite && own.filter.takes(name, |_| ()))
    }
}
