//! Matches TESTS of a command line by name alone, so that they can select tests of a history that may no longer exist.

use crate::files::select::{NameFilter, Selector};
use crate::kit::error::OpenError;
use crate::kit::options::Options;
use crate::plan::choose::SelectionContext;
use crate::plan::kinds::Kinds;

/// The selected tests: suites, tests, globs, groups and paths, with the meaning that they have in a run.
#[derive(Debug)]
pub struct Wanted {
    selectors: Vec<Selector>,
    /// One filter per selector.
    filters: Vec<NameFilter>,
}

impl Wanted {
    /// Resolves `options.tests` in this tree without opening a suite.
    ///
    /// # Errors
    /// Any problem with the tree, its build's configuration or the options.
    pub fn read(options: &Options) -> Result<Self, OpenError> {
        let selectors = SelectionContext::new(&Kinds::read(options.clone())?).selectors()?;
        let filters = (0..)
            .zip(&selectors)
            .map(|numbered| NameFilter::new([numbered].into_iter()))
            .collect();
        Ok(Self { selectors, filters })
    }

    /// Checks that the suites exist that `options.tests` name, without opening any.
    ///
    /// # Errors
    /// [`OpenError::UnknownSuite`], or any problem with the tree, its build's configuration or the options.
    pub fn check_suites(options: &Options) -> Result<(), OpenError> {
        SelectionContext::new(&Kinds::read(options.clone())?).check_suites()
    }

    /// True if a test such as `mjsunit/a` is selected. Calls `matched` with each text that selects it.
    pub fn takes(&self, test: &str, mut matched: impl FnMut(&str)) -> bool {
        if self.selectors.is_empty() {
            return true;
        }
        let (suite, name) = test.split_once('/').unwrap_or((test, ""));
        let mut taken = false;
        for (selector, filter) in self.selectors.iter().zip(&self.filters) {
            if selector.suite == suite && filter.takes(name, |_| ()) {
                matched(&selector.text);
                taken = true;
            }
        }
        taken
    }

    /// Returns what was typed, each text once, in order. Names of groups are left out.
    pub fn typed(&self) -> Vec<&str> {
        let mut texts: Vec<&str> = Vec::new();
        for selector in self.selectors.iter().filter(|selector| selector.is_typed()) {
            if !texts.contains(&selector.text.as_str()) {
                texts.push(&selector.text);
            }
        }
        texts
    }
}
