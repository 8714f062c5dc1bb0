//! The build under test: its directory, its engine and its GoogleTest binaries, each with the origin of the
//! setting that names it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use flotilla_messages::OperatingSystem;
use flotilla_messages::case::normalize;
use flotilla_options::{Origin, Origins, Sourced};
use flotilla_os::PathExt;

use super::project::GoogleTestSuite;
use crate::common::error::OpenError;
use crate::common::options::ShellChoice;
use crate::interface::{ProjectConfig, TreeLayout, default_custom_build_dir};

/// The build that a run tests.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BuildUnderTest {
    /// The build's part of its configuration's name in the history, such as `x64.release with d8 asan`.
    pub name: String,
    /// The names of the configurations of GoogleTest binaries, by suite. Those of the settings files have none: like
    /// a `suite.toml`, they are the same in every run of the project.
    pub binary_names: BTreeMap<String, String>,
    root: PathBuf,
    outdir: Option<PathSetting>,
    shell_dir: Option<PathSetting>,
    /// The built-in shell has an empty path.
    engine: Option<PathSetting>,
    binaries: BTreeMap<String, PathSetting>,
}

/// A setting that names a part of a build.
#[derive(Clone, Debug, PartialEq, Eq)]
struct PathSetting {
    key: &'static str,
    /// The absolute path.
    path: PathBuf,
    origin: Origin,
}

/// What the selected suites take from a build.
pub struct BuildUsage<'a> {
    /// Whether they may run the engine.
    pub engine: bool,
    /// Whether a command has `{build}`.
    pub dir: bool,
    /// The suites that may be GoogleTest binaries of the build.
    pub suites: Vec<&'a str>,
}

impl BuildUnderTest {
    /// Describes the build of a run. `engine` is the engine as it is shown, or `None` if the project needs none.
    pub(super) fn new(run: &ProjectConfig, engine: Option<&str>, product: Option<&str>) -> Self {
        let (root, options) = (run.root(), &run.options);
        let setting = |key, path: &Path| PathSetting {
            key,
            path: normalize(&root.join(path)),
            origin: options.origins.of(key),
        };
        // V8's `--outdir` may contain several builds.
        let v8_dir = match run.rules.layout {
            TreeLayout::V8 => run.build.dir.as_ref(),
            TreeLayout::Node | TreeLayout::Plain => None,
        };
        let mut build = Self {
            name: name(run, engine, product),
            root: root.to_path_buf(),
            outdir: options.outdir.as_ref().map(|outdir| PathSetting {
                origin: outdir.origin,
                ..setting("outdir", v8_dir.unwrap_or(&outdir.value))
            }),
            shell_dir: options
                .suites
                .shell_dir
                .as_ref()
                .map(|dir| setting("shell-dir", dir)),
            engine: match &options.shell {
                ShellChoice::FromTree => None,
                ShellChoice::Builtin => Some(PathSetting {
                    path: PathBuf::new(),
                    ..setting("shell", root)
                }),
                ShellChoice::Path(path) => Some(setting("shell", path)),
            },
            ..Self::default()
        };
        let named = named_binaries(root, &options.origins);
        for Sourced { value, origin } in chosen_binaries(root, &options.origins) {
            if !named
                .iter()
                .any(|other| other.value == value && other.origin < Origin::Profile)
            {
                let path = run.relative(&value.path).to_string_lossy();
                let path = OperatingSystem::HOST.with_slashes(&path).into_owned();
                build.binary_names.insert(value.name.clone(), path);
            }
            let (key, path) = ("gtest", value.path);
            build
                .binaries
                .insert(value.name, PathSetting { key, path, origin });
        }
        build
    }

    /// Returns the directory that the strongest origin names. Within one, that is `shell-dir`.
    fn chosen_dir(&self) -> Option<&PathSetting> {
        self.outdir
            .iter()
            .chain(&self.shell_dir)
            .max_by_key(|dir| dir.origin)
    }

    /// Whether `shell` names a program in the chosen directory.
    pub(super) fn contains_named_engine(&self) -> bool {
        let both = self.chosen_dir().zip(self.engine.as_ref());
        both.is_some_and(|(dir, engine)| dir.contains(engine))
    }

