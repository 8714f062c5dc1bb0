//! Finds options that have no effect on the selected suites, or on any suite of the project.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use flotilla_messages::TestProgram;
use flotilla_messages::case::normalize;
use flotilla_options::keys;
use flotilla_os::PathExt;

use super::open::names;
use super::tree::TestTree;
use crate::common::error::OpenError;
use crate::common::option_groups::{NodeOptions, Test262Options, V8Options};
use crate::common::options::ShellChoice;
use crate::interface::{DEFAULT, TreeLayout};

/// The keys of the options that name a build's directory, the stronger one first.
const BUILD_OPTIONS: [&str; 2] = ["shell-dir", "outdir"];
/// The keys of V8's options that add flags.
const V8_FLAG_OPTIONS: [&str; 4] = ["gc-stress", "random-gc-stress", "novfp3", "isolates"];
/// The keys of Node's options that add flags.
const NODE_FLAG_OPTIONS: [&str; 2] = ["node-args", "check-deopts"];

impl TestTree {
    /// Checks that the options with the `typed` keys can choose the engine, build and flags that they name, and
    /// that the `variable_keys` and the `profile_keys` can choose their build. The `binaries` are those of
    /// the `gtest` setting, by suite.
    ///
    /// # Errors
    /// The run would test something else.
    pub fn check_chosen_options(
        &self,
        typed: &[String],
        variable_keys: &[String],
        profile_keys: &[String],
        binaries: &BTreeMap<String, PathBuf>,
    ) -> Result<(), OpenError> {
        // The strongest source that names an engine or a build overrides the others.
        let sources = [
            (typed, "--"),
            (variable_keys, "the environment's "),
            (profile_keys, "the profile's "),
        ];
        let is_choice = |key: &String| key == "shell" || BUILD_OPTIONS.contains(&key.as_str());
        if let Some((keys, source)) = sources.iter().find(|(keys, _)| keys.iter().any(is_choice)) {
            self.check_build(keys, source)?;
            self.check_binaries(keys, source, binaries)?;
        }
        for key in typed {
            if let Some(reason) = self.why_no_suite_uses(key) {
                return Err(OpenError::UnusableOption {
                    key: key.clone(),
                    reason,
                });
            }
        }
        Ok(())
    }

    /// Checks that no setting overrides the build that one source's `keys` name, unless they name an engine too.
    fn check_build(&self, keys: &[String], source: &str) -> Result<(), OpenError> {
        let has = |key: &str| keys.iter().any(|other| other == key);
        if let Some(key) = BUILD_OPTIONS.into_iter().find(|key| has(key))
            && !has("shell")
            && self.uses_engine()
            && let Some(setting) = self.setting_that_overrides(key)
        {
            let build = format!("{source}{key}");
            return Err(OpenError::OverriddenBuild { build, setting });
        }
        Ok(())
    }

    /// Checks that those of the `binaries` that are selected are in the build that one source's `keys` name.
    fn check_binaries(
        &self,
        keys: &[String],
        source: &str,
        binaries: &BTreeMap<String, PathBuf>,
    ) -> Result<(), OpenError> {
        let mut selected = self
            .suites
            .iter()
            .filter_map(|suite| binaries.get(&suite.name));
        let has = |key: &&str| keys.iter().any(|other| other == key);
        if self.run.rules.layout == TreeLayout::Plain
            && let Some(key) = BUILD_OPTIONS.into_iter().find(has)
            && let Some(binary) = selected.find(|binary| !self.is_in_build(binary, key))
        {
            return Err(OpenError::BinaryOutsideBuild {
                build: format!("{source}{key}"),
                binary: self.run.relative(binary).to_owned(),
            });
        }
        Ok(())
    }

    /// Whether a path is in the directory of `outdir` or `shell-dir`.
    fn is_in_build(&self, path: &Path, key: &str) -> bool {
        let options = &self.run.options;
        let dir = match &options.suites.shell_dir {
            Some(dir) if key == "shell-dir" => dir,
            _ => &options.outdir,
        };
        let [path, dir] = [path, dir].map(|path| options.root.join(path));
        normalize(&path).starts_with(normalize(&dir))
            || matches!((path.real_path(), dir.real_path()), (Ok(path), Ok(dir)) if path.starts_with(&dir))
    }

