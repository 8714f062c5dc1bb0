//! Recognizes and opens a custom suite: resolves its program, lists its tests and reads its
//! expectations.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use flotilla_messages::case::normalize;
use flotilla_messages::{CommandArg, OperatingSystem, SetupCommand, TestProgram, TestService};
use flotilla_os::{PathExt, ReadRoot, is_absent};

use super::case::override_warnings;
use super::config::{CustomSuiteConfig, DiscoveryMethod, SUITE_PLACEHOLDERS, parse_command};
use super::discovery::{FoundTests, stem};
use super::locale;
use super::suite::{CustomSuite, ResolvedProgram, TestCommand};
use super::template::{ArgsTemplate, Placeholder, PlaceholderValues, no_value_message};
use crate::build::{GoogleTestSuite, program_at};
use crate::common::arg_dir::ArgDir;
use crate::common::error::{OpenError, ReadError};
use crate::common::{text_arg, unique};
use crate::expectations::table::OneOrMany;
use crate::expectations::{
    ExpectationsFile, KeywordVocabulary, StatusFile, StatusFileContext, TestNamingStyle, table,
};
use crate::files::select::TestPattern;
use crate::files::{entries, read, settings_text};
use crate::interface::{
    DEFAULT, OpenContext, OpenedSuite, PathMatch, ProjectConfig, RequestedSuite, SuiteLoader,
    TreeLayout, UserSuppliedPath,
};
use crate::syntax::python::SourceProblem;

/// Opens any directory that contains a `suite.toml` as a suite, regardless of the tree's layout.
#[derive(Debug)]
pub struct CustomLoader {
    /// The facts that all tests of the run share.
    run: Arc<ProjectConfig>,
    /// The suites specified with `--gtest`.
    binaries: Vec<GoogleTestSuite>,
    /// The configuration in each directory that a path was matched against. A glob has many paths.
    configs: Mutex<HashMap<PathBuf, Option<Arc<CustomSuiteConfig>>>>,
}

impl CustomLoader {
    /// Creates the loader for a run.
    pub fn new(run: Arc<ProjectConfig>) -> Self {
        let binaries = unique(run.programs.binaries());
        Self {
            run,
            binaries,
            configs: Mutex::default(),
        }
    }

    /// Returns the configuration of the suite at `dir`, if it is a custom one. An invalid file is
    /// reported when the suite is opened.
    pub fn config_at(&self, dir: &Path) -> Option<Arc<CustomSuiteConfig>> {
        let mut configs = flotilla_os::lock(&self.configs);
        let read = || Some(Arc::new(config(self.run.root(), dir).ok()?.0));
        configs.entry(dir.into()).or_insert_with(read).clone()
    }

    /// Returns the normalized directory of the tests of the custom suite at `dir`.
    pub fn test_dir_at(&self, dir: &Path) -> Option<PathBuf> {
        let build = self.run.programs.dir();
        let tests = self.config_at(dir)?.test_dir(dir, self.run.root(), build)?;
        Some(normalize(&tests))
    }

    /// Like [`Self::config_at`], for a suite that may also be a GoogleTest binary.
    pub fn config_of(&self, dir: &Path, name: &str) -> Option<Arc<CustomSuiteConfig>> {
        match self.binary(name) {
            Some(binary) => Some(Arc::new(binary.config(self.run.root()).ok()?.0)),
            None => self.config_at(dir),
        }
    }

    /// Returns the names of the suites specified with `--gtest`.
    ///
    /// # Errors
    /// Two binaries have the same name.
    pub fn binary_names(&self) -> Result<Vec<String>, OpenError> {
        let mut names = Vec::new();
        for binary in &self.binaries {
            if let Some(first) = self.binary(&binary.name)
                && first != binary
            {
                let paths =
                    [first, binary].map(|binary| self.run.relative(&binary.path).to_owned());
                return Err(OpenError::SameBinaryName(paths));
            }
            names.push(binary.name.clone());
        }
        Ok(names)
    }

