//! The files and the configurations in which a run's results are stored.

use std::collections::BTreeMap;
use std::path::PathBuf;

/// Where the results of one build are stored.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BuildHistory {
    /// The history file.
    pub path: PathBuf,
    /// The build's configurations in that file.
    pub configurations: ConfigurationNames,
    /// The label that a run of several builds appends to this build's test IDs, as in
    /// `s/a (stress, x64.debug)`. The history stores the IDs without the label, so that a run of
    /// this build alone finds them.
    pub label: Option<String>,
    /// The stored IDs of the run's tests, if there are at most [`MAX_LOOKUPS`](crate::MAX_LOOKUPS).
    /// The run then reads only their results.
    pub selected_ids: Option<Vec<String>>,
}

impl BuildHistory {
    /// Restricts reading to the results of these tests. `ids` are the run's IDs, which include the
    /// build's label.
    pub fn select(&mut self, ids: &[String]) {
        self.selected_ids = Some(ids.iter().filter_map(|id| self.stored_id(id)).collect());
    }

    /// Removes this build's label from a test's ID. Returns `None` if the test belongs to another
    /// build.
    pub fn stored_id(&self, id: &str) -> Option<String> {
        match &self.label {
            Some(label) => Some(format!("{})", id.strip_suffix(&format!(", {label})"))?)),
            None => Some(id.into()),
        }
    }

    /// Removes this build's label from a test's variation, which is how the history stores it.
    pub(crate) fn stored_variation(&self, variation: &str) -> String {
        match &self.label {
            // If the run has only one variant, the test's name omits it and contains just the
            // label.
            Some(label) if variation == label => "default".into(),
            Some(label) => variation.trim_suffix(&format!(", {label}")).into(),
            None => variation.into(),
        }
    }

    /// Appends this build's label to a stored ID. This is the inverse of [`Self::stored_id`].
    pub fn id_in_run(&self, stored: &str) -> String {
        match &self.label {
            Some(label) => format!("{}, {label})", stored.trim_suffix(')')),
            None => stored.into(),
        }
    }
}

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
