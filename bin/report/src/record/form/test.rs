//! The lines about tests and peers: where a test is placed, how it is run, and its result.

use std::time::Duration;

use flotilla_messages::case::{BUILTIN, COMPILED, HARNESS};
use flotilla_messages::{
    Arg, Captured, ChangedInputs, Comparison, Diagnosis, Exit, Expectation, Labels, LeftBehind,
    MarkedFlaky, Memory, Output, Part, PeerNews, PeerPart, Placement, Priority, ProcessSetup,
    Program, Recipe, RunningTest, SourceExcerpt, Stacks, Subtest, SubtestStatus, Subtests,
    TestCase, TestName, TestReport, Times, Why,
};

use super::{
    TestForm, TestKey, Word, bounded, each, micros, nanos, os_string, outcome_of, outcome_word,
    peer_of, place_of, text_of, time_of,
};

forms! {
    /// Nothing besides the time and the counts.
    struct EmptyForm {}

    /// Where a test is to run, and why there.
    struct PlacedForm {
        /// The test's key.
        key: TestKey,
        /// The test's names.
        test: TestForm,
        /// The number of the attempt, from 1.
        attempt: u32,
        /// `next`, `share`, `heavy`, `group`, `taken_over`, `late`, `lost`, `taken_back`, `unable`, `rerun` or
        /// `confirmation`; for a test that starts early, `failed_before`, `new`, `edited`, `related` or `long`.
        cause: Word,
    } optional {
        /// How many tests were listed before it.
        position: u32,
        /// The peer that gets it.
        peer: Option<String>,
        /// With `next` and `share`, its estimated duration.
        estimate_ns: Option<u64>,
        /// The peer that had it before.
        from_peer: Option<String>,
        /// With `late`, how long the other machine has had it.
        late_ns: u64,
        /// With `lost`, `taken_back` and `unable`, what happened there.
        reasons: Vec<String>,
    }

    /// A test that starts.
    struct StartedForm {
        /// The test's key.
        key: TestKey,
        /// The test's names.
        test: TestForm,
        /// The test's time limit.
        timeout_ns: u64,
    } optional {
        /// The peer that runs it.
        peer: Option<String>,
    }

    /// A test that is slow.
    struct SlowForm {
        /// The test's names.
        test: TestForm,
        /// The time from the run's start to its own.
        since_ns: u64,
        /// The test's time limit.
        timeout_ns: u64,
    } optional {
        /// The peer that runs it.
        peer: Option<String>,
    }

    /// A transfer of inputs.
    struct SendingForm {
        /// The peer that gets them.
        peer: String,
        /// The size of the files sent so far.
        sent_bytes: u64,
        /// The size of those that it has requested so far.
        total_bytes: u64,
    }

    /// A peer's part in the run.
    struct PeerForm {
        /// The peer's name.
        peer: String,
        /// `idle` (not used for now), `asked`, `joined` or `out`.
        part: Word,
    } optional {
        /// With `joined`, the size of what it was sent.
        sent_bytes: u64,
        /// Why it runs no tests.
        reason: String,
    }

    /// A message for people.
    struct NoticeForm {
        /// The message.
        text: String,
    }
}

impl PlacedForm {
    /// Converts the placement of the test with this name.
    pub fn new(
        Placement {
            test,
            position,
            place,
            attempt,
            why,
        }: Placement,
        name: TestName,
    ) -> Self {
        let form = Self {
            key: test.into(),
            test: name.into(),
            position,
            attempt,
            cause: why.word().into(),
            peer: peer_of(place),
            ..Self::default()
        };
        match why {
            Why::Next { expected } | Why::Share { expected } => Self {
                estimate_ns: expected.map(nanos),
                ..form
            },
            Why::Early(_) | Why::Heavy | Why::Group | Why::Serial | Why::Rerun | Why::Alone => form,
            Why::TakenOver { from } => Self {
                from_peer: peer_of(from),
                ..form
            },
            Why::Late { at, since } => Self {
                from_peer: peer_of(at),
                late_ns: nanos(since),
                ..form
            },
            Why::Lost { at: from, reason } | Why::TakenBack { from, reason } => Self {
                from_peer: peer_of(from),
                reasons: vec![reason],
                ..form
            },
            Why::ExecutorError { reasons } => Self { reasons, ..form },
            Why::Confirmation { peer } => Self {
                from_peer: Some(peer),
                ..form
            },
        }
    }

