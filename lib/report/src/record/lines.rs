//! Splits an untrusted log file into lines, with limits on resource usage.
//!
//! A few compressed kilobytes can expand to gigabytes. The compression ratio cannot distinguish
//! such a bomb from a real record whose tests all print the same output. Instead, each log has a
//! *cost*, and its file must be large enough for that cost. The records in the user's own store are
//! exempt.
//!
//! A record is rejected if:
//!
//! - a line exceeds the limits on its bytes or values;
//! - its decompressed size exceeds 512 MiB plus 50 times its compressed size;
//! - the estimated amount of data to store or print for its reports exceeds 1 MiB plus 100 times
//!   its compressed size.

use std::collections::HashMap;
use std::fmt::Display;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::path::{Path, PathBuf};

use flotilla_messages::text_file::text_reader;
use flotilla_messages::untrusted::{SHORT, untrusted_text};

use super::RecordError;
use super::schema::test::ResultForm;
use super::schema::{EventLine, LineBody, MAX_LINE_BYTES, TestKey};
use super::store::{GrowingFile, SKIPPABLE_MAGIC, ZSTD_MAGIC};

/// The cost of a long line is rechecked after every chunk of this many bytes.
const CHUNK_BYTES: u64 = 64 << 10;
/// The base-2 logarithm of the maximum decoder window: 8 MiB, as used by `zstd -19`.
const WINDOW_LOG: u32 = 23;

/// The lines of a log.
pub struct LogLines {
    pub path: PathBuf,
    input: BufReader<Box<dyn Read + Send>>,
    /// The current line, or the part of the next one that is available so far.
    pub line: Vec<u8>,
    /// The line's number, from 1.
    number: u64,
    /// The cost of the lines so far.
    cost: LogCost,
    /// The file size that limits the cost. `None` for plain logs, which use the length of their
    /// lines.
    size: Option<u64>,
    /// Whether the cost is unlimited, and so is not computed.
    is_trusted: bool,
}

/// What comes next in a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NextLine {
    /// A whole line.
    Read,
    /// No complete line is available yet, but the file is still being written.
    NotYet,
    /// The end of the file, possibly after an incomplete line.
    End,
}

impl LogLines {
    /// Reads uncompressed lines. `path` is only used in errors.
    pub fn new(path: &Path, input: Box<dyn Read + Send>) -> Self {
        Self {
            path: path.to_owned(),
            input: BufReader::with_capacity(CHUNK_BYTES as usize, input),
            line: Vec::new(),
            number: 1,
            cost: LogCost::default(),
            size: None,
            is_trusted: false,
        }
    }

