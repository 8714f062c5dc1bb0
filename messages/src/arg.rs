//! The arguments of commands.

use std::borrow::Cow;
use std::ffi::OsString;
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::untrusted::with_bytes_shown;

/// One argument. Paths stay relative until the machine that runs the test prepends its root.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Arg {
    /// Passed unchanged.
    Text(String),
    /// A path below the root, `/` between components.
    Path(String),
    /// A path below the root inside other text (`TEST_FILE_NAME="<path>"`).
    Embedded {
        /// The text before the path.
        before: String,
        /// The path, relative to the root.
        path: String,
        /// The text after it.
        after: String,
    },
    /// The file that [`TestCase::recipe`](crate::TestCase::recipe) describes, wherever the executor puts it.
    Compiled,
    /// The harness file of [`TestCase::recipe`](crate::TestCase::recipe), which the shell reads before that.
    Harness,
}

/// Placeholder for the path of the file generated for a test, as long as that is not known.
pub const COMPILED: &str = "%{compiled}";
/// Placeholder for the path of the harness file that is read before it.
pub const HARNESS: &str = "%{compiled-harness}";

impl Arg {
    /// `path` as an argument: relative if it is below `root`, otherwise unchanged. An argument is text: bytes that are
    /// not UTF-8 are [escaped](crate::with_bytes_shown), so that the error about a missing file shows them.
    pub fn below(root: &Path, path: &Path) -> Self {
        let text = |path: &Path| with_bytes_shown(path.as_os_str().as_encoded_bytes()).into_owned();
        match path.strip_prefix(root) {
            Ok(relative) => Self::Path(text(relative)),
            Err(_) => Self::Text(text(path)),
        }
    }

    /// The argument as it is passed to the process on a machine whose root is `root`.
    pub fn resolve(&self, root: &Path) -> OsString {
        match self {
            Self::Text(text) => text.into(),
            Self::Path(path) => root.join(path).into_os_string(),
            Self::Embedded {
                before,
                path,
                after,
            } => {
                let mut text = OsString::from(before);
                text.push(root.join(path));
                text.push(after);
                text
            }
            Self::Compiled => COMPILED.into(),
            Self::Harness => HARNESS.into(),
        }
    }

    /// The argument with its path relative to the root: what listings show.
    pub fn relative(&self) -> String {
        self.relative_text().into_owned()
    }

    pub(crate) fn relative_text(&self) -> Cow<'_, str> {
        match self {
            Self::Text(text) | Self::Path(text) => text.into(),
            Self::Embedded {
                before,
                path,
                after,
            } => format!("{before}{path}{after}").into(),
            Self::Compiled => COMPILED.into(),
            Self::Harness => HARNESS.into(),
        }
    }
}
