//! Runs the tests: connects the tree with the actors, the peers and the reporters.

use std::ffi::OsString;
use std::io;
use std::num::{NonZeroU64, NonZeroUsize};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use flotilla_actors::{RunError, RunOptions, StopSource, drive};
use flotilla_messages::{
    BuildHeader, Cases, Event, EventKind, ExecSettings, Forecast, Omission, OutputViewer, Program,
    Reporter, Rounds, RunHeader, Warmth,
};
use flotilla_os::ReadRoot;
use flotilla_os::interrupts::InterruptWatch;
use flotilla_os::machine::allow_open_files;
use flotilla_report::record::{Encoder, LogWriter, RunInfo};
use flotilla_report::{Context, FailedFiles, PassOn, ReportError, ReportFiles, Rerun};
use flotilla_scheduler::changes::WatchOptions;
use flotilla_scheduler::scheduler::{ConfirmFailures, Reruns};
use flotilla_suites::{
    Conventions, Description, Framework, Products, Repeats, Scoring, Shard, Warming, has_suite,
};

use crate::helper_process;
use crate::runner::cli::modes::{ChangingInputs, Control, Flaky, Special};
use crate::runner::cli::node;
use crate::runner::config::cache_directory;
use crate::runner::config::executors::{CacheMode, Executors};
use crate::runner::config::settings::{Confirm, Progress, Settings};
use crate::runner::linux::network::{Network, NoPeers, Request};
use crate::runner::linux::{peers_command, sandbox};
use crate::runner::session::history::{self, History, programs};
use crate::runner::session::recording::{self, EventLogs, TreeFacts};
use crate::runner::session::reporters;
use crate::runner::tree::environment::{self, library_path};
use crate::runner::tree::root::TreeRoot;

/// The default number of unexpected outcomes that ends a run, as in V8.
pub const MAX_FAILURES: u64 = 100;
/// The default number of failed tests above which none is rerun, as in V8.
const MAX_RERUN: u64 = 100;
/// The exit code if a report could not be written.
pub const LOST_REPORT: u8 = 5;

/// Why a run could not start or broke off.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The path of this program is unknown. It is also the built-in shell and the reaper.
    #[error("cannot find the path of this program: {0}")]
    Program(io::Error),
    /// A report cannot be written.
    #[error(transparent)]
    Report(#[from] ReportError),
    /// Not even one test at a time can run.
    #[error(transparent)]
    Jobs(#[from] TooFewDescriptors),
    /// No tests may run on this machine (`--local-jobs=0`), and no peer can be used.
    #[error("cannot run tests with --local-jobs=0: {0}")]
    Nowhere(String),
    /// The settings of ssh, Slurm or Remote Execution cannot be followed.
    #[error("{0}")]
    Executors(String),
    /// The tests cannot be confined.
    #[error("cannot use --sandbox: {0}")]
    Sandbox(String),
    /// The actors failed.
    #[error(transparent)]
    Run(#[from] RunError),
}

impl Error {
    /// The exit code: 2 if other options may help, else 5.
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::Report(_) | Self::Nowhere(_) | Self::Executors(_) => 2,
            Self::Program(_) | Self::Jobs(_) | Self::Sandbox(_) | Self::Run(_) => 5,
        }
    }
}

