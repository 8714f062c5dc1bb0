//! From a parsed command line to an exit code: selects the tests, and lists them, verifies them or runs them.
//!
//! [`main`] resolves the settings and creates a [`Session`], which opens the tree for each round and hands its tests to a
//! [`Run`]. Until that has begun, [`Unstarted`] stands ready to write the reports if a signal or an error comes.

pub mod baseline;
pub mod debugger;
pub mod history;
pub mod list;
mod order;
mod page;
pub mod recording;
pub mod reporters;
pub mod rounds;
pub mod run;
pub mod unstarted;
mod watch;

use std::cell::RefCell;
use std::io;
use std::sync::Arc;

use flotilla_messages::{CaseId, Cases, Entry, ExitCode, StopReason, System};
use flotilla_os::interrupts::InterruptWatch;
use flotilla_os::{PathExt, THREAD_LIMIT, is_about_thread_limit};
use flotilla_report::record::RecordStore;
use flotilla_report::{Console, name_part};
use flotilla_suites::expectations::may_be_plain_list;
use flotilla_suites::{
    Description, FilterFacts, OpenError, Options, OwnRunnerError, Products, TestFilter,
    TreeFeatures, Wanted,
};
use history::{History, LastRun};
use order::{OrderFacts, OrderedCases};
use recording::{EventLogs, check_events};
use rounds::{Deadline, Round, SelectedCases};
use run::{Asked, Run};
use unstarted::Unstarted;
use watch::WatchedFiles;

use crate::runner::cli::selection::{self, PrintedNames};
use crate::runner::cli::{Cli, SUBCOMMANDS, node};
use crate::runner::commands::{self, verify};
use crate::runner::config::settings::{self, ListFormat, Order, Settings};
use crate::runner::config::{self};
use crate::runner::error::AppError;
use crate::runner::linux::{self, Request};
use crate::runner::tree::change::Change;
use crate::runner::tree::git::{Git, repository_of};
use crate::runner::tree::left_out::{self, Lacking};
use crate::runner::tree::root::TreeRoot;
use crate::runner::tree::{self, describe, open, options_of_run};

/// Runs the command line. Returns the exit code.
pub fn main(mut cli: Cli) -> ExitCode {
    let shell = cli.settings.shell.clone();
    // This comes first, since a run that fails to start writes its page too.
    if let Some(Err(error)) = cli
        .control
        .html
        .as_deref()
        .map(commands::runs::check_output)
    {
        return fail(&error);
    }
    let logs = match EventLogs::new(&cli.control) {
        Ok(logs) => logs,
        Err(error) => return fail(&error.into()),
    };
    let runs_tests = !cli.lists() && !cli.shows_peers && cli.special.debugger.is_none();
    let mut unstarted = Unstarted::new(&cli, logs);
    let mut list = None;
    let result = configure(&mut cli, &mut unstarted).and_then(|(root, settings)| {
        list = cli.add_listed_tests()?;
        execute(&cli, settings, &root, &unstarted)
    });
    match result.map_err(|error| error.explained(shell.as_deref(), &cli.tests)) {
        Ok(code) => code,
        // The reader of a list has closed the pipe (`runner --list | head`): not an error.
        Err(AppError::List(error)) if error.kind() == io::ErrorKind::BrokenPipe => {
            ExitCode::Success
        }
        Err(error) => {
            let code = fail(&error);
            for place in list
                .iter()
                .flat_map(|list| list.places(error.unknown_names()))
            {
                notice!("    --test-list: {place}");
            }
            if runs_tests {
                unstarted.failed(&error);
            }
            code
        }
    }
}

/// Prints an error, and returns its exit code.
fn fail(error: &AppError) -> ExitCode {
    let hint = if is_about_thread_limit(&error.to_string()) {
        THREAD_LIMIT
    } else {
        ""
    };
    notice!("runner: {error}{hint}");
    error.exit_code()
}

/// Finds the tree and its settings. This comes before any other check, so that `unstarted` learns where the reports go.
fn configure(cli: &mut Cli, unstarted: &mut Unstarted) -> Result<(TreeRoot, Settings), AppError> {
    let root = tree::locate::locate(cli)?;
    unstarted.enter(&root);
    let notes = cli.node.notes(&cli.settings, &root);
    cli.has_order = cli.settings.order.is_some();
    let has_two_orders = (cli.settings.no_sorting || cli.has_order) && cli.shuffle.is_some();
    let settings = config::resolve(cli, &root, &config::tell)?;
    let root = tree::tree_root(&root, cli, &settings)?;

    unstarted.configure(&settings, &root);
    if has_two_orders {
        return Err(AppError::TwoOrders);
    }
    for note in cli
        .legacy
        .notes(cli.framework == Some(settings::Framework::NumFuzzer))
        .into_iter()
        .chain(notes?)
    {
        notice!("runner: {note}");
    }
    Ok((root, settings))
}

