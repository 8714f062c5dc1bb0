use std::collections::BTreeMap;

use flotilla_messages::Outcome::{self, Crash, Fail, Pass, Timeout};
use flotilla_messages::case::ListContext;
use flotilla_messages::{Output, TestCase, TestReport};
use proptest::prelude::*;

use super::*;
use crate::expectations::entries::mode_name;
use crate::expectations::{Expectations, Outcomes, Subject};

const VARIANTS: [&str; 2] = ["default", "jit"];

/// The outcomes of each test of the suite `s`: sloppy and strict in `default`, then in `jit`.
/// `None` means that it did not run.
type Run = BTreeMap<String, [Option<Outcome>; 4]>;

/// Returns what a run with these lists expects of one of a test's four instances.
fn expected(lists: &[&str], name: &str, instance: usize) -> Vec<Outcome> {
    let mut expectations = Expectations::default();
    for text in lists {
        let mut file = list(text);
        file.plain = true;
        file.resolve_variants(&VARIANTS);
        expectations.layers.push(Layer::new(&Arc::new(file), "s"));
    }
    let variant_and_mode = Some((instance / 2, instance % 2 == 1));
    expectations
        .layered(Subject::named(name), Outcomes::empty(), variant_and_mode)
        .expected(false)
}

fn list(text: &str) -> EntryFile {
    plain::read(Path::new("list.txt"), text, Naming::Across, &VARIANTS).unwrap()
}

/// Updates the second of three lists. In a complete run, all other tests have been deleted.
fn try_update(lists: [&str; 3], run: &Run, is_complete: bool) -> Result<UpdatedList, UpdateError> {
    let mut results = Results::default();
    for (name, outcomes) in run {
        for (instance, outcome) in outcomes.iter().enumerate() {
            let Some(outcome) = *outcome else { continue };
            let mut report = TestReport {
                outcome,
                case: Some(TestCase::for_tests(name)),
                output: Some(Output::default()),
                ..TestReport::for_tests(name)
            };
            report.name.variant = VARIANTS[instance / 2].into();
            let expectation = &mut report.case.as_mut().unwrap().expectation;
            expectation.outcomes = expected(&lists, name, instance);
            *expectation.list_context = ListContext {
                mode: Some(mode_name(instance % 2 == 1).into()),
                other_modes: vec![mode_name(instance % 2 == 0).into()],
                ..ListContext::default()
            };
            report.as_expected = expectation.allows(outcome);
            results.add(&report);
        }
    }
    let updater = Updater {
        earlier: vec![list(lists[0])],
        later: vec![list(lists[2])],
        variants: VARIANTS.map(String::from).into(),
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
    check("", "a:F---", "s/a (default, sloppy) FAIL");
    check("s/a (strict) FAIL", "a:F-F-", "s/a FAIL");
    check("s/a (other) FAIL", "a:PPPP", "s/a (other) FAIL");
}

#[test]
fn what_people_wrote_is_kept() {
    check("s/a  FAIL  # bug 7", "a:PPPP", "s/a  PASS  # bug 7");
    check("s/a SLOW FAIL", "a:CCCC", "s/a SLOW CRASH");
    check("s/a SLOW", "a:FFFF", "s/a SLOW; s/a FAIL");
    check("s/a SKIP; s/b", "a:PPPP b:FFFF", "s/a SKIP; s/b");
    check("s/a PASS FAIL", "a:PPPP", "s/a PASS FAIL");
    check("s/a PASS FAIL", "a:PTPP", "s/a PASS FAIL TIMEOUT");
    check("s/ FAIL", "a:PPPP b:FFFF", "s/ FAIL; s/a PASS");
    check(
        "s/* PASS FAIL; s/a PASS; s/b FAIL",
        "a:PPPP b:FFFF",
        "s/* PASS FAIL; s/a PASS",
    );
    check("s/* SKIP; s/a FAIL", "a:PPPP", "s/* SKIP; s/a PASS");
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
    let diff3 = "<<<<<<< HEAD; s/a; # ours; ||||||| base; s/old; =======; s/b SKIP; >>>>>>> topic";
    check(diff3, "a:CCCC", "s/a CRASH; # ours; s/b SKIP");
    check("s/a PASS; s/a FAIL", "a:FFFF", "s/a FAIL");
    check(
        "s/a CRASH; s/a PASS FAIL # flaky",
        "a:PPPP",
        "s/a PASS FAIL # flaky",
    );
    for text in [diff3, "s/a PASS; s/a FAIL", "s/* PASS; s/* FAIL"] {
        let text = text.replace("; ", "\n");
        assert!(list(&text).conflict.is_some());
        let updated = try_update(["", &text, ""], &run("a:FF--"), false);
        assert!(matches!(updated, Err(UpdateError::Unsettled(..))), "{text}");
    }
    assert!(
        list("s/a\ns/a FAIL SLOW\ns/a (strict) PASS")
            .conflict
            .is_none()
    );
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

proptest! {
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