    fn binary(&self, name: &str) -> Option<&GoogleTestSuite> {
        self.binaries.iter().find(|binary| binary.name == name)
    }
}

/// Returns whether `dir` is a custom suite and `file` is one of its tests. Both paths must be free
/// of symbolic links.
pub fn has_test_file(dir: &Path, file: &Path) -> bool {
    let Ok((config, _)) = config(&ReadRoot::default(), dir) else {
        return false;
    };
    let inside = file.strip_prefix(normalize(&dir.join(&config.dir))).ok();
    inside
        .and_then(Path::to_str)
        .is_some_and(|inside| config.has_test_file(inside))
}

/// Returns what an existing absolute path selects in a suite whose tests are in `tests`.
pub fn match_path(config: &CustomSuiteConfig, tests: &Path, path: &Path) -> PathMatch {
    let has_records = config.has_records();
    let keeps_extensions = match config.kind {
        DiscoveryMethod::Files {
            keep_extensions, ..
        } => keep_extensions,
        _ if has_records => false,
        _ => return PathMatch::Outside,
    };
    if tests.starts_with(path) {
        return PathMatch::Inside(vec![TestPattern::All]);
    }
    let Some(inside) = path.strip_prefix(tests).ok().and_then(Path::to_slashed) else {
        return if has_records {
            PathMatch::Unknown
        } else {
            PathMatch::Outside
        };
    };
    let name = if path.is_dir() || keeps_extensions {
        &inside
    } else {
        stem(&inside)
    };
    let mut patterns = vec![TestPattern::from_path(name, path.is_dir())];
    if has_records {
        // The name is only a guess, which lets the list command omit other tests.
        patterns.push(TestPattern::Source(path.to_owned()));
    } else if path.is_file() && !config.has_test_file(&inside) {
        return PathMatch::Outside;
    }
    PathMatch::Inside(patterns)
}

/// Returns the files under `tests` whose path is `name`, with or without an extension. Paths are
/// relative to `tests`.
fn files_called(tests: &ReadRoot, name: &str) -> impl Iterator<Item = String> {
    let dir = Path::new(name).parent().unwrap_or(Path::new(""));
    let files = entries(tests, dir).filter_map(|entry| {
        dir.join(entry.file_name())
            .into_os_string()
            .into_string()
            .ok()
    });
    files.filter(move |file| (file == name || stem(file) == name) && tests.join(file).is_file())
}

impl SuiteLoader for CustomLoader {
    fn recognizes(&self, dir: &Path, name: &str) -> bool {
        self.binary(name).is_some() || may_exist(&dir.join(FILE))
    }

    fn pattern(
        &self,
        dir: &Path,
        _: &str,
        UserSuppliedPath {
            path,
            inside,
            is_name,
        }: UserSuppliedPath<'_>,
    ) -> Option<TestPattern> {
        if inside.is_empty() {
            return Some(TestPattern::All);
        }
        let config = self.config_at(dir)?;
        let keep_extensions = match config.kind {
            DiscoveryMethod::Files {
                keep_extensions, ..
            } => keep_extensions,
            // Tests from records are usually named after their files, minus the extension, so map a
            // typed path that way. A typed name may not be a path at all, so leave it alone.
            DiscoveryMethod::List {
                has_records: true, ..
            } if !is_name => false,
            _ => return None,
        };
        let tests = self.test_dir_at(dir)?;
        // A test's name may coincide with the path of a directory or of another test. The name
        // takes precedence.
        let has_name = |file: String| {
            let name = if keep_extensions { &file } else { stem(&file) };
            name == inside && config.has_test_file(&file)
        };
        if is_name
            && path.exists()
            && files_called(&self.run.root().at(&tests), inside).any(has_name)
        {
            return Some(TestPattern::Exact(inside.to_owned()));
        }
        let Some(name) = path.strip_prefix(&tests).ok().and_then(Path::to_slashed) else {
            return tests.starts_with(path).then_some(TestPattern::All);
        };
        let name = &*name;
        if path.is_file() {
            return Some(TestPattern::Exact(
                if keep_extensions { name } else { stem(name) }.to_owned(),
            ));
        }
        path.is_dir().then(|| TestPattern::from_path(name, true))
    }

