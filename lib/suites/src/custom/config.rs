//! Parses and validates a `suite.toml`.

use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};
use std::time::Duration;

use flotilla_messages::case::normalize;
use flotilla_messages::{
    ComparisonMethod, CrashRule, ExitRule, OperatingSystem, OutputComparison, OutputPatterns,
    OutputReplacement, OutputStream, SelfSkipRule, StreamSetup, TestService,
};
use toml::Spanned;

use super::golden::{CommentRule, replacements};
use super::patterns::{FilePatterns, expression};
use super::raw_config::{
    RawAbortPolicy, RawCommentRule, RawComparisonMethod, RawDiscoveryMethod, RawExitRule, RawJudge,
    RawLeakPolicy, RawOverride, RawReplacement, RawStream, SuiteToml,
};
use super::template::{
    AllowedPlaceholders, ArgsTemplate, Placeholder, check_directory_placeholders,
};
use crate::expectations::skips::line_finder;
use crate::expectations::table::{ExpectTable, OneOrMany, offset_in, seconds, toml_problem};
use crate::syntax::python::{Diagnostic, SourceProblem};
use crate::syntax::shlex;

/// A parsed and validated `suite.toml`.
#[derive(Clone, Debug)]
pub struct CustomSuiteConfig {
    /// How the suite's tests are found.
    pub kind: DiscoveryMethod,
    /// The command that runs one test.
    pub command: ArgsTemplate,
    /// The path of the file to use as a test's standard input.
    pub stdin: Option<ArgsTemplate>,
    /// Whether each test runs in its own empty directory.
    pub fresh_dir: bool,
    /// The working directory of the tests and of the list command, if it is not the root.
    pub cwd: Option<Spanned<ArgsTemplate>>,
    /// The `[[override]]` tables.
    pub overrides: Vec<CommandOverride>,
    /// The directory of the tests, as written. See [`Self::test_dir`].
    pub dir: String,
    /// Flags for every test.
    pub flags: Vec<String>,
    /// Environment variables for the tests, the list command, setup commands and the service.
    pub env: BTreeMap<String, String>,
    /// Environment variables to remove for the same commands as `env`.
    pub unset_env: Vec<String>,
    /// The timeout for each test, which replaces the run's timeout.
    pub timeout: Option<Duration>,
    /// A multiplier for the test timeout, greater than 0.
    pub timeout_factor: f64,
    /// The command that prepares a machine for the tests.
    pub setup: Option<ArgsTemplate>,
    /// The command that accepts the output of a failed test.
    pub update: Option<ArgsTemplate>,
    /// The server that the tests need.
    pub service: Option<ServiceConfig>,
    /// The timeout for each of the suite's setup commands, and for starting its service.
    pub setup_timeout: Duration,
    /// Whether the tests run in all selected variants, rather than only in `default`.
    pub uses_variants: bool,
    /// Whether the tests may run on other machines, if the suite specifies that.
    pub distribute: Option<bool>,
    /// Files and directories that the tests need on other machines. All are inside the root and
    /// relative to it.
    pub inputs: Vec<PathBuf>,
    /// The comment prefix that introduces a directive, such as `//`.
    pub directive_prefix: Option<String>,
    /// How outputs are judged.
    pub judge: JudgeConfig,
    /// The raw `[judge]` table, which provides the defaults for the judges of records.
    pub judge_keys: toml::Table,
    /// The line of the `list` key, which is reported as the location of expectations that come from
    /// records.
    pub list_line: usize,
    /// The `[[expect]]` tables.
    pub expect: Vec<Spanned<ExpectTable>>,
    /// Warnings for the user, each with file and line.
    pub warnings: Vec<String>,
}

/// A server that runs beside the tests.
#[derive(Clone, Debug)]
pub struct ServiceConfig {
    /// The command that starts it.
    pub command: ArgsTemplate,
    /// The number of ports that it listens on.
    pub ports: usize,
}

/// A different command or judge, or additional replacements, for some of the tests.
#[derive(Clone, Debug)]
pub struct CommandOverride {
    /// Patterns that select these tests by file.
    pub files: FilePatterns,
    /// The command that runs each of these tests.
    pub command: Option<ArgsTemplate>,
    /// How these tests are judged.
    pub judge: Option<JudgeConfig>,
    /// Replacements that are applied after the suite's.
    pub replacements: Vec<OutputReplacement>,
    /// The byte offset of the table in the file.
    pub at: usize,
}

/// How the tests of a suite are found.
#[derive(Clone, Debug)]
pub enum DiscoveryMethod {
    /// Each file is a test.
    Files {
        /// Patterns of the files that are tests.
        include: FilePatterns,
        /// Patterns of files to exclude from those matches.
        exclude: Box<FilePatterns>,
        /// Whether test names keep the extensions of their files.
        keep_extensions: bool,
    },
    /// A GoogleTest binary lists the tests.
    GoogleTest {
        /// The path of the binary.
        program: ArgsTemplate,
    },
    /// A command prints the names of the tests, one per line.
    List {
        /// The command and its arguments.
        list: ArgsTemplate,
        /// Whether the command prints JSON records instead of names.
        has_records: bool,
    },
}

