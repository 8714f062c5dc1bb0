//! A host's `[wpt]` section: how to run the Web Platform Tests on its shell.

use std::collections::BTreeMap;

use flotilla_messages::CommandArg;
use flotilla_messages::case::COMPILED;
use serde::Deserialize;

use super::template::HostTemplateError;

/// The placeholder for the URL of a test's page.
const LOCATION: &str = "%{location}";

/// The kind of global object that a file is written for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum GlobalScope {
    /// Any global: `.any.js`.
    Any,
    /// A page's global: `.window.js`.
    Window,
    /// A dedicated worker's global: `.worker.js`.
    Worker,
}

impl GlobalScope {
    /// Returns the scope's name as it appears in file names.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Any => "any",
            Self::Window => "window",
            Self::Worker => "worker",
        }
    }
}

/// How to run the Web Platform Tests on a shell. The default suits any shell that can run a file
/// and print.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default, rename_all = "kebab-case")]
pub struct WptHostConfig {
    pub(super) args: Vec<String>,
    /// The supported scopes besides `.any.js`.
    pub scopes: Vec<GlobalScope>,
    /// A JavaScript expression for an object with the functions that the driver cannot find by
    /// itself.
    pub functions: String,
    /// The environment variables that make the runtime trust the server's
    /// [certificate](flotilla_messages::service::CERTIFICATE). If there are none, tests that need
    /// TLS are skipped.
    pub tls_env: BTreeMap<String, String>,
}

impl Default for WptHostConfig {
    fn default() -> Self {
        Self {
            args: vec![COMPILED.into()],
            scopes: Vec::new(),
            functions: "{}".into(),
            tls_env: BTreeMap::new(),
        }
    }
}

impl WptHostConfig {
    /// Validates the section's arguments, and returns a copy of the section.
    pub(super) fn checked(&self) -> Result<Self, HostTemplateError> {
        let args = self.args("");
        let is_unknown =
            |arg: &CommandArg| matches!(arg, CommandArg::Text(text) if text.contains("%{"));
        if args.iter().any(is_unknown) || !args.contains(&CommandArg::Compiled) {
            return Err(HostTemplateError::WptArguments);
        }
        Ok(self.clone())
    }

    /// Returns the shell's arguments for the page with this URL.
    pub fn args(&self, location: &str) -> Vec<CommandArg> {
        let filled = |word: &String| match word.as_str() {
            COMPILED => CommandArg::Compiled,
            word => CommandArg::Text(word.replace(LOCATION, location)),
        };
        self.args.iter().map(filled).collect()
    }
}
