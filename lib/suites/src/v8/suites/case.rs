//! Builds the test cases of V8's suites: assembles the command line in the version's order, and
//! chooses the judge.

use std::collections::BTreeMap;
use std::sync::Arc;

use base64ct::{Base64, Encoding};
use flotilla_messages::{
    CommandArg, Judge, LineComparisonRules, OperatingSystem, Outcome, OutputChecks,
    OutputTemplateRules, TestCase, TestExpectation,
};

use super::V8Suite;
use super::prepare::V8TestData;
use crate::common::owned;
use crate::common::setting_source::SettingSource;
use crate::expectations::Outcomes;
use crate::files::binary::ListingFormat;
use crate::files::walk::FileKey;
use crate::interface::{
    CaseContext, OpaqueTestKey, PreparedTest, Strictness, SuiteFlags, TestError, TestFlags,
};
use crate::v8::dialect::{
    CommandPart, FileCheckExit, JudgingMethod, LINES_SUFFIX, ListingMethod, PredictableBuildRules,
    TEMPLATE_SUFFIX, V8Dialect,
};

/// The timeout factor for wasm-js tests that specify `timeout=long`.
const LONG_TIMEOUT_FACTOR: f64 = 10.0;

/// A V8 test whose source has been read.
#[derive(Debug)]
pub struct V8Test {
    /// The suite that the test belongs to.
    pub suite: Arc<V8Suite>,
    /// The key by which the suite identifies the test.
    pub key: OpaqueTestKey,
    /// The data from the test's source.
    pub prepared: V8TestData,
}

impl PreparedTest for V8Test {
    fn strictness(&self) -> Strictness {
        self.prepared.strictness
    }

    fn features(&self) -> &[String] {
        &self.prepared.features
    }

    fn is_excluded(&self) -> bool {
        self.prepared.excluded_feature.is_some()
    }

    fn skip_cause(&self) -> Option<SettingSource> {
        let feature = self.prepared.excluded_feature.as_ref()?;
        let cause = SettingSource::new(format!("its feature {feature} is in SKIPPED_FEATURES"));
        Some(cause.found_in(
            self.suite.run.root(),
            &self.suite.config_file(),
            "",
            feature,
        ))
    }

    fn kind_flags(&self) -> SuiteFlags {
        let Self {
            suite, prepared, ..
        } = self;
        SuiteFlags {
            build: [suite.tree.mode_flags.as_slice(), &suite.tree.extra_d8_flags].concat(),
            from_source: [prepared.source_flags.as_slice(), &prepared.suite_flags].concat(),
            suite_file: suite.config_file(),
        }
    }

    /// Whether a predictable build runs an instance (V8's `PredictableFilterProc`). Tests that fail
    /// on purpose are skipped, because they print no hash of their allocations.
    fn runs_in_predictable_build(&self, context: &CaseContext<'_>) -> bool {
        let predictable = self.suite.tree.dialect().predictable;
        if predictable == PredictableBuildRules::All {
            return true;
        }
        let expectation = self.expected(context, &self.flags(context));
        let (judge, _) = self.judging(&context.name.name, context.reverse);
        let inverted = match judge {
            Judge::Exception { inverted, .. } | Judge::Phrases { inverted, .. } => inverted,
            Judge::Template { fails, .. } => {
                fails && predictable == PredictableBuildRules::PositiveOnD8
            }
            _ => false,
        };
        !inverted && !expectation.outcomes.contains(&Outcome::Fail)
    }

    fn case(&self, context: CaseContext<'_>) -> Result<TestCase, TestError> {
        let Self {
            suite, prepared, ..
        } = self;
        let rules = suite.rules;
        let flags = self.flags(&context);
        let params = self.params(&flags, context.reverse);

        let dialect = suite.tree.dialect();
        let mut timeout_factor = dialect
            .timeouts
            .factor_for_args(&params, &prepared.source_flags)
            * context.slow_factor();
        if prepared.long {
            timeout_factor *= LONG_TIMEOUT_FACTOR;
        }

        // A predictable build judges by allocations, regardless of the suite and the status file.
        // A test that is only listed, not run, keeps the expectation from its status file.
        let by_allocations = suite.run.build.is_predictable && context.runs;
        let (judge, expected_file) = if by_allocations {
            (
                Judge::Allocations {
                    required: dialect.predictable != PredictableBuildRules::All,
                },
                None,
            )
        } else {
            self.judging(&context.name.name, context.reverse)
        };
        let expectation = if by_allocations {
            TestExpectation::pass()
        } else {
            self.expected(&context, &flags)
        };

        let shell_flags = owned(rules.shell_flags).into_iter().map(CommandArg::Text);
        let args = shell_flags.chain(params).collect();
        let program = suite.program_of(self.key).clone();
        Ok(TestCase {
            relative_paths: dialect.relative_paths,
            env: self.environment(context.seed),
            unset_env: owned(rules.unset_env),
            term_grace: dialect.term_grace,
            expected_file,
            variant_flags: flags.variant,
            ..context.into_case(program, args, timeout_factor, judge, expectation)
        })
    }
}

