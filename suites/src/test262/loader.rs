//! Recognizes and opens a bare checkout.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use flotilla_messages::Program;

use super::choice::{FeatureFilter, selector};
use super::host::Host;
use super::suite::Test262Suite;
use crate::expectations::StatusFile;
use crate::files::select::Pattern;
use crate::kind::opening::Typed;
use crate::kind::{Candidate, Loader, Opened, Opening, VariantChoice};
use crate::kit::error::{HostError, OpenError};
use crate::v8::dialect::{Layout, SuiteRules, TEST262, looks_like_test262};
use crate::v8::facts::{D8, RunFacts};
use crate::v8::runner_source::SuiteConfig;
use crate::v8::suites::walk_rules;

/// Opens a bare checkout: a tree that is one suite.
#[derive(Clone, Debug)]
pub struct Test262Loader {
    run: Arc<RunFacts>,
}

impl Test262Loader {
    /// Returns the loader for a run.
    pub fn new(run: Arc<RunFacts>) -> Self {
        Self { run }
    }

    fn rules(&self) -> Option<&'static SuiteRules> {
        self.run.dialect.suites.find(TEST262)
    }

    fn open(&self, rules: &SuiteRules, opening: &Opening<'_>) -> Result<Opened, OpenError> {
        let run = &self.run;
        let path = opening.dir.path().join(format!("{}.status", opening.name));
        let bytes = run
            .root()
            .read_if_there(&path)
            .map_err(|source| OpenError::Read {
                path: path.clone(),
                source,
            })?;
        // A checkout has no status file, unless a user wrote down what their engine does.
        let bytes = bytes.unwrap_or_else(|| b"[]".to_vec());
        let shown = path.strip_prefix(run.root()).unwrap_or(&path);
        let status = StatusFile::read(shown, &String::from_utf8_lossy(&bytes), opening.reading)?;
        let program = run.program(D8);
        let host = self.host(&program)?;
        if run.options.warm.is_some() && host.warm.is_none() {
            return Err(HostError::Cold(host.kind).into());
        }
        let suite = Test262Suite {
            walk: walk_rules(rules, &SuiteConfig::default(), false),
            host,
            features: FeatureFilter::read(run.root(), &run.options.features)?,
            program,
            variants: VariantChoice::default(),
            ahead: Default::default(),
            run: Arc::clone(run),
        };
        Ok(Opened {
            suite: Some(Box::new(Arc::new(suite))),
            status,
            ..Opened::default()
        })
    }

    /// Returns the host for the shell: the one given with `--host`, otherwise the one that fits the program.
    fn host(&self, program: &Program) -> Result<Host, OpenError> {
        Ok(match (&self.run.options.host, program) {
            (Some(name), _) => Host::named(name)?,
            (None, Program::Builtin) => Host::builtin()?,
            (None, Program::Shell(shell)) => Host::of_shell(Path::new(&shell.relative()))?,
        })
    }
}

impl Loader for Test262Loader {
    fn is_root(dir: &Path) -> bool {
        looks_like_test262(dir)
    }

    /// The whole checkout is the suite.
    fn is_suite(_: &Path, _: &str) -> bool {
        false
    }

    fn recognizes(&self, dir: &Path, _: &str) -> bool {
        self.whole_tree().is_some() && dir == self.run.root().as_ref()
    }

    fn whole_tree(&self) -> Option<&'static str> {
        (self.run.dialect.layout == Layout::Bare).then_some(TEST262)
    }

    fn unused_options(&self) -> Option<&'static str> {
        let options = &self.run.options;
        let given =
            options.host.is_some() || !options.features.is_empty() || options.warm.is_some();
        (given && self.whole_tree().is_none()).then_some(
            "--host, --features and --warm are ignored: they apply only to a checkout of test262 itself",
        )
    }

    fn pattern(&self, dir: &Path, _: &str, typed: Typed<'_>) -> Option<Pattern> {
        Some(selector(dir, self.run.options.here.as_deref(), typed.inside).pattern)
    }

    fn choose(&self, dir: PathBuf, name: &str) -> Result<Option<Candidate<'_>>, OpenError> {
        let rules = self.rules().filter(|_| self.recognizes(&dir, name));
        Ok(rules.map(|rules| Candidate {
            name: name.to_owned(),
            dir,
            needs_build: false,
            also: None,
            open: Box::new(|opening| self.open(rules, opening)),
        }))
    }
}
