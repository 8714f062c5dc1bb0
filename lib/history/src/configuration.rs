//! The names of the configurations under which a run's results are stored.

use std::collections::BTreeMap;

/// The configurations of one run.
///
/// Most suites share one. A GoogleTest binary may have its own, because each build of the binary
/// gives its tests the same IDs, and one run can combine binaries of any builds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConfigurationNames {
    /// The configuration of all other suites.
    pub shared: String,
    /// The configurations of the suites that have their own, by suite.
    pub by_suite: BTreeMap<String, String>,
}

impl ConfigurationNames {
    /// Returns the configuration that stores the results of the test or suite with this name.
    pub fn of(&self, name: &str) -> &str {
        let suite = name.split_once('/').map_or(name, |(suite, _)| suite);
        self.by_suite.get(suite).unwrap_or(&self.shared)
    }

    /// Returns all names. The shared configuration may also have results of a suite that now has its
    /// own. Those are of another program, so only use a result from [its configuration](Self::of).
    pub fn all(&self) -> impl Iterator<Item = &str> {
        let own = self.by_suite.values();
        std::iter::once(&self.shared).chain(own).map(String::as_str)
    }
}

impl From<&str> for ConfigurationNames {
    fn from(shared: &str) -> Self {
        Self {
            shared: shared.into(),
            by_suite: BTreeMap::new(),
        }
    }
}
