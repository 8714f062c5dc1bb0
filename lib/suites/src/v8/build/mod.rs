//! The build under test: read from `v8_build_config.json`, or inferred from this machine and the
//! options if there is no build.

use flotilla_options::key;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use config::MipsProperties;
use locate::LocatedBuild;

pub use self::locate::find as find_build;
use super::dialect::{
    BuildDirLayout, BuildProperty, DcheckRule, SANITIZED, SimulatorDetection, V8Dialect, detect,
};
use super::runner_source::{UpstreamConfigKey, UpstreamConfigKeys, build_keys, unbuilt_variables};
use crate::common::error::OpenError;
use crate::common::host_arch;
use crate::common::option_groups::BuildOptions;
use crate::common::options::TreeOptions;
use crate::expectations::ConditionValue;
use crate::interface::BuildMode;

mod config;
mod host;
mod locate;
#[cfg(test)]
mod tests;
pub mod variables;

pub use locate::config_of;

/// Status variables that the configurations of classic trees do not contain. In those trees, the
/// runner's options set them.
const UNCONFIGURED: [&str; 4] = ["cfi_vptr", "gcov_coverage", "predictable", "ubsan_vptr"];

/// The names of the options that declare how a build was made, and the properties that they
/// correspond to.
const BUILD_OPTIONS: [(&str, BuildProperty); 8] = [
    ("asan", BuildProperty::Asan),
    ("cfi_vptr", BuildProperty::Cfi),
    ("dcheck_always_on", BuildProperty::Dchecks),
    ("msan", BuildProperty::Msan),
    ("no_i18n", BuildProperty::NoI18n),
    ("predictable", BuildProperty::Predictable),
    ("tsan", BuildProperty::Tsan),
    ("ubsan_vptr", BuildProperty::Ubsan),
];

/// A build's properties.
#[derive(Clone, Debug)]
pub struct V8Build {
    /// The build's directory; `None` if the tree has no build.
    pub dir: Option<PathBuf>,
    /// The architecture, as V8 names it.
    pub arch: String,
    /// The build's mode.
    pub mode: BuildMode,
    /// The path of the build's configuration, if it has one.
    pub config: Option<PathBuf>,
    /// Required keys that are missing from the configuration. Empty unless the tree is newer than
    /// the newest known version.
    pub missing: Vec<String>,
    /// Status variables by name, with their values.
    pub(super) variables: BTreeMap<String, ConditionValue>,
    /// The variables that hold the properties used by the runner.
    properties: &'static [(BuildProperty, &'static str)],
    /// The keys of the configuration, if they are known by name.
    keys: Vec<UpstreamConfigKey>,
    pub(super) mips: Option<MipsProperties>,
    pub(super) simulator: bool,
}

impl V8Build {
    /// Finds and reads the build's configuration. `lenient` is as in [`config::read`].
    ///
    /// # Errors
    /// A broken configuration, an `--arch` or `--mode` that contradicts it, an `--outdir` without a
    /// configuration, or several builds and no option that selects one.
    pub fn read(
        options: &TreeOptions,
        dialect: &V8Dialect,
        lenient: bool,
    ) -> Result<Self, OpenError> {
        let keys = build_keys(&options.root, dialect);

        // A configuration is the best source, and the only one from V8 6.6 on. Classic trees may
        // have none, in which case the directory name (`x64.release`) identifies the build.
        if classic_builds(options).is_empty()
            && let Some(found) = locate::find(options)?
        {
            return Self::configured(found, options, dialect, &keys, lenient);
        }
        // `--shell-dir` specifies where the programs are, so there is no need to search for a
        // build.
        let shell_dir = options.suites.shell_dir.as_deref();
        if dialect.layout == BuildDirLayout::PerMode
            && let Some(named) = shell_dir.and_then(|dir| options_from_dir_name(dir, options))
        {
            return Self::from_options(&named, dialect, &keys);
        }
        let outdir = options.root.join(options.outdir());
        if dialect.layout == BuildDirLayout::PerMode
            && shell_dir.is_none()
            && let Some(build) = Self::from_dir_name(&outdir, options, dialect, &keys)?
        {
            // Prefer the build's configuration, which is more detailed than its directory name.
            if let Some(dir) = &build.dir
                && let Some(found) = locate::in_directory(&options.root, dir.clone())?
            {
                return Self::configured(found, options, dialect, &keys, lenient);
            }
            return Ok(build);
        }
        if options.outdir.is_some() && options.suites.shell_dir.is_none() {
            return Err(OpenError::NoBuild {
                dir: outdir,
                found: locate::builds(&options.root),
            });
        }
        Self::from_options(options, dialect, &keys)
    }

