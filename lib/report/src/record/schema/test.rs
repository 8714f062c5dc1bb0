//! The log lines for tests and peers: where a test is scheduled, how it is run, and its result.

use std::time::Duration;

use flotilla_messages::case::{BUILTIN, COMPILED, ExpectationListContext, HARNESS};
use flotilla_messages::{
    BaselineComparison, CapturedStream, ChangedInputs, CommandArg, CrossCheck, CrossCheckFinding,
    FailureDiagnosis, FailureReason, FailureReasonKind, FileRecipe, FlakyAnnotation, LeakedProcess,
    OutputDiff, OutputStream, OverheadTimes, PeerRole, PeerRoleChange, ProcessExit, ProcessOutput,
    ProcessSetup, RecipePart, RunningTest, SourceExcerpt, SourceLine, StackTraces, SubtestResult,
    SubtestResults, SubtestStatus, TestCase, TestExpectation, TestLabels, TestName, TestPlacement,
    TestProgram, TestReport,
};

use super::{
    OpenEnumValue, TestForm, TestKey, bounded, each, nanos, os_string, outcome_of, outcome_word,
    outcome_words, outcomes_of, peer_of, place_of, text_of, time_of, unix_micros,
};

forms! {
    /// An event with no fields besides the time and the counts.
    struct EmptyForm {}

    /// Where a test was scheduled.
    struct PlacedForm {
        /// The test's key.
        key: TestKey,
        /// The test's name.
        test: TestForm,
        /// The 1-based attempt number.
        attempt: u32,
    } optional {
        /// The peer that the test is assigned to.
        peer: Option<String>,
    }

    /// A test that started.
    struct StartedForm {
        /// The test's key.
        key: TestKey,
        /// The test's name.
        test: TestForm,
        /// The test's timeout.
        timeout_ns: u64,
    } optional {
        /// The peer that runs the test.
        peer: Option<String>,
    }

    /// A test that is slow.
    struct SlowForm {
        /// The test's name.
        test: TestForm,
        /// When the test started, relative to the start of the run.
        since_ns: u64,
        /// The test's timeout.
        timeout_ns: u64,
    } optional {
        /// The peer that runs the test.
        peer: Option<String>,
    }

    /// A transfer of inputs.
    struct SendingForm {
        /// The receiving peer.
        peer: String,
        /// The size of the files sent so far.
        sent_bytes: u64,
        /// The size of the files that the peer has requested so far.
        total_bytes: u64,
    }

    /// A peer's status in the run.
    struct PeerForm {
        /// The peer's name.
        peer: String,
        /// `idle` (not used for now), `asked`, `joined` or `out`.
        role: OpenEnumValue,
    } optional {
        /// For `joined`, the number of bytes sent to the peer.
        sent_bytes: u64,
        /// For `joined`, the most tests that the peer runs at once.
        slots: Option<usize>,
        /// Why the peer is not running tests.
        reason: String,
    }

    /// A human-readable message.
    struct NoticeForm {
        /// The message.
        text: String,
    }
}

impl PlacedForm {
    /// Converts the placement of the test with this name.
    pub fn new(placement: TestPlacement, name: TestName) -> Self {
        Self {
            key: placement.test.into(),
            test: name.into(),
            attempt: placement.attempt,
            peer: peer_of(placement.place),
        }
    }

    /// Converts back.
    pub fn into_placement(self) -> TestPlacement {
        TestPlacement {
            test: self.key.into(),
            place: place_of(self.peer),
            attempt: self.attempt,
        }
    }
}

convert! {
    RunningTest, SlowForm {} converted {
        name => test: Into::into, Into::into;
        place => peer: peer_of, place_of;
        since => since_ns: nanos, Duration::from_nanos;
        timeout => timeout_ns: nanos, Duration::from_nanos;
    }
}

impl From<PeerRoleChange> for PeerForm {
    fn from(PeerRoleChange { peer, role }: PeerRoleChange) -> Self {
        let plain = |role: &'static str| Self {
            peer,
            role: role.into(),
            ..Self::default()
        };
        match role {
            PeerRole::Asked => plain("asked"),
            PeerRole::Joined { sent, slots } => Self {
                sent_bytes: sent,
                slots,
                ..plain("joined")
            },
            PeerRole::Idle { reason } => Self {
                reason,
                ..plain("idle")
            },
            PeerRole::Out { reason } => Self {
                reason,
                ..plain("out")
            },
        }
    }
}

