//! Builds all parts of a run, waits for its end, and cleans up.

use std::cell::Cell;
use std::num::NonZeroUsize;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, Addr, AsyncContext};
use flotilla_cluster::peers::{Nobody, Peers, PeersOptions, StopPeers};
use flotilla_cluster::proxy::Reach;
use flotilla_execution::executor::{ExecutorEvent, ExecutorEventKind, ExecutorId};
use flotilla_execution::pool::{Control, LocalPool, Setup};
use flotilla_messages::{Cases, EventKind, Place, Reporter, RunEnd, RunHeader};
use flotilla_os::process::reaper::{ReaperError, ReaperGuard};
use flotilla_os::process::{Launcher, Orphans, RunId, scratch};
use flotilla_runtime::DeathWatch;
use flotilla_scheduler::aggregator::{AggregatorMsg, ResultAggregator, VerdictPolicy};
use flotilla_scheduler::changes::InputWatch;
use flotilla_scheduler::scheduler::{
    FailureLimit, History, INFRA_RETRIES, Join, NoHistory, Scheduler, Stop,
};
use flotilla_scheduler::{RunEvent, StopRequest};
use tokio::sync::mpsc::{self, UnboundedReceiver, UnboundedSender};
use tokio::time::MissedTickBehavior;

use super::options::{RunError, RunOptions};
use super::sandbox::{Sandbox, SandboxOptions, SandboxPool};
use super::stop::StopSource;
use super::terminal::{LOOK, Looked, RunTerminal};

/// The executor number of this machine.
const LOCAL: ExecutorId = ExecutorId(0);
/// Maximum time for the reaper to start before the first test does.
const REAPER_START: Duration = Duration::from_secs(2);
/// Maximum time that the first tests wait for their known durations, which the history thread is reading.
const HISTORY: Duration = Duration::from_millis(20);
/// Maximum time for killed tests to end: after the second request to stop, and after a run that broke off.
const KILLED: Duration = Duration::from_secs(3);
/// Maximum time for tests to end after the first request to stop. This is well beyond the time that SIGTERM followed by
/// SIGKILL takes, because a thread may hang in the kernel, reading from a server that is gone.
const STOPPED: Duration = Duration::from_secs(15);

/// Runs the tests to the end in a new actor system. Blocks. Call it on the main thread: see
/// [`orphans`](flotilla_os::process).
///
/// # Errors
/// [`RunError`]. No test process is left behind in any case.
pub fn run(
    options: RunOptions,
    cases: Arc<dyn Cases>,
    reporters: Vec<Box<dyn Reporter>>,
    stop: StopSource,
) -> Result<RunEnd, RunError> {
    actix_rt::System::new().block_on(async {
        let result = drive(options, cases, reporters, stop).await;
        if result.is_err() {
            // Lets actors that were created but have not started do so now. Otherwise they would start while the system
            // is dropped, and panic.
            actix_rt::task::yield_now().await;
        }
        result
    })
}