    fn candidate(&self, dir: PathBuf, name: &str) -> Result<RequestedSuite<'_>, OpenError> {
        let run = &self.run;
        let root = run.root();
        let binary = self.binary(name);
        let (mut config, text) = match binary {
            Some(binary) => {
                run.programs.check_moved(&binary.path)?;
                binary.config(root)?
            }
            None => config(root, &dir)?,
        };
        let dir = binary.map_or(dir, |binary| binary.dir().to_owned());
        let suite_dir = ArgDir::new(root, &dir);
        // Without the build that it needs, the suite cannot be opened.
        let test_dir = config.test_dir(suite_dir.path(), root, run.programs.dir());
        let test_dir = ArgDir::new(root, test_dir.as_deref().unwrap_or(&dir));

        let below = |path: &Path| CommandArg::below(root, &normalize(path));
        let placeholder_values = PlaceholderValues {
            root: root.clone(),
            suite: below(suite_dir.path()),
            dir: below(test_dir.path()),
            build: run.programs.dir().map(below),
            shell: run.engine().into_path(),
            program: None,
            file: Some(text_arg("")),
            name: String::new(),
            seed: String::new(),
            flags: Vec::new(),
            files: Vec::new(),
        };
        for value in config.env.values_mut() {
            *value = placeholder_values.with_directories(value);
        }
        if OperatingSystem::HOST == OperatingSystem::Linux {
            locale::set_default(&mut config, &run.options);
        }
        // Selecting a variant must not drop a project's tests. In a V8 checkout, a suite
        // without variants follows the rule of the suites around it.
        let always_runs = !config.uses_variants && run.rules.layout != TreeLayout::V8;
        let lacks_build = (config.needs_build() && placeholder_values.build.is_none())
            || (config.dir.contains("{build}") && !may_exist(test_dir.path()));
        let suite = CustomSuiteOpener {
            run,
            name: name.into(),
            dir: suite_dir,
            test_dir,
            config,
            placeholder_values,
            text,
            has_directory: binary.is_none(),
        };
        Ok(RequestedSuite {
            name: name.to_owned(),
            dir,
            lacks_build,
            forced_variant: always_runs.then(|| DEFAULT.to_owned()),
            open: Box::new(|opening| suite.open(opening)),
        })
    }
}

/// Returns whether a directory contains a [`FILE`]. An unreadable file qualifies, so that opening
/// the suite reports the error.
pub fn is_suite(dir: &Path, _name: &str) -> bool {
    dir.join(FILE).symlink_metadata().is_ok()
}

/// The file that makes a directory a custom suite.
pub const FILE: &str = "suite.toml";

/// Returns false only if a file is known not to exist. An inaccessible path, or one that is not a
/// readable file, is treated as existing so that reading it reports the error.
pub fn may_exist(file: &Path) -> bool {
    !file
        .symlink_metadata()
        .is_err_and(|error| is_absent(&error))
}

/// A custom suite that is being opened.
pub struct CustomSuiteOpener<'a> {
    /// The facts that all tests of the run share.
    pub run: &'a Arc<ProjectConfig>,
    /// The suite's name.
    pub name: String,
    /// The suite's directory.
    pub dir: ArgDir,
    /// The directory of the tests.
    pub test_dir: ArgDir,
    /// The suite's `suite.toml`.
    pub config: CustomSuiteConfig,
    /// The values of placeholders.
    pub placeholder_values: PlaceholderValues,
    /// The text of the `suite.toml`.
    text: String,
    /// Whether the suite has a directory of its own. A standalone GoogleTest binary does not: it is
    /// in a build directory.
    has_directory: bool,
}

