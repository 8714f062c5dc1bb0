//! What is remembered beyond the life of a single link.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::net::IpAddr;
use std::rc::Rc;
use std::time::Instant;

use flotilla_messages::Fingerprint;
use flotilla_runtime::rate_limit::StrangerLog;

use crate::trust::MAX_TRUSTED;

/// The records of all links of a program. Clones share them, so that a link on one port keeps places on the others.
#[derive(Clone, Debug, Default)]
pub struct LinkRecords(Rc<RefCell<SharedRecords>>);

#[derive(Debug, Default)]
struct SharedRecords {
    accepted: u64,
    /// Trusted keys with the address of their last link, the latest first.
    linked: VecDeque<(Fingerprint, IpAddr)>,
    failed_dials: StrangerLog<IpAddr>,
}

impl LinkRecords {
    /// Returns the number of a connection that was just accepted.
    pub(super) fn next_number(&self) -> u64 {
        let mut records = self.0.borrow_mut();
        records.accepted += 1;
        records.accepted
    }

    /// Notes a link with a trusted key at this address.
    pub(super) fn linked(&self, key: Fingerprint, address: IpAddr) {
        let linked = &mut self.0.borrow_mut().linked;
        linked.retain(|(other, _)| *other != key);
        linked.push_front((key, address.to_canonical()));
        linked.truncate(MAX_TRUSTED);
    }

    /// Whether a key that is still trusted had its last link at this address.
    pub(super) fn is_familiar(
        &self,
        address: IpAddr,
        is_trusted: impl Fn(Fingerprint) -> bool,
    ) -> bool {
        self.0
            .borrow()
            .linked
            .iter()
            .any(|(key, at)| *at == address && is_trusted(*key))
    }

    /// Decides on the log line for a dial that failed, like [`StrangerLog::pass`].
    pub(super) fn dial_failed(&self, now: Instant, address: IpAddr) -> Option<String> {
        self.0.borrow_mut().failed_dials.pass(now, address)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_familiar_until_its_key_moves_or_loses_trust() {
        let records = LinkRecords::default();
        let key = Fingerprint([1; 32]);
        let [old, new] = [1, 2].map(|host| IpAddr::from([10, 0, 0, host]));
        records.linked(key, old);
        assert!(records.is_familiar(old, |_| true) && !records.is_familiar(new, |_| true));
        records.linked(key, new);
        assert!(records.is_familiar(new, |_| true) && !records.is_familiar(old, |_| true));
        assert!(!records.is_familiar(new, |_| false));
    }
}