    /// Checks that no program from a weaker origin is outside the chosen directory.
    ///
    /// # Errors
    /// [`OpenError::OverriddenBuild`], since the run would test that program instead.
    pub(super) fn check(&self, usage: &BuildUsage<'_>) -> Result<(), OpenError> {
        let Some(dir) = self.chosen_dir() else {
            return Ok(());
        };
        let mut used = Vec::new();
        if let Some(engine) = &self.engine
            && usage.engine
            && !(usage.dir && self.is_interpreter(engine, dir))
        {
            used.push((
                engine,
                "name that build's engine with --shell, or with `shell` in a profile",
            ));
        }
        if let Some(shell_dir) = &self.shell_dir
            && (usage.dir || usage.engine && self.engine.is_none())
        {
            used.push((
                shell_dir,
                "name that build's programs with --shell-dir, or with `shell-dir` in a profile",
            ));
        }
        for binary in usage
            .suites
            .iter()
            .filter_map(|suite| self.binaries.get(*suite))
        {
            used.push((
                binary,
                "name that build's binary with --gtest, or with `gtest` in a profile",
            ));
        }
        used.retain(|(program, _)| program.origin < dir.origin && !dir.contains(program));
        match used.first() {
            Some(&(program, help)) => Err(OpenError::OverriddenBuild {
                build: dir.describe(&self.root),
                program: program.describe(&self.root),
                help,
            }),
            None => Ok(()),
        }
    }

    /// Whether the engine is installed, and only runs what `{build}` names. If `dir` has a program of the
    /// same name, the engine is rather another build of that.
    fn is_interpreter(&self, engine: &PathSetting, dir: &PathSetting) -> bool {
        let name = engine.path.file_name();
        !engine.path.starts_with(&self.root)
            && !name.is_some_and(|name| dir.path.join(name).is_file())
    }
}

impl PathSetting {
    fn contains(&self, other: &Self) -> bool {
        other.path.starts_with(&self.path)
            || matches!((other.path.real_path(), self.path.real_path()), (Ok(path), Ok(dir)) if path.starts_with(&dir))
    }

    fn describe(&self, root: &Path) -> String {
        let path = if self.path.is_empty() {
            Path::new("builtin")
        } else {
            self.path.trim_prefix(root)
        };
        self.origin.describe(self.key, path.display())
    }
}

/// Returns the values of `gtest`, weakest first.
fn named_binaries(root: &Path, origins: &Origins) -> Vec<Sourced<GoogleTestSuite>> {
    let binaries = origins.values("gtest").filter_map(|path| {
        Some(Sourced {
            value: GoogleTestSuite::new(root, path.value.as_str()?.as_ref()),
            origin: path.origin,
        })
    });
    binaries.collect()
}

/// Returns the GoogleTest binaries that are tested. One from a stronger origin replaces those of the same
/// name, so that another build of it can be tested.
pub fn chosen_binaries(root: &Path, origins: &Origins) -> Vec<Sourced<GoogleTestSuite>> {
    let mut binaries = named_binaries(root, origins);
    let strongest = BTreeMap::from_iter(
        binaries
            .iter()
            .map(|binary| (binary.value.name.clone(), binary.origin)),
    );
    binaries.retain(|binary| strongest[&binary.value.name] == binary.origin);
    binaries
}

/// Returns [`BuildUnderTest::name`]. Histories store this text, so it must not change. Paths are relative
/// to the root if possible, so that a tree keeps its history when it is moved.
fn name(run: &ProjectConfig, engine: Option<&str>, product: Option<&str>) -> String {
    let root = run.root();
    let mut name = match engine {
        // Each build directory has a separate history, so the file name is enough.
        Some(engine)
            if root.join(engine).parent()
                == run.build.dir.as_deref().filter(|dir| dir.is_dir()) =>
        {
            engine.rsplit('/').next().unwrap_or_default().to_owned()
        }
        _ => engine.unwrap_or("custom suites").to_owned(),
    };
    if let Some(product) = product {
        name = format!("{product} with {name}");
    }
    // `{build}` is named unless it is the default, or the history's place or the engine identifies it.
    if let Some(dir) = run.custom_build_dir()
        && run.build.dir.as_ref() != Some(&dir)
        && default_custom_build_dir(root).as_ref() != Some(&dir)
        && engine.is_none_or(|engine| !root.join(engine).starts_with(normalize(&dir)))
    {
        // Every spelling of the directory must give the same name.
        let dir = PathBuf::from_iter(run.relative(&dir).components());
        name += &format!(" in {}", dir.display());
    }
    for word in &run.build.detected {
        name += &format!(" {word}");
    }
    name
}
