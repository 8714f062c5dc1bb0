//! Builds the test cases of V8's suites: the parts of the command line, in the order of the version.

use std::collections::BTreeMap;
use std::sync::Arc;

use base64ct::{Base64, Encoding};
use flotilla_messages::Judge;
use flotilla_messages::{Arg, Expectation, TestCase};

use super::prepared::V8TestData;
use super::suite::V8Suite;
use crate::expectations::Outcomes;
use crate::kind::TestError;
use crate::kind::{CaseContext, OwnFlags, PreparedTest, Strictness, TestFlags, TestKey};
use crate::kit::cause::Cause;
use crate::kit::owned;
use crate::v8::dialect::Part;
use crate::v8::dialect::Predictable;

/// Factor for the time limit of tests in wasm-js whose source says `timeout=long`.
const LONG: f64 = 10.0;

/// A test of V8 whose source was read.
#[derive(Debug)]
pub struct V8Test {
    /// The suite that the test belongs to.
    pub suite: Arc<V8Suite>,
    /// The key by which the suite identifies the test.
    pub key: TestKey,
    /// The data from the test's source.
    pub prepared: V8TestData,
}

impl PreparedTest for V8Test {
    fn strictness(&self) -> Strictness {
        self.prepared.strictness
    }

    fn is_left_out(&self) -> bool {
        self.prepared.left_out.is_some()
    }

    fn withheld(&self) -> Option<Cause> {
        let feature = self.prepared.left_out.as_ref()?;
        let cause = Cause::new(format!("its feature {feature} is in SKIPPED_FEATURES"));
        Some(cause.found_in(
            self.suite.run.root(),
            &self.suite.config_file(),
            "",
            feature,
        ))
    }

    fn own_flags(&self) -> OwnFlags {
        let Self {
            suite, prepared, ..
        } = self;
        OwnFlags {
            build: [suite.tree.mode_flags.as_slice(), &suite.tree.extra_d8_flags].concat(),
            written: [prepared.source_flags.as_slice(), &prepared.suite_flags].concat(),
            suite_file: suite.config_file(),
        }
    }

    fn is_predictable(&self, context: &CaseContext<'_>) -> bool {
        self.can_be_predictable(context)
    }

    fn case(&self, context: CaseContext<'_>) -> Result<TestCase, TestError> {
        let Self {
            suite, prepared, ..
        } = self;
        let rules = suite.rules;
        let flags = self.flags(&context);
        let params = self.params(&flags, context.reverse);

        let dialect = suite.tree.dialect();
        let mut patience = dialect
            .timeouts
            .factor_of_words(&params, &prepared.source_flags)
            * context.slow_factor();
        if prepared.long {
            patience *= LONG;
        }

        // A predictable build judges by allocations, whatever the suite and the status file say. A test that is left out is
        // still listed with the expectation of its status file.
        let by_allocations = suite.run.build.is_predictable && context.runs;
        let (judge, expected_file) = if by_allocations {
            (
                Judge::Allocations {
                    required: dialect.predictable != Predictable::All,
                },
                None,
            )
        } else {
            self.judging(&context.name.name, context.reverse)
        };
        let expectation = if by_allocations {
            Expectation::pass()
        } else {
            self.expected(&context, &flags)
        };

        let shell_flags = owned(rules.shell_flags).into_iter().map(Arg::Text);
        let args = shell_flags.chain(params).collect();
        let program = suite.program_of(self.key).clone();
        Ok(TestCase {
            relative_paths: dialect.relative_paths,
            env: self.environment(suite.run.options.random_seed),
            unset_env: owned(rules.unset_env),
            term_grace: dialect.term_grace,
            expected_file,
            variant_flags: flags.variant,
            ..context.into_case(program, args, patience, judge, expectation)
        })
    }
}

