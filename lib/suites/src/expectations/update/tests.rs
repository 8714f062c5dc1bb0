use std::assert_matches;
use std::collections::BTreeMap;

use flotilla_messages::Outcome::{self, Crash, Fail, Pass, Skip, Timeout};
use flotilla_messages::case::ExpectationListContext;
use flotilla_messages::{ExecutionPlace, ProcessOutput, TestCase, TestReport};
use proptest::prelude::*;

use super::*;
use crate::expectations::entries::mode_name;
use crate::expectations::{ExpectationQuery, Outcomes, SuiteExpectations};

pub(super) const VARIANTS: [&str; 2] = ["default", "jit"];

/// The outcomes of each test of the suite `s`: sloppy and strict in `default`, then in `jit`.
/// `None` means that it did not run.
type Run = BTreeMap<String, [Option<Outcome>; 4]>;

/// Reads the expectations of the suite `s` from these lists.
pub(super) fn expectations(lists: &[&str]) -> SuiteExpectations {
    let mut expectations = SuiteExpectations::default();
    for text in lists {
        let mut file = list(text);
        file.plain = true;
        file.resolve_variants(&VARIANTS);
        expectations
            .layers
            .push(ExpectationLayer::new(&Arc::new(file), "s"));
    }
    expectations
}

/// Returns what a run with these lists expects of one of a test's four instances.
fn expected(lists: &[&str], name: &str, instance: usize) -> Vec<Outcome> {
    let expectations = expectations(lists);
    let variant_and_mode = Some((instance / 2, instance % 2 == 1));
    let outcomes = expectations.layered(
        ExpectationQuery::named(name),
        Outcomes::empty(),
        variant_and_mode,
    );
    if outcomes.has(Outcomes::SKIP) {
        vec![Skip]
    } else {
        outcomes.expected(false)
    }
}

fn list(text: &str) -> ExpectationsFile {
    plain::read(
        Path::new("list.txt"),
        text,
        TestNamingStyle::Across,
        &VARIANTS,
    )
    .unwrap()
}

/// Updates the second of three lists. In a complete run, all other tests have been deleted.
fn try_update(
    lists: [&str; 3],
    run: &Run,
    is_complete: bool,
) -> Result<UpdatedList, ListUpdateError> {
    let mut results = RunResults::default();
    for (name, outcomes) in run {
        for (instance, outcome) in outcomes.iter().enumerate() {
            let Some(outcome) = *outcome else { continue };
            let mut report = TestReport {
                outcome,
                case: Some(TestCase::for_tests(name)),
                output: Some(ProcessOutput::default()),
                ..TestReport::for_tests(name)
            };
            report.name.variant = VARIANTS[instance / 2].into();
            let expectation = &mut report.case.as_mut().unwrap().expectation;
            expectation.outcomes = expected(&lists, name, instance);
            *expectation.list_context = ExpectationListContext {
                mode: Some(mode_name(instance % 2 == 1).into()),
                other_modes: vec![mode_name(instance % 2 == 0).into()],
                ..ExpectationListContext::default()
            };
            report.as_expected = expectation.allows(outcome);
            results.add(&report);
        }
    }
    let updater = ListUpdater {
        earlier: vec![list(lists[0])],
        later: vec![list(lists[2])],
        variants: VARIANTS.map(String::from).into(),
        selected_variants: Vec::new(),
    };
    updater.update(Path::new("list.txt"), lists[1], &results, |file| {
        let gone = file
            .entries
            .iter()
            .filter(|entry| is_complete && !run.contains_key(&entry.text[2..]));
        let all = BTreeSet::from_iter(gone.map(|entry| entry.line));
        UnmatchedLines {
            deleted: all.clone(),
            all,
            ..UnmatchedLines::default()
        }
    })
}

/// Parses a run such as `a:FFPP b:C---`.
fn run(text: &str) -> Run {
    let outcome = |letter| {
        Outcome::ALL
            .into_iter()
            .find(|outcome| outcome.as_str().starts_with(letter))
    };
    let tests = text.split(' ').map(|test| test.split_once(':').unwrap());
    tests
        .map(|(name, letters)| {
            (
                name.into(),
                Vec::from_iter(letters.chars().map(outcome))
                    .try_into()
                    .unwrap(),
            )
        })
        .collect()
}

