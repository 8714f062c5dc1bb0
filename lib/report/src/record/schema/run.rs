//! The first and last lines of a log: what a run is about to do, and how it ended.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::identity;
use std::fmt;
use std::num::NonZeroU64;
use std::path::PathBuf;
use std::time::Duration;

use flotilla_messages::{
    BuildHeader, ExpectedCounts, InfraError, PeerContribution, RepeatCount, RunConclusion, RunEnd,
    RunHeader, RunOmission, RunSummary, SkipCause, SkippedTest, VerdictCounts,
};

use super::test::LabelsForm;
use super::{OpenEnumValue, StopForm, TestForm, TestKey, bounded, each, nanos, os_string, text_of};

/// The name of the format.
pub const FORMAT_NAME: &str = "flotilla-events";

/// The major version that this program writes and reads.
pub const MAJOR_VERSION: u32 = 1;

/// The minor version that this program writes. It can read any minor version. Raise it with each new
/// field, event or value, so that an older `runner` warns that it ignores them.
pub const MINOR_VERSION: u32 = 8;

/// Options and their values: `true`, a number, a string, or a list of strings.
pub type OptionValues = BTreeMap<String, serde_json::Value>;

forms! {
    /// The version of the format.
    struct FormatVersion {
        /// Always `flotilla-events`.
        name: OpenEnumValue,
        /// Incremented when a field is removed or changes its meaning.
        major: u32,
        /// Incremented when fields, events or values are added.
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
        /// How many times each test runs, if more than once.
        rounds: Option<RoundsForm>,
        /// The seed of `--shuffle`.
        shuffle: Option<u32>,
        /// The TESTS argument, if there was only one, and it was matched as a substring of test names.
        name_part: Option<String>,
        /// The TESTS arguments, if there were several, and they were matched as substrings.
        name_parts: Vec<String>,
        /// What `--report` found.
        forecast: Option<ForecastForm>,
        /// What `--warn-unused` found.
        unused_rules: Vec<String>,
        /// The reason why all tests run locally, if no peer can be used.
        local_only: Option<String>,
    }

    /// How and where a run was started.
    struct RunInfo {
        /// The version of the runner.
        version: String,
        /// The host name of the runner's machine.
        machine: String,
        /// The runner's command line, including the program.
        argv: Vec<String>,
        /// The root of the project, where tests run.
        root: String,
    } optional {
        /// The runner's working directory.
        cwd: String,
        /// The checked-out commit, if the project is in a git checkout.
        commit: Option<String>,
        /// The checked-out commits of the selected suites' submodules, by their paths in the repository.
        submodules: BTreeMap<String, String>,
        /// The names of the runner's environment variables.
        env_names: Vec<String>,
        /// The configuration under which the results are stored in the history.
        configuration: String,
        /// The configurations of the suites that have their own, by suite. These are GoogleTest binaries.
        suite_configurations: BTreeMap<String, String>,
        /// The operating system and architecture of the runner's machine, such as `linux-x86_64`.
        platform: String,
        /// The value of `--label`.
        label: Option<String>,
        /// The number of job slots on the runner's machine.
        jobs: usize,
        /// The test selection, excluding the shard: TESTS and filters, in a fixed order.
        selection: String,
        /// The options that were specified in addition to the settings files.
        request: RequestForm,
        /// The name of the project, if it defines its own suites.
        project: Option<String>,
        /// The shard that the run executes.
        shard: Option<ShardForm>,
        /// The arguments that start the built-in shell.
        builtin_argv: Vec<String>,
        /// The arguments that rerun a test when followed by its name.
        again_argv: Vec<String>,
        /// The settings variables to set for `again_argv`.
        again_env: BTreeMap<String, String>,
        /// The shortest command that reruns a test from `cwd` when followed by its name.
        test_command: String,
        /// For each of `lists`, the command that runs the same tests and updates it.
        update_commands: Vec<String>,
        /// The plain lists of known failures in order, relative to the root if they are inside it.
        lists: Vec<String>,
        /// The project's variants, whether selected or not.
        all_variants: Vec<String>,
        /// How to rerun the failed tests.
        rerun: Option<RerunForm>,
        /// The directory of `--keep-compiled`.
        compiled_dir: Option<String>,
        /// In a test262 checkout, the features that are still proposals.
        proposed_features: Option<Vec<String>>,
        /// Whether tests are labeled with Node.js modules.
        by_module: bool,
        /// Whether the score counts subtests, as for the Web Platform Tests.
        by_subtest: bool,
        /// The versions that the conformance score applies to.
        versions: Versions,
        /// Whether the selection, apart from the shard, may omit tests that count towards the score.
        selects_part: bool,
        /// Whether the whole scored suite was selected, but a sparse checkout omits some of its tests.
        is_sparse: bool,
        /// If the record was created by `runner runs merge`, the number of merged runs. The other
        /// fields describe the first one.
        merged: usize,
        /// If the merged runs cover several configurations, their labels. Each test's `detail` then
        /// ends with one of them.
        matrix: Vec<String>,
        /// How the merged runs started their tests, if they differ. A test's is the one that its
        /// result names, or else the one at the position of its label in `matrix`.
        origins: Vec<OriginForm>,
    }

    /// How one of several merged runs started its tests.
    struct OriginForm {
        /// The root of the project, where tests run.
        root: String,
    } optional {
        /// The arguments that start the built-in shell.
        builtin_argv: Vec<String>,
        /// The arguments that rerun a test when followed by its name.
        again_argv: Vec<String>,
        /// The settings variables to set for `again_argv`.
        again_env: BTreeMap<String, String>,
        /// The directory of `--keep-compiled`.
        compiled_dir: Option<String>,
    }

    /// The versions that a scored run tested.
    struct Versions {} optional {
        /// The first line of the engine's `--version` output. Only recorded with `--conformance`,
        /// and by shards.
        engine: Option<String>,
        /// The suite's commit, if its directory is a separate git checkout.
        suite: Option<String>,
    }

    /// The options that a run was started with. Keys are long option names without the dashes, and
    /// values are as in `runner.toml`.
    struct RequestForm {} optional {
        /// The options that selected the builds, the engine and the expectations.
        subject: OptionValues,
        /// TESTS, as they were typed or listed.
        tests: Vec<String>,
        /// The values of `--exclude`.
        exclude: Vec<String>,
        /// The values of `--filter`.
        filters: Vec<String>,
        /// Whether `--rerun-failed` was specified.
        reruns: bool,
        /// Other options that selected tests, such as `variants`.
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
        /// The count and a digest of the tests that are divided among the shards. Absent when
        /// rerunning failures.
        divided: Option<String>,
    }

    /// Shell commands that rerun the failed tests.
    struct RerunForm {
        /// The command.
        command: String,
        /// The command without a limit on failures.
        unlimited: String,
        /// Whether the commands select the same tests as the run.
        is_exact: bool,
    } optional {
        /// The number of failures after which `command` stops.
        limit: Option<NonZeroU64>,
        /// The command that opens the run's HTML report.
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

    /// How many times each test runs.
    struct RoundsForm {
        /// Whether each round uses a different seed.
        seeds: bool,
    } optional {
        /// The number of rounds. Absent if they continue until the run is stopped.
        count: Option<u32>,
    }

    /// Test counts by expected outcome.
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

impl RunInfo {
    /// The [selection](Self::selection) of a run without TESTS and filters.
    pub const ALL_TESTS: &str = "all tests";

    /// Returns why the score is partial even if all selected tests have run.
    pub fn partial_because(&self) -> Option<String> {
        if self.selects_part || self.shard.is_some() {
            return Some(format!(
                "the selection was: {}",
                self.selection_with_shard()
            ));
        }
        self.is_sparse
            .then(|| "a sparse checkout omits some tests".into())
    }

    /// Returns the test selection including the shard. Runs with equal selections only differ in
    /// their tests if the tree changed.
    pub fn selection_with_shard(&self) -> String {
        match &self.shard {
            None => self.selection.clone(),
            Some(shard) if self.selection == Self::ALL_TESTS => shard.to_string(),
            Some(shard) => format!("{} ({shard})", self.selection),
        }
    }
}

impl fmt::Display for ShardForm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "shard {} of {}", self.number, self.count)
    }
}

