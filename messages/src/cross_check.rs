//! The record of how a peer's result was compared with another machine's.

/// The cross-check of a test's first result, which came from a peer. docs/design/cross-checks.md
/// describes the rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CrossCheck<Attempt> {
    /// What the cross-check showed.
    pub finding: CrossCheckFinding,
    /// The peer's result, the checks and the repeats, in order, without the one that counts.
    pub uncounted: Vec<Attempt>,
}

/// What a cross-check showed about a peer's unexpected result or skip.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CrossCheckFinding {
    /// The result was unexpected on another machine too. That machine's result counts.
    Reproduced,
    /// A repeat on the same peer had the expected result. The original result counts.
    Flaky,
    /// The machines differ. The other machine's result counts.
    Overruled,
    /// Two peers differ, and this machine cannot run the test. The original result counts.
    Disputed,
    /// The run stopped, or a machine was lost. The original result is reported, but must not be
    /// written to expectations.
    Unconfirmed,
    /// The check was skipped, because this machine was behind on checks and had just reproduced the
    /// same failure cause in other tests. The original result counts, but must not be written to
    /// expectations.
    NotChecked,
    /// The test's files changed between the attempts, so the results cannot be compared.
    InputsChanged,
}

impl CrossCheckFinding {
    /// All findings.
    pub const ALL: [Self; 7] = [
        Self::Reproduced,
        Self::Flaky,
        Self::Overruled,
        Self::Disputed,
        Self::Unconfirmed,
        Self::NotChecked,
        Self::InputsChanged,
    ];

    /// Returns the identifier used in machine-readable reports.
    pub fn word(self) -> &'static str {
        match self {
            Self::Reproduced => "reproduced",
            Self::Flaky => "flaky",
            Self::Overruled => "overruled",
            Self::Disputed => "disputed",
            Self::Unconfirmed => "unconfirmed",
            Self::NotChecked => "not_checked",
            Self::InputsChanged => "inputs_changed",
        }
    }
}
