//! Detects the death of an actor: actix neither restarts an actor that panicked nor notifies
//! anybody.

use tokio::sync::mpsc::UnboundedSender;

/// The actor with this name has stopped. Its state cannot be rebuilt, so its owner must stop too.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ActorDied(pub &'static str);

/// A drop guard for an actor that must live as long as its owner (a run or a daemon). The actor can
/// use it to send the owner events of type `E`. When the actor is dropped, for whatever reason, the
/// owner receives [`ActorDied`].
pub struct DeathWatch<E: From<ActorDied>> {
    name: &'static str,
    owner: UnboundedSender<E>,
}

impl<E: From<ActorDied>> DeathWatch<E> {
    /// Creates the guard for the actor with this name.
    pub fn new(name: &'static str, owner: UnboundedSender<E>) -> Self {
        Self { name, owner }
    }

    /// Sends an event to the owner. Does nothing if the owner is gone.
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

/// A type-erased [`DeathWatch`], for an actor that only holds the guard and sends no events.
pub type AnyDeathWatch = Box<dyn Send>;
