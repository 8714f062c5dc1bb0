//! The layout of a V8 checkout: its version, build and tables, and the facts of a run that are
//! derived from them.

use std::path::Path;
use std::sync::Arc;

use flotilla_messages::{CommandArg, CrashRule, OperatingSystem, TestProgram};

use super::build::variables::{check_keys, variables};
use super::build::{V8Build, config_of};
use super::conflict::FlagConflictRules;
use super::dialect::{
    BuildDirLayout, BuildProperty, DetectedV8Dialect, SANITIZED, V8Dialect, detect,
};
use super::tables::VariantTables;
use super::{newer_tables, sanitizers, upstream_listing};
use crate::common::error::{OpenError, UpstreamRunnerError};
use crate::common::options::TreeOptions;
use crate::common::{owned, resolve_in_path};
use crate::files::select::TestSelector;
use crate::interface::{
    BuildInfo, BuildMode, Conventions, DEFAULT, MissingProgram, ProjectConfig,
    UpstreamPlanningRules, UpstreamQuery,
};

/// The shell that the built-in shell stands in for.
pub const D8: &str = "d8";
/// The interpreter for Python tests, looked up in PATH.
pub const PYTHON: &str = "python3";

/// Returns whether a directory is a checkout of V8, even without any of its suites.
pub fn is_root(root: &Path) -> bool {
    is_checkout(root) || root.join("include/v8-version.h").is_file()
}

/// Returns whether a directory has V8's own test runner, as opposed to only its tests or headers.
pub fn is_checkout(root: &Path) -> bool {
    root.join("tools/testrunner").is_dir()
}

/// Returns whether a directory contains the files of a V8 suite.
pub fn is_suite(dir: &Path, name: &str) -> bool {
    dir.join(format!("{name}.status")).is_file() || dir.join("testcfg.py").is_file()
}

/// A V8 tree with its build, read for one run.
#[derive(Debug)]
pub struct V8Tree {
    /// The facts common to all layouts.
    pub run: Arc<ProjectConfig>,
    pub(super) detected: DetectedV8Dialect,
    pub(super) build: V8Build,
    pub(super) tables: VariantTables,
    /// The flags of the build's mode and of the runner.
    pub(super) mode_flags: Vec<String>,
    /// Flags after the extra flags, for the tests that d8 runs.
    pub(super) extra_d8_flags: Vec<String>,
    /// The rules for contradictory flags.
    pub conflicts: FlagConflictRules,
}

impl V8Tree {
    /// Reads the tree and the build that the options select.
    ///
    /// # Errors
    /// A problem with the build's configuration, the tree's tables or the options.
    pub fn read(options: TreeOptions) -> Result<Self, OpenError> {
        let root = &options.root;
        let has_v8_runner = is_checkout(root) || root.join("tools/run-tests.py").is_file();
        // Without a runner in the tree, the build's configuration may reveal the version.
        let config = if has_v8_runner {
            None
        } else {
            config_of(&options)
        };
        let detected = detect(root, config.as_deref())?;
        let dialect = &detected.dialect;
        let build = V8Build::read(&options, dialect, detected.newer)?;
        let tables = if detected.newer && has_v8_runner {
            newer_tables::read(&options, dialect, build.mode)
        } else {
            VariantTables::read(root, dialect)?
        };

        let mut groups = tables.groups.clone().unwrap_or_default();
        for (name, members) in &mut groups {
            if build.has(BuildProperty::NoI18n) && matches!(name.as_str(), "bot_default" | DEFAULT)
            {
                members.retain(|suite| suite != "intl");
            }
        }
        let rules = rules(&detected, &build, has_v8_runner);
        let build_facts = build_facts(&options, &detected, &build, &tables)?;
        let conflicts = FlagConflictRules::new(&tables, dialect.contradictions, |name| {
            build_facts.variables.holds(name)
        });
        let run = ProjectConfig {
            variants: tables.to_variants(),
            groups,
            keywords: tables.status_words.clone().map(|words| words.keywords),
            quiet_variables: tables.quiet_variables.clone(),
            version: version(&detected, &rules),
            ..ProjectConfig::new(options, rules, build_facts)?
        };
        Ok(Self {
            run: Arc::new(run.with_variant_flags()?),
            mode_flags: mode_flags(&build, &tables, dialect),
            extra_d8_flags: if build.has(BuildProperty::Asan) && dialect.asan_flags_for_d8 {
                owned(dialect.asan_flags)
            } else {
                Vec::new()
            },
            conflicts,
            detected,
            build,
            tables,
        })
    }