impl PeerForm {
    /// Converts back. Returns `None` if `role` is unknown.
    pub fn into_update(self) -> Option<PeerRoleChange> {
        let role = match &*self.role {
            "asked" => PeerRole::Asked,
            "joined" => PeerRole::Joined {
                sent: bounded(self.sent_bytes),
                slots: self.slots,
            },
            "idle" => PeerRole::Idle {
                reason: self.reason,
            },
            "out" => PeerRole::Out {
                reason: self.reason,
            },
            _ => return None,
        };
        Some(PeerRoleChange {
            peer: self.peer,
            role,
        })
    }
}

forms! {
    /// The result of one attempt of a test.
    struct ResultForm {
        /// The test's key.
        key: TestKey,
        /// The test's name.
        test: TestForm,
        /// The test's ID, which is stable across runs.
        id: String,
        /// `pass`, `fail`, `crash`, `timeout` or `skip`.
        outcome: OpenEnumValue,
        /// Whether the outcome was expected.
        as_expected: bool,
        /// The 1-based attempt number.
        attempt: u32,
    } optional {
        /// Whether the test was flaky and this fails the run.
        fails_as_flaky: bool,
        /// Whether an attempt that counts ran on a peer, although the run checks such results and its own
        /// machine can run the test. A list then only gains the failures that this machine saw too.
        checkable: bool,
        /// The peer that ran the test.
        peer: Option<String>,
        /// Why the test did not pass.
        reason: Option<ReasonForm>,
        /// How the output differs from the expected output.
        difference: Option<DiffForm>,
        /// The test case, unless it could not be created.
        case: Option<CaseForm>,
        /// The result of the test's process, if one was started.
        process: Option<ProcessForm>,
        /// How long the test was queued on the machine that ran it.
        queued_ns: u64,
        /// On a peer, the rest of the time from the lease to the result.
        transfer_ns: u64,
        /// The peer on which the outcome was unexpected, if it was as expected locally.
        differs_on: Option<String>,
        /// What the cross-check of a peer's result showed: `reproduced`, `flaky`, `overruled`,
        /// `disputed`, `unconfirmed`, `not_checked` or `inputs_changed`.
        cross_check: Option<OpenEnumValue>,
        /// The attempts of the cross-check that do not affect the result.
        uncounted: Vec<ResultForm>,
        /// The test's files that changed after the run started.
        changed_files: Vec<String>,
        /// The test's source file, if a peer ran an outdated version of it.
        changed_source: Option<String>,
        /// The test's labels, in a test262 checkout.
        labels: Option<LabelsForm>,
        /// In a merged run, the position in `origins` of the run that had the test.
        origin: Option<usize>,
        /// The earlier valid attempts. If there are any and this attempt is as expected, the test
        /// is flaky.
        earlier: Vec<ResultForm>,
    }

    /// The result of a test's process.
    struct ProcessForm {
        /// How long the process ran.
        duration_ns: u64,
    } optional {
        /// The exit code, unless the process was terminated by a signal.
        exit_code: Option<u32>,
        /// The signal that terminated the process.
        signal: Option<i32>,
        /// Whether the process was killed at its timeout or its memory limit.
        timed_out: bool,
        /// The memory limit in bytes, if that is why the process was killed.
        exceeded_memory_limit: Option<u64>,
        /// When the process started, in microseconds since the Unix epoch. Not available for peers.
        started_us: Option<u64>,
        /// The standard output. If the first attempt had the expected result, it is only included
        /// when the run displays it.
        stdout: StreamForm,
        /// The standard error, under the same conditions as `stdout`.
        stderr: StreamForm,
        /// The processes that the test leaked.
        left_behind: Vec<LeftBehindForm>,
        /// Whether the result came from an action cache, and was produced by an earlier run.
        cached: bool,
        /// Whether the result came from a warm engine.
        warm: bool,
        /// The subtest results, if the suite has subtests.
        subtests: Option<SubtestsForm>,
        /// For an unexpected failure, the source around the line that the reason refers to.
        source: Option<SourceForm>,
        /// Where the process crashed or hung (`--stacks`).
        stacks: Option<StacksForm>,
        /// How the failure compares with `--baseline`: `new`, `already_failing`, `tolerated` (by
        /// `--baseline-ok`) or `flaky`. If it was not compared, the reason: `not_started`,
        /// `unknown` or `unaccepted`.
        baseline: Option<OpenEnumValue>,
    }

    /// The subtests of a Web Platform Tests file.
    struct SubtestsForm {
        /// The subtests in creation order, followed by the harness's errors or result.
        results: Vec<SubtestForm>,
        /// The outcome of the process alone: `pass`, `crash` or `timeout`.
        process: OpenEnumValue,
    } optional {
        /// The subtests that appear in an expectation list but did not finish, as written in the
        /// list.
        missing: Vec<String>,
    }

    /// The result of a subtest, or of the harness.
    struct SubtestForm {
        /// `PASS`, `FAIL`, `TIMEOUT`, `NOTRUN` or `PRECONDITION_FAILED`. For the harness, also
        /// `ERROR`, `INCOMPLETE` or `EMPTY`.
        status: String,
        /// Whether the expectation lists allow this status.
        as_expected: bool,
    } optional {
        /// The subtest's name. The harness has none, but each of its errors is named `harness:
        /// CAUSE`.
        name: Option<String>,
        /// Why the subtest did not pass.
        message: String,
        /// The line in the test file at which the subtest failed.
        line: Option<usize>,
    }

    /// An excerpt from a source file.
    struct SourceForm {
        /// The 1-based number of the first line.
        first_line: usize,
        /// The lines.
        text: String,
    }

    /// The stacks of a crash or a hang.
    struct StacksForm {
        /// A human-readable list of processes and frames, or the reason why there are none.
        text: String,
        /// Whether a debugger provided frames.
        has_frames: bool,
    }

    /// Why a test did not pass.
    struct ReasonForm {
        /// The failing assertion or error. Otherwise the judge's explanation, or why the test could
        /// not run.
        message: String,
    } optional {
        /// `bare_exit` (only the exit status is known), `exit`, `output_differs`, `error_in_diff`,
        /// `uncaught` or `too_long`. Omitted for other reasons.
        #[cfg_attr(feature = "schemas", schemars(with = "String"))]
        kind: FailureReasonKind,
        /// The file of the assertion or error, relative to the root if it is inside it.
        file: Option<String>,
        /// The 1-based line in that file.
        line: Option<usize>,
    }

    /// How a stream differs from the expected output.
    struct DiffForm {
        /// The file with the expected output.
        file: String,
        /// The hunks of a unified diff.
        hunks: String,
    } optional {
        /// Whether the stream is standard error.
        is_stderr: bool,
        /// Whether the expected output is in comments or a record. `file` is then the test.
        is_inline: bool,
    }

    /// The captured output of a process.
    struct StreamForm {
        /// The output, or its first part if it was truncated.
        text: String,
    } optional {
        /// The number of bytes omitted.
        cut_bytes: u64,
        /// The output after the omitted part.
        tail: String,
    }

    /// A process that outlived its test.
    struct LeftBehindForm {
        /// The name of its program.
        name: String,
        /// The process ID.
        pid: u32,
    }

    /// The labels of a test262 test.
    struct LabelsForm {
        /// The first two directories in the test's path.
        area: String,
    } optional {
        /// The features that the test requires.
        features: Vec<String>,
        /// The test's section of the specification.
        esid: Option<String>,
        /// The test's section of the fifth edition.
        es5id: Option<String>,
        /// The test's section of the sixth edition.
        es6id: Option<String>,
        /// Whether the test expects an error.
        is_negative: bool,
    }
}

