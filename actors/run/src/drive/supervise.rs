//! Sets up all parts of a run, waits for it to finish, and cleans up.

use std::cell::Cell;
use std::io;
use std::num::NonZeroUsize;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use actix::{Actor, Addr};
use flotilla_messages::{EventKind, Reporter, RunEnd, TestCaseProvider};
use flotilla_os::machine::oom_kills;
use flotilla_os::process::{OrphanTracker, ProcessLauncher, RunId, keep_child_status, scratch};
use flotilla_pool::executor::{ExecutorEvent, ExecutorEventKind, LeaseResult};
use flotilla_pool::pool::PoolSettings;
use flotilla_runtime::DeathWatch;
use flotilla_scheduler::aggregator::{AggregatorMsg, FlakyPolicy, ResultAggregator, VerdictPolicy};
use flotilla_scheduler::changes::InputWatcher;
use flotilla_scheduler::peers::{LocalCapability, RunHandles, StopPeers};
use flotilla_scheduler::{
    AddExecutor, CandidatePeers, FailureLimit, RunEndEvent, Scheduler, SchedulerOptions,
    StopRequest, StopRun,
};
use tokio::sync::mpsc::{self, UnboundedReceiver, UnboundedSender};
use tokio::time::MissedTickBehavior;

use super::local::{KILL_TIMEOUT, LOCAL, LocalExecutor, ProcessGuards};
use super::options::{DriveError, RunOptions};
use super::stop::{ReceivedSignal, StopSource, died_of_our_signal};
use super::terminal::{POLL_INTERVAL, RunTerminal, TerminalInput};

/// How long tests may take to exit after the first stop request. SIGTERM followed by SIGKILL takes
/// far less, but a thread may be stuck in the kernel, reading from an unreachable file server.
const STOP_TIMEOUT: Duration = Duration::from_secs(15);

/// The notice for a run that is terminated after an OOM kill. The kernel only counts these for the
/// whole machine.
const OUT_OF_MEMORY: &str = "the kernel killed a process for lack of memory, which may be why this run is being terminated; try a lower -j or --memory-limit";

/// Runs the tests in the current actor system. Must be called on the main thread; see [`OrphanTracker`].
///
/// # Errors
/// [`DriveError`]. No test process is left behind in any case.
pub async fn drive(
    mut options: RunOptions,
    cases: Arc<dyn TestCaseProvider>,
    reporter: Box<dyn Reporter>,
    stop: StopSource,
) -> Result<RunEnd, DriveError> {
    let local_capability = local_capability(&options);
    if options.jobs == 0 && options.peers.is_none() && options.local_suites.is_empty() {
        return Err(DriveError::Nowhere);
    }
    // Signals, timers and actors all report to this task through a single channel.
    let (events, mut incoming) = mpsc::unbounded_channel();
    let received = stop.received_signal();
    let ctrl_z = stop
        .listen(events.clone())
        .map_err(cannot("catch signals"))?;
    let timer = RunTimer {
        events: events.clone(),
        time_paused: Rc::default(),
    };
    if let Some(limit) = options.total_timeout {
        timer.send_after(limit, RunEndEvent::Stop(StopRequest::TotalTimeout));
    }

    let earlier_oom_kills = oom_kills();

    // The reaper is the slowest to start, so start it first. The lister then finds tests while the
    // rest is set up.
    keep_child_status().map_err(cannot("collect the exit status of child processes"))?;
    let id = RunId::random();
    let mut guards = ProcessGuards::start(&options, &id);
    let run = start_parts(&mut options, cases, reporter, &events)?;
    let setup = pool_settings(&options, id, guards.orphans.take(), &run, events, received);
    let scratch_dir = setup.scratch.clone();
    let (executor, join) = LocalExecutor::start(options.jobs, setup, &run)
        .map_err(cannot("start the pool for tests"))?;
    if local_capability == LocalCapability::SomeBuilds && options.peers.is_some() {
        run.scheduler.do_send(CandidatePeers::UNKNOWN);
    }

    // Tests start as soon as an executor has joined, and none may start before the reaper guards
    // it.
    let notices = guards.wait_ready();
    run.scheduler.do_send(AddExecutor {
        lacks: options.lacks,
        ..join
    });
    if options.isolates_serial {
        run.scheduler.do_send(ExecutorEvent {
            executor: LOCAL,
            kind: ExecutorEventKind::IsolatesSerial,
        });
    }
    for notice in notices {
        run.aggregator.do_send(AggregatorMsg::notice(notice));
    }
    let peers = options
        .peers
        .map(|peers| peers.start(&options.root, options.exec, run.clone(), local_capability));

    let terminal = RunTerminal {
        ctrl_z,
        executor: &executor,
        reaper: guards.reaper.as_mut(),
        aggregator: run.aggregator,
    };
    let result = wait_for_end(
        &mut incoming,
        &timer,
        &run.scheduler,
        terminal,
        earlier_oom_kills,
    )
    .await;

    // The tests are killed first, because the waits below may take a while.
    executor.kill();
    if let Some(peers) = peers
        && let Err(error) = peers.send(StopPeers).await
    {
        log::debug!("the peers cannot be told that the run is over: {error}");
    }
    guards.finish(&executor);
    scratch::remove(&scratch_dir);
    result
}

