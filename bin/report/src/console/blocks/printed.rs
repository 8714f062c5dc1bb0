//! Finds out what a failed test's output adds to its message and its line of source.

use std::path::Path;
use std::sync::LazyLock;

use flotilla_judge::{NativeFrame, without_scratch_paths};
use flotilla_messages::output::cut_note;
use flotilla_messages::{Captured, Output, SourceLine};
use regex::Regex;

use crate::text::format::{clause, counted};
use crate::text::printable::printable;

/// The most frames that are shown of a native stack.
const MAX_FRAMES: usize = 6;
/// A shorter text may be part of a message by chance.
const MIN_QUOTATION: usize = 12;
/// What stands for a file that was put together for the test, and is gone.
const SCRATCH_FILE: &str = "(generated file)";

/// What stands for the message between other lines, so that its frames do not seem to belong to the line before.
const MESSAGE_MARK: &str = "(the message above)";

/// The lines with which shells frame an error, and the frames of harnesses and loaders.
static FRAMING: LazyLock<Regex> = LazyLock::new(|| {
    let shells = r"^(?:Thrown:|Stack:.*|Node\.js v.*|Bun v.*|Test262:Uncaught:.*|\w*Error)$";
    let fatal =
        r"^(?:#\s*|# Fatal error in , line 0|#FailureMessage Object: \S*|==== C stack trace =*)$";
    let loaders =
        r"node:(?:internal/(?:modules|main|process|vm)|vm|module)|\(ext:|\((?:unknown|native)\)";
    let harnesses = r"harness[/:]|mjsunit\.js|\(generated file\)";
    constant_regex(&format!(
        r"{shells}|{fatal}|^\s*(?:at |\S*@).*(?:{loaders}|{harnesses})"
    ))
});
/// A line of source that a shell quotes above a `^`, perhaps below its place.
static QUOTED_SOURCE: LazyLock<Regex> =
    LazyLock::new(|| constant_regex(r"(?m)^(?:\S+:\d+\n|(?: *\d+ \| .*\n)*).*\n[ \t]*\^[\^~]*$"));
/// What repeats an error or follows it without saying more: the properties of Node's AssertionError, and all from a
/// sanitizer's summary on.
static AFTERMATH: LazyLock<Regex> = LazyLock::new(|| {
    constant_regex(r"(?s) \{\n +generatedMessage: .*?\n\}|={20,}\n|\nSUMMARY: \w+Sanitizer.*")
});
/// What V8 prints that a debugger's stack says better: its own stack, and its answer to the signal that ends a hang.
static SUPERSEDED: LazyLock<Regex> =
    LazyLock::new(|| constant_regex(r"(?s)(?:==== C stack trace|# d8: Received SIGTERM).*"));
/// The name of a file that was put together for a test.
static SCRATCH_NAME: LazyLock<Regex> = LazyLock::new(|| {
    constant_regex(r"(?:file://)?(?:\$TMPDIR[/\\])?\.flotilla-compiled(?:\.harness)?\.js(?::\d+)*")
});

#[expect(clippy::expect_used, reason = "the tests use each pattern")]
fn constant_regex(pattern: &str) -> Regex {
    Regex::new(pattern).expect("a constant pattern")
}

/// What a test and a debugger have printed, without the parts that a block has already shown.
pub(super) struct Printed<'a> {
    output: &'a Output,
    root: &'a Path,
    stderr: String,
    stdout: String,
    /// The debugger's text.
    stacks: String,
}

impl<'a> Printed<'a> {
    /// Takes all of an output.
    pub(super) fn new(output: &'a Output, root: &'a Path) -> Self {
        let stacks = output.stacks().map(|stacks| stacks.text.as_str());
        Self {
            output,
            root,
            stderr: relative(&text_of(&output.stderr), root),
            stdout: relative(&text_of(&output.stdout), root),
            stacks: relative(stacks.unwrap_or_default(), root),
        }
    }

    /// Returns the column that the engine reports with a place, if it does.
    pub(super) fn column(&self, place: &SourceLine) -> Option<usize> {
        // The harness of mjsunit puts a space between a file and its line.
        let pattern = format!(r"{}[: ]{}:(\d+)", regex::escape(&place.file), place.line);
        let pattern = Regex::new(&pattern).ok()?;
        let found = pattern
            .captures(&self.stderr)
            .or_else(|| pattern.captures(&self.stdout))?;
        found[1].parse().ok()
    }

