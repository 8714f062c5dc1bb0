//! Tests of the whole decision, on projects in temporary directories.

mod generated;
mod layouts;

use std::path::{Path, PathBuf};

use flotilla_os::git::GitFile;
use flotilla_suites::{InputScope, PeerInputs, PeerProgram, ProgramRole};

use super::*;
use crate::relative_paths::{is_never_sent, typed_children};

/// Stands in for git and for the suites.
#[derive(Default)]
struct FakeCheckout {
    root: PathBuf,
    /// The relative paths that git ignores.
    ignored: Vec<PathBuf>,
    /// The relative paths of the tracked files.
    tracked: Vec<PathBuf>,
    is_git_broken: bool,
    has_no_repository: bool,
    /// The relative path of the only test, if exclusions must not match it.
    test: Option<PathBuf>,
}

impl CheckoutQueries for FakeCheckout {
    fn files(&self, dir: &Path) -> Result<Option<Vec<GitFile>>, GitFailure> {
        if self.is_git_broken {
            return Err(GitFailure("git: broken".into()));
        }
        if self.has_no_repository || dir != self.root {
            return Ok(None);
        }
        let file = |path: &PathBuf, is_tracked| GitFile {
            path: path.clone(),
            is_tracked,
        };
        let mut files = Vec::from_iter(self.tracked.iter().map(|path| file(path, true)));
        let mut pending = vec![PathBuf::new()];
        while let Some(dir) = pending.pop() {
            for (rel_path, kind) in typed_children(&self.root, &dir) {
                if is_never_sent(&rel_path)
                    || self
                        .ignored
                        .iter()
                        .any(|ignored| rel_path.starts_with(ignored))
                {
                    continue;
                }
                if kind.is_dir() {
                    pending.push(rel_path);
                } else if !self.tracked.contains(&rel_path) {
                    files.push(file(&rel_path, false));
                }
            }
        }
        Ok(Some(files))
    }

    fn test_files(&self, _: u32, _: &str, is_wanted: &dyn Fn(&Path) -> bool) -> Vec<PathBuf> {
        let tests = self.test.iter().map(|test| self.root.join(test));
        tests.filter(|test| is_wanted(test)).collect()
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
