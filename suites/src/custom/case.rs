//! Tests of custom suites with the settings from their source, and their test cases.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use flotilla_messages::judge::strict_sanitizer_options;
use flotilla_messages::{
    Arg, Checks, CrashRule, ExitRule, Expectation, InlineOutput, Judge, Outcome, ProcessSetup,
    Program, Replacement, TestCase,
};

use super::config::CustomKind;
use super::find::{CustomTest, RUN_DISABLED, is_disabled};
use super::golden::Announced;
use super::loader::{FILE, is_there};
use super::suite::{CustomSuite, TestCommand, TestProgram};
use super::template::{Hole, SuitePlaces, Template, Values, no_value_message};
use crate::expectations::Outcomes;
use crate::kind::{
    CaseContext, FileError, OwnFlags, PreparedTest, Source, TestError, TestFlags, TestKey,
};
use crate::kit::error::ReadError;
use crate::syntax::frontmatter;
use crate::syntax::frontmatter::Quirks;

/// The values of the placeholders in the command of one test.
struct OfTest<'a> {
    places: &'a SuitePlaces,
    file: Option<&'a Arg>,
    name: &'a str,
    flags: Vec<Arg>,
    files: &'a [Arg],
    seed: i64,
}

impl Values for OfTest<'_> {
    fn root(&self) -> &Path {
        self.places.root()
    }

    fn list(&self, hole: Hole) -> Vec<Arg> {
        match hole {
            Hole::Flags => self.flags.clone(),
            _ => self.files.to_vec(),
        }
    }

    fn one(&self, hole: Hole) -> Option<Arg> {
        match hole {
            Hole::File => self.file.cloned(),
            Hole::Name => Some(Arg::Text(self.name.into())),
            Hole::Seed => Some(Arg::Text(self.seed.to_string())),
            _ => self.places.one(hole),
        }
    }
}

impl OfTest<'_> {
    /// Returns the value of a template of one word.
    fn path(&self, template: &Template) -> Result<Option<Arg>, TestError> {
        let words = template.fill(self).map_err(no_value_message)?;
        Ok(words.into_iter().next())
    }

    /// Returns the program of this test: its own, or the one that all tests of the command share.
    fn program(&self, command: &TestCommand) -> Result<Program, TestError> {
        match &command.program {
            TestProgram::Shared(program) => Ok(program.clone()),
            TestProgram::OfTest(word) => match self.path(word)? {
                Some(path @ (Arg::Path(_) | Arg::Text(_))) => Ok(Program::Shell(path)),
                _ => Err("its command does not begin with a program's path".into()),
            },
        }
    }
}

/// Returns the file that is a test's standard input, if the suite names one and it exists.
pub fn input(suite: &CustomSuite, test: &CustomTest) -> Option<Arg> {
    let file = named_input(suite, test)?;
    is_there(Path::new(&file.resolve(suite.places.root()))).then_some(file)
}

/// Returns the files that would be the inputs of tests if they existed, relative to the root.
pub fn absent_inputs(suite: &CustomSuite) -> Vec<PathBuf> {
    let without = suite
        .listed
        .iter()
        .filter(|test| input(suite, test).is_none());
    let files = without.filter_map(|test| named_input(suite, test));
    files.map(|file| file.relative().into()).collect()
}

fn named_input(suite: &CustomSuite, test: &CustomTest) -> Option<Arg> {
    let values = OfTest {
        places: &suite.places,
        file: test.file.as_ref(),
        name: &test.name,
        flags: Vec::new(),
        files: &[],
        seed: 0,
    };
    // The placeholders that `stdin` may have always have a value.
    values.path(suite.config.stdin.as_ref()?).ok()?
}

/// A test of a custom suite whose source was read.
#[derive(Debug)]
pub struct CustomPrepared {
    suite: Arc<CustomSuite>,
    key: TestKey,
    /// The files that the source's directives name.
    files: Vec<Arg>,
    /// Flags from the source's directives.
    source_flags: Vec<String>,
    /// Environment variables of the suite and of the source's directives.
    env: BTreeMap<String, String>,
    /// The exit code that a directive or a comment expects.
    exit_code: Option<i32>,
    /// The output that its comments expect.
    inline: InlineOutput,
    /// True if the frontmatter has `negative`: the test must end with an error.
    negative: bool,
    /// The type of that error.
    exception: Option<String>,
}

