//! Finds expectations that have no effect (`--warn-unused`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use flotilla_messages::name::{SLOPPY, STRICT};
use flotilla_messages::suggestion::{hint, nearest};
use unicode_normalization::UnicodeNormalization;

use super::tree::{SelectedSuite, TestTree};
use crate::expectations::entries::{ExpectationLayer, no_match_message};
use crate::expectations::{ExpectationEntry, ExpectationsFile, StatusFile, TestNamingStyle};

/// The minimum number of entries for the selected suites that a file needs before a warning is
/// shown that most of them match no test.
const MIN_ENTRIES: usize = 10;
/// The maximum number of misspelled entries to name for each file.
const MAX_MISSPELLINGS: usize = 10;

impl TestTree {
    /// Returns, for each entry of a file, whether it matches a test or belongs to a suite outside
    /// this run.
    pub(super) fn used_entries(&self, file: &Arc<ExpectationsFile>) -> Vec<bool> {
        with_matches(
            file,
            &self.suites,
            elsewhere(file, &self.suites, &self.directories),
        )
    }

    /// Returns a message with a location for each expectation that has no effect in this run: rules
    /// and entries that match no test on disk, and keywords that are not outcomes. Covers the
    /// selected suites' status files and the layers above them.
    pub fn unused_expectation_warnings(&self) -> Vec<String> {
        let mut unused = Vec::new();
        let mut files: Vec<&Arc<ExpectationsFile>> = self.expectation_files.iter().collect();
        for suite in &self.suites {
            let mut names = suite.all_names();
            names.sort_unstable();
            add_unused_rules(&suite.status.base, &names, &mut unused);
            let of_layers = suite.status.layers.iter().map(|layer| &layer.file);
            files.extend(of_layers.filter(|file| {
                !self
                    .expectation_files
                    .iter()
                    .any(|other| Arc::ptr_eq(other, file))
            }));
        }
        for file in files {
            unused.extend_from_slice(&file.warnings);
            unused.extend(file.unused_warnings(&self.used_entries(file)));
        }
        unused
    }
}

/// Returns the warnings about an `--expectations` file that are shown even without `--warn-unused`:
/// the first thing in it that was not understood, the first variant that is not in `variants`, names
/// that are spelled as on another system, and a warning if most of its entries match no test. That takes a walk, so it only covers whole suites.
pub fn file_warnings(
    file: &Arc<ExpectationsFile>,
    suites: &[SelectedSuite],
    directories: &BTreeSet<String>,
    variants: &[&str],
) -> Vec<String> {
    let mut warnings = Vec::from_iter(file.warnings.first().cloned());
    let mut elsewhere = elsewhere(file, suites, directories);
    for (entry, is_elsewhere) in file.entries.iter().zip(&elsewhere) {
        // Unless records define modes, an unknown word in parentheses is a misspelled variant.
        let has_any_modes = suites
            .iter()
            .any(|suite| suite.info.has_records && file.within(&suite.name, entry).is_some());
        let unknown_mode = entry
            .mode
            .as_ref()
            .filter(|mode| !has_any_modes && ![SLOPPY, STRICT].contains(&mode.as_str()));
        if let Some(name) = unknown_mode.or(entry.variant_name.as_ref())
            && !is_elsewhere
            && !variants.contains(&name.as_str())
        {
            let near = hint(nearest(name, variants.iter().copied()));
            let location = format!("{}:{}", file.path.display(), entry.line);
            warnings.push(format!("{location}: unknown variant '{name}'{near}"));
            break;
        }
    }
    let has_suite_glob = |entry: &&ExpectationEntry| {
        let first = entry.text.split('/').next().unwrap_or_default();
        first.contains('*')
            && !directories
                .iter()
                .any(|suite| file.within(suite, entry).is_some())
    };
    if file.test262_dirs.is_empty()
        && let Some(entry) = file.entries.iter().find(has_suite_glob)
    {
        let message = no_match_message(&file.path, entry.line, &entry.text, "");
        warnings.push(format!("{message}; start it with the name of a suite"));
    }
    let (whole, partial): (Vec<_>, Vec<_>) =
        suites.iter().partition(|suite| suite.filter.matches_all());
    for (entry, is_elsewhere) in file.entries.iter().zip(&mut elsewhere) {
        *is_elsewhere |= partial
            .iter()
            .any(|suite| file.within(&suite.name, entry).is_some());
    }
    // Count entries the same way as the unmatched ones, where an entry for several variants is
    // counted once.
    let entry_count = file.unused_warnings(&elsewhere).len();
    let used = with_matches(file, whole, elsewhere);
    warnings.extend(misspelling_warnings(file, suites, &used));
    let unmatched = file.unused_warnings(&used).len();
    if entry_count >= MIN_ENTRIES && 2 * unmatched > entry_count {
        let path = file.path.display();
        warnings.push(format!(
            "{path}: {unmatched} of {entry_count} lines match no test; --warn-unused lists them"
        ));
    }
    warnings
}

