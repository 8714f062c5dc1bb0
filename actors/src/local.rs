//! This machine's executor, and the guards that end every process of its tests.

use std::io;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, Context, Handler};
use flotilla_execution::executor::{ExecutorId, Order};
use flotilla_execution::pool::{Control, LocalPool, Setup};
use flotilla_execution::sandbox::{Sandbox, SandboxControl};
use flotilla_messages::{CaseId, Place};
use flotilla_os::process::reaper::{ReaperError, ReaperGuard};
use flotilla_os::process::{Orphans, RunId};
use flotilla_scheduler::Join;
use flotilla_scheduler::peers::RunParts;

use crate::options::RunOptions;

/// The executor number of this machine.
pub(super) const LOCAL: ExecutorId = ExecutorId(0);
/// Maximum time for killed tests to end: after the second request to stop, and after a run that broke off.
pub(super) const KILLED: Duration = Duration::from_secs(3);
/// Maximum time for the reaper to start before the first test does.
const REAPER_START: Duration = Duration::from_secs(2);

/// The means to reach the tests on this machine without the scheduler.
pub(super) enum LocalExecutor {
    /// The tests are children of this process.
    Pool(Arc<Control>),
    Sandbox(Box<dyn SandboxControl>),
    /// All tests run on peers.
    Nobody,
}

impl LocalExecutor {
    /// Starts the executor, which gets no leases until the scheduler has its [`Join`].
    pub fn start(
        jobs: usize,
        setup: Setup,
        sandbox: Option<Box<dyn Sandbox>>,
        run: &RunParts,
    ) -> io::Result<(Self, Join)> {
        let join = |credit, max_heavy, orders| Join {
            executor: LOCAL,
            lacks: Vec::new(),
            place: Place::Local,
            credit,
            slots: Some(jobs),
            max_heavy,
            orders,
        };
        let Some(jobs) = NonZeroUsize::new(jobs) else {
            return Ok((Self::Nobody, join(0, 1, Nobody.start().recipient())));
        };
        // Without a queue, the verdict on a test is shown before the next one prints.
        let credit = if setup.viewer.is_some() {
            jobs.get()
        } else {
            LocalPool::credit(jobs)
        };
        let max_heavy = setup.exec.max_heavy.into();
        let cases = Arc::clone(&run.cases);
        let scheduler = run.scheduler.clone().recipient();
        let (executor, orders) = match sandbox {
            Some(sandbox) => {
                let (orders, control) = sandbox.start(LOCAL, jobs, setup, cases, scheduler)?;
                (Self::Sandbox(control), orders)
            }
            None => {
                let pool = LocalPool::new(LOCAL, jobs, setup, cases, scheduler)?;
                (Self::Pool(pool.control()), pool.start().recipient())
            }
        };
        Ok((executor, join(credit, max_heavy, orders)))
    }

    /// Returns the last part of what each running test has printed.
    pub async fn outputs(&self) -> Vec<(CaseId, Vec<u8>)> {
        match self {
            Self::Pool(control) => control.outputs(),
            Self::Sandbox(sandbox) => sandbox.outputs().await,
            Self::Nobody => Vec::new(),
        }
    }

    /// Stops the running tests and their clocks for as long as `wait` blocks.
    pub async fn while_paused(&self, wait: impl FnOnce()) {
        match self {
            Self::Pool(control) => {
                let _paused = control.pause();
                wait();
            }
            Self::Sandbox(sandbox) => {
                sandbox.pause().await;
                wait();
                sandbox.resume();
            }
            Self::Nobody => wait(),
        }
    }

    /// Kills the running tests. After an orderly run there are none.
    pub async fn kill(&self) {
        match self {
            Self::Pool(control) => control.stop(true),
            Self::Sandbox(sandbox) => sandbox.end().await,
            Self::Nobody => {}
        }
    }

    /// Waits for the killed tests, and ends the processes that they have left. Returns whether all are gone.
    fn clean_up(&self) -> bool {
        let Self::Pool(control) = self else {
            return true;
        };
        let is_idle = control.await_idle(KILLED);
        let is_clean = control.end_orphans();
        is_idle && is_clean
    }
}

/// Stands in for the pool if no test will run on this machine.
struct Nobody;

impl Actor for Nobody {
    type Context = Context<Self>;
}

impl Handler<Order> for Nobody {
    type Result = ();

    fn handle(&mut self, _: Order, _: &mut Self::Context) {}
}

/// What makes sure that no process of a test outlives the run. A run goes on without either guard, and says so.
pub(super) struct ProcessGuards {
    /// Finds the processes that leave their test's group. The pool takes this over.
    pub orphans: Option<Orphans>,
    /// Kills all processes of the run if this one is killed.
    pub reaper: Option<ReaperGuard>,
    /// Tells the user about a guard that is missing.
    notices: Vec<String>,
}

impl ProcessGuards {
    pub fn start(options: &RunOptions, run: &RunId) -> Self {
        let mut guards = Self {
            orphans: None,
            reaper: None,
            notices: Vec::new(),
        };
        // Adopt before spawning the reaper: children that exist already do not belong to the run.
        match Orphans::adopt(run) {
            Ok(orphans) => guards.orphans = Some(orphans),
            Err(error) => guards.notices.push(format!(
                "processes that leave their test's process group will not be killed: {error}"
            )),
        }
        if let Some(command) = &options.reaper {
            match ReaperGuard::spawn(command, run, options.temp_dir.as_deref(), options.keys) {
                Ok(reaper) => guards.reaper = Some(reaper),
                Err(error) => guards.notices.push(unguarded(&error)),
            }
        }
        if let Some(orphans) = &mut guards.orphans {
            if let Some(reaper) = &guards.reaper {
                orphans.spare(reaper);
            }
            if options
                .peers
                .as_ref()
                .is_some_and(|peers| peers.launches_workers())
            {
                orphans.spare_unmarked();
            }
        }
        guards
    }

    /// Waits until tests may start. Returns the notices about guards that are missing.
    pub fn wait_ready(&mut self) -> Vec<String> {
        if let Some(reaper) = &mut self.reaper
            && let Err(error) = reaper.wait_ready(REAPER_START)
        {
            self.notices.push(unguarded(&error));
        }
        std::mem::take(&mut self.notices)
    }

    /// Ends all processes that are left of an executor whose tests were killed.
    pub fn finish(self, executor: &LocalExecutor) {
        let all_gone = executor.clean_up();
        match self.reaper {
            Some(reaper) if all_gone => reaper.dismiss(),
            // Dropping the guard makes the reaper kill what is left.
            Some(_) => {
                log::warn!("some processes do not exit; the reaper keeps trying to kill them");
            }
            None => {}
        }
    }
}

fn unguarded(error: &ReaperError) -> String {
    format!("tests may keep running if this process is killed: {error}")
}
