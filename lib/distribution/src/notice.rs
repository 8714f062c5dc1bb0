//! Consequences of the decision that a user may not expect.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use crate::outside_files::shown;
use crate::places::is_hidden;
use crate::project::{GitFailure, ProjectSettings};

/// The number of omitted paths that a hint names. A build in the source tree leaves hundreds.
const MAX_NAMED: usize = 8;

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
    /// Git has failed, so tracked files may be left out with the ignored ones.
    #[error(
        "warning: cannot tell which files git tracks ({0}), so other machines lack those that are hidden or match an ignore pattern\n\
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

/// The kinds of omitted paths, in the order in which tests are likely to need them.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum OmittedKind {
    Directory,
    /// A hidden directory, or one of CMake's own.
    ToolDirectory,
    File,
    ToolFile,
}

impl OmittedKind {
    fn of(root: &Path, place: &Path) -> Self {
        let is_of_tool = is_hidden(place) || place.ends_with("CMakeFiles");
        match (root.join(place).is_dir(), is_of_tool) {
            (true, false) => Self::Directory,
            (true, true) => Self::ToolDirectory,
            (false, false) => Self::File,
            (false, true) => Self::ToolFile,
        }
    }
}

/// Returns the hint that names what other machines don't get, if there is anything.
pub fn omission_hint(project: &ProjectSettings, omitted: &BTreeSet<PathBuf>) -> Option<String> {
    let mut ranked = BTreeSet::new();
    for place in omitted {
        ranked.insert((OmittedKind::of(&project.root, place), place));
    }
    let mut names = Vec::new();
    let mut dirs = Vec::new();
    for (kind, place) in ranked.into_iter().take(MAX_NAMED) {
        names.push(shown(place));
        // People paste the `inputs` line, so it lacks the kinds of paths that are more often keys.
        if kind == OmittedKind::Directory {
            dirs.push(toml_string(place));
        }
    }
    if omitted.len() > MAX_NAMED {
        names.push(format!("and {} more", omitted.len() - MAX_NAMED));
    }
    let mut help = String::new();
    if !omitted.is_empty() {
        help += "\nhelp: to send those that tests need, pass them to --inputs";
    }
    if !dirs.is_empty() {
        let dirs = dirs.join(", ");
        help +=
            &format!(", or add them at the top of runner.toml or suite.toml: inputs = [{dirs}]");
    }
    if !project.excluded.is_empty() {
        for exclusion in &project.excluded {
            names.push(format!("!{}", exclusion.pattern));
        }
        help += "\nhelp: if tests need excluded files, remove their exclusion from `inputs`";
    }
    let names = names.join(", ");
    (!help.is_empty())
        .then(|| format!("these paths were not sent to other machines: {names}{help}"))
}

/// Quotes a path or a pattern for a settings file.
pub fn toml_string(text: impl AsRef<Path>) -> String {
    toml::Value::from(&*text.as_ref().to_string_lossy()).to_string()
}
