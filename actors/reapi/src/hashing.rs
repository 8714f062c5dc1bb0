//! The server's digest function, and a cache of the file digests computed with it.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use bazel_remote_apis::build::bazel::remote::execution::v2::Digest;
use bazel_remote_apis::build::bazel::remote::execution::v2::digest_function::Value;
use flotilla_messages::inputs::Digest as LocalDigest;
use flotilla_os::checksummed;
use flotilla_store::inputs::{BlobReader, BlobSource, SendError};
use rayon::prelude::*;
use sha2::digest::DynDigest;

use crate::error::RemoteError;

/// Identifies the cache format: one line per file, with our digest, a space, and the server's hash.
const MAGIC: checksummed::Magic = *b"FLHASH\0\x01";
/// The cache is reset to the current files once it holds this many more entries than there are
/// files.
const MAX_EXTRA_ENTRIES: usize = 200_000;

/// A digest function that this client supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HashFunction(pub Value);

impl HashFunction {
    /// All supported functions, in order of preference. BLAKE3 is first because it avoids reading
    /// the files again.
    pub const ALL: [Self; 4] = [
        Self(Value::Blake3),
        Self(Value::Sha256),
        Self(Value::Sha384),
        Self(Value::Sha512),
    ];

    /// Returns a hasher for this function, or `None` for BLAKE3.
    fn hasher(self) -> Option<Box<dyn DynDigest>> {
        match self.0 {
            Value::Sha256 => Some(Box::new(sha2::Sha256::default())),
            Value::Sha384 => Some(Box::new(sha2::Sha384::default())),
            Value::Sha512 => Some(Box::new(sha2::Sha512::default())),
            _ => None,
        }
    }

    pub fn digest(self, bytes: &[u8]) -> Digest {
        let hash = match self.hasher() {
            Some(mut hasher) => {
                hasher.update(bytes);
                hexadecimal(hasher)
            }
            None => LocalDigest::from_content(bytes).to_string(),
        };
        Digest {
            hash,
            size_bytes: bytes.len() as i64,
        }
    }

    /// Returns the last segments of a blob's ByteStream resource name. The SHA-2 functions are
    /// omitted from it, because servers infer them from the hash length.
    pub fn resource(self, digest: &Digest) -> String {
        let function = if self.0 == Value::Blake3 {
            "blake3/"
        } else {
            ""
        };
        format!("{function}{}/{}", digest.hash, digest.size_bytes)
    }

    /// Returns the server's digest of each file, keyed by our digest. Blocks, and uses all cores.
    /// Only reads files that are missing from the cache in `dir`.
    pub fn digest_files(
        self,
        files: &BTreeMap<LocalDigest, BlobSource>,
        dir: Option<&Path>,
    ) -> Result<BTreeMap<LocalDigest, Digest>, RemoteError> {
        // The cache is keyed by content, so it is never stale. BLAKE3 needs no cache, because our
        // digests are already BLAKE3.
        let cache_path = match dir {
            Some(dir) if self.0 != Value::Blake3 => {
                Some(dir.join(self.0.as_str_name().to_lowercase()))
            }
            _ => None,
        };
        let mut cached_hashes = cache_path
            .as_deref()
            .map(|path| self.load(path))
            .unwrap_or_default();
        let hashed = files.par_iter().map(|(local_digest, source)| {
            let hash = match cached_hashes.get(&local_digest.to_string()) {
                Some(hash) => hash.clone(),
                None => self.hash_file(*local_digest, source)?,
            };
            let size_bytes = source.size as i64;
            Ok((*local_digest, Digest { hash, size_bytes }))
        });
        let digests: BTreeMap<LocalDigest, Digest> = hashed.collect::<Result<_, SendError>>()?;
        if let Some(path) = cache_path
            && digests
                .keys()
                .any(|local_digest| !cached_hashes.contains_key(&local_digest.to_string()))
        {
            if cached_hashes.len() >= MAX_EXTRA_ENTRIES + files.len() {
                cached_hashes.clear();
            }
            for (local_digest, digest) in &digests {
                cached_hashes.insert(local_digest.to_string(), digest.hash.clone());
            }
            if let Err(error) = save(&path, &cached_hashes) {
                log::info!(
                    "the next run will read all inputs again: cannot write {}: {error}",
                    path.display()
                );
            }
        }
        Ok(digests)
    }

    /// Loads the cached server hashes, keyed by our digests. A missing or damaged cache is treated
    /// as empty.
    fn load(self, path: &Path) -> BTreeMap<String, String> {
        let body = checksummed::read(path, &MAGIC).unwrap_or_default();
        let length = self.digest(b"").hash.len();
        String::from_utf8_lossy(&body)
            .lines()
            .filter_map(|line| line.split_once(' '))
            .filter(|(_, hash)| hash.len() == length)
            .map(|(local_digest, hash)| (local_digest.into(), hash.into()))
            .collect()
    }

    fn hash_file(
        self,
        local_digest: LocalDigest,
        source: &BlobSource,
    ) -> Result<String, SendError> {
        let Some(mut hasher) = self.hasher() else {
            return Ok(local_digest.to_string());
        };
        let mut reader = BlobReader::new(local_digest, source, flotilla_os::open)?;
        let mut buffer = Vec::new();
        while let piece @ [_, ..] = reader.read(256 << 10, &mut buffer)? {
            hasher.update(piece);
        }
        Ok(hexadecimal(hasher))
    }
}

fn hexadecimal(mut hasher: Box<dyn DynDigest>) -> String {
    let mut bytes = vec![0; hasher.output_size()];
    // This only fails if the buffer has the wrong size.
    let _ = hasher.finalize_into_reset(&mut bytes);
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn save(path: &Path, hashes: &BTreeMap<String, String>) -> io::Result<()> {
    let lines = hashes
        .iter()
        .map(|(local_digest, hash)| format!("{local_digest} {hash}\n"));
    checksummed::write(path, &MAGIC, lines.collect::<String>().as_bytes())
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::fs;

    use super::*;

    #[test]
    fn a_file_is_read_once_and_only_with_the_content_that_was_scanned() {
        let dir = tempfile::tempdir().unwrap();
        let sha256 = HashFunction(Value::Sha256);
        let path = dir.path().join("file");
        let files = BTreeMap::from([(
            LocalDigest::from_content(b"abc"),
            BlobSource {
                path: path.clone(),
                size: 3,
                order: 1,
                content: None,
            },
        )]);
        let hash = || {
            sha256
                .digest_files(&files, Some(dir.path()))
                .map(|all| all.into_values().next().unwrap().hash)
        };
        fs::write(&path, "abd").unwrap();
        assert_matches!(hash(), Err(RemoteError::Outdated(_)));
        fs::write(&path, "abc").unwrap();
        let expected = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";
        assert_eq!(hash().unwrap(), expected);
        fs::remove_file(&path).unwrap();
        assert_eq!(hash().unwrap(), expected);
    }
}
