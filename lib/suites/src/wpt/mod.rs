//! Runs the Web Platform Tests (WPT) from a checkout, or a part of one, on any runtime.
//!
//! The checkout is one [`suite`] of a project. A file's [`meta`] comments list its scripts and
//! variants. Each [`case`] is a single file for the runtime, which combines the driver
//! conf/hosts/wpt.js, the checkout's testharness.js and the test. Tests that [need](requirements) more
//! than files run with the checkout's [`server`].

use std::path::{Path, PathBuf};
use std::sync::Arc;

use flotilla_messages::case::normalize;
use flotilla_messages::subtests::{WPT, split_variant};
use flotilla_os::{PathExt, ReadRoot};

use self::case::smoke_test;
use self::server::WptServer;
use self::suite::WptSuite;
use crate::common::error::OpenError;
use crate::common::options::TreeOptions;
use crate::expectations::StatusFile;
use crate::files::select::{SelectorOrigin, TestPattern, TestSelector};
use crate::files::submodules::fetch_command;
use crate::interface::{
    OpenContext, OpenedSuite, ProjectConfig, RequestedSuite, SuiteLoader, UserSuppliedPath,
};
use crate::plain;
use crate::syntax::glob::{Glob, without_final_slash};
use crate::test262::{HostCheckResult, ShellProbe, host_of};

mod case;
mod meta;
mod requirements;
mod server;
mod suite;

/// The name of the suite.
pub const SUITE: &str = WPT;
/// The path of the harness within a checkout.
const HARNESS: &str = "resources/testharness.js";

/// Whether a directory is a checkout of WPT, or a part of one.
pub fn is_root(dir: &Path) -> bool {
    dir.join(HARNESS).is_file()
}

/// Runs a one-line test through the driver, as a run does before it accepts any result. Returns no
/// results if there is no checkout.
///
/// # Errors
/// The checkout or the host cannot be used, or the runtime does not start.
pub fn check_host(options: TreeOptions) -> Result<Vec<HostCheckResult>, OpenError> {
    let run = Arc::new(plain::facts(options, None)?);
    let Some(loader) = WptLoader::new(&run) else {
        return Ok(Vec::new());
    };
    loader.check_checkout()?;
    let output = ShellProbe::for_run(&run)?.run_smoke_test(&run, &smoke_test(&loader.suite()?))?;
    let checked = flotilla_judge::check_driver(&output);
    let mut results = vec![HostCheckResult {
        title: "WPT: a one-line test passes (printing, timers and exit)",
        problem: checked.as_ref().err().map(ToString::to_string),
        is_essential: true,
        is_skipped: false,
    }];
    if let Ok(skipped) = checked {
        let help = "tests that fetch files are skipped\nhelp: in [wpt] of the host file, add a function that returns a Uint8Array: \
                        functions = '{ read: (path) => ... }'";
        results.push(HostCheckResult {
            title: "WPT: reading files",
            problem: skipped.map(|_| help.into()),
            is_essential: false,
            is_skipped: true,
        });
    }
    Ok(results)
}

/// Opens a checkout of WPT as a suite, in any layout.
#[derive(Debug)]
pub struct WptLoader {
    run: Arc<ProjectConfig>,
    checkout: ReadRoot,
}

impl WptLoader {
    /// Returns the loader if `--wpt` specifies a checkout.
    pub fn new(run: &Arc<ProjectConfig>) -> Option<Self> {
        let dir = run.root().join(run.options.suites.wpt.as_ref()?);
        Some(Self {
            checkout: run.root().at(normalize(&dir)),
            run: Arc::clone(run),
        })
    }

    fn check_checkout(&self) -> Result<(), OpenError> {
        if is_root(&self.checkout) {
            return Ok(());
        }
        let checkout = self.run.relative(&self.checkout);
        let command = fetch_command(
            self.run.root(),
            checkout,
            "https://github.com/web-platform-tests/wpt",
            None,
        );
        Err(OpenError::NoWpt(checkout.to_owned(), command))
    }

