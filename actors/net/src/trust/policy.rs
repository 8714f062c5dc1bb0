//! The rules of transitive trust.

/// How far trust reaches from the keys approved here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Policy {
    /// Whether the approvals of trusted keys count at all.
    pub transitive: bool,
    /// Maximum number of keys in a chain: 1 allows only keys approved here. 0 counts as 1.
    pub depth: u32,
}

impl Default for Policy {
    /// Chains of up to four keys.
    fn default() -> Self {
        Self {
            transitive: true,
            depth: 4,
        }
    }
}

impl Policy {
    /// Returns the effective maximum depth.
    pub(super) fn limit(self) -> u32 {
        if self.transitive {
            self.depth.max(1)
        } else {
            1
        }
    }
}
