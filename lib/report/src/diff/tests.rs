//! Checks every pair of results against the rules, and that the three outputs agree on it.

use std::collections::BTreeMap;

use flotilla_messages::{Outcome, Verdict};

use super::ChangeKind::{self, *};
use super::*;
use crate::files::conformance::ConfigurationScores;
use crate::html::from_record::page_lists;

const OUTCOMES: [Outcome; 4] = [
    Outcome::Pass,
    Outcome::Fail,
    Outcome::Crash,
    Outcome::Timeout,
];

fn judged(outcome: Outcome, accepted: &[Outcome]) -> JudgedResult {
    let mut result = JudgedResult::new(Verdict {
        outcome,
        as_expected: accepted.contains(&outcome),
    });
    for outcome in accepted {
        result.accepted[*outcome as usize] = true;
    }
    result
}

/// Returns each outcome with each list, both kinds of flaky pass, a skip and no result.
fn all_results() -> Vec<RecordedResult> {
    let mut results = vec![
        RecordedResult::Skipped("a rule".into()),
        RecordedResult::NotRun,
    ];
    for bits in 1..16 {
        let accepted = Vec::from_iter(
            (0..4)
                .filter(|at| bits >> at & 1 == 1)
                .map(|at| OUTCOMES[at]),
        );
        results.extend(OUTCOMES.map(|outcome| RecordedResult::Judged(judged(outcome, &accepted))));
    }
    results.extend([false, true].map(|fails_as_flaky| {
        RecordedResult::Judged(JudgedResult {
            is_flaky: true,
            fails_as_flaky,
            ..judged(Outcome::Pass, &[Outcome::Pass])
        })
    }));
    results
}

/// Returns a run in which one test of test262 has this result. A merged run adds a label to it.
fn run(result: &RecordedResult, is_merged: bool, is_complete: bool) -> ScoredResults {
    let test = |variant: &str| NamedTest {
        name: "test262/only".into(),
        variant: variant.into(),
        subtest: String::new(),
    };
    let (ran, skipped) = if is_merged {
        ("strict, x", "x")
    } else {
        ("strict", "")
    };
    let mut results = RecordedResults {
        incomplete_because: (!is_complete).then(|| "it was stopped".into()),
        ..RecordedResults::default()
    };
    match result {
        RecordedResult::Judged(result) => _ = results.judged.insert(test(ran), *result),
        RecordedResult::Skipped(rule) => _ = results.skipped.insert(test(skipped), rule.clone()),
        RecordedResult::NotRun => {}
    }
    ScoredResults {
        title: "run 1".into(),
        at_commit: String::new(),
        suite_commits: BTreeMap::new(),
        results,
        scores: ConfigurationScores::default(),
        is_partial: !is_complete,
    }
}

/// Returns the titles of a kind: in `runner diff` and on the page, and in Markdown.
fn titles(kind: ChangeKind) -> Option<(&'static str, &'static str)> {
    Some(match kind {
        Broken => ("newly failing", "Broken"),
        NewFailure => ("newly failing", "Failing, and not run before"),
        Worse => ("failing differently", "Now crashing or timing out"),
        Milder => (
            "failing differently",
            "Failing without the crash or timeout",
        ),
        NoLongerExpected => ("no longer expected", "No longer expected"),
        NowExpected => ("now expected", "Now expected"),
        StillFailing => return None,
        Fixed => ("newly passing", "Fixed"),
        Flaky => ("flaky", "Flaky"),
        SkippedPass => ("now skipped", "Passed before, now skipped"),
        SkippedFailure => ("now skipped", "Failed before, now skipped"),
        Unskipped => ("no longer skipped", "No longer skipped"),
        NewPass => ("new", "New"),
        NewKnownFailure => ("new", "Failing, and not run before"),
        NoLongerRun => ("no longer run", "No longer run"),
    })
}

