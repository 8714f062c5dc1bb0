//! Inputs that another machine cannot have: links that lead out of the root, pipes, sockets and devices.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use flotilla_messages::TestCase;
use flotilla_messages::case::named_files;

/// What was left out of a tree. The tests that name it are not sent either.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UnsentInputs {
    /// The reason for each place.
    pub(super) reasons: BTreeMap<PathBuf, String>,
    /// The places of inputs from elsewhere. They are in the tree even if the way to them is a link here.
    pub(super) placed: Vec<PathBuf>,
}

impl UnsentInputs {
    /// Returns why this test cannot run on a peer. Only the files that its case names are known.
    pub fn bars(&self, case: &TestCase) -> Option<&str> {
        if self.reasons.is_empty() {
            return None;
        }
        named_files(case).find_map(|file| self.reason(Path::new(file)))
    }

    /// Returns why this place, or a link on the way to it, was left out.
    pub(super) fn reason(&self, place: &Path) -> Option<&str> {
        let reason = place
            .ancestors()
            .find_map(|above| self.reasons.get(above))?;
        (!self.placed.iter().any(|placed| place.starts_with(placed))).then_some(reason)
    }

    /// Returns one line for the user, if anything was left out.
    pub fn notice(&self) -> Option<String> {
        let mut reasons = self.reasons.keys().filter_map(|place| self.reason(place));
        let first = reasons.next()?;
        Some(match reasons.count() {
            0 => format!("{first}; peers get no test that names it"),
            more => format!(
                "{first}; peers get no test that names it, and the same holds for {more} more of the inputs"
            ),
        })
    }
}
