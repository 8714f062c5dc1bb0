//! Renders one failure: what failed, why, where, and what to do next, without repeating anything.

use std::ops::Range;

use annotate_snippets::{AnnotationKind, Group, Level, Renderer, Snippet};
use flotilla_judge::UnexpectedSubtest;
use flotilla_messages::name::{SLOPPY, STRICT, quote_if_ambiguous};
use flotilla_messages::untrusted::{
    LONG, plain_message, untrusted_lines, untrusted_text, with_bytes_shown,
};
use flotilla_messages::wording::counted;
use flotilla_messages::{
    FailureReasonKind, Judge, Outcome, OutputDiff, OutputStream, ProcessExit, SourceExcerpt,
    SourceLine, SubtestStatus, TestName, TestReport,
};

use super::filtered_output::{FilteredOutput, relative};
use super::line::{FailureLine, Severity, reason};
use crate::results::context::{FailureBlockLimit, ReporterContext};
use crate::results::failed_tests::{heading, joined};
use crate::results::failure::{self, MAX_SUBTESTS, style_in_diff};
use crate::results::label::ResultLabel;
use crate::text::format::{clause, cut, sentence, shortened};
use crate::text::stream::{Console, TextStyle};

/// The indentation of the lines below a heading.
const INDENT: &str = "  ";
/// The indentation of test output and stack frames.
const QUOTE_INDENT: &str = "    ";
/// The replacement for a tab in a source line.
const TAB: &str = "    ";
/// The number of lines of source before and after the failing one.
const SOURCE_CONTEXT: usize = 2;
/// The maximum number of lines shown for a message, a stream or a diff.
const MAX_LINES: usize = 20;
/// The maximum width of a line of test output.
const MAX_COLUMNS: usize = 400;

/// A failure shared by one or more modes and variants of a test file.
pub(super) struct FailureBlock {
    pub(super) line: FailureLine,
    /// The attempt that represents the whole block.
    attempt: TestReport,
    /// Whether the output of the other attempts differs from that of `attempt`.
    outputs_differ: bool,
    /// Whether the attempt counts towards its test's verdict.
    counts: bool,
    /// Notes about the attempts and about previous runs.
    notes: Vec<String>,
    /// The engine's command line.
    command: Option<String>,
}

/// Classifies one attempt of the test in `report`.
pub(super) fn failure_line(
    report: &TestReport,
    attempt: &TestReport,
    context: &ReporterContext,
) -> FailureLine {
    let (verdict, severity) = if report.uncounted().contains(attempt) {
        (ResultLabel::Differs, Severity::Warning)
    } else if attempt.as_expected {
        (ResultLabel::Verdict(attempt.verdict()), Severity::Note)
    } else if report.fails_as_flaky {
        (ResultLabel::Flaky, Severity::Error)
    } else if report.flaky() {
        (ResultLabel::Flaky, Severity::Warning)
    } else if context.updates_expected && only_differs_from_file(attempt) {
        (ResultLabel::Changed, Severity::Note)
    } else {
        (ResultLabel::Verdict(attempt.verdict()), Severity::Error)
    };
    FailureLine::new(attempt, verdict, severity, context)
}

/// Formats the output of a test that had its expected result. Returns an empty string if it printed
/// nothing.
pub(super) fn as_expected_output(
    report: &TestReport,
    context: &ReporterContext,
    console: &Console,
) -> String {
    let streams = failure::streams(report, console);
    if streams.is_empty() {
        return streams;
    }
    let verdict = console.styled(TextStyle::Good, report.verdict().as_str());
    let name = context.typed_name(&report.name);
    format!("{verdict}  {name}\n{streams}\n")
}

