//! The footer of a run, printed in every style: failed, flaky and unfinished tests, where tests
//! ran, and the summary line.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use flotilla_messages::wording::counted;
use flotilla_messages::{
    BaselineComparison, Event, EventKind, ExecutionPlace, FlakyTest, Outcome, PeerContribution,
    Reporter, RunEnd, RunSummary, StopReason, TestCaseProvider, TestName, TestReport,
};

use crate::console::header::alternatives;
use crate::record::RerunCommand;
use crate::results::context::{
    FailureBlockLimit, OutputDisplayPolicy, ReporterContext, ShownFailures,
};
use crate::results::failed_tests::{FailedTests, Ranking, joined};
use crate::results::fixed_tests::FixedTests;
use crate::results::summary::{SubtestCounts, detailed_summary};
use crate::text::format::{and_more, clause};
use crate::text::printable::on_one_line;
use crate::text::stream::{Console, TextStyle};

/// The maximum number of tests in each list, except those of failures and skipped tests.
const MAX_NAMED: usize = 10;

/// The number of blocks assumed to still be on screen when a short run finishes.
const BLOCKS_IN_SIGHT: usize = 2;
/// In a run longer than this, progress lines may have scrolled the blocks off screen, and peers have had
/// time to get ready.
const SHORT_RUN: Duration = Duration::from_mins(1);

/// A reporter that prints the last lines of a run.
pub struct FooterReporter {
    console: Console,
    cases: Arc<dyn TestCaseProvider>,
    /// The failed tests; `None` if failures are not listed.
    failed: Option<FailedTests>,
    /// Whether to omit what the blocks already showed, and details that are only shown on request.
    is_brief: bool,
    shows: OutputDisplayPolicy,
    /// Whether score tables or blocks of other tests may have scrolled those of the failures away.
    has_other_blocks: bool,
    shown_failures: ShownFailures,
    /// Whether the failures were written to a list of known failures.
    writes_list: bool,
    /// Whether the run updates the expected output of failing tests.
    updates_expected: bool,
    /// See [`RunInfo::update_commands`](crate::record::RunInfo::update_commands).
    update_commands: Vec<String>,
    /// Whether a test that is not marked SLOW may have failed for lack of time.
    suggests_slow: bool,
    /// Whether a test that is listed as TIMEOUT has failed instead.
    has_failed_timeout: bool,
    /// Whether a flaky test fails the run, and has crashed.
    has_flaky_crash: bool,
    fixed: FixedTests,
    /// How to rerun the failed tests, if known.
    rerun: Option<RerunCommand>,
    skips: SelfSkippedTests,
    /// One line per test that leaked processes, up to [`MAX_NAMED`].
    leaks: Vec<String>,
    /// One line per test whose files changed during the run, up to [`MAX_NAMED`].
    changed: Vec<String>,
    /// The number of tests with changed files, including those that did not fit in `changed`.
    changed_count: usize,
    /// The number of failures, by the result of comparing them with the baseline.
    baseline_counts: BTreeMap<BaselineComparison, u64>,
    /// The arguments that selected the tests, if they were matched as substrings of their names.
    name_parts: Vec<String>,
    subtests: SubtestCounts,
    shares: MachineShares,
    /// The notices of the run, which may have explained why a peer is not used.
    notices: Vec<String>,
}

impl FooterReporter {
    /// Creates a reporter that writes to `console`. `cases` provides the names of tests without a
    /// verdict. Set `is_brief` for Flotilla's native styles. `rerun` describes how to rerun the
    /// failed tests.
    pub fn new(
        console: Console,
        cases: Arc<dyn TestCaseProvider>,
        context: &ReporterContext,
        is_brief: bool,
        rerun: Option<RerunCommand>,
    ) -> Self {
        // A different reporter summarizes the failures of repeated tests.
        let failed = (!context.shown_failures.is_repeated()).then(FailedTests::default);
        Self {
            console,
            cases,
            failed,
            is_brief,
            shows: context.shows,
            has_other_blocks: false,
            shown_failures: context.shown_failures.clone(),
            writes_list: context.shows.blocks == FailureBlockLimit::None,
            updates_expected: context.updates_expected,
            update_commands: context.run.update_commands.clone(),
            suggests_slow: false,
            has_failed_timeout: false,
            has_flaky_crash: false,
            fixed: FixedTests::default(),
            rerun,
            skips: SelfSkippedTests::default(),
            leaks: Vec::new(),
            changed: Vec::new(),
            changed_count: 0,
            baseline_counts: BTreeMap::new(),
            name_parts: Vec::new(),
            subtests: SubtestCounts::default(),
            shares: MachineShares::default(),
            notices: Vec::new(),
        }
    }

