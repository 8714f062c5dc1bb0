//! Judges a file by its subtests: each must end as the lists of known failures say.

use std::collections::HashMap;

use flotilla_messages::untrusted::{SHORT, untrusted_text};
use flotilla_messages::{
    Exit, Judgement, Outcome, Subtest, SubtestExpectation, SubtestRule, SubtestStatus, Subtests,
};

pub(super) use self::records::{Records, remove as remove_records};
use crate::judging::{PASS, because};

mod records;
mod tap;

/// The most surprises that the reason of a failure names.
const MAX_NAMED: usize = 4;

/// Returns the judgement of a file, and its results. `of_process` is the judgement without regard to the subtests.
pub(super) fn judge(
    mut records: Records,
    expected: &SubtestExpectation,
    exit: Exit,
    of_process: Judgement,
) -> (Judgement, Option<Subtests>) {
    let is_exit_right = records.finish(exit);
    // The further checks of a custom suite are about the file as a whole, as the harness is.
    let of_process = match of_process.outcome {
        Outcome::Fail => {
            records.harness = Some((SubtestStatus::Error, of_process.why.unwrap_or_default()));
            PASS
        }
        Outcome::Skip => {
            records.skipped = of_process.why;
            PASS
        }
        _ => of_process,
    };
    let process = of_process.outcome;
    if records.is_overfull {
        let why = "the file has more subtests than can be kept";
        return (because(Outcome::Fail, why), None);
    }
    let harness = match process {
        Outcome::Pass => Some(harness(&records, exit, is_exit_right)),
        // An error may have come before the process crashed or timed out.
        _ => records
            .error
            .take()
            .map(|error| Subtest::new(None, SubtestStatus::Error, error)),
    };
    let skipped = records.skipped.take();
    let mut subtests = Subtests {
        results: records.subtests,
        missing: Vec::new(),
        process,
    };
    subtests.results.extend(harness);
    compare(&mut subtests, &expected.rules);
    // A skip excuses that the harness has not completed, but no subtest that has failed before or has gone.
    if let Some(reason) = skipped
        && process == Outcome::Pass
    {
        subtests.results.pop();
        if explanation(&subtests).is_none() {
            return (because(Outcome::Skip, reason), None);
        }
        subtests
            .results
            .push(Subtest::new(None, SubtestStatus::Incomplete, reason));
    }

    let is_process_expected = process == Outcome::Pass || expected.process.contains(&process);
    let judgement = match explanation(&subtests) {
        Some(why) if is_process_expected => because(Outcome::Fail, why),
        None if process == Outcome::Pass => PASS,
        _ => with_progress(of_process, &subtests),
    };
    (judgement, Some(subtests))
}

/// Returns the result of the harness of a process that has ended by itself.
fn harness(records: &Records, exit: Exit, is_exit_right: bool) -> Subtest {
    let (status, message) = match records.harness.clone() {
        Some((SubtestStatus::Pass, _)) if !is_exit_right => (
            SubtestStatus::Error,
            format!("the runtime ended with {exit} after the tests"),
        ),
        Some(completed) => completed,
        None => (
            SubtestStatus::Incomplete,
            format!("the runtime ended with {exit} before the harness completed"),
        ),
    };
    // Otherwise a known error would excuse one that comes before all subtests.
    if records.subtests.is_empty() {
        return Subtest::new(None, SubtestStatus::Empty, message);
    }
    Subtest::new(None, status, message)
}

/// Marks the results that the rules do not allow, and notes the rules that lack their subtests.
fn compare(subtests: &mut Subtests, rules: &[SubtestRule]) {
    let mut by_name: HashMap<Option<&str>, usize> = HashMap::new();
    let mut patterns: Vec<usize> = Vec::new();
    for (index, rule) in rules.iter().enumerate() {
        if rule.is_pattern() {
            patterns.retain(|earlier| rules[*earlier].pieces != rule.pieces);
            patterns.push(index);
        } else {
            by_name.insert(rule.pieces.first().map(String::as_str), index);
        }
    }
    let mut is_matched = vec![false; rules.len()];
    for result in &mut subtests.results {
        let name = result.name.as_deref();
        let matching = patterns.iter().filter(|index| rules[**index].matches(name));
        let mut in_force = None;
        for index in matching.chain(by_name.get(&name)) {
            is_matched[*index] = true;
            in_force = Some(&rules[*index]);
        }
        result.as_expected = match in_force {
            _ if result.status == SubtestStatus::Skip => true,
            Some(rule) => rule.statuses.contains(&result.status),
            None => result.status == SubtestStatus::Pass,
        };
    }
    let mut in_force: Vec<usize> = by_name.into_values().chain(patterns).collect();
    in_force.sort_unstable();
    for index in in_force {
        if rules[index].must_match && !is_matched[index] {
            subtests.missing.push(rules[index].label());
        }
    }
}

/// Returns a line for each surprise of a file: failures first, since they are what people look for.
pub(super) fn surprises(subtests: &Subtests, with_messages: bool) -> Vec<String> {
    let shown = |text: &str| untrusted_text(text, if with_messages { SHORT } else { usize::MAX });
    let mut results: Vec<&Subtest> = subtests.unexpected().collect();
    results.sort_by_key(|result| (result.status == SubtestStatus::Pass, result.name.is_some()));
    let mut lines = Vec::new();
    for result in results {
        let label = shown(&result.label());
        lines.push(match result.status {
            SubtestStatus::Pass => format!("{label} passes, but is listed as a failure"),
            status if result.message.is_empty() || !with_messages => format!("{label} is {status}"),
            status => format!(
                "{label} is {status}: {}",
                shown(without_wrapping(&result.message))
            ),
        });
    }
    let missing = subtests.missing.iter();
    lines.extend(missing.map(|label| format!("{} is listed, but missing", shown(label))));
    lines
}

