//! Instances of a test, and their ids.

use flotilla_messages::CaseId;

use crate::kind::Strictness;

/// One of a test's instances. It is packed into the low 16 bits of a [`CaseId`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TestInstance {
    /// Index of the variant in the run's list; `None` before variants are applied.
    pub variant: Option<usize>,
    /// test262: whether the instance runs with `--use-strict`.
    pub strict: bool,
    /// test262: whether this is the second phase of a FAIL_PHASE_ONLY test.
    pub second_phase: bool,
}

impl TestInstance {
    /// The test itself, before variants are applied.
    pub const BASE: Self = Self {
        variant: None,
        strict: false,
        second_phase: false,
    };
    const BASE_BITS: u16 = u16::MAX;
    /// The maximum number of selected variants, so that a variant's index fits into an id beside the two other bits.
    pub const MAX_VARIANTS: usize = 1 << 13;

    /// Creates the instance of a test in a variant.
    pub fn of(variant: usize, strict: bool, second_phase: bool) -> Self {
        Self {
            variant: Some(variant),
            strict,
            second_phase,
        }
    }

    /// Returns the id of this instance of the test with the number `base`.
    pub fn id(self, test_file: u32) -> CaseId {
        let bits = match self.variant.map(u16::try_from) {
            Some(Ok(variant)) => {
                variant << 2 | u16::from(self.strict) << 1 | u16::from(self.second_phase)
            }
            _ => Self::BASE_BITS,
        };
        CaseId(u64::from(test_file) << 16 | u64::from(bits))
    }

    /// Splits an id into the test's number and the instance. Returns `None` if the number needs more than 32 bits.
    pub fn from_id(id: CaseId) -> Option<(u32, Self)> {
        let test_file = u32::try_from(id.0 >> 16).ok()?;
        let bits = (id.0 & 0xffff) as u16;
        let instance = match bits {
            Self::BASE_BITS => Self::BASE,
            bits => Self::of(usize::from(bits >> 2), bits & 2 != 0, bits & 1 != 0),
        };
        Some((test_file, instance))
    }

    /// True if this is the reverse half of a FAIL_PHASE_ONLY test. If a test has both a sloppy and a strict half, V8's
    /// generator omits the phase from the sloppy half's id, so that its second phase equals the first.
    pub fn is_reverse(self, strictness: Strictness) -> bool {
        self.second_phase && (self.strict || strictness != Strictness::Both)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_name_their_subtests() {
        for instance in [
            TestInstance::BASE,
            TestInstance::of(0, false, false),
            TestInstance::of(TestInstance::MAX_VARIANTS, true, true),
            TestInstance::of(31, true, false),
        ] {
            assert_eq!(
                TestInstance::from_id(instance.id(70_000)),
                Some((70_000, instance))
            );
        }
        assert_eq!(TestInstance::from_id(CaseId(u64::MAX)), None);
    }
}
