//! Recognizes and opens a custom suite: finds its program and its tests, and reads its
//! expectations.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use flotilla_messages::case::normalize;
use flotilla_messages::{Arg, Program, Service, SetupCommand, with_bytes_shown};
use flotilla_os::{PathExt, ReadRoot};

use super::binary::BinarySuite;
use super::config::{Config, CustomKind, SUITE_HOLES, parse_command};
use super::find;
use super::find::stem;
use super::suite::{CustomSuite, TestCommand, TestProgram};
use super::template::{Hole, SuitePlaces, Template, no_value_message};
use crate::expectations::table::OneOrMany;
use crate::expectations::{EntryFile, Naming, Reading, StatusFile, Syntax, Vocabulary, table};
use crate::files::read;
use crate::files::select::Pattern;
use crate::kind::{Candidate, Loader, Opened, RunFacts, Typed, VariantChoice, program_at};
use crate::kit::error::{OpenError, ReadError};
use crate::kit::place::Place;
use crate::syntax::python::Problem;

/// Opens directories that have a `suite.toml` as suites, in any layout.
#[derive(Debug)]
pub struct CustomLoader {
    /// The facts that all tests of the run share.
    run: Arc<RunFacts>,
    /// The suites of `--gtest`.
    binaries: Vec<BinarySuite>,
}

impl CustomLoader {
    /// Creates the loader of a run.
    pub fn new(run: Arc<RunFacts>) -> Self {
        let mut binaries = Vec::new();
        for path in &run.options.suites.gtest {
            let binary = BinarySuite::new(&normalize(&run.root().join(path)));
            if !binaries.contains(&binary) {
                binaries.push(binary);
            }
        }
        Self { run, binaries }
    }

    /// Returns the names of the suites of `--gtest`.
    pub fn binary_names(&self) -> Vec<String> {
        let binaries = self.binaries.iter();
        binaries.map(|binary| binary.name.clone()).collect()
    }

    fn binary(&self, name: &str) -> Option<&BinarySuite> {
        self.binaries.iter().find(|binary| binary.name == name)
    }
}

/// Returns whether a file is among the tests of the custom suite in `dir`, if that is one. Neither path has links.
pub fn has_test_file(dir: &Path, file: &Path) -> bool {
    let Ok((
        Config {
            kind: CustomKind::Files {
                include, exclude, ..
            },
            dir: tests,
            ..
        },
        _,
    )) = config(&ReadRoot::default(), dir)
    else {
        return false;
    };
    let inside = file
        .strip_prefix(normalize(&dir.join(tests)))
        .ok()
        .and_then(Path::to_str);
    inside.is_some_and(|inside| include.is_match(inside) && !exclude.is_match(inside))
}

/// Returns the files below `tests` that are called `name` with or without an extension, relative to `tests`.
fn files_called(tests: &ReadRoot, name: &str) -> impl Iterator<Item = String> {
    let dir = Path::new(name).parent().unwrap_or(Path::new(""));
    let entries = tests.list(dir).into_iter().flatten().flatten();
    let files = entries.filter_map(|entry| {
        dir.join(entry.file_name())
            .into_os_string()
            .into_string()
            .ok()
    });
    files.filter(move |file| (file == name || stem(file) == name) && tests.join(file).is_file())
}

impl Loader for CustomLoader {
    fn recognizes(&self, dir: &Path, name: &str) -> bool {
        self.binary(name).is_some() || has_file(dir)
    }

    fn pattern(
        &self,
        dir: &Path,
        _: &str,
        Typed {
            path,
            inside,
            is_name,
        }: Typed<'_>,
    ) -> Option<Pattern> {
        if inside.is_empty() {
            return Some(Pattern::All);
        }
        // An invalid file is reported when the suite is opened.
        let (config, _) = config(self.run.root(), dir)
            .inspect_err(|error| log::debug!("paths select nothing: {error}"))
            .ok()?;
        let CustomKind::Files {
            include,
            exclude,
            keep_extensions,
        } = config.kind
        else {
            return None;
        };
        let tests = normalize(&dir.join(&config.dir));
        // A test's name may be the path of a directory, or of another test.
        let has_name = |file: String| {
            let name = if keep_extensions { &file } else { stem(&file) };
            name == inside && include.is_match(&file) && !exclude.is_match(&file)
        };
        if is_name
            && path.exists()
            && files_called(&self.run.root().at(&tests), inside).any(has_name)
        {
            return Some(Pattern::Exact(inside.to_owned()));
        }
        let Some(name) = path.strip_prefix(&tests).ok().and_then(Path::to_slashed) else {
            return tests.starts_with(path).then_some(Pattern::All);
        };
        let name = &*name;
        if path.is_file() {
            return Some(Pattern::Exact(
                if keep_extensions { name } else { stem(name) }.to_owned(),
            ));
        }
        path.is_dir().then(|| Pattern::from_path(name, true))
    }

