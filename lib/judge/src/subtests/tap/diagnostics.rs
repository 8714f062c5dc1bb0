//! Turns the lines after `not ok` into a message. Producers write YAML, JSON, comments or plain
//! text there, and their YAML is often invalid, so the lines are filtered rather than parsed.

use std::sync::LazyLock;

use flotilla_messages::name::unquote;
use regex::Regex;

use crate::text::constant_regex;

/// The maximum number of lines in a message.
const MAX_LINES: usize = 12;

/// A YAML key, with the start of its value. A value on several lines starts with `|` or `>`.
static KEY: LazyLock<Regex> =
    LazyLock::new(|| constant_regex(r"^(?<key>\w+) *:(?: +(?:[|>][-+]?$)?(?<value>.*))?$"));
/// The keys that do not say what went wrong.
const IGNORED_KEYS: [&str; 11] = [
    "at",
    "code",
    "duration_ms",
    "failureType",
    "location",
    "name",
    "severity",
    "source",
    "stack",
    "type",
    "exitCode",
];
/// A comment that introduces the next test, or summarizes the file.
static UNRELATED: LazyLock<Regex> = LazyLock::new(|| {
    constant_regex(r"^# (?:Subtest\b|(?:tests|pass|fail|failed)\W+[0-9]|(?:Start|End) of )")
});
/// What producers say about a parent whose only problem is that a child failed.
static CHILDREN_FAILED: LazyLock<Regex> =
    LazyLock::new(|| constant_regex(r"^(?:$|[0-9]+ (?:subtest|test step)s? failed|Failed test ')"));

/// The message of one failed test point, while it is being read.
#[derive(Debug, Default)]
pub struct TapDiagnostics {
    lines: Vec<String>,
    /// The indentation of the ignored key whose value is being read.
    ignored_indent: Option<usize>,
    /// Whether a YAML block or an empty line was read. Comments after those name the next test.
    are_comments_over: bool,
    /// Whether the test point is the parent of a failed one.
    pub has_failed_child: bool,
}

impl TapDiagnostics {
    /// Reads a line of a YAML block, without its indentation.
    pub fn read_yaml(&mut self, text: &str, indent: usize) {
        self.are_comments_over = true;
        if self.ignored_indent.is_some_and(|ignored| indent > ignored) {
            return;
        }
        self.ignored_indent = None;
        // Deno writes one line of JSON.
        if let Some(value) = text.strip_prefix("{\"message\":") {
            return self.add_value(value);
        }
        let Some(found) = KEY.captures(text) else {
            return self.add(text);
        };
        match &found["key"] {
            key if IGNORED_KEYS.contains(&key) => self.ignored_indent = Some(indent),
            "error" | "message" | "diff" | "details" => {
                self.add_value(found.name("value").map_or("", |value| value.as_str()));
            }
            _ => self.add(text),
        }
    }

    /// Reads any other line that is not TAP, without its indentation.
    pub fn read_text(&mut self, text: &str) {
        self.are_comments_over |= text.is_empty() || UNRELATED.is_match(text);
        match text.strip_prefix('#') {
            Some(_) if self.are_comments_over => {}
            Some(comment) => self.add(comment),
            None => self.add(text),
        }
    }

    fn add_value(&mut self, value: &str) {
        match unquote(value) {
            Some(Ok((text, _))) => self.add(&text),
            _ => self.add(value.strip_circumfix('\'', '\'').unwrap_or(value)),
        }
    }

    fn add(&mut self, text: &str) {
        for line in text.lines().map(str::trim) {
            let is_outer_frame = line.starts_with("at ")
                && self
                    .lines
                    .last()
                    .is_some_and(|last| last.starts_with("at "));
            if !line.is_empty() && !is_outer_frame && self.lines.len() < MAX_LINES {
                self.lines.push(line.to_owned());
            }
        }
    }

    /// Returns the message, or `None` if the test point only repeats the failure of its children.
    pub fn into_message(self) -> Option<String> {
        let message = self.lines.join("\n");
        (!(self.has_failed_child && CHILDREN_FAILED.is_match(&message))).then_some(message)
    }
}
