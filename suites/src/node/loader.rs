//! Recognizes and opens the suites of a Node.js checkout.

use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use flotilla_messages::Program;
use flotilla_os::ReadRoot;

use super::case::NodePrepared;
use super::checkout::{NodeCheckout, testcfg};
use super::outcomes::RuledSuite;
use super::own_listing;
use super::select;
use super::suite::{NodeSuite, is_serial};
use super::test_files::{find, without_extension};
use super::testcfg::SuiteClass;
use super::tree::{TESTCFG, facts, is_suite};
use crate::files::select::{NameFilter, Pattern, Selector};
use crate::kind::FileError;
use crate::kind::RunFacts;
use crate::kind::TestError;
use crate::kind::Typed;
use crate::kind::{
    Bound, Candidate, Loader, Needs, Opened, Opening, PreparedTest, RunnerQuery, Scoring, Source,
    SuiteKind, TestKey, TestRef, TreeKind,
};
use crate::kit::error::OwnRunnerError;
use crate::kit::error::{OpenError, ReadError};
use crate::kit::options::Options;

/// A Node.js checkout. Its suites are the directories that have a `testcfg.py`.
#[derive(Debug)]
pub struct NodeTree {
    run: Arc<RunFacts>,
    /// Opened with the first suite.
    checkout: OnceLock<Arc<NodeCheckout>>,
}

impl NodeTree {
    /// Reads a checkout.
    ///
    /// # Errors
    /// An invalid option, or a file of the tree that cannot be read.
    pub fn read(options: Options) -> Result<Self, OpenError> {
        Ok(Self {
            run: Arc::new(facts(options)?),
            checkout: OnceLock::new(),
        })
    }

    fn test_root(&self) -> ReadRoot {
        self.run.root().at(&self.run.test_root)
    }

    fn checkout(&self, warnings: &mut Vec<String>) -> Result<&Arc<NodeCheckout>, OpenError> {
        if let Some(checkout) = self.checkout.get() {
            return Ok(checkout);
        }
        let opened = Arc::new(NodeCheckout::open(&self.run, warnings)?);
        Ok(self.checkout.get_or_init(|| opened))
    }

    fn open(&self, Opening { name, dir, .. }: &Opening<'_>) -> Result<Opened, OpenError> {
        let shown = self.run.relative(dir.path());
        let file = shown.join(TESTCFG);
        let config = match testcfg(&self.run.root().at(dir.path())) {
            Ok(config) => config,
            Err(reason) => {
                let refused = format!("the suite {name} is refused: {}: {reason}", file.display());
                return Ok(Opened {
                    refused: Some(refused),
                    ..Opened::default()
                });
            }
        };
        let mut warnings = Vec::new();
        let checkout = Arc::clone(self.checkout(&mut warnings)?);
        if !config.is_exact {
            warnings.push(format!(
                "{} differs from those of Node 18 to 25, whose rules apply",
                file.display()
            ));
        }
        let tests = find(&self.run.root().at(dir.path()), config.class)?;
        let ruled = RuledSuite {
            name,
            file: &shown.join(format!("{}.status", config.section)),
            tests: &tests,
            by_file_too: config.class == SuiteClass::Message,
        };
        let (status, unknown_words) =
            ruled.status(&checkout.rules()?, &self.run.options.node.known_flaky);
        warnings.extend(unknown_words);
        let suite = NodeSuite {
            name: (*name).into(),
            dir: dir.clone(),
            serial: is_serial(config.class, &checkout),

            checkout,
            config,
            tests,
        };
        Ok(Opened {
            suite: Some(Box::new(Arc::new(suite))),
            status,
            warnings,
            ..Opened::default()
        })
    }
}

impl TreeKind for NodeTree {
    fn facts(&self) -> &Arc<RunFacts> {
        &self.run
    }

    fn warnings(&self) -> Vec<String> {
        if self.run.options.features.is_empty() {
            return Vec::new();
        }
        vec!["--features is ignored: it applies only to a checkout of test262".into()]
    }

    fn selectors(&self, text: &str, suites: &[String]) -> Option<Vec<Selector>> {
        select::selectors(text, &self.test_root(), suites)
    }

    fn check_typed(&self, text: &str, suites: &[String]) -> Result<Option<String>, OpenError> {
        select::check(text, &self.test_root(), suites)
    }

    fn nearest(&self, word: &str, suites: &[String]) -> Option<String> {
        select::suggestion(word, &self.test_root(), suites)
    }

    fn query(&self, _: &[Selector]) -> Result<RunnerQuery, OwnRunnerError> {
        Ok(own_listing::query(&self.run))
    }
}

impl Loader for NodeTree {
    fn recognizes(&self, dir: &Path, _: &str) -> bool {
        is_suite(dir)
    }

    fn pattern(&self, _: &Path, _: &str, Typed { path, inside, .. }: Typed<'_>) -> Option<Pattern> {
        // The files beside a test with expected output stand for it.
        let name = inside
            .strip_suffix(".out")
            .or_else(|| inside.strip_suffix(".in"));
        let name = name.unwrap_or_else(|| without_extension(inside));
        let has_file = |extension| Path::new(&format!("{}.{extension}", path.display())).is_file();
        if path.is_file() || has_file("js") || has_file("mjs") {
            return Some(Pattern::Exact(name.into()));
        }
        path.is_dir().then(|| Pattern::from_path(inside, true))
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

impl SuiteKind for Arc<NodeSuite> {
    fn tests(
        &self,
        _: &dyn Fn(&str) -> bool,
        visit: &mut dyn FnMut(&str, TestKey),
        _: &mut Vec<String>,
    ) -> Result<(), ReadError> {
        for (number, test) in (0..).zip(&self.tests) {
            visit(test.name(), TestKey(number));
        }
        Ok(())
    }

    fn programs(&self) -> Vec<&Program> {
        vec![&self.checkout.program]
    }

    fn is_serial(&self) -> bool {
        self.serial
    }

    fn detail(&self, test: TestKey) -> Option<&'static str> {
        self.test(test).filter(|test| test.is_twin).map(|_| "mjs")
    }

    fn file(&self, test: TestKey) -> Option<&str> {
        self.test(test).map(|test| test.file.as_str())
    }

    fn has_twin(&self, test: TestKey) -> bool {
        // The module follows the script of its name.
        self.detail(test).is_some() || self.detail(TestKey(test.0 + 1)).is_some()
    }

    fn keeps_lang(&self) -> bool {
        true
    }

    fn sources_choose(&self) -> bool {
        self.checkout.runtime.lacks_anything()
            || !self.checkout.run.options.node.skip_tests.is_empty()
    }

    /// Returns false: Node's runner has no such limit, and other runtimes fail many of these tests.
    fn limits_failures(&self) -> bool {
        false
    }

    fn scoring(&self) -> Option<Scoring> {
        self.checkout
            .run
            .options
            .node
            .by_module
            .then_some(Scoring::ByModule)
    }

    fn source(&self, test: TestRef<'_>) -> Source {
        Source::File(
            self.dir
                .path()
                .join(self.test(test.key).map_or("", |test| &test.file)),
        )
    }

    fn prepare(&self, test: TestRef<'_>) -> Result<Box<dyn PreparedTest>, TestError> {
        Ok(Box::new(NodePrepared::read(
            self,
            self.test(test.key).ok_or(FileError::NoSuchTest)?,
        )?))
    }

    fn needs(&self, _: &str, _: &NameFilter) -> Result<Needs, Bound> {
        self.inputs()
    }
}
