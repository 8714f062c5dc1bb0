//! An output that was cut and cannot be judged for that reason.

/// Why an output of which only a part is kept cannot be judged. This fails the test, whatever is expected of it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the output is too long to be judged: {0}; --max-output=0 keeps all of it")]
pub(super) struct TooLong(pub(super) String);
