//! Lets a worker join a run by connecting to the runner, at any time and from anywhere, using a
//! shared secret.
//!
//! Both ends derive the same two keys from the secret and the run's id, one for the runner and one
//! for all its workers. Each end of the TLS connection accepts only the other's key. The secret
//! itself is never sent.

use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, Read};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use ed25519_dalek::SigningKey;
use flotilla_messages::Fingerprint;
use flotilla_messages::JOIN_SECRET_VARIABLE as VARIABLE;
use flotilla_messages::inputs::Digest;
use flotilla_messages::text_file::text_reader;
use flotilla_os::files::private_options;
use tokio::task::JoinSet;
use tokio::time::timeout;
use zeroize::Zeroizing;

use crate::link::{
    ByteStream, KeyAdmissionRule, LinkEnd, SecureListener, TlsConfig, TlsError, dial_tls,
};
use crate::trust::TrustedKeys;

/// The timeout for connecting, including the handshake.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// The minimum length of a secret in characters. Anyone who can connect to a runner learns its
/// public key, and can then brute-force the secret offline.
pub const MIN_SECRET_LENGTH: usize = 32;
/// The maximum size of a secret's file in bytes.
const MAX_FILE_BYTES: u64 = 4096;

/// The secret that a runner and its workers share. Wiped from memory when dropped.
pub struct JoinSecret(Zeroizing<String>);

