//! The names of a setting: `work.jobs` for `--set`, `FLOTILLA_WORK__JOBS` in the environment.

use std::str::FromStr;

use flotilla_messages::nearest::{hint, nearest};
use flotilla_options::{Declared, Item, in_files};
use toml::{Table, Value};

/// The prefix of our environment variables.
pub const PREFIX: &str = "FLOTILLA_";

/// A section of a file, or a whole file without sections.
#[derive(Clone, Copy, Debug)]
pub struct Section {
    /// The section's name.
    pub name: &'static str,
    /// The section's options.
    pub options: &'static [Item],
    /// How the entries of its tables are named in variables.
    pub entries: Entries,
}

/// What follows the name of a table in the name of a variable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Entries {
    /// The entry's name as it is: `FLOTILLA_WORK__ENV__TZ`.
    Verbatim,
    /// The entry's name in capitals: `FLOTILLA_LOG__LEVELS__TRUST`.
    Lowercase,
    /// Keys and further tables, as in a file: `FLOTILLA_RUNNER__LAUNCH__SSH__HOSTS`.
    Nested,
}

impl Section {
    /// Creates a section whose tables have [verbatim](Entries::Verbatim) entries.
    pub const fn new(name: &'static str, options: &'static [Item]) -> Self {
        Self {
            name,
            options,
            entries: Entries::Verbatim,
        }
    }
}

/// A setting, found by one of its names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SettingKey {
    /// The section's name.
    pub section: &'static str,
    /// The option.
    pub option: Declared,
    /// The names that lead to one entry of a table; empty for the whole option.
    pub entry: Vec<String>,
}

/// Why the text of a variable or of `--set` is no setting.
#[derive(Debug, thiserror::Error)]
pub enum SettingError {
    /// The text has no equals sign.
    #[error("not SECTION.KEY=VALUE")]
    Syntax,
    /// There is no such setting.
    #[error("unknown setting{hint}")]
    Unknown {
        /// The nearest one, as a question.
        hint: String,
    },
    /// The value is no text.
    #[error("not UTF-8")]
    NotText,
    /// The setting does not take this value.
    #[error("{}", .0.message())]
    Value(#[source] toml::de::Error),
}

impl SettingKey {
    /// Finds the setting in `sections` by its section and key; `same` compares a known name with the given part.
    /// `read_entry` splits what follows them.
    fn find<'a>(
        sections: &[Section],
        mut parts: impl Iterator<Item = &'a str>,
        same: impl Fn(&str, &str) -> bool,
        read_entry: impl Fn(Entries, &str) -> Vec<String>,
    ) -> Option<Self> {
        let name = parts.next()?;
        let section = sections.iter().find(|section| same(section.name, name))?;
        let key = parts.next()?;
        let option = in_files(section.options)
            .into_iter()
            .find(|option| same(&option.key(), key))?;
        let entry = match parts.next() {
            Some(entry) if option.rule.table && !entry.is_empty() => {
                read_entry(section.entries, entry)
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

    /// Finds the setting of a variable, such as `FLOTILLA_WORK__JOBS` or `FLOTILLA_LOG__LEVELS__TRUST`.
    pub fn from_variable(sections: &[Section], name: &str) -> Option<Self> {
        let parts = name.strip_prefix(PREFIX)?.splitn(3, "__");
        let read_entry = |entries, entry: &str| match entries {
            Entries::Verbatim => vec![entry.to_owned()],
            Entries::Lowercase => vec![entry.to_ascii_lowercase()],
            Entries::Nested => entry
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

    /// The setting of a name such as `work.jobs` or `log.levels.trust`.
    ///
    /// # Errors
    /// There is no such setting; the text suggests the nearest one.
    pub fn named(sections: &[Section], name: &str) -> Result<Self, SettingError> {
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

    /// Reads a value of this setting: as TOML (`4`, `true`, `["a:1"]`), else as a plain string, else as a
    /// comma-separated list.
    /// `check` decides whether the sections accept it.
    ///
    /// # Errors
    /// Why `check` rejects the value's first reading.
    pub fn table(
        &self,
        text: &str,
        check: impl Fn(Table) -> Result<(), toml::de::Error>,
    ) -> Result<Table, SettingError> {
        let parsed = Value::from_str(text).ok();
        let written = Value::String(text.to_owned());
        let list = text
            .split(',')
            .map(|part| Value::String(part.trim().to_owned()))
            .collect();
        let try_value = |value| {
            let table = self.around(value);
            check(table.clone()).map(|()| table)
        };
        // The error of the first reading is the most useful one.
        let mut result = try_value(parsed.unwrap_or_else(|| written.clone()));
        for value in [written, Value::Array(list)] {
            result = result.or_else(|first| try_value(value).map_err(|_| first));
        }
        result.map_err(SettingError::Value)
    }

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

/// The names of the variables of all settings.
pub fn variables(sections: &[Section]) -> Vec<String> {
    names(sections, |section, key| {
        format!("{PREFIX}{}__{}", upper(section), upper(key))
    })
}

/// `; did you mean 'work.jobs'?`, or nothing.
pub fn hint_for(name: &str, known: &[String]) -> String {
    hint(nearest(name, known.iter().map(String::as_str)))
}

fn names(sections: &[Section], name: impl Fn(&str, &str) -> String) -> Vec<String> {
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

/// Returns a key as it is written in the name of a variable.
pub fn upper(text: &str) -> String {
    text.to_ascii_uppercase().replace('-', "_")
}
