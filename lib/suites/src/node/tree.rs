//! The layout of a Node.js checkout: recognizes the checkout, finds its version and binary, and
//! opens its suites.

use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use flotilla_messages::{CrashRule, OperatingSystem};
use flotilla_os::ReadRoot;

use super::checkout::{NodeCheckout, testcfg};
use super::discovery::{find, without_extension};
use super::script::NodeRunnerRules;
use super::status::RuleTarget;
use super::suite::{NodeSuite, is_serial};
use super::testcfg::{NodeSuiteClass, NodeSuiteConfig};
use super::{select, upstream_listing};
use crate::common::error::OpenError;
use crate::common::options::{ShardingMethod, TreeOptions};
use crate::expectations::KeywordVocabulary;
use crate::files::known_code::KnownCodeHashes;
use crate::files::names_in;
use crate::files::select::{TestPattern, TestSelector};
use crate::interface::{
    Conventions, DEFAULT, OpenContext, OpenedSuite, ProjectConfig, RequestedSuite, SuiteLoader,
    TreeLayout, UnrecognizedPython, UpstreamPlanningRules, UpstreamQuery, UserSuppliedPath,
};
use crate::plain;

/// A Node.js checkout. Its suites are the directories that have a `testcfg.py`.
#[derive(Debug)]
pub struct NodeTree {
    /// The facts common to all layouts.
    pub run: Arc<ProjectConfig>,
    /// A file of the upstream runner that matches no known version, if any.
    unknown_runner: Option<&'static str>,
    /// Initialized when the first suite is opened.
    checkout: OnceLock<Arc<NodeCheckout>>,
}

impl NodeTree {
    /// Reads a checkout.
    ///
    /// # Errors
    /// An invalid option, or a file of the tree that cannot be read.
    pub fn read(options: TreeOptions) -> Result<Self, OpenError> {
        let unknown_runner = unknown_runner(&options.root);
        let mut run = facts(options)?;
        let tests = &run.options.tests;
        let runs_default = tests.is_empty() || tests.iter().any(|test| test == DEFAULT);
        if unknown_runner.is_some() && runs_default {
            adopt_upstream_default_suites(&mut run);
        }
        Ok(Self {
            run: Arc::new(run),
            unknown_runner,
            checkout: OnceLock::new(),
        })
    }

    fn test_root(&self) -> ReadRoot {
        self.run.root().at(&self.run.test_root)
    }

    /// Whether a suite's tests must be listed by the upstream runner.
    fn is_listed_upstream(&self, suite: &str) -> bool {
        let is_exact = || testcfg(&self.test_root().at(suite)).is_ok_and(|config| config.is_exact);
        has_testcfg(&self.run.test_root.join(suite))
            && (self.unknown_runner.is_some()
                || self.run.root().join(RUNNER).is_file() && !is_exact())
    }

    fn get_or_open_checkout(
        &self,
        warnings: &mut Vec<String>,
    ) -> Result<&Arc<NodeCheckout>, OpenError> {
        if let Some(checkout) = self.checkout.get() {
            return Ok(checkout);
        }
        let opened = Arc::new(NodeCheckout::open(&self.run, warnings)?);
        Ok(self.checkout.get_or_init(|| opened))
    }

