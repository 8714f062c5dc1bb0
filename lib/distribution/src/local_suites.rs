//! Decides which suites stay on this machine, and explains that to the user.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use flotilla_messages::{SuiteId, shell_words};
use flotilla_os::{is_repository, repository_of};
use flotilla_store::engine::{LibraryResolver, RequirementsError};
use flotilla_store::exclusion::{ExclusionPattern, is_excluded, pattern_for};
use flotilla_suites::{LocalOnlyReason, is_root};

use crate::contents::{SendScope, ShipmentContents, main_programs};
use crate::notice::toml_string;
use crate::outside_files::{OutsideFileError, outside_files, shown};
use crate::personal::PersonalKind;
use crate::project::ProjectSettings;
use crate::relative_paths::link_chain;
use crate::scripts::is_tied_to;

/// Why a suite only runs on this machine.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "each message describes its variant")]
pub enum LocalSuiteReason {
    #[error(
        "peers would need your whole project\n\
         help: to send it, set `distribute = true` in runner.toml, or pass --network; to keep it here, set `distribute = false`\n\
         help: ignored files are only sent if they are beside the tests or the engine, or your settings refer to them; `runner peers --network` shows them"
    )]
    NoConsent,
    #[error(
        "peers would need your whole project, and the exclusions in runner.toml cannot be read\n\
         help: correct that file, or pass --network to send the project without those exclusions"
    )]
    UnreadableExclusions,
    #[error("runner.toml has `distribute = false`")]
    Forbidden,
    #[error("`inputs` excludes {}, which other machines would need", shown(.0))]
    Excluded(PathBuf),
    #[error(
        "the suite mentions {}, which is {}{kind} and which git does not track\n\
         help: to send it, add {} to the `inputs` of suite.toml; if no test needs it, add {} to those of runner.toml",
        shown(.path),
        if .part == .path { "" } else { "in a directory that is " },
        toml_string(.part),
        toml_string(format!("!{}", pattern_for(.path)))
    )]
    PersonalFile {
        path: PathBuf,
        part: PathBuf,
        kind: PersonalKind,
    },
    #[error(
        "other machines would get all of {}, which does not look like a project\n\
         help: run from the project's directory, or pass --root to send this one",
        .0.display()
    )]
    NoProject(PathBuf),
    #[error(
        "other machines would get the files that Mercurial ignores\n\
         help: to send them, pass --root {}; withhold any secrets with --inputs '!PATTERN'",
        String::from_utf8_lossy(&shell_words::word(.0))
    )]
    Mercurial(PathBuf),
    #[error(transparent)]
    Suite(#[from] LocalOnlyReason),
    #[error(
        "two programs need different libraries named {0}, but other machines would load only one\n\
         help: run the suites separately, or put each library beside its program and link with -Wl,-rpath,'$ORIGIN'"
    )]
    LibraryConflict(String),
    #[error("cannot {0}")]
    Requirements(#[from] RequirementsError),
    #[error("LD_LIBRARY_PATH is set, and the libraries that {} loads are unknown: it is a script", .0.display())]
    Script(PathBuf),
    #[error(
        "the script {} contains the project's absolute path, which differs on other machines\n\
         help: use paths relative to the script; for a script in a venv, use `python -m`; for a libtool \
         wrapper, test the program in .libs, with LD_LIBRARY_PATH set to that directory",
        .0.display()
    )]
    AbsolutePath(PathBuf),
    #[error(transparent)]
    OutsideFile(#[from] OutsideFileError),
}

impl LocalSuiteReason {
    /// Whether the user's settings are the reason: an exclusion, `distribute = false`, or a missing
    /// `distribute`.
    pub fn is_configured(&self) -> bool {
        matches!(
            self,
            Self::NoConsent
                | Self::Forbidden
                | Self::Excluded(_)
                | Self::Suite(LocalOnlyReason::Forbidden)
        )
    }
}

