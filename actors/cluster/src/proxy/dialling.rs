//! Dials the Work ports of peers.

use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;

use actix::{Addr, Recipient};
use flotilla_messages::Fingerprint;
use flotilla_messages::port::work::WorkMessage;
use flotilla_net::link::{self, Admission, Link, LinkNews, Tls, TlsError};
use flotilla_net::trust::TrustedKeys;
use flotilla_net::trust::identity::Identity;

/// What all links of a run share. So do its clones.
#[derive(Clone)]
pub struct PortDialler {
    /// The identity of this client.
    pub identity: Arc<Identity>,
    /// The keys that are accepted from a peer whose key is not known in advance.
    pub trusted: TrustedKeys,
    /// The settings of the links.
    pub settings: Rc<link::Settings>,
}

impl PortDialler {
    /// Starts a link with this number. With `key`, only a peer with that key is accepted.
    pub(super) fn dial(
        &self,
        number: u64,
        address: SocketAddr,
        key: Option<Fingerprint>,
        owner: Recipient<LinkNews<WorkMessage>>,
    ) -> Result<Addr<Link<WorkMessage>>, TlsError> {
        let keys = key.map_or_else(|| self.trusted.clone(), |key| TrustedKeys::from_iter([key]));
        let tls = Tls::new(self.identity.signing_key(), Admission::TrustedKeys(keys))?;
        Ok(Link::dial(
            number,
            address,
            key,
            &tls,
            Rc::clone(&self.settings),
            owner,
        ))
    }
}
