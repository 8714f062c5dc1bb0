//! Determines whether git tracks or ignores a file.
//!
//! This module queries git for the files that are not ignored, and treats every other file as
//! ignored. A file that is created after the query is therefore never sent by mistake. Querying for
//! the ignored files instead would miss such a file, and that list is also incomplete before git
//! 2.32.
//!
//! If git fails or there is no repository, as in an unpacked archive, all files are treated as
//! untracked. This module then reads `.gitignore` files, `.git/info/exclude` and the user's global
//! ignore file itself.

use std::collections::HashMap;
use std::fs::FileType;
use std::path::{Path, PathBuf};

use flotilla_os::git::GitFile;
use flotilla_os::{PathExt, is_repository, repository_of};
use ignore::{IncrementalIgnore, WalkBuilder};

use crate::project::{CheckoutQueries, GitFailure};
use crate::relative_paths::{is_never_sent, typed_children};

/// Whether git ignores or tracks a file. A directory has the highest status among its files.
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

/// A directory tree with its own git listing: the root, a nested repository, or a symlinked
/// directory.
struct WorkTree {
    /// The tree's top directory, relative to the project's root.
    top: PathBuf,
    answer: GitAnswer,
    /// The entries that git has listed, by root-relative path. A nested repository is a single
    /// entry.
    files: HashMap<PathBuf, GitStatus>,
    /// The directories that contain those entries.
    dirs: HashMap<PathBuf, GitStatus>,
    matchers: Vec<IncrementalIgnore>,
}

impl WorkTree {
    /// Whether a pattern in an ignore file matches this root-relative path.
    fn matches(&mut self, rel_path: &Path, is_dir: bool) -> bool {
        let below = rel_path.trim_prefix(&self.top);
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
}

/// The status of a project's files. Queries each repository when one of its files is first looked
/// up.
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

    /// Returns the status of the entry at `rel_path`, which has the type `kind`.
    pub fn of(&mut self, rel_path: &Path, kind: FileType) -> GitStatus {
        let dir = self.directory(rel_path.parent().unwrap_or(rel_path));
        let tree = &mut self.trees[dir.tree];
        if let Some(&status) = tree.files.get(rel_path).or_else(|| tree.dirs.get(rel_path)) {
            return status;
        }
        // Git lists neither empty directories nor special files, so check those against the ignore
        // patterns.
        let is_unlisted = dir.answer == GitAnswer::Listed && has_file(self.root, rel_path, kind);
        if is_unlisted || tree.matches(rel_path, kind.is_dir()) {
            GitStatus::Ignored
        } else {
            GitStatus::Untracked
        }
    }

    /// Returns the outermost ignored path among `rel_path` and its ancestors.
    pub fn ignored_around<'p>(&mut self, rel_path: &'p Path) -> Option<&'p Path> {
        let parts = Vec::from_iter(rel_path.ancestors().filter(|part| !part.is_empty()));
        parts.into_iter().rev().find(|part| {
            let found = self.root.join(part).symlink_metadata();
            found.is_ok_and(|found| self.of(part, found.file_type()) == GitStatus::Ignored)
        })
    }

    /// Whether a pattern covers all of an ignored directory, as is usual for a build. It is not
    /// enough that each current file is ignored, since the only one may be an ignored secret.
    pub fn is_wholly_ignored(&mut self, dir: &Path) -> bool {
        let tree = self.directory(dir.parent().unwrap_or(dir)).tree;
        // A build directory may ignore itself with its own `.gitignore` containing `*`. That
        // pattern doesn't match the directory, so test an arbitrary file name inside it.
        self.trees[tree].matches(&dir.join("any-file"), false)
    }

    /// Returns git's information about the directory `dir`, and caches it.
    pub fn directory(&mut self, dir: &Path) -> GitDirectory {
        if let Some(&known) = self.dirs.get(dir) {
            return known;
        }
        let path = self.root.join(dir);
        let index = match dir.parent() {
            Some(parent) if !is_repository(&path) && !path.is_symlink() => {
                let outer = self.directory(parent).tree;
                if self.trees[outer].files.contains_key(dir) {
                    // Git lists `dir` as one entry: it is a submodule that was copied without its
                    // repository. Its files aren't listed, so treat it as a tree without a
                    // repository.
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
        let found = GitDirectory {
            tree: index,
            answer: self.trees[index].answer,
        };
        self.dirs.insert(dir.into(), found);
        found
    }

    /// Adds the work tree at the root-relative path `top`, with git's listing of it. Returns the
    /// tree's index.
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
            let rel_path = top.join(file.path);
            let status = match file.is_tracked {
                true => GitStatus::Tracked,
                false => GitStatus::Untracked,
            };
            for dir in rel_path.ancestors().skip(1) {
                if dirs.get(dir) >= Some(&status) {
                    break;
                }
                dirs.insert(dir.to_owned(), status);
            }
            files.insert(rel_path, status);
        }
        let matchers = WalkBuilder::new(path)
            .current_dir(path)
            .hidden(false)
            .ignore(false)
            .require_git(answer == GitAnswer::Listed)
            // If an enclosing repository ignores this whole directory, skip that repository's
            // ignore files: their patterns are not meant for the files in here.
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

/// Whether the entry at `rel_path` is a file or a symlink, or contains one that could be sent.
fn has_file(root: &Path, rel_path: &Path, kind: FileType) -> bool {
    kind.is_file()
        || kind.is_symlink()
        || typed_children(root, rel_path)
            .any(|(entry, kind)| !is_never_sent(&entry) && has_file(root, &entry, kind))
}
