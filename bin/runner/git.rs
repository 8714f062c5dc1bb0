//! Asks git which files were changed.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::{Path, PathBuf};
use std::process::Command;

/// Lists files that are not tracked, each ended by a NUL.
const UNTRACKED: [&str; 4] = ["ls-files", "--others", "--exclude-standard", "-z"];

/// The variables that git sets for its hooks. They are about one repository and its working directory, while tests may be
/// in other directories, and in repositories within it.
const OF_ONE_REPOSITORY: [&str; 7] = [
    "GIT_DIR",
    "GIT_WORK_TREE",
    "GIT_INDEX_FILE",
    "GIT_PREFIX",
    "GIT_COMMON_DIR",
    "GIT_OBJECT_DIRECTORY",
    "GIT_ALTERNATE_OBJECT_DIRECTORIES",
];

/// Returns the absolute paths of the files in the repository of `dir` that differ from those of a revision, including
/// deleted and untracked ones, but not ignored ones.
///
/// Below `tests`, submodules are compared with the commit that the revision has of them, and in repositories that are
/// ignored, such as V8's test262 data, the files with uncommitted changes count. All files of an untracked repository do.
///
/// # Errors
/// Why git cannot tell: in its own words if there are any.
pub fn changed_files(dir: &Path, tests: &Path, revision: &str) -> Result<Vec<PathBuf>, String> {
    if revision.starts_with('-') {
        return Err("a revision does not begin with '-'".into());
    }
    let named = git(dir, &["rev-parse", "--revs-only", revision])?;
    if named.starts_with(b"^") || named.trim_ascii_end().contains(&b'\n') {
        let hint = "name one revision; the files as they are now are compared with it";
        return Err(format!("'{revision}' is a range: {hint}"));
    }
    let top = git(dir, &["rev-parse", "--show-toplevel"])?;
    let top = PathBuf::from(OsString::from_vec(top.strip_suffix(b"\n").unwrap_or(&top).to_vec()));
    let mut changed = differing(&top, revision)?;
    let Some(tests) = tests.canonicalize().ok().filter(|tests| tests.starts_with(&top)) else {
        return Ok(changed);
    };
    // Not in the whole tree: V8 has dozens of submodules, some of them large.
    let submodules = git(&top, &diff(true, revision).chain([tests.as_os_str()]).collect::<Vec<_>>())?;
    for path in paths(&top, &submodules).filter(|path| is_repository(path)) {
        let Some(commit) = submodule_commit(&top, revision, &path)? else { continue };
        let files = differing(&path, &commit).or_else(|reason| {
            let shown = path.display();
            notice!("runner: warning: only uncommitted changes are known of {shown}: {reason}");
            differing(&path, "HEAD")
        });
        changed.extend(files?);
    }
    let ignored = git(&tests, &[&UNTRACKED[..], &["--ignored", "--directory"]].concat())?;
    for path in paths(&tests, &ignored).filter(|path| is_repository(path)) {
        changed.extend(differing(&path, "HEAD")?);
    }
    Ok(changed)
}

/// Returns the files of the repository whose top is `top` that differ from those of a revision, with those of untracked
/// repositories within it, but not of submodules.
fn differing(top: &Path, revision: &str) -> Result<Vec<PathBuf>, String> {
    let tracked = git(top, &diff(false, revision).collect::<Vec<_>>())?;
    let mut files: Vec<PathBuf> = paths(top, &tracked).collect();
    for path in paths(top, &git(top, &UNTRACKED)?) {
        if is_repository(&path) {
            let all = git(&path, &[&UNTRACKED[..], &["--cached"]].concat())?;
            files.extend(paths(&path, &all));
        } else {
            files.push(path);
        }
    }
    Ok(files)
}

/// Returns the words that list what differs from a revision, up to the paths.
fn diff(with_submodules: bool, revision: &str) -> impl Iterator<Item = &OsStr> {
    let submodules = if with_submodules { "--ignore-submodules=none" } else { "--ignore-submodules=all" };
    ["diff", "--name-only", "--no-renames", "--no-ext-diff", "-z", submodules, revision, "--"]
        .into_iter()
        .map(OsStr::new)
}

fn is_repository(path: &Path) -> bool {
    path.join(".git").exists()
}

/// Returns the commit that a revision has of a submodule, if it has this submodule.
fn submodule_commit(top: &Path, revision: &str, path: &Path) -> Result<Option<String>, String> {
    let relative = path.strip_prefix(top).unwrap_or(path);
    let mut spec = OsString::from(":(literal)");
    spec.push(relative);
    let words = ["ls-tree", revision, "--"].map(OsString::from).into_iter().chain([spec]);
    let entry = git(top, &words.collect::<Vec<_>>())?;
    // `160000 commit ID<tab>PATH`
    let mut words = entry.split(u8::is_ascii_whitespace);
    let commit = words.nth(1).filter(|kind| *kind == b"commit").and_then(|_| words.next());
    Ok(commit.map(|commit| String::from_utf8_lossy(commit).into_owned()))
}

/// Returns the paths in a list of names that are each ended by a NUL.
fn paths<'a>(dir: &'a Path, names: &'a [u8]) -> impl Iterator<Item = PathBuf> + 'a {
    let names = names.split(|byte| *byte == 0).filter(|name| !name.is_empty());
    // The name of a directory ends in a slash.
    names.map(|name| dir.join(OsStr::from_bytes(name.strip_suffix(b"/").unwrap_or(name))))
}

/// Runs git in a directory and returns what it prints.
fn git(dir: &Path, words: &[impl AsRef<OsStr>]) -> Result<Vec<u8>, String> {
    let mut command = Command::new("git");
    for variable in OF_ONE_REPOSITORY {
        command.env_remove(variable);
    }
    // The hook of a bare repository may name a working directory, which then has no `.git`.
    let named = |variable| std::path::absolute(std::env::var_os(variable)?).ok();
    if let Some((repository, top)) = named("GIT_DIR").zip(named("GIT_WORK_TREE"))
        && let Ok(top) = top.canonicalize()
        && dir.starts_with(&top)
        && !dir.ancestors().take_while(|part| *part != top).any(is_repository)
    {
        command.env("GIT_DIR", repository).env("GIT_WORK_TREE", top);
    }
    let run = command.arg("-C").arg(dir).args(words).output();
    let output = run.map_err(|error| format!("cannot run git: {error}"))?;
    if output.status.success() {
        return Ok(output.stdout);
    }
    let said = String::from_utf8_lossy(&output.stderr);
    let first = said.lines().next().unwrap_or("it failed without a message");
    Err(format!("git: {}", first.trim_start_matches("fatal: ")))
}
