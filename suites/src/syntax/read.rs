//! Reading the tree's files.

use std::fs::{self, File, Metadata};
use std::io::{self, ErrorKind, Read};
use std::path::Path;

/// The size of the largest file that is read, in bytes: far more than the source of any test.
const LIMIT: u64 = 64 << 20;
/// The number of bytes that [`read_in_pieces`] reads at a time.
const PIECE: usize = 16 << 10;

/// Returns the metadata of a regular file.
///
/// # Errors
/// An I/O error, or a path that is not a regular file: reading a pipe without a writer would never end.
pub fn regular(path: &Path) -> io::Result<Metadata> {
    let found = fs::metadata(path)?;
    if found.is_file() { Ok(found) } else { Err(io::Error::other("not a regular file")) }
}

/// Returns the bytes of a regular file.
///
/// # Errors
/// As [`regular`], or a file of more than 64 MiB.
pub fn read(path: &Path) -> io::Result<Vec<u8>> {
    let size = regular(path)?.len();
    check_size(size)?;
    let mut bytes = Vec::with_capacity(size as usize);
    // A file may grow, or say that it is empty and never end.
    File::open(path)?.take(LIMIT + 1).read_to_end(&mut bytes)?;
    check_size(bytes.len() as u64)?;
    Ok(bytes)
}

/// Calls `take` with the bytes of a regular file, without holding all of a large one in memory. `cut` returns how many of
/// the bytes that were read `take` may get; the others come again with the next ones. The last call gets the rest.
///
/// # Errors
/// As [`read`].
pub fn read_in_pieces(
    path: &Path,
    cut: impl Fn(&[u8]) -> usize,
    mut take: impl FnMut(&[u8]),
) -> io::Result<()> {
    let size = regular(path)?.len();
    check_size(size)?;
    let mut file = File::open(path)?.take(LIMIT + 1);
    let mut bytes = Vec::with_capacity(PIECE.min(size as usize));
    loop {
        // At least twice as much if nothing could be cut, so that no byte is looked at more than a few times.
        let wanted = PIECE.max(bytes.len()) as u64;
        if (file.by_ref().take(wanted).read_to_end(&mut bytes)? as u64) < wanted {
            check_size(LIMIT + 1 - file.limit())?;
            take(&bytes);
            return Ok(());
        }
        let end = cut(&bytes);
        take(&bytes[..end]);
        bytes.drain(..end);
    }
}

fn check_size(size: u64) -> io::Result<()> {
    match size > LIMIT {
        true => Err(io::Error::other(format!("it is larger than {} MiB", LIMIT >> 20))),
        false => Ok(()),
    }
}

/// Returns the bytes of a regular file, or `None` if nothing has this path.
///
/// # Errors
/// As [`read`]. A symbolic link that leads nowhere is an error.
pub fn read_if_there(path: &Path) -> io::Result<Option<Vec<u8>>> {
    match read(path) {
        Err(error) if error.kind() == ErrorKind::NotFound && path.symlink_metadata().is_err() => Ok(None),
        read => read.map(Some),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_regular_files_are_read() {
        assert!(read(Path::new("/dev/zero")).unwrap_err().to_string().contains("not a regular file"));
        assert!(read(Path::new("/no/such/file")).is_err());
        assert!(read(&Path::new(env!("CARGO_MANIFEST_DIR")).join("Cargo.toml")).is_ok());
    }

    /// Sources were read whole, so that one sparse file could take all memory.
    #[test]
    fn what_is_too_large_is_not_read() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("sparse");
        File::create(&path).unwrap().set_len(1 << 40).unwrap();
        assert_eq!(read(&path).unwrap_err().to_string(), "it is larger than 64 MiB");
    }

    #[cfg(unix)]
    #[test]
    fn a_dangling_link_is_not_a_missing_file() {
        let dir = tempfile::tempdir().unwrap();
        let link = dir.path().join("link");
        assert_eq!(read_if_there(&link).unwrap(), None);
        std::os::unix::fs::symlink("nowhere", &link).unwrap();
        assert_eq!(read_if_there(&link).unwrap_err().kind(), ErrorKind::NotFound);
    }
}
