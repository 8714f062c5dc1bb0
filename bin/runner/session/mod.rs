//! From the command line to an exit code.

pub mod debugger;
pub mod history;
pub mod list;
pub mod recording;
pub mod reporters;
pub mod rounds;
pub mod run;
pub mod unstarted;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use flotilla_messages::{Cases, Entry, RunHeader, StopReason};
use flotilla_os::interrupts::InterruptWatch;
use flotilla_os::{THREAD_LIMIT, is_about_thread_limit};
use flotilla_report::record::RecordStore;
use flotilla_report::{Console, random_order};
use flotilla_suites::expectations::may_be_plain_list;
use flotilla_suites::{
    Description, FilterFacts, Listings, NodeOptions, OpenError, Options, OwnRunnerError, Products,
    TestFilter, TreeFeatures, Wanted,
};

use self::history::{History, LastRun};
use self::recording::{EventLogs, check_events};
use self::rounds::{Deadline, Round, SelectedCases};
use self::run::{Asked, Run};
use self::unstarted::Unstarted;
use crate::runner::cli::selection::{self, PrintedNames};
use crate::runner::cli::{Cli, node};
use crate::runner::commands::{self, verify};
use crate::runner::config::executors::CacheMode;
use crate::runner::config::settings::{self, ListFormat, OnMissing, Settings};
use crate::runner::config::{self, RunnerConfig, Sources};
use crate::runner::error::AppError;
use crate::runner::tree::git::Git;
use crate::runner::tree::left_out::{self, Lacking, LeftOut};
use crate::runner::tree::root::TreeRoot;
use crate::runner::tree::{self, describe, open, options_of_run};