/// Checks an update of the second list. Lines are separated by semicolons.
#[track_caller]
fn check_lists(lists: [&str; 3], results: &str, wanted: &str) {
    let [earlier, mut text, later] = lists.map(|list| list.replace("; ", "\n"));
    for _ in 0..2 {
        text = try_update([&earlier, &text, &later], &run(results), false)
            .unwrap()
            .text;
        assert_eq!(
            text.trim_start_matches(HEADING).trim().replace('\n', "; "),
            wanted
        );
    }
}

#[track_caller]
fn check(list: &str, results: &str, wanted: &str) {
    check_lists(["", list, ""], results, wanted);
}

#[test]
fn a_test_gets_the_fewest_lines() {
    check("", "a:FFFF b:PPPP", "s/a FAIL");
    check("", "a:PFPF", "s/a (strict) FAIL");
    check("", "a:FCFC", "s/a (sloppy) FAIL; s/a (strict) CRASH");
    check("", "a:FFFC", "s/a FAIL; s/a (jit, strict) CRASH");
    check("s/a FAIL", "a:PFPF", "s/a (strict) FAIL");
    check("s/a FAIL; s/b PASS", "a:PPPP b:PPPP", "");
}

#[test]
fn what_did_not_run_keeps_its_expectation() {
    check(
        "s/a FAIL; s/b FAIL",
        "a:P-P-",
        "s/a (strict) FAIL; s/b FAIL",
    );
    check("", "a:--F-", "s/a (jit, sloppy) FAIL");
    check("s/a (strict) FAIL", "a:F-F-", "s/a FAIL");
    check("s/a (other) FAIL", "a:PPPP", "s/a (other) FAIL");
}

#[test]
fn what_people_wrote_is_kept() {
    check("s/a  FAIL  # bug 7", "a:PPPP", "s/a  PASS  # bug 7");
    check("s/a SLOW FAIL", "a:CCCC", "s/a SLOW CRASH");
    check("s/a SLOW", "a:FFFF", "s/a SLOW; s/a FAIL");
    check("s/a SKIP; s/b", "a:PPPP b:FFFF", "s/a SKIP; s/b");
    check("s/a FAIL TIMEOUT", "a:TTTT", "s/a FAIL TIMEOUT");
    check("s/a FAIL TIMEOUT", "a:PPPP", "");
    check("s/a FAIL CRASH # bug 7", "a:PPPP", "s/a PASS # bug 7");
    check("s/a FAIL CRASH", "a:PFPF", "s/a (strict) FAIL CRASH");
    check("s/* FAIL CRASH", "a:PPPP", "s/* FAIL CRASH; s/a PASS");
    check("s/a PASS FAIL", "a:PPPP", "s/a PASS FAIL");
    check("s/a PASS FAIL", "a:PTPP", "s/a PASS FAIL TIMEOUT");
    check("s/ FAIL", "a:PPPP b:FFFF", "s/ FAIL; s/a PASS");
    check(
        "s/* PASS FAIL; s/a PASS; s/b FAIL",
        "a:PPPP b:FFFF",
        "s/* PASS FAIL; s/a PASS",
    );
    check("s/* SKIP; s/a FAIL", "a:PPPP", "s/* SKIP; s/a FAIL");
}

#[test]
fn variants_follow_default_if_they_had_its_expectation() {
    check("", "a:FF--", "s/a FAIL");
    check("s/a FAIL", "a:PP--", "");
    check(
        "s/a FAIL; s/a (jit, strict) CRASH",
        "a:PP--",
        "s/a (jit, strict) CRASH",
    );
    for other in ["s/* (jit) CRASH", "s/* (jit) SKIP"] {
        let line = "s/a (default, sloppy) FAIL";
        check_lists([other, "", ""], "a:FP--", line);
        check_lists(["", "", other], "a:FP--", line);
        check(other, "a:FP--", &format!("{other}; {line}"));
    }
    // The common list has caught up with a platform's.
    check_lists(["s/a FAIL", "s/a FAIL", ""], "a:FF--", "");
}

#[test]
fn only_an_own_pass_overrides_a_skipped_directory() {
    assert_eq!(expected(&["s/ SKIP\ns/a (jit) CRASH"], "a", 2), [Skip]);
    assert_eq!(expected(&["s/ SKIP\ns/a* (jit) PASS"], "a", 2), [Skip]);
    assert_eq!(expected(&["s/ SKIP\ns/a PASS FAIL"], "a", 0), [Fail, Pass]);
    assert_eq!(expected(&["s/ SKIP", "s/a FAIL"], "a", 0), [Fail]);

    let text = "s/ SKIP\ns/a PASS\n";
    let updated = try_update(["", text, ""], &run("a:FFFF"), false).unwrap();
    assert_eq!(updated.text, text);
    assert_eq!(updated.unrecorded, ["s/a"]);
}

