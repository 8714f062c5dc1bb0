//! What is tested: the tree, its builds, the engine, and the expectation files.

use std::path::PathBuf;

use flotilla_report::record::OptionValues;
use flotilla_suites::{BuildOptions, SETTINGS_FILE, SuiteOptions, TreeLayout};

/// The value of `--shell` for the built-in shell.
pub const BUILTIN: &str = "builtin";

/// What is tested. Paths are absolute, or relative to the root.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct TestTarget {
    /// The canonical path of the tree's root.
    pub root: PathBuf,
    /// The layout of the tree.
    pub layout: TreeLayout,
    /// Whether the user specified the root. Otherwise it was discovered from the current directory.
    pub is_root_named: bool,
    /// Whether the settings files were ignored.
    pub no_config: bool,
    /// Whether the project's `runner.toml` was ignored, and is so malformed that not even its
    /// exclusions can be read.
    pub has_unreadable_exclusions: bool,
    /// The selected profile in the settings files.
    pub profile: Option<String>,
    /// The engine and the builds. The engine is a path, or [`BUILTIN`].
    pub builds: BuildOptions,
    /// The suites and the expectation files.
    pub suites: SuiteOptions,
}

impl TestTarget {
    /// Returns the files that configure how tests run and what is expected of them, other than
    /// those inside the suites. Some may not exist.
    pub fn settings_files(&self) -> Vec<PathBuf> {
        let mut files = vec![PathBuf::from(SETTINGS_FILE)];
        files.extend_from_slice(&self.suites.expectations);
        files.extend_from_slice(&self.suites.skip_list);
        files.extend(self.suites.host.iter().map(PathBuf::from));
        files.iter().map(|file| self.root.join(file)).collect()
    }

    /// Returns the absolute path of the configured engine, unless it is the built-in shell.
    pub fn engine(&self) -> Option<PathBuf> {
        let shell = self.builds.shell.as_ref()?;
        (shell != BUILTIN).then(|| self.root.join(shell))
    }

    /// Returns the options, other than the root, that determine which settings are read and from
    /// where. The tree's settings cannot set these.
    pub(super) fn settings_source_options(&self) -> OptionValues {
        let mut values = OptionValues::new();
        if self.no_config {
            values.insert("no-config".into(), true.into());
        }
        if let Some(profile) = &self.profile {
            values.insert("profile".into(), profile.as_str().into());
        }
        values
    }
}
