//! Lines on standard error.

use std::borrow::Cow;
use std::io::{self, IsTerminal};

use super::printable::{is_in_github_actions, printable, without_commands};
use super::stream::Console;

/// Returns printable text for a line on standard error. GitHub Actions obeys nothing in it.
pub fn for_stderr(text: &str) -> Cow<'_, str> {
    let text = printable(text.as_bytes(), false);
    if is_in_github_actions() {
        Cow::Owned(without_commands(&text))
    } else if io::stderr().is_terminal() {
        // Further lines are commands or quotations, which stay whole.
        let (first, rest) = text.split_at(text.find('\n').unwrap_or(text.len()));
        Cow::Owned(Console::monochrome().fitted(4, first) + rest)
    } else {
        text
    }
}

/// Writes a line to standard error and ignores errors. `eprintln!` would panic if it is closed, full or a pipe without
/// a reader, and that must not change a command's exit code. Control sequences, as in the names of tests, are shown.
#[macro_export]
macro_rules! notice {
    ($($words:tt)*) => {{
        use std::io::Write as _;
        let text = format!($($words)*);
        let _ = writeln!(std::io::stderr(), "{}", $crate::for_stderr(&text));
    }};
}
