//! The build under test: its directory, its engine and its GoogleTest binaries.
//!
//! Only this module decides which programs a run tests. The code for each tree layout just
//! [locates](BuildLocation) the build directory. The directory and the programs may be specified in
//! different sources of settings, such as `runner.toml` and the command line, and [`placement`]
//! reconciles them.

mod binaries;
mod names;
mod placement;

use std::path::{Path, PathBuf};

use flotilla_messages::case::normalize;
use flotilla_messages::{CommandArg, TestProgram};
use flotilla_options::key;
use flotilla_os::files::program_file;

pub use self::binaries::GoogleTestSuite;
pub use self::names::{BuildNames, BuildSelection};
use self::placement::{ChosenDirectory, NamedProgram, PathSetting, Placement};
use crate::common::error::OpenError;
use crate::common::layout::TreeLayout;
use crate::common::option_groups::{BuildOptions, SuiteOptions};
use crate::common::options::{ShellChoice, TreeOptions};
use crate::common::text_arg;

/// The build directory and engine name that a tree's layout (V8, Node.js or plain) provides.
#[derive(Clone, Copy, Debug)]
pub struct BuildLocation<'a> {
    /// The layout.
    pub layout: TreeLayout,
    /// The build directory that the layout found, if any.
    pub dir: Option<&'a Path>,
    /// The file name of the layout's engine, which `--shell` replaces.
    pub engine_name: &'static str,
    /// Whether builds have an architecture and a mode, as in V8 and Node.js. If so, `outdir` is
    /// only a build if the layout recognizes it. Otherwise any directory can be a build.
    pub has_product: bool,
}

/// The build that a run tests.
#[derive(Debug)]
pub struct BuildUnderTest {
    root: PathBuf,
    engine_name: &'static str,
    chosen_dir: Option<ChosenDirectory>,
    /// The directory of the programs whose paths no setting specifies.
    program_dir: Option<PathBuf>,
    /// What `{build}` expands to.
    dir: Option<PathBuf>,
    shell_dir: Option<NamedProgram>,
    engine: Option<NamedProgram>,
    binaries: Vec<NamedProgram>,
}

/// The parts of a build that the selected suites use.
pub struct BuildUsage<'a> {
    /// Whether any selected suite may run the engine.
    pub engine: bool,
    /// Whether a command of a selected suite uses `{build}`.
    pub dir: bool,
    /// Whether any suite, selected or not, may use `{build}`. Unselected suites count so that
    /// options that are valid for a full run are also valid for rerunning a part of it.
    pub dir_in_project: bool,
    /// The names of the selected suites that may be GoogleTest binaries from this build.
    pub suites: Vec<&'a str>,
}

impl BuildUnderTest {
    /// Resolves the build directory and the programs that the options specify.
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

    /// Whether the `shell` setting specifies the engine. Otherwise the build's own engine is used.
    pub fn has_named_engine(&self) -> bool {
        self.engine.is_some()
    }

    /// Returns the build's program with this name. `--shell` replaces only the
    /// [engine](Self::engine).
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

    /// Returns the programs that settings specify and that the selected suites use.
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

    /// Whether the programs that the selected suites run depend on which build directory is
    /// selected.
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

    /// Checks that the selected suites would run the programs in the selected build directory.
    ///
    /// # Errors
    /// [`OpenError::OverriddenBuild`] if they would run a program outside that directory instead.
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

    /// Checks that `path` exists and replaces only one program, if it is the path to which a
    /// configured program was [redirected](Placement::Moved). The user never wrote that path, so
    /// the error explains which settings it was derived from.
    ///
    /// # Errors
    /// [`OpenError::NoMovedProgram`], [`OpenError::SameMovedProgram`]
    pub fn check_moved(&self, path: &Path) -> Result<(), OpenError> {
        let file = program_file(path);
        let is_there = |program: &&NamedProgram| matches!(&program.placement, Placement::Moved(to) if program_file(to) == file);
        let programs = self
            .engine
            .iter()
            .chain(&self.shell_dir)
            .chain(&self.binaries);
        let mut moved = programs.filter(is_there).map(|program| &program.setting);
        let Some((program, dir)) = moved.next().zip(self.chosen_dir.as_ref()) else {
            return Ok(());
        };
        let (path, build) = (path.trim_prefix(&self.root).into(), dir.text().into());
        match moved.find(|other| other.path != program.path) {
            Some(other) => Err(OpenError::SameMovedProgram {
                path,
                build,
                programs: [program.text.clone(), other.text.clone()],
            }),
            None if !file.exists() => Err(OpenError::NoMovedProgram {
                path,
                build,
                program: program.text.clone(),
                key: program.key,
            }),
            None => Ok(()),
        }
    }
}

/// Returns what `{build}` expands to if no setting specifies a build directory.
fn default_dir(root: &Path) -> Option<PathBuf> {
    let dirs = DEFAULT_DIRS.map(|name| root.join(name));
    dirs.into_iter().find(|dir| dir.is_dir())
}

/// The build directories to try, in order, if no setting specifies one.
const DEFAULT_DIRS: [&str; 2] = ["out", "build"];

/// Returns the program at a path that is absolute or relative to the root. On Windows, `.exe` or
/// `.cmd` may be omitted.
pub fn program_at(root: &Path, path: &Path) -> TestProgram {
    let path = normalize(&root.join(path));
    let completed = program_file(&path);
    // Do not append `.exe` to a script such as `engine.js`, which `--command-prefix` may run.
    let is_exact = path.extension().is_some() && path.is_file();
    TestProgram::Shell(CommandArg::below(
        root,
        if is_exact { &path } else { &completed },
    ))
}
