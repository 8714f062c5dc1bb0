//! Keeps HEAVY tests, serial tests and the tests of a group apart, across all runs that use this machine.
//!
//! Such tests stand in one line until they end. A test gets its permit when none of those before it is in its way, so
//! that nobody waits for ever.

use std::collections::BTreeSet;

use flotilla_messages::port::local::Exclusion;
use flotilla_net::link::LinkId;

/// A run that uses this machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Party {
    /// A client, by its link to the Work port.
    Client(LinkId),
    /// A runner on this host, by its link to the Local port.
    Local(LinkId),
}

#[derive(Debug)]
struct InLine {
    party: Party,
    test: u64,
    exclusion: Exclusion,
    permitted: bool,
}

/// The tests that have a permit or wait for one, in order of arrival.
#[derive(Debug, Default)]
pub struct PermitLine(Vec<InLine>);

impl PermitLine {
    /// Adds a test, unless it is in the line.
    pub fn enter(&mut self, party: Party, test: u64, exclusion: Exclusion) {
        if self.of(party).all(|(other, _)| other != test) {
            self.0.push(InLine {
                party,
                test,
                exclusion,
                permitted: false,
            });
        }
    }

    /// Removes those tests of a party that have ended.
    pub fn leave(&mut self, party: Party, has_ended: impl Fn(u64) -> bool) {
        self.0
            .retain(|entry| entry.party != party || !has_ended(entry.test));
    }

    /// Returns the tests of a party, and whether each has its permit.
    pub fn of(&self, party: Party) -> impl Iterator<Item = (u64, bool)> {
        self.0
            .iter()
            .filter(move |entry| entry.party == party)
            .map(|entry| (entry.test, entry.permitted))
    }

    /// Gives out the permits that are due, and returns their tests.
    pub fn permit(&mut self) -> Vec<(Party, u64)> {
        let mut heavy = 0;
        let mut most = u16::MAX;
        let mut groups = BTreeSet::new();
        let mut new = Vec::new();
        let mut has_serial = false;
        for InLine {
            party,
            test,
            exclusion,
            permitted,
        } in &mut self.0
        {
            let mut is_free = exclusion
                .group
                .as_deref()
                .is_none_or(|group| groups.insert(group));
            is_free &= !(exclusion.serial && std::mem::replace(&mut has_serial, true));
            if let Some(allowed) = exclusion.max_heavy {
                // The strictest run decides.
                most = most.min(allowed.max(1));
                heavy += 1;
                is_free &= heavy <= usize::from(most);
            }
            if is_free && !std::mem::replace(permitted, true) {
                new.push((*party, *test));
            }
        }
        new
    }
}