    /// Converts back; `None` if the cause is unknown.
    pub fn into_placement(self) -> Option<Placement> {
        let expected = self.estimate_ns.map(Duration::from_nanos);
        let from = place_of(self.from_peer);
        let why = match &*self.cause {
            "next" => Why::Next { expected },
            "share" => Why::Share { expected },
            "heavy" => Why::Heavy,
            "group" => Why::Group,
            "serial" => Why::Serial,
            "alone" => Why::Alone,
            "taken_over" => Why::TakenOver { from },
            "late" => Why::Late {
                at: from,
                since: Duration::from_nanos(self.late_ns),
            },
            "lost" => Why::Lost {
                at: from,
                reason: self.reasons.join("; "),
            },
            "taken_back" => Why::TakenBack {
                from,
                reason: self.reasons.join("; "),
            },
            "executor_error" => Why::ExecutorError {
                reasons: self.reasons,
            },
            "rerun" => Why::Rerun,
            "confirmation" => Why::Confirmation {
                peer: from.to_string(),
            },
            word => Why::Early(Priority::ALL.into_iter().find(|one| one.word() == word)?),
        };
        Some(Placement {
            test: self.key.into(),
            position: self.position,
            place: place_of(self.peer),
            attempt: self.attempt,
            why,
        })
    }
}

impl From<RunningTest> for SlowForm {
    fn from(
        RunningTest {
            name,
            place,
            since,
            timeout,
        }: RunningTest,
    ) -> Self {
        Self {
            test: name.into(),
            since_ns: nanos(since),
            timeout_ns: nanos(timeout),
            peer: peer_of(place),
        }
    }
}

impl From<SlowForm> for RunningTest {
    fn from(form: SlowForm) -> Self {
        Self {
            name: form.test.into(),
            place: place_of(form.peer),
            since: Duration::from_nanos(form.since_ns),
            timeout: Duration::from_nanos(form.timeout_ns),
        }
    }
}

impl From<PeerNews> for PeerForm {
    fn from(PeerNews { peer, part }: PeerNews) -> Self {
        let plain = |part: &'static str| Self {
            peer,
            part: part.into(),
            ..Self::default()
        };
        match part {
            PeerPart::Asked => plain("asked"),
            PeerPart::Joined { sent } => Self {
                sent_bytes: sent,
                ..plain("joined")
            },
            PeerPart::Idle { reason } => Self {
                reason,
                ..plain("idle")
            },
            PeerPart::Out { reason } => Self {
                reason,
                ..plain("out")
            },
        }
    }
}

impl PeerForm {
    /// Converts back; `None` if the part is unknown.
    pub fn into_news(self) -> Option<PeerNews> {
        let part = match &*self.part {
            "asked" => PeerPart::Asked,
            "joined" => PeerPart::Joined {
                sent: bounded(self.sent_bytes),
            },
            "idle" => PeerPart::Idle {
                reason: self.reason,
            },
            "out" => PeerPart::Out {
                reason: self.reason,
            },
            _ => return None,
        };
        Some(PeerNews {
            peer: self.peer,
            part,
        })
    }
}