    /// Creates the build that a configuration describes.
    fn configured(
        found: LocatedBuild,
        options: &TreeOptions,
        dialect: &V8Dialect,
        keys: &UpstreamConfigKeys,
        lenient: bool,
    ) -> Result<Self, OpenError> {
        let LocatedBuild { dir, file, bytes } = found;
        let parsed = config::read(&bytes, dialect, keys, lenient).map_err(|source| {
            OpenError::BuildConfig {
                file: file.clone(),
                source,
            }
        })?;
        let mut variables = parsed.variables;
        if dialect.layout == BuildDirLayout::PerMode {
            for variable in UNCONFIGURED {
                let is_stated = options.v8.build.names().contains(&variable);
                variables.insert(variable.into(), is_stated.into());
            }
        }
        let simulator = parsed
            .simulator
            .unwrap_or_else(|| is_foreign(dialect, &parsed.arch));
        let mut build = Self {
            dir: Some(dir),
            arch: parsed.arch,
            mode: BuildMode::Release,
            config: Some(file.clone()),
            missing: parsed.missing,
            variables,
            properties: dialect.build.properties,
            keys: by_name(keys),
            mips: parsed.mips,
            simulator,
        };
        build.mode = match (
            build.has(BuildProperty::Debug),
            build.has(BuildProperty::Dchecks),
            dialect.build.dchecks,
        ) {
            (true, _, _) => BuildMode::Debug,
            (false, true, DcheckRule::Mode) => BuildMode::ReleaseWithDchecks,
            _ => BuildMode::Release,
        };
        build.reconciled_with_options(options, dialect, &file)
    }

    /// Returns the build in `OUTDIR/ARCH.MODE` that the options select, or the only one if they
    /// select none.
    fn from_dir_name(
        outdir: &Path,
        options: &TreeOptions,
        dialect: &V8Dialect,
        keys: &UpstreamConfigKeys,
    ) -> Result<Option<Self>, OpenError> {
        let mode = options.mode.as_deref().map(classic_mode).transpose()?;
        let found = locate::classic(&options.root, outdir);
        if found.is_empty() {
            return Ok(None);
        }
        let fitting: Vec<&String> = found
            .iter()
            .filter(|name| locate::fits(name, options))
            .collect();
        let [name] = fitting.as_slice() else {
            let reason = match fitting.as_slice() {
                // An engine specified by an option needs no build.
                [] if !options.uses_tree_engine() => return Ok(None),
                [] => "there is no build of this architecture and mode",
                _ => "--arch and --mode must select one of the builds",
            };
            return Err(OpenError::NoUniqueBuild {
                reason: reason.into(),
                outdir: outdir.into(),
                found,
            });
        };
        let (arch, dir_suffix) = name.split_once('.').unwrap_or_default();
        let mode = match mode {
            Some(mode) => mode,
            None => classic_mode(dir_suffix)?,
        };
        let options = TreeOptions {
            arch: Some(arch.into()),
            ..options.clone()
        };
        let mut build = Self::with_mode(&options, dialect, keys, mode);
        build.dir = Some(outdir.join(name));
        Ok(Some(build))
    }

    /// Returns the properties to assume if there is no build: an ordinary release build for this
    /// machine's architecture, overridden by the options.
    fn from_options(
        options: &TreeOptions,
        dialect: &V8Dialect,
        keys: &UpstreamConfigKeys,
    ) -> Result<Self, OpenError> {
        let mode = match options.mode.as_deref() {
            None | Some("release") => BuildMode::Release,
            Some("debug") => BuildMode::Debug,
            Some(other) if dialect.layout == BuildDirLayout::PerMode => classic_mode(other)?,
            Some(other) => return Err(BuildMode::unknown(other)),
        };
        Ok(Self::with_mode(options, dialect, keys, mode))
    }