fn local_capability(options: &RunOptions) -> LocalCapability {
    if options.jobs == 0 {
        LocalCapability::Nothing(LOCAL)
    } else if options.lacks.is_empty() {
        LocalCapability::All
    } else {
        LocalCapability::SomeBuilds
    }
}

/// Returns a function for `map_err` that reports a failure to do `what`.
fn cannot(what: &'static str) -> impl FnOnce(io::Error) -> DriveError {
    move |source| DriveError::Prepare { what, source }
}

/// Returns the configuration of the local pool.
fn pool_settings(
    options: &RunOptions,
    id: RunId,
    orphans: Option<OrphanTracker>,
    run: &RunHandles,
    events: UnboundedSender<RunEndEvent>,
    received: Option<ReceivedSignal>,
) -> PoolSettings {
    let watch = Arc::clone(&run.watch);
    PoolSettings {
        scratch: scratch::path(&id, options.temp_dir.as_deref()),
        run: id,
        launcher: ProcessLauncher::new(options.root.clone(), options.env.clone()),
        builtin: options.builtin.clone(),
        exec: options.exec.clone(),
        orphans,
        client: None,
        unsent: None,
        smoke_test_failed: Arc::new(move |reason| {
            let _ = events.send(RunEndEvent::SmokeTestFailed(reason));
        }),
        viewer: options.viewer.clone(),
        verbose_notice: options
            .is_verbose
            .then_some(|text| notice!("runner: {text}")),
        permits: options.permits.clone(),
        isolates_serial: options.isolates_serial,
        review: Some(Arc::new(move |test, result| {
            if received
                .as_ref()
                .is_some_and(|received| died_of_our_signal(result, received))
            {
                *result = LeaseResult::Withdrawn;
            }
            watch.review(test, result);
        })),
    }
}

/// Starts the parts common to all runs: the aggregator, the scheduler and the input watch.
fn start_parts(
    options: &mut RunOptions,
    cases: Arc<dyn TestCaseProvider>,
    reporter: Box<dyn Reporter>,
    events: &UnboundedSender<RunEndEvent>,
) -> Result<RunHandles, DriveError> {
    let (scheduler, aggregator) = start_actors(options, Arc::clone(&cases), reporter, events)?;
    let watch = InputWatcher::start(
        options.engines.clone(),
        options.root.to_path_buf(),
        options.builtin.first().map(Into::into).unwrap_or_default(),
        Arc::clone(&cases),
        aggregator.clone().recipient(),
        scheduler.clone().recipient(),
    )
    .map_err(cannot("start a thread that watches the engine"))?;
    Ok(RunHandles {
        cases,
        watch,
        scheduler,
        aggregator,
    })
}

/// Starts the aggregator and the scheduler, and starts listing the tests.
fn start_actors(
    options: &mut RunOptions,
    cases: Arc<dyn TestCaseProvider>,
    reporter: Box<dyn Reporter>,
    events: &UnboundedSender<RunEndEvent>,
) -> Result<(Addr<Scheduler>, Addr<ResultAggregator>), DriveError> {
    let policy = VerdictPolicy {
        keep_passing_output: options.exec.keep_passing_output,
        flaky: options.flaky,
        total_timeout_fails: options.total_timeout_fails,
        omissions: std::mem::take(&mut options.omissions),
    };
    let all = Arc::clone(&cases);
    let mut scheduling = SchedulerOptions {
        check_policy: options.check_policy,
        reruns: options.reruns,
        baseline_ok: options
            .exec
            .baseline
            .as_ref()
            .is_some_and(|baseline| baseline.tolerates_failures),
        failure_limit: FailureLimit {
            failures: options.exit_after_failures,
            flaky_counts: options.flaky == FlakyPolicy::Fail,
            local_slots: NonZeroUsize::new(options.jobs),
        },
        unsorted: options.unsorted,
        permits: options.permits.clone(),
        by_build: !options.lacks.is_empty(),
        unrunnable_suites: options.local_suites.clone(),
        ..SchedulerOptions::default()
    };
    scheduling
        .unrunnable_suites
        .retain(|(build, _)| options.jobs == 0 || options.lacks.contains(build));
    if let Some(peers) = &options.peers {
        scheduling.local_suites = options.local_suites.clone();
        scheduling.by_build |= peers.has_several_platforms();
    }
    if let Some(history) = options.history.clone() {
        let results = history.clone();
        scheduling.expected_duration = Box::new(move |key| history.expected_duration(key));
        scheduling.failed_last =
            Box::new(move |key| results.last(key).is_some_and(|last| last.has_failed));
    }
    let watch = DeathWatch::new("aggregator", events.clone());
    let begun = options.begun.unwrap_or_else(Instant::now);
    let aggregator = ResultAggregator::new(policy, begun, all, reporter, watch).start();
    let header = Box::new(std::mem::take(&mut options.header));
    aggregator.do_send(AggregatorMsg::Event(EventKind::RunStarted(header)));
    for update in options.unusable_peers.drain(..) {
        aggregator.do_send(AggregatorMsg::Event(EventKind::Peer(update)));
    }
    if let Some((delay, text)) = options.delayed_notice.take() {
        let aggregator = aggregator.downgrade();
        actix_rt::spawn(async move {
            tokio::time::sleep(delay).await;
            if let Some(aggregator) = aggregator.upgrade() {
                aggregator.do_send(AggregatorMsg::Event(EventKind::Notice(text)));
            }
        });
    }
    let recipient = aggregator.clone().recipient();
    let watch = DeathWatch::new("scheduler", events.clone());
    let scheduler = Scheduler::spawn(scheduling, cases, recipient, watch)
        .map_err(cannot("start a thread for listing"))?;
    Ok((scheduler, aggregator))
}

