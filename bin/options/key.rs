//! Looks up settings by name: `work.jobs` for `--set`, or `FLOTILLA_WORK__JOBS` in the environment.

use std::str::FromStr;

use flotilla_messages::suggestion::{hint, nearest};
use flotilla_options::{DeclaredOption, OptionField, in_files};
use toml::{Table, Value};

/// The prefix of Flotilla's environment variables.
pub const PREFIX: &str = "FLOTILLA_";

/// A section of a file, or a whole file without sections.
#[derive(Clone, Copy, Debug)]
pub struct SettingsSection {
    /// The section's name.
    pub name: &'static str,
    /// The section's options.
    pub options: &'static [OptionField],
    /// How table entries are spelled in environment variable names.
    pub entry_spelling: EnvNameMapping,
}

/// How to interpret the part of an environment variable's name that follows the table name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EnvNameMapping {
    /// The entry name, unchanged: `FLOTILLA_WORK__ENV__TZ`.
    Verbatim,
    /// The entry name, converted to lower case: `FLOTILLA_LOG__LEVELS__RUSTLS`.
    Lowercase,
    /// A path of nested keys, as in a file: `FLOTILLA_RUNNER__LAUNCH__SSH__HOSTS`.
    Nested,
}

impl SettingsSection {
    /// Creates a section whose tables have [verbatim](EnvNameMapping::Verbatim) entries.
    pub const fn new(name: &'static str, options: &'static [OptionField]) -> Self {
        Self {
            name,
            options,
            entry_spelling: EnvNameMapping::Verbatim,
        }
    }

    /// Returns the prefix of the section's environment variables, such as `FLOTILLA_WORK__`.
    pub fn variable_prefix(&self) -> String {
        format!("{PREFIX}{}__", upper(self.name))
    }
}

/// Identifies a setting, or one entry of a table-valued setting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SettingKey {
    /// The section's name.
    pub section: &'static str,
    /// The option.
    pub option: DeclaredOption,
    /// The path to an entry within a table. Empty if the key refers to the whole option.
    pub entry: Vec<String>,
}

/// An error in a setting from an environment variable or `--set`.
#[derive(Debug, thiserror::Error)]
pub enum SettingError {
    /// The argument has no equals sign.
    #[error("not SECTION.KEY=VALUE")]
    Syntax,
    /// There is no such setting.
    #[error("unknown setting{hint}")]
    Unknown {
        /// A "did you mean" suggestion, or an empty string.
        hint: String,
    },
    /// The value is not valid UTF-8.
    #[error("not UTF-8")]
    NotText,
    /// The value is invalid for this setting.
    #[error("{}", .0.message())]
    Value(#[source] toml::de::Error),
}

impl SettingKey {
    /// Looks up a setting by section and key. `same` compares a known name with one of the `parts`,
    /// and `read_entry` splits the remainder into an entry path.
    fn find<'a>(
        sections: &[SettingsSection],
        mut parts: impl Iterator<Item = &'a str>,
        same: impl Fn(&str, &str) -> bool,
        read_entry: impl Fn(EnvNameMapping, &str) -> Vec<String>,
    ) -> Option<Self> {
        let name = parts.next()?;
        let section = sections.iter().find(|section| same(section.name, name))?;
        let key = parts.next()?;
        let option = in_files(section.options)
            .into_iter()
            .find(|option| same(&option.key(), key))?;
        let entry = match parts.next() {
            Some(entry) if option.rule.table && !entry.is_empty() => {
                read_entry(section.entry_spelling, entry)
            }
            Some(_) => return None,
            None => Vec::new(),
        };
        Some(Self {
            section: section.name,
            option,
            entry,
        })
    }

    /// Looks up the setting for an environment variable, such as `FLOTILLA_WORK__JOBS` or
    /// `FLOTILLA_LOG__LEVELS__RUSTLS`.
    pub fn from_variable(sections: &[SettingsSection], name: &str) -> Option<Self> {
        let parts = name.strip_prefix(PREFIX)?.splitn(3, "__");
        let read_entry = |spelling, entry: &str| match spelling {
            EnvNameMapping::Verbatim => vec![entry.to_owned()],
            EnvNameMapping::Lowercase => vec![entry.to_ascii_lowercase()],
            EnvNameMapping::Nested => entry
                .split("__")
                .map(|key| key.to_ascii_lowercase().replace('_', "-"))
                .collect(),
        };
        Self::find(
            sections,
            parts,
            |known, part| upper(known) == part,
            read_entry,
        )
    }

