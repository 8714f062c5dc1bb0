//! `runner bisect`: finds the commit that made tests fail.
//!
//! The failure to look for (the [`target_failures`]) is fixed at the start, and only the engine varies.
//! The command line is resolved once. Each commit is built unmodified, but tested with the
//! [`pinned`] files from the starting commit. A commit is bad as soon as a test reproduces the
//! failure once. It is good only after enough passes to rule out a flaky failure: see
//! [`confidence`]. In any other case, it is skipped.
//!
//! [`bisection`] drives the process: [`search`] picks the next commit from the [`history`],
//! [`checkout`] moves to it, [`build`] builds it, and [`tester`] runs the tests.

mod bisection;
mod build;
mod checkout;
mod confidence;
mod error;
mod git;
mod history;
mod pinned;
mod process;
mod search;
mod target_failures;
mod tester;

use std::path::Path;

use clap::{ArgMatches, Args, Command, CommandFactory};
use flotilla_messages::ExitCode;
use flotilla_options::heading;
use flotilla_options::{Seconds, key};
use flotilla_plan::RunRequest;
use flotilla_plan::helper_commands::reaper_command;
use flotilla_plan::request::{CallerEnvironment, OutputOptions, RerunSelection, RunPolicy};
use flotilla_plan::request::{LiveOptions, ReportOptions};
use flotilla_run::RunContext;

use self::bisection::{Bisection, FirstBadCommit, print_progress};
use self::build::BuildCommand;
use self::checkout::BisectCheckout;
use self::error::BisectError;
use self::git::GitRepository;
use self::history::CommitHistory;
use self::pinned::PinnedPaths;
use self::target_failures::TargetFailures;
use self::tester::CommitTester;
use super::error::CommandError;
use crate::runner::args::help::shown_under;
use crate::runner::args::{self, from_matches};
use crate::runner::resolve::{CommandMode, print_note, resolve_and_fetch};

/// The options that `runner bisect` adds to those of a run.
#[derive(Debug, Args)]
#[command(next_help_heading = heading::BISECTION)]
pub struct BisectArgs {
    /// Shell command that builds the engine, run in this directory. Commits that fail to build are
    /// skipped.
    #[arg(long, value_name = "COMMAND", required_unless_present = "reset")]
    build: Option<String>,

    /// A revision at which the tests pass [default: the commit of the last recorded run in which
    /// they did].
    #[arg(long, value_name = "REV")]
    good: Option<String>,

    /// Treat a commit as bad if the tests fail in any way. By default, a commit is skipped if they
    /// fail differently than they do now.
    #[arg(long)]
    any_failure: bool,

    /// Timeout for each build. Commits that take longer are skipped.
    #[arg(long, value_name = "TIME", default_value = "4h")]
    build_timeout: Seconds,

    /// Restore the checkout and its submodules after a bisection was killed, and exit.
    #[arg(long, conflicts_with_all = ["build", "good", "tests"])]
    reset: bool,
}

impl From<BisectError> for CommandError {
    fn from(error: BisectError) -> Self {
        let code = error.exit_code();
        Self::Specific(Box::new(error), code)
    }
}

/// The command line: that of a run, with [`BisectArgs`].
pub(super) fn command() -> Command {
    BisectArgs::augment_args(args::Args::command())
        .override_usage(
            "runner bisect [OPTIONS] <TESTS>... --build <COMMAND>\n       \
             runner bisect [OPTIONS] --rerun-failed --build <COMMAND>\n       \
             runner bisect --reset",
        )
        .about("Finds the commit that made tests fail")
        .long_about(None)
        .after_help(
            "Example:\n  runner bisect mjsunit/array-sort --build 'ninja -C out d8' --good main~50\n\n\
             Run options are also accepted, such as --shell, --variants or --ssh. \
             Each commit is tested with the tests and settings of the one that is checked out. \
             The working tree must be clean. It is restored at the end, even after Ctrl-C.\n\n\
             Exit codes:\n  0  the commit was found\n  1  it is one of several that could not be judged\n  \
             2  an invalid option, or nothing to bisect\n  3  interrupted\n  4  terminated\n  5  git failed",
        )
        .mut_args(|arg| {
            if arg.is_positional() {
                return arg.required_unless_present_any(["rerun_failed", "test_list", "filter", "reset"]);
            }
            shown_under(arg, &[heading::BISECTION])
        })
}

/// Runs the subcommand.
pub(super) fn main(
    matches: &ArgMatches,
    environment: &CallerEnvironment,
) -> Result<ExitCode, CommandError> {
    let bisect_args: BisectArgs = from_matches(matches);
    flotilla_os::process::keep_child_status().map_err(BisectError::from)?;
    let here = environment.here.as_deref().unwrap_or(Path::new("."));
    let Some(build) = &bisect_args.build else {
        return Ok(reset(here, environment)?);
    };
    let args: args::Args = from_matches(matches);
    if CommandMode::new(&args) != CommandMode::Once {
        return Err(BisectError::Option(
            "options that list, watch or debug tests, nor --until-fail",
        )
        .into());
    }
    let mut request = resolve_and_fetch(&args, &CommandMode::Once, environment, &print_note)?;
    check_options(&request)?;
    if request.selection.rerun_failed.is_some() || !request.selection.filters.is_empty() {
        // These options query the history and git, and the first build may change the results, so
        // take a snapshot now.
        let snapshot = flotilla_plan::take_snapshot(&request)?;
        if snapshot
            .rerun
            .as_ref()
            .is_some_and(RerunSelection::is_empty)
        {
            return Err(BisectError::NothingFailed.into());
        }
        request.selection.snapshot = Some(snapshot);
    }
    let timeout = bisect_args.build_timeout.0;
    let mut build =
        BuildCommand::new(build, timeout, &reaper_command(environment.program.path()?))?;
    let result = bisect(request, &bisect_args, &mut build, here);
    build.finish();
    Ok(result?)
}

