//! The ways in which a tree could choose the root, a suite or a program before it is opened as a confined root.

use std::path::{Path, PathBuf};

use flotilla_os::{PathExt, ReadRoot, checkout_of};
use flotilla_run::Request;
use flotilla_run::request::Environment;
use flotilla_suites::find_root;

use super::error::DistrustError;
use super::groups::Given;

/// Checks a request whose tree is not trusted.
pub fn check(given: &Given<'_>, request: &Request) -> Result<(), DistrustError> {
    let root = ReadRoot::confined(&request.subject.root, [])?;
    let path = given.environment.variable("PATH");
    for dir in path.into_iter().flat_map(std::env::split_paths) {
        // Programs are started in the tree, so a relative entry leads there, and so does an empty one.
        if dir.is_relative() || root.controls(&dir) {
            return Err(DistrustError::Path(dir));
        }
    }
    if request.subject.sandbox {
        check_climbing(given.environment, &request.subject.root)?;
    }
    if let Some(named) = &given.args.tree.root {
        check_named_root(named)?;
    }
    let located = given.located;
    if !located.is_named {
        check_found_root(&located.root)?;
    }
    // TESTS that lead into a checkout of test262 make that a suite, or the root.
    if located.test262.is_some() || (located.is_named && given.args.tree.root.is_none()) {
        let here = if located.is_named {
            ReadRoot::confined(".".as_ref(), [])?
        } else {
            root
        };
        for word in &given.args.tests {
            let existing = Path::new(word).ancestors().find(|path| path.exists());
            let Some(named) = existing else { continue };
            if here.check_named(named).is_err() {
                return Err(link_error(named));
            }
            check_named_root(named)?;
        }
    }
    Ok(())
}

/// Checks that a root which was found above the current directory is part of the same checkout. A tree in `~/test/pr` can
/// look like a suite of a tree in `~`, and tests can write to the root.
fn check_found_root(root: &Path) -> Result<(), DistrustError> {
    let here = Path::new(".").real_path()?;
    if root == here || checkout_of(&here).is_some_and(|top| root.starts_with(top)) {
        return Ok(());
    }
    Err(DistrustError::RootAbove(root.to_owned()))
}

/// Checks that no link of a repository or a tree takes the path of a root out of that. Tests can write to the root.
fn check_named_root(named: &Path) -> Result<(), DistrustError> {
    // The walk goes name by name, as the kernel's does, so that no spelling hides a link.
    let mut dir = PathBuf::new();
    for name in std::path::absolute(named)?.components() {
        let next = dir.join(name);
        if let Ok(target) = next.read_link() {
            let end = next.real_path()?;
            let tree = checkout_of(&dir)
                .map(Path::to_owned)
                .or_else(|| find_root(&dir));
            if tree.is_some_and(|top| !end.starts_with(top)) {
                return Err(link_error(&next));
            }
            check_named_root(&dir.join(target))?;
        }
        dir = next.real_path().unwrap_or(next);
    }
    Ok(())
}

/// Checks that no relative path climbs out of the current directory, if tests can move that: they would choose where the path
/// ends. All words are looked at, so that no option can be forgotten.
fn check_climbing(environment: &Environment, root: &Path) -> Result<(), DistrustError> {
    let root = root.real_path()?;
    let here = environment.here.as_deref();
    if here.is_some_and(|here| here == root || !here.starts_with(&root)) {
        return Ok(());
    }
    let variables = environment.variables.iter();
    let settings = variables
        .filter(|(name, _)| name.as_encoded_bytes().starts_with(b"FLOTILLA_"))
        .map(|(_, value)| value);
    for word in environment.argv.iter().skip(1).chain(settings) {
        for part in word.to_string_lossy().split(['=', ',']) {
            let path = Path::new(part);
            if path.is_relative() && path.iter().any(|name| name == "..") {
                return Err(DistrustError::Climbs(path.to_owned()));
            }
        }
    }
    Ok(())
}

fn link_error(named: &Path) -> DistrustError {
    DistrustError::Link {
        named: named.to_owned(),
        target: named.real_path().unwrap_or_default(),
    }
}
