//! Makes programs follow the build, so that one option switches all of it.
//!
//! A program stays if it is inside the chosen directory, or if its source of settings is at least as
//! strong as the directory's. Otherwise it moves there, if it is inside the directory that the weaker
//! settings give. The built-in shell and a program in `PATH` may be interpreters of what `{build}` names.
//! Anything else is a conflict, because the run would not test the build that the user chose.

use std::cmp::Reverse;
use std::path::{Path, PathBuf};

use flotilla_messages::OperatingSystem;
use flotilla_messages::case::normalize;
use flotilla_options::{OptionKey, Origin, SourcedValue, key};
use flotilla_os::PathExt;

use super::{BuildLocation, DEFAULT_DIRS};
use crate::common::layout::TreeLayout;
use crate::common::option_groups::{BuildOptions, SuiteOptions};
use crate::common::options::TreeOptions;

const OUTDIR: OptionKey = key!(BuildOptions.outdir);
const SHELL_DIR: OptionKey = key!(SuiteOptions.shell_dir);
/// The file that makes a directory a build of V8.
const V8_CONFIG: &str = "v8_build_config.json";

/// A setting that names a part of a build.
#[derive(Clone, Debug)]
pub(super) struct PathSetting {
    pub key: OptionKey,
    /// The setting and its origin, for messages.
    pub text: String,
    /// The absolute path. That of the built-in shell is empty.
    pub path: PathBuf,
    pub origin: Origin,
    /// Whether it is written as a name without a directory.
    pub is_bare: bool,
}

impl PathSetting {
    /// Creates the setting that is `written` for a key, and stands for `path`.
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

    /// Returns the setting of a key that overrides all others, and stands for `path`.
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

/// The directory that the strongest source of settings names.
#[derive(Debug)]
pub(super) struct ChosenDirectory {
    setting: PathSetting,
    /// The file that marks a single build, in a layout whose `outdir` may contain several.
    marker: Option<PathBuf>,
    /// The directories in which the layout has its builds by default.
    defaults: [&'static str; 2],
    /// Whether programs can move here. V8's oldest builds have no configuration, and then get their
    /// architecture and mode from the name of `shell-dir`.
    takes_programs: bool,
}

impl ChosenDirectory {
    /// Returns the chosen directory, if any setting chooses one. Within one source, `shell-dir` wins.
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
        let (marker, defaults) = match location.layout {
            TreeLayout::Plain => (None, DEFAULT_DIRS),
            TreeLayout::V8 => (Some(V8_CONFIG.into()), ["out", "out.gn"]),
            TreeLayout::Node => {
                let engine = OperatingSystem::HOST.program(location.engine_name.as_ref());
                (Some(engine.into_owned()), DEFAULT_DIRS)
            }
        };
        Some(Self {
            takes_programs: location.layout != TreeLayout::V8
                || location.dir.is_some()
                || setting.key == SHELL_DIR,
            setting,
            marker,
            defaults,
        })
    }

    /// Describes the setting that chose the directory.
    pub fn text(&self) -> &str {
        &self.setting.text
    }

    pub fn contains(&self, path: &Path) -> bool {
        path_inside(path, &self.setting.path).is_some()
    }

    /// Returns the path that a program has here, if it is inside the build that weaker settings give.
    fn counterpart(&self, program: &PathSetting, options: &TreeOptions) -> Option<PathBuf> {
        let mut dirs = self.weaker_dirs(program, options).into_iter();
        let inside = dirs.find_map(|dir| {
            let inside = path_inside(&program.path, &dir)?;
            // The weaker directory may contain several builds, such as out/x64.release and out/x64.debug.
            let is_build = |dir: &Path| {
                self.marker
                    .as_ref()
                    .is_some_and(|file| dir.join(file).is_file())
            };
            let own_build = inside.ancestors().find(|build| is_build(&dir.join(build)));
            Some(match own_build {
                Some(build) if is_build(&self.setting.path) => inside.trim_prefix(build).to_owned(),
                _ => inside,
            })
        });
        // On its own, `shell-dir` is the weaker settings' directory.
        let inside = inside.or((program.key == SHELL_DIR).then(PathBuf::new))?;
        self.takes_programs
            .then(|| normalize(&self.setting.path.join(inside)))
    }

    /// Returns the directories that the program would have stayed in or moved from, if each source had been
    /// the strongest in turn. Those of the same key as the chosen directory come first, and then the stronger ones.
    fn weaker_dirs(&self, program: &PathSetting, options: &TreeOptions) -> Vec<PathBuf> {
        let mut dirs = Vec::new();
        for key in [OUTDIR, SHELL_DIR]
            .into_iter()
            .filter(|key| *key != program.key)
        {
            let values = options
                .origins
                .values(key)
                .filter(|dir| dir.origin < self.setting.origin);
            let mut values =
                Vec::from_iter(values.filter_map(|dir| Some((dir.origin, dir.value.as_str()?))));
            if key == OUTDIR && values.iter().all(|(origin, _)| *origin > program.origin) {
                values.extend(self.defaults.map(|dir| (Origin::Default, dir)));
            }
            let rank = |origin| (key != self.setting.key, Reverse(origin));
            dirs.extend(
                values
                    .into_iter()
                    .map(|(origin, dir)| (rank(origin), normalize(&options.root.join(dir)))),
            );
        }
        dirs.sort();
        dirs.into_iter().map(|(_, dir)| dir).collect()
    }

    /// Whether the directory has a program of the same name, which makes the other one a build of the engine
    /// rather than an interpreter.
    fn has_namesake(&self, program: &Path) -> bool {
        let name = program.file_name().unwrap_or_default();
        let dir = &self.setting.path;
        dir.join(name).is_file() || dir.join("bin").join(name).is_file()
    }
}

/// Returns the setting for the build in `dir`, which V8's `outdir` may contain among others. `--arch` and
/// `--mode` select a build even without `outdir`, if the configured programs are in a build of V8.
fn v8_build(
    options: &TreeOptions,
    dir: &Path,
    outdir: Option<PathSetting>,
    program_dir: Option<&Path>,
) -> PathSetting {
    let mut origin = outdir
        .as_ref()
        .map_or(Origin::Default, |named| named.origin);
    if program_dir.is_some_and(|dir| dir.join(V8_CONFIG).is_file()) {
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

/// Returns `path` relative to `dir`, if it is inside that as written, or once links are resolved.
fn path_inside(path: &Path, dir: &Path) -> Option<PathBuf> {
    if let Ok(inside) = path.strip_prefix(dir) {
        return Some(inside.into());
    }
    Some(
        path.real_path()
            .ok()?
            .strip_prefix(dir.real_path().ok()?)
            .ok()?
            .into(),
    )
}

/// What becomes of a program that a setting names.
#[derive(Debug)]
pub(super) enum Placement {
    /// The program at the setting's own path is tested.
    Stays,
    /// The chosen directory's program at this path is tested instead.
    Moved(PathBuf),
    /// The program may be an interpreter, so it is accepted only if a suite takes the build with `{build}`.
    Interpreter,
    /// The program is refused, because the run would test it instead of the chosen directory.
    Conflict,
}

/// A program, or a directory of programs, that a setting names.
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
            Some(dir) if let Some(path) = dir.counterpart(&setting, options) => {
                Placement::Moved(path)
            }
            Some(dir) if is_engine && is_in_path && !dir.has_namesake(&setting.path) => {
                Placement::Interpreter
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