/// Does what the command line asks for.
fn execute(
    cli: &Cli,
    mut settings: Settings,
    root: &TreeRoot,
    unstarted: &Unstarted,
) -> Result<ExitCode, AppError> {
    if cli.verifies {
        check_verifiable(cli)?;
    }

    if let Some(shard) = tree::shard_of_environment()? {
        let (index, count) = shard.id_and_count();
        if count > 1 {
            notice!(
                "runner: only shard {} of {count}, as GTEST_SHARD_INDEX and GTEST_TOTAL_SHARDS say",
                index + 1
            );
        }
    }
    if let Some(option) = cli
        .test262
        .warming()
        .and(tree::needs_cold_verdicts(cli, &settings))
    {
        notice!(
            "runner: --warm has no effect with {option}: each test runs in a process of its own"
        );
    }
    if cli.legacy.download_data || cli.legacy.download_data_only {
        left_out::report_missing_data(root, &settings);
        if cli.legacy.download_data_only {
            return Ok(ExitCode::Success);
        }
    }
    let chosen = Chosen::read(cli, &settings, root)?;
    if chosen.rerun.as_ref().is_some_and(LastRun::is_empty) {
        Console::monochrome().line(NOTHING_FAILED);
        return Ok(ExitCode::Success);
    }
    let deadline = Deadline::after(settings.total_timeout_sec);
    let purpose = purpose(cli, &mut settings, root, unstarted)?;
    let session = Session {
        cli,
        settings,
        root,
        chosen,
        purpose,
        watched: RefCell::default(),
    };
    let signals = match &session.purpose {
        Purpose::Run(signals, logs) if cli.control.watch => {
            return session.watch(signals, logs, unstarted);
        }
        Purpose::Run(signals, _) if cli.control.until_fail => signals,
        _ => {
            return session.round(Round {
                number: 1,
                deadline,
            });
        }
    };
    // A signal may come when the reports of a round are written already.
    let interrupted = || signals.reason().map(|reason| unstarted.interrupted(reason));
    rounds::until_fail(deadline, interrupted, |round| match session.round(round) {
        // The time ran out while the tests of a further round were listed, so none of them ran.
        Err(AppError::Open(_)) if !round.is_first() && deadline.is_over() => Ok(ExitCode::Usage),
        result => result,
    })
}

/// Decides what happens with the selected tests, checks what that needs, and begins to catch signals.
fn purpose(
    cli: &Cli,
    settings: &mut Settings,
    root: &TreeRoot,
    unstarted: &Unstarted,
) -> Result<Purpose, AppError> {
    if settings.sandbox && System::HOST != System::Linux {
        return Err(AppError::NoSandbox);
    }
    let plain_watch = || InterruptWatch::start(interrupt_exit_code).map_err(AppError::Signals);
    if let Some(value) = &cli.special.debugger {
        if settings.sandbox {
            return Err(debugger::DebuggerError::Sandbox.into());
        }
        return Ok(Purpose::Debug(debugger::words(value)?, plain_watch()?));
    }
    if cli.lists() || cli.shows_peers {
        plain_watch()?.arm();
        return Ok(Purpose::Look);
    }
    if let Some(path) = &settings.write_expectations
        && !may_be_plain_list(path)
    {
        return Err(AppError::NoListName(path.clone()));
    }
    if let Some(path) = &cli.control.events {
        check_events(path, &left_out::test_root(root, settings))
            .map_err(|reason| AppError::WrongOutput(path.clone(), reason))?;
    }
    baseline::check_options(cli, settings)?;
    node::prepare_temp_dir(settings, root)?;
    if cli.control.until_fail {
        settings.max_fail.get_or_insert(1);
    }
    let interrupted = unstarted.clone();
    let signals = InterruptWatch::start(move |reason| interrupted.interrupted(reason))
        .map_err(AppError::Signals)?;
    Ok(Purpose::Run(signals, unstarted.logs()))
}

