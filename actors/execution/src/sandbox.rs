//! The interface to a pool that runs in a separate, sandboxed process. The sandbox crate implements
//! it for Linux.

use std::fmt::Debug;
use std::io;
use std::num::NonZeroUsize;
use std::sync::Arc;

use actix::Recipient;
use flotilla_messages::{CaseId, Cases};

use crate::executor::{ExecutorEvent, ExecutorId, Order};
use crate::pool::Setup;

/// A reply from the sandbox, which requires a round trip to its process.
pub type Answer<'a, T> = std::pin::Pin<Box<dyn Future<Output = T> + 'a>>;

/// A way to confine the tests of this machine.
pub trait Sandbox: Debug {
    /// Starts an executor that behaves like a [`LocalPool`](crate::pool::LocalPool) created with
    /// these arguments. Must be called in an actix `System`.
    ///
    /// # Errors
    /// A process, a thread or the temporary directory cannot be created.
    fn start(
        self: Box<Self>,
        executor: ExecutorId,
        jobs: NonZeroUsize,
        setup: Setup,
        cases: Arc<dyn Cases>,
        scheduler: Recipient<ExecutorEvent>,
    ) -> io::Result<(Recipient<Order>, Box<dyn SandboxControl>)>;
}

/// The counterpart of a pool's [`Control`](crate::pool::Control) for a running sandbox.
pub trait SandboxControl {
    /// Returns the tail of each running test's output.
    fn outputs(&self) -> Answer<'_, Vec<(CaseId, Vec<u8>)>>;

    /// Suspends all running tests and their timeouts until [`resume`](Self::resume).
    fn pause(&self) -> Answer<'_, ()>;

    /// Resumes the suspended tests.
    fn resume(&self);

    /// Kills every process in the sandbox, and waits for them to exit.
    fn end(&self) -> Answer<'_, ()>;
}
