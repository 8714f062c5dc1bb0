//! Follows one deterministic test through a history of changes, with the real judge and writer.
//!
//! A list that accepts everything is green and stable too, so the converse is checked as well:
//! whatever passed in the last update turns the run red when it breaks.

use std::time::Duration;

use flotilla_judge::{OutputJudge, RegexCache};
use flotilla_messages::Outcome::{self, Crash, Fail, Pass, Timeout};
use flotilla_messages::port::work::JudgedRun;
use flotilla_messages::{
    Judge, ProcessExit, ProcessOutput, SubtestExpectation, TestCase, TestReport,
};
use proptest::prelude::*;

use super::tests::{VARIANTS, expectations};
use super::*;
use crate::expectations::{ExpectationQuery, Outcomes};

const TIMEOUT: Duration = Duration::from_mins(1);
const FLAKY_PATTERN: &str = "s/* PASS TIMEOUT\n";

/// How a test reports its results.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Style {
    ExitCode,
    /// All subtests are declared before the first one runs, as with WPT's `promise_test`.
    DeclaredSubtests,
    /// A subtest only appears once it has finished, as in TAP.
    FinishedSubtests,
}

/// What the test does in one variant.
#[derive(Clone, Copy, Debug)]
struct Behavior {
    /// The outcome of each subtest. A test without subtests has the first one.
    steps: [Outcome; 3],
    is_slow: bool,
}

impl Behavior {
    /// Returns the steps up to the first one that ends the process.
    fn reached(&self, style: Style) -> &[Outcome] {
        let fatal = self
            .steps
            .iter()
            .position(|step| matches!(step, Crash | Timeout));
        match style {
            Style::ExitCode => &self.steps[..1],
            _ => &self.steps[..=fatal.unwrap_or(2)],
        }
    }

    fn output(&self, style: Style) -> ProcessOutput {
        let reached = self.reached(style);
        let mut stdout = "Flotilla:Subtests:@\n".to_owned();
        for index in 0..self.steps.len() {
            let status = match reached.get(index) {
                Some(step @ (Pass | Fail)) => step.as_str(),
                _ if style != Style::DeclaredSubtests => break,
                Some(_) => "TIMEOUT",
                None => "NOTRUN",
            };
            stdout += &format!("@\tsubtest\t\"{index}\"\n@\tstatus\t{index}\t{status}\t\"\"\t0\n");
        }
        let last = reached[reached.len() - 1];
        if matches!(last, Pass | Fail) {
            stdout += "@\tharness\tPASS\t\"\"\n";
        }
        let exit = match last {
            Crash => ProcessExit::Signal(11),
            Fail if style == Style::ExitCode => ProcessExit::Code(1),
            _ => ProcessExit::Code(0),
        };
        ProcessOutput {
            timed_out: last == Timeout,
            duration: if self.is_slow {
                TIMEOUT / 2
            } else {
                Duration::ZERO
            },
            ..ProcessOutput::for_tests(&stdout, exit)
        }
    }
}

/// Runs the test in one variant.
fn run(list: &str, style: Style, variant: usize, behavior: Behavior) -> TestReport {
    let expectations = expectations(&[list]);
    let subject = ExpectationQuery::named("a");
    let listed = expectations.layered(subject, Outcomes::empty(), Some((variant, false)));
    let mut case = TestCase::for_tests("a");
    case.timeout = TIMEOUT;
    case.expectation.outcomes = listed.expected(false);
    case.expectation.has_listed_timeout = listed.has(Outcomes::TIMEOUT);
    if style != Style::ExitCode {
        case.expectation.list_context.has_subtests = true;
        case.judge = Judge::Subtests(SubtestExpectation {
            rules: expectations.subtest_rules(subject, Some(variant)),
            process: listed.expected(false),
        });
    }

    let mut output = behavior.output(style);
    let mut judging = OutputJudge::of_case(&case, None);
    let judgement = judging.judge(&output, &RegexCache::default()).unwrap();
    output.subtests = judging.subtests.take();
    drop(judging);
    let judged = JudgedRun {
        output,
        judgement,
        difference: None,
        persistent_attempt: None,
    };
    let mut report = TestReport {
        outcome: judged.judgement.outcome,
        as_expected: judged.meets(&case),
        case: Some(case),
        output: Some(judged.output),
        ..TestReport::for_tests("a")
    };
    report.name.variant = VARIANTS[variant].into();
    report
}

/// Updates the list after a run of as many variants as there are `behaviors`.
fn update(list: &str, style: Style, behaviors: &[Behavior]) -> String {
    let mut results = RunResults::default();
    for (variant, behavior) in behaviors.iter().enumerate() {
        results.add(&run(list, style, variant, *behavior));
    }
    let updater = ListUpdater {
        variants: VARIANTS.map(String::from).into(),
        ..ListUpdater::default()
    };
    let updated = updater.update(Path::new("list.txt"), list, &results, |_| {
        UnmatchedLines::default()
    });
    updated.unwrap().text
}

