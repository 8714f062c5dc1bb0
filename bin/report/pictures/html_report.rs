//! What the page shows of a run, collected from its events.

use std::collections::{BTreeMap, HashSet};
use std::time::Duration;

use flotilla_messages::untrusted::untrusted_text;
use flotilla_messages::{
    CaseId, Cases, Event, EventKind, Outcome, Reporter, RunEnd, RunHeader, Summary, TestReport,
};
use serde_json::{Value, json};

use super::data::{PageChanges, PageRows, PageTest, micros, shown};
use super::document::document;
use super::evidence::{AttemptEvidence, PageBudget};
use super::timeline::{Timeline, Track};
use crate::format::sentence;
use crate::record::RunState;
use crate::report::shared::context::Context;
use crate::report::shared::failure;
use crate::report::shared::scores::{Score, Scorer, Scores};

/// Bytes for the evidence of failures. With the next one, it keeps 80,000 tests below 15 MB even if all fail.
const FOR_EVIDENCE: usize = 3_000_000;
/// Bytes for the messages in lists; equal ones count once.
const FOR_MESSAGES: usize = 1_000_000;
/// The most characters of such a message.
const LONGEST_MESSAGE: usize = 300;

/// What the page says about a run besides its events.
#[derive(Debug)]
pub struct AboutRun {
    /// Which run it is, such as `run 12 of 2026-11-30 18:07 UTC`.
    pub title: String,
    /// Names and values for the foot of the page.
    pub facts: Vec<(&'static str, String)>,
    /// How far it is. Unless it has finished, its last event is made up.
    pub state: RunState,
    /// The differences from an earlier run.
    pub changes: Option<PageChanges>,
}

/// A reporter that collects what the page shows.
pub struct HtmlReport {
    context: Context,
    timeline: Timeline,
    scorer: Option<Scorer>,
    header: RunHeader,
    tests: Vec<PageTest>,
    evidence: Vec<(CaseId, Vec<AttemptEvidence>)>,
    evidence_budget: PageBudget,
    messages: HashSet<String>,
    message_budget: PageBudget,
    end: Option<(RunEnd, Duration)>,
}

impl HtmlReport {
    /// Creates a report with an empty timeline. Runs of test262 have a `scorer`.
    pub fn new(context: Context, timeline: Timeline, scorer: Option<Scorer>) -> Self {
        Self {
            context,
            timeline,
            scorer,
            header: RunHeader::default(),
            tests: Vec::new(),
            evidence: Vec::new(),
            evidence_budget: PageBudget(FOR_EVIDENCE),
            messages: HashSet::new(),
            message_budget: PageBudget(FOR_MESSAGES),
            end: None,
        }
    }

    /// Returns the HTML file; `None` before the run's last event. `cases` names the tests without a verdict.
    pub fn file(mut self, cases: &dyn Cases, about: AboutRun) -> Option<String> {
        let (end, elapsed) = self.end?;
        let tracks = self.timeline.tracks();
        add_others(&mut self.tests, &end, &tracks, cases);
        let mut rows = PageRows::new(self.tests);
        let evidence = self
            .evidence
            .iter()
            .filter_map(|(test, attempts)| Some((rows.by_id.get(test)?, attempts)));
        let (tone, text) = headline(&end, &about);
        let warning = warning(&end, &about);
        let facts = builds(&self.header)
            .chain(about.facts)
            .filter(|(_, value)| !value.is_empty());
        let mut data = json!({
            "run": shown(&about.title),
            "elapsed": micros(elapsed),
            "headline": {"tone": tone, "text": text},
            "warning": warning,
            "counts": counts(&end.summary),
            "facts": facts.map(|(name, value)| (name, shown(&value))).collect::<Vec<_>>(),
            "evidence": evidence.collect::<BTreeMap<_, _>>(),
            "conformance": self.scorer.as_ref().and_then(|scorer| conformance(scorer.scores())),
            "changes": about.changes.map(|changes| rows.changes(&changes)),
        });
        data["machines"] = tracks.iter().map(|track| rows.machine(track)).collect();
        data["tests"] = json!(rows.tests);
        data["texts"] = rows.texts.into();
        Some(document(
            &data,
            (about.state == RunState::Finished).then_some(&end),
        ))
    }

    fn verdict(&mut self, report: &TestReport) {
        if let Some(scorer) = &mut self.scorer {
            scorer.note(report);
        }
        if report.failed_attempts().next().is_some() {
            let of = |attempt| {
                self.evidence_budget
                    .buy(|| AttemptEvidence::of(attempt, &self.context))
            };
            let attempts: Option<Vec<_>> = report
                .refuted
                .as_deref()
                .into_iter()
                .chain(report.attempts())
                .map(of)
                .collect();
            self.evidence
                .extend(attempts.map(|attempts| (report.test, attempts)));
        }
        let mut message = untrusted_text(shown(&message(report)), LONGEST_MESSAGE);
        if !self.messages.contains(&message) {
            message = self.message_budget.buy(|| message).unwrap_or_default();
            self.messages.insert(message.clone());
        }
        let verdict = if report.flaky() {
            "FLAKY"
        } else {
            report.verdict().as_str()
        };
        let id = Some(report.test);
        let name = report.name.clone();
        self.tests.push(PageTest {
            id,
            name,
            category: category(report),
            verdict,
            message,
        });
    }
}

impl Reporter for HtmlReport {
    fn event(&mut self, event: &Event) {
        self.timeline.event(event);
        match &event.kind {
            EventKind::RunStarted(header) => self.header = (**header).clone(),
            EventKind::Finished(report) => self.verdict(report),
            EventKind::RunFinished(end) => self.end = Some(((**end).clone(), event.elapsed)),
            _ => {}
        }
    }
}

fn category(report: &TestReport) -> &'static str {
    match (report.outcome, report.as_expected) {
        _ if report.flaky() => "flaky",
        (Outcome::Skip, _) => "skipped",
        (Outcome::Pass, true) => "passed",
        (Outcome::Pass, false) => "unexpected_pass",
        (_, true) => "expected_failure",
        (_, false) => "failed",
    }
}

