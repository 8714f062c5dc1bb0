//! Writes to standard output, which may be a terminal, a file on a full disk or a broken pipe.

use std::io::{self, Write};
use std::sync::LazyLock;

use regex::Regex;
use textwrap::core::Word;

use crate::text::constant_regex;
use crate::text::printable::{is_in_github_actions, printable, printable_text, without_commands};
use crate::text::terminal::{self, ColorChoice};

/// The start of a line that says what to do about a message.
pub(super) const HELP: &str = "help: ";

/// The semantic style of a piece of text. Color only adds emphasis: the text must be clear without
/// it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TextStyle {
    /// No color.
    Plain,
    /// The name of a test, or a heading.
    Strong,
    /// A label or a remark.
    Faint,
    /// A success.
    Good,
    /// A failure.
    Bad,
    /// A failure message, or the summary of a failed run.
    Message,
    /// The prefix of a warning.
    Warning,
    /// A heading in help.
    Heading,
    /// The verdict that heads a failure.
    Verdict,
    /// A source location, or the progress bar.
    Place,
    /// The percentage in V8's status line.
    Percent,
}

impl TextStyle {
    /// Returns the parameters of the control sequence (SGR).
    fn code(self) -> Option<&'static str> {
        Some(match self {
            Self::Plain => return None,
            Self::Strong => "1",
            Self::Faint => "2",
            Self::Good => "32",
            Self::Bad => "31",
            Self::Message => "1;31",
            Self::Warning => "1;33",
            Self::Heading => "1;4",
            Self::Verdict => "1;7;31",
            Self::Place => "36",
            Self::Percent => "34",
        })
    }
}

/// Writes text to standard output or another writer. After the first error, all further output is
/// discarded, so that a reporter never fails a run. The error is reported once on standard error,
/// unless it is a broken pipe.
pub struct Console {
    out: Box<dyn Write + Send>,
    color: bool,
    /// Returns the width of the terminal, which may change at any time; `None` for a pipe or a
    /// file.
    columns: fn() -> Option<usize>,
    /// Whether GitHub Actions reads the text.
    github: bool,
    broken: bool,
}

impl Console {
    /// Creates a console on standard output.
    pub fn new(color: ColorChoice) -> Self {
        Self::on_stdout(color.is_on())
    }

    /// Creates a console on standard output that uses colors even if it is not a terminal (`-p
    /// color`).
    pub fn colored(color: ColorChoice) -> Self {
        Self::on_stdout(color.is_on_when_requested())
    }

    /// Creates a console on standard output, always without colors.
    pub fn monochrome() -> Self {
        Self::on_stdout(false)
    }

    fn on_stdout(color: bool) -> Self {
        Self::over(io::stdout(), color).with_columns(terminal::columns)
    }

    /// Treats the console as a terminal whose width is returned by `columns`.
    #[must_use]
    pub fn with_columns(self, columns: fn() -> Option<usize>) -> Self {
        Self { columns, ..self }
    }

    /// Creates a console over this writer, with or without colors.
    pub fn over(out: impl Write + Send + 'static, color: bool) -> Self {
        Self {
            out: Box::new(out),
            color,
            columns: || None,
            github: is_in_github_actions(),
            broken: false,
        }
    }

    /// Whether text may be colored.
    pub fn color(&self) -> bool {
        self.color
    }

    /// Returns the width of the terminal; `None` for a pipe or a file.
    pub fn columns(&self) -> Option<usize> {
        (self.columns)()
    }

    /// Returns `text` in this style if colors are on, and otherwise unchanged.
    pub fn styled(&self, style: TextStyle, text: &str) -> String {
        match style.code() {
            Some(code) if self.color => format!("\x1b[{code}m{text}\x1b[0m"),
            _ => text.to_owned(),
        }
    }

    /// Indents a line and word-wraps it to the terminal's width. Words and commands are never
    /// split, so that they can be copied. In a pipe, the line is not wrapped, so that it can be
    /// searched.
    pub fn wrapped(&self, indent: &str, line: &str) -> String {
        if line.is_empty() {
            return String::new();
        }
        textwrap::fill(line, self.wrapping(indent).initial_indent(indent))
    }

