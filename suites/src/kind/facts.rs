//! The facts that all tests of a run share, in terms that hold for every layout.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use flotilla_messages::case::normalize;
use flotilla_messages::nearest::nearest;
use flotilla_messages::untrusted::is_harmful;
use flotilla_messages::{Arg, CrashRule, Program, System};
use flotilla_os::ReadRoot;

use super::Bound;
use crate::expectations::{Syntax, Variables, Vocabulary};
use crate::kit::error::OpenError;
use crate::kit::options::{Options, Sharding, Shell, split_option};
use crate::kit::{owned, text_arg};

/// The variant that every tree has, and the group of suites that runs if none is named.
pub const DEFAULT: &str = "default";

/// The alias for all variants.
pub const EXHAUSTIVE: &str = "exhaustive";

/// Names with lists of strings, in source order.
pub type Lists = Vec<(String, Vec<String>)>;

/// The layout of a tree, which provides its build, its variants and its groups of suites.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Layout {
    /// Any project that is neither of the other two.
    #[default]
    Plain,
    /// A checkout of V8, or a directory of suites in V8's format.
    V8,
    /// A checkout of Node.js, or a copy of its tests.
    Node,
}

/// The facts that all tests of a run share. The [`Layout`] works them out.
#[derive(Debug)]
pub struct RunFacts {
    /// The options that the tree was opened with.
    pub options: Options,
    /// The directory of the suites.
    pub test_root: PathBuf,
    /// The words before every command (`--command-prefix`).
    pub prefix: Vec<String>,
    /// The version whose rules apply, for the user: `V8 9.2`, `Node.js 18.20`.
    pub version: Option<String>,
    /// The rules by which the tree's own runner plans a run.
    pub rules: TreeRules,
    /// The build under test.
    pub build: Build,
    /// The tree's variants.
    pub variants: Variants,
    /// The groups of suites, with their members.
    pub groups: Lists,
    /// The words that status files may use, if the tree's own runner lists them.
    pub keywords: Option<Vec<String>>,
    /// The environment variables at which the tree's own runner turns quiet.
    pub quiet_variables: Vec<String>,
}

