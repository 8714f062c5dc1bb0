//! `runner bisect`: finds the commit that made tests fail, by driving `git bisect`.
//!
//! Each commit is built and then tested by another `runner`, with the user's options, so tests run
//! wherever they usually do. A commit is bad as soon as a test fails once. It is good only after so
//! many passes that a flaky failure would hardly have stayed hidden: see [`confidence`].

mod checkout;
mod confidence;

use std::collections::{BTreeMap, HashSet};
use std::ffi::OsString;
use std::io;
use std::num::NonZeroU32;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{ArgMatches, Args, Command, CommandFactory};
use flotilla_messages::{EventKind, ExitCode, Outcome, Output, StopReason, System};
use flotilla_os::process::ProcessError;
use flotilla_os::process::reaper::ReaperError;
use flotilla_report::Console;
use flotilla_report::diff::{Results, Seen};
use flotilla_report::format::counted;
use flotilla_report::record::{RecordStore, RunReader, RunRef};
use flotilla_run::plan::TreeSetup;
use flotilla_run::request::Environment;
use flotilla_run::tree::left_out;
use flotilla_suites::Repeats;

use self::checkout::{Checkout, Mark, Progress};
use self::confidence::FailureRate;
use super::error::CommandError;
use crate::runner::args::help::{heading, shown_under};
use crate::runner::args::{self, from_matches};
use crate::runner::resolve::{Mode, resolve, tell};

/// The numbers of runs by which the failure rate is measured, until enough of them have failed.
const MEASURING_ROUNDS: [u32; 7] = [1, 9, 20, 30, 40, 100, 300];
/// Tests that have passed this often are taken not to fail.
const MAX_PASSES: u32 = 100;
/// The number of last lines that are shown of a command that has failed.
const SHOWN_LINES: usize = 10;

options! {
    /// The options of `runner bisect` besides those of a run.
    #[derive(Debug, Args)]
    #[command(next_help_heading = heading::BISECTION)]
    pub struct BisectArgs {
        /// Shell command that builds the engine, in this directory. A commit on which it fails is skipped.
        [program] #[arg(long, value_name = "COMMAND")]
        build: String,

        /// A revision at which the tests pass [default: the commit of the last recorded run in which they did].
        [harmless] #[arg(long, value_name = "REV")]
        good: Option<String>,

        /// Time limit for each build. A commit that takes longer is skipped.
        [harmless] #[arg(long, value_name = "SECONDS", default_value_t = 4 * 3600)]
        build_timeout: u32,
    }
}