    /// Word-wraps each line of `text` like [`Self::wrapped`]. Continuation rows of an indented line
    /// are indented by at least `hanging` columns.
    pub fn fitted(&self, hanging: usize, text: &str) -> String {
        if self.columns().is_none() {
            return text.to_owned();
        }
        let mut lines = Vec::new();
        for line in text.split('\n') {
            let hanging = match line.len() - line.trim_start().len() {
                0 => hanging.min(4),
                indent => hanging.max(indent),
            };
            lines.push(textwrap::fill(line, self.wrapping(&" ".repeat(hanging))));
        }
        lines.join("\n")
    }

    fn wrapping<'a>(&self, indent: &'a str) -> textwrap::Options<'a> {
        textwrap::Options::new(self.columns().unwrap_or(usize::MAX))
            .subsequent_indent(indent)
            .break_words(false)
            .word_separator(textwrap::WordSeparator::Custom(unbreakable_pieces))
            .word_splitter(textwrap::WordSplitter::NoHyphenation)
    }

    /// Writes `text` and a newline.
    pub fn line(&mut self, text: &str) {
        self.write(format!("{text}\n").as_bytes());
    }

    /// Writes a GitHub Actions workflow command, such as `::error::text`. Commands in all other
    /// output are neutralised.
    pub fn write_workflow_command(&mut self, command: &str) {
        self.send(&format!("{}\n", printable_text(command)));
    }

    /// Writes text and flushes. Control sequences other than colors are escaped.
    pub fn write(&mut self, text: &[u8]) {
        self.write_after("", text);
    }

    /// Writes a trusted control sequence, followed by sanitized text.
    pub fn write_after(&mut self, control: &str, text: &[u8]) {
        if control.is_empty() && text.is_empty() {
            return;
        }
        let text = printable(text, self.color);
        if self.github {
            self.send(&[control, &without_commands(&text)].concat());
        } else {
            self.send(&[control, &text].concat());
        }
    }

    fn send(&mut self, text: &str) {
        if self.broken {
            return;
        }
        if let Err(error) = self
            .out
            .write_all(text.as_bytes())
            .and_then(|()| self.out.flush())
        {
            self.broken = true;
            if error.kind() != io::ErrorKind::BrokenPipe {
                notice!("runner: cannot write to standard output: {error}; the run continues");
            }
        }
    }
}

/// Splits a line where it may wrap: at spaces outside quotes. A second colon in a `help: ` line
/// introduces a command or code, so the rest of that line is one piece.
fn unbreakable_pieces(line: &str) -> Box<dyn Iterator<Item = Word<'_>> + '_> {
    static PIECE: LazyLock<Regex> =
        LazyLock::new(|| constant_regex(r"^ +|(?:`[^`]*`|\B'[^']*'\B|[^ ])+ *"));
    let mut pieces = Vec::new();
    for piece in PIECE.find_iter(line) {
        pieces.push(Word::from(piece.as_str()));
        if line.starts_with(HELP) && piece.start() > 0 && piece.as_str().ends_with(": ") {
            pieces.push(Word::from(&line[piece.end()..]));
            break;
        }
    }
    Box::new(pieces.into_iter())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU32, Ordering};

    use super::*;

    /// A writer that accepts one piece, and then fails.
    struct Full(Arc<AtomicU32>);

    impl Write for Full {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            match self.0.fetch_add(1, Ordering::Relaxed) {
                0 => Ok(bytes.len()),
                _ => Err(io::Error::from(io::ErrorKind::BrokenPipe)),
            }
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn after_the_first_error_nothing_more_is_written() {
        let writes = Arc::default();
        let mut console = Console::over(Full(Arc::clone(&writes)), false);
        for _ in 0..5 {
            console.line("text");
        }
        assert_eq!(writes.load(Ordering::Relaxed), 2);
    }
}
