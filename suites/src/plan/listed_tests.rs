//! Finds the entries of a plain list that match some tests, and the variants and modes that the
//! tree has for those tests. This lets a list be rewritten after a run without losing its entries
//! for variants and modes that did not run.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use super::products::Products;
use super::test::Test;
use crate::expectations::entries::Layer;
use crate::expectations::plain::written;
use crate::expectations::{Entry, Outcomes};
use crate::kind::DEFAULT;

/// A variant and a mode in which a test runs.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TestPart {
    /// The variant.
    pub variant: String,
    /// Whether this is the strict mode of a test262 test.
    pub strict: bool,
}

/// A test with the entries of a list that match it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ListedTest {
    /// The name that identifies exactly this test in a list.
    pub name: String,
    /// All variants and modes in which the tree can run the test, whether selected or not.
    pub parts: BTreeSet<TestPart>,
    /// The entries, in the list's order.
    pub entries: Vec<ListedEntry>,
    /// The 1-based numbers of the lines for this specific test's subtests. They are not included in
    /// `entries`.
    pub subtest_lines: Vec<usize>,
    /// Whether a list in the format of an engine's upstream runner has an entry for the test.
    pub is_imported: bool,
}

/// An entry of a list, as it applies to one test.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedEntry {
    /// The entry's 1-based line number.
    pub line: usize,
    /// The test or the pattern on that line.
    pub text: String,
    /// The variants and modes of the test that the entry covers.
    pub parts: BTreeSet<TestPart>,
    /// Whether the entry matches only this test.
    pub names_test: bool,
    /// Whether the entry also specifies the variant, and therefore overrides entries that do not.
    pub names_variant: bool,
    /// Whether the entry skips the test.
    pub skips: bool,
    /// Whether the entry has an outcome, and not only markers.
    pub decides: bool,
}

/// Formats the part as in printed names: `default, strict`.
impl fmt::Display for TestPart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}{}",
            self.variant,
            if self.strict { ", strict" } else { "" }
        )
    }
}

/// Returns the key of a test, from its full name and the detail of its printed name. Node's `a.js`
/// and `a.mjs` share a name but have different keys.
pub fn listed_key(path: &str, detail: Option<&str>) -> String {
    if detail.is_some_and(|detail| detail.split(',').next() == Some("mjs")) {
        format!("{path}.mjs")
    } else {
        path.to_owned()
    }
}

impl Products {
    /// Returns whether the `index`th `--expectations` file is a plain list in Flotilla's format.
    pub fn is_plain_list(&self, index: usize) -> bool {
        self.first()
            .expectation_files
            .get(index)
            .is_some_and(|file| file.plain && !file.is_imported)
    }

    /// Returns the selected tests among `tests` (see [`listed_key`]), with their entries in the
    /// `index`th `--expectations` file, if given. Reads the sources of test262 tests.
    pub fn listed_tests(
        &self,
        index: Option<usize>,
        tests: &BTreeSet<String>,
    ) -> BTreeMap<String, ListedTest> {
        let tree = self.first();
        let file = index.and_then(|index| tree.expectation_files.get(index));
        let mut found = BTreeMap::new();
        if tests.is_empty() {
            return found;
        }
        for suite in &tree.suites {
            let layer = file.map(|file| Layer::new(file, &suite.name));
            let imported = tree
                .expectation_files
                .iter()
                .filter(|file| file.is_imported);
            let imported: Vec<Layer> = imported.map(|file| Layer::new(file, &suite.name)).collect();
            for test in tree.tests().filter(|test| test.suite.name == suite.name) {
                let path = test.full_name();
                let key = listed_key(&path, suite.file(test.key).detail);
                if !tests.contains(&key) {
                    continue;
                }
                let shares_name = suite.file(test.key).shares_name;
                let name = match (written(&path), test.subject().file) {
                    // In quotes, an extension would be part of the name.
                    (Cow::Borrowed(_), Some(file)) if shares_name => {
                        format!("{}/{file}", suite.name)
                    }
                    (name, _) => name.into_owned(),
                };
                let parts = parts(test);
                let entries: BTreeSet<usize> = layer
                    .iter()
                    .flat_map(|layer| layer.entries_of(test.subject()))
                    .collect();
                let entries = entries.into_iter().filter_map(|i| file?.entries.get(i));
                let (of_subtests, entries): (Vec<&Entry>, Vec<&Entry>) =
                    entries.partition(|entry| entry.subtests.is_some());
                let of_subtests = of_subtests.iter().filter(|entry| !entry.is_pattern());
                let entries = entries
                    .into_iter()
                    .map(|entry| ListedEntry::new(entry, &parts, shares_name))
                    .collect();
                let has_test = |layer: &Layer| layer.entries_of(test.subject()).next().is_some();
                found.insert(
                    key,
                    ListedTest {
                        name,
                        parts,
                        entries,
                        subtest_lines: of_subtests.map(|entry| entry.line).collect(),
                        is_imported: imported.iter().any(has_test),
                    },
                );
            }
        }
        found
    }
}

impl ListedEntry {
    fn new(entry: &Entry, of_test: &BTreeSet<TestPart>, shares_name: bool) -> Self {
        let covers = |part: &&TestPart| entry.covers(&part.variant, part.strict);
        Self {
            line: entry.line,
            text: entry.text.clone(),
            parts: of_test.iter().filter(covers).cloned().collect(),
            names_test: !entry.is_pattern() && (!shares_name || entry.extension().is_some()),
            names_variant: entry.variant_name.is_some(),
            skips: entry.outcomes.has(Outcomes::SKIP),
            decides: entry.outcomes.has(Outcomes::DECIDING),
        }
    }
}

/// Returns all variants and modes in which a test can run, whether selected or not.
fn parts(test: Test<'_>) -> BTreeSet<TestPart> {
    let only = &test.suite.info.variants.only;
    let variants = if let Some(own) = test.suite.kind.variants_of(test.key) {
        own
    } else if test.outcomes.has(Outcomes::NO_VARIANTS) {
        vec![DEFAULT]
    } else if only.is_empty() {
        test.tree.run.variants.names()
    } else {
        only.iter().map(String::as_str).collect()
    };
    let mut parts = BTreeSet::new();
    for &strict in test.running_strictness().unwrap_or_default().modes() {
        parts.extend(variants.iter().map(|&variant| TestPart {
            variant: variant.into(),
            strict,
        }));
    }
    parts
}
