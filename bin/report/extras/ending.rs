//! The last lines of a run, the same in every style: the tests that failed, were flaky or have no verdict, where tests
//! ran, and the counts.

use std::num::NonZeroU64;
use std::sync::Arc;

use flotilla_messages::{
    Cases, Event, EventKind, FlakyTest, Reporter, RunEnd, StopReason, Summary, Warmth,
};

use crate::printable::on_one_line;
use crate::record::RerunForm;
use crate::report::shared::console::Console;
use crate::report::shared::failed_tests::{FailedTests, joined};
use crate::report::shared::skips::Skips;
use crate::report::shared::{counts, places};

/// Maximum number of tests that are named in each list but that of failures.
const NAMED: usize = 10;

/// A reporter that prints the last lines of a run.
pub struct Ending {
    console: Console,
    cases: Arc<dyn Cases>,
    /// The failed tests; `None` if failures are not listed.
    failed: Option<FailedTests>,
    /// How to run the failed tests again, if that is known.
    rerun: Option<Rerun>,
    skips: Skips,
    /// The lines of the first tests that left processes behind.
    leaks: Vec<String>,
    /// The lines of the first tests that rest on changed files, and the number of the others.
    changed: (Vec<String>, u64),
    /// The line of the first test that passed only in a warm engine.
    refuted: Option<String>,
}

/// How to run only the failed tests again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rerun {
    /// The command, for pasting into a shell.
    pub command: String,
    /// Whether it selects the same tests as the run did. If not, it also runs tests that failed in earlier runs.
    pub is_exact: bool,
    /// The number of failures that ends the command, if any.
    pub limit: Option<NonZeroU64>,
    /// The command without this limit.
    pub unlimited: String,
}

impl Rerun {
    /// Returns the command that runs this many failed tests again: one that would not end before it has run them and the
    /// tests that did not run, if all of them fail again.
    fn command_for(&self, failed: usize) -> &str {
        let reaches =
            |limit: NonZeroU64| u64::try_from(failed).is_ok_and(|failed| failed >= limit.get());
        if self.limit.is_some_and(reaches) {
            &self.unlimited
        } else {
            &self.command
        }
    }
}

impl From<Rerun> for RerunForm {
    fn from(
        Rerun {
            command,
            is_exact,
            limit,
            unlimited,
        }: Rerun,
    ) -> Self {
        Self {
            command,
            unlimited,
            is_exact,
            limit,
        }
    }
}

impl From<RerunForm> for Rerun {
    fn from(
        RerunForm {
            command,
            unlimited,
            is_exact,
            limit,
        }: RerunForm,
    ) -> Self {
        Self {
            command,
            is_exact,
            limit,
            unlimited,
        }
    }
}

impl Ending {
    /// Creates a reporter that writes to `console`. `cases` names the tests without a verdict. `lists_failures` is false
    /// if another reporter sums failures up, because tests run several times. `rerun` tells how to run the failed
    /// tests again.
    pub fn new(
        console: Console,
        cases: Arc<dyn Cases>,
        lists_failures: bool,
        rerun: Option<Rerun>,
    ) -> Self {
        let failed = lists_failures.then(FailedTests::default);
        Self {
            console,
            cases,
            failed,
            rerun,
            skips: Skips::default(),
            leaks: Vec::new(),
            changed: (Vec::new(), 0),
            refuted: None,
        }
    }