/// Sends delayed events to the run. Time during which the run is paused does not count.
struct RunTimer {
    events: UnboundedSender<RunEndEvent>,
    /// The total time for which the run has been paused.
    time_paused: Rc<Cell<Duration>>,
}

impl RunTimer {
    fn send_after(&self, delay: Duration, event: RunEndEvent) {
        let events = self.events.clone();
        let time_paused = Rc::clone(&self.time_paused);
        actix_rt::spawn(async move {
            // After each sleep, sleep again for as long as the run was paused in the meantime.
            let mut rest = delay;
            while !rest.is_zero() {
                let before = time_paused.get();
                actix_rt::time::sleep(rest).await;
                rest = time_paused.get() - before;
            }
            let _ = events.send(event);
        });
    }
}

/// Waits for the run to finish, while handling stop requests and terminal input.
async fn wait_for_end(
    incoming: &mut UnboundedReceiver<RunEndEvent>,
    timer: &RunTimer,
    scheduler: &Addr<Scheduler>,
    mut terminal: RunTerminal<'_>,
    earlier_oom_kills: Option<u64>,
) -> Result<RunEnd, DriveError> {
    let mut request_count = 0;
    let mut broken = None;
    let mut polls = actix_rt::time::interval(POLL_INTERVAL);
    polls.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        let event = tokio::select! {
            event = incoming.recv() => event,
            _ = polls.tick() => {
                let TerminalInput { time_paused, quit } = terminal.poll().await;
                timer.time_paused.set(timer.time_paused.get() + time_paused);
                if !quit {
                    continue;
                }
                Some(RunEndEvent::Stop(StopRequest::Interrupt))
            }
        };
        match event {
            Some(RunEndEvent::Done(end)) => {
                return match broken {
                    Some(what) => Err(DriveError::Broken(what)),
                    None => Ok(*end),
                };
            }
            Some(RunEndEvent::Stop(request)) => {
                // By default, systemd terminates a whole service or scope after one such kill.
                if request == StopRequest::Terminate
                    && request_count == 0
                    && oom_kills() > earlier_oom_kills
                {
                    terminal
                        .aggregator
                        .do_send(AggregatorMsg::notice(OUT_OF_MEMORY.into()));
                }
                // The user's first request terminates tests gracefully, and any later one kills
                // them. A closed output pipe does not count as a request, because the same Ctrl-C
                // often kills the reader too.
                if request != StopRequest::ReaderLeft {
                    request_count += 1;
                }
                // `do_send` is safe here: there are only a few requests per run, so the mailbox
                // cannot fill.
                scheduler.do_send(StopRun {
                    reason: request.reason(),
                    kill: request_count > 1,
                });
                timer.send_after(
                    if request_count > 1 {
                        KILL_TIMEOUT
                    } else {
                        STOP_TIMEOUT
                    },
                    RunEndEvent::StopTimedOut,
                );
            }
            Some(RunEndEvent::StopTimedOut) => {
                // The scheduler only ends the run once no lease is outstanding. Declaring the local
                // executor lost closes its leases.
                let kind = ExecutorEventKind::Lost {
                    reason: "its tests did not exit".into(),
                };
                scheduler.do_send(ExecutorEvent {
                    executor: LOCAL,
                    kind,
                });
            }
            Some(RunEndEvent::Died(actor)) => return Err(DriveError::Died(actor)),
            Some(RunEndEvent::Broken(what)) => {
                // Keep going, so that the reporters still receive the results so far.
                broken.get_or_insert(what);
                timer.send_after(KILL_TIMEOUT, RunEndEvent::StopTimedOut);
            }
            Some(RunEndEvent::SmokeTestFailed(reason)) => {
                return Err(DriveError::SmokeTest(reason));
            }
            None => return Err(DriveError::Died("run's channel")),
        }
    }
}
