//! Describes a tree for the user.

use std::collections::BTreeSet;
use std::path::PathBuf;

use flotilla_messages::Program;

use crate::kit::options::{Options, Shell};
use crate::plan::kinds::has_only_custom_suites;
use crate::v8::build::Build;
use crate::v8::dialect::Detected;
use crate::v8::facts::{RunFacts, TreeFacts, program};

/// A description of a tree for the user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Description {
    /// Directory of the build, if there is one.
    pub build_dir: Option<PathBuf>,
    /// Architecture, such as `x64`.
    pub arch: String,
    /// `release`, `debug` or `release+dchecks`.
    pub mode: String,
    /// True if architecture and mode mean something: in V8's trees, and where options name them.
    pub has_product: bool,
    /// Options of the build, as V8's runner prints them.
    pub detected: Vec<String>,
    /// Selected variants, in the order they run.
    pub variants: Vec<String>,
    /// Programs that run the tests, separated by commas: paths relative to the root, or `built-in shell`.
    pub engine: String,
    /// The engine that runs scripts, or words for a tree whose suites all name their own programs. It identifies the build
    /// in the records of runs.
    pub main_engine: String,
    /// Selected suites, in order.
    pub suites: Vec<String>,
    /// Version whose rules apply, such as `V8 9.2`, with the tree's own version in parentheses if it differs.
    pub dialect: String,
    /// True if nothing in the tree states a version, so that the rules are assumed.
    pub assumed: bool,
}

impl Description {
    /// Returns the name that distinguishes the build from others, such as `x64.release`.
    pub fn product(&self) -> String {
        format!("{}.{}", self.arch, self.mode)
    }

    /// Describes a tree without looking at its suites.
    pub(crate) fn of_ground(options: &Options, ground: &TreeFacts) -> Self {
        let shell = program(
            options,
            &ground.build,
            &ground.detected.dialect,
            ground.detected.dialect.shell,
        );
        Self {
            has_product: has_product(options, ground.has_runner, &ground.detected, &ground.build),
            build_dir: existing_dir(&ground.build),
            arch: ground.build.arch.clone(),
            mode: ground.build.mode.label().into(),
            detected: ground.build.detected(),
            variants: Vec::new(),
            engine: shown(&shell),
            main_engine: main_engine(options, &shell),
            suites: Vec::new(),
            dialect: ground.detected.to_string(),
            assumed: ground.detected.assumed,
        }
    }

    /// Describes a tree whose suites were opened: takes their names, the selected variants, and the programs of the
    /// tests.
    pub(crate) fn of_run<'a>(
        run: &RunFacts,
        suites: impl Iterator<Item = &'a str>,
        variants: impl Iterator<Item = &'a str>,
        programs: impl Iterator<Item = &'a Program>,
    ) -> Self {
        let engines: BTreeSet<String> = programs.map(shown).collect();
        Self {
            has_product: has_product(&run.options, run.has_runner, &run.detected, &run.build),
            build_dir: existing_dir(&run.build),
            arch: run.build.arch.clone(),
            mode: run.build.mode.label().into(),
            detected: run.build.detected(),
            variants: variants.map(String::from).collect(),
            engine: match engines.into_iter().collect::<Vec<_>>().join(", ") {
                // Custom suites whose tests are programs.
                none if none.is_empty() => "programs of their own".into(),
                engines => engines,
            },
            main_engine: main_engine(&run.options, &run.program(run.dialect.shell)),
            suites: suites.map(String::from).collect(),
            dialect: run.detected.to_string(),
            assumed: run.detected.assumed,
        }
    }
}

/// Returns the directory of a build, unless it is only where one was looked for: records must not create it.
fn existing_dir(build: &Build) -> Option<PathBuf> {
    build.dir.clone().filter(|dir| dir.is_dir())
}

/// Returns whether architecture and mode mean something to the tests: V8's status files depend on them.
fn has_product(options: &Options, has_runner: bool, detected: &Detected, build: &Build) -> bool {
    let is_v8 = has_runner || detected.version.is_some() || build.config.is_some();
    is_v8 || options.arch.is_some() || options.mode.is_some()
}

/// Names the engine that runs scripts. `shell` is what would run them.
fn main_engine(options: &Options, shell: &Program) -> String {
    match options.shell {
        Shell::FromTree if has_only_custom_suites(&options.root) => "custom suites".into(),
        _ => shown(shell),
    }
}

/// Formats a program for display.
fn shown(program: &Program) -> String {
    match program {
        Program::Builtin => "built-in shell".into(),
        Program::Shell(path) => path.relative(),
    }
}
