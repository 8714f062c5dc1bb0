//! The events that end a daemon.

use flotilla_runtime::ActorDied;

/// The reason why a daemon must end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DaemonEvent {
    /// A client of the Local port asked the daemon to shut down.
    Asked,
    /// The actor with this name has died. The daemon cannot work without it.
    Died(&'static str),
}

impl From<ActorDied> for DaemonEvent {
    fn from(ActorDied(name): ActorDied) -> Self {
        Self::Died(name)
    }
}
