//! Detects what standard output supports: colors and redrawing.

use std::ffi::OsString;
use std::io::{self, IsTerminal};

use clap::ValueEnum;
use flotilla_os::terminal;
pub use flotilla_os::terminal::{in_foreground, size};
use serde::{Deserialize, Serialize};

/// When to use colors.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum, Deserialize, Serialize)]
#[cfg_attr(feature = "schemas", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum ColorChoice {
    /// On a color terminal, unless overridden by NO_COLOR, CLICOLOR or CLICOLOR_FORCE.
    #[default]
    Auto,
    /// Always.
    Always,
    /// Never.
    Never,
}

impl ColorChoice {
    /// Whether to use colors on standard output.
    pub fn is_on(self) -> bool {
        self.decide(supports_escapes(), |name| std::env::var_os(name))
    }

    /// Makes this the choice for the process's messages on standard error and for its help. They
    /// are printed in too many places to pass it along, so it is kept where the parser keeps it.
    pub fn apply_to_messages(self) {
        match self {
            Self::Auto => colorchoice::ColorChoice::Auto,
            Self::Always => colorchoice::ColorChoice::Always,
            Self::Never => colorchoice::ColorChoice::Never,
        }
        .write_global();
    }

    /// Returns the choice that was [applied](Self::apply_to_messages) last.
    pub fn for_messages() -> Self {
        match colorchoice::ColorChoice::global() {
            colorchoice::ColorChoice::Auto => Self::Auto,
            colorchoice::ColorChoice::Never => Self::Never,
            _ => Self::Always,
        }
    }

    /// Whether to use colors on standard error.
    pub(super) fn is_on_for_stderr() -> bool {
        let capable = io::stderr().is_terminal() && !is_dumb();
        Self::for_messages().decide(capable, |name| std::env::var_os(name))
    }

    /// Whether a style that explicitly requests colors should use them, even if standard output is
    /// not a terminal.
    pub fn is_on_when_requested(self) -> bool {
        let dumb = std::env::var_os("TERM").is_some_and(|name| name == "dumb");
        self.decide(!dumb, |name| std::env::var_os(name))
    }

    /// Decides whether to use colors. `capable` is whether the output supports them, and
    /// `variable` looks up an environment variable.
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

/// Whether standard output is a terminal that understands control sequences.
pub fn supports_escapes() -> bool {
    io::stdout().is_terminal() && !is_dumb()
}

/// Whether a person watches standard output. Some CI services capture their log from a
/// pseudo-terminal.
pub fn is_interactive() -> bool {
    io::stdout().is_terminal() && !is_ci()
}

/// Whether the process runs in a CI job.
pub(super) fn is_ci() -> bool {
    let value = std::env::var("CI").unwrap_or_default().to_lowercase();
    !matches!(value.as_str(), "" | "0" | "false")
}

/// Returns the width of standard output, if that is [interactive](is_interactive).
pub fn columns() -> Option<usize> {
    is_interactive().then(|| size().0)
}

/// Whether TERM is empty, `dumb` or (except on Windows) unset, or the terminal is a compilation buffer
/// of Emacs. That may inherit any TERM, but finds no location between control sequences.
fn is_dumb() -> bool {
    std::env::var("INSIDE_EMACS").is_ok_and(|mode| mode.ends_with(",compile"))
        || std::env::var_os("TERM").is_some_and(|name| name.is_empty())
        || !anstyle_query::term_supports_color()
}

/// Whether standard output can be redrawn. This excludes a terminal that belongs to other processes
/// (`setsid`).
pub fn can_redraw() -> bool {
    is_interactive() && !is_dumb() && terminal::owns_output()
}

/// Whether key presses can be read, which requires standard input and output to be this process's
/// terminal.
pub fn can_read_keys() -> bool {
    can_redraw() && terminal::owns_input()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn colored(color: ColorChoice, capable: bool, variables: &[(&str, &str)]) -> bool {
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
        assert!(colored(ColorChoice::Always, false, &[("NO_COLOR", "1")]));
        assert!(!colored(
            ColorChoice::Never,
            true,
            &[("CLICOLOR_FORCE", "1")]
        ));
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
                colored(ColorChoice::Auto, true, variables),
                on_terminal,
                "{variables:?}"
            );
            assert_eq!(
                colored(ColorChoice::Auto, false, variables),
                elsewhere,
                "{variables:?}"
            );
        }
    }
}
