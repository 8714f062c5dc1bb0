//! An opened custom suite, and its implementation of [`OpenSuite`].

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use flotilla_messages::case::is_passed_on;
use flotilla_messages::{CommandArg, SetupCommand, SuiteEnv, TestProgram, TestService};
use flotilla_os::PathExt;

use super::case::{
    PreparedCustomTest, absent_stdin_files, files_of_record, overridden_without, stdin_file,
};
use super::config::{CommandOverride, CustomSuiteConfig, DiscoveryMethod, JudgeConfig};
use super::discovery::CustomTest;
use super::locale;
use super::records::TestRecords;
use super::template::{ArgsTemplate, Placeholder, PlaceholderValues};
use crate::common::arg_dir::ArgDir;
use crate::common::error::ReadError;
use crate::files::select::NameFilter;
use crate::interface::{
    EMPTY_SCRIPT, EngineProgram, InputScope, LocalOnlyReason, OpaqueTestKey, OpenSuite,
    PreparedTest, ProgramRole, ProjectConfig, SourceText, SuiteInfo, SuiteRequirements, TestError,
    TestModes, TestRef, TreeLayout, VariantChoice,
};
use crate::syntax::python::SourceProblem;

/// A suite defined by a `suite.toml`.
#[derive(Debug)]
pub struct CustomSuite {
    /// The contents of the `suite.toml`.
    pub config: CustomSuiteConfig,
    /// The text of the `suite.toml`.
    pub text: String,
    /// The values of placeholders that all tests share.
    pub placeholder_values: PlaceholderValues,
    /// The suite's directory.
    pub dir: ArgDir,
    /// The directory of the tests.
    pub test_dir: ArgDir,
    /// The working directory of the tests, if it is not the root.
    pub cwd: Option<CommandArg>,
    /// The tests; an [`OpaqueTestKey`] is an index into them.
    pub listed: Vec<CustomTest>,
    /// See [`SuiteInfo::links`].
    pub links: Vec<PathBuf>,
    /// The tests' records, if the suite uses records.
    pub records: TestRecords,
    /// Whether the listing may omit tests that the user did not select.
    pub is_partial: bool,
    /// Whether the tests are in a GoogleTest binary that can write a JSON report.
    pub writes_json: bool,
    /// The command that runs a test, unless it is overridden.
    pub command: TestCommand,
    /// The command of each [override](CustomSuiteConfig::overrides), if it specifies one.
    pub override_commands: Vec<Option<TestCommand>>,
    /// The command that accepts the output of a failed test.
    pub update: Option<TestCommand>,
    /// The engine, if it is passed to another program as an argument.
    pub engine: Option<TestProgram>,
    /// The command that prepares a machine for the tests, unless a test has its own.
    pub setup: Option<SetupCommand>,
    /// The server that the tests need.
    pub service: Option<TestService>,
    /// All setup commands of the suite, and the command of its service.
    pub setup_and_service_commands: Vec<SetupCommand>,
    /// The facts that all tests of the run share.
    pub run: Arc<ProjectConfig>,
    /// Whether the suite has a directory of its own. A standalone GoogleTest binary does not.
    pub has_directory: bool,
    /// See [`VariantChoice::forced_variant`].
    pub forced_variant: Option<usize>,
}

/// A test command whose program has been resolved.
#[derive(Debug)]
pub struct TestCommand {
    /// The program.
    pub program: ResolvedProgram,
    /// The arguments.
    pub args: ArgsTemplate,
}

impl TestCommand {
    fn starts(&self, program: &TestProgram) -> bool {
        matches!(&self.program, ResolvedProgram::Shared(own) if own == program)
    }
}

/// The program of a [`TestCommand`].
#[derive(Debug)]
pub enum ResolvedProgram {
    /// One program runs all tests.
    Shared(TestProgram),
    /// The program varies by test, such as the test's file or a file next to it.
    PerTest(ArgsTemplate),
}

impl CustomSuite {
    fn commands(&self) -> impl Iterator<Item = &TestCommand> {
        std::iter::once(&self.command).chain(self.override_commands.iter().flatten())
    }

    /// Returns the arguments of the test commands, without the values of any one test.
    fn command_args(&self) -> impl Iterator<Item = CommandArg> {
        self.commands().flat_map(|command| {
            command
                .args
                .fill(&self.placeholder_values)
                .unwrap_or_default()
        })
    }