/// Why a bisection names no commit.
#[derive(Debug, thiserror::Error)]
pub enum BisectError {
    #[error("cannot bisect: {0}")]
    Prepare(#[from] io::Error),
    #[error("cannot bisect: {0}")]
    Reaper(#[from] ReaperError),
    #[error(transparent)]
    Start(#[from] ProcessError),
    #[error("git {command} failed:\n{said}")]
    Git { command: String, said: String },
    #[error("bisect cannot use {0}")]
    Option(String),
    #[error("bisect must be started in a git repository")]
    NoRepository,
    #[error("bisect needs a clean working tree; commit or stash these changes:\n{0}")]
    Dirty(String),
    #[error("another bisection is in progress; 'git bisect reset' ends it")]
    InProgress,
    #[error("bisect needs a clean working tree; finish or abort the merge")]
    Merging,
    #[error(
        "git would overwrite these untracked files, since older commits track them; move them away:\n{0}"
    )]
    InTheWay(String),
    #[error("invalid --good: there is no revision '{0}'")]
    NoRevision(String),
    #[error("invalid --good: '{0}' is not an ancestor of the commit that is checked out")]
    NoAncestor(String),
    #[error("cannot test the commit that is checked out: {0}")]
    Untestable(String),
    #[error("nothing to bisect: the tests passed {0} times at the commit that is checked out")]
    NoFailure(u32),
    #[error("cannot bisect: only {} of {} runs failed, too few to tell good commits from bad ones", .0.failures, .0.runs)]
    TooRare(FailureRate),
    #[error("no recorded run names a commit at which these tests pass; name one with --good REV")]
    NoGoodCommit,
    #[error("the tests do not pass at --good {0}; name another commit")]
    NotGood(String),
    #[error("the bisection was interrupted")]
    Interrupted(StopReason),
}

impl BisectError {
    /// Tells whether another command line may help.
    pub fn exit_code(&self) -> ExitCode {
        match self {
            Self::Interrupted(reason) => reason.signal_exit_code(),
            Self::Prepare(_) | Self::Reaper(_) | Self::Start(_) | Self::Git { .. } => {
                ExitCode::Broken
            }
            _ => ExitCode::Usage,
        }
    }
}

impl From<BisectError> for CommandError {
    fn from(error: BisectError) -> Self {
        let code = error.exit_code();
        Self::Own(Box::new(error), code)
    }
}

/// The command line: that of a run, with [`BisectArgs`].
pub(super) fn command() -> Command {
    BisectArgs::augment_args(args::Args::command())
        .name("runner bisect")
        .bin_name("runner bisect")
        .override_usage("runner bisect [OPTIONS] <TESTS>... --build <COMMAND>")
        .about("Finds the commit that made tests fail")
        .long_about(None)
        .after_help(
            "Example:\n  runner bisect mjsunit/array-sort --build 'ninja -C out/x64.release d8' --good main~50\n\n\
             The options of a run can be given too, such as --shell, --variants or --ssh.\n\
             The working tree must be clean. It is restored at the end, also after Ctrl-C.\n\
             If runner is killed, 'git bisect reset' restores it.\n\n\
             Exit codes:\n  0  the commit was found\n  1  it is one of several that could not be tested\n  \
             2  an invalid option, or nothing to bisect\n  3  interrupted\n  4  terminated\n  5  git failed",
        )
        .mut_args(|arg| match arg.is_positional() {
            true => arg.required(true),
            false => shown_under(arg, &[heading::BISECTION]),
        })
}

/// Runs the subcommand.
pub(super) fn main(
    matches: &ArgMatches,
    environment: &Environment,
) -> Result<ExitCode, CommandError> {
    let args: args::Args = from_matches(matches);
    let request = resolve(&args, &Mode::Once, environment, &tell)?;
    if request.subject.is_confined() {
        return Err(BisectError::Option(
            "--sandbox or --untrusted-tree: it runs the tree's build as you".into(),
        )
        .into());
    }
    // Without a build there may be no place for a history yet.
    let history = TreeSetup::new(&request)
        .and_then(|setup| setup.history_file(&request))
        .inspect_err(|error| log::debug!("no recorded runs: {error}"))
        .unwrap_or_default();
    let mut bisection = Bisection {
        args: from_matches(matches),
        checkout: Checkout::open()?,
        runner: request.again_words(environment.program.path()?),
        tests: args.tests.clone(),
        tests_dir: left_out::test_root(&request.subject),
        store: history.as_deref().map(RecordStore::beside),
    };
    let good = bisection.args.good.as_deref();
    let good = good
        .map(|revision| bisection.checkout.ancestor(revision))
        .transpose()?;
    let result = bisection.run(good);
    let restored = bisection.checkout.restore();
    if let (Err(error), Err(_)) = (&result, &restored) {
        notice!("runner: {error}");
    }
    restored?;
    Ok(result?)
}

/// A search for one commit.
struct Bisection {
    args: BisectArgs,
    checkout: Checkout,
    /// This program, with the user's options for each run.
    runner: Vec<OsString>,
    /// The tests to run: at first those that the user has named, then those of them that fail.
    tests: Vec<OsString>,
    /// The directory of the suites.
    tests_dir: PathBuf,
    store: Option<RecordStore>,
}

/// What the tests did at one commit.
#[derive(Default)]
struct Tested {
    /// The number of failures of each test that failed, by the name that selects it.
    failures: BTreeMap<String, u32>,
    /// Why the commit cannot be called good even if no test failed.
    problem: Option<String>,
}

impl Bisection {
    fn run(&mut self, good: Option<String>) -> Result<ExitCode, BisectError> {
        let rate = self.measure()?;
        let runs = self.find_good(good, rate)?;
        let mut mark = Mark::Good;
        loop {
            match self.checkout.mark(mark)? {
                Progress::Next => mark = self.judge(runs)?,
                Progress::Found(commit) => {
                    say(&format!("\nThe first bad commit:\n{commit}"));
                    return Ok(ExitCode::Success);
                }
                Progress::OnlySkipped(commits) => {
                    say(&format!("\n{commits}"));
                    return Ok(ExitCode::Failed);
                }
            }
        }
    }

