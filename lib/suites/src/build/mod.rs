//! The build under test: its directory, its engine and its GoogleTest binaries.
//!
//! This is the only place that decides which programs a run tests. The layouts only [locate](BuildLocation)
//! the directory. Settings from several sources may name the directory and the programs, and
//! [`placement`] reconciles them.

mod binaries;
mod names;
mod placement;

use std::path::{Path, PathBuf};

use flotilla_messages::case::normalize;
use flotilla_messages::{CommandArg, TestProgram};
use flotilla_options::key;

pub use self::binaries::GoogleTestSuite;
pub use self::names::BuildNames;
use self::placement::{ChosenDirectory, NamedProgram, PathSetting, Placement};
use crate::common::error::OpenError;
use crate::common::layout::TreeLayout;
use crate::common::option_groups::{BuildOptions, SuiteOptions};
use crate::common::options::{ShellChoice, TreeOptions};
use crate::common::text_arg;

/// What a layout knows about its build.
#[derive(Clone, Copy, Debug)]
pub struct BuildLocation<'a> {
    /// The layout.
    pub layout: TreeLayout,
    /// The directory that its locator found.
    pub dir: Option<&'a Path>,
    /// The name of the program that `--shell` replaces.
    pub engine_name: &'static str,
    /// Whether only such a directory is a build. Otherwise any directory can be one.
    pub has_product: bool,
}

/// The build that a run tests.
#[derive(Debug)]
pub struct BuildUnderTest {
    root: PathBuf,
    engine_name: &'static str,
    chosen_dir: Option<ChosenDirectory>,
    /// Where the programs are that no setting names.
    program_dir: Option<PathBuf>,
    /// What `{build}` expands to.
    dir: Option<PathBuf>,
    shell_dir: Option<NamedProgram>,
    engine: Option<NamedProgram>,
    binaries: Vec<NamedProgram>,
}

/// What the selected suites take from a build.
pub struct BuildUsage<'a> {
    /// Whether they may run the engine.
    pub engine: bool,
    /// Whether a command has `{build}`.
    pub dir: bool,
    /// Whether one may have it in any suite. A command that reruns part of a run must still be accepted.
    pub dir_in_project: bool,
    /// The suites that may be GoogleTest binaries of the build.
    pub suites: Vec<&'a str>,
}

impl BuildUnderTest {
    /// Finds the programs that the options name.
    pub fn new(options: &TreeOptions, location: BuildLocation<'_>) -> Self {
        let root = &options.root;
        let setting = |key, path: &Path| PathSetting::strongest(options, key, path);
        let shell_dir = options.suites.shell_dir.as_deref();
        let shell_dir = shell_dir.map(|dir| setting(key!(SuiteOptions.shell_dir), dir));
        let engine = match &options.shell {
            ShellChoice::FromTree => None,
            ShellChoice::Builtin => Some(PathSetting {
                path: PathBuf::new(),
                ..setting(key!(BuildOptions.shell), root)
            }),
            ShellChoice::Path(path) => Some(setting(key!(BuildOptions.shell), path)),
        };
        let chosen_dir =
            ChosenDirectory::new(options, location, engine.as_ref(), shell_dir.as_ref());
        let place = |setting| NamedProgram::new(setting, chosen_dir.as_ref(), options);
        let shell_dir = shell_dir.map(place);
        let program_dir = match &shell_dir {
            Some(dir) => Some(dir.path().to_owned()),
            None => location.dir.map(Path::to_owned),
        };
        // Outside V8 and Node, a build needs no configuration file.
        let dir = program_dir.clone().or_else(|| match &options.outdir {
            _ if location.has_product => None,
            Some(named) => Some(root.join(&named.value)).filter(|dir| dir.is_dir()),
            None => default_dir(root),
        });
        Self {
            root: root.to_path_buf(),
            engine_name: location.engine_name,
            engine: engine.map(place),
            binaries: binaries::chosen(options).into_iter().map(place).collect(),
            chosen_dir,
            program_dir,
            dir,
            shell_dir,
        }
    }

    /// Returns the engine that runs scripts.
    pub fn engine(&self) -> TestProgram {
        self.program(self.engine_name)
    }

    /// Whether a setting names the engine, which is otherwise the build's own.
    pub fn has_named_engine(&self) -> bool {
        self.engine.is_some()
    }

