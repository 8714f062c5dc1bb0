//! The signed work packet: a client's request that a peer run its tests, for one connection.
//!
//! Although the link is already authenticated, a packet is signed so that a peer's log can prove
//! which key made a request. A packet is only valid for one connection (identified by its TLS
//! exporter value), one recipient and one tree. Its timestamp is informational and never checked.
//!
//! The encoding is the signer's Ed25519 public key (32 bytes), the signature (64 bytes), and then
//! the body: a CBOR-encoded [`WorkPacket`]. The signature covers the domain and the exact body.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use ed25519_dalek::{Signature, Signer, SigningKey};
use serde::{Deserialize, Serialize};

use crate::fingerprint::{Fingerprint, KeyError, key_from_bytes};
use crate::inputs::{DeltaBase, Digest};
use crate::untrusted::{LONG, NAME, untrusted_lines, untrusted_text};
use crate::wire::{CborError, from_cbor, to_cbor};
use crate::{ExecSettings, ProbeCommand, ProcessExit};

/// Domain separation: prevents a packet's signature from being valid for anything else signed by
/// the same key.
const DOMAIN: &[u8] = b"flotilla work packet v1\0";
const KEY_SIZE: usize = 32;
const SIGNATURE_SIZE: usize = 64;
/// The maximum size of a packet in bytes: enough for an environment of about a thousand variables.
pub const MAX_BYTES: usize = 256 << 10;
/// The maximum number of environment variables.
pub const MAX_VARIABLES: usize = 1024;
/// The maximum number of entries in each list of engine requirements.
pub const MAX_NEEDS: usize = 256;

/// A client's request to a peer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkPacket {
    /// The peer that is to run the tests; other peers reject the packet.
    pub recipient: Fingerprint,
    /// The exporter value of the connection on which the packet is sent.
    #[serde(with = "serde_bytes")]
    pub exporter: [u8; 32],
    /// The inputs: the digest of the tree's root directory.
    pub root: Digest,
    /// The path of the client's root, which replaces the workspace's path in the output of tests.
    pub client_root: String,
    /// The client's root as its `$PWD` spells it, if that path has symlinks.
    pub logical_root: Option<String>,
    /// The engine that runs the tests.
    pub engine: EngineSpec,
    /// The requested execution settings. The peer restricts them with
    /// [`ExecSettings::bounded_for_guest`].
    pub exec: ExecSettings,
    /// Variables of the client's environment that tests see: LANG, LC_*, TZ, *SAN_OPTIONS,
    /// *_SYMBOLIZER_PATH, and those requested by name. At most [`MAX_VARIABLES`].
    pub env: Vec<(String, String)>,
    /// What else tests inherit on the client.
    pub conditions: SystemConditions,
    /// Whether the peer may answer with [`WantAll`](crate::port::work::WorkMessage::WantAll).
    pub offers_all: bool,
    /// Whether the run can finish without peers. If so, a peer whose owner is using all slots asks for
    /// no inputs until one is free.
    pub is_optional: bool,
    /// The blobs that the client can use as bases for differences. A peer only considers the first
    /// [`MAX_BASES`](crate::inputs::MAX_BASES).
    pub bases: Vec<DeltaBase>,
    /// Number of tests in the run, as far as it is known. A peer uses it to give short runs
    /// priority (see `work/slot_scheduler.rs` in the daemon).
    pub tests: u64,
    /// When the packet was made, in seconds since 1970; informational.
    pub issued: u64,
}

/// The settings and system data that tests have on the client, and should have on a peer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SystemConditions {
    /// The umask, if it is known.
    pub umask: Option<u32>,
    /// The soft stack limit in bytes, if it is known. `u64::MAX` means unlimited.
    pub stack_limit: Option<u64>,
    /// The zones in `TZ` that the client reads from its database. The peer must have them too.
    pub time_zones: BTreeSet<String>,
    /// The locales in the environment that the client has installed.
    pub locales: BTreeSet<String>,
}