    /// Returns the arguments of the suite's commands, without the values of any one test.
    fn shared_args(&self) -> impl Iterator<Item = CommandArg> {
        let of_setups = self
            .setup_and_service_commands
            .iter()
            .flat_map(|setup| setup.args.clone());
        self.command_args().chain(of_setups)
    }

    /// Returns the arguments and file names that may contain placeholders, apart from those of
    /// setups.
    fn path_templates(&self) -> Vec<ArgsTemplate> {
        let config = &self.config;
        let mut templates = Vec::from_iter(config.stdin.clone());
        templates.extend(config.expected_files().cloned());
        for command in self.commands() {
            templates.push(command.args.clone());
            if let ResolvedProgram::PerTest(program) = &command.program {
                templates.push(program.clone());
            }
        }
        // The list command only runs on this machine, but the tests probably read the paths in its
        // arguments, so peers need those too.
        if let DiscoveryMethod::List { list, .. } = &config.kind {
            let (_, args) = list.split_first();
            templates.push(args);
        }
        templates
    }

    /// Returns the arguments of all commands that precede `{file}`, which may include a wrapper
    /// script.
    fn leading_args(&self) -> BTreeSet<String> {
        let mut args = Vec::new();
        for command in self.commands() {
            let leading = command.args.before(Placeholder::File);
            args.extend(leading.fill(&self.placeholder_values).unwrap_or_default());
        }
        for setup in &self.setup_and_service_commands {
            args.extend(setup.args.clone());
        }
        let mut texts = BTreeSet::from_iter(args.iter().map(CommandArg::relative));
        for record in self.listed.iter().flat_map(|test| &test.record) {
            let command = self.records.get(record).map_or_default(|it| it.command);
            texts.extend(command.into_iter().skip(1));
        }
        texts
    }

    fn programs(&self) -> Vec<&TestProgram> {
        let mut programs = Vec::new();
        for command in self.commands() {
            if let ResolvedProgram::Shared(program) = &command.program
                && !programs.contains(&program)
            {
                programs.push(program);
            }
        }
        programs.extend(&self.engine);
        programs.extend(BTreeSet::from_iter(self.records.programs.values()));
        programs
    }

    fn directories(&self) -> Vec<PathBuf> {
        if !self.has_directory {
            return Vec::new();
        }
        let mut directories = vec![self.dir.path().to_owned(), self.test_dir.path().to_owned()];
        // Tests may be spread over the whole project, so omit the root and its ancestors.
        directories.retain(|dir| !self.run.root().starts_with(dir));
        directories
    }

    /// Returns the test with this key.
    pub fn test(&self, key: OpaqueTestKey) -> Option<&CustomTest> {
        self.listed.get(usize::try_from(key.0).ok()?)
    }

    /// Returns whether an `[[override]]` table applies to a test.
    pub fn is_overridden(&self, test: &CustomTest, table: &CommandOverride) -> bool {
        self.file_of(test)
            .is_some_and(|file| table.files.is_match(&file))
    }

    /// Returns a test's judges. The first is the main one, and any others are alternatives.
    pub fn judges<'a>(&'a self, test: &'a CustomTest) -> &'a [JudgeConfig] {
        if let Some(record) = &test.record {
            return &record.judges;
        }
        let tables = self.config.overrides.iter().rev();
        let mut matching = tables.filter(|table| self.is_overridden(test, table));
        let of_override = matching.find_map(|table| table.judge.as_ref());
        std::slice::from_ref(of_override.unwrap_or(&self.config.judge))
    }

