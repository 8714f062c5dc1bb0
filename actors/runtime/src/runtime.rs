//! Checks whether there is a runtime. When the system of an actor ends, the actor still handles the messages in its
//! mailbox while it is dropped. Timers and tasks do not exist then, and using them would panic.

/// True if timers and tasks are available on this thread.
pub fn is_there() -> bool {
    tokio::runtime::Handle::try_current().is_ok()
}
