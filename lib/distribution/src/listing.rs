//! Decides which files make up the project, for the suites that need more than they name.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use flotilla_os::PathExt;
use flotilla_store::exclusion::{ExclusionPattern, is_excluded};
use flotilla_suites::{PeerInputs, ProgramRole, is_node_checkout, is_v8_checkout};

use crate::contents::{SendScope, ShipmentContents, main_programs};
use crate::engine_directory::intermediates;
use crate::ignored_files::IgnoredPlaces;
use crate::mentions::mentioned_places;
use crate::notice::UserNotice;
use crate::places::{
    children, is_hidden, is_never_sent, is_within, link_chain, real_place, top_level, without,
};
use crate::project::{CheckoutQueries, GitFailure, ProjectSettings};
use crate::scripts::{is_script, looks_runnable};

/// What Node's tests don't read in its checkout. Each is larger than all the rest.
const NODE_OMISSIONS: [&str; 2] = ["deps/v8", "out"];

/// Lists a project.
#[derive(Clone, Copy)]
pub struct ProjectFileLister<'a> {
    pub project: &'a ProjectSettings,
    pub checkout: &'a dyn CheckoutQueries,
    pub exclusions: &'a [ExclusionPattern],
}

/// What a listing has found, besides the files to send. Paths are places.
#[derive(Default)]
pub struct ListingReport {
    /// What is left out, and might be needed.
    pub omitted: BTreeSet<PathBuf>,
    /// What the user should know if the files are sent.
    pub notices: BTreeSet<UserNotice>,
}

impl ProjectFileLister<'_> {
    /// Adds as much of the project to `contents` as their extent requires.
    pub fn list(self, contents: &mut ShipmentContents) -> ListingReport {
        let root = &self.project.root;
        let mut report = ListingReport::default();
        let entries = match contents.extent {
            SendScope::Named => return report,
            SendScope::NodeSources => node_sources(root, &contents.inputs),
            SendScope::Whole => self.project_entries(contents, &mut report),
        };
        let mut ignored = IgnoredPlaces::find(root, self.checkout, &entries, &contents.named);
        let failure = ignored.git_failure.take();
        report.notices.extend(failure.map(UserNotice::GitFailed));
        let mut omitted = ignored.places.clone();
        if contents.extent == SendScope::Whole {
            let dirs = program_dirs(root, contents, &ignored);
            omitted.retain(|place| !is_within(place, &dirs));
            if has_native_engine(root, &contents.inputs) {
                self.omit_intermediates(contents, &dirs, &mut omitted);
            }
        }
        for entry in entries {
            contents.listed.extend(without(root, entry, &omitted));
        }
        omitted.append(&mut report.omitted);
        // A directory may only exist for the files that this run writes, such as its cache.
        let mut unmissed = contents.named.clone();
        unmissed.extend(
            self.project
                .withheld
                .iter()
                .flat_map(|path| path.path_in(root)),
        );
        let is_worth_naming = |place: &&PathBuf| {
            !place.parent().is_some_and(|dir| is_within(dir, &omitted))
                && !contents.covers(place)
                && !without(root, place.into(), &unmissed).is_empty()
        };
        report.omitted = omitted.iter().filter(is_worth_naming).cloned().collect();
        report
    }

    /// Returns the root's entries that belong to the project. Of the hidden ones, only lists the files that
    /// git tracks, unless they have an engine.
    fn project_entries(
        self,
        contents: &mut ShipmentContents,
        report: &mut ListingReport,
    ) -> BTreeSet<PathBuf> {
        let root = &self.project.root;
        let (hidden, mut entries): (BTreeSet<_>, BTreeSet<_>) =
            entries_of(root, "").partition(|entry| is_hidden(entry));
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
        for (place, is_engine) in program_places(root, &contents.inputs) {
            // Nothing but the engine is sent from a directory outside the project.
            let Some(dir) = top_level(&place).filter(|dir| !root.join(dir).is_symlink()) else {
                continue;
            };
            if is_hidden(&dir) && !is_engine {
                // A directory such as `.ci` has secrets beside its scripts.
                report.omitted.insert(dir);
                continue;
            }
            if is_hidden(&dir) && !contents.named.contains(&dir) {
                report
                    .notices
                    .insert(UserNotice::HiddenDirectory(dir.clone()));
            }
            entries.insert(dir);
        }
        let tracked = self.tracked_files(&hidden).unwrap_or_else(|failure| {
            report.notices.insert(UserNotice::GitFailed(failure));
            Vec::new()
        });
        let partly_sent = BTreeSet::from_iter(tracked.iter().filter_map(|file| top_level(file)));
        report.omitted.extend(&(&hidden - &partly_sent) - &entries);
        contents.listed.extend(tracked);
        entries
    }

    /// Adds what the engines don't need of their top-level directories to `omitted`. A build may share
    /// files with one that is left out, so the links in `program_dirs` to such files are named.
    fn omit_intermediates(
        self,
        contents: &mut ShipmentContents,
        program_dirs: &BTreeSet<PathBuf>,
        omitted: &mut BTreeSet<PathBuf>,
    ) {
        let root = &self.project.root;
        let places = Vec::from_iter(program_places(root, &contents.inputs).map(|(place, _)| place));
        let engines = Vec::from_iter(places.iter().map(|place| root.join(place)));
        let mut links = Vec::new();
        for dir in BTreeSet::from_iter(places.iter().filter_map(|place| top_level(place))) {
            if dir != *"node_modules" && !root.join(&dir).is_symlink() {
                let found = intermediates(&root.join(dir), &engines, &mut links);
                omitted.extend(found.iter().map(|path| path.trim_prefix(root).into()));
            }
        }
        let is_shared = |target: PathBuf| is_within(&target, omitted) && !is_hidden(&target);
        for link in links.iter().map(|link| link.trim_prefix(root)) {
            if is_within(link, program_dirs) && real_place(root, link).is_some_and(is_shared) {
                contents.name(root, link, self.exclusions);
            }
        }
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

    /// Returns a hidden file that a suite mentions, and that is neither in the listing of `all` suites nor
    /// excluded. Sending it alone would not do: it may be a script that loads its neighbors, or a secret.
    pub fn unsent_hidden_file(
        self,
        suite: &ShipmentContents,
        all: &ShipmentContents,
    ) -> Option<PathBuf> {
        let root = &self.project.root;
        let mut places = mentioned_hidden_files(root, suite).into_iter();
        places.find(|place| {
            !all.covers(place)
                && !all.engine_files(root).any(|file| file == *place)
                && !is_excluded(&root.join(place), self.exclusions)
        })
    }
}