#[test]
fn a_repair_does_not_restore_a_line_that_would_hide_a_regression() {
    for line in [
        "s/b SKIP",
        "s/b PASS FAIL",
        "s/ SKIP",
        "feature:Temporal SKIP",
    ] {
        let text = format!("<<<<<<<\n{line}\n|||||||\n{line}\n=======\n>>>>>>>\n");
        let updated = try_update(["", &text, ""], &run("a:PPPP"), false);
        let wanted = [format!("line 2: {line}")];
        assert_matches!(updated, Err(ListUpdateError::OneSided(lines)) if lines == wanted);
        check(
            &format!("<<<<<<<; {line}; =======; {line}; >>>>>>>"),
            "a:PPPP",
            line,
        );
        check(
            &format!("<<<<<<<; s/a; |||||||; {line}; =======; >>>>>>>"),
            "a:PP--",
            "",
        );
    }
}

#[test]
fn new_lines_are_sorted_in_and_comments_stay_with_their_lines() {
    check(
        "s/c; s/b; # bug 7; s/m; s/z",
        "a:FFFF l:FFFF n:FFFF",
        "s/a FAIL; s/b; s/c; s/l FAIL; # bug 7; s/m; s/n FAIL; s/z",
    );
    check(
        &format!("{HEADING}; # bug 7; s/m"),
        "a:FFFF",
        "s/a FAIL; # bug 7; s/m",
    );
    let updated = try_update(["", "s/b FAIL # x\r\n", ""], &run("a:FFFF b:PPPP"), false);
    assert_eq!(updated.unwrap().text, "s/a FAIL\r\ns/b PASS # x\r\n");
}

#[test]
fn a_list_has_only_its_differences() {
    check_lists(
        ["s/a; s/b", "s/a", ""],
        "a:FFFF b:PPPP c:FFFF",
        "s/b PASS; s/c FAIL",
    );
    check_lists(
        ["", "s/a", "s/a PASS; s/b; s/c SLOW"],
        "a:PPPP b:FFFF c:FFFF",
        "s/a; s/c FAIL",
    );
    let updated = try_update(["", "", "s/a"], &run("a:PPPP"), false);
    assert_eq!(updated.unwrap().unrecorded, ["s/a"]);
}

#[test]
fn conflicts_are_repaired_only_with_results() {
    let diff3 = "<<<<<<< HEAD; s/a; # ours; ||||||| base; s/old; =======; s/b SLOW; >>>>>>> topic";
    check(diff3, "a:CCCC", "s/a CRASH; # ours; s/b SLOW");
    check_lists(
        ["", "<<<<<<<; s/a; =======; >>>>>>>", "s/a (jit) SKIP"],
        "a:FF-F",
        "s/a",
    );
    check("s/a PASS; s/a FAIL", "a:FFFF", "s/a FAIL");
    check(
        "<<<<<<<; s/b SKIP # bug 7; =======; s/b SKIP; >>>>>>>",
        "a:PPPP",
        "s/b SKIP # bug 7; s/b SKIP",
    );
    check(
        "s/a CRASH; s/a PASS FAIL # flaky",
        "a:PPPP",
        "s/a PASS FAIL # flaky",
    );
    for text in [diff3, "s/a PASS; s/a FAIL", "s/* PASS; s/* FAIL"] {
        let text = text.replace("; ", "\n");
        assert!(list(&text).conflict.is_some());
        let updated = try_update(["", &text, ""], &run("a:--FF"), false);
        assert_matches!(updated, Err(ListUpdateError::Unsettled(..)), "{text}");
    }
    assert!(
        list("s/a\ns/a FAIL SLOW\ns/a (strict) PASS")
            .conflict
            .is_none()
    );
}

