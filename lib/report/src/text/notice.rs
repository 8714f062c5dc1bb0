//! Prints the errors, warnings and notes of both programs on standard error, in one style.

use std::fmt::Display;
use std::io::{self, IsTerminal, Write};

use clap::error::ContextKind;

use super::printable::{is_in_github_actions, printable_text, without_commands};
use super::stream::{Console, HELP, TextStyle};
use super::terminal::{self, ColorChoice};

/// Prints a message that starts with the program's name. Use [`notice!`](crate::notice).
pub fn print_notice(text: &str) {
    print(text, TextStyle::Strong);
}

/// Prints why a command of `program` has failed.
pub fn print_error(program: &str, error: &dyn Display) {
    print(&format!("{program}: {error}"), TextStyle::Message);
}

/// Prints the parser's error like one of ours, or the help or version that it stands for, and
/// exits. `command` is the program's name and its subcommand, if any.
pub fn exit_with_usage_error(command: &str, mut error: clap::Error) -> ! {
    error.remove(ContextKind::Usage);
    let rendered = error.render().to_string();
    let Some(message) = rendered.strip_prefix("error: ") else {
        error.exit()
    };
    let mut lines = Vec::new();
    for line in message.lines().filter(|line| !line.is_empty()) {
        if let Some(tip) = line.strip_prefix("  tip: ") {
            lines.push(format!("{HELP}{tip}"));
        } else if let Some(values) = line.strip_prefix("  [possible values: ") {
            let values = values.trim_end_matches(']');
            lines.push(format!("{HELP}the possible values are {values}"));
        } else if !line.starts_with("For more information, try ") {
            lines.push(line.to_owned());
        }
    }
    lines.push(format!("{HELP}see '{command} --help'"));
    let program = command.split(' ').next().unwrap_or(command);
    print_error(program, &lines.join("\n"));
    std::process::exit(error.exit_code())
}

/// Sanitizes a message, and neutralises GitHub Actions workflow commands in it. Ignores errors:
/// `eprintln!` would panic if the stream is closed, full or a broken pipe, and that must not change
/// a command's exit code.
fn print(text: &str, name_style: TextStyle) {
    let mut text = printable_text(text);
    if is_in_github_actions() {
        text = without_commands(&text).into();
    }
    let mut console = Console::over(io::sink(), ColorChoice::is_on_for_stderr());
    if io::stderr().is_terminal() && !terminal::is_ci() {
        // Standard output may be a pipe, so its width cannot be used.
        console = console.with_columns(|| Some(terminal::size().0));
    }
    let _ = writeln!(io::stderr(), "{}", formatted(&text, name_style, &console));
}

/// Wraps the first line and any `help: ` lines, and colors their prefixes. Other lines are commands
/// or quotations, which must stay intact.
fn formatted(text: &str, name_style: TextStyle, console: &Console) -> String {
    let prefixes = [
        ("runner: warning:", TextStyle::Warning),
        ("peerd: warning:", TextStyle::Warning),
        ("runner:", name_style),
        ("peerd:", name_style),
        ("help:", TextStyle::Good),
    ];
    let mut lines = Vec::new();
    for (index, line) in text.split('\n').enumerate() {
        if index > 0 && !line.starts_with(HELP) {
            lines.push(line.to_owned());
            continue;
        }
        let mut line = console.fitted(4, line);
        if let Some((prefix, style)) = prefixes.iter().find(|(text, _)| line.starts_with(text)) {
            line.replace_range(..prefix.len(), &console.styled(*style, prefix));
        }
        lines.push(line);
    }
    lines.join("\n")
}

/// Writes a warning or a note to standard error. Control sequences, for example in test names, are
/// escaped.
#[macro_export]
macro_rules! notice {
    ($($words:tt)*) => {
        $crate::print_notice(&format!($($words)*))
    };
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wrapped(text: &str) -> String {
        let console = Console::over(io::sink(), false).with_columns(|| Some(20));
        formatted(text, TextStyle::Message, &console)
    }

    #[test]
    fn only_the_first_line_and_help_lines_are_wrapped() {
        let text = "runner: cannot find anything\nrunner --shell out/release/d8\nhelp: pass another directory";
        assert_eq!(
            wrapped(text),
            "runner: cannot find\n    anything\nrunner --shell out/release/d8\nhelp: pass another\n    directory"
        );
    }

    #[test]
    fn a_command_is_never_wrapped() {
        for (text, expected) in [
            (
                "help: run `peerd restart --now`, or wait",
                "help: run\n    `peerd restart --now`,\n    or wait",
            ),
            (
                "help: it's in 'runner help suites'",
                "help: it's in\n    'runner help suites'",
            ),
            (
                "help: rerun it: runner --rerun-failed a b",
                "help: rerun it:\n    runner --rerun-failed a b",
            ),
        ] {
            assert_eq!(wrapped(text), expected);
        }
    }
}