/// Returns the number of tests in each category.
fn counts(summary: &Summary) -> Value {
    let counts = &summary.counts;
    json!({
        "flaky": counts.flaky,
        "skipped": summary.skipped,
        "passed": counts.passed(),
        "unexpected_pass": counts.passed_unexpectedly,
        "expected_failure": counts.failed_as_expected,
        "failed": counts.failed(),
        "infra_error": counts.infra_errors,
        "not_run": summary.not_run.saturating_sub(counts.infra_errors),
    })
}

/// Returns what is remarkable about a test; for most tests nothing.
fn message(report: &TestReport) -> String {
    let first = report
        .earlier
        .first()
        .filter(|_| report.flaky())
        .unwrap_or(report);
    let remarks = [
        first
            .why
            .clone()
            .or_else(|| (!first.as_expected).then(|| failure::summary(first))),
        report.differs_on().map(|peer| format!("differs on {peer}")),
        report
            .leftovers()
            .map(|processes| format!("left behind {processes}")),
        report.changed_note(),
        report
            .shortcut()
            .map(|shortcut| shortcut.as_str().to_owned()),
    ];
    remarks.into_iter().flatten().collect::<Vec<_>>().join("; ")
}

/// Adds the tests without a verdict: those that only started, were not run, or were skipped.
fn add_others(tests: &mut Vec<PageTest>, end: &RunEnd, tracks: &[Track], cases: &dyn Cases) {
    let mut known: HashSet<CaseId> = tests.iter().filter_map(|test| test.id).collect();
    let started = tracks
        .iter()
        .flat_map(|track| &track.slots)
        .flatten()
        .map(|span| span.test);
    for id in started
        .chain(end.not_run.iter().copied())
        .filter(|id| known.insert(*id))
    {
        let (category, verdict, message) = match end.infra_error(id) {
            Some(reason) => ("infra_error", "ERROR", reason),
            None => ("not_run", "", "has no verdict"),
        };
        tests.push(PageTest {
            id: Some(id),
            name: cases.name(id),
            category,
            verdict,
            message: message.into(),
        });
    }
    for test in cases.skipped_tests() {
        let message = test.skip.to_string();
        tests.push(PageTest {
            id: None,
            name: test.name,
            category: "skipped",
            verdict: "SKIP",
            message,
        });
    }
}

/// Returns the verdict on a run: a tone of `base.css`, and a few words. A run that fails is always bad.
fn headline(end: &RunEnd, about: &AboutRun) -> (&'static str, String) {
    match about.state {
        RunState::Running => return ("warn", "The run was still in progress".into()),
        RunState::Cut => return ("bad", "The run was killed, or its log is truncated".into()),
        RunState::Finished => {}
    }
    let conclusion = end.conclusion();
    let counts = &end.summary.counts;
    let tests = |count: u64, what: &str| {
        format!("{count} test{} {what}", if count == 1 { "" } else { "s" })
    };
    if !conclusion.is_passed() {
        let tone = if conclusion.exit_code == 0 {
            "warn"
        } else {
            "bad"
        };
        let text = conclusion
            .failures
            .first()
            .map_or(conclusion.headline(), String::as_str);
        (tone, text.to_owned())
    } else if counts.flaky > 0 {
        ("warn", tests(counts.flaky, "needed a rerun"))
    } else if counts.passed() == counts.finished() {
        ("good", tests(counts.passed(), "passed"))
    } else {
        ("good", tests(counts.finished(), "ended as expected"))
    }
}

/// Returns why the report lacks tests, if it does.
fn warning(end: &RunEnd, about: &AboutRun) -> Option<String> {
    if about.state != RunState::Finished {
        return Some("This report shows only the recorded part of the run.".into());
    }
    let gaps = end.conclusion().incomplete_because()?;
    Some(sentence(&format!(
        "This report lacks tests: {}",
        shown(&gaps)
    )))
}

fn builds(header: &RunHeader) -> impl Iterator<Item = (&'static str, String)> {
    header.builds.iter().flat_map(|build| {
        let product = build.product.clone().unwrap_or_default();
        [
            ("Engine", build.engine.clone()),
            ("Build", product),
            ("Variants", build.variants.join(", ")),
        ]
    })
}

fn conformance(scores: &Scores) -> Option<Value> {
    let row = |name: &str, score: &Score| json!({"name": shown(name), "passed": score.passed, "files": score.tests, "percent": score.percent()});
    let rows = |scores: &BTreeMap<String, Score>| {
        Value::from_iter(scores.iter().map(|(name, score)| row(name, score)))
    };
    let total = Some(scores.total()).filter(|total| total.tests > 0)?;
    let editions: Value = scores
        .editions()
        .iter()
        .map(|(edition, score)| row(&edition.to_string(), score))
        .collect();
    let areas = rows(&scores.areas(2));
    let features = rows(scores.features());
    Some(
        json!({"total": row("all", &total), "areas": areas, "editions": editions, "features": features}),
    )
}