/// How outputs are judged. All conditions must hold.
#[derive(Clone, Debug)]
pub struct JudgeConfig {
    /// How the process must exit.
    pub exit: ExitRule,
    /// Which exits are treated as crashes, or `None` to use the tree's rule.
    pub crashes: Option<CrashRule>,
    /// The path of the file that a stream is compared with, and how it is compared.
    pub expected: Option<(ArgsTemplate, OutputComparison)>,
    /// Whether both streams go into one pipe.
    pub streams: StreamSetup,
    /// Replacements applied to a stream before it is compared.
    pub replacements: Vec<OutputReplacement>,
    /// Rules for source comments that specify a test's expected output.
    pub comments: Vec<CommentRule>,
    /// How the output is compared with the text from those comments.
    pub comments_by: ComparisonMethod,
    /// Patterns that standard output must and must not match.
    pub stdout: OutputPatterns,
    /// Patterns that standard error must and must not match.
    pub stderr: OutputPatterns,
    /// Whether test262 frontmatter in the source specifies the error that a test must throw.
    pub test262: bool,
    /// How a test reports that it was skipped.
    pub skip: SelfSkipRule,
    /// Whether a test fails when it leaves processes behind.
    pub leaks_fail: bool,
    /// Patterns that extract the reason for a failure from the output.
    pub reason_patterns: Vec<String>,
    /// Whether standard output is TAP.
    pub is_tap: bool,
}

impl JudgeConfig {
    /// Whether the expected result depends on the test's source.
    pub fn reads_source(&self) -> bool {
        self.test262 || !self.comments.is_empty()
    }
}

const FILES_PLACEHOLDERS: AllowedPlaceholders = &[
    Placeholder::Shell,
    Placeholder::File,
    Placeholder::Name,
    Placeholder::Flags,
    Placeholder::Files,
    Placeholder::Seed,
    Placeholder::Root,
    Placeholder::Suite,
    Placeholder::Dir,
    Placeholder::Build,
    Placeholder::Port,
];
const GTEST_PLACEHOLDERS: AllowedPlaceholders = &[
    Placeholder::Program,
    Placeholder::Shell,
    Placeholder::Name,
    Placeholder::Flags,
    Placeholder::Seed,
    Placeholder::Root,
    Placeholder::Suite,
    Placeholder::Dir,
    Placeholder::Build,
    Placeholder::Port,
];
const LIST_PLACEHOLDERS: AllowedPlaceholders = &[
    Placeholder::Shell,
    Placeholder::Name,
    Placeholder::Flags,
    Placeholder::Seed,
    Placeholder::Root,
    Placeholder::Suite,
    Placeholder::Dir,
    Placeholder::Build,
    Placeholder::Port,
];
/// Placeholders that have the same value for all tests of a suite.
pub const SUITE_PLACEHOLDERS: AllowedPlaceholders = &[
    Placeholder::Shell,
    Placeholder::Root,
    Placeholder::Suite,
    Placeholder::Dir,
    Placeholder::Build,
];
const SERVICE_PLACEHOLDERS: AllowedPlaceholders = &[
    Placeholder::Shell,
    Placeholder::Root,
    Placeholder::Suite,
    Placeholder::Dir,
    Placeholder::Build,
    Placeholder::Port,
];
const UPDATE_PLACEHOLDERS: AllowedPlaceholders = &[
    Placeholder::Shell,
    Placeholder::File,
    Placeholder::Name,
    Placeholder::Root,
    Placeholder::Suite,
    Placeholder::Dir,
    Placeholder::Build,
];
const PROGRAM_PLACEHOLDERS: AllowedPlaceholders = &[
    Placeholder::Root,
    Placeholder::Suite,
    Placeholder::Dir,
    Placeholder::Build,
];
const FILES_PATH_PLACEHOLDERS: AllowedPlaceholders = &[
    Placeholder::File,
    Placeholder::Name,
    Placeholder::Root,
    Placeholder::Suite,
    Placeholder::Dir,
];
const PATH_PLACEHOLDERS: AllowedPlaceholders = &[
    Placeholder::Name,
    Placeholder::Root,
    Placeholder::Suite,
    Placeholder::Dir,
];

/// The default timeout for a setup command.
const SETUP_TIMEOUT: Duration = Duration::from_mins(5);
/// The default command for `files` suites.
const FILE_COMMAND: &str = "{shell} {flags} {files} {file}";
/// The default command of GoogleTest suites: runs one test (V8 9.2 `test/unittests/testcfg.py`).
const GTEST_COMMAND: &str =
    "{program} --gtest_filter={name} --gtest_random_seed={seed} --gtest_print_time=0 {flags}";

impl CustomSuiteConfig {
    /// Parses the text of a `suite.toml`.
    ///
    /// # Errors
    /// Returns the first error, with its position. For an unknown key or kind, the message lists
    /// the valid ones.
    pub fn read(path: &Path, text: &str) -> Result<Self, Diagnostic> {
        let raw = toml::from_str::<SuiteToml>(text)
            .map_err(|error| toml_problem(&error).located(path, text))?;
        let of_tests = raw
            .expect
            .iter()
            .filter_map(|table| table.get_ref().setup());
        let of_overrides = raw
            .overrides
            .iter()
            .filter_map(|table| table.get_ref().command.as_ref());
        let commands = raw
            .command
            .iter()
            .chain(of_overrides)
            .chain(&raw.list)
            .chain(&raw.setup)
            .chain(&raw.service)
            .chain(of_tests);
        let problems = commands.flat_map(operator_warnings);
        let warnings = problems.map(|problem| {
            let Diagnostic { line, message, .. } = problem.located(path, text);
            format!("{}:{line}: {message}", path.display())
        });
        let warnings = warnings.collect();
        let config = validate(text, raw).map_err(|problem| problem.located(path, text))?;
        Ok(Self { warnings, ..config })
    }

    /// Whether this is a `files` suite and `path`, relative to the test directory, is one of its
    /// tests.
    pub fn has_test_file(&self, path: &str) -> bool {
        matches!(&self.kind, DiscoveryMethod::Files { include, exclude, .. } if include.is_match(path) && !exclude.is_match(path))
    }

