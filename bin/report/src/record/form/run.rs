//! The first and the last lines of a log: what a run is about to do, and how it ended.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU64;
use std::time::Duration;

use flotilla_messages::{
    BuildHeader, Conclusion, Counts, Forecast, InfraError, Omission, PeerShare, Rounds, RunEnd,
    RunHeader, Skip, SkippedTest, Summary,
};

use super::test::LabelsForm;
use super::{StopForm, TestForm, TestKey, Word, bounded, each, nanos, os_string, text_of};
use crate::Rerun;

/// The name of the format. Builds before the first release wrote logs without it, and counted their versions from 1.0 too.
pub const FORMAT_NAME: &str = "flotilla-events";

/// The major version that this program writes and reads.
pub const MAJOR_VERSION: u32 = 1;

/// The minor version that this program writes. It reads all.
pub const MINOR_VERSION: u32 = 0;

/// Options with their values: `true`, a number, a text, or a list of texts.
pub type OptionValues = BTreeMap<String, serde_json::Value>;

forms! {
    /// The version of the format.
    struct FormatVersion {
        /// Always `flotilla-events`.
        name: Word,
        /// Rises if a field is removed or changes its meaning.
        major: u32,
        /// Rises if fields, events or words are added.
        minor: u32,
    }

    /// What a run is about to do.
    struct StartForm {
        /// The version of the format.
        format: FormatVersion,
        /// How and where the run was started.
        run: RunInfo,
        /// The builds under test.
        builds: Vec<BuildForm>,
    } optional {
        /// How often each test runs, if not just once.
        rounds: Option<RoundsForm>,
        /// The seed of `--shuffle`.
        shuffle: Option<u32>,
        /// The word that TESTS consists of, if it selects the tests whose names contain it.
        name_part: Option<String>,
        /// What `--report` found.
        forecast: Option<ForecastForm>,
        /// What `--warn-unused` found.
        unused_rules: Vec<String>,
        /// Why all tests run on its machine, if no peer can be asked.
        local_only: Option<String>,
    }

    /// How and where a run was started.
    struct RunInfo {
        /// The version of the runner.
        version: String,
        /// The host name of its machine.
        machine: String,
        /// The runner's command line, with the program.
        argv: Vec<String>,
        /// The root of the tree, in which tests run.
        root: String,
    } optional {
        /// The runner's working directory.
        cwd: String,
        /// The commit that the tree had checked out, if it is in a git checkout.
        commit: Option<String>,
        /// The names of its environment variables.
        env_names: Vec<String>,
        /// The configuration under which the history keeps the results.
        configuration: String,
        /// The operating system and the architecture of its machine, such as `linux-x86_64`.
        platform: String,
        /// The value of `--label`.
        label: Option<String>,
        /// The number of job slots on its machine.
        jobs: usize,
        /// What chose its tests, apart from the shard: TESTS and filters, in a fixed order.
        selection: String,
        /// What it was asked for, beyond what its files of settings say.
        request: RequestForm,
        /// The name of the tree, if it is a project with suites of its own choice.
        project: Option<String>,
        /// The part of the tests that it runs.
        shard: Option<ShardForm>,
        /// The runner of V8 that it follows: `standard_runner` or `num_fuzzer`.
        framework: String,
        /// The words that start the built-in shell.
        builtin_argv: Vec<String>,
        /// The words that run a test again, before its name.
        again_argv: Vec<String>,
        /// The variables with settings that belong before these words.
        again_env: BTreeMap<String, String>,
        /// The shortest command that runs a test again in `cwd`, before its name.
        test_command: String,
        /// The command that runs the same tests and updates the list of known failures, if the run has one.
        update_command: String,
        /// How to run the failed tests again.
        rerun: Option<RerunForm>,
        /// The directory of `--keep-compiled`.
        compiled_dir: Option<String>,
        /// In a checkout of test262, the features that are only proposed.
        proposed_features: Option<Vec<String>>,
        /// Whether tests are labelled with the modules of Node.js.
        by_module: bool,
        /// Whether the score counts subtests, as for the Web Platform Tests.
        by_subtest: bool,
        /// What its score is about.
        versions: Versions,
        /// Whether `runner runs import` has made this record.
        imported: bool,
        /// If `runner runs merge` has made it, the number of its parts. The other fields are those of the first one.
        merged: usize,
        /// If these parts are of several configurations, their labels. The `detail` of each test then ends with one of them.
        matrix: Vec<String>,
    }

    /// The versions of what a scored run has tested.
    struct Versions {} optional {
        /// The first line that the engine prints for `--version`. It is asked only with `--conformance`, and by shards.
        engine: Option<String>,
        /// The commit of the suite, if its directory is a git checkout of its own.
        suite: Option<String>,
    }

    /// What a run was asked for. Options have their long names without the dashes, and values as in `runner.toml`.
    struct RequestForm {} optional {
        /// The options that chose the builds, the engine and the expectations.
        subject: OptionValues,
        /// TESTS, as they were typed or listed.
        tests: Vec<String>,
        /// The values of `--exclude`.
        exclude: Vec<String>,
        /// The values of `--filter`.
        filters: Vec<String>,
        /// Whether it had `--rerun-failed`.
        reruns: bool,
        /// The further options that chose tests, such as `variants`.
        selection: OptionValues,
        /// The options that can change the result of a test.
        invocation: OptionValues,
    }

    /// A shard.
    struct ShardForm {
        /// The shard's number, from 1.
        number: u32,
        /// The number of shards.
        count: u32,
    } optional {
        /// The number and a digest of the tests that all shards divide among them. A rerun of failures has none.
        divided: Option<String>,
    }

    /// Commands for a shell that run the failed tests again.
    struct RerunForm {
        /// The command.
        command: String,
        /// The command without a limit on failures.
        unlimited: String,
        /// Whether they select the same tests as the run.
        is_exact: bool,
    } optional {
        /// The number of failures that ends `command`.
        limit: Option<NonZeroU64>,
        /// The command that opens the page of the run.
        page: Option<String>,
    }

    /// A build under test.
    struct BuildForm {
        /// The programs that run tests, separated by commas.
        engine: String,
        /// The selected variants.
        variants: Vec<String>,
    } optional {
        /// The build's directory.
        dir: Option<String>,
        /// The build's options, such as `asan`.
        detected: Vec<String>,
        /// The build's architecture and mode, such as `x64.release`.
        product: Option<String>,
        /// The version of V8 whose rules apply, with `--report` or `--verbose`.
        rules: Option<String>,
    }

    /// How often each test runs.
    struct RoundsForm {
        /// Whether each round has another seed.
        seeds: bool,
    } optional {
        /// The number of rounds, unless they go on until the run is ended.
        count: Option<u32>,
    }

    /// The numbers of tests by expected outcome.
    struct ForecastForm {
        /// All tests.
        total: u64,
        /// The tests that are skipped.
        skipped: u64,
        /// The tests that cannot run.
        unrunnable: u64,
        /// The tests that must pass.
        pass: u64,
        /// The tests that must fail.
        fail: u64,
        /// The tests that may crash.
        may_crash: u64,
        /// The tests that may pass or fail.
        either: u64,
    }
}

