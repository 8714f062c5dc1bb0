//! Redirects configured programs into the selected build directory, so that one option switches the
//! whole build.
//!
//! For example, with `shell = "out/engine"` in `runner.toml`, `--outdir asan` tests `asan/engine`.
//! The rules are:
//!
//! - A program's path is used as it is if it is inside the selected directory, or if its setting
//!   has at least the precedence of the directory's setting.
//! - The built-in shell and an engine in `PATH` are accepted if a suite uses `{build}`, because
//!   they may just be interpreters for files in the build.
//! - Any other program moves to the longest tail of its path whose directory exists in the selected
//!   one. A shorter tail is never tried, since it may be another program.

use std::path::{Component, Path, PathBuf};

use flotilla_messages::case::normalize;
use flotilla_options::{OptionKey, Origin, SourcedValue, key};
use flotilla_os::PathExt;

use super::{BuildLocation, DEFAULT_DIRS};
use crate::common::layout::{TreeLayout, V8_BUILD_CONFIG};
use crate::common::option_groups::{BuildOptions, SuiteOptions};
use crate::common::options::TreeOptions;

const OUTDIR: OptionKey = key!(BuildOptions.outdir);
const SHELL_DIR: OptionKey = key!(SuiteOptions.shell_dir);

/// A setting that specifies the path of a build directory or a program.
#[derive(Clone, Debug)]
pub(super) struct PathSetting {
    pub key: OptionKey,
    /// The setting and its origin, for messages.
    pub text: String,
    /// The absolute path, which is empty for the built-in shell.
    pub path: PathBuf,
    pub origin: Origin,
    /// Whether it is written as a name without a directory.
    pub is_bare: bool,
}

impl PathSetting {
    /// Creates a setting for `key`. `written` is the value as the user wrote it, and `path` is what
    /// it resolves to.
    pub fn new(root: &Path, key: OptionKey, written: &SourcedValue<&Path>, path: &Path) -> Self {
        let SourcedValue { value, origin } = *written;
        Self {
            key,
            text: origin.describe(key, value.trim_prefix(root).display()),
            path: normalize(&root.join(path)),
            origin,
            is_bare: value.file_name() == Some(value.as_os_str()),
        }
    }

    /// Returns the setting of `key` that has the highest precedence. `path` is what its value
    /// resolves to.
    pub fn strongest(options: &TreeOptions, key: OptionKey, path: &Path) -> Self {
        let written = options
            .origins
            .values(key)
            .last()
            .and_then(|value| value.value.as_str());
        let written = options
            .origins
            .sourced(key, written.map_or(path, Path::new));
        Self::new(&options.root, key, &written, path)
    }
}

/// The selected build directory: the value of `outdir` or `shell-dir` with the highest precedence.
#[derive(Debug)]
pub(super) struct ChosenDirectory {
    setting: PathSetting,
    /// Whether programs can be redirected into this directory. False for a V8 `outdir` in which no
    /// build was found: V8's oldest builds have no configuration file, and their architecture and
    /// mode come from the name of `shell-dir`.
    takes_programs: bool,
}

impl ChosenDirectory {
    /// Returns the selected directory, or `None` if no setting selects one. If `outdir` and
    /// `shell-dir` come from the same source of settings, `shell-dir` wins.
    pub fn new(
        options: &TreeOptions,
        location: BuildLocation<'_>,
        engine: Option<&PathSetting>,
        shell_dir: Option<&PathSetting>,
    ) -> Option<Self> {
        let mut outdir = options.outdir.as_ref().map(|dir| {
            let written = SourcedValue {
                value: &*dir.value,
                origin: dir.origin,
            };
            PathSetting::new(&options.root, OUTDIR, &written, &dir.value)
        });
        if let (TreeLayout::V8, Some(dir)) = (location.layout, location.dir) {
            let engine_dir = engine.and_then(|engine| engine.path.parent());
            let program_dir = engine_dir.or(shell_dir.map(|dir| &*dir.path));
            outdir = Some(v8_build(options, dir, outdir, program_dir));
        }
        let setting = outdir
            .into_iter()
            .chain(shell_dir.cloned())
            .max_by_key(|dir| dir.origin)?;
        Some(Self {
            takes_programs: location.layout != TreeLayout::V8
                || location.dir.is_some()
                || setting.key == SHELL_DIR,
            setting,
        })
    }

    /// Describes the setting that chose the directory.
    pub fn text(&self) -> &str {
        &self.setting.text
    }

    pub fn contains(&self, path: &Path) -> bool {
        is_inside(path, &self.setting.path)
    }