    /// Whether a GoogleTest binary lists the tests.
    pub fn is_google_test(&self) -> bool {
        matches!(self.kind, DiscoveryMethod::GoogleTest { .. })
    }

    /// Whether the list command prints records.
    pub fn has_records(&self) -> bool {
        matches!(
            self.kind,
            DiscoveryMethod::List {
                has_records: true,
                ..
            }
        )
    }

    /// Returns the directory of the tests of the suite at `suite_dir`, or `None` if it is in the
    /// build and there is none.
    pub fn test_dir(&self, suite_dir: &Path, root: &Path, build: Option<&Path>) -> Option<PathBuf> {
        let dir = Path::new(&self.dir);
        let bases = [
            ("{build}", build),
            ("{root}", Some(root)),
            ("{suite}", Some(suite_dir)),
        ];
        for (placeholder, base) in bases {
            if let Ok(inside) = dir.strip_prefix(placeholder) {
                return Some(normalize(&base?.join(inside)));
            }
        }
        Some(suite_dir.join(dir))
    }

    /// Whether `{build}` occurs in a test command, the list command, `dir` or `cwd`.
    pub fn needs_build(&self) -> bool {
        self.dir.contains("{build}")
            || self
                .commands()
                .any(|template| template.has(Placeholder::Build))
    }

    /// Whether any setting uses a placeholder.
    pub fn uses(&self, placeholder: Placeholder) -> bool {
        let mut templates = self
            .commands()
            .chain(&self.stdin)
            .chain(&self.setup)
            .chain(&self.update)
            .chain(self.service.as_ref().map(|service| &service.command))
            .chain(self.expected_files());
        // Flags and variables are not templates, and only have the placeholders of directories.
        let of_expectations = self.expect.iter().flat_map(|table| &table.get_ref().flags);
        let mut values = self
            .flags
            .iter()
            .chain(self.env.values())
            .chain([&self.dir])
            .chain(of_expectations);
        templates.any(|template| template.has(placeholder))
            || (placeholder == Placeholder::Build && values.any(|value| value.contains("{build}")))
    }

    /// Returns the paths of the expected files of the suite's judge, and of those of its overrides.
    pub fn expected_files(&self) -> impl Iterator<Item = &ArgsTemplate> {
        let of_overrides = self
            .overrides
            .iter()
            .filter_map(|table| table.judge.as_ref());
        let judges = of_overrides.chain([&self.judge]);
        judges.filter_map(|judge| Some(&judge.expected.as_ref()?.0))
    }

    /// Whether any test may use the option with this key, among those that choose what is tested.
    pub fn may_use_option(&self, key: &str) -> bool {
        let placeholder = match key {
            "shell" => Placeholder::Shell,
            "outdir" => Placeholder::Build,
            "extra-flags" => Placeholder::Flags,
            _ => return key == "variants" && self.uses_variants,
        };
        // A record may have its own command.
        self.has_records() || self.uses(placeholder)
    }

    /// Returns the templates of the commands that run or list tests, and of their working
    /// directory.
    fn commands(&self) -> impl Iterator<Item = &ArgsTemplate> {
        let listing = match &self.kind {
            DiscoveryMethod::Files { .. } => None,
            DiscoveryMethod::GoogleTest { program } => Some(program),
            DiscoveryMethod::List { list, .. } => Some(list),
        };
        let of_overrides = self
            .overrides
            .iter()
            .filter_map(|rule| rule.command.as_ref());
        std::iter::once(&self.command)
            .chain(of_overrides)
            .chain(listing)
            .chain(self.cwd.as_ref().map(Spanned::get_ref))
    }
}

/// Returns the suite's service, if it defines one.
fn service(text: &str, raw: &SuiteToml) -> Result<Option<ServiceConfig>, SourceProblem> {
    let ports = raw.service_ports.as_ref();
    let Some(command) = &raw.service else {
        return match ports {
            Some(ports) => Err(SourceProblem::in_value(ports, "there is no `service`")),
            None => Ok(None),
        };
    };
    if let Some(ports) =
        ports.filter(|ports| !(1..=TestService::MAX_PORTS).contains(ports.get_ref()))
    {
        let message = format!("expected 1 to {} ports", TestService::MAX_PORTS);
        return Err(SourceProblem::in_value(ports, message));
    }
    let ports = ports.map_or(1, |ports| *ports.get_ref());
    Ok(Some(ServiceConfig {
        command: parse_command(text, command, SERVICE_PLACEHOLDERS)?,
        ports,
    }))
}