/// The engine that runs the tests.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(clippy::large_enum_variant, reason = "a job has only one")]
pub enum EngineSpec {
    /// The peer's own built-in shell.
    Builtin,
    /// Programs sent by the client.
    Native(NativeEngine),
}

/// What the client's programs require of a machine, and how they are started there.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NativeEngine {
    /// The operating system they are built for, as in [`std::env::consts::OS`].
    pub os: String,
    /// The architecture they are built for, as in [`std::env::consts::ARCH`].
    pub arch: String,
    /// The versions that they require of libraries that are not sent with them.
    pub versions: Vec<LibraryVersion>,
    /// The paths of their dynamic loaders, each with the name of a program that needs it.
    pub loaders: BTreeMap<String, String>,
    /// The system libraries that they link, each with the name of the file that it resolves to on
    /// the client, such as `libz.so.1` and `libz.so.1.2.13`.
    pub system_libraries: BTreeMap<String, String>,
    /// The x86-64 microarchitecture level that they require (2 for x86-64-v2), or 0 for none.
    pub level: u8,
    /// Commands that must start and exit by themselves before the first lease.
    pub probes: Vec<ProbeCommand>,
    /// Version checks for engines that are wrapper scripts.
    pub fingerprints: Vec<EngineVersionCheck>,
    /// Directories under the root that contain libraries sent by the client. These are searched
    /// first.
    pub libraries: Vec<String>,
    /// Directories under the root whose content is outside the root on the client.
    pub elsewhere: Vec<ExternalDir>,
    /// The entries of the client's `PATH` that are inside the root.
    pub path: PathAdditions,
    /// Whether the inputs have stubs in place of some programs. These need the [`STUB_REPORTER`].
    pub has_stubs: bool,
    /// The project's other native programs, which a test may start by their paths. They are relative
    /// to the root. A peer replaces those that it cannot load with stubs.
    pub helpers: Vec<String>,
}

/// The name of the directories in which a peer gets files that have no place in the project.
pub const RESERVED: &str = ".flotilla";
/// The directory beside a program that is searched for its libraries before [`NativeEngine::libraries`].
pub const PRIVATE_LIBRARIES: &str = ".flotilla/private-lib";
/// The directory below the root in which a peer writes the stubs for programs in `PATH`.
pub const STUB_DIRECTORY: &str = ".flotilla/path";
/// The script in that directory that voids the verdict of the test that starts it. Its argument
/// describes the program that cannot run.
pub const STUB_REPORTER: &str = ".flotilla-report";
/// The directory in the root with the libraries that all programs may load.
pub const COMMON_LIBRARIES: &str = ".flotilla/lib";

/// Directories to add to a machine's `PATH`, relative to the root and in search order.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PathAdditions {
    /// The directories that are searched before the machine's own.
    pub before: Vec<String>,
    /// The directories that are searched after them.
    pub after: Vec<String>,
    /// The programs in these directories that a name resolves to on the client, by their paths.
    pub programs: BTreeMap<String, Portability>,
}

/// Whether a program may work on another machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Portability {
    /// The program may work, provided that it was sent or that a setup creates it.
    Portable,
    /// The program is a script that contains the project's path on the client.
    HasAbsolutePath,
    /// The program would not load the same libraries as on the client.
    LacksLibraries,
}

impl PathAdditions {
    /// Returns all directories.
    pub fn dirs(&self) -> impl Iterator<Item = &String> {
        self.before.iter().chain(&self.after)
    }
}

/// A library version that a program requires.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LibraryVersion {
    /// The library, such as `libc.so.6`.
    pub library: String,
    /// The version, such as `GLIBC_2.38`.
    pub name: String,
    /// The file name of the program or library that requires it.
    pub needed_by: String,
}

/// A directory that is outside the root on the client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExternalDir {
    /// The directory's path in the tree, below the root.
    pub place: String,
    /// The directory's path on the client, which replaces the peer's path in the output of tests.
    pub path: String,
}

