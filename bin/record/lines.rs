//! From the bytes of a file to lines, within limits: anybody may have made it.

use std::fmt::Display;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::path::{Path, PathBuf};

use flotilla_messages::untrusted::{SHORT, untrusted_text};

use super::archive::{ZIP, record_in};
use super::cost::LogCost;
use super::error::RecordError;
use super::file::{COMPRESSED, GrowingFile, SKIPPABLE};
use super::form::line::{EventLine, LONGEST_LINE};

/// The number of bytes of a line after which its cost is checked again.
const PIECE: u64 = 64 << 10;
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
    /// The cost of the lines so far.
    pub cost: LogCost,
    /// The size that limits the cost, if it is not the length of the lines.
    size: Option<u64>,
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
            cost: LogCost::default(),
            size: None,
        }
    }

    /// Reads a record, a zip file with one, or plain lines.
    pub fn of_file(path: &Path, mut file: File, is_own: bool) -> io::Result<Self> {
        let size = if is_own {
            u64::MAX
        } else {
            file.metadata()?.len()
        };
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
        Ok(Self {
            size: Some(size),
            ..Self::new(path, Box::new(decoder))
        })
    }

    /// Goes to the next line.
    pub fn advance(&mut self) -> Result<NextLine, RecordError> {
        if self.line.ends_with(b"\n") {
            self.line.clear();
            self.number += 1;
        }
        loop {
            let start = self.line.len();
            let read = self
                .input
                .by_ref()
                .take(PIECE)
                .read_until(b'\n', &mut self.line);
            self.cost.add_text(&self.line[start..]);
            self.check_cost()?;
            return match read {
                Ok(_) if self.line.len() > LONGEST_LINE => {
                    Err(self.invalid(&format!("it is longer than {} MiB", LONGEST_LINE >> 20)))
                }
                Ok(_) if self.line.ends_with(b"\n") => Ok(NextLine::Read),
                Ok(0) => Ok(NextLine::End),
                Ok(_) => continue,
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(NextLine::End),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(NextLine::NotYet),
                Err(error) => Err(self.invalid(&error)),
            };
        }
    }

    /// Parses the current line; `None` if its type is unknown.
    pub fn parse(&mut self) -> Result<Option<EventLine>, RecordError> {
        let parsed =
            EventLine::parse(self.line.trim_ascii_end()).map_err(|error| self.invalid(&error))?;
        if let Some(parsed) = &parsed {
            self.cost.add_repeats(&self.line, &parsed.body);
            self.check_cost()?;
        }
        Ok(parsed)
    }

    fn check_cost(&self) -> Result<(), RecordError> {
        if self.size.unwrap_or(self.cost.length) < self.cost.least_size() {
            return Err(RecordError::TooCostly(self.path.clone()));
        }
        Ok(())
    }

    /// Returns the error for a fault in the current line.
    pub fn invalid(&self, fault: &dyn Display) -> RecordError {
        // serde sees one line at a time, and quotes from it.
        let fault = fault
            .to_string()
            .replace(" at line 1 column ", " at column ");
        RecordError::Invalid(self.path.clone(), self.number, untrusted_text(fault, SHORT))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_endless_line_is_refused() {
        let mut lines = LogLines::new(Path::new("log"), Box::new(io::repeat(b' ')));
        assert_eq!(
            lines.advance().unwrap_err().to_string(),
            "cannot read log: line 1: it is longer than 64 MiB"
        );
    }
}