impl RunFacts {
    /// Returns the facts of a tree that has one variant and no groups.
    ///
    /// # Errors
    /// `--command-prefix` has an open quote.
    pub fn new(mut options: Options, rules: TreeRules, build: Build) -> Result<Self, OpenError> {
        if options.shard.is_some() && rules.sharding != Sharding::Hash {
            // Where tests are dealt in turn, a test's shard depends on all others.
            options.recalled.clear();
        }
        Ok(Self {
            test_root: options.test_root(),
            prefix: split_option("--command-prefix", &options.command_prefix)?,
            options,
            version: None,
            rules,
            build,
            variants: Variants::only_default(),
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
        let Variants { all, aliases, .. } = &mut self.variants;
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
            // Conditions can then say `variant == ion`, unless the name already means something else.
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

    /// Returns a path relative to the root if it is below it, as messages show it.
    pub fn relative<'a>(&self, path: &'a Path) -> &'a Path {
        path.strip_prefix(self.root()).unwrap_or(path)
    }

    /// Returns a path of a suite relative to the root.
    ///
    /// # Errors
    /// The path is outside the tree, which binds the suite to this machine.
    pub fn input_path(&self, path: &Path, suite: &str) -> Result<PathBuf, Bound> {
        match path.strip_prefix(self.root()) {
            Ok(path) => Ok(path.to_owned()),
            Err(_) => Err(Bound::Suite(suite.to_owned())),
        }
    }

    /// Returns the time limit in seconds, with all factors that do not depend on the test.
    pub fn timeout(&self) -> f64 {
        self.options.timeout.map_or(self.rules.timeout, f64::from) * self.build.timeout_factor
    }

    /// Returns the members of the group called `name`, if there is one.
    pub fn group(&self, name: &str) -> Option<&[String]> {
        let (_, members) = self.groups.iter().find(|(group, _)| group == name)?;
        Some(members)
    }

    /// Returns the engine that runs scripts.
    pub fn engine(&self) -> Program {
        self.program(self.rules.shell)
    }

    /// Returns the build's program of this name. `--shell` stands in for the [engine](Self::engine) alone.
    pub fn program(&self, name: &str) -> Program {
        let root = self.root();
        let at = |path: &Path| program_at(root, path);
        let is_engine = name == self.rules.shell;
        match (&self.options.shell, self.program_dir()) {
            (Shell::Builtin, _) if is_engine => Program::Builtin,
            (Shell::Path(path), _) if is_engine => at(path),
            (_, Some(dir)) => at(&dir.join(name)),
            (_, None) if is_engine => Program::Builtin,
            (_, None) => Program::Shell(text_arg(name)),
        }
    }

    /// Returns the directory of the build's programs: `--shell-dir`, or else the build's own.
    pub fn program_dir(&self) -> Option<PathBuf> {
        match &self.options.suites.shell_dir {
            Some(dir) => Some(self.root().join(dir)),
            None => self.build.dir.clone(),
        }
    }

    /// Returns what `{build}` stands for in custom suites. Outside of V8's trees, a build needs no configuration: it is
    /// `--outdir`, or else `out` or `build`.
    pub fn build_of_suites(&self) -> Option<PathBuf> {
        if let Some(dir) = self.program_dir() {
            return Some(dir);
        }
        let outdir = self.root().join(&self.options.outdir);
        let usual = self.root().join("build");
        if self.rules.has_product {
            None
        } else if outdir.is_dir() {
            Some(outdir)
        } else {
            (!self.options.has_named_outdir() && usual.is_dir()).then_some(usual)
        }
    }

    /// Returns the build's directory relative to the root; empty without a build.
    pub fn build_place(&self) -> String {
        let dir = self.build.dir.as_deref().unwrap_or(Path::new(""));
        self.relative(dir).display().to_string()
    }

    /// Returns ` (ninja -C out/x64.release d8)` for a program in the build's directory, and nothing for one elsewhere.
    pub fn how_to_make(&self, program: &Path) -> String {
        match self.build.dir.as_ref().map(|dir| program.strip_prefix(dir)) {
            Some(Ok(target)) => format!(" (ninja -C {} {})", self.build_place(), target.display()),
            _ => String::new(),
        }
    }
}

/// Returns the program at a path that is absolute or relative to the root. On Windows, `.exe` may be left out.
pub fn program_at(root: &Path, path: &Path) -> Program {
    let path = normalize(&root.join(path));
    let completed = System::HOST.program(&path);
    // A script such as `engine.js` may be what `--command-prefix` runs.
    let is_meant = path.extension().is_some() && path.is_file();
    Program::Shell(Arg::below(root, if is_meant { &path } else { &completed }))
}

/// The rules by which a tree's own runner plans a run.
#[derive(Clone, Copy, Debug)]
pub struct TreeRules {
    /// The layout.
    pub layout: Layout,
    /// The name of the program that `--shell` stands in for.
    pub shell: &'static str,
    /// The time limit in seconds before all factors, unless `--timeout` sets it.
    pub timeout: f64,
    /// The factor for the time limit of slow tests.
    pub slow_factor: f64,
    /// Which ends of the tests of custom suites are crashes.
    pub crashes: CrashRule,
    /// How tests are divided among shards.
    pub sharding: Sharding,
    /// The words of status files.
    pub vocabulary: Vocabulary,
    /// The syntax of status files.
    pub syntax: Syntax,
    /// Whether a test marked HEAVY also counts as marked SLOW.
    pub heavy_is_slow: bool,
    /// Whether HEAVY tests run before SLOW ones.
    pub heavy_first: bool,
    /// Whether SLOW tests are skipped.
    pub skips_slow: bool,
    /// Whether outcomes filter tests before variants are applied as well as after.
    pub filters_before_variants: bool,
    /// Whether the tree has V8's runner, which needs a build and passes over directories that it cannot use.
    pub has_runner: bool,
    /// Whether the architecture and the mode of the build mean something to the tests.
    pub has_product: bool,
    /// Whether the tree is newer than the known versions. What is not understood in it makes results doubtful.
    pub is_newer: bool,
    /// How the tree's own runner conducts a run.
    pub conventions: Conventions,
}

impl TreeRules {
    /// Returns the rules of a tree without peculiarities.
    pub fn new(layout: Layout, shell: &'static str, timeout: f64) -> Self {
        Self {
            layout,
            shell,
            timeout,
            slow_factor: 4.0,
            crashes: CrashRule::Strict,
            sharding: Sharding::Hash,
            vocabulary: Vocabulary::Modern,
            syntax: Syntax::Python,
            heavy_is_slow: false,
            heavy_first: false,
            skips_slow: false,
            filters_before_variants: true,
            has_runner: false,
            has_product: false,
            is_newer: false,
            conventions: Conventions::PASSES_SEED,
        }
    }
}

bitflags::bitflags! {
    /// Habits of a tree's own runner, which a run in that tree follows too.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub struct Conventions: u8 {
        /// Tests get a seed, so that repeating them with other seeds makes a difference.
        const PASSES_SEED = 1;
        /// Each run draws a new seed for its commands, so that no result of an earlier run can be reused.
        const NEW_SEED_EACH_RUN = 1 << 1;
        /// A test that fails and then passes in a rerun makes the run fail.
        const FLAKY_FAILS = 1 << 2;
        /// Reaching the total timeout is a regular end of the run, not a failure.
        const TOTAL_TIMEOUT_PASSES = 1 << 3;
        /// Logs of the schedule and of memory are written beside the JSON results.
        const WRITES_LOGS = 1 << 4;
    }
}