    fn open(
        &self,
        OpenContext { name, dir, .. }: &OpenContext<'_>,
    ) -> Result<OpenedSuite, OpenError> {
        let shown = self.run.relative(dir.path());
        let file = shown.join(TESTCFG);
        let config = testcfg(&self.run.root().at(dir.path()));
        let is_exact = config.as_ref().is_ok_and(|config| config.is_exact);
        let mut unreadable = config.as_ref().err().map(ToString::to_string);
        let has_runner = self.run.root().join(RUNNER).is_file();
        // Without a runner, a file that resembles a known program only gets a warning.
        let is_unknown = !is_exact && (has_runner || config.is_err());
        let config = config.unwrap_or_else(|_| NodeSuiteConfig::guess(name));
        let mut warnings = Vec::new();
        let checkout = Arc::clone(self.get_or_open_checkout(&mut warnings)?);
        // The upstream runner can report how tests are started, but not how their output is judged,
        // so warn if an unrecognized `testcfg.py` may define its own output check.
        let may_judge = || {
            self.run
                .root()
                .text(&file)
                .is_some_and(|text| text.contains("IsFailureOutput"))
        };
        if !is_exact && (!is_unknown || may_judge()) {
            let rules = if has_runner {
                "rules for output"
            } else {
                "rules"
            };
            warnings.push(format!(
                "{} differs from the versions in Node 18 to 26; using their {rules}",
                file.display()
            ));
        }
        let path = if is_unknown {
            Some(file)
        } else {
            self.unknown_runner.map(PathBuf::from)
        };
        let tests = find(&self.run.root().at(dir.path()), config.class)?;
        // If the guess finds tests, it is good enough for doubtful results.
        if !tests.is_empty() {
            unreadable = None;
        }
        let target = RuleTarget {
            name,
            file: &shown.join(format!("{}.status", config.section)),
            tests: &tests,
            allow_file_names: config.class == NodeSuiteClass::Message,
        };
        let (status, outcome_warnings) = target.status(&checkout.rules()?);
        warnings.extend(outcome_warnings);
        let suite = NodeSuite {
            name: (*name).into(),
            dir: dir.clone(),
            serial: is_serial(config.class, &checkout),

            checkout,
            config,
            tests,
        };
        Ok(OpenedSuite {
            suite: Some(Box::new(Arc::new(suite))),
            status,
            warnings,
            unknown: path.map(|path| UnrecognizedPython { path, unreadable }),
            ..OpenedSuite::default()
        })
    }

    /// Returns the query that makes `tools/test.py` list the selected tests.
    pub fn query(&self) -> UpstreamQuery {
        upstream_listing::query(&self.run)
    }

    /// Returns the query whose result replaces our own listing of the suites of `selectors`.
    pub fn listing_query(
        &self,
        selectors: &[&TestSelector],
    ) -> Result<UpstreamQuery, &'static str> {
        if !self.run.root().join(RUNNER).is_file() {
            return Err("that requires tools/test.py");
        }
        if !upstream_listing::is_built(&self.run) {
            return Err("that requires a Node binary");
        }
        if self
            .checkout
            .get()
            .is_some_and(|checkout| !checkout.runtime.is_node)
        {
            return Err("it supports only Node");
        }
        Ok(upstream_listing::listing_query(&self.run, selectors))
    }
}

impl SuiteLoader for NodeTree {
    fn selectors(&self, text: &str, suites: &[String]) -> Option<Vec<TestSelector>> {
        select::selectors(text, &self.test_root(), suites, &|suite| {
            self.is_listed_upstream(suite)
        })
    }

    fn check_typed(&self, text: &str, suites: &[String]) -> Result<Option<String>, OpenError> {
        select::check(text, &self.test_root(), suites)
    }

    fn nearest(&self, word: &str, suites: &[String]) -> Option<String> {
        select::suggestion(word, &self.test_root(), suites)
    }

    fn recognizes(&self, dir: &Path, _: &str) -> bool {
        has_testcfg(dir)
    }

    fn pattern(
        &self,
        _: &Path,
        _: &str,
        UserSuppliedPath { path, inside, .. }: UserSuppliedPath<'_>,
    ) -> Option<TestPattern> {
        // A test's `.out` or `.in` file selects the test itself.
        let name = inside
            .strip_suffix(".out")
            .or_else(|| inside.strip_suffix(".in"));
        let name = name.unwrap_or_else(|| without_extension(inside));
        let has_file = |extension| Path::new(&format!("{}.{extension}", path.display())).is_file();
        if path.is_file() || has_file("js") || has_file("mjs") {
            return Some(TestPattern::Exact(name.into()));
        }
        path.is_dir().then(|| TestPattern::from_path(inside, true))
    }

