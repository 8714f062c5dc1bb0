//! The interface that every kind of suite implements.
//!
//! A run meets a kind in three steps, after the tree's [`Layout`] has provided the [`RunFacts`]. A [`Loader`] recognizes
//! the suites of its kind and opens them. Each open suite is a [`SuiteKind`], which names its tests. A test whose source
//! was read is a [`PreparedTest`], which makes the test case of each of its instances.
//!
//! To add a kind, implement these traits in a new folder and add its loader in `plan::project`. Many suites need no new
//! kind: a `suite.toml` can describe them.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::{fmt, fs};

use crate::expectations::{EntryFile, Reading, StatusFile};
use crate::files::python::PythonScript;
use crate::files::select::{NameFilter, Pattern, Selector};
use crate::kit::error::OpenError;
use crate::kit::place::Place;

mod facts;
mod own_test;
mod suite;

pub use facts::{
    Build, Conventions, DEFAULT, EXHAUSTIVE, Layout, Lists, Mode, RunFacts, TreeRules, Variant,
    Variants, check_variant_name, program_at,
};
pub use own_test::{OwnTest, portable_arg};
pub use suite::{
    Bound, CaseContext, EMPTY, Engine, FileError, Needs, OwnFlags, PreparedTest, Scoring,
    SkippedByHost, Source, Strictness, SuiteInfo, SuiteKind, TERM_GRACE, TestError, TestFile,
    TestFlags, TestKey, TestRef, VariantChoice,
};

/// Recognises the suites of one kind by their directories, and prepares them for opening.
pub trait Loader: fmt::Debug + Send + Sync {
    /// Returns whether the directory `dir`, whose suite is called `name`, is a suite of this kind.
    fn recognizes(&self, dir: &Path, name: &str) -> bool;

    /// Returns the pattern for the tests that a typed path in such a suite's directory selects, or `None` if it selects
    /// none.
    fn pattern(&self, dir: &Path, name: &str, typed: Typed<'_>) -> Option<Pattern>;

    /// Returns what must be known about a suite of this kind before it is opened.
    ///
    /// # Errors
    /// An error in the files that describe the suite.
    fn choose(&self, dir: PathBuf, name: &str) -> Result<Candidate<'_>, OpenError>;

    /// Returns the selectors for one of TESTS that has a form of this kind's own. `suites` are those of the tree.
    fn selectors(&self, _text: &str, _suites: &[String]) -> Option<Vec<Selector>> {
        None
    }

    /// Looks at one of TESTS before it is resolved. Returns a warning if the tree's own runner ignores it.
    ///
    /// # Errors
    /// The text is malformed by this kind's rules.
    fn check_typed(&self, _text: &str, _suites: &[String]) -> Result<Option<String>, OpenError> {
        Ok(None)
    }

    /// Returns what a word that names no suite may have been meant to select, in a form of this kind's own.
    fn nearest(&self, _word: &str, _suites: &[String]) -> Option<String> {
        None
    }
}

/// Returns whether `is_suite` holds for any entry of the directory `suites`. It gets the entry's path and name.
pub fn any_suite(suites: &Path, is_suite: impl Fn(&Path, &str) -> bool) -> bool {
    let mut entries = fs::read_dir(suites).into_iter().flatten().flatten();
    entries.any(|entry| is_suite(&entry.path(), &entry.file_name().to_string_lossy()))
}

/// A path that the user typed.
#[derive(Clone, Copy, Debug)]
pub struct Typed<'a> {
    /// The path.
    pub path: &'a Path,
    /// The path relative to the suite's directory; empty for the directory itself.
    pub inside: &'a str,
    /// True if the text has the form of a printed name, `suite/name`. A test of that name then wins over a file or a
    /// directory with that path; otherwise they win.
    pub is_name: bool,
}

/// Opens a suite. Most kinds need only a function for that.
pub trait Open {
    /// Returns the variants that the suite's tests name themselves. This is called first, because expectations are read for
    /// the variants of the run. Only the tests that `filter` matches need to be looked at.
    ///
    /// # Errors
    /// The tests cannot be listed.
    fn named_variants(&mut self, _filter: &NameFilter) -> Result<Vec<String>, OpenError> {
        Ok(Vec::new())
    }