impl FailureBlock {
    /// Creates the block for one attempt of the test in `report`. `history_note` describes whether
    /// the failure is new.
    pub(super) fn new(
        report: &TestReport,
        attempt: &TestReport,
        history_note: Option<String>,
        context: &ReporterContext,
    ) -> Self {
        let mut notes = notes(attempt);
        let counts = !report.uncounted().contains(attempt);
        if !counts {
            notes.push(format!(
                "The outcome was {} on {}, but {} on {}, which counts.",
                attempt.outcome, attempt.place, report.outcome, report.place
            ));
        } else if let Some(note) = failure::cross_check_note(report)
            && !report.flaky()
            // There can be thousands of failures without a cross-check, so the footer prints their
            // number instead.
            && !report.is_not_checked()
        {
            notes.push(note);
        } else if !report.earlier.is_empty() && !report.flaky() {
            let attempts = report
                .attempts()
                .map(|attempt| (&attempt.outcome, &attempt.place));
            notes.push(format!("Attempts: {}.", joined(attempts)));
        }
        if attempt.is_warm() && report.flaky() && attempt.outcome != Outcome::Pass {
            notes.push("Failed only in a warm engine. If the test needs its own process, add it to always-cold in runner.toml.".into());
        }
        match attempt.comparison() {
            Some(comparison) => notes.push(format!("Baseline: {comparison}.")),
            None if report.as_expected => {}
            None => notes.extend(history_note),
        }
        // Build the command even if it is not shown: doing so saves the generated files that the
        // run record refers to.
        let command = attempt
            .case
            .as_ref()
            .and_then(|case| context.save_file_for_command(case));
        Self {
            line: failure_line(report, attempt, context),
            attempt: attempt.clone(),
            outputs_differ: false,
            counts,
            notes,
            command: command.map(|bytes| with_bytes_shown(&bytes).into_owned()),
        }
    }

    /// Adds another mode or variant that failed in the same way. Does nothing if tests repeat.
    pub(super) fn join(
        &mut self,
        report: &TestReport,
        attempt: &TestReport,
        context: &ReporterContext,
        console: &Console,
    ) {
        if context.shown_failures.is_repeated() {
            return;
        }
        let other = Self::new(report, attempt, None, context);
        self.outputs_differ |=
            self.evidence(context, console).text != other.evidence(context, console).text;
        self.line.join(&attempt.name);
        // Always show the attempt whose name sorts first, so that the output does not depend on
        // which test finished first.
        if attempt.name < self.attempt.name {
            self.attempt = other.attempt;
            self.command = other.command;
        }
    }

    /// Returns the key by which blocks are sorted.
    pub(super) fn order(&self) -> (TestName, u32) {
        (self.attempt.name.clone(), self.attempt.attempt)
    }

    /// Renders the verdict and the names.
    pub(super) fn heading(&self, console: &Console) -> String {
        heading(self.line.verdict.into(), &self.line.names, console)
    }

    /// Renders the block, followed by a blank line, or only its line if the user asked for that.
    pub(super) fn text(&self, context: &ReporterContext, console: &Console) -> String {
        if context.shows.blocks == FailureBlockLimit::Lines {
            return self.line.text(context, console);
        }
        let mut lines = self.evidence(context, console);
        if lines.text.lines().count() > 1 {
            lines.add_gap();
        }
        if self.outputs_differ {
            let note = "Their outputs differ; only the first is shown.";
            lines.add(INDENT, TextStyle::Plain, note);
        }
        for note in &self.notes {
            lines.add(INDENT, TextStyle::Plain, note);
        }
        if let Some((label, command)) = self.next_step(context) {
            // Never wrap a command, so that it can be copied.
            let label = console.styled(TextStyle::Faint, label);
            lines.text.push_str(&format!("{INDENT}{label} {command}\n"));
        }
        // At a terminal, the user can rerun for details. In CI only the log survives, so include
        // the command.
        if let Some(command) = &self.command
            && (context.shows.command || console.columns().is_none())
        {
            lines.text.push_str(&format!("Command: {command}\n"));
        }
        let heading = self.heading(console);
        format!("{heading}\n{}\n\n", lines.text.trim_end())
    }

