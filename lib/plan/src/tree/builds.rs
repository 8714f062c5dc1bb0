//! The builds that a run tests: one, or one for each requested architecture and mode.

use std::path::{Path, PathBuf};

use flotilla_messages::ExitCode;
use flotilla_options::{Origin, SourcedValue, key};
use flotilla_os::ReadRoot;
use flotilla_suites::{
    OpenError, TestTree, TreeDescription, TreeLayout, TreeOptions, V8_BUILD_CONFIG, classic_builds,
    host_arch,
};

use crate::request::BuildOptions;

/// Where V8's `gn` puts builds (V8 9.2 `base_runner.py`).
const OUT_GN: &str = "out.gn";
/// The default build directory.
const OUT: &str = "out";

/// Why the requested builds cannot be selected.
#[derive(Debug, PartialEq, thiserror::Error)]
pub enum BuildsError {
    /// An `--arch-and-mode` value is not of the form x64.release.
    #[error("invalid value '{0}' for --arch-and-mode: expected ARCH.MODE, such as x64.release")]
    ArchAndMode(String),
    /// A comma-separated list contains an empty name.
    #[error("invalid value '{value}' for {option}: a name is empty")]
    Empty {
        /// The option.
        option: &'static str,
        /// The option's value.
        value: String,
    },
    /// `--buildbot` was given without a mode to name the directory.
    #[error("--buildbot needs --mode, which names the build directory")]
    NoMode,
    /// `--gn` was given, but the directory contains no build.
    #[error("no build in {} (--gn)", .0.display())]
    NoGnBuild(PathBuf),
    /// One of several builds is only a directory, so it has no architecture and mode to tell it apart.
    #[error(
        "cannot test {0} together with other builds, because it is no build of V8 or Node.js\nhelp: use one run for each build"
    )]
    Unconfigured(String),
    /// One of several products has no build.
    #[error("no build for {product} in {}", .outdir.display())]
    Missing {
        /// The product's label, such as x64.release.
        product: String,
        /// The directory where the build was expected.
        outdir: PathBuf,
    },
}

impl BuildsError {
    /// Returns the exit code, which distinguishes a mistake on the command line from a problem with
    /// the tree.
    pub fn exit_code(&self) -> ExitCode {
        match self {
            Self::ArchAndMode(_)
            | Self::Empty { .. }
            | Self::NoMode
            | Self::NoGnBuild(_)
            | Self::Unconfigured(_) => ExitCode::Usage,
            Self::Missing { .. } => ExitCode::Broken,
        }
    }
}

/// The options that select one build to test.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct BuildChoice {
    arch: Option<String>,
    mode: Option<String>,
    outdir: Option<SourcedValue<PathBuf>>,
    shell_dir: Option<PathBuf>,
}

impl BuildChoice {
    /// Returns `options` adjusted for this build.
    pub fn apply(&self, options: &TreeOptions) -> TreeOptions {
        let mut options = options.clone();
        options.arch.clone_from(&self.arch);
        options.mode.clone_from(&self.mode);
        options.outdir.clone_from(&self.outdir);
        options.suites.shell_dir = self.shell_dir.clone().or(options.suites.shell_dir);
        options
    }

    /// Falls back to `out` or `out.gn` if the configured `outdir` has no build for the `--arch` and
    /// `--mode` on the command line, but one of those directories does.
    pub fn with_typed_product(self, options: &TreeOptions) -> Self {
        let is_typed = [
            key!(BuildOptions.arch),
            key!(BuildOptions.mode),
            key!(BuildOptions.arch_and_mode),
        ]
        .into_iter()
        .any(|key| options.origins.is_typed(key));
        let is_configured = self
            .outdir
            .as_ref()
            .is_some_and(|dir| (Origin::UserFile..Origin::CommandLine).contains(&dir.origin));
        let read = |choice: &Self| TreeDescription::read(choice.apply(options));
        if !is_typed
            || !is_configured
            || !matches!(
                read(&self),
                Err(OpenError::BuildMismatch { .. }
                    | OpenError::NoUniqueBuild { .. }
                    | OpenError::NoBuild { .. })
            )
        {
            return self;
        }
        let usual = [OUT, OUT_GN].map(|dir| Self {
            outdir: Some(SourcedValue::typed(dir.into())),
            ..self.clone()
        });
        let has_build = |choice: &Self| read(choice).is_ok_and(|tree| tree.build_dir.is_some());
        usual.into_iter().find(has_build).unwrap_or(self)
    }

