//! The pairing protocol, in which a user establishes trust between two machines by comparing a code
//! shown on both.
//!
//! ```text
//!  one side                                 the other
//!    |--- Commit(digest of its nonce) --->  |
//!    |  <--- Commit(digest of its nonce) ---|
//!    |--- Reveal(nonce) ----------------->  |   only after receiving the other's commitment
//!    |  <----------------- Reveal(nonce) ---|
//!    |     both show the code: a digest of both keys and both nonces, as six digits
//!    |--- Answer(yes) ------------------->  |   once a person has compared them
//!    |  <------------------- Answer(yes) ---|
//! ```
//!
//! A man in the middle has a different key from the two machines, so they show different codes
//! unless the attacker finds nonces that make them equal. It cannot search for such nonces, because
//! it must commit to its own before it learns the others. That leaves it a one-in-a-million guess
//! per attempt. The links authenticate the keys; this module only computes the digests.

use std::fmt;

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::Fingerprint;
use crate::untrusted::{NAME, untrusted_text};

/// The number of different codes.
const CODES: u64 = 1_000_000;

/// A random number that is used for one code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Nonce(#[serde(with = "serde_bytes")] pub [u8; 32]);

/// A digest that binds its sender to a nonce without revealing it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct NonceCommitment(#[serde(with = "serde_bytes")] pub [u8; 32]);

/// The code that both sides show, from 0 to 999999. Displayed as `012 345`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct PairingCode(pub u32);

/// A message between two machines that are being paired. Each side sends one of each kind, in this
/// order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PairingMessage {
    /// The sender's commitment.
    Commit(NonceCommitment),
    /// The nonce that the sender has committed to.
    Reveal(Nonce),
    /// Whether the user at the sender's machine confirmed that the codes match.
    Answer(bool),
}

impl Nonce {
    /// Derives the nonce with this sequence number. The nonces cannot be predicted without the
    /// random `seed`.
    pub fn derive(seed: &[u8; 32], number: u64) -> Self {
        Self(digest(b"nonce", &[seed, &number.to_be_bytes()]))
    }
}

impl NonceCommitment {
    /// Creates the commitment to `nonce` from the machine `by` to the machine `to`. It cannot be
    /// reused for other machines.
    pub fn new(by: &Fingerprint, to: &Fingerprint, nonce: &Nonce) -> Self {
        Self(digest(b"commitment", &[&by.0, &to.0, &nonce.0]))
    }
}

impl PairingCode {
    /// The code of two machines, each with its nonce. Their order does not matter.
    pub fn new(one: (&Fingerprint, &Nonce), other: (&Fingerprint, &Nonce)) -> Self {
        let (low, high) = if one.0 < other.0 {
            (one, other)
        } else {
            (other, one)
        };
        let digest = digest(b"code", &[&low.0.0, &high.0.0, &low.1.0, &high.1.0]);
        let [a, b, c, d, e, f, g, h, ..] = digest;
        // The remainder is below a million, so the cast is lossless.
        Self((u64::from_be_bytes([a, b, c, d, e, f, g, h]) % CODES) as u32)
    }
}

impl fmt::Display for PairingCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:03} {:03}", self.0 / 1000, self.0 % 1000)
    }
}

/// Computes a domain-separated digest. For each `purpose`, all parts have fixed sizes, so the
/// concatenation is unambiguous.
fn digest(purpose: &[u8], parts: &[&[u8]]) -> [u8; 32] {
    let mut hash = Sha256::new();
    hash.update(b"flotilla pairing v1\0");
    hash.update(purpose);
    hash.update([0]);
    for part in parts {
        hash.update(part);
    }
    hash.finalize().into()
}

/// The size of a machine name in bytes, which is the maximum length of a DNS label.
pub const NAME_SIZE: usize = 63;

/// A machine's self-reported name. Any machine can claim any name, so it is not an identity.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct MachineName(#[serde(with = "serde_bytes")] [u8; NAME_SIZE]);

/// The part of a datagram that is shown to users and used by `peerd pair`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MachineLabel {
    /// The sender's name.
    pub name: MachineName,
    /// Whether the sender is running `peerd pair`, and so is available for pairing.
    pub pairing: bool,
}

impl MachineName {
    /// Creates a name, truncated to [`NAME_SIZE`] bytes.
    pub fn new(name: &str) -> Self {
        let mut bytes = [0; NAME_SIZE];
        let end = name.floor_char_boundary(NAME_SIZE);
        bytes[..end].copy_from_slice(&name.as_bytes()[..end]);
        Self(bytes)
    }

    /// Creates a name from zero-padded bytes.
    pub fn from_bytes(bytes: [u8; NAME_SIZE]) -> Self {
        Self(bytes)
    }

    /// Returns the name as zero-padded bytes.
    pub fn to_bytes(self) -> [u8; NAME_SIZE] {
        self.0
    }

    /// Returns the name sanitized for display, or `None` if it is empty.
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
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn codes_have_six_digits() {
        assert_eq!(PairingCode(0).to_string(), "000 000");
        assert_eq!(PairingCode(12_345).to_string(), "012 345");
        assert_eq!(PairingCode(999_999).to_string(), "999 999");
    }

    #[test]
    fn a_commitment_cannot_be_sent_back_as_ones_own() {
        let anna = Fingerprint([1; 32]);
        let bob = Fingerprint([2; 32]);
        let nonce = Nonce([3; 32]);
        let commitment = NonceCommitment::new(&anna, &bob, &nonce);
        assert_ne!(commitment, NonceCommitment::new(&bob, &anna, &nonce));
        assert_ne!(
            commitment,
            NonceCommitment::new(&anna, &Fingerprint([4; 32]), &nonce)
        );
        assert_ne!(
            commitment,
            NonceCommitment::new(&anna, &bob, &Nonce([4; 32]))
        );
    }

    #[test]
    fn a_change_of_a_key_or_a_nonce_changes_the_code() {
        let code = |[one, other, first, second]: [u8; 4]| {
            let one = Fingerprint([one; 32]);
            let other = Fingerprint([other; 32]);
            PairingCode::new((&one, &Nonce([first; 32])), (&other, &Nonce([second; 32])))
        };
        let codes = [
            [1, 2, 3, 4],
            [5, 2, 3, 4],
            [1, 5, 3, 4],
            [1, 2, 5, 4],
            [1, 2, 3, 5],
            [1, 2, 4, 3],
        ]
        .map(code);
        for (at, one) in codes.iter().enumerate() {
            assert!(codes[..at].iter().all(|other| other != one), "{codes:?}");
        }
    }

    proptest! {
        #[test]
        fn both_sides_compute_the_same_code(keys: [[u8; 32]; 2], nonces: [[u8; 32]; 2]) {
            let one = Fingerprint(keys[0]);
            let other = Fingerprint(keys[1]);
            let first = Nonce(nonces[0]);
            let second = Nonce(nonces[1]);
            prop_assume!(one != other);
            let code = PairingCode::new((&one, &first), (&other, &second));
            prop_assert_eq!(code, PairingCode::new((&other, &second), (&one, &first)));
            prop_assert!(u64::from(code.0) < CODES);
        }
    }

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