same_fields!(Rounds, RoundsForm { seeds, count });
same_fields!(
    Forecast,
    ForecastForm {
        total,
        skipped,
        unrunnable,
        pass,
        fail,
        may_crash,
        either
    }
);
same_fields!(
    Rerun,
    RerunForm {
        command,
        unlimited,
        is_exact,
        limit,
        page
    }
);

impl StartForm {
    /// Converts the header of a run.
    pub fn new(run: RunInfo, header: RunHeader) -> Self {
        let RunHeader {
            builds,
            rounds,
            shuffle,
            name_part,
            forecast,
            unused_rules,
            local_only,
        } = header;
        Self {
            format: FormatVersion {
                name: FORMAT_NAME.into(),
                major: MAJOR_VERSION,
                minor: MINOR_VERSION,
            },
            run,
            builds: each(builds),
            rounds: rounds.map(Into::into),
            shuffle,
            name_part,
            forecast: forecast.map(Into::into),
            unused_rules,
            local_only,
        }
    }
}

impl From<StartForm> for RunHeader {
    fn from(form: StartForm) -> Self {
        Self {
            builds: each(form.builds),
            rounds: form.rounds.map(Into::into),
            shuffle: form.shuffle,
            name_part: form.name_part,
            forecast: form.forecast.map(Into::into),
            unused_rules: form.unused_rules,
            local_only: form.local_only,
        }
    }
}