forms! {
    /// The result of an attempt at a test.
    struct ResultForm {
        /// The test's key.
        key: TestKey,
        /// The test's names.
        test: TestForm,
        /// The test's identity, which is the same in every run.
        id: String,
        /// `pass`, `fail`, `crash`, `timeout` or `skip`.
        outcome: Word,
        /// Whether the outcome was expected.
        as_expected: bool,
        /// The number of the attempt, from 1.
        attempt: u32,
    } optional {
        /// Whether the test was flaky, and that makes the run fail.
        fails_as_flaky: bool,
        /// The peer that ran it.
        peer: Option<String>,
        /// The failing assertion after `FILE:LINE: `, else the judge's explanation, or why the test could not run.
        reason: Option<String>,
        /// How the output differs from the expected file: a title and a unified diff.
        difference: Option<String>,
        /// The test case, unless it could not be made.
        case: Option<CaseForm>,
        /// What its process did, if one was started.
        process: Option<ProcessForm>,
        /// How long it waited on the machine that ran it.
        queued_ns: u64,
        /// On a peer, the rest of the time from the lease to the result.
        transfer_ns: u64,
        /// The peer on which the outcome was unexpected, although it is expected here.
        differs_on: Option<String>,
        /// The attempt on that peer. It does not count.
        refuted: Option<Box<ResultForm>>,
        /// The test's files that had changed since the run began.
        changed_files: Vec<String>,
        /// The test's source, if a peer ran the content from before a change.
        changed_source: Option<String>,
        /// The test's labels, in a checkout of test262.
        labels: Option<LabelsForm>,
        /// The earlier attempts that count. If there are any and this one is as expected, the test is flaky.
        earlier: Vec<ResultForm>,
    }

    /// What a test's process did.
    struct ProcessForm {
        /// How long it ran.
        duration_ns: u64,
    } optional {
        /// The process's exit code, unless a signal ended it.
        exit_code: Option<u32>,
        /// The signal that ended it.
        signal: Option<i32>,
        /// Whether it was killed at its time limit.
        timed_out: bool,
        /// When it started, in microseconds since 1970; unknown on peers.
        started_us: Option<u64>,
        /// The process's standard output. Of tests that are as expected at once, only if the run shows it.
        stdout: StreamForm,
        /// The process's standard error, likewise.
        stderr: StreamForm,
        /// The process's peak resident memory; measured only for `--json-report`.
        max_rss_bytes: u64,
        /// The process's peak address space, likewise.
        max_vms_bytes: u64,
        /// The processes that it left behind.
        left_behind: Vec<LeftBehindForm>,
        /// Whether it ran in an earlier run: this is from an action cache.
        cached: bool,
        /// Whether it is from a warm engine.
        warm: bool,
        /// The results below the test, if its suite has any.
        subtests: Option<SubtestsForm>,
        /// The source around the line that the reason of an unexpected failure names.
        source: Option<SourceForm>,
        /// Where it crashed or hung (`--stacks`).
        stacks: Option<StacksForm>,
        /// How the failure compares with `--baseline`: `new`, `already_failing`, `tolerated` (by `--baseline-ok`),
        /// `flaky`, or why it was not compared: `not_started`, `unknown` or `unaccepted`.
        baseline: Option<Word>,
    }

    /// The subtests of a file of the Web Platform Tests.
    struct SubtestsForm {
        /// The subtests in the order of their creation, followed by the errors or the result of the harness.
        results: Vec<SubtestForm>,
        /// The outcome of the process alone: `pass`, `crash` or `timeout`.
        process: Word,
    } optional {
        /// The subtests that a list names and that did not end, as the list has them.
        missing: Vec<String>,
    }

    /// The result of a subtest, or of the harness.
    struct SubtestForm {
        /// `PASS`, `FAIL`, `TIMEOUT`, `NOTRUN` or `PRECONDITION_FAILED`; of the harness also `ERROR`, `INCOMPLETE` or `EMPTY`.
        status: String,
        /// Whether the lists allow this status.
        as_expected: bool,
    } optional {
        /// The name. The harness has none, but each of its errors is named `harness: CAUSE`.
        name: Option<String>,
        /// Why it did not pass.
        message: String,
        /// The line of the test's file in which it failed.
        line: Option<usize>,
    }

    /// Some lines of a source file.
    struct SourceForm {
        /// The number of the first line, from 1.
        first_line: usize,
        /// The lines.
        text: String,
    }

    /// The stacks of a crash or a hang.
    struct StacksForm {
        /// The processes and frames, or why there are none, for people.
        text: String,
        /// Whether a debugger has supplied frames.
        has_frames: bool,
    }

    /// What a process printed.
    struct StreamForm {
        /// The text, up to the cut if there is one.
        text: String,
    } optional {
        /// The size of what was cut.
        cut_bytes: u64,
        /// The text after the cut.
        tail: String,
    }

    /// A process that outlived its test.
    struct LeftBehindForm {
        /// The name of its program.
        name: String,
        /// The process's number.
        pid: u32,
    }

    /// The labels of a test of test262.
    struct LabelsForm {
        /// The test's first two directories.
        area: String,
    } optional {
        /// The features that it needs.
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
            why,
            difference,
            case,
            output,
            place,
            attempt,
            times,
            refuted,
            changed,
            earlier,
        } = report;
        let Times { queued, transfer } = times;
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
            attempt,
            peer: peer_of(place),
            reason: why,
            difference,
            case: case.map(Into::into),
            process: output.map(Into::into),
            queued_ns: nanos(queued),
            transfer_ns: nanos(transfer),
            differs_on,
            refuted: refuted.map(|attempt| Box::new((*attempt).into())),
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
            why: form.reason,
            difference: form.difference,
            output: form.process.map(Into::into),
            place: place_of(form.peer),
            attempt: form.attempt,
            times: Times { queued, transfer },
            refuted: form.refuted.map(|attempt| Box::new((*attempt).into())),
            changed: ChangedInputs {
                files: form.changed_files,
                source: form.changed_source,
            },
            earlier: each(form.earlier),
        }
    }
}