    /// Returns a test's file as patterns match it.
    fn file_of<'a>(&self, test: &'a CustomTest) -> Option<Cow<'a, str>> {
        let SourceText::File(path) = &test.source else {
            return None;
        };
        path.strip_prefix(self.test_dir.path()).ok()?.to_slashed()
    }

    /// Fails if an `[[override]]` misses a test only for a backslash or its letter case.
    fn check_override_spelling(&self) -> Result<(), SourceProblem> {
        let files = Vec::from_iter(self.listed.iter().filter_map(|test| self.file_of(test)));
        let files = Vec::from_iter(files.iter().map(AsRef::as_ref));
        for table in &self.config.overrides {
            for (pattern, corrected) in table.files.corrections_of_unmatched(&files) {
                if let Some(file) = files
                    .iter()
                    .find(|file| corrected.is_match(file) && !table.files.is_match(file))
                {
                    let message = format!(
                        "'{pattern}' does not match {file}; separate directories with /, and check the letter case"
                    );
                    return Err(SourceProblem::new(table.at, message));
                }
            }
        }
        Ok(())
    }

    /// Checks the settings against the files in the tree.
    ///
    /// # Errors
    /// A setting would silently make tests run differently than their author intends.
    pub fn check_settings(&self) -> Result<(), SourceProblem> {
        let config = &self.config;
        let offset_of = |word: &str| self.text.find(word).unwrap_or_default();
        let is_used = |table| {
            self.listed
                .iter()
                .any(|test| self.is_overridden(test, table))
        };
        if let Some(table) = config.overrides.iter().find(|table| !is_used(table)) {
            return Err(SourceProblem::new(
                table.at,
                "this table matches no test file",
            ));
        }
        if !config.overrides.is_empty() {
            self.check_override_spelling()?;
        }
        if config.stdin.is_some()
            && !self.is_partial
            && !self
                .listed
                .iter()
                .any(|test| stdin_file(self, test).is_some())
        {
            return Err(SourceProblem::new(
                offset_of("stdin"),
                "this file does not exist for any test",
            ));
        }
        if self.service.is_none()
            && self
                .commands()
                .any(|command| command.args.has(Placeholder::Port))
        {
            return Err(SourceProblem::new(
                offset_of("{port}"),
                "there is no `service`",
            ));
        }
        self.check_relative_files()
    }

    /// Fails if a command refers to a file by a path relative to the root, but runs in another
    /// directory.
    fn check_relative_files(&self) -> Result<(), SourceProblem> {
        let root = self.run.root();
        let cwd = self
            .cwd
            .as_ref()
            .map(|dir| PathBuf::from(dir.resolve(root)));
        let key = match cwd {
            Some(_) => "cwd",
            None if self.config.fresh_dir => "fresh-dir",
            None => return Ok(()),
        };
        for arg in self.command_args() {
            if let CommandArg::Text(word) = arg
                && Path::new(&word).is_relative()
                && root.join(&word).is_file()
                && !cwd.as_ref().is_some_and(|dir| dir.join(&word).exists())
            {
                let message = format!(
                    "with `{key}`, the file {word} will not be found; write {{root}}/{word}"
                );
                let offset = self.text.find(&word).unwrap_or_default();
                return Err(SourceProblem::new(offset, message));
            }
        }
        Ok(())
    }

    /// Checks that the commands are valid on another machine, as far as their arguments show.
    ///
    /// # Errors
    /// A command has a path or a variable that is specific to this machine.
    pub fn check_portable(&self, suite: &str) -> Result<(), LocalOnlyReason> {
        let mut variables = self.config.env.keys().chain(&self.records.variables);
        if let Some(name) = variables.find(|name| !is_passed_on(name)) {
            return Err(LocalOnlyReason::ReservedVariable {
                suite: suite.into(),
                name: name.clone(),
            });
        }
        if let Some(path) = &self.records.outside {
            return Err(LocalOnlyReason::Argument(path.clone()));
        }
        if let Some(CommandArg::Text(outside)) = &self.cwd {
            return Err(LocalOnlyReason::Argument(outside.clone()));
        }
        // The engine is sent to the other machine, but its path is rewritten only where it is the
        // program of a command.
        if let Some(shell @ CommandArg::Text(path)) = &self.placeholder_values.shell
            && self.shared_args().any(|arg| arg == *shell)
        {
            return Err(LocalOnlyReason::Argument(path.clone()));
        }
        Ok(())
    }

    /// Returns the argument used to check that a program starts. For the engine this is an empty
    /// file, which is not safe to pass to an arbitrary program.
    pub fn probe_argument(&self, program: &TestProgram) -> Option<&'static str> {
        let is_shell = matches!(program, TestProgram::Shell(path) if self.placeholder_values.shell.as_ref() == Some(path));
        if is_shell {
            Some(EMPTY_SCRIPT)
        } else {
            // The probe runs in the root. A binary with its own `cwd` may need files in that
            // directory to list its tests, so it is not probed.
            (self.config.is_google_test() && self.cwd.is_none()).then_some("--gtest_list_tests")
        }
    }
}