/// Returns a warning for each of the first few entries that are not `used`, but would match a test if backslashes,
/// letter case and Unicode normalization made no difference.
fn misspelling_warnings(
    file: &ExpectationsFile,
    suites: &[SelectedSuite],
    used: &[bool],
) -> Vec<String> {
    let fold = |text: &str| String::from_iter(text.to_lowercase().replace('\\', "/").nfc());
    let mut folded = ExpectationsFile::new(&file.path, file.naming.clone());
    folded.test262_dirs = file.test262_dirs.iter().map(|dir| fold(dir)).collect();
    folded.allows_bare_directories = file.allows_bare_directories;
    let mut originals = Vec::new();
    // Other runners' lists are what they are, and have many stale lines.
    for (entry, _) in file
        .entries
        .iter()
        .zip(used)
        .filter(|(_, used)| !**used && !file.is_imported)
    {
        let text = fold(&entry.text);
        // The path of a test's file has an extension, which its name lacks.
        let stem = text
            .rsplit_once('.')
            .filter(|(_, extension)| !extension.contains(['/', '*']));
        for text in [text.as_str()]
            .into_iter()
            .chain(stem.map(|(stem, _)| stem))
        {
            folded
                .entries
                .push(ExpectationEntry::new(text, entry.line, entry.outcomes));
            originals.push(entry);
        }
    }
    let mut meant = BTreeMap::new();
    for suite in suites.iter().filter(|_| !originals.is_empty()) {
        let name = if file.naming == TestNamingStyle::Across {
            fold(&suite.name)
        } else {
            suite.name.clone()
        };
        if !folded
            .entries
            .iter()
            .any(|entry| folded.within(&name, entry).is_some())
        {
            continue;
        }
        let index = folded.index(&name);
        suite.visit(&|dir| suite.filter.may_match_below(dir), &mut |test, _| {
            for entry in index.find(&fold(test)).map(|number| originals[number]) {
                meant
                    .entry((entry.line, &entry.text))
                    .or_insert_with(|| format!("{}/{test}", suite.name));
            }
        });
    }
    let warning = |((line, text), test): ((usize, &String), String)| {
        no_match_message(&file.path, line, text, "") + &hint(Some(&test))
    };
    meant
        .into_iter()
        .take(MAX_MISSPELLINGS)
        .map(warning)
        .collect()
}

/// Returns a warning about the first expectation whose flags an `[[override]]` loses.
pub fn lost_flags_warning(suite: &SelectedSuite) -> Option<String> {
    for (name, key) in &suite.info.overridden_without_flags {
        if !suite.filter.matches(name, drop) {
            continue;
        }
        for layer in &suite.status.layers {
            for index in layer.entries_of(suite.subject(name, *key)) {
                if !layer.file.entries[index].flags.is_empty() {
                    return Some(format!(
                        "{}/{name} runs without its flags: its [[override]] has no {{flags}}",
                        suite.name
                    ));
                }
            }
        }
    }
    None
}

/// Returns, for each entry, whether it refers to a suite that exists but is not selected or not
/// fully listed. Such a suite may well contain the test.
fn elsewhere(
    file: &ExpectationsFile,
    suites: &[SelectedSuite],
    directories: &BTreeSet<String>,
) -> Vec<bool> {
    let is_elsewhere = |entry: &ExpectationEntry| {
        let about = |suite: &str| file.within(suite, entry).is_some();
        !suites
            .iter()
            .any(|suite| about(&suite.name) && !suite.info.is_partial)
            && directories.iter().any(|suite| about(suite))
    };
    file.entries.iter().map(is_elsewhere).collect()
}

/// Also marks the entries as `used` that match a test of the suites, selected or not.
fn with_matches<'a>(
    file: &Arc<ExpectationsFile>,
    suites: impl IntoIterator<Item = &'a SelectedSuite>,
    mut used: Vec<bool>,
) -> Vec<bool> {
    for suite in suites {
        if !file
            .entries
            .iter()
            .any(|entry| file.within(&suite.name, entry).is_some())
        {
            continue;
        }
        let layer = ExpectationLayer::new(file, &suite.name);
        suite.visit(&|_| true, &mut |name, key| {
            for entry in layer.entries_of(suite.subject(name, key)) {
                used[entry] = true;
            }
        });
    }
    used
}

/// Adds the parts of a status file that have no effect. `names` are the sorted names of all tests
/// in its suite.
fn add_unused_rules(status: &StatusFile, names: &[String], unused: &mut Vec<String>) {
    unused.extend_from_slice(&status.warnings);
    if status.is_resolved {
        return;
    }
    let mut seen = BTreeSet::new();
    for rule in &status.sources {
        let (text, whole) = match rule.rule.strip_suffix('*') {
            Some(prefix) => (prefix, false),
            None => (rule.rule.as_str(), true),
        };
        let at = names.partition_point(|name| name.as_str() < text);
        let used = names.get(at).is_some_and(|name| {
            if whole {
                name == text
            } else {
                name.starts_with(text)
            }
        });
        // A rule that applies to several variants is reported once.
        if !used && seen.insert((rule.line, &rule.rule)) {
            unused.push(no_match_message(
                &status.path,
                rule.line,
                &rule.rule,
                &rule.condition,
            ));
        }
    }
}