/// Runs the tests in the current actor system.
///
/// # Errors
/// The same as [`run`].
pub async fn drive(
    mut options: RunOptions,
    cases: Arc<dyn Cases>,
    reporters: Vec<Box<dyn Reporter>>,
    stop: StopSource,
) -> Result<RunEnd, RunError> {
    let jobs = NonZeroUsize::new(options.jobs);
    if jobs.is_none() && options.peers.is_none() {
        return Err(RunError::Nowhere);
    }

    let (events, mut incoming) = mpsc::unbounded_channel();
    let ctrl_z = stop
        .listen(events.clone())
        .map_err(|source| RunError::Prepare {
            what: "catch signals",
            source,
        })?;
    let timer = RunTimer {
        events: events.clone(),
        paused: Rc::default(),
    };

    flotilla_os::process::keep_child_status().map_err(|source| RunError::Prepare {
        what: "learn how processes end",
        source,
    })?;
    if let Some(most) = options.total_timeout {
        timer.send_after(most, RunEvent::Stop(StopRequest::TotalTimeout));
    }
    let run = RunId::random();
    let (orphans, mut reaper, mut notices) = watch_processes(&options, &run);

    let (scheduler, aggregator) =
        start_actors(&mut options, Arc::clone(&cases), reporters, &events)?;
    let watch = start_watch(&options, &cases, &scheduler, &aggregator)?;
    let peers = options.peers.take().map(|peers| {
        let without_us = if jobs.is_none() { Some(LOCAL) } else { None };
        let scheduler = scheduler.clone();
        let aggregator = aggregator.clone();
        let cases = Arc::clone(&cases);
        let watch = Arc::clone(&watch);
        Peers::new(
            peers,
            &options.root,
            options.exec.clone(),
            cases,
            watch,
            scheduler,
            aggregator,
            without_us,
        )
    });
    let scratch_dir = scratch::path(&run, options.temp_dir.as_deref());
    let owner = events.clone();
    let trial_failed = move |reason| {
        let _ = owner.send(RunEvent::TrialFailed(reason));
    };
    let setup = Setup {
        run,
        launcher: Launcher::new(options.root.clone(), options.env),
        builtin: options.builtin,
        exec: options.exec,
        orphans,
        scratch: scratch_dir.clone(),
        client: None,
        trial_failed: Arc::new(trial_failed),
        viewer: options.viewer.take(),
        permits: options.permits,
        isolates_serial: options.isolates_serial,
        review: Some(Arc::new(move |test, result| watch.review(test, result))),
    };
    let LocalExecutor {
        join,
        control,
        sandbox,
    } = match jobs {
        Some(jobs) => {
            start_local(jobs, setup, options.sandbox, cases, &scheduler).map_err(|source| {
                RunError::Prepare {
                    what: "start the pool for tests",
                    source,
                }
            })?
        }
        None => LocalExecutor {
            join: Nobody::join(LOCAL),
            control: None,
            sandbox: None,
        },
    };
    // The lister finds tests during this wait.
    if let Some(Err(error)) = reaper.as_mut().map(|guard| guard.wait_ready(REAPER_START)) {
        notices.push(unguarded(&error));
    }
    scheduler.do_send(join);
    if options.isolates_serial {
        scheduler.do_send(ExecutorEvent {
            executor: LOCAL,
            kind: ExecutorEventKind::IsolatesSerial,
        });
    }
    for notice in notices {
        aggregator.do_send(AggregatorMsg::notice(notice));
    }
    let peers = peers.map(Actor::start);
    let terminal = RunTerminal {
        ctrl_z,
        control: control.as_deref(),
        sandbox: sandbox.as_deref(),
        reaper: reaper.as_mut(),
        aggregator,
    };
    let result = until_over(&mut incoming, &timer, &scheduler, terminal).await;
    // Kill the tests first: the waits below may take a while.
    if let Some(control) = &control {
        control.stop(true);
    }
    if let Some(sandbox) = &sandbox {
        sandbox.host.end().await;
    }
    if let Some(peers) = peers {
        let _ = peers.send(StopPeers).await;
    }
    clean_up(control.as_deref(), reaper);

    scratch::remove(&scratch_dir);
    result
}

/// This machine's executor, with the means to stop its tests: those of a pool in this process, or of a sandbox.
struct LocalExecutor {
    join: Join,
    control: Option<Arc<Control>>,
    sandbox: Option<Rc<Sandbox>>,
}

fn start_local(
    jobs: NonZeroUsize,
    setup: Setup,
    sandbox: Option<SandboxOptions>,
    cases: Arc<dyn Cases>,
    scheduler: &Addr<Scheduler>,
) -> std::io::Result<LocalExecutor> {
    // Without a queue, the verdict on a test is shown before the next one prints.
    let credit = if setup.viewer.is_some() {
        jobs.get()
    } else {
        LocalPool::credit(jobs)
    };
    let max_heavy = setup.exec.max_heavy.into();
    let join = |orders| Join {
        executor: LOCAL,
        place: Place::Local,
        credit,
        max_heavy,
        orders,
    };
    let events = scheduler.clone().recipient();
    Ok(match sandbox {
        Some(options) => {
            let sandbox = Rc::new(Sandbox::start(LOCAL, jobs, setup, options, events)?);
            let pool = SandboxPool::new(Rc::clone(&sandbox), cases)?;
            LocalExecutor {
                control: None,
                sandbox: Some(sandbox),
                join: join(pool.start().recipient()),
            }
        }
        None => {
            let pool = LocalPool::new(LOCAL, jobs, setup, cases, events)?;
            LocalExecutor {
                control: Some(pool.control()),
                sandbox: None,
                join: join(pool.start().recipient()),
            }
        }
    })
}