/// Returns the keys of the options that a suite's placeholders stand for.
fn used_options(config: &CustomSuiteConfig) -> Vec<String> {
    let mut keys = Vec::new();
    for (placeholder, key) in [
        (Placeholder::Shell, "shell"),
        (Placeholder::Build, "outdir"),
        (Placeholder::Seed, "random-seed"),
    ] {
        if config.uses(placeholder) {
            keys.push(key.into());
        }
    }
    keys
}

impl OpenSuite for Arc<CustomSuite> {
    fn info(&self) -> SuiteInfo {
        SuiteInfo {
            variants: if self.config.uses_variants {
                VariantChoice::default()
            } else {
                VariantChoice {
                    forced_variant: self.forced_variant,
                    ..VariantChoice::only_default()
                }
            },
            programs: self.programs().into_iter().cloned().collect(),
            directories: self.directories(),
            links: self.links.clone(),
            // Include the missing stdin files: no test refers to them, but creating one could
            // change a test's outcome.
            inputs: [self.config.inputs.clone(), absent_stdin_files(self)].concat(),
            has_setup: !self.setup_and_service_commands.is_empty(),
            keeps_lang: true,
            options: used_options(&self.config),
            has_own_timeout: self.config.timeout.is_some(),
            overridden_without_flags: overridden_without(self, Placeholder::Flags),
            looks_in_path: true,
            omits_variant: self.run.rules.layout == TreeLayout::Plain
                && (!self.config.uses_variants || self.run.variants.all.len() == 1),
            is_partial: self.is_partial,
            has_records: self.config.has_records(),
            is_listed_by_program: !matches!(self.config.kind, DiscoveryMethod::Files { .. }),
            skipped: self.run.build.why_other_suites_are_skipped(),
            // A `suite.toml` may redefine one of V8's suites, which may need external data.
            may_lack_data: true,
            ..SuiteInfo::default()
        }
    }

    fn tests(
        &self,
        _: &dyn Fn(&str) -> bool,
        visit: &mut dyn FnMut(&str, OpaqueTestKey),
        _: &mut Vec<String>,
    ) -> Result<(), ReadError> {
        for (number, test) in (0..).zip(&self.listed) {
            visit(&test.name, OpaqueTestKey(number));
        }
        Ok(())
    }

    fn source(&self, _: &str, key: OpaqueTestKey) -> SourceText {
        self.test(key)
            .map_or(SourceText::Text(String::new()), |test| test.source.clone())
    }

    fn prepare(&self, test: TestRef<'_>) -> Result<Box<dyn PreparedTest>, TestError> {
        Ok(Box::new(PreparedCustomTest::read(self, test.key)?))
    }