/// What is the same in all rounds of a command.
struct Session<'a> {
    cli: &'a Cli,
    settings: Settings,
    root: &'a TreeRoot,
    chosen: Chosen,
    purpose: Purpose,
    /// With `--watch`, the files of the last round that got as far as its tests.
    watched: RefCell<WatchedFiles>,
}

impl Session<'_> {
    /// Runs the tests, and again after each change, until a signal comes.
    fn watch(
        &self,
        signals: &InterruptWatch,
        logs: &EventLogs,
        unstarted: &Unstarted,
    ) -> Result<ExitCode, AppError> {
        loop {
            let deadline = Deadline::after(self.settings.total_timeout_sec);
            match self.round(Round {
                number: 1,
                deadline,
            }) {
                Ok(code @ (ExitCode::Interrupted | ExitCode::Terminated)) => return Ok(code),
                Ok(_) => {}
                Err(error) if self.watched.borrow().is_empty() => return Err(error),
                // The next build or edit may mend it.
                Err(error) => {
                    notice!("runner: {error}");
                    unstarted.failed(&error);
                }
            }

            logs.keep_record();
            // Between two runs, a signal must leave the reports of the last one as they are.
            signals.disarm();
            let mut console = Console::monochrome();
            console.line("Waiting for the engine or a test to change. Press Ctrl-C to stop.");
            let mut watched = self.watched.borrow_mut();
            match watched.wait_for_change(signals) {
                Ok(file) => {
                    let file = file.strip_prefix(self.root).unwrap_or(file);
                    console.line(&format!("\n{} has changed.", file.display()));
                }
                Err(reason) => return Ok(interrupt_exit_code(reason)),
            }
        }
    }

    /// Returns the change by which tests are ordered; `None` unless likely failures come first.
    fn change(&self, tree: &Products) -> Result<Option<Change>, AppError> {
        let Self {
            cli,
            settings,
            root,
            ..
        } = self;
        if settings.order() != Order::Likely
            || tree.shuffle().is_some()
            || tree.repeats().is_several()
        {
            if cli.control.changes.is_some() {
                notice!(
                    "runner: warning: --changes has no effect: likely failures do not come first in this run"
                );
            }
            return Ok(None);
        }
        // The engine may be built in another repository than that of the tests. Confined, git sees only the tree.
        let engine = match tree.descriptions().first() {
            Some(first) if !root.is_confined() => root.join(&first.main_engine).real_path().ok(),
            _ => None,
        };
        let repository = engine
            .as_deref()
            .and_then(repository_of)
            .or_else(|| repository_of(root));
        let git = Git::new(root, settings);
        let tests = left_out::test_root(root, settings);
        let change = match (&cli.control.changes, repository) {
            (Some(name), _) => Change::named(name, &git, repository.unwrap_or(root), &tests)?,
            (None, Some(repository)) if !cli.untrusted_tree => {
                Change::latest(git, repository, &tests)
            }
            (None, _) => Change::default(),
        };
        Ok(Some(change))
    }

    /// Returns the tests in the order in which a run would start them, if the command line asks for that.
    fn order_of_starts(&self, tree: &Arc<Products>) -> Result<Option<Vec<CaseId>>, AppError> {
        let Self {
            cli,
            settings,
            root,
            ..
        } = self;
        if !cli.has_order || settings.order() == Order::Listed || tree.repeats().is_several() {
            return Ok(None);
        }
        let mut history = None;
        if !settings.no_history {
            history = History::open(tree, root, settings);
        }
        let facts = OrderFacts {
            known: history.as_ref().map(History::known),
            change: self.change(tree)?,
            slots: run::wanted_slots(settings.jobs).get(),
            is_hurried: false,
        };
        let ordered = OrderedCases::new(Arc::clone(tree), Arc::clone(tree) as _, facts);
        Ok(Some(ordered.entries().map(|entry| entry.id).collect()))
    }

    /// Lists the tests, or runs them once. Each round opens the tree again, so that it has its own seed and sees what
    /// changed meanwhile.
    fn round(&self, round: Round) -> Result<ExitCode, AppError> {
        let Self {
            cli,
            root,
            ref settings,
            ref purpose,
            ..
        } = *self;
        let is_run = matches!(purpose, Purpose::Run(..));
        if let Purpose::Run(signals, _) | Purpose::Debug(_, signals) = purpose {
            signals.arm();
        }
        if is_run {
            reporters::discard_old(settings, &cli.control, root);
        }

        let mut options = options_of_run(cli, settings, root)?;
        let selection =
            selection::selection(&options, &cli.choosing.filter, self.chosen.rerun.is_some());
        let mut names = PrintedNames::new(&options.tests);
        let tree = self.open_tree(&mut options, round)?;
        // The history is read while the suites are listed.
        let history = if is_run && !settings.no_history {
            History::open(&tree, root, settings)
        } else {
            None
        };
        self.find_tests(&tree, &mut names, round)?;
        let rerun = self
            .chosen
            .rerun
            .as_ref()
            .map(|last| rounds::in_tree(last, &tree));

        if cli.shows_peers {
            return self.show_peers(&tree);
        }
        let runnable = |names| self.runnable_cases(&tree, &options, names, rerun.as_ref());
        match purpose {
            Purpose::Look => {
                let keys = rerun.as_ref().map(LastRun::keys);
                let order = self.order_of_starts(&tree)?;
                look(
                    cli,
                    &tree,
                    &options,
                    list::Selected {
                        keys: keys.as_ref(),
                        names: &names,
                        order: order.as_deref(),
                    },
                )
            }
            Purpose::Debug(debugger, signals) => {
                let cases = runnable(names)?;
                signals.leave_interrupts();
                Ok(debugger::run(debugger, root, &*cases, tree.keeps_lang())?)
            }
            Purpose::Run(signals, logs) => {
                let cases = runnable(names)?;
                if cli.control.watch {
                    self.watched
                        .replace(WatchedFiles::from_run(&tree, &*cases, root));
                }
                let baseline = cli
                    .control
                    .baseline
                    .as_ref()
                    .map(|path| baseline::find(path, cli.control.baseline_ok, &tree))
                    .transpose()?;
                let settings = &run::with_quiet(settings, &tree, round.is_first());
                let run = Run {
                    cli,
                    settings,
                    root,
                    options: &options,
                    tree: &tree,
                    cases,
                    selection,
                    round,
                    change: self.change(&tree)?,
                    baseline,
                    history,
                };
                actix_rt::System::new().block_on(run.execute(signals.clone(), logs))
            }
        }
    }

    /// Completes the options by what was chosen for all rounds, and opens the tree for each build.
    fn open_tree(&self, options: &mut Options, round: Round) -> Result<Arc<Products>, AppError> {
        let Self {
            cli,
            chosen,
            settings,
            ..
        } = self;
        let choices = cli.builds.choose(settings, self.root)?;
        options.tests = PrintedNames::selectors(&options.tests);
        options.filters.clone_from(&chosen.filters);
        options.facts = Arc::clone(&chosen.facts);
        // The names of an earlier run's tests are known, so that no other suite is read.
        options.recalled = chosen
            .rerun
            .as_ref()
            .map(LastRun::names)
            .unwrap_or_default();
        options.listings.end = round.deadline.end();
        options.node.known_flaky.clone_from(&chosen.flaky);

        let mut tree = open(&choices, options, cli.special.repeats(settings.random_seed))?;
        if let Some(seed) = selection::seed(cli.shuffle, tree::random_seed().unsigned_abs()) {
            tree = tree.shuffled(seed);
        }
        if round.is_first() {
            left_out::before_run(&tree, &cli.tests);
        }
        Ok(Arc::new(tree))
    }

    /// Finds the tests of the suites, checks that TESTS name some of them, and says what is left out.
    fn find_tests(
        &self,
        tree: &Products,
        names: &mut PrintedNames,
        round: Round,
    ) -> Result<(), AppError> {
        tree.find_tests()
            .map_err(|error| AppError::Unreadable(error.to_string()))?;
        let lacking = left_out::lacking_data(tree, self.root, &self.settings);
        all_match(tree, names, &lacking, round.is_first())?;
        if round.is_first() {
            left_out::needs_data(
                &lacking,
                self.cli.lists(),
                left_out::are_for_any_suite(tree, &self.cli.tests),
            )?;
            if self.cli.lists()
                && let Some(word) = tree.name_part()
            {
                notice!("runner: {}", name_part(word));
            }
            left_out::skipped_by_name(tree);
        }
        Ok(())
    }

    /// Returns the tests to run: those in the named variants, and with `rerun` only those that it has.
    fn runnable_cases(
        &self,
        tree: &Arc<Products>,
        options: &Options,
        names: PrintedNames,
        rerun: Option<&LastRun>,
    ) -> Result<Arc<dyn Cases>, AppError> {
        let cli = self.cli;
        let mut cases = in_named_variants(tree, names);
        if let Some(last) = rerun {
            let is_whole =
                cli.tests.is_empty() && options.shard.is_none() && !cli.choosing.narrows();
            cases = rounds::only_last(cases, last, is_whole.then_some(&**tree))
                .ok_or(OpenError::NothingFailed)?;
        }
        check_runnable(cli, tree)?;
        Ok(cases)
    }

    fn show_peers(&self, tree: &Products) -> Result<ExitCode, AppError> {
        linux::show_peers(&Request {
            home: self.cli.home.clone(),
            settings: &self.settings,
            tree,
            root: self.root,
            program: &std::env::current_exe().map_err(AppError::Program)?,
            slots: run::local_slots(&self.settings)?,
            writes_expected: false,
        })
    }
}

