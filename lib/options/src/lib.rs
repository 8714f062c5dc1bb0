//! Macros and types for declaring each option of `runner` and `peerd` exactly once.
//!
//! An option is a field of a struct declared with [`options!`] or [`option_group!`], in the crate
//! that uses it. The field carries the option's help text and its [`OptionRule`]. From those are derived
//! `--help` (through clap), the keys and JSON schemas of `runner.toml` and `peerd.toml`, and the
//! environment variable names. [`NonDefaultOptions`] provides the options in a run's record, the history key,
//! and the commands that `runner` prints. [`Origins`] says where each value came from.

pub mod heading;
mod mebibytes;
mod origin;
mod seconds;
mod values;

pub use mebibytes::Mebibytes;
pub use origin::{OptionKey, Origin, Origins, SourcedValue, variable_name};
pub use seconds::Seconds;
pub use values::{NonDefaultOptions, args_for_option, long_option_args, shortened};

/// Where an option may be set, how it is merged with lower layers, and what it affects.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OptionRule {
    /// The list is appended to that of lower layers instead of replacing it.
    pub append: bool,
    /// A table whose entries are set individually: `log.levels.rustls`.
    pub table: bool,
    /// Can only be set in files and environment variables, not on the command line.
    pub key_only: bool,
    /// Can only be set on the command line.
    pub command_line_only: bool,
    /// The value is a path, given relative to the current directory. It is stored as an absolute
    /// path, and printed in its shortest form.
    pub path: bool,
    /// The value is a name or a path. A path is printed in its shortest form.
    pub name_or_path: bool,
    /// The value is a path that must be inside the root if a checkout's `runner.toml` sets it.
    pub below_root: bool,
    /// Runs that differ in this option have separate histories. Not set for seeds and limits,
    /// because every change would start a new history.
    pub history: bool,
    /// The option selects the build to test, and therefore which history and run records are used.
    pub chooses_build: bool,
    /// The option selects tests, so it is included in the description of a run's selection.
    pub selects: bool,
    /// The option exposes private data to other machines, so a checkout's `runner.toml` must have
    /// mode 0600 to set it.
    pub secret: bool,
    /// Setting this option unsets these keys in the layers below.
    pub clears: &'static [&'static str],
}

impl OptionRule {
    /// The default rule: a value replaces the one from lower layers.
    pub const REPLACE: Self = Self {
        append: false,
        table: false,
        key_only: false,
        command_line_only: false,
        path: false,
        name_or_path: false,
        below_root: false,
        history: false,
        chooses_build: false,
        selects: false,
        secret: false,
        clears: &[],
    };
}

/// One option.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DeclaredOption {
    /// The option's field, which is also clap's id: `test_root`.
    pub field: &'static str,
    /// Where it may be set, and how its values are merged.
    pub rule: OptionRule,
    /// The option's help text, used for `--help`, the JSON schema and the reference.
    pub help: &'static str,
}

/// One field of an options struct.
#[derive(Clone, Copy, Debug)]
pub enum OptionField {
    /// An option.
    Option(DeclaredOption),
    /// A nested options struct.
    Group(&'static [OptionField]),
}

/// A struct of options, as [`options!`] declares it.
pub trait OptionGroup {
    /// The struct's options, as they were declared.
    const OPTIONS: &'static [OptionField];
}

impl DeclaredOption {
    /// The option's name in a file: `test-root`.
    pub fn key(&self) -> String {
        self.field.replace('_', "-")
    }
}

/// Flattens items and their nested groups into a list of options, in order.
pub fn all(items: &[OptionField]) -> Vec<DeclaredOption> {
    let options = items.iter().flat_map(|item| match item {
        OptionField::Option(option) => vec![*option],
        OptionField::Group(items) => all(items),
    });
    options.collect()
}

/// Like [`all`], but returns only the options that files and environment variables can set.
pub fn in_files(items: &[OptionField]) -> Vec<DeclaredOption> {
    let mut options = all(items);
    options.retain(|option| !option.rule.command_line_only);
    options
}

/// Returns the keys of all options of a struct.
pub fn keys<G: OptionGroup>() -> Vec<String> {
    all(G::OPTIONS).iter().map(DeclaredOption::key).collect()
}

/// Declares a struct with one field per option. A field's doc comment is the option's help text.
/// Brackets after the type list the flags of its [`OptionRule`], optionally preceded by `clears "key"
/// ...,`. Alternatively, `[group]` marks a nested options struct, and `[none]` marks a field that
/// is not an option.
///
/// The struct implements [`OptionGroup`]. Derives and other attributes are passed on.
///
/// ```
/// use flotilla_options::OptionGroup;
///
/// flotilla_options::options! {
///     /// Execution options.
///     struct Running {
///         /// The number of parallel jobs.
///         jobs: Option<u32>,
///         /// Extra flags for the shell.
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

        impl $crate::OptionGroup for $name {
            const OPTIONS: &'static [$crate::OptionField] = &[
                $( $crate::declared!([$($($rule)+)?] $field $ty, $([$($attr)*])*) ),*
            ];
        }
    };
}

/// Like [`options!`], but adds the derives that a group of `runner`'s options needs for the command
/// line and `runner.toml`.
///
/// The calling crate must depend on `clap` and `serde`, and have a `schemas` feature that enables
/// `schemars`.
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
    ([group] $field:ident $ty:ty, $($attr:tt)*) => { $crate::OptionField::Group(<$ty as $crate::OptionGroup>::OPTIONS) };
    ([none] $($rest:tt)*) => { $crate::OptionField::Group(&[]) };
    ([$($rule:tt)*] $field:ident $ty:ty, $($attr:tt)*) => {
        $crate::OptionField::Option($crate::DeclaredOption {
            field: stringify!($field),
            rule: $crate::declared!(@rule $($rule)*),
            help: concat!($($crate::declared!(@doc $attr)),*),
        })
    };
    (@doc [doc = $line:literal]) => { concat!($line, "\n") };
    (@doc $other:tt) => { "" };
    (@rule clears $($key:literal)+ $(, $($flag:ident)+)?) => {
        $crate::OptionRule { clears: &[$($key),+], ..$crate::declared!(@rule $($($flag)+)?) }
    };
    (@rule $($flag:ident)*) => { $crate::OptionRule { $($flag: true,)* ..$crate::OptionRule::REPLACE } };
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
        let keys: Vec<_> = options.iter().map(DeclaredOption::key).collect();
        assert_eq!(keys, ["these", "some-words", "place"]);
        assert!(options[2].rule.path && !options[1].rule.path);
        assert_eq!(options[0].help, " Which.\n\n More about it.\n");
        assert_eq!(options[0].rule.clears, ["not-these", "all"]);
        assert!(options[0].rule.history && !options[1].rule.history);
        assert!(options[1].rule.append && !options[0].rule.append);
    }
}
