//! What standard output can show: colours, and displays that are drawn repeatedly.

use std::ffi::OsString;
use std::io::{self, IsTerminal};

use clap::ValueEnum;
use flotilla_os::terminal;
pub use flotilla_os::terminal::{in_foreground, size};
use serde::{Deserialize, Serialize};

/// When output is coloured.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum, Deserialize, Serialize)]
#[cfg_attr(feature = "schemas", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Color {
    /// On a terminal with colours, unless NO_COLOR, CLICOLOR or CLICOLOR_FORCE says otherwise.
    #[default]
    Auto,
    /// Always.
    Always,
    /// Never.
    Never,
}

impl Color {
    /// Returns true if text for standard output is coloured.
    pub fn is_on(self) -> bool {
        self.decide(is_capable(), |name| std::env::var_os(name))
    }

    /// Returns true if text is coloured for which the user chose colours, whatever standard output is.
    pub fn is_on_anywhere(self) -> bool {
        let dumb = std::env::var_os("TERM").is_some_and(|name| name == "dumb");
        self.decide(!dumb, |name| std::env::var_os(name))
    }

    /// Decides for a standard output that is a terminal with colours, or is not. `variable` looks up the environment.
    fn decide(self, capable: bool, variable: impl Fn(&str) -> Option<OsString>) -> bool {
        let value = |name| variable(name).filter(|value| !value.is_empty());
        match self {
            Self::Always => true,
            Self::Never => false,
            // https://no-color.org, https://bixense.com/clicolors
            Self::Auto if value("NO_COLOR").is_some() => false,
            Self::Auto if value("CLICOLOR_FORCE").is_some_and(|value| value != "0") => true,
            Self::Auto => capable && value("CLICOLOR").is_none_or(|value| value != "0"),
        }
    }
}

/// Returns true if standard output is a terminal that understands control sequences.
pub fn is_capable() -> bool {
    io::stdout().is_terminal() && !is_dumb()
}

/// Returns the width of standard output, if that is a terminal.
pub fn columns() -> Option<usize> {
    io::stdout().is_terminal().then(|| size().0)
}

/// Returns true if TERM says that the terminal understands no control sequences, or says nothing.
fn is_dumb() -> bool {
    std::env::var_os("TERM").is_none_or(|name| name.is_empty() || name == "dumb")
}

/// Returns true if a display can be drawn on standard output repeatedly: not on a terminal that belongs to other
/// processes (`setsid`).
pub fn can_redraw() -> bool {
    is_capable() && terminal::owns_output()
}

/// Returns true if keys can be read: standard input and output are the terminal of this process.
pub fn has_keys() -> bool {
    can_redraw() && terminal::owns_input()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn colored(color: Color, capable: bool, variables: &[(&str, &str)]) -> bool {
        let value = |name: &str| {
            variables
                .iter()
                .find(|(known, _)| *known == name)
                .map(|(_, value)| value.into())
        };
        color.decide(capable, value)
    }

    #[test]
    fn an_option_counts_more_than_the_environment_and_that_more_than_the_terminal() {
        assert!(colored(Color::Always, false, &[("NO_COLOR", "1")]));
        assert!(!colored(Color::Never, true, &[("CLICOLOR_FORCE", "1")]));
        for (variables, on_terminal, elsewhere) in [
            (&[][..], true, false),
            (&[("NO_COLOR", "")], true, false),
            (&[("NO_COLOR", "1"), ("CLICOLOR_FORCE", "1")], false, false),
            (&[("CLICOLOR", "0")], false, false),
            (&[("CLICOLOR", "1")], true, false),
            (&[("CLICOLOR_FORCE", "1"), ("CLICOLOR", "0")], true, true),
            (&[("CLICOLOR_FORCE", "0")], true, false),
        ] {
            assert_eq!(
                colored(Color::Auto, true, variables),
                on_terminal,
                "{variables:?}"
            );
            assert_eq!(
                colored(Color::Auto, false, variables),
                elsewhere,
                "{variables:?}"
            );
        }
    }
}