impl V8Test {
    /// Returns the command line after the shell's flags.
    fn params(&self, flags: &CommandFlags, reverse: bool) -> Vec<Arg> {
        let Self {
            suite, prepared, ..
        } = self;
        let keeps_extra_flags = suite.tree.dialect().keeps_extra_flags;
        let mut params: Vec<Arg> = Vec::with_capacity(20);
        let is = |arg: &Arg, word: &str| matches!(arg, Arg::Text(text) if text == word);
        let removed = |arg: &Arg| suite.rules.removed_flags.iter().any(|flag| is(arg, flag));
        for part in self.order() {
            match part {
                Part::Files => match &prepared.phase_file {
                    Some((at, file)) if !reverse => {
                        params.extend_from_slice(&prepared.files[..*at]);
                        params.push(file.clone());
                        params.extend_from_slice(&prepared.files[*at..]);
                    }
                    _ => params.extend_from_slice(&prepared.files),
                },
                part => {
                    if *part == Part::Extra && keeps_extra_flags {
                        params.retain(|arg| !removed(arg));
                    }
                    params.extend(flags.part(*part).iter().cloned().map(Arg::Text));
                }
            }
        }
        if !keeps_extra_flags {
            params.retain(|arg| !removed(arg));
        }
        params
    }

    /// Returns the environment variables that the test adds to the run's. The test's own values override the
    /// sanitizers'.
    fn environment(&self, seed: i64) -> BTreeMap<String, String> {
        let mut environment = self.suite.run.build.env.clone();
        environment.extend(self.prepared.env.clone());
        if self.suite.tree.dialect().seeds_fuzz_tests
            && let Some(value) = environment.get_mut("FUZZTEST_PRNG_SEED")
        {
            *value = Base64::encode_string(seed.to_string().as_bytes());
        }
        environment
    }

    /// Returns the order of a command line's parts: the suite's own, or else the version's.
    fn order(&self) -> &[Part] {
        let own = self.suite.rules.order;
        if own.is_empty() {
            self.suite.tree.tables.order.as_slice()
        } else {
            own
        }
    }

    /// Returns an instance's flags, grouped by the parts of its command line.
    pub fn flags(&self, context: &CaseContext<'_>) -> CommandFlags {
        let tree = &self.suite.tree;
        let mut extra = context.run.build.extra_flags.to_vec();
        if self.suite.is_on_d8() {
            extra.extend_from_slice(&tree.extra_d8_flags);
        }
        let mut variant = context.variant_flags.clone();
        if context.strict {
            variant.push("--use-strict".into());
        }
        CommandFlags {
            seed: match tree.dialect().passes_seed {
                true => vec![format!("--random-seed={}", context.run.options.random_seed)],
                false => Vec::new(),
            },
            mode: tree.mode_flags.clone(),
            extra,
            variant,
            source: self.prepared.source_flags.clone(),
            suite: self.prepared.suite_flags.clone(),
            status: context.status_flags.clone(),
        }
    }

    /// Returns the expectation for an instance with these flags.
    pub fn expected(&self, context: &CaseContext<'_>, flags: &CommandFlags) -> Expectation {
        // V8 checks for contradictory flags once per test, and for FAIL_PHASE_ONLY tests before variants are applied.
        // It never repeats the check for what variants recompute.
        if context.outcomes.has(Outcomes::FAIL_PHASE_ONLY) && self.suite.has_frontmatter() {
            return context.expectation(None);
        }
        let in_order = |part: &&Part| **part != Part::Files;
        let collect = |with_extra: bool| -> Vec<String> {
            let parts = self.order().iter().filter(in_order);
            parts
                .filter(|part| with_extra || **part != Part::Extra)
                .flat_map(|part| flags.part(*part))
                .cloned()
                .collect()
        };
        let (all, without_extra) = match self.suite.tree.dialect().contradictions.whole_command {
            true => (collect(true), collect(false)),
            false => (Vec::new(), Vec::new()),
        };
        let file = [flags.source.as_slice(), &flags.suite, &flags.status].concat();
        let flags = TestFlags {
            all: &all,
            without_extra: &without_extra,
            extra: &flags.extra,
            file: &file,
        };
        context.expectation(Some(flags))
    }
}

/// A test's flags, grouped by the parts of its command line.
pub struct CommandFlags {
    seed: Vec<String>,
    mode: Vec<String>,
    extra: Vec<String>,
    variant: Vec<String>,
    source: Vec<String>,
    suite: Vec<String>,
    status: Vec<String>,
}

impl CommandFlags {
    /// Returns the flags of one part. `Part::Files` has none.
    pub fn part(&self, part: Part) -> &[String] {
        match part {
            Part::Files => &[],
            Part::Seed => &self.seed,
            Part::Mode => &self.mode,
            Part::Extra => &self.extra,
            Part::Variant => &self.variant,
            Part::Source => &self.source,
            Part::Suite => &self.suite,
            Part::Status => &self.status,
        }
    }
}