    /// Returns a message with the line breaks that it has in the output, and removes its report there. `has_source` says
    /// whether the line at `place` is shown.
    pub(super) fn take_message(
        &mut self,
        message: &str,
        place: Option<&SourceLine>,
        has_source: bool,
    ) -> String {
        let message = relative(message, self.root);
        let mut shown = None;
        if self.stacks.lines().any(is_frame) {
            self.stderr = SUPERSEDED.replace(&self.stderr, "").into_owned();
        }
        for stream in [&mut self.stderr, &mut self.stdout] {
            *stream = AFTERMATH.replace_all(stream, "").into_owned();
            if let Some(pattern) = report_pattern(&message) {
                let found = pattern.captures(stream).map(|found| found[1].to_owned());
                shown = shown.or(found);
                *stream = pattern.replace_all(stream, MESSAGE_MARK).into_owned();
            }
            if has_source {
                *stream = QUOTED_SOURCE.replace_all(stream, "").into_owned();
            }
            let mut lines =
                Vec::from_iter(stream.lines().filter(|line| adds_to(line, &message, place)));
            lines.dedup_by(|next, one| *next == MESSAGE_MARK && next == one);
            lines.pop_if(|last| *last == MESSAGE_MARK);
            *stream = lines
                .strip_prefix(&[MESSAGE_MARK])
                .unwrap_or(&lines)
                .join("\n");
            // A host may report an error that the shell then prints again, with the further lines of its message.
            if let Some((first, second)) = stream.split_once(&format!("\n{MESSAGE_MARK}\n"))
                && second.starts_with(first)
            {
                *stream = second.to_owned();
            }
        }
        shown.unwrap_or_else(|| self.without_top_frames(message))
    }

    /// Cuts ` in f, called by g` off the message of a crash, since its frames are shown.
    fn without_top_frames(&self, mut message: String) -> String {
        if let Some(top) = self.frames().find_map(|frame| frame.function)
            && let Some(start) = message.find(&format!(" in {top}"))
        {
            message.truncate(start);
        }
        message
    }

    fn frames(&self) -> impl Iterator<Item = NativeFrame> {
        let lines = self.stacks.lines().chain(self.stderr.lines());
        lines.filter_map(NativeFrame::parse)
    }

    /// Whether a native stack says where the test was.
    pub(super) fn has_frames(&self) -> bool {
        self.frames().any(|frame| frame.place.is_some())
    }

    /// Forgets what a difference is about: one of the streams, or both.
    pub(super) fn drop_compared(&mut self, is_stderr: bool, is_both: bool) {
        if is_stderr || is_both {
            self.stderr.clear();
        }
        if !is_stderr {
            self.stdout.clear();
        }
    }

    /// Returns the top frames that a debugger has found, or else why it has found none.
    pub(super) fn stacks(&self) -> Vec<String> {
        // gdb lists the main thread last. Of several processes, the youngest is first.
        let main = self.stacks.find("\nThread 1 ").unwrap_or(0);
        let lines = self.stacks[main..].lines();
        let frames = Vec::from_iter(
            lines
                .skip_while(|line| !is_frame(line))
                .map_while(NativeFrame::parse),
        );
        if frames.is_empty() {
            return self.stacks.lines().map(String::from).collect();
        }
        let mut lines = frame_lines(&frames);
        if self.stacks.lines().filter(|line| is_frame(line)).count() > frames.len() {
            lines.push("--show-output=failed shows the other threads and processes.".into());
        }
        lines
    }

    /// Returns what is left of both streams, with their titles.
    pub(super) fn streams(&self) -> [(String, Vec<String>); 2] {
        let streams = [
            ("stderr", &self.output.stderr, &self.stderr),
            ("stdout", &self.output.stdout, &self.stdout),
        ];
        streams.map(|(name, captured, text)| {
            let cut = clause(
                ", cut by --max-output from ",
                (captured.cut() > 0).then_some(captured.total),
                " bytes",
            );
            let lines = with_short_stacks(text);
            // The callers of the failing line need no title.
            if cut.is_empty() && lines.iter().all(|line| line.starts_with("at ")) {
                return (String::new(), lines);
            }
            (format!("{name}{cut}:"), lines)
        })
    }
}