    /// Returns the setting that takes the engine from outside the directory of `outdir` or `shell-dir`.
    fn setting_that_overrides(&self, key: &str) -> Option<&'static str> {
        let options = &self.run.options;
        let shell_dir = options.suites.shell_dir.as_ref();
        let is_inside = |path: &Path| self.is_in_build(path, key);
        match (&options.shell, shell_dir) {
            (ShellChoice::Builtin, _) => Some("shell"),
            (ShellChoice::Path(path), _) => (!is_inside(path)).then_some("shell"),
            (ShellChoice::FromTree, Some(dir)) => (!is_inside(dir)).then_some("shell-dir"),
            (ShellChoice::FromTree, None) => None,
        }
    }

    /// Returns why no suite of the project, selected or not, can use an option that chooses what is tested.
    fn why_no_suite_uses(&self, key: &str) -> Option<&'static str> {
        let layout = self.run.rules.layout;
        let may_custom_use = |key| self.project.may_custom_suite_use(&self.directories, key);
        let may_use = |key| !self.project.has_only_custom_suites() || may_custom_use(key);
        let has_engine = || self.uses_engine() || may_use("shell");
        // A project without a `shell` falls back to the built-in one.
        let has_own_engine =
            self.run.options.shell != ShellChoice::FromTree || self.is_engine_in_build();
        let has_build = || {
            self.uses_build()
                || has_engine() && has_own_engine && self.setting_that_overrides(key).is_none()
                || may_custom_use("outdir")
        };
        let selected = names(&self.variants[..self.selected_variant_count]);
        Some(match key {
            _ if V8_FLAG_OPTIONS.contains(&key) && layout != TreeLayout::V8 => {
                "it is for V8's tests"
            }
            _ if NODE_FLAG_OPTIONS.contains(&key) && layout != TreeLayout::Node => {
                "it is for Node's tests"
            }
            "shell" if !has_engine() => "no command has {shell}",
            "outdir" | "shell-dir" if !has_build() => {
                "no command has {build}, and only --shell chooses the engine"
            }
            "extra-flags" if !may_use(key) => "no command has {flags}",
            "variants" if selected != [DEFAULT] && !may_use("variants") => {
                "no suite.toml has `variants = true`"
            }
            _ => return None,
        })
    }

    /// Returns why the option with this key has no effect, if it has none.
    pub(super) fn why_unused(&self, key: &str) -> Option<String> {
        if self.uses_option(key) {
            return None;
        }
        let is_in = |group: Vec<String>| group.iter().any(|other| other == key);
        let reason = match key {
            "variants" => return self.why_variants_are_unused(),
            "shell" if !self.uses_engine() => "their commands have no {shell}",
            "outdir" | "shell-dir" | "gn" | "buildbot" if !self.uses_build() => {
                "their commands have no {build}, and the engine is chosen with --shell"
            }
            "random-seed" => "they take no seed",
            "host" => "it is for test262 on any engine, WPT and Node's tests",
            "wptreport" => "it is for WPT",
            _ if is_in(keys::<V8Options>()) => "it is for V8's tests",
            _ if is_in(keys::<NodeOptions>()) => "it is for Node's tests",
            _ if is_in(keys::<Test262Options>()) => "it is for test262 on any engine",
            _ => return None,
        };
        Some(reason.into())
    }

    /// Returns the selected suites that ignore the run's timeout.
    pub fn suites_with_own_timeout(&self) -> impl Iterator<Item = &str> {
        let suites = self
            .suites
            .iter()
            .filter(|suite| suite.info.has_own_timeout);
        suites.map(|suite| suite.name.as_str())
    }

    fn why_variants_are_unused(&self) -> Option<String> {
        let selected = names(&self.variants[..self.selected_variant_count]);
        // If `default` is not selected, each suite has its own warning.
        let is_unused = selected.len() > 1
            && self.running_variants() == [DEFAULT]
            && !self.uses_option("variants");
        is_unused.then(|| "they run only in `default`; a suite.toml needs `variants = true`".into())
    }

    /// Returns the selected variants in which a selected suite runs.
    pub(super) fn running_variants(&self) -> Vec<&str> {
        let mut variants = names(&self.variants[..self.selected_variant_count]);
        variants.retain(|name| {
            self.suites
                .iter()
                .any(|suite| suite.info.variants.allows(name))
        });
        variants
    }

    /// Whether the layout or a selected suite declares that it uses the option with this key.
    fn uses_option(&self, key: &str) -> bool {
        let mut declared = self.suites.iter().flat_map(|suite| &suite.info.options);
        self.run.rules.layout.uses_option(key) || declared.any(|other| other == key)
    }

    pub(super) fn programs(&self) -> impl Iterator<Item = &TestProgram> {
        self.suites.iter().flat_map(|suite| &suite.info.programs)
    }

    /// Whether a selected suite may use the run's engine. Checkouts also find their build by it.
    fn uses_engine(&self) -> bool {
        let engine = self.run.engine();
        self.run.rules.layout != TreeLayout::Plain
            || self.uses_option("shell")
            || self.programs().any(|program| *program == engine)
    }

    fn uses_build(&self) -> bool {
        self.run.rules.layout != TreeLayout::Plain
            || self.uses_option("outdir")
            || self.uses_engine() && self.is_engine_in_build()
    }

    fn is_engine_in_build(&self) -> bool {
        let run = &self.run;
        match &run.options.shell {
            ShellChoice::FromTree => run.program_dir().is_some(),
            ShellChoice::Builtin => false,
            ShellChoice::Path(path) => {
                let path = run.root().join(path);
                match &run.options.suites.shell_dir {
                    Some(dir) => path.parent() == Some(&run.root().join(dir)),
                    None => path.starts_with(run.root().join(&run.options.outdir)),
                }
            }
        }
    }

    /// Whether the tests run a `shell` from outside `--shell-dir` or `--outdir`.
    pub fn uses_shell_outside_build(&self) -> bool {
        self.run.options.shell != ShellChoice::FromTree
            && self.uses_engine()
            && !self.is_engine_in_build()
    }

    /// Whether the tests run the same programs as those of another build.
    pub(super) fn has_programs_of(&self, other: &Self) -> bool {
        // A script may get the build as an argument.
        let has_other_dir = self.uses_option("outdir")
            && self.run.custom_build_dir() != other.run.custom_build_dir();
        self.programs().eq(other.programs()) && !has_other_dir
    }
}
