//! Finds the root of the tree, and the suites that TESTS name by a path outside it.
//!
//! A tree decides which programs run. Whoever can write to a directory above the current one, such as `/tmp`, can make it
//! look like a root (as in git's CVE-2022-24765), so a tree that was found, not named, must be the user's own.

use std::ffi::{OsStr, OsString};
use std::fs;
use std::path::{Path, PathBuf};

use flotilla_messages::System;
use flotilla_os::PathExt;
use flotilla_os::files::{BUILD_HISTORY_DIR, has_execute_bit, other_owner};
use flotilla_suites::{
    SETTINGS_FILE, TreeFeatures, find_root, is_google_test, is_test262, suite_of_file,
};

use crate::runner::cli::Cli;
use crate::runner::config;
use crate::runner::error::AppError;

/// Returns the root, without links: as given, else found above the current directory. If the command line names suites,
/// the current directory does not have to look like a tree. Paths among TESTS that lead to a GoogleTest binary or into a
/// checkout of test262 become the options that make suites of these.
///
/// # Errors
/// There is no root, or one that was not given belongs to neither the user nor root.
pub fn locate(cli: &mut Cli) -> Result<PathBuf, AppError> {
    let unusable = |path: &Path| {
        let path = path.to_owned();
        |source| AppError::Root { path, source }
    };
    let here = || std::env::current_dir().map_err(unusable(Path::new(".")));
    let mut root = match &cli.root {
        Some(given) => Some(given.clone()),
        None => find_root(&here()?).map(project_around),
    };

    for word in &mut cli.tests {
        // In a tree, a word without a slash is a suite, even if the current directory has that suite's binary.
        let is_path = root.is_none() || word.to_string_lossy().contains(std::path::is_separator);
        if is_path && let Some((binary, tests)) = in_binary(word) {
            cli.settings.gtest.push(binary);
            *word = tests;
        }
    }
    let mut checkouts = cli.tests.iter().filter_map(|word| checkout_of(word));
    let checkout = checkouts.next();
    if let Some(other) = checkouts.find(|other| Some(other) != checkout.as_ref()) {
        return Err(AppError::SecondCheckout(other));
    }
    let settings = &mut cli.settings;
    let names_suites =
        settings.test_root.is_some() || settings.test262.is_some() || !settings.gtest.is_empty();
    if root.is_none() && names_suites {
        root = Some(here()?);
    }
    match &root {
        None => root = checkout,
        Some(root) if checkout.is_some() && TreeFeatures::at(root).is_project => {
            settings.test262 = settings.test262.take().or(checkout);
        }
        Some(_) => {}
    }

    let root = root.ok_or(AppError::NoRoot)?;
    if cli.root.is_none() {
        check_owners(&root)?;
    }
    root.real_path().map_err(unusable(&root))
}

/// Returns the project whose `runner.toml` names this checkout of test262, if there is one. Any other root stays.
fn project_around(root: PathBuf) -> PathBuf {
    if !is_test262(&root) || root.join(SETTINGS_FILE).exists() {
        return root;
    }
    let project = root.parent().and_then(find_root);
    project
        .filter(|project| config::test262_of(project).as_ref() == Some(&root))
        .unwrap_or(root)
}

/// Returns the checkout of test262 that a path or a pattern leads into. A word whose first part does not exist is a name.
fn checkout_of(word: &OsStr) -> Option<PathBuf> {
    let existing = Path::new(word)
        .ancestors()
        .find_map(|path| path.real_path().ok())?;
    existing
        .ancestors()
        .find(|dir| is_test262(dir))
        .map(Path::to_path_buf)
}

/// Splits a word such as `./build/unit_tests/Parser.*` into a GoogleTest binary and what selects these tests in its suite.
fn in_binary(word: &OsStr) -> Option<(PathBuf, OsString)> {
    let binary = Path::new(word).ancestors().find(|path| {
        let file = System::HOST.program(path);
        is_loose_program(&file) && is_google_test(&file)
    })?;
    let suite = System::HOST.portable_program(binary.file_name()?.as_ref());
    let within = Path::new(word).strip_prefix(binary).ok()?;
    let tests = PathBuf::from_iter(suite.iter().chain(within));
    Some((binary.to_owned(), tests.into()))
}

/// Whether a path is that of a program outside every suite.
pub fn is_loose_program(path: &Path) -> bool {
    path.is_file() && has_execute_bit(path) && suite_of_file(path).is_none()
}

/// The directories of a root in which suites, builds and their rules are looked for. The owner of the root alone says
/// little: `/tmp` belongs to root.
const PLACES: [&str; 7] = [
    "test", "tests", "out", "out.gn", "tools", "harness", "include",
];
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
    /// The file's owner.
    pub uid: u32,
}

/// Checks the root, its suites and its builds.
///
/// # Errors
/// [`ForeignTree`] with the first part that is another user's.
fn check_owners(root: &Path) -> Result<(), ForeignTree> {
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
