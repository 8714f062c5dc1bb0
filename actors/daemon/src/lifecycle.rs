//! How a daemon ends: the events that its actors raise, and the order that stops them.

use actix::Message;
use flotilla_messages::wire::Farewell;
use flotilla_runtime::ActorDied;

/// What the program around a daemon must act on. All but [`Self::PageWanted`] end the daemon.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DaemonEvent {
    /// A client of the Local port asked the daemon to shut down.
    Asked,
    /// A client of the Local port asked for the cluster page.
    PageWanted,
    /// The actor with this name has died. The daemon cannot work without it.
    Died(&'static str),
}

impl From<ActorDied> for DaemonEvent {
    fn from(ActorDied(name): ActorDied) -> Self {
        Self::Died(name)
    }
}

/// Has the handler of a port close all links with Bye, accept no new ones, and end. The Work handler
/// answers when nothing of any job is left, or when the wait for that times out.
#[derive(Clone, Debug, Message)]
#[rtype(result = "()")]
pub struct Stop {
    /// The reason, shown to users at the other ends.
    pub reason: Farewell,
}
