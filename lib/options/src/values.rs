//! Collects the options that differ from their defaults, for run records and for printing
//! copy-pasteable commands.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use serde::Serialize;
use serde_json::Value;

use crate::{DeclaredOption, OptionGroup, OptionRule, all};

/// Options with their values, in the order of their declaration.
#[derive(Clone, Debug, Default)]
pub struct NonDefaultOptions(pub Vec<(DeclaredOption, Value)>);

impl NonDefaultOptions {
    /// Returns the options in `group` that differ from their defaults.
    pub fn of<G: OptionGroup + Default + Serialize>(group: &G) -> Self {
        // A group is a struct of plain values, so this cannot fail.
        let [given, defaults] =
            [group, &G::default()].map(|group| serde_json::to_value(group).unwrap_or_default());
        let mut values = Vec::new();
        for option in all(G::OPTIONS) {
            let key = option.key();
            if given[&key] != defaults[&key] {
                values.push((option, given[&key].clone()));
            }
        }
        Self(values)
    }

    /// Appends additional options.
    pub fn and(mut self, further: Self) -> Self {
        self.0.extend(further.0);
        self
    }

    /// Keeps only the options for which `is_wanted` returns true.
    pub fn only(mut self, is_wanted: impl Fn(&DeclaredOption) -> bool) -> Self {
        self.0.retain(|(option, _)| is_wanted(option));
        self
    }

    /// Keeps only the options of a group.
    pub fn in_group<G: OptionGroup>(self) -> Self {
        let group = all(G::OPTIONS);
        self.only(|option| group.contains(option))
    }

    /// Returns the options as command-line arguments. Paths inside the directory `here` are made
    /// relative to it.
    pub fn args(&self, here: Option<&Path>) -> Vec<OsString> {
        let mut args = Vec::new();
        for (option, value) in &self.0 {
            let OptionRule {
                key_only,
                path,
                name_or_path,
                ..
            } = option.rule;
            if !key_only {
                let here = if path || name_or_path { here } else { None };
                args.extend(args_for_option(&option.key(), value, here));
            }
        }
        args
    }

    /// Returns each value as a single argument for display: `--isolates`, `--variants=stress`.
    pub fn labels(&self) -> Vec<String> {
        let mut labels = Vec::new();
        for (option, value) in &self.0 {
            let key = option.key();
            for value in each(value) {
                labels.push(match value {
                    Value::Bool(_) => format!("--{key}"),
                    Value::String(text) => format!("--{key}={text}"),
                    number => format!("--{key}={number}"),
                });
            }
        }
        labels
    }

    /// Returns the values by key, as stored in a run's record.
    pub fn by_key(self) -> BTreeMap<String, Value> {
        let pairs = self.0.into_iter();
        pairs.map(|(option, value)| (option.key(), value)).collect()
    }
}

/// Returns the elements of an array, or any other value as a one-element slice.
pub(crate) fn each(value: &Value) -> &[Value] {
    match value {
        Value::Array(values) => values,
        one => std::slice::from_ref(one),
    }
}

/// Returns the command-line arguments for one option. If `here` is given, the values are paths and
/// are [`shortened`].
pub fn args_for_option(key: &str, value: &Value, here: Option<&Path>) -> Vec<OsString> {
    let mut args = Vec::new();
    for value in each(value) {
        let typed = match value {
            Value::Bool(_) => None,
            Value::String(text) => Some(shortened(text.as_ref(), here).into()),
            number => Some(number.to_string().into()),
        };
        args.extend(long_option_args(key, typed));
    }
    args
}

/// Returns the arguments for a long option and its value, if it takes one.
pub fn long_option_args(name: &str, value: Option<OsString>) -> Vec<OsString> {
    let mut option = OsString::from(format!("--{name}"));
    let Some(value) = value else {
        return vec![option];
    };
    // As a separate argument, this value would be parsed as an option.
    if value.as_encoded_bytes().starts_with(b"-") {
        option.extend(["=".into(), value]);
        return vec![option];
    }
    vec![option, value]
}

/// Returns the shortest unambiguous way to write a path from the directory `here`.
pub fn shortened(path: &Path, here: Option<&Path>) -> PathBuf {
    let Some(below) = here.and_then(|here| path.strip_prefix(here).ok()) else {
        return path.to_owned();
    };
    match below.iter().count() {
        0 => ".".into(),
        // A bare name may mean something else: a program in PATH, a kind of host, or the built-in
        // shell.
        1 => Path::new(".").join(below),
        _ => below.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    crate::options! {
        #[derive(Default, Serialize)]
        #[serde(rename_all = "kebab-case")]
        struct Group {
            isolates: bool,
            jobs: Option<u32>,
            secret: Option<u32> [key_only],
            list: Option<PathBuf> [path],
            outdir: Option<PathBuf>,
        }
    }

    #[test]
    fn options_are_written_by_their_rules() {
        let values = NonDefaultOptions::of(&Group {
            isolates: true,
            jobs: Some(0),
            secret: Some(1),
            list: Some("/v8/a/b".into()),
            outdir: Some("/v8/out/x".into()),
        });
        assert_eq!(
            values.args(Some(Path::new("/v8"))),
            [
                "--isolates",
                "--jobs",
                "0",
                "--list",
                "a/b",
                "--outdir",
                "/v8/out/x"
            ]
        );
        assert_eq!(values.labels()[..2], ["--isolates", "--jobs=0"]);
    }

    #[test]
    fn paths_below_the_current_directory_are_short_but_never_bare() {
        let typed = |path: &str| shortened(Path::new(path), Some(Path::new("/v8")));
        assert_eq!(typed("/v8/out/d8").as_os_str(), "out/d8");
        assert_eq!(typed("/v8/builtin").as_os_str(), "./builtin");
        assert_eq!(typed("/v8").as_os_str(), ".");
        assert_eq!(typed("/v8x/d8").as_os_str(), "/v8x/d8");
    }
}
