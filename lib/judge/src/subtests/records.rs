//! Collects subtest results from a test's output, subject to size limits. The input is either
//! [TAP](super::tap) or the records that the driver, conf/hosts/wpt.js, prints.
//!
//! The driver's first line is [`BEGIN`] followed by a random marker that the test cannot know. Each
//! record consists of that marker and tab-separated fields, up to the end of the line. Strings are
//! [quoted](flotilla_messages::name::quote).
//!
//! | fields | meaning |
//! |---|---|
//! | `port ACTUAL USUAL` | a port of the server, and the one that WPT normally uses in its place |
//! | `subtest NAME` | a subtest was created; it is NOTRUN so far |
//! | `status INDEX STATUS MESSAGE LINE` | the subtest with this index has started (TIMEOUT so far) or ended; line 0 is unknown |
//! | `error MESSAGE:LINE` | an uncaught error that the file does not allow |
//! | `check-stderr` | the runtime reports a rejected promise only on standard error, if at all |
//! | `ignore-stderr` | the file allows uncaught errors or is skipped, which cancels `check-stderr` |
//! | `harness STATUS MESSAGE`, `skip REASON` | the last record |
//!
//! A peer parses the records of its client's driver, so a new record or field needs a new version of the protocol.
//! Text after a string's closing quote doesn't, because it is optional.

use std::collections::{HashMap, HashSet};

use flotilla_messages::name::unquote;
use flotilla_messages::subtests::MAX_SUBTESTS;
use flotilla_messages::text_file::decode_text;
use flotilla_messages::{
    CapturedStream, FailureReason, Judge, ProcessExit, SubtestResult, SubtestStatus, TestService,
};
use memchr::memmem;

use super::rejections::find_rejections;
use super::tap::TapReader;

/// The prefix of the marker in the driver's first line.
pub(super) const BEGIN: &[u8] = b"Flotilla:Subtests:";
/// The maximum total size of a file's subtest names, in bytes.
const MAX_NAME_BYTES: usize = 16 << 20;
/// The maximum total size of a file's subtest messages, in bytes. Later messages are dropped.
const MAX_MESSAGE_BYTES: usize = 1 << 20;
/// The maximum number of distinct uncaught errors.
pub(super) const MAX_ERRORS: usize = 100;
/// The prefixes that identify a number as a server port. Any other number could equal a port by
/// chance.
const BEFORE_PORT: [&str; 4] = ["localhost:", "127.0.0.1:", "localhost%3A", "127.0.0.1%3A"];

/// The records from one process, before they are compared with expectations.
#[derive(Debug, Default)]
pub struct SubtestRecords {
    /// The subtests, in the order of their creation.
    pub subtests: Vec<SubtestResult>,
    /// The status and the message of the harness, if it has completed.
    pub harness: Option<(SubtestStatus, String)>,
    /// The errors outside any subtest, deduplicated by cause.
    pub errors: Vec<SubtestResult>,
    /// The unhandled rejections that the runtime logged to stderr, unknown to the harness.
    pub rejections: Vec<SubtestResult>,
    /// Whether a record could not be read, so that results may be missing.
    pub is_damaged: bool,
    /// Whether the output is TAP with subtests in braces, which would get the wrong names.
    pub uses_braces: bool,
    /// The reason why the driver skipped the test, if it did.
    pub skip_reason: Option<String>,
    /// Whether the subtests exceeded a size limit.
    pub exceeds_limits: bool,
    /// Whether stderr must be searched for rejected promises, because the driver could not listen
    /// for them.
    pub checks_stderr: bool,
    /// The random marker. Empty until the driver's first line is read.
    pub(super) mark: Vec<u8>,
    /// The server's ports in this run, each with its usual number.
    ports: Vec<(String, String)>,
    /// The state of the reader, if the output is TAP.
    tap: Option<TapReader>,
    name_bytes: usize,
    message_bytes: usize,
}

impl SubtestRecords {
    /// Prepares to read the output of a test with this judge.
    pub fn new(judge: &Judge) -> Self {
        let tap = match judge {
            Judge::Checks(checks) => TapReader::new(checks),
            _ => None,
        };
        Self {
            tap,
            ..Self::default()
        }
    }

    /// Processes stdout.
    pub fn read(&mut self, bytes: &[u8]) {
        let text = self.tap.is_some().then(|| decode_text(bytes));
        let mut lines = text
            .as_deref()
            .unwrap_or(bytes)
            .split(|byte| *byte == b'\n');
        // A record without its line end was interrupted, whereas TAP may end without one.
        if self.tap.is_none() {
            lines.next_back();
        }
        for line in lines {
            self.read_line(line.trim_ascii_end());
        }
    }

