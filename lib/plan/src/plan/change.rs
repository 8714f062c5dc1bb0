//! The source change under test, which `--order likely` uses to guess which tests will fail.
//!
//! Unless `--changes` specifies one, the change is the diff between the working tree and HEAD, or
//! the last commit if the working tree is clean. It only affects the order of tests, so a git
//! failure is treated as an empty change. It is an error only if the user specified the change.
//!
//! The change is the uncommitted diff, or the last commit if the working tree is clean. It comes
//! from the engine's repository if there is one, and otherwise from the one that contains the
//! tests. Diffs that touch more than 200 files or exceed 8 MiB are ignored. A test looks related if
//! its name or source contains uncommon words that are also in the diff.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::time::Duration;

use flotilla_messages::text_file::text_reader;

use super::git::{GitClient, GitError};

/// A change to more files than this, such as a merge or a reformatting, points to no particular
/// tests.
const MAX_FILES: usize = 200;
/// The maximum size of a diff. A longer one points to no particular tests, so it is ignored.
const MAX_DIFF_BYTES: usize = 8 << 20;
/// The timeout for each git command if the user did not specify the change.
const GIT_TIMEOUT: Duration = Duration::from_secs(3);
/// The weight of a word in a changed line, where file and function names have weight 1. Of the
/// values from 0.15 to 0.5, this one found real V8 bugs soonest.
const LINE_WEIGHT: f32 = 0.3;
/// The minimum length of a word. Shorter words, such as `if` and `js`, carry no information.
const MIN_WORD: usize = 3;

/// Why the value of `--changes` cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum SourceChangeError {
    /// The diff file cannot be read.
    #[error("invalid --changes: cannot read {}: {}", .0.display(), .1)]
    Read(PathBuf, #[source] io::Error),
    /// The file does not contain a diff.
    #[error("invalid --changes: {} is not a unified diff", .0.display())]
    NotADiff(PathBuf),
    /// The value is neither an existing file nor a git revision.
    #[error("invalid --changes: '{0}' is neither a file nor a revision: {1}")]
    Revision(String, #[source] GitError),
}

/// The parts of a diff that hint at which tests it may break.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SourceChange {
    /// The changed files, relative to the top of their repository.
    files: BTreeSet<PathBuf>,
    /// The words in the change, in lower case, with their weights.
    pub words: BTreeMap<Vec<u8>, f32>,
}

/// Where to look for new tests.
pub struct NewTestScope {
    /// The test root.
    pub root: PathBuf,
    /// The tests' files, or `None` for everything.
    pub files: Option<Vec<PathBuf>>,
}

impl NewTestScope {
    /// Returns a limited number of paths that contain the files, relative to the root.
    fn covering_paths(&self) -> Vec<&str> {
        let Some(files) = &self.files else {
            return vec!["."];
        };
        let mut paths = Vec::from_iter(files.iter().flat_map(|file| file.strip_prefix(&self.root)));
        while paths.len() > MAX_FILES {
            paths = paths.into_iter().filter_map(Path::parent).collect();
            paths.sort();
            paths.dedup_by(|path, outer| path.starts_with(outer));
        }
        let names = paths.into_iter().filter_map(Path::to_str);
        names
            .map(|name| if name.is_empty() { "." } else { name })
            .collect()
    }
}

impl SourceChange {
    /// Reads the change given with `--changes`: either a diff file, or a revision to compare with
    /// the working tree of `repository`. For a revision, untracked files among `tests` are
    /// included.
    ///
    /// # Errors
    /// [`SourceChangeError`]
    pub fn named(
        name: &Path,
        git: &GitClient<'_>,
        repository: &Path,
        tests: &NewTestScope,
    ) -> Result<Self, SourceChangeError> {
        let is_file = name.exists() && !name.is_dir();
        let diff = if is_file {
            read_diff(name)?
        } else {
            let revision = name.display().to_string();
            match git.first_diff(repository, &[&[&revision]], MAX_DIFF_BYTES) {
                Ok(diff) => Some(diff),
                Err(GitError::TooLong) => None,
                Err(source) => return Err(SourceChangeError::Revision(revision, source)),
            }
        };
        let Some(mut change) = diff.as_deref().and_then(Self::parse) else {
            git.request
                .warn("--changes is ignored: the change is too large to point to any tests");
            return Ok(Self::default());
        };
        if !is_file {
            change.add_untracked(git, tests);
        }
        Ok(change)
    }

