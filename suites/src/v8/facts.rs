//! The facts that all tests of a run share: version, build, the tree's tables, flags and time limit.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use flotilla_messages::case::normalize;
use flotilla_messages::{Arg, Expectation, Judge, Outcome, Program};
use flotilla_os::ReadRoot;

use super::build::{Build, config_of};
use super::dialect::{Detected, Dialect, Layout, Predictable, Property, detect, has_harness};
use super::flags::{base_timeout, extra_flags, mode_flags, split};
pub use super::sanitizers::SYMBOLIZER;
use super::tables::Tables;
use super::{newer_tables, sanitizers};
use crate::kind::Missing;
use crate::kit::error::OpenError;
use crate::kit::options::{Options, Shell};
use crate::kit::search_path::on_path;

/// The shell that the built-in shell stands in for.
pub const D8: &str = "d8";
/// The interpreter of Python tests, found in PATH.
pub const PYTHON: &str = "python3";

/// The facts about the tree and its build from which [`RunFacts`] are derived.
#[derive(Debug)]
pub struct TreeFacts {
    /// The detected version and its rules.
    pub detected: Detected,
    /// The build.
    pub build: Build,
    /// The tree's tables of variants, groups and flags.
    pub tables: Tables,
    /// Whether the tree has a runner of its own.
    pub has_runner: bool,
}

impl TreeFacts {
    /// Reads the tree and the build that the options select.
    ///
    /// # Errors
    /// A problem with the build's configuration or the tree's tables, or a test262 checkout without its harness.
    pub fn read(options: &Options) -> Result<Self, OpenError> {
        let root = &options.root;
        let has_runner =
            root.join("tools/testrunner").is_dir() || root.join("tools/run-tests.py").is_file();
        // Without a runner in the tree, the build's configuration may show the version.
        let config = if has_runner { None } else { config_of(options) };
        let detected = detect(root, config.as_deref());
        if detected.dialect.layout == Layout::Bare && !has_harness(root) {
            return Err(OpenError::NoHarness(root.to_path_buf()));
        }
        let build = Build::read(options, &detected.dialect, detected.newer)?;
        let tables = if detected.newer && has_runner {
            newer_tables::read(options, &detected.dialect, build.mode)
        } else {
            Tables::read(root, &detected.dialect, options.framework)?
        };
        Ok(Self {
            detected,
            build,
            tables,
            has_runner,
        })
    }

    /// Returns whether the build runs tests only in the default variant, even if other variants were requested. In V8 3
    /// to 5, builds with sanitizers may still run in variants that were named.
    pub fn runs_default_only(&self, options: &Options) -> bool {
        let build = &self.build;
        let named = !matches!(options.variants.as_deref(), None | Some("exhaustive"));
        match self.detected.dialect.layout {
            Layout::Configured | Layout::Bare | Layout::Node => {
                build.has(Property::Predictable) || build.has(Property::Msan)
            }
            Layout::PerMode => {
                let sanitized = build.has(Property::Msan) || build.has(Property::Tsan);
                build.has(Property::Predictable) || !named && sanitized
            }
        }
    }
}

/// The facts that all tests of a run share.
#[derive(Debug)]
pub struct RunFacts {
    /// The options that the tree was opened with.
    pub options: Options,
    /// The detected version and its rules.
    pub detected: Detected,
    /// The rules of the version.
    pub dialect: Dialect,
    /// The build.
    pub build: Build,
    /// The tree's tables of variants, groups and flags.
    pub tables: Tables,
    /// Whether the tree has a runner of its own.
    pub has_runner: bool,
    /// The words before every command (`--command-prefix`).
    pub prefix: Vec<String>,
    /// The flags of the build's mode and of the runner.
    pub mode_flags: Vec<String>,
    /// `--extra-flags`, and the flags that other options and the build add to them.
    pub extra_flags: Vec<String>,
    /// Flags after [`Self::extra_flags`] for tests that d8 runs.
    pub extra_d8_flags: Vec<String>,
    /// The environment variables for sanitizers, by name.
    pub sanitizer_env: BTreeMap<String, String>,
    /// The time limit in seconds, with all factors that do not depend on the test.
    pub base_timeout: f64,
    /// Each test asks this.
    is_predictable: bool,
}

