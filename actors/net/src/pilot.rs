//! How a pilot connects back to its runner: a worker that a batch system starts, at any time and on any node.
//!
//! The runner makes two keys for one run: its own, and the token of its pilots. A file that only the user can read holds
//! the token, the fingerprint of the runner's key, and addresses. Each end of the TLS connection accepts only the other's
//! key.

#![allow(
    clippy::disallowed_methods,
    reason = "the file is created anew, and its owner and mode are checked when it is read"
)]

use std::fs::File;
use std::io::{self, Read, Write};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use flotilla_messages::Fingerprint;
use flotilla_os::files::private_options;
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc::unbounded_channel;
use tokio::time::timeout;

use super::link::{Admission, ByteStream, End, SecureListener, Tls, dialled};
use crate::trust::TrustedKeys;
use crate::trust::identity::Identity;

/// The maximum time for a connection and its handshake.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// The maximum size of the file in bytes.
const MAX_BYTES: u64 = 64 << 10;

/// The file that tells a pilot where its runner is.
#[derive(Deserialize, Serialize)]
pub struct PilotFile {
    /// `HOST:PORT`; all are tried at once.
    pub addresses: Vec<String>,
    /// The fingerprint of the runner's key.
    runner: String,
    /// The pilots' private key, in PEM form.
    token: String,
}

/// Why a pilot has no connection.
#[derive(Debug, thiserror::Error)]
pub enum PilotError {
    /// The file cannot be used.
    #[error("cannot read {}: {source}", .path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        source: io::Error,
    },
    /// No address leads to the runner; each with the reason.
    #[error("cannot reach the runner at {}", .0.join("; at "))]
    Unreachable(Vec<String>),
}

impl PilotFile {
    /// Opens the runner's port, by default any port of all addresses. Returns it with the file for its pilots.
    ///
    /// # Errors
    /// The address cannot be bound, or the system has no random numbers.
    pub fn listen(address: Option<SocketAddr>) -> io::Result<(SecureListener, Self)> {
        let generate = || Identity::generate().map_err(io::Error::other);
        let runner = generate()?;
        let token = generate()?;
        let bind = |address| SecureListener::bind(address, tls(&runner, token.fingerprint())?);
        let listener = match address {
            Some(address) => bind(address)?,
            None => bind((Ipv6Addr::UNSPECIFIED, 0).into())
                .or_else(|_| bind((Ipv4Addr::UNSPECIFIED, 0).into()))?,
        };
        let addresses = reachable_at(listener.address()?)
            .iter()
            .map(SocketAddr::to_string)
            .collect();
        let file = Self {
            addresses,
            runner: runner.fingerprint().to_string(),
            token: token.to_pem().to_string(),
        };
        Ok((listener, file))
    }

    /// Creates the file with mode 0600.
    ///
    /// # Errors
    /// The file exists, or cannot be written.
    pub fn write(&self, path: &Path) -> io::Result<()> {
        let text = toml::to_string(self).map_err(io::Error::other)?;
        private_options()
            .write(true)
            .create_new(true)
            .open(path)?
            .write_all(text.as_bytes())
    }

    /// Reads the file and connects to the first address at which the runner proves its key. The runner checks the token
    /// afterwards: if it is wrong, the first read fails.
    ///
    /// # Errors
    /// [`PilotError`]
    pub async fn connect(path: &Path) -> Result<(String, Box<dyn ByteStream>), PilotError> {
        let (addresses, tls) = Self::read(path).map_err(|source| PilotError::File {
            path: path.into(),
            source,
        })?;
        let (results, mut arrived) = unbounded_channel();
        for address in addresses {
            let results = results.clone();
            let tls = tls.clone();
            actix_rt::spawn(async move {
                let result = timeout(CONNECT_TIMEOUT, dial(&address, &tls)).await;
                // Another address may have won.
                let _ = results.send((
                    address,
                    result.unwrap_or_else(|_| Err(End::Unreachable("no answer".into()))),
                ));
            });
        }
        drop(results);
        let mut failures = Vec::new();
        while let Some((address, result)) = arrived.recv().await {
            match result {
                Ok(stream) => return Ok((address, stream)),
                Err(End::Unreachable(reason)) => failures.push(format!("{address}: {reason}")),
                Err(end) => failures.push(format!("{address}: {end}")),
            }
        }
        Err(PilotError::Unreachable(failures))
    }

