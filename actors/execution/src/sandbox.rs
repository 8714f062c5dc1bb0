//! What a run needs of a pool that is confined to another process. The sandbox crate implements this for Linux.

use std::fmt::Debug;
use std::io;
use std::num::NonZeroUsize;
use std::sync::Arc;

use actix::Recipient;
use flotilla_messages::{CaseId, Cases};

use crate::executor::{ExecutorEvent, ExecutorId, Order};
use crate::pool::Setup;

/// The answer of a sandbox, which takes a round trip to its process.
pub type Answer<'a, T> = std::pin::Pin<Box<dyn Future<Output = T> + 'a>>;

/// A way to confine the tests of this machine.
pub trait Sandbox: Debug {
    /// Starts an executor that runs tests as a [`LocalPool`](crate::pool::LocalPool) with these arguments would. Must be
    /// called in an actix `System`.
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
    /// Returns the last part of what each running test has printed.
    fn outputs(&self) -> Answer<'_, Vec<(CaseId, Vec<u8>)>>;

    /// Stops all running tests and their clocks until [`resume`](Self::resume).
    fn pause(&self) -> Answer<'_, ()>;

    /// Ends a pause.
    fn resume(&self);

    /// Kills every process in the sandbox, and waits for their end.
    fn end(&self) -> Answer<'_, ()>;
}
