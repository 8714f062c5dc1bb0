//! Keys: this machine's private key, and public keys in files.

use std::fmt;
use std::path::Path;

use ed25519_dalek::pkcs8::spki::der::pem::LineEnding;
use ed25519_dalek::pkcs8::{
    DecodePrivateKey, DecodePublicKey, EncodePrivateKey, EncodePublicKey, KeypairBytes,
};
use ed25519_dalek::{SigningKey, VerifyingKey};
use flotilla_messages::Fingerprint;
use flotilla_messages::fingerprint::{KeyError, MIN_DIGITS_TO_APPROVE};
use flotilla_messages::statement::{SignedStatement, Statement};
use zeroize::Zeroizing;

use super::error::{HomeError, NoPublicKey};
use super::files;

/// Maximum size of a key file in bytes: thirty times the size of a key, to allow for comments around it.
const MAX_BYTES: usize = 4096;

/// The private key of this machine. Wiped from memory when dropped.
pub struct Identity {
    key: SigningKey,
}

impl Identity {
    /// Generates a new key from the system's randomness.
    pub(crate) fn generate() -> Result<Self, HomeError> {
        let mut secret = Zeroizing::new([0; 32]);
        getrandom::fill(secret.as_mut_slice()).map_err(HomeError::Random)?;
        Ok(Self {
            key: SigningKey::from_bytes(&secret),
        })
    }

    /// Returns the identity of both ends of a link to a worker. Its key is public and proves nothing: the stream is
    /// private, and the process at its other end is trusted.
    pub fn anonymous() -> Self {
        Self {
            key: SigningKey::from_bytes(b"flotilla: this key is no secret."),
        }
    }

    /// Reads a private key file, which other users must not be able to read.
    pub(super) fn read(path: &Path) -> Result<Self, HomeError> {
        let text = match files::read_private(path, MAX_BYTES) {
            Err(HomeError::Io { source, .. }) if source.kind() == std::io::ErrorKind::NotFound => {
                return Err(HomeError::NoIdentity(path.to_owned()));
            }
            read => read?,
        };
        Self::from_pem(&text).ok_or_else(|| HomeError::NoPrivateKey(path.to_owned()))
    }

    /// Reads the text of a key file: an unencrypted Ed25519 private key in PKCS#8 PEM form. `None` for anything else.
    pub fn from_pem(text: &[u8]) -> Option<Self> {
        let pem = std::str::from_utf8(text).ok()?;
        SigningKey::from_pkcs8_pem(pem).ok().map(|key| Self { key })
    }

    /// Returns the key in PKCS#8 PEM form without the public key (RFC 5958, version 1), which every openssl reads and
    /// writes.
    pub(crate) fn to_pem(&self) -> Zeroizing<String> {
        let bytes = KeypairBytes {
            secret_key: self.key.to_bytes(),
            public_key: None,
        };
        // This encodes 48 bytes of fixed form and cannot fail. An empty file would be rejected when it is read.
        bytes.to_pkcs8_pem(LineEnding::LF).unwrap_or_default()
    }

    /// Returns the private key, for signing.
    pub fn signing_key(&self) -> &SigningKey {
        &self.key
    }

    /// Returns the public key.
    pub fn public_key(&self) -> VerifyingKey {
        self.key.verifying_key()
    }

    /// Returns the fingerprint of the public key.
    pub fn fingerprint(&self) -> Fingerprint {
        Fingerprint::of(&self.public_key())
    }

    /// Signs a statement of this machine.
    ///
    /// # Errors
    /// [`HomeError::Statement`] when the issuer is another key, or when there are too many approvals.
    pub fn sign(&self, statement: Statement) -> Result<SignedStatement, HomeError> {
        Ok(statement.sign(&self.key)?)
    }
}

impl fmt::Debug for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Identity({})", self.fingerprint())
    }
}

/// Reads the file of another machine's public key: SubjectPublicKeyInfo in PEM form, as `openssl pkey -pubout` writes
/// it.
///
/// # Errors
/// [`HomeError`] when the file cannot be read, is larger than 4 KiB, or is anything else. A private key has an error of
/// its own, and so has a file whose name contains the fingerprint of another key.
pub fn public_key_file(path: &Path) -> Result<VerifyingKey, HomeError> {
    let key = read_public(path, true)?;
    let found = Fingerprint::of(&key);
    // People compare the name, not the content.
    let name = path
        .file_name()
        .unwrap_or_default()
        .to_string_lossy()
        .to_ascii_lowercase();
    let is_other = |digits: &str| {
        digits.len() >= MIN_DIGITS_TO_APPROVE && !found.to_string().starts_with(digits)
    };
    if name
        .split(|char: char| !char.is_ascii_hexdigit())
        .any(is_other)
    {
        return Err(HomeError::OtherKey {
            path: path.to_owned(),
            key: found,
        });
    }
    Ok(key)
}

/// Reads a public key file like [`public_key_file`]; follows a symbolic link only if `follow` is true. Files that we
/// wrote ourselves are never links.
pub(super) fn read_public(path: &Path, follow: bool) -> Result<VerifyingKey, HomeError> {
    let text = files::read(&files::open(path, follow)?, path, MAX_BYTES)?;
    public_key(&text).map_err(|error| match error {
        NoPublicKey::Private => HomeError::PrivateKeyGiven(path.to_owned()),
        NoPublicKey::Other(why) => HomeError::NoPublicKey {
            path: path.to_owned(),
            why,
        },
    })
}

/// Parses the text of a public key file.
///
/// # Errors
/// [`NoPublicKey`] for anything except the SubjectPublicKeyInfo of one Ed25519 key in PEM form.
pub fn public_key(text: &[u8]) -> Result<VerifyingKey, NoPublicKey> {
    let pem = std::str::from_utf8(text).map_err(|_| KeyError::Malformed)?;
    if pem.contains("PRIVATE KEY-----") {
        return Err(NoPublicKey::Private);
    }
    let key = VerifyingKey::from_public_key_pem(pem).map_err(|_| KeyError::Malformed)?;
    if key.is_weak() {
        Err(KeyError::Weak.into())
    } else {
        Ok(key)
    }
}

/// Returns a public key as SubjectPublicKeyInfo in PEM form.
pub(super) fn public_pem(key: &VerifyingKey) -> String {
    // This encodes 44 bytes of fixed form and cannot fail. An empty file would be rejected when it is read.
    key.to_public_key_pem(LineEnding::LF).unwrap_or_default()
}