    /// Returns the rules of the tree's version.
    pub(super) fn dialect(&self) -> &V8Dialect {
        &self.detected.dialect
    }

    /// Resolves a shell's name to a program.
    pub(super) fn program(&self, shell: &str) -> TestProgram {
        if shell == PYTHON {
            TestProgram::Shell(CommandArg::Text(resolve_in_path(crate::common::python())))
        } else {
            self.run.programs.program(shell)
        }
    }

    /// Returns details of the program for `shell` if it has not been built.
    pub(super) fn missing(&self, suite: &str, shell: &str) -> Option<MissingProgram> {
        let TestProgram::Shell(path) = self.run.programs.program(shell) else {
            return None;
        };
        // Python is not part of the build, so ninja has no target for it.
        if shell == PYTHON || Path::new(&path.resolve(self.run.root())).exists() {
            return None;
        }
        Some(MissingProgram {
            suite: suite.to_owned(),
            program: path.relative(),
            target: shell.to_owned(),
            dir: self.run.relative_build_dir(),
        })
    }

    /// Returns warnings about the tree and its build.
    pub fn warnings(&self) -> Vec<String> {
        let options = &self.run.options;
        let mut warnings = Vec::new();
        let mut ignored = options.v8.build.names();
        ignored.retain(|name| !self.build.has_build_option(name));
        if !ignored.is_empty() && self.build.config.is_some() {
            let names = ignored.join(", ");
            warnings.push(format!(
                "ignored, because the build has a v8_build_config.json: {names}"
            ));
        }
        warnings.extend(self.tables.problems.unexpected_output.clone());
        warnings
    }

    /// Returns messages about anything unrecognized in a tree that is newer than the known
    /// versions.
    ///
    /// # Errors
    /// The build does not match the tree, so no test can be planned.
    pub fn not_understood(&self) -> Result<Vec<String>, OpenError> {
        let missing_keys = check_keys(
            &self.build,
            &self.tables,
            &self.run.build.variables,
            &self.detected,
        )?;
        Ok([
            self.tables.problems.warnings.as_slice(),
            &self.detected.warnings,
            &missing_keys,
        ]
        .concat())
    }

    /// Returns why a suite that is missing from this run's `default` group was removed from it, or
    /// `None` if the tree does not list it in that group.
    pub fn why_not_by_default(&self, suite: &str) -> Option<&'static str> {
        let (_, written) = self
            .tables
            .groups
            .iter()
            .flatten()
            .find(|(name, _)| name == DEFAULT)?;
        written
            .iter()
            .any(|member| member == suite)
            .then_some("the build has no i18n")
    }

    /// Returns the query that makes `tools/run-tests.py` list the selected tests.
    pub fn query(&self, selectors: &[TestSelector]) -> Result<UpstreamQuery, UpstreamRunnerError> {
        if self.detected.needs_python2() {
            return Err(UpstreamRunnerError::Python2);
        }
        Ok(upstream_listing::query(self, selectors))
    }

    /// Returns the queries whose results replace our own listing of the tests of `selectors`.
    pub fn listing_queries(
        &self,
        selectors: &[&TestSelector],
        jobs: usize,
    ) -> Result<Vec<UpstreamQuery>, &'static str> {
        if self.detected.needs_python2() {
            return Err("that requires V8 9.8 or later");
        }
        if self.build.config.is_none() {
            return Err("that requires a build");
        }
        Ok(upstream_listing::listing_queries(self, selectors, jobs))
    }
}

/// Returns the version whose rules apply, or `None` if only the layout of the suites suggests V8.
fn version(detected: &DetectedV8Dialect, rules: &UpstreamPlanningRules) -> Option<String> {
    if !detected.assumed {
        return Some(detected.to_string());
    }
    let assumed = format!("{detected}: the tree does not state its version");
    rules.has_product.then_some(assumed)
}

/// Returns the rules of a version that matter for planning a run.
fn rules(
    detected: &DetectedV8Dialect,
    build: &V8Build,
    has_v8_runner: bool,
) -> UpstreamPlanningRules {
    let dialect = &detected.dialect;
    // A tree without any sign of V8, such as the demo, is read by V8's rules but does not adopt its
    // conventions for seeds, flaky tests and timeouts.
    let is_v8 = has_v8_runner || detected.version.is_some() || build.config.is_some();
    let mut conventions = Conventions::empty();
    conventions.set(Conventions::FLAKY_FAILS, is_v8 && dialect.flaky_fails);
    conventions.set(
        Conventions::NEW_SEED_EACH_RUN | Conventions::TOTAL_TIMEOUT_PASSES,
        is_v8,
    );
    UpstreamPlanningRules {
        layout: crate::interface::TreeLayout::V8,
        shell: D8,
        timeout: dialect.timeouts.default,
        slow_factor: dialect.timeouts.slow_factor,
        crashes: if is_v8 {
            CrashRule::V8
        } else {
            CrashRule::Strict
        },
        sharding: dialect.sharding,
        vocabulary: dialect.vocabulary,
        heavy_is_slow: dialect.heavy_is_slow,
        heavy_first: dialect.heavy_first,
        filters_before_variants: dialect.filters_before_variants,
        has_v8_runner,
        has_product: is_v8,
        is_newer: detected.newer,
        optional_suite: Some("preparser"),
        conventions,
    }
}

