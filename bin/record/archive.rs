//! A record in a zip file. Nothing is ever extracted, so the names in a foreign one are harmless.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::MetadataExt;

use rawzip::time::UtcDateTime;
use rawzip::{CompressionMethod, RECOMMENDED_BUFFER_SIZE, ZipArchive, ZipArchiveWriter};

use super::file::padding;

/// The first bytes of a zip file.
pub const ZIP: [u8; 4] = *b"PK\x03\x04";
/// The name of the record in it.
const ENTRY: &str = "events.ndjson.zst";

/// Returns a zip file with this file of a record, which is padded to at least `least_size` bytes.
///
/// # Errors
/// The record cannot be read.
pub fn export(mut record: File, least_size: u64) -> io::Result<Vec<u8>> {
    let mut pack = || -> Result<Vec<u8>, rawzip::Error> {
        let mut archive = ZipArchiveWriter::new(Vec::new());
        let modified = UtcDateTime::from_unix(record.metadata()?.mtime());
        let (mut entry, config) = archive
            .new_file(ENTRY)
            .last_modified(modified)
            .unix_permissions(0o100_600)
            .start()?;
        let mut writer = config.wrap(&mut entry);
        // The padding comes first, because the record of a killed run ends within a frame.
        writer.write_all(&padding(&record, least_size)?)?;
        io::copy(&mut record, &mut writer)?;
        let (_, descriptor) = writer.finish()?;
        entry.finish(descriptor)?;
        archive.finish()
    };
    pack().map_err(io::Error::other)
}

/// Returns the part of a zip file that is the record. zstd has a checksum of its own.
pub fn record_in(mut file: File) -> io::Result<io::Take<File>> {
    let find = || -> Result<Option<(u64, u64)>, rawzip::Error> {
        let mut buffer = vec![0; RECOMMENDED_BUFFER_SIZE];
        let archive = ZipArchive::from_file(file.try_clone()?, &mut buffer)?;
        let mut entries = archive.entries(&mut buffer);
        while let Some(entry) = entries.next_entry()? {
            if entry.file_path().as_bytes() == ENTRY.as_bytes()
                && entry.compression_method() == CompressionMethod::STORE
            {
                return Ok(Some(
                    archive
                        .get_entry(entry.wayfinder())?
                        .compressed_data_range(),
                ));
            }
        }
        Ok(None)
    };
    let found = find().map_err(|error| {
        io::Error::other(format!("the zip file is truncated or damaged: {error}"))
    })?;
    let (start, end) = found
        .ok_or_else(|| io::Error::other("this zip file was not written by 'runner runs export'"))?;
    file.seek(SeekFrom::Start(start))?;
    Ok(file.take(end.saturating_sub(start)))
}