fn validate(text: &str, raw: SuiteToml) -> Result<CustomSuiteConfig, SourceProblem> {
    check_keys_apply(&raw)?;
    let service = service(text, &raw)?;
    let mut of_overrides = raw
        .overrides
        .iter()
        .filter(|table| table.get_ref().judge.is_none())
        .flat_map(|table| &table.get_ref().replace);
    // A record's judge may supply keys that the defaults lack, so records are checked after
    // merging.
    if !raw.has_records() {
        check_compares_something(&raw.judge)?;
        check_contradictions(
            &raw.judge,
            raw.judge.replace.first().or(of_overrides.next()),
        )?;
    }
    let list_line = line_finder(text)(raw.list.as_ref().map_or(0, OneOrMany::start));
    let keys: toml::Table = toml::from_str(text).unwrap_or_default();
    let kind = kind(text, &raw)?;
    let command = test_command(text, &raw)?;
    let path_placeholders = if raw.kind == RawDiscoveryMethod::Files || raw.has_records() {
        FILES_PATH_PLACEHOLDERS
    } else {
        PATH_PLACEHOLDERS
    };
    let test_placeholder = match raw.kind {
        RawDiscoveryMethod::Files => Placeholder::File,
        RawDiscoveryMethod::Gtest | RawDiscoveryMethod::List => Placeholder::Name,
    };
    let stdin = raw
        .stdin
        .as_ref()
        .map(|path| parse_path(text, path, path_placeholders));
    let stdin = stdin.transpose()?;
    if let Some(written) = &raw.command {
        check_identifies_test(written, &command, stdin.as_ref(), test_placeholder)?;
    }
    check_values(&raw)?;
    let mut cwd = None;
    if let Some(written) = &raw.cwd {
        let template = parse_path(text, written, PROGRAM_PLACEHOLDERS)?;
        cwd = Some(Spanned::new(written.span(), template));
    }
    let judge = judge(text, raw.judge, path_placeholders)?;
    let judge_keys = judge_keys_in(&keys);
    let mut overrides = Vec::new();
    for (index, table) in raw.overrides.iter().enumerate() {
        let own_keys = keys
            .get("override")
            .and_then(|tables| tables.get(index)?.as_table());
        let mut merged = judge_keys.clone();
        merged.extend(own_keys.map_or_default(judge_keys_in));
        overrides.push(read_override(text, table, stdin.as_ref(), &merged)?);
    }
    let mut update = None;
    if let Some(written) = &raw.update {
        let parsed = update.insert(parse_command(text, written, UPDATE_PLACEHOLDERS)?);
        check_identifies_test(written, parsed, None, Placeholder::File)?;
    }
    Ok(CustomSuiteConfig {
        kind,
        update,
        command,
        stdin,
        fresh_dir: raw.fresh_dir,
        cwd,
        overrides,
        dir: raw.dir.map(Spanned::into_inner).unwrap_or_default(),
        flags: raw.flags.into_iter().map(Spanned::into_inner).collect(),
        env: raw
            .env
            .into_iter()
            .map(|(name, value)| (name.into_inner(), value))
            .collect(),
        unset_env: raw.unset_env,
        timeout: raw.timeout.as_ref().map(seconds).transpose()?,
        timeout_factor: raw.timeout_factor.map_or(1.0, Spanned::into_inner),
        setup: raw
            .setup
            .as_ref()
            .map(|setup| parse_command(text, setup, SUITE_PLACEHOLDERS))
            .transpose()?,
        service,
        setup_timeout: raw
            .setup_timeout
            .as_ref()
            .map_or(Ok(SETUP_TIMEOUT), seconds)?,
        uses_variants: raw.variants,
        distribute: raw.distribute,
        inputs: raw.inputs.iter().map(input).collect::<Result<_, _>>()?,
        directive_prefix: raw
            .directives
            .map(|prefix| prefix.into_inner().trim().to_owned()),
        judge,
        judge_keys,
        list_line,
        expect: raw.expect,
        warnings: Vec::new(),
    })
}

/// Returns how the suite's tests are found.
fn kind(text: &str, raw: &SuiteToml) -> Result<DiscoveryMethod, SourceProblem> {
    let kind = match raw.kind {
        RawDiscoveryMethod::Files => DiscoveryMethod::Files {
            include: FilePatterns::read(
                raw.files
                    .as_ref()
                    .ok_or_else(|| missing_key("files", "files"))?,
            )?,
            exclude: Box::new(FilePatterns::read(
                &raw.exclude.clone().unwrap_or_default(),
            )?),
            keep_extensions: raw
                .keep_extensions
                .as_ref()
                .is_some_and(|keep| *keep.get_ref()),
        },
        RawDiscoveryMethod::Gtest => {
            let program = raw
                .program
                .as_ref()
                .ok_or_else(|| missing_key("program", "gtest"))?;
            DiscoveryMethod::GoogleTest {
                program: parse_path(text, program, PROGRAM_PLACEHOLDERS)?,
            }
        }
        RawDiscoveryMethod::List => {
            let list = raw
                .list
                .as_ref()
                .ok_or_else(|| missing_key("list", "list"))?;
            DiscoveryMethod::List {
                list: parse_command(text, list, SUITE_PLACEHOLDERS)?,
                has_records: raw.has_records(),
            }
        }
    };
    Ok(kind)
}

/// Returns the command that runs one test.
fn test_command(text: &str, raw: &SuiteToml) -> Result<ArgsTemplate, SourceProblem> {
    let allowed = match raw.kind {
        RawDiscoveryMethod::Files => FILES_PLACEHOLDERS,
        RawDiscoveryMethod::Gtest => GTEST_PLACEHOLDERS,
        RawDiscoveryMethod::List => LIST_PLACEHOLDERS,
    };
    if let Some(command) = &raw.command {
        return parse_command(text, command, allowed);
    }
    let default = match raw.kind {
        RawDiscoveryMethod::Files => FILE_COMMAND,
        RawDiscoveryMethod::Gtest => GTEST_COMMAND,
        // Each record has its own command. This stand-in only marks the program as varying by test.
        RawDiscoveryMethod::List if raw.has_records() => "{flags}",
        RawDiscoveryMethod::List => return Err(missing_key("command", "list")),
    };
    let words: Vec<_> = default
        .split(' ')
        .map(|word| (0, word.to_owned()))
        .collect();
    ArgsTemplate::read(text, &words, allowed)
}

fn missing_key(key: &str, kind: &str) -> SourceProblem {
    let message = format!("missing key `{key}`, which is required for kind = \"{kind}\"");
    SourceProblem::new(0, message)
}

