//! One run of one test as in V8's JSON (V8 13.8 testproc/util.py: `base_test_record`; testproc/indicators.py:
//! `JsonTestProgressIndicator`).

use flotilla_messages::{Captured, Output, TestCase, TestReport, shell_words};
use serde::Serialize;

use crate::report::shared::context::Context;

/// One run of a test.
#[derive(Clone, Debug, Serialize)]
pub struct Record {
    pub expected: Vec<&'static str>,
    pub flags: Vec<String>,
    pub framework_name: &'static str,
    pub name: String,
    pub random_seed: Option<i64>,
    /// The number of the attempt, from 1.
    pub run: u32,
    /// The shard that the run executes, from 0.
    pub shard_id: u32,
    /// Number of shards.
    pub shard_count: u32,
    pub target_name: String,
    pub variant: String,
    /// What else distinguishes runs of one test: test262's half, the build, the seed or the number of a repeated run.
    /// V8 does not have this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub subtest: Option<String>,
    pub variant_flags: Vec<String>,
    pub exit_code: Option<i32>,
    /// How long the process ran, in seconds.
    pub duration: f64,
    /// Maximum resident memory that was observed for the process, in bytes; 0 if it was not observed.
    pub max_rss: u64,
    /// Maximum address space that was observed for the process, in bytes; 0 if it was not observed.
    pub max_vms: u64,
    /// The command, to be pasted into a shell in the root of the tree.
    pub command: String,
    /// The outcome, with XPASS for an unexpected pass and XFAIL for an expected failure. V8 does not have this field.
    pub verdict: &'static str,
    /// The peer that the test ran on. V8 does not have this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub peer: Option<String>,
    /// Seconds from the lease to the process's start, on the machine where it ran. V8 does not have this field.
    pub queued: f64,
    /// The rest of the time from the lease to the verdict, in seconds, if a peer ran the test; otherwise 0. V8 does not
    /// have this field.
    pub transfer: f64,
    /// The peer on which the test ended unexpectedly, if it ended as expected here. V8 does not have this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub differs_on: Option<String>,
    /// The note on files that changed under the run. V8 does not have this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub changed_inputs: Option<String>,
    #[serde(flatten)]
    pub detail: Detail,
}

/// The fields of a failed run, or of one of the slowest or largest runs.
#[derive(Clone, Debug, Serialize)]
#[serde(untagged)]
pub enum Detail {
    /// A run with an unexpected outcome, or one after it.
    Failure {
        /// The outcome.
        result: &'static str,
        /// Standard output as UTF-8, with replacement characters for invalid bytes.
        stdout: String,
        /// Standard error, converted in the same way.
        stderr: String,
        /// How the output differs from the expected file, if it was compared with one.
        error_details: Option<String>,
        /// The explanation of the judge or the runner. V8 does not have this field.
        #[serde(skip_serializing_if = "Option::is_none")]
        why: Option<String>,
        /// Why the outcome is doubtful, in a tree newer than the known versions. V8 does not have this field.
        #[serde(skip_serializing_if = "Option::is_none")]
        doubt: Option<String>,
        /// True for each run of a flaky test. V8 does not have this field.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        flaky: bool,
    },
    /// One of the slowest or largest runs.
    Top {
        /// The outcome; empty if it is as expected.
        result: String,
        /// Whether a status file marks the test SLOW.
        marked_slow: bool,
        /// Whether a status file marks the test HEAVY.
        marked_heavy: bool,
    },
}

impl Record {
    /// Creates the record of a run that failed, or of one after it. `flaky` is true if the test passed in the end.
    pub fn failure(report: &TestReport, context: &Context, flaky: bool) -> Self {
        let text = |pick: fn(&Output) -> &Captured| {
            report
                .output
                .as_ref()
                .map(|output| pick(output).text().into_owned())
                .unwrap_or_default()
        };
        let detail = Detail::Failure {
            result: report.outcome.as_str(),
            stdout: text(|output| &output.stdout),
            stderr: text(|output| &output.stderr),
            error_details: report.difference.clone(),
            why: report.why.clone(),
            doubt: report.doubt().map(String::from),
            flaky,
        };
        Self::new(report, context, detail)
    }

    /// Creates the record of one of the slowest or largest runs.
    pub fn top(report: &TestReport, context: &Context) -> Self {
        let case = report.case.as_ref();
        let detail = Detail::Top {
            result: if report.as_expected {
                String::new()
            } else {
                report.outcome.as_str().into()
            },
            marked_slow: case.is_some_and(|case| case.slow),
            marked_heavy: case.is_some_and(|case| case.heavy),
        };
        Self::new(report, context, detail)
    }

    fn new(report: &TestReport, context: &Context, detail: Detail) -> Self {
        let case = report.case.as_ref();
        let argv = case.map(|case| context.argv(case)).unwrap_or_default();
        let words: Vec<String> = argv
            .iter()
            .map(|word| word.to_string_lossy().into_owned())
            .collect();
        let program = case.map_or(0, |case| argv.len() - case.args.len());
        let memory = report
            .output
            .as_ref()
            .map(|output| output.memory)
            .unwrap_or_default();
        let (shard_id, shard_count) = context.shard;
        Self {
            expected: case
                .map(|case| {
                    case.expectation
                        .outcomes
                        .iter()
                        .map(|outcome| outcome.as_str())
                        .collect()
                })
                .unwrap_or_default(),
            flags: words[program..].to_vec(),
            framework_name: context.framework,
            name: report.name.path(),
            random_seed: case.and_then(|case| case.random_seed),
            run: report.attempt,
            shard_id,
            shard_count,
            target_name: program
                .checked_sub(1)
                .and_then(|last| words.get(last))
                .and_then(|shell| shell.rsplit('/').next())
                .unwrap_or_default()
                .to_owned(),
            variant: report.name.variant.clone(),
            subtest: report.name.detail.clone(),
            variant_flags: case
                .map(|case| case.variant_flags.clone())
                .unwrap_or_default(),
            exit_code: report
                .output
                .as_ref()
                .map(|output| output.exit.returncode()),
            duration: report.duration().as_secs_f64(),
            max_rss: memory.max_rss,
            max_vms: memory.max_vms,
            command: case.map(|case| command(case, context)).unwrap_or_default(),
            verdict: report.verdict().as_str(),
            peer: report.place.peer().map(str::to_owned),
            queued: report.times.queued.as_secs_f64(),
            transfer: report.times.transfer.as_secs_f64(),
            differs_on: report.differs_on().map(String::from),
            changed_inputs: report.changed.note(),
            detail,
        }
    }
}

/// Returns the command with paths relative to the root, as V8 has it. V8 quotes only words with a space, and loses the
/// environment.
fn command(case: &TestCase, context: &Context) -> String {
    let line = match case.recipe {
        // Its file is not kept.
        Some(_) => context.command(case),
        None => shell_words::command(&case.env, &case.unset_env, &case.relative_argv()),
    };
    String::from_utf8_lossy(&line).into_owned()
}
