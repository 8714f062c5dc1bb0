//! Judges a file by its subtests, comparing each result with the lists of known failures.

use std::collections::HashMap;

use flotilla_messages::subtests::HARNESS_WORD;
use flotilla_messages::untrusted::{SHORT, untrusted_text};
use flotilla_messages::{
    FailureReason, FailureReasonKind, Judgement, Outcome, ProcessExit, SubtestExpectation,
    SubtestResult, SubtestResults, SubtestRule, SubtestStatus,
};

pub use self::driver::{WptDriverError, check_driver};
pub(super) use self::records::{SubtestRecords, remove as remove_records};
pub use self::unexpected::{UnexpectedSubtest, first_reason, unexpected_subtests};
use crate::outcome::{PASS, because};

mod driver;
mod records;
mod rejections;
mod tap;
mod unexpected;

/// The prefix of testharness.js's message for an unhandled rejection.
const REJECTION: &str = "Unhandled rejection";

/// Returns a file's judgement and subtest results. `of_process` is the judgement of the process,
/// ignoring subtests.
pub(super) fn judge(
    mut records: SubtestRecords,
    expected: &SubtestExpectation,
    exit: ProcessExit,
    of_process: Judgement,
) -> (Judgement, Option<SubtestResults>) {
    let is_exit_consistent = records.finish(exit);
    // A custom suite's other checks apply to the whole file, so report them as the harness's
    // result.
    let why = of_process.why.clone().unwrap_or_default();
    let of_process = match of_process.outcome {
        Outcome::Fail => {
            records.harness = Some((SubtestStatus::Error, why.message));
            PASS
        }
        Outcome::Skip => {
            records.skip_reason = Some(why.message);
            PASS
        }
        _ => of_process,
    };
    let process = of_process.outcome;
    if records.exceeds_limits {
        let why = "the file has more subtests than can be kept";
        return (because(Outcome::Fail, why), None);
    }
    if records.uses_braces {
        let why = "TAP with subtests in braces is not supported; use a flat reporter, such as vitest's tap-flat";
        return (because(Outcome::Fail, why), None);
    }
    if records.is_damaged {
        let why = "the output has a damaged record of a subtest";
        return (because(Outcome::Fail, why), None);
    }
    // A skip discards unfinished subtests, but does not hide earlier failures or missing subtests.
    let skip_reason = match process {
        Outcome::Pass => records.skip_reason.take(),
        _ => None,
    };
    let mut harness = None;
    if skip_reason.is_some() {
        records.subtests.retain(|subtest| !subtest.is_unfinished());
    } else if process == Outcome::Pass {
        harness = conclude_harness(&mut records, exit, is_exit_consistent, why.kind);
    }
    let mut subtests = SubtestResults {
        results: records.subtests,
        missing: Vec::new(),
        process,
    };
    subtests.results.extend(records.errors);
    subtests.results.extend(records.rejections);
    subtests.results.extend(harness);
    apply_rules(&mut subtests, &expected.rules);
    if let Some(reason) = skip_reason {
        subtests.missing.retain(|label| label != HARNESS_WORD);
        if explanation(&subtests).is_none() {
            return (because(Outcome::Skip, reason), None);
        }
        subtests
            .results
            .push(SubtestResult::new(None, SubtestStatus::Incomplete, reason));
    }

    let is_process_expected = process == Outcome::Pass || expected.process.contains(&process);
    let judgement = match explanation(&subtests) {
        Some(why) if is_process_expected => because(Outcome::Fail, why),
        None if process == Outcome::Pass => PASS,
        _ => with_progress(of_process, &subtests),
    };
    (judgement, Some(subtests))
}

/// Finalises the errors of a process that exited without crashing or timing out. Returns the
/// harness's result, unless the errors already cover it.
fn conclude_harness(
    records: &mut SubtestRecords,
    exit: ProcessExit,
    is_exit_consistent: bool,
    kind_of_error: FailureReasonKind,
) -> Option<SubtestResult> {
    let (status, message) = records.harness.take().unwrap_or_else(|| {
        let message = format!(
            "the runtime {} before the harness completed",
            exit.verb_phrase()
        );
        (SubtestStatus::Incomplete, message)
    });
    match status {
        // If the harness passed, it has already attributed these errors to the file's only subtest,
        // so do not report them twice.
        SubtestStatus::Pass => records.errors.clear(),
        // The driver already recorded the rejection reason, so this message is redundant.
        SubtestStatus::Error if message.starts_with(REJECTION) && !records.errors.is_empty() => {}
        SubtestStatus::Error => {
            records.add_error(FailureReason::new(kind_of_error, message.clone()));
        }
        _ => {}
    }
    if status != SubtestStatus::Incomplete {
        if !is_exit_consistent {
            // This message becomes the name of a result in users' expectation lists, so its
            // wording must stay stable.
            records.add_error(format!("the runtime ended with {exit} after the tests"));
        }
        if !records.errors.is_empty() || !records.rejections.is_empty() {
            return None;
        }
    }
    if records.subtests.is_empty() && status != SubtestStatus::PreconditionFailed {
        return Some(SubtestResult::new(None, SubtestStatus::Empty, message));
    }
    Some(SubtestResult::new(None, status, message))
}