/// Checks the values that their types don't constrain enough.
fn check_values(raw: &SuiteToml) -> Result<(), SourceProblem> {
    if let Some(factor) = raw
        .timeout_factor
        .as_ref()
        .filter(|factor| !(*factor.get_ref() > 0.0 && factor.get_ref().is_finite()))
    {
        return Err(SourceProblem::in_value(
            factor,
            "the factor must be greater than 0",
        ));
    }
    if let (Some(_), Some(factor)) = (&raw.timeout, &raw.timeout_factor) {
        return Err(SourceProblem::in_value(
            factor,
            "use only one of `timeout` and `timeout-factor`",
        ));
    }
    if raw.fresh_dir
        && let Some(cwd) = &raw.cwd
    {
        return Err(SourceProblem::in_value(
            cwd,
            "use only one of `cwd` and `fresh-dir`",
        ));
    }
    if let Some(prefix) = raw
        .directives
        .as_ref()
        .filter(|prefix| prefix.get_ref().trim().is_empty())
    {
        return Err(SourceProblem::in_value(
            prefix,
            "expected the start of a comment, such as \"//\" or \"#\"",
        ));
    }
    for (name, value) in &raw.env {
        check_variable(name.get_ref(), value).map_err(|why| SourceProblem::in_value(name, why))?;
        check_directory_placeholders(value).map_err(|why| SourceProblem::in_value(name, why))?;
    }
    for table in &raw.expect {
        for flag in &table.get_ref().flags {
            check_directory_placeholders(flag)
                .map_err(|why| SourceProblem::new(table.span().start, why))?;
        }
    }
    for flag in &raw.flags {
        check_directory_placeholders(flag.get_ref())
            .map_err(|why| SourceProblem::in_value(flag, why))?;
    }
    Ok(())
}

/// Checks that an environment variable can be set.
///
/// # Errors
/// Returns a message for the user if the name or the value is invalid.
pub fn check_variable(name: &str, value: &str) -> Result<(), String> {
    if name.is_empty() || name.contains(['=', '\0']) || value.contains('\0') {
        return Err("invalid environment variable name or value".into());
    }
    Ok(())
}

/// Returns the judge of a record, whose `own` keys override the suite's.
///
/// # Errors
/// Returns a message for the user if the merged keys are invalid.
pub fn judge_of_record(
    config: &CustomSuiteConfig,
    own: &toml::Table,
) -> Result<JudgeConfig, String> {
    let mut keys = config.judge_keys.clone();
    keys.extend(own.clone());
    judge_of_keys(&keys, |raw| check_contradictions(raw, None))
}

/// Returns the `judge` table of a suite or of an override.
fn judge_keys_in(table: &toml::Table) -> toml::Table {
    let judge = table.get("judge").and_then(toml::Value::as_table);
    judge.cloned().unwrap_or_default()
}

/// Reads a judge from merged keys, which `check` must accept.
fn judge_of_keys(
    keys: &toml::Table,
    check: impl FnOnce(&RawJudge) -> Result<(), SourceProblem>,
) -> Result<JudgeConfig, String> {
    // Round-trip through TOML so that the keys mean exactly what they do in a `suite.toml`.
    let text = keys.to_string();
    let raw = toml::from_str(&text).map_err(|error| toml_problem(&error).message)?;
    check(&raw)
        .and_then(|()| judge(&text, raw, FILES_PATH_PLACEHOLDERS))
        .map_err(|problem| problem.message)
}

/// Checks that the command or its standard input identifies the test. `test_placeholder` is the
/// placeholder that normally does so.
fn check_identifies_test(
    written: &OneOrMany,
    command: &ArgsTemplate,
    stdin: Option<&ArgsTemplate>,
    test_placeholder: Placeholder,
) -> Result<(), SourceProblem> {
    // The command of a `files` suite may also locate the file by the test's name.
    let names_test =
        |template: &ArgsTemplate| template.has(test_placeholder) || template.has(Placeholder::Name);
    if names_test(command) || stdin.is_some_and(names_test) {
        return Ok(());
    }
    let message = format!(
        "the command lacks {{{}}}, so every test would run the same command",
        test_placeholder.name()
    );
    Err(SourceProblem::new(written.start(), message))
}

/// Reads an `[[override]]` table. `judge_keys` are the suite's, merged with the table's own.
fn read_override(
    text: &str,
    table: &Spanned<RawOverride>,
    stdin: Option<&ArgsTemplate>,
    judge_keys: &toml::Table,
) -> Result<CommandOverride, SourceProblem> {
    let raw = table.get_ref();
    let mut command = None;
    if let Some(written) = &raw.command {
        let parsed = command.insert(parse_command(text, written, FILES_PLACEHOLDERS)?);
        check_identifies_test(written, parsed, stdin, Placeholder::File)?;
    } else if raw.replace.is_empty() && raw.judge.is_none() {
        let message = "this table has no effect: set `command`, `judge` or `replace`";
        return Err(SourceProblem::in_value(table, message));
    }
    let mut judge = None;
    if raw.judge.is_some() {
        let merged = judge_of_keys(judge_keys, |merged| {
            check_compares_something(merged)?;
            check_contradictions(merged, merged.replace.first().or(raw.replace.first()))
        });
        judge = Some(merged.map_err(|message| SourceProblem::in_value(table, message))?);
    }
    Ok(CommandOverride {
        files: FilePatterns::read(&raw.files)?,
        command,
        judge,
        replacements: replacements(&raw.replace)?,
        at: table.span().start,
    })
}

