//! The interface that every kind of suite implements.
//!
//! Once the tree's [`TreeLayout`] has provided the [`ProjectConfig`], a run uses a kind in three steps. A
//! [`SuiteLoader`] recognizes the suites of its kind and opens them. Each open suite is an [`OpenSuite`],
//! which lists its tests. Reading a test's source produces a [`PreparedTest`], which builds the
//! test case for each of its instances.
//!
//! To add a kind, implement these traits in a new folder and add its loader in `plan::project`.
//! Many suites need no new kind: a `suite.toml` can describe them.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::{fmt, fs};

use flotilla_messages::shell_words;

use crate::common::arg_dir::ArgDir;
use crate::common::error::OpenError;
use crate::expectations::{ExpectationsFile, StatusFile, StatusFileContext};
use crate::files::python::PythonScript;
use crate::files::select::{NameFilter, TestPattern, TestSelector};

mod project_config;
mod suite;
mod upstream_test;

pub use crate::common::layout::TreeLayout;
pub use project_config::{
    BuildInfo, BuildMode, Conventions, DEFAULT, EXHAUSTIVE, NamedLists, ProjectConfig,
    UpstreamPlanningRules, Variant, VariantTable, check_variant_name,
};
pub use suite::{
    CaseContext, EMPTY_SCRIPT, EngineProgram, InputScope, LocalOnlyReason, OpaqueTestKey,
    OpenSuite, PreparedTest, ProgramRole, ScoringMethod, SkipOrigin, SourceSkipReason, SourceText,
    Strictness, SuiteFlags, SuiteInfo, SuiteRequirements, TERM_GRACE, TestError, TestFile,
    TestFileError, TestFlags, TestModes, TestRef, VariantChoice,
};
pub use upstream_test::{UpstreamProperty, UpstreamTest, portable_arg};

/// Recognizes the suites of one kind by their directories, and prepares them for opening.
pub trait SuiteLoader: fmt::Debug + Send + Sync {
    /// Returns whether the directory `dir`, whose suite is called `name`, is a suite of this kind.
    fn recognizes(&self, dir: &Path, name: &str) -> bool;

    /// Returns the pattern for the tests selected by a user-supplied path inside such a suite, or
    /// `None` if it selects none.
    fn pattern(&self, dir: &Path, name: &str, typed: UserSuppliedPath<'_>) -> Option<TestPattern>;

    /// Returns what must be known about a suite of this kind before it is opened.
    ///
    /// # Errors
    /// An error in the files that describe the suite.
    fn candidate(&self, dir: PathBuf, name: &str) -> Result<RequestedSuite<'_>, OpenError>;

    /// Returns the selectors for a TESTS argument that uses syntax specific to this kind. `suites`
    /// are the tree's suites.
    fn selectors(&self, _text: &str, _suites: &[String]) -> Option<Vec<TestSelector>> {
        None
    }

    /// Validates a TESTS argument before it is resolved. Returns a warning if the upstream runner
    /// would ignore it.
    ///
    /// # Errors
    /// Fails if the argument is malformed by this kind's rules.
    fn check_typed(&self, _text: &str, _suites: &[String]) -> Result<Option<String>, OpenError> {
        Ok(None)
    }

    /// Suggests a selector, in this kind's syntax, for a word that matches no suite.
    fn nearest(&self, _word: &str, _suites: &[String]) -> Option<String> {
        None
    }
}

/// Returns whether `is_suite` holds for any entry in the directory `test_root`. It is called with
/// the entry's path and name.
pub fn any_suite(test_root: &Path, is_suite: impl Fn(&Path, &str) -> bool) -> bool {
    let mut entries = fs::read_dir(test_root).into_iter().flatten().flatten();
    entries.any(|entry| is_suite(&entry.path(), &entry.file_name().to_string_lossy()))
}

/// A path that the user typed.
#[derive(Clone, Copy, Debug)]
pub struct UserSuppliedPath<'a> {
    /// The path.
    pub path: &'a Path,
    /// The path relative to the suite's directory; empty for the directory itself.
    pub inside: &'a str,
    /// Whether the argument has the form of a printed name, `suite/name`. A test with that name
    /// then takes precedence over a file or directory with that path; otherwise the path takes
    /// precedence.
    pub is_name: bool,
}

/// What a path selects in a custom suite.
pub enum PathMatch {
    /// The tests that match any of these patterns.
    Inside(Vec<TestPattern>),
    /// The path is outside the suite's `dir`, but a record may still have it as its `file`.
    Unknown,
    /// Nothing.
    Outside,
}

/// Opens a suite. Fails if one of the suite's files is invalid, or if its tests cannot be listed.
pub type OpenSuiteFn<'a> = Box<dyn FnOnce(&OpenContext<'_>) -> Result<OpenedSuite, OpenError> + 'a>;

/// A suite that was requested, before it is opened.
pub struct RequestedSuite<'a> {
    /// The suite's name.
    pub name: String,
    /// The suite's directory.
    pub dir: PathBuf,
    /// Whether the suite needs a build, even in a run that uses another engine, and there is none
    /// or its tests are not in it.
    pub lacks_build: bool,
    /// A variant in which the tests run even if it is not selected.
    pub forced_variant: Option<String>,
    /// Opens the suite.
    pub open: OpenSuiteFn<'a>,
}

