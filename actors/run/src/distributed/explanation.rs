//! Decides when a run explains why its tests don't run on peers.
//!
//! Most explanations are deferred, because a run that ends before peers would have joined would not
//! have been faster with them.

use flotilla_distribution::LocalSuiteReason;

/// A reason why some or all tests cannot run on peers. It does not stop the run.
#[derive(Clone, Copy, Debug)]
pub enum PeerObstacle {
    /// The local daemon is not running.
    DaemonStopped,
    /// The local daemon is running, but has not answered.
    DaemonSilent,
    /// No trusted peer is usable yet.
    PeersUnusable,
    /// An environment variable would be missing or useless on peers.
    Variable,
    /// A suite cannot work on peers.
    SuiteUnportable,
    /// The user has not consented to sending a suite to peers, or has excluded one of its files.
    SuiteUndecided,
    /// A suite has `distribute = false`.
    SuiteForbidden,
}

impl From<&LocalSuiteReason> for PeerObstacle {
    fn from(reason: &LocalSuiteReason) -> Self {
        match reason {
            LocalSuiteReason::NoConsent | LocalSuiteReason::Excluded(_) => Self::SuiteUndecided,
            _ if reason.is_configured() => Self::SuiteForbidden,
            _ => Self::SuiteUnportable,
        }
    }
}

/// How much a run's user cares about peers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PeerInterest {
    /// The user did not ask for other machines, and none is usable.
    Indifferent,
    /// Peers would only join after the initial delay (`--network-min-seconds`).
    Eventual,
    /// The user expects other machines from the start.
    Immediate,
    /// Some tests cannot run on this machine.
    Essential,
}

/// The facts about a run that decide when it explains an obstacle.
#[derive(Clone, Copy, Debug)]
pub struct ExplanationContext {
    pub interest: PeerInterest,
    /// Whether the user relies on peers with daemons, as opposed to workers.
    pub relies_on_daemons: bool,
}

/// When a run prints an explanation. `runner peers` always shows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExplanationTime {
    Never,
    BeforeRun,
    /// When peers would have joined, if the run lasts that long.
    AtJoinTime,
    AfterRun,
    /// After a run that lasted until peers would have joined.
    AfterJoinTime,
    /// After a run that was long enough to gain much from peers.
    AfterLongRun,
}

/// Returns when a run explains an obstacle.
pub fn explanation_time(obstacle: PeerObstacle, run: ExplanationContext) -> ExplanationTime {
    use ExplanationTime::{AfterJoinTime, AfterLongRun, AfterRun, AtJoinTime, BeforeRun, Never};
    use PeerInterest::{Essential, Eventual, Immediate, Indifferent};
    use PeerObstacle::{
        DaemonSilent, DaemonStopped, PeersUnusable, SuiteForbidden, SuiteUndecided,
        SuiteUnportable, Variable,
    };

    match (obstacle, run.interest) {
        (DaemonStopped | DaemonSilent, _) if run.relies_on_daemons => BeforeRun,
        // The daemon may still answer, so wait until the end of the run to report that peers went
        // unused.
        (DaemonStopped, _) => AfterLongRun,
        (DaemonSilent, _) => AfterJoinTime,
        (Variable, _) => AtJoinTime,
        (_, Essential) | (PeersUnusable | SuiteUnportable, Immediate) => BeforeRun,
        (PeersUnusable, _) | (SuiteUnportable, Eventual) => AtJoinTime,
        (SuiteUndecided, Immediate) => AfterRun,
        (SuiteUndecided, Eventual) => AfterLongRun,
        (SuiteForbidden, _) | (SuiteUnportable | SuiteUndecided, Indifferent) => Never,
    }
}

#[cfg(test)]
mod tests {
    use super::ExplanationTime::*;
    use super::PeerInterest::*;
    use super::PeerObstacle::*;
    use super::*;

    #[test]
    fn an_obstacle_is_explained_sooner_the_more_the_user_needs_peers() {
        // The columns are the four `PeerInterest` levels in order, followed by a run with
        // `--network`.
        for (obstacle, expected) in [
            (
                DaemonStopped,
                [
                    AfterLongRun,
                    AfterLongRun,
                    AfterLongRun,
                    AfterLongRun,
                    BeforeRun,
                ],
            ),
            (
                DaemonSilent,
                [
                    AfterJoinTime,
                    AfterJoinTime,
                    AfterJoinTime,
                    AfterJoinTime,
                    BeforeRun,
                ],
            ),
            (
                PeersUnusable,
                [AtJoinTime, AtJoinTime, BeforeRun, BeforeRun, BeforeRun],
            ),
            (Variable, [AtJoinTime; 5]),
            (
                SuiteUnportable,
                [Never, AtJoinTime, BeforeRun, BeforeRun, BeforeRun],
            ),
            (
                SuiteUndecided,
                [Never, AfterLongRun, AfterRun, BeforeRun, AfterRun],
            ),
            (SuiteForbidden, [Never, Never, Never, BeforeRun, Never]),
        ] {
            let runs = [
                (Indifferent, false),
                (Eventual, false),
                (Immediate, false),
                (Essential, false),
                (Immediate, true),
            ];
            let times = runs.map(|(interest, relies_on_daemons)| {
                explanation_time(
                    obstacle,
                    ExplanationContext {
                        interest,
                        relies_on_daemons,
                    },
                )
            });
            assert_eq!(times, expected, "{obstacle:?}");
        }
    }
}