    /// Looks up a setting by its dotted name, such as `work.jobs` or `log.levels.rustls`.
    ///
    /// # Errors
    /// Fails if there is no such setting. The error suggests the closest match.
    pub fn named(sections: &[SettingsSection], name: &str) -> Result<Self, SettingError> {
        let parts = name.trim().splitn(3, '.');
        let found = Self::find(
            sections,
            parts,
            |known, part| known == part,
            |_, entry| vec![entry.to_owned()],
        );
        found.ok_or_else(|| {
            let known = names(sections, |section, key| format!("{section}.{key}"));
            SettingError::Unknown {
                hint: hint_for(name, &known),
            }
        })
    }

    /// Parses a value for this setting and wraps it in a table. Tries TOML (`4`, `true`,
    /// `["a:1"]`), then a comma-separated list if the setting is a list, and otherwise a plain
    /// string. Returns the first that `check` accepts.
    ///
    /// # Errors
    /// If `check` rejects every interpretation, returns the error for the first.
    pub fn parse_value(
        &self,
        text: &str,
        check: impl Fn(Table) -> Result<(), toml::de::Error>,
    ) -> Result<Table, SettingError> {
        let try_value = |value| {
            let table = self.around(value);
            check(table.clone()).map(|()| table)
        };
        // A list setting also accepts a single string, so detect lists first. Otherwise `a,b` would
        // be read as one entry instead of two.
        let is_list = try_value(Value::Array(Vec::new())).is_ok();
        let plain = if is_list {
            // `a,$MORE` has an empty entry if that variable is unset.
            let entries = text.split(',').map(str::trim);
            Value::from(Vec::from_iter(entries.filter(|entry| !entry.is_empty())))
        } else {
            Value::from(text)
        };
        let result = match Value::from_str(text) {
            // Splitting an invalid list would turn its brackets and quotes into entries.
            Ok(list @ Value::Array(_)) if is_list => try_value(list),
            // Keep the first error, which is the most useful.
            Ok(parsed) => try_value(parsed).or_else(|first| try_value(plain).map_err(|_| first)),
            Err(_) => try_value(plain),
        };
        result.map_err(SettingError::Value)
    }

    /// Nests `value` in tables, at the position that this setting has in a file.
    fn around(&self, value: Value) -> Table {
        let inside = |name: &str, value| Value::Table(Table::from_iter([(name.to_owned(), value)]));
        let value = self
            .entry
            .iter()
            .rfold(value, |value, name| inside(name, value));
        Table::from_iter([(self.section.to_owned(), inside(&self.option.key(), value))])
    }
}

impl std::fmt::Display for SettingKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}.{}", self.section, self.option.key())?;
        self.entry.iter().try_for_each(|name| write!(f, ".{name}"))
    }
}

/// Returns the environment variable name of every setting.
pub fn variables(sections: &[SettingsSection]) -> Vec<String> {
    names(sections, |section, key| {
        format!("{PREFIX}{}__{}", upper(section), upper(key))
    })
}

/// Returns a suggestion such as `; did you mean 'work.jobs'?`, or an empty string.
pub fn hint_for(name: &str, known: &[String]) -> String {
    hint(nearest(name, known.iter().map(String::as_str)))
}

fn names(sections: &[SettingsSection], name: impl Fn(&str, &str) -> String) -> Vec<String> {
    let mut names = Vec::new();
    for section in sections {
        names.extend(
            in_files(section.options)
                .iter()
                .map(|option| name(section.name, &option.key())),
        );
    }
    names
}

/// Converts a key to its spelling in an environment variable name.
fn upper(text: &str) -> String {
    text.to_ascii_uppercase().replace('-', "_")
}