/// A run: its tests and its options.
pub struct Run<'a> {
    /// The data for the first lines.
    pub header: RunHeader,
    /// Whether this is the first round of `--until-fail`, or the only one. Others do not print these lines.
    pub first: bool,
    /// The opened trees, one for each build.
    pub tree: &'a Arc<Products>,
    /// The tests to run: all of `tree`, or some of them.
    pub cases: Arc<dyn Cases>,
    /// The root of the tree.
    pub root: &'a TreeRoot,
    /// The options that `runner.toml` may hold as well.
    pub settings: &'a Settings,
    /// The options for repeated rounds and further reports, which only the command line has.
    pub control: &'a Control,
    /// The options for special runs.
    pub special: &'a Special,
    /// Whether to print each command.
    pub verbose: bool,
    /// The directory in which to keep the files that are assembled for tests (`--keep-compiled`).
    pub kept: Option<PathBuf>,
    /// The file for the number of tests that passed, by area and edition (`--conformance`).
    pub conformance: Option<&'a Path>,
    /// The directory with this machine's identity, if `--home` names one.
    pub home: Option<PathBuf>,
    /// The time after which the run ends.
    pub total_timeout: Option<Duration>,
    /// What handles signals until the run does.
    pub signals: InterruptWatch,
    /// The history, unless none is kept.
    pub history: Option<History>,
    /// Where the event log goes.
    pub logs: &'a EventLogs,
    /// The shard that `cases` belongs to.
    pub shard: Option<Shard>,
    /// How tests run in warm engines, if they do.
    pub warm: Option<Warming>,
    /// The runner of V8 whose behaviour is followed.
    pub framework: Framework,
    /// Prints what did not run, before the summary.
    pub left_out: Option<Box<dyn Reporter>>,
    /// What it leaves out, and so cannot pass.
    pub omissions: Vec<Omission>,
    /// What chose the tests, apart from the shard.
    pub selection: String,
    /// How to run the failed tests again.
    pub rerun: Option<Rerun>,
}

/// Runs the tests, on this machine and on peers. Returns the exit code.
///
/// # Errors
/// [`Error`] if the run could not start or broke off.
pub fn run(mut run: Run<'_>) -> Result<u8, Error> {
    let program = std::env::current_exe().map_err(Error::Program)?;
    let context = context(&run, &program);
    let jobs = jobs(run.settings)?;
    run.rerun = run.rerun.filter(|_| run.history.is_some());
    actix_rt::System::new().block_on(async {
        let Run { settings, tree, root, .. } = run;
        let writes_expected = run.special.regenerate_expected_files;
        let executors = executors(settings, root, &program)?;
        let cache =
            settings.remote.as_ref().and_then(|remote| remote.cache).filter(|_| executors.gateway.is_some());
        if cache.is_some_and(|it| it != CacheMode::Off)
            && tree.follows(Conventions::NEW_SEED_EACH_RUN)
            && settings.random_seed.unwrap_or(0) == 0
        {
            notice!(
                "runner: warning: --remote-cache finds nothing without --random-seed: each run has a new seed"
            );
        }
        let request =
            Request { home: run.home.take(), settings, tree, root, jobs, writes_expected, executors };
        let sandbox = match settings.sandbox {
            true => Some(sandbox::options(root, tree, &program).await.map_err(Error::Sandbox)?),
            false => None,
        };
        let mut network = find_peers(request, run.history.as_ref()).await?;
        let mut options = RunOptions { sandbox, ..options(&mut run, &context, &program, jobs, &mut network) };
        let mut files = ReportFiles::for_tree(root);
        let mut reporters = all_reporters(&mut run, &context, &mut files)?;
        let store = run.history.as_ref().filter(|_| !settings.no_record).map(History::store);
        let mut recording = run.logs.start(store, &mut files, &|| encoder(&run, &context, jobs))?;
        // After the reporters that write the files of failed tests, which the log names.
        reporters.extend(recording.writer.as_ref().map(LogWriter::reporter));
        reporters.extend(network.progress(root));
        if let Some(peers) = &mut options.peers {
            peers.inputs.withheld.extend(own_outputs(&files));
            // The reports of an earlier run were there when the inputs were chosen.
            peers.inputs.chosen.retain(|place| files.paths().all(|report| report != root.join(place)));
        }
        // Without a reader, a run that writes nothing else is of no use to anybody.
        let only_shows = files.is_empty() && context.kept.is_none() && !run.special.regenerate_expected_files;
        let signals = run.signals;
        let stop =
            StopSource::Signals { with_reader: only_shows, caught: Box::new(move || signals.disarm()) };
        let result = drive(options, run.cases, reporters, stop).await;
        if let (Err(error), Some(writer)) = (&result, &recording.writer) {
            writer.break_off(error.to_string());
        }
        let all_written = files.finish(reporters::interrupted()).await;
        let kept = run.history.map(|history| (history.configuration().to_owned(), history.close()));
        let is_history_sound = kept.as_ref().is_none_or(|(_, kept)| kept.notices.is_empty());
        network.close(kept.map(|(configuration, kept)| (configuration, kept.durations))).await;
        let all_logged = recording.finish().await;
        // They share a directory and a disk: one message is enough.
        if let Some(fault) = recording.record_fault.filter(|_| is_history_sound) {
            notice!("runner: {fault}");
        }
        if result.is_err() {
            // Actors that have not started yet would start while the system shuts down, and panic.
            actix_rt::task::yield_now().await;
        }
        let code = result?.conclusion().exit_code;
        Ok(if all_written && all_logged { code } else { LOST_REPORT })
    })
}