    /// Queries git for the latest change in `repository`, including untracked files among `tests`.
    pub fn query_latest(mut git: GitClient<'_>, repository: &Path, tests: &NewTestScope) -> Self {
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

    fn add_untracked(&mut self, git: &GitClient<'_>, tests: &NewTestScope) {
        let paths = tests.covering_paths();
        if paths.is_empty() {
            return;
        }
        match git.untracked(&tests.root, &paths) {
            Ok(files) if files.len() <= MAX_FILES => self.files.extend(files),
            Ok(_) => {}
            Err(error) => log::info!("no untracked tests are known: {error}"),
        }
    }

    /// Parses a unified diff. Returns `None` if it changes too many files.
    fn parse(diff: &[u8]) -> Option<Self> {
        let mut change = Self::default();
        let mut previous: &[u8] = b"";
        let mut header_count = 0;
        for line in diff.split(|byte| *byte == b'\n') {
            if let (Some(old), Some(new)) =
                (previous.strip_prefix(b"--- "), line.strip_prefix(b"+++ "))
            {
                let file = path_in_header(if new.starts_with(b"/dev/null") {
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
                // Count these headers too, because a binary file has no `---` and `+++` lines.
                header_count += 1;
            } else if matches!(line, [b'+' | b'-', ..]) && !line.starts_with(b"--- ") {
                change.add_words(line, LINE_WEIGHT);
            }
            previous = line;
        }
        (change.files.len().max(header_count) <= MAX_FILES).then_some(change)
    }

    fn add_words(&mut self, text: &[u8], weight: f32) {
        for word in words(text) {
            let max_weight = self.words.entry(word.to_ascii_lowercase()).or_default();
            *max_weight = max_weight.max(weight);
        }
    }

    /// Whether nothing has changed.
    pub fn is_empty(&self) -> bool {
        self.files.is_empty()
    }

    /// Whether this file is part of the change. A diff does not specify what its paths are relative
    /// to, so any suffix of the path may match.
    pub fn has_file(&self, file: &Path) -> bool {
        let mut ends = file
            .ancestors()
            .filter_map(|top| file.strip_prefix(top).ok());
        self.files.contains(file) || ends.any(|end| self.files.contains(end))
    }
}

/// Reads a diff file. Returns `None` if it is too long.
fn read_diff(path: &Path) -> Result<Option<Vec<u8>>, SourceChangeError> {
    let mut diff = Vec::new();
    File::open(path)
        .and_then(|file| {
            text_reader(file)
                .take(MAX_DIFF_BYTES as u64 + 1)
                .read_to_end(&mut diff)
        })
        .map_err(|source| SourceChangeError::Read(path.into(), source))?;
    let is_header = |line: &[u8]| line.starts_with(b"+++ ") || line.starts_with(b"diff ");
    if !diff.is_empty() && !diff.split(|byte| *byte == b'\n').any(is_header) {
        return Err(SourceChangeError::NotADiff(path.into()));
    }
    Ok((diff.len() <= MAX_DIFF_BYTES).then_some(diff))
}

/// Returns the path in a diff's file header, without git's `a/` or `b/` prefix and diff's
/// timestamp.
fn path_in_header(text: &[u8]) -> PathBuf {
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

/// Returns the name before the first `(` in a hunk header, where diff repeats the signature of the
/// enclosing function.
fn function_name(line: &[u8]) -> &[u8] {
    let Some(end) = line.iter().position(|byte| *byte == b'(') else {
        return b"";
    };
    let mut words = line[..end].trim_ascii_end().rsplit(u8::is_ascii_whitespace);
    words.next().unwrap_or_default()
}

/// Splits text into words, including within identifiers: `JSArray_sortBy` yields `Array` and
/// `sort`.
pub fn words(mut text: &[u8]) -> impl Iterator<Item = &[u8]> {
    let next = move || {
        text = &text[text.iter().position(u8::is_ascii_alphabetic)?..];
        let capitals = text
            .iter()
            .take_while(|byte| byte.is_ascii_uppercase())
            .count();
        let lowercase = text[capitals..]
            .iter()
            .take_while(|byte| byte.is_ascii_lowercase())
            .count();
        // In a run of capitals followed by lower case, the last capital starts the next word.
        let length = if capitals > 1 && lowercase > 0 {
            capitals - 1
        } else {
            capitals + lowercase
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
        let change = SourceChange::parse(diff.as_bytes()).unwrap();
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
        assert!(SourceChange::parse(diff(MAX_FILES).as_bytes()).is_some());
        assert_eq!(SourceChange::parse(diff(MAX_FILES + 1).as_bytes()), None);
    }

    proptest! {
        #[test]
        fn any_diff_gives_words_of_small_letters(diff in r"((--- |\+\+\+ |@@|[-+])[a-cA-C/(\t é]{0,9}\n){0,9}") {
            let change = SourceChange::parse(diff.as_bytes()).unwrap();
            prop_assert!(change.words.keys().flatten().all(u8::is_ascii_lowercase));
        }
    }
}
