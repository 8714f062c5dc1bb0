//! Lines of a terminal that are drawn repeatedly, below everything else.

use std::fmt::Write;

/// The lines that are drawn now.
///
/// The cursor always stands at the beginning of the first one. A terminal that wraps lines anew when its width changes
/// keeps it there, so that whatever follows can be overwritten without knowing how many rows it takes.
#[derive(Debug, Default)]
pub struct Frame {
    lines: Vec<String>,
}

impl Frame {
    /// Returns the text that draws these lines in place of the ones before; empty if they are the same. Each must be
    /// shorter than the terminal's width.
    pub fn draw(&mut self, lines: Vec<String>) -> String {
        if lines == self.lines {
            return String::new();
        }
        self.lines = lines;
        self.redraw()
    }

    /// Returns the text that draws the same lines again, after something else was written.
    pub fn redraw(&self) -> String {
        let Some(below) = self.lines.len().checked_sub(1) else {
            return String::new();
        };
        // Each line is overwritten, and then the rest of it erased: the other way round it would flicker.
        let mut text = format!("\r{}\x1b[K\x1b[J\r", self.lines.join("\x1b[K\r\n"));
        if below > 0 {
            // Writing to a `String` cannot fail.
            let _ = write!(text, "\x1b[{below}A");
        }
        text
    }

    /// Returns the text that erases the lines until they are drawn again.
    pub fn erase(&self) -> &'static str {
        if self.lines.is_empty() {
            ""
        } else {
            "\r\x1b[J"
        }
    }

    /// Forgets the lines: they are erased, or belong to the past of a terminal that others use now.
    pub fn forget(&mut self) {
        self.lines.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cursor_returns_to_the_first_line() {
        let mut frame = Frame::default();
        assert_eq!((frame.erase(), frame.redraw()), ("", String::new()));
        assert_eq!(frame.draw(vec!["a".into()]), "\ra\x1b[K\x1b[J\r");
        let drawn = frame.draw(vec!["a".into(), "b".into(), "c".into()]);
        assert_eq!(drawn, "\ra\x1b[K\r\nb\x1b[K\r\nc\x1b[K\x1b[J\r\x1b[2A");
        assert_eq!((frame.erase(), frame.redraw()), ("\r\x1b[J", drawn));
        assert_eq!(frame.draw(vec!["a".into(), "b".into(), "c".into()]), "");
        frame.forget();
        assert_eq!((frame.erase(), frame.redraw()), ("", String::new()));
    }
}
