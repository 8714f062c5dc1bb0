//! Builds the test cases of a custom suite from its configuration and the directives in each test's
//! source.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use flotilla_messages::judge::{GTEST_OUTPUT, strict_sanitizer_options};
use flotilla_messages::{
    CommandArg, CrashRule, ExecutorValue, ExitRule, InlineExpectedOutput, Judge, OperatingSystem,
    OutputChecks, OutputReplacement, ProcessSetup, SetupCommand, TapRules, TestCase,
    TestExpectation, TestProgram,
};

use super::config::JudgeConfig;
use super::directives::CustomDirectives;
use super::discovery::{CustomTest, RUN_DISABLED, is_disabled};
use super::golden::CommentExpectations;
use super::google_test::{FILTER, filter_for};
use super::loader::{FILE, may_exist};
use super::records::{StartMethod, path_arg};
use super::suite::{CustomSuite, ResolvedProgram, TestCommand};
use super::template::{ArgsTemplate, Placeholder, PlaceholderValues, no_value_message};
use crate::common::error::ReadError;
use crate::common::text_arg;
use crate::expectations::Outcomes;
use crate::interface::{
    CaseContext, OpaqueTestKey, OpenContext, PreparedTest, SourceText, SuiteFlags, TestError,
    TestFileError, TestFlags,
};
use crate::syntax::frontmatter;
use crate::syntax::frontmatter::ParserQuirks;

impl PlaceholderValues {
    /// Returns a suite's values with the name and the file of one of its tests.
    fn of_test(&self, test: &CustomTest) -> Self {
        Self {
            file: test.file.clone(),
            name: test.name.clone(),
            ..self.clone()
        }
    }

    /// Expands a template that consists of a single argument.
    fn path(&self, template: &ArgsTemplate) -> Result<Option<CommandArg>, TestError> {
        let words = template.fill(self).map_err(no_value_message)?;
        Ok(words.into_iter().next())
    }

    fn expected_file(&self, judge: &JudgeConfig) -> Result<Option<CommandArg>, TestError> {
        let Some((template, _)) = &judge.expected else {
            return Ok(None);
        };
        Ok(self
            .path(template)?
            .map(|file| path_arg(&self.root, file.resolve(&self.root))))
    }

    /// Returns the command that accepts this test's output. A record may lack the `{file}` for it.
    fn update_command(&self, suite: &CustomSuite) -> Option<Box<SetupCommand>> {
        let command = suite.update.as_ref()?;
        Some(Box::new(SetupCommand {
            program: self.program(command).ok()?,
            args: command.args.fill(self).ok()?,
            env: suite.config.env.clone(),
            unset_env: suite.config.unset_env.clone(),
            timeout: suite.config.setup_timeout,
        }))
    }

    /// Returns the program that runs this test, which is either specific to the test or shared by
    /// all tests of the command.
    fn program(&self, command: &TestCommand) -> Result<TestProgram, TestError> {
        match &command.program {
            ResolvedProgram::Shared(program) => Ok(program.clone()),
            ResolvedProgram::PerTest(word) => match self.path(word)? {
                Some(path @ (CommandArg::Path(_) | CommandArg::Text(_))) => {
                    Ok(TestProgram::Shell(path))
                }
                _ => Err("its command does not start with the path of a program".into()),
            },
        }
    }
}

/// Returns the file to use as a test's standard input, if the suite configures one and it exists.
pub fn stdin_file(suite: &CustomSuite, test: &CustomTest) -> Option<CommandArg> {
    let file = configured_stdin_file(suite, test)?;
    may_exist(Path::new(&file.resolve(suite.run.root()))).then_some(file)
}

/// Returns the standard input files that are configured but do not exist, relative to the root.
pub fn absent_stdin_files(suite: &CustomSuite) -> Vec<PathBuf> {
    let without = suite
        .listed
        .iter()
        .filter(|test| stdin_file(suite, test).is_none());
    let files = without.filter_map(|test| configured_stdin_file(suite, test));
    files.map(|file| file.relative().into()).collect()
}