#[test]
fn the_three_outputs_agree_on_every_pair_of_results() {
    let results = all_results();
    let pairs = results
        .iter()
        .flat_map(|before| results.iter().map(move |now| (before, now)));
    for (before, now) in pairs {
        for bits in 0..8 {
            let [is_merged, is_old_complete, is_new_complete] =
                [1, 2, 4].map(|bit| bits & bit != 0);
            let old = run(before, is_merged, is_old_complete);
            let new = run(now, is_merged, is_new_complete);
            let whole = RunDiff::between(&old.results, &new.results);
            let reported = RunDiff::for_report(&old.results, &new.results);
            let (text, markdown) = (whole.text(), comparison_markdown(&old, &new, &reported));
            let mut page = page_lists(&reported);
            page.retain(|(_, rows)| !rows.is_empty());
            let page = Vec::from_iter(page.into_iter().map(|(title, _)| title));
            let context = format!("{before:?}, then {now:?}\n{text}{page:?}\n{markdown}");

            let says_no_change = page.is_empty();
            assert_eq!(
                markdown.contains("No file was"),
                says_no_change,
                "{context}"
            );
            assert!(!(says_no_change && whole.has_new_failures()), "{context}");
            for title in &page {
                assert!(text.contains(&format!("1 {title}:")), "{context}");
            }
            let Some((title, label)) = ChangeKind::between(before, now).and_then(titles) else {
                assert!(says_no_change, "{context}");
                continue;
            };
            assert!(text.contains(&format!("1 {title}:")), "{context}");
            if says_no_change {
                assert!(markdown.contains("only one run reached"), "{context}");
            } else {
                assert!(page.contains(&title), "{context}");
                assert!(
                    markdown.contains(&format!("**{label}: 1 file")),
                    "{context}"
                );
            }
        }
    }
}

#[test]
fn a_new_unexpected_failure_is_never_flaky_or_unchanged() {
    for before in all_results() {
        for outcome in &OUTCOMES[1..] {
            let now = judged(*outcome, &[Outcome::Pass]);
            let kind = ChangeKind::between(&before, &RecordedResult::Judged(now)).unwrap();
            let is_old = matches!(before, RecordedResult::Judged(it) if it.verdict == now.verdict);
            let is_shown = matches!(
                kind,
                Broken | NewFailure | Worse | Milder | NoLongerExpected
            );
            assert_eq!(is_shown, !is_old, "{before:?}, then {outcome}: {kind:?}");
        }
    }
}

#[test]
fn only_the_earlier_list_can_make_a_change_flaky() {
    use Outcome::{Crash, Fail, Pass, Timeout};
    let either = &[Pass, Fail][..];
    for (before, now, kind) in [
        (judged(Pass, either), judged(Fail, either), Flaky),
        (judged(Fail, either), judged(Pass, &[Pass]), Flaky),
        (judged(Pass, &[Pass]), judged(Fail, either), Broken),
        (judged(Pass, &[Pass]), judged(Fail, &[Fail]), Broken),
        (judged(Pass, either), judged(Fail, &[Pass]), Broken),
        (judged(Pass, either), judged(Crash, &[Pass, Crash]), Broken),
        (judged(Fail, &[Fail]), judged(Crash, &[Crash]), Worse),
        (judged(Fail, &[Pass]), judged(Timeout, &[Timeout]), Worse),
        (judged(Fail, &[Fail]), judged(Pass, &[Fail]), Fixed),
        (judged(Fail, &[Pass]), judged(Pass, &[Pass]), Fixed),
        (judged(Fail, &[Pass]), judged(Fail, &[Fail]), NowExpected),
    ] {
        let [before, now] = [before, now].map(RecordedResult::Judged);
        assert_eq!(
            ChangeKind::between(&before, &now),
            Some(kind),
            "{before:?}, then {now:?}"
        );
    }
}

#[test]
fn a_slow_pass_of_a_listed_timeout_is_flaky_but_a_quick_one_is_fixed() {
    let before = RecordedResult::Judged(judged(Outcome::Timeout, &[Outcome::Timeout]));
    for (as_expected, kind) in [(true, Flaky), (false, Fixed)] {
        let mut now = judged(Outcome::Pass, &[Outcome::Timeout]);
        now.verdict.as_expected = as_expected;
        let now = RecordedResult::Judged(now);
        assert_eq!(ChangeKind::between(&before, &now), Some(kind));
    }
}
