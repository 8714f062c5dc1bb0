//! Where the value of each option came from.

use std::collections::BTreeMap;
use std::fmt;

use serde_json::Value;

use crate::values::{NonDefaultOptions, each};

/// A source of settings. Each overrides those before it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Origin {
    /// No source sets the option.
    #[default]
    Default,
    /// The top level of the user's `runner.toml`.
    UserFile,
    /// The top level of the project's `runner.toml`.
    ProjectFile,
    /// The selected profile, in either file.
    Profile,
    /// An environment variable.
    Environment,
    /// The command line.
    CommandLine,
}

impl Origin {
    /// Describes a setting of this origin for a message, such as `--outdir asan`.
    pub fn describe(self, key: OptionKey, value: impl fmt::Display) -> String {
        let place = match self {
            // `Default` is shown as a flag too: such a value is derived from another option, like
            // `--arch-and-mode`.
            Self::Default | Self::CommandLine => return format!("--{key} {value}"),
            Self::Environment => return format!("{}={value}", variable_name(&key.to_string())),
            Self::UserFile => "in your own runner.toml",
            Self::ProjectFile => "in the project's runner.toml",
            Self::Profile => "in the profile",
        };
        format!("`{key} = \"{value}\"` {place}")
    }
}

/// Returns the name of the environment variable for one of `runner`'s keys.
pub fn variable_name(key: &str) -> String {
    format!("FLOTILLA_RUNNER__{}", key.to_uppercase().replace('-', "_"))
}

/// The name of an option. [`key!`](crate::key) creates one, and checks that the option exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OptionKey {
    #[doc(hidden)]
    pub field: &'static str,
}

/// Formats the name as it is written in a file: `test-root`.
impl fmt::Display for OptionKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.field.replace('_', "-"))
    }
}

/// Returns the [`OptionKey`] for a field of a struct of options.
///
/// ```
/// struct JobOptions {
///     local_jobs: u32,
/// }
/// assert_eq!(flotilla_options::key!(JobOptions.local_jobs).to_string(), "local-jobs");
/// ```
#[macro_export]
macro_rules! key {
    ($group:ident.$field:ident) => {{
        let _ = |group: &$group| _ = &group.$field;
        $crate::OptionKey {
            field: stringify!($field),
        }
    }};
}

/// A value with its origin.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SourcedValue<T> {
    /// The value.
    pub value: T,
    /// Where it came from.
    pub origin: Origin,
}

impl<T> SourcedValue<T> {
    /// Creates a value from the command line.
    pub fn typed(value: T) -> Self {
        let origin = Origin::CommandLine;
        Self { value, origin }
    }
}

/// The values that each source gives to the options, including those that another source overrides.
#[derive(Clone, Default)]
pub struct Origins(BTreeMap<Origin, NonDefaultOptions>);

impl Origins {
    /// Adds values of a source. They override its earlier ones.
    pub fn add(&mut self, origin: Origin, values: NonDefaultOptions) {
        self.0.entry(origin).or_default().0.extend(values.0);
    }

    /// Returns the highest-precedence source that sets an option.
    pub fn of(&self, key: OptionKey) -> Origin {
        let strongest = self.settings(key).last();
        strongest.map_or(Origin::Default, |setting| setting.origin)
    }

    /// Whether an option is on the command line.
    pub fn is_typed(&self, key: OptionKey) -> bool {
        self.of(key) == Origin::CommandLine
    }

    /// Attaches an option's origin to its value.
    pub fn sourced<T>(&self, key: OptionKey, value: T) -> SourcedValue<T> {
        let origin = self.of(key);
        SourcedValue { value, origin }
    }

    /// Returns the options on the command line.
    pub fn typed(&self) -> NonDefaultOptions {
        let typed = self.0.get(&Origin::CommandLine);
        typed.cloned().unwrap_or_default()
    }

    /// Returns these origins with other options on the command line.
    pub fn with_typed(mut self, typed: NonDefaultOptions) -> Self {
        self.0.insert(Origin::CommandLine, typed);
        self
    }

    /// Whether this source sets an option that selects the build to test.
    pub fn chooses_build(&self, origin: Origin) -> bool {
        let mut options = self.0.get(&origin).into_iter().flat_map(|values| &values.0);
        options.any(|(option, _)| option.rule.chooses_build)
    }

    /// Returns all values of an option, lowest precedence first. Lists are flattened into their
    /// elements.
    pub fn values(&self, key: OptionKey) -> impl Iterator<Item = SourcedValue<&Value>> {
        self.settings(key)
            .flat_map(|SourcedValue { value, origin }| {
                each(value)
                    .iter()
                    .map(move |value| SourcedValue { value, origin })
            })
    }

    /// Returns the keys that `origin` sets and no other source overrides. Omits keys whose value is
    /// `false` or an empty list.
    pub fn keys_from(&self, origin: Origin) -> Vec<String> {
        let values = self.0.get(&origin).cloned().unwrap_or_default();
        let strongest = values.only(|option| {
            self.of(OptionKey {
                field: option.field,
            }) == origin
        });
        let mut values = strongest.by_key();
        values.retain(|_, value| *value != false && !each(value).is_empty());
        values.into_keys().collect()
    }

    fn settings(&self, key: OptionKey) -> impl Iterator<Item = SourcedValue<&Value>> {
        self.0.iter().flat_map(move |(&origin, values)| {
            let of_key = values
                .0
                .iter()
                .filter(move |(option, _)| option.field == key.field);
            of_key.map(move |(_, value)| SourcedValue { value, origin })
        })
    }
}

/// Omits the values, which may contain secrets.
impl fmt::Debug for Origins {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut keys = f.debug_list();
        for &origin in self.0.keys() {
            for key in self.keys_from(origin) {
                keys.entry(&format_args!("{origin:?}.{key}"));
            }
        }
        keys.finish()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::{DeclaredOption, OptionRule};

    struct Group {
        isolates: (),
        timeout: (),
        extra_flags: (),
    }

    #[test]
    fn the_highest_precedence_source_wins_and_list_elements_keep_their_origin() {
        let mut origins = Origins::default();
        for (origin, field, value) in [
            (Origin::CommandLine, "extra_flags", json!(["c"])),
            (Origin::ProjectFile, "extra_flags", json!(["a", "b"])),
            (Origin::Profile, "isolates", json!(true)),
            (Origin::Profile, "jobs", json!(2)),
            (Origin::Environment, "isolates", json!(false)),
        ] {
            let (rule, help) = (OptionRule::REPLACE, "");
            let option = DeclaredOption { field, rule, help };
            origins.add(origin, NonDefaultOptions(vec![(option, value)]));
        }
        assert_eq!(origins.of(key!(Group.isolates)), Origin::Environment);
        assert_eq!(origins.of(key!(Group.timeout)), Origin::Default);
        assert_eq!(
            Vec::from_iter(
                origins
                    .values(key!(Group.extra_flags))
                    .map(|flag| flag.origin)
            ),
            [
                Origin::ProjectFile,
                Origin::ProjectFile,
                Origin::CommandLine
            ]
        );
        assert_eq!(origins.typed().args(None), ["--extra-flags", "c"]);
        assert_eq!(origins.keys_from(Origin::Profile), ["jobs"]);
        assert_eq!(origins.keys_from(Origin::Environment), [""; 0]);
    }
}