    fn modes(&self, test: OpaqueTestKey) -> TestModes<'_> {
        let Some(CustomTest {
            name,
            record: Some(record),
            ..
        }) = self.test(test)
        else {
            return TestModes::default();
        };
        let own = record.mode.as_deref();
        let all = self.records.modes.get(name).into_iter().flatten();
        TestModes {
            own,
            others: all
                .map(Option::as_deref)
                .filter(|mode| *mode != own)
                .collect(),
        }
    }

    fn runs(&self, test: OpaqueTestKey, program: &TestProgram) -> bool {
        let Some(record) = self.test(test).and_then(|test| test.record.as_ref()) else {
            return true;
        };
        self.engine.as_ref() == Some(program)
            || self
                .records
                .get(record)
                .is_ok_and(|record| self.records.programs[&record.command[0]] == *program)
    }

    fn needs(
        &self,
        suite: &str,
        filter: &NameFilter,
    ) -> Result<SuiteRequirements, LocalOnlyReason> {
        if self.config.distribute == Some(false) {
            return Err(LocalOnlyReason::Forbidden);
        }
        let mut paths = self.config.inputs.clone();
        let mut scope = InputScope::Sources;
        if self.has_directory {
            scope = InputScope::Project;
            let dir = self.run.input_path(self.dir.path(), suite)?;
            if self.run.rules.layout == TreeLayout::V8 {
                // Tests may load V8's helpers.
                paths.push(dir.with_file_name("mjsunit"));
            }
            paths.extend([dir, self.run.input_path(self.test_dir.path(), suite)?]);
        }
        // The root is never sent whole, so list its test files individually.
        let mut dirs = paths.clone();
        dirs.retain(|dir| dir.file_name().is_some());
        let mut referenced = BTreeSet::new();
        for test in self
            .listed
            .iter()
            .filter(|test| filter.matches(&test.name, drop))
        {
            let own_file = test.file.clone().filter(|_| dirs.len() < paths.len());
            for file in files_of_record(self, test).into_iter().chain(own_file) {
                let CommandArg::Path(file) = file else {
                    return Err(LocalOnlyReason::Argument(file.relative()));
                };
                if !dirs.iter().any(|dir| Path::new(&file).starts_with(dir)) {
                    referenced.insert(PathBuf::from(file));
                }
            }
        }
        self.check_portable(suite)?;
        let programs = self.programs();
        let engine = |program: &TestProgram| {
            let probe = self.probe_argument(program);
            let role = if probe.is_some() || self.commands().any(|command| command.starts(program))
            {
                ProgramRole::Main
            } else if programs.contains(&program) {
                ProgramRole::Test
            } else {
                ProgramRole::Setup
            };
            EngineProgram {
                program: program.clone(),
                probe,
                role,
            }
        };
        // A setup program that does not exist locally cannot be sent. Its tests report the error if
        // they run.
        let exists = |program: &&TestProgram| matches!(program, TestProgram::Shell(path) if Path::new(&path.resolve(self.run.root())).is_file());
        let setups = self
            .setup_and_service_commands
            .iter()
            .map(|setup| &setup.program)
            .filter(exists);
        Ok(SuiteRequirements {
            paths,
            referenced,
            declared: self.config.inputs.clone(),
            scope,
            engines: programs.iter().copied().chain(setups).map(engine).collect(),
            companions: &[],
            // If each test has its own program, tests may be native programs.
            native: self
                .commands()
                .any(|command| matches!(command.program, ResolvedProgram::PerTest(_))),
            env: SuiteEnv {
                set: self.config.env.clone(),
                unset: self.config.unset_env.clone(),
            },
            has_setup: !self.setup_and_service_commands.is_empty(),
            locales: locale::named(&self.config, &self.run.options),
            leading_args: self.leading_args(),
            allows_distribution: self.config.distribute == Some(true),
        })
    }

    fn mentions(&self) -> Vec<String> {
        let of_tables = self
            .config
            .expect
            .iter()
            .map(|table| &table.get_ref().flags);
        let flags = of_tables.flatten().chain(&self.config.flags);
        let mut texts =
            Vec::from_iter(flags.map(|flag| self.placeholder_values.with_directories(flag)));
        texts.extend(self.config.env.values().cloned());
        // Leave out `cwd` if it contains a program. The program's directory is sent to peers
        // anyway, and in that case without the build's intermediate files.
        let has_program = |dir: &String| {
            let mut programs = self
                .programs()
                .into_iter()
                .cloned()
                .flat_map(TestProgram::into_path);
            programs.any(|program| Path::new(&program.relative()).starts_with(dir))
        };
        texts.extend(
            self.cwd
                .as_ref()
                .map(CommandArg::relative)
                .filter(|dir| !has_program(dir)),
        );
        for setup in &self.setup_and_service_commands {
            texts.extend(setup.args.iter().map(CommandArg::relative));
        }
        // Leave `{name}` and `{file}` unexpanded, so that the whole directory of a per-test path is
        // sent to peers.
        let values = PlaceholderValues {
            name: "{name}".into(),
            file: Some(CommandArg::Text("{file}".into())),
            ..self.placeholder_values.clone()
        };
        for template in self.path_templates() {
            texts.extend(
                template
                    .fill(&values)
                    .iter()
                    .flatten()
                    .map(CommandArg::relative),
            );
        }
        for record in self.listed.iter().flat_map(|test| &test.record) {
            if let Ok(record) = self.records.get(record) {
                texts.extend(record.command);
                texts.extend(record.env.into_values());
                texts.extend(record.cwd);
            }
        }
        texts
    }
}
