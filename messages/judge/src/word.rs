//! The search for a whole word: `SyntaxError`, not `MySyntaxErrors`.

/// Searches a text that comes in pieces.
pub(super) struct WordSearch<'a> {
    word: &'a str,
    /// The beginning of the last word, long enough to tell it from `word`.
    last: String,
    found: bool,
}

impl<'a> WordSearch<'a> {
    pub(super) fn new(word: &'a str) -> Self {
        Self {
            word,
            last: String::new(),
            found: false,
        }
    }

    /// Takes the next piece of the text.
    pub(super) fn read(&mut self, piece: &str) {
        for char in piece.chars() {
            if !(char.is_alphanumeric() || matches!(char, '_' | '$')) {
                self.found |= self.last == self.word;
                self.last.clear();
            } else if self.last.len() <= self.word.len() {
                self.last.push(char);
            }
        }
    }

    /// Whether the text has the word.
    pub(super) fn finish(self) -> bool {
        self.found || self.last == self.word
    }
}
