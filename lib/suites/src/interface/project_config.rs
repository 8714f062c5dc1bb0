//! The facts that all tests in a run share, in a form that is independent of the layout.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use flotilla_messages::suggestion::nearest;
use flotilla_messages::untrusted::is_harmful;
use flotilla_messages::{CrashRule, TestProgram};
use flotilla_os::ReadRoot;

use super::LocalOnlyReason;
use crate::build::{BuildLocation, BuildUnderTest};
use crate::common::error::OpenError;
use crate::common::layout::TreeLayout;
use crate::common::options::{ShardingMethod, TreeOptions, split_option};
use crate::common::owned;
use crate::expectations::{ConditionVariables, KeywordVocabulary};

/// The variant that every tree has, and the group of suites that runs if none is specified.
pub const DEFAULT: &str = "default";

/// The alias for all variants.
pub const EXHAUSTIVE: &str = "exhaustive";

/// Named lists of strings, in source order.
pub type NamedLists = Vec<(String, Vec<String>)>;

/// The facts that all tests in a run share, as determined by the [`TreeLayout`].
#[derive(Debug)]
pub struct ProjectConfig {
    /// The options that the tree was opened with.
    pub options: TreeOptions,
    /// The directory that contains the suites.
    pub test_root: PathBuf,
    /// The arguments prepended to every command (`--command-prefix`).
    pub prefix: Vec<String>,
    /// The version whose rules apply, for the user: `V8 9.2`, `Node.js 18.20`.
    pub version: Option<String>,
    /// The rules by which the upstream runner plans a run.
    pub rules: UpstreamPlanningRules,
    /// The properties of the build under test.
    pub build: BuildInfo,
    /// The programs of the build under test, and the directory for `{build}`.
    pub programs: BuildUnderTest,
    /// The tree's variants.
    pub variants: VariantTable,
    /// The groups of suites, with their members.
    pub groups: NamedLists,
    /// The keywords allowed in status files, if the upstream runner lists them.
    pub keywords: Option<Vec<String>>,
    /// The environment variables that put the upstream runner in quiet mode.
    pub quiet_variables: Vec<String>,
}

impl ProjectConfig {
    /// Whether a TESTS argument may match nothing: it is the [optional
    /// suite](UpstreamPlanningRules::optional_suite), and there is another argument.
    pub fn is_optional(&self, text: &str) -> bool {
        self.rules.optional_suite == Some(text.trim_start_matches("test/"))
            && self.options.tests.iter().any(|other| other != text)
    }

    /// Returns the facts of a tree that has one variant and no groups.
    ///
    /// # Errors
    /// Fails if `--command-prefix` contains an unterminated quote.
    pub fn new(
        mut options: TreeOptions,
        rules: UpstreamPlanningRules,
        build: BuildInfo,
    ) -> Result<Self, OpenError> {
        if options.shard.is_some() && rules.sharding != ShardingMethod::Hash {
            // With round-robin sharding, a test's shard depends on all other tests, so the listing
            // cannot be limited to those of the previous run.
            options.previous_tests.clear();
        }
        let location = BuildLocation {
            layout: rules.layout,
            dir: build.dir.as_deref(),
            engine_name: rules.shell,
            has_product: rules.has_product,
        };
        Ok(Self {
            programs: BuildUnderTest::new(&options, location),
            test_root: options.test_root(),
            prefix: split_option("--command-prefix", &options.command_prefix)?,
            options,
            version: None,
            rules,
            build,
            variants: VariantTable::only_default(),
            groups: Vec::new(),
            keywords: None,
            quiet_variables: Vec::new(),
        })
    }

