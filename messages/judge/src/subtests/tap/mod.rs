//! Reads the Test Anything Protocol, versions 13 and 14
//! (<https://testanything.org/tap-version-14-specification.html>).
//!
//! Each test point is a subtest. Nested test points are indented by four spaces, come before their
//! parent, and are named `parent > child`. Lines that are not TAP are ignored.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use flotilla_messages::{Checks, Exit, ExitRule, SubtestStatus};
use regex::{Captures, Regex};

use super::records::Records;
use crate::checks::exit_failure;
use crate::crash::is_abnormal_exit;
use crate::text::constant_regex;

/// A test point. A `#` begins a directive only after whitespace. node-tap appends the duration,
/// which must not become part of the name.
static TEST_POINT: LazyLock<Regex> = LazyLock::new(|| {
    constant_regex(
        r"^(?<not>not )?ok(?:\s+(?<number>[0-9]+))?(?:\s+-)?(?<name>\s.*?)??(?:\s+#\s*(?<directive>(?i:skip|todo\b).*)|\s+# time=\S+)?$",
    )
});
/// The directives that make a failure acceptable. After `ok`, TAP also allows variants such as
/// `Skipped:`.
static DIRECTIVE: LazyLock<Regex> = LazyLock::new(|| constant_regex(r"^(?i:skip|todo)\b"));
/// Matches failure lines that must not be ignored, regardless of their indentation.
static FAILURE: LazyLock<Regex> =
    LazyLock::new(|| constant_regex(r"^\s*(?:not ok\b|(?i:bail out!))"));
static PLAN: LazyLock<Regex> =
    LazyLock::new(|| constant_regex(r"^1\.\.(?<count>[0-9]+)\s*(?:#\s*(?<reason>.*))?$"));
/// Matches the YAML key that explains a failure. A multi-line value starts with `|` or `>`.
static MESSAGE: LazyLock<Regex> =
    LazyLock::new(|| constant_regex(r"^(?:error|message):\s*(?:[|>]-?$)?(?<text>.*)"));
static ESCAPE: LazyLock<Regex> = LazyLock::new(|| constant_regex(r"\\([\\#])"));

/// The number of spaces for each level of nesting.
const INDENT: usize = 4;
/// The deepest level of nesting. Text that is indented further is not TAP.
const MAX_DEPTH: usize = 100;

/// An error in the output as a whole: the status for the harness, and a message.
type TapError = (SubtestStatus, String);

/// An unclosed YAML block is an error, because it may have swallowed failures.
fn unclosed_yaml() -> TapError {
    (
        SubtestStatus::Error,
        "a YAML block is missing its closing `...`".into(),
    )
}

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
    /// Whether continuation lines of the current YAML key belong to the message.
    is_in_message: bool,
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
    numbers: BTreeSet<usize>,
}

impl Document {
    /// Checks that the test points are exactly those of the plan.
    fn check_plan(&self) -> Result<(), TapError> {
        let count = self.numbers.len();
        let why = match self.plan {
            None => "the TAP output has no plan".into(),
            Some(plan) if self.numbers.iter().copied().eq(1..=plan) => return Ok(()),
            Some(plan) => {
                format!("the plan is 1..{plan}, but the {count} test points do not match it")
            }
        };
        Err((SubtestStatus::Incomplete, why))
    }
}

impl TapReader {
    /// Returns a reader if these checks expect TAP.
    pub fn new(checks: &Checks) -> Option<Self> {
        Some(Self {
            root: checks.tap.as_ref()?.root.clone(),
            exit_rule: checks.exit,
            documents: vec![Document::default()],
            yaml_indent: None,
            is_in_message: false,
            line_number: 0,
        })
    }