/// A suite that only runs on this machine.
#[derive(Debug)]
pub struct LocalSuite {
    /// Its build, and its number there.
    pub id: SuiteId,
    /// Its name.
    pub name: String,
    /// Why it stays here.
    pub reason: LocalSuiteReason,
}

/// Returns a message for each reason that `is_shown` accepts, with the suites that it applies to.
pub fn explain(suites: &[LocalSuite], is_shown: impl Fn(&LocalSuiteReason) -> bool) -> Vec<String> {
    let mut names = BTreeMap::<_, BTreeSet<&str>>::new();
    for suite in suites.iter().filter(|suite| is_shown(&suite.reason)) {
        names
            .entry(suite.reason.to_string())
            .or_default()
            .insert(&suite.name);
    }
    let mut messages = Vec::new();
    for (reason, names) in names {
        let noun = if names.len() == 1 { "suite" } else { "suites" };
        let names = Vec::from_iter(names).join(", ");
        messages.push(format!(
            "all tests in the {noun} {names} stay on this machine: {reason}"
        ));
    }
    messages
}

/// Whether a suite can only be distributed if the user explicitly requests other machines, as with
/// `--network`.
pub fn needs_request(project: &ProjectSettings, contents: &ShipmentContents) -> bool {
    contents.extent == SendScope::Whole
        && (project.has_unreadable_exclusions
            || !contents.inputs.allows_distribution && project.distribute != Some(true))
}

/// Checks whether the contents of a suite may be sent, as far as that is known before a listing.
pub fn check_sendable(
    project: &ProjectSettings,
    contents: &ShipmentContents,
    resolver: &LibraryResolver,
    exclusions: &[ExclusionPattern],
) -> Result<(), LocalSuiteReason> {
    let root = &project.root;
    let inputs = &contents.inputs;
    match project.distribute {
        _ if !needs_request(project, contents) => {}
        Some(false) => return Err(LocalSuiteReason::Forbidden),
        _ if project.asks_for_machines => {}
        _ if project.has_unreadable_exclusions => {
            return Err(LocalSuiteReason::UnreadableExclusions);
        }
        _ => return Err(LocalSuiteReason::NoConsent),
    }
    if contents.extent == SendScope::Whole && !project.is_root_named {
        check_is_project(root, project.user_home.as_deref())?;
    }
    if let Some(script) = main_programs(inputs).find(|path| is_tied_to(path, root)) {
        return Err(LocalSuiteReason::AbsolutePath(script.clone()));
    }
    let programs = inputs.program_paths();
    let required = resolver.requirements(&programs)?;
    if let Some(script) = &required.not_elf
        && !project.library_path.is_empty()
    {
        return Err(LocalSuiteReason::Script(script.clone()));
    }
    // A peer might silently load its system's library in place of an excluded one.
    let files = programs.iter().chain(required.libraries.values());
    for file in files.map(PathBuf::as_path).chain(required.own_libraries()) {
        let rel_path = file.trim_prefix(root);
        let mut chain = link_chain(root, rel_path).into_iter();
        if chain.any(|step| is_excluded(&root.join(step), exclusions)) {
            return Err(LocalSuiteReason::Excluded(rel_path.into()));
        }
    }
    outside_files(project, contents, &[])?;
    Ok(())
}

/// Checks that `root` is a project, rather than just the user's current directory, before all of it
/// is sent.
///
/// Mercurial checkouts are rejected, because we don't read their ignore rules and could send
/// private files.
fn check_is_project(root: &Path, home: Option<&Path>) -> Result<(), LocalSuiteReason> {
    let mut dirs = root.ancestors().take_while(|dir| !is_repository(dir));
    if dirs.any(|dir| dir.join(".hg").is_dir()) {
        return Err(LocalSuiteReason::Mercurial(root.into()));
    }
    let marked = if is_root(root) {
        Some(root)
    } else {
        repository_of(root)
    };
    // Many people keep their home directory in a repository.
    let is_project = marked.is_some_and(|dir| !home.is_some_and(|home| home.starts_with(dir)));
    is_project.ok_or_else(|| LocalSuiteReason::NoProject(root.into()))
}