    fn end(&mut self, end: &RunEnd) {
        if let Some(failed) = &mut self.failed {
            failed.remove(&end.updated);
        }
        self.has_other_blocks |= self.shown_failures.are_scrolled_away();
        let mut lines = self.failures(end);
        let first_wrapped_line = lines.len();
        if self.is_brief && self.has_other_blocks {
            self.fixed.names.sort();
            let first = self.fixed.names.iter().take(MAX_NAMED);
            lines.extend(first.map(|name| format!("  {name}: passed unexpectedly")));
            lines.extend(and_more(self.fixed.names.len(), MAX_NAMED, ""));
        }
        let mut flaky: Vec<&FlakyTest> = end.flaky.iter().collect();
        flaky.sort_by(|a, b| a.name.cmp(&b.name));
        lines.extend(flaky.into_iter().take(MAX_NAMED).map(flaky_line));
        lines.extend(and_more(end.flaky.len(), MAX_NAMED, " flaky"));
        let counts = &end.summary.counts;
        if !self.is_brief || counts.skipped == counts.finished() {
            lines.extend(self.skips.lines());
        }
        lines.append(&mut self.leaks);
        lines.extend(and_more(counts.leaked as usize, MAX_NAMED, " leaked"));
        lines.append(&mut self.changed);
        lines.extend(and_more(
            self.changed_count,
            MAX_NAMED,
            " with changed files",
        ));
        if !self.baseline_counts.is_empty() {
            let counts = self
                .baseline_counts
                .iter()
                .map(|(comparison, count)| format!("{count} {comparison}"));
            lines.push(format!(
                "Failures compared with the baseline: {}.",
                Vec::from_iter(counts).join("; ")
            ));
        }
        lines.extend(self.without_verdict(end));
        let names_late_peers = !self.is_brief || end.summary.elapsed >= SHORT_RUN;
        lines.extend(where_tests_ran(
            end,
            &self.shares,
            &self.notices,
            names_late_peers,
        ));
        lines.extend(
            end.omissions
                .iter()
                .map(|omission| format!("Excluded: {}", on_one_line(&omission.reason))),
        );
        lines.extend(notes(&end.summary, self.has_flaky_crash));
        if self.suggests_slow && (self.writes_list || !self.update_commands.is_empty()) {
            lines.push(
                "If a test that timed out only needs longer, mark it SLOW in the list.".into(),
            );
        }
        if self.has_failed_timeout && !self.writes_list {
            lines.push("A test that is listed as TIMEOUT now fails instead. To record that, run it with --write-expectations.".into());
        }
        // Wrap only these lines: commands must stay whole so that they can be copied.
        for line in &mut lines[first_wrapped_line..] {
            *line = self.console.fitted(4, line);
        }
        lines.extend(self.rerun_hints(end));
        if !self.writes_list {
            lines.extend(self.fixed.update_hints(&self.update_commands, end));
        }
        lines.extend(self.fixed.edit_hints());
        lines.extend(
            self.subtests
                .line()
                .map(|line| self.console.wrapped("", &line)),
        );
        for line in &lines {
            self.console.line(line);
        }
        let conclusion = end.conclusion();
        let updated = end.updated.len() as u64;
        let mut last = detailed_summary(&end.summary, updated, self.cases.host_file_skips());
        // The counts alone would look like those of a run that passed, so append the conclusion.
        if !conclusion.is_passed()
            && counts.unexpected == 0
            && end.summary.stopped.is_none()
            && counts.finished() > 0
        {
            last = format!("{last}. {}.", conclusion.headline());
        }
        if !self.name_parts.is_empty() {
            last = format!(
                "{last} [only names with {}]",
                alternatives(&self.name_parts)
            );
        }
        let style = if conclusion.is_passed() {
            TextStyle::Good
        } else {
            TextStyle::Message
        };
        let last = self.console.styled(style, &self.console.wrapped("", &last));
        self.console.line(&last);
        // A live update has already said what it did.
        if end.is_accepted && counts.unexpected > 0 && !self.writes_list && !self.updates_expected {
            self.console
                .line("That run recorded these results as expected.");
        }
    }