impl From<BuildHeader> for BuildForm {
    fn from(
        BuildHeader {
            build_dir,
            detected,
            product,
            engine,
            variants,
            rules,
        }: BuildHeader,
    ) -> Self {
        Self {
            engine,
            variants,
            dir: build_dir.map(text_of),
            detected,
            product,
            rules,
        }
    }
}

impl From<BuildForm> for BuildHeader {
    fn from(
        BuildForm {
            engine,
            variants,
            dir,
            detected,
            product,
            rules,
        }: BuildForm,
    ) -> Self {
        Self {
            build_dir: dir.map(|dir| os_string(&dir).into()),
            detected,
            product,
            engine,
            variants,
            rules,
        }
    }
}

forms! {
    /// A test that was not selected to run.
    struct SkippedForm {
        /// The test's names.
        test: TestForm,
        /// The test's identity, which is the same in every run.
        id: String,
        /// The rule or option that skips it, or why the host or the build cannot run it.
        rule: String,
    } optional {
        /// The condition of the rule's section.
        condition: String,
        /// The variant that the rule is about.
        variant: Option<String>,
        /// The rule's file, relative to the root.
        file: Option<String>,
        /// The test's line, from 1.
        line: usize,
        /// The reason that the file gives.
        reason: Option<String>,
        /// The test's labels, if its suite has a score of conformance.
        labels: Option<LabelsForm>,
    }

    /// A listed test without a verdict.
    struct NotRunForm {
        /// The test's key.
        key: TestKey,
        /// The test's names.
        test: TestForm,
        /// The test's identity, which is the same in every run.
        id: String,
    }

    /// How a run ended. The line's counts are final.
    struct EndForm {
        /// The runner's exit code.
        exit_code: u8,
        /// The time from the start to the last verdict, or to an early end.
        duration_ns: u64,
        /// The number of tests that were skipped, or skipped themselves.
        skipped: u64,
        /// The number of listed tests without a verdict.
        not_run: u64,
        /// Whether all tests were listed.
        all_listed: bool,
        /// `passed`, `failed`, `incomplete` or `could_not_start`. Only the first is green.
        conclusion: Word,
    } optional {
        /// What counts against the engine, in words.
        failures: Vec<String>,
        /// Why the run says less than it was asked to, in words.
        gaps: Vec<String>,
        /// Why the run ended early.
        stopped: Option<StopForm>,
        /// What broke it off.
        reason: Option<String>,
        /// Whether it fails if the total timeout cuts tests off.
        timeout_fails: bool,
        /// Whether `--write-expectations` or `--update` has recorded every unexpected result.
        accepted: bool,
        /// The tests that no machine could finish.
        infrastructure_errors: Vec<InfraErrorForm>,
        /// The peers from which verdicts came.
        peers: BTreeSet<String>,
        /// What it left out of the selected tests and of its reports.
        omissions: Vec<OmissionForm>,
        /// The number of parts of the tree that were not understood.
        not_understood: usize,
    }

    /// Tests that were selected but never listed, or a report that could not be written.
    struct OmissionForm {
        /// What is left out, and why.
        reason: String,
        /// The lowest exit code of a run that leaves it out.
        exit_code: u8,
    }

    /// A test that no machine could finish.
    struct InfraErrorForm {
        /// The test's key.
        key: TestKey,
        /// What happened.
        reason: String,
    }
}

/// The end of a run in brief, as its last line has it.
#[derive(Clone, Debug)]
pub struct RunBrief {
    /// The summary.
    pub summary: Summary,
    /// The conclusion.
    pub conclusion: Conclusion,
    /// The peers from which verdicts came.
    pub peers: Vec<String>,
}

fn used_peers(peers: &BTreeMap<String, PeerShare>) -> BTreeSet<String> {
    peers
        .iter()
        .filter(|(_, share)| share.tests > 0)
        .map(|(name, _)| name.clone())
        .collect()
}