/// What happens with the selected tests.
enum Purpose {
    /// The tests are listed or printed.
    Look,
    /// The tests run, with these logs. Until they do, the watch ends the program at a signal.
    Run(InterruptWatch, EventLogs),
    /// The only one runs in the debugger of these words. Signals end the program; SIGINT only until the debugger runs.
    Debug(Vec<String>, InterruptWatch),
}

/// Fails if one of TESTS or of `--exclude` names no test, or nothing is left to run.
fn all_match(
    tree: &Products,
    names: &mut PrintedNames,
    lacking: &[Lacking],
    first: bool,
) -> Result<(), AppError> {
    let mut unmatched = tree.unmatched();
    names.retain_unmatched(&mut unmatched, |one| &one.selector);
    // In a tree that is one suite, such a word is taken for a test.
    if let Some(one) = unmatched
        .iter()
        .find(|one| SUBCOMMANDS.contains(&one.selector.as_str()) && tree.is_one_suite())
    {
        return Err(AppError::LateSubcommand(one.selector.clone()));
    }
    let (not_excluded, idle) = tree.idle_exclusions();
    let excluded = not_excluded
        .iter()
        .map(|one| format!("--exclude: {}", left_out::no_test(one)));
    let lines: Vec<String> = unmatched
        .iter()
        .map(left_out::no_test)
        .chain(excluded)
        .collect();
    if !lines.is_empty() {
        let why = lacking.iter().map(|data| data.line.clone());
        let message = lines
            .into_iter()
            .chain(why)
            .collect::<Vec<_>>()
            .join("\nrunner: ");
        let names = unmatched.into_iter().map(|one| one.selector).collect();
        return Err(AppError::UnknownTests { message, names });
    }
    if first {
        for text in idle {
            notice!(
                "runner: warning: --exclude '{text}' has no effect: none of its tests is selected"
            );
        }
    }
    let without_variant = names.resolve(tree);
    tree.check_any_left(&|id| names.allow_id(tree, id))?;
    match without_variant {
        Some(name) => Err(AppError::Unmatched(format!(
            "no test matches '{name}': it does not run in this variant, or --variants does not select that"
        ))),
        None => Ok(()),
    }
}

