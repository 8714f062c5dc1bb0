//! Finds what may be a suite, but would be left out of a run of all suites.

use std::fs::DirEntry;
use std::path::{Path, PathBuf};

use flotilla_options::{Origin, key};
use flotilla_os::PathExt;

use super::layout::SUITE_FILE;
use super::select::SelectionContext;
use crate::common::error::OpenError;
use crate::common::option_groups::SuiteOptions;
use crate::files::entries;
use crate::files::select::{SelectorOrigin, TestSelector};
use crate::files::submodules::{Submodule, UPDATE_SUBMODULE, submodules};
use crate::interface::{RequestedSuite, TreeLayout, any_suite};

/// The maximum number of directory entries to scan when looking for suites that are nested too
/// deeply.
const MAX_ENTRIES: usize = 2000;

/// Tests that the selection asks for, but that are not where a run can find them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnreachableSuite {
    /// The name that excludes them, if they are in the test root.
    pub name: Option<String>,
    /// Why they do not run, and how to change that.
    pub reason: String,
}

impl SelectionContext<'_> {
    /// Returns what a run of all suites would leave out.
    pub(super) fn unreachable_suites(&self) -> Vec<UnreachableSuite> {
        let mut found = self.nested_suites();
        found.extend(self.missing_submodules());
        found.extend(self.other_test_root());
        found
    }

    /// Removes test262 from the selected `suites` if it is not checked out, and returns it. If the
    /// user selected it by name, or it is the only suite, it is not removed, so that opening it
    /// fails with an error.
    pub(super) fn remove_unfetched(
        &self,
        suites: &mut Vec<RequestedSuite<'_>>,
        selectors: &[TestSelector],
    ) -> Option<UnreachableSuite> {
        let (name, reason) = self.project.unfetched_suite()?;
        let is_named = selectors
            .iter()
            .any(|selector| selector.suite == name && selector.origin == SelectorOrigin::Named);
        if is_named || suites.len() == 1 {
            return None;
        }
        let index = suites.iter().position(|suite| suite.name == name)?;
        Some(UnreachableSuite {
            name: Some(suites.remove(index).name),
            reason,
        })
    }

    /// Fails if a directory is no suite only because of how its `suite.toml` was saved.
    pub(super) fn check_file_name(&self, directory: &String) -> Result<(), OpenError> {
        if self.known_suites.contains(directory) {
            return Ok(());
        }
        let is_misnamed = |entry: &DirEntry| {
            let name = entry.file_name().to_string_lossy().to_lowercase();
            // Notepad adds this extension, and Windows hides it.
            name.trim_suffix(".txt") == SUITE_FILE
        };
        match entries(self.run.root(), self.test_root.join(directory)).find(is_misnamed) {
            Some(entry) => Err(OpenError::Suite {
                file: entry.path(),
                reason: format!(
                    "a suite's file must be called exactly {SUITE_FILE}\nhelp: rename it"
                ),
            }),
            None => Ok(()),
        }
    }

    /// Returns the submodules that may be whole suites, with the names of those.
    pub(super) fn submodule_suites(&self) -> Vec<(String, Submodule)> {
        let root = self.run.root();
        // Submodules in the project's root, or next to its only suite, are usually dependencies
        // rather than suites.
        if self.run.rules.layout != TreeLayout::Plain
            || root.starts_with(self.test_root)
            || self.project.has_single_suite()
        {
            return Vec::new();
        }
        // A suite's directory may be a link to a submodule.
        let link_to = |target: &Path| {
            let mut dirs = entries(root, self.test_root).map(|entry| entry.path());
            dirs.find(|dir| dir.is_symlink() && dir.real_path().is_ok_and(|real| real == target))
        };
        let named = |submodule: Submodule| {
            let path = &submodule.path;
            let dir = (path.parent() == Some(self.test_root))
                .then(|| path.clone())
                .or_else(|| link_to(path))?;
            Some((dir.file_name()?.to_str()?.to_owned(), submodule))
        };
        submodules(root).into_iter().filter_map(named).collect()
    }

    /// Returns the submodules that may be whole suites, but are not checked out.
    pub(super) fn missing_submodules(&self) -> Vec<UnreachableSuite> {
        let root = self.run.root();
        let mut found = Vec::new();
        for (name, submodule) in self.submodule_suites() {
            // Skip the checkouts that options such as `--test262` specify, which are reported
            // separately.
            let mut checkouts = self.run.options.suites.checkouts();
            if !checkouts.any(|dir| root.join(dir) == submodule.path)
                && submodule.is_missing(&self.run.options.listings)
            {
                found.push(UnreachableSuite {
                    name: Some(name),
                    reason: format!(
                        "the submodule {} is not checked out; if it has tests, run `{}`",
                        self.run.relative(&submodule.path).display(),
                        submodule.command(UPDATE_SUBMODULE, root)
                    ),
                });
            }
        }
        found
    }

    /// Returns each `suite.toml` that is nested too deeply to define a suite.
    fn nested_suites(&self) -> Vec<UnreachableSuite> {
        let others = self
            .directories
            .iter()
            .filter(|name| !self.known_suites.contains(name));
        let mut below: Vec<(&String, PathBuf)> = others
            .map(|name| (name, self.test_root.join(name)))
            .collect();
        let mut found = Vec::new();
        let mut scanned_count = 0;
        while let Some((name, dir)) = below.pop() {
            for entry in entries(self.run.root(), &dir) {
                scanned_count += 1;
                if scanned_count > MAX_ENTRIES {
                    return found;
                }
                let is_hidden = entry.file_name().as_encoded_bytes().starts_with(b".");
                if entry.file_name() == SUITE_FILE {
                    found.push(UnreachableSuite {
                        name: Some(name.clone()),
                        reason: format!(
                            "{} is ignored: suites must be directly below {}",
                            self.run.relative(&entry.path()).display(),
                            self.run.relative(self.test_root).display()
                        ),
                    });
                } else if !is_hidden && entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                    below.push((name, entry.path()));
                }
            }
        }
        found
    }

    /// Returns the suites in `test` or `tests`, if the other one is the test root by default.
    fn other_test_root(&self) -> Option<UnreachableSuite> {
        let [usual, other] = ["test", "tests"].map(|name| self.run.root().join(name));
        let has_file = |dir: &Path, _: &str| dir.join(SUITE_FILE).exists();
        let reason = if self.run.options.origins.of(key!(SuiteOptions.test_root)) != Origin::Default
        {
            return None;
        } else if self.test_root == usual && (has_file(&other, "") || any_suite(&other, has_file)) {
            "the suites in tests are ignored, because test also has suites; choose with --test-root"
                .into()
        } else if self.test_root == other && has_file(&usual, "") {
            format!(
                "test/{SUITE_FILE} is ignored, because tests has suites; choose with --test-root"
            )
        } else {
            return None;
        };
        Some(UnreachableSuite { name: None, reason })
    }
}
