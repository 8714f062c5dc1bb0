//! Messages on standard error.

use std::borrow::Cow;
use std::io::{self, IsTerminal};

use super::printable::{is_in_github_actions, printable_text, without_commands};
use super::stream::Console;
use super::terminal;

/// Sanitizes a message for standard error, and neutralises GitHub Actions workflow commands in it.
/// On a terminal, wraps the first line and any `help: ` lines.
pub fn for_stderr(text: &str) -> Cow<'_, str> {
    let text = printable_text(text);
    if is_in_github_actions() {
        Cow::Owned(without_commands(&text))
    } else if io::stderr().is_terminal() && !terminal::is_ci() {
        // Standard output may be a pipe, so its width cannot be used.
        let console = Console::monochrome().with_columns(|| Some(terminal::size().0));
        Cow::Owned(wrap_prose(&text, &console))
    } else {
        text
    }
}

/// Wraps the first line and any `help: ` lines. Other lines are commands or quotations, which must
/// stay intact.
fn wrap_prose(text: &str, console: &Console) -> String {
    let mut lines = Vec::new();
    for (index, line) in text.split('\n').enumerate() {
        if index == 0 || line.starts_with("help: ") {
            lines.push(console.fitted(4, line));
        } else {
            lines.push(line.to_owned());
        }
    }
    lines.join("\n")
}

/// Writes a line to standard error, ignoring errors. `eprintln!` would panic if the stream is
/// closed, full or a broken pipe, and that must not change a command's exit code. Control
/// sequences, for example in test names, are escaped.
#[macro_export]
macro_rules! notice {
    ($($words:tt)*) => {{
        use std::io::Write as _;
        let text = format!($($words)*);
        let _ = writeln!(std::io::stderr(), "{}", $crate::for_stderr(&text));
    }};
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_first_line_and_help_lines_are_wrapped() {
        let console = Console::over(io::sink(), false).with_columns(|| Some(20));
        let text = "runner: cannot find anything\nrunner --shell out/release/d8\nhelp: pass another directory";
        assert_eq!(
            wrap_prose(text, &console),
            "runner: cannot find\n    anything\nrunner --shell out/release/d8\nhelp: pass another\n    directory"
        );
    }
}
