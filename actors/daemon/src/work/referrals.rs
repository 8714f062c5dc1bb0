//! Decides whether a client's `Elsewhere` is followed. Each one makes this machine dial, so a job has only a few.

use std::collections::BTreeSet;

use flotilla_messages::inputs::Digest;

/// The maximum number of fetches at a time.
const MAX_AT_ONCE: u32 = 2;
/// The maximum number of fetches of one job.
const MAX_FETCHES: u32 = 32;
/// After this many failed fetches, the client sends everything itself.
const MAX_FAILURES: u32 = 3;

/// The answer to an `Elsewhere`.
#[derive(Debug, PartialEq, Eq)]
pub enum Referral {
    /// Fetch the blobs.
    Followed,
    /// Request the blobs from the client again.
    Declined,
    /// The client breaks the protocol, in this way.
    Refused(&'static str),
}

/// The blobs that one job was told to fetch from other peers.
#[derive(Debug, Default)]
pub struct Referrals {
    /// The blobs that were requested in this round.
    wanted: BTreeSet<Digest>,
    /// The blobs for which the client has named a holder, in any round.
    named: BTreeSet<Digest>,
    begun: u32,
    running: u32,
    failed: u32,
}

impl Referrals {
    /// A round begins in which these blobs are requested.
    pub fn wanted(&mut self, blobs: &[Digest]) {
        self.wanted = blobs.iter().copied().collect();
    }

    /// The client names a holder of these blobs.
    pub fn refer(&mut self, blobs: &[Digest]) -> Referral {
        if blobs.is_empty() || !blobs.iter().all(|blob| self.wanted.contains(blob)) {
            return Referral::Refused("a source of blobs that were not requested");
        }
        if !blobs.iter().all(|blob| self.named.insert(*blob)) {
            return Referral::Refused("a second source of one blob");
        }
        if self.running >= MAX_AT_ONCE || self.begun >= MAX_FETCHES || self.failed >= MAX_FAILURES {
            return Referral::Declined;
        }
        self.begun += 1;
        self.running += 1;
        Referral::Followed
    }

    /// A fetch has ended, with all of its blobs or not.
    pub fn ended(&mut self, complete: bool) {
        self.running = self.running.saturating_sub(1);
        self.failed += u32::from(!complete);
    }

    /// Whether any fetch is under way.
    pub fn is_fetching(&self) -> bool {
        self.running > 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_wanted_blob_has_a_source_and_only_one_in_all_rounds() {
        let mut referrals = Referrals::default();
        let blob = [Digest([1; 32])];
        assert!(matches!(referrals.refer(&blob), Referral::Refused(_)));
        referrals.wanted(&blob);
        assert!(matches!(referrals.refer(&[]), Referral::Refused(_)));
        assert_eq!(referrals.refer(&blob), Referral::Followed);
        referrals.wanted(&blob);
        assert!(matches!(referrals.refer(&blob), Referral::Refused(_)));
    }

    #[test]
    fn many_blobs_do_not_make_many_dials() {
        let blobs: Vec<_> = (0..200).map(|number| Digest([number; 32])).collect();
        for (complete, most) in [(true, MAX_FETCHES), (false, MAX_FAILURES)] {
            let mut referrals = Referrals::default();
            let mut dials = 0;
            referrals.wanted(&blobs);
            for blob in blobs.chunks(1) {
                if referrals.refer(blob) == Referral::Followed {
                    dials += 1;
                    referrals.ended(complete);
                }
            }
            assert_eq!(dials, most);
        }
    }
}
