//! Turns a test's output into a judgement: applies the rules common to all judges, then dispatches
//! to the specific one.

use std::borrow::Cow;

use flotilla_messages::judge::{
    END_MARK, HARNESS_LOADED, HarnessLoadMarker, Judge, Judgement, NodeJudge, OutputChecks,
};
use flotilla_messages::text_file::decode_text;
use flotilla_messages::{
    FailureReason, Outcome, ProcessExit, ProcessOutput, SubtestResults, TestCase,
};

use crate::allocations::AllocationJudge;
use crate::outcome::{PASS, because, exit_failure};
use crate::regexes::RegexCache;
use crate::subtests::{self, SubtestRecords};
use crate::test262::HostErrorPatterns;
use crate::text::{quoted, strip};
use crate::{
    checks, crash, exception, filecheck, grokdump, lines, node, template, test262, truncation,
};

/// Judges the output of a test, which may have to run several times.
pub struct OutputJudge<'a> {
    case: Option<&'a TestCase>,
    judge: &'a Judge,
    expected: &'a [u8],
    allocations: AllocationJudge,
    /// The subtest results, if the judge supports them. Set by judging; the caller should move them
    /// into the test's output.
    pub subtests: Option<Box<SubtestResults>>,
}

impl<'a> OutputJudge<'a> {
    /// Like [`Self::new`], but also applies the rule for tests that are
    /// [still slow](TestCase::is_still_slow) to subtests, and knows the command prefix.
    pub fn of_case(case: &'a TestCase, expected: Option<&'a [u8]>) -> Self {
        Self {
            case: Some(case),
            ..Self::new(&case.judge, expected)
        }
    }

    /// Prepares to judge a test. `expected` is the contents of the expected file, if the judge uses
    /// one.
    pub fn new(judge: &'a Judge, expected: Option<&'a [u8]>) -> Self {
        // A missing expected file is detected before the test starts, so `None` is not an error
        // here.
        let expected = expected.unwrap_or_default();
        Self {
            judge,
            expected,
            allocations: AllocationJudge::default(),
            subtests: None,
            case: None,
        }
    }

    /// Judges a finished run. Returns `None` if the test must run again ([`Judge::Allocations`]).
    pub fn judge(&mut self, output: &ProcessOutput, regexes: &RegexCache) -> Option<Judgement> {
        if let Judge::Allocations { required } = self.judge {
            return self.allocations.record_run(output, *required);
        }
        let as_failure = self.with_count_as_failure(output);
        let output = as_failure.as_ref().unwrap_or(output);
        let judgement = self.judge_streams(output, regexes);
        let judgement = self.with_alternatives(output, judgement, regexes);
        if judgement.is_too_long() || output.stdout.cut_bytes() > 0 {
            return Some(judgement);
        }
        Some(self.with_subtests(output, judgement))
    }

    /// Returns the output with exit code 1, if its own only looks like a shell's report of a signal. Test::More
    /// and mocha exit with their number of failures.
    fn with_count_as_failure(&self, output: &ProcessOutput) -> Option<ProcessOutput> {
        let (Judge::Checks(OutputChecks { tap: Some(_), .. }), ProcessExit::Code(code)) =
            (self.judge, output.exit)
        else {
            return None;
        };
        if !crash::CHILD_SIGNALLED.contains(&code) || output.stdout.cut_bytes() > 0 {
            return None;
        }
        let mut records = SubtestRecords::new(self.judge);
        records.read(&output.stdout.bytes);
        let failure = ProcessOutput {
            exit: ProcessExit::Code(1),
            ..output.clone()
        };
        let prefix = self.case.map_or(&[][..], |case| &case.prefix);
        let is_count = records.tap_failures_if_complete() == usize::try_from(code).ok();
        (is_count && !crash::is_crash(self.judge, prefix, &failure)).then_some(failure)
    }

