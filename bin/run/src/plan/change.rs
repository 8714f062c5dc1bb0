//! The change that a run is about, by which `--order likely` guesses which tests will fail.
//!
//! The change is the working tree against HEAD, or the last commit if the working tree is clean,
//! unless `--changes` names another. It only ever affects the order of tests. So if git cannot
//! tell what has changed, there is no change and no error, unless the user has named one.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::git::{Git, GitError};

/// A change of more files, such as a merge or a new format, points to no tests in particular.
const MAX_FILES: usize = 200;
/// A longer diff counts as no change, for the same reason.
const MAX_DIFF_BYTES: usize = 8 << 20;
/// The time that git has for each answer if the user has not named the change.
const GIT_TIMEOUT: Duration = Duration::from_secs(3);
/// The weight of a word in a changed line. Names of files and functions have 1. Of the values from
/// 0.15 to 0.5, this one found real bugs of V8 soonest.
const LINE_WEIGHT: f32 = 0.3;
/// Shorter words, such as `if` and `js`, mean nothing.
const MIN_WORD: usize = 3;

/// Why the value of `--changes` cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum ChangeError {
    /// The file with the diff cannot be read.
    #[error("invalid --changes: cannot read {}: {}", .0.display(), .1)]
    Read(PathBuf, #[source] io::Error),
    /// The file has no diff.
    #[error("invalid --changes: {} is not a unified diff", .0.display())]
    NoDiff(PathBuf),
    /// There is no such file, and git does not know such a revision.
    #[error("invalid --changes: '{0}' is neither a file nor a revision: {1}")]
    Revision(String, #[source] GitError),
}

/// What a diff says about the tests that it may break.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Change {
    /// The changed files, relative to the top of their repository.
    files: BTreeSet<PathBuf>,
    /// The words of the change in lower case, with their weights.
    pub words: BTreeMap<Vec<u8>, f32>,
}

impl Change {
    /// Reads the change that `--changes` names: a file with a diff, or else a revision with which
    /// the working tree of `repository` is compared. Untracked files below `tests` are part of that.
    ///
    /// # Errors
    /// [`ChangeError`]
    pub fn named(
        name: &Path,
        git: &Git<'_>,
        repository: &Path,
        tests: &Path,
    ) -> Result<Self, ChangeError> {
        let is_file = name.exists() && !name.is_dir();
        let diff = if is_file {
            read_diff(name)?
        } else {
            let revision = name.display().to_string();
            match git.first_diff(repository, &[&[&revision]], MAX_DIFF_BYTES) {
                Ok(diff) => Some(diff),
                Err(GitError::TooLong) => None,
                Err(source) => return Err(ChangeError::Revision(revision, source)),
            }
        };
        let Some(mut change) = diff.as_deref().and_then(Self::parse) else {
            notice!(
                "runner: warning: --changes is ignored: the change is too large to point to any tests"
            );
            return Ok(Self::default());
        };
        if !is_file {
            change.add_untracked(git, tests);
        }
        Ok(change)
    }

    /// Asks git for the latest change in `repository`. Untracked files below `tests` are part of it.
    pub fn latest(mut git: Git<'_>, repository: &Path, tests: &Path) -> Self {
        git.timeout = GIT_TIMEOUT;
        let diff = git.first_diff(repository, &[&["HEAD"], &["HEAD^", "HEAD"]], MAX_DIFF_BYTES);
        let mut change = Self::default();
        match diff {
            Ok(diff) => change = Self::parse(&diff).unwrap_or_default(),
            Err(GitError::TimedOut) => {
                log::info!("no change orders the tests: git is too slow");
                return change;
            }
            Err(error) => log::info!("no change orders the tests: {error}"),
        }
        change.add_untracked(&git, tests);
        change
    }

    fn add_untracked(&mut self, git: &Git<'_>, tests: &Path) {
        match git.untracked(tests) {
            Ok(files) if files.len() <= MAX_FILES => self.files.extend(files),
            Ok(_) => {}
            Err(error) => log::info!("no untracked tests are known: {error}"),
        }
    }

    /// Reads a unified diff; `None` if it changes too many files.
    fn parse(diff: &[u8]) -> Option<Self> {
        let mut change = Self::default();
        let mut previous: &[u8] = b"";
        let mut headers = 0;
        for line in diff.split(|byte| *byte == b'\n') {
            if let (Some(old), Some(new)) =
                (previous.strip_prefix(b"--- "), line.strip_prefix(b"+++ "))
            {
                let file = file_name(if new.starts_with(b"/dev/null") {
                    old
                } else {
                    new
                });
                change.add_words(file.with_extension("").as_os_str().as_encoded_bytes(), 1.0);
                change.files.insert(file);
            } else if line.starts_with(b"@@") {
                change.add_words(function_name(line), 1.0);
            } else if let Some(name) = line.strip_prefix(b"rename to ") {
                change.files.insert(flotilla_os::os_string(name).into());
            } else if line.starts_with(b"diff ") {
                // A binary file has only this line.
                headers += 1;
            } else if matches!(line, [b'+' | b'-', ..]) && !line.starts_with(b"--- ") {
                change.add_words(line, LINE_WEIGHT);
            }
            previous = line;
        }
        (change.files.len().max(headers) <= MAX_FILES).then_some(change)
    }

