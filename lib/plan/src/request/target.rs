//! What is tested: the tree, its builds, the engine, and the expectation files.

use std::path::PathBuf;

use flotilla_options::{heading, option_group};
use flotilla_report::record::OptionValues;
use flotilla_suites::{SETTINGS_FILE, SuiteOptions, TreeLayout};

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
    /// Whether the project's `runner.toml` was ignored, and is too damaged to read its exclusions.
    pub has_unreadable_exclusions: bool,
    /// The selected profile in the settings files.
    pub profile: Option<String>,
    /// The engine and the builds. The engine is a path, or [`BUILTIN`].
    pub builds: BuildOptions,
    /// The suites and the expectation files.
    pub suites: SuiteOptions,
}

option_group! {
    /// The engine, and the builds of the tree that are tested.
    #[command(next_help_heading = heading::TREE)]
    pub struct BuildOptions {
        /// JavaScript engine to test: builtin, or the name or path of a shell [default: the
        /// checkout's engine if it has one, otherwise builtin].
        #[arg(long, value_name = "builtin|PATH", display_order = 1)]
        pub shell: Option<String> [name_or_path chooses_build],

        /// Build directory. For V8, v8_build_config.json must be in DIR or DIR/build. For Node.js,
        /// node must be in DIR or DIR/Release. Both accept a comma-separated list [default: out].
        #[arg(long, value_name = "DIR")]
        pub outdir: Option<PathBuf> [chooses_build],

        /// Target architecture. Must match the build. If there is no build, this option determines
        /// which status file rules apply. Pass a comma-separated list to test every combination of
        /// architecture and mode.
        #[arg(long, value_name = "ARCH")]
        pub arch: Option<String> [chooses_build],

        /// Build mode, debug or release. If there is no build, this option determines which status
        /// file rules apply. Accepts a comma-separated list.
        #[arg(short, long, value_name = "MODE")]
        pub mode: Option<String> [chooses_build],

        /// Comma-separated pairs of architecture and mode, such as x64.release,ia32.debug.
        #[arg(long, value_name = "ARCH.MODE", conflicts_with_all = ["arch", "mode"])]
        pub arch_and_mode: Option<String> [command_line_only chooses_build],

        /// Use the latest build in out.gn.
        #[arg(long, conflicts_with_all = ["outdir", "buildbot"], help_heading = heading::V8)]
        pub gn: bool [command_line_only chooses_build],

        /// Look for builds in OUTDIR/MODE, like V8's bots. MODE is used verbatim (for example,
        /// Release).
        #[arg(long, help_heading = heading::V8)]
        pub buildbot: bool [command_line_only chooses_build],
    }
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