    fn candidate(&self, dir: PathBuf, name: &str) -> Result<RequestedSuite<'_>, OpenError> {
        Ok(RequestedSuite {
            name: name.to_owned(),
            dir,
            lacks_build: false,
            forced_variant: None,
            open: Box::new(|opening: &OpenContext<'_>| self.open(opening)),
        })
    }
}

/// The file that makes a directory of tests a suite.
pub const TESTCFG: &str = "testcfg.py";
/// The module that defines the kinds of suites, relative to the root.
pub const TESTPY: &str = "test/testpy/__init__.py";
/// The upstream runner, relative to the root.
pub const RUNNER: &str = "tools/test.py";
const HEADER: &str = "src/node_version.h";
const NODE: &str = "node";

/// The base timeout in seconds. It is scaled depending on the machine and the suite.
const TIMEOUT: f64 = 120.0;

/// Whether a directory is a checkout of Node.js, or a copy of its tests such as denoland/node_test.
pub fn is_root(root: &Path) -> bool {
    root.join(TESTPY).is_file() || is_checkout(root) && root.join("test/testpy").is_dir()
}

/// Whether a directory has the sources of Node.js, as opposed to only its tests.
pub fn is_checkout(root: &Path) -> bool {
    root.join(HEADER).is_file()
}

/// Returns the checkout's version, such as `18.20.4`.
pub fn version(root: &ReadRoot) -> Option<String> {
    let from_header = |header: String| {
        let number = |part: &str| {
            let name = format!("NODE_{part}_VERSION");
            header.lines().find_map(
                |line| match line.split_whitespace().collect::<Vec<_>>()[..] {
                    ["#define", defined, value] if defined == name => value.parse::<u32>().ok(),
                    _ => None,
                },
            )
        };
        Some(format!(
            "{}.{}.{}",
            number("MAJOR")?,
            number("MINOR")?,
            number("PATCH")?
        ))
    };
    let from_copy = || {
        Some(
            root.text("node_version.ts")?
                .split_once("version = \"")?
                .1
                .split_once('"')?
                .0
                .to_owned(),
        )
    };
    root.text(HEADER).and_then(from_header).or_else(from_copy)
}

/// Returns the checkout's major and minor version.
fn release(root: &ReadRoot) -> Option<(u32, u32)> {
    let version = version(root)?;
    let mut numbers = version.split('.').map(str::parse);
    Some((numbers.next()?.ok()?, numbers.next()?.ok()?))
}

/// Returns a file of the upstream runner that matches no known version. Returns `None` for a copy
/// of the tests alone, which has no runner to query.
fn unknown_runner(root: &ReadRoot) -> Option<&'static str> {
    if !root.join(RUNNER).is_file() {
        return None;
    }
    let known = KnownCodeHashes {
        table: include_str!("known_code.txt"),
        version: release(root),
    };
    [RUNNER, TESTPY]
        .into_iter()
        .find(|file| !known.has(file, root, &[file]))
}

/// Replaces the default suites inferred from the upstream runner's source with those that it
/// reports.
fn adopt_upstream_default_suites(run: &mut ProjectConfig) {
    let mut all = suites(run.root(), &run.test_root);
    let upstream_defaults = match upstream_listing::default_suites(run, &all) {
        Ok(upstream_defaults) => upstream_defaults,
        // The query for each suite will fail in the same way, and the error is reported then.
        Err(error) => return log::debug!("{RUNNER} did not report its default suites: {error}"),
    };
    let inferred = run.group(DEFAULT).unwrap_or_default();
    all.retain(|suite| {
        let is_upstream_suite = has_testcfg(&run.test_root.join(suite));
        if is_upstream_suite {
            upstream_defaults.contains(suite)
        } else {
            inferred.contains(suite)
        }
    });
    run.groups = vec![(DEFAULT.into(), all)];
}

