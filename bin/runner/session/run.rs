//! One run of the selected tests: connects the tree with the actors, the peers, the reporters, the history and the record.

use std::ffi::OsString;
use std::num::{NonZeroU64, NonZeroUsize};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use flotilla_actors::{RunOptions, StopSource, drive};
use flotilla_messages::{
    Baseline, BuildHeader, Cases, Event, EventKind, ExecSettings, ExitCode, Forecast, OutputViewer,
    Program, Reporter, Rounds, RunHeader, Warmth,
};
use flotilla_os::ReadRoot;
use flotilla_os::interrupts::InterruptWatch;
use flotilla_os::machine::allow_open_files;
use flotilla_report::record::{Encoder, LogWriter, RunInfo};
use flotilla_report::{
    Console, Context, FailedFiles, Keep, PassOn, Regenerate, ReportError, ReportFiles, Rerun,
    Scorer, random_order,
};
use flotilla_scheduler::changes::WatchOptions;
use flotilla_scheduler::{ConfirmFailures, Reruns};
use flotilla_suites::{
    Conventions, Description, Options, Products, Repeats, Scoring, Shard, Warming, has_suite,
};

use crate::helper_process;
use crate::runner::cli::modes::{ChangingInputs, Flaky};
use crate::runner::cli::{Cli, node};
use crate::runner::config::cache_directory;
use crate::runner::config::settings::{Confirm, Order, Progress, Settings};
use crate::runner::error::AppError;
use crate::runner::linux::{self, Network, Request};
use crate::runner::session::history::{self, History, programs};
use crate::runner::session::order::{OrderFacts, OrderedCases};
use crate::runner::session::recording::{self, EventLogs, TreeFacts};
use crate::runner::session::reporters::{self, Reporters};
use crate::runner::session::rounds::Round;
use crate::runner::tree::change::Change;
use crate::runner::tree::environment::{self, library_path};
use crate::runner::tree::left_out::{self, LeftOut};
use crate::runner::tree::root::TreeRoot;

/// The default number of unexpected outcomes that ends a run, as in V8.
pub const MAX_FAILURES: u64 = 100;
/// The default number of failed tests above which none is rerun, as in V8.
const MAX_RERUN: u64 = 100;

/// The default number of crashes and hangs whose stacks are shown.
const DEFAULT_STACKS: u32 = 5;

/// A run that is about to start.
pub struct Run<'a> {
    /// The command line.
    pub cli: &'a Cli,
    /// The settings, merged with those of the environment and the files.
    pub settings: &'a Settings,
    /// The root of the tree.
    pub root: &'a TreeRoot,
    /// The options with which the tree was opened.
    pub options: &'a Options,
    /// The opened trees, one for each build.
    pub tree: &'a Arc<Products>,
    /// The tests to run: all of `tree`, or some of them.
    pub cases: Arc<dyn Cases>,
    /// What chose them, apart from the shard.
    pub selection: String,
    /// Which round of its command the run is.
    pub round: Round,
    /// The change that the tests are ordered by; `None` unless the order is `likely`.
    pub change: Option<Change>,
    /// The build with which failures are compared.
    pub baseline: Option<Baseline>,
    /// The history, unless none is kept.
    pub history: Option<History>,
}