/// Rejects keys that have no effect in combination with other keys, since the tests would be
/// checked less strictly than their author intends.
///
/// `replacement` is any one of the replacements, unless a record may provide the expected text.
fn check_contradictions(
    judge: &RawJudge,
    replacement: Option<&RawReplacement>,
) -> Result<(), SourceProblem> {
    let refuse = |value: &Spanned<String>, message| Err(SourceProblem::in_value(value, message));
    if judge.stream() == RawStream::Both {
        let patterns = [&judge.stderr, &judge.stderr_not, &judge.skip_stderr];
        let patterns = patterns.into_iter().flat_map(|patterns| &patterns.texts);
        let comments = judge
            .comment
            .iter()
            .filter_map(|comment| comment.stderr.as_ref());
        if let Some(value) = patterns.chain(comments).next() {
            return refuse(
                value,
                "with stream = \"both\", all output is standard output",
            );
        }
    }
    let has_same_stream = |comment: &RawCommentRule| match judge.stream() {
        RawStream::Stderr => comment.stderr.is_some(),
        RawStream::Stdout | RawStream::Both => comment.stdout.is_some(),
    };
    if let Some(file) = &judge.expected
        && judge.comment.iter().any(has_same_stream)
    {
        return refuse(
            file,
            "the expected output of this stream is already specified by comments",
        );
    }
    let has_text = |rule: &RawCommentRule| rule.stdout.is_some() || rule.stderr.is_some();
    if judge.expected.is_none()
        && !judge.comment.iter().any(has_text)
        && let Some(first) = replacement
    {
        return refuse(
            &first.pattern,
            "nothing is compared: replacements need `expected` or `comment`",
        );
    }
    Ok(())
}

/// Rejects keys that configure a comparison if there is none. [`judge`] has advice for FileCheck.
fn check_compares_something(judge: &RawJudge) -> Result<(), SourceProblem> {
    if judge.expected.is_some() || !judge.comment.is_empty() {
        return Ok(());
    }
    let message = "nothing is compared: add `expected` or `comment`";
    match (&judge.compare, &judge.stream) {
        (Some(by), _) if *by.get_ref() != RawComparisonMethod::Filecheck => {
            Err(SourceProblem::in_value(by, message))
        }
        (_, Some(stream)) if *stream.get_ref() == RawStream::Stderr => {
            Err(SourceProblem::in_value(stream, message))
        }
        _ => Ok(()),
    }
}

/// Checks that an input is a relative path inside the root.
fn input(value: &Spanned<String>) -> Result<PathBuf, SourceProblem> {
    if value.get_ref().starts_with('!') {
        return Err(SourceProblem::in_value(
            value,
            "exclusions apply to all suites, so they belong in the `inputs` of runner.toml",
        ));
    }
    let path = Path::new(value.get_ref());
    let is_below = path
        .components()
        .all(|part| matches!(part, Component::Normal(_) | Component::CurDir));
    if !is_below || value.get_ref().is_empty() {
        return Err(SourceProblem::in_value(
            value,
            "inputs must be relative paths inside the project root",
        ));
    }
    Ok(normalize(path))
}

/// Rejects keys that do not apply to the suite's kind.
fn check_keys_apply(raw: &SuiteToml) -> Result<(), SourceProblem> {
    fn start<T>(value: Option<&Spanned<T>>) -> Option<usize> {
        value.map(|value| value.span().start)
    }
    let first = |value: &Option<OneOrMany>| value.as_ref().map(OneOrMany::start);
    let is_files = raw.kind == RawDiscoveryMethod::Files;
    let files = (is_files, "of kind \"files\"");
    let sources = (
        is_files || raw.has_records(),
        "of kind \"files\" or with records",
    );
    let gtest = (raw.kind == RawDiscoveryMethod::Gtest, "of kind \"gtest\"");
    let list = (raw.kind == RawDiscoveryMethod::List, "of kind \"list\"");
    let comment = raw.judge.comment.first().map(|table| &table.pattern);
    let keys = [
        ("files", first(&raw.files), files),
        ("exclude", first(&raw.exclude), files),
        (
            "keep-extensions",
            start(raw.keep_extensions.as_ref()),
            files,
        ),
        ("directives", start(raw.directives.as_ref()), files),
        ("judge.test262", start(raw.judge.test262.as_ref()), sources),
        ("program", start(raw.program.as_ref()), gtest),
        ("list", first(&raw.list), list),
        ("records", start(raw.records.as_ref()), list),
        (
            "command",
            first(&raw.command),
            (!raw.has_records(), "without records"),
        ),
        ("judge.comment", start(comment), sources),
        ("override", start(raw.overrides.first()), files),
    ];
    for (key, at, (applies, suites)) in keys {
        if !applies && let Some(at) = at {
            let message = format!("the key `{key}` only applies to suites {suites}");
            return Err(SourceProblem::new(at, message));
        }
    }
    Ok(())
}

fn judge(
    text: &str,
    raw: RawJudge,
    placeholders: AllowedPlaceholders,
) -> Result<JudgeConfig, SourceProblem> {
    let (stream, streams) = match raw.stream() {
        RawStream::Stdout => (OutputStream::Stdout, StreamSetup::Pipes),
        RawStream::Stderr => (OutputStream::Stderr, StreamSetup::Pipes),
        RawStream::Both => (OutputStream::Stdout, StreamSetup::OnePipe),
    };
    let by = match raw.compare.map(Spanned::into_inner).unwrap_or_default() {
        RawComparisonMethod::Lines => ComparisonMethod::Lines,
        RawComparisonMethod::Exact => ComparisonMethod::Bytes,
        RawComparisonMethod::Filecheck => ComparisonMethod::FileCheck,
    };
    let expected = match &raw.expected {
        None if by == ComparisonMethod::FileCheck => {
            let message = "compare = \"filecheck\" needs the file with the CHECK lines: expected = \"{file}\"";
            return Err(SourceProblem::new(
                text.find("filecheck").unwrap_or_default(),
                message,
            ));
        }
        None => None,
        // The path need not contain a placeholder: all tests may have the same expected output.
        Some(path) => Some((
            parse_path(text, path, placeholders)?,
            OutputComparison { stream, by },
        )),
    };
    let exit = raw
        .exit_code
        .map_or(ExitRule::Code(0), |RawExitRule(rule)| rule);
    let skip_exit_code = raw
        .skip_exit_code
        .map(|code| skip_exit_code(&code, exit))
        .transpose()?;
    let crashes = raw.abort.map(|abort| match abort {
        RawAbortPolicy::Crash => CrashRule::Strict,
        RawAbortPolicy::Fail => CrashRule::AbortFails,
    });
    Ok(JudgeConfig {
        exit,
        crashes,
        expected,
        streams,
        replacements: replacements(&raw.replace)?,
        comments: raw
            .comment
            .iter()
            .map(CommentRule::read)
            .collect::<Result<_, _>>()?,
        comments_by: match by {
            ComparisonMethod::FileCheck => ComparisonMethod::Lines,
            by => by,
        },
        stdout: patterns(&raw.stdout, &raw.stdout_not)?,
        stderr: patterns(&raw.stderr, &raw.stderr_not)?,
        test262: raw.test262.is_some_and(Spanned::into_inner),
        skip: SelfSkipRule {
            exit_code: skip_exit_code,
            stdout: expressions(&raw.skip_stdout)?,
            stderr: expressions(&raw.skip_stderr)?,
        },
        leaks_fail: raw.leak == RawLeakPolicy::Fail,
        reason_patterns: expressions(&raw.reasons)?,
        is_tap: raw.subtests.is_some(),
    })
}

