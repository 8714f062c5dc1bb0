//! Detects the death of an actor: actix neither restarts an actor that panicked nor notifies anybody.

use tokio::sync::mpsc::UnboundedSender;

/// The actor with this name has ended. Its state cannot be rebuilt, so its owner ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ActorDied(pub &'static str);

/// A guard that is held by an actor. The actor lives as long as its owner (a run, a daemon) and sends it events of type
/// `E`. When the actor is dropped, for whatever reason, the owner receives [`ActorDied`].
pub struct DeathWatch<E: From<ActorDied>> {
    name: &'static str,
    owner: UnboundedSender<E>,
}

impl<E: From<ActorDied>> DeathWatch<E> {
    /// Creates the guard for the actor with this name.
    pub fn new(name: &'static str, owner: UnboundedSender<E>) -> Self {
        Self { name, owner }
    }

    /// Sends an event to the owner. Does nothing if the owner has ended.
    pub fn send(&self, event: impl Into<E>) {
        let _ = self.owner.send(event.into());
    }

    /// Reports the actor as dead although it is alive, because it cannot continue.
    pub fn give_up(&self) {
        self.send(ActorDied(self.name));
    }
}

impl<E: From<ActorDied>> Drop for DeathWatch<E> {
    fn drop(&mut self) {
        self.give_up();
    }
}

/// A [`DeathWatch`] for an actor that only holds it, whatever the type of its owner's events.
pub type Watched = Box<dyn Send>;
