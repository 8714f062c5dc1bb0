//! The conditions besides the configuration that are needed to reproduce a failure.

use crate::TestReport;

/// The seed and the time zone with which a test failed. A rerun restores them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FailureConditions {
    /// The seed in the test's command, if it takes one.
    pub seed: Option<i64>,
    /// The run's `TZ`, if that was set.
    pub zone: Option<String>,
}

impl FailureConditions {
    /// Returns the conditions of a test that ran with this `TZ`.
    pub fn new(report: &TestReport, zone: Option<&str>) -> Self {
        Self {
            seed: report
                .attempts()
                .find_map(|attempt| attempt.case.as_ref()?.random_seed),
            zone: zone.map(String::from),
        }
    }
}