/// Prints the executors that a run would use. Returns the exit code.
///
/// # Errors
/// [`Error`] if such a run could not start.
pub fn show_peers(
    settings: &Settings,
    tree: &Products,
    root: &TreeRoot,
    home: Option<PathBuf>,
) -> Result<u8, Error> {
    let executors = executors(
        settings,
        root,
        &std::env::current_exe().map_err(Error::Program)?,
    )?;
    let request = Request {
        home,
        settings,
        tree,
        root,
        jobs: jobs(settings)?,
        writes_expected: false,
        executors,
    };
    Ok(actix_rt::System::new()
        .block_on(peers_command::show(request))
        .unwrap_or(LOST_REPORT))
}

/// What a run writes, perhaps into the tree. As inputs, these would differ in each run, and the action cache would never hit.
fn own_outputs(files: &ReportFiles) -> impl Iterator<Item = PathBuf> {
    let streams = ["/dev/stdout", "/dev/stderr"].map(PathBuf::from);
    files.paths().chain(streams).chain(cache_directory())
}

/// The workers and the gateway of a run.
fn executors(settings: &Settings, root: &Path, program: &Path) -> Result<Executors, Error> {
    if settings.no_network {
        return Ok(Executors::default());
    }
    let launch = settings.launch.clone().unwrap_or_default();
    let remote = settings.remote.clone().unwrap_or_default();
    Executors::of(launch, remote, root, program).map_err(Error::Executors)
}

/// The encoder of the run's event log.
fn encoder(run: &Run<'_>, context: &Context, jobs: usize) -> Encoder {
    let Run {
        tree,
        root,
        settings,
        ..
    } = *run;
    let info = RunInfo {
        configuration: history::configuration(&tree.descriptions(), settings),
        jobs,
        rerun: run.rerun.clone().map(Into::into),
        proposed_features: (tree.scoring() == Some(Scoring::ByFeature))
            .then(|| reporters::proposed_features(root)),
        by_module: tree.scoring() == Some(Scoring::ByModule),
        ..context.recorded_in(recording::invocation(root))
    };
    let facts = TreeFacts {
        tree: Arc::clone(tree),
        failed_files: context.failed_files.clone(),
    };
    let variants: Vec<String> = tree
        .descriptions()
        .into_iter()
        .flat_map(|one| one.variants)
        .collect();
    Encoder {
        info,
        facts: Box::new(facts),
        secrets: recording::secrets(settings).without(&variants),
    }
}

