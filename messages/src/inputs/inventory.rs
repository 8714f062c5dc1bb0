//! Lists the contents of a tree, as far as its directories are available, and enforces limits on
//! its size.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::Digest;
use super::directory::{Directory, DirectoryError, EntryKind};

/// Limits on the expanded tree. Every occurrence of a directory or file is counted, even if they
/// share a blob.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TreeLimits {
    /// Number of files, directories and links.
    pub entries: u64,
    /// Nesting depth of directories; the root is at depth 0.
    pub depth: usize,
    /// Total size of all files in bytes.
    pub bytes: u64,
    /// Length in bytes of one path from the root.
    pub path_bytes: usize,
    /// Total length in bytes of all directory paths, which an inventory holds in memory.
    pub total_path_bytes: usize,
}

impl Default for TreeLimits {
    /// A million entries (all of V8's tests with test262 are about 80,000), a depth of 64, 64 GiB
    /// of files, 3 KiB per path and 64 MiB for all directory paths.
    fn default() -> Self {
        Self {
            entries: 1_000_000,
            depth: 64,
            bytes: 64 << 30,
            path_bytes: 3 << 10,
            total_path_bytes: 64 << 20,
        }
    }
}

/// The contents of a tree.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TreeInventory {
    /// Each occurrence of each directory that is present, parents before children; the root first.
    pub directories: Vec<InventoryDirectory>,
    /// The digests of missing directories, sorted. More may be missing below them.
    pub missing: Vec<Digest>,
    /// The files of all directories that are present, with their sizes in bytes.
    pub files: BTreeMap<Digest, u64>,
    /// Number of occurrences of files, directories and links.
    pub entries: u64,
    /// Total size in bytes of all occurrences of files.
    pub bytes: u64,
}

/// One occurrence of a directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InventoryDirectory {
    /// The path from the root, with `/` between names; empty for the root.
    pub path: Vec<u8>,
    /// The directory's depth in the tree; 0 for the root.
    pub depth: usize,
    /// The digest of its blob.
    pub digest: Digest,
    /// The entries of the directory.
    pub directory: Arc<Directory>,
}

/// Why a tree is rejected. Its sender is either buggy or hostile.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InventoryError {
    /// A blob referenced as a directory is not one.
    #[error("blob {digest} is not a directory: {source}")]
    Directory {
        /// The digest of the blob.
        digest: Digest,
        /// What is wrong with the blob.
        source: DirectoryError,
    },
    /// A limit is exceeded.
    #[error("the tree has more than {limit} {what}")]
    TooMuch {
        /// What exceeds its limit.
        what: &'static str,
        /// The limit.
        limit: u64,
    },
    /// A link that goes up further than its depth in the tree.
    #[error("the link {path} points outside the tree")]
    Escape {
        /// The path of the link.
        path: String,
    },
    /// Two different sizes for one digest, of which one must be wrong.
    #[error("the tree gives two sizes for blob {0}")]
    TwoSizes(Digest),
}