    /// Returns a choice for each build that this one matches. In a classic V8 checkout, omitting
    /// `--arch` or `--mode` selects all that exist (V8 5.4 `tools/testrunner/README`).
    pub fn expand(self, options: &TreeOptions) -> Vec<Self> {
        let builds = classic_builds(&self.apply(options));
        if builds.len() < 2 {
            return vec![self];
        }
        builds
            .iter()
            .filter_map(|name| name.split_once('.'))
            .map(|(arch, mode)| Self {
                arch: Some(arch.into()),
                mode: self.mode.clone().or(Some(mode.into())),
                ..self.clone()
            })
            .collect()
    }

    /// The build's name in messages.
    pub fn label(&self) -> String {
        let words = [self.arch.as_deref(), self.mode.as_deref()];
        let label = words.into_iter().flatten().collect::<Vec<_>>().join(".");
        match &self.outdir {
            Some(outdir) if label.is_empty() => outdir.value.display().to_string(),
            _ => label,
        }
    }
}

/// Returns the builds to test, in V8's order: all modes of the first architecture, then those of
/// the second. `origin` is where the `outdir` setting came from.
///
/// # Errors
/// [`BuildsError`] for invalid values, and for `--gn` if there is no build.
pub fn choose(
    builds: &BuildOptions,
    origin: Origin,
    root: &ReadRoot,
) -> Result<Vec<BuildChoice>, BuildsError> {
    let outdirs = if builds.gn {
        vec![Some(latest(root, &root.join(OUT_GN))?)]
    } else {
        outdirs(builds.outdir.as_deref(), root)?
    };
    let origin = if builds.gn {
        Origin::CommandLine
    } else {
        origin
    };
    let pairs = archs_with_modes(builds)?;
    if builds.buildbot && pairs.iter().any(|(_, mode)| mode.is_none()) {
        return Err(BuildsError::NoMode);
    }
    let mut choices = Vec::new();
    for outdir in outdirs {
        for (arch, mode) in &pairs {
            let mut choice = BuildChoice {
                arch: arch.clone().map(resolved_arch),
                mode: mode.as_deref().map(plain_mode),
                outdir: outdir.clone().map(|value| SourcedValue { value, origin }),
                shell_dir: None,
            };
            if !builds.gn
                && let Some(folder) = mode
            {
                let dir = outdir.as_deref().unwrap_or(Path::new(OUT)).join(folder);
                // A configured build is found without --buildbot (as in V8 7.0 to 8).
                if root.join(&dir).join(V8_BUILD_CONFIG).is_file() {
                    choice.outdir = Some(SourcedValue { value: dir, origin });
                } else if builds.buildbot {
                    choice.shell_dir = Some(dir);
                }
            }
            choices.push(choice);
        }
    }
    Ok(choices)
}

/// An architecture and a mode, each of which may be unspecified.
type ArchAndMode = (Option<String>, Option<String>);

fn archs_with_modes(builds: &BuildOptions) -> Result<Vec<ArchAndMode>, BuildsError> {
    let mut pairs = Vec::new();
    if let Some(text) = &builds.arch_and_mode {
        for pair in text.split(',') {
            match pair.split_once('.') {
                Some((arch, mode)) if !arch.is_empty() && !mode.is_empty() => {
                    pairs.push((Some(arch.to_owned()), Some(mode.to_owned())));
                }
                _ => return Err(BuildsError::ArchAndMode(text.clone())),
            }
        }
        return Ok(pairs);
    }
    let archs = list("--arch", builds.arch.as_deref())?;
    let modes = list("--mode", builds.mode.as_deref())?;
    for arch in archs {
        pairs.extend(modes.iter().map(|mode| (arch.clone(), mode.clone())));
    }
    Ok(pairs)
}