impl From<FailureReason> for ReasonForm {
    fn from(
        FailureReason {
            kind,
            place,
            message,
        }: FailureReason,
    ) -> Self {
        let (file, line) = place.map(|place| (place.file, place.line)).unzip();
        Self {
            message,
            kind,
            file,
            line,
        }
    }
}

impl From<ReasonForm> for FailureReason {
    fn from(
        ReasonForm {
            message,
            kind,
            file,
            line,
        }: ReasonForm,
    ) -> Self {
        let place = file.zip(line).map(|(file, line)| SourceLine { file, line });
        Self {
            kind,
            place,
            message,
        }
    }
}

convert! {
    OutputDiff, DiffForm { file, hunks, is_inline } converted {
        stream => is_stderr: |stream| stream == OutputStream::Stderr, stream_of;
    }
}

fn stream_of(is_stderr: bool) -> OutputStream {
    if is_stderr {
        OutputStream::Stderr
    } else {
        OutputStream::Stdout
    }
}

impl From<TestReport> for ResultForm {
    fn from(report: TestReport) -> Self {
        let differs_on = report.differs_on().map(String::from);
        let TestReport {
            test,
            name,
            id,
            outcome,
            as_expected,
            fails_as_flaky,
            is_checkable,
            why,
            difference,
            case,
            output,
            place,
            attempt,
            times,
            cross_check,
            changed,
            earlier,
        } = report;
        let OverheadTimes { queued, transfer } = times;
        let ChangedInputs {
            files: changed_files,
            source: changed_source,
        } = changed;
        Self {
            key: test.into(),
            test: name.into(),
            id,
            outcome: outcome_word(outcome),
            as_expected,
            fails_as_flaky,
            checkable: is_checkable,
            attempt,
            peer: peer_of(place),
            reason: why.map(Into::into),
            difference: difference.map(Into::into),
            case: case.map(Into::into),
            process: output.map(Into::into),
            queued_ns: nanos(queued),
            transfer_ns: nanos(transfer),
            differs_on,
            origin: None,
            cross_check: cross_check
                .as_ref()
                .map(|check| check.finding.word().into()),
            uncounted: cross_check
                .map(|check| each(check.uncounted))
                .unwrap_or_default(),
            changed_files,
            changed_source,
            labels: None,
            earlier: each(earlier),
        }
    }
}

