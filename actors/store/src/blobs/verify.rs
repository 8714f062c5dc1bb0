//! Verifies a whole store.

use std::path::Path;
use std::{fs, io};

use rayon::prelude::*;

use super::error::BlobError;
use super::files::{PACKS, index, is_intact, pack_names, path};
use super::ledger::Unit;
use crate::damage::{Findings, is_damage};

/// Reads all files of the store in this directory, on all cores, and removes the damaged ones.
///
/// Another process may have the store open: files never change once they have a name, and blobs whose file is gone are
/// requested again.
///
/// # Errors
/// An error of the system. A missing store is an empty one.
pub fn verify_store(dir: &Path) -> Result<Findings, BlobError> {
    let mut units = Vec::new();
    for first in 0..=u8::MAX {
        units.extend(
            index(dir, first)?
                .into_iter()
                .map(|(digest, ..)| Unit::Blob(digest)),
        );
    }
    if dir.join(PACKS).exists() {
        units.extend(
            pack_names(&dir.join(PACKS))?
                .into_iter()
                .map(|(_, name)| Unit::Pack(name)),
        );
    }
    units.sort_unstable();
    let is_gone = |error: &io::Error| error.kind() == io::ErrorKind::NotFound;
    let damaged = units.par_iter().filter_map(|unit| {
        let path = path(dir, *unit);
        match is_intact(dir, *unit) {
            Ok(true) => None,
            Err(error) if is_gone(&error) => None,
            Err(error) if !is_damage(&error) => Some(Err(BlobError::io("read", path)(error))),
            _ => Some(match fs::remove_file(&path) {
                Err(error) if !is_gone(&error) => Err(BlobError::io("remove", path)(error)),
                _ => Ok(path),
            }),
        }
    });
    Ok(Findings {
        files: units.len(),
        damaged: damaged.collect::<Result<_, _>>()?,
    })
}
