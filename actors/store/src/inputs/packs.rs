//! The blobs that a peer lacks, pack by pack.

use std::fs::File;
use std::io::{self, Read};
use std::path::PathBuf;
use std::vec;

use flotilla_messages::inputs::{Digest, Hasher, Pack, PackPart, Packer};

use super::error::SendError;
use super::tree::Tree;

/// An iterator over packs that contain all requested blobs, each once. Each step reads files and compresses up to 1
/// MiB, which blocks for some milliseconds.
///
/// Directories come first, then files in the order of the scan, not in the order requested: neighbours are similar and
/// compress better. A blob that is too large for one pack never shares a pack with others, so that packs of small blobs
/// can be stored as they are. After an error, the iterator ends.
#[derive(Debug)]
pub struct Packs<'a> {
    tree: &'a Tree,
    ahead: vec::IntoIter<Digest>,
    /// A blob that has been sent in part.
    begun: Option<Begun<'a>>,
    packer: Packer,
    /// The piece of a file that was read last.
    piece: Vec<u8>,
}

/// A blob that is read piece by piece.
#[derive(Debug)]
struct Begun<'a> {
    digest: Digest,
    total: u64,
    offset: u64,
    path: PathBuf,
    content: PackContent<'a>,
    /// `None` if the content was kept in memory when its digest was computed.
    hasher: Option<Hasher>,
}

#[derive(Debug)]
enum PackContent<'a> {
    File(File),
    Bytes(&'a [u8]),
}

impl<'a> Packs<'a> {
    /// Creates the packs of these blobs of the tree.
    ///
    /// # Errors
    /// [`SendError::NotInTree`] if a blob is not in the tree, since a peer gets only what it was offered;
    /// [`SendError::Pack`] if no packer can be created.
    pub fn new(tree: &'a Tree, asked: impl IntoIterator<Item = Digest>) -> Result<Self, SendError> {
        let mut order = Vec::new();
        for digest in asked {
            let place = tree.files.get(&digest).map(|source| source.order);
            if place.is_none() && !tree.directories.contains_key(&digest) {
                return Err(SendError::NotInTree(digest));
            }
            order.push((place, digest));
        }
        order.sort_unstable();
        order.dedup();
        let order: Vec<_> = order.into_iter().map(|(_, digest)| digest).collect();
        Ok(Self {
            tree,
            ahead: order.into_iter(),
            begun: None,
            packer: Packer::new()?,
            piece: Vec::new(),
        })
    }

    /// Returns the packer, to change how the next packs are made.
    pub fn packer(&mut self) -> &mut Packer {
        &mut self.packer
    }

    /// Returns the number of blobs of which nothing has been packed.
    pub fn blobs_left(&self) -> usize {
        self.ahead.len()
    }

    fn next_pack(&mut self) -> Result<Option<Pack>, SendError> {
        loop {
            let mut begun = match self.begun.take() {
                Some(begun) => begun,
                None => match self.ahead.next() {
                    Some(digest) => self.open(digest)?,
                    None if self.packer.is_empty() => return Ok(None),
                    None => return Ok(Some(self.packer.finish()?)),
                },
            };
            let room = self.packer.room();
            if let Some(room) =
                room.filter(|room| self.packer.is_empty() || *room as u64 >= begun.left())
            {
                let first = begun.offset == 0;
                begun.add_to(&mut self.packer, room, &mut self.piece)?;
                match begun.left() {
                    0 if first => continue,
                    0 => {}
                    _ => self.begun = Some(begun),
                }
            } else {
                self.begun = Some(begun);
            }
            return Ok(Some(self.packer.finish()?));
        }
    }

    fn open(&self, digest: Digest) -> Result<Begun<'a>, SendError> {
        let kept = |bytes: &'a [u8]| {
            (
                PackContent::Bytes(bytes),
                PathBuf::new(),
                bytes.len() as u64,
                None,
            )
        };
        let (content, path, total, hasher) = if let Some(bytes) = self.tree.directories.get(&digest)
        {
            kept(bytes)
        } else {
            let source = self
                .tree
                .files
                .get(&digest)
                .ok_or(SendError::NotInTree(digest))?;
            match &source.content {
                Some(bytes) => kept(bytes),
                None => {
                    let path = source.path.clone();
                    let file = flotilla_os::files::open_unfollowed(&path).map_err(|source| {
                        SendError::Io {
                            path: path.clone(),
                            source,
                        }
                    })?;
                    (
                        PackContent::File(file),
                        path,
                        source.size,
                        Some(Hasher::new()),
                    )
                }
            }
        };
        Ok(Begun {
            digest,
            total,
            offset: 0,
            path,
            content,
            hasher,
        })
    }
}

impl Iterator for Packs<'_> {
    type Item = Result<Pack, SendError>;

    fn next(&mut self) -> Option<Self::Item> {
        let next = self.next_pack();
        if next.is_err() {
            self.begun = None;
            self.ahead = Vec::new().into_iter();
            if let Ok(packer) = Packer::new() {
                self.packer = packer;
            }
        }
        next.transpose()
    }
}

impl Begun<'_> {
    fn left(&self) -> u64 {
        self.total - self.offset
    }

    /// Adds as much of the blob as fits into `room` bytes. A file is read into `piece`.
    fn add_to(
        &mut self,
        packer: &mut Packer,
        room: usize,
        piece: &mut Vec<u8>,
    ) -> Result<(), SendError> {
        let count = room.min(usize::try_from(self.left()).unwrap_or(room));
        let bytes = match &mut self.content {
            PackContent::File(file) => {
                piece.resize(count.max(piece.len()), 0);
                file.read_exact(&mut piece[..count])
                    .map_err(|source| match source.kind() {
                        io::ErrorKind::UnexpectedEof => SendError::Changed(self.path.clone()),
                        _ => SendError::Io {
                            path: self.path.clone(),
                            source,
                        },
                    })?;
                &piece[..count]
            }
            PackContent::Bytes(blob) => {
                let (bytes, rest) = blob.split_at(count);
                *blob = rest;
                bytes
            }
        };
        let part = PackPart {
            digest: self.digest,
            total: self.total,
            offset: self.offset,
            bytes,
        };
        self.offset += count as u64;
        if let Some(hasher) = &mut self.hasher {
            hasher.update(bytes);
            // The peer would reject the blob too, but it could not report why.
            if self.offset == self.total && hasher.digest() != self.digest {
                return Err(SendError::Changed(self.path.clone()));
            }
        }
        packer.add(part)?;
        Ok(())
    }
}