impl From<ResultForm> for TestReport {
    fn from(form: ResultForm) -> Self {
        let name = TestName::from(form.test);
        let finding = CrossCheckFinding::ALL
            .into_iter()
            .find(|finding| form.cross_check.as_deref() == Some(finding.word()));
        let [queued, transfer] = [form.queued_ns, form.transfer_ns].map(Duration::from_nanos);
        Self {
            case: form
                .case
                .map(|case| case.into_case(name.clone(), form.id.clone())),
            test: form.key.into(),
            name,
            id: form.id,
            outcome: outcome_of(&form.outcome),
            as_expected: form.as_expected,
            fails_as_flaky: form.fails_as_flaky,
            is_checkable: form.checkable,
            why: form.reason.map(Into::into),
            difference: form.difference.map(Into::into),
            output: form.process.map(Into::into),
            place: place_of(form.peer),
            attempt: form.attempt,
            times: OverheadTimes { queued, transfer },
            cross_check: finding.map(|finding| CrossCheck {
                finding,
                uncounted: each(form.uncounted),
            }),
            changed: ChangedInputs {
                files: form.changed_files,
                source: form.changed_source,
            },
            earlier: each(form.earlier),
        }
    }
}

impl From<ProcessOutput> for ProcessForm {
    fn from(output: ProcessOutput) -> Self {
        let ProcessOutput {
            exit,
            timed_out,
            exceeded_memory_limit,
            stdout,
            stderr,
            duration,
            left_behind,
            started,
            cached,
            warm,
            // Only the judge needs it, and a replay doesn't judge.
            google_test: _,
            subtests,
            diagnosis,
        } = output;
        let FailureDiagnosis {
            source,
            stacks,
            baseline,
            // Already reported as a notice.
            warm_doubt: _,
            // The result is marked as unexpected.
            lacks_known_message: _,
        } = diagnosis.map(|boxed| *boxed).unwrap_or_default();
        let (exit_code, signal) = match exit {
            ProcessExit::Code(code) => (Some(code.cast_unsigned()), None),
            ProcessExit::Signal(signal) => (None, Some(signal)),
        };

        Self {
            duration_ns: nanos(duration),
            exit_code,
            signal,
            timed_out,
            exceeded_memory_limit,
            started_us: started.map(unix_micros),
            stdout: stdout.into(),
            stderr: stderr.into(),
            left_behind: each(left_behind),
            cached,
            warm,
            subtests: subtests.map(|subtests| (*subtests).into()),
            source: source.map(Into::into),
            stacks: stacks.map(Into::into),
            baseline: baseline.map(|it| it.word().into()),
        }
    }
}