    /// Returns the failure message and its supporting details: source excerpt or diff, stack
    /// frames, and output.
    fn evidence<'a>(&self, context: &ReporterContext, console: &'a Console) -> Lines<'a> {
        let mut lines = Lines {
            console,
            text: String::new(),
        };
        let attempt = &self.attempt;
        let reason = reason(attempt);
        let Some(output) = &attempt.output else {
            lines.add_message(
                &self.line,
                &relative(&reason.message, &context.root),
                context,
            );
            return lines;
        };
        let source = output
            .diagnosis
            .as_ref()
            .and_then(|found| found.source.as_ref());
        let mut printed = FilteredOutput::new(output, &reason, source.is_some(), &context.root);
        let mut message = printed.message.clone();
        let difference = attempt
            .difference
            .as_ref()
            .filter(|_| attempt.outcome == Outcome::Fail);

        let subtests = failure::unexpected_subtests(attempt);
        let shows_all = context.shows.blocks == FailureBlockLimit::All && context.shows.failed;
        let (first, others) = subtests.split_at(subtests.len().min(1));
        let mut unshown_first = first;
        let mut title = difference.map(|difference| self.title_of(difference));
        if reason.kind == FailureReasonKind::OutputDiffers
            && difference.is_some_and(is_plainly_visible)
        {
            message = title.take().unwrap_or_default();
        } else if let ([subtest], Outcome::Fail, None) = (first, attempt.outcome, difference) {
            message = subtest_message(subtest);
            unshown_first = &[];
        }
        lines.add_message(&self.line, &message, context);
        lines.add_subtests(unshown_first, 1);
        if first.iter().any(|subtest| {
            subtest.status == Some(SubtestStatus::Fail) && !subtest.message.is_empty()
        }) {
            printed.drop_tap();
        }
        if let Some(place) = reason.place
            && !difference.is_some_and(|diff| is_in_expected(&place, diff))
        {
            if self.line.place.as_ref() != Some(&place)
                && (source.is_some() || !printed.has_located_frames())
            {
                lines.add(INDENT, TextStyle::Place, &format!("at {place}"));
            }
            lines.add_source(place.line, printed.column, source);
        }
        if source.is_some() && !others.is_empty() {
            lines.add_gap();
        }
        lines.add_subtests(
            others,
            if shows_all {
                usize::MAX
            } else {
                MAX_SUBTESTS - 1
            },
        );
        if let Some(difference) = difference {
            lines.add_difference(difference, title);
            let judge = attempt.case.as_ref().map(|case| &case.judge);
            printed.drop_diffed_streams(
                difference.stream == OutputStream::Stderr,
                judge.is_some_and(Judge::compares_both_streams),
            );
        }

        if context.shows.blocks != FailureBlockLimit::All {
            lines.add_quoted("", &printed.stacks());
            for (title, stream) in printed.streams() {
                lines.add_quoted(&title, &stream);
            }
            return lines;
        }
        // The user requested the output, so show it unfiltered.
        if context.shows.failed {
            lines
                .text
                .push_str(&failure::streams(attempt, lines.console));
        }
        if let Some(stacks) = output.stacks() {
            lines
                .text
                .push_str(&format!("--- stacks ---\n{}\n", stacks.text));
        }
        lines
    }

    /// Returns the text that explains the signs of a diff.
    fn title_of(&self, difference: &OutputDiff) -> String {
        let stream = if difference.stream == OutputStream::Stderr {
            "stderr"
        } else {
            "the output"
        };
        let expected = match &self.line.place {
            Some(place) if is_in_expected(place, difference) => "this file".to_owned(),
            _ => difference.expected_name().to_string(),
        };
        format!("{stream} (+) differs from {expected} (-)")
    }

    /// Returns the most useful follow-up command, with its label.
    fn next_step(&self, context: &ReporterContext) -> Option<(&'static str, String)> {
        let attempt = &self.attempt;
        let case = attempt.case.as_ref()?;
        let is_signalled = matches!(attempt.output.as_ref()?.exit, ProcessExit::Signal(_));
        // A local command would not reproduce a failure that only occurs on a peer.
        if !self.counts {
            return None;
        }
        // Merged runs may have different settings, so print the full command from the test's own
        // run.
        if !context.origins.is_empty() && !attempt.as_expected {
            let command = context.runner_command(case, &[])?;
            return Some(("Rerun:", with_bytes_shown(&command).into_owned()));
        }
        if context.run.test_command.is_empty() {
            return None;
        }
        let (label, options) = match attempt.outcome {
            Outcome::Pass | Outcome::Skip => return None,
            Outcome::Fail if attempt.difference.is_some() && context.updates_expected => {
                return None;
            }
            _ if !attempt.as_expected && only_differs_from_file(attempt) => {
                ("To accept it:", &["--update"][..])
            }
            // A debugger would not stop at Valgrind's errors.
            _ if flotilla_judge::valgrind::is_in(&case.prefix) => ("Debug:", &["--no-capture"][..]),
            // In a debugger, the test would have no memory limit.
            Outcome::Timeout if !attempt.ran_out_of_time() => ("Debug:", &["--no-capture"][..]),
            // V8's runner reports an abort as an ordinary failure, so check for a signal too.
            outcome if outcome != Outcome::Fail || is_signalled => {
                ("Debug:", &["--debugger", "gdb --args"][..])
            }
            _ => ("Debug:", &["--no-capture"][..]),
        };
        // A debugger needs exactly one test. The other commands can run both modes of a file, but
        // should not run other builds or variants. An update runs all variants, since it must notice
        // if they disagree about the file that they share.
        let is_plain = matches!(attempt.name.detail.as_deref(), None | Some(SLOPPY | STRICT));
        let is_only_variant = attempt.name.variant == "default" && !context.has_several_variants;
        let is_update = options.contains(&"--update");
        let name = if (is_only_variant || is_update && context.has_several_variants)
            && is_plain
            && !options.contains(&"--debugger")
        {
            quote_if_ambiguous(&attempt.name.path()).into_owned()
        } else {
            context.typed_name(&attempt.name)
        };
        let mut words = vec![name];
        words.extend(options.iter().copied().map(String::from));
        Some((label, context.short_command(case, words)))
    }
}