impl From<Output> for ProcessForm {
    fn from(output: Output) -> Self {
        let Output {
            exit,
            timed_out,
            stdout,
            stderr,
            duration,
            memory,
            left_behind,
            started,
            cached,
            warm,
            subtests,
            diagnosis,
        } = output;
        let Diagnosis {
            source,
            stacks,
            baseline,
            // This has become a notice.
            warm_doubt: _,
        } = diagnosis.map(|boxed| *boxed).unwrap_or_default();
        let (exit_code, signal) = match exit {
            Exit::Code(code) => (Some(code.cast_unsigned()), None),
            Exit::Signal(signal) => (None, Some(signal)),
        };

        Self {
            duration_ns: nanos(duration),
            exit_code,
            signal,
            timed_out,
            started_us: started.map(micros),
            stdout: stdout.into(),
            stderr: stderr.into(),
            max_rss_bytes: memory.max_rss,
            max_vms_bytes: memory.max_vms,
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

impl From<ProcessForm> for Output {
    fn from(form: ProcessForm) -> Self {
        let diagnosis = Diagnosis {
            source: form.source.map(Into::into),
            stacks: form.stacks.map(Into::into),
            baseline: form.baseline.and_then(|word| Comparison::from_word(&word)),
            ..Diagnosis::default()
        };
        Self {
            exit: form
                .exit_code
                .map_or(Exit::Signal(form.signal.unwrap_or(0).max(0)), |code| {
                    Exit::Code(code.cast_signed())
                }),
            timed_out: form.timed_out,
            stdout: form.stdout.into(),
            stderr: form.stderr.into(),
            duration: Duration::from_nanos(form.duration_ns),
            memory: Memory {
                max_rss: form.max_rss_bytes,
                max_vms: form.max_vms_bytes,
            },
            left_behind: each(form.left_behind),
            cached: form.cached,
            warm: form.warm,
            subtests: form.subtests.map(|subtests| Box::new(subtests.into())),
            started: form.started_us.map(time_of),
            diagnosis: (diagnosis != Diagnosis::default()).then(|| Box::new(diagnosis)),
        }
    }
}

impl From<Subtests> for SubtestsForm {
    fn from(subtests: Subtests) -> Self {
        let form = |subtest: Subtest| SubtestForm {
            status: subtest.status.to_string(),
            as_expected: subtest.as_expected,
            name: subtest.name,
            message: subtest.message,
            line: subtest.line,
        };
        Self {
            results: subtests.results.into_iter().map(form).collect(),
            process: outcome_word(subtests.process),
            missing: subtests.missing,
        }
    }
}

impl From<SubtestsForm> for Subtests {
    fn from(form: SubtestsForm) -> Self {
        let subtest = |form: SubtestForm| Subtest {
            name: form.name,
            status: SubtestStatus::named(&form.status).unwrap_or(SubtestStatus::Fail),
            message: form.message,
            line: form.line,
            as_expected: form.as_expected,
        };
        Self {
            results: form.results.into_iter().map(subtest).collect(),
            missing: form.missing,
            process: outcome_of(&form.process),
        }
    }
}

impl From<Captured> for StreamForm {
    fn from(captured: Captured) -> Self {
        let (head, tail) = captured.parts();
        let [text, tail] = [head, tail].map(|part| text_of(flotilla_os::os_string(part)));
        Self {
            text,
            cut_bytes: captured.cut(),
            tail,
        }
    }
}

impl From<StreamForm> for Captured {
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

same_fields!(
    Labels,
    LabelsForm {
        area,
        features,
        esid,
        es5id,
        es6id,
        is_negative
    }
);
same_fields!(SourceExcerpt, SourceForm { first_line, text });
same_fields!(Stacks, StacksForm { text, has_frames });
same_fields!(LeftBehind, LeftBehindForm { name, pid });

forms! {
    /// How a test is run, and what is expected of it.
    struct CaseForm {
        /// The command, with paths relative to the root.
        argv: Vec<String>,
        /// The expected outcomes.
        outcomes: Vec<Word>,
        /// The time limit.
        timeout_ns: u64,
    } optional {
        /// The indexes of the words of `argv` that are paths below the root, ascending.
        paths: Vec<usize>,
        /// Such paths within other words, ascending: the word's index, and the path's start and end in bytes.
        embedded_paths: Vec<(usize, usize, usize)>,
        /// Whether the test got the `paths` among its arguments as they are, not as absolute ones.
        relative_paths: bool,
        /// The number of words before the program (`--command-prefix`).
        prefix_words: usize,
        /// Whether the program is the built-in shell, which is two words.
        builtin: bool,
        /// The test's source, if the words `%{compiled}` and `%{compiled-harness}` stand for files made from it.
        compiled_from: Option<String>,
        /// Where the first of these files was kept, because the test failed.
        compiled_file: Option<String>,
        /// The variables that the tree sets for the test, as `NAME=value`.
        env: Vec<String>,
        /// The variables that it removes.
        unset_env: Vec<String>,
        /// The rule that expects these outcomes.
        rule: Option<String>,
        /// A rule that was not understood and may apply.
        doubt: Option<String>,
        /// Whether it is marked SLOW.
        slow: bool,
        /// Whether it is marked HEAVY.
        heavy: bool,
        /// The test's group.
        group: Option<String>,
        /// The test's own number of reruns.
        retries: Option<u32>,
        /// Whether only one such test runs at a time in a network namespace.
        serial: bool,
        /// Whether it is marked FLAKY.
        marked_flaky: bool,
        /// The outcomes that are expected only because of that mark.
        tolerated: Vec<Word>,
        /// Whether its command lacks something that only `runner` provides, such as its input or its directory.
        needs_runner: bool,
        /// The flags of its variant.
        variant_flags: Vec<String>,
        /// The seed that it gets.
        random_seed: Option<i64>,
    }
}

impl From<TestCase> for CaseForm {
    fn from(case: TestCase) -> Self {
        let TestCase {
            name: _,
            id: _,
            term_grace: _,
            judge: _,
            expected_file: _,
            setup: _,
            process,
            warm: _,
            service: _,
            reason_patterns: _,
            earlier_attempts: _,
            serial,
            marked_flaky,
            prefix,
            program,
            args,
            relative_paths,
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
        let Expectation {
            outcomes,
            reason: rule,
            doubt,
        } = expectation;
        let mut form = Self {
            prefix_words: prefix.len(),
            argv: prefix,
            relative_paths,
            outcomes: outcomes.into_iter().map(outcome_word).collect(),
            timeout_ns: nanos(timeout),
            serial,
            marked_flaky: marked_flaky.is_some(),
            tolerated: marked_flaky
                .into_iter()
                .flat_map(|flaky| flaky.tolerated)
                .map(outcome_word)
                .collect(),
            needs_runner: process.is_some_and(|process| process.needs_runner()),
            builtin: program == Program::Builtin,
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
            Program::Shell(path) => form.push(path),
            Program::Builtin => form.argv.extend(BUILTIN.map(String::from)),
        }
        for arg in args {
            form.push(arg);
        }
        form
    }
}

impl CaseForm {
    fn push(&mut self, arg: Arg) {
        let index = self.argv.len();
        match &arg {
            Arg::Path(_) => self.paths.push(index),
            Arg::Embedded { before, path, .. } => {
                self.embedded_paths
                    .push((index, before.len(), before.len() + path.len()));
            }
            Arg::Text(_) | Arg::Compiled | Arg::Harness => {}
        }
        self.argv.push(match arg {
            Arg::Text(word) | Arg::Path(word) => word,
            other => other.relative(),
        });
    }

    /// The reverse of [`Self::push`].
    fn arg(&self, index: usize, word: String) -> Arg {
        let embedded = || {
            let found = self
                .embedded_paths
                .binary_search_by_key(&index, |(index, ..)| *index)
                .ok()?;
            let (_, start, end) = self.embedded_paths[found];
            let before = word.get(..start)?;
            let path = word.get(start..end)?;
            let after = word.get(end..)?;
            Some(Arg::Embedded {
                before: before.into(),
                path: path.into(),
                after: after.into(),
            })
        };
        match word.as_str() {
            _ if self.paths.binary_search(&index).is_ok() => Arg::Path(word),
            COMPILED => Arg::Compiled,
            HARNESS => Arg::Harness,
            _ => embedded().unwrap_or(Arg::Text(word)),
        }
    }

    /// Returns a case that reports show as they show the original.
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
            Program::Builtin
        } else {
            Program::Shell(args.next().unwrap_or(Arg::Text(String::new())))
        };
        let args = args.collect();
        let recipe = self.compiled_from.map(|file| {
            let parts = if file.is_empty() {
                Vec::new()
            } else {
                vec![Part::File(file)]
            };
            Box::new(Recipe {
                parts,
                ..Recipe::default()
            })
        });
        let env = self
            .env
            .iter()
            .filter_map(|variable| variable.split_once('='));
        let outcomes = self.outcomes.iter().map(|word| outcome_of(word)).collect();
        let tolerated = self.tolerated.iter().map(|word| outcome_of(word)).collect();
        TestCase {
            id,
            prefix,
            args,
            relative_paths: self.relative_paths,
            recipe,
            env: env
                .map(|(name, value)| (name.into(), value.into()))
                .collect(),
            unset_env: self.unset_env,
            expectation: Expectation {
                outcomes,
                reason: self.rule,
                doubt: self.doubt,
            },
            slow: self.slow,
            heavy: self.heavy,
            group: self.group,
            retries: self.retries,
            variant_flags: self.variant_flags,
            random_seed: self.random_seed,
            process: self.needs_runner.then(|| {
                Box::new(ProcessSetup {
                    fresh_dir: true,
                    ..ProcessSetup::default()
                })
            }),
            serial: self.serial,
            marked_flaky: self.marked_flaky.then_some(MarkedFlaky { tolerated }),
            ..TestCase::new(name, program, Duration::from_nanos(self.timeout_ns))
        }
    }
}