/// Looks for peers, and exchanges durations with this machine's daemon.
async fn find_peers(request: Request<'_>, history: Option<&History>) -> Result<Network, Error> {
    let jobs = request.jobs;
    let network = Network::find(request).await;
    if let Some(NoPeers {
        reason,
        is_expected: false,
    }) = &network.why_no_daemons
    {
        notice!("runner: paired machines are not used: {reason}");
    }
    if let Some(NoPeers {
        reason: why,
        is_expected: false,
    }) = &network.why_not
    {
        if jobs == 0 {
            return Err(Error::Nowhere(why.clone()));
        }
        notice!("runner: all tests run on this machine: {why}");
    }
    if let Some(history) = history.filter(|_| network.has_daemon()) {
        history.keep_durations();
        network
            .learn(&history.known(), history.configuration())
            .await;
    }
    Ok(network)
}

/// The options of the actors that run the tests.
fn options(
    run: &mut Run<'_>,
    context: &Context,
    program: &Path,
    jobs: usize,
    network: &mut Network,
) -> RunOptions {
    let Run {
        tree,
        settings,
        control,
        special,
        ..
    } = *run;
    let max_heavy = settings.max_heavy_tests.map_or(1, NonZeroUsize::get);
    let exec = ExecSettings {
        output_cap: match settings.max_output {
            Some(0) => usize::MAX,
            cap => cap.unwrap_or(ExecSettings::DEFAULT_OUTPUT_CAP),
        },
        // The expected file of a test that should fail may be out of date.
        keep_passing_output: context.shows.passed || special.regenerate_expected_files,
        memory: settings.json_test_results.is_some(),
        writes_expected: special.regenerate_expected_files,
        max_heavy: max_heavy.try_into().unwrap_or(u16::MAX),
        trials: tree.trials(),
    };
    let max_failures = if tree.limits_failures() {
        MAX_FAILURES
    } else {
        0
    };
    RunOptions {
        root: ReadRoot::clone(run.root),
        jobs,
        builtin: helper_process::shell_command(program),
        env: match settings.sandbox {
            true => environment::of_sandbox(&settings.env, tree.keeps_lang()),
            false => environment::of_tests(tree.keeps_lang()),
        },
        permits: network.permits(exec.max_heavy.into()),
        exec,
        isolates_serial: jobs > 0 && node::isolates_serial(settings, program),
        temp_dir: settings.temp_dir.clone(),
        exit_after_failures: NonZeroU64::new(
            settings.exit_after_n_failures.unwrap_or(max_failures),
        ),
        confirm_failures: match settings.confirm_failures {
            None | Some(Confirm::Auto) => ConfirmFailures::Auto,
            Some(Confirm::All) => ConfirmFailures::All,
            Some(Confirm::Off) => ConfirmFailures::Off,
        },
        reruns: Reruns {
            count: settings.rerun_failures_count,
            most_tests: settings.rerun_failures_max.unwrap_or(MAX_RERUN),
            never_alone: control.until_fail || tree.repeats().is_several(),
        },
        flaky_fails: match settings.flaky {
            Some(flaky) => flaky == Flaky::Fail,
            None => tree.follows(Conventions::FLAKY_FAILS),
        },
        // With --until-fail, the total timeout is the regular end, once every test has run.
        timeout_fails: if control.until_fail {
            run.first
        } else {
            !tree.follows(Conventions::TOTAL_TIMEOUT_PASSES)
        },
        omissions: std::mem::take(&mut run.omissions),
        total_timeout: run.total_timeout,
        unsorted: settings.no_sorting || tree.shuffle().is_some(),
        history: run.history.as_ref().map(History::known),
        keys: reporters::keys(settings, special, run.verbose),
        viewer: special
            .no_capture
            .then(|| Arc::new(PassOn::default()) as Arc<dyn OutputViewer>),
        reaper: Some(helper_process::reaper_command(program)),
        sandbox: None,
        watch: watch(run),
        peers: network.peers.clone(),
        unusable_peers: std::mem::take(&mut network.unusable),
        header: RunHeader {
            local_only: network.why_not.take().map(|why| why.reason),
            ..std::mem::take(&mut run.header)
        },
    }
}

