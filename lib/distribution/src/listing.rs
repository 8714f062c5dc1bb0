//! Decides which files make up the project, for the suites that need more than they name.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use flotilla_os::PathExt;
use flotilla_store::engine::LibraryResolver;
use flotilla_store::exclusion::{ExclusionPattern, is_excluded};
use flotilla_suites::{PeerInputs, ProgramRole, is_node_checkout, is_v8_checkout};

use crate::build_trees::unneeded_builds;
use crate::contents::{SendScope, ShipmentContents};
use crate::ignored_files::IgnoredFileSearch;
use crate::local_suites::LocalSuiteReason;
use crate::mentions::mentioned_paths;
use crate::notice::UserNotice;
use crate::places::{is_hidden, is_never_sent, link_chain, real_place, top_level, without};
use crate::project::{CheckoutQueries, GitFailure, PeerConsent, ProjectSettings};

/// What Node's tests don't read in its checkout. Each is larger than all the rest.
const NODE_OMISSIONS: [&str; 2] = ["deps/v8", "out"];

/// Lists a project.
#[derive(Clone, Copy)]
pub struct ProjectFileLister<'a> {
    pub project: &'a ProjectSettings,
    pub checkout: &'a dyn CheckoutQueries,
    pub resolver: &'a LibraryResolver,
    pub exclusions: &'a [ExclusionPattern],
}

/// What a listing has found, besides the files to send. Paths are places.
#[derive(Default)]
pub struct ListingReport {
    /// What a user may not expect to be left out.
    pub omitted: BTreeSet<PathBuf>,
    /// What the user should know if the files are sent.
    pub notices: Vec<UserNotice>,
    /// The listed paths that git ignores, and that nothing names. Empty if the user has asked to send them.
    ignored: Vec<PathBuf>,
    /// Why git has not said which files it tracks or ignores.
    git_failure: Option<GitFailure>,
}

