//! The full hash of a git commit, as a setting.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The full hash of a commit, in lowercase. Git can never mistake one for an option or a branch.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[cfg_attr(feature = "schemas", derive(schemars::JsonSchema), schemars(inline))]
#[serde(try_from = "String")]
pub struct CommitHash(String);

/// The error for a string that is not a valid [`CommitHash`].
#[derive(Debug, thiserror::Error)]
#[error("expected the full hash of a commit, as `git rev-parse HEAD` prints it")]
pub struct CommitHashError;

impl CommitHash {
    /// Returns the hexadecimal digits.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns git's name for the hash function.
    pub fn object_format(&self) -> &'static str {
        if self.0.len() == 40 { "sha1" } else { "sha256" }
    }
}

impl TryFrom<String> for CommitHash {
    type Error = CommitHashError;

    fn try_from(text: String) -> Result<Self, CommitHashError> {
        // The lengths of SHA-1 and SHA-256.
        if matches!(text.len(), 40 | 64) && text.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            Ok(Self(text.to_ascii_lowercase()))
        } else {
            Err(CommitHashError)
        }
    }
}

impl fmt::Display for CommitHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
