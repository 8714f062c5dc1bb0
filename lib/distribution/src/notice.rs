//! Consequences of the decision that a user may not expect.

use std::path::{Path, PathBuf};

use crate::project::GitFailure;

/// Something to tell the user.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum UserNotice {
    /// A typed exclusion matches no file in this directory.
    #[error("the input '!{0}' withholds nothing: it has no match in {dir}", dir = .1.display())]
    UnusedExclusion(String, PathBuf),
    /// An input outside the root does not exist.
    #[error("the input '{}' adds nothing: it does not exist", .0.display())]
    MissingInput(PathBuf),
    /// Files are sent that are neither the project's nor the system's. The descriptions are safe to print.
    #[error("other machines get files from outside the checkout: {}", .0.join(", "))]
    OutsideFiles(Vec<String>),
    /// A hidden directory is sent without being in `inputs`.
    #[error(
        "other machines get the hidden directory {}, which has a program of the tests; \
         withhold any secrets with --inputs '!PATH'",
        .0.display()
    )]
    HiddenDirectory(PathBuf),
    /// The project is sent although `runner.toml`, which may contain exclusions, cannot be parsed.
    #[error(
        "warning: the exclusions in runner.toml cannot be read, so other machines get those files too"
    )]
    UnreadableExclusions,
    /// Git has failed, so tracked files that are hidden, private or match an ignore pattern are not
    /// sent.
    #[error(
        "warning: cannot tell which files git tracks ({0}), so other machines lack those that are hidden, private or match an ignore pattern\n\
         help: if tests read those, add them with --inputs"
    )]
    GitFailed(GitFailure),
    /// This variable only works here.
    #[error(
        "warning: {0} refers to files on this machine, which tests on other machines cannot use"
    )]
    LocalVariable(String),
    /// This variable seems to be for the engine.
    #[error("warning: {0} is not sent to other machines; if tests need it, pass it with --env")]
    UnsentVariable(String),
    /// The system does not record the name of its time zone.
    #[error(
        "warning: cannot determine this machine's time zone, so other machines use their own\nhelp: set TZ"
    )]
    UnknownTimeZone,
}

/// Quotes a path or a pattern for a settings file.
pub fn toml_string(text: impl AsRef<Path>) -> String {
    toml::Value::from(&*text.as_ref().to_string_lossy()).to_string()
}