    /// Adds the variants of `[variant-flags]` to those of the layout.
    ///
    /// # Errors
    /// A name is invalid, or is already taken.
    pub fn with_variant_flags(mut self) -> Result<Self, OpenError> {
        let VariantTable { all, aliases, .. } = &mut self.variants;
        for (name, flags) in &self.options.select.variant_flags {
            let invalid = |reason| OpenError::option("[variant-flags]", name, reason);
            let variant = Variant {
                name: name.clone(),
                flags: flags.clone(),
            };
            check_variant_name(name).map_err(invalid)?;
            if all.contains(&variant) {
                continue;
            }
            if all.iter().any(|other| other.name == *name)
                || aliases.iter().any(|(alias, _)| alias == name)
            {
                return Err(invalid("this name is built in; choose another one".into()));
            }
            all.push(variant);
            if let Some((_, members)) = aliases.iter_mut().find(|(alias, _)| alias == EXHAUSTIVE) {
                members.push(name.clone());
            }
            // Conditions can then use `variant == ion`, unless the name already means something
            // else.
            if self.build.variables.get(name).is_none() {
                self.build.variables.set(name, name.as_str());
            }
        }
        Ok(self)
    }

    /// Returns the tree's root.
    pub fn root(&self) -> &ReadRoot {
        &self.options.root
    }

    /// Returns a path as messages show it: relative to the root if it is inside the tree.
    pub fn relative<'a>(&self, path: &'a Path) -> &'a Path {
        path.trim_prefix(self.root())
    }

    /// Returns a suite's path relative to the root.
    ///
    /// # Errors
    /// Fails if the path is outside the tree, which restricts the suite to this machine.
    pub fn input_path(&self, path: &Path, suite: &str) -> Result<PathBuf, LocalOnlyReason> {
        match path.strip_prefix(self.root()) {
            Ok(path) => Ok(path.to_owned()),
            Err(_) => Err(LocalOnlyReason::Suite(suite.to_owned())),
        }
    }

    /// Returns the timeout in seconds, including all factors that do not depend on the test.
    pub fn timeout(&self) -> f64 {
        self.options.timeout.unwrap_or(self.rules.timeout) * self.build.timeout_factor
    }

    /// Returns the members of the group called `name`, if there is one.
    pub fn group(&self, name: &str) -> Option<&[String]> {
        let (_, members) = self.groups.iter().find(|(group, _)| group == name)?;
        Some(members)
    }

    /// Returns the engine that runs scripts.
    pub fn engine(&self) -> TestProgram {
        self.programs.engine()
    }

    /// Returns the build's directory relative to the root; empty without a build.
    pub fn relative_build_dir(&self) -> String {
        let dir = self.build.dir.as_deref().unwrap_or(Path::new(""));
        self.relative(dir).display().to_string()
    }

    /// Returns ` (ninja -C out/x64.release d8)` for a program in the build's directory, and nothing
    /// for one elsewhere.
    pub fn build_hint(&self, program: &Path) -> String {
        match self.build.dir.as_ref().map(|dir| program.strip_prefix(dir)) {
            Some(Ok(target)) => format!(
                " (ninja -C {} {})",
                self.relative_build_dir(),
                target.display()
            ),
            _ => String::new(),
        }
    }
}

/// The rules by which the upstream runner plans a run.
#[derive(Clone, Copy, Debug)]
pub struct UpstreamPlanningRules {
    /// The layout.
    pub layout: TreeLayout,
    /// The name of the program that `--shell` replaces.
    pub shell: &'static str,
    /// The base timeout in seconds, unless `--timeout` overrides it.
    pub timeout: f64,
    /// The timeout multiplier for slow tests.
    pub slow_factor: f64,
    /// Which exit statuses are treated as crashes in custom suites.
    pub crashes: CrashRule,
    /// How tests are divided among shards.
    pub sharding: ShardingMethod,
    /// The keywords of status files.
    pub vocabulary: KeywordVocabulary,
    /// Whether a test marked HEAVY is also treated as SLOW.
    pub heavy_is_slow: bool,
    /// Whether HEAVY tests run before SLOW ones.
    pub heavy_first: bool,
    /// Whether outcomes filter tests before variants are applied as well as after.
    pub filters_before_variants: bool,
    /// Whether the tree contains V8's runner, which requires a build and ignores directories that
    /// it cannot use.
    pub has_v8_runner: bool,
    /// Whether the build's architecture and mode are meaningful to the tests.
    pub has_product: bool,
    /// Whether the tree is newer than all known versions. If so, anything that is not understood
    /// makes the results unreliable.
    pub is_newer: bool,
    /// A suite that Node's Makefile names although some versions lack it.
    pub optional_suite: Option<&'static str>,
    /// The upstream runner's conventions for a run.
    pub conventions: Conventions,
}

