//! Standard output, which may be a terminal, a file on a full disk or a pipe whose reader has gone.

use std::io::{self, Write};

use crate::printable::{is_in_github_actions, printable, without_commands};
use crate::terminal::Color;

/// A writer of whole pieces of text to standard output or another writer. After the first error it writes nothing more:
/// a reporter never fails a run. Such an error is reported once on standard error, except a broken pipe.
pub struct Console {
    out: Box<dyn Write + Send>,
    color: bool,
    /// Whether GitHub Actions reads the text.
    github: bool,
    broken: bool,
}

impl Console {
    /// Creates a console on standard output.
    pub fn new(color: Color) -> Self {
        Self::over(io::stdout(), color.is_on())
    }

    /// Creates a console on standard output, with colours also if it is no terminal (`-p color`).
    pub fn colored(color: Color) -> Self {
        Self::over(io::stdout(), color.is_on_anywhere())
    }

    /// Creates a console on standard output, always without colours.
    pub fn monochrome() -> Self {
        Self::over(io::stdout(), false)
    }

    /// Creates a console over this writer, with or without colours.
    pub fn over(out: impl Write + Send + 'static, color: bool) -> Self {
        Self {
            out: Box::new(out),
            color,
            github: is_in_github_actions(),
            broken: false,
        }
    }

    /// Returns true if text may be coloured.
    pub fn color(&self) -> bool {
        self.color
    }

    /// Returns `text` in this ANSI style (such as `1;31`) if colours are on, and otherwise unchanged.
    pub fn styled(&self, style: &str, text: &str) -> String {
        if self.color {
            format!("\x1b[{style}m{text}\x1b[0m")
        } else {
            text.to_owned()
        }
    }

    /// Writes `text` and a newline.
    pub fn line(&mut self, text: &str) {
        let mut bytes = Vec::with_capacity(text.len() + 1);
        bytes.extend_from_slice(text.as_bytes());
        bytes.push(b'\n');
        self.write(&bytes);
    }

    /// Writes a command for GitHub Actions, such as `::error::text`. All other text is written so that it contains none.
    pub fn command(&mut self, command: &str) {
        self.send(&format!("{}\n", printable(command.as_bytes(), false)));
    }

    /// Writes text and flushes. Of control sequences in it, only colours take effect.
    pub fn write(&mut self, text: &[u8]) {
        self.write_after("", text);
    }

    /// Writes text after a control sequence of the reporter's own.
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