/// A command that a peer runs to check that a wrapper script starts the same engine as on the
/// client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EngineVersionCheck {
    /// The command that prints the version.
    pub command: ProbeCommand,
    /// The command's result on the client.
    pub answer: EngineVersionOutput,
}

impl EngineVersionCheck {
    /// Describes how a peer's result differs from the client's: a summary, followed by lines with
    /// both outputs. Returns `None` if they match.
    pub fn difference(&self, there: &EngineVersionOutput) -> Option<String> {
        if *there == self.answer {
            return None;
        }
        let command = self.command.argv.join(" ");
        let outputs = format!(
            "there ({}): {}\non the runner's machine ({}): {}",
            there.exit,
            untrusted_lines(&there.text, LONG / 3),
            self.answer.exit,
            untrusted_lines(&self.answer.text, LONG / 3)
        );
        Some(if there.exit.success() {
            format!(
                "it has a different engine, according to {command}\n{outputs}\n\
                 help: install the same one there, or change fingerprint-args in runner.toml"
            )
        } else {
            // This is more likely a missing file than another version.
            format!(
                "the engine does not work: {command} fails\n{outputs}\n\
                 help: send the files that it needs with --inputs, or install them there; \
                 if the difference is harmless, change fingerprint-args in runner.toml"
            )
        })
    }
}

/// The result of querying an engine's version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EngineVersionOutput {
    /// The exit status.
    pub exit: ProcessExit,
    /// The output, trimmed.
    pub text: String,
}

impl EngineVersionOutput {
    /// The maximum output size per stream, in bytes.
    pub const MAX_BYTES: usize = 16 << 10;

    /// Uses stderr only if stdout is empty, because stderr often contains machine-specific
    /// warnings, such as about the locale.
    pub fn new(exit: ProcessExit, stdout: &[u8], stderr: &[u8]) -> Self {
        let stream = if stdout.trim_ascii().is_empty() {
            stderr
        } else {
            stdout
        };
        let text = String::from_utf8_lossy(stream.trim_ascii()).into_owned();
        Self { exit, text }
    }
}

impl NativeEngine {
    /// Programs for this machine's platform, with no other requirements.
    pub fn here() -> Self {
        Self {
            os: std::env::consts::OS.into(),
            arch: std::env::consts::ARCH.into(),
            ..Self::default()
        }
    }

    /// Returns the commands of the probes and the fingerprints.
    pub fn commands(&self) -> impl Iterator<Item = &ProbeCommand> {
        let fingerprints = self.fingerprints.iter().map(|check| &check.command);
        self.probes.iter().chain(fingerprints)
    }

    /// The length of the longest list.
    fn longest_list_len(&self) -> usize {
        let lengths = self.commands().map(|command| command.argv.len());
        let longest_command = lengths.max().unwrap_or(0);
        [
            self.versions.len(),
            self.loaders.len(),
            self.system_libraries.len(),
            self.commands().count(),
            self.libraries.len(),
            self.elsewhere.len(),
            self.path.dirs().count(),
            longest_command,
        ]
        .into_iter()
        .max()
        .unwrap_or(0)
    }
}

impl fmt::Display for EngineSpec {
    /// For example `the built-in shell` or `linux x86_64`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Builtin => f.write_str("the built-in shell"),
            // These strings come from the client, so they must not be able to forge log lines.
            Self::Native(NativeEngine { os, arch, .. }) => {
                write!(
                    f,
                    "{} {}",
                    untrusted_text(os, NAME),
                    untrusted_text(arch, NAME)
                )
            }
        }
    }
}

/// A packet whose signature has been verified.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerifiedPacket {
    /// The key that signed it.
    pub issuer: Fingerprint,
    /// The request.
    pub content: WorkPacket,
}