impl UpstreamPlanningRules {
    /// Returns the default rules.
    pub fn new(layout: TreeLayout, shell: &'static str, timeout: f64) -> Self {
        Self {
            layout,
            shell,
            timeout,
            slow_factor: 4.0,
            crashes: CrashRule::Strict,
            sharding: ShardingMethod::Hash,
            vocabulary: KeywordVocabulary::Modern,
            heavy_is_slow: false,
            heavy_first: false,
            filters_before_variants: true,
            has_v8_runner: false,
            has_product: false,
            is_newer: false,
            optional_suite: None,
            conventions: Conventions::empty(),
        }
    }
}

bitflags::bitflags! {
    /// Behaviors of the upstream runner that a run in the same tree also follows.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub struct Conventions: u8 {
        /// Each run picks a new seed for its commands, so results from earlier runs cannot be
        /// reused.
        const NEW_SEED_EACH_RUN = 1;
        /// A test that fails and then passes in a rerun makes the run fail.
        const FLAKY_FAILS = 1 << 1;
        /// Reaching the total timeout ends the run normally, and is not a failure.
        const TOTAL_TIMEOUT_PASSES = 1 << 2;
    }
}

/// The properties of the build under test, and their effects on all tests.
#[derive(Debug, Default)]
pub struct BuildInfo {
    /// The build's directory; `None` if the tree has no build.
    pub dir: Option<PathBuf>,
    /// The architecture, such as `x64`.
    pub arch: String,
    /// The build's mode.
    pub mode: BuildMode,
    /// The options that the build was configured with, for display.
    pub detected: Vec<String>,
    /// The variables and constants available to conditions in expectations.
    pub variables: ConditionVariables,
    /// `--extra-flags`, and the flags that other options and the build add to them.
    pub extra_flags: Vec<String>,
    /// The environment variables for the build's sanitizers.
    pub env: BTreeMap<String, String>,
    /// The symbolizer, which the programs need in addition to the files in their directory,
    /// relative to the root.
    pub symbolizer: Option<&'static str>,
    /// The timeout multiplier, relative to an ordinary release build.
    pub timeout_factor: f64,
    /// Whether tests are judged by comparing their allocations in several runs.
    pub is_predictable: bool,
    /// Whether tests run only in the default variant, even if others were requested.
    pub runs_default_only: bool,
}

impl BuildInfo {
    /// Returns the reason if the build can only run the suites from its checkout.
    pub fn why_other_suites_are_skipped(&self) -> Option<&'static str> {
        let reason = "predictable builds can only check V8's own tests";
        self.is_predictable.then_some(reason)
    }
}

/// The mode of a build.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum BuildMode {
    /// Optimized, without checks.
    #[default]
    Release,
    /// Optimized, with checks. Status files and timeouts treat it as a debug build.
    ReleaseWithDchecks,
    /// A debug build.
    Debug,
    /// A debug build with optimizations. Only in old V8 versions.
    OptDebug,
    /// A release build with checks, which status files treat as a debug build. Only in old V8
    /// versions.
    TryRelease,
    /// Like [`Self::TryRelease`], with slow checks. Only in old V8 versions.
    SlowRelease,
}

impl BuildMode {
    /// Returns the error for a value of `--mode` other than `debug` and `release`.
    pub fn unknown(mode: &str) -> OpenError {
        OpenError::option("--mode", mode, "expected debug or release")
    }

    /// Returns the name of the mode.
    pub fn label(self) -> &'static str {
        match self {
            Self::Release => "release",
            Self::ReleaseWithDchecks => "release+dchecks",
            Self::Debug => "debug",
            Self::OptDebug => "optdebug",
            Self::TryRelease => "tryrelease",
            Self::SlowRelease => "slowrelease",
        }
    }
}

