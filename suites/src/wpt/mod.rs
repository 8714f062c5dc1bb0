//! Runs the Web Platform Tests (WPT) from a checkout, or a part of one, on any runtime.
//!
//! The checkout is one [`suite`] of a project. A file's [`meta`] comments name
//! its scripts and variants. Each [`case`] is one file for the runtime: the driver conf/hosts/wpt.js with the checkout's own
//! testharness.js and the test. Tests that need more than files get the checkout's [`server`].

use std::path::{Path, PathBuf};
use std::sync::Arc;

use flotilla_messages::case::normalize;
use flotilla_messages::subtests::{WPT, split_variant};
use flotilla_os::{PathExt, ReadRoot};

use self::suite::WptSuite;
use crate::expectations::StatusFile;
use crate::files::select::{Origin, Pattern, Selector};
use crate::kind::{Candidate, Loader, Opened, Opening, RunFacts, Typed};
use crate::kit::error::OpenError;
use crate::syntax::glob::Glob;
use crate::test262::host_of;

mod case;
mod meta;
mod server;
mod suite;

/// The name of the suite.
pub const SUITE: &str = WPT;
/// The harness, in a checkout.
const HARNESS: &str = "resources/testharness.js";

/// Whether a directory is a checkout of WPT, or a part of one.
pub fn is_root(dir: &Path) -> bool {
    dir.join(HARNESS).is_file()
}

/// Opens a checkout of WPT as a suite, in any layout.
#[derive(Debug)]
pub struct WptLoader {
    run: Arc<RunFacts>,
    checkout: ReadRoot,
}

impl WptLoader {
    /// Returns the loader if `--wpt` names a checkout.
    pub fn new(run: &Arc<RunFacts>) -> Option<Self> {
        let dir = run.root().join(run.options.suites.wpt.as_ref()?);
        Some(Self {
            checkout: run.root().at(normalize(&dir)),
            run: Arc::clone(run),
        })
    }

    fn open(&self, opening: &Opening<'_>) -> Result<Opened, OpenError> {
        // The note of a probe is about what test262 needs.
        let (host, _) = host_of(&self.run)?;
        let suite = WptSuite::new(Arc::clone(&self.run), self.checkout.clone(), host);
        Ok(Opened {
            suite: Some(Box::new(Arc::new(suite))),
            status: StatusFile::read(Path::new(""), "[]", opening.reading)?,
            ..Opened::default()
        })
    }

    /// Returns one of TESTS as a path below the checkout, if it is a name of this suite or leads to its files.
    fn inside(&self, text: &str) -> Option<String> {
        if let Some(rest) = text.strip_prefix(SUITE)
            && (rest.is_empty() || rest.starts_with('/'))
        {
            return Some(rest.trim_start_matches('/').into());
        }
        let first = text.split('/').next().unwrap_or_default();
        if !matches!(first, "" | "." | "..") && self.checkout.join(first).is_dir() {
            return Some(text.into());
        }
        let seen = normalize(&self.run.options.here.as_ref()?.join(text));
        Some(
            seen.strip_prefix(&*self.checkout)
                .ok()?
                .to_slashed()?
                .into(),
        )
    }

    /// Returns the patterns for a path below the checkout. A file stands for all of its variants.
    fn patterns(&self, path: &str) -> Vec<Pattern> {
        let path = path.trim_end_matches('/');
        if matches!(path, "" | "*" | "**") {
            return vec![Pattern::All];
        }
        if path.contains('*') {
            return vec![Pattern::Glob(Glob::new(&path.replace(".js", "*")))];
        }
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
        let patterns = self.patterns(&self.inside(text)?);
        Some(patterns.into_iter().map(selector).collect())
    }

    fn recognizes(&self, _: &Path, name: &str) -> bool {
        name == SUITE
    }

    /// Returns `None`: all that leads into the checkout has its selectors already.
    fn pattern(&self, _: &Path, _: &str, _: Typed<'_>) -> Option<Pattern> {
        None
    }

    fn choose(&self, _: PathBuf, name: &str) -> Result<Candidate<'_>, OpenError> {
        if !is_root(&self.checkout) {
            return Err(OpenError::NoWpt(
                self.run.relative(&self.checkout).to_owned(),
            ));
        }
        Ok(Candidate {
            name: name.to_owned(),
            dir: self.checkout.to_path_buf(),
            needs_build: false,
            also: None,
            open: Box::new(|opening: &Opening<'_>| self.open(opening)),
        })
    }
}