    /// Parses a line, without its terminator. Everything after the first error is ignored.
    pub fn read_line(&mut self, line: &str, records: &mut Records) {
        self.line_number += 1;
        let text = line.trim_start_matches(' ');
        let indent = line.len() - text.len();
        if records.harness.is_some() || records.exceeds_limits || text.is_empty() {
            return;
        }
        let read = match self.yaml_indent {
            Some(block) if indent < block => Err(unclosed_yaml()),
            Some(block) => {
                if indent == block && text == "..." {
                    self.yaml_indent = None;
                } else {
                    self.read_yaml(text, indent > block, records);
                }
                Ok(())
            }
            None if text == "---" && indent % INDENT == 2 => {
                self.yaml_indent = Some(indent);
                Ok(())
            }
            None if indent.is_multiple_of(INDENT)
                && indent / INDENT <= MAX_DEPTH
                && !text.starts_with('\t') =>
            {
                self.read_tap(text, indent / INDENT, records)
            }
            None if FAILURE.is_match(text) => Err((
                SubtestStatus::Error,
                format!(
                    "line is not indented by a multiple of {INDENT} spaces: {}",
                    text.trim()
                ),
            )),
            None => Ok(()),
        };
        if let Err((status, why)) = read {
            let why = format!("{why} (line {} of the output)", self.line_number);
            records.add_error(why.clone());
            records.harness = Some((status, why));
        }
    }

    fn read_yaml(&mut self, text: &str, is_nested: bool, records: &mut Records) {
        if !is_nested {
            let message = MESSAGE.captures(text);
            self.is_in_message = message.is_some();
            records.append_to_last_message(message.as_ref().map_or("", |found| &found["text"]));
        } else if self.is_in_message {
            records.append_to_last_message(&format!("{text} "));
        }
    }

    fn read_tap(
        &mut self,
        text: &str,
        depth: usize,
        records: &mut Records,
    ) -> Result<(), TapError> {
        if text.to_ascii_lowercase().starts_with("bail out!") {
            return Err((SubtestStatus::Error, text.into()));
        }
        if let Some(point) = TEST_POINT.captures(text) {
            return self.read_test_point(&point, depth, records);
        }
        if let Some(plan) = PLAN.captures(text) {
            let count = plan["count"].parse().unwrap_or(usize::MAX);
            let document = self.get_or_open_document(depth, records);
            document.is_closed = !document.numbers.is_empty();
            if document.plan.replace(count).is_some() {
                return Err((SubtestStatus::Error, "the TAP output has two plans".into()));
            }
            // An empty plan without a reason is more likely an accident, so only treat it as a skip
            // if it gives a reason.
            if (count, depth) == (0, 0) {
                records.skip_reason = plan.name("reason").map(|reason| reason.as_str().into());
            }
        }
        Ok(())
    }

    fn read_test_point(
        &mut self,
        point: &Captures<'_>,
        depth: usize,
        records: &mut Records,
    ) -> Result<(), TapError> {
        let part = |name| point.name(name).map_or("", |part| part.as_str().trim());
        let document = self.get_or_open_document(depth, records);
        if document.is_closed {
            let why = "the plan is in the middle of the test points";
            return Err((SubtestStatus::Error, why.into()));
        }
        let numbers = &mut document.numbers;
        let number = part("number").parse().unwrap_or(numbers.len() + 1);
        if !numbers.insert(number) {
            return Err((
                SubtestStatus::Error,
                format!("test point {number} appears twice"),
            ));
        }
        let name = match part("name") {
            "" => number.to_string(),
            name => ESCAPE.replace_all(name, "$1").replace(&self.root, ""),
        };
        let directive = part("directive");
        let status = match (part("not"), directive.as_bytes()) {
            ("", [] | [b't' | b'T', ..]) => SubtestStatus::Pass,
            ("", _) => SubtestStatus::Skip,
            _ if DIRECTIVE.is_match(directive) => SubtestStatus::Skip,
            _ => SubtestStatus::Fail,
        };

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
        records.add(status, name, directive.into());
        // If the parent did not pass, its children are allowed to be incomplete.
        if status == SubtestStatus::Pass {
            nested.iter().try_for_each(Document::check_plan)?;
        }
        Ok(())
    }

    /// Returns the document of a level of nesting, and opens it if necessary.
    fn get_or_open_document(&mut self, depth: usize, records: &Records) -> &mut Document {
        while self.documents.len() <= depth {
            self.documents.push(Document {
                start: records.subtests.len(),
                ..Document::default()
            });
        }
        &mut self.documents[depth]
    }

    /// Sets the harness's result. Returns whether `exit` is consistent with the subtests.
    pub fn finish(self, records: &mut Records, exit: Exit) -> bool {
        let ended = match self.yaml_indent {
            Some(_) => Err(unclosed_yaml()),
            None => self.documents.iter().try_for_each(Document::check_plan),
        };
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

#[cfg(test)]
mod tests;