/// Appends a comment or a marker to a line, if it exists and can take one.
fn annotate(list: &str, index: usize, note: &str) -> String {
    let mut lines = Vec::from_iter(list.lines().map(String::from));
    if let Some(line) = lines.get_mut(index)
        && line.starts_with("s/")
        && (note.contains('#') || !line.contains("::"))
    {
        *line += note;
    }
    lines.join("\n") + "\n"
}

/// Returns all ways in which one step that passes can break, and in which a failure can become a crash.
fn regressions(behavior: Behavior, style: Style) -> Vec<Behavior> {
    let mut all = Vec::new();
    for (index, step) in behavior.reached(style).iter().enumerate() {
        for (outcome, is_slow) in [(Fail, false), (Fail, true), (Crash, false), (Crash, true)] {
            if *step != Pass && (*step, outcome, style) != (Fail, Crash, Style::ExitCode) {
                continue;
            }
            let mut broken = Behavior {
                is_slow,
                ..behavior
            };
            broken.steps[index] = outcome;
            all.push(broken);
        }
    }
    all
}

fn any_behaviors() -> impl Strategy<Value = Vec<Behavior>> {
    let step = prop::sample::select(&[Pass, Pass, Pass, Fail, Crash, Timeout]);
    let behavior = (prop::array::uniform3(step), any::<bool>());
    let behavior = behavior.prop_map(|(steps, is_slow)| Behavior { steps, is_slow });
    prop::collection::vec(behavior, 1..=VARIANTS.len())
}

#[test]
fn a_line_that_only_stays_for_its_comment_does_not_cause_a_second_change() {
    let list = "s/a (default) :: \"0\" FAIL # bug\ns/a (jit) :: \"0\" PASS\n";
    let passes = [Behavior {
        steps: [Pass; 3],
        is_slow: false,
    }];
    let list = update(list, Style::FinishedSubtests, &passes);
    assert_eq!(update(&list, Style::FinishedSubtests, &passes), list);
}

#[test]
fn a_slow_pass_is_exempted_from_a_pattern_that_allows_a_failure() {
    let behavior = Behavior {
        steps: [Pass; 3],
        is_slow: true,
    };
    let list = update("s/* FAIL TIMEOUT\n", Style::ExitCode, &[behavior]);
    assert_eq!(list, "s/* FAIL TIMEOUT\ns/a TIMEOUT\n");
}

#[test]
fn a_subtest_that_is_not_reached_keeps_its_line() {
    let behavior = Behavior {
        steps: [Pass, Timeout, Fail],
        is_slow: true,
    };
    let list = update("s/a :: \"2\" FAIL\n", Style::FinishedSubtests, &[behavior]);
    assert!(list.contains("\"2\" FAIL MISSING"), "{list}");
}

#[test]
fn a_timeout_that_replaces_a_crash_may_stop_at_any_subtest() {
    let behavior = Behavior {
        steps: [Fail, Timeout, Pass],
        is_slow: true,
    };
    let list = update(
        "s/a CRASH\ns/a :: \"0\" FAIL MISSING\n",
        Style::FinishedSubtests,
        &[behavior],
    );
    assert_eq!(list, "s/a TIMEOUT\ns/a :: \"0\" FAIL MISSING\n");
}

proptest! {
    #[test]
    fn an_updated_list_accepts_its_run_and_no_regression(
        style in prop::sample::select(&[Style::ExitCode, Style::DeclaredSubtests, Style::FinishedSubtests]),
        history in prop::collection::vec((any_behaviors(), 0..8_usize, " SLOW| # bug"), 1..7),
        pattern in prop::sample::select(&["", "", "s/* FAIL\n", "s/* TIMEOUT\n", FLAKY_PATTERN]),
    ) {
        // `FAIL` has no effect on a file with subtests.
        let is_ignored = pattern.contains("FAIL") && style != Style::ExitCode;
        let mut list = if is_ignored { "" } else { pattern }.to_owned();
        for (behaviors, line, note) in history {
            list = update(&list, style, &behaviors);
            prop_assert_eq!(&update(&list, style, &behaviors), &list);
            for (variant, behavior) in behaviors.into_iter().enumerate() {
                prop_assert!(run(&list, style, variant, behavior).as_expected, "{list}");
                for broken in regressions(behavior, style) {
                    prop_assert!(!run(&list, style, variant, broken).as_expected, "{broken:?}\n{list}");
                }
            }
            // A line that stays for its comment takes on a flaky pattern's outcomes, and only grows.
            if pattern != FLAKY_PATTERN {
                list = annotate(&list, line, &note);
            }
        }
    }
}
