//! Runs test262 from a plain checkout of tc39/test262 on any engine, following its INTERPRETING.md.
//!
//! The whole checkout is one [`suite`], either as the tree itself or within a project. A test's
//! [`frontmatter`] specifies the modes in which it runs, the harness files that it needs and its
//! expected outcome. A [`host`] adapts an engine's shell to these requirements: its
//! [templates](template) define how the harness and the test are assembled into the files passed to
//! the shell.
//!
//! V8's test262 suite, which follows V8's rules, is handled by [`v8`](crate::v8).

use std::path::{Path, PathBuf};
use std::sync::Arc;

use flotilla_messages::TestProgram;
use flotilla_messages::case::normalize;
use flotilla_messages::suggestion::nearest;
use flotilla_options::key;
use flotilla_os::ReadRoot;
use selection::{FeatureFilter, is_test262_path, selector};
use suite::{TESTS, Test262Suite};

use crate::common::commit_hash::CommitHash;
use crate::common::error::{HostError, OpenError};
use crate::common::option_groups::Test262Options;
use crate::common::options::WarmSettings;
use crate::expectations::StatusFile;
use crate::files::select::{NameFilter, TestPattern, TestSelector};
use crate::files::submodules::{self, Submodule, submodules};
use crate::files::{entries, read_text_if_there};
use crate::interface::{
    OpenContext, OpenedSuite, ProjectConfig, RequestedSuite, SuiteLoader, UserSuppliedPath,
};
use crate::is_v8_checkout;

mod case;
mod checks;
mod edition;
mod error_tag;
mod frontmatter;
mod frontmatter_cache;
mod host;
mod markers;
mod probe;
mod selection;
mod suite;
mod template;
mod warm;
mod wpt_host;

pub use case::area;
pub use checks::HostCheckResult;
pub use edition::{EcmaEdition, EditionHints, proposed};
pub use frontmatter::Frontmatter;
pub use frontmatter_cache::frontmatter_cache_files;
pub use host::HostConfig;
pub use probe::{HostForkObstacle, ShellProbe, host_of};
pub use wpt_host::GlobalScope;

/// The name of the suite.
pub const SUITE: &str = "test262";
/// The timeout in seconds, as in test262-harness.
const TIMEOUT: f64 = 10.0;
/// The default memory limit in bytes. `staging/sm/String/replace-math.js` builds a string of 32 GiB,
/// and an engine whose strings end at 2 GiB needs a little more than that to pass.
const MEMORY_LIMIT: u64 = 3 << 30;
/// Where test262 is published.
pub const REPOSITORY: &str = "https://github.com/tc39/test262";

/// Opens a checkout of test262 as a suite, in any layout.
#[derive(Debug)]
pub struct Test262Loader {
    run: Arc<ProjectConfig>,
    /// The checkout's directory.
    checkout: ReadRoot,
}

impl Test262Loader {
    /// Returns the loader if `--test262` specifies a checkout, or if the root is one.
    pub fn new(run: &Arc<ProjectConfig>) -> Option<Self> {
        let root = run.root();
        let root_itself = || is_root(root).then(PathBuf::new);
        let dir = run.options.suites.test262.clone().or_else(root_itself)?;
        Some(Self {
            checkout: root.at(normalize(&root.join(dir))),
            run: Arc::clone(run),
        })
    }

    /// Returns the first path components of test names.
    pub fn dirs(&self) -> Vec<String> {
        let stem = |path: PathBuf| Some(path.file_stem()?.to_str()?.to_owned());
        entries(&self.checkout, TESTS)
            .filter_map(|entry| stem(entry.path()))
            .collect()
    }

    /// Returns how to fetch the checkout, if its directory is empty or absent.
    pub fn why_unfetched(&self) -> Option<String> {
        let dir = self.run.relative(&self.checkout);
        submodules::is_empty_dir(&self.checkout).then(|| {
            let advice = match self.manual_fetch_command() {
                Some(command) => format!("run `{command}`"),
                None => "pass --fetch".into(),
            };
            format!("test262 is not checked out in {}; {advice}", dir.display())
        })
    }

    /// Returns the command that creates the missing checkout, or `None` if `--fetch` can do that.
    fn manual_fetch_command(&self) -> Option<String> {
        let root = self.run.root();
        let commit = self.run.options.suites.test262_commit.as_ref();
        let can_fetch = commit.is_some() && self.checkout.starts_with(root) && !self.is_submodule();
        (!can_fetch).then(|| fetch_command(root, self.run.relative(&self.checkout), commit))
    }

    fn is_submodule(&self) -> bool {
        submodule(self.run.root()).is_some_and(|path| path == self.run.relative(&self.checkout))
    }

    /// Checks that the checkout exists. If not, the error explains how to fetch it.
    fn check_fetched(&self) -> Result<(), OpenError> {
        if has_harness(&self.checkout) {
            return Ok(());
        }
        if is_root(&self.checkout) {
            return Err(OpenError::NoHarness(self.checkout.to_path_buf()));
        }
        let dir = self.run.relative(&self.checkout);

        Err(OpenError::NoTest262 {
            dir: dir.to_owned(),
            is_submodule: self.is_submodule(),
            command: self.manual_fetch_command(),
        })
    }

