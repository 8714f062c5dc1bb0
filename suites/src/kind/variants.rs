//! The variants in which a suite's tests run.

/// The subset of a run's variants in which a suite's tests run, unless a status file says otherwise for a test.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VariantChoice {
    /// The only variants that the tests run in, if they are selected; empty: all selected variants.
    pub only: Vec<String>,
    /// True if the tests run in the fast variants with special flags, like tests marked FAST_VARIANTS.
    pub fast: bool,
    /// A variant in which the tests run even if it is not selected, as an index into the run's variants.
    pub also: Option<usize>,
}

impl VariantChoice {
    /// All selected variants.
    pub const ALL: &Self = &Self {
        only: Vec::new(),
        fast: false,
        also: None,
    };
}
