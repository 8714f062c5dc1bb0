//! Asks the runtime about itself, with one command instead of the five of Node's runner.

use std::ffi::OsString;
use std::path::Path;
use std::time::Instant;

use flotilla_messages::untrusted::{LONG, untrusted_lines};
use flotilla_messages::{ListCommand, ListOutput};
use serde::Deserialize;

use super::runtime::Runtime;
use crate::kit::error::ListError;
use crate::kit::options::Listings;

/// Prints the fields of [`BinaryFacts`] as JSON.
const SCRIPT: &str = "const p = process, v = (p.config || {}).variables || {}, f = p.features || {}; \
    console.log(JSON.stringify({ arch: p.arch, version: p.versions.node, openssl: p.versions.openssl, \
    inspector: f.inspector !== false, ffi: v.node_use_ffi !== false, asan: v.asan == 1, \
    pointer_compression: v.v8_enable_pointer_compression == 1 }))";
/// The variables of the caller that Node's runner keeps from the binary.
pub const UNSET: [&str; 3] = ["NODE_OPTIONS", "NODE_PATH", "NODE_REPL_EXTERNAL_MODULE"];

/// Why nothing is known about a runtime.
#[derive(Debug, thiserror::Error)]
pub enum ProbeError {
    #[error(transparent)]
    NotStarted(#[from] ListError),
    /// How it ended, and what it printed instead.
    #[error("{0}")]
    NoAnswer(String),
}

/// What a runtime says about itself.
#[derive(Clone, Debug, Deserialize)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "independent features of a build"
)]
pub struct BinaryFacts {
    /// Its `process.arch`.
    pub arch: String,
    /// The version of Node that it is or imitates.
    pub version: Option<String>,
    /// The version of its OpenSSL; `None` if it was built without crypto.
    pub openssl: Option<String>,
    /// Whether it has the inspector.
    pub inspector: bool,
    /// Whether it has `node:ffi`.
    pub ffi: bool,
    /// Whether it was built with AddressSanitizer.
    pub asan: bool,
    /// Whether its V8 compresses pointers.
    pub pointer_compression: bool,
}

impl BinaryFacts {
    /// Returns the facts of an ordinary build for this architecture.
    pub fn assumed(arch: &str) -> Self {
        Self {
            arch: arch.into(),
            version: None,
            openssl: Some(String::new()),
            inspector: true,
            ffi: true,
            asan: false,
            pointer_compression: false,
        }
    }

    /// Runs the binary.
    ///
    /// # Errors
    ///
    /// The binary does not start, or gives no answer.
    pub fn ask(binary: &Path, runtime: &Runtime, listings: &Listings) -> Result<Self, ProbeError> {
        let words = runtime
            .eval
            .iter()
            .map(String::as_str)
            .chain([SCRIPT])
            .map(OsString::from);
        let (timeout, limit) = listings.limit(Instant::now());
        let command = ListCommand {
            argv: [binary.into()].into_iter().chain(words).collect(),
            env: runtime.env.clone(),
            unset_env: UNSET.map(String::from).into(),
            timeout,
            max_output: 1 << 20,
        };
        let ListOutput {
            exit,
            timed_out,
            stdout,
            stderr,
            ..
        } = listings.run(&command)?;
        let answer = stdout
            .split(|byte| *byte == b'\n')
            .find_map(|line| serde_json::from_slice(line).ok());
        answer.ok_or_else(|| {
            let how = match (timed_out, exit.success()) {
                (true, _) => format!("it did not finish {limit}"),
                (false, true) => "it printed no answer".into(),
                (false, false) => format!("it ended with {exit}"),
            };
            let printed = untrusted_lines([stdout, stderr].concat(), LONG);
            ProbeError::NoAnswer(
                format!("{how}\n{printed}")
                    .trim_end()
                    .replace('\n', "\n    "),
            )
        })
    }

    /// Whether the binary would refuse one of these flags. Node's runner then passes none, and the test skips itself.
    pub fn refuses(&self, flags: &[String]) -> bool {
        let needs_crypto = |flag: &str| {
            let name = flag
                .strip_prefix("--no-")
                .or_else(|| flag.strip_prefix("--"))
                .unwrap_or_default();
            [
                "use-bundled-ca",
                "use-openssl-ca",
                "use-system-ca",
                "tls-v1.0",
                "tls-v1.1",
            ]
            .contains(&name)
        };
        flags.iter().any(|flag| {
            !self.inspector && flag.starts_with("--inspect")
                || self.openssl.is_none() && needs_crypto(flag)
                || !self.ffi
                    && ["--experimental-ffi", "--no-experimental-ffi", "--allow-ffi"]
                        .contains(&&**flag)
        })
    }
}