impl Run<'_> {
    /// Runs the tests, on this machine and on others. `signals` handles signals until the actors do.
    ///
    /// # Errors
    /// The run could not start, or broke off.
    pub async fn execute(
        mut self,
        signals: InterruptWatch,
        logs: &EventLogs,
    ) -> Result<ExitCode, AppError> {
        let Self {
            cli,
            settings,
            root,
            tree,
            ..
        } = self;
        let header = begin_round(&self);
        let program = &std::env::current_exe().map_err(AppError::Program)?;
        let context = context(&self, program);
        let slots = local_slots(settings)?;
        let writes_expected = cli.special.update;

        // Where the tests run.
        let request = Request {
            home: cli.home.clone(),
            settings,
            tree,
            root,
            slots,
            writes_expected,
            program,
        };
        let mut network = Network::new(&request)?;
        if network.uses_cache(settings)
            && tree.follows(Conventions::NEW_SEED_EACH_RUN)
            && settings.random_seed.unwrap_or(0) == 0
        {
            notice!(
                "runner: warning: --remote-cache finds nothing without --random-seed: each run has a new seed"
            );
        }
        let sandbox = if settings.sandbox {
            Some(linux::sandbox(root, tree, program).await?)
        } else {
            None
        };
        network.join(&request).await?;
        if !self.keeps_order() {
            let facts = OrderFacts {
                known: self.history.as_ref().map(History::known),
                change: self.change.take(),
                slots: slots + network.expected_slots(),
                is_hurried: true,
            };
            self.cases = Arc::new(OrderedCases::new(Arc::clone(tree), self.cases, facts));
        }

        // Who hears of them. The log comes after the reporters that write the files of failed tests, which it names.
        let mut files = reporters::report_files(root, settings);
        let mut reporters = self.reporters(&context, &mut files)?;
        let store = if settings.no_record {
            None
        } else {
            self.history.as_ref().map(History::store)
        };
        let mut recording = logs.start(store, &mut files, &|| encoder(&self, &context, slots))?;
        reporters.extend(recording.writer.as_ref().map(LogWriter::reporter));
        reporters.extend(network.progress(root));
        network.withhold_outputs(&files, root);

        // Without a reader, a run that writes nothing else is of no use to anybody.
        let only_shows = files.is_empty() && context.kept.is_none() && !writes_expected;
        let stop = StopSource::Signals {
            with_reader: only_shows,
            caught: Box::new(move || signals.disarm()),
        };
        let options = RunOptions {
            sandbox,
            ..options(&self, header, &context, program, slots, &mut network)
        };
        let result = drive(options, self.cases, reporters, stop).await;
        if let Err(error) = &result
            && let Some(writer) = &recording.writer
        {
            writer.break_off(error.to_string());
        }

        let all_written = files.finish(reporters::interrupted()).await;
        let is_history_sound = self.history.is_none_or(History::close);
        network.close().await;
        let all_logged = recording.finish(&files).await;
        // The history and the record share a directory and a disk, so one message is enough.
        if is_history_sound && let Some(why) = recording.why_unrecorded {
            notice!("runner: {why}");
        }
        if result.is_err() {
            // Actors that have not started yet would start while the system shuts down, and panic.
            actix_rt::task::yield_now().await;
        }
        let code = result?.conclusion().exit_code;
        Ok(if all_written && all_logged {
            code
        } else {
            ExitCode::Broken
        })
    }

    /// Whether tests start in the order in which the tree lists them.
    fn keeps_order(&self) -> bool {
        self.settings.order() == Order::Listed || self.tree.shuffle().is_some()
    }

    /// Returns how to run the failed tests again. Only the history can tell which they were.
    fn rerun(&self) -> Option<Rerun> {
        self.history.as_ref()?;
        self.cli.rerun.clone()
    }

    /// Creates the reporters, in the order in which they see the events.
    fn reporters(
        &self,
        context: &Context,
        files: &mut ReportFiles,
    ) -> Result<Vec<Box<dyn Reporter>>, ReportError> {
        let Self {
            cli,
            settings,
            tree,
            root,
            ..
        } = *self;
        let writes_expected = cli.special.update;
        let mut all = Reporters {
            settings,
            control: &cli.control,
            context,
            cases: Arc::clone(&self.cases),
            files,
            list: Vec::new(),
        };
        if self.round.is_first() {
            all.add_header();
        }
        all.add_progress(&cli.special, cli.verbose);
        if let Some(dir) = &context.kept {
            all.add(Keep::new(all.console(), context.clone(), dir.clone())?);
        }
        all.add_repeats(tree.repeats());
        if writes_expected {
            all.add(Regenerate::new(
                all.console(),
                context.clone(),
                settings.test_root.clone(),
                all.files,
            ));
        }
        if let Some(scorer) = scorer(tree, root, settings) {
            all.add_conformance(scorer, &cli.test262.conformance)?;
        }
        all.add(LeftOut {
            tree: Arc::clone(tree),
            coverage_dir: self.options.coverage_dir.clone(),
        });
        if let Some(warming) = &self.options.warm {
            all.add(WarmWatch(warming.clone()));
        }
        all.add_github();
        // Nothing is printed after the summary but errors of files.
        all.add_ending(tree.repeats(), self.rerun());
        if let Some(error) = all.add_files().into_iter().next() {
            return Err(error);
        }
        all.add_expectations(tree)?;
        all.add_logs(tree.follows(Conventions::WRITES_LOGS))?;
        // The history comes last, so that people do not wait for it.
        if let Some(history) = &self.history {
            all.list.push(history.recorder(
                tree,
                &self.cases,
                self.round.is_first(),
                writes_expected,
            ));
        }
        Ok(all.list)
    }
}

