//! This machine's key, and its trust state on disk.
//!
//! A [`HomeDir`] is the directory that holds the private key ([`Identity`]), approvals, bars (locally
//! revoked keys) and statements. A daemon holds a [`HomeClaim`] on it while it runs. Every file is
//! written under a temporary name and then renamed, so even after a crash it is either complete or
//! absent.

use std::path::{Path, PathBuf};
use std::{fmt, io};

use ed25519_dalek::pkcs8::spki::der::pem::LineEnding;
use ed25519_dalek::pkcs8::{
    DecodePrivateKey, DecodePublicKey, EncodePrivateKey, EncodePublicKey, KeypairBytes,
};
use ed25519_dalek::{SigningKey, VerifyingKey};
use flotilla_messages::Fingerprint;
use flotilla_messages::fingerprint::{KeyError, MIN_DIGITS_TO_APPROVE};
use flotilla_messages::statement::{
    MAX_APPROVALS, SignedStatement, StatementError, TrustStatement,
};
use flotilla_messages::text_file::{NO_BREAK_SPACE, decode_text};
use flotilla_os::FileError;
use zeroize::Zeroizing;

mod addresses;
mod files;
mod home;
mod running;
#[cfg(test)]
mod tests;

pub use addresses::{AddressBook, AddressEntry};
pub use home::{HomeContents, HomeDir, HomeLock};
pub use running::{HomeClaim, HomeClaimError, ListenAddresses};

/// Maximum size of a key file in bytes: thirty times the size of a key, to allow for comments
/// around it.
const MAX_KEY_BYTES: usize = 4096;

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

    /// Returns the identity of both ends of a link to a worker. Its key is public and proves
    /// nothing: the stream is private, and the process at its other end is trusted.
    pub fn anonymous() -> Self {
        Self {
            key: SigningKey::from_bytes(b"flotilla: this key is no secret."),
        }
    }

    /// Reads a private key file, which other users must not be able to read.
    fn read(path: &Path) -> Result<Self, HomeError> {
        let text = match files::read_private(path, MAX_KEY_BYTES) {
            Err(error) if error.is_not_found() => {
                return Err(HomeError::NoIdentity(path.to_owned()));
            }
            read => read?,
        };
        Self::from_pem(&text).ok_or_else(|| HomeError::NoPrivateKey(path.to_owned()))
    }

    /// Reads the text of a key file: an unencrypted Ed25519 private key in PKCS#8 PEM form. `None`
    /// for anything else.
    pub fn from_pem(text: &[u8]) -> Option<Self> {
        let pem = std::str::from_utf8(text).ok()?;
        SigningKey::from_pkcs8_pem(pem).ok().map(|key| Self { key })
    }

    /// Returns the key in PKCS#8 PEM form without the public key (RFC 5958, version 1), which every
    /// openssl reads and writes.
    pub(crate) fn to_pem(&self) -> Zeroizing<String> {
        let bytes = KeypairBytes {
            secret_key: self.key.to_bytes(),
            public_key: None,
        };
        // This encodes 48 bytes of fixed form and cannot fail. An empty file would be rejected when
        // it is read.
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
        Fingerprint::from_key(&self.public_key())
    }

    /// Signs a statement of this machine.
    ///
    /// # Errors
    /// [`HomeError::Statement`] when the issuer is another key, or when there are too many
    /// approvals.
    pub fn sign(&self, statement: TrustStatement) -> Result<SignedStatement, HomeError> {
        Ok(statement.sign(&self.key)?)
    }
}

impl fmt::Debug for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Identity({})", self.fingerprint())
    }
}

