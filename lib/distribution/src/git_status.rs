//! Determines whether git tracks or ignores a file.
//!
//! Git lists the files that it does not ignore, and every other file is treated as ignored. So a file that
//! appears after the query is never sent by mistake. Git's list of ignored files could not promise that, and
//! is also incomplete before version 2.32.
//!
//! Without git's answer, as in an unpacked archive, no file is tracked, and this module reads `.gitignore` files,
//! `.git/info/exclude` and the user's global ignore file itself.

use std::collections::HashMap;
use std::fs::FileType;
use std::path::{Path, PathBuf};

use flotilla_os::git::GitFile;
use flotilla_os::{PathExt, is_repository, repository_of};
use ignore::{IncrementalIgnore, WalkBuilder};

use crate::places::{is_never_sent, typed_children};
use crate::project::{CheckoutQueries, GitFailure};

/// What git says about a file. A directory has the highest status among its files.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum GitStatus {
    Ignored,
    Untracked,
    Tracked,
}

/// The outcome of querying git about a directory.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum GitAnswer {
    Listed,
    NoRepository,
    Failed,
}

/// The root, a nested repository, or a directory outside the project that a symlink leads to.
struct WorkTree {
    /// The place of its top directory.
    top: PathBuf,
    answer: GitAnswer,
    /// The entries that git has listed, by place. A nested repository is a single entry.
    files: HashMap<PathBuf, GitStatus>,
    /// The directories that contain those entries.
    dirs: HashMap<PathBuf, GitStatus>,
    matchers: Vec<IncrementalIgnore>,
}

impl WorkTree {
    /// Whether an ignore file has a pattern for this place.
    fn matches(&mut self, place: &Path, is_dir: bool) -> bool {
        let below = place.trim_prefix(&self.top);
        let mut matchers = self.matchers.iter_mut();
        matchers.any(|matcher| matcher.matched(below, is_dir).is_ignore())
    }
}

/// The facts that all entries of a directory share.
#[derive(Clone, Copy)]
pub struct GitDirectory {
    /// The index of its work tree.
    tree: usize,
    pub answer: GitAnswer,
    /// Whether git ignores the directory as a whole, as it does a build. It is not enough that all current
    /// files are ignored, since a directory may contain nothing but a secret.
    pub is_wholly_ignored: bool,
}

/// The status of a project's files. Queries each repository when one of its files is first looked up.
pub struct GitStatuses<'a> {
    root: &'a Path,
    checkout: &'a dyn CheckoutQueries,
    trees: Vec<WorkTree>,
    dirs: HashMap<PathBuf, GitDirectory>,
    /// The error of the latest query that has failed.
    pub failure: Option<GitFailure>,
}

impl<'a> GitStatuses<'a> {
    pub fn new(root: &'a Path, checkout: &'a dyn CheckoutQueries) -> Self {
        Self {
            root,
            checkout,
            trees: Vec::new(),
            dirs: HashMap::new(),
            failure: None,
        }
    }

    /// Returns the status of the entry at `place`, which has the type `kind`.
    pub fn of(&mut self, place: &Path, kind: FileType) -> GitStatus {
        let dir = self.directory(place.parent().unwrap_or(place));
        let tree = &mut self.trees[dir.tree];
        if let Some(&status) = tree.files.get(place).or_else(|| tree.dirs.get(place)) {
            return status;
        }
        // Git lists neither empty directories nor special files, so only the patterns can decide about those.
        let is_unlisted = dir.answer == GitAnswer::Listed && has_file(self.root, place, kind);
        if is_unlisted || tree.matches(place, kind.is_dir()) {
            GitStatus::Ignored
        } else {
            GitStatus::Untracked
        }
    }

    /// Returns the outermost ignored place that is `place`, or contains it.
    pub fn ignored_around<'p>(&mut self, place: &'p Path) -> Option<&'p Path> {
        let parts = Vec::from_iter(place.ancestors().filter(|part| !part.is_empty()));
        parts.into_iter().rev().find(|part| {
            let found = self.root.join(part).symlink_metadata();
            found.is_ok_and(|found| self.of(part, found.file_type()) == GitStatus::Ignored)
        })
    }

    /// Returns the facts about the directory at `dir`.
    pub fn directory(&mut self, dir: &Path) -> GitDirectory {
        if let Some(&known) = self.dirs.get(dir) {
            return known;
        }
        let path = self.root.join(dir);
        let index = match dir.parent() {
            Some(parent) if !is_repository(&path) && !path.is_symlink() => {
                let outer = self.directory(parent).tree;
                if self.trees[outer].files.contains_key(dir) {
                    // Git says nothing about the files in a submodule that was copied without its repository.
                    self.add_tree(dir, &path, Ok(None))
                } else {
                    outer
                }
            }
            _ => {
                let real = path.real_path().unwrap_or(path);
                self.add_tree(dir, &real, self.checkout.files(&real))
            }
        };
        let tree = &mut self.trees[index];
        let found = GitDirectory {
            tree: index,
            answer: tree.answer,
            // A build may have its own `.gitignore` with `*`, so test an arbitrary name instead of the directory.
            is_wholly_ignored: dir != tree.top
                && !tree.dirs.contains_key(dir)
                && tree.matches(&dir.join("any-file"), false),
        };
        self.dirs.insert(dir.into(), found);
        found
    }

    /// Records git's answer about the directory at the place `top`, and returns the index of the new tree.
    fn add_tree(
        &mut self,
        top: &Path,
        path: &Path,
        answer: Result<Option<Vec<GitFile>>, GitFailure>,
    ) -> usize {
        let (answer, listed) = match answer {
            Ok(Some(listed)) => (GitAnswer::Listed, listed),
            Ok(None) => (GitAnswer::NoRepository, Vec::new()),
            Err(failure) => {
                self.failure = Some(failure);
                (GitAnswer::Failed, Vec::new())
            }
        };
        let (mut files, mut dirs) = (HashMap::with_capacity(listed.len()), HashMap::new());
        for file in listed {
            let place = top.join(file.path);
            let status = match file.is_tracked {
                true => GitStatus::Tracked,
                false => GitStatus::Untracked,
            };
            for dir in place.ancestors().skip(1) {
                if dirs.get(dir) >= Some(&status) {
                    break;
                }
                dirs.insert(dir.to_owned(), status);
            }
            files.insert(place, status);
        }
        let matchers = WalkBuilder::new(path)
            .current_dir(path)
            .hidden(false)
            .ignore(false)
            .require_git(answer == GitAnswer::Listed)
            // If a repository around the directory ignores all of it, its rules are for other files.
            .parents(answer != GitAnswer::NoRepository || repository_of(path).is_none())
            .build_matchers();
        self.trees.push(WorkTree {
            top: top.into(),
            answer,
            files,
            dirs,
            matchers,
        });
        self.trees.len() - 1
    }
}

/// Whether the entry at `place` is a file or a symlink, or contains one that could be sent.
fn has_file(root: &Path, place: &Path, kind: FileType) -> bool {
    kind.is_file()
        || kind.is_symlink()
        || typed_children(root, place)
            .any(|(entry, kind)| !is_never_sent(&entry) && has_file(root, &entry, kind))
}