    fn choose(&self, dir: PathBuf, name: &str) -> Result<Candidate<'_>, OpenError> {
        let binary = self.binary(name);
        let read = match binary {
            Some(binary) => binary.config(self.run.root())?,
            None => config(self.run.root(), &dir)?,
        };
        Ok(Candidate {
            name: name.to_owned(),
            dir: binary.map_or(dir, |binary| binary.dir().to_owned()),
            needs_build: read.0.needs_build(),
            also: None,
            open: Box::new(move |opening| {
                let opening = CustomOpening {
                    name: opening.name,
                    dir: &opening.dir,
                    root: self.run.root(),
                    run: &self.run,
                    reading: opening.reading,
                    is_whole: opening.is_whole,
                    has_directory: binary.is_none(),
                };
                opening.open(read)
            }),
        })
    }
}

/// Returns whether a directory has a [`FILE`]. One that cannot be read counts: opening the suite reports the error.
pub fn is_suite(dir: &Path, _name: &str) -> bool {
    dir.join(FILE).symlink_metadata().is_ok()
}

/// The file that makes a directory a custom suite.
pub const FILE: &str = "suite.toml";

/// Returns whether a directory has a [`FILE`], in the sense of [`is_there`].
pub fn has_file(dir: &Path) -> bool {
    is_there(&dir.join(FILE))
}

/// Returns whether a file exists. One that cannot be seen counts too, as does one that is not a readable file: reading it
/// will report the error.
pub fn is_there(file: &Path) -> bool {
    let absent = [ErrorKind::NotFound, ErrorKind::NotADirectory];
    file.symlink_metadata()
        .err()
        .is_none_or(|error| !absent.contains(&error.kind()))
}

/// Inputs for opening a custom suite.
pub struct CustomOpening<'a> {
    /// The facts that all tests of the run share.
    pub run: &'a Arc<RunFacts>,
    /// The suite's name.
    pub name: &'a str,
    /// The suite's directory.
    pub dir: &'a Place,
    /// The tree's root.
    pub root: &'a ReadRoot,
    /// The variables and variants for which expectations are read.
    pub reading: Reading<'a>,
    /// True if all tests of the suite were requested.
    pub is_whole: bool,
    /// False for a binary that is a suite by itself: its directory is that of a build.
    pub has_directory: bool,
}

impl CustomOpening<'_> {
    /// Returns the program for the first word of a command: the engine, a path, or a name that is looked up in PATH.
    ///
    /// # Errors
    /// A placeholder without a value.
    pub(crate) fn program(&self, word: &Template, places: &SuitePlaces) -> Result<Program, Hole> {
        match (word.only(), word.text()) {
            (Some(Hole::Shell), _) => return Ok(self.run.engine()),
            (_, Some(name)) if !name.contains(std::path::is_separator) => {
                return Ok(Program::Shell(Arg::Text(crate::kit::on_path(name))));
            }
            (_, Some(path)) => return Ok(program_at(self.root, path.as_ref())),
            _ => {}
        }
        let filled = word
            .fill(places)?
            .into_iter()
            .next()
            .unwrap_or(Arg::Text(String::new()));
        Ok(match filled {
            Arg::Path(_) | Arg::Embedded { .. } => {
                program_at(self.root, filled.resolve(self.root).as_ref())
            }
            other => Program::Shell(other),
        })
    }
}

/// Reads a suite's `suite.toml`. Returns its contents with the text.
///
/// # Errors
/// The file cannot be read, or is invalid.
pub fn config(root: &ReadRoot, dir: &Path) -> Result<(Config, String), OpenError> {
    let path = dir.join(FILE);
    let text = with_bytes_shown(&read(root, &path)?).into_owned();
    Ok((Config::read(shown(root, &path), &text)?, text))
}

