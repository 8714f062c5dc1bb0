//! Describes a tree for the user, and names its build for the history.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use flotilla_messages::TestProgram;

use super::project::Project;
use super::tree::TestTree;
use crate::build::{BuildNames, BuildSelection};
use crate::common::error::OpenError;
use crate::common::options::TreeOptions;
use crate::interface::{ProjectConfig, TreeLayout};

/// A description of a tree for the user.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TreeDescription {
    /// Directory of the build, if there is one.
    pub build_dir: Option<PathBuf>,
    /// The build directory relative to the root, even if it does not exist. Empty without a build.
    pub relative_build_dir: String,
    /// The build's names in the history.
    pub build: BuildNames,
    /// The options that select the build.
    pub selection: BuildSelection,
    /// Architecture, such as `x64`.
    pub arch: String,
    /// `release`, `debug` or `release+dchecks`.
    pub mode: String,
    /// Whether the architecture and mode are meaningful, as they are in V8 trees and whenever
    /// options specify them.
    pub has_product: bool,
    /// Options of the build, as V8's runner prints them.
    pub detected: Vec<String>,
    /// The selected variants that a suite runs in, in order.
    pub variants: Vec<String>,
    /// The programs that run the tests, for display only: a comma-separated list of paths relative
    /// to the root, or `built-in shell`.
    pub engine: String,
    /// Each of those programs. The engine is the first, if a selected suite uses it.
    pub programs: Vec<String>,
    /// The engine that runs scripts, unless all suites specify their programs.
    pub main_engine: Option<String>,
    /// Selected suites, in order.
    pub suites: Vec<String>,
    /// The version whose rules apply, such as `V8 9.2`, with the tree's actual version in
    /// parentheses if it differs. `None` in a plain project.
    pub version: Option<String>,
    /// The layout of the tree.
    pub layout: TreeLayout,
    /// Whether all suites of the tree are custom ones.
    pub has_only_custom_suites: bool,
}

impl TreeDescription {
    /// Returns the name that distinguishes the build from others, such as `x64.release`.
    pub fn product(&self) -> String {
        format!("{}.{}", self.arch, self.mode)
    }

    /// Names the first program, counts the others in its directory, and names those elsewhere.
    pub fn brief_programs(&self) -> String {
        let Some((first, others)) = self.programs.split_first() else {
            return self.engine.clone();
        };
        let dir = Path::new(first).parent();
        let (beside, elsewhere): (Vec<_>, Vec<_>) = others
            .iter()
            .map(String::as_str)
            .partition(|program| Path::new(program).parent() == dir);
        if elsewhere.len() >= MAX_NAMED_PROGRAMS {
            return self.engine.clone();
        }
        let start = match beside[..] {
            [] => first.clone(),
            [only] => format!("{first}, {only}"),
            _ => format!("{first} and {} other programs beside it", beside.len()),
        };
        Vec::from_iter([start.as_str()].into_iter().chain(elsewhere)).join(", ")
    }

    /// Returns a label for each build of a run: its architecture and mode, plus its directory if
    /// those are not unique.
    pub fn labels(trees: &[Self]) -> Vec<String> {
        let label = |tree: &Self| {
            let product = tree.product();
            let is_ambiguous = trees
                .iter()
                .filter(|other| other.product() == product)
                .count()
                > 1;
            if is_ambiguous && !tree.relative_build_dir.is_empty() {
                format!("{product} {}", tree.relative_build_dir)
            } else {
                product
            }
        };
        trees.iter().map(label).collect()
    }

    /// Describes a tree and its build. Reads no suites, so the test selection has no effect.
    ///
    /// # Errors
    /// Any problem with the build's configuration or the tree's tables.
    pub fn read(mut options: TreeOptions) -> Result<Self, OpenError> {
        // A description depends on neither the tables nor the test commands, so avoid running
        // Python to evaluate them.
        options.listings.runner = None;
        options.extra_flags.clear();
        options.command_prefix.clear();
        Ok(Self::new(&Project::read_without_binaries(options)?))
    }

    pub(super) fn new(project: &Project) -> Self {
        let run = &project.run;
        let ProjectConfig {
            options,
            build,
            programs,
            ..
        } = &**run;
        let engine = shown(&run.engine());
        let needs_no_engine = !programs.has_named_engine() && project.has_only_custom_suites();
        let main_engine = (!needs_no_engine).then(|| engine.clone());
        let has_product = run.rules.has_product || options.arch.is_some() || options.mode.is_some();
        let product = has_product.then(|| format!("{}.{}", build.arch, build.mode.label()));
        let uses_engine = project.may_use_engine();
        let identifying =
            (!needs_no_engine).then(|| shown(&programs.identifying_engine(uses_engine)));
        let names = BuildNames {
            name: programs.name(
                identifying.as_deref(),
                product.as_deref(),
                build.dir.as_deref(),
                &build.detected,
            ),
            binary_names: programs.binary_names(options),
        };
        Self {
            has_product,
            // The directory may not exist. Run records are written into it, which would create it,
            // so report `None` in that case.
            build_dir: build.dir.clone().filter(|dir| dir.is_dir()),
            relative_build_dir: run.relative_build_dir(),
            build: names,
            selection: programs
                .selection(uses_engine, || project.may_any_custom_suite_use("outdir")),
            arch: build.arch.clone(),
            mode: build.mode.label().into(),
            detected: build.detected.clone(),
            variants: Vec::new(),
            programs: Vec::new(),
            main_engine,
            engine,
            suites: Vec::new(),
            version: run.version.clone(),
            layout: run.rules.layout,
            has_only_custom_suites: project.has_only_custom_suites(),
        }
    }
}

/// Above this many programs, only their number is shown. Each test record in a suite may use a
/// different program.
const MAX_NAMED_PROGRAMS: usize = 20;

impl TestTree {
    /// Returns a description of this tree and of the selected tests.
    pub fn description(&self) -> TreeDescription {
        let engines: BTreeSet<String> = self.programs().map(shown).collect();
        let of_project = TreeDescription::new(&self.project);
        let mut programs = Vec::from_iter(engines.iter().cloned());
        programs.sort_by_key(|program| *program != of_project.engine);
        TreeDescription {
            programs,
            variants: crate::common::owned(&self.running_variants()),
            // There is no engine only if all suites are custom ones whose tests are themselves
            // programs.
            engine: if engines.is_empty() {
                "programs of their own".into()
            } else if engines.len() > MAX_NAMED_PROGRAMS {
                format!("{} programs", engines.len())
            } else {
                Vec::from_iter(engines).join(", ")
            },
            suites: self.suites.iter().map(|suite| suite.name.clone()).collect(),
            ..of_project
        }
    }
}

/// Formats a program for display.
fn shown(program: &TestProgram) -> String {
    match program {
        TestProgram::Builtin => "built-in shell".into(),
        TestProgram::Shell(path) => path.relative(),
    }
}
