//! Settings of single tests, from `[[expect]]` tables.

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_messages::{SetupCommand, TestCase, TestGroup};

/// The settings that a table gives to its tests. Those that are not set stay as the suite has them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TestSettings {
    /// The time limit, to which no factor applies.
    pub timeout: Option<Duration>,
    /// How often a test runs again after an unexpected outcome.
    pub retries: Option<u32>,
    /// The group of tests that never run at the same time.
    pub group: Option<String>,
    /// The command that must have succeeded before.
    pub setup: Option<SetupCommand>,
    /// Further variables.
    pub env: BTreeMap<String, String>,
}

impl TestSettings {
    /// True if nothing is set.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Returns these settings, where they are not set those `below`.
    pub fn over(self, below: Self) -> Self {
        Self {
            timeout: self.timeout.or(below.timeout),
            retries: self.retries.or(below.retries),
            group: self.group.or(below.group),
            setup: self.setup.or(below.setup),
            env: below.env.into_iter().chain(self.env).collect(),
        }
    }

    /// Returns the test's group, as the scheduler knows it.
    pub fn test_group(&self) -> Option<TestGroup> {
        self.group.as_deref().map(TestGroup::named)
    }

    /// Returns those that are set, such as `retries = 2`.
    pub fn described(&self) -> Vec<String> {
        let settings = [
            self.timeout
                .map(|timeout| format!("timeout = {}", timeout.as_secs_f64())),
            self.retries.map(|retries| format!("retries = {retries}")),
            self.group.as_ref().map(|group| format!("group = {group}")),
            self.setup
                .as_ref()
                .map(|setup| format!("setup = {}", setup.relative_argv().join(" "))),
        ];
        let env = self
            .env
            .iter()
            .map(|(name, value)| format!("env = {name}={value}"));
        settings.into_iter().flatten().chain(env).collect()
    }

    /// Applies the settings to a test case.
    pub fn apply(self, case: &mut TestCase) {
        case.timeout = self.timeout.unwrap_or(case.timeout);
        case.env.extend(self.env);
        case.retries = self.retries.or(case.retries);
        case.group = self.group.or_else(|| case.group.take());
        case.setup = self.setup.map(Box::new).or_else(|| case.setup.take());
    }
}
