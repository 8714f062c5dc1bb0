//! Finds the files that git ignores. That is where people keep their keys.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use flotilla_os::{is_repository, repository_of};
use ignore::WalkBuilder;

use crate::places::{children, is_never_sent, is_within};
use crate::project::{CheckoutQueries, GitFailure};

/// The places that git ignores. A directory stands for all that is in it.
#[derive(Default)]
pub struct IgnoredPlaces {
    pub places: BTreeSet<PathBuf>,
    /// Why git has not answered, if some of the places are from the ignore files alone.
    pub git_failure: Option<GitFailure>,
}

impl IgnoredPlaces {
    /// Asks about the project at `root`, and about each repository in `dirs`, because a repository says
    /// nothing about the files of those inside it. What is `named` needs no answer.
    pub fn find(
        root: &Path,
        checkout: &dyn CheckoutQueries,
        mut dirs: Vec<PathBuf>,
        named: &BTreeSet<PathBuf>,
    ) -> Self {
        let mut ignored = Self::default();
        ignored.add(root, root, checkout);
        // Git reports a directory that has only ignored files, but the root is never handled as a whole.
        if ignored.places.remove(Path::new("")) {
            ignored.places.extend(children(root, Path::new("")));
        }
        while let Some(dir) = dirs.pop() {
            if is_within(&dir, &ignored.places) || named.contains(&dir) || is_never_sent(&dir) {
                continue;
            }
            let path = root.join(&dir);
            if !path.is_symlink() {
                if is_repository(&path) {
                    ignored.add(root, &path, checkout);
                }
                let entries = path.read_dir().into_iter().flatten().flatten();
                let below = entries.filter(|entry| entry.file_type().is_ok_and(|it| it.is_dir()));
                dirs.extend(below.map(|entry| dir.join(entry.file_name())));
            }
        }
        ignored
    }

    /// Returns the outermost ignored place that is `place`, or contains it.
    pub fn around<'a>(&self, place: &'a Path) -> Option<&'a Path> {
        let parts = place.ancestors();
        parts.filter(|part| self.places.contains(*part)).last()
    }

    fn add(&mut self, root: &Path, dir: &Path, checkout: &dyn CheckoutQueries) {
        let paths = match checkout.ignored(dir) {
            Ok(Some(paths)) => paths,
            // A repository around `dir` ignores all of it, so its rules are for other files.
            Ok(None) => by_ignore_files(dir, repository_of(dir).is_none()),
            Err(failure) => {
                self.git_failure = Some(failure);
                by_ignore_files(dir, true)
            }
        };
        let places = paths.iter().map(|path| path.trim_prefix(root).into());
        self.places.extend(places);
    }
}

/// Returns the absolute paths in `dir` that match a `.gitignore`, `.git/info/exclude` or the user's global
/// ignore file. Unlike git, this can't spare the files that are tracked.
fn by_ignore_files(dir: &Path, reads_parents: bool) -> Vec<PathBuf> {
    let walk = WalkBuilder::new(dir)
        .current_dir(dir)
        .hidden(false)
        .ignore(false)
        .require_git(false)
        .parents(reads_parents)
        .filter_entry(|entry| !is_never_sent(entry.path()))
        .build();
    let mut others = BTreeSet::new();
    for entry in walk.flatten() {
        // A directory comes before its entries.
        others.remove(entry.path());
        if entry.file_type().is_some_and(|kind| kind.is_dir()) {
            others.extend(children(dir, entry.path()));
        }
    }
    Vec::from_iter(others)
}
