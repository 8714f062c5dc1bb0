//! Workers get their inputs a few at a time, in order of arrival.
//!
//! They all share this machine's uplink. Served at once, each would be ready only when the last is; served in turn, the
//! first ones run tests while the others wait. Peers with daemons get large files from one another instead.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The number of workers that are served at a time. The second keeps the line busy while the first writes to its disk.
const AT_A_TIME: usize = 2;
/// A transfer of fewer bytes than this needs no turn.
pub(super) const MIN_BYTES: u64 = 256 << 10;
/// After this time a worker is still served, but no longer keeps the next one waiting: its own line may be the slow one.
pub(super) const MAX_TURN: Duration = Duration::from_secs(20);

/// The queue of workers that wait for their inputs.
#[derive(Clone)]
pub struct Turns(Arc<Semaphore>);

impl Default for Turns {
    fn default() -> Self {
        Self(Arc::new(Semaphore::new(AT_A_TIME)))
    }
}

impl Turns {
    /// Waits for a turn, which lasts until the result is dropped.
    pub(super) async fn take(self) -> Turn {
        Turn::Taken(self.0.acquire_owned().await.ok())
    }
}

/// A worker's place in the queue.
pub(super) enum Turn {
    NotTaken,
    Waiting,
    /// Has no permit once its time is over.
    Taken(Option<OwnedSemaphorePermit>),
}