    /// Groups many failures by cause, or lists a few individually unless their blocks are still on
    /// screen.
    fn failures(&self, end: &RunEnd) -> Vec<String> {
        let Some(failed) = &self.failed else {
            return Vec::new();
        };
        let mut lines = if failed.are_many() {
            failed.causes(Ranking::Failures, &self.console)
        } else if self.is_brief {
            let headings = failed.headings(&self.console);
            let fit_on_screen =
                headings.len() <= BLOCKS_IN_SIGHT || self.shows.blocks == FailureBlockLimit::Lines;
            let are_in_sight =
                fit_on_screen && !self.has_other_blocks && end.summary.elapsed < SHORT_RUN;
            if are_in_sight || self.writes_list || headings.is_empty() {
                return Vec::new();
            }
            headings
        } else {
            let tests = failed.iter();
            return tests
                .map(|(name, why)| format!("  {name}: {why}"))
                .collect();
        };
        lines.push(String::new());
        lines
    }

    /// Returns hints on viewing all failures, if there are many, and on rerunning them.
    fn rerun_hints(&self, end: &RunEnd) -> Vec<String> {
        if self.writes_list || self.updates_expected {
            return Vec::new();
        }
        let Some(failed) = &self.failed else {
            return Vec::new();
        };
        let mut lines = Vec::new();
        if failed.are_many() {
            lines.push(
                match self.rerun.as_ref().and_then(|rerun| rerun.page.as_ref()) {
                    Some(page) => format!("View all failures: {page}"),
                    None => "--html=FILE writes a page with all failures.".into(),
                },
            );
        }
        let Some(rerun) = &self.rerun else {
            return lines;
        };
        let tests = match (failed.count(), end.flaky.len()) {
            (0, 0) => return Vec::new(),
            _ if end.summary.is_partial() => "all tests that failed or did not run".to_owned(),
            _ if !rerun.is_exact => "all tests that failed when they last ran".to_owned(),
            (failed, flaky) if self.fixed.count() > 0 => format!(
                "the {} unexpected results",
                (failed + flaky) as u64 + self.fixed.count()
            ),
            (1, 0) => "the failure".to_owned(),
            (failed, 0) => format!("the {failed} failures"),
            (0, 1) => "the flaky test".to_owned(),
            (0, flaky) => format!("the {flaky} flaky tests"),
            (failed, flaky) => format!("the {} failed and flaky tests", failed + flaky),
        };
        let command = rerun.command_for(failed.count() + self.fixed.count() as usize);
        lines.push(format!("Rerun {tests}: {command}"));
        lines
    }

    /// Lists the first tests without a verdict, under a heading that gives the reason.
    fn without_verdict(&self, end: &RunEnd) -> Vec<String> {
        let reason = match end.summary.stopped {
            Some(reason) if !end.not_run.is_empty() => reason,
            _ => return Vec::new(),
        };
        let tests = if end.not_run.len() == 1 {
            "1 test has"
        } else {
            &format!("{} tests have", end.not_run.len())
        };
        // The user interrupted the run, so the remaining tests are arbitrary and not worth listing.
        if reason == StopReason::Interrupted && end.infra_errors.is_empty() {
            return vec![format!("{tests} no result ({reason}).")];
        }
        let mut lines = vec![format!("{tests} no result ({reason}):")];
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
        lines.extend(tests.take(MAX_NAMED).map(|id| match end.infra_error(id) {
            Some(error) => format!("  {}: {error}", self.cases.name(id)),
            None => format!("  {}", self.cases.name(id)),
        }));
        lines.extend(and_more(end.not_run.len(), MAX_NAMED, ""));
        lines
    }
}

