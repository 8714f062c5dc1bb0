//! Opens a custom suite: finds its program and its tests, and reads its expectations.

use std::path::Path;
use std::sync::Arc;

use flotilla_messages::case::normalize;
use flotilla_messages::{Arg, Program, SetupCommand, with_bytes_shown};
use flotilla_os::ReadRoot;

use super::config::{Config, CustomKind, SUITE_HOLES};
use super::opening::{CustomOpening, FILE};
use super::places::{SuitePlaces, no_value_message};
use super::suite::CustomSuite;
use super::template::{Hole, Template};
use super::{find, words};
use crate::expectations::table::OneOrMany;
use crate::expectations::{EntryFile, Naming, Reading, StatusFile, Syntax, Vocabulary, table};
use crate::files::read;
use crate::kind::{Opened, VariantChoice};
use crate::kit::error::OpenError;
use crate::kit::error::ReadError;
use crate::kit::place::Place;
use crate::syntax::python::Problem;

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
            build: self.run.program_dir().as_deref().map(below),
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
        let (first, args) = config.command.clone().split_first();
        let program = match first.varies_by_test() {
            true => None,
            false => Some(self.program(&first, &places).map_err(no_value)?),
        };
        // A placeholder of the suite that has no value here has none for any test.
        args.fill(&places).map_err(no_value)?;

        let status = self.status()?;
        let naming = || Naming::Within(self.name.into());
        let setup = config
            .setup
            .clone()
            .map(|setup| self.setup(setup, &config, &places));
        let setup = setup.transpose().map_err(no_value)?;
        let of_tests = |text: &str, command: &OneOrMany| {
            let at = command.texts.first().map_or(0, |word| word.span().start);
            let template = words::command(text, command, SUITE_HOLES)?;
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
        let engine = args.has(Hole::Shell).then(|| self.run.engine());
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
            program_of_test: program.is_none().then_some(first),
            program: program.unwrap_or(Program::Builtin),
            engine,
            setup,
            setups,
            listed,
            on_predictable_build: self.run.build.is_predictable,
            dir: self.dir.clone(),
            test_dir,
            config,
            places,
            args,
        };
        Ok(Opened {
            suite: Some(Box::new(Arc::new(suite))),
            status,
            more,
            warnings,
            ..Opened::default()
        })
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
