//! Reads the Test Anything Protocol, versions 13 and 14
//! (<https://testanything.org/tap-version-14-specification.html>).
//!
//! Each test point is a subtest. Nested test points are indented by four spaces, come before their
//! parent, and are named `parent > child`. Lines that are not TAP are ignored, unless they follow a
//! failure.
//!
//! The lines after `not ok` are the failure's message, whether they are YAML, comments or plain
//! text. A parent that fails only because a child failed is not reported as a subtest. A trailing
//! duration, such as `# time=3ms` or `in 3ms`, is removed from the name. Unnamed assertions of the
//! `tape` framework are identified by position, so adding one can make expectations refer to the
//! wrong assertions.

mod diagnostics;

use std::collections::BTreeSet;
use std::sync::LazyLock;

use flotilla_messages::untrusted::{SHORT, untrusted_text};
use flotilla_messages::{ExitRule, OutputChecks, ProcessExit, SubtestStatus};
use regex::{Captures, Regex};

use self::diagnostics::TapDiagnostics;
use super::records::{MAX_ERRORS, SubtestRecords};
use crate::checks::exit_failure;
use crate::crash::is_abnormal_exit;
use crate::text::constant_regex;

/// A test point without its directive. node-tap, brittle and bats append the duration, which must not become
/// part of the name.
static TEST_POINT: LazyLock<Regex> = LazyLock::new(|| {
    constant_regex(
        r"^(?<not>not[ \xA0])?ok(?:\s+(?<number>[0-9]+))?(?:\s+-)?(?<name>\s.*?)??(?: in [0-9]+m?s(?:ec)?)?(?:\s+# (?:time ?= ?\S+|in [0-9]+ ms))?$",
    )
});
/// The text after a `#` that is a directive.
static ANY_DIRECTIVE: LazyLock<Regex> = LazyLock::new(|| constant_regex(r"^(?i:skip|todo\b)"));
/// The directives that make a failure acceptable. After `ok`, TAP also allows variants such as
/// `Skipped:`.
static DIRECTIVE: LazyLock<Regex> = LazyLock::new(|| constant_regex(r"^(?i:skip|todo)\b"));
/// Matches failure lines that must not be ignored, regardless of their indentation.
static FAILURE: LazyLock<Regex> =
    LazyLock::new(|| constant_regex(r"^\s*(?:not ok\b|(?i:bail out!))"));
/// Matches node:test's report of an error that occurred after a test ended. The only other sign of
/// such an error is the exit code, which is nonzero anyway if the file has a known failure.
static LATE_ERROR: LazyLock<Regex> = LazyLock::new(|| {
    constant_regex(
        r#"^# (?:Error|Warning): (?:Test .*|A resource) generated asynchronous activity after the test ended\."#,
    )
});
static PLAN: LazyLock<Regex> =
    LazyLock::new(|| constant_regex(r"^1\.\.(?<count>[0-9]+)\s*(?:#\s*(?<reason>.*))?$"));
static ESCAPE: LazyLock<Regex> = LazyLock::new(|| constant_regex(r"\\([\\#])"));

/// The number of spaces for each level of nesting.
const INDENT: usize = 4;
/// The deepest level of nesting. Text that is indented further is not TAP.
const MAX_DEPTH: usize = 100;

/// An error in the output as a whole: the status for the harness, and a message.
type TapError = (SubtestStatus, String);

/// A line-by-line TAP parser.
#[derive(Debug)]
pub struct TapReader {
    /// The checkout's path, which is removed from subtest names.
    root: String,
    exit_rule: ExitRule,
    /// The open documents, outermost first.
    documents: Vec<Document>,
    /// The indentation of the YAML block that is open.
    yaml_indent: Option<usize>,
    /// The lines in that block that look like failures. They count if it is never closed.
    failures_in_yaml: Vec<String>,
    /// The indentation of the previous line, if that is a test point.
    point_indent: Option<usize>,
    /// The message of the last test point, if that has failed.
    diagnostics: Option<TapDiagnostics>,
    /// Whether a test point has ended in an opening brace.
    has_open_brace: bool,
    has_bailed_out: bool,
    /// The number of outermost test points that failed.
    failed_points: usize,
    /// The current 1-based line number.
    line_number: usize,
}

/// The test points of one level of nesting, with their plan.
#[derive(Debug, Default)]
struct Document {
    /// The index of its first subtest among the results.
    start: usize,
    plan: Option<usize>,
    /// Whether the plan came after test points, so that no more may follow.
    is_closed: bool,
    count: usize,
    /// The numbers of the test points that passed. mocha gives a failed hook the number of another
    /// test.
    numbers: BTreeSet<usize>,
}

impl Document {
    /// Checks that the test points are exactly those of the plan.
    fn check_plan(&self) -> Result<(), TapError> {
        let count = self.count;
        let why = match self.plan {
            None => "the TAP output has no plan".into(),
            Some(plan)
                if count == plan
                    && self
                        .numbers
                        .iter()
                        .all(|number| (1..=plan).contains(number)) =>
            {
                return Ok(());
            }
            Some(plan) => {
                format!("the plan is 1..{plan}, but the {count} test points do not match it")
            }
        };
        Err((SubtestStatus::Incomplete, why))
    }
}

