//! One of V8's own suites.

use std::path::PathBuf;
use std::sync::Arc;

use flotilla_messages::{Arg, Program};

use super::listed::ListedTest;
use super::wasm::FlagTables;
use crate::files::walk::{FileKey, WalkRules};
use crate::kind::RunFacts;
use crate::kind::{TestKey, VariantChoice};
use crate::kit::place::Place;
use crate::v8::V8Tree;
use crate::v8::dialect::{Judging, SuiteRules};

/// One of V8's own suites, with the data that its tests share.
#[derive(Debug)]
pub struct V8Suite {
    /// The facts that all tests of the run share.
    pub run: Arc<RunFacts>,
    /// The tree that the suite is in.
    pub tree: Arc<V8Tree>,
    /// The version's rules for this suite.
    pub rules: &'static SuiteRules,
    /// The suite's directory.
    pub dir: Place,
    /// The directories that contain the tests, in byte order, as V8 walks them.
    pub test_dirs: Vec<Place>,
    /// Rules that decide which files in [`Self::test_dirs`] are tests.
    pub walk: WalkRules,
    /// The tests that are not simply files; empty if each file is a test.
    pub listed: Vec<ListedTest>,
    /// The suite's program: runs every test that does not name a shell of its own.
    pub program: Program,
    /// The programs of tests that name a shell of their own, keyed by the shell's name.
    pub programs: Vec<(String, Program)>,
    /// The variants that the tests run in.
    pub variants: VariantChoice,
    /// The files before each test on its command line.
    pub before: Vec<Arg>,
    /// The file that follows [`Self::before`] when the number fuzzer runs the tests.
    pub number_fuzzer_file: Option<Arg>,
    /// The files after each test on its command line.
    pub after: Vec<Arg>,
    /// wasm-js and wasm-spec-tests: tables that map parts of test names to flags.
    pub flag_tables: FlagTables,
    /// Flags before those of a test's source, for tests that are not in [`Self::flag_tables`].
    pub source_flags: Vec<String>,
    /// test262: pairs of a feature and the flags that enable it.
    pub feature_flags: Vec<(String, String)>,
    /// test262: features whose tests are left out.
    pub skipped_features: Vec<String>,
}

impl V8Suite {
    /// Returns the path of the file that describes the suite to V8's runner.
    pub fn config_file(&self) -> PathBuf {
        self.dir.path().join("testcfg.py")
    }

    /// True if d8 runs the suite's tests.
    pub fn is_on_d8(&self) -> bool {
        self.rules.shell_flags.contains(&"--test")
    }

    /// True if a test's frontmatter decides which instances it has.
    pub fn has_frontmatter(&self) -> bool {
        self.rules.judging == Judging::Test262
    }

    /// Returns the listed test for a key, or `None` if the suite's tests are files.
    pub fn listed(&self, test: TestKey) -> Option<&ListedTest> {
        self.listed.get(usize::try_from(test.0).ok()?)
    }

    /// Returns the program that runs a test.
    pub fn program_of(&self, test: TestKey) -> &Program {
        let shell = self.listed(test).and_then(|test| test.shell.as_ref());
        let own = shell.and_then(|shell| self.programs.iter().find(|(name, _)| name == shell));
        own.map_or(&self.program, |(_, program)| program)
    }

    /// Returns the directory in [`Self::test_dirs`] that contains a test's file.
    pub fn dir_of(&self, key: FileKey) -> &Place {
        self.test_dirs
            .get(usize::from(key.dir))
            .unwrap_or(&self.dir)
    }

    /// Returns the path of a test's file relative to its test directory.
    pub fn file_name(&self, name: &str, key: FileKey) -> String {
        let extension = self
            .rules
            .extensions
            .get(usize::from(key.extension))
            .copied()
            .unwrap_or_default();
        format!("{name}{extension}")
    }

    /// Returns a test's file as an argument of the command line.
    pub fn file(&self, name: &str, key: FileKey) -> Arg {
        self.dir_of(key).arg(&self.file_name(name, key))
    }

    /// Returns the path of a test's file.
    pub fn path(&self, name: &str, key: FileKey) -> PathBuf {
        self.dir_of(key).path().join(self.file_name(name, key))
    }

    /// True if any test is run by the suite's own program.
    pub fn needs_its_program(&self) -> bool {
        // The suite's program is not needed if every test has a shell of its own.
        let nameless = self.rules.shell.is_empty();
        !nameless && (self.listed.is_empty() || self.listed.iter().any(|test| test.shell.is_none()))
    }
}
