//! Reads the Test Anything Protocol, versions 13 and 14 (<https://testanything.org/tap-version-14-specification.html>).
//!
//! Each test point is a subtest. Nested ones are indented by four spaces, and come before the test point of their parent.
//! They are named `parent > child`. Lines that are not TAP are ignored.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use flotilla_messages::{Checks, Exit, ExitRule, SubtestStatus};
use regex::{Captures, Regex};

use super::records::Records;
use crate::checks::exit_failure;
use crate::crash::is_violent;
use crate::text::constant_regex;

/// A test point. A `#` begins a directive only after whitespace. node-tap appends the duration, which must not become
/// part of the name.
static TEST_POINT: LazyLock<Regex> = LazyLock::new(|| {
    constant_regex(
        r"^(?<not>not )?ok(?:\s+(?<number>[0-9]+))?(?:\s+-)?(?<name>\s.*?)??(?:\s+#\s*(?<directive>(?i:skip|todo\b).*)|\s+# time=\S+)?$",
    )
});
/// The directives that excuse a failure. After `ok`, TAP also allows words such as `Skipped:`.
static DIRECTIVE: LazyLock<Regex> = LazyLock::new(|| constant_regex(r"^(?i:skip|todo)\b"));
/// The lines that must not be overlooked, however they are indented.
static FAILURE: LazyLock<Regex> =
    LazyLock::new(|| constant_regex(r"^\s*(?:not ok\b|(?i:bail out!))"));
static PLAN: LazyLock<Regex> =
    LazyLock::new(|| constant_regex(r"^1\.\.(?<count>[0-9]+)\s*(?:#\s*(?<reason>.*))?$"));
/// The key of a YAML block that explains a failure. A value on further lines begins with `|` or `>`.
static MESSAGE: LazyLock<Regex> =
    LazyLock::new(|| constant_regex(r"^(?:error|message):\s*(?:[|>]-?$)?(?<text>.*)"));
static ESCAPE: LazyLock<Regex> = LazyLock::new(|| constant_regex(r"\\([\\#])"));

/// The number of spaces for each level of nesting.
const INDENT: usize = 4;
/// The deepest level of nesting. Text that is indented further is not TAP.
const MAX_DEPTH: usize = 100;

/// Why the output as a whole does not pass, with the status for its harness.
type TapError = (SubtestStatus, String);

/// Such a block may have swallowed failures.
fn unclosed_yaml() -> TapError {
    (
        SubtestStatus::Error,
        "a YAML block has no `...` at its end".into(),
    )
}

/// The state between two lines.
#[derive(Debug)]
pub struct TapReader {
    root: String,
    exit: ExitRule,
    /// The documents that are open, from the outermost one on.
    documents: Vec<Document>,
    /// The indentation of the YAML block that is open.
    yaml: Option<usize>,
    /// Whether the further lines of the block's current key belong to the message.
    is_in_message: bool,
    /// The number of the current line, from 1.
    line: usize,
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
            None => "the TAP has no plan".into(),
            Some(plan) if self.numbers.iter().copied().eq(1..=plan) => return Ok(()),
            Some(plan) => {
                format!("the plan is 1..{plan}, but the {count} test points are not these")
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
            exit: checks.exit,
            documents: vec![Document::default()],
            yaml: None,
            is_in_message: false,
            line: 0,
        })
    }

    /// Reads a line without its line break. Nothing counts after the first error.
    pub fn read_line(&mut self, line: &str, records: &mut Records) {
        self.line += 1;
        let text = line.trim_start_matches(' ');
        let indent = line.len() - text.len();
        if records.harness.is_some() || records.is_overfull || text.is_empty() {
            return;
        }
        let read = match self.yaml {
            Some(block) if indent < block => Err(unclosed_yaml()),
            Some(block) => {
                if indent == block && text == "..." {
                    self.yaml = None;
                } else {
                    self.read_yaml(text, indent > block, records);
                }
                Ok(())
            }
            None if text == "---" && indent % INDENT == 2 => {
                self.yaml = Some(indent);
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
                    "this is not indented by a multiple of {INDENT} spaces: {}",
                    text.trim()
                ),
            )),
            None => Ok(()),
        };
        if let Err((status, why)) = read {
            let why = format!("{why} (line {} of the output)", self.line);
            records.add_error(why.clone());
            records.harness = Some((status, why));
        }
    }

    fn read_yaml(&mut self, text: &str, is_nested: bool, records: &mut Records) {
        if !is_nested {
            let message = MESSAGE.captures(text);
            self.is_in_message = message.is_some();
            records.add_message(message.as_ref().map_or("", |found| &found["text"]));
        } else if self.is_in_message {
            records.add_message(&format!("{text} "));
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
            let document = self.document(depth, records);
            document.is_closed = !document.numbers.is_empty();
            if document.plan.replace(count).is_some() {
                return Err((SubtestStatus::Error, "the TAP has two plans".into()));
            }
            // Without a reason, no tests are more likely an accident than a skip.
            if (count, depth) == (0, 0) {
                records.skipped = plan.name("reason").map(|reason| reason.as_str().into());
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
        let document = self.document(depth, records);
        if document.is_closed {
            let why = "the plan is in the middle of the test points";
            return Err((SubtestStatus::Error, why.into()));
        }
        let numbers = &mut document.numbers;
        let number = part("number").parse().unwrap_or(numbers.len() + 1);
        if !numbers.insert(number) {
            return Err((
                SubtestStatus::Error,
                format!("the TAP has two test points {number}"),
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

        // This is the parent of all deeper test points since the last one of its level.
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
        // A parent that has not passed explains why its children are incomplete.
        if status == SubtestStatus::Pass {
            nested.iter().try_for_each(Document::check_plan)?;
        }
        Ok(())
    }

    /// Returns the document of a level of nesting, and opens it if necessary.
    fn document(&mut self, depth: usize, records: &Records) -> &mut Document {
        while self.documents.len() <= depth {
            self.documents.push(Document {
                start: records.subtests.len(),
                ..Document::default()
            });
        }
        &mut self.documents[depth]
    }

    /// Sets the result of the harness. Returns whether `exit` is right for the subtests.
    pub fn finish(self, records: &mut Records, exit: Exit) -> bool {
        let ended = match self.yaml {
            Some(_) => Err(unclosed_yaml()),
            None => self.documents.iter().try_for_each(Document::check_plan),
        };
        let harness = ended.err().unwrap_or((SubtestStatus::Pass, String::new()));
        let (status, _) = records.harness.get_or_insert(harness);
        // Most frameworks report failed subtests by their exit code too.
        let has_failures = records
            .subtests
            .iter()
            .any(|subtest| subtest.status.is_failure());
        let is_exit_right =
            has_failures && !is_violent(exit) || exit_failure(exit, self.exit).is_none();
        if *status != SubtestStatus::Pass || !is_exit_right {
            records.skipped = None;
        }
        is_exit_right
    }
}

#[cfg(test)]
mod tests;