    /// Adds the rejections from stderr. Call this only if [`Self::checks_stderr`] is set.
    pub fn add_rejections(&mut self, stderr: &str) {
        self.rejections = find_rejections(stderr);
        self.exceeds_limits |= self.rejections.len() > MAX_ERRORS;
    }

    /// Finalises the results after the process exits. Returns whether `exit` is consistent with
    /// them.
    pub fn finish(&mut self, exit: ProcessExit) -> bool {
        let mut is_exit_consistent = exit.success();
        if let Some(tap) = self.tap.take() {
            is_exit_consistent = tap.finish(self, exit);
        }
        self.number_duplicates();
        is_exit_consistent
    }

    /// See [`TapReader::failures_if_complete`].
    pub fn tap_failures_if_complete(&self) -> Option<usize> {
        self.tap.as_ref()?.failures_if_complete()
    }

    fn read_line(&mut self, line: &[u8]) {
        if let Some(mut tap) = self.tap.take() {
            tap.read_line(&String::from_utf8_lossy(line), self);
            self.tap = Some(tap);
        } else if self.mark.is_empty() {
            self.mark = mark_in(line).unwrap_or_default().to_vec();
        } else if let Some(at) = memmem::find(line, &self.mark)
            && self.harness.is_none()
        {
            let fields = String::from_utf8_lossy(&line[at + self.mark.len()..]);
            // Another thread may have printed in the middle of the record. Flag that, so the
            // subtest is not silently lost.
            self.is_damaged |= self.read_record(&fields).is_none();
        }
    }

    /// Applies one record. Returns `None` if its fields are malformed.
    fn read_record(&mut self, fields: &str) -> Option<()> {
        match fields.split('\t').collect::<Vec<_>>()[..] {
            ["", "port", actual, usual] if self.ports.len() < TestService::MAX_PORTS => {
                self.ports.push((actual.into(), usual.into()));
            }
            ["", "subtest", name] => {
                self.add(
                    SubtestStatus::NotRun,
                    self.decode_field(name)?,
                    String::new(),
                );
            }
            ["", "status", index, status, message, line] => {
                let index: usize = index.parse().ok()?;
                let message = self.decode_field(message)?;
                self.message_bytes += message.len();
                let subtest = self.subtests.get_mut(index)?;
                subtest.status = SubtestStatus::named(status)?;
                subtest.line = known_line(line);
                if self.message_bytes <= MAX_MESSAGE_BYTES {
                    subtest.message = message;
                }
            }
            ["", "harness", status, message] => {
                self.harness = Some((SubtestStatus::named(status)?, self.decode_field(message)?));
            }
            ["", "error", message] => {
                let line = message
                    .rsplit_once("\":")
                    .and_then(|(_, line)| known_line(line));
                self.add_error_at(self.decode_field(message)?.into(), line);
            }
            ["", "check-stderr"] => self.checks_stderr = true,
            ["", "ignore-stderr"] => self.checks_stderr = false,
            ["", "skip", reason] => self.skip_reason = Some(self.decode_field(reason)?),
            _ => return None,
        }
        Some(())
    }

    /// Unquotes a field and replaces the server's actual ports with the usual ones, so that names
    /// are stable across runs.
    fn decode_field(&self, field: &str) -> Option<String> {
        let (mut text, _) = unquote(field)?.ok()?;
        if self.ports.is_empty() {
            return Some(text);
        }
        for host in BEFORE_PORT {
            let mut pieces = text.split(host);
            let mut stable = pieces.next().unwrap_or_default().to_owned();
            for piece in pieces {
                let rest = piece.trim_start_matches(|char: char| char.is_ascii_digit());
                let port = &piece[..piece.len() - rest.len()];
                let mapping = self.ports.iter().find(|(actual, _)| actual == port);
                stable.extend([host, mapping.map_or(port, |(_, usual)| usual), rest]);
            }
            text = stable;
        }
        Some(text)
    }

    /// Adds an error outside any subtest, unless one with the same cause exists.
    pub(super) fn add_error(&mut self, why: impl Into<FailureReason>) {
        self.add_error_at(why.into(), None);
    }

    fn add_error_at(&mut self, why: FailureReason, line: Option<usize>) {
        let error = SubtestResult {
            line,
            ..SubtestResult::harness_error(why)
        };
        self.exceeds_limits |= self.errors.len() >= MAX_ERRORS;
        if !self.exceeds_limits && self.errors.iter().all(|earlier| earlier.name != error.name) {
            self.errors.push(error);
        }
    }

    /// Adds a subtest, unless there are too many.
    pub(super) fn add(&mut self, status: SubtestStatus, name: String, message: String) {
        self.exceeds_limits |= self.subtests.len() >= MAX_SUBTESTS;
        if self.reserve_name(name.len()) {
            self.subtests
                .push(SubtestResult::new(Some(name), status, String::new()));
            self.append_to_last_message(&message);
        }
    }

