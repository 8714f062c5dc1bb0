//! The root of the tree, with what the user has named outside it.

use std::collections::BTreeSet;
use std::io;
use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use flotilla_os::{PathExt, ReadRoot};

use crate::runner::config::settings::Settings;
use crate::runner::linux::home_with_key;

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
    /// The paths outside that have been printed. Clones share them.
    pub printed: Arc<Mutex<BTreeSet<PathBuf>>>,
}

impl TreeRoot {
    /// Opens the tree at `path`, which has no links. `is_untrusted` is `--untrusted-tree`, and `home` is `--home`.
    ///
    /// # Errors
    /// The directory cannot be opened.
    pub fn new(
        path: &Path,
        settings: &Settings,
        is_untrusted: bool,
        home: Option<PathBuf>,
    ) -> io::Result<Self> {
        // If the root is confined, the tree's own runner.toml can set none of these, except test262 below the root.
        let builds = settings
            .outdir
            .iter()
            .flat_map(|dirs| split_at_commas(dirs));
        let others = [&settings.test_root, &settings.shell_dir, &settings.test262]
            .into_iter()
            .flatten();
        let named = (others
            .chain(&settings.expectations)
            .chain(&settings.skip_list)
            .chain(&settings.gtest)
            .chain(&settings.inputs)
            .cloned())
        .chain(settings.shell.as_ref().map(PathBuf::from))
        .chain(builds);
        let as_named: Vec<PathBuf> = named.map(|one| path.join(one)).collect();
        let named: Vec<PathBuf> = as_named.iter().flat_map(|one| one.real_path()).collect();
        let is_confined = is_untrusted || settings.sandbox;
        let files = if is_confined {
            ReadRoot::confined(path, named.clone())?
        } else {
            path.into()
        };
        Ok(Self {
            files,
            named,
            as_named,
            home: home_with_key(home, path),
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
