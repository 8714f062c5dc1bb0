//! Which keys this machine trusts, through which chains, and what changes when an approval or a statement changes.
//!
//! Each key publishes one signed statement with its direct approvals ([`flotilla_messages::statement`]). A key is
//! trusted if it can be reached in the graph of these statements from an approval of this machine, up to a depth. Trust
//! is computed from the statements that are valid now and never accumulated, so a withdrawal takes back all trust that
//! depended on it. A key that was revoked here is barred, no matter how it is reached.
//!
//! | module or file | holds |
//! |---|---|
//! | [`identity`] | this machine's key, and its state on disk |
//! | `trusted_keys` | [`TrustedKeys`]: the set of keys that links check |
//! | `core` | the decisions: a state machine without clock, file, socket or actor |
//! | `policy` | how far trust reaches |
//! | `effect` | what the core decides |
//! | `order` | [`TrustOrder`]: what links must do for it |
//! | `successors` | which keys were replaced, and why a thief gains nothing by replacing one |
//! | `rotation` | which handovers the core keeps |
//! | `revocations` | who has revoked which keys |
//! | `news` | which statements change nothing, and which ones are missing |
//! | `room` | how large all kept statements together may be |
//! | `closure` | reachability, with chains |
//! | `obstacle` | why a key is not trusted |
//! | `refusal` | why an input was not accepted |
//! | `standing` | what is shown of each peer: trust in both directions, and why it is not trusted |
//! | `ledger` | [`Ledger`]: the core together with its state on disk |
//! | `store` | [`TrustStore`]: the ledger's actor, for a daemon |
//!
//! Threads: a daemon's [`TrustStore`] has an arbiter of its own, since it waits for the disk.
//!
//! Invariants: a decision is written to disk before anybody learns of it (if writing fails, the decision holds for the
//! life of the process, and writing is retried). A statement counts only with a valid signature.

mod closure;
mod core;
mod effect;
pub mod identity;
mod ledger;
mod news;
mod obstacle;
mod order;
mod policy;
mod refusal;
mod revocations;
mod room;
mod rotation;
#[cfg(test)]
mod rotation_tests;
#[cfg(test)]
mod simulation;
mod standing;
mod store;
mod successors;
mod trusted_keys;

pub use core::{Input, MAX_STRANGERS, MAX_TRUSTED, RENEWAL, State, TrustCore};
pub use effect::{Effect, TrustRecord};
pub use ledger::{Handled, Ledger};
pub use news::Hearsay;
pub use obstacle::{Obstacle, Revoked};
pub use order::TrustOrder;
pub use policy::Policy;
pub use refusal::Refusal;
pub use standing::Standing;
pub use store::{
    Command, CommandError, CommandOutcome, Decision, GetStandings, GetStatements, GetUnconfirmed,
    Standings, StopTrustStore, TrustInput, TrustStore, follows,
};
pub use trusted_keys::TrustedKeys;
