//! The root of the tree, with what the user has named outside it.

use std::collections::BTreeSet;
use std::io;
use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use flotilla_os::{PathExt, ReadRoot};

use super::environment::library_path;
use crate::request::Request;

/// The root of the tree. It dereferences to the [`ReadRoot`] through which the tree's files are read.
#[derive(Clone, Debug)]
pub struct TreeRoot {
    files: ReadRoot,
    /// What the settings name, without links.
    pub named: Vec<PathBuf>,
    /// What the settings name, as absolute paths that may have links.
    pub as_named: Vec<PathBuf>,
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
    /// The directory cannot be opened.
    pub fn new(request: &Request, home: Option<PathBuf>) -> io::Result<Self> {
        let subject = &request.subject;
        let path = subject.root.as_path();
        // If the root is confined, the tree's own runner.toml can set none of these, except test262 below the root.
        let mut given = Vec::new();
        for dir in [&subject.test_root, &subject.shell_dir, &subject.test262] {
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
        given.extend(subject.shell.as_ref().map(PathBuf::from));
        given.extend(
            subject
                .builds
                .outdir
                .iter()
                .flat_map(|dirs| split_at_commas(dirs)),
        );

        let as_named: Vec<PathBuf> = given.iter().map(|name| path.join(name)).collect();
        let named: Vec<PathBuf> = as_named.iter().flat_map(|name| name.real_path()).collect();
        let files = if subject.is_confined() {
            ReadRoot::confined(path, named.clone())?
        } else {
            path.into()
        };
        Ok(Self {
            files,
            named,
            as_named,
            home,
            library_path: library_path(request),
            printed: Arc::default(),
        })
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

/// `--outdir` may name several builds.
fn split_at_commas(dirs: &Path) -> Vec<PathBuf> {
    let parts = dirs.to_str().into_iter().flat_map(|text| text.split(','));
    parts.map(PathBuf::from).chain([dirs.to_owned()]).collect()
}
