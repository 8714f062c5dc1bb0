//! The files that peers need for some suites: those that something names, and how much of the rest.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use flotilla_os::PathExt;
use flotilla_store::exclusion::{ExclusionPattern, is_excluded};
use flotilla_suites::{InputScope, PeerInputs, ProgramRole, is_node_checkout, is_v8_checkout};

use crate::mentions::mentioned_places;
use crate::places::{follow_links, is_hidden, is_within, link_chain, real_place};
use crate::project::ProjectSettings;
use crate::scripts::is_script;

/// What V8's tests load from outside their suites.
const V8_HELPERS: [&str; 1] = ["tools"];
/// What Node's tests read although git ignores it: built addons, and the build's configuration.
const NODE_HELPERS: [&str; 2] = ["test", "config.gypi"];

/// How much of the project is sent without being named. Each extent includes the previous one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum SendScope {
    /// Nothing.
    #[default]
    Named,
    /// The published sources in a checkout of Node, which need no consent.
    NodeSources,
    /// The project, without what git ignores.
    Whole,
}

/// The files for one suite, or for all that run on one kind of peer. Paths are places.
#[derive(Clone, Debug, Default)]
pub struct ShipmentContents {
    /// The suites' programs and other needs. Their named paths have been moved to the fields below.
    pub inputs: PeerInputs,
    /// How much of the project `listed` is to have.
    pub extent: SendScope,
    /// The named files and directories, and the symlinks that lead to them. None is below a symlink.
    pub named: BTreeSet<PathBuf>,
    /// The named places at or below a symlink that leads out of the project.
    pub linked: BTreeSet<PathBuf>,
    /// The other files and directories, which may vanish before they are read.
    pub listed: BTreeSet<PathBuf>,
    /// The hidden files that one suite mentions. A mention is not enough to send those.
    pub hidden_mentions: Vec<PathBuf>,
}

impl ShipmentContents {
    /// Returns what one suite needs, with the user's `inputs`. The project is not listed yet.
    pub fn of_suite(
        project: &ProjectSettings,
        mut inputs: PeerInputs,
        exclusions: &[ExclusionPattern],
    ) -> Self {
        let root = &project.root;
        let mut scope = inputs.scope;
        // A wrapper may start anything in the project, or else fall back to an installed engine.
        let is_own_script = |path: &PathBuf| is_script(path) && real_place(root, path).is_some();
        if main_programs(&inputs).any(is_own_script) {
            scope = scope.max(InputScope::Sources);
        }
        let (extent, helpers): (_, &[&str]) = match scope {
            InputScope::Named => (SendScope::Named, &[]),
            // A checkout of V8 has gigabytes that no test reads.
            _ if is_v8_checkout(root) => (SendScope::Named, &V8_HELPERS),
            InputScope::Sources if is_node_checkout(root) => {
                (SendScope::NodeSources, &NODE_HELPERS)
            }
            InputScope::Sources | InputScope::Project => (SendScope::Whole, &[]),
        };

        let mut paths = std::mem::take(&mut inputs.named);
        let helpers = helpers.iter().map(PathBuf::from);
        paths.extend(helpers.filter(|place| root.join(place).exists()));
        // A link below a named directory is not followed, unless it is named itself.
        let data_dirs = project.data_dirs.iter().filter(|dir| dir.is_symlink());
        let mut data_links = Vec::from_iter(data_dirs.filter_map(|dir| dir.path_in(root)));
        data_links.retain(|link| is_within(link, &paths));
        paths.extend(data_links);
        paths.extend(project.included.iter().flat_map(|path| path.path_in(root)));

        let mut contents = Self {
            inputs,
            extent,
            ..Self::default()
        };
        for path in paths {
            contents.name(root, &path, exclusions);
        }
        if contents.extent == SendScope::Whole {
            contents.add_mentions(root, exclusions);
        }
        contents
    }

    /// Lists the paths that the suite mentions. They aren't required to last, since some are outputs.
    fn add_mentions(&mut self, root: &Path, exclusions: &[ExclusionPattern]) {
        let named = std::mem::take(&mut self.named);
        // Programs are sent in another way, also from outside the project.
        let programs = self.inputs.programs.keys();
        let programs = BTreeSet::from_iter(programs.flat_map(|path| path.real_path()));
        for place in mentioned_places(&self.inputs.mentions, &named, root) {
            let real = root.join(&place).real_path();
            if is_hidden(&place) || place.file_name().is_some_and(is_hidden) {
                self.hidden_mentions.push(place);
            } else if real.is_ok_and(|real| !programs.contains(&real)) {
                self.name(root, &place, exclusions);
            }
        }
        self.listed = std::mem::replace(&mut self.named, named);
    }

    /// Adds what it takes for a path to open by that name on a peer, unless it is excluded.
    pub fn name(&mut self, root: &Path, path: &Path, exclusions: &[ExclusionPattern]) {
        let mut links = Vec::new();
        let target = follow_links(root, path, &mut links);
        // A pattern such as `.*` does not mean the root.
        let is_withheld =
            |step: &Path| step.file_name().is_some() && is_excluded(&root.join(step), exclusions);
        if is_withheld(path) || is_withheld(&target) || links.iter().any(|link| is_withheld(link)) {
            return;
        }
        self.named.extend(links);
        let mut links_out = target.ancestors().map(|part| root.join(part));
        let is_linked = links_out.any(|part| part.is_symlink());
        match root.join(&target).real_path() {
            // Nothing names the root, or its hidden and ignored files would leave.
            Ok(real) if root.starts_with(&real) => self.extent = SendScope::Whole,
            Ok(_) if is_linked => self.linked.extend([target]),
            // A link that dangles or loops opens nothing here either.
            Err(_) if is_linked || target != path => {}
            // The scan reports a missing path.
            Ok(_) | Err(_) => self.named.extend([target]),
        }
    }

    /// Adds the contents of other suites.
    pub fn merge(&mut self, other: Self) {
        self.inputs.merge(other.inputs);
        self.extent = self.extent.max(other.extent);
        self.named.extend(other.named);
        self.linked.extend(other.linked);
        self.listed.extend(other.listed);
    }

    /// Whether a place is among the named or listed ones, or below one.
    pub fn covers(&self, place: &Path) -> bool {
        let mut sets = [&self.named, &self.linked, &self.listed].into_iter();
        sets.any(|places| is_within(place, places))
    }

    /// Returns the engines' files in the project, and the symlinks that lead to them.
    pub fn engine_files(&self, root: &Path) -> impl Iterator<Item = PathBuf> {
        let programs = self.inputs.programs.values();
        let files = programs
            .filter(|program| !program.is_external)
            .flat_map(|program| &program.files);
        files.flat_map(move |file| link_chain(root, file.trim_prefix(root)))
    }
}

/// Returns the absolute paths of the programs that run most of a suite's tests.
pub fn main_programs(inputs: &PeerInputs) -> impl Iterator<Item = &PathBuf> {
    let programs = inputs.programs.iter();
    programs.filter_map(|(path, program)| (program.role == ProgramRole::Main).then_some(path))
}