/// Returns the files that a test's record names: its source, its input and its expected output.
pub fn files_of_record(suite: &CustomSuite, test: &CustomTest) -> Vec<CommandArg> {
    let Some(record) = &test.record else {
        return Vec::new();
    };
    // A test whose record is unusable reports that when it runs.
    let stdin = suite
        .records
        .get(record)
        .ok()
        .and_then(|record| record.stdin);
    let stdin = stdin.map(|file| path_arg(suite.run.root(), file));
    let expected = suite
        .placeholder_values
        .of_test(test)
        .expected_file(&record.judges[0])
        .unwrap_or_default();
    [test.file.clone(), stdin, expected]
        .into_iter()
        .flatten()
        .collect()
}

fn configured_stdin_file(suite: &CustomSuite, test: &CustomTest) -> Option<CommandArg> {
    let stdin = suite.config.stdin.as_ref()?;
    // Only `{file}` can lack a value, in a record without a file. That test gets no input.
    suite.placeholder_values.of_test(test).path(stdin).ok()?
}

/// Applies the suite's `[[override]]` tables. Returns the command that replaces the suite's, and any
/// additional output replacements.
fn overridden<'a>(
    suite: &'a CustomSuite,
    test: &CustomTest,
) -> (Option<&'a TestCommand>, Vec<OutputReplacement>) {
    let mut command = None;
    let mut replacements = Vec::new();
    for (table, override_command) in suite.config.overrides.iter().zip(&suite.override_commands) {
        if suite.is_overridden(test, table) {
            command = override_command.as_ref().or(command);
            replacements.extend_from_slice(&table.replacements);
        }
    }
    (command, replacements)
}

/// Returns the tests whose `[[override]]` has a command without this placeholder.
pub fn overridden_without(
    suite: &CustomSuite,
    placeholder: Placeholder,
) -> Vec<(String, OpaqueTestKey)> {
    let mut tests = Vec::new();
    for (number, test) in (0..).zip(&suite.listed) {
        if let (Some(command), _) = overridden(suite, test)
            && !command.args.has(placeholder)
        {
            tests.push((test.name.clone(), OpaqueTestKey(number)));
        }
    }
    tests
}

/// Warns about the first selected test whose `[[override]]` loses its flags, and likewise its files.
pub fn override_warnings(suite: &Arc<CustomSuite>, opening: &OpenContext<'_>) -> Vec<String> {
    let suite_name = opening.name;
    let mut warnings = Vec::new();
    for (placeholder, word) in [(Placeholder::Flags, "flags"), (Placeholder::Files, "files")] {
        for (name, key) in overridden_without(suite, placeholder) {
            if !opening.filter.matches(&name, drop) {
                continue;
            }
            let is_lost =
                PreparedCustomTest::read(suite, key).is_ok_and(|test| match placeholder {
                    Placeholder::Files => !test.directives.files.is_empty(),
                    _ => {
                        suite.run.options.flag_option().is_some()
                            || !test.kind_flags().from_source.is_empty()
                    }
                });
            if is_lost {
                warnings.push(format!("{suite_name}/{name} runs without its {word}: its [[override]] has no {{{word}}}"));
                break;
            }
        }
    }
    warnings
}

/// A test of a custom suite whose source has been read.
#[derive(Debug)]
pub struct PreparedCustomTest {
    suite: Arc<CustomSuite>,
    key: OpaqueTestKey,
    /// The source. Empty unless it is needed for directives or by a judge.
    source: Vec<u8>,
    /// The directives found in the source.
    directives: CustomDirectives,
}

impl PreparedCustomTest {
    /// Reads a test's source and its directives, if the suite uses them.
    ///
    /// # Errors
    /// A source that cannot be read, or an invalid directive.
    pub fn read(suite: &Arc<CustomSuite>, key: OpaqueTestKey) -> Result<Self, TestError> {
        let config = &suite.config;
        let test = suite.test(key).ok_or(TestFileError::NoSuchTest)?;
        let mut prepared = Self {
            suite: Arc::clone(suite),
            key,
            source: Vec::new(),
            directives: CustomDirectives::default(),
        };
        let SourceText::File(path) = &test.source else {
            return Ok(prepared);
        };
        let root = &suite.placeholder_values.root;
        let read_error = ReadError::at(path);
        let mut judges = suite.judges(test).iter();
        if config.directive_prefix.is_none() && !judges.any(JudgeConfig::reads_source) {
            // Check that the file can be opened anyway. Given a pipe, the program would block until
            // its timeout. Given an unreadable file, it would fail, which could be mistaken for the
            // expected outcome.
            root.open(path).map_err(read_error)?;
            return Ok(prepared);
        }
        prepared.source = root.read_decoded(path).map_err(read_error)?;
        if let Some(prefix) = &config.directive_prefix {
            let found = super::directives::read(&prepared.source, prefix);
            prepared.directives = found.map_err(|error| invalid_source(test, error))?;
        }
        Ok(prepared)
    }

