//! What is tested: the tree, its builds, the engine, and the files of expectations.

use std::path::{Path, PathBuf};

use flotilla_suites::Layout;

use super::option_list::{OptionList, Value};

/// The value of `--shell` for the built-in shell.
pub const BUILTIN: &str = "builtin";

/// What is tested. Paths are absolute, or relative to the root.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Subject {
    /// The root of the tree: an absolute path without links.
    pub root: PathBuf,
    /// Whether the user has named the root. If not, it was found from the current directory.
    pub is_root_named: bool,
    /// Whether the files of settings were ignored.
    pub no_config: bool,
    /// The profile of these files that applies.
    pub profile: Option<String>,
    /// Whether this process runs inside `--sandbox`.
    pub sandbox: bool,
    /// The builds.
    pub builds: Builds,
    /// The directory of the suites.
    pub test_root: Option<PathBuf>,
    /// A checkout of test262 that is a suite.
    pub test262: Option<PathBuf>,
    /// A checkout of the Web Platform Tests that is a suite.
    pub wpt: Option<PathBuf>,
    /// GoogleTest binaries that are suites.
    pub gtest: Vec<PathBuf>,
    /// The engine: a path, or [`BUILTIN`].
    pub shell: Option<String>,
    /// The engine as the user has typed it, if that is a name without a directory.
    pub shell_name: Option<String>,
    /// A kind of host, or the absolute path of a host file.
    pub host: Option<String>,
    /// The directory with the engine's programs.
    pub shell_dir: Option<PathBuf>,
    /// Files of expectations; later ones override earlier ones.
    pub expectations: Vec<PathBuf>,
    /// Lists of tests to skip.
    pub skip_list: Vec<PathBuf>,
}

/// What chooses the builds of a tree, and says how they were made.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Builds {
    /// The directory of the build, or several with commas between them.
    pub outdir: Option<PathBuf>,
    /// Architectures, separated by commas.
    pub arch: Option<String>,
    /// Modes, separated by commas.
    pub mode: Option<String>,
    /// Pairs such as `x64.release`, separated by commas. They replace `arch` and `mode`.
    pub arch_and_mode: Option<String>,
    /// Whether the build is the latest one in `out.gn`.
    pub gn: bool,
    /// Whether builds are in directories that are named after their modes.
    pub buildbot: bool,
    /// The options that say how a build without a configuration was made, such as `asan` or `no-i18n`.
    pub made_with: Vec<&'static str>,
    /// Whether the build is for ARM without VFP3.
    pub novfp3: bool,
    /// The value of `$type` in Node's status files.
    pub build_type: Option<String>,
}

impl Subject {
    /// Returns the layout of the tree.
    pub fn layout(&self) -> Layout {
        Layout::at(&self.root, self.test_root.as_deref())
    }

    /// Returns the options that decide which settings are read and where, apart from the root. The tree's settings cannot
    /// give these.
    pub(super) fn options_of_sources(&self) -> OptionList {
        let mut list = OptionList::default();
        list.switch("no-config", self.no_config);
        list.switch("sandbox", self.sandbox);
        list.single("profile", self.profile.as_ref());
        list
    }

    /// Returns the other options, apart from the root.
    pub(super) fn options(&self) -> OptionList {
        let Self {
            root: _,
            is_root_named: _,
            no_config: _,
            profile: _,
            sandbox: _,
            builds,
            test_root,
            test262,
            wpt,
            gtest,
            shell,
            shell_name,
            host,
            shell_dir,
            expectations,
            skip_list,
        } = self;
        let mut list = builds.options();
        list.single("test-root", test_root.as_ref());
        list.single("test262", test262.as_ref());
        list.single("wpt", wpt.as_ref());
        list.appending("gtest", gtest);
        match shell_name {
            Some(name) => list.single("shell", Some(name)),
            None => list.single("shell", shell.as_deref().map(name_or_path)),
        }
        list.single("host", host.as_deref().map(name_or_path));
        list.single("shell-dir", shell_dir.as_ref());
        list.appending("expectations", expectations);
        list.appending("skip-list", skip_list);
        list
    }
}

impl Builds {
    fn options(&self) -> OptionList {
        let Self {
            outdir,
            arch,
            mode,
            arch_and_mode,
            gn,
            buildbot,
            made_with,
            novfp3,
            build_type,
        } = self;
        let mut list = OptionList::default();
        list.single("arch-and-mode", arch_and_mode.as_ref());
        list.switch("gn", *gn);
        list.switch("buildbot", *buildbot);
        for name in made_with {
            list.switch(name, true);
        }
        list.switch("novfp3", *novfp3);
        list.single("outdir", outdir.as_deref().map(Value::in_root));
        list.single("arch", arch.as_ref());
        list.single("mode", mode.as_ref());
        list.single("build-type", build_type.as_ref());
        list
    }
}

fn name_or_path(text: &str) -> Value {
    if Path::new(text).is_absolute() {
        Path::new(text).into()
    } else {
        text.into()
    }
}