impl Reporter for FooterReporter {
    fn event(&mut self, event: &Event) {
        if let EventKind::Notice(text) = &event.kind {
            self.notices.push(text.clone());
        }
        if let EventKind::Finished(report) = &event.kind {
            self.skips.note(report);
            self.has_other_blocks |= report.flaky()
                || (self.shows.known && report.is_known_failure())
                || (self.shows.passed && report.as_expected);
            self.shares.note(report);
            self.subtests.note(report);
            self.has_flaky_crash |= report.fails_as_flaky && report.is_flaky_crash();
            self.fixed.note(report);
            if let Some(case) = &report.case {
                // A file that runs out of time gets to another subtest in each run.
                let has_unsettled_subtests = case.expectation.allows(Outcome::Timeout)
                    && report.outcome == Outcome::Fail
                    && report.subtests().is_some();
                self.suggests_slow |= (report.ran_out_of_time() || has_unsettled_subtests)
                    && !report.as_expected
                    && !case.slow;
                self.has_failed_timeout |= case.expectation.allows(Outcome::Timeout)
                    && report.outcome == Outcome::Fail
                    && !report.as_expected;
            }
            if let Some(comparison) = report.comparison() {
                *self.baseline_counts.entry(comparison).or_default() += 1;
            }
            if let Some(note) = report.changed_note() {
                if self.changed.len() < MAX_NAMED {
                    self.changed
                        .push(format!("  {}: {}: {note}", report.name, report.verdict()));
                }
                self.changed_count += 1;
            }
            if self.leaks.len() < MAX_NAMED
                && let Some(left) = report.leftovers()
            {
                self.leaks
                    .push(format!("  {}: LEAK: left behind: {left}", report.name));
            }
        }
        match (&event.kind, &mut self.failed) {
            (EventKind::Finished(report), Some(failed)) => failed.note(report),
            (EventKind::RunStarted(header), _) => self.name_parts.clone_from(&header.name_parts),
            (EventKind::RunFinished(end), _) => self.end(end),
            _ => {}
        }
    }
}

/// Returns sentences that explain the counts or the exit code.
fn notes(summary: &RunSummary, has_flaky_crash: bool) -> Vec<String> {
    let counts = &summary.counts;
    let mut notes = Vec::new();
    if has_flaky_crash {
        notes.push(
            "A crash fails the run even if a retry passes (unless --flaky=pass is given)."
                .to_owned(),
        );
    } else if counts.flaky_failures > 0 && counts.unexpected == 0 {
        notes.push("Flaky tests count as failures (unless --flaky=pass is given).".to_owned());
    }
    if summary.stopped == Some(StopReason::TotalTimeout)
        && summary.is_partial()
        && !summary.total_timeout_fails
    {
        notes.push(
            "Tests cut off by --total-timeout-sec do not count as failures in V8 checkouts, or once \
             --until-fail has run every test."
                .into(),
        );
    }
    if counts.unconfirmed > 0 {
        let unconfirmed = counts.unconfirmed;
        let are = if unconfirmed == 1 { "is" } else { "are" };
        notes.push(format!("{unconfirmed} of the unexpected outcomes {are} unconfirmed: the cross-check was cut short."));
    }
    if counts.not_checked > 0 {
        let not_checked = counts.not_checked;
        let were = if not_checked == 1 { "was" } else { "were" };
        notes.push(format!(
            "{not_checked} of the unexpected outcomes {were} not checked on this machine, which had reproduced \
             the same causes. To rule out a defect of the peers, rerun the failures without other machines."
        ));
    }
    if counts.doubtful > 0 {
        let doubtful = counts.doubtful;
        let are = if counts.doubtful == 1 { "is" } else { "are" };
        notes.push(format!(
            "{doubtful} of the unexpected outcomes {are} doubtful: an unrecognized rule may apply."
        ));
    }
    notes
}

/// Formats a flaky test for the list at a run's end:
/// `  mjsunit/a (default): flaky: FAIL, then PASS`.
fn flaky_line(test: &FlakyTest) -> String {
    let attempts = test
        .attempts
        .iter()
        .map(|(outcome, place)| (outcome, place));
    format!("  {}: flaky: {}", test.name, joined(attempts))
}

/// If more peers than this have the same status, they share a line.
const MAX_SINGLE_PEERS: usize = 3;

/// What each machine contributed to a run.
#[derive(Default)]
struct MachineShares {
    /// The run time of the attempts that became verdicts, in seconds.
    seconds: BTreeMap<ExecutionPlace, f64>,
    /// The number of results that another machine overruled.
    differences: BTreeMap<ExecutionPlace, u64>,
}

impl MachineShares {
    fn note(&mut self, report: &TestReport) {
        *self.seconds.entry(report.place.clone()).or_default() += report.duration().as_secs_f64();
        if let Some(overruled) = report.overruled() {
            *self.differences.entry(overruled.place.clone()).or_default() += 1;
        }
    }