    fn suite(&self) -> Result<WptSuite, OpenError> {
        let host = host_of(&self.run)?;
        Ok(WptSuite {
            run: Arc::clone(&self.run),
            checkout: self.checkout.clone(),
            host,
            program: self.run.engine(),
            server: WptServer::find(self.run.root(), &self.checkout),
        })
    }

    fn open(&self, opening: &OpenContext<'_>) -> Result<OpenedSuite, OpenError> {
        Ok(OpenedSuite {
            suite: Some(Box::new(Arc::new(self.suite()?))),
            status: StatusFile::read(Path::new(""), "[]", opening.file_context)?,
            ..OpenedSuite::default()
        })
    }

    /// Converts a TESTS argument to a path below the checkout, if it is a name in this suite or a
    /// path to its files.
    fn inside(&self, text: &str) -> Option<String> {
        if let Some(rest) = text.strip_prefix(SUITE)
            && (rest.is_empty() || rest.starts_with('/'))
        {
            return Some(rest.trim_start_matches('/').into());
        }
        let first = text.split('/').next().unwrap_or_default();
        // Directories such as `dom` exist at several depths, and a file's path starts here.
        let is_path = text.ends_with(".js")
            && self
                .inside_from_here(first)
                .is_some_and(|dir| self.checkout.join(dir).is_dir());
        if !is_path && !matches!(first, "" | "." | "..") && self.checkout.join(first).is_dir() {
            return Some(text.into());
        }
        self.inside_from_here(text)
    }

    /// Converts a path that starts in the current directory to one below the checkout.
    fn inside_from_here(&self, path: &str) -> Option<String> {
        let resolved = normalize(&self.run.options.here.as_ref()?.join(path));
        let inside = resolved.strip_prefix(&*self.checkout).ok()?;
        Some(inside.to_slashed()?.into())
    }

    /// Returns the patterns for a path below the checkout. A file selects all of its variants.
    fn patterns(&self, path: &str) -> Vec<TestPattern> {
        if matches!(path, "" | "*" | "**") {
            return vec![TestPattern::All];
        }
        if path.contains('*') {
            return vec![TestPattern::Glob(Glob::new(&path.replace(".js", "*")))];
        }
        let path = path.trim_end_matches('/');
        if self.checkout.join(path).is_dir() {
            return vec![TestPattern::Below(path.into())];
        }
        let (file, variant) = split_variant(path);
        let name = file.trim_suffix(".js");
        if !variant.is_empty() {
            return vec![TestPattern::Exact(format!("{name}{variant}"))];
        }
        let variants = meta::variants(&self.checkout, &format!("{name}.js"));
        let exact = |variant: &String| TestPattern::Exact(format!("{name}{variant}"));
        variants.iter().map(exact).collect()
    }
}

impl SuiteLoader for WptLoader {
    fn selectors(&self, text: &str, suites: &[String]) -> Option<Vec<TestSelector>> {
        let first = text.split('/').next().unwrap_or_default();
        if first != SUITE && suites.iter().any(|suite| suite == first) {
            return None;
        }
        let selector = |pattern| TestSelector {
            text: text.into(),
            suite: SUITE.into(),
            pattern,
            origin: SelectorOrigin::Named,
        };
        let patterns = self.patterns(&self.inside(&without_final_slash(text))?);
        Some(patterns.into_iter().map(selector).collect())
    }

    fn recognizes(&self, _: &Path, name: &str) -> bool {
        name == SUITE
    }

    /// Returns `None`, because `selectors` already handles every path into the checkout.
    fn pattern(&self, _: &Path, _: &str, _: UserSuppliedPath<'_>) -> Option<TestPattern> {
        None
    }

    fn candidate(&self, _: PathBuf, name: &str) -> Result<RequestedSuite<'_>, OpenError> {
        self.check_checkout()?;
        Ok(RequestedSuite {
            name: name.to_owned(),
            dir: self.checkout.to_path_buf(),
            lacks_build: false,
            forced_variant: None,
            open: Box::new(|opening| self.open(opening)),
        })
    }
}
