//! The root of the tree, with what the user has named outside it.

use std::collections::BTreeSet;
use std::io;
use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use flotilla_os::{PathExt, ReadRoot};

use super::environment::library_path;
use crate::request::{BUILTIN, Request};

/// The root of the tree. It dereferences to the [`ReadRoot`] through which the tree's files are read.
#[derive(Clone, Debug)]
pub struct TreeRoot {
    files: ReadRoot,
    /// What the settings name, without links. In a confined root, that is only what they name outside it.
    pub named: Vec<PathBuf>,
    /// What the settings name, as absolute paths that may have links.
    pub as_named: Vec<PathBuf>,
    /// Those of them that the user has named as programs.
    pub programs: Vec<PathBuf>,
    /// The home of `peerd`, without links, if there is one.
    pub home: Option<PathBuf>,
    /// The directories of LD_LIBRARY_PATH.
    pub library_path: Vec<PathBuf>,
    /// The paths outside that have been printed. Clones share them.
    pub printed: Arc<Mutex<BTreeSet<PathBuf>>>,
}

impl TreeRoot {
    /// Opens the root of a request. `home` is the directory with this machine's key, which tests must not get.
    ///
    /// # Errors
    /// The directory cannot be opened, or it is confined and leads one of `--inputs` outside.
    #[expect(
        clippy::disallowed_methods,
        reason = "this function decides whether the root is confined"
    )]
    pub fn new(request: &Request, home: Option<PathBuf>) -> io::Result<Self> {
        let subject = &request.subject;
        let path = subject.root.as_path();
        // If the root is confined, the tree's own runner.toml can set none of these, except test262 and wpt below the root.
        let mut given = Vec::new();
        for dir in [
            &subject.test_root,
            &subject.shell_dir,
            &subject.test262,
            &subject.wpt,
        ] {
            given.extend(dir.clone());
        }
        for list in [
            &subject.expectations,
            &subject.skip_list,
            &subject.gtest,
            &request.machines.inputs,
        ] {
            given.extend_from_slice(list);
        }
        let program = subject.shell.as_ref().filter(|shell| *shell != BUILTIN);
        given.extend(program.map(PathBuf::from));
        let programs = subject
            .gtest
            .iter()
            .cloned()
            .chain(program.map(PathBuf::from));
        let mut programs: Vec<PathBuf> = programs.map(|name| path.join(name)).collect();
        given.extend(subject.builds.outdir.clone());
        // The name of a directory may have a comma, and a shell may have completed it. So its parts are not the user's words.
        if let Some(dirs) = subject
            .builds
            .outdir
            .as_ref()
            .and_then(|dirs| dirs.to_str())
            && !subject.is_confined()
        {
            given.extend(dirs.split(',').map(PathBuf::from));
        }

        let mut as_named: Vec<PathBuf> = given.iter().map(|name| path.join(name)).collect();
        let mut files = ReadRoot::unconfined(path);
        if subject.is_confined() {
            // Whoever has typed a path inside the tree, the tree decides where it leads. So it grants nothing.
            files = ReadRoot::confined(path, [])?;
            as_named.retain(|name| !files.controls(name));
            programs.retain(|name| !files.controls(name));
        }
        let mut named = Vec::new();
        for name in &as_named {
            // In `link/../../file`, the kernel would follow the tree's link first.
            named.extend(files.directory_destination(name).path().real_path());
        }
        if subject.is_confined() {
            files = ReadRoot::confined(path, named.clone())?;
        }
        // Otherwise the tests would only miss their files.
        for input in &request.machines.inputs {
            let checked = files.check_named(&path.join(input));
            checked.map_err(|error| {
                io::Error::other(format!("--inputs {}: {error}", input.display()))
            })?;
        }
        Ok(Self {
            files,
            named,
            as_named,
            programs,
            home,
            library_path: library_path(request),
            printed: Arc::default(),
        })
    }

    /// Returns the directories of LD_LIBRARY_PATH that the tree cannot lead elsewhere. Only those grant anything.
    pub fn users_library_path(&self) -> Vec<PathBuf> {
        let mut dirs = self.library_path.clone();
        dirs.retain(|dir| !self.controls(dir));
        dirs
    }
}

impl Deref for TreeRoot {
    type Target = ReadRoot;

    fn deref(&self) -> &ReadRoot {
        &self.files
    }
}

impl AsRef<Path> for TreeRoot {
    fn as_ref(&self) -> &Path {
        &self.files
    }
}