    fn end(&mut self, end: &RunEnd) {
        let mut lines = self
            .failed
            .as_ref()
            .map(FailedTests::lines)
            .unwrap_or_default();
        let mut flaky: Vec<&FlakyTest> = end.flaky.iter().collect();
        flaky.sort_by(|a, b| a.name.cmp(&b.name));
        lines.extend(flaky.into_iter().map(flaky_line));
        lines.extend(self.skips.lines());
        lines.append(&mut self.leaks);
        if let more @ 1.. = end.summary.counts.leaked.saturating_sub(NAMED as u64) {
            lines.push(format!("  ... and {more} more leaked"));
        }
        lines.append(&mut self.changed.0);
        if let more @ 1.. = self.changed.1 {
            lines.push(format!("  ... and {more} more with changed files"));
        }
        lines.extend(self.without_verdict(end));
        lines.extend(places::places(end));
        lines.extend(self.refuted.take());
        lines.extend(
            end.omissions
                .iter()
                .map(|omission| format!("Left out: {}", on_one_line(&omission.reason))),
        );
        lines.extend(notes(&end.summary));
        lines.extend(self.again(end));
        for line in &lines {
            self.console.line(line);
        }
        let conclusion = end.conclusion();
        let mut last = counts::line(&end.summary);
        // The counts alone would look like those of a run that passed.
        if !conclusion.is_passed()
            && end.summary.counts.unexpected == 0
            && end.summary.stopped.is_none()
            && end.summary.counts.finished() > 0
        {
            last = format!("{last}. {}.", conclusion.headline());
        }
        let style = if conclusion.is_passed() { "32" } else { "1;31" };
        let last = self.console.styled(style, &last);
        self.console.line(&last);
    }

    /// Returns how to list all failed tests, if some were not named, and how to run them again.
    fn again(&self, end: &RunEnd) -> Vec<String> {
        let Some(failed) = &self.failed else {
            return Vec::new();
        };
        let Some(rerun) = &self.rerun else {
            let all = "Use --json-test-results=FILE or --junitout=FILE to get all failures.";
            return failed
                .is_grouped()
                .then(|| all.to_owned())
                .into_iter()
                .collect();
        };
        let tests = match (failed.count(), end.flaky.len()) {
            (0, 0) => return Vec::new(),
            _ if end.summary.is_partial() => "all tests that failed or did not run".to_owned(),
            _ if !rerun.is_exact => "all tests that failed when they last ran".to_owned(),
            (1, 0) => "the failure".to_owned(),
            (failed, 0) => format!("the {failed} failures"),
            (0, 1) => "the flaky test".to_owned(),
            (0, flaky) => format!("the {flaky} flaky tests"),
            (failed, flaky) => format!("the {} failed and flaky tests", failed + flaky),
        };
        let command = rerun.command_for(failed.count());
        let list = failed
            .is_grouped()
            .then(|| format!("List {tests}: {command} --list"));
        list.into_iter()
            .chain([format!("Rerun {tests}: {command}")])
            .collect()
    }

    /// Returns the first tests without a verdict, below a heading with the reason.
    fn without_verdict(&self, end: &RunEnd) -> Vec<String> {
        let reason = end.summary.stopped.filter(|_| !end.not_run.is_empty());
        let Some(reason) = reason else {
            return Vec::new();
        };
        let tests = if end.not_run.len() == 1 {
            "1 test has"
        } else {
            &format!("{} tests have", end.not_run.len())
        };
        let mut lines = vec![format!("{tests} no verdict ({reason}):")];
        let others = end
            .not_run
            .iter()
            .copied()
            .filter(|&id| end.infra_error(id).is_none());
        let tests = end
            .infra_errors
            .iter()
            .map(|error| error.test)
            .chain(others);
        lines.extend(tests.take(NAMED).map(|id| match end.infra_error(id) {
            Some(error) => format!("  {}: {error}", self.cases.name(id)),
            None => format!("  {}", self.cases.name(id)),
        }));
        if let more @ 1.. = end.not_run.len().saturating_sub(NAMED) {
            lines.push(format!("  ... and {more} more"));
        }
        lines
    }
}