/// Returns the candidate directories for the binary in search order, each with its build mode.
pub fn build_dirs(options: &TreeOptions) -> Vec<(PathBuf, &str)> {
    let outdir = options.root.join(options.outdir());
    let modes = options
        .mode
        .as_deref()
        .map_or(vec!["release", "debug"], |mode| vec![mode]);
    let name = |mode| match arch(options) {
        Some(arch) => format!("{arch}.{mode}"),
        None => if mode == "debug" { "Debug" } else { "Release" }.into(),
    };
    let mut dirs: Vec<_> = modes
        .iter()
        .map(|&mode| (outdir.join(name(mode)), mode))
        .collect();
    if OperatingSystem::HOST == OperatingSystem::Windows && arch(options).is_none() {
        // Visual Studio puts its builds here (Node 18 `tools/test.py`: GetVm).
        dirs.extend(
            modes
                .iter()
                .map(|&mode| (options.root.join(name(mode)), mode)),
        );
    }
    if options.outdir.is_some() {
        let is_debug = options.mode.is_none() && outdir.ends_with("Debug");
        dirs.extend(
            modes
                .first()
                .map(|mode| (outdir, if is_debug { "debug" } else { mode })),
        );
    }
    dirs
}

/// Returns `--arch`, whose default in `tools/test.py` is `none`.
fn arch(options: &TreeOptions) -> Option<&str> {
    options.arch.as_deref().filter(|arch| *arch != "none")
}

/// Collects the facts about a checkout. A missing binary is not an error yet, since tests can be
/// listed without it.
///
/// # Errors
/// An invalid option, or a file of the tree that cannot be read.
pub fn facts(options: TreeOptions) -> Result<ProjectConfig, OpenError> {
    let dirs = build_dirs(&options);
    let built = dirs
        .iter()
        .find(|(dir, _)| OperatingSystem::HOST.program(&dir.join(NODE)).exists());
    let chosen = match built {
        Some(built) if options.uses_tree_engine() => Some(built),
        _ => dirs.first(),
    };
    let mut build = plain::build(&options, arch(&options), chosen.map(|(_, mode)| *mode))?;
    // Node's runner has its own timeout factors, which are applied per test instead.
    build.timeout_factor = 1.0;
    // The build directory stores the history and records of all runs in the checkout, including
    // runs on another runtime.
    let dir = if options.uses_tree_engine() {
        chosen
    } else {
        built
    };
    build.dir = dir.map(|(dir, _)| dir.clone());

    let ignored = NodeRunnerRules::read(&options.root)?.ignored_suites;
    let mut by_default = suites(&options.root, &options.test_root());
    by_default.retain(|suite| !ignored.contains(suite));

    let release = release(&options.root).map(|(major, minor)| format!("Node.js {major}.{minor}"));
    let rules = UpstreamPlanningRules {
        vocabulary: KeywordVocabulary::Classic,
        crashes: CrashRule::V8,
        sharding: ShardingMethod::Files,
        conventions: Conventions::empty(),
        has_product: release.is_some(),
        optional_suite: Some("ffi"),
        ..UpstreamPlanningRules::new(TreeLayout::Node, NODE, TIMEOUT)
    };
    let project_config = ProjectConfig {
        groups: vec![(DEFAULT.into(), by_default)],
        version: release.or(Some("Node.js".into())),
        ..ProjectConfig::new(options, rules, build)?
    };
    project_config.with_variant_flags()
}

/// Returns the sorted names of the suites in a directory, including those with a `suite.toml`.
pub fn suites(root: &ReadRoot, test_root: &Path) -> Vec<String> {
    let mut names = names_in(root, test_root);
    names.retain(|name| {
        let dir = root.join(test_root).join(name);
        dir.join(TESTCFG).exists() || dir.join(crate::custom::FILE).exists()
    });
    names
}

/// Whether a directory contains a `testcfg.py`.
pub fn has_testcfg(dir: &Path) -> bool {
    dir.join(TESTCFG).symlink_metadata().is_ok()
}
