//! The files with which the output of tests is compared, when they are updated.

use std::fs::{self, Permissions};
use std::io;
use std::path::{Path, PathBuf};

use flotilla_roots::WriteRoot;

use super::file::{ReportError, followed, is_protected, replace};

/// Writes a file as a whole, with the permissions that it has. Creates it, and its directory, if it is missing.
///
/// # Errors
/// [`ReportError`] if the file is read-only, also for a user who could write it anyway, if it is outside the tree at
/// `root` or [protected](is_protected), or if the system refuses.
pub fn write(root: &Path, path: &Path, bytes: &[u8]) -> Result<(), ReportError> {
    check(root, path)?;
    let create = || match path
        .parent()
        .filter(|dir| !dir.is_dir())
        .map(|dir| dir.strip_prefix(root))
    {
        Some(Ok(dir)) => WriteRoot::open(root)?.create_dirs(dir),
        _ => Ok(()),
    };
    create().map_err(|source| ReportError::new(path, source))?;
    let (target, permissions) = check(root, path)?;
    replace(&target, bytes, permissions).map_err(|source| ReportError::new(path, source))
}

/// Checks whether a file may be written. Returns the path behind all links, and the permissions that the file has.
///
/// # Errors
/// The same as [`write`], as far as it is known before.
pub fn check(root: &Path, path: &Path) -> Result<(PathBuf, Option<Permissions>), ReportError> {
    try_check(root, path).map_err(|source| ReportError::new(path, source))
}

fn try_check(root: &Path, path: &Path) -> io::Result<(PathBuf, Option<Permissions>)> {
    let target = followed(path);
    let Ok(inside) = target.strip_prefix(fs::canonicalize(root)?) else {
        return Err(io::Error::other(format!(
            "it leads out of the tree, to {}",
            target.display()
        )));
    };
    if is_protected(inside) {
        return Err(io::Error::other(
            "it belongs to version control, or has the tree's settings",
        ));
    }
    let permissions = match fs::metadata(&target) {
        Ok(meta) if !meta.is_file() => return Err(io::Error::other("it is not a regular file")),
        Ok(meta) if meta.permissions().readonly() => {
            return Err(io::Error::other("it is read-only"));
        }
        Ok(meta) => Some(meta.permissions()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => None,
        Err(error) => return Err(error),
    };
    Ok((target, permissions))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{PermissionsExt, symlink};

    use super::*;

    #[test]
    fn a_file_keeps_its_permissions_and_its_links() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().join("tree");
        let outside = dir.path().join("outside");
        let path = |name: &str| root.join(name);
        fs::create_dir(&root).unwrap();
        write(&root, &path("new/a.out"), b"1").unwrap();
        fs::set_permissions(path("new/a.out"), Permissions::from_mode(0o640)).unwrap();
        symlink("new/a.out", path("link")).unwrap();
        write(&root, &path("link"), b"2").unwrap();
        assert!(path("link").is_symlink());
        assert_eq!(fs::read(path("new/a.out")).unwrap(), b"2");
        assert_eq!(
            fs::metadata(path("new/a.out"))
                .unwrap()
                .permissions()
                .mode()
                & 0o777,
            0o640
        );
        fs::write(&outside, "3").unwrap();
        symlink(&outside, path("out")).unwrap();
        let refused = write(&root, &path("out"), b"4").unwrap_err().to_string();
        assert!(refused.contains("leads out of the tree"), "{refused}");
        assert!(
            write(&root, &outside, b"4").is_err()
                && write(&root, &path("runner.toml"), b"4").is_err()
        );
        assert_eq!(fs::read(&outside).unwrap(), b"3");
    }

    #[test]
    fn a_read_only_file_is_left_alone() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.out");
        fs::write(&path, "1").unwrap();
        fs::set_permissions(&path, Permissions::from_mode(0o444)).unwrap();
        let refused = write(dir.path(), &path, b"2").unwrap_err().to_string();
        assert!(refused.ends_with("a.out: it is read-only"), "{refused}");
        assert_eq!(fs::read(&path).unwrap(), b"1");
    }
}
