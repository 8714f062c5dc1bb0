//! The file of a record: the log, compressed by zstd, between two frames that decoders skip.
//!
//! The first one has the identity of the file itself, which no copy shares. The last one repeats the last line, so that
//! a list of runs need not read whole logs. The writer holds a lock, which tells a run that goes on from a killed one.

use std::fs::{File, Metadata, TryLockError};
use std::io::{self, Read, Write};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::PathBuf;

use zstd::stream::raw::CParameter;

use super::error::RecordError;
use super::form::line::LONGEST_LINE;
use super::form::values::micros;

/// The maximum size of all records of a store in bytes, and so of one.
pub const MAX_BYTES: u64 = 200_000_000;
/// The first bytes of a frame that decoders skip (RFC 8878, 3.1.2).
pub const SKIPPABLE: [u8; 4] = 0x184d_2a50_u32.to_le_bytes();
/// The first bytes of a compressed frame.
pub const COMPRESSED: [u8; 4] = 0xfd2f_b528_u32.to_le_bytes();

/// A record that is being written.
pub struct RecordFile {
    /// The number of its run in the store.
    pub number: u64,
    path: PathBuf,
    encoder: zstd::Encoder<'static, LimitedFile>,
}

impl RecordFile {
    /// Begins a record in an empty file. `is_own` tells whether the run is that of this process.
    pub(super) fn new(number: u64, path: PathBuf, file: File, is_own: bool) -> io::Result<Self> {
        // On a file system without locks, a run that goes on looks like a killed one.
        let _ = file.lock();
        let mark = if is_own {
            mark(&file.metadata()?)
        } else {
            Vec::new()
        };
        // To exceed `ulimit -f` would kill the runner.
        let limit = rustix::process::getrlimit(rustix::process::Resource::Fsize).current;
        let mut file = LimitedFile {
            file,
            room: limit.unwrap_or(u64::MAX).min(MAX_BYTES),
        };
        file.write_all(&mark)?;
        let mut encoder = zstd::Encoder::new(file, 1)?;
        encoder.include_checksum(true)?;
        // Lines resemble their neighbours: a larger window or table would only take memory.
        encoder.set_parameter(CParameter::WindowLog(15))?;
        encoder.set_parameter(CParameter::HashLog(12))?;
        Ok(Self {
            number,
            path,
            encoder,
        })
    }

    pub(super) fn write(&mut self, lines: &[u8]) -> Result<(), RecordError> {
        self.encoder
            .write_all(lines)
            .map_err(RecordError::writing(&self.path))
    }

    pub(super) fn flush(&mut self) -> Result<(), RecordError> {
        self.encoder
            .flush()
            .map_err(RecordError::writing(&self.path))
    }

    /// Ends the record, whose last line is given once more. It is padded to at least `least_size` bytes.
    pub(super) fn finish(self, last: &[u8], least_size: u64) -> Result<(), RecordError> {
        let trailer = skippable(&[last, &(last.len() as u32).to_le_bytes()].concat());
        let written = self.encoder.finish().and_then(|mut file| {
            file.write_all(&padding(&file.file, least_size)?)?;
            file.write_all(&trailer)
        });
        written.map_err(RecordError::writing(&self.path))
    }
}

struct LimitedFile {
    file: File,
    room: u64,
}

impl Write for LimitedFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.room = self
            .room
            .checked_sub(bytes.len() as u64)
            .ok_or(io::ErrorKind::FileTooLarge)?;
        self.file.write_all(bytes).map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn skippable(content: &[u8]) -> Vec<u8> {
    [&SKIPPABLE, &(content.len() as u32).to_le_bytes(), content].concat()
}

/// Returns a frame that makes a record at least this large; nothing if it is so already.
pub fn padding(record: &File, least_size: u64) -> io::Result<Vec<u8>> {
    match least_size
        .min(MAX_BYTES)
        .saturating_sub(record.metadata()?.len())
    {
        0 => Ok(Vec::new()),
        missing => Ok(skippable(&vec![0; missing as usize])),
    }
}

/// Returns the first frame of a record: what a checkout or an archive that brings a file cannot choose.
fn mark(file: &Metadata) -> Vec<u8> {
    skippable(
        [file.ino(), file.created().map_or(0, micros)]
            .map(u64::to_le_bytes)
            .as_flattened(),
    )
}

/// Whether a runner wrote this very file during its run.
pub fn is_original(file: &File) -> bool {
    let Ok(wanted) = file.metadata().map(|file| mark(&file)) else {
        return false;
    };
    let mut found = vec![0; wanted.len()];
    file.read_exact_at(&mut found, 0).is_ok() && found == wanted
}

/// Returns the last line of a record that was ended.
pub fn last_line(file: &File) -> Option<Vec<u8>> {
    let end = file.metadata().ok()?.len().checked_sub(4)?;
    let mut length = [0; 4];
    file.read_exact_at(&mut length, end).ok()?;
    let length =
        Some(u32::from_le_bytes(length) as usize).filter(|length| *length <= LONGEST_LINE)?;
    let start = end.checked_sub(length as u64)?;
    let mut line = vec![0; length];
    file.read_exact_at(&mut line, start).ok().map(|()| line)
}

/// Whether a process is still writing this file.
pub fn is_being_written(file: &File) -> bool {
    let locked = file.try_lock_shared();
    let _ = file.unlock();
    matches!(locked, Err(TryLockError::WouldBlock))
}

/// A file that may still grow. Until its writer has gone, it has no end: a read fails with `WouldBlock` instead.
pub struct GrowingFile(pub File);

impl Read for GrowingFile {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self.0.read(buffer)? {
            0 if is_being_written(&self.0) => Err(io::ErrorKind::WouldBlock.into()),
            // The writer may have ended just now.
            0 => self.0.read(buffer),
            count => Ok(count),
        }
    }
}
