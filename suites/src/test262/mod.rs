//! Runs test262 from a bare checkout of tc39/test262 on any engine, by the rules of its
//! INTERPRETING.md.
//!
//! The whole checkout is one [`suite`]. A test's [`frontmatter`] says in which modes it runs, which
//! harness files it needs and how it must end. A [`host`] adapts an engine's shell to that: its
//! [templates](template) say how harness and test are put together into the files that the shell
//! gets.
//!
//! V8's own suite test262, with V8's rules, is part of [`v8`](crate::v8).

use std::path::{Path, PathBuf};
use std::sync::Arc;

use choice::{FeatureFilter, selector};
use flotilla_messages::Program;
use suite::Test262Suite;

use crate::expectations::StatusFile;
use crate::files::read_text_if_there;
use crate::files::select::Pattern;
use crate::kind::{Candidate, Loader, Opened, Opening, RunFacts, TreeKind, TreeRules, Typed};
use crate::kit::error::{HostError, OpenError};
use crate::kit::options::Options;
use crate::v8::assumed_build;

mod case;
mod choice;
mod edition;
mod frontmatter;
mod host;
mod read_ahead;
mod suite;
mod template;

pub use case::area;
pub use edition::{Edition, Hints, proposed};
pub use frontmatter::Frontmatter;
pub use host::Host;

/// The name of a checkout's only suite.
pub const SUITE: &str = "test262";
/// The time limit in seconds, as in test262-harness.
const TIMEOUT: f64 = 10.0;

/// A bare checkout: a tree that is one suite, with one variant and no build.
#[derive(Debug)]
pub struct Test262Tree {
    run: Arc<RunFacts>,
}

impl Test262Tree {
    /// Reads a checkout.
    ///
    /// # Errors
    /// The checkout lacks its harness, or an option is invalid.
    pub fn read(options: Options) -> Result<Self, OpenError> {
        if !has_harness(&options.root) {
            return Err(OpenError::NoHarness(options.root.to_path_buf()));
        }
        let build = assumed_build(&options)?;
        let run = RunFacts::new(options, SUITE.into(), TreeRules::new("d8", TIMEOUT), build)?;
        Ok(Self { run: Arc::new(run) })
    }

    fn open(&self, opening: &Opening<'_>) -> Result<Opened, OpenError> {
        let run = &self.run;
        let path = opening.dir.path().join(format!("{SUITE}.status"));
        // A checkout has no status file, unless a user wrote down what their engine does.
        let text = read_text_if_there(run.root(), &path)?;
        let status = StatusFile::read(
            run.relative(&path),
            text.as_deref().unwrap_or("[]"),
            opening.reading,
        )?;
        let program = run.engine();
        let host = match (&run.options.host, &program) {
            (Some(name), _) => Host::named(name)?,
            (None, Program::Builtin) => Host::builtin()?,
            (None, Program::Shell(shell)) => Host::for_shell(Path::new(&shell.relative()))?,
        };
        if run.options.warm.is_some() && host.warm.is_none() {
            return Err(HostError::Cold(host.kind).into());
        }
        let suite = Test262Suite {
            host,
            features: FeatureFilter::read(run.root(), &run.options.features)?,
            program,
            ahead: Default::default(),
            run: Arc::clone(run),
        };
        Ok(Opened {
            suite: Some(Box::new(Arc::new(suite))),
            status,
            ..Opened::default()
        })
    }
}

impl TreeKind for Test262Tree {
    fn facts(&self) -> &Arc<RunFacts> {
        &self.run
    }

    fn only_suite(&self) -> Option<&'static str> {
        Some(SUITE)
    }
}

impl Loader for Test262Tree {
    fn recognizes(&self, dir: &Path, _: &str) -> bool {
        dir == self.run.root().as_ref()
    }

    fn pattern(&self, dir: &Path, _: &str, typed: Typed<'_>) -> Option<Pattern> {
        Some(selector(dir, self.run.options.here.as_deref(), typed.inside).pattern)
    }

    fn choose(&self, dir: PathBuf, name: &str) -> Result<Option<Candidate<'_>>, OpenError> {
        Ok(self.recognizes(&dir, name).then(|| Candidate {
            name: name.to_owned(),
            dir,
            needs_build: false,
            also: None,
            open: Box::new(|opening| self.open(opening)),
        }))
    }
}

/// A file of every checkout's harness.
const HARNESS: &str = "harness/assert.js";

/// Whether a directory is a checkout of test262, with or without its harness.
pub fn is_root(root: &Path) -> bool {
    let dir = |name: &str| root.join(name).is_dir();
    !dir("tools/testrunner")
        && ((has_harness(root) && dir("test")) || (dir("test/language") && dir("test/built-ins")))
}

/// Whether a checkout of test262 has its harness.
pub fn has_harness(root: &Path) -> bool {
    root.join(HARNESS).is_file()
}