impl From<OriginForm> for RunInfo {
    fn from(origin: OriginForm) -> Self {
        Self {
            root: origin.root,
            builtin_argv: origin.builtin_argv,
            again_argv: origin.again_argv,
            again_env: origin.again_env,
            compiled_dir: origin.compiled_dir,
            ..Self::default()
        }
    }
}

convert!(RepeatCount, RoundsForm { seeds, count });
convert!(
    ExpectedCounts,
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

impl StartForm {
    /// Converts the header of a run.
    pub fn new(run: RunInfo, header: RunHeader) -> Self {
        let RunHeader {
            builds,
            rounds,
            shuffle,
            mut name_parts,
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
            name_part: (name_parts.len() == 1).then(|| name_parts.remove(0)),
            name_parts,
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
            name_parts: form.name_part.into_iter().chain(form.name_parts).collect(),
            forecast: form.forecast.map(Into::into),
            unused_rules: form.unused_rules,
            local_only: form.local_only,
        }
    }
}

convert! {
    BuildHeader, BuildForm { engine, variants, detected, product } converted {
        build_dir => dir: dir_text, dir_of;
        rules_version => rules: identity, identity;
    } unlogged { shown_programs }
}

fn dir_text(dir: Option<PathBuf>) -> Option<String> {
    dir.map(text_of)
}

fn dir_of(text: Option<String>) -> Option<PathBuf> {
    text.map(|text| os_string(&text).into())
}

forms! {
    /// A test that was not selected to run.
    struct SkippedForm {
        /// The test's name.
        test: TestForm,
        /// The test's ID, which is stable across runs.
        id: String,
        /// The rule or option that skips the test, or the reason why the host or build cannot run
        /// it.
        rule: String,
    } optional {
        /// The condition of the rule's section.
        condition: String,
        /// The variant that the rule applies to.
        variant: Option<String>,
        /// The rule's file, relative to the root.
        file: Option<String>,
        /// The 1-based line number in `file`.
        line: usize,
        /// The reason given in the file.
        reason: Option<String>,
        /// The test's labels, if its suite has a conformance score.
        labels: Option<LabelsForm>,
    }

    /// A listed test without a result.
    struct NotRunForm {
        /// The test's key.
        key: TestKey,
        /// The test's name.
        test: TestForm,
        /// The test's ID, which is stable across runs.
        id: String,
    }

    /// How a run ended. The line's counts are final.
    struct EndForm {
        /// The runner's exit code.
        exit_code: u8,
        /// The time from the start to the last result, or to an early stop.
        duration_ns: u64,
        /// The number of tests that were skipped, or skipped themselves.
        skipped: u64,
        /// The number of listed tests without a result.
        not_run: u64,
        /// Whether all tests were listed.
        all_listed: bool,
        /// `passed`, `failed`, `incomplete` or `could_not_start`. Only `passed` is a success.
        conclusion: OpenEnumValue,
    } optional {
        /// Human-readable reasons why the run failed.
        failures: Vec<String>,
        /// Human-readable reasons why the run is incomplete.
        gaps: Vec<String>,
        /// Why the run stopped early.
        stopped: Option<StopForm>,
        /// The error that aborted the run.
        reason: Option<String>,
        /// Whether the run fails if the total timeout prevents tests from finishing.
        total_timeout_fails: bool,
        /// Whether `--write-expectations` or `--update` has recorded every unexpected result.
        accepted: bool,
        /// The tests that no machine could finish.
        infrastructure_errors: Vec<InfraErrorForm>,
        /// The peers that returned results.
        peers: BTreeSet<String>,
        /// Selected tests and reports that are missing from the run.
        omissions: Vec<OmissionForm>,
        /// The number of constructs in the checkout that the runner did not recognize.
        not_understood: usize,
        /// For each label of `matrix` whose score is partial, the reason.
        partial_scores: BTreeMap<String, String>,
    }

    /// Tests that were selected but never listed, or a report that could not be written.
    struct OmissionForm {
        /// What is missing, and why.
        reason: String,
        /// The minimum exit code of a run with this omission.
        exit_code: u8,
    } optional {
        /// Whether the conformance score is still that of all tests.
        keeps_score_whole: bool,
    }

    /// A test that no machine could finish.
    struct InfraErrorForm {
        /// The test's key.
        key: TestKey,
        /// What happened.
        reason: String,
    }
}

/// A summary of how a run ended, taken from its last line.
#[derive(Clone, Debug)]
pub struct RunEndSummary {
    /// The summary.
    pub summary: RunSummary,
    /// The conclusion.
    pub conclusion: RunConclusion,
    /// The peers that returned verdicts.
    pub peers: Vec<String>,
}

fn used_peers(peers: &BTreeMap<String, PeerContribution>) -> BTreeSet<String> {
    peers
        .iter()
        .filter(|(_, share)| share.tests > 0)
        .map(|(name, _)| name.clone())
        .collect()
}

impl EndForm {
    /// Converts the end of a run, omitting what can be derived from earlier lines.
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
            updated: _,
        } = end;
        let mut form = Self {
            duration_ns: nanos(summary.elapsed),
            skipped: summary.skipped,
            not_run: summary.not_run,
            all_listed: summary.listing_complete,
            stopped: summary.stopped.map(Into::into),
            reason: cause,
            total_timeout_fails: summary.total_timeout_fails,
            accepted: is_accepted,
            infrastructure_errors: each(infra_errors),
            peers: used_peers(&peers),
            omissions: each(omissions),
            ..Self::default()
        };
        form.conclude(summary.counts);
        form
    }

    /// Fills in the conclusion, which follows from the other fields and the counts of the line.
    pub fn conclude(&mut self, counts: VerdictCounts) {
        let RunConclusion {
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

    /// Returns why the run's end makes its score partial, given the counts of its line.
    pub fn why_score_is_partial(&self, counts: VerdictCounts) -> Option<String> {
        let omissions = each(self.omissions.clone());
        RunConclusion::why_score_is_partial(
            &self.summary(counts),
            self.reason.as_deref(),
            omissions,
        )
    }

    fn concluded(&self, counts: VerdictCounts) -> RunConclusion {
        RunConclusion::new(
            &self.summary(counts).accepting(self.accepted),
            self.reason.as_deref(),
            &each(self.omissions.clone()),
        )
    }

    /// Returns a summary of the run's end, given the counts of its line.
    pub fn brief(&self, counts: VerdictCounts) -> RunEndSummary {
        // Keep the recorded exit code, since a newer runner may have stopped for a reason that this
        // version does not recognize.
        let conclusion = RunConclusion {
            exit_code: self.exit_code.into(),
            ..self.concluded(counts)
        };
        RunEndSummary {
            summary: self.summary(counts),
            conclusion,
            peers: Vec::from_iter(self.peers.clone()),
        }
    }

    /// Returns the summary, with the counts of its line.
    pub fn summary(&self, counts: VerdictCounts) -> RunSummary {
        RunSummary {
            counts: VerdictCounts {
                infra_errors: self.infrastructure_errors.len() as u64,
                ..counts
            },
            skipped: bounded(self.skipped),
            not_run: bounded(self.not_run),
            listing_complete: self.all_listed,
            stopped: self.stopped.clone().map(Into::into),
            elapsed: Duration::from_nanos(self.duration_ns),
            total_timeout_fails: self.total_timeout_fails,
        }
    }
}

convert! {
    RunOmission, OmissionForm { reason, keeps_score_whole } converted {
        exit_code => exit_code: Into::into, Into::into;
    }
}

convert! {
    InfraError, InfraErrorForm { reason } converted {
        test => key: Into::into, Into::into;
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
        let SkipCause {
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
            skip: SkipCause {
                rule,
                condition,
                variant,
                place,
                reason,
            },
        }
    }
}
