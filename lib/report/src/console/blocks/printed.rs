//! Filters a failed test's output down to what its message and source line do not already show.

use std::path::Path;
use std::sync::LazyLock;

use flotilla_judge::{NativeFrame, has_sanitizer_report, without_scratch_paths};
use flotilla_messages::output::cut_note;
use flotilla_messages::{Captured, Output, SourceLine, System};
use regex::Regex;

use crate::text::constant_regex;
use crate::text::format::{clause, counted};
use crate::text::printable::printable;

/// The maximum number of frames shown for a native stack.
const MAX_FRAMES: usize = 6;
/// The maximum number of frames shown for a sanitizer's stack, which often starts with several
/// layers of allocators.
const MAX_SANITIZER_FRAMES: usize = 16;
/// The minimum length of a quotation. A shorter string could appear in a message by chance.
const MIN_QUOTATION: usize = 12;
/// The placeholder for a file that was generated for the test and has since been deleted.
const SCRATCH_FILE: &str = "(generated file)";

/// The placeholder for the message within other output, so that its frames do not seem to belong to
/// the preceding line.
const MESSAGE_MARK: &str = "(the message above)";

/// Boilerplate that shells print around an error, and stack frames of harnesses and loaders.
static BOILERPLATE: LazyLock<Regex> = LazyLock::new(|| {
    let shells =
        r"^(?:Thrown:|Stack:.*|Node\.js v.*|Bun v.*|Test262:Uncaught:.*|[[:word:]]*Error)$";
    let fatal =
        r"^(?:#\s*|# Fatal error in , line 0|#FailureMessage Object: \S*|==== C stack trace =*)$";
    let loaders =
        r"node:(?:internal/(?:modules|main|process|vm)|vm|module)|\(ext:|\((?:unknown|native)\)";
    let harnesses = r"harness[/:]|mjsunit\.js|\(generated file\)";
    constant_regex(&format!(
        r"{shells}|{fatal}|^\s*(?:at |\S*@).*(?:{loaders}|{harnesses})"
    ))
});
/// A source line that a shell quotes above a `^`, optionally preceded by its location.
static QUOTED_SOURCE: LazyLock<Regex> = LazyLock::new(|| {
    constant_regex(r"(?m)^(?:\S+:[0-9]+\n|(?: *[0-9]+ \| .*\n)*).*\n[ \t]*\^[\^~]*$")
});
/// Redundant output after an error: the properties of Node's AssertionError, and everything from a
/// sanitizer's summary onwards.
static REDUNDANT_TRAILER: LazyLock<Regex> = LazyLock::new(|| {
    constant_regex(
        r"(?s) \{\n +generatedMessage: .*?\n\}|(?m:^)={20,}\n|\nSUMMARY: [A-Za-z]+Sanitizer.*",
    )
});
/// V8 output that a debugger's stack trace supersedes: V8's own trace, and its response to the
/// signal that stops a hung test.
static SUPERSEDED: LazyLock<Regex> =
    LazyLock::new(|| constant_regex(r"(?s)(?:==== C stack trace|# d8: Received SIGTERM).*"));
/// The name of a file that was generated for a test.
static SCRATCH_NAME: LazyLock<Regex> = LazyLock::new(|| {
    constant_regex(
        r"(?:file://)?(?:\$TMPDIR[/\\])?\.flotilla-compiled(?:\.harness)?\.js(?::[0-9]+)*",
    )
});

/// The output of a test and a debugger, minus the parts that the block has already shown.
pub(super) struct Printed<'a> {
    output: &'a Output,
    root: &'a Path,
    stderr: String,
    stdout: String,
    /// The debugger's output.
    stacks: String,
}

impl<'a> Printed<'a> {
    /// Starts with the complete output.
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

    /// Returns how many frames to show of each stack that the test printed.
    fn max_frames(&self) -> usize {
        let streams = [&self.output.stderr, &self.output.stdout];
        if streams
            .iter()
            .any(|stream| has_sanitizer_report(&stream.text()))
        {
            MAX_SANITIZER_FRAMES
        } else {
            MAX_FRAMES
        }
    }

    /// Returns the column that the engine reported for `place`, if any.
    pub(super) fn column(&self, place: &SourceLine) -> Option<usize> {
        let file = regex::escape(&place.file).replace('/', r"[/\\]");
        // The mjsunit harness separates the file and the line number with a space.
        let pattern = format!(r"{file}[: ]{}:(\d+)", place.line);
        let pattern = Regex::new(&pattern).ok()?;
        let found = pattern
            .captures(&self.stderr)
            .or_else(|| pattern.captures(&self.stdout))?;
        found[1].parse().ok()
    }