impl From<ProcessForm> for ProcessOutput {
    fn from(form: ProcessForm) -> Self {
        let diagnosis = FailureDiagnosis {
            source: form.source.map(Into::into),
            stacks: form.stacks.map(Into::into),
            baseline: form
                .baseline
                .and_then(|word| BaselineComparison::from_word(&word)),
            ..FailureDiagnosis::default()
        };
        Self {
            exit: form.exit_code.map_or(
                ProcessExit::Signal(form.signal.unwrap_or(0).max(0)),
                |code| ProcessExit::Code(code.cast_signed()),
            ),
            timed_out: form.timed_out,
            exceeded_memory_limit: form.exceeded_memory_limit,
            stdout: form.stdout.into(),
            stderr: form.stderr.into(),
            duration: Duration::from_nanos(form.duration_ns),
            left_behind: each(form.left_behind),
            cached: form.cached,
            warm: form.warm,
            google_test: None,
            subtests: form.subtests.map(|subtests| Box::new(subtests.into())),
            started: form.started_us.map(time_of),
            diagnosis: (diagnosis != FailureDiagnosis::default()).then(|| Box::new(diagnosis)),
        }
    }
}

convert! {
    SubtestResults, SubtestsForm { missing } converted {
        results => results: each, each;
        process => process: outcome_word, outcome_of;
    }
}

convert! {
    SubtestResult, SubtestForm { name, message, line, as_expected } converted {
        status => status: |status: SubtestStatus| status.to_string(), status_of;
    }
}

/// An unknown status is treated as a failure.
fn status_of(word: impl AsRef<str>) -> SubtestStatus {
    SubtestStatus::named(word.as_ref()).unwrap_or(SubtestStatus::Fail)
}

impl From<CapturedStream> for StreamForm {
    fn from(captured: CapturedStream) -> Self {
        let (head, tail) = captured.parts();
        let [text, tail] = [head, tail].map(|part| text_of(flotilla_os::os_string(part)));
        Self {
            text,
            cut_bytes: captured.cut_bytes(),
            tail,
        }
    }
}

impl From<StreamForm> for CapturedStream {
    fn from(
        StreamForm {
            text,
            cut_bytes,
            tail,
        }: StreamForm,
    ) -> Self {
        let [mut bytes, tail] = [text, tail].map(|part| os_string(&part).into_encoded_bytes());
        bytes.extend_from_slice(&tail);
        Self {
            total: cut_bytes.saturating_add(bytes.len() as u64),
            bytes,
            tail: tail.len(),
        }
    }
}

convert!(
    TestLabels,
    LabelsForm {
        area,
        features,
        esid,
        es5id,
        es6id,
        is_negative
    }
);
convert!(SourceExcerpt, SourceForm { first_line, text });
convert!(StackTraces, StacksForm { text, has_frames });
convert!(LeakedProcess, LeftBehindForm { name, pid });

