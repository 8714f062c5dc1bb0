//! The build under test: its directory, its engine and its GoogleTest binaries, each with the origin of the
//! setting that names it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use flotilla_messages::OperatingSystem;
use flotilla_messages::case::normalize;
use flotilla_options::{OptionKey, Origin, Origins, SourcedValue, key};
use flotilla_os::PathExt;

use super::project::GoogleTestSuite;
use crate::common::error::OpenError;
use crate::common::option_groups::{BuildOptions, SuiteOptions};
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
    /// The setting and its origin, for messages.
    text: String,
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
    /// Whether one may have it in any suite. A command that reruns part of a run must still be accepted.
    pub dir_in_project: bool,
    /// The suites that may be GoogleTest binaries of the build.
    pub suites: Vec<&'a str>,
}

impl BuildUnderTest {
    /// Describes the build of a run. `engine` is the engine as it is shown, or `None` if the project needs none.
    pub(super) fn new(run: &ProjectConfig, engine: Option<&str>, product: Option<&str>) -> Self {
        let (root, options) = (run.root(), &run.options);
        let origins = &options.origins;
        let setting = |key, path: &Path| {
            let value = origins
                .values(key)
                .last()
                .and_then(|value| value.value.as_str());
            PathSetting::new(
                root,
                key,
                origins.sourced(key, value.map_or(path, Path::new)),
                path,
            )
        };
        let mut build = Self {
            name: name(run, engine, product),
            root: root.to_path_buf(),
            outdir: options.outdir.as_ref().map(|dir| {
                PathSetting::new(
                    root,
                    key!(BuildOptions.outdir),
                    SourcedValue {
                        value: &dir.value,
                        origin: dir.origin,
                    },
                    &dir.value,
                )
            }),
            shell_dir: options
                .suites
                .shell_dir
                .as_ref()
                .map(|dir| setting(key!(SuiteOptions.shell_dir), dir)),
            engine: match &options.shell {
                ShellChoice::FromTree => None,
                ShellChoice::Builtin => Some(PathSetting {
                    path: PathBuf::new(),
                    ..setting(key!(BuildOptions.shell), root)
                }),
                ShellChoice::Path(path) => Some(setting(key!(BuildOptions.shell), path)),
            },
            ..Self::default()
        };
        if let (TreeLayout::V8, Some(dir)) = (run.rules.layout, &run.build.dir) {
            build.narrow_to_v8_build(dir, origins);
        }
        let named = named_binaries(root, &options.origins);
        for SourcedValue { value, origin } in chosen_binaries(root, &options.origins) {
            if !named
                .iter()
                .any(|other| other.value == value && other.origin < Origin::Profile)
            {
                let path = run.relative(&value.path).to_string_lossy();
                let path = OperatingSystem::HOST.with_slashes(&path).into_owned();
                build.binary_names.insert(value.name.clone(), path);
            }
            let binary = PathSetting::new(
                root,
                key!(SuiteOptions.gtest),
                SourcedValue {
                    value: &value.path,
                    origin,
                },
                &value.path,
            );
            build.binaries.insert(value.name, binary);
        }
        build
    }

    /// Makes `dir` the chosen directory. V8's `--outdir` may contain several builds, among which other options
    /// choose. Those also choose without it, if the engine is that of a build.
    fn narrow_to_v8_build(&mut self, dir: &Path, origins: &Origins) {
        let engine_dir = self.engine.as_ref().and_then(|engine| engine.path.parent());
        let program_dir = engine_dir.or(self.shell_dir.as_ref().map(|dir| &*dir.path));
        let mut origin = self
            .outdir
            .as_ref()
            .map_or(Origin::Default, |named| named.origin);
        if program_dir.is_some_and(|dir| dir.join("v8_build_config.json").is_file()) {
            origin = [
                key!(BuildOptions.arch),
                key!(BuildOptions.mode),
                key!(BuildOptions.arch_and_mode),
            ]
            .map(|key| origins.of(key))
            .into_iter()
            .fold(origin, Origin::max);
        }
        let text = match self.outdir.take() {
            Some(named) if origin == origins.of(key!(BuildOptions.outdir)) => named.text,
            _ => format!(
                "the chosen build, {},",
                dir.trim_prefix(&self.root).display()
            ),
        };
        self.outdir = Some(PathSetting {
            text,
            path: normalize(dir),
            origin,
        });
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

    /// Whether a suite is a GoogleTest binary in the chosen directory.
    pub(super) fn contains_binary(&self, suite: &str) -> bool {
        let both = self.chosen_dir().zip(self.binaries.get(suite));
        both.is_some_and(|(dir, binary)| dir.contains(binary))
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
            && !(usage.dir_in_project && self.is_interpreter(engine, dir))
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
                build: dir.text.clone(),
                program: program.text.clone(),
                help,
            }),
            None => Ok(()),
        }
    }

    /// Whether the engine is installed, and only runs what `{build}` names. If `dir` has a program of the
    /// same name, the engine is rather another build of that.
    fn is_interpreter(&self, engine: &PathSetting, dir: &PathSetting) -> bool {
        let name = engine.path.file_name().unwrap_or_default();
        let is_built = [dir.path.join(name), dir.path.join("bin").join(name)]
            .iter()
            .any(|path| path.is_file());
        !engine.path.starts_with(&self.root) && !is_built
    }
}

impl PathSetting {
    /// Creates the setting that is `written` for a key, and stands for `path`.
    fn new(root: &Path, key: OptionKey, written: SourcedValue<&Path>, path: &Path) -> Self {
        Self {
            text: written
                .origin
                .describe(key, written.value.trim_prefix(root).display()),
            path: normalize(&root.join(path)),
            origin: written.origin,
        }
    }

    fn contains(&self, other: &Self) -> bool {
        other.path.starts_with(&self.path)
            || matches!((other.path.real_path(), self.path.real_path()), (Ok(path), Ok(dir)) if path.starts_with(&dir))
    }
}

/// Returns the values of `gtest`, weakest first.
fn named_binaries(root: &Path, origins: &Origins) -> Vec<SourcedValue<GoogleTestSuite>> {
    let binaries = origins.values(key!(SuiteOptions.gtest)).filter_map(|path| {
        Some(SourcedValue {
            value: GoogleTestSuite::new(root, path.value.as_str()?.as_ref()),
            origin: path.origin,
        })
    });
    binaries.collect()
}

/// Returns the GoogleTest binaries that are tested. One from a stronger origin replaces those of the same
/// name, so that another build of it can be tested.
pub fn chosen_binaries(root: &Path, origins: &Origins) -> Vec<SourcedValue<GoogleTestSuite>> {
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