    fn with_mode(
        options: &TreeOptions,
        dialect: &V8Dialect,
        keys: &UpstreamConfigKeys,
        mode: BuildMode,
    ) -> Self {
        let arch = options.arch.clone().unwrap_or_else(|| host_arch().into());
        let mut variables: BTreeMap<String, ConditionValue> = match keys {
            UpstreamConfigKeys::Named(keys) => keys
                .iter()
                .map(|key| (key.variable.clone(), key.unbuilt.into()))
                .collect(),
            UpstreamConfigKeys::Every { unbuilt, .. } => {
                let cpus = [
                    "arch",
                    "current_cpu",
                    "target_cpu",
                    "v8_current_cpu",
                    "v8_target_cpu",
                ];
                let texts = cpus
                    .into_iter()
                    .map(|name| (name.to_owned(), arch.as_str().into()));
                let flags = unbuilt_variables(&options.root, unbuilt)
                    .into_iter()
                    .map(|(name, value)| (name, value.into()));
                texts
                    .chain([("mips_arch_variant".to_owned(), "".into())])
                    .chain(flags)
                    .collect()
            }
        };
        if dialect.layout == BuildDirLayout::PerMode {
            for variable in UNCONFIGURED {
                variables.entry(variable.to_owned()).or_insert(false.into());
            }
        }
        let mut build = Self {
            dir: None,
            mode,
            config: None,
            missing: Vec::new(),
            variables,
            properties: dialect.build.properties,
            keys: by_name(keys),
            mips: None,
            simulator: is_foreign(dialect, &arch),
            arch,
        };
        build.set(BuildProperty::Debug, mode.has_debug_flags());
        for option in options.v8.build.names() {
            match BUILD_OPTIONS.iter().find(|(name, _)| *name == option) {
                Some((_, property)) => build.set(*property, true),
                None => {
                    build
                        .variables
                        .entry(option.to_owned())
                        .and_modify(|value| *value = true.into());
                }
            }
        }
        build
    }

    /// Checks that `--arch` and `--mode` agree with the configuration. Modes other than release and
    /// debug replace the configured mode.
    fn reconciled_with_options(
        mut self,
        options: &TreeOptions,
        dialect: &V8Dialect,
        file: &Path,
    ) -> Result<Self, OpenError> {
        if let Some(arch) = options.arch.as_ref().filter(|arch| **arch != self.arch) {
            return Err(OpenError::BuildMismatch {
                setting: options
                    .origins
                    .of(key!(BuildOptions.arch))
                    .describe(key!(BuildOptions.arch), arch),
                reason: format!("it is for {} ({})", self.arch, file.display()),
            });
        }
        let Some(stated) = options.mode.as_deref() else {
            return Ok(self);
        };
        let mode = match classic_mode(stated)? {
            // Later versions lack these modes: they detect a release build with checks from its
            // configuration.
            BuildMode::TryRelease | BuildMode::SlowRelease
                if dialect.build.dchecks == DcheckRule::Mode =>
            {
                return Err(BuildMode::unknown(stated));
            }
            mode => mode,
        };
        if mode.has_debug_flags() != (self.mode == BuildMode::Debug) {
            return Err(OpenError::BuildMismatch {
                setting: options
                    .origins
                    .of(key!(BuildOptions.mode))
                    .describe(key!(BuildOptions.mode), stated),
                reason: format!("its mode is {} ({})", self.mode.label(), file.display()),
            });
        }
        if !matches!(mode, BuildMode::Release | BuildMode::Debug) {
            self.mode = mode;
        }
        Ok(self)
    }

    /// Whether a status variable of the build is true. [`SANITIZED`] is true for any build with a
    /// sanitizer.
    pub fn is(&self, variable: &str) -> bool {
        match self.variables.get(variable) {
            None if variable == SANITIZED => BuildProperty::SANITIZERS
                .iter()
                .any(|property| self.has(*property)),
            value => value.is_some_and(ConditionValue::is_true),
        }
    }

    /// Whether the build has a property.
    pub fn has(&self, property: BuildProperty) -> bool {
        self.properties
            .iter()
            .any(|(known, variable)| *known == property && self.holds(variable))
    }

    /// Whether a variable from [`BuildRules::renamed`] or [`BuildRules::properties`] is true. A
    /// leading `!` negates it.
    ///
    /// [`BuildRules::renamed`]: crate::v8::dialect::BuildRules::renamed
    /// [`BuildRules::properties`]: crate::v8::dialect::BuildRules::properties
    pub(super) fn holds(&self, variable: &str) -> bool {
        match variable.strip_prefix('!') {
            Some(opposite) => self
                .variables
                .get(opposite)
                .is_some_and(|value| !value.is_true()),
            None => self.is(variable),
        }
    }

    fn set(&mut self, property: BuildProperty, holds: bool) {
        let Some((_, variable)) = self.properties.iter().find(|(known, _)| *known == property)
        else {
            return;
        };
        match variable.strip_prefix('!') {
            Some(opposite) => self.variables.insert(opposite.into(), (!holds).into()),
            None => self.variables.insert((*variable).into(), holds.into()),
        };
    }

    /// Whether the build has the property or variable that an option such as `--asan` declares.
    pub fn has_build_option(&self, option: &str) -> bool {
        match BUILD_OPTIONS.iter().find(|(name, _)| *name == option) {
            Some((_, property)) => self.has(*property),
            None => self.is(option),
        }
    }

    /// Whether the keys of the configuration are known by name.
    pub(super) fn has_named_keys(&self) -> bool {
        !self.keys.is_empty()
    }