/// Reads the file of another machine's public key: SubjectPublicKeyInfo in PEM form, as
/// `openssl pkey -pubout` writes it.
///
/// # Errors
/// Returns a [`HomeError`] if the file cannot be read, is larger than 4 KiB, or contains anything
/// else. There are specific errors for a private key, and for a file whose name contains a
/// different key's fingerprint.
pub fn read_public_key_file(path: &Path) -> Result<VerifyingKey, HomeError> {
    let key = read_public(path, true)?;
    let found = Fingerprint::from_key(&key);
    // Users check the file's name rather than its content, so the two must match.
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

/// Reads a public key file like [`read_public_key_file`]; follows a symbolic link only if `follow`
/// is true. Files that we wrote ourselves are never links.
fn read_public(path: &Path, follow: bool) -> Result<VerifyingKey, HomeError> {
    let text = files::read(path, follow, MAX_KEY_BYTES)?;
    parse_public_key(&text).map_err(|error| match error {
        PublicKeyError::Private => HomeError::PrivateKeyGiven(path.to_owned()),
        PublicKeyError::Other(why) => HomeError::NoPublicKey {
            path: path.to_owned(),
            why,
        },
    })
}

/// Parses the text of a public key file.
///
/// # Errors
/// [`PublicKeyError`] for anything except the SubjectPublicKeyInfo of one Ed25519 key in PEM form.
pub fn parse_public_key(text: &[u8]) -> Result<VerifyingKey, PublicKeyError> {
    let text = String::from_utf8(decode_text(text)).map_err(|_| KeyError::Malformed)?;
    // The parser is strict, but a pasted key gains blank lines and spaces.
    let text = text.replace(NO_BREAK_SPACE, " ");
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
    let pem = &Vec::from_iter(lines).join("\n");
    if pem.contains("PRIVATE KEY-----") {
        return Err(PublicKeyError::Private);
    }
    let key = VerifyingKey::from_public_key_pem(pem).map_err(|_| KeyError::Malformed)?;
    if key.is_weak() {
        Err(KeyError::Weak.into())
    } else {
        Ok(key)
    }
}

/// Returns a public key as SubjectPublicKeyInfo in PEM form.
fn public_pem(key: &VerifyingKey) -> String {
    // This encodes 44 bytes of fixed form and cannot fail. An empty file would be rejected when it
    // is read.
    key.to_public_key_pem(LineEnding::LF).unwrap_or_default()
}

/// Why the home directory, or a key file that the user specified, cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum HomeError {
    /// The operating system reports an error.
    #[error(transparent)]
    Io(#[from] FileError),
    /// There is no identity yet.
    #[error("there is no identity yet in {}\nhelp: create one with `peerd start`", .0.display())]
    NoIdentity(PathBuf),
    /// The private key or another secret is accessible to other users.
    #[error("cannot use {}: its mode {mode:04o} lets others read it; if it has not leaked, run `chmod 600` on it", path.display())]
    Exposed {
        /// The key file.
        path: PathBuf,
        /// The permission bits of the file.
        mode: u32,
    },
    /// Other users can write to the directory, so they could add approvals or replace the key.
    #[error("cannot use {}: its mode {mode:04o} lets others write to it; run `chmod go-w` on it", path.display())]
    Writable {
        /// The directory.
        path: PathBuf,
        /// The permission bits of the directory.
        mode: u32,
    },
    /// A private file or a directory belongs to another user.
    #[error("cannot use {}: it belongs to another user", .0.display())]
    OtherOwner(PathBuf),
    /// A symbolic link, a directory or a pipe.
    #[error("cannot use {}: not a regular file", .0.display())]
    NotAFile(PathBuf),
    /// The file is larger than any valid one.
    #[error("cannot use {}: it is larger than {limit} bytes", path.display())]
    TooLarge {
        /// The file.
        path: PathBuf,
        /// Maximum size of such a file, in bytes.
        limit: usize,
    },
    /// The identity file does not contain an unencrypted Ed25519 private key.
    #[error("cannot use {}: not an unencrypted Ed25519 private key in PKCS#8 PEM form", .0.display())]
    NoPrivateKey(PathBuf),
    /// The file does not contain a valid public key.
    #[error("cannot use {}: {why} in PEM form", path.display())]
    NoPublicKey {
        /// The file.
        path: PathBuf,
        /// What is wrong with the content.
        why: KeyError,
    },
    /// The file contains a private key instead of a public one.
    #[error("cannot use {}: this is a private key, which must stay with its owner; use the other machine's trusted/FINGERPRINT.pem", .0.display())]
    PrivateKeyGiven(PathBuf),
    /// The fingerprint in the file name is not the fingerprint of the key in the file.
    #[error("cannot use {}: it holds the key {key}", path.display())]
    OtherKey {
        /// The file.
        path: PathBuf,
        /// The fingerprint of the key in the file.
        key: Fingerprint,
    },
    /// The daemon's ports file is malformed.
    #[error("cannot use {}: not written by a daemon: {why}", path.display())]
    MalformedPorts {
        /// The file.
        path: PathBuf,
        /// What is wrong with the content.
        why: String,
    },
    /// There are more approvals than a statement can hold.
    #[error("cannot use {}: it approves more than {MAX_APPROVALS} keys", .0.display())]
    TooMany(PathBuf),
    /// The statement cannot be signed.
    #[error("cannot sign: {0}")]
    Statement(#[from] StatementError),
    /// The system provides no randomness for a key.
    #[error("cannot create a key: {0}")]
    Random(#[source] getrandom::Error),
}

/// Why a string is not a public key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PublicKeyError {
    /// The text contains a private key, which its owner must keep secret.
    #[error("a private key")]
    Private,
    /// The text is something else.
    #[error(transparent)]
    Other(#[from] KeyError),
}

impl HomeError {
    /// Whether the error is only that a file does not exist.
    fn is_not_found(&self) -> bool {
        matches!(self, Self::Io(error) if error.kind() == io::ErrorKind::NotFound)
    }

    /// Returns a closure for `map_err` that adds the operation and the path to a system error.
    fn io(verb: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |source| FileError::at(verb, path)(source).into()
    }
}
