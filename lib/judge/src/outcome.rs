//! The judgements and reasons that all judges use.

use flotilla_messages::{Exit, Judgement, Outcome, Reason};

/// The judgement of a plain pass.
pub(super) const PASS: Judgement = Judgement {
    outcome: Outcome::Pass,
    why: None,
};

/// A judgement with its explanation.
pub(super) fn because(outcome: Outcome, why: impl Into<Reason>) -> Judgement {
    Judgement {
        outcome,
        why: Some(why.into()),
    }
}

/// Describes how the process exited, unless it succeeded.
pub(super) fn exit_failure(exit: Exit) -> Option<Reason> {
    (!exit.success()).then(|| exit.reason())
}