/// The build under test, and what it means for all tests.
#[derive(Debug, Default)]
pub struct Build {
    /// The build's directory; `None` if the tree has no build.
    pub dir: Option<PathBuf>,
    /// The architecture, such as `x64`.
    pub arch: String,
    /// The build's mode.
    pub mode: Mode,
    /// The options that it was made with, for the user.
    pub detected: Vec<String>,
    /// The variables and constants that conditions of expectations can use.
    pub variables: Variables,
    /// `--extra-flags`, and the flags that other options and the build add to them.
    pub extra_flags: Vec<String>,
    /// The environment variables for its sanitizers.
    pub env: BTreeMap<String, String>,
    /// A file that its programs need besides those in their directory, relative to the root.
    pub symbolizer: Option<&'static str>,
    /// The factor by which its tests may take longer than those of an ordinary release build.
    pub timeout_factor: f64,
    /// Whether tests are judged by comparing their allocations in several runs.
    pub is_predictable: bool,
    /// Whether tests run in the default variant alone, even if others were requested.
    pub runs_default_only: bool,
}

impl Build {
    /// Returns why the build runs none but its checkout's own suites, if so.
    pub fn skips_other_suites(&self) -> Option<&'static str> {
        let reason = "predictable builds can only check V8's own tests";
        self.is_predictable.then_some(reason)
    }
}

/// The mode of a build.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Mode {
    /// Optimized, without checks.
    #[default]
    Release,
    /// Optimized, with checks. Status files and time limits treat it as a debug build.
    ReleaseWithDchecks,
    /// A debug build.
    Debug,
    /// Classic trees: a debug build with optimizations.
    OptDebug,
    /// Classic trees: a release build with checks. Status files treat it as a debug build.
    TryRelease,
    /// Classic trees: [`Self::TryRelease`] with slow checks.
    SlowRelease,
}

impl Mode {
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
/// The message for the user.
pub fn check_variant_name(name: &str) -> Result<(), String> {
    if name.is_empty()
        || name.contains(|c: char| c.is_whitespace() || is_harmful(c) || ",()".contains(c))
    {
        return Err(
            "the name of a variant must not be empty, or contain whitespace, commas or parentheses"
                .into(),
        );
    }
    Ok(())
}

/// The variants of a tree.
#[derive(Debug, Default)]
pub struct Variants {
    /// All variants, in the order they run.
    pub all: Vec<Variant>,
    /// The variants whose flags are different for tests marked FAST_VARIANTS, with these flags.
    pub fast: Vec<Variant>,
    /// The names that stand for several variants.
    pub aliases: Lists,
    /// A variant that stands for an alias if it is the only name in a list, and that alias.
    pub sole_alias: Option<(&'static str, &'static str)>,
    /// The file that defines the variants, relative to the root; empty if they are built in.
    pub file: &'static str,
    /// Why the tree may have further variants.
    pub doubts: Vec<String>,
    /// Whether the doubts are so grave that nobody can tell which tests are to run.
    pub are_unknown: bool,
}

impl Variants {
    /// Returns the variant `default` alone. The usual aliases all stand for it, so that one command works in any tree.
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

    /// Returns the variants that a comma-separated list of names and aliases stands for, in the order they run. `None`
    /// stands for `dev`. The list may also contain the names in `of_tests`, which only some tests have.
    ///
    /// # Errors
    /// A name is neither a variant nor an alias, or the variants are unknown.
    pub fn select(
        &self,
        list: Option<&str>,
        of_tests: &[String],
    ) -> Result<Vec<Variant>, OpenError> {
        if self.are_unknown {
            return Err(OpenError::NoTables(self.doubts.clone()));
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
        let mut names = self.names();
        names.extend(of_tests.iter().map(String::as_str));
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
                doubts: self.doubts.clone().into(),
            });
        }
        let selected = self
            .all
            .iter()
            .filter(|variant| wanted.contains(&variant.name.as_str()));
        Ok(selected.cloned().collect())
    }
}
