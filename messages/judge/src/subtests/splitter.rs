//! Splits a stream that arrives in arbitrary pieces into lines, in bounded memory.

/// The number of bytes that are always kept of a long line. The driver truncates its strings, so a
/// record is much smaller.
const MAX_LINE: usize = 1 << 20;

/// Which part to keep of a line that is longer than [`MAX_LINE`].
#[derive(Clone, Copy, Debug)]
pub(super) enum Keep {
    Start,
    End,
}

/// Buffers the incomplete last line of a stream.
#[derive(Debug, Default)]
pub(super) struct LineSplitter {
    pending: Vec<u8>,
}

impl LineSplitter {
    /// Returns the lines that `bytes` completes, including their line endings.
    pub(super) fn split(&mut self, bytes: &[u8], keep: Keep) -> Vec<Vec<u8>> {
        let mut lines = Vec::new();
        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            match keep {
                Keep::Start => self.pending.truncate(MAX_LINE),
                // Draining moves the rest of the buffer, so don't do it for every piece.
                Keep::End if self.pending.len() > 2 * MAX_LINE => {
                    self.pending.drain(..self.pending.len() - MAX_LINE);
                }
                Keep::End => {}
            }
            self.pending.extend_from_slice(piece);
            if piece.ends_with(b"\n") {
                lines.push(std::mem::take(&mut self.pending));
            }
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Feeds one line of about four times the limit.
    fn long_line(keep: Keep) -> Vec<u8> {
        let mut splitter = LineSplitter::default();
        assert!(splitter.split(b"start", keep).is_empty());
        for _ in 0..4 * MAX_LINE / 4096 {
            assert!(splitter.split(&[b'x'; 4096], keep).is_empty());
        }
        splitter.split(b"end\nnext", keep).remove(0)
    }

    #[test]
    fn a_long_line_keeps_the_requested_part() {
        let line = long_line(Keep::Start);
        assert!(line.starts_with(b"startx") && line.len() < 2 * MAX_LINE);
        let line = long_line(Keep::End);
        assert!(line.ends_with(b"xend\n") && line.len() < 3 * MAX_LINE);
    }
}