/// A variant and its flags.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Variant {
    /// The variant's name.
    pub name: String,
    /// The variant's flags.
    pub flags: Vec<String>,
}

/// Checks that a name can be typed in `--variants` and written in a list of known failures.
///
/// # Errors
/// Returns a user-facing message if the name is invalid.
pub fn check_variant_name(name: &str) -> Result<(), String> {
    // In a list, these stand for all variants and for a comment.
    if name == "*" || name.starts_with('#') {
        return Err("the name of a variant or mode must not be *, or start with #".into());
    }
    if name.is_empty()
        || name.contains(|c: char| c.is_whitespace() || is_harmful(c) || ",()".contains(c))
    {
        return Err(
            "the name of a variant or mode must not be empty, or contain whitespace, commas or parentheses"
                .into(),
        );
    }
    Ok(())
}

/// The variants of a tree.
#[derive(Debug, Default)]
pub struct VariantTable {
    /// All variants, in the order they run.
    pub all: Vec<Variant>,
    /// The variants whose flags are different for tests marked FAST_VARIANTS, with these flags.
    pub fast: Vec<Variant>,
    /// The names that stand for several variants.
    pub aliases: NamedLists,
    /// `(name, alias)`: a `--variants` list that consists only of `name` means `alias`.
    pub sole_alias: Option<(&'static str, &'static str)>,
    /// The file that defines the variants, relative to the root; empty if they are built in.
    pub file: &'static str,
    /// Reasons why this list of variants may be incomplete.
    pub warnings: Vec<String>,
    /// Whether the problems in [`Self::warnings`] make it impossible to determine which tests
    /// should run.
    pub are_unknown: bool,
}

impl VariantTable {
    /// Returns a set with only the `default` variant. The usual aliases all expand to it, so that
    /// the same command works in any tree.
    pub fn only_default() -> Self {
        let aliases = ["dev", "more", EXHAUSTIVE, "extra"];
        Self {
            all: vec![Variant {
                name: DEFAULT.into(),
                flags: Vec::new(),
            }],
            aliases: aliases
                .map(|alias| (alias.into(), vec![DEFAULT.into()]))
                .into(),
            ..Self::default()
        }
    }

    /// Returns the names of all variants.
    pub fn names(&self) -> Vec<&str> {
        self.all
            .iter()
            .map(|variant| variant.name.as_str())
            .collect()
    }

    /// Expands a comma-separated list of names and aliases to variants, in the order in which they
    /// run. `None` means `dev`.
    ///
    /// # Errors
    /// A name is neither a variant nor an alias, or the variants are unknown.
    pub fn select(&self, list: Option<&str>) -> Result<Vec<Variant>, OpenError> {
        if self.are_unknown {
            return Err(OpenError::TablesNotUnderstood(self.warnings.clone()));
        }
        let list = match list {
            None | Some("") => "dev",
            Some(list) => match self.sole_alias {
                Some((name, meaning)) if name == list => meaning,
                _ => list,
            },
        };
        let mut wanted: Vec<&str> = Vec::new();
        for name in list.split(',').map(str::trim) {
            match self.aliases.iter().find(|(alias, _)| alias == name) {
                Some((_, names)) => wanted.extend(names.iter().map(String::as_str)),
                None => wanted.push(name),
            }
        }
        let names = self.names();
        if let Some(unknown) = wanted.iter().find(|wanted| !names.contains(wanted)) {
            let aliases: Vec<&str> = self
                .aliases
                .iter()
                .map(|(alias, _)| alias.as_str())
                .collect();
            return Err(OpenError::UnknownVariant {
                name: (*unknown).into(),
                nearest: nearest(unknown, names.iter().chain(&aliases).copied()).map(String::from),
                variants: owned(&names),
                aliases: owned(&aliases),
                warnings: self.warnings.clone().into(),
            });
        }
        let selected = self
            .all
            .iter()
            .filter(|variant| wanted.contains(&variant.name.as_str()));
        Ok(selected.cloned().collect())
    }
}