/// The engines that must not change under the run.
fn watch(run: &Run<'_>) -> WatchOptions {
    let descriptions = run.tree.descriptions();
    let engines = descriptions
        .iter()
        .flat_map(|one| programs(&one.engine, run.root))
        .flatten();
    let may_be_built = |engine: &Path| {
        let is_it = |program: &Program| matches!(program, Program::Shell(path) if engine == path.resolve(run.root));
        engine.starts_with(run.root) && run.tree.programs_with_setup().any(is_it)
    };
    WatchOptions {
        engines: engines.filter(|engine| !may_be_built(engine)).collect(),
        library_path: library_path(run.root),
        cache: cache_directory()
            .filter(|_| !run.settings.no_history)
            .map(|dir| dir.join("engines")),
        allow: run.settings.changing_inputs == Some(ChangingInputs::Allow),
    }
}

/// The reporters of a run, in the order in which they see its events.
fn all_reporters(
    run: &mut Run<'_>,
    context: &Context,
    files: &mut ReportFiles,
) -> Result<Vec<Box<dyn Reporter>>, ReportError> {
    let Run {
        tree,
        root,
        settings,
        control,
        special,
        conformance,
        ..
    } = *run;
    let cases = || Arc::clone(&run.cases);
    let mut reporters = reporters::of_header(settings, run.first);
    reporters.extend(reporters::of_console(
        settings,
        special,
        run.verbose,
        context,
        cases(),
    ));
    reporters.extend(reporters::of_kept(settings, context)?);
    reporters.extend(reporters::of_special_runs(
        settings,
        special,
        tree.repeats(),
        context,
        files,
    ));
    reporters.extend(reporters::of_test262(
        settings,
        tree,
        root,
        conformance,
        files,
    )?);
    reporters.extend(run.left_out.take());
    reporters.extend(
        run.warm
            .take()
            .map(|warming| Box::new(WarmWatch(warming)) as _),
    );
    reporters.extend(reporters::of_github(settings, control, context, files));
    // Nothing is printed after the summary but errors of files.
    reporters.push(reporters::of_ending(
        settings,
        tree.repeats(),
        cases(),
        run.rerun.clone(),
    ));
    for reporter in reporters::of_files(settings, control, context, &run.cases, files) {
        reporters.push(reporter?);
    }
    reporters.extend(reporters::of_expectations(settings, context, tree, files)?);
    reporters.extend(reporters::of_logs(
        settings,
        control,
        tree.follows(Conventions::WRITES_LOGS),
        files,
    )?);
    let rewrites = special.regenerate_expected_files;
    // The recorder comes last, so that people do not wait for it.
    reporters.extend(
        run.history
            .as_ref()
            .map(|history| history.recorder(tree, &run.cases, run.first, rewrites)),
    );
    Ok(reporters)
}

/// The data that reporters need to show failures.
fn context(run: &Run<'_>, program: &Path) -> Context {
    let Run {
        tree,
        root,
        settings,
        ..
    } = run;
    let (shows, reported) = reporters::shown(settings, tree.repeats());
    // Its short form is for people: `shell` may be the name of a suite.
    let shell = if has_suite(&root.join("test"), "shell") {
        "--subcommand=shell"
    } else {
        "shell"
    };
    Context {
        root: ReadRoot::clone(root),
        builtin: vec![program.into(), shell.into()],
        shows,
        reported,
        kept: run.kept.clone(),
        failed_files: FailedFiles::below(cache_directory().map(|dir| dir.join("failed"))),
        again: again(program, root, settings),
        selection: run.selection.clone(),
        shard: run.shard.map_or((0, 1), Shard::id_and_count),
        framework: run.framework.as_str(),
    }
}

/// The start of a command that runs tests of this tree again with the same engine.
fn again(program: &Path, root: &Path, settings: &Settings) -> Vec<OsString> {
    let mut words = vec![program.into(), "--root".into(), root.into()];
    for (option, value) in [("--shell", &settings.shell), ("--host", &settings.host)] {
        if let Some(value) = value {
            words.extend([option.into(), value.into()]);
        }
    }
    words.extend(
        settings
            .extra_flags
            .iter()
            .map(|flags| format!("--extra-flags={flags}").into()),
    );
    words
}

