//! Lays the options that a record has kept below those of a command line, for `runner why`.

use flotilla_options::{Declares, Values, all};
use flotilla_report::record::OptionValues;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::Args;

impl Args {
    /// Returns the recorded options that these neither repeat nor exclude.
    pub fn missing_from(&self, recorded: &OptionValues) -> OptionValues {
        let given = self.given();
        let mut missing = recorded.clone();
        missing.remove("root");
        for option in all(Self::OPTIONS) {
            if given.contains_key(&option.key()) {
                missing.retain(|name, _| {
                    *name != option.key() && !option.rule.clears.contains(&name.as_str())
                });
            }
        }
        missing
    }

    /// Returns these options with further ones of a record.
    ///
    /// # Errors
    /// One of those has a value of the wrong kind.
    pub fn with_recorded(&self, recorded: &OptionValues) -> serde_json::Result<Self> {
        let mut values = recorded.clone();
        values.extend(self.given());
        Ok(Self {
            tree: group(&values)?,
            settings: group(&values)?,
            ..self.clone()
        })
    }

    /// Returns those that were given, of the groups that a record may have.
    fn given(&self) -> OptionValues {
        Values::of(&self.tree)
            .and(Values::of(&self.settings))
            .by_key()
    }
}

/// Makes a group from those of the values that belong to it.
fn group<G: Declares + DeserializeOwned>(values: &OptionValues) -> serde_json::Result<G> {
    let mut own = serde_json::Map::new();
    for option in all(G::OPTIONS) {
        if let Some(value) = values.get(&option.key()) {
            own.insert(option.key(), value.clone());
        }
    }
    serde_json::from_value(Value::Object(own))
}