/// Runs the command line. Returns the exit code.
pub fn main(mut cli: Cli) -> u8 {
    let shell = cli.settings.shell.clone();
    let logs = match EventLogs::new(cli.control.events.as_deref()) {
        Ok(logs) => logs,
        Err(error) => return fail(&run::Error::from(error).into()),
    };
    let runs_tests = !cli.lists() && !cli.shows_peers && cli.special.debugger.is_none();
    let mut unstarted = Unstarted::new(&cli, logs);
    let mut list = None;
    let result = configure(&mut cli, &mut unstarted).and_then(|(root, settings)| {
        list = cli.add_listed_tests()?;
        execute(&cli, settings, &root, &unstarted)
    });
    match result.map_err(|error| error.explained(shell.as_deref())) {
        Ok(code) => code,
        // The reader of a list has closed the pipe (`runner --list | head`): not an error.
        Err(AppError::List(error)) if error.kind() == io::ErrorKind::BrokenPipe => 0,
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
fn fail(error: &AppError) -> u8 {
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
    let root = tree::locate(cli.root.as_deref(), cli.settings.test_root.is_some())?;
    unstarted.enter(&root);
    let notes = cli.node.notes(&cli.settings, &root);
    let has_two_orders = cli.settings.no_sorting && cli.shuffle.is_some();
    let settings = settings(cli, &root)?;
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
) -> Result<u8, AppError> {
    if cli.verifies {
        check_verifiable(cli)?;
    }
    if left_out::are_for_any_suite(&cli.tests) {
        settings.missing.get_or_insert(OnMissing::Skip);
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
            return Ok(0);
        }
    }
    let chosen = Chosen::read(cli, &settings, root)?;
    if chosen.rerun.as_ref().is_some_and(LastRun::is_empty) {
        Console::monochrome().line(NOTHING_FAILED);
        return Ok(0);
    }
    let deadline = Deadline::after(settings.total_timeout_sec);
    let only = Round::only(deadline);
    if let Some(value) = &cli.special.debugger {
        if settings.sandbox {
            return Err(debugger::DebuggerError::Sandbox.into());
        }
        let debugger = debugger::words(value)?;
        let signals = InterruptWatch::start(interrupt_exit_code)?;
        return once(
            cli,
            &settings,
            root,
            &chosen,
            only,
            &Purpose::Debug(debugger, signals),
        );
    }
    if cli.lists() || cli.shows_peers {
        InterruptWatch::start(interrupt_exit_code)?.arm();
        return once(cli, &settings, root, &chosen, only, &Purpose::Look);
    }
    if let Some(path) = settings
        .write_expectations
        .as_ref()
        .filter(|path| !may_be_plain_list(path))
    {
        return Err(AppError::NoListName(path.clone()));
    }
    if let Some(path) = &cli.control.events {
        check_events(path, &left_out::test_root(root, &settings))
            .map_err(|reason| AppError::WrongOutput(path.clone(), reason))?;
    }
    node::prepare_temp_dir(&mut settings, root)?;
    let interrupted = unstarted.clone();
    let signals = InterruptWatch::start(move |reason| interrupted.interrupted(reason))?;
    let run = Purpose::Run(signals.clone(), unstarted.logs());
    if cli.control.until_fail {
        settings.exit_after_n_failures = settings.exit_after_n_failures.or(Some(1));
        // A signal may come when the reports of a round are written already.
        let interrupted = || signals.reason().map(|reason| unstarted.interrupted(reason));
        let round = |round: Round| match once(cli, &settings, root, &chosen, round, &run) {
            // The time was over while the tests of another round were listed.
            Err(AppError::Open(_)) if round.number > 1 && deadline.is_over() => Ok(NO_TESTS),
            result => result,
        };
        rounds::until_fail(deadline, interrupted, round)
    } else {
        once(cli, &settings, root, &chosen, only, &run)
    }
}

/// What happens with the selected tests.
enum Purpose {
    /// They are listed or printed.
    Look,
    /// They run, with these logs. Until they do, the watch ends the program at a signal.
    Run(InterruptWatch, EventLogs),
    /// The only one runs in the debugger of these words. Signals end the program; SIGINT only until the debugger runs.
    Debug(Vec<String>, InterruptWatch),
}

/// The settings: those of the command line (taken out of `cli`), merged with the environment and `runner.toml`.
pub fn settings(cli: &mut Cli, root: &Path) -> Result<Settings, AppError> {
    settings_with(cli, root, &|text| notice!("runner: {text}"))
}

/// The same, with a function for what the user should be told.
pub fn settings_with(
    cli: &mut Cli,
    root: &Path,
    tell: &dyn Fn(String),
) -> Result<Settings, AppError> {
    let sources = Sources {
        root,
        root_given: cli.root.is_some(),
        untrusted: cli.untrusted_tree,
        user_directory: config::user_directory(),
        file: !cli.no_config,
        profile: cli.profile.as_deref(),
        variables: std::env::vars_os().collect(),
        options: std::mem::take(&mut cli.settings),
    };
    let RunnerConfig {
        mut settings,
        warnings,
        from_tree,
        asks_for_sandbox,
    } = config::load(sources)?;
    cli.asks_for_sandbox = asks_for_sandbox;
    if !from_tree.is_empty() {
        tell(format!(
            "the tree's runner.toml sets {}",
            from_tree.join(", ")
        ));
    }
    for warning in warnings {
        tell(format!("warning: {warning}"));
    }
    if cli.quickcheck {
        // V8 9.2 standard_runner: --quickcheck.
        settings.no_variants = false;
        settings.exhaustive_variants = false;
        settings.variants = Some("stress,default".into());
        settings.slow_tests = Some(settings::Filter::Skip);
        settings.pass_fail_tests = Some(settings::Filter::Skip);
    }
    if let Some(variants) = cli.legacy.variants() {
        settings.no_variants = false;
        settings.exhaustive_variants = false;
        settings.variants = Some(variants);
    }
    node::complete(&mut settings, root);
    if cli.special.is_stress() {
        settings.exit_after_n_failures = settings.exit_after_n_failures.or(Some(0));
    }
    let launch = settings.launch.get_or_insert_default();
    let remote = settings.remote.get_or_insert_default();
    cli.elsewhere.apply(launch, remote);
    cli.elsewhere
        .warnings(launch, remote)
        .into_iter()
        .for_each(tell);
    settings.no_network &= !cli.elsewhere.names_any();
    if let Some(remote) = settings
        .remote
        .as_mut()
        .filter(|_| cli.control.until_fail || cli.special.is_stress())
    {
        // These tests are meant to run again.
        remote.cache = Some(CacheMode::Off);
    }
    if cli.special.no_capture {
        settings.jobs = Some(1);
        settings.local_jobs = None;
        settings.network = false;
        settings.no_network = true;
        settings.peer = Vec::new();
    }
    settings.command_prefix = cli.special.command_prefix(root, settings.command_prefix)?;
    Ok(settings)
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
        .find(|one| commands::SUBCOMMANDS.contains(&one.selector.as_str()) && tree.is_one_suite())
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
    for text in idle.iter().filter(|_| first) {
        notice!("runner: warning: --exclude '{text}' has no effect: none of its tests is selected");
    }
    let without_variant = names.resolve(tree);
    let is_selected = |id| {
        tree.name_of(id)
            .is_none_or(|name| names.allow(&name.path(), &name.variation()))
    };
    tree.check_any_left(&is_selected)?;
    match without_variant {
        Some(name) => Err(AppError::Unmatched(format!(
            "no test matches '{name}': it does not run in this variant"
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
    let runs = move |entry: &Entry| {
        tree.name_of(entry.id)
            .is_none_or(|name| names.allow(&name.path(), &name.variation()))
    };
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

/// Lists the tests, or runs them once. Each round opens the tree again, so that it has its own seed and sees what
/// changed meanwhile.
fn once(
    cli: &Cli,
    settings: &Settings,
    root: &TreeRoot,
    chosen: &Chosen,
    round: Round,
    purpose: &Purpose,
) -> Result<u8, AppError> {
    let first = round.number == 1;
    if let Purpose::Run(signals, _) | Purpose::Debug(_, signals) = purpose {
        signals.arm();
    }
    if matches!(purpose, Purpose::Run(..)) {
        reporters::discard_old(settings, &cli.control, root);
    }
    let options = options_of_run(cli, settings, root)?;
    let selection = selection::selection(&options, &cli.choosing.filter, chosen.rerun.is_some());
    let mut printed_names = PrintedNames::of(&options.tests);
    let choices = cli.builds.choose(settings, root)?;
    let rerun = chosen.rerun.as_ref();
    let options = Options {
        tests: PrintedNames::selectors(&options.tests),
        filters: chosen.filters.clone(),
        facts: Arc::clone(&chosen.facts),
        // The names of an earlier run's tests are known, so that no other suite is read.
        recalled: rerun.map(LastRun::names).unwrap_or_default(),
        listings: Listings {
            end: round.deadline.end(),
            ..options.listings.clone()
        },
        node: NodeOptions {
            known_flaky: chosen.flaky.clone(),
            ..options.node.clone()
        },
        ..options
    };
    let tree = open(
        &choices,
        &options,
        cli.special.repeats(settings.random_seed),
    )?;
    let tree = Arc::new(
        match selection::seed(cli.shuffle, tree::random_seed().unsigned_abs()) {
            Some(seed) => tree.shuffled(seed),
            None => tree,
        },
    );
    if first {
        left_out::before_run(&tree, &cli.tests);
    }
    // The history is read while the suites are listed.
    let keeps_history = matches!(purpose, Purpose::Run(..)) && !settings.no_history;
    let history = keeps_history
        .then(|| History::open(&tree, root, settings))
        .flatten();
    tree.find_tests()
        .map_err(|error| AppError::Unreadable(error.to_string()))?;
    let lacking = left_out::lacking_data(&tree, root, settings);
    all_match(&tree, &mut printed_names, &lacking, first)?;
    if first {
        left_out::needs_data(&lacking, cli.lists())?;
        left_out::skipped_by_name(&tree);
    }
    let rerun = rerun.map(|last| rounds::in_tree(last, &tree));
    if cli.shows_peers {
        return Ok(run::show_peers(settings, &tree, root, cli.home.clone())?);
    }
    if matches!(purpose, Purpose::Look) {
        let keys = rerun.as_ref().map(LastRun::keys);
        return look(
            cli,
            &tree,
            &options,
            list::Selected {
                keys: keys.as_ref(),
                names: &printed_names,
            },
        );
    }
    let mut cases = in_named_variants(&tree, printed_names);
    if let Some(last) = &rerun {
        let is_whole = cli.tests.is_empty() && options.shard.is_none() && !cli.choosing.narrows();
        cases = rounds::only_last(cases, last, is_whole.then_some(&*tree))
            .ok_or(OpenError::NothingFailed)?;
    }
    check_runnable(cli, &tree)?;
    let (signals, logs) = match purpose {
        Purpose::Run(signals, logs) => (signals.clone(), logs),
        Purpose::Debug(debugger, signals) => {
            signals.leave_interrupts();
            return Ok(debugger::run(debugger, root, &*cases, tree.keeps_lang())?);
        }
        // Done above.
        Purpose::Look => return Ok(0),
    };
    let settings = &run::with_quiet(settings, &tree, first);
    Ok(run::run(Run {
        selection,
        omissions: left_out::omissions(&tree, settings),
        header: begin_round(cli, &tree, first),
        first,
        tree: &tree,
        cases,
        root,
        settings,
        control: &cli.control,
        special: &cli.special,
        verbose: cli.verbose,
        kept: cli.test262.keep_compiled.as_deref().map(absolute),
        conformance: cli.test262.conformance.as_deref(),
        home: cli.home.clone(),
        total_timeout: round.deadline.left(),
        signals,
        history,
        logs,
        shard: options.shard,
        warm: options.warm,
        framework: options.framework,
        left_out: Some(Box::new(LeftOut {
            tree: Arc::clone(&tree),
            coverage_dir: options.coverage_dir,
        })),
        rerun: cli.rerun.clone(),
    })?)
}

/// Prints what comes before the tests of a round, and returns its header.
fn begin_round(cli: &Cli, tree: &Products, first: bool) -> RunHeader {
    if first {
        run::warn_of_seeds(tree);
    } else if let Some(seed) = tree.shuffle() {
        Console::monochrome().line(&random_order(seed));
    }
    let asked = Asked {
        rules: cli.verbose || cli.report,
        forecast: cli.report && first,
        unused: cli.warn_unused && first,
    };
    run::header(tree, asked)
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
    if cli.test262.conformance.is_some() && tree.scoring().is_none() {
        return Err(AppError::NoConformance);
    }
    Ok(tree.check_engines()?)
}

/// Returns the absolute form of a path, or the path as it is if the current directory is gone.
fn absolute(path: &Path) -> PathBuf {
    std::path::absolute(path).unwrap_or_else(|_| path.to_owned())
}

/// Verifies or lists the tests. Returns the exit code.
fn look(
    cli: &Cli,
    tree: &Products,
    options: &Options,
    selected: list::Selected<'_>,
) -> Result<u8, AppError> {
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
        0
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

/// The exit code of a run without tests.
const NO_TESTS: u8 = 2;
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
pub fn interrupt_exit_code(reason: StopReason) -> u8 {
    if reason == StopReason::Interrupted {
        3
    } else {
        4
    }
}
