//! Lays the options that a record has kept below those of a command line, for `runner why`.

use flotilla_options::{Declares, all};
use flotilla_report::record::OptionValues;
use serde::Serialize;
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
            builds: group(&values)?,
            made: group(&values)?,
            commands: group(&values)?,
            settings: group(&values)?,
            ..self.clone()
        })
    }

    /// Returns those that were given, of the groups that a record may have.
    fn given(&self) -> OptionValues {
        let groups = [
            given_in(&self.tree),
            given_in(&self.builds),
            given_in(&self.made),
            given_in(&self.commands),
            given_in(&self.settings),
        ];
        groups.into_iter().flatten().collect()
    }
}

/// Returns the options of a group that do not have their defaults.
fn given_in<G: Serialize + Default>(group: &G) -> OptionValues {
    let mut given = values(group);
    let defaults = values(&G::default());
    given.retain(|name, value| defaults.get(name) != Some(value));
    given
}

fn values(group: &impl Serialize) -> OptionValues {
    // A group is a struct of plain values, so neither step can fail.
    serde_json::to_value(group)
        .and_then(serde_json::from_value)
        .unwrap_or_default()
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