    /// Formats ` (71% of test time, 2 differences)`, without the parts that are zero.
    fn describe(&self, place: &ExecutionPlace) -> String {
        let mut parts = Vec::new();
        if let Some(&seconds) = self.seconds.get(place)
            && seconds > 0.0
        {
            let total: f64 = self.seconds.values().sum();
            parts.push(format!("{:.0}% of test time", 100.0 * seconds / total));
        }
        if let Some(count) = self.differences.get(place) {
            parts.push(counted(count, "difference"));
        }
        clause(" (", (!parts.is_empty()).then(|| parts.join(", ")), ")")
    }
}

/// Formats `0 tests ran on this machine, 30 on bob (100% of test time).`, plus a line for each peer
/// that was unused or dropped out. Peers that merely weren't ready in time are only listed if
/// `names_late_peers` is set. Returns `None` if no peer was used, and no requested peer needs an
/// explanation.
fn where_tests_ran(
    end: &RunEnd,
    shares: &MachineShares,
    notices: &[String],
    names_late_peers: bool,
) -> Option<String> {
    let was_used = |peer: &PeerContribution| peer.tests > 0 || peer.sent.is_some();
    let is_missed = |peer: &PeerContribution| names_late_peers || peer.why_unused.is_some();
    if !end
        .peers
        .values()
        .any(|peer| was_used(peer) || peer.asked && is_missed(peer))
    {
        return None;
    }
    let there = end.peers.values().map(|peer| peer.tests).sum();
    let here = end.summary.counts.finished().saturating_sub(there);
    let mut text = format!(
        "{} ran on this machine{}",
        counted(here, "test"),
        shares.describe(&ExecutionPlace::Local)
    );
    for (name, peer) in end.peers.iter().filter(|(_, peer)| was_used(peer)) {
        let share = shares.describe(&ExecutionPlace::Peer(name.clone()));
        text.push_str(&format!(", {} on {name}{share}", peer.tests));
    }
    text.push('.');
    let status = |peer: &PeerContribution| match (
        was_used(peer),
        peer.why_unused
            .as_deref()
            .map(|why| why.trim_end_matches('.')),
    ) {
        (false, reason) => Some(format!(
            "not used: {}",
            reason.unwrap_or("the run ended before it was ready")
        )),
        (true, reason) => Some(format!("used for only part of the run: {}", reason?)),
    };
    // Don't repeat a reason that the run's fatal error or an earlier notice has already given.
    let is_explained = |peer: &PeerContribution| {
        let Some(why) = &peer.why_unused else {
            return false;
        };
        let has_reason = |text: &String| text.contains(why);
        end.cause.iter().any(has_reason) || (!was_used(peer) && notices.iter().any(has_reason))
    };
    let others = end
        .peers
        .iter()
        .filter(|(_, peer)| is_missed(peer) && !is_explained(peer));
    let statuses: Vec<_> = others
        .filter_map(|(name, peer)| Some((name, status(peer)?)))
        .collect();
    let mut counts = BTreeMap::<&str, usize>::new();
    for (_, status) in statuses.iter() {
        *counts.entry(status).or_default() += 1;
    }
    for (name, status) in &statuses {
        let stop = if status.ends_with('?') { "" } else { "." };
        match counts.get(status.as_str()).copied() {
            Some(..=MAX_SINGLE_PEERS) => text.push_str(&format!("\n{name} was {status}{stop}")),
            Some(count) => {
                text.push_str(&format!(
                    "\n{name} and {} others were {status}{stop}",
                    count - 1
                ));
                counts.remove(status.as_str());
            }
            None => {}
        }
    }
    Some(text)
}

/// Maximum number of reasons that are listed.
const MAX_SKIP_REASONS: usize = 10;

/// The tests that skipped themselves.
#[derive(Clone, Debug, Default)]
struct SelfSkippedTests {
    /// For each reason, the number of skipped tests and the name of the first.
    by_reason: BTreeMap<String, (u64, TestName)>,
}

impl SelfSkippedTests {
    /// Adds a test if it skipped itself.
    pub fn note(&mut self, report: &TestReport) {
        let Some(reason) = report.skip_reason() else {
            return;
        };
        let (count, _) = self
            .by_reason
            .entry(reason.to_owned())
            .or_insert_with(|| (0, report.name.clone()));
        *count += 1;
    }