    /// Reserves space for additional name bytes. Returns false if that exceeds the limit.
    pub(super) fn reserve_name(&mut self, bytes: usize) -> bool {
        self.name_bytes += bytes;
        self.exceeds_limits |= self.name_bytes > MAX_NAME_BYTES;
        !self.exceeds_limits
    }

    /// Appends to the message of the last subtest, if there is room.
    pub(super) fn append_to_last_message(&mut self, text: &str) {
        self.message_bytes += text.len();
        if let Some(last) = self.subtests.last_mut()
            && self.message_bytes <= MAX_MESSAGE_BYTES
        {
            last.message.push_str(text);
        }
    }

    /// Numbers duplicate names, as in `name (2)`, so that expectations can distinguish them.
    fn number_duplicates(&mut self) {
        let mut taken = HashSet::new();
        let mut latest: HashMap<String, u32> = HashMap::new();
        let results = self.subtests.iter_mut().chain(&mut self.rejections);
        for name in results.flat_map(|result| &mut result.name) {
            let original = name.clone();
            while !taken.insert(name.clone()) {
                let number = latest.entry(original.clone()).or_insert(1);
                *number += 1;
                *name = format!("{original} ({number})");
            }
        }
    }
}

/// Parses the field LINE, in which 0 means unknown.
fn known_line(field: &str) -> Option<usize> {
    field.parse().ok().filter(|line| *line > 0)
}

/// Extracts the marker from the driver's first line.
fn mark_in(line: &[u8]) -> Option<&[u8]> {
    let at = memmem::find(line, BEGIN)?;
    Some(&line[at + BEGIN.len()..]).filter(|mark| !mark.is_empty())
}

/// Removes the driver's records from stdout, leaving only what the test printed.
pub fn remove(stdout: &mut CapturedStream) {
    let (head, tail) = stdout.parts();
    let mut lines = head.split(|byte| *byte == b'\n');
    let Some(mark) = lines.find_map(|line| mark_in(line.trim_ascii_end())) else {
        return;
    };
    let without_records = |part: &[u8]| {
        let mut kept = Vec::new();
        for line in part.split_inclusive(|byte| *byte == b'\n') {
            let before = memmem::find(line, mark).map_or(line, |at| &line[..at]);
            kept.extend_from_slice(before.trim_suffix(BEGIN));
        }
        kept
    };
    let [head, tail] = [head, tail].map(without_records);
    *stdout = CapturedStream {
        total: stdout.cut_bytes() + (head.len() + tail.len()) as u64,
        tail: tail.len(),
        bytes: [head, tail].concat(),
    };
}

#[cfg(test)]
mod tests {
    use flotilla_messages::name::quote;
    use proptest::prelude::*;

    use super::*;

    fn names(records: &SubtestRecords) -> Vec<&str> {
        let names = records
            .subtests
            .iter()
            .map(|subtest| subtest.name.as_deref());
        names.flatten().collect()
    }

    proptest! {
        #[test]
        fn any_name_survives(name: String) {
            let text = format!("Flotilla:Subtests:@7\nown words@7\tsubtest\t{}\n", quote(&name));
            let mut records = SubtestRecords::default();
            records.read(text.as_bytes());
            prop_assert_eq!(names(&records), [&name]);

            let mut stdout = CapturedStream::whole(text.as_bytes());
            remove(&mut stdout);
            prop_assert_eq!(stdout, CapturedStream::whole(b"own words"));
        }
    }

    #[test]
    fn duplicates_are_numbered_and_only_the_first_mark_counts() {
        let mut records = SubtestRecords::default();
        records.read(b"Flotilla:Subtests:@7\nFlotilla:Subtests:@8\n@8\tharness\tPASS\t\"\"\n");
        for name in ["a", "a (2)", "a", "a"] {
            records.read(format!("@7\tsubtest\t\"{name}\"\n").as_bytes());
        }
        records.finish(ProcessExit::Code(0));
        assert_eq!(names(&records), ["a", "a (2)", "a (3)", "a (4)"]);
        assert_eq!(records.harness, None);
        assert!(!records.is_damaged);
        records.read(b"@7\tsubtest\t\"cut\n@7\tharness\tPASS\t\"\"\n");
        assert!(records.is_damaged);
    }

    #[test]
    fn only_a_port_after_a_host_of_the_server_gets_its_usual_number() {
        let mut records = SubtestRecords::default();
        records.read(b"Flotilla:Subtests:@\n@\tport\t4321\t8000\n@\tport\t8000\t8443\n");
        records.read(
            b"@\tsubtest\t\"localhost:4321/?127.0.0.1%3A8000, localhost:43210, a:4321, 4321\"\n",
        );
        let stable = "localhost:8000/?127.0.0.1%3A8443, localhost:43210, a:4321, 4321";
        assert_eq!(names(&records), [stable]);
    }
}
