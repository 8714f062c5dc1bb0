//! Decides which parts of the project some suites need, and lists their files.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use flotilla_os::PathExt;
use flotilla_store::exclusion::{ExclusionPattern, is_excluded};
use flotilla_suites::{PeerInputs, is_node_checkout, is_v8_checkout};

use crate::contents::{SendScope, ShipmentContents, main_programs};
use crate::engine_directory::{intermediates, program_places};
use crate::git_status::{GitAnswer, GitStatus, GitStatuses};
use crate::mentions::mentioned_places;
use crate::notice::UserNotice;
use crate::personal::{PersonalRule, is_hidden};
use crate::places::{
    children, has_hidden_name, is_never_sent, is_part_of, is_within, link_chain, parts_without,
    real_place, top_level,
};
use crate::project::{CheckoutQueries, ProjectSettings};
use crate::scripts::{is_script, looks_runnable};
use crate::sent_files::{FileWalk, WalkedFiles};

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
    /// The paths that are not sent, but that tests might need.
    pub omitted: BTreeSet<PathBuf>,
    /// The sent files that git ignores. A wholly ignored directory stands for its files.
    pub sent_although_ignored: BTreeSet<PathBuf>,
    /// The untracked entries that would be sent if they weren't hidden or private.
    pub withheld: BTreeSet<PathBuf>,
    /// What the user should know if the files are sent.
    pub notices: BTreeSet<UserNotice>,
    /// Whether a query of git has failed.
    pub has_git_failed: bool,
}

/// The parts of the project that are sent although no suite refers to them. Paths are relative to the root.
#[derive(Default)]
struct ProjectParts {
    /// The paths to walk, each with the minimum git status that an entry needs to be sent. Sorted by that status.
    starts: Vec<(PathBuf, GitStatus)>,
    /// The directories below `starts` that only build tools need. The walk skips them.
    intermediates: BTreeSet<PathBuf>,
}

impl ProjectParts {
    fn add(&mut self, places: BTreeSet<PathBuf>, lowest: GitStatus) {
        self.starts
            .extend(places.into_iter().map(|place| (place, lowest)));
    }
}