impl Reporter for Ending {
    fn event(&mut self, event: &Event) {
        if let EventKind::Finished(report) = &event.kind {
            self.skips.note(report);
            if self.refuted.is_none() && report.attempts().any(|it| it.has_warmth(Warmth::Refuted))
            {
                self.refuted = Some(format!(
                    "Warm running was ended: {} passed warm, but not in a process of its own. Other warm passes may be wrong too.",
                    report.name
                ));
            }
            match (report.changed_note(), &mut self.changed) {
                (Some(note), (lines, _)) if lines.len() < NAMED => {
                    lines.push(format!("  {}: {}: {note}", report.name, report.verdict()));
                }
                (note, (_, more)) => *more += u64::from(note.is_some()),
            }
            if let Some(left) = report.leftovers().filter(|_| self.leaks.len() < NAMED) {
                self.leaks
                    .push(format!("  {}: LEAK: left behind: {left}", report.name));
            }
        }
        match (&event.kind, &mut self.failed) {
            (EventKind::Finished(report), Some(failed)) => failed.note(report),
            (EventKind::RunFinished(end), _) => self.end(end),
            _ => {}
        }
    }
}

/// Returns sentences that explain the counts or the exit code.
fn notes(summary: &Summary) -> Vec<String> {
    let Summary {
        counts,
        flaky_fails,
        timeout_fails,
        stopped,
        ..
    } = summary;
    let mut notes = Vec::new();
    if *flaky_fails && counts.flaky > 0 && counts.unexpected == 0 {
        notes.push("Flaky tests count as failures (unless --flaky=pass is given).".to_owned());
    }
    if *stopped == Some(StopReason::TotalTimeout) && summary.is_partial() && !timeout_fails {
        notes.push(
            "Tests cut off by --total-timeout-sec do not count as failures in V8's trees, or once \
             --until-fail has run every test."
                .into(),
        );
    }
    if counts.doubtful > 0 {
        let doubtful = counts.doubtful;
        let are = if counts.doubtful == 1 { "is" } else { "are" };
        notes.push(format!(
            "{doubtful} of the unexpected outcomes {are} doubtful: a rule that was not understood may apply."
        ));
    }
    notes
}

/// Formats a flaky test for the list at a run's end: `  mjsunit/a (default): flaky: FAIL, then PASS`.
fn flaky_line(test: &FlakyTest) -> String {
    let attempts = test
        .attempts
        .iter()
        .map(|(outcome, place)| (outcome, place));
    format!("  {}: flaky: {}", test.name, joined(attempts))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use flotilla_messages::Counts;

    use super::*;

    /// A run of 163 tests, of which 3 failed as expected.
    fn green() -> Summary {
        Summary {
            counts: Counts {
                expected: 163,
                failed_as_expected: 3,
                ..Counts::default()
            },
            skipped: 9,
            not_run: 0,
            listing_complete: true,
            stopped: None,
            elapsed: Duration::from_millis(470),
            flaky_fails: false,
            timeout_fails: true,
        }
    }

    /// Regression: the command for 3000 failures ended after 100 of them.
    #[test]
    fn the_command_runs_as_many_tests_as_its_label_says() {
        let rerun = |limit| Rerun {
            command: "limited".into(),
            is_exact: true,
            limit: NonZeroU64::new(limit),
            unlimited: "unlimited".into(),
        };
        for (limit, failed, expected) in [
            (100, 99, "limited"),
            (100, 100, "unlimited"),
            (100, 3000, "unlimited"),
            (0, 3000, "limited"),
        ] {
            assert_eq!(
                rerun(limit).command_for(failed),
                expected,
                "{limit} {failed}"
            );
        }
    }

    #[test]
    fn changes_of_the_exit_code_are_explained() {
        let flaky = Counts {
            expected: 5,
            flaky: 2,
            ..Counts::default()
        };
        let summary = Summary {
            counts: flaky,
            flaky_fails: true,
            ..green()
        };
        assert_eq!(
            notes(&summary),
            ["Flaky tests count as failures (unless --flaky=pass is given)."]
        );
        let cut_off = Summary {
            stopped: Some(StopReason::TotalTimeout),
            not_run: 2,
            ..green()
        };
        assert!(notes(&cut_off).is_empty());
        assert_eq!(
            notes(&Summary {
                timeout_fails: false,
                ..cut_off
            })
            .len(),
            1
        );
    }
}