/// Sets up the handling of processes that leave their test's group, and the reaper that kills all processes if this one
/// is killed. The last element contains notices about anything that is missing.
fn watch_processes(
    options: &RunOptions,
    run: &RunId,
) -> (Option<Orphans>, Option<ReaperGuard>, Vec<String>) {
    let mut notices = Vec::new();
    // Adopt before spawning the reaper: children that exist already do not belong to the run.
    let mut orphans = Orphans::adopt(run)
        .inspect_err(|error| {
            notices.push(format!(
                "processes that leave their test's process group will not be killed: {error}"
            ));
        })
        .ok();
    let spawn =
        |command| ReaperGuard::spawn(command, run, options.temp_dir.as_deref(), options.keys);
    let reaper = match options.reaper.as_deref().map(spawn) {
        Some(Ok(guard)) => Some(guard),
        Some(Err(error)) => {
            notices.push(unguarded(&error));
            None
        }
        None => None,
    };
    if let (Some(orphans), Some(guard)) = (&mut orphans, &reaper) {
        orphans.spare(guard);
    }
    let launches = |peers: &PeersOptions| {
        peers
            .peers
            .iter()
            .any(|peer| matches!(peer.reach, Reach::Worker(_)))
    };
    if let Some(orphans) = orphans
        .as_mut()
        .filter(|_| options.peers.as_ref().is_some_and(launches))
    {
        orphans.spare_unmarked();
    }
    (orphans, reaper, notices)
}

fn unguarded(error: &ReaperError) -> String {
    format!("tests may keep running if this process is killed: {error}")
}

/// Starts the aggregator and the scheduler, which reports to it, and begins to list the tests.
fn start_actors(
    options: &mut RunOptions,
    cases: Arc<dyn Cases>,
    reporters: Vec<Box<dyn Reporter>>,
    events: &UnboundedSender<RunEvent>,
) -> Result<(Addr<Scheduler>, Addr<ResultAggregator>), RunError> {
    let policy = VerdictPolicy {
        keep_passing_output: options.exec.keep_passing_output,
        flaky_fails: options.flaky_fails,
        timeout_fails: options.timeout_fails,
        omissions: std::mem::take(&mut options.omissions),
    };
    let all = Arc::clone(&cases);
    let limit = FailureLimit {
        failures: options.exit_after_failures,
        flaky_counts: options.flaky_fails,
        local_jobs: NonZeroUsize::new(options.jobs),
    };
    let (history, cases): (Box<dyn History>, _) = match &options.history {
        Some(known) if !options.unsorted => (Box::new(known.clone()), known.before(cases, HISTORY)),
        _ => (Box::new(NoHistory), cases),
    };
    let watch = DeathWatch::new("aggregator", events.clone());
    let aggregator = ResultAggregator::new(policy, all, reporters, watch).start();
    let header = Box::new(RunHeader {
        flaky_fails: options.flaky_fails,
        ..std::mem::take(&mut options.header)
    });
    aggregator.do_send(AggregatorMsg::Event(EventKind::RunStarted(header)));
    for news in options.unusable_peers.drain(..) {
        aggregator.do_send(AggregatorMsg::Event(EventKind::Peer(news)));
    }
    let recipient = aggregator.clone().recipient();
    let mut listing = Ok(());
    let scheduler = Scheduler::create(|context| {
        let watch = DeathWatch::new("scheduler", events.clone());
        let scheduler = Scheduler::new(cases, recipient, watch)
            .with_policy(options.confirm_failures, options.reruns, limit, history)
            .with_infra_retries(
                options
                    .peers
                    .as_ref()
                    .map_or(INFRA_RETRIES, |peers| peers.infra_retries),
            )
            .unsorted(options.unsorted);
        listing = scheduler.list(context.address().recipient());
        scheduler
    });
    listing.map_err(|source| RunError::Prepare {
        what: "start a thread for listing",
        source,
    })?;
    Ok((scheduler, aggregator))
}