impl TapReader {
    /// Returns a reader if these checks expect TAP.
    pub fn new(checks: &OutputChecks) -> Option<Self> {
        Some(Self {
            root: checks.tap.as_ref()?.root.clone(),
            exit_rule: checks.exit,
            documents: vec![Document::default()],
            yaml_indent: None,
            failures_in_yaml: Vec::new(),
            point_indent: None,
            diagnostics: None,
            has_open_brace: false,
            has_bailed_out: false,
            failed_points: 0,
            line_number: 0,
        })
    }

    /// Parses a line, without its terminator. Reading continues after an error, because that error
    /// may be a known failure.
    pub fn read_line(&mut self, line: &str, records: &mut SubtestRecords) {
        self.line_number += 1;
        let text = line.trim_start_matches(' ');
        let indent = line.len() - text.len();
        if self.has_bailed_out || records.exceeds_limits {
            return;
        }
        match self.yaml_indent {
            Some(block) if indent < block && !text.is_empty() => self.end_unclosed_yaml(records),
            Some(block) if indent == block && text == "..." => {
                self.yaml_indent = None;
                self.failures_in_yaml.clear();
                return;
            }
            Some(_) => return self.read_yaml(text, indent),
            None => {}
        }

        // vitest indents its blocks by four spaces instead of two.
        let is_below_point = self.point_indent.take().is_some_and(|point| indent > point);
        let is_tap = indent.is_multiple_of(INDENT)
            && indent / INDENT <= MAX_DEPTH
            && !text.starts_with('\t');
        records.uses_braces |= self.has_open_brace && is_tap && text == "}";
        if text == "---" && (is_below_point || indent % INDENT == 2) {
            self.yaml_indent = Some(indent);
        } else if is_tap {
            if let Err(error) = self.read_tap(text, indent / INDENT, records) {
                self.add_error(error, records);
            }
        } else if FAILURE.is_match(text) {
            let why = format!(
                "line is not indented by a multiple of {INDENT} spaces: {}",
                text.trim()
            );
            self.add_error((SubtestStatus::Error, why), records);
        } else if let Some(diagnostics) = &mut self.diagnostics {
            diagnostics.read_text(text);
        }
    }

    fn add_error(&self, (status, why): TapError, records: &mut SubtestRecords) {
        let why = format!("{why} (line {} of the output)", self.line_number);
        records.add_error(why.clone());
        records.harness.get_or_insert((status, why));
    }

    fn read_yaml(&mut self, text: &str, indent: usize) {
        if FAILURE.is_match(text) && self.failures_in_yaml.len() <= MAX_ERRORS {
            self.failures_in_yaml.push(untrusted_text(text, SHORT));
        }
        if let Some(diagnostics) = &mut self.diagnostics {
            diagnostics.read_yaml(text, indent);
        }
    }

    fn end_unclosed_yaml(&mut self, records: &mut SubtestRecords) {
        self.yaml_indent = None;
        self.add_error(
            (
                SubtestStatus::Error,
                "a YAML block is missing its closing `...`".into(),
            ),
            records,
        );
        for line in self.failures_in_yaml.drain(..) {
            records.add_error(line);
        }
    }

    /// Gives the last test point its message. A parent that only repeats its children's failure is
    /// dropped, because a line for it would hide an error of its own.
    fn end_diagnostics(&mut self, records: &mut SubtestRecords) {
        let Some(diagnostics) = self.diagnostics.take() else {
            return;
        };
        match diagnostics.into_message() {
            Some(message) => records.append_to_last_message(&message),
            None => {
                records.subtests.pop();
            }
        }
    }

    fn read_tap(
        &mut self,
        text: &str,
        depth: usize,
        records: &mut SubtestRecords,
    ) -> Result<(), TapError> {
        if text.to_ascii_lowercase().starts_with("bail out!") {
            self.has_bailed_out = true;
            return Err((SubtestStatus::Error, text.into()));
        }
        if LATE_ERROR.is_match(text) {
            return Err((SubtestStatus::Error, text.trim_prefix("# ").into()));
        }
        let (description, directive) = split_directive(text);
        if let Some(point) = TEST_POINT.captures(description) {
            self.end_diagnostics(records);
            self.point_indent = Some(depth * INDENT);
            self.has_open_brace |= text.ends_with(" {");
            return self.read_test_point(&point, directive, depth, records);
        }
        if let Some(plan) = PLAN.captures(text) {
            self.end_diagnostics(records);
            let count = plan["count"].parse().unwrap_or(usize::MAX);
            let document = self.get_or_open_document(depth, records);
            document.is_closed = document.count > 0;
            if document.plan.replace(count).is_some() {
                return Err((SubtestStatus::Error, "the TAP output has two plans".into()));
            }
            // An empty plan without a reason is more likely an accident, so only treat it as a skip
            // if it gives a reason.
            if (count, depth) == (0, 0) {
                records.skip_reason = plan.name("reason").map(|reason| reason.as_str().into());
            }
        } else if let Some(diagnostics) = &mut self.diagnostics {
            diagnostics.read_text(text);
        }
        Ok(())
    }