    /// Returns the path in this directory that takes the place of `program`.
    fn counterpart(&self, program: &PathSetting, root: &Path) -> PathBuf {
        let parts = program.path.trim_prefix(root).components();
        let parts = Vec::from_iter(parts.filter(|part| matches!(part, Component::Normal(_))));
        // All of `shell-dir` is a directory.
        let dir_count = parts
            .len()
            .saturating_sub(usize::from(program.key != SHELL_DIR));
        let (dirs, file) = parts.split_at(dir_count);
        let chosen = &self.setting.path;
        let mut tails =
            (0..dirs.len()).map(|start| chosen.join(PathBuf::from_iter(&dirs[start..])));
        let mut path = tails
            .find(|dir| dir.is_dir())
            .unwrap_or_else(|| chosen.clone());
        path.extend(file);
        path
    }

    /// Whether this directory or its `bin` contains a file with the same name as `program`. If so,
    /// `program` is treated as another build of the engine rather than as an interpreter.
    fn has_namesake(&self, program: &Path) -> bool {
        let name = program.file_name().unwrap_or_default();
        let dir = &self.setting.path;
        dir.join(name).is_file() || dir.join("bin").join(name).is_file()
    }
}

/// Returns the setting that selects the V8 build in `dir`, which may be one of several builds
/// inside `outdir`. `--arch` and `--mode` select a build even without `outdir`, if `program_dir` is
/// a V8 build directory.
fn v8_build(
    options: &TreeOptions,
    dir: &Path,
    outdir: Option<PathSetting>,
    program_dir: Option<&Path>,
) -> PathSetting {
    let mut origin = outdir
        .as_ref()
        .map_or(Origin::Default, |named| named.origin);
    if program_dir.is_some_and(|dir| dir.join(V8_BUILD_CONFIG).is_file()) {
        let keys = [
            key!(BuildOptions.arch),
            key!(BuildOptions.mode),
            key!(BuildOptions.arch_and_mode),
        ];
        origin = keys
            .into_iter()
            .map(|key| options.origins.of(key))
            .fold(origin, Origin::max);
    }
    let text = match outdir {
        Some(named) if origin == options.origins.of(OUTDIR) => named.text,
        _ => format!(
            "the chosen build ({})",
            dir.trim_prefix(&options.root).display()
        ),
    };
    PathSetting {
        key: OUTDIR,
        text,
        path: normalize(dir),
        origin,
        is_bare: false,
    }
}

/// Whether `path` is inside `dir`, either literally or after resolving symlinks.
fn is_inside(path: &Path, dir: &Path) -> bool {
    let real = || Some(path.real_path().ok()?.starts_with(dir.real_path().ok()?));
    path.starts_with(dir) || real() == Some(true)
}

/// Whether a program is in a default build directory, or in one that any setting names.
fn is_in_some_build(program: &Path, options: &TreeOptions) -> bool {
    let named = [OUTDIR, SHELL_DIR].map(|key| options.origins.values(key));
    let named = named
        .into_iter()
        .flatten()
        .filter_map(|dir| dir.value.as_str());
    let mut dirs = named.chain(DEFAULT_DIRS);
    dirs.any(|dir| is_inside(program, &normalize(&options.root.join(dir))))
}

/// How a configured program is reconciled with the selected build directory.
#[derive(Debug)]
pub(super) enum Placement {
    /// The program at the setting's own path is tested.
    Stays,
    /// The program is redirected to this path in the selected build directory.
    Moved(PathBuf),
    /// The program may be an interpreter for files in the build, so it is accepted only if a suite
    /// uses `{build}`.
    Interpreter,
    /// The program is rejected, because the run would test it instead of the selected build.
    Conflict,
}

/// A program, or a directory of programs, whose path a setting specifies.
#[derive(Debug)]
pub(super) struct NamedProgram {
    pub setting: PathSetting,
    pub placement: Placement,
    /// Whether the setting's path is in a directory of `PATH`.
    pub is_in_path: bool,
}

impl NamedProgram {
    pub fn new(setting: PathSetting, dir: Option<&ChosenDirectory>, options: &TreeOptions) -> Self {
        let is_in_path = options
            .search_path
            .iter()
            .any(|dir| setting.path.parent() == Some(&normalize(dir)));
        let is_engine = setting.key == key!(BuildOptions.shell);
        let placement = match dir {
            None => Placement::Stays,
            Some(dir) if setting.origin >= dir.setting.origin || dir.contains(&setting.path) => {
                Placement::Stays
            }
            Some(_) if setting.path.is_empty() => Placement::Interpreter,
            Some(dir)
                if is_engine
                    && is_in_path
                    && !dir.has_namesake(&setting.path)
                    && !is_in_some_build(&setting.path, options) =>
            {
                Placement::Interpreter
            }
            Some(dir) if dir.takes_programs => {
                Placement::Moved(dir.counterpart(&setting, &options.root))
            }
            Some(_) => Placement::Conflict,
        };
        Self {
            setting,
            placement,
            is_in_path,
        }
    }

    /// Returns the absolute path of what is tested.
    pub fn path(&self) -> &Path {
        match &self.placement {
            Placement::Moved(path) => path,
            _ => &self.setting.path,
        }
    }

    pub fn is_builtin(&self) -> bool {
        self.setting.path.is_empty()
    }
}
