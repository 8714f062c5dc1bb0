//! From the bytes of a file to lines, within limits: anybody may have made it.

use std::fmt::Display;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::path::{Path, PathBuf};

use flotilla_messages::untrusted::{SHORT, untrusted_text};

use super::archive::{ZIP, record_in};
use super::error::RecordError;
use super::file::{COMPRESSED, GrowingFile, SKIPPABLE};
use super::form::line::LONGEST_LINE;

/// A foreign record may unpack to this many bytes, and this many times its size. Ordinary ones grow 10 to 20 times.
const UNPACKED: (u64, u64) = (512 << 20, 50);
/// The logarithm of the memory that a record may ask of the decoder: 8 MiB, as `zstd -19` does.
const WINDOW_LOG: u32 = 23;

/// The lines of a log.
pub struct LogLines {
    pub path: PathBuf,
    input: BufReader<Box<dyn Read>>,
    /// The current line, or as much of the next one as there is.
    pub line: Vec<u8>,
    /// Its number, from 1.
    number: u64,
    /// The number of bytes that may follow.
    room: u64,
}

/// What comes next in a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NextLine {
    /// A whole line.
    Read,
    /// Nothing, but the file is still being written.
    NotYet,
    /// Nothing, or half a line.
    End,
}

impl LogLines {
    /// Reads plain lines. `path` is for errors.
    pub fn new(path: &Path, input: Box<dyn Read>) -> Self {
        Self {
            path: path.to_owned(),
            input: BufReader::new(input),
            line: Vec::new(),
            number: 1,
            room: u64::MAX,
        }
    }

    /// Reads a record, a zip file with one, or plain lines.
    pub fn of_file(path: &Path, mut file: File, is_own: bool) -> io::Result<Self> {
        let room = UNPACKED.1.saturating_mul(file.metadata()?.len()).saturating_add(UNPACKED.0);
        let mut start = Vec::new();
        file.by_ref().take(4).read_to_end(&mut start)?;
        let whole = |file| Box::new(io::Cursor::new(start.clone()).chain(GrowingFile(file)));
        let packed: Box<dyn Read> = match start.first_chunk() {
            Some(&ZIP) => Box::new(record_in(file)?),
            Some(&(SKIPPABLE | COMPRESSED)) => whole(file),
            _ => return Ok(Self::new(path, whole(file))),
        };
        let mut decoder = zstd::Decoder::new(packed)?;
        decoder.window_log_max(WINDOW_LOG)?;
        Ok(Self { room: if is_own { u64::MAX } else { room }, ..Self::new(path, Box::new(decoder)) })
    }

    /// Goes to the next line.
    pub fn advance(&mut self) -> Result<NextLine, RecordError> {
        if self.line.ends_with(b"\n") {
            self.line.clear();
            self.number += 1;
        }
        let most = (LONGEST_LINE - self.line.len()) as u64;
        match self.input.by_ref().take(most).read_until(b'\n', &mut self.line) {
            Ok(_) if self.line.ends_with(b"\n") => {
                let room = self.room.checked_sub(self.line.len() as u64);
                self.room =
                    room.ok_or_else(|| self.invalid(&"the record expands too much when decompressed"))?;
                Ok(NextLine::Read)
            }
            Ok(_) if self.line.len() == LONGEST_LINE => {
                Err(self.invalid(&format!("it is longer than {} MiB", LONGEST_LINE >> 20)))
            }
            Ok(_) => Ok(NextLine::End),
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(NextLine::End),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(NextLine::NotYet),
            Err(error) => Err(self.invalid(&error)),
        }
    }

    /// Returns the error for a fault in the current line.
    pub fn invalid(&self, fault: &dyn Display) -> RecordError {
        // serde sees one line at a time, and quotes from it.
        let fault = fault.to_string().replace(" at line 1 column ", " at column ");
        RecordError::Invalid(self.path.clone(), self.number, untrusted_text(fault, SHORT))
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    fn fault_of(frames: usize, end: u8) -> String {
        let mut line = vec![b' '; 1 << 20];
        line.push(end);
        let mut file = tempfile::NamedTempFile::new().unwrap();
        file.write_all(&zstd::encode_all(&line[..], 1).unwrap().repeat(frames)).unwrap();
        let mut lines = LogLines::of_file(Path::new("bomb"), file.reopen().unwrap(), false).unwrap();
        (0..frames).find_map(|_| lines.advance().err()).unwrap().to_string()
    }

    #[test]
    fn a_bomb_is_refused() {
        assert_eq!(fault_of(70, b' '), "cannot read bomb: line 1: it is longer than 64 MiB");
        assert!(fault_of(600, b'\n').ends_with("the record expands too much when decompressed"));
    }
}