/// Returns the tree's tests without the variants that TESTS leave out.
fn in_named_variants(tree: &Arc<Products>, names: PrintedNames) -> Arc<dyn Cases> {
    let cases = Arc::clone(tree) as Arc<dyn Cases>;
    if !names.any() {
        return cases;
    }
    let tree = Arc::clone(tree);
    let runs = move |entry: &Entry| names.allow_id(&tree, entry.id);
    Arc::new(SelectedCases {
        cases,
        runs: Box::new(runs),
    })
}

/// What was chosen by facts that a run changes. It is the same in all rounds of `--until-fail`.
#[derive(Default)]
struct Chosen {
    filters: Vec<TestFilter>,
    facts: Arc<FilterFacts>,
    /// The tests of `--rerun-failed`.
    rerun: Option<LastRun>,
    /// The full names of the tests of `--flaky-from-history`.
    flaky: Vec<String>,
}

impl Chosen {
    fn read(cli: &Cli, settings: &Settings, root: &TreeRoot) -> Result<Self, AppError> {
        if cli.choosing.filter.is_empty()
            && cli.control.rerun_failed.is_none()
            && !settings.flaky_from_history
        {
            return Ok(Self::default());
        }
        let options = options_of_run(cli, settings, root)?;
        let choices = cli.builds.choose(settings, root)?;
        if cli.control.rerun_failed.is_some() {
            // A misspelt suite has no failures.
            Wanted::check_suites(&options)?;
        }
        let last_run = || last_run(&describe(&choices, &options)?, root, settings);
        let tests = left_out::test_root(root, settings);
        let (filters, facts) = cli
            .choosing
            .filters(&Git::new(root, settings), &tests, last_run)?;
        let rerun = match &cli.control.rerun_failed {
            None => None,
            Some(None) => Some(last_run()?),
            Some(Some(run)) => {
                let history = history::place(&describe(&choices, &options)?, root)
                    .ok_or(AppError::NoRecords)?;
                Some(rounds::failed_in(RecordStore::beside(&history).open(run)?)?)
            }
        };
        let flaky = match settings.flaky_from_history && TreeFeatures::at(root).marks_flaky_tests {
            true if settings.no_history => return Err(AppError::NoFlakyHistory),
            true => history::flaky_names(&describe(&choices, &options)?, root, settings)?,
            false => Vec::new(),
        };
        Ok(Self {
            filters,
            facts,
            rerun,
            flaky,
        })
    }
}

