//! Recognizes and opens the suites of a Node.js checkout.

use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use flotilla_messages::Program;
use flotilla_os::ReadRoot;

use super::case::NodePrepared;
use super::checkout::{NodeCheckout, relative, testcfg};
use super::outcomes::RuledSuite;
use super::select;
use super::suite::{NodeSuite, is_serial};
use super::test_files::{find, without_extension};
use super::testcfg::SuiteClass;
use super::tree::{TESTCFG, is_tree};
use crate::files::select::{NameFilter, Pattern, Selector};
use crate::kind::opening::Typed;
use crate::kind::{
    Bound, Candidate, Loader, Needs, Opened, Opening, PreparedTest, Source, SuiteKind, TestKey,
    TestRef, VariantChoice,
};
use crate::kit::error::{OpenError, ReadError};
use crate::v8::facts::RunFacts;

/// Opens the directories of a Node.js checkout that have a `testcfg.py`.
#[derive(Debug)]
pub struct NodeLoader {
    run: Arc<RunFacts>,
    /// Opened with the first suite.
    checkout: OnceLock<Arc<NodeCheckout>>,
}

impl NodeLoader {
    /// Returns the loader for a run.
    pub fn new(run: Arc<RunFacts>) -> Self {
        Self {
            run,
            checkout: OnceLock::new(),
        }
    }

    fn test_root(&self) -> ReadRoot {
        self.run.root().at(self.run.test_root())
    }

    fn checkout(&self, warnings: &mut Vec<String>) -> Result<&Arc<NodeCheckout>, OpenError> {
        if let Some(checkout) = self.checkout.get() {
            return Ok(checkout);
        }
        let opened = Arc::new(NodeCheckout::open(&self.run, warnings)?);
        Ok(self.checkout.get_or_init(|| opened))
    }

    fn open(&self, Opening { name, dir, .. }: &Opening<'_>) -> Result<Opened, OpenError> {
        let shown = relative(self.run.root(), dir.path());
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
            variants: VariantChoice::default(),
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

impl Loader for NodeLoader {
    fn is_root(dir: &Path) -> bool {
        is_tree(dir)
    }

    fn is_suite(dir: &Path, _: &str) -> bool {
        dir.join(TESTCFG).symlink_metadata().is_ok()
    }

    fn recognizes(&self, dir: &Path, name: &str) -> bool {
        Self::is_suite(dir, name)
    }

    fn unused_options(&self) -> Option<&'static str> {
        let features = &self.run.options.features;
        (!features.is_empty())
            .then_some("--features is ignored: it applies only to a checkout of test262")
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
        path.is_dir().then(|| Pattern::of_path(inside, true))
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
        (0..)
            .zip(&self.tests)
            .for_each(|(number, test)| visit(test.name(), TestKey(number)));
        Ok(())
    }

    fn variants(&self) -> &VariantChoice {
        &self.variants
    }

    fn programs(&self) -> Vec<&Program> {
        vec![&self.checkout.program]
    }

    fn runs(&self, _: TestKey, _: &Program) -> bool {
        true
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

    fn has_labels(&self) -> bool {
        self.checkout.run.options.node.by_module
    }

    fn source(&self, test: TestRef<'_>) -> Source {
        Source::File(
            self.dir
                .path()
                .join(self.test(test.key).map_or("", |test| &test.file)),
        )
    }

    fn prepare(&self, test: TestRef<'_>) -> Result<Box<dyn PreparedTest>, String> {
        Ok(Box::new(NodePrepared::read(
            self,
            self.test(test.key).ok_or("there is no such test")?,
        )?))
    }

    fn needs(&self, _: &str, _: &NameFilter) -> Result<Needs, Bound> {
        self.inputs()
    }
}