/// The limit of open files is too low for even one test at a time.
#[derive(Debug, thiserror::Error)]
#[error("the limit of {limit} open files (ulimit -n) is too low: a single test needs {needed}")]
pub struct TooFewDescriptors {
    limit: u64,
    needed: u64,
}

/// Returns the number of jobs on this machine; 0 if only peers run tests.
///
/// # Errors
/// [`TooFewDescriptors`] if not even one test can run.
pub fn jobs(settings: &Settings) -> Result<usize, TooFewDescriptors> {
    match settings.local_jobs {
        Some(0) => Ok(0),
        local => affordable(wanted(local.or(settings.jobs))).map(NonZeroUsize::get),
    }
}

/// The number of jobs for `-j`. 0 and `None` stand for the number of processors.
pub fn wanted(given: Option<usize>) -> NonZeroUsize {
    given
        .and_then(NonZeroUsize::new)
        .or_else(|| std::thread::available_parallelism().ok())
        .unwrap_or(NonZeroUsize::MIN)
}

/// The maximum number of file descriptors that one job needs, and that the rest of the process needs.
const DESCRIPTORS: (u64, u64) = (10, 64);

/// Returns the number of jobs, reduced if there are too few file descriptors for `jobs`; then a warning is printed. If
/// the soft limit is too low, it is raised first, up to the hard limit. Tests inherit the raised limit.
///
/// # Errors
/// [`TooFewDescriptors`] if there are too few even for one job.
fn affordable(jobs: NonZeroUsize) -> Result<NonZeroUsize, TooFewDescriptors> {
    let (a_job, fixed) = DESCRIPTORS;
    let available = allow_open_files(descriptors_for(jobs.get()));
    let affordable = usize::try_from(available.saturating_sub(fixed) / a_job).unwrap_or(usize::MAX);
    if affordable >= jobs.get() {
        return Ok(jobs);
    }
    let fewer = NonZeroUsize::new(affordable).ok_or(TooFewDescriptors {
        limit: available,
        needed: fixed + a_job,
    })?;
    notice!(
        "runner: warning: the limit of {available} open files (ulimit -n) is too low for {jobs} parallel \
         tests: running {fewer}"
    );
    Ok(fewer)
}

/// Returns how many of `peers` can be used without taking the file descriptors of `jobs`; warns if not all.
pub fn affordable_peers(jobs: usize, peers: usize) -> usize {
    // Its link, and the file that it is being sent.
    const PER_PEER: u64 = 2;
    // They fit into the descriptors of the rest of the process.
    const FREE_PEERS: u64 = 8;
    let taken = descriptors_for(jobs) - FREE_PEERS * PER_PEER;
    let available = allow_open_files(taken.saturating_add(PER_PEER * peers as u64));
    let affordable = (available.saturating_sub(taken) / PER_PEER)
        .max(1)
        .min(peers as u64) as usize;
    if affordable < peers {
        notice!(
            "runner: warning: the limit of {available} open files (ulimit -n) is too low for {peers} peers: \
             using {affordable}"
        );
    }
    affordable
}

fn descriptors_for(jobs: usize) -> u64 {
    let (a_job, fixed) = DESCRIPTORS;
    fixed.saturating_add(a_job.saturating_mul(jobs as u64))
}

/// Returns the settings with the effects of `--quiet`, if it is given or the tree asks for it. In the second case, the
/// `first` round says so.
pub fn with_quiet(settings: &Settings, tree: &Products, first: bool) -> Settings {
    let mut settings = settings.clone();
    let mut variables = tree.trees().flat_map(|tree| tree.quiet_variables());
    if !settings.quiet
        && !settings.no_quiet
        && let Some(name) = variables.find(|name| is_on(name))
    {
        settings.quiet = true;
        if first {
            notice!(
                "runner: {name} is set, so --quiet is on, as in V8's runner; --no-quiet turns it off"
            );
        }
    }
    if settings.quiet {
        settings.progress.get_or_insert(Progress::None);
    }
    settings
}

