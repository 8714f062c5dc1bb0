//! Finds the first unknown key or invalid value in a `runner.toml`, with its line and column.
//!
//! [`Settings`] cannot do this itself: serde buffers the keys of flattened groups, which loses
//! their locations, and cannot reject unknown keys in them.

use std::collections::BTreeMap;
use std::fmt;

use clap::CommandFactory;
use flotilla_options::{DeclaredOption, OptionGroup, in_files, keys};
use flotilla_plan::request::{LaunchTable, RemoteTable};
use serde::de::{DeserializeSeed, Error, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use toml::Value;

use super::values::normalize;
use crate::options::hint_for;
use crate::runner::args::Args;
use crate::runner::args::settings::{NEGATABLE, Settings};

/// A file or profile in which every key is known and has a valid value.
#[derive(Default)]
pub struct ValidatedTable {
    has_profiles: bool,
}

impl<'de> Deserialize<'de> for ValidatedTable {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_map(Self::default())
    }
}

impl<'de> Visitor<'de> for ValidatedTable {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a table")
    }

    fn visit_map<M: MapAccess<'de>>(mut self, mut map: M) -> Result<Self, M::Error> {
        while let Some(key) = map.next_key::<Key>()? {
            match key.0.as_str() {
                "profile" => {
                    let profiles = map.next_value::<BTreeMap<String, Self>>()?;
                    if profiles.values().any(|profile| profile.has_profiles) {
                        return Err(Error::custom("a profile cannot contain profiles"));
                    }
                    self.has_profiles = !profiles.is_empty();
                }
                // Deserialize these tables directly, so that errors point to the location of the
                // offending key.
                "launch" => {
                    map.next_value::<LaunchTable>()?;
                }
                "remote" => {
                    map.next_value::<RemoteTable>()?;
                }
                _ => map.next_value_seed(key)?,
            }
        }
        Ok(self)
    }
}

/// A known key. As a `DeserializeSeed`, it validates the key's value.
#[derive(Deserialize)]
#[serde(try_from = "String")]
struct Key(String);

impl TryFrom<String> for Key {
    type Error = String;

    fn try_from(key: String) -> Result<Self, String> {
        let mut known = Vec::from_iter(in_files(Settings::OPTIONS).iter().map(DeclaredOption::key));
        known.push("profile".into());
        if known.contains(&key) {
            return Ok(Self(key));
        }
        if let Some((name, value)) = setting_for_option(&key) {
            return Err(format!(
                "`{key}` is not a key; for --{key}, write `{name} = {value}`"
            ));
        }
        if key != "tests" && keys::<Args>().contains(&key) {
            return Err(format!(
                "`{key}` cannot be set in a file; pass --{key} on the command line"
            ));
        }
        let meant = if key == "engine" { "shell" } else { &key };
        Err(format!("unknown field `{key}`{}", hint_for(meant, &known)))
    }
}

/// Returns the key and the value to write for an option that is a negation or an alias.
pub fn setting_for_option(option: &str) -> Option<(String, &'static str)> {
    if let Some(key) = option
        .strip_prefix("no-")
        .filter(|key| NEGATABLE.contains(key))
    {
        return Some((key.into(), "false"));
    }
    let command = Args::command();
    let has_alias = |arg: &&clap::Arg| arg.get_all_aliases().unwrap_or_default().contains(&option);
    let name = command.get_arguments().find(has_alias)?.get_long()?;
    let is_key = in_files(Settings::OPTIONS)
        .iter()
        .any(|known| known.key() == name);
    is_key.then(|| (name.into(), "..."))
}

impl<'de> DeserializeSeed<'de> for Key {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<(), D::Error> {
        let mut value = Value::deserialize(from)?;
        normalize(&self.0, &mut value).map_err(Error::custom)
    }
}
