//! Handovers: a key withdraws for good, and names the key that takes its place.
//!
//! | size | what |
//! |---|---|
//! | 32 | the old public key |
//! | 32 | the new public key |
//! | 64 | the old key's Ed25519 signature over the domain and both keys |
//! | 64 | the new key's signature over the same |
//!
//! The new key signs too, so that no key is made a successor against its will. A handover has neither a serial nor a
//! time: a thief of the old key could choose them as freely as its owner. Several are stored and sent back to back.

use ed25519_dalek::{Signature, Signer, SigningKey, VerifyingKey};

use crate::fingerprint::{Fingerprint, key_from_bytes};

/// Domain separation: prevents a handover's signatures from being valid for anything else signed by the same keys.
const DOMAIN: &[u8] = b"flotilla handover v1\0";
/// The size of a handover, in bytes.
pub const HANDOVER_SIZE: usize = 2 * 32 + 2 * 64;
/// The maximum number of handovers in one message.
pub const MAX_HANDOVERS: usize = 1024;
/// How many of its latest handovers a machine presents. They fit into the one message of a stranger.
pub const MAX_PRESENTED: usize = 8;

/// A handover whose signatures have been verified; it cannot be constructed otherwise.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Handover {
    old: Fingerprint,
    successor: Fingerprint,
    bytes: Vec<u8>,
}

/// The bytes are not a handover.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not a handover that both of its keys have signed")]
pub struct HandoverError;

impl Handover {
    /// Signs that `new` replaces `old`.
    pub fn sign(old: &SigningKey, new: &SigningKey) -> Self {
        let keys = [old, new].map(SigningKey::verifying_key);
        let body = keys.map(|key| key.to_bytes()).concat();
        let signatures = [old, new]
            .map(|key| key.sign(&[DOMAIN, &body].concat()).to_bytes())
            .concat();
        let [old, successor] = keys.each_ref().map(Fingerprint::from_key);
        Self {
            old,
            successor,
            bytes: [body, signatures].concat(),
        }
    }

    /// Returns the old and the new key that the bytes name, without the cost of verifying them.
    ///
    /// # Errors
    /// [`HandoverError`] unless they begin with two different, usable keys.
    pub fn claimed(bytes: &[u8]) -> Result<[Fingerprint; 2], HandoverError> {
        Ok(keys(bytes)?.each_ref().map(Fingerprint::from_key))
    }

    /// Reads a handover and verifies both signatures.
    ///
    /// # Errors
    /// [`HandoverError`] for anything but the exact bytes that both keys signed.
    pub fn open(bytes: &[u8]) -> Result<Self, HandoverError> {
        let ([body, by_old, by_new], []) = bytes.as_chunks::<64>() else {
            return Err(HandoverError);
        };
        let keys = keys(body)?;
        let signed = [DOMAIN, body].concat();
        for (key, signature) in keys.iter().zip([by_old, by_new]) {
            key.verify_strict(&signed, &Signature::from_bytes(signature))
                .map_err(|_| HandoverError)?;
        }
        let [old, successor] = keys.each_ref().map(Fingerprint::from_key);
        Ok(Self {
            old,
            successor,
            bytes: bytes.to_vec(),
        })
    }

    /// Returns the bytes of these handovers, as stored and sent.
    pub fn join<'a>(handovers: impl IntoIterator<Item = &'a Self>) -> Vec<u8> {
        handovers
            .into_iter()
            .flat_map(|handover| &handover.bytes)
            .copied()
            .collect()
    }

    /// The key that is withdrawn.
    pub fn old(&self) -> Fingerprint {
        self.old
    }

    /// The key that takes its place.
    pub fn successor(&self) -> Fingerprint {
        self.successor
    }
}

fn keys(bytes: &[u8]) -> Result<[VerifyingKey; 2], HandoverError> {
    let key = |bytes| key_from_bytes(bytes).map_err(|_| HandoverError);
    match bytes.as_chunks::<32>().0 {
        [old, new, ..] if old != new => Ok([key(old)?, key(new)?]),
        _ => Err(HandoverError),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_exact_bytes_that_both_keys_signed_are_a_handover() {
        let [old, new] = [1, 2].map(|seed| SigningKey::from_bytes(&[seed; 32]));
        let handover = Handover::sign(&old, &new);
        let good = Handover::join([&handover]);
        assert_eq!(
            Handover::claimed(&good),
            Ok([handover.old(), handover.successor()])
        );
        assert_eq!(
            (good.len(), Handover::open(&good)),
            (HANDOVER_SIZE, Ok(handover))
        );
        for at in 0..HANDOVER_SIZE {
            let mut bad = good.clone();
            bad[at] ^= 1;
            assert!(
                Handover::open(&bad).is_err() && Handover::open(&good[..at]).is_err(),
                "byte {at}"
            );
        }
        let backwards = [&good[32..64], &good[..32], &good[128..], &good[64..128]].concat();
        for bad in [
            backwards,
            [&good[..], &[0]].concat(),
            Handover::sign(&old, &old).bytes,
        ] {
            assert_eq!(Handover::open(&bad), Err(HandoverError));
        }
    }
}