/// Rejects command-line options that a bisection would have to ignore. The same settings in a file
/// are meant for ordinary runs, so they are allowed.
fn check_options(request: &RunRequest) -> Result<(), BisectError> {
    let RunRequest {
        policy,
        outputs,
        origins,
        ..
    } = request;
    let reports = origins.typed().in_group::<ReportOptions>();
    if !reports
        .and(origins.typed().in_group::<LiveOptions>())
        .0
        .is_empty()
        || outputs.reports.write_expectations.is_some()
        || outputs.updates_expected
    {
        return Err(BisectError::Option(
            "options that write reports or other files",
        ));
    }
    if policy.command.repeats.is_several() || origins.is_typed(key!(RunPolicy.retries)) {
        return Err(BisectError::Option(
            "options for repeats: it determines how many are needed",
        ));
    }
    if request.machines.listens() {
        return Err(BisectError::Option(
            "--listen: workers exit after the first run\nhelp: pass --no-network",
        ));
    }
    if policy.command.baseline.is_some() {
        return Err(BisectError::Option("--baseline"));
    }
    if policy.total_timeout().is_some() && origins.is_typed(key!(RunPolicy.total_timeout_sec)) {
        return Err(BisectError::Option("--total-timeout-sec"));
    }
    Ok(())
}

/// Runs the search, restores the checkout whatever happens, and prints the first bad commit.
fn bisect(
    request: RunRequest,
    args: &BisectArgs,
    build: &mut BuildCommand,
    here: &Path,
) -> Result<ExitCode, BisectError> {
    let repository = GitRepository::discover(here, &request.environment)?;
    let mut checkout = BisectCheckout::open(repository.clone(), here.to_owned())?;
    let history = CommitHistory::new(repository, checkout.start_commit());
    let mut good = None;
    if let Some(revision) = &args.good {
        good = Some((revision.as_str(), history.ancestor(revision)?));
    }

    // From here on, a signal no longer terminates the process.
    let context = RunContext::new(&OutputOptions::default());
    checkout.begin()?;
    let bisection = Bisection {
        checkout: &mut checkout,
        history: &history,
        build,
        tester: CommitTester::new(request, &context),
        target_failures: TargetFailures::new(args.any_failure),
        pinned: PinnedPaths::default(),
        pins_before_build: false,
    };
    let first_bad = bisection.run(good);
    let restored = checkout.restore();
    // The search took a long time, so print its result even if the checkout cannot be restored.
    let result = first_bad.and_then(|first_bad| print(&first_bad, &history));
    match restored {
        Ok(true) => {
            print_progress(
                "\nThe working tree is restored. Build again, because the current build is from another commit.",
            );
        }
        Ok(false) => {}
        Err(error) => {
            if let Err(earlier) = result {
                flotilla_run::print_error(&earlier);
            }
            return Err(BisectError::NotRestored(Box::new(error)));
        }
    }
    result
}

/// Prints the result of the search, and returns the exit code.
fn print(first_bad: &FirstBadCommit, history: &CommitHistory) -> Result<ExitCode, BisectError> {
    match first_bad {
        FirstBadCommit::Commit(commit) => {
            print_progress(&format!(
                "\nThe first bad commit:\n{}",
                history.description(commit)?
            ));
            Ok(ExitCode::Success)
        }
        FirstBadCommit::Range {
            commits,
            other_failure,
        } => {
            print_progress(
                "\nSome commits could not be judged. The first bad commit could be any of these, oldest first:",
            );
            for commit in commits {
                print_progress(&format!("  {}", history.title(commit)?));
            }
            if let Some((first, last)) = other_failure.as_ref().zip(commits.last()) {
                print_progress(&format!(
                    "The tests first fail, in another way, at {}\nThey first fail as they do now at {}",
                    history.title(first)?,
                    history.title(last)?
                ));
                print_progress(
                    "With --any-failure, a commit at which the tests fail in another way is treated as bad.",
                );
            }
            Ok(ExitCode::Failed)
        }
    }
}

/// Runs `--reset`.
fn reset(here: &Path, environment: &CallerEnvironment) -> Result<ExitCode, BisectError> {
    // Catch signals, so that none can terminate the process between two steps.
    let _context = RunContext::new(&OutputOptions::default());
    if checkout::reset(&GitRepository::discover(here, environment)?)? {
        print_progress(
            "The working tree is restored. Build again, because the current build may be from another commit.",
        );
    } else {
        print_progress("No bisection is in progress.");
    }
    Ok(ExitCode::Success)
}
