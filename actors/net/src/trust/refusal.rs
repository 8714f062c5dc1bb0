//! Why an input of the trust core was not accepted.

use flotilla_messages::Fingerprint;
use flotilla_messages::statement::{MAX_APPROVALS, StatementError};

use super::obstacle::Obstacle;

/// Why a command or a peer's message was not accepted. The input has no effect, with these exceptions:
/// [`Stranger`](Self::Stranger) may drop an earlier statement of the issuer, [`OwnKeyElsewhere`](Self::OwnKeyElsewhere)
/// raises this machine's serial, and [`NoSerialLeft`](Self::NoSerialLeft) prevents only the publication of a change.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// This machine's own key can be neither approved nor barred.
    #[error("{0} is this machine's own key")]
    OwnKey(Fingerprint),
    /// A weak key, whose signatures anyone can forge.
    #[error("{0} is a weak key: anyone can forge its signatures")]
    WeakKey(Fingerprint),
    /// This machine's statement has no room for another approval.
    #[error(
        "{MAX_APPROVALS} keys are already approved here; approve a machine that approves the others"
    )]
    TooManyApprovals,
    /// The issuer is not trusted, and its statement does not approve this machine.
    #[error("{0} is not trusted; its statement is ignored")]
    Stranger(Fingerprint),
    /// The issuer was revoked here.
    #[error("{0} was revoked here; its statement is ignored")]
    Barred(Fingerprint),
    /// The key has signed a handover: it can neither be approved nor approve others.
    #[error("{key} is no longer valid: it was {how}")]
    Withdrawn {
        /// The old key.
        key: Fingerprint,
        /// What has replaced it.
        how: Obstacle,
    },
    /// The statement has expired or is not valid yet.
    #[error(transparent)]
    Time(StatementError),
    /// A newer statement of the same issuer is known already.
    #[error("the statement of {issuer} has serial {serial}; {held} is known already")]
    Older {
        /// The key that issues the statement.
        issuer: Fingerprint,
        /// The serial of the refused statement.
        serial: u64,
        /// The serial of the known statement.
        held: u64,
    },
    /// The issuer signed two statements with one serial: its key is in use on two machines, or it is dishonest.
    #[error(
        "{issuer} has signed two statements with serial {serial}: is its key used on two machines?"
    )]
    TwoWithOneSerial {
        /// The key that issues the statement.
        issuer: Fingerprint,
        /// The serial of both statements.
        serial: u64,
    },
    /// Another machine signs with this machine's key, or this machine's data come from an old backup.
    #[error(
        "received statement {serial} with this machine's key, but not from this machine: is the key also used elsewhere?"
    )]
    OwnKeyElsewhere {
        /// The serial of the foreign statement.
        serial: u64,
    },
    /// No higher serial is left for the next statement.
    #[error("this machine's key has no serials left; create a new identity")]
    NoSerialLeft,
}