fn is_on(variable: &str) -> bool {
    let value = std::env::var_os(variable)
        .unwrap_or_default()
        .to_ascii_lowercase();
    !["", "0", "false"].iter().any(|off| value == *off)
}

/// The optional parts of a header.
#[derive(Clone, Copy, Debug)]
pub struct Asked {
    /// The version whose rules apply (`--report`, `--verbose`).
    pub rules: bool,
    /// The numbers of tests by expected outcome (`--report`). Reads the source of each test.
    pub forecast: bool,
    /// The expectations without effect (`--warn-unused`).
    pub unused: bool,
}

/// Creates the header of a run of these tests.
pub fn header(products: &Products, asked: Asked) -> RunHeader {
    RunHeader {
        builds: products
            .descriptions()
            .into_iter()
            .map(|of| build(of, asked.rules))
            .collect(),
        rounds: rounds(products.repeats()),
        shuffle: products.shuffle(),
        forecast: asked.forecast.then(|| forecast(products)),
        unused_rules: if asked.unused {
            products.unused_rules()
        } else {
            Vec::new()
        },
        ..RunHeader::default()
    }
}

/// Prints a warning if each round should have another seed, but the tree's tests get none.
pub fn warn_of_seeds(products: &Products) {
    if products.repeats().has_seeds() && !products.follows(Conventions::PASSES_SEED) {
        notice!("runner: warning: tests in trees of this age get no seed: all runs are the same");
    }
}

fn build(description: Description, rules: bool) -> BuildHeader {
    let assumed = if description.assumed {
        ": the tree does not state its version"
    } else {
        ""
    };
    BuildHeader {
        product: description.has_product.then(|| description.product()),
        // V8's rules mean nothing in trees that are not V8's.
        rules: (rules && (description.has_product || !description.assumed))
            .then(|| format!("{}{assumed}", description.dialect)),
        build_dir: description.build_dir,
        detected: description.detected,
        engine: description.engine,
        variants: description.variants,
    }
}

fn rounds(repeats: Repeats) -> Option<Rounds> {
    let count = match repeats {
        Repeats::Once => return None,
        Repeats::Same(count) | Repeats::Seeds(count) => Some(count.get()),
        Repeats::Endless | Repeats::EndlessSame => None,
    };
    Some(Rounds {
        count,
        seeds: repeats.has_seeds(),
    })
}

fn forecast(products: &Products) -> Forecast {
    let mut forecast = Forecast::default();
    for listed in products.listing() {
        if listed.skipped.is_some() {
            forecast.skipped += 1;
            forecast.total += 1;
            continue;
        }
        match products.listed_case(listed.id) {
            Ok(case) => forecast.add_expected(&case.expectation.outcomes),
            Err(_) => {
                forecast.unrunnable += 1;
                forecast.total += 1;
            }
        }
    }
    forecast
}

/// The reporter that does so.
pub struct WarmWatch(pub Warming);

impl Reporter for WarmWatch {
    fn event(&mut self, event: &Event) {
        if let EventKind::Finished(report) = &event.kind
            && report
                .attempts()
                .any(|attempt| attempt.has_warmth(Warmth::Refuted))
        {
            self.0.end();
        }
        if let EventKind::RunFinished(end) = &event.kind
            && end.summary.counts.warm == 0
            // The summary explains these.
            && end.summary.stopped.is_none()
            && !self.0.has_ended()
        {
            notice!(
                "runner: warning: --warm has saved nothing: no verdict is from a warm engine \
                 (FLOTILLA_LOG=info shows the output of engines that ended early)"
            );
        }
    }
}