forms! {
    /// How a test is run, and what is expected of it.
    struct CaseForm {
        /// The command, with paths relative to the root.
        argv: Vec<String>,
        /// The expected outcomes.
        outcomes: Vec<OpenEnumValue>,
        /// The timeout.
        timeout_ns: u64,
    } optional {
        /// The indexes of the `argv` arguments that are paths under the root, in ascending order.
        paths: Vec<usize>,
        /// Such paths embedded in other arguments, in ascending order: the argument's index, and
        /// the path's start and end byte offsets.
        embedded_paths: Vec<(usize, usize, usize)>,
        /// Whether `paths` were passed to the test as relative rather than absolute paths.
        relative_paths: bool,
        /// Whether a run on Windows spells the paths in the arguments with `/`.
        slashed_paths: bool,
        /// The number of arguments before the program (`--command-prefix`).
        prefix_words: usize,
        /// Whether the program is the built-in shell, which takes up two arguments.
        builtin: bool,
        /// The test's source file, if the placeholders `%{compiled}` and `%{compiled-harness}`
        /// refer to files generated from it.
        compiled_from: Option<String>,
        /// Where the first of these files was saved, if the test failed.
        compiled_file: Option<String>,
        /// The environment variables that the project sets for the test, as `NAME=value`.
        env: Vec<String>,
        /// The environment variables that the project unsets.
        unset_env: Vec<String>,
        /// The rule that expects these outcomes.
        rule: Option<String>,
        /// An unrecognized rule that may apply.
        doubt: Option<String>,
        /// Whether the test is marked SLOW.
        slow: bool,
        /// Whether the test is marked HEAVY.
        heavy: bool,
        /// The test's group.
        group: Option<String>,
        /// The number of reruns configured for this test.
        retries: Option<u32>,
        /// Whether only one such test runs at a time in a network namespace.
        serial: bool,
        /// Whether the test is marked FLAKY.
        marked_flaky: bool,
        /// The outcomes that are only tolerated because the test is marked FLAKY.
        tolerated: Vec<OpenEnumValue>,
        /// Whether the command depends on something that only `runner` provides, such as its input
        /// or a fresh directory.
        needs_runner: bool,
        /// The command's working directory, if that is not the root. It may be relative to the root.
        cwd: Option<String>,
        /// The flags of the test's variant.
        variant_flags: Vec<String>,
        /// The random seed passed to the test.
        random_seed: Option<i64>,
        /// What `runs replay --write-expectations` needs to know about the test.
        list_context: ListContextForm,
        /// The test's source file, in a project's own suites.
        source: Option<String>,
    }

    /// How plain lists refer to a test, and what other sources expect of it.
    struct ListContextForm {} optional {
        /// The mode, unless it is `sloppy`.
        mode: Option<String>,
        /// The test's other modes.
        other_modes: Vec<String>,
        /// The test's variants, unless it has all of the project's.
        variants: Vec<String>,
        /// The test's file, in Node's suites.
        file: Option<String>,
        /// Whether a test in another file has the same name.
        shares_name: bool,
        /// Whether the test is judged by its subtests.
        has_subtests: bool,
        /// The outcomes that would be expected without any plain list, unless that is `pass`.
        inherited: Vec<OpenEnumValue>,
        /// The number of plain lists that the source of `inherited` overrides.
        overridden_lists: usize,
        /// Whether that source records the failure's message.
        inherits_message: bool,
        /// The variants in which `inherited` may differ.
        special_variants: Vec<String>,
        /// The index of the last plain list with outcomes for the test.
        deciding_list: usize,
        /// Whether an update warns if the test could time out on a slower machine.
        warns_if_slow: bool,
        /// Whether the suite has a timeout of its own.
        has_suite_timeout: bool,
        /// Whether a table or a record gives the test a timeout.
        has_fixed_timeout: bool,
        /// The file that `inherited` comes from, if it expects a failure.
        inherited_from: Option<String>,
    }
}

convert! {
    ExpectationListContext, ListContextForm {
        mode,
        other_modes,
        variants,
        file,
        shares_name,
        has_subtests,
        overridden_lists,
        inherits_message,
        special_variants,
        deciding_list,
        warns_if_slow,
        has_suite_timeout,
        has_fixed_timeout,
        inherited_from,
    } converted {
        inherited => inherited: outcome_words, outcomes_of;
    }
}

impl From<TestCase> for CaseForm {
    fn from(case: TestCase) -> Self {
        let TestCase {
            has_fork_server: _,
            is_forkable: _,
            name: _,
            id: _,
            memory_limit: _,
            term_grace: _,
            judge: _,
            expected_file: _,
            setup: _,
            process,
            warm: _,
            service: _,
            update: _,
            source,
            reason_patterns: _,
            earlier_attempts: _,
            uses_extra_slot: _,
            retires_engines: _,
            records_local_failures: _,
            passes_on_any_error: _,
            serial,
            marked_flaky,
            prefix,
            program,
            args,
            relative_paths,
            slashed_paths,
            recipe,
            env,
            unset_env,
            timeout,
            expectation,
            slow,
            heavy,
            group,
            retries,
            variant_flags,
            random_seed,
        } = case;
        let TestExpectation {
            outcomes,
            reason: rule,
            doubt,
            // The rule quotes it.
            message: _,
            // The verdict has taken it into account.
            has_listed_timeout: _,
            list_context,
        } = expectation;
        let mut form = Self {
            prefix_words: prefix.len(),
            source: source.map(|file| file.relative()),
            list_context: (*list_context).into(),
            argv: prefix,
            relative_paths,
            slashed_paths,
            outcomes: outcome_words(outcomes),
            timeout_ns: nanos(timeout),
            serial,
            marked_flaky: marked_flaky.is_some(),
            tolerated: marked_flaky.map_or(Vec::new(), |flaky| outcome_words(flaky.tolerated)),
            cwd: process
                .as_ref()
                .and_then(|process| Some(process.dir.as_ref()?.relative())),
            needs_runner: process.is_some_and(|process| process.needs_runner()),
            builtin: program == TestProgram::Builtin,
            compiled_from: recipe.map(|recipe| recipe.test_file().unwrap_or_default().to_owned()),
            env: env
                .into_iter()
                .map(|(name, value)| name + "=" + &value)
                .collect(),
            unset_env,
            rule,
            doubt,
            slow,
            heavy,
            group,
            retries,
            variant_flags,
            random_seed,
            ..Self::default()
        };
        form.argv.reserve(BUILTIN.len() + args.len());
        match program {
            TestProgram::Shell(path) => form.push(path),
            TestProgram::Builtin => form.argv.extend(BUILTIN.map(String::from)),
        }
        for arg in args {
            form.push(arg);
        }
        form
    }
}