    fn open(&self, opening: &OpenContext<'_>) -> Result<OpenedSuite, OpenError> {
        self.check_fetched()?;
        let run = &self.run;
        let path = opening.dir.join(format!("{SUITE}.status"));
        // A checkout has no status file unless the user wrote one for their engine.
        let text = read_text_if_there(run.root(), &path)?;
        let status = StatusFile::read(
            run.relative(&path),
            text.as_deref().unwrap_or("[]"),
            opening.file_context,
        )?;
        let program = run.engine();
        let host = host_of(run)?;
        let mut warnings = Vec::new();
        // An update would record nearly every test, and end green. If the shell cannot be probed,
        // the run itself reports why.
        if run.options.updated_list.is_some()
            && let Ok(probe) = ShellProbe::for_run(run)
        {
            warnings.extend(
                probe
                    .harness_warning(&host, &self.checkout)
                    .unwrap_or_default(),
            );
        }
        if let Some(warming) = &run.options.warm
            && let Some(why) = why_not_warm(warming, &host, &program).transpose()
        {
            warming.end();
            // Only warn if `--warm` is on the command line. A configured default is silently
            // ignored if it cannot apply.
            if run.options.origins.is_typed(key!(Test262Options.warm)) {
                warnings.push(why?);
            }
        }
        let always_cold = run.options.test262.always_cold.iter();
        let always_cold = Vec::from_iter(always_cold.map(|text| self.selector(text)));
        let suite = Test262Suite {
            host,
            always_cold: NameFilter::new(always_cold.iter().enumerate()),
            features: FeatureFilter::read(&self.checkout, &run.options.test262.features)?,
            program,
            ahead: Default::default(),
            opened: flotilla_os::unix_nanos(),
            has_portable_results: !is_v8_checkout(run.root()),
            checkout: run.relative(&self.checkout).to_owned(),
            run: Arc::clone(run),
        };
        Ok(OpenedSuite {
            suite: Some(Box::new(Arc::new(suite))),
            status,
            warnings,
            ..OpenedSuite::default()
        })
    }

    fn selector(&self, text: &str) -> TestSelector {
        selector(&self.checkout, self.run.options.here.as_deref(), text)
    }
}

/// Returns a warning if `--warm` has no effect.
///
/// # Errors
/// [`HostError::NoWarmSupport`]: the host has no warm mode and is not the built-in shell.
fn why_not_warm(
    warming: &WarmSettings,
    host: &HostConfig,
    program: &TestProgram,
) -> Result<Option<String>, HostError> {
    match (&host.warm, warming.published_by) {
        (None, _) if *program == TestProgram::Builtin => Ok(Some(
            "--warm has no effect: the built-in shell already starts each test without reloading the engine".into(),
        )),
        (None, _) => Err(HostError::NoWarmSupport(host.kind.clone())),
        (Some(warm), Some(option)) if !warm.has_new_runtime => Ok(Some(format!(
            "--warm has no effect with {option}: the host {} does not give each test a new runtime",
            host.kind
        ))),
        (Some(_), _) => Ok(None),
    }
}

impl SuiteLoader for Test262Loader {
    fn selectors(&self, text: &str, suites: &[String]) -> Option<Vec<TestSelector>> {
        let first = text.split('/').next().unwrap_or_default();
        let is_other_suite = first != SUITE && suites.iter().any(|suite| suite == first);
        let is_test262 = is_test262_path(&self.checkout, self.run.options.here.as_deref(), text)
            || suites == [SUITE] && text.contains('*');
        (is_test262 && !is_other_suite).then(|| vec![self.selector(text)])
    }

    fn nearest(&self, word: &str, _: &[String]) -> Option<String> {
        nearest(word, self.dirs().iter().map(String::as_str)).map(String::from)
    }

    fn recognizes(&self, _: &Path, name: &str) -> bool {
        name == SUITE
    }

    fn pattern(&self, _: &Path, _: &str, typed: UserSuppliedPath<'_>) -> Option<TestPattern> {
        Some(self.selector(typed.inside).pattern)
    }

    fn candidate(&self, _: PathBuf, name: &str) -> Result<RequestedSuite<'_>, OpenError> {
        Ok(RequestedSuite {
            name: name.to_owned(),
            dir: self.checkout.to_path_buf(),
            lacks_build: false,
            forced_variant: None,
            open: Box::new(|opening| self.open(opening)),
        })
    }
}

/// Returns the command that fetches test262 into a directory of a project, at `commit` if that is
/// pinned.
pub fn fetch_command(root: &ReadRoot, dir: &Path, commit: Option<&CommitHash>) -> String {
    submodules::fetch_command(root, dir, REPOSITORY, commit)
}

/// Returns the path of a project's test262 submodule, if any, relative to the root.
pub fn submodule(root: &ReadRoot) -> Option<PathBuf> {
    submodules(root)
        .into_iter()
        .find_map(|Submodule { path, url }| {
            let url = url.trim_end_matches('/').trim_end_matches(".git");
            url.ends_with(SUITE)
                .then_some(path.strip_prefix(root).ok()?.into())
        })
}

/// A harness file that exists in every checkout.
const HARNESS_FILE: &str = "harness/assert.js";

/// Whether a directory is a checkout of test262, with or without its harness.
pub fn is_root(root: &Path) -> bool {
    let has_dir = |name: &str| root.join(name).is_dir();
    !is_v8_checkout(root)
        && ((has_harness(root) && has_dir("test"))
            || (has_dir("test/language") && has_dir("test/built-ins")))
}

/// Whether a checkout of test262 has its harness.
pub fn has_harness(root: &Path) -> bool {
    root.join(HARNESS_FILE).is_file()
}