fn is_in_expected(place: &SourceLine, difference: &OutputDiff) -> bool {
    !difference.is_inline && difference.file == place.file
}

/// Formats `FAIL NAME: MESSAGE`, which may have several lines.
fn subtest_message(subtest: &UnexpectedSubtest<'_>) -> String {
    let label = untrusted_text(&subtest.label, MAX_COLUMNS);
    let message =
        Some(untrusted_lines(plain_message(subtest.message), LONG)).filter(|text| !text.is_empty());
    format!("{} {label}{}", subtest.verdict(), clause(": ", message, ""))
}

/// Returns notes about an attempt's expectation, its changed files and the peer it ran on.
fn notes(attempt: &TestReport) -> Vec<String> {
    let mut notes = Vec::new();
    if let Some(expectation) = attempt.case.as_ref().map(|case| &case.expectation)
        && (expectation.outcomes != [Outcome::Pass] || expectation.reason.is_some())
    {
        let outcomes = expectation.outcome_names().join(" or ");
        let rule = expectation.reason.as_deref().unwrap_or_default();
        // A test that cannot be judged fails the run even if it is expected to fail, so explain the
        // apparent contradiction.
        let note = if expectation.allows(attempt.outcome) && !attempt.as_expected {
            format!("Expected {outcomes}, but for another reason. {rule}")
        } else if rule.contains(&outcomes) {
            rule.to_owned()
        } else {
            format!("Expected {outcomes}. {rule}")
        };
        notes.push(note.trim_end().to_owned());
    }
    notes.extend(attempt.doubt().map(|doubt| format!("Doubtful: {doubt}")));
    notes.extend(
        attempt
            .changed
            .note()
            .map(|note| sentence(&format!("It {note}"))),
    );
    if let Some(peer) = attempt.place.peer() {
        notes.push(format!("Ran on {peer}."));
        notes.extend(failure::denial_note(attempt));
    }
    notes
}

/// Whether a test failed only because its output differs from its expected-output file, which
/// `--update` can rewrite.
fn only_differs_from_file(attempt: &TestReport) -> bool {
    let has_update_command = attempt
        .case
        .as_ref()
        .is_some_and(|case| case.update.is_some());
    attempt.outcome == Outcome::Fail
        && (has_update_command
            || attempt
                .difference
                .as_ref()
                .is_some_and(|diff| !diff.is_inline))
        && matches!(
            attempt.reason_kind(),
            Some(FailureReasonKind::OutputDiffers | FailureReasonKind::ErrorInDiff)
        )
}

