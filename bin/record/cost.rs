//! What it costs to show a log, and how large its file must be to be allowed that cost.
//!
//! A few kilobytes can expand to gigabytes. No ratio tells such a record from a real one, whose tests may all print the
//! same. So the records that the runner makes for others are padded to the size that their cost demands.

use std::collections::HashMap;

use super::form::line::LineBody;
use super::form::result::ResultForm;
use super::form::values::TestKey;

/// The cost that is free, and the further cost that each byte of the file allows. Ordinary records need up to 70. A unit
/// of cost can take 27 bytes of memory, so 20 kB stay below 100 MB.
const COST: (u64, u64) = (1 << 20, 100);
/// The same for the length of the log. This is the stricter limit for large files.
const LENGTH: (u64, u64) = (512 << 20, 50);
/// The weight of a value besides its text: an empty string takes three bytes in a line, and dozens in memory.
const PER_VALUE: u64 = 24;
/// The weight of an ordinary line. Most of it is names of fields and numbers, which no report keeps.
const ORDINARY: u64 = 1024;

/// The cost of the lines so far. Its unit is a byte that reports have to keep or to print.
#[derive(Debug, Default)]
pub struct LogCost {
    total: u64,
    /// The length of the lines in bytes.
    pub length: u64,
    /// The weight of the first line's words that reports repeat in each command.
    command: u64,
    /// The weight of the heaviest path that reports put into a word of a command.
    heaviest_path: u64,
    tests: HashMap<TestKey, Mentions>,
}

/// The lines about one test.
#[derive(Debug, Default)]
struct Mentions {
    count: u64,
    heaviest: u64,
}

impl LogCost {
    /// Adds the text of a line. That comes first, since parsing has its cost too.
    pub fn add_text(&mut self, line: &[u8]) {
        self.length += line.len() as u64;
        self.charge(line_cost(line));
    }

    /// Adds what reports repeat from other lines when they show this one.
    pub fn add_repeats(&mut self, line: &[u8], body: &LineBody) {
        match body {
            LineBody::RunStarted(start) => {
                let words = start.run.again_argv.iter().chain(&start.run.builtin_argv);
                self.command = words.map(|word| weight(word.as_bytes()) + PER_VALUE).sum();
                self.note_path(&start.run.root);
                self.note_path(start.run.compiled_dir.as_deref().unwrap_or_default());
            }
            LineBody::TestPlaced(form) => self.mention(form.key, line_cost(line)),
            LineBody::TestStarted(form) => self.mention(form.key, line_cost(line)),
            LineBody::TestNotRun(form) => self.mention(form.key, line_cost(line)),
            LineBody::TestRerun(form) | LineBody::TestFinished(form) => self.add_attempts(form),
            LineBody::RunFinished(end) => {
                end.infrastructure_errors
                    .iter()
                    .for_each(|error| self.mention(error.key, 0));
            }
            _ => {}
        }
    }

    /// Returns the size in bytes that a file with these lines must have.
    pub fn least_size(&self) -> u64 {
        let size = |amount: u64, (free, per_byte): (u64, u64)| {
            amount.saturating_sub(free).div_ceil(per_byte)
        };
        size(self.total, COST).max(size(self.length, LENGTH))
    }

    fn charge(&mut self, cost: u64) {
        self.total = self.total.saturating_add(cost);
    }

    fn note_path(&mut self, path: &str) {
        self.heaviest_path = self.heaviest_path.max(weight(path.as_bytes()));
    }

    /// Reports look up a test's name, labels and case by its key. So each further mention may repeat the heaviest one.
    fn mention(&mut self, key: TestKey, cost: u64) {
        let repeated = |test: &Mentions| test.heaviest.saturating_mul(test.count.saturating_sub(1));
        let test = self.tests.entry(key).or_default();
        let before = repeated(test);
        test.count += 1;
        test.heaviest = test.heaviest.max(cost);
        let more = repeated(test) - before;
        self.charge(more);
    }

    /// Adds a result and the attempts in it. Their commands grow when the paths are filled in.
    fn add_attempts(&mut self, result: &ResultForm) {
        let mut command = 0;
        if let Some(case) = &result.case {
            // The path of a file that was put together has the test's name.
            self.note_path(&result.test.name);
            self.note_path(result.test.detail.as_deref().unwrap_or_default());
            self.note_path(case.compiled_file.as_deref().unwrap_or_default());
            let compiled = case
                .argv
                .iter()
                .filter(|word| word.starts_with("%{"))
                .count();
            // A command also changes to the root.
            let paths = 1 + case.paths.len() + case.embedded_paths.len() + compiled;
            command = self.command + self.heaviest_path * paths as u64;
        }
        self.charge(command);
        let looked_up =
            serde_json::to_vec(&(&result.test, &result.labels, &result.case)).unwrap_or_default();
        self.mention(result.key, line_cost(&looked_up) + command);
        for attempt in result.earlier.iter().chain(result.refuted.as_deref()) {
            self.add_attempts(attempt);
        }
    }
}

/// Returns the weight of a text. Commas separate values, and the other bytes grow manifold when they are quoted.
fn weight(text: &[u8]) -> u64 {
    let heavy = text.iter().filter(|byte| {
        matches!(
            byte,
            b',' | b'\'' | b'&' | b'<' | b'>' | b'\\' | ..b' ' | 0x7f..
        )
    });
    text.len() as u64 + PER_VALUE * heavy.count() as u64
}

/// Returns the cost of a line by itself. As far as its weight is ordinary, only a quarter counts.
fn line_cost(line: &[u8]) -> u64 {
    let weight = weight(line);
    weight.min(ORDINARY) / 4 + weight.saturating_sub(ORDINARY)
}