impl V8Test {
    /// Returns the arguments that follow the suite's fixed `shell_flags`.
    fn params(&self, flags: &CommandFlags, reverse: bool) -> Vec<CommandArg> {
        let Self {
            suite, prepared, ..
        } = self;
        let keeps_extra_flags = suite.tree.dialect().keeps_extra_flags;
        let mut params: Vec<CommandArg> = Vec::with_capacity(20);
        let is =
            |arg: &CommandArg, word: &str| matches!(arg, CommandArg::Text(text) if text == word);
        let removed = |arg: &CommandArg| suite.rules.removed_flags.iter().any(|flag| is(arg, flag));
        for part in self.order() {
            match part {
                CommandPart::Files => match &prepared.phase_file {
                    Some((at, file)) if !reverse => {
                        params.extend_from_slice(&prepared.args[..*at]);
                        params.push(file.clone());
                        params.extend_from_slice(&prepared.args[*at..]);
                    }
                    _ => params.extend_from_slice(&prepared.args),
                },
                part => {
                    if *part == CommandPart::Extra && keeps_extra_flags {
                        params.retain(|arg| !removed(arg));
                    }
                    params.extend(flags.part(*part).iter().cloned().map(CommandArg::Text));
                }
            }
        }
        if !keeps_extra_flags {
            params.retain(|arg| !removed(arg));
        }
        params
    }

    /// Returns the build's environment variables, such as sanitizer options, overridden by the
    /// test's own.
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

    /// Returns the order of a command line's parts: the suite's if it defines one, or else the
    /// version's.
    fn order(&self) -> &[CommandPart] {
        let suite_order = self.suite.rules.order;
        if suite_order.is_empty() {
            self.suite.tree.tables.order.as_slice()
        } else {
            suite_order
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
            seed: vec![format!("--random-seed={}", context.seed)],
            mode: tree.mode_flags.clone(),
            extra,
            variant,
            source: self.prepared.source_flags.clone(),
            suite: self.prepared.suite_flags.clone(),
            status: context.status_flags.clone(),
        }
    }

