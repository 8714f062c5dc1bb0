//! The files of a store: their names, and how they are written and found.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use flotilla_messages::inputs::Digest;
use flotilla_os::is_damage;
use rayon::prelude::*;

use super::ledger::Unit;
use super::packed::{self, BlobList};
use crate::digest_of;
use crate::disk::{DiskError, create_directory, remove_file};

/// The directory of packs.
pub(super) const PACKS: &str = "packs";

/// A file without its final name. It is removed when dropped, unless it is kept.
#[derive(Debug)]
pub(super) struct Incoming {
    file: File,
    path: PathBuf,
    kept: bool,
}

impl Incoming {
    pub fn create(path: PathBuf) -> Result<Self, DiskError> {
        // Nobody may write to a blob, not even its owner by mistake.
        let opened = OpenOptions::new()
            .write(true)
            .create_new(true)
            .mode(0o400)
            .open(&path);
        let file = opened.map_err(DiskError::at("write", &path))?;
        Ok(Self {
            file,
            path,
            kept: false,
        })
    }

    pub fn write(&mut self, bytes: &[u8]) -> Result<(), DiskError> {
        self.file
            .write_all(bytes)
            .map_err(DiskError::at("write", &self.path))
    }

    pub fn keep(mut self, path: &Path) -> Result<(), DiskError> {
        let mut renamed = fs::rename(&self.path, path);
        if let (Err(error), Some(parent)) = (&renamed, path.parent())
            && error.kind() == io::ErrorKind::NotFound
        {
            create_directory(parent)?;
            renamed = fs::rename(&self.path, path);
        }
        self.kept = renamed.is_ok();
        renamed.map_err(DiskError::at("write", path))
    }
}

impl Drop for Incoming {
    fn drop(&mut self) {
        // If the file stays, the next start removes it.
        if !self.kept
            && let Err(error) = remove_file(&self.path)
        {
            log::debug!("{error}");
        }
    }
}

pub(super) fn path(dir: &Path, unit: Unit) -> PathBuf {
    match unit {
        Unit::Pack(name) => dir.join(PACKS).join(name.to_string()),
        Unit::Blob(digest) => {
            let text = digest.to_string();
            let (first, rest) = text.split_at(2);
            dir.join(first).join(rest)
        }
    }
}

/// A pack file that was found at the start.
pub(super) struct Indexed {
    pub path: PathBuf,
    pub name: Digest,
    pub size: u64,
    pub used: i64,
    /// The blobs in the pack; `None` if it is damaged.
    pub list: Option<BlobList>,
}

/// Finds the packs in a directory and reads their lists. Damage to the data after a list is found when the pack is
/// read.
pub(super) fn packs(dir: &Path) -> Result<Vec<Indexed>, DiskError> {
    let index = |(path, name): (PathBuf, Digest)| {
        let io = |error| DiskError::at("read", &path)(error);
        let mut file = File::open(&path).map_err(io)?;
        let meta = file.metadata().map_err(io)?;
        let list = match packed::list(&mut file) {
            Err(error) if is_damage(&error) => None,
            list => list.map_err(io)?,
        };
        Ok(Indexed {
            size: meta.size(),
            used: mtime(&meta),
            path,
            name,
            list,
        })
    };
    pack_names(dir)?.into_par_iter().map(index).collect()
}

/// Returns the paths and names of the packs in a directory.
pub(super) fn pack_names(dir: &Path) -> Result<Vec<(PathBuf, Digest)>, DiskError> {
    let mut found = Vec::new();
    for entry in fs::read_dir(dir).map_err(DiskError::at("read", dir))? {
        let path = entry.map_err(DiskError::at("read", dir))?.path();
        match path
            .file_name()
            .and_then(|name| name.to_str()?.parse::<Digest>().ok())
        {
            Some(name) => found.push((path, name)),
            None => log::warn!("ignoring {}, which is not a pack", path.display()),
        }
    }
    Ok(found)
}

fn mtime(meta: &fs::Metadata) -> i64 {
    flotilla_os::nanoseconds(meta.mtime(), meta.mtime_nsec())
}

/// Finds the blobs whose digests begin with this byte. Returns digest, size in bytes and time of last use.
pub(super) fn index(dir: &Path, first: u8) -> Result<Vec<(Digest, u64, i64)>, DiskError> {
    let first = format!("{first:02x}");
    let dir = dir.join(&first);
    let entries = match fs::read_dir(&dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.map_err(DiskError::at("read", &dir))?,
    };
    let mut blobs = Vec::new();
    for entry in entries {
        let entry = entry.map_err(DiskError::at("read", &dir))?;
        let name = entry.file_name();
        let digest = name
            .to_str()
            .and_then(|rest| format!("{first}{rest}").parse().ok());
        let meta = match entry.metadata() {
            // The process that has the store open has just evicted it.
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            meta => meta.map_err(DiskError::at("read", &entry.path()))?,
        };
        match digest {
            Some(digest) if meta.is_file() => {
                blobs.push((digest, meta.size(), mtime(&meta)));
            }
            _ => log::warn!("ignoring {}, which is not a blob", entry.path().display()),
        }
    }
    Ok(blobs)
}

/// Reads the whole file of a unit, and returns whether it matches its name.
pub(super) fn is_intact(dir: &Path, unit: Unit) -> io::Result<bool> {
    let mut file = File::open(path(dir, unit))?;
    Ok(match unit {
        Unit::Blob(digest) => digest_of(&file)? == digest,
        Unit::Pack(name) => packed::load(&mut file, &name)?.is_some(),
    })
}

/// Saves the time of the last use of a unit.
pub(super) fn set_used(dir: &Path, unit: Unit, used: i64) {
    let path = path(dir, unit);
    let time = UNIX_EPOCH + Duration::from_nanos(used.try_into().unwrap_or(0));
    // A failure only makes the choice of what to evict worse.
    if let Err(error) = File::open(&path).and_then(|file| file.set_modified(time)) {
        log::debug!("cannot record the use of {}: {error}", path.display());
    }
}
