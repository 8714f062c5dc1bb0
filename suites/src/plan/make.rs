//! Makes test cases.

use std::collections::BTreeMap;

use flotilla_messages::{CaseId, Expectation, Outcome, TestCase, TestName, Unrunnable};

use crate::expectations::Outcomes;
use crate::kind::{CaseContext, Strictness, TestFlags};
use crate::plan::instance::TestInstance;
use crate::plan::suite::Suite;
use crate::plan::test_files::TestFile;
use crate::plan::tree::Tree;

impl Tree {
    /// Makes the case with this id.
    pub(crate) fn make_case(&self, id: CaseId) -> Result<TestCase, Box<Unrunnable>> {
        let found = TestInstance::from_id(id)
            .and_then(|(index, instance)| {
                let test_file = self.test_files().get(index)?;
                // An id of another run may name a variant that this run does not have.
                let known = instance
                    .variant
                    .is_none_or(|variant| variant < self.variants.len());
                known.then_some((index, *test_file, instance))
            })
            .and_then(|(index, test_file, instance)| {
                Some((index, test_file, instance, self.suite(&test_file)?))
            });
        let Some((index, test_file, instance, suite)) = found else {
            return Err(Box::new(Unrunnable::no_such_test(id)));
        };
        let outcomes = self.outcomes(&test_file, instance);
        let stable_id = || self.stable_id(index, &test_file, instance);
        let made = match &*self.prepared(index, &test_file) {
            Ok(prepared) => {
                let expects = |flags: Option<TestFlags<'_>>| {
                    self.expectation((suite, &test_file, instance), outcomes, flags)
                };
                let strictness = prepared.strictness();
                prepared.case(self.context(
                    (suite, &test_file, instance),
                    outcomes,
                    strictness,
                    stable_id(),
                    &expects,
                ))
            }
            Err(reason) => Err(reason.clone()),
        };
        let made = made.map(|mut case| {
            let test = self.subject(suite, &test_file);
            suite
                .status
                .settings(test, instance.variant, instance.strict)
                .apply(&mut case);
            if suite.kind.keeps_lang() && !self.keeps_lang() {
                let lang = self.run.options.lang.as_deref();
                set_lang(&mut case.env, &mut case.unset_env, lang);
                if let Some(setup) = &mut case.setup {
                    set_lang(&mut setup.env, &mut setup.unset_env, lang);
                }
            }
            case
        });
        made.map_err(|reason| {
            let name = self.test_name(suite, &test_file, instance, Strictness::Sloppy);
            Box::new(Unrunnable {
                name,
                id: stable_id(),
                reason,
            })
        })
    }

    /// Returns the inputs from which a suite's kind makes the case of an instance.
    pub(crate) fn context<'a>(
        &'a self,
        (suite, test_file, instance): (&Suite, &TestFile, TestInstance),
        outcomes: Outcomes,
        strictness: Strictness,
        id: String,
        expects: &'a dyn Fn(Option<TestFlags<'_>>) -> Expectation,
    ) -> CaseContext<'a> {
        let run = &self.run;
        let name = self.test_name(suite, test_file, instance, strictness);
        CaseContext {
            id,
            root: run.root(),
            prefix: &run.prefix,
            seed: run.options.random_seed,
            timeout: run.base_timeout,
            slow_factor: run.dialect.timeouts.slow,
            extra_flags: &run.extra_flags,
            variant_flags: self.variant_flags(suite, test_file, instance),
            status_flags: suite.status.flags(
                self.subject(suite, test_file),
                instance.variant,
                instance.strict,
            ),
            name,
            outcomes,
            slow: self.is_slow(outcomes),
            strict: instance.strict,
            reverse: instance.is_reverse(strictness),
            runs: instance.variant.is_some() && self.left_out(outcomes).is_none(),
            expects,
        }
    }

    fn stable_id(&self, index: u32, test_file: &TestFile, instance: TestInstance) -> String {
        let mut id = String::with_capacity(80);
        self.id_pieces(index, test_file, instance, |piece| id.push_str(piece));
        id
    }

    /// Returns a test's stable id without making its case, or `None` if there is no such test.
    pub(crate) fn id_of(&self, id: CaseId) -> Option<String> {
        let (index, instance) = TestInstance::from_id(id)?;
        Some(self.stable_id(index, self.test_files().get(index)?, instance))
    }

    /// Returns a test's names without making its case, or `None` if there is no such test.
    pub fn name_of(&self, id: CaseId) -> Option<TestName> {
        let (index, instance) = TestInstance::from_id(id)?;
        let test_file = self.test_files().get(index)?;
        let suite = self.suite(test_file)?;
        let strictness = match suite.kind.sources_choose() {
            true => self
                .prepared(index, test_file)
                .as_ref()
                .as_ref()
                .map_or(Strictness::Sloppy, |read| read.strictness()),
            false => Strictness::Sloppy,
        };
        Some(self.test_name(suite, test_file, instance, strictness))
    }

    fn test_name(
        &self,
        suite: &Suite,
        test_file: &TestFile,
        instance: TestInstance,
        strictness: Strictness,
    ) -> TestName {
        let variant = instance.variant.and_then(|i| self.variants.get(i));
        let detail = match (instance.strict, instance.is_reverse(strictness)) {
            (false, false) => None,
            (true, false) => Some("strict"),
            (false, true) => Some("fail-phase-reverse"),
            (true, true) => Some("strict fail-phase-reverse"),
        };
        let detail = if strictness == Strictness::Module {
            Some("module")
        } else {
            detail
        };
        let detail = detail.or_else(|| suite.kind.detail(test_file.key));
        TestName {
            suite: suite.name.clone(),
            name: self.test_files().name(test_file).into(),
            variant: variant
                .map(|variant| variant.name.clone())
                .unwrap_or_default(),
            detail: detail.map(String::from),
        }
    }

    /// Returns the expectation for an instance with these flags. Without flags, contradictions between them are not
    /// checked.
    pub(crate) fn expectation(
        &self,
        (suite, test_file, instance): (&Suite, &TestFile, TestInstance),
        outcomes: Outcomes,
        flags: Option<TestFlags<'_>>,
    ) -> Expectation {
        let mut expectation = self.stated(suite, test_file, instance, outcomes, flags);
        // The number fuzzer tolerates timeouts and passes (V8 13.3 `testproc/expectation.py`).
        if self.is_fuzzed(instance, outcomes) {
            for forgiven in [Outcome::Timeout, Outcome::Pass] {
                if !expectation.outcomes.contains(&forgiven) {
                    expectation.outcomes.push(forgiven);
                }
            }
        }
        let name = self.test_files().name(test_file);
        expectation.doubt =
            suite
                .status
                .own()
                .doubt(name, instance.variant)
                .map(|(rule, unknown)| {
                    format!(
                        "Rule '{}' ({}) in {}:{} may apply: {unknown}.",
                        rule.rule,
                        rule.condition,
                        suite.status.own().path().display(),
                        rule.line
                    )
                });
        if expectation.doubt.is_none() {
            expectation.doubt.clone_from(&suite.doubt);
        }
        expectation
    }

    /// Returns the expectation from status files and from contradictions between flags.
    fn stated(
        &self,
        suite: &Suite,
        test_file: &TestFile,
        instance: TestInstance,
        outcomes: Outcomes,
        flags: Option<TestFlags<'_>>,
    ) -> Expectation {
        if let Some(flags) = flags {
            let conflicts = match instance.variant {
                Some(variant) => self.conflicts.get(variant).unwrap_or(&self.base_conflicts),
                None => &self.base_conflicts,
            };
            if let Some(reason) = conflicts.reason(flags) {
                return Expectation {
                    outcomes: vec![Outcome::Fail],
                    reason: Some(reason),
                    doubt: None,
                };
            }
        }
        let fails = Outcomes::FAIL | Outcomes::FAIL_OK | Outcomes::FAIL_SLOPPY | Outcomes::CRASH;
        let reason = if outcomes.has(fails) {
            self.why(suite, test_file, instance, fails)
                .map(|rule| rule.to_string())
        } else {
            None
        };
        Expectation {
            outcomes: outcomes.expected(instance.strict),
            reason,
            doubt: None,
        }
    }
}

/// Gives a command the caller's LANG, in a run that sets another one for V8's tests.
fn set_lang(env: &mut BTreeMap<String, String>, unset_env: &mut Vec<String>, lang: Option<&str>) {
    const LANG: &str = "LANG";
    if !env.contains_key(LANG) && !unset_env.iter().any(|name| name == LANG) {
        match lang {
            Some(lang) => drop(env.insert(LANG.into(), lang.into())),
            None => unset_env.push(LANG.into()),
        }
    }
}
