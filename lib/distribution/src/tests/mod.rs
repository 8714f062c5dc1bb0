//! Tests of the whole decision, on projects in temporary directories.

mod generated;
mod layouts;

use std::path::{Path, PathBuf};

use flotilla_suites::{InputScope, PeerInputs, PeerProgram, ProgramRole};

use super::*;

/// Stands in for git and for the suites.
#[derive(Default)]
struct FakeCheckout {
    root: PathBuf,
    /// The places that git ignores.
    ignored: Vec<PathBuf>,
    /// The places of the tracked files.
    tracked: Vec<PathBuf>,
    is_git_broken: bool,
    has_no_repository: bool,
    /// The place of the only test, if exclusions must not match it.
    test: Option<PathBuf>,
}

impl FakeCheckout {
    fn list(&self, places: &[PathBuf], entries: &[&str]) -> Result<Vec<PathBuf>, GitFailure> {
        if self.is_git_broken {
            return Err(GitFailure("git: broken".into()));
        }
        let is_asked = |place: &&PathBuf| {
            entries.is_empty() || entries.iter().any(|entry| place.starts_with(entry))
        };
        let places = places.iter().filter(is_asked);
        Ok(places.map(|place| self.root.join(place)).collect())
    }
}

impl CheckoutQueries for FakeCheckout {
    fn ignored(&self, _: &Path) -> Result<Option<Vec<PathBuf>>, GitFailure> {
        let paths = self.list(&self.ignored, &[])?;
        Ok((!self.has_no_repository).then_some(paths))
    }

    fn tracked(&self, entries: &[&str]) -> Result<Vec<PathBuf>, GitFailure> {
        self.list(&self.tracked, entries)
    }

    fn find_test_file(
        &self,
        _: u32,
        _: &str,
        is_wanted: &dyn Fn(&Path) -> bool,
    ) -> Option<PathBuf> {
        Some(self.root.join(self.test.as_ref()?)).filter(|test| is_wanted(test))
    }
}

/// Returns the needs of a `suite.toml` whose command starts `engine`.
fn needs(root: &Path, engine: &str) -> PeerInputs {
    let program = PeerProgram {
        role: ProgramRole::Main,
        files: [root.join(engine)].into(),
        ..PeerProgram::default()
    };
    PeerInputs {
        scope: InputScope::Project,
        outdirs: ["out".into()].into(),
        programs: [(root.join(engine), program)].into(),
        native: true,
        ..PeerInputs::default()
    }
}