    /// Opens the suite.
    ///
    /// # Errors
    /// An invalid file of the suite, or a failure to list its tests.
    fn open(self: Box<Self>, opening: &Opening<'_>) -> Result<Opened, OpenError>;
}

impl<F: FnOnce(&Opening<'_>) -> Result<Opened, OpenError>> Open for F {
    fn open(self: Box<Self>, opening: &Opening<'_>) -> Result<Opened, OpenError> {
        self(opening)
    }
}

/// A suite that was requested, before it is opened.
pub struct Candidate<'a> {
    /// The suite's name.
    pub name: String,
    /// The suite's directory.
    pub dir: PathBuf,
    /// True if the suite cannot run without a build, even in a run that uses another engine.
    pub needs_build: bool,
    /// A variant in which the tests run even if it is not selected.
    pub also: Option<String>,
    /// Opens the suite.
    pub open: Box<dyn Open + 'a>,
}

/// Inputs for opening a suite that its kind does not know itself.
#[derive(Debug)]
pub struct Opening<'a> {
    /// The suite's name.
    pub name: &'a str,
    /// The suite's directory.
    pub dir: Place,
    /// The context in which the suite's expectations are read.
    pub reading: Reading<'a>,
    /// True if only groups selected the suite, not its name. Tests whose programs are not built are then left out.
    pub by_group: bool,
    /// True if all tests of the suite were requested.
    pub is_whole: bool,
    /// The index of [`Candidate::also`] among the run's variants.
    pub also: Option<usize>,
}

/// A suite after opening.
#[derive(Debug, Default)]
pub struct Opened {
    /// The suite; `None` if its program is not built, or if it is refused.
    pub suite: Option<Box<dyn SuiteKind>>,
    /// Why it is refused, with its name. The other suites run, but the run fails.
    pub refused: Option<String>,
    /// The suite's own status file.
    pub status: StatusFile,
    /// Further expectations from the suite's directory; later files override earlier ones.
    pub more: Vec<EntryFile>,
    /// Programs that are not built and whose tests are left out.
    pub missing: Vec<Missing>,
    /// Warnings for the user.
    pub warnings: Vec<String>,
    /// Warnings about what was not understood in a tree that is newer than the known versions.
    pub not_understood: Vec<String>,
    /// Code that decides on the suite's tests, and that is not known in full. The tree's own runner is asked then.
    pub unknown: Option<UnknownCode>,
    /// The name of code that judges the suite's output, and is of no known version. No runner can be asked about that.
    pub unknown_judging: Option<String>,
}

/// Python of a tree that differs from all versions that were verified.
#[derive(Debug)]
pub struct UnknownCode {
    /// The file or directory, relative to the root.
    pub path: PathBuf,
    /// Why not even a guess is possible, if it is not. Without an answer of the runner, the suite is refused then.
    pub unreadable: Option<String>,
}

/// A question to a tree's own runner.
pub struct RunnerQuery {
    /// The runner, relative to the root.
    pub runner: &'static str,
    /// The script that asks it. It takes the suites to leave out, separated by commas, and then [`Self::args`].
    pub script: PythonScript,
    /// The runner's options and tests that mean the same as those of the run.
    pub args: Vec<OsString>,
    /// Whether the tree has the build without which the runner lists nothing.
    pub is_built: bool,
    /// The suites of which the runner lists all tests, because it has no way to select the requested ones.
    pub widened: Vec<String>,
}

/// A program that tests need and that is not built.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Missing {
    /// The suite whose tests need it.
    pub suite: String,
    /// The program's path, relative to the root.
    pub program: String,
    /// The ninja target that builds it.
    pub target: String,
    /// The build's directory, relative to the root.
    pub dir: String,
}

/// Formats as `cctest: out/x64.release/cctest is not built (ninja -C out/x64.release cctest)`.
impl fmt::Display for Missing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            suite,
            program,
            target,
            dir,
        } = self;
        write!(
            f,
            "{suite}: {program} is not built (ninja -C {dir} {target})"
        )
    }
}
