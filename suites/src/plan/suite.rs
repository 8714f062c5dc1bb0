//! Defines a selected suite of the tree.

use crate::expectations::{Expectations, Subject};
use crate::files::select::NameFilter;
use crate::kind::{SuiteKind, TestKey};

/// A selected suite, with the data that its tests share.
#[derive(Debug)]
pub struct Suite {
    /// The suite's name, which is also the name of its directory.
    pub name: String,
    /// The expectations for the suite's tests.
    pub status: Expectations,
    /// The filter that takes the selected tests.
    pub filter: NameFilter,
    /// The suite as its kind implements it.
    pub kind: Box<dyn SuiteKind>,
    /// Why the results of all its tests are doubtful: a table of the suite or of the tree was not understood.
    pub doubt: Option<String>,
}

impl Suite {
    /// Returns a test of the suite as its expectations know it.
    pub fn subject<'a>(&'a self, name: &'a str, key: TestKey) -> Subject<'a> {
        Subject {
            name,
            file: self.kind.file(key),
        }
    }

    /// Calls `visit` for the suite's tests, selected or not, in the directories that `enter` accepts and that can be read.
    pub fn visit(&self, enter: &dyn Fn(&str) -> bool, visit: &mut dyn FnMut(&str, TestKey)) {
        // If the directory has selected tests, the user gets this error when they are looked for.
        if let Err(error) = self.kind.tests(enter, visit, &mut Vec::new()) {
            log::debug!("not all tests of {} are known: {error}", self.name);
        }
    }

    /// Returns whether the suite has a test of this name, selected or not. Looks only into the directories above it.
    pub fn has_test(&self, name: &str) -> bool {
        let mut found = false;
        let enter = |dir: &str| name.starts_with(dir);
        self.visit(&enter, &mut |test, _| found |= test == name);
        found
    }

    /// Returns the names of all tests of the suite, whether selected or not, as far as its directories can be read.
    pub fn all_names(&self) -> Vec<String> {
        let mut names = Vec::new();
        self.visit(&|_| true, &mut |name, _| names.push(name.to_owned()));
        names
    }
}
