//! Checks whose tree was found. Whoever can write to a directory above the current one, such as `/tmp`, can make it look
//! like a root, and a tree decides which programs run (as in git's CVE-2022-24765).

use std::fs;
use std::path::{Path, PathBuf};

use flotilla_actors::history::BUILD_HISTORY_DIR;
use flotilla_actors::kit::other_owner;

/// The directories of a root in which suites, builds and their rules are looked for. The owner of the root alone says
/// little: `/tmp` belongs to root.
const PLACES: [&str; 6] = ["test", "out", "out.gn", "tools", "harness", "include"];
/// The files that make a directory a suite or a build, besides `NAME.status`.
const MARKS: [&str; 3] = ["suite.toml", "testcfg.py", "v8_build_config.json"];

/// A part of a tree that belongs to neither the user nor root.
#[derive(Debug, thiserror::Error)]
#[error(
    "cannot use the tree that was found: {} belongs to another user (uid {uid}); if you trust it, pass --root {}",
    path.display(),
    String::from_utf8_lossy(&flotilla_messages::shell_words::word(root))
)]
pub struct ForeignTree {
    /// The root that was found.
    pub root: PathBuf,
    /// The file or directory.
    pub path: PathBuf,
    /// Its owner.
    pub uid: u32,
}

/// Checks the root, its suites and its builds.
///
/// # Errors
/// [`ForeignTree`] with the first part that is another user's.
pub fn check(root: &Path) -> Result<(), ForeignTree> {
    let own = |path: &Path| match owner(path) {
        Some(uid) => Err(ForeignTree {
            root: root.to_owned(),
            path: path.to_owned(),
            uid,
        }),
        None => Ok(()),
    };
    own(root)?;
    for place in PLACES.map(|name| root.join(name)) {
        let entries = fs::read_dir(&place).into_iter().flatten().flatten();
        let below = entries.filter(|entry| !entry.file_type().is_ok_and(|kind| kind.is_file()));
        // The history guards itself, and a run can do without it.
        let below = below.filter(|entry| entry.file_name() != BUILD_HISTORY_DIR);
        for dir in std::iter::once(place).chain(below.map(|entry| entry.path())) {
            own(&dir)?;
            let mut status = dir.file_name().unwrap_or_default().to_owned();
            status.push(".status");
            own(&dir.join(status))?;
            MARKS.iter().try_for_each(|name| own(&dir.join(name)))?;
        }
    }
    Ok(())
}

/// Returns the other user who owns a file, or the link that leads to it.
pub fn owner(path: &Path) -> Option<u32> {
    let found = path.symlink_metadata().ok()?;
    let target = || found.is_symlink().then(|| path.metadata().ok()).flatten();
    other_owner(&found).or_else(|| other_owner(&target()?))
}