/// Updates a list after slow runs of one test in `default`. The test has only one mode.
fn update_one(
    text: &str,
    name: &str,
    outcomes: &[Outcome],
    context: ExpectationListContext,
) -> String {
    let (suite, name) = name.split_once('/').unwrap();
    let mut case = TestCase::for_tests(name);
    case.expectation.outcomes.clone_from(&context.inherited);
    *case.expectation.list_context = context;
    let mut results = RunResults::default();
    for &outcome in outcomes {
        let mut report = TestReport {
            outcome,
            as_expected: case.expectation.allows(outcome),
            case: Some(case.clone()),
            output: Some(ProcessOutput {
                duration: case.timeout,
                ..ProcessOutput::default()
            }),
            ..TestReport::for_tests(name)
        };
        report.name.suite = suite.into();
        results.add(&report);
    }
    let updater = ListUpdater {
        variants: VARIANTS.map(String::from).into(),
        ..ListUpdater::default()
    };
    let updated = updater.update(Path::new("list.txt"), text, &results, |_| {
        UnmatchedLines::default()
    });
    updated
        .unwrap()
        .text
        .trim_start_matches(HEADING)
        .trim()
        .into()
}

#[test]
fn a_new_line_does_not_cover_a_namesake_or_a_variant_with_its_own_status() {
    let has_namesake = ExpectationListContext {
        file: Some("a.mjs".into()),
        shares_name: true,
        ..ExpectationListContext::default()
    };
    assert_eq!(update_one("", "s/a", &[Fail], has_namesake), "s/a.mjs FAIL");
    let special = ExpectationListContext {
        special_variants: vec!["jit".into()],
        ..ExpectationListContext::default()
    };
    assert_eq!(
        update_one("", "s/a", &[Fail], special),
        "s/a (default) FAIL"
    );
}

#[test]
fn the_timeout_of_a_status_file_survives_a_slow_failure_but_not_a_slow_pass() {
    for (outcome, wanted) in [(Fail, "s/a FAIL TIMEOUT"), (Pass, "s/a PASS")] {
        let context = ExpectationListContext {
            inherited: vec![Timeout],
            ..ExpectationListContext::default()
        };
        assert_eq!(update_one("", "s/a", &[outcome], context), wanted);
    }
}

#[test]
fn lines_in_less_common_forms_are_updated_too() {
    for (text, name, outcomes, wanted) in [
        ("s/a (strict) FAIL", "s/a", &[Pass][..], ""),
        ("test/custom/a.js FAIL", "test262/custom/a", &[Pass], ""),
        (
            "s/ SKIP\ns/a PASS",
            "s/a",
            &[Pass, Fail],
            "s/ SKIP\ns/a PASS FAIL",
        ),
    ] {
        assert_eq!(
            update_one(text, name, outcomes, ExpectationListContext::default()),
            wanted
        );
    }
}

/// Generates a run in which all instances take part if it is complete.
fn any_run(is_complete: bool) -> impl Strategy<Value = Run> {
    let mut outcomes = [Pass, Pass, Fail, Fail, Crash, Timeout].map(Some).to_vec();
    if !is_complete {
        outcomes.extend([None, None]);
    }
    prop::collection::btree_map(
        "[a-d]",
        prop::array::uniform4(prop::sample::select(outcomes)),
        1..4,
    )
}

/// Generates lines that a person might add to a list.
fn any_patterns() -> impl Strategy<Value = String> {
    let lines = vec![
        "s/a* SKIP\n",
        "s/b* (jit) SKIP\n",
        "s/c* FAIL\n",
        "s/* (jit, strict) CRASH\n",
    ];
    prop::sample::subsequence(lines, 0..3).prop_map(|lines| lines.concat())
}

