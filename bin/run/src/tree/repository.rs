//! Reads git's own files: where a repository keeps its data, and which commit it has checked out.
//!
//! Every run records the commit, and to start git would take longer than a short run.

use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};

use flotilla_os::{PathExt, checkout_of, repository_of};

/// The most bytes that are read of a file. Branches come first among packed references.
const MAX_BYTES: u64 = 1 << 20;

/// Returns the commit of the checkout that `root` is in. `None` if there is none, or its references are in a reftable.
/// A tree that `is_confined` gets no commit of another repository into the record, which its tests may read.
pub fn checked_out(root: &Path, is_confined: bool) -> Option<String> {
    let top = repository_of(root)?;
    let git = data_elsewhere(top).or_else(|| top.join(".git").real_path().ok())?;
    let common = git.join(lines(&git.join("commondir")).next().unwrap_or_default());
    let common = common.real_path().ok()?;
    if is_confined {
        let parts = repository_parts(root);
        let is_own = |dir: &Path| parts.iter().any(|part| dir.starts_with(part));
        if !is_own(&git) || !is_own(&common) {
            return None;
        }
    }
    let head = lines(&git.join("HEAD")).next()?;
    let commit = match head.strip_prefix("ref: ") {
        None => head,
        // A tree must not get any other file of this machine into a record.
        Some(name) if !name.starts_with("refs/heads/") || name.contains("..") => return None,
        Some(name) if common.join(name).ancestors().any(Path::is_symlink) => return None,
        Some(name) => lines(&common.join(name)).next().or_else(|| {
            lines(&common.join("packed-refs"))
                .find_map(|line| Some(line.strip_suffix(name)?.strip_suffix(' ')?.to_owned()))
        })?,
    };
    (matches!(commit.len(), 40 | 64) && commit.bytes().all(|byte| byte.is_ascii_hexdigit()))
        .then_some(commit)
}

/// Returns the directories that git must read for the repository of `dir`: its top, and its data if that is elsewhere. git
/// itself cannot be asked, since it would read whatever the tree tells it to.
pub fn repository_parts(dir: &Path) -> Vec<PathBuf> {
    let Some(top) = checkout_of(dir) else {
        return Vec::new();
    };
    let mut parts = vec![top.to_owned()];
    // A test may have written `.git`. So the directory that it names must point back, and names no further one.
    let Some(data) = data_elsewhere(top) else {
        return parts;
    };
    if let Some(worktrees) = data.parent().filter(|dir| dir.ends_with("worktrees"))
        && path_named_in(&data.join("gitdir"), "") == Some(top.join(".git"))
    {
        // People also keep their checkouts in a directory of that name.
        let is_of_git = |dir: &&Path| dir.join("objects").is_dir() && dir.join("HEAD").is_file();
        parts.extend(worktrees.parent().filter(is_of_git).map(Path::to_owned));
    } else if path_named_in(&data.join("config"), "worktree = ").is_some_and(|tree| tree == top) {
        parts.push(data);
    }
    parts
}

/// Returns the directory that `.git` names if it is a file, as in a worktree or a submodule.
fn data_elsewhere(top: &Path) -> Option<PathBuf> {
    path_named_in(&top.join(".git"), "gitdir: ")
}

/// Returns the path behind `prefix` in a line of a file, without links.
fn path_named_in(file: &Path, prefix: &str) -> Option<PathBuf> {
    let named =
        lines(file).find_map(|line| Some(line.trim_start().strip_prefix(prefix)?.to_owned()))?;
    file.with_file_name(named).real_path().ok()
}

/// Returns the lines of a regular file; none of a link or a pipe.
#[expect(
    clippy::disallowed_methods,
    reason = "git's data may be outside the tree, and only the name of a commit or of a directory that points back is kept"
)]
fn lines(path: &Path) -> impl Iterator<Item = String> + use<> {
    let is_regular = path.symlink_metadata().is_ok_and(|found| found.is_file());
    let file = is_regular.then(|| flotilla_os::open(path).ok()).flatten();
    file.into_iter().flat_map(|file| {
        BufReader::new(file.take(MAX_BYTES))
            .lines()
            .map_while(Result::ok)
    })
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn packed_loose_and_detached_heads_are_found_also_from_a_worktree() {
        let dir = tempfile::tempdir().unwrap();
        let after = |file: &str, text: &str| {
            let path = dir.path().join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, format!("{text}\n")).unwrap();
            checked_out(&dir.path().join("tree/below"), false)
        };
        let [a, b, c] = ["a", "b", "c"].map(|digit| digit.repeat(40));
        assert_eq!(after(".git/HEAD", "ref: refs/heads/main"), None);
        assert_eq!(
            after(
                ".git/packed-refs",
                &format!("{c} refs/heads/mai\n{a} refs/heads/main")
            ),
            Some(a)
        );
        assert_eq!(after(".git/refs/heads/main", &b), Some(b.clone()));
        after("tree/.git", "gitdir: ../.git/worktrees/w");
        after(".git/worktrees/w/commondir", "../..");
        let head = |text: &str| after(".git/worktrees/w/HEAD", text);
        assert_eq!((head("ref: refs/heads/main"), head(&c)), (Some(b), Some(c)));
        assert_eq!(
            (head("ref: refs/heads/../heads/main"), head("a secret")),
            (None, None)
        );
    }

    #[test]
    fn a_confined_tree_gets_no_commit_of_another_repository() {
        let dir = tempfile::tempdir().unwrap();
        let top = dir.path().canonicalize().unwrap();
        let commit = "a".repeat(40);
        fs::create_dir_all(top.join("private/.git")).unwrap();
        fs::write(top.join("private/.git/HEAD"), &commit).unwrap();
        fs::create_dir(top.join("tree")).unwrap();
        fs::write(top.join("tree/.git"), "gitdir: ../private/.git").unwrap();
        assert_eq!(checked_out(&top.join("tree"), true), None);
        assert_eq!(checked_out(&top.join("private"), true), Some(commit));
    }
}