impl EndForm {
    /// Converts the end of a run, without what follows from earlier lines.
    pub fn new(end: RunEnd) -> Self {
        let RunEnd {
            summary,
            infra_errors,
            cause,
            peers,
            omissions,
            is_accepted,
            not_run: _,
            flaky: _,
        } = end;
        let error = |InfraError { test, reason }| InfraErrorForm {
            key: test.into(),
            reason,
        };

        let omission = |Omission { reason, exit_code }| OmissionForm {
            reason,
            exit_code: exit_code.into(),
        };
        let mut form = Self {
            duration_ns: nanos(summary.elapsed),
            skipped: summary.skipped,
            not_run: summary.not_run,
            all_listed: summary.listing_complete,
            stopped: summary.stopped.map(Into::into),
            reason: cause,
            timeout_fails: summary.timeout_fails,
            accepted: is_accepted,
            infrastructure_errors: infra_errors.into_iter().map(error).collect(),
            peers: used_peers(&peers),
            omissions: omissions.into_iter().map(omission).collect(),
            ..Self::default()
        };
        form.conclude(summary.counts);
        form
    }

    /// Fills in the conclusion, which follows from the other fields and the counts of the line.
    pub fn conclude(&mut self, counts: Counts) {
        let Conclusion {
            status,
            exit_code,
            failures,
            gaps,
        } = self.concluded(counts);
        self.conclusion = status.as_str().into();
        self.exit_code = exit_code.into();
        self.failures = failures;
        self.gaps = gaps;
    }

    fn concluded(&self, counts: Counts) -> Conclusion {
        Conclusion::new(
            &self.summary(counts).accepting(self.accepted),
            self.reason.as_deref(),
            &each(self.omissions.clone()),
        )
    }

    /// Returns the end in brief, with the counts of its line.
    pub fn brief(&self, counts: Counts) -> RunBrief {
        // A newer runner may have ended for a reason that this one does not know.
        let conclusion = Conclusion {
            exit_code: self.exit_code.into(),
            ..self.concluded(counts)
        };
        RunBrief {
            summary: self.summary(counts),
            conclusion,
            peers: Vec::from_iter(self.peers.clone()),
        }
    }

    /// Returns the summary, with the counts of its line.
    pub fn summary(&self, counts: Counts) -> Summary {
        Summary {
            counts: Counts {
                infra_errors: self.infrastructure_errors.len() as u64,
                ..counts
            },
            skipped: bounded(self.skipped),
            not_run: bounded(self.not_run),
            listing_complete: self.all_listed,
            stopped: self.stopped.clone().map(Into::into),
            elapsed: Duration::from_nanos(self.duration_ns),
            timeout_fails: self.timeout_fails,
        }
    }
}

impl From<OmissionForm> for Omission {
    fn from(OmissionForm { reason, exit_code }: OmissionForm) -> Self {
        Self {
            reason,
            exit_code: exit_code.into(),
        }
    }
}

impl From<InfraErrorForm> for InfraError {
    fn from(InfraErrorForm { key, reason }: InfraErrorForm) -> Self {
        Self {
            test: key.into(),
            reason,
        }
    }
}

impl From<SkippedTest> for SkippedForm {
    fn from(
        SkippedTest {
            name,
            id,
            skip,
            labels,
        }: SkippedTest,
    ) -> Self {
        let Skip {
            rule,
            condition,
            variant,
            place,
            reason,
        } = skip;
        let (file, line) = place.map_or((None, 0), |(file, line)| (Some(text_of(file)), line));
        Self {
            test: name.into(),
            id,
            rule,
            condition,
            variant,
            file,
            line,
            reason,
            labels: labels.map(Into::into),
        }
    }
}

impl From<SkippedForm> for SkippedTest {
    fn from(
        SkippedForm {
            test,
            id,
            rule,
            condition,
            variant,
            file,
            line,
            reason,
            labels,
        }: SkippedForm,
    ) -> Self {
        let place = file.map(|file| (os_string(&file).into(), line));
        Self {
            name: test.into(),
            id,
            labels: labels.map(Into::into),
            skip: Skip {
                rule,
                condition,
                variant,
                place,
                reason,
            },
        }
    }
}
