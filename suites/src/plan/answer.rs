//! Asks the tree's own runner about the suites whose Python is not known in full.
//!
//! The runner's [`Answer`] then decides which instances a test has, and what their commands and expectations are. Our own
//! reading of such a suite still tells which tests a status file skips, and which files other machines need.

use std::collections::BTreeMap;
use std::path::Path;

use flotilla_messages::untrusted::{SHORT, untrusted_text};

use super::instance::InstanceKey;
use super::layout::Checkout;
use super::tree::Suite;
use crate::files::python;
use crate::files::select::Selector;
use crate::kind::{OwnTest, RunFacts, RunnerQuery, TestKey};
use crate::kit::error::ListError;
use crate::kit::map_in_parallel;

/// How many suites for each processor are asked about at once, each by a process of its own. With more, healthy ones
/// would miss their time limit. With fewer, a runner that hangs for all of them would cost that limit very often.
const ASKED_PER_PROCESSOR: usize = 4;

/// The selected tests of one suite, as the tree's own runner would run them.
#[derive(Debug, Default)]
pub struct Answer {
    /// The instances of each test, by its name and by whether it is the second of two twins.
    tests: BTreeMap<String, [Vec<Answered>; 2]>,
    /// The names of the tests that our own reading has not found.
    foreign: Vec<String>,
}

/// One instance of a test.
#[derive(Debug)]
pub struct Answered {
    pub key: InstanceKey,
    pub own: OwnTest,
}

/// Why a suite has no answer.
#[derive(Clone, Debug)]
pub enum AnswerError {
    /// The runner was not started, so nothing speaks against our own reading.
    NotAsked(String),
    /// The runner has failed, or its answer is of no use.
    Unusable(String),
}

impl Answer {
    /// Returns the instances of a test; none if the runner would not run it.
    pub fn of(&self, name: &str, is_module_sibling: bool) -> &[Answered] {
        self.tests.get(name).map_or(&[], |module_siblings| {
            &module_siblings[usize::from(is_module_sibling)]
        })
    }

    /// Returns the names of the tests whose key is [`TestKey::FOREIGN`].
    pub fn foreign(&self) -> &[String] {
        &self.foreign
    }

    /// Returns the name of code that has a say in the outcome of a test and is not known, if there is any.
    pub fn unknown_judging(&self) -> Option<String> {
        let mut instances = self.tests.values().flatten().flatten();
        let name = instances.find_map(|it| it.own.unknown_judging.as_ref())?;
        Some(untrusted_text(name, SHORT))
    }

    /// Takes the selected tests of a suite from what the runner has listed. `variants` are those of the run.
    fn new(suite: &Suite, listed: Vec<OwnTest>, variants: &[&str]) -> Result<Self, String> {
        let mut ours: BTreeMap<String, Vec<TestKey>> = BTreeMap::new();
        let enter = |dir: &str| suite.filter.may_take_below(dir);
        suite.visit(&enter, &mut |name, key| {
            ours.entry(name.to_owned()).or_default().push(key);
        });
        let mut answer = Self::default();
        for own in listed {
            let (_, name) = own.name.split_once('/').unwrap_or_default();
            if !suite.filter.takes_part(name, drop) {
                continue;
            }
            let shown = || untrusted_text(&own.name, SHORT);
            let Some(variant) = variants.iter().position(|it| *it == own.variant) else {
                return Err(format!(
                    "runs {} in a variant that is not selected",
                    shown()
                ));
            };
            if !suite.kind.can_follow(&own) {
                return Err(format!(
                    "starts or judges {} by code that is not known",
                    shown()
                ));
            }
            let keys = ours.get(name).map_or(&[][..], Vec::as_slice);
            let is_module_sibling = keys.iter().any(|key| is_sibling_of(suite, *key, &own));
            let module_siblings = answer.tests.entry(name.to_owned()).or_default();
            let instances = &mut module_siblings[usize::from(is_module_sibling)];
            let key = InstanceKey::new(variant, own.strict, own.reverse);
            match instances.iter().find(|it| it.key == key) {
                None => instances.push(Answered { key, own }),
                Some(first)
                    if first.own.argv == own.argv && is_known_to_repeat(suite, keys, &own) => {}
                Some(_) => return Err(format!("lists {} twice", shown())),
            }
        }
        let names = answer.tests.keys();
        answer.foreign = names
            .filter(|name| !ours.contains_key(*name))
            .cloned()
            .collect();
        Ok(answer)
    }
}