/// Validates the exit code that marks a test as skipped. `exit` is the rule for passing tests.
fn skip_exit_code(value: &Spanned<i64>, exit: ExitRule) -> Result<i32, SourceProblem> {
    let problem = |message: &str| SourceProblem::in_value(value, message);
    let code = u8::try_from(*value.get_ref())
        .map_err(|_| problem("expected an exit code from 0 to 255"))?;
    match exit {
        ExitRule::Code(passing_code) if passing_code == i32::from(code) => {
            Err(problem("this exit code already means that a test passes"))
        }
        _ => Ok(code.into()),
    }
}

/// Parses a command, given either as a string with shell-style quoting or as a list of arguments.
///
/// # Errors
/// An unclosed quotation mark, an unquoted shell operator, an invalid placeholder, or an empty
/// command.
pub fn parse_command(
    text: &str,
    value: &OneOrMany,
    allowed: AllowedPlaceholders,
) -> Result<ArgsTemplate, SourceProblem> {
    let mut words: Vec<(usize, String)> = Vec::new();
    for item in &value.texts {
        let start = item.span().start;
        let whole = item.get_ref();
        if value.is_list {
            words.push((start, whole.clone()));
        } else if let Some(operator) = unquoted_operator(whole) {
            // Whatever follows it would silently not run.
            let message = format!(
                "'{operator}' has no effect, because no shell runs the command; quote it if it is an argument\n\
                 help: check the output with [judge], as in judge.stdout = '^ok'"
            );
            return Err(SourceProblem::new(
                offset_in(text, &item.span(), &operator.to_string()),
                message,
            ));
        } else {
            let split = shlex::split_command(OperatingSystem::HOST, whole)
                .map_err(|error| SourceProblem::new(start, error.to_string()))?;
            words.extend(
                split
                    .into_iter()
                    .map(|word| (offset_in(text, &item.span(), &word), word)),
            );
        }
    }
    if words.is_empty() {
        return Err(SourceProblem::new(value.start(), "the command is empty"));
    }
    ArgsTemplate::read(text, &words, allowed)
}

/// Shell operators, which have no special meaning here because commands do not run in a shell.
const OPERATORS: [&str; 11] = [
    "|", "||", "&", "&&", ";", "<", ">", ">>", "2>", "2>&1", "|&",
];

/// Returns the first character of a command that a shell would treat as part of an operator.
fn unquoted_operator(command: &str) -> Option<char> {
    let mut quote = None;
    let mut chars = command.chars();
    while let Some(char) = chars.next() {
        match (quote, char) {
            (None | Some('"'), '\\') => {
                chars.next();
            }
            (None, '|' | '&' | ';' | '<' | '>') => return Some(char),
            (None, '"' | '\'') => quote = Some(char),
            _ if quote == Some(char) => quote = None,
            _ => {}
        }
    }
    None
}

/// Returns a warning, with its position, for each shell operator in a list of arguments.
pub fn operator_warnings(value: &OneOrMany) -> Vec<SourceProblem> {
    let mut found = Vec::new();
    for item in &value.texts {
        let word = item.get_ref();
        if OPERATORS.contains(&word.as_str()) {
            let message = format!("'{word}' is passed as an argument: no shell runs the command");
            found.push(SourceProblem::new(item.span().start, message));
        }
    }
    found
}

/// Parses a path with placeholders.
///
/// # Errors
/// An invalid placeholder.
pub fn parse_path(
    text: &str,
    value: &Spanned<String>,
    allowed: AllowedPlaceholders,
) -> Result<ArgsTemplate, SourceProblem> {
    ArgsTemplate::read(
        text,
        &[(value.span().start, value.get_ref().clone())],
        allowed,
    )
}

/// Parses the regular expressions that must match and those that must not.
///
/// # Errors
/// An invalid regular expression, with its position.
fn patterns(required: &OneOrMany, forbidden: &OneOrMany) -> Result<OutputPatterns, SourceProblem> {
    Ok(OutputPatterns {
        required: expressions(required)?,
        forbidden: expressions(forbidden)?,
    })
}

