//! The result of an attempt.

use std::ffi::OsStr;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::time::Duration;

use flotilla_messages::{
    Captured, ChangedInputs, Exit, LeftBehind, Memory, Output, TestName, TestReport, Times, Warmth,
};
use flotilla_suites::Labels;

use super::case::CaseForm;
use super::values::{
    TestForm, TestKey, Word, each, micros, nanos, os_string, outcome_of, outcome_word, peer_of,
    place_of, text_of, time_of,
};

forms! {
    /// The result of an attempt at a test.
    struct ResultForm {
        /// The test's key.
        key: TestKey,
        /// Its names.
        test: TestForm,
        /// Its identity, which is the same in every run.
        id: String,
        /// `pass`, `fail`, `crash`, `timeout` or `skip`.
        outcome: Word,
        /// Whether the outcome was expected.
        as_expected: bool,
        /// The number of the attempt, from 1.
        attempt: u32,
    } optional {
        /// The peer that ran it.
        peer: Option<String>,
        /// The judge's explanation, or why the test could not run.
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
        /// Its files that had changed since the run began.
        changed_files: Vec<String>,
        /// Its source, if a peer ran the content from before a change.
        changed_source: Option<String>,
        /// The changed files with which it had failed, if this result replaces that failure.
        failed_with_changed_files: Vec<String>,
        /// Its labels, in a checkout of test262.
        labels: Option<LabelsForm>,
        /// The earlier attempts that count. If there are any and this one is as expected, the test is flaky.
        earlier: Vec<ResultForm>,
    }

    /// What a test's process did.
    struct ProcessForm {
        /// How long it ran.
        duration_ns: u64,
    } optional {
        /// Its exit code, unless a signal ended it.
        exit_code: Option<i32>,
        /// The signal that ended it.
        signal: Option<i32>,
        /// Whether it was killed at its time limit.
        timed_out: bool,
        /// When it started, in microseconds since 1970; unknown on peers.
        started_us: Option<u64>,
        /// Its standard output. Of tests that are as expected at once, only if the run shows it.
        stdout: StreamForm,
        /// Its standard error, likewise.
        stderr: StreamForm,
        /// Its peak resident memory; measured only for `--json-test-results`.
        max_rss_bytes: u64,
        /// Its peak address space, likewise.
        max_vms_bytes: u64,
        /// The processes that it left behind.
        left_behind: Vec<LeftBehindForm>,
        /// Whether it ran in an earlier run: this is from an action cache.
        cached: bool,
        /// Whether it is from a warm engine.
        warm: bool,
        /// Whether the test passed in a warm engine, but not in this process.
        passed_warm: bool,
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
        /// Its number.
        pid: u32,
    }

    /// The labels of a test of test262.
    struct LabelsForm {
        /// Its first two directories.
        area: String,
    } optional {
        /// The features that it needs.
        features: Vec<String>,
        /// Its section of the specification.
        esid: Option<String>,
        /// Its section of the fifth edition.
        es5id: Option<String>,
        /// Its section of the sixth edition.
        es6id: Option<String>,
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
            failed_with,
        } = changed;
        Self {
            key: test.into(),
            test: name.into(),
            id,
            outcome: outcome_word(outcome),
            as_expected,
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
            failed_with_changed_files: failed_with,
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
                failed_with: form.failed_with_changed_files,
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
            warmth,
        } = output;
        let (exit_code, signal) = match exit {
            Exit::Code(code) => (Some(code), None),
            Exit::Signal(signal) => (None, Some(signal)),
        };
        let left = |LeftBehind { name, pid }| LeftBehindForm { name, pid };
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
            left_behind: left_behind.into_iter().map(left).collect(),
            cached,
            warm: warmth == Some(Warmth::Warm),
            passed_warm: warmth == Some(Warmth::Refuted),
        }
    }
}

impl From<ProcessForm> for Output {
    fn from(form: ProcessForm) -> Self {
        let left = |LeftBehindForm { name, pid }| LeftBehind { name, pid };
        Self {
            exit: form
                .exit_code
                .map_or(Exit::Signal(form.signal.unwrap_or(0).max(0)), Exit::Code),
            timed_out: form.timed_out,
            stdout: form.stdout.into(),
            stderr: form.stderr.into(),
            duration: Duration::from_nanos(form.duration_ns),
            memory: Memory {
                max_rss: form.max_rss_bytes,
                max_vms: form.max_vms_bytes,
            },
            left_behind: form.left_behind.into_iter().map(left).collect(),
            cached: form.cached,
            warmth: form
                .warm
                .then_some(Warmth::Warm)
                .or(form.passed_warm.then_some(Warmth::Refuted)),
            started: form.started_us.map(time_of),
        }
    }
}

impl From<Captured> for StreamForm {
    fn from(captured: Captured) -> Self {
        let (head, tail) = captured.parts();
        let [text, tail] = [head, tail].map(|part| text_of(OsStr::from_bytes(part)));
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
        let [mut bytes, tail] = [text, tail].map(|part| os_string(&part).into_vec());
        bytes.extend_from_slice(&tail);
        Self {
            total: cut_bytes.saturating_add(bytes.len() as u64),
            bytes,
            tail: tail.len(),
        }
    }
}

impl From<Labels> for LabelsForm {
    fn from(
        Labels {
            area,
            features,
            esid,
            es5id,
            es6id,
        }: Labels,
    ) -> Self {
        Self {
            area,
            features,
            esid,
            es5id,
            es6id,
        }
    }
}

impl From<LabelsForm> for Labels {
    fn from(
        LabelsForm {
            area,
            features,
            esid,
            es5id,
            es6id,
        }: LabelsForm,
    ) -> Self {
        Self {
            area,
            features,
            esid,
            es5id,
            es6id,
        }
    }
}