/// Why the secret is unavailable. The messages never contain any part of it.
#[derive(Debug, thiserror::Error)]
pub enum SecretError {
    /// Neither the variable nor a file is given.
    #[error(
        "no join secret was provided\nhelp: set {VARIABLE} or pass --join-secret-file; `runner worker --new-secret` generates a secret"
    )]
    Missing,
    /// The secret could be guessed.
    #[error(
        "the secret in {0} has fewer than {MIN_SECRET_LENGTH} characters\nhelp: generate one with `runner worker --new-secret`"
    )]
    Short(String),
    /// The file cannot be read.
    #[error("cannot read the secret in {}: {source}", path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// The file is not private.
    #[error("other users have access to the secret in {}: its mode must be 0600", .0.display())]
    Exposed(PathBuf),
    /// The system's random number generator failed.
    #[error("cannot generate a secret: {0}")]
    Random(#[from] getrandom::Error),
    /// The keys cannot be used.
    #[error(transparent)]
    Tls(#[from] TlsError),
}

impl JoinSecret {
    /// Generates a secret of 64 hexadecimal digits.
    ///
    /// # Errors
    /// [`SecretError::Random`]
    pub fn generate() -> Result<Self, SecretError> {
        let mut bytes = [0; Digest::SIZE];
        getrandom::fill(&mut bytes)?;
        Ok(Self(Digest(bytes).to_string().into()))
    }

    /// Reads the secret from `file`, or else from `env_value`, the environment variable's value.
    /// Surrounding whitespace is ignored.
    ///
    /// # Errors
    /// [`SecretError`]
    pub fn find(file: Option<&Path>, env_value: Option<&OsStr>) -> Result<Self, SecretError> {
        let (text, origin) = match (file, env_value) {
            (Some(path), _) => (read_private(path)?, path.display().to_string()),
            // CI services pass an empty variable to pull requests from forks, so treat that as
            // unset.
            (None, Some(value)) if !value.is_empty() => {
                (value.to_string_lossy().into_owned().into(), VARIABLE.into())
            }
            (None, _) => return Err(SecretError::Missing),
        };
        let secret = text.trim();
        if secret.chars().count() < MIN_SECRET_LENGTH {
            return Err(SecretError::Short(origin));
        }
        Ok(Self(secret.to_owned().into()))
    }

    /// Returns the secret itself.
    pub fn expose(&self) -> &str {
        &self.0
    }

    /// Creates a file with the secret and the mode 0600.
    ///
    /// # Errors
    /// The file exists, or cannot be written.
    pub fn write(&self, path: &Path) -> io::Result<()> {
        let file = private_options().write(true).create_new(true).open(path)?;
        flotilla_os::files::write_checked(&file, self.0.as_bytes())
    }

    /// Derives the keys of the run with this id, which may be empty.
    ///
    /// # Errors
    /// [`SecretError::Tls`]
    pub fn keys(&self, id: &str) -> Result<JoinKeys, SecretError> {
        // The length prefix keeps the boundary between the secret and the id unambiguous.
        let material = Zeroizing::new(format!("{}:{}{id}", self.0.len(), self.expose()));
        let key =
            |context| SigningKey::from_bytes(&blake3::derive_key(context, material.as_bytes()));
        let runner = key("flotilla 2026 join v1 runner");
        let worker = key("flotilla 2026 join v1 worker");
        Ok(JoinKeys {
            runner: tls(&runner, &worker)?,
            worker: tls(&worker, &runner)?,
        })
    }
}

fn read_private(path: &Path) -> Result<Zeroizing<String>, SecretError> {
    let failed = |source| SecretError::File {
        path: path.into(),
        source,
    };
    let file = File::open(path).map_err(failed)?;
    let text = io::read_to_string(text_reader((&file).take(MAX_FILE_BYTES))).map_err(failed)?;
    if file.metadata().map_err(failed)?.mode() & 0o077 != 0 {
        return Err(SecretError::Exposed(path.into()));
    }
    Ok(text.into())
}

fn tls(own: &SigningKey, other: &SigningKey) -> Result<TlsConfig, TlsError> {
    let other = Fingerprint::from_key(&other.verifying_key());
    TlsConfig::new(
        own,
        KeyAdmissionRule::TrustedKeys(TrustedKeys::from_iter([other])),
    )
}

/// The keys of one run.
#[derive(Clone)]
pub struct JoinKeys {
    runner: TlsConfig,
    worker: TlsConfig,
}

/// Why a worker cannot connect.
#[derive(Debug, thiserror::Error)]
pub enum JoinError {
    /// The only runner that answered, at this address, belongs to a different run.
    #[error("the runner at {0} has a different secret, or another --join-id")]
    OtherRun(String),
    /// No runner could be reached. Lists each address with its error.
    #[error("cannot reach the runner at {}", .0.join("; at "))]
    Unreachable(Vec<String>),
}

impl JoinKeys {
    /// Opens the runner's port. The default is any free port on all addresses.
    ///
    /// # Errors
    /// The address cannot be bound.
    pub fn listen(&self, address: Option<SocketAddr>) -> io::Result<SecureListener> {
        let bind = |address| SecureListener::bind(address, self.runner.clone());
        match address {
            Some(address) => bind(address),
            None => bind((Ipv6Addr::UNSPECIFIED, 0).into())
                .or_else(|_| bind((Ipv4Addr::UNSPECIFIED, 0).into())),
        }
    }

    /// Dials all addresses (each `HOST:PORT`) concurrently. Returns the first at which the runner
    /// proves its key.
    ///
    /// # Errors
    /// [`JoinError`]
    pub async fn connect(
        &self,
        addresses: &[String],
    ) -> Result<(String, Box<dyn ByteStream>), JoinError> {
        let mut dials = JoinSet::new();
        for address in addresses.iter().cloned() {
            let tls = self.worker.clone();
            dials.spawn_local(async move {
                let dialed = timeout(CONNECT_TIMEOUT, dial(&address, &tls)).await;
                let silence = || Err(LinkEnd::Unreachable("no answer".into()));
                (address, dialed.unwrap_or_else(|_| silence()))
            });
        }
        let mut failures = Vec::new();
        let mut other_run = None;
        while let Some(Ok((address, result))) = dials.join_next().await {
            match result {
                Ok(stream) => return Ok((address, stream)),
                Err(end) if end.is_unknown_key() => other_run = Some(address),
                Err(LinkEnd::Unreachable(reason)) => failures.push(format!("{address}: {reason}")),
                Err(end) => failures.push(format!("{address}: {end}")),
            }
        }
        Err(other_run.map_or(JoinError::Unreachable(failures), JoinError::OtherRun))
    }
}

/// Tries each address of a host name in order. If all fail, returns the last error.
async fn dial(address: &str, tls: &TlsConfig) -> Result<Box<dyn ByteStream>, LinkEnd> {
    let found = tokio::net::lookup_host(address)
        .await
        .map_err(|error| LinkEnd::Unreachable(error.to_string()))?;
    let mut last = LinkEnd::Unreachable("it has no address".into());
    for address in found {
        match dial_tls(address.into(), None, tls).await {
            Ok(secured) => return Ok(secured.stream),
            Err(end) if end.is_unknown_key() => return Err(end),
            Err(end) => last = end,
        }
    }
    Err(last)
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    const SECRET: &str = "0123456789abcdefghijklmnopqrstuv";

    fn keys(secret: &str, id: &str) -> JoinKeys {
        let secret = JoinSecret::find(None, Some(secret.as_ref())).unwrap();
        secret.keys(id).unwrap()
    }

    /// Returns whether the worker accepts the runner, and whether the runner accepts the worker.
    async fn meet(runner: JoinKeys, worker: JoinKeys) -> (Result<(), JoinError>, bool) {
        let listener = runner
            .listen(Some((Ipv4Addr::LOCALHOST, 0).into()))
            .unwrap();
        let addresses = [
            "127.0.0.1:1".into(),
            listener.address().unwrap().to_string(),
        ];
        let accepted = async { listener.next().await.unwrap().1.await.is_ok() };
        let (joined, accepted) = tokio::join!(worker.connect(&addresses), accepted);
        (joined.map(drop), accepted)
    }

    #[actix_rt::test]
    async fn only_the_same_secret_with_the_same_id_is_admitted_at_either_end() {
        let met = meet(keys(SECRET, "17"), keys(&format!(" {SECRET}\n"), "17")).await;
        assert_matches!(met, (Ok(()), true));
        let others = [
            (SECRET, "18"),
            (&SECRET.to_uppercase(), "17"),
            (&format!("{SECRET}1"), "7"),
        ];
        for (secret, id) in others {
            let met = meet(keys(SECRET, "17"), keys(secret, id)).await;
            assert_matches!(met, (Err(JoinError::OtherRun(_)), false));
        }
        // A stranger who has seen the runner's public key accepts it, but has another key itself.
        let known = SigningKey::from_bytes(&blake3::derive_key(
            "flotilla 2026 join v1 runner",
            format!("32:{SECRET}").as_bytes(),
        ));
        let mut stranger = keys(SECRET, "");
        stranger.worker = tls(&SigningKey::from_bytes(&[1; 32]), &known).unwrap();
        assert_matches!(meet(keys(SECRET, ""), stranger).await, (Ok(()), false));
    }

    #[test]
    fn a_secret_must_be_long_and_its_file_private() {
        let find = |text: &str| JoinSecret::find(None, Some(text.as_ref())).err();
        assert_matches!(find(""), Some(SecretError::Missing));
        assert_matches!(
            find(&format!("{} ", &SECRET[1..])),
            Some(SecretError::Short(_))
        );
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("secret");
        let made = JoinSecret::generate().unwrap();
        made.write(&path).unwrap();
        let read = JoinSecret::find(Some(&path), Some(SECRET.as_ref())).unwrap();
        assert_eq!(read.expose(), made.expose());
        std::fs::set_permissions(&path, PermissionsExt::from_mode(0o640)).unwrap();
        assert!(matches!(
            JoinSecret::find(Some(&path), None),
            Err(SecretError::Exposed(_))
        ));
    }
}
