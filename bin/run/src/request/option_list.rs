//! A group of a request, written as the options that ask for it.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use flotilla_report::record::{OptionValues, text_of};

/// Options with their values. An option that has its default has none.
#[derive(Clone, Debug, Default)]
pub(super) struct OptionList(Vec<ListedOption>);

#[derive(Clone, Debug, PartialEq)]
struct ListedOption {
    /// The long name, without the dashes.
    name: &'static str,
    arity: Arity,
    values: Vec<Value>,
}

/// How many values an option has, and what they do to those of a file of settings.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Arity {
    Single,
    Replacing,
    Appending,
}

/// One value of an option.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Value {
    /// The option is a switch.
    On,
    Number(serde_json::Number),
    /// A text that is typed as it is.
    Text(OsString),
    /// An absolute path, which may be typed relative to the current directory.
    Path(PathBuf),
}

impl OptionList {
    pub(super) fn switch(&mut self, name: &'static str, is_on: bool) {
        self.single(name, is_on.then_some(Value::On));
    }

    pub(super) fn number(
        &mut self,
        name: &'static str,
        number: Option<impl Into<serde_json::Number>>,
    ) {
        self.single(name, number.map(|number| Value::Number(number.into())));
    }

    pub(super) fn single(&mut self, name: &'static str, value: Option<impl Into<Value>>) {
        self.add(name, Arity::Single, Vec::from_iter(value.map(Into::into)));
    }

    /// Adds an option that can be repeated, and whose values replace those of a file.
    pub(super) fn replacing(
        &mut self,
        name: &'static str,
        values: impl IntoIterator<Item: Into<Value>>,
    ) {
        let values = values.into_iter().map(Into::into).collect();
        self.add(name, Arity::Replacing, values);
    }

    /// Adds an option that can be repeated, and whose values come after those of a file.
    pub(super) fn appending(
        &mut self,
        name: &'static str,
        values: impl IntoIterator<Item: Into<Value>>,
    ) {
        let values = values.into_iter().map(Into::into).collect();
        self.add(name, Arity::Appending, values);
    }

    fn add(&mut self, name: &'static str, arity: Arity, values: Vec<Value>) {
        self.0.push(ListedOption {
            name,
            arity,
            values,
        });
    }

    /// Leaves out the options with these names.
    pub(super) fn remove(&mut self, names: &[&str]) {
        self.0.retain(|option| !names.contains(&option.name));
    }

    /// Removes all options but these.
    pub(super) fn keep(&mut self, names: &[&str]) {
        self.0.retain(|option| names.contains(&option.name));
    }

    /// Returns the names of the options, also of those that have their defaults.
    pub(super) fn names(&self) -> impl Iterator<Item = &'static str> {
        self.0.iter().map(|option| option.name)
    }

    /// Returns the options that must be given to get this list where the settings give `configured`.
    pub(super) fn beyond(self, configured: &Self) -> Self {
        let mut needed = Self::default();
        for ListedOption {
            name,
            arity,
            mut values,
        } in self.0
        {
            let known = configured.0.iter().find(|known| known.name == name);
            let known = known.map_or(&[][..], |known| &known.values);
            if values == known || (arity == Arity::Appending && values.starts_with(known)) {
                values.drain(..known.len());
            }
            needed.add(name, arity, values);
        }
        needed
    }

    /// Returns the words of a command line. If it is for the directory `here`, paths below that are relative.
    pub(super) fn words(&self, here: Option<&Path>) -> Vec<OsString> {
        let mut words = Vec::new();
        for ListedOption { name, values, .. } in &self.0 {
            for value in values {
                let typed = match value {
                    Value::On => None,
                    Value::Number(number) => Some(number.to_string().into()),
                    Value::Text(text) => Some(text.into()),
                    Value::Path(path) => Some(shortened(path, here).into()),
                };
                words.extend(option_words(name, typed));
            }
        }
        words
    }

    /// Returns the options as a record has them.
    pub(super) fn values(&self) -> OptionValues {
        let mut all = OptionValues::new();
        for ListedOption {
            name,
            arity,
            values,
        } in &self.0
        {
            let recorded = match (arity, &values[..]) {
                (_, []) => continue,
                (Arity::Single, [value]) => value.recorded(),
                _ => values.iter().map(Value::recorded).collect(),
            };
            all.insert((*name).to_owned(), recorded);
        }
        all
    }
}

impl Value {
    /// Returns the value of an option whose relative paths begin at the root, and not in the current directory.
    pub(super) fn in_root(path: &Path) -> Self {
        Self::Text(path.into())
    }

    fn recorded(&self) -> serde_json::Value {
        match self {
            Self::On => true.into(),
            Self::Number(number) => number.clone().into(),
            Self::Text(text) => text_of(text).into(),
            Self::Path(path) => text_of(path).into(),
        }
    }
}

impl From<&str> for Value {
    fn from(text: &str) -> Self {
        Self::Text(text.into())
    }
}

impl From<&String> for Value {
    fn from(text: &String) -> Self {
        Self::Text(text.into())
    }
}

impl From<&Path> for Value {
    fn from(path: &Path) -> Self {
        Self::Path(path.to_owned())
    }
}

impl From<&PathBuf> for Value {
    fn from(path: &PathBuf) -> Self {
        Self::Path(path.clone())
    }
}

/// Returns the words of the option with this long name, and with this value unless it is a switch.
pub fn option_words(name: &str, value: Option<OsString>) -> Vec<OsString> {
    let mut option = OsString::from(format!("--{name}"));
    let Some(value) = value else {
        return vec![option];
    };
    // As a word of its own, such a value would be taken for an option.
    if value.as_encoded_bytes().starts_with(b"-") {
        option.extend(["=".into(), value]);
        return vec![option];
    }
    vec![option, value]
}

/// Returns a path as it is quickest to type in the directory `here`.
fn shortened(path: &Path, here: Option<&Path>) -> PathBuf {
    let Some(below) = here.and_then(|here| path.strip_prefix(here).ok()) else {
        return path.to_owned();
    };
    match below.iter().count() {
        0 => ".".into(),
        // A bare name may mean something else: a program in PATH, a kind of host, or the built-in shell.
        1 => Path::new(".").join(below),
        _ => below.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(flags: &[&str], peers: &[&str]) -> OptionList {
        let mut list = OptionList::default();
        list.appending("extra-flags", flags.iter().copied());
        list.replacing("peer", peers.iter().copied());
        list
    }

    #[test]
    fn what_the_settings_give_is_not_typed_again() {
        let configured = list(&["--a"], &["x"]);
        let needed = |flags, peers| list(flags, peers).beyond(&configured).words(None);
        assert_eq!(needed(&["--a"], &["x"]), [""; 0]);
        assert_eq!(needed(&["--a", "--b"], &["x"]), ["--extra-flags=--b"]);
        assert_eq!(
            needed(&["--a"], &["x", "y"]),
            ["--peer", "x", "--peer", "y"]
        );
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