    /// Returns all of the test's flags, in command-line order.
    fn flags(&self, context: &CaseContext<'_>) -> Vec<String> {
        let config = &self.suite.config;
        // In most programs later flags override earlier ones, so the extra flags of the command
        // line come last.
        let mut flags = [
            config.flags.as_slice(),
            &self.directives.flags,
            &context.status_flags,
            &context.variant_flags,
            &context.run.build.extra_flags,
        ]
        .concat();
        if config.is_google_test() {
            // The listing has applied the user's filter, which would replace the one for this test.
            flags.retain(|flag| !flag.starts_with(FILTER));
            flags.extend(is_disabled(&context.name.name).then(|| RUN_DISABLED.into()));
        }
        flags
    }

    /// Fails if the command has no place for the test's flags or files. An override may omit them on
    /// purpose, so it only gets [`override_warnings`].
    fn check_arguments_fit(
        &self,
        start: &StartMethod,
        is_overridden: bool,
        context: &CaseContext<'_>,
    ) -> Result<(), TestError> {
        let mut needed = context.variant_flags.clone();
        if !is_overridden {
            needed.extend(self.kind_flags().from_source);
            needed.extend_from_slice(&context.status_flags);
        }
        let (placeholder, lost) = if !start.takes_flags && !needed.is_empty() {
            ("{flags}", &needed)
        } else if !is_overridden
            && !self.directives.files.is_empty()
            && !self.suite.command.args.has(Placeholder::Files)
        {
            ("{files}", &self.directives.files)
        } else {
            return Ok(());
        };
        Err(format!(
            "its command has no {placeholder}; add that to pass {}",
            lost.join(" ")
        )
        .into())
    }

    /// Returns the test's expectation. Flags are checked for contradictions only in suites that
    /// pass variant flags to the engine.
    fn expectation(&self, context: &CaseContext<'_>) -> TestExpectation {
        let config = &self.suite.config;
        if !config.uses_variants {
            return context.expectation(Some(TestFlags::default()));
        }
        let file_flags = [
            config.flags.as_slice(),
            &self.directives.flags,
            &context.status_flags,
        ]
        .concat();
        let without_extra = [file_flags.as_slice(), &context.variant_flags].concat();
        let with_extra = [without_extra.as_slice(), &context.run.build.extra_flags].concat();
        context.expectation(Some(TestFlags {
            all: &with_extra,
            without_extra: &without_extra,
            extra: &context.run.build.extra_flags,
            file: &file_flags,
        }))
    }

    /// Returns the values of the placeholders in the test's command.
    fn values(&self, test: &CustomTest, context: &CaseContext<'_>) -> PlaceholderValues {
        let suite = &self.suite;
        let expanded =
            |flag: &String| CommandArg::Text(suite.placeholder_values.with_directories(flag));
        let named_file = |file: &String| suite.test_dir.arg_normalized(suite.run.root(), file);
        PlaceholderValues {
            flags: self.flags(context).iter().map(expanded).collect(),
            files: self.directives.files.iter().map(named_file).collect(),
            seed: context.seed.to_string(),
            ..suite.placeholder_values.of_test(test)
        }
    }

    fn crash_rule(&self, judge: &JudgeConfig) -> CrashRule {
        judge.crashes.unwrap_or(self.suite.run.rules.crashes)
    }

