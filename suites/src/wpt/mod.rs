//! Runs the Web Platform Tests (WPT) from a checkout, or a part of one, on any runtime.
//!
//! The checkout is one [`suite`] of a project, which may have test262 and custom suites too. A file's [`meta`] comments name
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
use crate::kind::{Candidate, Loader, Opened, Opening, RunFacts, TreeKind, Typed};
use crate::kit::error::OpenError;
use crate::kit::options::Options;
use crate::syntax::glob::Glob;
use crate::test262::{self, Test262Tree, host_of};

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

/// A project with a checkout of WPT.
#[derive(Debug)]
pub struct WptTree {
    run: Arc<RunFacts>,
    checkout: ReadRoot,
    /// The project's checkout of test262, if it has one too.
    test262: Option<Test262Tree>,
}

impl WptTree {
    /// Reads a project whose checkout is in `dir`, relative to the root.
    ///
    /// # Errors
    /// An option is invalid.
    pub fn read(options: Options, dir: &Path, has_test262: bool) -> Result<Self, OpenError> {
        let checkout = options.root.at(normalize(&options.root.join(dir)));
        let (run, test262) = if has_test262 {
            let tree = Test262Tree::read(options, false)?;
            (Arc::clone(tree.facts()), Some(tree))
        } else {
            let mut run = test262::facts(options, test262::TIMEOUT_OF_OTHERS)?;
            run.version = "Web Platform Tests".into();
            (Arc::new(run), None)
        };
        Ok(Self {
            run,
            checkout,
            test262,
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

impl TreeKind for WptTree {
    fn facts(&self) -> &Arc<RunFacts> {
        &self.run
    }

    fn selectors(&self, text: &str, suites: &[String]) -> Option<Vec<Selector>> {
        let of_test262 = self
            .test262
            .as_ref()
            .and_then(|tree| tree.selectors(text, suites));
        let first = text.split('/').next().unwrap_or_default();
        if of_test262.is_some() || first != SUITE && suites.iter().any(|suite| suite == first) {
            return of_test262;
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
}

impl Loader for WptTree {
    fn recognizes(&self, dir: &Path, name: &str) -> bool {
        name == SUITE
            || self
                .test262
                .as_ref()
                .is_some_and(|tree| tree.recognizes(dir, name))
    }

    fn named_suites(&self) -> Vec<String> {
        let of_test262 = self.test262.iter().flat_map(Loader::named_suites);
        of_test262.chain([SUITE.into()]).collect()
    }

    fn pattern(&self, dir: &Path, name: &str, typed: Typed<'_>) -> Option<Pattern> {
        if name != SUITE {
            return self.test262.as_ref()?.pattern(dir, name, typed);
        }
        // All that leads into the checkout has its selectors already.
        None
    }

    fn choose(&self, dir: PathBuf, name: &str) -> Result<Option<Candidate<'_>>, OpenError> {
        if name != SUITE {
            return self
                .test262
                .as_ref()
                .map_or(Ok(None), |tree| tree.choose(dir, name));
        }
        if !is_root(&self.checkout) {
            return Err(OpenError::NoWpt(
                self.run.relative(&self.checkout).to_owned(),
            ));
        }
        Ok(Some(Candidate {
            name: name.to_owned(),
            dir: self.checkout.to_path_buf(),
            needs_build: false,
            also: None,
            open: Box::new(|opening| self.open(opening)),
        }))
    }
}