    /// Returns one line for each reason, the most frequent first:
    /// `  own/a (default): skipped: needs root`.
    pub fn lines(&self) -> Vec<String> {
        let mut all: Vec<_> = self.by_reason.iter().collect();
        all.sort_by_key(|(_, (count, _))| std::cmp::Reverse(*count));
        let mut lines = Vec::new();
        for (reason, (count, first)) in all.iter().take(MAX_SKIP_REASONS) {
            lines.push(match count {
                1 => format!("  {first}: skipped: {reason}"),
                many => format!("  {first} and {} more: skipped: {reason}", many - 1),
            });
        }
        if let more @ 1.. = all.len().saturating_sub(MAX_SKIP_REASONS) {
            lines.push(format!("  ... and tests skipped for {more} other reasons"));
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use std::num::NonZeroU64;

    use flotilla_messages::{RunSummary, StopReason, VerdictCounts};

    use super::*;
    use crate::results::summary::summary_line;

    /// A run of 163 tests, of which 3 are known failures.
    fn green() -> RunSummary {
        RunSummary {
            counts: VerdictCounts {
                expected: 163,
                known_failures: 3,
                ..VerdictCounts::default()
            },
            skipped: 9,
            not_run: 0,
            listing_complete: true,
            stopped: None,
            elapsed: Duration::from_millis(470),
            total_timeout_fails: true,
        }
    }

    /// Regression: the command for 3000 failures ended after 100 of them.
    #[test]
    fn the_command_runs_as_many_tests_as_its_label_says() {
        let rerun = |limit| RerunCommand {
            command: "limited".into(),
            is_exact: true,
            limit: NonZeroU64::new(limit),
            unlimited: "unlimited".into(),
            page: None,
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
        let flaky = VerdictCounts {
            expected: 5,
            flaky: 2,
            flaky_failures: 2,
            ..VerdictCounts::default()
        };
        let summary = RunSummary {
            counts: flaky,
            ..green()
        };
        assert_eq!(
            notes(&summary, false),
            ["Flaky tests count as failures (unless --flaky=pass is given)."]
        );
        let cut_off = RunSummary {
            stopped: Some(StopReason::TotalTimeout),
            not_run: 2,
            ..green()
        };
        assert!(notes(&cut_off, false).is_empty());
        assert_eq!(
            notes(
                &RunSummary {
                    total_timeout_fails: false,
                    ..cut_off
                },
                false
            )
            .len(),
            1
        );
    }

    /// Regression: the total timeout hid it, and in a V8 tree the run was green.
    #[test]
    fn an_infrastructure_error_counts_whatever_ends_the_run() {
        let mut summary = RunSummary {
            not_run: 3,
            stopped: Some(StopReason::TotalTimeout),
            ..green()
        };
        summary.counts.infra_errors = 1;
        assert!(
            summary_line(&summary).contains("1 infrastructure error, 2 not run (total timeout")
        );
        assert_eq!(RunEnd::new(summary).conclusion().exit_code, 5);
    }

    #[test]
    fn the_summary_has_every_count_that_is_not_zero() {
        let mut summary = green();
        assert_eq!(
            summary_line(&summary),
            "172 tests: 160 passed, 3 known failures, 9 skipped (0.47 s)"
        );
        let unexpected = VerdictCounts {
            unexpected: 5,
            crashed: 1,
            timed_out: 1,
            passed_unexpectedly: 2,
            ..summary.counts
        };
        summary.counts = VerdictCounts {
            flaky: 4,
            ..unexpected
        };
        assert_eq!(
            summary_line(&summary),
            "177 tests: 156 passed, 3 failed (1 crashed, 1 timed out), 2 passed unexpectedly, 4 flaky, \
             3 known failures, 9 skipped (0.47 s)"
        );
    }

    #[test]
    fn the_summary_says_that_no_tests_ran_only_if_there_were_none() {
        let none = RunSummary {
            counts: VerdictCounts::default(),
            ..green()
        };
        assert_eq!(
            summary_line(&RunSummary { skipped: 0, ..none }),
            "No tests ran (0.47 s)"
        );
        assert_eq!(summary_line(&none), "No tests ran: 9 skipped (0.47 s)");
        let stopped = RunSummary {
            not_run: 5,
            stopped: Some(StopReason::Interrupted),
            skipped: 0,
            ..none
        };
        assert_eq!(
            summary_line(&stopped),
            "No test finished: 5 not run (interrupted) (0.47 s)"
        );
    }

    #[test]
    fn the_summary_of_a_partial_run_has_the_reason() {
        let of = |stopped, not_run, listing_complete| {
            let counts = VerdictCounts {
                expected: 33,
                unexpected: 100,
                ..VerdictCounts::default()
            };
            let stopped = Some(stopped);
            summary_line(&RunSummary {
                counts,
                skipped: 0,
                stopped,
                not_run,
                listing_complete,
                ..green()
            })
        };
        assert_eq!(
            of(StopReason::TooManyFailures(100), 3867, true),
            "4000 tests: 33 passed, 100 failed, 3867 not run (stopped after 100 failures: --max-fail) \
             (0.47 s)"
        );
        assert!(of(StopReason::Terminated, 7, false).contains("7 or more not run (terminated)"));
        assert!(
            of(StopReason::Broken, 0, false)
                .contains("not all tests were listed (the run was aborted)")
        );
        assert!(of(StopReason::Interrupted, 0, true).ends_with("100 failed, interrupted (0.47 s)"));
    }

    fn end() -> RunEnd {
        RunEnd::new(RunSummary {
            counts: VerdictCounts::default(),
            skipped: 0,
            not_run: 0,
            listing_complete: true,
            stopped: None,
            elapsed: Duration::ZERO,
            total_timeout_fails: false,
        })
    }

    #[test]
    fn a_short_run_does_not_mention_peers_that_were_not_ready() {
        let mut end = end();
        let asked = PeerContribution {
            asked: true,
            ..PeerContribution::default()
        };
        end.peers.insert("anna".into(), asked.clone());
        let shares = MachineShares::default();
        assert_eq!(where_tests_ran(&end, &shares, &[], false), None);
        let lost = PeerContribution {
            why_unused: Some("it is full".into()),
            ..asked
        };
        end.peers.insert("bob".into(), lost);
        assert_eq!(
            where_tests_ran(&end, &shares, &[], false).unwrap(),
            "0 tests ran on this machine.\nbob was not used: it is full."
        );
    }

    #[test]
    fn peers_are_summed_up_with_their_shares_or_why_they_were_not_used() {
        let mut end = end();
        assert_eq!(
            where_tests_ran(&end, &MachineShares::default(), &[], true),
            None
        );
        let out = |reason: &str| Some(reason.to_owned());
        for (peer, asked, sent, out) in [
            ("anna", true, Some(4_000_000), None),
            ("bob", true, Some(0), out("its link is cut.")),
            ("carl", true, None, out("it is full")),
            ("dora", false, None, out("it does not trust this machine")),
            ("emil", true, None, None),
        ] {
            end.peers.insert(
                peer.into(),
                PeerContribution {
                    tests: 0,
                    asked,
                    sent,
                    why_unused: out,
                },
            );
        }
        let anna = ExecutionPlace::Peer("anna".into());
        let shares = MachineShares {
            seconds: [(ExecutionPlace::Local, 1.0), (anna.clone(), 3.0)].into(),
            differences: [(anna, 2)].into(),
        };
        assert_eq!(
            where_tests_ran(&end, &shares, &[], true).unwrap(),
            "0 tests ran on this machine (25% of test time), \
             0 on anna (75% of test time, 2 differences), 0 on bob.\n\
             bob was used for only part of the run: its link is cut.\n\
             carl was not used: it is full.\n\
             dora was not used: it does not trust this machine.\n\
             emil was not used: the run ended before it was ready."
        );
        let notices = ["carl is not used: it is full\nhelp: empty it".to_owned()];
        let text = where_tests_ran(&end, &shares, &notices, true).unwrap();
        assert!(text.contains("dora") && !text.contains("carl"), "{text}");
    }

    #[test]
    fn many_peers_with_one_status_share_a_line() {
        let mut end = end();
        let share = PeerContribution {
            asked: true,
            why_unused: Some("no queue".into()),
            ..PeerContribution::default()
        };
        end.peers
            .extend((1..=8).map(|number| (format!("slurm-{number}"), share.clone())));
        assert_eq!(
            where_tests_ran(&end, &MachineShares::default(), &[], true).unwrap(),
            "0 tests ran on this machine.\nslurm-1 and 7 others were not used: no queue."
        );
    }

    #[test]
    fn a_run_too_short_for_peers_does_not_mention_them() {
        let mut end = end();
        end.peers.insert(
            "bob".into(),
            PeerContribution {
                why_unused: Some("it is gone".into()),
                ..PeerContribution::default()
            },
        );
        assert_eq!(
            where_tests_ran(&end, &MachineShares::default(), &[], true),
            None
        );
    }
}