    /// Returns what V8's runner prints under "Autodetected", or lists as the build's options from
    /// V8 11.5 on. Empty if there is no build.
    pub fn detected(&self) -> Vec<String> {
        if self.dir.is_none() {
            return Vec::new();
        }
        if !self.keys.is_empty() {
            let holding = self.keys.iter().filter(|key| self.is(&key.variable));
            return holding.filter_map(|key| key.shown.clone()).collect();
        }
        let shown = |(name, value): (&String, &ConditionValue)| match value {
            ConditionValue::Bool(true) => Some(name.clone()),
            ConditionValue::Text(text) if !text.is_empty() => Some(format!("{name}=\"{text}\"")),
            _ => None,
        };
        self.variables.iter().filter_map(shown).collect()
    }
}

/// Returns the names (`ARCH.MODE`) of the builds that the options select in a classic tree, release
/// builds first. Empty in any other tree, and if an option specifies the engine.
pub fn classic_builds(options: &TreeOptions) -> Vec<String> {
    // Errors are reported later, when the tree is opened.
    let is_classic = detect(&options.root, None)
        .is_ok_and(|tree| tree.dialect.layout == BuildDirLayout::PerMode);
    if !is_classic || !options.uses_tree_engine() {
        return Vec::new();
    }
    let mut names = locate::classic(&options.root, options.outdir());
    names.retain(|name| locate::fits(name, options));
    names.sort_by_key(|name| !name.ends_with(".release"));
    names
}

/// Returns the keys if they are known by name, otherwise an empty list.
fn by_name(keys: &UpstreamConfigKeys) -> Vec<UpstreamConfigKey> {
    match keys {
        UpstreamConfigKeys::Named(keys) => keys.clone(),
        UpstreamConfigKeys::Every { .. } => Vec::new(),
    }
}

/// Returns the options with any unset architecture and mode taken from a directory's name, if that
/// has the form `ARCH.MODE`. `None` if the directory has no UTF-8 name.
fn options_from_dir_name(dir: &Path, options: &TreeOptions) -> Option<TreeOptions> {
    let name = dir.file_name()?.to_str()?;
    let (arch, mode) = name
        .split_once('.')
        .filter(|(_, mode)| classic_mode(mode).is_ok())
        .unzip();
    Some(TreeOptions {
        arch: options.arch.clone().or(arch.map(String::from)),
        mode: options.mode.clone().or(mode.map(String::from)),
        ..options.clone()
    })
}

/// Whether this version detects simulators by architecture, and `arch` can only run on a simulator
/// on this machine.
fn is_foreign(dialect: &V8Dialect, arch: &str) -> bool {
    matches!(dialect.build.simulator, SimulatorDetection::Foreign(archs) if archs.contains(&arch) && arch != host_arch())
}

impl BuildMode {
    /// The values of `--mode` in classic trees.
    const CLASSIC: [Self; 5] = [
        Self::Release,
        Self::Debug,
        Self::OptDebug,
        Self::TryRelease,
        Self::SlowRelease,
    ];

    /// Returns the mode's part of a build directory's name in classic trees.
    pub fn dir_suffix(self) -> &'static str {
        match self {
            Self::TryRelease | Self::SlowRelease => Self::Release.label(),
            mode => mode.label(),
        }
    }

    /// Whether tests run with the flags of debug builds.
    pub fn has_debug_flags(self) -> bool {
        matches!(self, Self::Debug | Self::OptDebug)
    }

    /// Whether status files treat the mode as a debug build. For [`Self::ReleaseWithDchecks`], the
    /// build's own property decides instead.
    pub fn counts_as_debug(self) -> bool {
        !matches!(self, Self::Release | Self::ReleaseWithDchecks)
    }

    /// Returns the timeout factor relative to a release build. `debug` is the factor for debug
    /// builds.
    pub fn timeout_factor(self, debug: f64) -> f64 {
        match self {
            Self::Release | Self::TryRelease => 1.0,
            Self::SlowRelease => 2.0,
            Self::ReleaseWithDchecks | Self::Debug | Self::OptDebug => debug,
        }
    }
}

/// Parses the name of a mode of classic trees.
///
/// # Errors
/// A name that is not a mode of classic trees.
pub fn classic_mode(name: &str) -> Result<BuildMode, OpenError> {
    BuildMode::CLASSIC
        .into_iter()
        .find(|mode| mode.label() == name)
        .ok_or_else(|| {
            OpenError::option(
                "--mode",
                name,
                format!(
                    "expected one of {}",
                    BuildMode::CLASSIC.map(BuildMode::label).join(", ")
                ),
            )
        })
}
