//! One `runner.toml`: the user's, or that of a tree.

use std::fs::{File, Metadata};
use std::io::{self, Read};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use flotilla_actors::kit::other_owner;
use flotilla_roots::ReadRoot;
use toml::{Table, Value};

use crate::options::{ConfigError, parse};
use crate::runner::credentials;
use crate::runner::owners::owner;
use crate::runner::settings::Settings;

/// The maximum size of the file in bytes.
const MAX_BYTES: u64 = 1 << 20;

/// A valid file.
pub struct ConfigFile {
    /// Where it is.
    pub path: PathBuf,
    /// Its settings, without the profiles.
    pub settings: Table,
    /// Its profiles, by name.
    pub profiles: Table,
    /// Whether it is the user's, closed to others, and not a link to some other private file.
    pub private: bool,
}

impl ConfigFile {
    /// Reads a file, if there is one. With `way_out`, which is advice for the error, it must belong to the user or root.
    ///
    /// # Errors
    /// [`ConfigError`] if it cannot be read, is another user's, or is invalid.
    pub fn read(
        root: &ReadRoot,
        path: PathBuf,
        way_out: Option<&'static str>,
    ) -> Result<Option<Self>, ConfigError> {
        let unreadable = |source| ConfigError::Read {
            path: path.clone(),
            source,
        };
        let opened = open(root, &path);
        // The owner of what was opened counts as well: the name may lead to another file by now.
        let of_opened = || other_owner(&opened.as_ref().ok()?.as_ref()?.1);
        if let Some(way_out) = way_out
            && let Some(uid) = owner(&path).or_else(of_opened)
        {
            return Err(ConfigError::OtherOwner { path, uid, way_out });
        }
        let Some((file, found)) = opened.map_err(unreadable)? else {
            return Ok(None);
        };
        let text = io::read_to_string(file.take(MAX_BYTES)).map_err(unreadable)?;
        let (typed, mut settings) = parse::<Settings>(&path, &text).map_err(|error| {
            if credentials::are_in(&text) {
                credentials::without_values(error)
            } else {
                error
            }
        })?;
        let checked = std::iter::once(&typed)
            .chain(typed.profiles.settings())
            .try_for_each(Settings::check);
        checked.map_err(|detail| ConfigError::Content {
            path: path.clone(),
            detail: detail.into(),
        })?;
        let profiles = match settings.remove("profile") {
            Some(Value::Table(profiles)) => profiles,
            _ => Table::new(),
        };
        let is_closed = matches!(found.mode() & 0o777, 0o600 | 0o400);
        let private = is_closed && other_owner(&found).is_none() && !path.is_symlink();
        Ok(Some(Self {
            path,
            settings,
            profiles,
            private,
        }))
    }

    /// Whether the file, with this profile, switches the sandbox on.
    pub fn asks_for_sandbox(&self, profile: Option<&str>) -> bool {
        let of_profile = profile.and_then(|name| self.profiles.get(name)?.get("sandbox"));
        [of_profile, self.settings.get("sandbox")]
            .into_iter()
            .flatten()
            .any(|it| it.as_bool() == Some(true))
    }
}

/// Opens a small regular file. A pipe or a device in its place neither blocks nor fills the memory.
fn open(root: &ReadRoot, path: &Path) -> io::Result<Option<(File, Metadata)>> {
    let is_missing = |error: &io::Error| {
        matches!(
            error.kind(),
            io::ErrorKind::NotFound | io::ErrorKind::NotADirectory
        )
    };
    let file = match root.open_any(path) {
        Err(error) if is_missing(&error) && !path.is_symlink() => return Ok(None),
        opened => opened?,
    };
    let found = file.metadata()?;
    if !found.is_file() || found.len() > MAX_BYTES {
        return Err(io::Error::other("not a regular file of at most 1 MiB"));
    }
    Ok(Some((file, found)))
}
