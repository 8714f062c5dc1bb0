//! Inputs for opening a custom suite.

use std::io::ErrorKind;
use std::path::Path;

use flotilla_messages::case::normalize;
use flotilla_messages::{Arg, Program};
use flotilla_os::ReadRoot;

use super::places::SuitePlaces;
use super::template::{Hole, Template};
use crate::expectations::Reading;
use crate::kind::RunFacts;
use crate::kit::place::Place;

/// The file that makes a directory a custom suite.
pub const FILE: &str = "suite.toml";

/// Returns whether a directory has a [`FILE`]. One that cannot be seen counts too, as does one that is not a readable
/// file: reading it will report the error.
pub fn has_file(dir: &Path) -> bool {
    let absent = [ErrorKind::NotFound, ErrorKind::NotADirectory];
    dir.join(FILE)
        .symlink_metadata()
        .err()
        .is_none_or(|error| !absent.contains(&error.kind()))
}

/// Inputs for opening a custom suite.
pub struct CustomOpening<'a> {
    /// The facts that all tests of the run share.
    pub run: &'a RunFacts,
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
}

impl CustomOpening<'_> {
    /// Returns the program for the first word of a command: the engine, a path, or a name that is looked up in PATH.
    ///
    /// # Errors
    /// A placeholder without a value.
    pub(crate) fn program(&self, word: &Template, places: &SuitePlaces) -> Result<Program, Hole> {
        match (word.only(), word.text()) {
            (Some(Hole::Shell), _) => return Ok(self.run.engine()),
            (_, Some(name)) if !name.contains('/') => {
                return Ok(Program::Shell(Arg::Text(crate::kit::search_path::on_path(
                    name,
                ))));
            }
            (_, Some(path)) => {
                return Ok(Program::Shell(Arg::below(
                    self.root,
                    &normalize(&self.root.join(path)),
                )));
            }
            _ => {}
        }
        let filled = word
            .fill(places)?
            .into_iter()
            .next()
            .unwrap_or(Arg::Text(String::new()));
        Ok(Program::Shell(match filled {
            Arg::Embedded { .. } => Arg::below(self.root, Path::new(&filled.resolve(self.root))),
            other => other,
        }))
    }
}