    /// Returns the expectation for an instance with these flags.
    pub fn expected(&self, context: &CaseContext<'_>, flags: &CommandFlags) -> TestExpectation {
        // V8 checks for contradictory flags once per test. For FAIL_PHASE_ONLY tests that happens
        // before variants are applied, and variants then recompute the outcomes without checking
        // again, so skip the check for them.
        if context.outcomes.has(Outcomes::FAIL_PHASE_ONLY) && self.suite.has_frontmatter() {
            return context.expectation(None);
        }
        let is_flags_part = |part: &&CommandPart| **part != CommandPart::Files;
        let collect = |with_extra: bool| -> Vec<String> {
            let parts = self.order().iter().filter(is_flags_part);
            parts
                .filter(|part| with_extra || **part != CommandPart::Extra)
                .flat_map(|part| flags.part(*part))
                .cloned()
                .collect()
        };
        let (all, without_extra) = if self.suite.tree.dialect().contradictions.whole_command {
            (collect(true), collect(false))
        } else {
            (Vec::new(), Vec::new())
        };
        let file_flags = [flags.source.as_slice(), &flags.suite, &flags.status].concat();
        let flags = TestFlags {
            all: &all,
            without_extra: &without_extra,
            extra: &flags.extra,
            file: &file_flags,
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
    /// Returns the flags of one part. `CommandPart::Files` has none.
    pub fn part(&self, part: CommandPart) -> &[String] {
        match part {
            CommandPart::Files => &[],
            CommandPart::Seed => &self.seed,
            CommandPart::Mode => &self.mode,
            CommandPart::Extra => &self.extra,
            CommandPart::Variant => &self.variant,
            CommandPart::Source => &self.source,
            CommandPart::Suite => &self.suite,
            CommandPart::Status => &self.status,
        }
    }
}

impl V8Test {
    /// Returns the judge of an instance, and the file that the judge compares the output with.
    pub fn judging(&self, name: &str, reverse: bool) -> (Judge, Option<CommandArg>) {
        self.judging_by(self.suite.rules.judging, name, reverse)
    }

    /// Like [`Self::judging`], but with `judging` instead of the suite's rules.
    pub fn judging_by(
        &self,
        judging: JudgingMethod,
        name: &str,
        reverse: bool,
    ) -> (Judge, Option<CommandArg>) {
        let Self {
            suite, prepared, ..
        } = self;
        let dialect = suite.tree.dialect();
        let relative_path = || suite.relative_path(name, FileKey::unpack(self.key.0));
        let beside = |suffix: &str| Some(suite.dir.arg(&format!("{name}{suffix}")));
        match judging {
            // V8's runner checks only the exit code, and so passes tests that did not run to
            // completion. Check GoogleTest's output as well.
            JudgingMethod::ExitCode
                if matches!(
                    suite.rules.listing,
                    ListingMethod::Binary(ListingFormat::GoogleTest)
                ) =>
            {
                (
                    Judge::Checks(flotilla_judge::with_google_test(
                        OutputChecks::default(),
                        name,
                    )),
                    None,
                )
            }
            JudgingMethod::ExitCode => (Judge::ExitCode, None),
            // The exit code -1 means that the fuzzer rejects its input.
            JudgingMethod::Fuzzer => (
                Judge::ZeroOrExitCodes(vec![OperatingSystem::HOST.exit_code(-1)]),
                None,
            ),
            JudgingMethod::FileCheck => {
                let fails = match dialect.filecheck.exit {
                    FileCheckExit::Any | FileCheckExit::Unknown => None,
                    FileCheckExit::Zero => Some(false),
                    FileCheckExit::ByName => Some(name.starts_with("crash")),
                };
                let judge = Judge::FileCheck {
                    fails,
                    with_stderr: dialect.filecheck.with_stderr,
                };
                (judge, Some(suite.dir.arg(&relative_path())))
            }
            JudgingMethod::Template => {
                let file = if dialect.message_basename_is_js {
                    format!("{name}.js")
                } else {
                    relative_path()
                };
                let judge = Judge::Template {
                    // Any component of the name may be `fail`: a file named fail.js counts, as does
                    // a directory.
                    fails: dialect.template_exit_code_counts
                        && name.split('/').any(|part| part == "fail"),
                    basename: file.rsplit('/').next().unwrap_or_default().into(),
                    exit_code_counts: dialect.template_exit_code_counts,
                    rules: template_rules(dialect),
                };
                (judge, beside(TEMPLATE_SUFFIX))
            }
            JudgingMethod::Lines { comments } => {
                let judge = Judge::Lines(LineComparisonRules {
                    comments,
                    // Only the webkit suite sets `comments`, and it always checks the exit code.
                    exit_code_counts: comments || dialect.lines_exit_code_counts,
                    skip_linker_warnings: dialect.skip_linker_warnings,
                    skip_triple_hash_lines: dialect.lines_skip_hashes,
                    blank_passes: comments && dialect.blank_webkit_passes,
                    skip_unknown_flags: dialect.lines_skip_unknown_flags,
                    skip_banners: dialect.lines_skip_banners,
                    every_block: dialect.lines_every_block,
                });
                (judge, beside(LINES_SUFFIX))
            }
            JudgingMethod::Mozilla => {
                let inverted = name.ends_with("-n");
                (
                    Judge::Exception {
                        expected: None,
                        inverted,
                        must_complete: false,
                    },
                    None,
                )
            }
            JudgingMethod::Promises => {
                let judge = Judge::Phrases {
                    required: vec!["All tests have run.".into()],
                    forbidden: vec!["FAIL:".into()],
                    inverted: prepared.negative,
                };
                (judge, None)
            }
            JudgingMethod::GrokDump => (
                Judge::GrokDump,
                Some(CommandArg::Path("tools/v8heapconst.py".into())),
            ),
            JudgingMethod::PlausibleGrokDump => (Judge::PlausibleGrokDump, None),
            JudgingMethod::Test262 => {
                let judge = Judge::Exception {
                    expected: prepared.exception.clone(),
                    // V8 asserts that only tests with an expected error have a reverse instance.
                    inverted: reverse && prepared.exception.is_some(),
                    must_complete: dialect.test262.async_must_complete && prepared.asynchronous,
                };
                (judge, None)
            }
        }
    }
}

fn template_rules(dialect: &V8Dialect) -> OutputTemplateRules {
    let templates = dialect.message_rules;
    OutputTemplateRules {
        skip_linker_warnings: dialect.skip_linker_warnings,
        ignored_lines: owned(templates.ignored_lines),
        ignored_prefixes: owned(templates.ignored_prefixes),
        addresses: templates.addresses,
        negative_numbers: templates.negative_numbers,
    }
}
