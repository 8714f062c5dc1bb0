//! Decides which parts of the project some suites need, and lists their files.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use flotilla_os::PathExt;
use flotilla_store::exclusion::{ExclusionPattern, is_excluded};
use flotilla_suites::{PeerInputs, is_node_checkout, is_v8_checkout};

use crate::contents::{SendScope, ShipmentContents, main_programs};
use crate::engine_directory::{intermediates, program_paths};
use crate::git_status::{GitAnswer, GitStatus, GitStatuses};
use crate::mentions::mentioned_paths;
use crate::notice::UserNotice;
use crate::personal::{PersonalRule, is_hidden};
use crate::project::{CheckoutQueries, ProjectSettings};
use crate::relative_paths::{
    children, has_hidden_name, is_never_sent, is_part_of, is_within, link_chain, parts_without,
    real_rel_path, top_level,
};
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

/// What a listing has found, besides the files to send. Paths are relative to the root.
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

/// The parts of the project that are sent although no suite refers to them. Paths are relative to
/// the root.
#[derive(Default)]
struct ProjectParts {
    /// The paths to walk, each with the minimum git status that an entry needs to be sent. Sorted
    /// by that status.
    starts: Vec<(PathBuf, GitStatus)>,
    /// The directories below `starts` that only build tools need. The walk skips them.
    intermediates: BTreeSet<PathBuf>,
}

