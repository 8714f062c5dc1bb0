//! Reads the files that a test case names: expected output, and the parts of a generated file. An earlier test may have
//! replaced any of them.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use rustix::fs::{Mode, OFlags, open};
use rustix::io::Errno;

/// The maximum size of such a file in bytes, for this machine's own tests and for those of a client.
const MOST_OWN: u64 = 64 << 20;
const MOST_OF_CLIENT: u64 = 16 << 20;

/// The files of a tree.
#[derive(Clone, Copy, Debug)]
pub(super) struct TreeFiles<'a> {
    pub root: &'a Path,
    /// Whether the tree is a client's workspace. Then a file may not be a link to the outside.
    pub of_client: bool,
}

impl TreeFiles<'_> {
    /// Reads a regular file of limited size. All checks are made on the descriptor that is read.
    pub fn read(self, path: &Path) -> io::Result<Vec<u8>> {
        // The empty test of a trial.
        if path == Path::new("/dev/null") {
            return Ok(Vec::new());
        }
        let most = if self.of_client { MOST_OF_CLIENT } else { MOST_OWN };
        let file = self.open(path)?;
        let meta = file.metadata()?;
        if !meta.is_file() {
            return Err(io::Error::other("not a regular file"));
        }
        let mut bytes = Vec::new();
        if meta.len() <= most {
            bytes.reserve_exact(meta.len() as usize);
            // It may grow meanwhile.
            if file.take(most + 1).read_to_end(&mut bytes)? as u64 <= most {
                return Ok(bytes);
            }
        }
        Err(io::Error::other(format!("it is larger than {} MiB", most >> 20)))
    }

    fn open(self, path: &Path) -> io::Result<File> {
        // Opening a pipe without a writer would block.
        let mut flags = OFlags::RDONLY | OFlags::NONBLOCK | OFlags::NOCTTY | OFlags::CLOEXEC;
        flags.set(OFlags::NOFOLLOW, self.of_client);
        let opened = match open(path, flags, Mode::empty()) {
            // Tests may share an expected file through a link, as they can on the client.
            Err(Errno::LOOP) if self.of_client => match path.canonicalize() {
                Ok(real) if real.starts_with(self.root) => open(real, flags, Mode::empty()),
                _ => return Err(io::Error::other("it is a link that leaves the tree")),
            },
            opened => opened,
        };
        Ok(opened?.into())
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn only_regular_files_of_limited_size_in_the_tree_are_read() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().canonicalize().unwrap();
        std::fs::write(root.join("plain"), "text").unwrap();
        symlink("plain", root.join("shared")).unwrap();
        symlink("/dev/zero", root.join("endless")).unwrap();
        File::create(root.join("sparse")).unwrap().set_len(MOST_OF_CLIENT + 1).unwrap();
        rustix::fs::mkfifoat(rustix::fs::CWD, root.join("pipe"), Mode::RWXU).unwrap();
        let read = |name: &str, of_client| match (TreeFiles { root: &root, of_client }).read(&root.join(name))
        {
            Ok(bytes) => format!("{} bytes", bytes.len()),
            Err(error) => error.to_string(),
        };
        for (name, own, of_client) in [
            ("plain", "4 bytes", "4 bytes"),
            ("shared", "4 bytes", "4 bytes"),
            ("endless", "not a regular file", "it is a link that leaves the tree"),
            ("sparse", "16777217 bytes", "it is larger than 16 MiB"),
            ("pipe", "not a regular file", "not a regular file"),
        ] {
            assert_eq!([read(name, false), read(name, true)], [own, of_client], "{name}");
        }
    }
}