/// Returns the error that a message of testharness.js is about, if a promise was rejected with one.
fn without_wrapping(message: &str) -> &str {
    let error = message.strip_prefix("promise_test: Unhandled rejection with value: object \"");
    error
        .and_then(|error| error.strip_suffix('"'))
        .unwrap_or(message)
}

/// Returns a line for each surprise that the reason of a failure has no room for.
pub fn further_surprises(subtests: &Subtests) -> Vec<String> {
    let lines = surprises(subtests, true);
    lines.into_iter().skip(MAX_NAMED).collect()
}

/// Returns why a file fails, if it has surprises.
fn explanation(subtests: &Subtests) -> Option<String> {
    let mut lines = surprises(subtests, true);
    let more = lines.len().saturating_sub(MAX_NAMED);
    lines.truncate(MAX_NAMED);
    if more > 0 {
        lines.push(format!("... and {more} more subtests"));
    }
    (!lines.is_empty()).then(|| lines.join("\n"))
}

/// Adds to the judgement of a crash or a timeout how far the file has got.
fn with_progress(mut judgement: Judgement, subtests: &Subtests) -> Judgement {
    if let (Some(why), Some(last)) = (&mut judgement.why, subtests.named().last()) {
        let label = untrusted_text(last.label(), SHORT);
        why.push_str(&format!(" after the subtest {label}"));
    }
    judgement
}

#[cfg(test)]
mod tests {
    use flotilla_messages::{Judge, Output};

    use super::*;

    /// Judges records such as `a:FAIL`, where `:PASS` is the harness, and `!:text` an error. Each rule has the form `a*b:FAIL,PASS`.
    fn judged(records: &str, rules: &[&str], expected: Outcome, timed_out: bool) -> String {
        let mut stdout = "Flotilla:Subtests:@\n".to_owned();
        for (name, status) in records
            .split(' ')
            .filter_map(|record| record.split_once(':'))
        {
            stdout.push_str(&match name {
                "" => format!("@\tharness\t{status}\t\"\"\n"),
                "!" => format!("@\terror\t\"{status}\"\n"),
                name => format!("@\tsubtest\t{status}\t\"{name}\"\t\"\"\n"),
            });
        }
        let rule = |text: &&str| {
            let (name, words) = text.split_once(':').unwrap();
            SubtestRule {
                pieces: match name {
                    "" => Vec::new(),
                    name => name.split('*').map(String::from).collect(),
                },
                statuses: words.split(',').filter_map(SubtestStatus::named).collect(),
                must_match: !words.contains("MISSING"),
            }
        };
        let judge = Judge::Subtests(SubtestExpectation {
            rules: rules.iter().map(rule).collect(),
            process: vec![expected],
        });
        let output = Output {
            timed_out,
            ..Output::for_tests(&stdout, Exit::Code(0))
        };
        let Judgement { outcome, why } = crate::judge(&judge, &output, None);
        format!("{outcome} {}", why.unwrap_or_default())
    }

    #[test]
    fn each_difference_from_the_rules_fails_the_file() {
        for (records, rules, start) in [
            ("a:PASS :PASS", &[][..], "PASS"),
            ("a:FAIL b:PASS :PASS", &["a:FAIL"], "PASS"),
            ("a:FAIL b:FAIL :PASS", &["a:FAIL"], "FAIL \"b\" is FAIL"),
            ("a:TIMEOUT :PASS", &["a:FAIL"], "FAIL \"a\" is TIMEOUT"),
            ("a:PASS :PASS", &["a:FAIL"], "FAIL \"a\" passes"),
            ("b:PASS :PASS", &["a:FAIL"], "FAIL \"a\" is listed"),
            ("b:PASS :PASS", &["a:FAIL", "a:FAIL,MISSING"], "PASS"),
            (
                "a:PASS :ERROR",
                &["b:PASS", ":ERROR"],
                "FAIL \"b\" is listed",
            ),
            ("b:PASS :PASS", &["a*:FAIL"], "FAIL \"a\"* is listed"),
            ("ab:PASS ac:FAIL :PASS", &["ab:PASS", "a*:FAIL"], "PASS"),
            ("a:FAIL :ERROR", &["*:FAIL,ERROR"], "FAIL harness is ERROR"),
            ("a:PASS :ERROR", &[":ERROR"], "PASS"),
            (":ERROR", &[":ERROR"], "FAIL harness is EMPTY"),
            (":PASS", &[], "FAIL harness is EMPTY"),
            ("a:PASS", &[], "FAIL harness is INCOMPLETE"),
        ] {
            let found = judged(records, rules, Outcome::Pass, false);
            assert!(found.starts_with(start), "{records} {rules:?}: {found}");
        }
    }

    #[test]
    fn a_known_timeout_hides_no_subtest_that_fails_before_it() {
        let timed_out = |records, expected| judged(records, &[], expected, true);
        let late = "TIMEOUT exceeded the time limit after the subtest \"a\"";
        assert_eq!(timed_out("a:FAIL", Outcome::Pass), late);
        assert_eq!(timed_out("a:PASS", Outcome::Timeout), late);
        assert_eq!(timed_out("a:FAIL", Outcome::Timeout), "FAIL \"a\" is FAIL");
        let with_error = timed_out("a:PASS !:new", Outcome::Timeout);
        assert_eq!(with_error, "FAIL harness is ERROR: new");
    }
}