impl CustomSuiteOpener<'_> {
    /// Returns the error for a `suite.toml` that is inconsistent with the files in the tree.
    pub fn refuse(&self, reason: String) -> OpenError {
        OpenError::Suite {
            file: self.file(),
            reason,
        }
    }

    /// Returns the error for a placeholder without a value.
    pub fn no_value(&self, placeholder: Placeholder) -> OpenError {
        self.refuse(no_value_message(placeholder))
    }

    /// Returns the path of the `suite.toml` for use in messages.
    fn file(&self) -> PathBuf {
        self.run.relative(&self.dir.join(FILE)).into()
    }

    /// Returns the suite's working directory, if it has one.
    ///
    /// # Errors
    /// The directory does not exist.
    pub fn cwd(&self) -> Result<Option<CommandArg>, OpenError> {
        let Some(template) = &self.config.cwd else {
            return Ok(None);
        };
        let root = self.run.root();
        let words = template.get_ref().fill(&self.placeholder_values);
        let words = words.map_err(|placeholder| self.no_value(placeholder))?;
        let dir = normalize(&root.join(words.first().map_or_default(|word| word.resolve(root))));
        if !dir.is_dir() {
            let message = format!(
                "no such directory: {} (`cwd` is relative to the project's root)",
                self.run.relative(&dir).display()
            );
            let problem = SourceProblem::in_value(template, message);
            return Err(problem.located(&self.file(), &self.text).into());
        }
        Ok((dir != **root).then(|| CommandArg::below(root, &dir)))
    }

    /// Resolves the program of a command: the engine, a path, or a name to look up in PATH.
    ///
    /// # Errors
    /// A placeholder without a value.
    pub(crate) fn program(&self, word: &ArgsTemplate) -> Result<TestProgram, Placeholder> {
        let root = self.run.root();
        match (word.only(), word.text()) {
            (Some(Placeholder::Shell), _) => return Ok(self.run.engine()),
            (_, Some(text)) => return Ok(program_named(root, text)),
            _ => {}
        }
        let filled = word
            .fill(&self.placeholder_values)?
            .into_iter()
            .next()
            .unwrap_or(CommandArg::Text(String::new()));
        Ok(match filled {
            CommandArg::Path(_) | CommandArg::Embedded { .. } => {
                program_at(root, filled.resolve(root).as_ref())
            }
            other => TestProgram::Shell(other),
        })
    }
}

/// Resolves a program given as a path, or looks it up in PATH if it is a bare name.
pub fn program_named(root: &Path, text: &str) -> TestProgram {
    if text.contains(std::path::is_separator) {
        return program_at(root, text.as_ref());
    }
    let found = crate::common::resolve_in_path(text);
    // One of the project's programs needs the files around it, wherever the project is.
    match root.join(&found).path_in(root) {
        Some(inside) if found != text => program_at(root, &inside),
        _ => TestProgram::Shell(CommandArg::Text(found)),
    }
}

/// Reads a suite's `suite.toml`. Returns the parsed configuration and the raw text.
///
/// # Errors
/// The file cannot be read, or is invalid.
pub fn config(root: &ReadRoot, dir: &Path) -> Result<(CustomSuiteConfig, String), OpenError> {
    let path = dir.join(FILE);
    let text = settings_text(&read(root, &path)?);
    Ok((
        CustomSuiteConfig::read(path.trim_prefix(root), &text)?,
        text,
    ))
}

