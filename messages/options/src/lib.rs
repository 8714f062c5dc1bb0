//! Declares each option once.
//!
//! An option is a field of a struct that [`options!`] or [`option_group!`] declares, in the crate that uses it. The field
//! has the option's help and its [`Rule`]. Everything else is derived from that: `--help` (through clap), the keys of
//! `runner.toml` and `peerd.toml` with their JSON schemas, the names of environment variables, and, through [`Values`],
//! the record of a run, the key of the history and the commands that `runner` prints.

pub mod heading;
pub mod paths;
mod values;

pub use values::{Values, option_words, shortened, words_of};

/// Where an option may be set, how its value is merged with that of the layer below, and what it matters for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Rule {
    /// A list is appended to the one below instead of replacing it.
    pub append: bool,
    /// A table whose entries are set individually: `log.levels.trust`.
    pub table: bool,
    /// The command line does not have it, only files and variables.
    pub key_only: bool,
    /// Only the command line has it.
    pub typed_only: bool,
    /// The value is a path that is typed relative to the current directory. It is made absolute, and printed as short as possible.
    pub path: bool,
    /// The value is a name or a path. A path is printed as short as possible.
    pub name_or_path: bool,
    /// The value is a path, which a checkout's `runner.toml` must keep below the root.
    pub below_root: bool,
    /// The history keeps runs apart that differ in it. Seeds and limits do not have this, because each change would begin
    /// a new history.
    pub history: bool,
    /// The option chooses tests, so it is part of the description of a run's selection.
    pub selects: bool,
    /// The option shows something private to other machines, so a checkout's `runner.toml` must have mode 0600 to set it.
    pub secret: bool,
    /// A checkout's `runner.toml` cannot set it.
    pub user_only: bool,
    /// Setting this option unsets these keys in the layers below.
    pub clears: &'static [&'static str],
}

impl Rule {
    /// The usual rule: a value replaces that of the layer below.
    pub const REPLACE: Self = Self {
        append: false,
        table: false,
        key_only: false,
        typed_only: false,
        path: false,
        name_or_path: false,
        below_root: false,
        history: false,
        selects: false,
        secret: false,
        user_only: false,
        clears: &[],
    };
}

/// One option.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Declared {
    /// The option's field, which is also clap's id: `test_root`.
    pub field: &'static str,
    /// Where it may be set, and how its values are merged.
    pub rule: Rule,
    /// The option's help, as shown by `--help`, the JSON schema and the documents.
    pub help: &'static str,
}

