//! What a tree knows that is needed to update its plain lists.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use flotilla_messages::case::ListContext;
use flotilla_messages::name::{SLOPPY, STRICT};
use flotilla_messages::subtests::split_variant;
use flotilla_messages::{Outcome, TestCase};
use flotilla_os::PathExt;

use super::instance::Instance;
use super::products::Products;
use super::tree::{Suite, Tree};
use crate::expectations::entries::mode_name;
use crate::expectations::update::UnmatchedLines;
use crate::expectations::{EntryFile, Outcomes};
use crate::files::select::Pattern;
use crate::kind::{Source, Strictness, TestRef};
use crate::kit::owned;

impl Products {
    /// Returns the run's plain lists in order, relative to the root if they are inside it.
    pub fn plain_lists(&self) -> Vec<String> {
        let plain = self
            .first()
            .expectation_files
            .iter()
            .filter(|file| file.plain);
        plain
            .map(|file| {
                file.path
                    .to_string_lossy()
                    .replace(std::path::MAIN_SEPARATOR, "/")
            })
            .collect()
    }

    /// Returns the project's variants, whether selected or not.
    pub fn all_variants(&self) -> Vec<String> {
        owned(&self.first().run.variants.names())
    }

    /// Returns the lines of a list that match no test. Finds none if only some tests of a suite are
    /// selected.
    pub fn unmatched_lines(&self, list: &Arc<EntryFile>) -> UnmatchedLines {
        let tree = self.first();
        let mut lines = UnmatchedLines::default();
        if !tree.has_whole_suites() {
            return lines;
        }
        let used = tree.used_entries(list);
        let unused = Vec::from_iter(
            list.entries
                .iter()
                .zip(used)
                .filter(|(_, is_used)| !is_used),
        );
        lines.all.extend(unused.iter().map(|(entry, _)| entry.line));
        for suite in &tree.suites {
            for entry in &list.entries {
                if list.within(&suite.name, entry).is_some() && !lines.all.contains(&entry.line) {
                    lines.matched.insert(entry.line);
                }
            }
            let forms = path_forms(suite);
            for (entry, _) in &unused {
                if let Some(name) = list.within(&suite.name, entry)
                    && !forms.is_empty()
                    && forms.iter().all(|form| tree.is_deleted(form, name))
                {
                    lines.deleted.insert(entry.line);
                }
            }
        }
        lines
    }
}

/// How the name of a test becomes the path of its file.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct PathForm {
    directory: PathBuf,
    /// The extension with its dot, unless it is part of the name.
    extension: String,
}

/// Returns the forms that the paths of a suite's tests have. There are none if it has no tests, or
/// if some are not named after their files.
fn path_forms(suite: &Suite) -> BTreeSet<PathForm> {
    let mut forms = BTreeSet::new();
    suite.visit(&|_| true, &mut |name, key| {
        let source = suite.source(TestRef {
            name,
            key,
            outcomes: Outcomes::empty(),
        });
        forms
            .insert(path_form(name, &source).or_else(|| path_form(split_variant(name).0, &source)));
    });
    forms.into_iter().collect::<Option<_>>().unwrap_or_default()
}

fn path_form(name: &str, source: &Source) -> Option<PathForm> {
    let Source::File(path) = source else {
        return None;
    };
    let path = path.to_slashed()?;
    let (directory, extension) = path.rsplit_once(&format!("/{name}"))?;
    Some(PathForm {
        directory: directory.into(),
        extension: extension.into(),
    })
}

impl Tree {
    fn has_whole_suites(&self) -> bool {
        let options = &self.run.options;
        self.selectors
            .iter()
            .all(|selector| selector.pattern == Pattern::All)
            && self.narrowing.is_empty()
            && options.shard.is_none()
            && options.previous_tests.is_empty()
    }

    /// Whether the test with this name has no file of this form. The name may include the
    /// extension.
    fn is_deleted(&self, form: &PathForm, name: &str) -> bool {
        let root = self.run.root();
        let directory = root.join(&form.directory);
        let extension = &form.extension;
        let files = [
            name.to_owned(),
            format!("{name}{extension}"),
            format!("{}{extension}", split_variant(name).0),
        ];
        if files.iter().any(|file| directory.join(file).is_file()) {
            return false;
        }
        // A submodule that is not checked out is an empty directory.
        let path = directory.join(name);
        let Some(parent) = path.ancestors().find(|dir| dir.is_dir()) else {
            return false;
        };
        let is_empty = root
            .list(parent)
            .is_ok_and(|mut entries| entries.next().is_none());
        !(is_empty && self.is_submodule(parent))
    }

    fn is_submodule(&self, dir: &Path) -> bool {
        let modules = self.run.root().text(".gitmodules").unwrap_or_default();
        let mut paths = modules
            .lines()
            .filter_map(|line| line.trim().strip_prefix("path = "));
        paths.any(|path| self.run.root().join(path) == dir)
    }
}

impl Instance<'_> {
    /// Returns the context for this instance's case.
    pub(super) fn list_context(self, case: &TestCase) -> ListContext {
        let Self { test, key, .. } = self;
        let Some(variant) = key.variant else {
            return ListContext::default();
        };
        let status = &test.suite.status;
        let of_status_file = match self.upstream {
            Some(upstream) => upstream.outcomes(),
            None => {
                status.base.outcomes(test.name)
                    | status.base.outcomes_added_by_variant(test.name, variant)
            }
        };
        let mut context =
            status.without_plain_lists(test.subject(), of_status_file, variant, key.strict);

        context.has_subtests = case.judge.subtests().is_some();
        if !context.has_subtests {
            // A suite may allow more than its rules say, as V8 does if flags contradict each other.
            let stated = self.outcomes.expected(key.strict);
            context.inherited.extend(
                case.expectation
                    .outcomes
                    .iter()
                    .filter(|outcome| !stated.contains(outcome)),
            );
        }
        if context.inherited == [Outcome::Pass] {
            context.inherited.clear();
        }

        let modes = test.suite.kind.modes(test.key);
        context.mode = modes.own.or(key.strict.then_some(STRICT)).map(String::from);
        for mode in modes.others {
            context.other_modes.push(mode.unwrap_or(SLOPPY).into());
        }
        if test.strictness() == Strictness::Both {
            context.other_modes.push(mode_name(!key.strict).into());
        }
        let all = test.tree.run.variants.names();
        let mut variants = all.clone();
        variants.retain(|name| test.may_run_in(name));
        if variants != all {
            context.variants = owned(&variants);
        }
        context.file = test.subject().file.map(String::from);
        context.shares_name = test.suite.file(test.key).shares_name;
        context
    }
}
