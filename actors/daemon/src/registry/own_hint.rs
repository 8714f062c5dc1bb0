//! The hint that this machine gives at itself.

use std::net::IpAddr;

use ed25519_dalek::SigningKey;
use flotilla_messages::hint::{Hint, MAX_HOSTS, SignedHint, is_one_machine};

/// The number of addresses that are taken on the word of peers. The other places are for this machine's interfaces.
const MAX_SEEN_AT: usize = 2;

/// This machine's hint, and what it is made of.
#[derive(Debug)]
pub struct OwnHint {
    key: SigningKey,
    signed: SignedHint,
    /// The addresses of this machine's interfaces.
    interfaces: Vec<IpAddr>,
    /// The addresses at which peers see this machine, the latest first.
    seen_at: Vec<IpAddr>,
}

impl OwnHint {
    /// Signs the first hint of a daemon, whose hosts are those of the machine's interfaces.
    pub fn new(key: SigningKey, mut hint: Hint) -> Self {
        let interfaces = hint.hosts.clone();
        hint.hosts.truncate(MAX_HOSTS);
        Self {
            signed: hint.sign(&key),
            key,
            interfaces,
            seen_at: Vec::new(),
        }
    }

    /// Returns the current hint.
    pub fn signed(&self) -> &SignedHint {
        &self.signed
    }

    /// Whether an interface of this machine has this address.
    pub fn has_interface(&self, host: IpAddr) -> bool {
        self.interfaces.contains(&host)
    }

    /// Takes the current addresses of this machine's interfaces.
    pub fn set_interfaces(&mut self, hosts: Vec<IpAddr>) {
        if hosts != self.interfaces {
            self.interfaces = hosts;
            self.seen_at.clear();
        }
    }

    /// Notes that a peer sees this machine at this address.
    pub fn seen_at(&mut self, host: IpAddr) {
        if is_one_machine(host) && !host.is_loopback() && !self.seen_at.contains(&host) {
            self.seen_at.insert(0, host);
            self.seen_at.truncate(MAX_SEEN_AT);
        }
    }

    /// Signs a new hint if the addresses have changed. Returns whether they have.
    pub fn renew(&mut self) -> bool {
        // An address that has worked for one peer is likelier than that of a bridge for containers.
        let mut hosts = self.seen_at.clone();
        hosts.extend(
            self.interfaces
                .iter()
                .filter(|it| !self.seen_at.contains(it)),
        );
        hosts.truncate(MAX_HOSTS);
        if hosts == self.signed.hint.hosts {
            return false;
        }
        let hint = Hint {
            serial: self.signed.hint.serial + 1,
            hosts,
            ..self.signed.hint.clone()
        };
        self.signed = hint.sign(&self.key);
        true
    }
}
