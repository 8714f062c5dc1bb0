//! What keeps a test from running beside others.

use flotilla_messages::TestGroup;

/// Which tests must not run while this one does: of HEAVY tests, only a few run at a time on one machine; of serial tests,
/// only one in a network namespace; of the tests of a group, only one in the whole run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Constraint {
    pub(super) heavy: bool,
    pub(super) serial: bool,
    pub(super) group: Option<TestGroup>,
}

impl Constraint {
    /// Whether the test may run beside any others.
    pub(super) fn is_none(self) -> bool {
        self == Self::default()
    }
}