/// Marks the results that the rules do not allow, and records the rules that matched no subtest.
fn apply_rules(subtests: &mut SubtestResults, rules: &[SubtestRule]) {
    let mut by_name: HashMap<Option<&str>, usize> = HashMap::new();
    let mut pattern_indices: Vec<usize> = Vec::new();
    for (index, rule) in rules.iter().enumerate() {
        if rule.is_pattern() {
            pattern_indices.retain(|earlier| rules[*earlier].pieces != rule.pieces);
            pattern_indices.push(index);
        } else {
            by_name.insert(rule.pieces.first().map(String::as_str), index);
        }
    }
    let mut is_matched = vec![false; rules.len()];
    for result in &mut subtests.results {
        let name = result.name.as_deref();
        let matching = pattern_indices
            .iter()
            .filter(|index| rules[**index].matches(name));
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
    let mut effective_indices: Vec<usize> = by_name.into_values().chain(pattern_indices).collect();
    effective_indices.sort_unstable();
    for index in effective_indices {
        if rules[index].must_match && !is_matched[index] {
            subtests.missing.push(rules[index].label());
        }
    }
}

/// Returns why a file fails, if any of its results is unexpected.
fn explanation(subtests: &SubtestResults) -> Option<String> {
    let all = unexpected_subtests(subtests);
    let first = all.first()?;
    Some(match all.len() - 1 {
        0 => first.to_string(),
        more => format!("{first} (and {more} more)"),
    })
}

/// Appends the subtest that the file had reached to the reason for a crash or timeout.
fn with_progress(mut judgement: Judgement, subtests: &SubtestResults) -> Judgement {
    let mut named = subtests.without_harness();
    let running = named.find(|subtest| subtest.status == SubtestStatus::Timeout);
    let preposition = if running.is_some() { "in" } else { "following" };
    if let Some(why) = &mut judgement.why
        && let Some(subtest) = running.or_else(|| subtests.without_harness().last())
    {
        let label = untrusted_text(subtest.label(), SHORT);
        why.append(&format!(" {preposition} the subtest {label}"));
    }
    judgement
}

#[cfg(test)]
mod tests {
    use flotilla_messages::{Judge, ProcessOutput};

    use super::*;

    /// Judges records such as `a:FAIL`, where `:PASS` is the harness, and `!:text` an error. Each
    /// rule has the form `a*b:FAIL,PASS`.
    fn judged(records: &str, rules: &[&str], expected: Outcome, timed_out: bool) -> String {
        let mut stdout = "Flotilla:Subtests:@\n".to_owned();
        let mut count = 0;
        for (name, status) in records
            .split(' ')
            .filter_map(|record| record.split_once(':'))
        {
            stdout.push_str(&match name {
                "" => format!("@\tharness\t{status}\t\"why\"\n"),
                "!" => format!("@\terror\t\"{status}\"\n"),
                name => format!("@\tsubtest\t\"{name}\"\n@\tstatus\t{count}\t{status}\t\"\"\t0\n"),
            });
            count += usize::from(!["", "!"].contains(&name));
        }
        let rule = |text: &&str| {
            let (name, words) = text.rsplit_once(':').unwrap();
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
        let output = ProcessOutput {
            timed_out,
            ..ProcessOutput::for_tests(&stdout, ProcessExit::Code(0))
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
                &["b:PASS", "harness: why:ERROR"],
                "FAIL \"b\" is listed",
            ),
            ("b:PASS :PASS", &["a*:FAIL"], "FAIL \"a\"* is listed"),
            ("ab:PASS ac:FAIL :PASS", &["ab:PASS", "a*:FAIL"], "PASS"),
            ("a:FAIL :ERROR", &["*:FAIL"], "FAIL harness is ERROR"),
            ("a:PASS :ERROR", &["harness: why:ERROR"], "PASS"),
            ("a:PASS :ERROR", &[":ERROR"], "FAIL harness is ERROR"),
            ("a:PASS !:why !:why :ERROR", &["harness: why:ERROR"], "PASS"),
            (
                "a:PASS !:old :ERROR",
                &["harness: old:ERROR"],
                "FAIL harness is ERROR: why",
            ),
            (
                "a:PASS !:new :PRECONDITION_FAILED",
                &[":PRECONDITION_FAILED"],
                "FAIL harness is ERROR: new",
            ),
            (":PRECONDITION_FAILED", &[":PRECONDITION_FAILED"], "PASS"),
            (
                "a:PASS !:old !:new :ERROR",
                &["harness: old:ERROR"],
                "FAIL harness is ERROR: new",
            ),
            (
                "a:PASS !:new :ERROR",
                &["harness: why:ERROR"],
                "FAIL harness is ERROR: new",
            ),
            (
                "a:PASS !:new",
                &[":INCOMPLETE"],
                "FAIL harness is ERROR: new",
            ),
            ("a:FAIL !:handled :PASS", &["a:FAIL"], "PASS"),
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
        let late = "TIMEOUT timed out following the subtest \"a\"";
        assert_eq!(timed_out("a:FAIL", Outcome::Pass), late);
        assert_eq!(timed_out("a:PASS", Outcome::Timeout), late);
        assert_eq!(timed_out("a:FAIL", Outcome::Timeout), "FAIL \"a\" is FAIL");
        let hanging = "a:PASS b:TIMEOUT c:NOTRUN";
        assert_eq!(
            timed_out(hanging, Outcome::Timeout),
            "FAIL \"b\" is TIMEOUT (and 1 more)"
        );
        assert!(timed_out(hanging, Outcome::Pass).ends_with("in the subtest \"b\""));
        let with_error = timed_out("a:PASS !:new", Outcome::Timeout);
        assert_eq!(with_error, "FAIL harness is ERROR: new");
    }
}
