//! The job slots reserved for this machine's own user. Owner and guests together never use more slots than there
//! are.

use std::collections::BTreeMap;

use flotilla_net::link::LinkId;

/// The claims of runners on this host; each lasts as long as the runner's link.
#[derive(Debug)]
pub struct Slots {
    jobs: u16,
    claims: BTreeMap<LinkId, u16>,
}

impl Slots {
    /// Creates this many slots, none of them claimed.
    pub fn new(jobs: u16) -> Self {
        Self {
            jobs,
            claims: BTreeMap::new(),
        }
    }

    /// Replaces the claim of this link. Returns the number of slots granted, which is less than `slots` if not enough
    /// are free.
    pub fn claim(&mut self, link: LinkId, slots: u16) -> u16 {
        self.claims.remove(&link);
        let granted = slots.min(self.jobs - self.claimed());
        if granted > 0 {
            self.claims.insert(link, granted);
        }
        granted
    }

    /// Releases the claim of a link that has ended.
    pub fn release(&mut self, link: LinkId) {
        self.claims.remove(&link);
    }

    /// Returns the number of claimed slots, which is at most the number of slots.
    pub fn claimed(&self) -> u16 {
        self.claims.values().sum()
    }

    /// Returns the number of slots of this machine.
    pub fn jobs(&self) -> u16 {
        self.jobs
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn never_more_is_claimed_than_there_is(jobs in 0..20_u16, steps in prop::collection::vec((0..4_u64, 0..30_u16, any::<bool>()), 0..40)) {
            let mut slots = Slots::new(jobs);
            for (link, wanted, release) in steps {
                let link = LinkId::Accepted(link);
                if release {
                    slots.release(link);
                } else {
                    let granted = slots.claim(link, wanted);
                    prop_assert!(granted <= wanted);
                    prop_assert!(granted == wanted || slots.claimed() == jobs, "what is free is given");
                }
                prop_assert!(slots.claimed() <= jobs);
            }
            for link in 0..4 {
                slots.release(LinkId::Accepted(link));
            }
            prop_assert_eq!(slots.claimed(), 0);
        }
    }
}