/// Derives the settings that a build implies for all tests of a run.
fn build_facts(
    options: &TreeOptions,
    detected: &DetectedV8Dialect,
    build: &V8Build,
    tables: &VariantTables,
) -> Result<BuildInfo, OpenError> {
    let dialect = &detected.dialect;
    let extra_flags = extra_flags(options, build, tables, dialect)?;
    let is_predictable = build.has(BuildProperty::Predictable);
    let is_too_slow_for_variants = match dialect.layout {
        BuildDirLayout::Configured => build.has(BuildProperty::Msan),
        // In V8 3 to 5, builds with sanitizers still run explicitly selected variants.
        BuildDirLayout::PerMode => {
            (build.has(BuildProperty::Msan) || build.has(BuildProperty::Tsan))
                && matches!(
                    options.select.variants.as_deref(),
                    None | Some("exhaustive")
                )
        }
    };
    Ok(BuildInfo {
        dir: build.dir.clone(),
        arch: build.arch.clone(),
        mode: build.mode,
        detected: build.detected(),
        variables: variables(options, build, tables, detected, &extra_flags),
        extra_flags,
        env: sanitizers::environment(build, options, dialect, OperatingSystem::HOST),
        symbolizer: build.is(SANITIZED).then_some(sanitizers::SYMBOLIZER),
        timeout_factor: timeout_factor(build, tables, dialect),
        is_predictable,
        runs_default_only: is_predictable || is_too_slow_for_variants,
    })
}

/// Returns the flags of the build's mode, followed by those of the runner.
fn mode_flags(build: &V8Build, tables: &VariantTables, dialect: &V8Dialect) -> Vec<String> {
    let is_debug = build.mode.has_debug_flags();
    let mut flags = if is_debug {
        tables.debug_flags.clone()
    } else {
        tables.release_flags.clone()
    };
    for (property, flag) in dialect.debug_flags_by_property {
        if is_debug && build.has(*property) {
            flags.push((*flag).into());
        }
    }
    if build.mode == BuildMode::SlowRelease {
        flags.push("--enable-slow-asserts".into());
    }
    flags.extend_from_slice(&tables.runner_flags);
    flags
}

/// Returns `--extra-flags` with the flags that other options and the build add to them.
fn extra_flags(
    options: &TreeOptions,
    build: &V8Build,
    tables: &VariantTables,
    dialect: &V8Dialect,
) -> Result<Vec<String>, OpenError> {
    let mut flags = options.split_extra_flags()?;
    if options.v8.gc_stress {
        flags.extend_from_slice(&tables.gc_stress_flags);
    }
    if options.v8.random_gc_stress {
        flags.extend_from_slice(&tables.random_gc_stress_flags);
    }
    if build.has(BuildProperty::Asan) && !dialect.asan_flags_for_d8 {
        flags.extend(owned(dialect.asan_flags));
    }
    if options.v8.novfp3 {
        flags.push("--noenable-vfp3".into());
    }
    if build.has(BuildProperty::Predictable) {
        flags.extend(owned(dialect.predictable_flags));
    }
    if build.has(BuildProperty::NoSnapshot) {
        flags.extend(owned(dialect.no_snapshot_flags));
    }
    Ok(flags)
}

/// Returns the product of the timeout factors that apply to all tests of a build.
fn timeout_factor(build: &V8Build, tables: &VariantTables, dialect: &V8Dialect) -> f64 {
    let timeouts = &dialect.timeouts;
    let mut product = timeouts.overall_factor
        * tables
            .mode_factor
            .unwrap_or(build.mode.timeout_factor(timeouts.debug_factor));
    if tables.slow_archs.contains(&build.arch) {
        product *= timeouts.slow_arch_factor;
    }
    for (variable, factor) in &tables.factors {
        if build.is(variable) {
            product *= factor;
        }
    }
    product
}