impl ProjectFileLister<'_> {
    /// Adds the parts of the project that `contents.extent` requires, and fills `contents.files`.
    pub fn list(self, contents: &mut ShipmentContents) -> ListingReport {
        let root = &self.project.root;
        let mut report = ListingReport::default();
        let mut statuses = GitStatuses::new(root, self.checkout);
        let mut rule = PersonalRule::new(self.project, &contents.inputs);
        let mut parts = ProjectParts::default();
        match contents.extent {
            SendScope::Named => {}
            // Node's tracked files are public, so they can be sent without consent. Untracked files may not be.
            SendScope::NodeSources => {
                let lowest = match statuses.directory(Path::new("")).answer {
                    GitAnswer::Listed => GitStatus::Tracked,
                    GitAnswer::NoRepository | GitAnswer::Failed => GitStatus::Untracked,
                };
                parts.add(node_sources(root, &contents.inputs), lowest);
            }
            SendScope::Whole => {
                parts = self.whole_project(contents, &mut statuses, &mut rule, &mut report);
            }
        }

        let mut walk = FileWalk {
            root,
            statuses,
            rule,
            exclusions: self.exclusions,
            inputs: &contents.declared,
            linked: &contents.linked,
            found: WalkedFiles::default(),
        };
        let engine_files = BTreeSet::from_iter(contents.engine_files(root));
        let named = [
            &contents.named,
            &contents.linked,
            &contents.listed,
            &engine_files,
        ];
        for place in named.into_iter().flatten() {
            walk.add(place, GitStatus::Ignored, &BTreeSet::new());
        }
        for (place, lowest) in &parts.starts {
            walk.add(place, *lowest, &parts.intermediates);
        }
        let (mut found, failure) = (walk.found, walk.statuses.failure);
        self.exempt_tests_and_engines(contents, &mut found);

        report.has_git_failed = failure.is_some();
        // If only explicitly named paths are sent, a git failure matters only if it made us withhold a hidden or
        // private file.
        if contents.extent != SendScope::Named || !found.withheld.is_empty() {
            report.notices.extend(failure.map(UserNotice::GitFailed));
        }
        // Don't report the files that this run writes, such as its cache, or a directory as omitted
        // if it contains only those and named files, which are sent.
        let written = self.project.withheld.iter();
        let written = BTreeSet::from_iter(written.flat_map(|path| path.path_in(root)));
        report.withheld = self.settle_withheld(&mut found, &written);
        let unmissed = &(&contents.named - &found.withheld) | &written;
        found.omitted.retain(|place| {
            !found.sent.contains(place) && !parts_without(root, place, &unmissed).is_empty()
        });
        report.omitted = &found.omitted | &report.withheld;
        report.sent_although_ignored = found.sent_although_ignored;
        for program in contents.inputs.programs.values_mut() {
            program.files.retain(|file| {
                let chain = link_chain(root, file.trim_prefix(root));
                !chain.iter().any(|place| found.withheld.contains(place))
            });
        }
        let starts = parts.starts.into_iter().map(|(place, _)| place);
        contents.listed.extend(starts);
        contents.files = found.sent;
        report
    }

    /// Sends the selected tests and the engines, even if they are hidden or private.
    fn exempt_tests_and_engines(self, contents: &ShipmentContents, found: &mut WalkedFiles) {
        let root = &self.project.root;
        let mut files = Vec::new();
        for (path, program) in &contents.inputs.programs {
            files.extend(program.essential_files(path).cloned());
        }
        let names = BTreeSet::from_iter(found.withheld.iter().flat_map(|place| place.file_name()));
        if !names.is_empty() {
            let may_be_withheld = |test: &Path| test.iter().any(|name| names.contains(name));
            for (build, suite) in &contents.suites {
                files.extend(self.checkout.test_files(*build, suite, &may_be_withheld));
            }
        }
        for place in files
            .iter()
            .flat_map(|file| link_chain(root, file.trim_prefix(root)))
        {
            if is_within(&place, &found.withheld) {
                found.withheld.remove(&place);
                found.sent.insert(place);
            }
        }
    }

    /// Sends the withheld directories that lead to sent files. Returns the largest entries that
    /// remain withheld as a whole, apart from the excluded and the `written` ones.
    fn settle_withheld(
        self,
        found: &mut WalkedFiles,
        written: &BTreeSet<PathBuf>,
    ) -> BTreeSet<PathBuf> {
        let root = &self.project.root;
        let is_cut_off = |place: &&PathBuf| {
            let parent = place.parent().unwrap_or(place);
            !found.sent.contains(parent) && is_within(parent, &found.withheld)
        };
        let inside = BTreeSet::from_iter(found.sent.iter().filter(is_cut_off).cloned());
        found.sent.extend(
            inside
                .iter()
                .flat_map(|place| place.ancestors())
                .map(PathBuf::from),
        );
        let others = &inside | written;
        let outermost = (found.withheld.iter())
            .filter(|place| !is_within(place.parent().unwrap_or(place), &found.withheld));
        let parts = outermost.flat_map(|place| parts_without(root, place, &others));
        parts
            .filter(|place| !is_excluded(&root.join(place), self.exclusions))
            .collect()
    }

    /// Returns the parts to send for a suite that needs the whole project.
    fn whole_project(
        self,
        contents: &mut ShipmentContents,
        statuses: &mut GitStatuses<'_>,
        rule: &mut PersonalRule,
        report: &mut ListingReport,
    ) -> ProjectParts {
        let root = &self.project.root;
        let mut parts = ProjectParts::default();
        let entries = self.project_entries(contents, report);
        let mut dirs = program_dirs(root, contents, statuses, rule);
        dirs.retain(|dir| is_within(dir, &entries) && real_place(root, dir).as_ref() == Some(dir));
        if has_native_engine(root, &contents.inputs) {
            parts.intermediates = self.find_intermediates(contents, &dirs, statuses);
        }
        parts.add(dirs, GitStatus::Ignored);
        parts.add(entries, GitStatus::Untracked);
        parts
    }

    /// Returns the top-level entries that are sent.
    fn project_entries(
        self,
        contents: &ShipmentContents,
        report: &mut ListingReport,
    ) -> BTreeSet<PathBuf> {
        let root = &self.project.root;
        let mut entries = BTreeSet::from_iter(entries_of(root, ""));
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
            if is_engine && is_hidden(root, &dir) && !contents.named.contains(&dir) {
                report
                    .notices
                    .insert(UserNotice::HiddenDirectory(dir.clone()));
            }
            entries.insert(dir);
        }
        entries
    }

    /// Returns the build artifacts that the engines don't need, from the top-level directories that contain them.
    ///
    /// A build may symlink to files in an omitted or ignored directory. Such links in `program_dirs` are added to
    /// `contents` with their targets, so that they still resolve on peers.
    fn find_intermediates(
        self,
        contents: &mut ShipmentContents,
        program_dirs: &BTreeSet<PathBuf>,
        statuses: &mut GitStatuses<'_>,
    ) -> BTreeSet<PathBuf> {
        let root = &self.project.root;
        let places = Vec::from_iter(program_places(root, &contents.inputs).map(|(place, _)| place));
        let engines = Vec::from_iter(places.iter().map(|place| root.join(place)));
        let mut omitted = BTreeSet::new();
        let mut links = Vec::new();
        for dir in BTreeSet::from_iter(places.iter().filter_map(|place| top_level(place))) {
            if dir != *"node_modules" && !root.join(&dir).is_symlink() {
                let found = intermediates(&root.join(dir), &engines, &mut links);
                omitted.extend(found.iter().map(|path| path.trim_prefix(root).into()));
            }
        }
        let mut is_shared = |target: PathBuf| {
            let is_ignored =
                !is_within(&target, program_dirs) && statuses.ignored_around(&target).is_some();
            is_ignored || is_within(&target, &omitted)
        };
        for link in links.iter().map(|link| link.trim_prefix(root)) {
            if is_within(link, program_dirs) && real_place(root, link).is_some_and(&mut is_shared) {
                contents.name(root, link, self.exclusions);
            }
        }
        omitted
    }
}