impl CustomPrepared {
    /// Reads the directives and the frontmatter of a test's source, if the suite uses them.
    ///
    /// # Errors
    /// A source that cannot be read, an invalid directive, or an invalid frontmatter.
    pub fn read(
        suite: &Arc<CustomSuite>,
        key: TestKey,
        test: &CustomTest,
    ) -> Result<Self, TestError> {
        let config = &suite.config;
        let mut prepared = Self {
            suite: Arc::clone(suite),
            key,
            files: Vec::new(),
            source_flags: Vec::new(),
            env: config.env.clone(),
            exit_code: None,
            inline: InlineOutput::default(),
            negative: false,
            exception: None,
        };
        let Source::File(path) = &test.source else {
            return Ok(prepared);
        };
        let root = &suite.places.root;
        let cannot = ReadError::at(path);
        if config.directives.is_none() && config.judge.comments.is_empty() && !config.judge.test262
        {
            // A program that is given a pipe would wait for its deadline. One that cannot open its file would fail, which
            // may be just what is expected.
            root.open(path).map_err(cannot)?;
            return Ok(prepared);
        }
        let source = root.read(path).map_err(cannot)?;
        let named = |error: TestError| FileError::Invalid(error, path.clone());
        let announced = Announced::read(&source, &config.judge.comments)
            .map_err(|error| named(error.into()))?;
        prepared.inline = announced.output;
        prepared.exit_code = announced.exit_code.map(i32::from);
        if let Some(comment) = &config.directives {
            let found =
                super::directives::read(&source, comment).map_err(|error| named(error.into()))?;
            let arg = |file: &String| suite.test_dir.arg_normalized(suite.places.root(), file);
            prepared.files = found.files.iter().map(arg).collect();
            prepared.source_flags = found.flags;
            prepared.env.extend(found.env);
            prepared.exit_code = found.exit_code.or(prepared.exit_code);
        }
        if config.judge.test262 {
            let fields = frontmatter::read(&source, Quirks::CUSTOM)
                .map_err(|error| named(error.sentence().into()))?;
            prepared.negative = fields.negative.is_some();
            prepared.exception = fields.negative.and_then(|negative| negative.kind);
        }
        Ok(prepared)
    }

    /// Returns all flags, in the order of the command line.
    fn flags(&self, context: &CaseContext<'_>) -> Vec<String> {
        let config = &self.suite.config;
        let disabled =
            matches!(config.kind, CustomKind::GoogleTest { .. }) && is_disabled(&context.name.name);
        // In most programs later flags override earlier ones, so the extra flags of the command line come last.
        let mut flags = [
            config.flags.as_slice(),
            &self.source_flags,
            &context.status_flags,
            &context.variant_flags,
            &context.run.build.extra_flags,
        ]
        .concat();
        if disabled {
            flags.push(RUN_DISABLED.into());
        }
        flags
    }

    /// Returns the command of this test and the replacements in its output, after the suite's `[[override]]` tables.
    fn overridden(&self) -> (&TestCommand, Vec<Replacement>) {
        let suite = &*self.suite;
        let mut command = &suite.command;
        let mut replacements = suite.config.judge.replacements.clone();
        for (table, own) in suite.config.overrides.iter().zip(&suite.override_commands) {
            if suite
                .test(self.key)
                .is_some_and(|test| suite.is_overridden(test, table))
            {
                command = own.as_ref().unwrap_or(command);
                replacements.extend_from_slice(&table.replacements);
            }
        }
        (command, replacements)
    }

    /// Returns how the test's process differs from a plain one, if it does.
    fn process(&self) -> Option<Box<ProcessSetup>> {
        let process = ProcessSetup {
            input: self
                .suite
                .test(self.key)
                .and_then(|test| input(&self.suite, test)),
            ..self.suite.config.process.clone()
        };
        (process != ProcessSetup::default()).then(|| Box::new(process))
    }

