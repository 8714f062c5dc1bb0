//! How the options of both programs are declared, and how their values are merged.
//!
//! An option that a file can set is declared once, by [`options!`](crate::options!): its help, which files may set it,
//! and how a value is merged with that of the layer below. Everything else follows from that: `--help` (through clap), the
//! keys of `runner.toml` and `peerd.toml` with their JSON schemas, the names of environment variables, the README's table.
//!
//! ```text
//!   defaults < file < profile < environment < command line       (runner.toml has profiles, peerd.toml has none)
//! ```

mod key;
mod layers;
pub mod paths;

pub use key::{Entries, Section, SettingError, SettingKey, hint_for, upper};
pub use layers::{ConfigError, Layer, environment, lay, parse, read};

/// Where an option may be set, and how its value is merged with that of the layer below.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Rule {
    /// A list is appended to the one below instead of replacing it.
    pub append: bool,
    /// A table whose entries are set individually: `log.levels.trust`.
    pub table: bool,
    /// The command line does not have it, only files and variables.
    pub key_only: bool,
    /// It is a path, which a checkout's `runner.toml` must keep below the root.
    pub path: bool,
    /// It shows something private to other machines, so a checkout's `runner.toml` must have mode 0600 to set it.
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
        path: false,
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

/// A struct of options, as [`options!`](crate::options!) declares it.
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

/// Declares a struct of options, one field for each. The doc comment of a field is the option's help. Brackets after the type
/// contain the flags of its [`Rule`](crate::options::Rule), or `clears "key" ...`. Instead, `group` marks a nested struct of
/// options, and `none` a field that is not an option.
///
/// The struct implements [`Declares`](crate::options::Declares). Derives and other attributes are passed on.
///
/// ```
/// use flotilla::options::Declares;
///
/// flotilla::options! {
///     /// How it runs.
///     struct Running {
///         /// How many at once.
///         jobs: Option<u32>,
///         /// Its flags.
///         flags: Vec<String> [append],
///     }
/// }
/// assert_eq!(flotilla::options::all(Running::OPTIONS)[0].key(), "jobs");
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

        impl $crate::options::Declares for $name {
            const OPTIONS: &'static [$crate::options::Item] = &[
                $( $crate::declared!([$($($rule)+)?] $field $ty, $([$($attr)*])*) ),*
            ];
        }
    };
}

/// One field of [`options!`](crate::options!).
#[doc(hidden)]
#[macro_export]
macro_rules! declared {
    ([group] $field:ident $ty:ty, $($attr:tt)*) => { $crate::options::Item::Group(<$ty as $crate::options::Declares>::OPTIONS) };
    ([none] $($rest:tt)*) => { $crate::options::Item::Group(&[]) };
    ([$($rule:tt)*] $field:ident $ty:ty, $($attr:tt)*) => {
        $crate::options::Item::Option($crate::options::Declared {
            field: stringify!($field),
            rule: $crate::declared!(@rule $($rule)*),
            help: concat!($($crate::declared!(@doc $attr)),*),
        })
    };
    (@doc [doc = $line:literal]) => { concat!($line, "\n") };
    (@doc $other:tt) => { "" };
    (@rule clears $($key:literal)+) => { $crate::options::Rule { clears: &[$($key),+], ..$crate::options::Rule::REPLACE } };
    (@rule $($flag:ident)*) => { $crate::options::Rule { $($flag: true,)* ..$crate::options::Rule::REPLACE } };
}

/// Names options by their fields, which the compiler checks, and gives their ids in clap:
/// `option_ids!(Args: tests, settings.jobs)` is `&["tests", "jobs"]`.
macro_rules! option_ids {
    (@last $field:ident) => { stringify!($field) };
    (@last $group:ident $($rest:ident)+) => { option_ids!(@last $($rest)+) };
    ($options:ty: $($($field:ident).+),+) => {{
        const _: fn(&$options) = |options| {
            $(let _ = &options.$($field).+;)+
        };
        &[$(option_ids!(@last $($field)+)),+]
    }};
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
            these: bool [clears "not-these" "all"],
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
        assert!(options[1].rule.append && !options[0].rule.append);
    }
}