impl ProjectFileLister<'_> {
    /// Adds as much of the project to `contents` as their extent requires.
    pub fn list(self, contents: &mut ShipmentContents) -> ListingReport {
        let mut report = ListingReport::default();
        let answered = match contents.extent {
            SendScope::Named => Ok(()),
            SendScope::NodeSources => self.list_node_sources(contents, &mut report),
            SendScope::Whole => self.list_whole_project(contents, &mut report),
        };
        report.omitted.retain(|place| !contents.covers(place));
        report.git_failure = answered.err();
        report
            .notices
            .extend(report.git_failure.clone().map(UserNotice::GitFailed));
        report
    }

    /// Returns why a suite must stay here, given the listing of `all` suites.
    pub fn obstacle(
        self,
        suite: &ShipmentContents,
        all: &ShipmentContents,
        report: &ListingReport,
    ) -> Option<LocalSuiteReason> {
        if suite.extent == SendScope::Named {
            return None;
        }
        if let Some(failure) = &report.git_failure
            && self.project.consent != PeerConsent::User
        {
            return Some(LocalSuiteReason::GitFailed(failure.clone()));
        }
        if suite.extent != SendScope::Whole {
            return None;
        }
        if !report.ignored.is_empty() {
            return Some(LocalSuiteReason::IgnoredFiles {
                places: report.ignored.clone(),
                user_settings: self.project.user_settings.clone(),
            });
        }
        let file = self.unsent_hidden_file(&suite.inputs, all)?;
        Some(LocalSuiteReason::HiddenFile(file))
    }

    fn list_node_sources(
        self,
        contents: &mut ShipmentContents,
        report: &mut ListingReport,
    ) -> Result<(), GitFailure> {
        let root = &self.project.root;
        let mut entries = [entries_of(root, ""), entries_of(root, "deps")].concat();
        entries.retain(|place| {
            let is_hidden = place
                .file_name()
                .is_some_and(|name| is_hidden(name.as_ref()));
            let mut outdirs = contents.inputs.outdirs.iter();
            !is_hidden
                && !root.join(place).is_symlink()
                && !outdirs.any(|dir| dir.starts_with(place))
                && !NODE_OMISSIONS
                    .iter()
                    .any(|dir| Path::new(dir).starts_with(place))
        });
        contents.listed.extend(entries);
        report
            .omitted
            .extend(IgnoredFileSearch::run(self, contents)?);
        let entries = std::mem::take(&mut contents.listed).into_iter();
        contents.listed = entries
            .flat_map(|entry| without(root, entry, &report.omitted))
            .collect();
        Ok(())
    }

    fn list_whole_project(
        self,
        contents: &mut ShipmentContents,
        report: &mut ListingReport,
    ) -> Result<(), GitFailure> {
        let root = &self.project.root;
        let (hidden, mut entries): (BTreeSet<_>, BTreeSet<_>) = entries_of(root, "")
            .into_iter()
            .partition(|entry| is_hidden(entry));
        if is_v8_checkout(root) || is_node_checkout(root) {
            for dir in contents
                .inputs
                .outdirs
                .iter()
                .filter_map(|dir| top_level(dir))
            {
                entries.remove(&dir);
            }
        }

        let (engines, setups) = program_places(&contents.inputs, root);
        let mut engine_dirs =
            BTreeSet::from_iter(engines.iter().filter_map(|path| top_level(path)));
        // Nothing but the engine is sent from a directory outside the project.
        engine_dirs.retain(|dir| !root.join(dir).is_symlink());
        for dir in &engine_dirs {
            if is_hidden(dir) && !contents.named.contains(dir) {
                report
                    .notices
                    .push(UserNotice::HiddenDirectory(dir.clone()));
            }
        }
        let other_entries = &entries - &engine_dirs;
        let omitted = unneeded_builds(self, contents, &engines, &engine_dirs, &other_entries);
        for entry in &entries | &engine_dirs {
            contents.listed.extend(without(root, entry, &omitted));
        }
        let dirs = BTreeSet::from_iter(omitted.iter().filter_map(|path| top_level(path)));
        for path in mentioned_paths(&contents.inputs, &dirs, root) {
            contents.name(root, &path, self.exclusions);
        }
        report.omitted = omitted;
        report
            .omitted
            .extend(setups.iter().filter_map(|path| top_level(path)));

        contents.listed.extend(self.tracked_files(&hidden)?);
        if self.project.consent != PeerConsent::User {
            report.ignored = IgnoredFileSearch::run(self, contents)?;
        }
        Ok(())
    }

    /// Returns the files that git tracks in these entries of the root, as far as they exist.
    fn tracked_files(self, entries: &BTreeSet<PathBuf>) -> Result<Vec<PathBuf>, GitFailure> {
        let root = &self.project.root;
        let names = Vec::from_iter(entries.iter().filter_map(|entry| entry.to_str()));
        if names.is_empty() {
            return Ok(Vec::new());
        }
        let mut files = self.checkout.tracked(&names)?;
        // What has replaced a tracked file or its directory may contain anything.
        files.retain(|file| {
            (file.is_symlink() || !file.is_dir())
                && file.with_real_parent() == *file
                && can_be_sent(root, file)
        });
        Ok(files.iter().filter_map(|file| file.path_in(root)).collect())
    }

    /// Returns a hidden file that a suite mentions, and that is neither sent nor excluded. Sending it alone would not
    /// do: it may be a script that loads its neighbors, or a secret.
    fn unsent_hidden_file(self, suite: &PeerInputs, all: &ShipmentContents) -> Option<PathBuf> {
        // A setup would create such a file on peers too.
        if suite.has_setup {
            return None;
        }
        let root = &self.project.root;
        let mut hidden = BTreeSet::from_iter(entries_of(root, ""));
        hidden.retain(|entry| is_hidden(entry));
        mentioned_paths(suite, &hidden, root)
            .into_iter()
            .find(|place| {
                let path = root.join(place);
                path.is_file()
                    && !all.covers(place)
                    && !all.engine_files(root).any(|file| file == *place)
                    && !is_excluded(&path, self.exclusions)
            })
    }
}

/// Returns the places of the programs in the project and of the links to them: those that bring their
/// top-level directory along, and those that don't.
fn program_places(inputs: &PeerInputs, root: &Path) -> (Vec<PathBuf>, Vec<PathBuf>) {
    let mut engines = Vec::new();
    let mut setups = Vec::new();
    for program in inputs.programs.keys() {
        let Ok(path) = program.strip_prefix(root) else {
            continue;
        };
        for place in link_chain(root, path) {
            // A directory such as `.ci` has secrets beside its scripts.
            if is_hidden(&place) && !is_engine(inputs, program, &place, root) {
                setups.push(place);
            } else {
                engines.push(place);
            }
        }
    }
    (engines, setups)
}

/// Whether a program needs the files around `place`, which is a step of its link chain.
pub fn is_engine(inputs: &PeerInputs, program: &Path, place: &Path, root: &Path) -> bool {
    let mut dirs = place.ancestors();
    inputs.programs[program].role > ProgramRole::Setup
        || dirs.any(|dir| root.join(dir).join("pyvenv.cfg").exists())
}

/// Returns the places of those entries of a directory that peers can get.
fn entries_of(root: &Path, dir: &str) -> Vec<PathBuf> {
    if root.join(dir).is_symlink() {
        return Vec::new();
    }
    let entries = root.join(dir).read_dir().into_iter().flatten().flatten();
    let places = entries.map(|entry| Path::new(dir).join(entry.file_name()));
    places
        .filter(|place| !is_never_sent(place) && can_be_sent(root, &root.join(place)))
        .collect()
}

/// Whether an absolute path is a file, a directory, or a link to one in the project.
fn can_be_sent(root: &Path, path: &Path) -> bool {
    (path.is_file() || path.is_dir()) && (!path.is_symlink() || real_place(root, path).is_some())
}
