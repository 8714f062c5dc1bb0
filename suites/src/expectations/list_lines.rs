//! Which lines of an old plain list a new one replaces.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use super::entries::{Entry, EntryFile, Layer, Naming, Subject};
use super::plain;

/// The lines of a plain list, with what a run has found out about the tests that they name. Tests are given by their full
/// names, with `.mjs` for Node's modules.
pub struct ListLines {
    file: Arc<EntryFile>,
    /// The list as it applies to each suite that was asked about.
    layers: BTreeMap<String, Layer>,
    /// The entries that are about a variant and mode that ran.
    tried: BTreeSet<usize>,
    /// The entries that are about a test that was skipped, or that ran only in other variants and modes.
    untried: BTreeSet<usize>,
}

impl ListLines {
    /// Reads a list; `None` if the text is none.
    pub fn read(text: &str) -> Option<Self> {
        let file = Arc::new(plain::read(Path::new(""), text, Naming::Across).ok()?);
        Some(Self {
            file,
            layers: BTreeMap::new(),
            tried: BTreeSet::new(),
            untried: BTreeSet::new(),
        })
    }

    /// Notes that a test ran in a variant and mode.
    pub fn ran(&mut self, test: &str, variant: &str, strict: bool) {
        for index in self.entries_of(test) {
            if self.file.entries[index].covers(variant, strict) {
                self.tried.insert(index);
            } else {
                self.untried.insert(index);
            }
        }
    }

    /// Notes that a test was skipped.
    pub fn skipped(&mut self, test: &str) {
        let entries = self.entries_of(test);
        self.untried.extend(entries);
    }

    /// Returns the numbers, from 1, of the lines that the run does not replace. If it `is_narrowed`, a line that names none
    /// of its tests may be about others. Otherwise such tests no longer exist.
    pub fn remaining(&self, is_narrowed: bool) -> BTreeSet<usize> {
        let stays = |(index, entry): &(usize, &Entry)| {
            let is_settled = self.tried.contains(index) && !entry.is_pattern();
            !is_settled && (is_narrowed || self.untried.contains(index))
        };
        self.file
            .entries
            .iter()
            .enumerate()
            .filter(stays)
            .map(|(_, entry)| entry.line)
            .collect()
    }

    fn entries_of(&mut self, test: &str) -> Vec<usize> {
        let Some((suite, name)) = test.split_once('/') else {
            return Vec::new();
        };
        let layer = self
            .layers
            .entry(suite.to_owned())
            .or_insert_with(|| Layer::new(&self.file, suite));
        let as_script = Subject {
            name,
            file: Some(".js"),
        };
        let as_module = name.strip_suffix(".mjs").map(|name| Subject {
            name,
            file: Some(".mjs"),
        });
        [as_script]
            .into_iter()
            .chain(as_module)
            .flat_map(|subject| layer.entries_of(subject))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_stay_unless_what_they_name_has_run() {
        let list = "s/ran FAIL\ns/ran (stress) FAIL\ns/ran strict CRASH\nz/* FAIL\nz/ FAIL\n\
                    test/n/t.js CRASH\nn/m.mjs FAIL\nn/m.js FAIL\ns/gone FAIL\ns/* FAIL\n";
        let mut lines = ListLines::read(list).unwrap();
        lines.ran("s/ran", "default", false);
        lines.ran("n/m.mjs", "", false);
        lines.skipped("z/a");
        lines.skipped("n/t");
        assert_eq!(lines.remaining(false), [2, 3, 4, 5, 6].into());
        assert_eq!(lines.remaining(true), [2, 3, 4, 5, 6, 8, 9, 10].into());
    }
}
