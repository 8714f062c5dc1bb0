//! The names under which the history stores a build's results. Histories contain this text, so it
//! must not change. Paths are relative to the root if possible, so that a tree keeps its history
//! when it is moved.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use flotilla_messages::case::normalize;
use flotilla_messages::{OperatingSystem, TestProgram};
use flotilla_options::Origin;
use flotilla_os::PathExt;

use super::placement::Placement;
use super::{BuildUnderTest, binaries, default_dir, program_at};
use crate::common::options::{ShellChoice, TreeOptions};

/// The parts of the history's configuration names that identify a build.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BuildNames {
    /// The name that most suites share, such as `x64.release with d8 asan`.
    pub name: String,
    /// The separate names for GoogleTest binaries, by suite. A binary from the top level of a
    /// settings file uses the shared name instead, because it is the same in every run of the
    /// project.
    pub binary_names: BTreeMap<String, String>,
}

/// The values of the options that select a build's programs, whatever the settings and `PATH` say.
/// Paths are absolute.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BuildSelection {
    /// The value for `--shell`. It is [`ShellChoice::FromTree`] if the engine follows from the
    /// directory, or if no suite runs it.
    pub shell: ShellChoice,
    /// The value for `--outdir`, unless the directory has no effect, or `shell_dir` replaces it.
    pub outdir: Option<PathBuf>,
    /// The value for `--shell-dir`, if that is set.
    pub shell_dir: Option<PathBuf>,
}

impl BuildUnderTest {
    /// Returns the options that select this build. `uses_engine` and `uses_dir` say whether any
    /// suite of the project may run the engine, and may use `{build}`.
    pub fn selection(&self, uses_engine: bool, uses_dir: impl FnOnce() -> bool) -> BuildSelection {
        let shell = match self.identifying_engine(uses_engine) {
            _ if !uses_engine => ShellChoice::FromTree,
            TestProgram::Builtin => ShellChoice::Builtin,
            TestProgram::Shell(_) if !self.has_named_engine() => ShellChoice::FromTree,
            // This build is only for suites that need no engine.
            TestProgram::Shell(_) if self.lacks_moved_engine() => ShellChoice::FromTree,
            TestProgram::Shell(path) => ShellChoice::Path(self.root.join(path.relative())),
        };
        let is_selected = self.chosen_dir.is_some() || self.program_dir.is_some();
        let dir = match &self.dir {
            Some(dir) if is_selected || uses_dir() => Some(dir.clone()),
            _ => None,
        };
        let (outdir, shell_dir) = match self.shell_dir {
            Some(_) => (None, dir),
            None => (dir, None),
        };
        BuildSelection {
            shell,
            outdir,
            shell_dir,
        }
    }

    fn lacks_moved_engine(&self) -> bool {
        let placement = self.engine.as_ref().map(|engine| &engine.placement);
        matches!(placement, Some(Placement::Moved(path)) if !flotilla_os::files::program_file(path).exists())
    }

    /// Returns the engine that identifies this build in the history. `is_used` says whether any
    /// suite of the project may run it.
    pub fn identifying_engine(&self, is_used: bool) -> TestProgram {
        let Some(engine) = &self.engine else {
            return self.engine();
        };
        let path = &engine.setting.path;
        match engine.placement {
            // No suite runs the engine, so keep its configured path. The builds of such a project
            // are distinguished only by the `{build}` directory.
            Placement::Moved(_) if !is_used => program_at(&self.root, path),
            Placement::Moved(_) => self.engine(),
            // Version managers put a different symlink to the same directory in each terminal's
            // `PATH`, so resolve the directory. Do not resolve the file, which may link to a
            // program whose behavior depends on the name that it is started with.
            _ if engine.is_in_path
                && engine.setting.is_bare
                && let Some((dir, name)) = path.parent().zip(path.file_name())
                && let Ok(real) = dir.real_path() =>
            {
                program_at(&self.root, &real.join(name))
            }
            _ => self.engine(),
        }
    }

    /// Returns the name that most suites share.
    ///
    /// `engine` is the displayed path of the [identifying engine](Self::identifying_engine), or
    /// `None` if the project needs no engine. `history_dir` is the build directory that the layout
    /// found, which contains the history. `words` describe the build's configuration, and are
    /// appended to the name.
    pub fn name(
        &self,
        engine: Option<&str>,
        product: Option<&str>,
        history_dir: Option<&Path>,
        words: &[String],
    ) -> String {
        let root = &self.root;
        let mut name = match engine {
            // Each build directory has a separate history, so the file name is enough.
            Some(engine)
                if root.join(engine).parent() == history_dir.filter(|dir| dir.is_dir()) =>
            {
                engine.rsplit('/').next().unwrap_or_default().to_owned()
            }
            _ => engine.unwrap_or("custom suites").to_owned(),
        };
        if let Some(product) = product {
            name = format!("{product} with {name}");
        }
        // Append the `{build}` directory unless it is already implied: it is the default, or it
        // contains the history or the engine.
        if let Some(dir) = self.dir()
            && history_dir != Some(dir)
            && default_dir(root).as_deref() != Some(dir)
            && engine.is_none_or(|engine| !root.join(engine).starts_with(normalize(dir)))
        {
            // Normalize the path, so that `out` and `out/` give the same name.
            let dir = PathBuf::from_iter(dir.trim_prefix(root).components());
            name += &format!(" in {}", dir.display());
        }
        for word in words {
            name += &format!(" {word}");
        }
        name
    }

    /// Returns [`BuildNames::binary_names`].
    pub fn binary_names(&self, options: &TreeOptions) -> BTreeMap<String, String> {
        let mut in_files = binaries::named(options);
        in_files.retain(|binary| binary.origin < Origin::Profile);
        let others = self
            .binaries()
            .filter(|binary| in_files.iter().all(|other| other.value != *binary));
        let named = others.map(|binary| {
            let path = binary.path.trim_prefix(&self.root).to_string_lossy();
            (
                binary.name,
                OperatingSystem::HOST.with_slashes(&path).into_owned(),
            )
        });
        named.collect()
    }
}