impl CaseForm {
    fn push(&mut self, arg: CommandArg) {
        let index = self.argv.len();
        match &arg {
            CommandArg::Path(_) => self.paths.push(index),
            CommandArg::Embedded { before, path, .. } => {
                self.embedded_paths
                    .push((index, before.len(), before.len() + path.len()));
            }
            CommandArg::Text(_) | CommandArg::Compiled | CommandArg::Harness => {}
        }
        self.argv.push(match arg {
            CommandArg::Text(word) | CommandArg::Path(word) => word,
            other => other.relative(),
        });
    }

    /// The reverse of [`Self::push`].
    fn arg(&self, index: usize, word: String) -> CommandArg {
        let embedded = || {
            let found = self
                .embedded_paths
                .binary_search_by_key(&index, |(index, ..)| *index)
                .ok()?;
            let (_, start, end) = self.embedded_paths[found];
            let before = word.get(..start)?;
            let path = word.get(start..end)?;
            let after = word.get(end..)?;
            Some(CommandArg::Embedded {
                before: before.into(),
                path: path.into(),
                after: after.into(),
            })
        };
        match word.as_str() {
            _ if self.paths.binary_search(&index).is_ok() => CommandArg::Path(word),
            COMPILED => CommandArg::Compiled,
            HARNESS => CommandArg::Harness,
            _ => embedded().unwrap_or(CommandArg::Text(word)),
        }
    }

    /// Reconstructs a test case that reports display the same way as the original.
    pub fn into_case(mut self, name: TestName, id: String) -> TestCase {
        let mut words = std::mem::take(&mut self.argv).into_iter().enumerate();
        let prefix = words
            .by_ref()
            .take(self.prefix_words)
            .map(|(_, word)| word)
            .collect();
        let mut args = words.map(|(index, word)| self.arg(index, word));
        let program = if self.builtin {
            args.nth(BUILTIN.len() - 1);
            TestProgram::Builtin
        } else {
            TestProgram::Shell(args.next().unwrap_or(CommandArg::Text(String::new())))
        };
        let args = args.collect();
        let recipe = self.compiled_from.map(|file| {
            let parts = if file.is_empty() {
                Vec::new()
            } else {
                vec![RecipePart::File(file)]
            };
            Box::new(FileRecipe {
                parts,
                ..FileRecipe::default()
            })
        });
        let env = self
            .env
            .iter()
            .filter_map(|variable| variable.split_once('='));
        let tolerated = outcomes_of(self.tolerated);
        TestCase {
            id,
            prefix,
            args,
            relative_paths: self.relative_paths,
            slashed_paths: self.slashed_paths,
            recipe,
            env: env
                .map(|(name, value)| (name.into(), value.into()))
                .collect(),
            unset_env: self.unset_env,
            expectation: TestExpectation {
                outcomes: outcomes_of(self.outcomes),
                reason: self.rule,
                doubt: self.doubt,
                message: None,
                has_listed_timeout: false,
                list_context: Box::new(self.list_context.into()),
            },
            slow: self.slow,
            heavy: self.heavy,
            group: self.group,
            retries: self.retries,
            variant_flags: self.variant_flags,
            random_seed: self.random_seed,
            process: (self.needs_runner || self.cwd.is_some()).then(|| {
                Box::new(ProcessSetup {
                    fresh_dir: self.needs_runner,
                    dir: self.cwd.map(CommandArg::Path),
                    ..ProcessSetup::default()
                })
            }),
            serial: self.serial,
            source: self.source.map(CommandArg::Path),
            marked_flaky: self.marked_flaky.then_some(FlakyAnnotation { tolerated }),
            ..TestCase::new(name, program, Duration::from_nanos(self.timeout_ns))
        }
    }
}
