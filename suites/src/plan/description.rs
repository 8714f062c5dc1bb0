//! Describes a tree for the user.

use std::collections::BTreeSet;
use std::path::PathBuf;

use flotilla_messages::Program;

use super::project::Project;
use super::tree::Tree;
use crate::kind::{Layout, RunFacts};
use crate::kit::error::OpenError;
use crate::kit::options::{Options, Shell};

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
    /// Programs that run the tests, for display only. Commas separate them: paths relative to the root, or `built-in shell`.
    pub engine: String,
    /// The engine that runs scripts, or words for a tree whose suites all name their own programs. It identifies the build
    /// in the records of runs.
    pub main_engine: String,
    /// Selected suites, in order.
    pub suites: Vec<String>,
    /// Version whose rules apply, such as `V8 9.2`, with the tree's own version in parentheses if it differs.
    /// `None` in a plain project.
    pub version: Option<String>,
    /// The layout of the tree.
    pub layout: Layout,
    /// True if all suites of the tree are custom ones.
    pub has_only_custom_suites: bool,
}

impl Description {
    /// Returns the name that distinguishes the build from others, such as `x64.release`.
    pub fn product(&self) -> String {
        format!("{}.{}", self.arch, self.mode)
    }

    /// Describes a tree and its build. Looks at no suite, so the selected tests make no difference.
    ///
    /// # Errors
    /// Any problem with the build's configuration or the tree's tables.
    pub fn read(mut options: Options) -> Result<Self, OpenError> {
        // A description depends neither on the tables, which Python then need not evaluate, nor on the commands of tests.
        options.listings.runner = None;
        options.extra_flags.clear();
        options.command_prefix.clear();
        Ok(Self::new(&Project::read(options)?))
    }

    fn new(project: &Project) -> Self {
        let run = &project.run;
        let RunFacts { options, build, .. } = &**run;
        let engine = shown(&run.engine());
        let needs_no_engine = options.shell == Shell::FromTree && project.has_only_custom_suites();
        Self {
            has_product: run.rules.has_product || options.arch.is_some() || options.mode.is_some(),
            // The directory may only be where a build was looked for, and records must not create it.
            build_dir: build.dir.clone().filter(|dir| dir.is_dir()),
            arch: build.arch.clone(),
            mode: build.mode.label().into(),
            detected: build.detected.clone(),
            variants: Vec::new(),
            main_engine: if needs_no_engine {
                "custom suites".into()
            } else {
                engine.clone()
            },
            engine,
            suites: Vec::new(),
            version: run.version.clone(),
            layout: run.rules.layout,
            has_only_custom_suites: project.has_only_custom_suites(),
        }
    }
}

/// More programs than this are only counted. Each record of a suite may have its own.
const MAX_NAMED_PROGRAMS: usize = 20;

impl Tree {
    /// Returns a description of this tree and of the selected tests.
    pub fn description(&self) -> Description {
        let programs = self.suites.iter().flat_map(|suite| &suite.info.programs);
        let engines: BTreeSet<String> = programs.map(shown).collect();
        let selected = self.variants.iter().take(self.selected_variants);
        Description {
            variants: selected.map(|variant| variant.name.clone()).collect(),
            // Only custom suites whose tests are programs have no engine.
            engine: if engines.is_empty() {
                "programs of their own".into()
            } else if engines.len() > MAX_NAMED_PROGRAMS {
                format!("{} programs", engines.len())
            } else {
                Vec::from_iter(engines).join(", ")
            },
            suites: self.suites.iter().map(|suite| suite.name.clone()).collect(),
            ..Description::new(&self.project)
        }
    }
}

/// Formats a program for display.
fn shown(program: &Program) -> String {
    match program {
        Program::Builtin => "built-in shell".into(),
        Program::Shell(path) => path.relative(),
    }
}