proptest! {
    #[test]
    fn an_update_of_either_list_makes_its_run_green_and_is_stable(
        history in [any_run(false), any_run(false)],
        patterns in [any_patterns(), any_patterns()],
        mut last in any_run(false),
        target in 0..2_usize,
    ) {
        let common = try_update(["", "", ""], &history[0], false).unwrap().text;
        let platform = try_update([&common, "", ""], &history[1], false).unwrap().text;
        let old = [common + &patterns[0], platform + &patterns[1]];
        let expects = |lists: &[String; 2], name: &str, instance| expected(&[&lists[0], &lists[1]], name, instance);
        for (name, outcomes) in &mut last {
            for (instance, outcome) in outcomes.iter_mut().enumerate() {
                if expects(&old, name, instance) == [Skip] {
                    *outcome = None;
                }
            }
        }
        let update = |[common, platform]: &[String; 2]| {
            let lists = if target == 0 { ["", common, platform] } else { [common, platform, ""] };
            try_update(lists, &last, false).unwrap()
        };

        let updated = update(&old);
        let mut new = old.clone();
        new[target] = updated.text;
        prop_assert_eq!(&update(&new).text, &new[target]);
        for (name, outcomes) in &last {
            for (instance, outcome) in outcomes.iter().enumerate() {
                let allowed = expects(&new, name, instance);
                prop_assert_eq!(allowed == [Skip], expects(&old, name, instance) == [Skip]);
                if let Some(outcome) = outcome && updated.unrecorded.is_empty() {
                    prop_assert!(allowed.contains(outcome));
                }
            }
        }
    }

    #[test]
    fn a_complete_update_does_not_depend_on_the_history(
        common in any_run(false),
        history in prop::collection::vec((any_run(false), any_run(false), 0..4), 0..5),
        last in any_run(true),
    ) {
        let common = try_update(["", "", ""], &common, false).unwrap().text;
        let update = |text: &str, run: &Run, is_complete| {
            try_update([&common, text, ""], run, is_complete).map(|updated| updated.text)
        };
        let mut text = format!("{HEADING}\n");
        for (ours, theirs, merge_style) in history {
            // A partial update refuses if it cannot settle an earlier merge.
            let [ours, theirs] = [ours, theirs].map(|run| update(&text, &run, false).unwrap_or(text.clone()));
            let [ours, theirs] = [&ours, &theirs].map(|side| &side[HEADING.len() + 1..]);
            text = match merge_style {
                0 => format!("{HEADING}\n<<<<<<< ours\n{ours}=======\n{theirs}>>>>>>> theirs\n"),
                1 => format!("{HEADING}\n{ours}{theirs}"),
                _ => format!("{HEADING}\n{ours}"),
            };
        }

        let text = update(&text, &last, true).unwrap();
        prop_assert_eq!(&text, &update("", &last, true).unwrap());
        prop_assert_eq!(&text, &update(&text, &last, true).unwrap());
        prop_assert!(list(&text).conflict.is_none());
        // Only the recorded outcome is allowed, so any other turns a run red.
        for (name, outcomes) in &last {
            for (instance, outcome) in outcomes.iter().enumerate() {
                prop_assert_eq!(expected(&[&common, &text], name, instance), [outcome.unwrap()]);
            }
        }
    }
}

#[test]
fn a_list_only_gains_the_failures_that_the_own_machine_saw() {
    let attempt = |outcome, peer: Option<&str>| TestReport {
        outcome,
        as_expected: false,
        place: peer.map_or(ExecutionPlace::Local, |name| {
            ExecutionPlace::Peer(name.into())
        }),
        case: Some(TestCase::for_tests("a")),
        output: Some(ProcessOutput::default()),
        ..TestReport::for_tests("a")
    };
    let bob = Some("bob");
    for (is_checkable, earlier, last, is_recorded) in [
        (true, vec![], attempt(Fail, bob), false),
        (true, vec![attempt(Fail, None)], attempt(Fail, bob), true),
        (true, vec![attempt(Fail, None)], attempt(Crash, bob), false),
        (
            true,
            vec![attempt(Timeout, bob)],
            attempt(Fail, None),
            false,
        ),
        (true, vec![], attempt(Pass, bob), true),
        (false, vec![], attempt(Fail, bob), true),
    ] {
        let report = TestReport {
            is_checkable,
            earlier,
            ..last
        };
        let mut results = RunResults::default();
        results.add(&report);
        let is_left_out = results
            .unreliable
            .contains_key(&UnreliableReason::OnlyOnPeers);
        assert_eq!(is_left_out, !is_recorded, "{report:?}");
    }
}

#[test]
fn a_peer_result_without_a_cross_check_is_unreliable() {
    let report = TestReport {
        outcome: Pass,
        as_expected: false,
        place: ExecutionPlace::Peer("bob".into()),
        cross_check: Some(flotilla_messages::CrossCheck {
            finding: flotilla_messages::CrossCheckFinding::NotChecked,
            uncounted: Vec::new(),
        }),
        case: Some(TestCase::for_tests("a")),
        output: Some(ProcessOutput::default()),
        ..TestReport::for_tests("a")
    };
    let mut results = RunResults::default();
    results.add(&report);
    assert!(
        results
            .unreliable
            .contains_key(&UnreliableReason::OnlyOnPeers)
    );
}