    /// Finds out which tests fail at the commit that is checked out, and how often.
    fn measure(&mut self) -> Result<FailureRate, BisectError> {
        say(&format!(
            "Measuring how often the tests fail at {}",
            self.checkout.describe()?
        ));
        if let Some(problem) = self.build()? {
            return Err(BisectError::Untestable(problem));
        }
        let mut failures: BTreeMap<String, u32> = BTreeMap::new();
        let mut rate = FailureRate::default();
        for runs in MEASURING_ROUNDS {
            let tested = self.test(runs, false)?;
            if let Some(problem) = tested.problem {
                return Err(BisectError::Untestable(problem));
            }
            for (name, count) in tested.failures {
                *failures.entry(name).or_default() += count;
            }
            rate.runs += runs;
            // A run of all these tests fails at least as often as the worst of them.
            rate.failures = failures.values().copied().max().unwrap_or(0);
            say(&format!(
                "  {} of {} failed",
                rate.failures,
                counted(rate.runs, "run")
            ));
            if failures.is_empty() && rate.runs >= MAX_PASSES {
                return Err(BisectError::NoFailure(rate.runs));
            }
            if !failures.is_empty() {
                self.tests = failures.keys().map(OsString::from).collect();
            }
            if rate.is_precise() {
                return Ok(rate);
            }
        }
        if rate.is_usable() {
            Ok(rate)
        } else {
            Err(BisectError::TooRare(rate))
        }
    }

    /// Checks out the user's good commit, or one from the records, and checks that the tests pass
    /// there. Returns how often the tests must pass at a commit to call it good.
    fn find_good(&mut self, named: Option<String>, rate: FailureRate) -> Result<u32, BisectError> {
        let candidates = match &named {
            Some(commit) => vec![commit.clone()],
            None => self.recorded_passes(),
        };
        // A recorded pass may have been luck, or due to changes that were not committed.
        for commit in candidates {
            let runs = rate.runs_per_commit(self.checkout.commits_since(&commit)?);
            say(&format!(
                "A commit counts as good if the tests pass in {}. Checking the good commit first.",
                counted(runs, "run")
            ));
            self.checkout.begin_at(&commit)?;
            if self.judge(runs)? == Mark::Good {
                return Ok(runs);
            }
        }
        Err(match &self.args.good {
            Some(revision) => BisectError::NotGood(revision.clone()),
            None => BisectError::NoGoodCommit,
        })
    }

    /// Returns the earlier commits at which recorded runs have passed the tests, the latest first.
    fn recorded_passes(&self) -> Vec<String> {
        let Some(store) = &self.store else {
            return Vec::new();
        };
        let passed_at = |number| {
            let mut reader = store.open(&RunRef::Number(number)).ok()?;
            let commit = self
                .checkout
                .ancestor(reader.info().commit.as_ref()?)
                .ok()?;
            let results = Results::from_run(&mut reader).ok()?;
            let passed = results
                .ran()
                .filter(|test| matches!(results.seen(test), Seen::Verdict(it) if !it.is_failure()));
            let passed: HashSet<OsString> = passed.map(|test| test.to_string().into()).collect();
            let has_passed = |name| passed.contains(name);
            self.tests.iter().all(has_passed).then_some(commit)
        };
        let numbers = store.numbers().unwrap_or_default();
        let mut commits: Vec<String> = numbers.into_iter().rev().filter_map(passed_at).collect();
        commits.dedup();
        commits
    }