/// The context that a kind needs to open a suite.
#[derive(Debug)]
pub struct OpenContext<'a> {
    /// The suite's name.
    pub name: &'a str,
    /// The suite's directory.
    pub dir: ArgDir,
    /// The context in which the suite's expectations are read.
    pub file_context: StatusFileContext<'a>,
    /// Whether the suite was selected only through groups or patterns, not by name. Tests whose
    /// programs are not built are then skipped.
    pub by_group: bool,
    /// Whether all tests of the suite were requested.
    pub is_whole: bool,
    /// The selected tests. A suite may omit the others.
    pub filter: &'a NameFilter,
    /// The index of [`RequestedSuite::forced_variant`] among the run's variants.
    pub forced_variant: Option<usize>,
}

/// The result of opening a suite.
#[derive(Debug, Default)]
pub struct OpenedSuite {
    /// The suite, or `None` if its program is not built or it is rejected.
    pub suite: Option<Box<dyn OpenSuite>>,
    /// Why the suite is rejected, including its name. The other suites still run, but the run
    /// fails.
    pub refused: Option<String>,
    /// The suite's status file.
    pub status: StatusFile,
    /// Additional expectations from the suite's directory. Later files override earlier ones.
    pub more: Vec<ExpectationsFile>,
    /// Programs that are not built, and whose tests are therefore skipped.
    pub missing: Vec<MissingProgram>,
    /// Warnings for the user.
    pub warnings: Vec<String>,
    /// Warnings about what was not understood in a tree that matches no known version.
    pub not_understood: Vec<String>,
    /// Code that determines the suite's tests and is not fully recognized. If set, the upstream
    /// runner is queried.
    pub unknown: Option<UnrecognizedPython>,
    /// The name of code that judges the suite's output and matches no known version. Querying the
    /// upstream runner cannot help with this.
    pub unknown_judging: Option<String>,
}

/// Python code in a tree that differs from all verified versions.
#[derive(Debug)]
pub struct UnrecognizedPython {
    /// The file or directory, relative to the root.
    pub path: PathBuf,
    /// Set if the code cannot even be approximated, with the reason. The suite is then rejected
    /// unless the upstream runner can be queried.
    pub unreadable: Option<String>,
}

/// A query to the upstream runner.
pub struct UpstreamQuery {
    /// The runner, relative to the root.
    pub runner: &'static str,
    /// The script that performs the query. Its arguments are a comma-separated list of suites to
    /// exclude, followed by [`Self::args`].
    pub script: PythonScript,
    /// The runner's options and test arguments that are equivalent to this run's.
    pub args: Vec<OsString>,
    /// Test arguments that may be too many for a command line. If there are any, the script's last
    /// argument is a JSON file with them.
    pub selections: Vec<String>,
    /// Whether the tree has a build, without which the runner lists nothing.
    pub is_built: bool,
    /// Whether the script's last line is `listed N`, which shows that its listing is complete.
    pub ends_with_count: bool,
    /// The suites for which the runner may list too many tests, because it cannot select just the
    /// requested ones.
    pub widened: Vec<String>,
}

/// A program that tests need and that is not built.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct MissingProgram {
    /// The suite whose tests need it.
    pub suite: String,
    /// The program's path, relative to the root.
    pub program: String,
    /// The ninja target that builds it.
    pub target: String,
    /// The build's directory, relative to the root.
    pub dir: String,
}

impl MissingProgram {
    /// Formats the suites that need these programs: `cctest, fuzzer`.
    pub fn suite_list(missing: &[Self]) -> String {
        let suites = BTreeSet::from_iter(missing.iter().map(|program| program.suite.as_str()));
        Vec::from_iter(suites).join(", ")
    }

    /// Returns the command that builds these programs: `ninja -C out/x64.release cctest d8`.
    pub fn build_command(missing: &[Self]) -> String {
        let mut targets = BTreeMap::<&str, BTreeSet<&str>>::new();
        for program in missing {
            targets
                .entry(&program.dir)
                .or_default()
                .insert(&program.target);
        }
        let mut commands = Vec::new();
        for (dir, targets) in targets {
            let argv = Vec::from_iter(["ninja", "-C", dir].into_iter().chain(targets));
            commands.push(String::from_utf8_lossy_owned(shell_words::words(&argv)));
        }
        commands.join(" && ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_programs_share_one_command() {
        let missing = [
            ("fuzzer", "out/a b", "json_fuzzer"),
            ("fuzzer", "out/a b", "wasm_fuzzer"),
            ("cctest", "out/c", "cctest"),
        ]
        .map(|(suite, dir, target)| MissingProgram {
            suite: suite.into(),
            program: format!("{dir}/{target}"),
            target: target.into(),
            dir: dir.into(),
        });
        assert_eq!(MissingProgram::suite_list(&missing), "cctest, fuzzer");
        assert_eq!(
            MissingProgram::build_command(&missing),
            "ninja -C 'out/a b' json_fuzzer wasm_fuzzer && ninja -C out/c cctest"
        );
    }
}