/// Fails if tests are chosen in a way that the tree's own runner does not know, or if it must not be asked.
fn check_verifiable(cli: &Cli) -> Result<(), AppError> {
    if cli.untrusted_tree {
        return Err(OwnRunnerError::Untrusted.into());
    }
    let options = [
        (!cli.choosing.exclude.is_empty(), "--exclude"),
        (!cli.choosing.filter.is_empty(), "--filter"),
        (cli.control.rerun_failed.is_some(), "--rerun-failed"),
    ];
    match options.into_iter().find(|(is_given, _)| *is_given) {
        Some((_, option)) => Err(AppError::NotVerifiable(option)),
        None => Ok(()),
    }
}

/// Fails if the tests cannot run, or cannot give a report that was asked for.
fn check_runnable(cli: &Cli, tree: &Products) -> Result<(), AppError> {
    if !cli.test262.conformance.is_empty() && tree.scoring().is_none() {
        return Err(AppError::NoConformance);
    }
    Ok(tree.check_engines()?)
}

/// Verifies or lists the tests. Returns the exit code.
fn look(
    cli: &Cli,
    tree: &Products,
    options: &Options,
    selected: list::Selected<'_>,
) -> Result<ExitCode, AppError> {
    if cli.verifies {
        if selected.names.any() {
            return Err(AppError::NotVerifiable(
                "a variant after the name of a test",
            ));
        }
        return Ok(verify::verify(tree, options)?);
    }
    print(cli, tree, selected).map_err(AppError::List)?;
    Ok(if tree.gaps().refused.is_empty() {
        ExitCode::Success
    } else {
        left_out::REFUSED
    })
}

/// Prints what the options for looking without running ask for.
fn print(cli: &Cli, tree: &Products, selected: list::Selected<'_>) -> io::Result<()> {
    let format = cli.list_format.unwrap_or(ListFormat::Text);
    if cli.cat && !cli.list && cli.list_format.is_none() {
        list::sources(tree)
    } else if cli.report || cli.warn_unused {
        let asked = Asked {
            rules: false,
            forecast: cli.report,
            unused: cli.warn_unused,
        };
        list::overview(&run::header(tree, asked), format)
    } else {
        list::tests(tree, format, selected)
    }
}

const NOTHING_FAILED: &str = "No tests to rerun: none failed when they last ran.";

/// The tests that failed, were flaky or did not run the last time; an error if no earlier run of this configuration is
/// known, or the history must not be used.
fn last_run(
    descriptions: &[Description],
    root: &TreeRoot,
    settings: &Settings,
) -> Result<LastRun, AppError> {
    if settings.no_history {
        return Err(AppError::NoHistory);
    }
    let configuration = history::configuration(descriptions, settings);
    let Some(path) = history::place(descriptions, root) else {
        return Err(AppError::NoRuns {
            configuration,
            others: Vec::new(),
        });
    };
    match history::last_run(&path, &configuration)? {
        Some(last) => Ok(last),
        None => Err(AppError::NoRuns {
            configuration,
            others: history::configurations(&path)?,
        }),
    }
}

/// Returns the exit code of a command that this signal ends.
pub fn interrupt_exit_code(reason: StopReason) -> ExitCode {
    if reason == StopReason::Interrupted {
        ExitCode::Interrupted
    } else {
        ExitCode::Terminated
    }
}