    fn read(path: &Path) -> io::Result<(Vec<String>, Tls)> {
        let file = File::open(path)?;
        if file.metadata()?.mode() & 0o077 != 0 {
            return Err(io::Error::other(
                "other users have access to it; its mode must be 0600",
            ));
        }
        // TOML's own message would quote the token.
        let invalid = || io::Error::other("it is not the file of a pilot");
        let Self {
            addresses,
            runner,
            token,
        } = toml::from_str(&io::read_to_string(file.take(MAX_BYTES))?).map_err(|_| invalid())?;
        let token = Identity::from_pem(token.as_bytes()).ok_or_else(invalid)?;
        Ok((
            addresses,
            tls(&token, runner.parse().map_err(|_| invalid())?)?,
        ))
    }
}

fn tls(own: &Identity, other: Fingerprint) -> io::Result<Tls> {
    Tls::new(
        own.signing_key(),
        Admission::TrustedKeys(TrustedKeys::from_iter([other])),
    )
    .map_err(io::Error::other)
}

/// Tries the addresses of a host name in turn. Returns how the last one failed if all do.
async fn dial(address: &str, tls: &Tls) -> Result<Box<dyn ByteStream>, End> {
    let found = tokio::net::lookup_host(address)
        .await
        .map_err(|error| End::Unreachable(error.to_string()))?;
    let mut last = End::Unreachable("it has no address".into());
    for address in found {
        match dialled(address.into(), None, tls).await {
            Ok(secured) => return Ok(secured.stream),
            Err(end) => last = end,
        }
    }
    Err(last)
}

/// Returns the addresses at which other machines may reach a port; loopback only if there are no others.
fn reachable_at(bound: SocketAddr) -> Vec<SocketAddr> {
    if !bound.ip().is_unspecified() {
        return vec![bound];
    }
    let interfaces = if_addrs::get_if_addrs().unwrap_or_default().into_iter();
    let usable = interfaces
        .filter(|it| !it.is_loopback() && !it.is_link_local())
        .map(|it| it.ip());
    let mut all: Vec<IpAddr> = usable
        .filter(|ip| ip.is_ipv4() || bound.is_ipv6())
        .collect();
    if all.is_empty() {
        all.push(Ipv4Addr::LOCALHOST.into());
    }
    all.into_iter()
        .map(|ip| (ip, bound.port()).into())
        .collect()
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    /// Lets a pilot connect with a file that `change` has altered. Returns what the pilot and the runner make of it.
    async fn connected(
        change: impl FnOnce(&mut PilotFile, PilotFile),
        mode: u32,
    ) -> (Result<(), String>, bool) {
        let here = Some((Ipv4Addr::LOCALHOST, 0).into());
        let (listener, mut file) = PilotFile::listen(here).unwrap();
        let (_, other) = PilotFile::listen(here).unwrap();
        change(&mut file, other);
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file");
        file.write(&path).unwrap();
        assert_eq!(path.metadata().unwrap().mode() & 0o777, 0o600);
        std::fs::set_permissions(&path, PermissionsExt::from_mode(mode)).unwrap();
        let runner = actix_rt::spawn(async move { listener.next().await.unwrap().1.await.is_ok() });
        let pilot = PilotFile::connect(&path)
            .await
            .map_err(|error| error.to_string());
        let admitted = pilot.is_ok() && runner.await.unwrap();
        (pilot.map(drop), admitted)
    }

    #[actix_rt::test]
    async fn each_end_checks_the_other() {
        assert_eq!(
            connected(
                |file, _| file.addresses.insert(0, "127.0.0.1:1".into()),
                0o600
            )
            .await,
            (Ok(()), true)
        );
        assert!(
            !connected(|file, other| file.token = other.token, 0o600)
                .await
                .1
        );
        let (impostor, _) = connected(|file, other| file.runner = other.runner, 0o600).await;
        assert!(
            impostor
                .unwrap_err()
                .ends_with("the peer's key is not trusted")
        );
        assert!(
            connected(|_, _| (), 0o640)
                .await
                .0
                .unwrap_err()
                .ends_with("its mode must be 0600")
        );
    }
}