    /// Reads a record or an uncompressed log. `is_trusted`
    /// lifts the limit on the log's cost.
    pub fn from_file(path: &Path, mut file: File, is_trusted: bool) -> io::Result<Self> {
        let size = file.metadata()?.len();
        let mut start = Vec::new();
        file.by_ref().take(4).read_to_end(&mut start)?;
        let is_compressed = start == ZSTD_MAGIC || start == SKIPPABLE_MAGIC;
        let whole = io::Cursor::new(start).chain(GrowingFile(file));
        if !is_compressed {
            return Ok(Self::new(path, Box::new(text_reader(whole))));
        }
        let mut decoder = zstd::Decoder::new(whole)?;
        decoder.window_log_max(WINDOW_LOG)?;
        Ok(Self {
            size: Some(size),
            is_trusted,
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
                .take(CHUNK_BYTES)
                .read_until(b'\n', &mut self.line);
            if !self.is_trusted {
                self.cost.add_text(&self.line[start..]);
                self.check_cost()?;
            }
            return match read {
                Ok(_) if self.line.len() > MAX_LINE_BYTES => {
                    Err(self.invalid(&format!("it is longer than {} MiB", MAX_LINE_BYTES >> 20)))
                }
                Ok(_) if self.line.ends_with(b"\n") && self.line.trim_ascii().is_empty() => {
                    self.line.clear();
                    self.number += 1;
                    continue;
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
        if let Some(parsed) = &parsed
            && !self.is_trusted
        {
            self.cost.add_repeats(&self.line, &parsed.body);
            self.check_cost()?;
        }
        Ok(parsed)
    }

    fn check_cost(&self) -> Result<(), RecordError> {
        if self.size.unwrap_or(self.cost.length) < self.cost.min_file_size() {
            return Err(RecordError::TooCostly(self.path.clone()));
        }
        Ok(())
    }

    /// Returns an error for the current line.
    pub fn invalid(&self, reason: &dyn Display) -> RecordError {
        // serde parses one line at a time, so drop its line number, which is always 1. Sanitize its
        // message too, since it may quote untrusted input.
        let reason = reason
            .to_string()
            .replace(" at line 1 column ", " at column ");
        RecordError::Invalid(
            self.path.clone(),
            self.number,
            untrusted_text(reason, SHORT),
        )
    }
}

/// The cost that any file is allowed, and the additional cost allowed per byte of file. Ordinary
/// records need up to 70 per byte. A unit of cost can take 27 bytes of memory, so a 20 kB file
/// stays below 100 MB.
const COST_ALLOWANCE: (u64, u64) = (1 << 20, 100);
/// The decompressed length that any file is allowed, and the additional length allowed per byte of
/// file. This is the stricter limit for large files.
const LENGTH_ALLOWANCE: (u64, u64) = (512 << 20, 50);
/// The fixed overhead of a value: an empty string takes three bytes in JSON, but dozens in memory.
const VALUE_OVERHEAD: u64 = 24;
/// The weight of an ordinary line. Most of it is field names and numbers, which reports do not
/// retain.
const ORDINARY_LINE_WEIGHT: u64 = 1024;

/// The accumulated cost of a log's lines. One unit is a byte that reports have to retain or print.
#[derive(Debug, Default)]
struct LogCost {
    total: u64,
    /// The length of the lines in bytes.
    length: u64,
    /// The weight of the arguments in the first line of the log. Reports repeat them in every command.
    command_weight: u64,
    /// The weight of the heaviest path that reports substitute into a command argument.
    max_path_weight: u64,
    tests: HashMap<TestKey, TestLines>,
}

/// The lines about one test.
#[derive(Debug, Default)]
struct TestLines {
    count: u64,
    max_cost: u64,
}

impl LogCost {
    /// Adds the cost of a line's text. Call this before parsing, which is itself expensive.
    fn add_text(&mut self, line: &[u8]) {
        self.length += line.len() as u64;
        self.charge(line_cost(line));
    }

    /// Adds the cost of data from other lines that reports repeat when they show this one.
    fn add_repeats(&mut self, line: &[u8], body: &LineBody) {
        match body {
            LineBody::RunStarted(start) => {
                let words = start.run.again_argv.iter().chain(&start.run.builtin_argv);
                self.command_weight = words
                    .map(|word| weight(word.as_bytes()) + VALUE_OVERHEAD)
                    .sum();
                self.note_path(&start.run.root);
                self.note_path(start.run.compiled_dir.as_deref().unwrap_or_default());
            }
            LineBody::TestPlaced(form) => self.mention(form.key, line_cost(line)),
            LineBody::TestStarted(form) => self.mention(form.key, line_cost(line)),
            LineBody::TestNotRun(form) => self.mention(form.key, line_cost(line)),
            LineBody::TestHeld(form) | LineBody::TestRerun(form) | LineBody::TestFinished(form) => {
                self.add_attempts(form);
            }
            LineBody::RunFinished(end) => {
                for error in &end.infrastructure_errors {
                    self.mention(error.key, 0);
                }
            }
            _ => {}
        }
    }

    /// Returns the minimum size in bytes of a file with these lines.
    fn min_file_size(&self) -> u64 {
        let size = |amount: u64, (free, per_byte): (u64, u64)| {
            amount.saturating_sub(free).div_ceil(per_byte)
        };
        size(self.total, COST_ALLOWANCE).max(size(self.length, LENGTH_ALLOWANCE))
    }

    fn charge(&mut self, cost: u64) {
        self.total = self.total.saturating_add(cost);
    }

    fn note_path(&mut self, path: &str) {
        self.max_path_weight = self.max_path_weight.max(weight(path.as_bytes()));
    }

    /// Charges for a line that mentions a test. Reports look up a test's name, labels and case by
    /// its key, so each additional mention may repeat the heaviest one.
    fn mention(&mut self, key: TestKey, cost: u64) {
        let repeated =
            |test: &TestLines| test.max_cost.saturating_mul(test.count.saturating_sub(1));
        let test = self.tests.entry(key).or_default();
        let before = repeated(test);
        test.count += 1;
        test.max_cost = test.max_cost.max(cost);
        let more = repeated(test) - before;
        self.charge(more);
    }

    /// Adds the cost of a result and its attempts, whose commands grow when paths are substituted.
    fn add_attempts(&mut self, result: &ResultForm) {
        let mut command_cost = 0;
        if let Some(case) = &result.case {
            // The path of a generated file contains the test's name, so count the name as a path.
            self.note_path(&result.test.name);
            self.note_path(result.test.detail.as_deref().unwrap_or_default());
            self.note_path(case.compiled_file.as_deref().unwrap_or_default());
            let compiled_count = case
                .argv
                .iter()
                .filter(|word| word.starts_with("%{"))
                .count();
            // Add one path for the `cd` to the root.
            let path_count = 1 + case.paths.len() + case.embedded_paths.len() + compiled_count;
            command_cost = self.command_weight + self.max_path_weight * path_count as u64;
        }
        self.charge(command_cost);
        let looked_up =
            serde_json::to_vec(&(&result.test, &result.labels, &result.case)).unwrap_or_default();
        self.mention(result.key, line_cost(&looked_up) + command_cost);
        for attempt in result.earlier.iter().chain(&result.uncounted) {
            self.add_attempts(attempt);
        }
    }
}

/// Returns the weight of a string: its length, plus an overhead for each comma (which may separate
/// values) and for each byte that expands when it is escaped.
fn weight(text: &[u8]) -> u64 {
    let heavy = text.iter().filter(|byte| {
        matches!(
            byte,
            b',' | b'\'' | b'&' | b'<' | b'>' | b'\\' | ..b' ' | 0x7f..
        )
    });
    text.len() as u64 + VALUE_OVERHEAD * heavy.count() as u64
}

/// Returns the cost of a line on its own. Weight up to [`ORDINARY_LINE_WEIGHT`] is charged at a
/// quarter.
fn line_cost(line: &[u8]) -> u64 {
    let weight = weight(line);
    weight.min(ORDINARY_LINE_WEIGHT) / 4 + weight.saturating_sub(ORDINARY_LINE_WEIGHT)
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