/// Walks the tree under `root`, as far as `load` can supply its directories. Each directory is
/// loaded once, no matter how many times it occurs.
///
/// The caller fetches what is [missing](TreeInventory::missing) and tries again. This takes one round
/// trip per unknown level of the tree, and none if it is all present.
///
/// # Errors
/// An [`InventoryError`] if the tree exceeds a limit or is invalid, or any error from `load`.
pub fn take_inventory<E: From<InventoryError>>(
    root: Digest,
    limits: &TreeLimits,
    mut load: impl FnMut(&Digest) -> Result<Option<Vec<u8>>, E>,
) -> Result<TreeInventory, E> {
    let mut loaded: BTreeMap<Digest, Option<Arc<Directory>>> = BTreeMap::new();
    let mut missing = BTreeSet::new();
    let mut found = TreeInventory::default();
    let mut total_path_bytes = 0;
    let mut files = Vec::new();
    // Visit every occurrence of a directory, since that is what a peer would have to create. A few
    // blobs that reference each other can expand to billions of entries, so check each limit as
    // soon as its count grows.
    let mut pending = vec![(Vec::new(), 0, root)];
    while let Some((path, depth, digest)) = pending.pop() {
        let directory = match loaded.entry(digest) {
            Entry::Occupied(entry) => entry.get().clone(),
            Entry::Vacant(entry) => {
                let decoded = load(&digest)?
                    .map(|bytes| Directory::decode(&bytes))
                    .transpose()
                    .map_err(|source| InventoryError::Directory { digest, source })?;
                entry.insert(decoded.map(Arc::new)).clone()
            }
        };
        let Some(directory) = directory else {
            missing.insert(digest);
            continue;
        };
        found.entries += directory.entries().len() as u64;
        check_limit("files and directories", found.entries, limits.entries)?;
        total_path_bytes += path.len();
        check_limit(
            "bytes of paths",
            total_path_bytes as u64,
            limits.total_path_bytes as u64,
        )?;
        // Push the entries in reverse, so that they are popped in name order.
        for entry in directory.entries().iter().rev() {
            let name = entry.name.as_bytes();
            check_limit(
                "bytes in a path",
                (path.len() + 1 + name.len()) as u64,
                limits.path_bytes as u64,
            )?;
            match &entry.node {
                EntryKind::File { digest, size, .. } => {
                    found.bytes = found.bytes.saturating_add(*size);
                    check_limit("bytes", found.bytes, limits.bytes)?;
                    files.push((*digest, *size));
                }
                EntryKind::Directory { digest } => {
                    check_limit(
                        "levels of directories",
                        depth as u64 + 1,
                        limits.depth as u64,
                    )?;
                    pending.push((join(&path, name), depth + 1, *digest));
                }
                EntryKind::Symlink { target } => {
                    // The same directory may occur at several depths, so a link is checked at each
                    // of them.
                    if target.levels_up() > depth {
                        let path = String::from_utf8_lossy_owned(join(&path, name));
                        return Err(InventoryError::Escape { path }.into());
                    }
                }
            }
        }
        found.directories.push(InventoryDirectory {
            path,
            depth,
            digest,
            directory,
        });
    }
    // Sorting is far quicker than inserting the files into the map one by one. It also brings two
    // different sizes for one digest next to each other.
    files.sort_unstable();
    files.dedup();
    if let Some([(digest, _), _]) = files.array_windows().find(|[a, b]| a.0 == b.0) {
        return Err(InventoryError::TwoSizes(*digest).into());
    }
    found.files = files.into_iter().collect();
    found.missing = missing.into_iter().collect();
    Ok(found)
}

fn check_limit(what: &'static str, amount: u64, limit: u64) -> Result<(), InventoryError> {
    if amount > limit {
        Err(InventoryError::TooMuch { what, limit })
    } else {
        Ok(())
    }
}

