//! A suite that its own `suite.toml` describes.

use flotilla_messages::{Arg, Program, SetupCommand};

use super::config::Config;
use super::custom_test::CustomTest;
use super::places::SuitePlaces;
use super::template::Template;
use crate::kind::{Bound, EMPTY, TestKey, VariantChoice};
use crate::kit::place::Place;

/// A suite that its own `suite.toml` describes.
#[derive(Debug)]
pub struct CustomSuite {
    /// The contents of the `suite.toml`.
    pub config: Config,
    /// The values of placeholders that all tests share.
    pub places: SuitePlaces,
    /// The suite's directory.
    pub dir: Place,
    /// The directory of the tests.
    pub test_dir: Place,
    /// The tests; a [`TestKey`] is an index into them.
    pub listed: Vec<CustomTest>,
    /// The words of the command after the program.
    pub args: Template,
    /// The program that runs the tests, unless each test has its own.
    pub program: Program,
    /// The program, if each test has its own: it is the test's file, or lies beside it.
    pub program_of_test: Option<Template>,
    /// The engine, if the program runs it.
    pub engine: Option<Program>,
    /// The argument with which the program shows on another machine that it runs, if there is one.
    pub probe: Option<&'static str>,
    /// The command that prepares a machine for the tests, unless a test has its own.
    pub setup: Option<SetupCommand>,
    /// All setup commands of the suite.
    pub setups: Vec<SetupCommand>,
    /// The variants that the tests run in.
    pub variants: VariantChoice,
    /// True for a predictable build.
    pub on_predictable_build: bool,
}

impl CustomSuite {
    /// Returns the test with this key.
    pub fn test(&self, key: TestKey) -> Option<&CustomTest> {
        self.listed.get(usize::try_from(key.0).ok()?)
    }

    /// Checks that the commands mean the same on another machine, as far as their words show.
    ///
    /// # Errors
    /// A path of this machine in a command.
    pub fn check_portable(&self) -> Result<(), Bound> {
        let outside = |arg: &Arg| match arg {
            // The engine is sent to the other machine, but its path is adapted only where it is the program of a
            // command.
            Arg::Text(path) if Some(arg) == self.places.shell.as_ref() => {
                Some(Bound::Argument(path.clone()))
            }
            _ => None,
        };
        let filled = self.args.fill(&self.places).unwrap_or_default();
        let of_setups = self.setups.iter().flat_map(|setup| &setup.args);
        filled
            .iter()
            .chain(of_setups)
            .find_map(outside)
            .map_or(Ok(()), Err)
    }

    /// Returns the argument with which a program shows that it runs. For the engine it is an empty file; another
    /// program may do anything with such a file.
    pub fn probe(&self, program: &Program) -> Option<&'static str> {
        let is_shell =
            matches!(program, Program::Shell(path) if self.places.shell.as_ref() == Some(path));
        if is_shell { Some(EMPTY) } else { self.probe }
    }
}