impl CustomSuiteOpener<'_> {
    /// Finds the tests on disk or runs the program that lists them, and reads their expectations.
    fn open(mut self, opening: &OpenContext<'_>) -> Result<OpenedSuite, OpenError> {
        if self.config.needs_build() && self.placeholder_values.build.is_none() {
            return Err(self.no_value(Placeholder::Build));
        }
        if !self.test_dir.path().is_dir() {
            let shown = self.test_dir.path().display();
            return Err(self.refuse(format!("no such directory: {shown}")));
        }
        if let DiscoveryMethod::GoogleTest { program } = &self.config.kind {
            let program = self
                .program(program)
                .map_err(|placeholder| self.no_value(placeholder))?;
            self.placeholder_values.program = program.into_path();
        }
        let (config, text, file) = (&self.config, &self.text, self.file());
        let no_value = |placeholder| self.no_value(placeholder);
        let cwd = self.cwd()?;
        let command = self.command(&config.command).map_err(no_value)?;
        let mut override_commands = Vec::new();
        for table in &config.overrides {
            let command = table.command.as_ref().map(|command| self.command(command));
            override_commands.push(command.transpose().map_err(no_value)?);
        }

        let status = self.status(opening.file_context)?;
        let naming = || TestNamingStyle::Within(self.name.clone());
        let setup = config.setup.as_ref().map(|setup| self.setup_command(setup));
        let setup = setup.transpose().map_err(no_value)?;
        let service = self.service().map_err(no_value)?;
        let parse_test_setup = |text: &str, command: &OneOrMany| {
            let at = command.start();
            let template = parse_command(text, command, SUITE_PLACEHOLDERS)?;
            let setup = self.setup_command(&template);
            setup.map_err(|placeholder| SourceProblem::new(at, no_value_message(placeholder)))
        };
        let tables = table::entries(
            &file,
            text,
            naming(),
            &config.expect,
            opening.file_context,
            &|command| parse_test_setup(text, command),
        );
        let mut own_files = vec![tables.map_err(|problem| problem.located(&file, text))?];
        own_files.extend(self.expect_file(naming(), opening.file_context, &parse_test_setup)?);
        let own_entries = own_files.iter().flat_map(|file| &file.entries);
        let setup_and_service_commands = setup
            .iter()
            .chain(own_entries.filter_map(|entry| entry.settings.setup.as_ref()))
            .chain(service.as_ref().map(|service| &service.command))
            .cloned()
            .collect();
        let FoundTests {
            listed,
            disabled,
            writes_json,
            mut records,
            is_partial,
            links,
            mut warnings,
        } = self.find(opening.filter)?;
        warnings.extend_from_slice(&config.warnings);
        if let Some(option) = self.run.options.flag_option()
            && (!config.command.has(Placeholder::Flags) || records.lacks_flags)
        {
            warnings.push(format!(
                "{option} is ignored in {}: its command has no {{flags}}",
                self.name
            ));
        }
        if opening.is_whole {
            let names = listed.iter().map(|test| test.name.as_str());
            for file in &own_files {
                warnings.extend(file.unmatched_warnings(&self.name, names.clone()));
            }
        }
        let mut of_records = ExpectationsFile::new(&file, naming());
        of_records.entries = std::mem::take(&mut records.entries);
        let more = disabled
            .into_iter()
            .chain([of_records])
            .chain(own_files)
            .collect();
        // If the command passes the engine to another program, the engine is needed as well.
        let mut commands = std::iter::once(&command).chain(override_commands.iter().flatten());
        let passes_engine = match &config.kind {
            DiscoveryMethod::List {
                list,
                has_records: true,
            } => list.has(Placeholder::Shell),
            _ => commands.any(|command| command.args.has(Placeholder::Shell)),
        };
        let engine = passes_engine.then(|| self.run.engine());
        let update = config
            .update
            .as_ref()
            .map(|update| self.command(update))
            .transpose()
            .map_err(no_value)?;
        self.config
            .inputs
            .extend(std::mem::take(&mut records.inputs));
        let suite = CustomSuite {
            links,
            cwd,
            update,
            command,
            override_commands,
            engine,
            setup,
            service,
            setup_and_service_commands,
            listed,
            records,
            is_partial,
            writes_json,
            has_directory: self.has_directory,
            forced_variant: opening.forced_variant,
            run: Arc::clone(self.run),
            dir: self.dir,
            test_dir: self.test_dir,
            config: self.config,
            text: self.text,
            placeholder_values: self.placeholder_values,
        };
        suite
            .check_settings()
            .map_err(|problem| problem.located(&file, &suite.text))?;
        let suite = Arc::new(suite);
        warnings.extend(override_warnings(&suite, opening));
        Ok(OpenedSuite {
            suite: Some(Box::new(suite)),
            status,
            more,
            warnings,
            ..OpenedSuite::default()
        })
    }

    /// Resolves the program of a test command.
    ///
    /// # Errors
    /// A placeholder without a value.
    fn command(&self, command: &ArgsTemplate) -> Result<TestCommand, Placeholder> {
        let (first, args) = command.split_first();
        // Fail early: a suite-level placeholder without a value here has no value for any test.
        args.fill(&self.placeholder_values)?;
        let program = if first.varies_by_test() {
            ResolvedProgram::PerTest(first)
        } else {
            ResolvedProgram::Shared(self.program(&first)?)
        };
        Ok(TestCommand { program, args })
    }

    /// Expands the placeholders in a setup command.
    ///
    /// # Errors
    /// A placeholder without a value.
    fn setup_command(&self, command: &ArgsTemplate) -> Result<SetupCommand, Placeholder> {
        let config = &self.config;
        let (first, rest) = command.split_first();
        Ok(SetupCommand {
            program: self.program(&first)?,
            args: rest.fill(&self.placeholder_values)?,
            env: config.env.clone(),
            unset_env: config.unset_env.clone(),
            timeout: config.setup_timeout,
        })
    }

    /// Expands the placeholders in the suite's service, if it defines one.
    ///
    /// # Errors
    /// A placeholder without a value.
    fn service(&self) -> Result<Option<TestService>, Placeholder> {
        let Some(service) = &self.config.service else {
            return Ok(None);
        };
        let (first, _) = service.command.split_first();
        let mut command = self.setup_command(&service.command)?;
        // A server depends on its machine's libraries, so keep the bare name rather than shipping
        // the binary like an engine.
        if let Some(name) = first
            .text()
            .filter(|name| !name.contains(std::path::is_separator))
        {
            command.program = TestProgram::Shell(text_arg(name));
        }
        Ok(Some(TestService {
            command,
            ports: service.ports,
            file: None,
            has_certificate: false,
            request: None,
        }))
    }

    /// Reads `NAME.status`, if it exists. The file always uses the modern syntax and vocabulary,
    /// even in an old tree.
    fn status(&self, file_context: StatusFileContext<'_>) -> Result<StatusFile, OpenError> {
        let path = self.dir.join(format!("{}.status", self.name));
        let file_context = StatusFileContext {
            vocabulary: KeywordVocabulary::Modern,
            keywords: None,
            ..file_context
        };
        match text_if_there(self.run.root(), &path)? {
            Some(text) => Ok(StatusFile::read(
                self.run.relative(&path),
                &text,
                file_context,
            )?),
            None => Ok(StatusFile::default()),
        }
    }

    /// Reads `NAME.expect.toml`, if it exists. `setup` parses a setup command, given the file's
    /// text.
    fn expect_file(
        &self,
        naming: TestNamingStyle,
        file_context: StatusFileContext<'_>,
        setup: &dyn Fn(&str, &OneOrMany) -> Result<SetupCommand, SourceProblem>,
    ) -> Result<Option<ExpectationsFile>, OpenError> {
        let path = self.dir.join(format!("{}.expect.toml", self.name));
        let Some(text) = text_if_there(self.run.root(), &path)? else {
            return Ok(None);
        };
        let setup = |command: &OneOrMany| setup(&text, command);
        Ok(Some(table::read(
            self.run.relative(&path),
            &text,
            naming,
            file_context,
            &setup,
        )?))
    }
}

fn text_if_there(root: &ReadRoot, path: &Path) -> Result<Option<String>, OpenError> {
    let bytes = root.read_if_there(path).map_err(ReadError::at(path))?;
    Ok(bytes.map(|bytes| settings_text(&bytes)))
}
