//! A checksummed format for internal files that can be regenerated, so that a truncated or damaged
//! file is detected and ignored. The numbers are sizes in bytes.
//!
//! ```text
//! magic 8 | body | BLAKE3 digest of everything before it 32
//! ```

use std::io;
use std::path::Path;

use flotilla_messages::inputs::Digest;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::ReadRoot;

/// The first bytes of such a file. They identify the format, and the last one its version.
pub type Magic = [u8; 8];

/// The maximum file size in bytes, enough to list a million paths of 200 bytes each.
const MAX_BYTES: u64 = 512 << 20;

/// Returns the file's body, or `None` if the file is missing or unusable. An unusable file is
/// logged, unless it only has another version, as is normal after an upgrade.
pub fn read(path: &Path, magic: &Magic) -> Option<Vec<u8>> {
    let unusable = |why: &str| {
        log::info!(
            "ignoring {}, which will be rewritten: {why}",
            path.display()
        );
        None
    };
    let mut bytes = match ReadRoot::default().with_limit(MAX_BYTES >> 20).read(path) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return None,
        Err(error) => return unusable(&error.to_string()),
    };
    let [format @ .., _version] = magic;
    if !bytes.starts_with(format) {
        return unusable("it was written by another program");
    }
    let Some((checksummed, checksum)) = bytes.split_last_chunk::<{ Digest::SIZE }>() else {
        return unusable("it is truncated");
    };
    if checksummed.len() < magic.len() || Digest::from_content(checksummed).0 != *checksum {
        return unusable("it is damaged");
    }
    if !bytes.starts_with(magic) {
        log::debug!("ignoring {}, which has another version", path.display());
        return None;
    }
    bytes.truncate(checksummed.len());
    bytes.drain(..magic.len());
    Some(bytes)
}

/// Writes the whole file, replacing an existing one atomically.
///
/// The file is not synced: after a power failure it may be damaged, which [`read`] detects.
///
/// # Errors
/// The file or its directory cannot be written.
pub fn write(path: &Path, magic: &Magic, body: &[u8]) -> io::Result<()> {
    let mut bytes = [magic, body].concat();
    bytes.extend(Digest::from_content(&bytes).0);
    if bytes.len() as u64 > crate::machine::max_file_size() {
        return Err(io::ErrorKind::FileTooLarge.into());
    }
    crate::create_dirs(path.parent().unwrap_or(path))?;
    crate::replace(path, &bytes)
}

/// Reads a value that was [saved](save). Returns `None` if the file is missing or unusable.
pub fn load<T: DeserializeOwned>(path: &Path, magic: &Magic) -> Option<T> {
    postcard::from_bytes(&read(path, magic)?).ok()
}

/// [Writes](write()) a value. The encoding has no field names, so a change to the value's type needs a
/// new version in `magic`.
///
/// # Errors
/// The file or its directory cannot be written.
pub fn save(path: &Path, magic: &Magic, value: &impl Serialize) -> io::Result<()> {
    write(
        path,
        magic,
        &postcard::to_vec(value).map_err(io::Error::other)?,
    )
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    const MAGIC: Magic = *b"FLTEST\0\x01";

    #[test]
    fn a_body_comes_back_and_no_damage_does() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file");
        assert_eq!(read(&path, &MAGIC), None);
        write(&path, &MAGIC, b"body").unwrap();
        assert_eq!(read(&path, &MAGIC).as_deref(), Some(&b"body"[..]));
        assert_eq!(read(&path, b"FLTEST\0\x02"), None);
        let whole = fs::read(&path).unwrap();
        for at in 0..whole.len() {
            let mut flipped = whole.clone();
            flipped[at] ^= 0x10;
            fs::write(&path, flipped).unwrap();
            assert_eq!(read(&path, &MAGIC), None, "flipped at {at}");
            fs::write(&path, &whole[..at]).unwrap();
            assert_eq!(read(&path, &MAGIC), None, "cut at {at}");
        }
        assert_eq!(
            fs::read_dir(dir.path()).unwrap().count(),
            1,
            "nothing else is left"
        );
    }
}
