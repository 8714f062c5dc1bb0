//! What `--filter` asks about tests that the tree does not know: the caller finds it out.

use std::collections::{HashMap, HashSet};
use std::path::{Path, PathBuf};

/// Facts about tests from outside the tree.
#[derive(Clone, Debug, Default)]
pub struct FilterFacts {
    /// The [history keys](flotilla_messages::history_key) of the tests that failed or were flaky when they last ran, for
    /// `failed(last)`.
    pub failed: HashSet<u64>,
    /// The files that differ from those of each revision, for `changed(REVISION)`.
    pub changed: HashMap<String, ChangedFiles>,
}

/// Files that were changed. A test's files are its source and the files beside it that differ from it only in what
/// follows the name, such as `a.out` and `a-expected.txt` beside `a.js`.
#[derive(Clone, Debug, Default)]
pub struct ChangedFiles(HashSet<PathBuf>);

/// What names of files with expected output have before their extension, as in WebKit.
const EXPECTED: &str = "-expected";

impl ChangedFiles {
    /// Collects absolute paths.
    pub fn new(paths: impl IntoIterator<Item = PathBuf>) -> Self {
        let mut stems = HashSet::new();
        for path in paths {
            let stem = path.with_extension("");
            if let Some(name) = stem
                .file_name()
                .and_then(|name| name.to_str()?.strip_suffix(EXPECTED))
            {
                stems.insert(stem.with_file_name(name));
            }
            stems.insert(stem);
        }
        Self(stems)
    }

    /// True if any file of the test with this source was changed.
    pub fn has_test(&self, source: &Path) -> bool {
        self.0.contains(&source.with_extension(""))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tests_files_are_its_source_and_its_expected_output() {
        let changed = |path: &str| ChangedFiles::new([PathBuf::from(path)]);
        for path in ["/t/a.js", "/t/a.out", "/t/a-expected.txt"] {
            assert!(changed(path).has_test(Path::new("/t/a.js")), "{path}");
        }
        for path in ["/t/b.js", "/a.js", "/t/a/b.js", "/t/a.test.js"] {
            assert!(!changed(path).has_test(Path::new("/t/a.js")), "{path}");
        }
    }
}
