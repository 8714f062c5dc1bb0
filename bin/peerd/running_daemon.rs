//! Sends requests to the daemon that is running for a home directory.

use std::collections::BTreeMap;

use flotilla_messages::Fingerprint;
use flotilla_messages::fingerprint::{FingerprintError, MIN_DIGITS, MIN_DIGITS_TO_APPROVE};
use flotilla_messages::port::local::{DaemonOverview, DaemonRequest, DaemonResponse, PeerView};
use flotilla_net::Endpoint;
use flotilla_net::trust::identity::{HomeDir, Identity};
use flotilla_proxy::daemon_client::{DaemonClient, DaemonRequestError};
use flotilla_proxy::proxy::PeerNames;

use crate::peerd::error::CommandError;
use crate::peerd::trust::TrustOutcome;

/// A handle to a running daemon.
pub struct RunningDaemon {
    local: Endpoint,
    identity: Identity,
}

impl RunningDaemon {
    /// Returns the daemon for this home directory, if it is running.
    ///
    /// # Errors
    /// [`CommandError`] if the home cannot be read, or the daemon is still starting.
    pub fn find(home: &HomeDir) -> Result<Option<Self>, CommandError> {
        let identity = home.identity()?;
        let Some(pid) = home.daemon_pid()? else {
            return Ok(None);
        };
        home.ports()?.ok_or(CommandError::Starting(pid))?;
        Ok(Some(Self {
            local: home.local_endpoint(),
            identity,
        }))
    }

    /// Like [`find`](Self::find), for commands that fail unless the daemon is running.
    pub fn require(home: &HomeDir) -> Result<Self, CommandError> {
        // Before the first start, the home has no key to connect with.
        if !home.key_file().exists() && !matches!(home.daemon_pid(), Ok(Some(_))) {
            return Err(CommandError::NotRunning);
        }
        Self::find(home)?.ok_or(CommandError::NotRunning)
    }

    /// Connects to the daemon, runs `asking` and closes the connection.
    pub fn ask<T>(
        &self,
        asking: impl AsyncFnOnce(&mut DaemonClient) -> Result<T, CommandError>,
    ) -> Result<T, CommandError> {
        actix::System::new().block_on(async {
            let mut client = DaemonClient::connect(self.local.clone(), &self.identity).await?;
            let answer = asking(&mut client).await;
            client.close().await;
            answer
        })
    }

    /// Returns all peers.
    pub fn peers(&self) -> Result<Vec<PeerView>, CommandError> {
        self.ask(async |client| Ok(client.peers().await?))
    }

    /// Returns the daemon's overview and all peers.
    pub fn status(&self) -> Result<(DaemonOverview, Vec<PeerView>), CommandError> {
        self.ask(async |client| Ok((client.overview().await?, client.peers().await?)))
    }

    /// Trusts the key in `question`: either a public key, or a key that the daemon knows or has
    /// discovered.
    pub fn approve(&self, question: DaemonRequest) -> Result<TrustOutcome, CommandError> {
        self.ask(async |client| change(client, question).await)
    }

    /// Revokes and blocks a key. `named` is a fingerprint prefix or the host name of a trusted
    /// machine.
    pub fn revoke(&self, named: &str) -> Result<TrustOutcome, CommandError> {
        self.ask(async |client| {
            let key = key_to_revoke(named, &client.peers().await?)?;
            change(client, DaemonRequest::Revoke { key }).await
        })
    }
}

/// Resolves a fingerprint prefix or host name to the key to revoke.
pub fn key_to_revoke(named: &str, peers: &[PeerView]) -> Result<Fingerprint, CommandError> {
    match Fingerprint::resolve(named, MIN_DIGITS, peers.iter().map(|peer| peer.fingerprint)) {
        Ok(key) => Ok(key),
        // Fall back on host names after any error, since a name may look like hexadecimal digits.
        Err(error) => Ok(trusted_by_name(named, peers)?.ok_or(error)?),
    }
}

/// Returns the names of the peers that have one.
pub fn names_by_key(peers: &[PeerView]) -> BTreeMap<Fingerprint, String> {
    let names = PeerNames::new(peers);
    let named = peers.iter().filter(|peer| peer.name.is_some());
    named
        .map(|peer| (peer.fingerprint, names.name(peer)))
        .collect()
}

/// Returns the key of the trusted machine with this host name. Untrusted machines are ignored, so
/// that an impostor with the same name is not revoked instead of the real machine.
fn trusted_by_name(name: &str, peers: &[PeerView]) -> Result<Option<Fingerprint>, CommandError> {
    // Also match the original name: whoever stole the machine may have renamed it.
    let is_called =
        |peer: &PeerView| [peer.name.as_deref(), peer.first_name.as_deref()].contains(&Some(name));
    let called = peers
        .iter()
        .filter(|peer| peer.is_trusted() && is_called(peer));
    match called.map(|peer| peer.fingerprint).collect::<Vec<_>>()[..] {
        [] => Ok(None),
        [key] => Ok(Some(key)),
        [first, second, ..] => Err(CommandError::SharedName {
            name: name.to_owned(),
            first,
            second,
        }),
    }
}

/// Resolves a fingerprint prefix to the peer key to approve.
pub fn key_to_approve(digits: &str, peers: &[PeerView]) -> Result<Fingerprint, CommandError> {
    match Fingerprint::resolve(
        digits,
        MIN_DIGITS_TO_APPROVE,
        peers.iter().map(|peer| peer.fingerprint),
    ) {
        Err(FingerprintError::Unknown(_)) => Err(CommandError::NotDiscovered),
        key => Ok(key?),
    }
}

async fn change(
    client: &mut DaemonClient,
    question: DaemonRequest,
) -> Result<TrustOutcome, CommandError> {
    let DaemonResponse::Trust {
        changed,
        key,
        follows,
    } = client.ask(question).await?
    else {
        return Err(DaemonRequestError::UnexpectedAnswer.into());
    };
    let names = names_by_key(&client.peers().await?);
    Ok(TrustOutcome {
        changed,
        key,
        follows,
        names,
    })
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use flotilla_messages::port::local::LinkView;

    use super::*;

    fn peer(number: u8, name: &str, trusted: bool) -> PeerView {
        let fingerprint = Fingerprint([number; 32]);
        PeerView {
            fingerprint,
            address: None,
            jobs: None,
            platform: None,
            software: None,
            load: None,
            chain: if trusted {
                vec![fingerprint]
            } else {
                Vec::new()
            },
            trusts_me: Vec::new(),
            barred: false,
            heard: None,
            present: true,
            link: LinkView::None,
            obstacle: None,
            remedy: None,
            revocation: None,
            first_name: None,
            refusal: None,
            name: Some(name.to_owned()),
        }
    }

    /// Regression: `peerd revoke beta` said that the name shown by `peerd status` is no
    /// fingerprint.
    #[test]
    fn a_name_stands_for_the_one_trusted_machine_that_has_it() {
        let peers = [
            peer(1, "beta", true),
            peer(2, "beta", false),
            peer(3, "ci", true),
            peer(4, "ci", true),
        ];
        assert_eq!(
            trusted_by_name("beta", &peers).unwrap(),
            Some(peers[0].fingerprint)
        );
        assert_eq!(
            trusted_by_name("beta", &peers[1..]).unwrap(),
            None,
            "a stranger with that name"
        );
        assert_matches!(
            trusted_by_name("ci", &peers),
            Err(CommandError::SharedName { .. })
        );
    }
}