    /// Returns how the test starts: as its record says, or else with `command`.
    fn start(
        &self,
        test: &CustomTest,
        command: &TestCommand,
        values: &PlaceholderValues,
    ) -> Result<StartMethod, TestError> {
        let suite = &self.suite;
        let config = &suite.config;
        let judge = &self.suite.judges(test)[0];
        let mut start = StartMethod {
            program: TestProgram::Builtin,
            args: Vec::new(),
            takes_flags: command.args.has(Placeholder::Flags),
            env: config.env.clone(),
            process: ProcessSetup {
                input: stdin_file(suite, test),
                fresh_dir: config.fresh_dir,
                dir: suite.cwd.clone(),
                ..ProcessSetup::default()
            },
            timeout: None,
            default_timeout: None,
            expected_stdout: None,
            expected_stderr: None,
        };
        start.env.extend(self.directives.env.clone());
        match &test.record {
            Some(record) => suite
                .records
                .apply(record, &values.flags, &suite.run, &mut start)?,
            None => {
                start.program = values.program(command)?;
                start.args = command.args.fill(values).map_err(no_value_message)?;
            }
        }
        if config.is_google_test() {
            let plain = format!("{FILTER}{}", test.name);
            let filter = format!("{FILTER}{}", filter_for(&test.name, &suite.listed));
            for arg in start
                .args
                .iter_mut()
                .filter(|arg| filter != plain && arg.relative() == plain)
            {
                *arg = text_arg(&filter);
            }
            let is_chosen = start.env.contains_key(GTEST_OUTPUT)
                || config.unset_env.iter().any(|name| name == GTEST_OUTPUT);
            start.process.google_test =
                (suite.writes_json && !is_chosen).then(|| test.name.clone());
        }
        if config.is_google_test() || config.fresh_dir {
            start.process.supplied = temp_dir_variables(&start.env, &config.unset_env);
        }
        for value in start.env.values_mut() {
            *value = values.with_directories(value);
        }
        start.process.streams = judge.streams;
        if self.crash_rule(judge) != CrashRule::V8 {
            for (name, value) in &mut start.env {
                if let Some(strict) = strict_sanitizer_options(name, value) {
                    *value = strict;
                }
            }
        }
        Ok(start)
    }

    /// Returns how the test's output is judged, and which outcome is expected.
    fn judging(
        &self,
        test: &CustomTest,
        start: &StartMethod,
        replacements: Vec<OutputReplacement>,
        context: &CaseContext<'_>,
    ) -> Result<(Judge, TestExpectation), TestError> {
        let judges = self.suite.judges(test);
        let judge = &judges[0];
        let mut expectation = self.expectation(context);
        let mut checks = self.checks(test, judge)?;
        checks.replacements.extend(replacements);
        checks.inline.stdout = start.expected_stdout.clone().or(checks.inline.stdout);
        checks.inline.stderr = start.expected_stderr.clone().or(checks.inline.stderr);
        for other in &judges[1..] {
            checks.alternatives.push(self.checks(test, other)?);
        }
        if judge.is_tap {
            checks.tap = Some(Box::new(TapRules {
                expected: context.expect_subtests(&mut expectation),
                root: self.suite.run.root().join("").display().to_string(),
            }));
        }
        if self.suite.config.is_google_test() {
            checks = flotilla_judge::with_google_test(checks, &test.name);
        }
        Ok((Judge::Checks(checks), expectation))
    }

    /// Returns the checks of one judge, including those specified in the test's source.
    fn checks(&self, test: &CustomTest, judge: &JudgeConfig) -> Result<OutputChecks, TestError> {
        if judge.reads_source() && test.file.is_none() {
            return Err("its judge needs the test's source, but its record has no `file`".into());
        }
        let from_comments = CommentExpectations::read(&self.source, &judge.comments)
            .map_err(|error| invalid_source(test, error))?;
        let mut negative = None;
        if judge.test262 {
            let fields = frontmatter::read(&self.source, ParserQuirks::CUSTOM);
            negative = fields
                .map_err(|error| invalid_source(test, error.to_string()))?
                .negative;
        }
        let exit_code = self
            .directives
            .exit_code
            .or(from_comments.exit_code.map(i32::from));
        // A negative test must also exit with a non-zero code.
        let exit = match (exit_code, judge.exit) {
            (Some(code), _) => ExitRule::Code(code),
            (None, ExitRule::Code(0)) if negative.is_some() => ExitRule::Failure,
            (None, rule) => rule,
        };
        let mut skip = judge.skip.clone();
        // If the test is expected to exit with the skip code, that code means a pass rather than a
        // skip.
        skip.exit_code = skip.exit_code.filter(|code| exit != ExitRule::Code(*code));
        Ok(OutputChecks {
            exit,
            crashes: self.crash_rule(judge),
            compare: judge.expected.as_ref().map(|(_, compare)| *compare),
            inline: InlineExpectedOutput {
                by: judge.comments_by,
                ..from_comments.output
            },
            replacements: judge.replacements.clone(),
            stdout: judge.stdout.clone(),
            stderr: judge.stderr.clone(),
            error: negative.and_then(|negative| negative.kind),
            skip,
            leaks_fail: judge.leaks_fail,
            ..OutputChecks::default()
        })
    }
}

