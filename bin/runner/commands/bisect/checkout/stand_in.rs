//! Stand-ins for the submodules that an old commit has and the starting commit lacks.
//!
//! git keeps the repository of a removed or renamed submodule in `.git/modules`. A stand-in is a new repository that borrows
//! its objects, so that neither it nor the user's settings are changed, and nothing is fetched.

use std::collections::HashMap;
use std::path::{Path, PathBuf};

use super::super::error::BisectError;
use super::super::git::{Repository, records, to_path};

/// The file by which a stand-in is known, relative to its top. It has the path of the repository that it borrows from.
const MARKER: &str = ".git/runner-stand-in";

/// Whether a directory is a stand-in, and so has nothing of the user.
pub fn is_stand_in(top: &Path) -> bool {
    top.join(MARKER).is_file()
}

/// A submodule, as `.gitmodules` describes it.
pub struct Declared {
    /// Its name, which stays the same if it is moved.
    pub name: String,
    /// Whether `git submodule update` would check it out, that is, its setting `update` is not `none`.
    pub is_wanted: bool,
}

impl Declared {
    /// Looks up the submodule that a commit has at a path. If `.gitmodules` lacks it, its name is its path.
    pub fn find(parent: &Repository, commit: &str, path: &Path) -> Self {
        let file = format!("{commit}:.gitmodules");
        let listing = parent.run(["config", "--blob", &file, "--list", "-z"]);
        let mut settings = HashMap::new();
        let mut name = path.to_string_lossy().into_owned();
        for record in records(&listing.unwrap_or_default()) {
            let record = String::from_utf8_lossy(record);
            let (key, value) = record.split_once('\n').unwrap_or_default();
            if let Some(rest) = key.strip_prefix("submodule.")
                && let Some(declared) = rest.strip_suffix(".path")
                && Path::new(value) == path
            {
                declared.clone_into(&mut name);
            }
            settings.insert(key.to_owned(), value.to_owned());
        }
        let key = format!("submodule.{name}.update");
        let update = parent.setting(&key).or_else(|| settings.remove(&key));
        Self {
            name,
            is_wanted: update.as_deref() != Some("none"),
        }
    }

    /// Creates a stand-in at the submodule's path, with nothing checked out. Returns `None` if git keeps no repository of
    /// the submodule. `commit` is any commit of it.
    pub fn create_stand_in(
        &self,
        parent: &Repository,
        path: &Path,
        commit: &str,
    ) -> Result<Option<Repository>, BisectError> {
        let Some(source) = self.kept_repository(parent)? else {
            return Ok(None);
        };
        parent.create_nested(path, commit)?;
        let top = parent.top.join(path);
        write_path(&top.join(MARKER), &source)?;
        let alternates = top.join(".git/objects/info/alternates");
        write_path(&alternates, &source.join("objects"))?;
        Ok(parent.nested(path))
    }

    fn kept_repository(&self, parent: &Repository) -> Result<Option<PathBuf>, BisectError> {
        // A worktree has submodules of its own, but those of the main checkout serve as well.
        let mut git_dirs = vec![parent.git_dir.clone(), parent.common_dir()?];
        if let Ok(source) = flotilla_os::read(&parent.top.join(MARKER)) {
            git_dirs.push(to_path(&source));
        }
        for git_dir in git_dirs {
            let kept = git_dir.join("modules").join(&self.name);
            if kept.join("objects").is_dir() {
                return Ok(Some(kept));
            }
        }
        Ok(None)
    }
}

fn write_path(file: &Path, path: &Path) -> Result<(), BisectError> {
    let bytes = path.as_os_str().as_encoded_bytes();
    flotilla_os::replace(file, bytes).map_err(BisectError::at("write", file))
}