    /// Returns the build's program with this name. `--shell` replaces only the [engine](Self::engine).
    pub fn program(&self, name: &str) -> TestProgram {
        let is_engine = name == self.engine_name;
        match (&self.engine, &self.program_dir) {
            (Some(engine), _) if is_engine && engine.is_builtin() => TestProgram::Builtin,
            (Some(engine), _) if is_engine => program_at(&self.root, engine.path()),
            (_, Some(dir)) => program_at(&self.root, &dir.join(name)),
            (_, None) if is_engine => TestProgram::Builtin,
            (_, None) => TestProgram::Shell(text_arg(name)),
        }
    }

    /// Returns what `{build}` expands to in custom suites.
    pub fn dir(&self) -> Option<&Path> {
        self.dir.as_deref()
    }

    /// Returns the GoogleTest binaries that are suites.
    pub fn binaries(&self) -> impl Iterator<Item = GoogleTestSuite> {
        self.binaries.iter().map(|binary| self.suite_of(binary))
    }

    fn suite_of(&self, binary: &NamedProgram) -> GoogleTestSuite {
        GoogleTestSuite::new(&self.root, binary.path())
    }

    /// Returns the programs that these suites take from the settings.
    fn named_programs(&self, usage: &BuildUsage<'_>) -> Vec<&NamedProgram> {
        let mut programs = Vec::new();
        if usage.engine {
            programs.extend(&self.engine);
        }
        if usage.dir || usage.engine && self.engine.is_none() {
            programs.extend(&self.shell_dir);
        }
        for binary in &self.binaries {
            if usage.suites.contains(&self.suite_of(binary).name.as_str()) {
                programs.push(binary);
            }
        }
        programs
    }

    /// Whether another directory would give these suites other programs.
    pub fn depends_on_dir(&self, usage: &BuildUsage<'_>) -> bool {
        let is_inside = |program: &&NamedProgram| {
            self.chosen_dir
                .as_ref()
                .is_some_and(|dir| dir.contains(program.path()))
        };
        usage.dir
            || usage.engine && self.engine.is_none() && self.program_dir.is_some()
            || self.named_programs(usage).iter().any(is_inside)
    }

    /// Checks that these suites would test the chosen directory.
    ///
    /// # Errors
    /// [`OpenError::OverriddenBuild`] if they would test a program elsewhere instead.
    pub fn check(&self, usage: &BuildUsage<'_>) -> Result<(), OpenError> {
        let Some(dir) = &self.chosen_dir else {
            return Ok(());
        };
        for program in self.named_programs(usage) {
            match program.placement {
                Placement::Stays => {}
                Placement::Moved(_) => self.check_moved(program.path())?,
                Placement::Interpreter if usage.dir_in_project => {}
                Placement::Interpreter | Placement::Conflict => {
                    return Err(OpenError::OverriddenBuild {
                        build: dir.text().into(),
                        program: program.setting.text.clone(),
                        key: program.setting.key,
                    });
                }
            }
        }
        Ok(())
    }

    /// Checks that the program at `path` exists, if it has moved there. Nobody has typed that path, so
    /// an error must say where it comes from.
    ///
    /// # Errors
    /// [`OpenError::NoMovedProgram`]
    pub fn check_moved(&self, path: &Path) -> Result<(), OpenError> {
        let file = flotilla_os::files::program_file(path);
        let is_there = |program: &&NamedProgram| matches!(&program.placement, Placement::Moved(to) if flotilla_os::files::program_file(to) == file);
        let moved = self
            .engine
            .iter()
            .chain(&self.shell_dir)
            .chain(&self.binaries)
            .find(is_there);
        match moved.zip(self.chosen_dir.as_ref()) {
            Some((program, dir)) if !file.exists() => Err(OpenError::NoMovedProgram {
                path: path.trim_prefix(&self.root).into(),
                build: dir.text().into(),
                program: program.setting.text.clone(),
                key: program.setting.key,
            }),
            _ => Ok(()),
        }
    }
}

/// Returns what `{build}` expands to if no setting names a build.
fn default_dir(root: &Path) -> Option<PathBuf> {
    let dirs = DEFAULT_DIRS.map(|name| root.join(name));
    dirs.into_iter().find(|dir| dir.is_dir())
}

/// Where a project's build is if no setting names it.
const DEFAULT_DIRS: [&str; 2] = ["out", "build"];

/// Returns the program at a path that is absolute or relative to the root. On Windows, `.exe` or
/// `.cmd` may be omitted.
pub fn program_at(root: &Path, path: &Path) -> TestProgram {
    let path = normalize(&root.join(path));
    let completed = flotilla_os::files::program_file(&path);
    // Do not append `.exe` to a script such as `engine.js`, which `--command-prefix` may run.
    let is_exact = path.extension().is_some() && path.is_file();
    TestProgram::Shell(CommandArg::below(
        root,
        if is_exact { &path } else { &completed },
    ))
}
