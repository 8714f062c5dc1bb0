//! Tickets: a client lets one peer fetch the blobs of its job from another.
//!
//! A ticket is signed, so the holder of the blobs needs no prior message from the client and keeps
//! no state. It is encoded as the client's public key (32 bytes), then its signature (64 bytes)
//! over the domain, the job and the fetcher's fingerprint.

use ed25519_dalek::{Signature, Signer, SigningKey};
use serde::{Deserialize, Serialize};

use crate::fingerprint::{Fingerprint, key_from_bytes};

/// Domain separation: prevents a ticket's signature from being valid for anything else signed by
/// the same key.
const DOMAIN: &[u8] = b"flotilla ticket v1\0";

/// A client's permission for one peer to fetch the blobs of one job. Untrusted until it is
/// [checked](Self::admits).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ticket(#[serde(with = "serde_bytes")] Vec<u8>);

impl Ticket {
    /// Signs a ticket for `fetcher`. `job` is the exporter value of the client's link to the holder
    /// of the blobs.
    pub fn issue(client: &SigningKey, job: &[u8; 32], fetcher: Fingerprint) -> Self {
        let signature = client.sign(&signed_message(job, fetcher));
        Self(
            [
                client.verifying_key().as_bytes().as_slice(),
                &signature.to_bytes(),
            ]
            .concat(),
        )
    }

    /// Whether `client` issued this ticket, for this job and this fetcher.
    pub fn admits(&self, client: Fingerprint, job: &[u8; 32], fetcher: Fingerprint) -> bool {
        let Some((key, signature)) = self.0.split_first_chunk::<32>() else {
            return false;
        };
        let (Ok(key), Ok(signature)) = (key_from_bytes(key), Signature::from_slice(signature))
        else {
            return false;
        };
        Fingerprint::from_key(&key) == client
            && key
                .verify_strict(&signed_message(job, fetcher), &signature)
                .is_ok()
    }
}

fn signed_message(job: &[u8; 32], fetcher: Fingerprint) -> Vec<u8> {
    [DOMAIN, job, &fetcher.0].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ticket_holds_for_one_client_one_job_and_one_fetcher() {
        let [key, other_key] = [1, 2].map(|seed| SigningKey::from_bytes(&[seed; 32]));
        let client = Fingerprint::from_key(&key.verifying_key());
        let job = [3; 32];
        let fetcher = Fingerprint([4; 32]);
        let ticket = Ticket::issue(&key, &job, fetcher);
        assert!(ticket.admits(client, &job, fetcher));
        assert!(!ticket.admits(client, &[5; 32], fetcher));
        assert!(!ticket.admits(client, &job, Fingerprint([5; 32])));
        assert!(!Ticket::issue(&other_key, &job, fetcher).admits(client, &job, fetcher));
        for length in [0, 31, 32, 95, 97] {
            let mut bytes = ticket.0.clone();
            bytes.resize(length, 0);
            assert!(
                !Ticket(bytes).admits(client, &job, fetcher),
                "{length} bytes"
            );
        }
    }
}
