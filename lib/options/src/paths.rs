//! Options that hold several paths.

use std::path::PathBuf;

use serde::{Deserialize, Deserializer};

#[derive(Deserialize)]
#[serde(untagged, expecting = "expected a path or a list of paths")]
enum Written {
    One(PathBuf),
    Many(Vec<PathBuf>),
}

/// Deserializes a list of paths, for serde's `deserialize_with`. A single path needs no brackets.
///
/// # Errors
/// The value is neither a string nor a list of strings.
pub fn path_list<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<PathBuf>, D::Error> {
    Ok(match Written::deserialize(from)? {
        Written::One(path) => vec![path],
        Written::Many(paths) => paths,
    })
}