/// Whether the test with this key is the second of two twins, and has the file of the runner's test.
fn is_sibling_of(suite: &Suite, key: TestKey, own: &OwnTest) -> bool {
    let ours = suite.file(key);
    let has_file = |its: &Path| its.ends_with(ours.path);
    ours.detail.is_some() && own.file.as_deref().is_some_and(has_file)
}

/// Whether V8's runner has always listed this test twice: some suites are listed twice, some tests have
/// a `.js` and a `.mjs` file, and a template may repeat a name. `keys` are those of our own reading.
fn is_known_to_repeat(suite: &Suite, keys: &[TestKey], own: &OwnTest) -> bool {
    let has = |extension| {
        own.file
            .as_ref()
            .is_some_and(|it| it.with_extension(extension).is_file())
    };
    let has_module_siblings = keys.iter().any(|key| suite.file(*key).has_module_sibling);
    suite.info.is_listed_twice
        || !has_module_siblings && (keys.len() > 1 || has("js") && has("mjs"))
}

/// What it takes to ask the runner.
pub struct Inquiry<'a> {
    pub run: &'a RunFacts,
    pub checkout: &'a Checkout,
    pub selectors: &'a [Selector],
    /// The names of the run's variants.
    pub variants: &'a [&'a str],
}

impl Inquiry<'_> {
    /// Returns the answer for each of these suites.
    pub fn ask(&self, suites: &[&Suite]) -> Vec<Result<Answer, AnswerError>> {
        if suites.is_empty() {
            return Vec::new();
        }
        let for_all = |error: AnswerError| suites.iter().map(|_| Err(error.clone())).collect();
        let error = match self.ask_together(suites) {
            Ok(answers) => return answers,
            Err(error @ AnswerError::NotAsked(_)) => return for_all(error),
            Err(error) => error,
        };
        if let Err(lack) = python::check(&self.run.options.listings) {
            return for_all(AnswerError::NotAsked(format!(
                "that takes Python 3 ({lack})"
            )));
        }
        if let [_] = suites {
            return for_all(error);
        }
        // One process for all is faster, but one broken suite must not take the others with it.
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        let at_once = ASKED_PER_PROCESSOR * processors;
        let alone = map_in_parallel(suites, at_once, |_, suite| {
            self.ask_together(&[suite])
                .unwrap_or_else(|error| vec![Err(error)])
        });
        alone.into_iter().flatten().collect()
    }

    /// Runs the runner once for all these suites, and returns the answer for each.
    fn ask_together(
        &self,
        suites: &[&Suite],
    ) -> Result<Vec<Result<Answer, AnswerError>>, AnswerError> {
        let is_asked = |selector: &&Selector| suites.iter().any(|it| it.name == selector.suite);
        let selectors: Vec<_> = self.selectors.iter().filter(is_asked).collect();
        let question = self.checkout.question(&selectors);
        let RunnerQuery {
            runner,
            script,
            args,
            ..
        } = question.map_err(|reason| AnswerError::NotAsked(reason.into()))?;
        let failed =
            |error: ListError| AnswerError::Unusable(format!("{runner} cannot list it: {error}"));
        let output = script
            .run(args, &self.run.options.listings)
            .map_err(failed)?;
        let mut listed: BTreeMap<String, Vec<OwnTest>> = BTreeMap::new();
        for own in output.values::<OwnTest>() {
            let own = own.map_err(failed)?;
            let (suite, _) = own.name.split_once('/').unwrap_or_default();
            listed.entry(suite.to_owned()).or_default().push(own);
        }
        Ok(self.divide(runner, listed, suites))
    }

    fn divide(
        &self,
        runner: &str,
        mut listed: BTreeMap<String, Vec<OwnTest>>,
        suites: &[&Suite],
    ) -> Vec<Result<Answer, AnswerError>> {
        let mut answers = Vec::new();
        for suite in suites {
            let own = listed.remove(&suite.name).unwrap_or_default();
            let answer = Answer::new(suite, own, self.variants);
            answers.push(answer.map_err(|what| AnswerError::Unusable(format!("{runner} {what}"))));
        }
        // Tests that are named after no suite would be lost.
        if let Some(stray) = listed.values().flatten().next() {
            let name = untrusted_text(&stray.name, SHORT);
            let error =
                AnswerError::Unusable(format!("{runner} also lists {name}, of another suite"));
            answers.fill_with(|| Err(error.clone()));
        }
        answers
    }
}
