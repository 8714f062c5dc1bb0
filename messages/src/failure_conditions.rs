//! What a failure may depend on, apart from its configuration.

/// The seed and the time zone with which a test failed. A rerun restores them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FailureConditions {
    /// The seed in the test's command, if it takes one.
    pub seed: Option<i64>,
    /// The run's `TZ`, if that was set.
    pub zone: Option<String>,
}
