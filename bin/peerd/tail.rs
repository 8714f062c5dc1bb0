//! `peerd log`: prints the end of the log file and optionally follows it.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom, Write};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use flotilla_os::files::is_same_file;

use crate::peerd::error::CommandError;

/// How often to look for new lines.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How many bytes are read at a time.
const BLOCK_BYTES: usize = 64 * 1024;

/// Prints the last `lines` lines. With `follow`, keeps printing new lines until SIGINT or SIGTERM.
/// `names` lists `(key, name)` substitutions to apply to each line.
pub fn tail(
    path: &Path,
    lines: usize,
    follow: bool,
    names: &[(String, String)],
) -> Result<(), CommandError> {
    let failed = |source| CommandError::ReadLog(path.to_owned(), source);
    let is_stop_requested = Arc::new(AtomicBool::new(false));
    if follow {
        for signal in [signal_hook::consts::SIGINT, signal_hook::consts::SIGTERM] {
            signal_hook::flag::register(signal, Arc::clone(&is_stop_requested)).map_err(failed)?;
        }
    }
    let mut out = io::stdout().lock();
    let mut tail = match File::open(path) {
        Ok(file) => Some(Tail::new(file, lines).map_err(failed)?),
        // The file may be created later.
        Err(error) if follow && error.kind() == io::ErrorKind::NotFound => None,
        Err(error) => return Err(failed(error)),
    };
    loop {
        if let Some(open) = &mut tail {
            // Finish the old file before the new one.
            let replaced = open.replaced(path);
            open.print(&mut out, names)?;
            if replaced {
                // Wait for the last lines of a daemon that still has the renamed file open.
                std::thread::sleep(POLL_INTERVAL);
                open.print(&mut out, names)?;
                tail = None;
            }
        }
        if tail.is_none()
            && let Ok(file) = File::open(path)
        {
            tail = Some(Tail { file });
            continue;
        }
        if !follow || is_stop_requested.load(Ordering::Relaxed) {
            return Ok(());
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// An open log file. Everything before its file position has been printed or skipped.
struct Tail {
    file: File,
}

impl Tail {
    /// Starts at the last `lines` lines of the file.
    fn new(mut file: File, lines: usize) -> io::Result<Self> {
        let start = start_of_last_lines(&mut file, lines)?;
        file.seek(SeekFrom::Start(start))?;
        Ok(Self { file })
    }

    /// Whether the path now refers to a different file.
    fn replaced(&self, path: &Path) -> bool {
        match (self.file.metadata(), std::fs::metadata(path)) {
            (Ok(open), Ok(named)) => !is_same_file(&open, &named),
            // The file was renamed, and there is no new one yet.
            _ => false,
        }
    }

    /// Prints everything after the file position.
    fn print(
        &mut self,
        out: &mut impl Write,
        names: &[(String, String)],
    ) -> Result<(), CommandError> {
        let failed = |source| CommandError::ReadLog("the log".into(), source);
        let length = self.file.metadata().map_err(failed)?.len();
        if length < self.file.stream_position().map_err(failed)? {
            // The file was truncated.
            self.file.rewind().map_err(failed)?;
        }
        let mut reader = BufReader::new(&self.file);
        let mut bytes = Vec::new();
        while reader.read_until(b'\n', &mut bytes).map_err(failed)? > 0 {
            let mut line = String::from_utf8_lossy(&bytes).into_owned();
            for (key, name) in names {
                line = line.replace(key, name);
            }
            out.write_all(line.as_bytes())?;
            bytes.clear();
        }
        Ok(out.flush()?)
    }
}

/// The offset where the last `lines` lines begin. Reads backwards from the end, only as far as
/// needed.
fn start_of_last_lines(file: &mut File, lines: usize) -> io::Result<u64> {
    let length = file.seek(SeekFrom::End(0))?;
    let mut start = length;
    let mut wanted = lines;
    let mut block = vec![0; BLOCK_BYTES];
    while start > 0 && wanted > 0 {
        let count = start.min(BLOCK_BYTES as u64);
        let begin = start - count;
        file.seek(SeekFrom::Start(begin))?;
        // Fits, as `count` is at most BLOCK_BYTES.
        let block = &mut block[..count as usize];
        file.read_exact(block)?;
        for (offset, _) in block
            .iter()
            .enumerate()
            .rev()
            .filter(|(_, byte)| **byte == b'\n')
        {
            let after = begin + offset as u64 + 1;
            // The trailing newline does not start another line.
            if after == length {
                continue;
            }
            wanted -= 1;
            if wanted == 0 {
                return Ok(after);
            }
        }
        start = begin;
    }
    Ok(if wanted == 0 { length } else { 0 })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn last(text: &str, lines: usize) -> String {
        let mut file = tempfile::tempfile().unwrap();
        file.write_all(text.as_bytes()).unwrap();
        let mut out = Vec::new();
        Tail::new(file, lines)
            .unwrap()
            .print(&mut out, &[])
            .unwrap();
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn the_last_lines_are_found_from_the_end() {
        assert_eq!(last("", 3), "");
        assert_eq!(last("a\n", 0), "");
        assert_eq!(last("a\nb\nc\n", 2), "b\nc\n");
        assert_eq!(
            last("a\nb\nc", 2),
            "b\nc",
            "a line that is not whole yet counts"
        );
        assert_eq!(last("a\nb\n", 9), "a\nb\n");
        assert_eq!(last("\n\n\n", 2), "\n\n");
    }

    #[test]
    fn lines_may_be_longer_than_a_block() {
        let long = "x".repeat(2 * BLOCK_BYTES + 5);
        assert_eq!(last(&format!("a\n{long}\nb\n"), 2), format!("{long}\nb\n"));
        let many: String = (0..BLOCK_BYTES).map(|n| format!("{n}\n")).collect();
        assert_eq!(last(&many, 1), format!("{}\n", BLOCK_BYTES - 1));
    }
}