fn shown<'a>(root: &Path, path: &'a Path) -> &'a Path {
    path.strip_prefix(root).unwrap_or(path)
}

impl CustomOpening<'_> {
    /// Opens the suite: finds its tests on disk or runs the program that lists them, and reads its expectations.
    ///
    /// # Errors
    /// An invalid file of the suite, a placeholder without a value, or a failure to list the tests.
    pub fn open(&self, (config, text): (Config, String)) -> Result<Opened, OpenError> {
        let file = self.dir.path().join(FILE);
        let refuse = |reason: String| OpenError::Suite {
            file: shown(self.root, &file).into(),
            reason,
        };
        let no_value = |hole| refuse(no_value_message(hole));
        let below = |path: &Path| Arg::below(self.root, &normalize(path));
        let test_dir = Place::new(self.root, &self.dir.path().join(&config.dir));
        if !test_dir.path().is_dir() {
            return Err(refuse(format!(
                "no such directory: {}",
                test_dir.path().display()
            )));
        }
        let mut places = SuitePlaces {
            root: self.root.clone(),
            suite: below(self.dir.path()),
            dir: below(test_dir.path()),
            build: self.run.build_of_suites().as_deref().map(below),
            shell: match self.run.engine() {
                Program::Shell(shell) => Some(shell),
                Program::Builtin => None,
            },
            program: None,
        };
        if let CustomKind::GoogleTest { program } = &config.kind {
            let filled = self.program(program, &places).map_err(no_value)?;
            places.program = match filled {
                Program::Shell(path) => Some(path),
                Program::Builtin => None,
            };
        }
        let command = self.command(&config.command, &places).map_err(no_value)?;
        let mut override_commands = Vec::new();
        for table in &config.overrides {
            let command = table.command.as_ref().map(|it| self.command(it, &places));
            override_commands.push(command.transpose().map_err(no_value)?);
        }

        let status = self.status()?;
        let naming = || Naming::Within(self.name.into());
        let setup = config
            .setup
            .clone()
            .map(|setup| self.setup(setup, &config, &places));
        let setup = setup.transpose().map_err(no_value)?;
        let service = self.service(&config, &places).map_err(no_value)?;
        let of_tests = |text: &str, command: &OneOrMany| {
            let at = command.texts.first().map_or(0, |word| word.span().start);
            let template = parse_command(text, command, SUITE_HOLES)?;
            let setup = self.setup(template, &config, &places);
            setup.map_err(|hole| Problem::new(at, no_value_message(hole)))
        };
        let tables = table::entries(
            shown(self.root, &file),
            &text,
            naming(),
            &config.expect,
            self.reading,
            &|command| of_tests(&text, command),
        );
        let tables = tables.map_err(|problem| problem.located(shown(self.root, &file), &text))?;
        let expect_file = self.expect_file(naming(), &of_tests)?;
        let own = [&tables]
            .into_iter()
            .chain(&expect_file)
            .flat_map(|file| &file.entries);
        let setups = setup
            .iter()
            .chain(own.filter_map(|entry| entry.settings.setup.as_ref()))
            .chain(service.as_ref().map(|service| &service.command))
            .cloned()
            .collect();
        let listing = find::TestListing {
            opening: self,
            config: &config,
            places: &places,
            test_dir: &test_dir,
        };
        let find::FoundTests {
            listed,
            disabled,
            mut warnings,
        } = listing.find(&refuse)?;
        warnings.extend_from_slice(&config.warnings);
        if !self.run.options.extra_flags.is_empty() && !config.command.has(Hole::Flags) {
            warnings.push(format!(
                "--extra-flags is ignored in {}: its command has no {{flags}}",
                self.name
            ));
        }
        if self.is_whole {
            let names = listed.iter().map(|test| test.name.as_str());
            let files = std::iter::once(&tables).chain(&expect_file);
            warnings.extend(files.flat_map(|file| file.unmatched(self.name, names.clone())));
        }
        let more = disabled
            .into_iter()
            .chain([tables])
            .chain(expect_file)
            .collect();
        // If the command passes the engine to another program, the engine is needed as well.
        let mut commands = std::iter::once(&command).chain(override_commands.iter().flatten());
        let engine = commands
            .any(|it| it.args.has(Hole::Shell))
            .then(|| self.run.engine());
        let suite = CustomSuite {
            probe: matches!(config.kind, CustomKind::GoogleTest { .. })
                .then_some("--gtest_list_tests"),
            variants: VariantChoice {
                only: if config.variants {
                    Vec::new()
                } else {
                    vec!["default".into()]
                },
                ..VariantChoice::default()
            },
            command,
            override_commands,
            engine,
            setup,
            service,
            setups,
            listed,
            has_directory: self.has_directory,
            run: Arc::clone(self.run),
            dir: self.dir.clone(),
            test_dir,
            config,
            places,
        };
        suite
            .check_settings(&text)
            .map_err(|problem| problem.located(shown(self.root, &file), &text))?;
        Ok(Opened {
            suite: Some(Box::new(Arc::new(suite))),
            status,
            more,
            warnings,
            ..Opened::default()
        })
    }

    /// Looks up the program of a command for tests.
    ///
    /// # Errors
    /// A placeholder without a value.
    fn command(&self, command: &Template, places: &SuitePlaces) -> Result<TestCommand, Hole> {
        let (first, args) = command.clone().split_first();
        // A placeholder of the suite that has no value here has none for any test.
        args.fill(places)?;
        let program = if first.varies_by_test() {
            TestProgram::OfTest(first)
        } else {
            TestProgram::Shared(self.program(&first, places)?)
        };
        Ok(TestCommand { program, args })
    }

    /// Returns a setup command with its placeholders filled.
    ///
    /// # Errors
    /// A placeholder without a value.
    fn setup(
        &self,
        command: Template,
        config: &Config,
        places: &SuitePlaces,
    ) -> Result<SetupCommand, Hole> {
        let (first, rest) = command.split_first();
        Ok(SetupCommand {
            program: self.program(&first, places)?,
            args: rest.fill(places)?,
            env: config.env.clone(),
            unset_env: config.unset_env.clone(),
            timeout: config.setup_timeout,
        })
    }

    /// Returns the suite's service with its placeholders filled, if it has one.
    ///
    /// # Errors
    /// A placeholder without a value.
    fn service(&self, config: &Config, places: &SuitePlaces) -> Result<Option<Service>, Hole> {
        let Some((template, ports)) = config.service.clone() else {
            return Ok(None);
        };
        let (first, _) = template.clone().split_first();
        let mut command = self.setup(template, config, places)?;
        // A server needs the libraries of its machine, so it is not sent as an engine is.
        if let Some(name) = first
            .text()
            .filter(|name| !name.contains(std::path::is_separator))
        {
            command.program = Program::Shell(Arg::Text(name.into()));
        }
        Ok(Some(Service {
            command,
            ports,
            file: None,
        }))
    }

    /// Reads `NAME.status`, if it exists. It uses the language of newer trees, even in an old tree.
    fn status(&self) -> Result<StatusFile, OpenError> {
        let path = self.dir.path().join(format!("{}.status", self.name));
        let reading = Reading {
            vocabulary: Vocabulary::Modern,
            syntax: Syntax::Python,
            keywords: None,
            ..self.reading
        };
        match text_if_there(self.root, &path)? {
            Some(text) => Ok(StatusFile::read(shown(self.root, &path), &text, reading)?),
            None => Ok(StatusFile::default()),
        }
    }

    /// Reads `NAME.expect.toml`, if it exists. `setup` reads a setup command in a text.
    fn expect_file(
        &self,
        naming: Naming,
        setup: &dyn Fn(&str, &OneOrMany) -> Result<SetupCommand, Problem>,
    ) -> Result<Option<EntryFile>, OpenError> {
        let path = self.dir.path().join(format!("{}.expect.toml", self.name));
        let Some(text) = text_if_there(self.root, &path)? else {
            return Ok(None);
        };
        let setup = |command: &OneOrMany| setup(&text, command);
        Ok(Some(table::read(
            shown(self.root, &path),
            &text,
            naming,
            self.reading,
            &setup,
        )?))
    }
}

fn text_if_there(root: &ReadRoot, path: &Path) -> Result<Option<String>, OpenError> {
    let bytes = root.read_if_there(path).map_err(ReadError::at(path))?;
    Ok(bytes.map(|bytes| with_bytes_shown(&bytes).into_owned()))
}
