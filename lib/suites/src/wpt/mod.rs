//! Runs the Web Platform Tests (WPT) from a checkout, or a part of one, on any runtime.
//!
//! The checkout is one [`suite`] of a project. A file's [`meta`] comments list its scripts and
//! variants. Each [`case`] is a single file for the runtime, which combines the driver
//! conf/hosts/wpt.js, the checkout's testharness.js and the test. Tests that [need](needs) more
//! than files run with the checkout's [`server`].

use std::path::{Path, PathBuf};
use std::sync::Arc;

use flotilla_messages::case::normalize;
use flotilla_messages::subtests::{WPT, split_variant};
use flotilla_os::{PathExt, ReadRoot};

use self::case::smoke_test;
use self::server::Server;
use self::suite::WptSuite;
use crate::expectations::StatusFile;
use crate::files::select::{Origin, Pattern, Selector};
use crate::files::submodules::fetch_command;
use crate::kind::{Candidate, Loader, OpenContext, Opened, RunFacts, TypedPath};
use crate::kit::error::OpenError;
use crate::kit::options::Options;
use crate::plain;
use crate::syntax::glob::{Glob, without_final_slash};
use crate::test262::{CheckResult, ShellProbe, host_of};

mod case;
mod meta;
mod needs;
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
pub fn check_host(options: Options) -> Result<Vec<CheckResult>, OpenError> {
    let run = Arc::new(plain::facts(options, None)?);
    let Some(loader) = WptLoader::new(&run) else {
        return Ok(Vec::new());
    };
    loader.check_checkout()?;
    let output = ShellProbe::for_run(&run)?.run_smoke_test(&run, &smoke_test(&loader.suite()?))?;
    let checked = flotilla_judge::check_driver(&output);
    let mut results = vec![CheckResult {
        title: "WPT: a one-line test passes (printing, timers and exit)",
        problem: checked.as_ref().err().map(ToString::to_string),
        is_essential: true,
    }];
    if let Ok(skipped) = checked {
        let help = "tests that fetch files are skipped\nhelp: in [wpt] of the host file, add a function that returns a Uint8Array: \
                        functions = '{ read: (path) => ... }'";
        results.push(CheckResult {
            title: "WPT: reading files",
            problem: skipped.map(|_| help.into()),
            is_essential: false,
        });
    }
    Ok(results)
}

/// Opens a checkout of WPT as a suite, in any layout.
#[derive(Debug)]
pub struct WptLoader {
    run: Arc<RunFacts>,
    checkout: ReadRoot,
}

impl WptLoader {
    /// Returns the loader if `--wpt` specifies a checkout.
    pub fn new(run: &Arc<RunFacts>) -> Option<Self> {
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
        );
        Err(OpenError::NoWpt(checkout.to_owned(), command))
    }

    fn suite(&self) -> Result<WptSuite, OpenError> {
        // The probe's note is only relevant to test262.
        let (host, _) = host_of(&self.run)?;
        Ok(WptSuite {
            run: Arc::clone(&self.run),
            checkout: self.checkout.clone(),
            host,
            program: self.run.engine(),
            server: Server::find(self.run.root(), &self.checkout),
        })
    }

    fn open(&self, opening: &OpenContext<'_>) -> Result<Opened, OpenError> {
        Ok(Opened {
            suite: Some(Box::new(Arc::new(self.suite()?))),
            status: StatusFile::read(Path::new(""), "[]", opening.reading)?,
            ..Opened::default()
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
    fn patterns(&self, path: &str) -> Vec<Pattern> {
        if matches!(path, "" | "*" | "**") {
            return vec![Pattern::All];
        }
        if path.contains('*') {
            return vec![Pattern::Glob(Glob::new(&path.replace(".js", "*")))];
        }
        let path = path.trim_end_matches('/');
        if self.checkout.join(path).is_dir() {
            return vec![Pattern::Below(path.into())];
        }
        let (file, variant) = split_variant(path);
        let name = file.strip_suffix(".js").unwrap_or(file);
        if !variant.is_empty() {
            return vec![Pattern::Exact(format!("{name}{variant}"))];
        }
        let variants = meta::variants(&self.checkout, &format!("{name}.js"));
        let exact = |variant: &String| Pattern::Exact(format!("{name}{variant}"));
        variants.iter().map(exact).collect()
    }
}

impl Loader for WptLoader {
    fn selectors(&self, text: &str, suites: &[String]) -> Option<Vec<Selector>> {
        let first = text.split('/').next().unwrap_or_default();
        if first != SUITE && suites.iter().any(|suite| suite == first) {
            return None;
        }
        let selector = |pattern| Selector {
            text: text.into(),
            suite: SUITE.into(),
            pattern,
            origin: Origin::Named,
        };
        let patterns = self.patterns(&self.inside(&without_final_slash(text))?);
        Some(patterns.into_iter().map(selector).collect())
    }

    fn recognizes(&self, _: &Path, name: &str) -> bool {
        name == SUITE
    }

    /// Returns `None`, because `selectors` already handles every path into the checkout.
    fn pattern(&self, _: &Path, _: &str, _: TypedPath<'_>) -> Option<Pattern> {
        None
    }

    fn candidate(&self, _: PathBuf, name: &str) -> Result<Candidate<'_>, OpenError> {
        self.check_checkout()?;
        Ok(Candidate {
            name: name.to_owned(),
            dir: self.checkout.to_path_buf(),
            needs_build: false,
            forced_variant: None,
            open: Box::new(|opening| self.open(opening)),
        })
    }
}
