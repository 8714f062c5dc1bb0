//! Small disks.

use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};

use support::bridge::tool;

/// A tmpfs, unmounted when dropped.
pub struct Disk(PathBuf);

impl Disk {
    /// Mounts a tmpfs of this many MiB at a directory, which is created.
    ///
    /// # Errors
    /// The error output of `mount`.
    pub fn mount(at: &Path, size: u32) -> Result<Self, String> {
        fs::create_dir_all(at).map_err(|error| error.to_string())?;
        let at = at.canonicalize().map_err(|error| error.to_string())?;
        tool(
            "mount",
            &format!(
                "-t tmpfs -o size={size}m,mode=700 flotilla-test {}",
                at.display()
            ),
        )?;
        Ok(Self(at))
    }

    fn ballast(&self) -> PathBuf {
        self.0.join("ballast")
    }

    /// Fills the disk to the last byte.
    pub fn fill(&self) {
        let mut file = File::create(self.ballast()).unwrap();
        for block in [1 << 20, 1 << 12, 1] {
            let zeros = vec![0; block];
            while file.write_all(&zeros).is_ok() {}
        }
    }

    /// Frees the space again.
    pub fn clear(&self) {
        fs::remove_file(self.ballast()).unwrap();
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        let _ = tool("umount", &format!("-l {}", self.0.display()));
    }
}
