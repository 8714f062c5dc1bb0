//! The tree of inputs in the server's form: its Merkle nodes, made once more with the server's digest function.

use std::collections::BTreeMap;

use bazel_remote_apis::build::bazel::remote::execution::v2::{
    Digest, Directory, DirectoryNode, FileNode, SymlinkNode,
};
use flotilla_messages::inputs::{Digest as OwnDigest, Directory as OwnDirectory, EntryKind};
use flotilla_store::inputs::Tree;
use prost::Message;

use crate::blobs::{BlobSet, Content};
use crate::error::RemoteError;
use crate::server::Server;

/// Returns the digest of the root, and all blobs below it. `files` has the server's digest of each file.
///
/// # Errors
/// A name is not UTF-8, which the API cannot express.
pub fn convert(
    tree: &Tree,
    files: &BTreeMap<OwnDigest, Digest>,
    server: &Server,
) -> Result<(Digest, BlobSet), RemoteError> {
    let mut blobs = BlobSet::default();
    for ((own, source), digest) in tree.files.iter().zip(files.values()) {
        blobs.insert(digest.clone(), Content::File(*own, source.clone()));
    }
    let mut conversion = Conversion {
        tree,
        files,
        server,
        blobs,
        done: BTreeMap::new(),
    };
    Ok((conversion.directory(tree.root)?, conversion.blobs))
}

struct Conversion<'a> {
    tree: &'a Tree,
    files: &'a BTreeMap<OwnDigest, Digest>,
    server: &'a Server,
    blobs: BlobSet,
    done: BTreeMap<OwnDigest, Digest>,
}

impl Conversion<'_> {
    fn directory(&mut self, own: OwnDigest) -> Result<Digest, RemoteError> {
        if let Some(done) = self.done.get(&own) {
            return Ok(done.clone());
        }
        let entries = self
            .tree
            .directories
            .get(&own)
            .and_then(|blob| OwnDirectory::decode(blob).ok());
        let entries = entries
            .ok_or_else(|| RemoteError::Refused("internal error: a directory is missing".into()))?;
        let mut directory = Directory::default();
        // Both forms are sorted by bytes.
        for entry in entries.entries() {
            let name = text(entry.name.as_bytes())?;
            match &entry.node {
                EntryKind::File { digest, mode, .. } => {
                    directory.files.push(file(
                        &name,
                        self.files.get(digest).cloned(),
                        mode.bits() & 0o100 != 0,
                    ));
                }
                EntryKind::Directory { digest } => {
                    directory.directories.push(DirectoryNode {
                        name,
                        digest: Some(self.directory(*digest)?),
                    });
                }
                EntryKind::Symlink { target } => {
                    directory.symlinks.push(SymlinkNode {
                        name,
                        target: text(target.as_bytes())?,
                        node_properties: None,
                    });
                }
            }
        }
        let digest = self.blobs.add(self.server, directory.encode_to_vec());
        self.done.insert(own, digest.clone());
        Ok(digest)
    }
}

pub fn file(name: &str, digest: Option<Digest>, is_executable: bool) -> FileNode {
    FileNode {
        name: name.into(),
        digest,
        is_executable,
        node_properties: None,
    }
}

fn text(name: &[u8]) -> Result<String, RemoteError> {
    let shown = || flotilla_messages::untrusted_text(name, flotilla_messages::untrusted::NAME);
    let refused = |_| {
        RemoteError::Refused(format!(
            "cannot send the input {}: the API needs names in UTF-8",
            shown()
        ))
    };
    String::from_utf8(name.to_vec()).map_err(refused)
}
