//! A machine's name for itself, shown to users.

use std::fmt;

use crate::untrusted::{NAME, untrusted_text};

/// The size of a machine's name in bytes: that of the longest part of a host name between two dots.
pub const NAME_SIZE: usize = 63;

/// A machine's name, as the machine states it. Any machine may use any name, so it identifies nothing.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct MachineName([u8; NAME_SIZE]);

/// The part of a datagram that is for users and for `peerd pair`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Label {
    /// The sender's name.
    pub name: MachineName,
    /// Whether `peerd pair` runs there, so that another machine may be paired with it.
    pub pairing: bool,
}

impl MachineName {
    /// This name, without what exceeds [`NAME_SIZE`].
    pub fn new(name: &str) -> Self {
        let mut bytes = [0; NAME_SIZE];
        let mut end = name.len().min(NAME_SIZE);
        while !name.is_char_boundary(end) {
            end -= 1;
        }
        bytes[..end].copy_from_slice(&name.as_bytes()[..end]);
        Self(bytes)
    }

    /// The name with these bytes; shorter ones end with zeros.
    pub fn from_bytes(bytes: [u8; NAME_SIZE]) -> Self {
        Self(bytes)
    }

    /// The name's bytes, filled up with zeros.
    pub fn to_bytes(self) -> [u8; NAME_SIZE] {
        self.0
    }

    /// The name, fit to be shown; `None` if it is empty.
    pub fn shown(&self) -> Option<String> {
        let length = self
            .0
            .iter()
            .position(|byte| *byte == 0)
            .unwrap_or(NAME_SIZE);
        (length > 0).then(|| untrusted_text(&self.0[..length], NAME))
    }
}

impl Default for MachineName {
    /// The empty name.
    fn default() -> Self {
        Self([0; NAME_SIZE])
    }
}

impl fmt::Debug for MachineName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.shown().unwrap_or_default(), f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_cut_between_characters_and_shown_without_tricks() {
        assert_eq!(MachineName::new("beta").shown().as_deref(), Some("beta"));
        assert_eq!(MachineName::new("").shown(), None);
        let long = MachineName::new(&"ä".repeat(40));
        assert_eq!(long.shown(), Some("ä".repeat(31)));
        assert_eq!(
            MachineName::new("a\u{1b}[2J").shown().as_deref(),
            Some("a\\x1b[2J")
        );
        assert_eq!(
            MachineName::from_bytes([0xff; NAME_SIZE]).shown(),
            Some("\u{fffd}".repeat(NAME_SIZE))
        );
    }
}