/// What one field of a struct of options is.
#[derive(Clone, Copy, Debug)]
pub enum Item {
    /// An option.
    Option(Declared),
    /// A struct of options that is part of this one.
    Group(&'static [Item]),
}

/// A struct of options, as [`options!`] declares it.
pub trait Declares {
    /// The struct's options, as they were declared.
    const OPTIONS: &'static [Item];
}

impl Declared {
    /// The option's name in a file: `test-root`.
    pub fn key(&self) -> String {
        self.field.replace('_', "-")
    }
}

/// The options of these items and of their groups, in order.
pub fn all(items: &[Item]) -> Vec<Declared> {
    let options = items.iter().flat_map(|item| match item {
        Item::Option(option) => vec![*option],
        Item::Group(items) => all(items),
    });
    options.collect()
}

/// Returns those of [`all`] options that files and variables can set.
pub fn in_files(items: &[Item]) -> Vec<Declared> {
    let mut options = all(items);
    options.retain(|option| !option.rule.typed_only);
    options
}

/// Returns the keys of all options of a struct.
pub fn keys<G: Declares>() -> Vec<String> {
    all(G::OPTIONS).iter().map(Declared::key).collect()
}

/// Declares a struct of options, one field for each. The doc comment of a field is the option's help. Brackets after the type
/// contain the flags of its [`Rule`], after `clears "key" ...,` if it has that. Instead, `group` marks a nested struct of
/// options, and `none` a field that is not an option.
///
/// The struct implements [`Declares`]. Derives and other attributes are passed on.
///
/// ```
/// use flotilla_options::Declares;
///
/// flotilla_options::options! {
///     /// How it runs.
///     struct Running {
///         /// How many at once.
///         jobs: Option<u32>,
///         /// Its flags.
///         flags: Vec<String> [append],
///     }
/// }
/// assert_eq!(flotilla_options::all(Running::OPTIONS)[0].key(), "jobs");
/// ```
#[macro_export]
macro_rules! options {
    (
        $(#[$meta:meta])*
        $vis:vis struct $name:ident {
            $( $(#[$($attr:tt)*])* $fvis:vis $field:ident : $ty:ty $([$($rule:tt)+])? ),* $(,)?
        }
    ) => {
        $(#[$meta])*
        $vis struct $name {
            $( $(#[$($attr)*])* $fvis $field: $ty, )*
        }

        impl $crate::Declares for $name {
            const OPTIONS: &'static [$crate::Item] = &[
                $( $crate::declared!([$($($rule)+)?] $field $ty, $([$($attr)*])*) ),*
            ];
        }
    };
}

/// Declares a group of `runner`'s options: as [`options!`], with the derives for the command line and for `runner.toml`.
///
/// The crate needs `clap`, `serde`, and a feature `schemas` that enables `schemars`.
#[macro_export]
macro_rules! option_group {
    ($(#[$meta:meta])* $vis:vis struct $name:ident { $($fields:tt)* }) => {
        $crate::options! {
            #[derive(Clone, Debug, Default, PartialEq, clap::Args, serde::Deserialize, serde::Serialize)]
            #[cfg_attr(feature = "schemas", derive(schemars::JsonSchema))]
            #[serde(rename_all = "kebab-case", default)]
            $(#[$meta])*
            $vis struct $name { $($fields)* }
        }
    };
}

/// One field of [`options!`].
#[doc(hidden)]
#[macro_export]
macro_rules! declared {
    ([group] $field:ident $ty:ty, $($attr:tt)*) => { $crate::Item::Group(<$ty as $crate::Declares>::OPTIONS) };
    ([none] $($rest:tt)*) => { $crate::Item::Group(&[]) };
    ([$($rule:tt)*] $field:ident $ty:ty, $($attr:tt)*) => {
        $crate::Item::Option($crate::Declared {
            field: stringify!($field),
            rule: $crate::declared!(@rule $($rule)*),
            help: concat!($($crate::declared!(@doc $attr)),*),
        })
    };
    (@doc [doc = $line:literal]) => { concat!($line, "\n") };
    (@doc $other:tt) => { "" };
    (@rule clears $($key:literal)+ $(, $($flag:ident)+)?) => {
        $crate::Rule { clears: &[$($key),+], ..$crate::declared!(@rule $($($flag)+)?) }
    };
    (@rule $($flag:ident)*) => { $crate::Rule { $($flag: true,)* ..$crate::Rule::REPLACE } };
}

#[cfg(test)]
mod tests {
    use super::*;

    options! {
        /// A part.
        struct Part {
            /// Where.
            place: Option<String> [path],
        }
    }

    options! {
        /// A whole.
        struct Whole {
            /// Which.
            ///
            /// More about it.
            these: bool [clears "not-these" "all", history],
            /// Words.
            some_words: Vec<String> [append],
            part: Part [group],
        }
    }

    #[test]
    fn an_option_is_known_by_what_was_declared() {
        let whole = Whole {
            these: true,
            some_words: Vec::new(),
            part: Part { place: None },
        };
        assert!(whole.these && whole.some_words.is_empty() && whole.part.place.is_none());
        let options = all(Whole::OPTIONS);
        let keys: Vec<_> = options.iter().map(Declared::key).collect();
        assert_eq!(keys, ["these", "some-words", "place"]);
        assert!(options[2].rule.path && !options[1].rule.path);
        assert_eq!(options[0].help, " Which.\n\n More about it.\n");
        assert_eq!(options[0].rule.clears, ["not-these", "all"]);
        assert!(options[0].rule.history && !options[1].rule.history);
        assert!(options[1].rule.append && !options[0].rule.append);
    }
}