    fn read_test_point(
        &mut self,
        point: &Captures<'_>,
        directive: &str,
        depth: usize,
        records: &mut SubtestRecords,
    ) -> Result<(), TapError> {
        let part = |name| point.name(name).map_or("", |part| part.as_str().trim());
        let document = self.get_or_open_document(depth, records);
        document.count += 1;
        let number = part("number").parse().unwrap_or(document.count);
        let is_repeated = part("not").is_empty() && !document.numbers.insert(number);
        if document.is_closed {
            self.add_error(
                (
                    SubtestStatus::Error,
                    "the plan is in the middle of the test points".into(),
                ),
                records,
            );
        }
        if is_repeated {
            self.add_error(
                (
                    SubtestStatus::Error,
                    format!("test point {number} appears twice"),
                ),
                records,
            );
        }
        let name = match part("name") {
            "" => number.to_string(),
            name => ESCAPE.replace_all(name, "$1").replace(&self.root, ""),
        };
        let status = match (part("not"), directive.as_bytes()) {
            ("", [] | [b't' | b'T', ..]) => SubtestStatus::Pass,
            ("", _) => SubtestStatus::Skip,
            _ if DIRECTIVE.is_match(directive) => SubtestStatus::Skip,
            _ => SubtestStatus::Fail,
        };

        self.failed_points += usize::from(depth == 0 && status == SubtestStatus::Fail);

        // This test point is the parent of all deeper ones since the previous one at this level.
        let nested = self.documents.split_off(depth + 1);
        let start = nested
            .first()
            .map_or(records.subtests.len(), |document| document.start);
        if records.reserve_name((records.subtests.len() - start) * name.len()) {
            for child in &mut records.subtests[start..] {
                child.name = child.name.take().map(|own| format!("{name} > {own}"));
                if DIRECTIVE.is_match(directive) && child.status == SubtestStatus::Fail {
                    child.status = SubtestStatus::Skip;
                }
            }
        }
        if status == SubtestStatus::Fail {
            let diagnostics = self.diagnostics.insert(TapDiagnostics::default());
            diagnostics.has_failed_child = records.subtests[start..]
                .iter()
                .any(|child| child.status == SubtestStatus::Fail);
        }
        records.add(status, name, directive.into());
        // If the parent did not pass, its children are allowed to be incomplete. brittle gives them
        // no plan.
        if status == SubtestStatus::Pass {
            nested
                .iter()
                .filter(|document| document.plan.is_some())
                .try_for_each(Document::check_plan)?;
        }
        Ok(())
    }

    /// Returns the document of a level of nesting, and opens it if necessary.
    fn get_or_open_document(&mut self, depth: usize, records: &SubtestRecords) -> &mut Document {
        while self.documents.len() <= depth {
            self.documents.push(Document {
                start: records.subtests.len(),
                ..Document::default()
            });
        }
        &mut self.documents[depth]
    }

    /// Returns the number of outermost test points that failed, if the output so far meets its plan.
    pub fn failures_if_complete(&self) -> Option<usize> {
        let is_complete = self
            .documents
            .iter()
            .all(|document| document.check_plan().is_ok());
        (is_complete && !self.has_bailed_out).then_some(self.failed_points)
    }

    /// Sets the harness's result. Returns whether `exit` is consistent with the subtests.
    pub fn finish(mut self, records: &mut SubtestRecords, exit: ProcessExit) -> bool {
        if self.yaml_indent.is_some() {
            self.end_unclosed_yaml(records);
        }
        self.end_diagnostics(records);
        let ended = self.documents.iter().try_for_each(Document::check_plan);
        let harness = ended.err().unwrap_or((SubtestStatus::Pass, String::new()));
        let (status, _) = records.harness.get_or_insert(harness);
        // Most frameworks also report failed subtests through their exit code, so accept any normal
        // exit if a subtest failed.
        let has_failures = records
            .subtests
            .iter()
            .any(|subtest| subtest.status.is_failure());
        let is_exit_consistent =
            has_failures && !is_abnormal_exit(exit) || exit_failure(exit, self.exit_rule).is_none();
        if *status != SubtestStatus::Pass || !is_exit_consistent {
            records.skip_reason = None;
        }
        is_exit_consistent
    }
}

/// Splits a test point before its directive, which is empty if there is none. Only the first `#` can begin
/// one, among those that follow whitespace or an escaped backslash.
fn split_directive(point: &str) -> (&str, &str) {
    let mut chars = point.char_indices().peekable();
    let mut may_begin = false;
    while let Some((at, char)) = chars.next() {
        if char == '#' && may_begin {
            let directive = point[at + 1..].trim();
            if ANY_DIRECTIVE.is_match(directive) {
                return (point[..at].trim_end(), directive);
            }
            break;
        }
        may_begin = char.is_whitespace()
            || char == '\\' && chars.next_if(|(_, next)| *next == '\\').is_some();
    }
    (point, "")
}

#[cfg(test)]
mod tests;