    /// If `first` is a failure, returns the judgement of the first alternative set of checks that
    /// accepts the output. Otherwise returns `first`.
    fn with_alternatives(
        &self,
        output: &ProcessOutput,
        mut first: Judgement,
        regexes: &RegexCache,
    ) -> Judgement {
        let accepts =
            |judgement: &Judgement| matches!(judgement.outcome, Outcome::Pass | Outcome::Skip);
        if let Judge::Checks(checks) = self.judge
            && !accepts(&first)
        {
            for other in &checks.alternatives {
                let judge = Judge::Checks(other.clone());
                let mut alternative = OutputJudge::new(&judge, Some(self.expected));
                alternative.case = self.case;
                let judgement = alternative.judge(output, regexes);
                match judgement {
                    Some(judgement) if accepts(&judgement) => return judgement,
                    Some(judgement)
                        if judgement.is_too_long() && first.outcome == Outcome::Fail =>
                    {
                        first = judgement;
                    }
                    _ => {}
                }
            }
        }
        first
    }

    /// Combines the process's judgement with the subtest results, if the judge supports subtests.
    fn with_subtests(&mut self, output: &ProcessOutput, of_process: Judgement) -> Judgement {
        let Some(expected) = self.judge.subtests() else {
            return of_process;
        };
        let mut records = SubtestRecords::new(self.judge);
        records.read(&output.stdout.bytes);
        if records.checks_stderr {
            records.add_rejections(&output.stderr.text());
        }
        let mut expected = Cow::Borrowed(expected);
        // A crash leaves subtests unfinished too, so their lines must show where it happens.
        if of_process.outcome != Outcome::Crash
            && self.case.is_some_and(|case| case.is_still_slow(output))
        {
            expected.to_mut().allow_unfinished_to_pass();
        }
        let (judgement, results) = subtests::judge(records, &expected, output.exit, of_process);
        self.subtests = results.map(Box::new);
        judgement
    }

    fn judge_streams(&self, output: &ProcessOutput, regexes: &RegexCache) -> Judgement {
        // The order matters. A crash or timeout takes precedence over any output, even for a
        // negative test. A skipped test has not printed its expected output, so detect skips before
        // comparing.
        let prefix = self.case.map_or(&[][..], |case| &case.prefix);
        if crash::is_crash(self.judge, prefix, output) {
            return because(Outcome::Crash, output.exit.reason());
        }
        if output.timed_out {
            return because(Outcome::Timeout, output.timeout_reason());
        }
        if let Some(failure) = truncation::failure(self.judge, prefix, output) {
            return failure;
        }
        let stdout = &output.stdout.text();
        let stderr = &output.stderr.text();
        let skip_reason = match self.judge {
            Judge::Checks(checks) => checks::skip_reason(output, stdout, stderr, checks, regexes),
            Judge::Node(node) => node::skip_reason(node, output.exit, stdout),
            _ => None,
        };
        if let Some(reason) = skip_reason {
            return because(Outcome::Skip, reason);
        }
        let failure_with =
            |expected: &[u8]| failure(self.judge, expected, output, stdout, stderr, regexes);
        // Output is never decoded, but an editor may have added a byte order mark to the expected file.
        let failure =
            failure_with(self.expected).and_then(|why| match decode_text(self.expected) {
                text if text == self.expected => Some(why),
                text => failure_with(&text),
            });
        match (failure, reason_if_passes(self.judge)) {
            (None, None) | (Some(_), Some(_)) => PASS,
            (Some(why), None) => because(Outcome::Fail, why),
            (None, Some(why)) => because(Outcome::Fail, why),
        }
    }
}

/// If the test must fail, returns the reason to report when it passes instead.
fn reason_if_passes(judge: &Judge) -> Option<&'static str> {
    match judge {
        Judge::Exception { inverted: true, .. } | Judge::Phrases { inverted: true, .. } => {
            Some("it passed, but should fail (FAIL_PHASE_ONLY, or marked as negative)")
        }
        Judge::Node(NodeJudge { negative: true, .. }) => {
            Some("exited with code 0, but must fail (a known issue, or --expect-fail)")
        }
        _ => None,
    }
}

/// Judges one output. `expected` is the contents of the expected file, if the judge
/// uses one.
pub fn judge(judge: &Judge, output: &ProcessOutput, expected: Option<&[u8]>) -> Judgement {
    // `Judge::Allocations` needs a second output to compare with, so a single one passes.
    OutputJudge::new(judge, expected)
        .judge(output, &RegexCache::default())
        .unwrap_or(PASS)
}

