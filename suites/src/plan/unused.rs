//! Finds expectations that have no effect (`--warn-unused`).

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::expectations::entries::matches_nothing;
use crate::expectations::{Entry, EntryFile, StatusFile};
use crate::plan::suite::Suite;

/// A file of entries, with a flag per entry: true if it matches a test.
struct Used<'a> {
    file: &'a Arc<EntryFile>,
    used: Vec<bool>,
}

/// Returns a message with its place for each expectation that has no effect in this run. These are rules and entries
/// that match no test on disk, and words that are not outcomes, in the selected suites' status files and the layers
/// above them. `given` are the run's own files.
///
/// `directories`: all directories that may be suites.
pub fn unused_rules(
    suites: &[Suite],
    given: &[Arc<EntryFile>],
    directories: &BTreeSet<String>,
) -> Vec<String> {
    let mut unused = Vec::new();
    let mut files: Vec<Used<'_>> = given.iter().map(Used::new).collect();
    for suite in suites {
        let mut names = suite.all_names();
        names.sort_unstable();
        of_status(suite.status.own(), &names, &mut unused);
        for layer in suite.status.layers() {
            let at = files.iter().position(|used| Arc::ptr_eq(used.file, layer.file()));
            let at = at.unwrap_or_else(|| {
                files.push(Used::new(layer.file()));
                files.len() - 1
            });
            layer.mark_used(&names, &mut files[at].used);
        }
    }
    for Used { file, used } in files {
        unused.extend_from_slice(&file.warnings);
        // A suite that exists but is not selected may well have the test.
        let is_elsewhere = |entry: &Entry| {
            let about = |suite: &str| file.within(suite, entry).is_some();
            !suites.iter().any(|suite| about(&suite.name)) && directories.iter().any(|suite| about(suite))
        };
        let entries = file.entries.iter().zip(used);
        let used: Vec<bool> = entries.map(|(entry, used)| used || is_elsewhere(entry)).collect();
        unused.extend(file.unused(&used));
    }
    unused
}

impl<'a> Used<'a> {
    fn new(file: &'a Arc<EntryFile>) -> Self {
        Self { file, used: vec![false; file.entries.len()] }
    }
}

fn of_status(status: &StatusFile, names: &[String], unused: &mut Vec<String>) {
    unused.extend_from_slice(status.warnings());
    let mut seen = BTreeSet::new();
    for rule in status.sources().iter().filter(|_| !status.is_resolved()) {
        let (text, whole) = match rule.rule.strip_suffix('*') {
            Some(prefix) => (prefix, false),
            None => (rule.rule.as_str(), true),
        };
        let at = names.partition_point(|name| name.as_str() < text);
        let used =
            names.get(at).is_some_and(|name| if whole { name == text } else { name.starts_with(text) });
        // A rule that holds for several variants is reported once.
        if !used && seen.insert((rule.line, &rule.rule)) {
            unused.push(matches_nothing(status.path(), rule.line, &rule.rule, &rule.condition));
        }
    }
}