/// An error encoding or decoding a packet.
#[derive(Debug, thiserror::Error)]
pub enum PacketError {
    /// Truncated, or larger than [`MAX_BYTES`].
    #[error("a work packet of {0} bytes")]
    Size(usize),
    /// The signer's key is invalid, or a weak one that anybody can sign for.
    #[error("a work packet of {0}")]
    Key(#[from] KeyError),
    /// Altered in transit, or not signed by the issuer's key.
    #[error("a work packet with a wrong signature")]
    Signature,
    /// The signed bytes are not a [`WorkPacket`].
    #[error("a work packet that cannot be read: {0}")]
    Body(#[from] CborError),
    /// Too many environment variables.
    #[error("a work packet with {0} variables, more than {MAX_VARIABLES}")]
    TooMany(usize),
    /// A list of engine requirements is too long.
    #[error("a work packet with {0} entries about the engine, more than {MAX_NEEDS}")]
    Needs(usize),
}

impl WorkPacket {
    /// Creates a packet with default settings and no recipient, connection or tree.
    pub fn new(engine: EngineSpec) -> Self {
        Self {
            recipient: Fingerprint([0; 32]),
            exporter: [0; 32],
            root: Digest::from_content(b""),
            client_root: String::new(),
            logical_root: None,
            engine,
            exec: ExecSettings::default(),
            env: Vec::new(),
            conditions: SystemConditions::default(),
            offers_all: false,
            is_optional: false,
            bases: Vec::new(),
            tests: 0,
            issued: 0,
        }
    }

    /// The bytes of the packet, signed with `key`.
    ///
    /// # Errors
    /// [`PacketError`] when the packet exceeds [`MAX_BYTES`].
    pub fn sign(&self, key: &SigningKey) -> Result<Vec<u8>, PacketError> {
        let body = to_cbor(self)?;
        let signature = key.sign(&[DOMAIN, &body].concat());
        let bytes = [
            key.verifying_key().as_bytes().as_slice(),
            &signature.to_bytes(),
            &body,
        ]
        .concat();
        if bytes.len() > MAX_BYTES {
            Err(PacketError::Size(bytes.len()))
        } else {
            Ok(bytes)
        }
    }
}

impl VerifiedPacket {
    /// Reads a packet; the signature is verified before the body is parsed. The caller must check
    /// the recipient, the exporter value, and that the issuer is the peer at the other end of the
    /// link.
    ///
    /// # Errors
    /// [`PacketError`] unless these are exactly the bytes that the issuer signed.
    pub fn open(bytes: &[u8]) -> Result<Self, PacketError> {
        let size_error = || PacketError::Size(bytes.len());
        if bytes.len() > MAX_BYTES {
            return Err(size_error());
        }
        let (key, rest) = bytes
            .split_first_chunk::<KEY_SIZE>()
            .ok_or_else(size_error)?;
        let (signature, body) = rest
            .split_first_chunk::<SIGNATURE_SIZE>()
            .ok_or_else(size_error)?;
        let key = key_from_bytes(key)?;
        key.verify_strict(&[DOMAIN, body].concat(), &Signature::from_bytes(signature))
            .map_err(|_| PacketError::Signature)?;
        let content: WorkPacket = from_cbor(body)?;
        if content.env.len() > MAX_VARIABLES {
            return Err(PacketError::TooMany(content.env.len()));
        }
        if let EngineSpec::Native(native) = &content.engine
            && native.longest_list_len() > MAX_NEEDS
        {
            return Err(PacketError::Needs(native.longest_list_len()));
        }
        Ok(Self {
            issuer: Fingerprint::from_key(&key),
            content,
        })
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use proptest::prelude::*;

    use super::*;

    fn packet() -> WorkPacket {
        WorkPacket {
            conditions: SystemConditions::default(),
            bases: Vec::new(),
            offers_all: false,
            is_optional: false,
            recipient: Fingerprint([7; 32]),
            exporter: [9; 32],
            root: Digest::from_content(b"root"),
            client_root: "/home/ada/v8".into(),
            logical_root: None,
            engine: EngineSpec::Native(NativeEngine {
                versions: vec![LibraryVersion {
                    library: "libc.so.6".into(),
                    name: "GLIBC_2.38".into(),
                    needed_by: "d8".into(),
                }],
                level: 2,
                probes: vec![ProbeCommand::new(["out/d8", "--version"])],
                libraries: vec![".flotilla/lib".into()],
                elsewhere: vec![ExternalDir {
                    place: ".flotilla/engine/0".into(),
                    path: "/opt/v8".into(),
                }],
                ..NativeEngine::here()
            }),
            env: vec![("LANG".into(), "en_US.UTF-8".into())],
            exec: ExecSettings {
                keep_passing_output: true,
                ..ExecSettings::default()
            },
            tests: 5374,
            issued: 1_795_383_000,
        }
    }

    fn key(seed: u8) -> SigningKey {
        SigningKey::from_bytes(&[seed; 32])
    }

    #[test]
    fn a_packet_is_read_as_it_was_signed() {
        let opened = VerifiedPacket::open(&packet().sign(&key(1)).unwrap()).unwrap();
        assert_eq!(
            opened.issuer,
            Fingerprint::from_key(&key(1).verifying_key())
        );
        assert_eq!(opened.content, packet());
    }

    #[test]
    fn another_key_and_another_domain_cannot_sign() {
        let mut bytes = packet().sign(&key(1)).unwrap();
        bytes[..KEY_SIZE].copy_from_slice(key(2).verifying_key().as_bytes());
        assert_matches!(VerifiedPacket::open(&bytes), Err(PacketError::Signature));
        let body = to_cbor(&packet()).unwrap();
        let signature = key(1).sign(&[b"flotilla statement v1\0".as_slice(), &body].concat());
        let bytes = [
            key(1).verifying_key().as_bytes().as_slice(),
            &signature.to_bytes(),
            &body,
        ]
        .concat();
        assert_matches!(VerifiedPacket::open(&bytes), Err(PacketError::Signature));
    }

    #[test]
    fn too_many_variables_are_refused_however_well_they_are_signed() {
        let env = vec![("A".to_owned(), String::new()); MAX_VARIABLES + 1];
        let bytes = WorkPacket { env, ..packet() }.sign(&key(1)).unwrap();
        assert_matches!(VerifiedPacket::open(&bytes), Err(PacketError::TooMany(_)));
    }

    #[test]
    fn endless_lists_about_the_engine_are_refused() {
        let version = LibraryVersion {
            library: "libc.so.6".into(),
            name: "GLIBC_2.38".into(),
            needed_by: "d8".into(),
        };
        let words = vec![String::new(); MAX_NEEDS + 1];
        for native in [
            NativeEngine {
                versions: vec![version; MAX_NEEDS + 1],
                ..NativeEngine::here()
            },
            NativeEngine {
                probes: vec![ProbeCommand::new(&words)],
                ..NativeEngine::here()
            },
            NativeEngine {
                libraries: words,
                ..NativeEngine::here()
            },
        ] {
            let engine = EngineSpec::Native(native);
            let bytes = WorkPacket { engine, ..packet() }.sign(&key(1)).unwrap();
            assert_matches!(VerifiedPacket::open(&bytes), Err(PacketError::Needs(_)));
        }
    }

    proptest! {
        #[test]
        fn any_flipped_bit_is_detected(bit in 0..8 * 600_usize) {
            let mut bytes = packet().sign(&key(1)).unwrap();
            let at = bit / 8 % bytes.len();
            bytes[at] ^= 1 << (bit % 8);
            prop_assert!(VerifiedPacket::open(&bytes).is_err());
        }

        #[test]
        fn any_bytes_are_read_without_harm(bytes in prop::collection::vec(any::<u8>(), 0..300)) {
            prop_assert!(VerifiedPacket::open(&bytes).is_err());
        }
    }
}
