//! The tests that the tree's own runner would run, for `runner verify`.

use std::collections::BTreeMap;

use super::layout::SUITE_FILE;
use super::tree::Tree;
use crate::files::python::ScriptOutput;
use crate::kind::{OwnTest, RunnerQuery};
use crate::kit::error::OwnRunnerError;

/// The answer of the tree's own runner.
#[derive(Debug)]
pub struct OwnListing<'a> {
    /// The runner, relative to the root.
    pub runner: &'static str,
    /// The selected suites that it was not asked for, with the reason.
    pub left_out: BTreeMap<String, &'static str>,
    tree: &'a Tree,
    /// The suites of which it has listed all tests, because it has no way to select the requested ones.
    widened: Vec<String>,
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
        let RunnerQuery {
            runner,
            script,
            mut args,
            is_built,
            widened,
        } = self.project.checkout.query(&self.selectors)?;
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
        let custom = names.filter(|name| self.run.test_root.join(name).join(SUITE_FILE).exists());
        let custom =
            custom.map(|name| (name.clone(), "it has a suite.toml, which only runner reads"));
        let named = self.project.named_suites.iter();
        named
            .map(|name| (name.clone(), "an option names it"))
            .chain(custom)
            .chain(
                self.gaps
                    .missing
                    .iter()
                    .map(|missing| (missing.suite.clone(), "its program is not built")),
            )
            .collect()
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
        !self.widened.iter().any(|widened| widened == suite)
            || self
                .tree
                .suite(suite)
                .is_some_and(|suite| suite.filter.takes(name, |_| ()))
    }
}