/// Returns the variables, such as `TMPDIR`, that point a test to the temporary directory of its
/// execution slot. Returns nothing if the suite sets or unsets any of these variables itself.
fn temp_dir_variables(
    env: &BTreeMap<String, String>,
    unset_env: &[String],
) -> Vec<(String, ExecutorValue)> {
    let mut names = vec!["TEST_TMPDIR".to_owned(), "TMPDIR".to_owned()];
    if OperatingSystem::HOST == OperatingSystem::Windows {
        names.extend(["TEMP".to_owned(), "TMP".to_owned()]);
    }
    if names
        .iter()
        .any(|name| env.contains_key(name) || unset_env.contains(name))
    {
        return Vec::new();
    }
    Vec::from_iter(names.into_iter().map(|name| (name, ExecutorValue::TempDir)))
}

/// Wraps an error found in a test's source, adding the file's path if there is one.
fn invalid_source(test: &CustomTest, error: impl Into<TestError>) -> TestError {
    match &test.source {
        SourceText::File(path) => TestFileError::Invalid(error.into(), path.clone()).into(),
        SourceText::Text(_) => error.into(),
    }
}

impl PreparedTest for PreparedCustomTest {
    fn kind_flags(&self) -> SuiteFlags {
        SuiteFlags {
            build: Vec::new(),
            from_source: [self.directives.flags.as_slice(), &self.suite.config.flags].concat(),
            suite_file: self.suite.dir.join(FILE),
        }
    }

    fn case(&self, context: CaseContext<'_>) -> Result<TestCase, TestError> {
        let suite = &self.suite;
        let config = &suite.config;
        let test = suite.test(self.key).ok_or(TestFileError::NoSuchTest)?;
        let values = self.values(test, &context);
        let (override_command, replacements) = overridden(suite, test);
        let command = override_command.unwrap_or(&suite.command);
        let start = self.start(test, command, &values)?;
        self.check_arguments_fit(&start, override_command.is_some(), &context)?;
        let (judge, expectation) = self.judging(test, &start, replacements, &context)?;
        let judge_config = &self.suite.judges(test)[0];

        let seed = context.seed;
        let slow = context.outcomes.has(Outcomes::SLOW);
        let slow_factor = if slow {
            context.run.rules.slow_factor
        } else {
            1.0
        };
        let timeout_factor = config.timeout_factor * slow_factor;
        let default_timeout = match context.run.options.timeout {
            Some(_) => None,
            None => start.default_timeout,
        };
        let suite_timeout = config
            .timeout
            .or(default_timeout)
            .map(|timeout| timeout.saturating_mul(slow_factor as u32));
        let mut case = context.into_case(
            start.program,
            start.args,
            timeout_factor,
            judge,
            expectation,
        );
        case.expectation.list_context.has_fixed_timeout = start.timeout.is_some();
        Ok(TestCase {
            timeout: start.timeout.or(suite_timeout).unwrap_or(case.timeout),
            // Other programs, such as cmd, may take `/` for an option.
            slashed_paths: OperatingSystem::HOST == OperatingSystem::Windows
                && config.uses(Placeholder::Shell)
                && case.program == suite.run.engine(),
            env: start.env,
            unset_env: config.unset_env.clone(),
            expected_file: values.expected_file(judge_config)?,
            process: (start.process != ProcessSetup::default()).then(|| Box::new(start.process)),
            reason_patterns: judge_config.reason_patterns.clone(),
            slow,
            setup: suite.setup.clone().map(Box::new),
            update: values.update_command(suite),
            records_local_failures: suite.run.options.updated_list.is_some(),
            source: test.file.clone(),
            service: suite.service.clone().map(Box::new),
            random_seed: command.args.has(Placeholder::Seed).then_some(seed),
            ..case
        })
    }
}