/// Whether the first change in a diff can be seen without a message that quotes it.
fn is_plainly_visible(difference: &OutputDiff) -> bool {
    let [expected, actual] =
        ['-', '+'].map(|sign| difference.lines_with(sign).next().unwrap_or_default());
    let fits_on_line = expected.len().max(actual.len()) < MAX_COLUMNS / 2;
    fits_on_line && expected.trim() != actual.trim()
}

/// The lines below the heading of a block.
struct Lines<'a> {
    console: &'a Console,
    text: String,
}

impl Lines<'_> {
    /// Adds a line, word-wrapped to the terminal's width.
    fn add(&mut self, indent: &str, style: TextStyle, line: &str) {
        for row in self.console.wrapped(indent, line).lines() {
            self.text.push_str(&self.console.styled(style, row));
            self.text.push('\n');
        }
    }

    /// Adds an empty line between two parts.
    fn add_gap(&mut self) {
        if !self.text.is_empty() && !self.text.ends_with("\n\n") {
            self.text.push('\n');
        }
    }

    /// Adds lines of test output. If there are too many, replaces the middle with a count of the
    /// omitted lines.
    fn add_lines<'l>(
        &mut self,
        indent: &str,
        lines: impl Iterator<Item = &'l str>,
        style: impl Fn(&str) -> TextStyle,
    ) {
        let lines = Vec::from_iter(lines);
        let left_out = MAX_LINES / 2..lines.len().saturating_sub(MAX_LINES / 2);
        for (index, line) in lines.iter().enumerate() {
            if left_out.len() < 2 || !left_out.contains(&index) {
                self.add(indent, style(line), &shortened(line, MAX_COLUMNS));
            } else if index == left_out.start {
                let note = format!(
                    "... {} lines; --show-output=failed shows more",
                    left_out.len()
                );
                self.add(indent, TextStyle::Faint, &note);
            }
        }
    }

    /// Adds the failure's line with the start of `message`, and the rest below it.
    fn add_message(&mut self, failure: &FailureLine, message: &str, context: &ReporterContext) {
        let mut lines = message.lines();
        let first = shortened(lines.next().unwrap_or_default(), MAX_COLUMNS);
        self.text
            .push_str(&failure.text_with(&first, context, self.console));
        self.add_lines(INDENT, lines, style_in_diff);
    }

    /// Adds a row for each of the first `limit` subtests, with its message below.
    fn add_subtests(&mut self, subtests: &[UnexpectedSubtest<'_>], limit: usize) {
        for subtest in subtests.iter().take(limit) {
            let label = untrusted_text(&subtest.label, MAX_COLUMNS);
            self.add(
                INDENT,
                TextStyle::Message,
                &format!("{} {label}", subtest.verdict()),
            );
            self.add_lines(
                QUOTE_INDENT,
                untrusted_lines(plain_message(subtest.message), LONG).lines(),
                |_| TextStyle::Plain,
            );
        }
        if let more @ 1.. = subtests.len().saturating_sub(limit) {
            let more = counted(more, "more subtest");
            let note = format!("... and {more}; --show-output=failed shows all");
            self.add(INDENT, TextStyle::Faint, &note);
        }
    }

    /// Adds test or debugger output under a title, unless it is empty.
    fn add_quoted(&mut self, title: &str, lines: &[String]) {
        if !lines.is_empty() {
            self.add_gap();
            self.add(INDENT, TextStyle::Faint, title);
            self.add_lines(QUOTE_INDENT, lines.iter().map(String::as_str), |_| {
                TextStyle::Plain
            });
        }
    }

    /// Adds the source around a line, if it is available.
    fn add_source(&mut self, line: usize, column: Option<usize>, source: Option<&SourceExcerpt>) {
        if let Some(excerpt) = source.and_then(|source| excerpt(source, line, column, self.console))
        {
            if self.text.lines().count() > 1 {
                self.add_gap();
            }
            self.text.push_str(&textwrap::indent(&excerpt, INDENT));
        }
    }

    /// Adds the start of a unified diff. Long runs of added or removed lines are truncated so that
    /// both sides are visible.
    fn add_difference(&mut self, difference: &OutputDiff, title: Option<String>) {
        if let Some(title) = title {
            self.add_gap();
            self.add(INDENT, TextStyle::Faint, &title);
        }

        // Hide hunk headers: they count only the compared lines, so they do not match the file's
        // line numbers.
        let without_numbers = |line| {
            if str::starts_with(line, "@@") {
                "..."
            } else {
                line
            }
        };
        let lines = Vec::from_iter(difference.hunks.lines().skip(1).map(without_numbers));
        let mut shown = 0;
        for run in lines.chunk_by(|one, next| one.get(..1) == next.get(..1)) {
            if shown >= MAX_LINES {
                break;
            }
            let style = style_in_diff(run[0]);
            for line in run.iter().take(MAX_LINES / 2) {
                self.add(QUOTE_INDENT, style, &shortened(line, MAX_COLUMNS));
                shown += 1;
            }
            if run.len() > MAX_LINES / 2 {
                self.add(QUOTE_INDENT, style, "...");
            }
        }
        if let more @ 1.. = lines.len() - shown {
            let note = format!(
                "... and {}; --html=FILE shows all",
                counted(more, "more line")
            );
            self.add(QUOTE_INDENT, TextStyle::Faint, &note);
        }
    }
}