/// Checks that the build for `choice` exists. When several builds are selected, the built-in shell
/// is no substitute for any of them.
///
/// # Errors
/// [`BuildsError::Missing`] or [`BuildsError::Unconfigured`], with the build's label.
pub fn check(
    choice: &BuildChoice,
    tree: &TestTree,
    options: &TreeOptions,
) -> Result<(), BuildsError> {
    let description = tree.description();
    if !options.uses_tree_engine() || description.build_dir.is_some() {
        return Ok(());
    }
    if choice.outdir.is_some() && description.layout == TreeLayout::Plain {
        return Err(BuildsError::Unconfigured(choice.label()));
    }
    Err(BuildsError::Missing {
        product: choice.label(),
        outdir: options.root.join(options.outdir()),
    })
}

/// Splits a comma-separated list. Returns a single `None` if there is no list.
fn list(option: &'static str, value: Option<&str>) -> Result<Vec<Option<String>>, BuildsError> {
    let Some(value) = value else {
        return Ok(vec![None]);
    };
    let names: Vec<&str> = value.split(',').map(str::trim).collect();
    if names.iter().any(|name| name.is_empty()) {
        return Err(BuildsError::Empty {
            option,
            value: value.to_owned(),
        });
    }
    Ok(names
        .into_iter()
        .map(|name| Some(name.to_owned()))
        .collect())
}

/// Splits a comma-separated list of directories, unless the whole value is an existing directory.
fn outdirs(value: Option<&Path>, root: &Path) -> Result<Vec<Option<PathBuf>>, BuildsError> {
    let Some(value) = value else {
        return Ok(vec![None]);
    };
    match value.to_str() {
        Some(text) if text.contains(',') && !root.join(value).is_dir() => {
            let names = list("--outdir", Some(text))?;
            Ok(names
                .into_iter()
                .map(|name| name.map(PathBuf::from))
                .collect())
        }
        _ => Ok(vec![Some(value.to_owned())]),
    }
}

/// `auto` and `native` mean this machine's architecture (V8 5.4 `run-tests.py`).
fn resolved_arch(arch: String) -> String {
    if matches!(arch.as_str(), "auto" | "native") {
        host_arch().to_owned()
    } else {
        arch
    }
}

/// Maps the modes of bots, Release_x64 and Debug, to release and debug (V8 5.4 `BuildbotToV8Mode`).
fn plain_mode(mode: &str) -> String {
    mode.trim_suffix("_x64").to_lowercase()
}