/// Parses regular expressions.
///
/// # Errors
/// A regular expression is invalid or matches any text. The error includes its position.
fn expressions(value: &OneOrMany) -> Result<Vec<String>, SourceProblem> {
    value.texts.iter().map(expression).collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn read(text: &str) -> Result<CustomSuiteConfig, String> {
        CustomSuiteConfig::read(Path::new("suite.toml"), text).map_err(|e| e.to_string())
    }

    #[test]
    fn missing_keys_have_defaults() {
        let files = read("kind = 'files'\nfiles = '*.js'\n").unwrap();
        assert!(
            files.command.has(Placeholder::File) && !files.needs_build() && !files.uses_variants
        );
        assert_eq!(
            (files.timeout_factor, files.judge.exit),
            (1.0, ExitRule::Code(0))
        );
        let gtest = read("kind = 'gtest'\nprogram = '{build}/units'\n").unwrap();
        assert!(
            gtest.command.has(Placeholder::Name)
                && gtest.command.has(Placeholder::Seed)
                && gtest.needs_build()
        );
    }

    #[test]
    fn patterns_of_files_stay_within_directories_unless_told_otherwise() {
        let is = |pattern: &str, path: &str| {
            let config = read(&format!("kind = 'files'\nfiles = '{pattern}'\n")).unwrap();
            matches!(config.kind, DiscoveryMethod::Files { include, .. } if include.is_match(path))
        };
        assert!(is("*.js", "a.js") && !is("*.js", "d/a.js"));
        assert!(is("**/*.js", "a.js") && is("**/*.js", "d/e/a.js"));
        assert!(is("d/**", "d/e/a.js") && is("{a,b}/*.m?s", "b/x.mjs"));
    }

    #[test]
    fn judges_are_parsed() {
        let judge = |text: &str| {
            read(&format!("kind = 'files'\nfiles = '*'\n[judge]\n{text}"))
                .map(|config| config.judge)
        };
        let all = judge("exit-code = 'any'\nexpected = '{file}.err'\ncompare = 'exact'\nstream = 'stderr'\nstdout = ['a', 'b']\nstderr-not = 'c'\n").unwrap();
        assert_eq!(all.exit, ExitRule::Any);
        assert_eq!(
            all.expected.unwrap().1,
            OutputComparison {
                stream: OutputStream::Stderr,
                by: ComparisonMethod::Bytes
            }
        );
        assert_eq!(
            (all.stdout.required, all.stderr.forbidden),
            (vec!["a".into(), "b".into()], vec!["c".into()])
        );
        assert_eq!(
            judge("exit-code = 'failure'").unwrap().exit,
            ExitRule::Failure
        );
        assert!(
            judge("exit-code = 'bad'")
                .unwrap_err()
                .contains("expected an exit code from 0 to 255")
        );
        assert!(
            judge("compare = 'fuzzy'")
                .unwrap_err()
                .contains("`lines`, `exact`, `filecheck`")
        );
        assert!(
            judge("expected = '{flags}'")
                .unwrap_err()
                .contains("{flags} is not allowed here")
        );
    }

    #[test]
    fn skips_leaks_and_setups_are_parsed() {
        let suite = |text: &str| read(&format!("kind = 'files'\nfiles = '*'\n{text}"));
        let plain = suite("").unwrap();
        assert!(plain.judge.skip.is_empty() && !plain.judge.leaks_fail && plain.setup.is_none());
        let all = suite(
            "setup = 'make {suite}/data'\nsetup-timeout = 2.5\n[judge]\nskip-exit-code = 77\nskip-stdout = \
             '^SKIP'\nleak = 'fail'",
        );
        let CustomSuiteConfig {
            judge,
            setup,
            setup_timeout,
            ..
        } = all.unwrap();
        assert_eq!(
            (judge.skip.exit_code, judge.skip.stdout, judge.leaks_fail),
            (Some(77), vec!["^SKIP".into()], true)
        );
        assert!(
            setup.unwrap().has(Placeholder::Suite) && setup_timeout == Duration::from_millis(2500)
        );
        for (text, start) in [
            (
                "[judge]\nskip-exit-code = 0",
                "suite.toml:4:18: this exit code already means",
            ),
            (
                "[judge]\nskip-exit-code = 300",
                "suite.toml:4:18: expected an exit code from 0 to 255",
            ),
            // An empty pattern would skip every test that passes.
            (
                "[judge]\nskip-stdout = ''",
                "suite.toml:4:15: this pattern matches any output, even empty output",
            ),
            (
                "[judge]\nstderr-not = ['a', '.*']",
                "suite.toml:4:20: this pattern matches any output, even empty output",
            ),
            (
                "[judge]\nskip-stdout = '('",
                "suite.toml:4:15: invalid regular expression: unclosed group",
            ),
            (
                "[judge]\nleak = 'warn'",
                "suite.toml:4:8: unknown value `warn`, expected `report` or `fail`",
            ),
            (
                "setup = 'make {name}'",
                "suite.toml:3:15: {name} is not allowed here",
            ),
            (
                "setup-timeout = 0",
                "suite.toml:3:17: expected a number of seconds",
            ),
        ] {
            let error = suite(text).unwrap_err();
            assert!(error.starts_with(start), "{error}");
        }
    }

    proptest! {
        #[test]
        fn any_text_is_read_or_refused(text in any::<String>()) {
            let _ = read(&text);
        }

        #[test]
        fn any_values_are_read_or_refused_with_their_place(
            kind in "files|gtest|list|other",
            key in "files|exclude|program|list|command|dir|inputs|directives|judge.stdout|judge.expected|flags",
            value in "[a-z*?\\[\\]{}()/ .'-]{0,16}",
        ) {
            let text = format!("kind = '{kind}'\nfiles = '*'\n{key} = \"{value}\"\n");
            if let Err(problem) = CustomSuiteConfig::read(Path::new("suite.toml"), &text) {
                prop_assert!((1..=4).contains(&problem.line), "{}", problem);
            }
        }
    }
}