impl ProjectParts {
    fn add(&mut self, rel_paths: BTreeSet<PathBuf>, lowest: GitStatus) {
        self.starts
            .extend(rel_paths.into_iter().map(|rel_path| (rel_path, lowest)));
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
            // Node's tracked files are public, so they can be sent without consent. Untracked files
            // may not be.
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
        for rel_path in named.into_iter().flatten() {
            walk.add(rel_path, GitStatus::Ignored, &BTreeSet::new());
        }
        for (rel_path, lowest) in &parts.starts {
            walk.add(rel_path, *lowest, &parts.intermediates);
        }
        let (mut found, failure) = (walk.found, walk.statuses.failure);
        self.exempt_tests_and_engines(contents, &mut found);

        report.has_git_failed = failure.is_some();
        // If only explicitly named paths are sent, a git failure matters only if it made us
        // withhold a hidden or private file.
        if contents.extent != SendScope::Named || !found.withheld.is_empty() {
            report.notices.extend(failure.map(UserNotice::GitFailed));
        }
        // Don't report the files that this run writes, such as its cache, or a directory as omitted
        // if it contains only those and named files, which are sent.
        let written = self.project.withheld.iter();
        let written = BTreeSet::from_iter(written.flat_map(|path| path.path_in(root)));
        report.withheld = self.settle_withheld(&mut found, &written);
        let unmissed = &(&contents.named - &found.withheld) | &written;
        found.omitted.retain(|rel_path| {
            !found.sent.contains(rel_path) && !parts_without(root, rel_path, &unmissed).is_empty()
        });
        report.omitted = &found.omitted | &report.withheld;
        report.sent_although_ignored = found.sent_although_ignored;
        for program in contents.inputs.programs.values_mut() {
            program.files.retain(|file| {
                let chain = link_chain(root, file.trim_prefix(root));
                !chain
                    .iter()
                    .any(|rel_path| found.withheld.contains(rel_path))
            });
        }
        let starts = parts.starts.into_iter().map(|(rel_path, _)| rel_path);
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
        let names = BTreeSet::from_iter(
            found
                .withheld
                .iter()
                .flat_map(|rel_path| rel_path.file_name()),
        );
        if !names.is_empty() {
            let may_be_withheld = |test: &Path| test.iter().any(|name| names.contains(name));
            for (build, suite) in &contents.suites {
                files.extend(self.checkout.test_files(*build, suite, &may_be_withheld));
            }
        }
        for rel_path in files
            .iter()
            .flat_map(|file| link_chain(root, file.trim_prefix(root)))
        {
            if is_within(&rel_path, &found.withheld) {
                found.withheld.remove(&rel_path);
                found.sent.insert(rel_path);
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
        let is_cut_off = |rel_path: &&PathBuf| {
            let parent = rel_path.parent().unwrap_or(rel_path);
            !found.sent.contains(parent) && is_within(parent, &found.withheld)
        };
        let inside = BTreeSet::from_iter(found.sent.iter().filter(is_cut_off).cloned());
        found.sent.extend(
            inside
                .iter()
                .flat_map(|rel_path| rel_path.ancestors())
                .map(PathBuf::from),
        );
        let others = &inside | written;
        let outermost = (found.withheld.iter())
            .filter(|rel_path| !is_within(rel_path.parent().unwrap_or(rel_path), &found.withheld));
        let parts = outermost.flat_map(|rel_path| parts_without(root, rel_path, &others));
        parts
            .filter(|rel_path| !is_excluded(&root.join(rel_path), self.exclusions))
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
        dirs.retain(|dir| {
            is_within(dir, &entries) && real_rel_path(root, dir).as_ref() == Some(dir)
        });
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
        for (rel_path, is_engine) in program_paths(root, &contents.inputs) {
            // Nothing but the engine is sent from a directory outside the project.
            let Some(dir) = top_level(&rel_path).filter(|dir| !root.join(dir).is_symlink()) else {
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

    /// Returns the build artifacts that the engines don't need, from the top-level directories that
    /// contain them.
    ///
    /// A build may symlink to files in an omitted or ignored directory. Such links in
    /// `program_dirs` are added to `contents` with their targets, so that they still resolve on
    /// peers.
    fn find_intermediates(
        self,
        contents: &mut ShipmentContents,
        program_dirs: &BTreeSet<PathBuf>,
        statuses: &mut GitStatuses<'_>,
    ) -> BTreeSet<PathBuf> {
        let root = &self.project.root;
        let rel_paths =
            Vec::from_iter(program_paths(root, &contents.inputs).map(|(rel_path, _)| rel_path));
        let engines = Vec::from_iter(rel_paths.iter().map(|rel_path| root.join(rel_path)));
        let mut omitted = BTreeSet::new();
        let mut links = Vec::new();
        for dir in BTreeSet::from_iter(rel_paths.iter().filter_map(|rel_path| top_level(rel_path)))
        {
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
            if is_within(link, program_dirs)
                && real_rel_path(root, link).is_some_and(&mut is_shared)
            {
                contents.name(root, link, self.exclusions);
            }
        }
        omitted
    }
}

/// Returns the entries of Node's checkout, and of its `deps`, that its tests may read.
fn node_sources(root: &Path, inputs: &PeerInputs) -> BTreeSet<PathBuf> {
    let mut entries = BTreeSet::from_iter(entries_of(root, "").chain(entries_of(root, "deps")));
    entries.retain(|rel_path| {
        let outdirs = inputs.outdirs.iter().map(PathBuf::as_path);
        let mut unread = outdirs.chain(NODE_OMISSIONS.map(Path::new));
        !has_hidden_name(rel_path)
            && !root.join(rel_path).is_symlink()
            && !unread.any(|dir| dir.starts_with(rel_path))
    });
    entries
}

/// Returns the directories whose git-ignored files are sent too.
///
/// An engine or a git-ignored script may load any file near it. So for each, this returns its
/// parent directory and the outermost ignored directory that contains it. Exempts such a script
/// from the `rule`, like an engine.
fn program_dirs(
    root: &Path,
    contents: &ShipmentContents,
    statuses: &mut GitStatuses<'_>,
    rule: &mut PersonalRule,
) -> BTreeSet<PathBuf> {
    let inputs = &contents.inputs;
    let mut programs = Vec::from_iter(program_paths(root, inputs));
    for script in mentioned_paths(&inputs.leading_args, root) {
        if !is_part_of(root, &script, &contents.named) && looks_runnable(&root.join(&script)) {
            for rel_path in link_chain(root, &script) {
                // A top-level directory such as `.ci` has secrets beside its scripts.
                if statuses.ignored_around(&rel_path).is_some()
                    && !top_level(&rel_path).is_some_and(|dir| has_hidden_name(&dir))
                {
                    rule.exempt(&rel_path);
                }
                programs.push((rel_path, false));
            }
        }
    }
    let mut dirs = BTreeSet::new();
    for (rel_path, is_engine) in programs {
        let around = statuses.ignored_around(&rel_path);
        if is_engine || around.is_some() {
            dirs.extend(
                around
                    .into_iter()
                    .chain(rel_path.parent())
                    .map(PathBuf::from),
            );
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

/// Returns the relative paths of those entries of a directory that peers can get.
fn entries_of(root: &Path, dir: &str) -> impl Iterator<Item = PathBuf> {
    let is_link = root.join(dir).is_symlink();
    children(root, dir.as_ref()).filter(move |rel_path| {
        !is_link && !is_never_sent(rel_path) && can_be_sent(root, &root.join(rel_path))
    })
}

/// Whether an absolute path is a file, a directory, or a link to one in the project.
fn can_be_sent(root: &Path, path: &Path) -> bool {
    (path.is_file() || path.is_dir()) && (!path.is_symlink() || real_rel_path(root, path).is_some())
}