/// Begins to watch the engines. The reaper and the lister start meanwhile, which the first test waits for anyway.
fn start_watch(
    options: &RunOptions,
    cases: &Arc<dyn Cases>,
    scheduler: &Addr<Scheduler>,
    aggregator: &Addr<ResultAggregator>,
) -> Result<Arc<InputWatch>, RunError> {
    let root = options.root.to_path_buf();
    let builtin = options.builtin.first().map(Into::into).unwrap_or_default();
    let aggregator = aggregator.clone().recipient();
    let scheduler = scheduler.clone().recipient();
    InputWatch::start(
        options.watch.clone(),
        root,
        builtin,
        Arc::clone(cases),
        aggregator,
        scheduler,
    )
    .map_err(|source| RunError::Prepare {
        what: "start a thread that watches the engine",
        source,
    })
}

/// Sends events to the run later. Time during which the run is paused does not count.
struct RunTimer {
    events: UnboundedSender<RunEvent>,
    /// For how long the run was paused, in all.
    paused: Rc<Cell<Duration>>,
}

impl RunTimer {
    fn send_after(&self, delay: Duration, event: RunEvent) {
        let events = self.events.clone();
        let paused = Rc::clone(&self.paused);
        actix_rt::spawn(async move {
            let mut rest = delay;
            while !rest.is_zero() {
                let before = paused.get();
                actix_rt::time::sleep(rest).await;
                rest = paused.get() - before;
            }
            let _ = events.send(event);
        });
    }
}

/// Waits for the end of the run, and does what the user at the terminal asks for.
async fn until_over(
    incoming: &mut UnboundedReceiver<RunEvent>,
    timer: &RunTimer,
    scheduler: &Addr<Scheduler>,
    mut terminal: RunTerminal<'_>,
) -> Result<RunEnd, RunError> {
    let mut requests = 0;
    let mut broken = None;
    let mut looks = actix_rt::time::interval(LOOK);
    looks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        let event = tokio::select! {
            event = incoming.recv() => event,
            _ = looks.tick() => {
                let Looked { paused, quit } = terminal.look().await;
                timer.paused.set(timer.paused.get() + paused);
                if !quit {
                    continue;
                }
                Some(RunEvent::Stop(StopRequest::Interrupt))
            }
        };
        match event {
            Some(RunEvent::Done(end)) => {
                return broken.map_or(Ok(*end), |what| Err(RunError::Broken(what)));
            }
            Some(RunEvent::Stop(request)) => {
                requests += usize::from(request != StopRequest::ReaderLeft);
                // `do_send` is safe here: there are only a few requests per run, so the mailbox cannot fill.
                scheduler.do_send(Stop {
                    reason: Some(request.reason()),
                    kill: requests > 1,
                });
                timer.send_after(
                    if requests > 1 { KILLED } else { STOPPED },
                    RunEvent::OutOfPatience,
                );
            }
            Some(RunEvent::OutOfPatience) => {
                let what = ExecutorEventKind::Lost {
                    reason: "its tests do not exit".into(),
                };
                scheduler.do_send(ExecutorEvent {
                    executor: LOCAL,
                    kind: what,
                });
            }
            Some(RunEvent::Died(actor)) => return Err(RunError::Died(actor)),
            Some(RunEvent::Broken(what)) => {
                // The reports still get what is known.
                broken.get_or_insert(what);
                timer.send_after(KILLED, RunEvent::OutOfPatience);
            }
            Some(RunEvent::TrialFailed(reason)) => return Err(RunError::Trial(reason)),
            None => return Err(RunError::Died("run's channel")),
        }
    }
}

/// Ends all processes of the run. After an orderly run there is nothing to do.
fn clean_up(control: Option<&Control>, reaper: Option<ReaperGuard>) {
    let (idle, clean) = control.map_or((true, true), |control| {
        control.stop(true);
        (control.await_idle(KILLED), control.end_orphans())
    });
    match reaper {
        Some(guard) if idle && clean => guard.dismiss(),
        // Dropping the guard makes the reaper kill what is left.
        Some(_) => log::warn!("some processes do not exit; the reaper keeps trying to kill them"),
        None => {}
    }
}