/// Returns the byte range to underline in a line: the word at the 1-based `column`, or otherwise
/// all of the code. `original` is the line before it was formatted as `shown`.
fn marked(original: &str, shown: &str, column: Option<usize>) -> Range<usize> {
    let code = shown.len() - shown.trim_start().len()..shown.len();
    let before = String::from_iter(original.chars().take(column.unwrap_or(1).saturating_sub(1)));
    let Some(rest) = shown.strip_prefix(&before.replace('\t', TAB)) else {
        return code;
    };
    let start = shown.len() - rest.len();
    let is_in_word = |char: char| char.is_alphanumeric() || matches!(char, '_' | '$');
    match rest.chars().next() {
        Some(first) if start > code.start && first != '…' => {
            let word = rest.len() - rest.trim_start_matches(is_in_word).len();
            start..start + word.max(first.len_utf8())
        }
        _ => code,
    }
}

/// Renders a source line with its context. Returns `None` if the excerpt does not contain that
/// line.
fn excerpt(
    source: &SourceExcerpt,
    line: usize,
    column: Option<usize>,
    console: &Console,
) -> Option<String> {
    let width = console.columns().unwrap_or(MAX_COLUMNS);
    // The renderer never truncates an underlined span, so truncate the lines here.
    let gutter = format!("{INDENT}{} | ", line.saturating_add(SOURCE_CONTEXT)).len();
    let mut lines = Vec::new();
    for line in source.text.split('\n') {
        let line = line.replace('\t', TAB);
        lines.push(cut(&line, width.saturating_sub(gutter)).into_owned());
    }
    let index = line.checked_sub(source.first_line)?;
    let failing = lines.get(index)?;
    let first = index.saturating_sub(SOURCE_CONTEXT);
    let text = lines[first..lines.len().min(index + SOURCE_CONTEXT + 1)].join("\n");
    let start: usize = lines[first..index].iter().map(|line| line.len() + 1).sum();
    let underlined = marked(source.text.split('\n').nth(index)?, failing, column);

    let snippet = Snippet::source(text.as_str())
        .line_start(source.first_line + first)
        .fold(false)
        .annotation(AnnotationKind::Primary.span(start + underlined.start..start + underlined.end));
    let renderer = if console.color() {
        Renderer::styled()
    } else {
        Renderer::plain()
    };
    let group = Group::with_level(Level::ERROR).element(snippet);
    let drawn = renderer.term_width(2 * MAX_COLUMNS).render(&[group]);
    // Drop the first and last lines if they contain only the gutter.
    let (_, drawn) = drawn.split_once('\n')?;
    let (code, last) = drawn.rsplit_once('\n')?;
    Some(if last.contains('^') {
        format!("{drawn}\n")
    } else {
        format!("{code}\n")
    })
}
