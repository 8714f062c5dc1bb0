//! Merges a recorded run's options with the command line, which takes precedence. Used by `runner
//! why`.

use flotilla_options::{Declares, Values, all};
use flotilla_report::record::OptionValues;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::Args;

impl Args {
    /// Returns the recorded options that these arguments neither override nor clear.
    pub fn inherited_from(&self, recorded: &OptionValues) -> OptionValues {
        let given = self.given();
        let mut inherited = recorded.clone();
        inherited.remove("root");
        for option in all(Self::OPTIONS) {
            if given.contains_key(&option.key()) {
                inherited.retain(|name, _| {
                    *name != option.key() && !option.rule.clears.contains(&name.as_str())
                });
            }
        }
        inherited
    }

    /// Returns these arguments, extended with recorded options.
    ///
    /// # Errors
    /// Fails if a recorded option has a value of the wrong type.
    pub fn with_recorded(&self, recorded: &OptionValues) -> serde_json::Result<Self> {
        let mut values = recorded.clone();
        values.extend(self.given());
        Ok(Self {
            tree: group(&values)?,
            settings: group(&values)?,
            ..self.clone()
        })
    }

    /// Returns the options that were given, limited to the groups that can be recorded.
    fn given(&self) -> OptionValues {
        Values::of(&self.tree)
            .and(Values::of(&self.settings))
            .by_key()
    }
}

/// Deserializes an option group from the values that belong to it.
fn group<G: Declares + DeserializeOwned>(values: &OptionValues) -> serde_json::Result<G> {
    let mut group_values = serde_json::Map::new();
    for option in all(G::OPTIONS) {
        if let Some(value) = values.get(&option.key()) {
            group_values.insert(option.key(), value.clone());
        }
    }
    serde_json::from_value(Value::Object(group_values))
}
