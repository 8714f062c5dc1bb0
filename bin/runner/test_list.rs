//! `--test-list`: further TESTS from a file (V8 15.6 `base_runner.py`, `_parse_test_args`).

#![allow(
    clippy::disallowed_methods,
    reason = "the user names these files, which may be pipes or devices"
)]

use std::io;
use std::path::{Path, PathBuf};

/// Why a list of tests cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum TestListError {
    /// The file is missing, unreadable or not UTF-8.
    #[error("--test-list: cannot read {}: {source}", .path.display())]
    Read { path: PathBuf, source: io::Error },
    /// The file has only comments and blank lines.
    #[error("--test-list: {} names no test", .0.display())]
    Empty(PathBuf),
}

/// The tests that a file names.
#[derive(Debug)]
pub struct TestList {
    path: PathBuf,
    /// Each test with the number of its line, from 1.
    pub tests: Vec<(usize, String)>,
}

impl TestList {
    /// Reads a file with one of TESTS on each line. Blank lines, and everything from a `#` on, are ignored.
    ///
    /// # Errors
    /// The file cannot be read. Or it is empty and `is_alone`, without other TESTS: V8's runner then runs all tests.
    pub fn read(path: &Path, is_alone: bool) -> Result<Self, TestListError> {
        let text = std::fs::read_to_string(path).map_err(|source| TestListError::Read {
            path: path.into(),
            source,
        })?;
        let lines = text
            .lines()
            .map(|line| line.split('#').next().unwrap_or_default().trim().to_owned());
        let tests: Vec<(usize, String)> = (1..)
            .zip(lines)
            .filter(|(_, test)| !test.is_empty())
            .collect();
        if tests.is_empty() {
            let error = TestListError::Empty(path.into());
            if is_alone {
                return Err(error);
            }
            notice!("runner: warning: {error}");
        }
        Ok(Self {
            path: path.into(),
            tests,
        })
    }

    /// Returns `FILE:LINE: TEST` for each line whose test or suite is among these unknown ones.
    pub fn places(&self, unknown: &[String]) -> Vec<String> {
        let is_unknown = |test: &str| {
            let test = test.strip_prefix("./").unwrap_or(test);
            unknown
                .iter()
                .any(|name| test == name || test.split('/').next() == Some(name))
        };
        let lines = self.tests.iter().filter(|(_, test)| is_unknown(test));
        lines
            .map(|(line, test)| format!("{}:{line}: {test}", self.path.display()))
            .collect()
    }
}