/// Returns the most recently modified directory in `dir` (the tree's `out.gn`), relative to `root`.
fn latest(root: &ReadRoot, dir: &Path) -> Result<PathBuf, BuildsError> {
    let entries = root.list(dir).into_iter().flatten().flatten();
    let dirs = entries.filter_map(|entry| {
        let found = std::fs::metadata(entry.path())
            .ok()
            .filter(std::fs::Metadata::is_dir)?;
        Some((found.modified().ok()?, entry.file_name()))
    });
    let (_, name) = dirs
        .max()
        .ok_or_else(|| BuildsError::NoGnBuild(dir.to_owned()))?;
    Ok(Path::new(OUT_GN).join(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn choose(builds: &BuildOptions, root: &ReadRoot) -> Result<Vec<BuildChoice>, BuildsError> {
        super::choose(builds, Origin::CommandLine, root)
    }

    fn outdir(choice: &BuildChoice) -> Option<&Path> {
        Some(&choice.outdir.as_ref()?.value)
    }

    fn labels(builds: &BuildOptions, arch: Option<&str>, mode: Option<&str>) -> Vec<String> {
        let builds = BuildOptions {
            arch: arch.map(Into::into),
            mode: mode.map(Into::into),
            ..builds.clone()
        };
        let chosen = choose(&builds, &Path::new("/v8").into()).unwrap();
        chosen.iter().map(BuildChoice::label).collect()
    }

    #[test]
    fn each_architecture_comes_with_each_mode() {
        let plain = BuildOptions::default();
        assert_eq!(labels(&plain, None, None), [""]);
        assert_eq!(labels(&plain, Some("x64"), None), ["x64"]);
        assert_eq!(
            labels(&plain, Some("ia32,x64"), Some("release,debug")),
            ["ia32.release", "ia32.debug", "x64.release", "x64.debug"]
        );
        assert_eq!(
            labels(&plain, Some("native"), Some("Debug_x64")),
            [format!("{}.debug", host_arch())]
        );
        let pairs = BuildOptions {
            arch_and_mode: Some("ia32.release,x64.debug".into()),
            ..BuildOptions::default()
        };
        assert_eq!(
            labels(&pairs, Some("arm"), None),
            ["ia32.release", "x64.debug"]
        );
    }

    #[test]
    fn an_invalid_list_is_rejected() {
        let refused = |builds: BuildOptions, arch: &str| {
            let builds = BuildOptions {
                arch: Some(arch.into()),
                ..builds
            };
            choose(&builds, &Path::new("/v8").into())
                .unwrap_err()
                .to_string()
        };
        assert!(refused(BuildOptions::default(), "x64,,arm").contains("'x64,,arm' for --arch"));
        for odd in ["x64", "x64.release,", ".debug"] {
            let builds = BuildOptions {
                arch_and_mode: Some(odd.into()),
                ..BuildOptions::default()
            };
            assert!(refused(builds, "x64").contains("--arch-and-mode"), "{odd}");
        }
        let gn = BuildOptions {
            gn: true,
            ..BuildOptions::default()
        };
        assert_eq!(refused(gn, "x64"), "no build in /v8/out.gn (--gn)");
    }

    #[test]
    fn each_directory_is_a_separate_build() {
        let root = tempfile::tempdir().unwrap();
        let chosen = |value: &str| -> Vec<String> {
            let builds = BuildOptions {
                outdir: Some(value.into()),
                ..BuildOptions::default()
            };
            let chosen = choose(&builds, &root.path().into()).unwrap();
            chosen.iter().map(BuildChoice::label).collect()
        };
        assert_eq!(chosen("out.gn/a,out.gn/b"), ["out.gn/a", "out.gn/b"]);
        std::fs::create_dir(root.path().join("a,b")).unwrap();
        assert_eq!(chosen("a,b"), ["a,b"]);
    }

    #[test]
    fn gn_selects_the_newest_build() {
        let root = tempfile::tempdir().unwrap();
        for (build, age) in [("old", 50), ("new", 10), ("older", 90)] {
            let dir = root.path().join(OUT_GN).join(build);
            std::fs::create_dir_all(&dir).unwrap();
            let then = std::time::SystemTime::now() - std::time::Duration::from_secs(age);
            std::fs::File::open(&dir)
                .unwrap()
                .set_modified(then)
                .unwrap();
        }
        std::fs::write(root.path().join(OUT_GN).join("file"), "").unwrap();
        let builds = BuildOptions {
            gn: true,
            ..BuildOptions::default()
        };
        let chosen = choose(&builds, &root.path().into()).unwrap();
        assert_eq!(outdir(&chosen[0]), Some(Path::new("out.gn/new")));
    }

    #[test]
    fn buildbot_finds_builds_by_the_name_of_the_mode() {
        let root = tempfile::tempdir().unwrap();
        let configured = root.path().join("out/Debug");
        std::fs::create_dir_all(&configured).unwrap();
        std::fs::write(configured.join(V8_BUILD_CONFIG), "{}").unwrap();
        let builds = BuildOptions {
            buildbot: true,
            ..BuildOptions::default()
        };
        let with_modes = BuildOptions {
            mode: Some("Release,Debug".into()),
            ..builds.clone()
        };
        let chosen = choose(&with_modes, &root.path().into()).unwrap();
        assert_eq!(
            chosen[0].shell_dir.as_deref(),
            Some(Path::new("out/Release"))
        );
        assert_eq!(
            (chosen[0].mode.as_deref(), outdir(&chosen[0])),
            (Some("release"), None)
        );
        assert_eq!(outdir(&chosen[1]), Some(Path::new("out/Debug")));
        let plain = BuildOptions {
            buildbot: false,
            ..with_modes
        };
        let plain = choose(&plain, &root.path().into()).unwrap();
        assert_eq!(
            (plain[0].shell_dir.as_deref(), outdir(&plain[0])),
            (None, None)
        );
        assert_eq!(outdir(&plain[1]), Some(Path::new("out/Debug")));
        let without = choose(&builds, &root.path().into());
        assert_eq!(without, Err(BuildsError::NoMode));
    }
}