impl RunFacts {
    /// Derives the facts from the options and the ground.
    ///
    /// # Errors
    /// An option with an open quote.
    pub fn new(options: Options, ground: TreeFacts) -> Result<Self, OpenError> {
        let TreeFacts {
            detected,
            build,
            tables,
            has_runner,
        } = ground;
        let dialect = &detected.dialect;
        let (extra_flags, extra_d8_flags) = extra_flags(&options, &build, &tables, dialect)?;
        let prefix = split("--command-prefix", &options.command_prefix)?;
        Ok(Self {
            sanitizer_env: sanitizers::environment(&build, &options, dialect),
            base_timeout: base_timeout(&options, &build, &tables, dialect),
            is_predictable: build.has(Property::Predictable),
            mode_flags: mode_flags(&build, &tables, dialect),
            options,
            dialect: *dialect,
            detected,
            build,
            tables,
            has_runner,
            prefix,
            extra_flags,
            extra_d8_flags,
        })
    }

    /// Returns the tree's root.
    pub fn root(&self) -> &ReadRoot {
        &self.options.root
    }

    /// Returns the directory of the suites.
    pub fn test_root(&self) -> PathBuf {
        self.root().join(
            self.options
                .test_root
                .as_deref()
                .unwrap_or(Path::new("test")),
        )
    }

    /// Whether the build is a predictable one.
    pub fn is_predictable(&self) -> bool {
        self.is_predictable
    }

    /// Returns the program that a shell's name stands for.
    pub fn program(&self, shell: &str) -> Program {
        program(&self.options, &self.build, &self.dialect, shell)
    }

    /// Returns the missing program of `shell` if its file does not exist.
    pub fn missing(&self, suite: &str, shell: &str) -> Option<Missing> {
        let Program::Shell(path) = self.program(shell) else {
            return None;
        };
        let there = PathBuf::from(path.resolve(self.root())).exists();
        // Python is not part of the build, so ninja has no target for it.
        (!there && shell != PYTHON).then(|| Missing {
            suite: suite.to_owned(),
            program: path.relative(),
            target: shell.to_owned(),
            dir: self.build_place(),
        })
    }

    /// Returns the build's directory, relative to the root.
    pub fn build_place(&self) -> String {
        let dir = self.build.dir.as_deref().unwrap_or(Path::new(""));
        dir.strip_prefix(self.root())
            .unwrap_or(dir)
            .display()
            .to_string()
    }

    /// Returns how a predictable build judges tests of V8 and of test262, regardless of the suite's own judge and the
    /// status file. `None` if the build is not predictable.
    pub fn as_predictable(&self) -> Option<(Judge, Expectation)> {
        let required = self.dialect.predictable != Predictable::All;
        self.is_predictable().then(|| {
            (
                Judge::Allocations { required },
                Expectation {
                    outcomes: vec![Outcome::Pass],
                    reason: None,
                    doubt: None,
                },
            )
        })
    }
}

/// Returns the program that a shell's name stands for. An engine chosen by `--shell` stands in for the dialect's
/// shell only.
pub fn program(options: &Options, build: &Build, dialect: &Dialect, shell: &str) -> Program {
    let root = &options.root;
    if shell == PYTHON {
        return Program::Shell(Arg::Text(on_path(shell)));
    }
    let is_main = shell == dialect.shell;
    let dir = match (&options.shell, &options.shell_dir) {
        (Shell::Builtin, _) if is_main => return Program::Builtin,
        (Shell::Path(path), _) if is_main => {
            return Program::Shell(Arg::below(root, &normalize(&root.join(path))));
        }
        (_, Some(dir)) => Some(root.join(dir)),
        (_, None) => build.dir.clone(),
    };
    match dir {
        Some(dir) => Program::Shell(Arg::below(root, &normalize(&dir.join(shell)))),
        None if is_main => Program::Builtin,
        None => Program::Shell(Arg::Text(shell.into())),
    }
}