fn join(path: &[u8], name: &[u8]) -> Vec<u8> {
    if path.is_empty() {
        name.to_vec()
    } else {
        [path, b"/", name].concat()
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::inputs::FileMode;
    use crate::inputs::{DirectoryEntry, EntryName, SymlinkTarget};

    #[derive(Default)]
    struct Blobs(BTreeMap<Digest, Vec<u8>>);

    impl Blobs {
        fn directory(&mut self, entries: &[(&str, EntryKind)]) -> EntryKind {
            let entry = |(name, node): &(&str, EntryKind)| DirectoryEntry {
                name: EntryName::new(name.as_bytes()).unwrap(),
                node: node.clone(),
            };
            let bytes = Directory::new(entries.iter().map(entry).collect())
                .unwrap()
                .encode();
            let digest = Digest::from_content(&bytes);
            self.0.insert(digest, bytes);
            EntryKind::Directory { digest }
        }

        fn take_inventory(
            &self,
            root: &EntryKind,
            limits: &TreeLimits,
        ) -> Result<TreeInventory, InventoryError> {
            let EntryKind::Directory { digest } = root else {
                panic!("a directory")
            };
            take_inventory(*digest, limits, |digest| Ok(self.0.get(digest).cloned()))
        }
    }

    fn file(text: &str) -> EntryKind {
        EntryKind::File {
            digest: Digest::from_content(text.as_bytes()),
            size: text.len() as u64,
            mode: FileMode::PLAIN,
        }
    }

    fn link(target: &str) -> EntryKind {
        EntryKind::Symlink {
            target: SymlinkTarget::new(target.as_bytes()).unwrap(),
        }
    }

    fn too_much(inventory: Result<TreeInventory, InventoryError>) -> &'static str {
        match inventory {
            Err(InventoryError::TooMuch { what, .. }) => what,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn each_place_is_found_and_each_directory_loaded_once() {
        let mut blobs = Blobs::default();
        let inner = blobs.directory(&[("x", file("one")), ("y", file("two!"))]);
        let root = blobs.directory(&[("b", inner.clone()), ("a", inner), ("z", file("one"))]);
        let EntryKind::Directory { digest } = root else {
            unreachable!()
        };
        let mut loads = 0;
        let found = take_inventory(digest, &TreeLimits::default(), |digest| {
            loads += 1;
            Ok::<_, InventoryError>(blobs.0.get(digest).cloned())
        })
        .unwrap();
        assert_eq!(loads, 2);
        let paths: Vec<_> = found
            .directories
            .iter()
            .map(|at| String::from_utf8_lossy(&at.path))
            .collect();
        assert_eq!(paths, ["", "a", "b"]);
        assert_eq!((found.entries, found.bytes, found.files.len()), (7, 17, 2));
        assert_eq!(found.missing, []);
    }

    #[test]
    fn directories_that_are_not_here_are_named_once() {
        let mut blobs = Blobs::default();
        let gone = EntryKind::Directory {
            digest: Digest([1; 32]),
        };
        let root = blobs.directory(&[("a", gone.clone()), ("b", gone)]);
        let found = blobs.take_inventory(&root, &TreeLimits::default()).unwrap();
        assert_eq!(found.missing, [Digest([1; 32])]);
        assert_eq!(found.directories.len(), 1);
    }

    #[test]
    fn a_tree_that_unfolds_without_end_is_refused() {
        let mut blobs = Blobs::default();
        let mut node = blobs.directory(&[("x", file("x"))]);
        for _ in 0..40 {
            node = blobs.directory(&[("a", node.clone()), ("b", node)]);
        }
        assert_eq!(
            too_much(blobs.take_inventory(&node, &TreeLimits::default())),
            "files and directories"
        );
    }

    #[test]
    fn every_limit_is_kept() {
        let mut blobs = Blobs::default();
        let inner = blobs.directory(&[("name", file("text"))]);
        let root = blobs.directory(&[("inner", inner)]);
        let exact = TreeLimits {
            entries: 2,
            depth: 1,
            bytes: 4,
            path_bytes: 10,
            total_path_bytes: 5,
        };
        assert!(blobs.take_inventory(&root, &exact).is_ok());
        let what = |limits| too_much(blobs.take_inventory(&root, &limits));
        assert_eq!(
            what(TreeLimits {
                entries: 1,
                ..exact
            }),
            "files and directories"
        );
        assert_eq!(
            what(TreeLimits { depth: 0, ..exact }),
            "levels of directories"
        );
        assert_eq!(what(TreeLimits { bytes: 3, ..exact }), "bytes");
        assert_eq!(
            what(TreeLimits {
                path_bytes: 9,
                ..exact
            }),
            "bytes in a path"
        );
        assert_eq!(
            what(TreeLimits {
                total_path_bytes: 4,
                ..exact
            }),
            "bytes of paths"
        );
    }

    #[test]
    fn sizes_that_add_up_to_more_than_a_number_holds_are_too_much() {
        let mut blobs = Blobs::default();
        let vast = |byte| EntryKind::File {
            digest: Digest([byte; 32]),
            size: u64::MAX,
            mode: FileMode::PLAIN,
        };
        let root = blobs.directory(&[("a", vast(1)), ("b", vast(2))]);
        assert_eq!(
            too_much(blobs.take_inventory(&root, &TreeLimits::default())),
            "bytes"
        );
    }

    #[test]
    fn links_go_up_to_the_root_and_no_further() {
        let mut blobs = Blobs::default();
        let limits = TreeLimits::default();
        let good = blobs.directory(&[("up", link("../x"))]);
        let root = blobs.directory(&[("d", good.clone())]);
        assert!(blobs.take_inventory(&root, &limits).is_ok());
        assert_eq!(
            blobs.take_inventory(&good, &limits),
            Err(InventoryError::Escape { path: "up".into() })
        );
        let bad = blobs.directory(&[("up", link("../.."))]);
        let root = blobs.directory(&[("d", bad)]);
        assert_eq!(
            blobs.take_inventory(&root, &limits),
            Err(InventoryError::Escape {
                path: "d/up".into()
            })
        );
    }

    #[test]
    fn a_digest_has_one_size_and_a_file_is_not_a_directory() {
        let mut blobs = Blobs::default();
        let sized = |size| EntryKind::File {
            digest: Digest([1; 32]),
            size,
            mode: FileMode::PLAIN,
        };
        let root = blobs.directory(&[("a", sized(1)), ("b", sized(2))]);
        let limits = TreeLimits::default();
        assert_eq!(
            blobs.take_inventory(&root, &limits),
            Err(InventoryError::TwoSizes(Digest([1; 32])))
        );
        let text = Digest::from_content(b"text");
        blobs.0.insert(text, b"text".to_vec());
        let inventory = blobs.take_inventory(&EntryKind::Directory { digest: text }, &limits);
        assert_matches!(inventory, Err(InventoryError::Directory { digest, .. }) if digest == text);
    }
}
