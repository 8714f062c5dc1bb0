//! Values of placeholders that all tests of a suite share.

use std::path::Path;

use flotilla_messages::Arg;
use flotilla_os::ReadRoot;

use super::template::{Hole, Values};

/// Values of placeholders that all tests of a suite share.
#[derive(Clone, Debug)]
pub struct SuitePlaces {
    /// The tree's root.
    pub root: ReadRoot,
    /// The suite's directory.
    pub suite: Arg,
    /// The directory of the tests.
    pub dir: Arg,
    /// The directory of the build's programs, if there is a build.
    pub build: Option<Arg>,
    /// The engine. The built-in shell has no path.
    pub shell: Option<Arg>,
    /// The suite's `program`, in GoogleTest suites.
    pub program: Option<Arg>,
}

impl Values for SuitePlaces {
    fn root(&self) -> &Path {
        &self.root
    }

    fn list(&self, _: Hole) -> Vec<Arg> {
        Vec::new()
    }

    fn one(&self, hole: Hole) -> Option<Arg> {
        match hole {
            Hole::Shell => self.shell.clone(),
            Hole::Program => self.program.clone(),
            Hole::Root => Some(Arg::Path(String::new())),
            Hole::Suite => Some(self.suite.clone()),
            Hole::Dir => Some(self.dir.clone()),
            Hole::Build => self.build.clone(),
            // Only a test has values for these. An empty value suffices to check the other placeholders.
            Hole::File | Hole::Name | Hole::Seed | Hole::Flags | Hole::Files => {
                Some(Arg::Text(String::new()))
            }
        }
    }
}

/// Returns the message for a placeholder without a value.
pub(crate) fn no_value_message(hole: Hole) -> String {
    let why = match hole {
        Hole::Shell => {
            "the built-in shell is not a file that other programs can run; choose an engine with --shell"
        }
        Hole::Build => "there is no build; choose one with --outdir",
        _ => "there is none",
    };
    format!("{{{}}} has no value: {why}", hole.name())
}