/// Strips the markers and records that were printed only for the judge. Call this after judging.
pub fn strip_judge_markers(judge: &Judge, output: &mut ProcessOutput) {
    if let Judge::Subtests(_) = judge {
        subtests::remove_records(&mut output.stdout);
    }
    let Judge::Test262 {
        harness, marks_end, ..
    } = judge
    else {
        return;
    };
    if *harness != HarnessLoadMarker::Silent {
        test262::remove_mark(&mut output.stdout, HARNESS_LOADED);
    }
    if *marks_end {
        test262::remove_mark(&mut output.stdout, END_MARK);
    }
}

/// Returns the failure reason, if any. The caller inverts the result for negative tests.
fn failure(
    judge: &Judge,
    expected: &[u8],
    output: &ProcessOutput,
    stdout: &str,
    stderr: &str,
    regexes: &RegexCache,
) -> Option<FailureReason> {
    let exit = output.exit;
    let bytes = &output.stdout.bytes;
    match judge {
        Judge::ExitCode => exit_failure(exit),
        Judge::ZeroOrExitCodes(codes) => match exit {
            ProcessExit::Code(code) if codes.contains(&code) => None,
            _ => exit_failure(exit),
        },
        Judge::Template {
            fails,
            exit_code_counts,
            basename,
            rules,
        } => match template::wrong_exit(exit, *fails) {
            Some(why) if *exit_code_counts => Some(why),
            _ => template::failure(bytes, expected, basename, rules),
        },
        Judge::Lines(rules) if rules.blank_passes && exit.success() && strip(bytes).is_empty() => {
            None
        }
        Judge::Lines(rules) => match exit_failure(exit) {
            Some(why) if rules.exit_code_counts => Some(why),
            _ => lines::failure(bytes, expected, *rules),
        },
        Judge::FileCheck { fails, with_stderr } => {
            if let Some(why) = fails.and_then(|fails| template::wrong_exit(exit, fails)) {
                return Some(why);
            }
            if *with_stderr {
                filecheck::failure(&output.stdout.followed_by(&output.stderr).bytes, expected)
            } else {
                filecheck::failure(bytes, expected)
            }
        }
        Judge::Exception {
            expected,
            must_complete,
            ..
        } => exception::failure(exit, stdout, expected.as_deref(), *must_complete),
        Judge::Phrases {
            required,
            forbidden,
            ..
        } => phrase_failure(exit, stdout, required, forbidden),
        Judge::Checks(checks) => checks::failure(output, stdout, stderr, expected, checks, regexes),
        Judge::GrokDump => grokdump::failure(stdout, expected),
        Judge::PlausibleGrokDump => grokdump::implausibility(stdout),
        Judge::Test262 {
            asynchronous,
            negative,
            uncaught,
            harness,
            marks_end,
            ..
        } => {
            let proof = test262::CompletionProof {
                end_mark: *marks_end,
                async_message: *asynchronous,
            };
            let host = HostErrorPatterns { uncaught, regexes };
            test262::failure(
                exit,
                stdout,
                stderr,
                proof,
                negative.as_ref(),
                host,
                *harness,
            )
        }
        Judge::Node(node) => node::failure(node, output, stdout, expected),
        // These are judged separately: by their subtests, or against the output of other runs.
        Judge::Subtests(_) | Judge::Allocations { .. } => None,
    }
}

