//! The executor actor of this machine.

use std::io;
use std::num::NonZeroUsize;
use std::sync::Arc;

use actix::{Actor, Context, Handler, Recipient};
use flotilla_messages::Cases;

use super::control::{Control, Setup};
use super::leased_test::{LeasedTest, QueuedTest};
use super::threads::PoolThreads;
use crate::executor::{ExecutorEvent, ExecutorId, Lease, Order};

/// An actor that hands the leases of a run to the threads of its pool, which answer the scheduler themselves.
pub struct LocalPool {
    threads: PoolThreads,
    cases: Arc<dyn Cases>,
}

impl LocalPool {
    /// Creates a pool of `jobs` threads, already running, for leases of tests of `cases`. Must be called in an actix
    /// `System`.
    ///
    /// # Errors
    /// No descriptors or threads are left.
    pub fn new(
        executor: ExecutorId,
        jobs: NonZeroUsize,
        setup: Setup,
        cases: Arc<dyn Cases>,
        scheduler: Recipient<ExecutorEvent>,
    ) -> io::Result<Self> {
        let answers = Arc::new(move |event| scheduler.do_send(event));
        Ok(Self {
            threads: PoolThreads::start(executor, jobs, setup, answers)?,
            cases,
        })
    }

    /// Returns the means to stop the pool from outside.
    pub fn control(&self) -> Arc<Control> {
        self.threads.control()
    }

    /// Returns the number of leases that a pool takes: one for each thread, plus a queue so that no thread waits for
    /// the scheduler.
    pub fn credit(jobs: NonZeroUsize) -> usize {
        const MIN_AHEAD: usize = 8;
        jobs.get() + jobs.get().max(MIN_AHEAD)
    }
}

impl Actor for LocalPool {
    type Context = Context<Self>;
}

impl Handler<Order> for LocalPool {
    type Result = ();

    fn handle(&mut self, order: Order, _: &mut Self::Context) {
        match order {
            Order::Assign(leases) => {
                let queued = |lease: Lease| QueuedTest {
                    lease: lease.id,
                    test: LeasedTest::Id {
                        id: lease.test,
                        cases: Arc::clone(&self.cases),
                    },
                    urgent: lease.urgent,
                    alone: lease.alone,
                };
                self.threads.run(leases.into_iter().map(queued).collect());
            }
            Order::Withdraw(leases) => self.control().withdraw(&leases),
            Order::Stop { kill } => self.control().stop(kill),
        }
    }
}