    /// Builds and tests the commit that is checked out, and says what came of it.
    fn judge(&mut self, runs: u32) -> Result<Mark, BisectError> {
        say(&self.checkout.describe()?);
        let mut tested = Tested {
            problem: self.build()?,
            ..Tested::default()
        };
        if tested.problem.is_none() {
            self.checkout.add_missing_files(&self.tests_dir)?;
            tested = self.test(runs, true)?;
        }
        let (mark, text) = match (tested.failures.keys().next(), tested.problem) {
            (Some(name), _) => (Mark::Bad, format!("bad: {name} failed")),
            (None, Some(problem)) => (Mark::Skip, format!("skipped: {problem}")),
            (None, None) => (Mark::Good, "good".into()),
        };
        say(&format!("  {text}"));
        Ok(mark)
    }

    /// Builds the commit that is checked out. Returns what went wrong, if anything did.
    fn build(&mut self) -> Result<Option<String>, BisectError> {
        let words = System::HOST.shell_words(&self.args.build);
        let argv: Vec<OsString> = words.into_iter().map(OsString::from).collect();
        let seconds = self.args.build_timeout;
        let output = self
            .checkout
            .run(&argv, Duration::from_secs(seconds.into()))?;
        let problem = if output.timed_out {
            format!("the build did not end in {seconds} s (--build-timeout)")
        } else if !output.exit.success() {
            format!("the build ended with {}", output.exit)
        } else {
            return Ok(None);
        };
        let printed = output.stdout.followed_by(&output.stderr);
        Ok(Some(problem + &last_lines(&printed.text())))
    }

    /// Runs each test `runs` times, each time with a new seed, or only until one fails.
    fn test(&mut self, runs: u32, ends_at_failure: bool) -> Result<Tested, BisectError> {
        let own = [
            format!("--random-seed-stress-count={runs}"),
            format!("--max-fail={}", u8::from(ends_at_failure)),
        ];
        // Results of old commits must not get into the history of today's.
        let constant = [
            "--no-history",
            "--no-github",
            "--stacks=0",
            "--retries=0",
            "--events=-",
            "--",
        ];
        let mut argv = self.runner.clone();
        argv.extend(own.map(OsString::from));
        argv.extend(constant.map(OsString::from));
        argv.extend_from_slice(&self.tests);
        Ok(Tested::from_output(
            self.checkout.run(&argv, Duration::MAX)?,
            runs,
        ))
    }
}

impl Tested {
    /// Reads the events that a run has printed, in which each test was to run `runs` times.
    fn from_output(output: Output, runs: u32) -> Self {
        let repeats = NonZeroU32::new(runs)
            .filter(|runs| runs.get() > 1)
            .map_or(Repeats::Once, Repeats::Seeds);
        let mut tested = Self::default();
        let mut is_complete = false;
        let mut has_passes = false;
        let log = Box::new(io::Cursor::new(output.stdout.bytes));
        for event in RunReader::new(Path::new("-"), log)
            .into_iter()
            .flatten()
            .flatten()
        {
            match event.kind {
                // A test that could not even start says nothing about the commit.
                EventKind::Finished(report) if report.output.is_none() => {
                    tested.problem = report.why;
                }
                EventKind::Finished(report)
                    if !report.as_expected
                        && report.output.as_ref().is_some_and(Output::shows_no_start) =>
                {
                    let name = repeats.shared_name(&report.name);
                    tested.problem = Some(format!("the program of {name} did not start"));
                }
                EventKind::Finished(report)
                    if !report.as_expected && report.verdict().is_failure() =>
                {
                    let name = repeats.shared_name(&report.name).to_string();
                    *tested.failures.entry(name).or_default() += 1;
                }
                EventKind::Finished(report) => has_passes |= report.outcome != Outcome::Skip,
                EventKind::RunFinished(end) => is_complete = end.conclusion().gaps.is_empty(),
                _ => {}
            }
        }
        let has_results = has_passes || !tested.failures.is_empty();
        if !(is_complete && has_results) && tested.problem.is_none() {
            tested.problem = Some(format!(
                "not all tests ran{}",
                last_lines(&output.stderr.text())
            ));
        }
        tested
    }
}

/// Returns the end of what a command has printed, indented, for the end of a message.
fn last_lines(printed: &str) -> String {
    let lines: Vec<&str> = printed.lines().collect();
    let last = &lines[lines.len().saturating_sub(SHOWN_LINES)..];
    last.iter().map(|line| format!("\n    {line}")).collect()
}

fn say(text: &str) {
    Console::monochrome().line(text);
}