    /// Returns the expectation of the test. Flags are checked for contradictions only in suites whose engine gets the
    /// flags of variants.
    fn expectation(&self, context: &CaseContext<'_>) -> Expectation {
        let config = &self.suite.config;
        if !config.variants {
            return context.expectation(Some(TestFlags::default()));
        }
        let own = [
            config.flags.as_slice(),
            &self.source_flags,
            &context.status_flags,
        ]
        .concat();
        let of_variants = [own.as_slice(), &context.variant_flags].concat();
        let with_extra = [of_variants.as_slice(), &context.run.build.extra_flags].concat();
        context.expectation(Some(TestFlags {
            all: &with_extra,
            without_extra: &of_variants,
            extra: &context.run.build.extra_flags,
            file: &own,
        }))
    }
}

impl PreparedTest for CustomPrepared {
    fn own_flags(&self) -> OwnFlags {
        OwnFlags {
            build: Vec::new(),
            written: [self.source_flags.as_slice(), &self.suite.config.flags].concat(),
            suite_file: self.suite.dir.path().join(FILE),
        }
    }

    fn case(&self, context: CaseContext<'_>) -> Result<TestCase, TestError> {
        let suite = &self.suite;
        let config = &suite.config;
        let values = OfTest {
            places: &suite.places,
            file: suite.test(self.key).and_then(|test| test.file.as_ref()),
            name: &context.name.name,
            flags: self.flags(&context).into_iter().map(Arg::Text).collect(),
            files: &self.files,
            seed: context.run.options.random_seed,
        };
        let (command, replacements) = self.overridden();
        let args = command.args.fill(&values).map_err(no_value_message)?;
        let program = values.program(command)?;
        let slow = context.outcomes.has(Outcomes::SLOW);
        let mut patience = config.timeout_factor;
        if slow {
            patience *= context.run.rules.slow_factor;
        }
        let judge = &config.judge;
        let expected_file = match &judge.expected {
            None => None,
            Some((template, _)) => values.path(template)?,
        };
        // A test that must end with an error must also exit with a code other than 0.
        let exit = match (self.exit_code, judge.exit) {
            (Some(code), _) => ExitRule::Code(code),
            (None, ExitRule::Code(0)) if self.negative => ExitRule::Failure,
            (None, rule) => rule,
        };
        let mut skip = judge.skip.clone();
        // A test that must end with this exit code has done so.
        skip.exit_code = skip.exit_code.filter(|code| exit != ExitRule::Code(*code));
        let expectation = self.expectation(&context);
        let mut checks = Checks {
            exit,
            is_known_failure: expectation.outcomes != [Outcome::Pass],
            crashes: judge.crashes.unwrap_or(context.run.rules.crashes),
            compare: judge.expected.as_ref().map(|(_, compare)| *compare),
            inline: self.inline.clone(),
            replacements,
            stdout: judge.stdout.clone(),
            stderr: judge.stderr.clone(),
            error: self.exception.clone(),
            skip,
            leaks_fail: judge.leaks_fail,
            google_test: None,
        };
        if matches!(config.kind, CustomKind::GoogleTest { .. }) {
            checks = flotilla_judge::with_google_test(checks, &context.name.name);
        }
        let mut env = self.env.clone();
        if checks.crashes != CrashRule::V8 {
            for (name, value) in &mut env {
                if let Some(strict) = strict_sanitizer_options(name, value) {
                    *value = strict;
                }
            }
        }
        let random_seed = command.args.has(Hole::Seed).then_some(values.seed);
        let case = context.into_case(program, args, patience, Judge::Checks(checks), expectation);
        Ok(TestCase {
            timeout: config.timeout.unwrap_or(case.timeout),
            env,
            unset_env: config.unset_env.clone(),
            expected_file,
            process: self.process(),
            reason_patterns: judge.reasons.clone(),
            slow,
            setup: suite.setup.clone().map(Box::new),
            service: suite.service.clone().map(Box::new),
            random_seed,
            ..case
        })
    }
}