    /// Removes a message from the output and returns it with its original line breaks. `has_source`
    /// is whether the source line at `place` is shown.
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
            *stream = REDUNDANT_TRAILER.replace_all(stream, "").into_owned();
            // MuJS puts the location inside the message, from which the judge has removed it.
            if let Some(place) = place {
                *stream = stream.replace(&format!("Error: {place}: "), "Error: ");
            }
            if let Some(pattern) = message_pattern(&message) {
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
            // A host may report an error that the shell then prints again. Keep only the second
            // copy of the rest of a multi-line message.
            if let Some((first, second)) = stream.split_once(&format!("\n{MESSAGE_MARK}\n"))
                && second.starts_with(first)
            {
                *stream = second.to_owned();
            }
        }
        shown.unwrap_or_else(|| self.without_top_frames(message))
    }

    /// Strips ` in f, called by g` from a crash message, since the frames are shown separately.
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

    /// Whether any native stack frame has a source location.
    pub(super) fn has_located_frames(&self) -> bool {
        self.frames().any(|frame| frame.place.is_some())
    }

    /// Discards stdout if it is TAP, which is mostly about the subtests that passed.
    pub(super) fn drop_tap(&mut self) {
        if self.stdout.contains("not ok") {
            self.stdout.clear();
        }
    }

    /// Discards the streams that a diff already covers: stdout, or only stderr if `is_stderr`. With
    /// `is_both`, a diff of stdout covers stderr too.
    pub(super) fn drop_diffed_streams(&mut self, is_stderr: bool, is_both: bool) {
        if is_stderr || is_both {
            self.stderr.clear();
        }
        if !is_stderr {
            self.stdout.clear();
        }
    }

    /// Returns the top frames found by the debugger, or its explanation if it found none.
    pub(super) fn stacks(&self) -> Vec<String> {
        // gdb lists the main thread last, so skip ahead to it. If there are several processes, this
        // finds the newest, which is listed first.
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
        let mut lines = frame_lines(&frames, MAX_FRAMES);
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
                (captured.cut_bytes() > 0).then_some(captured.total),
                " bytes",
            );
            let lines = with_short_stacks(text, self.max_frames());
            // A plain stack trace needs no title.
            if cut.is_empty() && lines.iter().all(|line| line.starts_with("at ")) {
                return (String::new(), lines);
            }
            (format!("{name}{cut}:"), lines)
        })
    }
}

/// Returns a captured stream as printable text.
fn text_of(captured: &Captured) -> String {
    let (head, tail) = captured.parts();
    let head = printable(head, false);
    match captured.cut_bytes() {
        0 => head.into_owned(),
        cut => format!("{head}\n{}\n{}", cut_note(cut), printable(tail, false)),
    }
}

/// Makes the paths in `text` relative to `root`, and hides the paths of scratch files.
pub(super) fn relative(text: &str, root: &Path) -> String {
    let text = without_scratch_paths(text);
    let text = SCRATCH_NAME.replace_all(&text, SCRATCH_FILE);
    if root.parent().is_none() {
        return text.into_owned();
    }
    let native = System::join(root, "").display().to_string();
    let slashed = System::slashed_path(native.as_ref()).display().to_string();
    let url = format!("file:///{}", slashed.trim_start_matches('/'));
    text.replace(&url, "")
        .replace(&slashed, "")
        .replace(&native, "")
}

/// Returns a pattern that matches the lines containing `message`, which may span several lines.
/// Group 1 captures the message.
fn message_pattern(message: &str) -> Option<Regex> {
    // A truncated message extends to the end of its line.
    let (prefix, rest) = match message.strip_suffix("...") {
        Some(start) => (start, ".*"),
        None => (message, ""),
    };
    let words = Vec::from_iter(prefix.split_whitespace().map(regex::escape));
    if words.is_empty() {
        return None;
    }
    Regex::new(&format!(r"(?m)^.*?({}{rest}).*$", words.join(r"\s+"))).ok()
}

/// Whether a line adds information beyond the message and its location.
fn adds_to(line: &str, message: &str, place: Option<&SourceLine>) -> bool {
    if line.trim().is_empty() || BOILERPLATE.is_match(line) {
        return false;
    }
    // A judge's message may quote an error without the shell's prefix, so ignore the prefix when
    // comparing.
    let (_, after_label) = line.split_once(": ").unwrap_or(("", line));
    if after_label.len() >= MIN_QUOTATION && message.contains(after_label) {
        return false;
    }
    let is_script_frame = line.trim_start().starts_with("at ") || line.contains('@');
    let names_place = place.is_some_and(|place| {
        let line = line.replace('\\', "/");
        // The mjsunit harness separates the file and the line number with a space.
        let line = line.replace(&format!("{} ", place.file), &format!("{}:", place.file));
        let after = line.split_once(&place.to_string()).map(|(_, after)| after);
        after.is_some_and(|after| !after.starts_with(|next: char| next.is_ascii_digit()))
    });
    !(is_script_frame && names_place)
}

fn is_frame(line: &str) -> bool {
    NativeFrame::parse(line).is_some()
}

/// Splits `text` into lines, keeping only the top of each native stack.
fn with_short_stacks(text: &str, max_frames: usize) -> Vec<String> {
    let mut lines = Vec::new();
    let mut frames = Vec::new();
    for line in text.lines() {
        if let Some(frame) = NativeFrame::parse(line) {
            frames.push(frame);
        } else {
            lines.extend(frame_lines(&std::mem::take(&mut frames), max_frames));
            lines.push(line.to_owned());
        }
    }
    lines.extend(frame_lines(&frames, max_frames));
    textwrap::dedent(&lines.join("\n"))
        .lines()
        .map(String::from)
        .collect()
}

/// Formats the top of a stack: `at lre_exec  libregexp.c:3419`. Omits frames that only raise the
/// crash.
fn frame_lines(frames: &[NativeFrame], max_frames: usize) -> Vec<String> {
    let named = frames
        .iter()
        .filter_map(|frame| Some((frame.function.as_ref()?, &frame.place)));
    let top = Vec::from_iter(named.take(max_frames));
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