/// Returns the hidden files that a suite mentions, and that peers would need.
pub fn mentioned_hidden_files(root: &Path, suite: &ShipmentContents) -> Vec<PathBuf> {
    // A setup would create such a file on peers too.
    if suite.inputs.has_setup {
        return Vec::new();
    }
    let places = suite.hidden_mentions.iter().cloned();
    places.filter(|place| root.join(place).is_file()).collect()
}

/// Returns the entries of Node's checkout, and of its `deps`, that its tests may read.
fn node_sources(root: &Path, inputs: &PeerInputs) -> BTreeSet<PathBuf> {
    let mut entries = BTreeSet::from_iter(entries_of(root, "").chain(entries_of(root, "deps")));
    entries.retain(|place| {
        let outdirs = inputs.outdirs.iter().map(PathBuf::as_path);
        let mut unread = outdirs.chain(NODE_OMISSIONS.map(Path::new));
        !place.file_name().is_some_and(is_hidden)
            && !root.join(place).is_symlink()
            && !unread.any(|dir| dir.starts_with(place))
    });
    entries
}

/// Returns the directories that are sent with their ignored files, because an engine or an ignored script
/// may load anything around it: its own directory, and the ignored one that contains it.
fn program_dirs(
    root: &Path,
    contents: &ShipmentContents,
    ignored: &IgnoredPlaces,
) -> BTreeSet<PathBuf> {
    let inputs = &contents.inputs;
    let mut programs = Vec::from_iter(program_places(root, inputs));
    for script in mentioned_places(&inputs.leading_args, &contents.named, root) {
        if looks_runnable(&root.join(&script)) {
            for place in link_chain(root, &script) {
                programs.push((place, false));
            }
        }
    }
    let mut dirs = BTreeSet::new();
    for (place, is_engine) in programs {
        let around = ignored.around(&place);
        if is_engine || around.is_some() {
            dirs.extend(around.into_iter().chain(place.parent()).map(PathBuf::from));
        }
    }
    dirs.remove(Path::new(""));
    dirs
}

/// Returns the places of the project's programs and of the links to them, each with whether it counts as
/// an engine. A setup only does if it is in a virtual environment.
fn program_places(root: &Path, inputs: &PeerInputs) -> impl Iterator<Item = (PathBuf, bool)> {
    let inside = inputs.programs.iter();
    let inside =
        inside.filter_map(move |(path, it)| Some((path.strip_prefix(root).ok()?, it.role)));
    inside.flat_map(move |(path, role)| {
        link_chain(root, path).into_iter().map(move |place| {
            let is_venv = |dir: &Path| root.join(dir).join("pyvenv.cfg").exists();
            let is_engine = role > ProgramRole::Setup || place.ancestors().any(is_venv);
            (place, is_engine)
        })
    })
}

/// Whether the engine's location is known. A script, or an interpreter such as `sh`, may start the
/// real engine from any directory.
fn has_native_engine(root: &Path, inputs: &PeerInputs) -> bool {
    let is_engine = |path: &PathBuf| inputs.programs[path].is_shell || path.starts_with(root);
    main_programs(inputs).any(is_engine) && !main_programs(inputs).any(|path| is_script(path))
}

/// Returns the places of those entries of a directory that peers can get.
fn entries_of(root: &Path, dir: &str) -> impl Iterator<Item = PathBuf> {
    let is_link = root.join(dir).is_symlink();
    children(root, dir.as_ref()).filter(move |place| {
        !is_link && !is_never_sent(place) && can_be_sent(root, &root.join(place))
    })
}

/// Whether an absolute path is a file, a directory, or a link to one in the project.
fn can_be_sent(root: &Path, path: &Path) -> bool {
    (path.is_file() || path.is_dir()) && (!path.is_symlink() || real_place(root, path).is_some())
}