/// Returns the text of a stream, fit to show.
fn text_of(captured: &Captured) -> String {
    let (head, tail) = captured.parts();
    let head = printable(head, false);
    match captured.cut() {
        0 => head.into_owned(),
        cut => format!("{head}\n{}\n{}", cut_note(cut), printable(tail, false)),
    }
}

/// Makes the paths in a text relative to the root, and hides those of scratch files.
pub(super) fn relative(text: &str, root: &Path) -> String {
    let text = without_scratch_paths(text);
    let text = SCRATCH_NAME.replace_all(&text, SCRATCH_FILE);
    if root.parent().is_none() {
        return text.into_owned();
    }
    let root = root.join("").display().to_string();
    text.replace(&format!("file://{root}"), "")
        .replace(&root, "")
}

/// Returns a pattern for the lines that have a message, whose words may be on several. Its group is the message.
fn report_pattern(message: &str) -> Option<Regex> {
    // A message that was cut goes on to the end of its line.
    let (whole, rest) = match message.strip_suffix("...") {
        Some(start) => (start, ".*"),
        None => (message, ""),
    };
    let words = Vec::from_iter(whole.split_whitespace().map(regex::escape));
    if words.is_empty() {
        return None;
    }
    Regex::new(&format!(r"(?m)^.*?({}{rest}).*$", words.join(r"\s+"))).ok()
}

/// Whether a line says something that a message and its place do not.
fn adds_to(line: &str, message: &str, place: Option<&SourceLine>) -> bool {
    if line.trim().is_empty() || FRAMING.is_match(line) {
        return false;
    }
    // A judge may quote an error within its own words, without what a shell puts before it.
    let (_, after_label) = line.split_once(": ").unwrap_or(("", line));
    if after_label.len() >= MIN_QUOTATION && message.contains(after_label) {
        return false;
    }
    let is_script_frame = line.trim_start().starts_with("at ") || line.contains('@');
    let names_place = place.is_some_and(|place| {
        // The harness of mjsunit puts a space between a file and its line.
        let line = line.replace(&format!("{} ", place.file), &format!("{}:", place.file));
        let after = line.split_once(&place.to_string()).map(|(_, after)| after);
        after.is_some_and(|after| !after.starts_with(|next: char| next.is_ascii_digit()))
    });
    !(is_script_frame && names_place)
}

fn is_frame(line: &str) -> bool {
    NativeFrame::parse(line).is_some()
}

/// Returns the lines of a text, with only the top of each native stack.
fn with_short_stacks(text: &str) -> Vec<String> {
    let mut lines = Vec::new();
    let mut frames = Vec::new();
    for line in text.lines() {
        if let Some(frame) = NativeFrame::parse(line) {
            frames.push(frame);
        } else {
            lines.extend(frame_lines(&std::mem::take(&mut frames)));
            lines.push(line.to_owned());
        }
    }
    lines.extend(frame_lines(&frames));
    textwrap::dedent(&lines.join("\n"))
        .lines()
        .map(String::from)
        .collect()
}

/// Formats the top of a stack: `at lre_exec  libregexp.c:3419`. Frames that only deliver a crash are left out.
fn frame_lines(frames: &[NativeFrame]) -> Vec<String> {
    let named = frames
        .iter()
        .filter_map(|frame| Some((frame.function.as_ref()?, &frame.place)));
    let top = Vec::from_iter(named.take(MAX_FRAMES));
    let width = top.iter().map(|(function, _)| function.len()).max();
    let width = width.unwrap_or_default().min(30);
    let mut lines = Vec::new();
    for (function, place) in &top {
        let line = format!("at {function:width$}{}", clause("  ", place.as_ref(), ""));
        lines.push(line.trim_end().to_owned());
    }
    if let more @ 1.. = frames.len() - top.len() {
        let what = if top.is_empty() {
            "unnamed frame"
        } else {
            "other frame"
        };
        lines.push(format!("... {}", counted(more, what)));
    }
    lines
}
