//! Finds what was typed and matches no test, in TESTS and in `--exclude`.

use std::collections::{BTreeSet, HashMap, HashSet};

use crate::files::select::{NameFilter, Selector, Unmatched, suggestion};
use crate::plan::choose::SelectionContext;

use crate::plan::narrow::Exclusion;
use crate::plan::suite::Suite;
use crate::plan::tree::Tree;

/// The names of all tests of suites, read when they are first needed.
struct SuiteNames<'a> {
    tree: &'a Tree,
    names: HashMap<&'a str, Vec<String>>,
}

impl<'a> SuiteNames<'a> {
    fn new(tree: &'a Tree) -> Self {
        Self {
            tree,
            names: HashMap::new(),
        }
    }

    fn in_suite(&mut self, name: &'a str) -> Vec<&str> {
        let suite = self.tree.suite(name);
        let names = self
            .names
            .entry(name)
            .or_insert_with(|| suite.map(Suite::all_names).unwrap_or_default());
        names.iter().map(String::as_str).collect()
    }

    /// Returns whether the tree may have a test that would be left out. What is in a suite that was not opened is not
    /// known.
    fn may_have(&mut self, exclusion: &'a Exclusion) -> bool {
        let selector = &exclusion.selector;
        let is_variant = |variant| self.tree.run.variants.names().contains(&variant);
        let is_opened = self.tree.suite(&selector.suite).is_some();
        let filter = NameFilter::new([(0, selector)].into_iter());
        exclusion.variant().is_none_or(is_variant)
            && (!is_opened
                || self
                    .in_suite(&selector.suite)
                    .iter()
                    .any(|name| filter.takes(name, |_| ())))
    }

    /// Returns what to report for a selector that matched nothing.
    fn unmatched(&mut self, selector: &'a Selector) -> Unmatched {
        let tree = self.tree;
        let names = self.in_suite(&selector.suite);
        let nearest =
            suggestion(selector, &names).filter(|text| tree.selects(text, &selector.suite, &names));
        Unmatched {
            selector: selector.text.clone(),
            nearest,
        }
    }
}

impl Tree {
    /// Returns the typed selectors that matched no test, with suggestions. Walks the suites.
    pub fn unmatched(&self) -> Vec<Unmatched> {
        let selectors = || self.selectors.iter().enumerate();
        // Several selectors may have the same text, of which one is enough. What would be in a suite that was not opened
        // is not known.
        let mut known: HashSet<&str> = selectors()
            .filter(|(i, selector)| {
                self.test_files().matched(*i) || self.narrowing.is_dropped(&selector.suite)
            })
            .map(|(_, selector)| selector.text.as_str())
            .collect();
        let mut names = SuiteNames::new(self);
        let typed = selectors().filter(|(_, selector)| selector.is_typed());
        typed
            .filter(|(_, selector)| known.insert(&selector.text))
            .map(|(_, selector)| names.unmatched(selector))
            .collect()
    }

    /// Returns the texts of `--exclude` that left out no test: first those that match no test of the tree, with
    /// suggestions, then those whose tests are not selected anyway. Walks the suites.
    pub fn idle_exclusions(&self) -> (Vec<Unmatched>, Vec<String>) {
        let exclusions = &self.narrowing.exclusions;
        let mut names = SuiteNames::new(self);
        let mut unmatched = Vec::new();
        let mut idle = Vec::new();
        let texts: BTreeSet<&str> = exclusions
            .iter()
            .map(|one| one.selector.text.as_str())
            .collect();
        for text in texts {
            let of_text: Vec<(usize, &Exclusion)> = exclusions
                .iter()
                .enumerate()
                .filter(|(_, one)| one.selector.text == text)
                .collect();
            if of_text.iter().any(|(i, one)| self.has_effect(*i, one)) {
                continue;
            }
            match of_text.first() {
                Some((_, first)) if !of_text.iter().any(|(_, one)| names.may_have(one)) => {
                    unmatched.push(names.unmatched(&first.selector));
                }
                _ => idle.push(text.to_owned()),
            }
        }
        (unmatched, idle)
    }

    /// Returns the texts of TESTS that select the test with this full name.
    pub fn selected_by(&self, name: &str) -> Vec<&str> {
        let (suite, test) = name.split_once('/').unwrap_or((name, ""));
        let mut texts = Vec::new();
        if let Some(suite) = self.suite(suite) {
            suite.filter.takes(test, |i| {
                texts.extend(self.selectors.get(i).map(|one| one.text.as_str()))
            });
        }
        texts
    }

    /// Returns whether the exclusion with this index leaves out any selected test.
    fn has_effect(&self, index: usize, exclusion: &Exclusion) -> bool {
        match exclusion.variant() {
            Some(variant) => {
                self.variants
                    .iter()
                    .any(|selected| selected.name == variant)
                    && self.tests().any(|test| exclusion.names(test))
            }
            None => {
                self.test_files().excludes(index)
                    || self.narrowing.is_dropped(&exclusion.selector.suite)
            }
        }
    }

    /// Returns whether a text would select any of these tests of a suite.
    fn selects(&self, text: &str, suite: &str, names: &[&str]) -> bool {
        let context = SelectionContext::new(&self.kinds);
        let known: Vec<String> = self.directories.iter().cloned().collect();
        let selectors = context.selectors_of_text(text, &known);
        let filter = NameFilter::new(
            selectors
                .iter()
                .filter(|one| one.suite == suite)
                .enumerate(),
        );
        names.iter().any(|name| filter.takes(name, |_| ()))
    }
}