    fn add_words(&mut self, text: &[u8], weight: f32) {
        for word in words(text) {
            let known = self.words.entry(word.to_ascii_lowercase()).or_default();
            *known = known.max(weight);
        }
    }

    /// Whether nothing has changed.
    pub fn is_empty(&self) -> bool {
        self.files.is_empty()
    }

    /// Whether this file is part of the change. A diff does not say where its paths begin, so any
    /// end of the path may match.
    pub fn has_file(&self, file: &Path) -> bool {
        let mut ends = file
            .ancestors()
            .filter_map(|top| file.strip_prefix(top).ok());
        self.files.contains(file) || ends.any(|end| self.files.contains(end))
    }
}

/// Reads a file with a diff; `None` if it is too long.
fn read_diff(path: &Path) -> Result<Option<Vec<u8>>, ChangeError> {
    let mut diff = Vec::new();
    File::open(path)
        .and_then(|file| file.take(MAX_DIFF_BYTES as u64 + 1).read_to_end(&mut diff))
        .map_err(|source| ChangeError::Read(path.into(), source))?;
    let is_header = |line: &[u8]| line.starts_with(b"+++ ") || line.starts_with(b"diff ");
    if !diff.is_empty() && !diff.split(|byte| *byte == b'\n').any(is_header) {
        return Err(ChangeError::NoDiff(path.into()));
    }
    Ok((diff.len() <= MAX_DIFF_BYTES).then_some(diff))
}

/// Returns the path in a diff's line about a file, without git's `a/` or `b/` and diff's date.
fn file_name(text: &[u8]) -> PathBuf {
    let name = text
        .split(|byte| matches!(byte, b'\t' | b'\r'))
        .next()
        .unwrap_or_default();
    let name = match name {
        [b'a' | b'b' | b'.', b'/', rest @ ..] => rest,
        _ => name,
    };
    flotilla_os::os_string(name).into()
}

/// Returns the name before the first `(` in the line that begins a hunk, where diff repeats the
/// head of the function.
fn function_name(line: &[u8]) -> &[u8] {
    let Some(end) = line.iter().position(|byte| *byte == b'(') else {
        return b"";
    };
    let mut words = line[..end].trim_ascii_end().rsplit(u8::is_ascii_whitespace);
    words.next().unwrap_or_default()
}

/// Splits a text into words, also within names: `JSArray_sortBy` has `Array` and `sort`.
pub fn words(mut text: &[u8]) -> impl Iterator<Item = &[u8]> {
    let next = move || {
        text = &text[text.iter().position(u8::is_ascii_alphabetic)?..];
        let capitals = text
            .iter()
            .take_while(|byte| byte.is_ascii_uppercase())
            .count();
        let small = text[capitals..]
            .iter()
            .take_while(|byte| byte.is_ascii_lowercase())
            .count();
        // Of several capitals, the last one begins the next word if small letters follow.
        let length = if capitals > 1 && small > 0 {
            capitals - 1
        } else {
            capitals + small
        };
        let (word, rest) = text.split_at(length);
        text = rest;
        Some(word)
    };
    std::iter::from_fn(next).filter(|word| word.len() >= MIN_WORD)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn names_are_split_into_words() {
        let found = words(b"JSArray_sortBy2 HTML toJSON").map(String::from_utf8_lossy);
        assert_eq!(Vec::from_iter(found), ["Array", "sort", "HTML", "JSON"]);
    }

    #[test]
    fn names_of_files_and_functions_weigh_more_than_changed_lines() {
        let diff = "--- a/src/heap.cc\n+++ b/src/heap.cc\n@@ -1 +1 @@ static int Sweep(Page page) {\n \
                    context\n-old\n+heap\n--- a/gone.js\t2026\n+++ /dev/null\n";
        let change = Change::parse(diff.as_bytes()).unwrap();
        let words = change
            .words
            .iter()
            .map(|(word, weight)| format!("{} {weight}", word.escape_ascii()));
        assert_eq!(
            Vec::from_iter(words),
            ["gone 1", "heap 1", "old 0.3", "src 1", "sweep 1"]
        );
        assert!(change.has_file("/v8/src/heap.cc".as_ref()));
        assert!(change.has_file("/v8/gone.js".as_ref()));
        assert!(!change.has_file("/v8/test/heap.cc".as_ref()));
    }

    #[test]
    fn a_change_of_too_many_files_is_none() {
        let diff = |files| String::from_iter((0..files).map(|n| format!("--- a/{n}\n+++ b/{n}\n")));
        assert!(Change::parse(diff(MAX_FILES).as_bytes()).is_some());
        assert_eq!(Change::parse(diff(MAX_FILES + 1).as_bytes()), None);
    }

    proptest! {
        #[test]
        fn any_diff_gives_words_of_small_letters(diff in r"((--- |\+\+\+ |@@|[-+])[a-cA-C/(\t é]{0,9}\n){0,9}") {
            let change = Change::parse(diff.as_bytes()).unwrap();
            prop_assert!(change.words.keys().flatten().all(u8::is_ascii_lowercase));
        }
    }
}
