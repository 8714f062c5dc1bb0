//! Finds options that have no effect on the selected suites, or on any suite of the project.

use flotilla_messages::TestProgram;
use flotilla_options::{Origin, keys};

use super::open::names;
use super::tree::TestTree;
use crate::build::BuildUsage;
use crate::common::error::OpenError;
use crate::common::option_groups::{NodeOptions, Test262Options, V8Options};
use crate::interface::{DEFAULT, TreeLayout};

/// The keys of V8's options that add flags.
const V8_FLAG_OPTIONS: [&str; 4] = ["gc-stress", "random-gc-stress", "novfp3", "isolates"];
/// The keys of Node's options that add flags.
const NODE_FLAG_OPTIONS: [&str; 2] = ["node-args", "check-deopts"];

impl TestTree {
    /// Checks that the run would test the build, the engine and the flags that the user chose.
    ///
    /// # Errors
    /// The run would test something else.
    pub fn check_chosen_options(&self) -> Result<(), OpenError> {
        self.run.programs.check(&self.build_usage())?;
        for key in self.run.options.origins.keys_from(Origin::CommandLine) {
            if let Some(reason) = self.why_no_suite_uses(&key) {
                return Err(OpenError::UnusableOption { key, reason });
            }
        }
        Ok(())
    }

    /// Returns the parts of the build that the selected suites use.
    fn build_usage(&self) -> BuildUsage<'_> {
        // A V8 or Node.js build only contains the checkout's own programs, so `gtest` binaries are
        // not expected to be inside it.
        let mut suites = Vec::new();
        if self.run.rules.layout == TreeLayout::Plain {
            suites.extend(self.suites.iter().map(|suite| suite.name.as_str()));
        }
        BuildUsage {
            engine: self.uses_engine(),
            dir: self.uses_option("outdir"),
            dir_in_project: self
                .project
                .may_custom_suite_use(&self.directories, "outdir"),
            suites,
        }
    }

    /// Returns why no suite of the project, selected or not, can use an option that chooses what is tested.
    fn why_no_suite_uses(&self, key: &str) -> Option<&'static str> {
        let layout = self.run.rules.layout;
        let may_custom_use = |key| self.project.may_custom_suite_use(&self.directories, key);
        let may_use = |key| !self.project.has_only_custom_suites() || may_custom_use(key);
        let has_engine = || self.uses_engine() || may_use("shell");
        let has_build = || {
            let usage = BuildUsage {
                engine: has_engine(),
                dir: may_custom_use("outdir"),
                ..self.build_usage()
            };
            self.uses_build() || self.run.programs.depends_on_dir(&usage)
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
            "warm" if self.run.rules.layout == TreeLayout::V8 => {
                "for V8's test262, pass --test262 test/test262/data --shell PATH/TO/d8, which ignores test262.status"
            }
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
            || self.run.programs.depends_on_dir(&self.build_usage())
    }

    /// Whether the tests run the same programs as those of another build.
    pub(super) fn has_programs_of(&self, other: &Self) -> bool {
        // A script may get the build as an argument.
        let has_other_dir =
            self.uses_option("outdir") && self.run.programs.dir() != other.run.programs.dir();
        self.programs().eq(other.programs()) && !has_other_dir
    }
}