/// Returns the entries of Node's checkout, and of its `deps`, that its tests may read.
fn node_sources(root: &Path, inputs: &PeerInputs) -> BTreeSet<PathBuf> {
    let mut entries = BTreeSet::from_iter(entries_of(root, "").chain(entries_of(root, "deps")));
    entries.retain(|place| {
        let outdirs = inputs.outdirs.iter().map(PathBuf::as_path);
        let mut unread = outdirs.chain(NODE_OMISSIONS.map(Path::new));
        !has_hidden_name(place)
            && !root.join(place).is_symlink()
            && !unread.any(|dir| dir.starts_with(place))
    });
    entries
}

/// Returns the directories whose git-ignored files are sent too.
///
/// An engine or a git-ignored script may load any file near it. So for each, this returns its parent directory and the
/// outermost ignored directory that contains it. Exempts such a script from the `rule`, like an
/// engine.
fn program_dirs(
    root: &Path,
    contents: &ShipmentContents,
    statuses: &mut GitStatuses<'_>,
    rule: &mut PersonalRule,
) -> BTreeSet<PathBuf> {
    let inputs = &contents.inputs;
    let mut programs = Vec::from_iter(program_places(root, inputs));
    for script in mentioned_places(&inputs.leading_args, root) {
        if !is_part_of(root, &script, &contents.named) && looks_runnable(&root.join(&script)) {
            for place in link_chain(root, &script) {
                // A top-level directory such as `.ci` has secrets beside its scripts.
                if statuses.ignored_around(&place).is_some()
                    && !top_level(&place).is_some_and(|dir| has_hidden_name(&dir))
                {
                    rule.exempt(&place);
                }
                programs.push((place, false));
            }
        }
    }
    let mut dirs = BTreeSet::new();
    for (place, is_engine) in programs {
        let around = statuses.ignored_around(&place);
        if is_engine || around.is_some() {
            dirs.extend(around.into_iter().chain(place.parent()).map(PathBuf::from));
        }
    }
    dirs.remove(Path::new(""));
    dirs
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