/// Prints what comes before the tests of a round, and returns its header.
fn begin_round(run: &Run<'_>) -> RunHeader {
    let Run {
        cli, tree, round, ..
    } = *run;
    if round.is_first() {
        warn_of_seeds(tree);
    } else if let Some(seed) = tree.shuffle() {
        Console::monochrome().line(&random_order(seed));
    }
    let asked = Asked {
        rules: cli.verbose || cli.report,
        forecast: cli.report && round.is_first(),
        unused: cli.warn_unused && round.is_first(),
    };
    header(tree, asked)
}

/// Returns what counts passed tests by their labels, if they have any.
fn scorer(tree: &Arc<Products>, root: &ReadRoot, settings: &Settings) -> Option<Scorer> {
    let scoring = tree.scoring()?;
    let tree = Arc::clone(tree);
    let lookup = Box::new(move |id| tree.labels(id));
    Some(match scoring {
        Scoring::ByModule => Scorer::by_module(lookup),
        Scoring::ByFeature => Scorer::new(lookup, reporters::proposed_features(root, settings)),
    })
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
        rerun: run.rerun().map(Into::into),
        proposed_features: (tree.scoring() == Some(Scoring::ByFeature))
            .then(|| reporters::proposed_features(root, settings)),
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

/// The options of the actors that run the tests.
fn options(
    run: &Run<'_>,
    header: RunHeader,
    context: &Context,
    program: &Path,
    jobs: usize,
    network: &mut Network,
) -> RunOptions {
    let Run {
        cli,
        tree,
        settings,
        ..
    } = *run;
    let Cli {
        control, special, ..
    } = cli;
    let max_heavy = settings.max_heavy_tests.map_or(1, NonZeroUsize::get);
    let exec = ExecSettings {
        output_cap: match settings.max_output {
            Some(0) => usize::MAX,
            cap => cap.unwrap_or(ExecSettings::DEFAULT_OUTPUT_CAP),
        },
        // The expected file of a test that should fail may be out of date.
        keep_passing_output: context.shows.passed || special.update,
        memory: settings.json_report.is_some(),
        writes_expected: special.update,
        max_heavy: max_heavy.try_into().unwrap_or(u16::MAX),
        trials: tree.trials(),
        stacks: settings.stacks.unwrap_or(DEFAULT_STACKS),
        baseline: run.baseline.clone(),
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
        env: if settings.sandbox {
            environment::for_sandbox(&settings.env, tree.keeps_lang())
        } else {
            environment::for_tests(tree.keeps_lang())
        },
        permits: network.permits(exec.max_heavy.into()),
        exec,
        isolates_serial: jobs > 0 && node::isolates_serial(settings, program),
        temp_dir: settings.temp_dir.clone(),
        exit_after_failures: NonZeroU64::new(settings.max_fail.unwrap_or(max_failures)),
        confirm_failures: match settings.confirm_failures {
            None | Some(Confirm::Auto) => ConfirmFailures::Auto,
            Some(Confirm::All) => ConfirmFailures::All,
            Some(Confirm::Off) => ConfirmFailures::Off,
        },
        reruns: Reruns {
            count: settings.retries,
            max_tests: settings.rerun_failures_max.unwrap_or(MAX_RERUN),
            never_alone: control.until_fail || tree.repeats().is_several(),
        },
        flaky_fails: match settings.flaky {
            Some(flaky) => flaky == Flaky::Fail,
            None => tree.follows(Conventions::FLAKY_FAILS),
        },
        // With --until-fail, the total timeout is the regular end, once every test has run.
        timeout_fails: if control.until_fail {
            run.round.is_first()
        } else {
            !tree.follows(Conventions::TOTAL_TIMEOUT_PASSES)
        },
        omissions: left_out::omissions(tree, settings, &cli.tests),
        total_timeout: run.round.deadline.left(),
        unsorted: run.keeps_order(),
        history: run.history.as_ref().map(History::known),
        keys: reporters::keys(settings, special, cli.verbose),
        viewer: special
            .no_capture
            .then(|| Arc::new(PassOn::default()) as Arc<dyn OutputViewer>),
        reaper: Some(helper_process::reaper_command(program)),
        sandbox: None,
        watch: watch(run),
        peers: network.peer_source(),
        unusable_peers: std::mem::take(&mut network.unusable),
        header: RunHeader {
            local_only: network.why_not.take().map(|why| why.to_string()),
            ..header
        },
    }
}

/// Returns the engines of these tests, apart from those that a setup command may build.
pub fn fixed_engines(tree: &Products, root: &Path) -> Vec<PathBuf> {
    let descriptions = tree.descriptions();
    let engines = descriptions
        .iter()
        .flat_map(|one| programs(&one.engine, root))
        .flatten();
    let may_be_built = |engine: &Path| {
        let is_it = |program: &Program| matches!(program, Program::Shell(path) if engine == path.resolve(root));
        engine.starts_with(root) && tree.programs_with_setup().any(is_it)
    };
    engines.filter(|engine| !may_be_built(engine)).collect()
}

/// The engines that must not change under the run.
fn watch(run: &Run<'_>) -> WatchOptions {
    WatchOptions {
        engines: fixed_engines(run.tree, run.root),
        library_path: library_path(run.root),
        cache: run
            .settings
            .cache_directory()
            .map(|dir| dir.join("engines")),
        allow: run.settings.changing_inputs == Some(ChangingInputs::Allow),
    }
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
    // People read this command, so it has the short form where that works: `shell` may be the name of a suite.
    let shell = if has_suite(&left_out::test_root(root, settings), "shell") {
        "--subcommand=shell"
    } else {
        "shell"
    };
    let is_project = settings.test262.is_some()
        || tree
            .descriptions()
            .iter()
            .all(|one| one.has_only_custom_suites);
    Context {
        root: ReadRoot::clone(root),
        builtin: vec![program.into(), shell.into()],
        shows,
        reported,
        kept: run
            .cli
            .test262
            .keep_compiled
            .as_ref()
            .map(|dir| std::path::absolute(dir).unwrap_or_else(|_| dir.clone())),
        failed_files: FailedFiles::below(cache_directory().map(|dir| dir.join("failed"))),
        again: again(program, root, settings),
        selection: run.selection.clone(),
        shard: run.options.shard.map_or((0, 1), Shard::id_and_count),
        framework: run.options.framework.as_str(),
        project: is_project.then(|| root.file_name().unwrap_or_default().display().to_string()),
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
    if let Some(checkout) = &settings.test262 {
        words.extend(["--test262".into(), checkout.into()]);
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

/// Returns the number of slots on this machine; 0 if only peers run tests.
///
/// # Errors
/// [`TooFewDescriptors`] if not even one test can run.
pub fn local_slots(settings: &Settings) -> Result<usize, TooFewDescriptors> {
    match settings.local_jobs {
        Some(0) => Ok(0),
        local => affordable(wanted_slots(local.or(settings.jobs))).map(NonZeroUsize::get),
    }
}

/// The number of slots for `-j`. 0 and `None` stand for the number of processors.
pub fn wanted_slots(given: Option<usize>) -> NonZeroUsize {
    given
        .and_then(NonZeroUsize::new)
        .or_else(|| std::thread::available_parallelism().ok())
        .unwrap_or(NonZeroUsize::MIN)
}

/// The maximum number of file descriptors that one slot needs, and that the rest of the process needs.
const DESCRIPTORS: (u64, u64) = (10, 64);

/// Returns the number of slots, reduced if there are too few file descriptors for `jobs`; then a warning is printed. If
/// the soft limit is too low, it is raised first, up to the hard limit. Tests inherit the raised limit.
///
/// # Errors
/// [`TooFewDescriptors`] if there are too few even for one slot.
fn affordable(jobs: NonZeroUsize) -> Result<NonZeroUsize, TooFewDescriptors> {
    let (per_slot, fixed) = DESCRIPTORS;
    let available = allow_open_files(descriptors_for(jobs.get()));
    let affordable =
        usize::try_from(available.saturating_sub(fixed) / per_slot).unwrap_or(usize::MAX);
    if affordable >= jobs.get() {
        return Ok(jobs);
    }
    let fewer = NonZeroUsize::new(affordable).ok_or(TooFewDescriptors {
        limit: available,
        needed: fixed + per_slot,
    })?;
    notice!(
        "runner: warning: the limit of {available} open files (ulimit -n) is too low for {jobs} parallel \
         tests: running {fewer}"
    );
    Ok(fewer)
}

/// Returns the number of descriptors that this process needs with this many slots.
pub fn descriptors_for(jobs: usize) -> u64 {
    let (per_slot, fixed) = DESCRIPTORS;
    fixed.saturating_add(per_slot.saturating_mul(jobs as u64))
}

/// Returns the settings with the effects of `--quiet`, if it is given or the tree asks for it. In the second case, the
/// `first` round says so.
pub fn with_quiet(settings: &Settings, tree: &Products, first: bool) -> Settings {
    let mut settings = settings.clone();
    let mut variables = tree
        .trees()
        .flat_map(flotilla_suites::Tree::quiet_variables);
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
        name_part: products.name_part().map(String::from),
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
fn warn_of_seeds(products: &Products) {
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

/// A reporter that ends warm running on all machines at the first difference, and warns if it had no effect.
struct WarmWatch(pub Warming);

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
