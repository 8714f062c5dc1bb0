//! Finds the files that git ignores. That is where people keep their keys.
//!
//! Without git's answer, as in an unpacked archive, this reads `.gitignore` files,
//! `.git/info/exclude` and the user's global ignore file itself. It then can't tell which files are
//! tracked, so it leaves out all that match, and all hidden top-level entries.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use flotilla_os::{is_repository, repository_of};
use ignore::{IncrementalIgnore, WalkBuilder};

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
    /// Asks about the project at `root`, and about each repository in `entries`, because a repository says
    /// nothing about the files of those inside it. What is below a `named` place needs no answer.
    pub fn find(
        root: &Path,
        checkout: &dyn CheckoutQueries,
        entries: &BTreeSet<PathBuf>,
        named: &BTreeSet<PathBuf>,
    ) -> Self {
        let mut ignored = Self::default();
        let mut matchers = ignored.ask(root, root, checkout);
        // Git reports a directory that has only ignored files, but the root is never handled as a whole.
        if ignored.places.remove(Path::new("")) {
            ignored.places.extend(children(root, Path::new("")));
        }
        let mut pending = Vec::new();
        for path in entries.iter().map(|place| root.join(place)) {
            let is_dir = path.is_dir() && !path.is_symlink();
            pending.push((path, is_dir));
        }
        // Local tests wait for this walk, so it reads each directory only once.
        while let Some((path, is_dir)) = pending.pop() {
            if is_matched(&mut matchers, &path, is_dir) {
                ignored.places.insert(path.trim_prefix(root).into());
                continue;
            }
            if !is_dir {
                continue;
            }
            let dir = path.trim_prefix(root);
            if is_within(dir, &ignored.places) || named.contains(dir) || is_never_sent(dir) {
                continue;
            }
            if is_repository(&path) {
                matchers.extend(ignored.ask(root, &path, checkout));
            }
            for entry in path.read_dir().into_iter().flatten().flatten() {
                let is_dir = entry.file_type().is_ok_and(|kind| kind.is_dir());
                pending.push((entry.path(), is_dir));
            }
        }
        ignored
    }

    /// Returns the outermost ignored place that is `place`, or contains it.
    pub fn around<'a>(&self, place: &'a Path) -> Option<&'a Path> {
        let parts = place.ancestors();
        parts.filter(|part| self.places.contains(*part)).last()
    }

    /// Adds git's answer about `dir`. Without one, returns the matchers that stand in for git.
    fn ask(
        &mut self,
        root: &Path,
        dir: &Path,
        checkout: &dyn CheckoutQueries,
    ) -> Vec<IncrementalIgnore> {
        match checkout.ignored(dir) {
            Ok(Some(paths)) => {
                let places = paths.iter().map(|path| path.trim_prefix(root).into());
                self.places.extend(places);
                Vec::new()
            }
            // A repository around `dir` ignores all of it, so its rules are for other files.
            Ok(None) => matchers_for(dir, repository_of(dir).is_none()),
            Err(failure) => {
                self.git_failure = Some(failure);
                matchers_for(dir, true)
            }
        }
    }
}

/// Returns the matchers for the `.gitignore` files of `dir`, `.git/info/exclude` and the user's global ignore
/// file. Unlike git, they can't spare the files that are tracked.
fn matchers_for(dir: &Path, reads_parents: bool) -> Vec<IncrementalIgnore> {
    WalkBuilder::new(dir)
        .current_dir(dir)
        .hidden(false)
        .ignore(false)
        .require_git(false)
        .parents(reads_parents)
        .build_matchers()
}

/// Whether the matcher of a directory around this absolute path ignores it.
fn is_matched(matchers: &mut [IncrementalIgnore], path: &Path, is_dir: bool) -> bool {
    matchers.iter_mut().any(|matcher| {
        let below = path.strip_prefix(matcher.root());
        below.is_ok_and(|below| matcher.matched(below, is_dir).is_ignore())
    })
}
