//! Recognizes and opens a bare checkout.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use flotilla_messages::Program;

use super::checkout::has_harness;
use super::choice::{FeatureFilter, selector};
use super::host::Host;
use super::suite::Test262Suite;
use crate::expectations::StatusFile;
use crate::files::read_text_if_there;
use crate::files::select::Pattern;
use crate::kind::{Candidate, Loader, Opened, Opening, RunFacts, TreeKind, TreeRules, Typed};
use crate::kit::error::{HostError, OpenError};
use crate::kit::options::Options;
use crate::v8::assumed_build;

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