/// Checks stdout for required and forbidden strings (V8 5.4 `test/promises-aplus/testcfg.py`).
fn phrase_failure(
    exit: ProcessExit,
    stdout: &str,
    required: &[String],
    forbidden: &[String],
) -> Option<FailureReason> {
    if let Some(why) = exit_failure(exit) {
        return Some(why);
    }
    for phrase in required {
        if !stdout.contains(phrase) {
            return Some(format!("the output lacks {}", quoted(phrase)).into());
        }
    }
    for phrase in forbidden {
        if stdout.contains(phrase) {
            return Some(format!("the output says {}", quoted(phrase)).into());
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use flotilla_messages::{
        ExitRule, LineComparisonRules, OutputChecks, OutputTemplateRules, ProcessExit,
        SubtestExpectation, SubtestRule, SubtestStatus,
    };

    use super::*;

    #[test]
    fn filecheck_does_not_look_at_the_exit_code() {
        let outcome = |exit| {
            judge(
                &Judge::FileCheck {
                    fails: None,
                    with_stderr: false,
                },
                &ProcessOutput::for_tests("a\n", exit),
                Some(b"// CHECK: a\n"),
            )
            .outcome
        };
        assert_eq!(outcome(ProcessExit::Code(1)), Outcome::Pass);
        assert_eq!(outcome(ProcessExit::Signal(11)), Outcome::Crash);
        let other = judge(
            &Judge::FileCheck {
                fails: None,
                with_stderr: false,
            },
            &ProcessOutput::for_tests("b\n", ProcessExit::Code(0)),
            Some(b"// CHECK: a\n"),
        );
        assert_eq!(other.outcome, Outcome::Fail);
        assert!(
            other
                .explanation()
                .is_some_and(|why| why.starts_with("CHECK in line 1 of the test found no"))
        );
    }

    fn outcome(judge_: &Judge, output: &ProcessOutput) -> Outcome {
        judge(judge_, output, None).outcome
    }

    #[test]
    fn exit_codes_signals_and_deadlines() {
        let by_code = Judge::ExitCode;
        assert_eq!(
            outcome(
                &by_code,
                &ProcessOutput::for_tests("", ProcessExit::Code(0))
            ),
            Outcome::Pass
        );
        assert_eq!(
            outcome(
                &by_code,
                &ProcessOutput::for_tests("", ProcessExit::Code(1))
            ),
            Outcome::Fail
        );
        assert_eq!(
            outcome(
                &by_code,
                &ProcessOutput::for_tests("", ProcessExit::Signal(11))
            ),
            Outcome::Crash
        );
        assert_eq!(
            outcome(
                &by_code,
                &ProcessOutput::for_tests("", ProcessExit::Signal(6))
            ),
            Outcome::Fail
        );
        let mut late = ProcessOutput::for_tests("", ProcessExit::Signal(9));
        late.timed_out = true;
        assert_eq!(outcome(&by_code, &late), Outcome::Timeout);
    }

    #[test]
    fn a_reverse_subtest_passes_when_the_plain_one_fails() {
        let reverse = Judge::Exception {
            expected: Some("SyntaxError".into()),
            inverted: true,
            must_complete: false,
        };
        assert_eq!(
            outcome(
                &reverse,
                &ProcessOutput::for_tests("", ProcessExit::Code(0))
            ),
            Outcome::Pass
        );
        let right_phase =
            ProcessOutput::for_tests("a.js:1: SyntaxError: x\n", ProcessExit::Code(0));
        assert_eq!(outcome(&reverse, &right_phase), Outcome::Fail);
    }

    #[test]
    fn old_line_judges_do_not_look_at_the_exit_code() {
        let output = ProcessOutput::for_tests("a\n", ProcessExit::Code(1));
        let lines = |exit_code_counts| {
            Judge::Lines(LineComparisonRules {
                comments: false,
                exit_code_counts,
                skip_linker_warnings: true,
                skip_triple_hash_lines: true,
                skip_unknown_flags: false,
                skip_banners: false,
                every_block: false,
                blank_passes: false,
            })
        };
        assert_eq!(
            judge(&lines(true), &output, Some(b"a\n")).outcome,
            Outcome::Fail
        );
        assert_eq!(
            judge(&lines(false), &output, Some(b"a\n")).outcome,
            Outcome::Pass
        );
    }

    #[test]
    fn blank_output_passes_where_it_says_that_flags_contradict_each_other() {
        let lines = |blank_passes| {
            Judge::Lines(LineComparisonRules {
                comments: true,
                exit_code_counts: true,
                skip_linker_warnings: true,
                skip_triple_hash_lines: true,
                skip_unknown_flags: false,
                skip_banners: false,
                every_block: false,
                blank_passes,
            })
        };
        let outcome = |blank_passes, stdout, code| {
            judge(
                &lines(blank_passes),
                &ProcessOutput::for_tests(stdout, ProcessExit::Code(code)),
                Some(b"a\n"),
            )
            .outcome
        };
        assert_eq!(outcome(true, " \n\n", 0), Outcome::Pass);
        assert_eq!(outcome(true, "", 1), Outcome::Fail);
        assert_eq!(outcome(true, "b\n", 0), Outcome::Fail);
        assert_eq!(outcome(false, "", 0), Outcome::Fail);
    }

    #[test]
    fn a_matching_message_with_the_wrong_exit_code_only_passes_in_old_checkouts() {
        let output = ProcessOutput::for_tests("a\n", ProcessExit::Code(0));
        for (exit_code_counts, expected) in [(true, Outcome::Fail), (false, Outcome::Pass)] {
            let template = Judge::Template {
                fails: true,
                basename: "a.js".into(),
                exit_code_counts,
                rules: OutputTemplateRules::default(),
            };
            assert_eq!(judge(&template, &output, Some(b"a\n")).outcome, expected);
        }
    }

    #[test]
    fn a_test_passes_if_any_set_of_checks_accepts_it() {
        let exits_with = |code| OutputChecks {
            exit: ExitRule::Code(code),
            ..OutputChecks::default()
        };
        let either = Judge::Checks(OutputChecks {
            alternatives: vec![exits_with(3)],
            ..exits_with(0)
        });
        for (code, expected) in [(0, Outcome::Pass), (3, Outcome::Pass), (1, Outcome::Fail)] {
            assert_eq!(
                outcome(
                    &either,
                    &ProcessOutput::for_tests("", ProcessExit::Code(code))
                ),
                expected,
                "{code}"
            );
        }
    }

    #[test]
    fn a_subtest_that_is_listed_as_timing_out_may_only_pass_in_a_slow_run_without_a_crash() {
        let rule = SubtestRule {
            pieces: vec!["a".into()],
            statuses: vec![SubtestStatus::Timeout],
            must_match: true,
        };
        let mut case = TestCase::for_tests("a");
        case.expectation.has_listed_timeout = true;
        case.judge = Judge::Subtests(SubtestExpectation {
            rules: vec![rule],
            process: vec![Outcome::Pass, Outcome::Crash],
        });
        let records = "Flotilla:Subtests:@\n@\tsubtest\t\"a\"\n\
                       @\tstatus\t0\tPASS\t\"\"\t0\n@\tharness\tPASS\t\"\"\n";
        for (duration, exit, expected) in [
            (case.timeout, ProcessExit::Code(0), Outcome::Pass),
            (Duration::ZERO, ProcessExit::Code(0), Outcome::Fail),
            (case.timeout, ProcessExit::Signal(11), Outcome::Fail),
        ] {
            let output = ProcessOutput {
                duration,
                ..ProcessOutput::for_tests(records, exit)
            };
            let judgement =
                OutputJudge::of_case(&case, None).judge(&output, &RegexCache::default());
            assert_eq!(judgement.unwrap().outcome, expected, "{duration:?} {exit}");
        }
    }

    #[test]
    fn some_other_exit_codes_may_pass_too() {
        let fuzzer = Judge::ZeroOrExitCodes(vec![255]);
        for (exit, expected) in [
            (ProcessExit::Code(0), Outcome::Pass),
            (ProcessExit::Code(255), Outcome::Pass),
            (ProcessExit::Code(1), Outcome::Fail),
            (ProcessExit::Signal(11), Outcome::Crash),
        ] {
            assert_eq!(
                outcome(&fuzzer, &ProcessOutput::for_tests("", exit)),
                expected,
                "{exit}"
            );
        }
    }

    #[test]
    fn what_is_said_decides() {
        let why = |stdout: &str, code| {
            let required = ["All run.".into()];
            let forbidden = ["FAIL:".into()];
            phrase_failure(ProcessExit::Code(code), stdout, &required, &forbidden)
                .map(|why| why.message)
        };
        assert_eq!(why("x\nAll run.\n", 0), None);
        assert_eq!(why("x\n", 0).unwrap(), "the output lacks \"All run.\"");
        assert_eq!(
            why("FAIL: x\nAll run.", 0).unwrap(),
            "the output says \"FAIL:\""
        );
        assert!(why("All run.", 1).is_some());
    }
}
