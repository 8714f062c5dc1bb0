//! The files that peers need for some suites: those that something names, and how much of the rest.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::path::{Path, PathBuf};

use flotilla_os::PathExt;
use flotilla_store::exclusion::{ExclusionPattern, is_excluded};
use flotilla_suites::{InputScope, PeerInputs, ProgramRole, is_node_checkout, is_v8_checkout};

use crate::mentions::mentioned_paths;
use crate::personal::{PersonalKind, PersonalRule};
use crate::project::ProjectSettings;
use crate::relative_paths::{
    follow_links, is_never_sent, is_part_of, is_within, link_chain, real_rel_path,
};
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

/// The files for one suite, or for all that run on one kind of peer. Paths are relative to the
/// root.
#[derive(Clone, Debug, Default)]
pub struct ShipmentContents {
    /// The suites' programs and other needs. Their named paths have been moved to the fields below.
    pub inputs: PeerInputs,
    /// How much of the project `listed` is to have.
    pub extent: SendScope,
    /// The named files and directories, and the symlinks that lead to them. None is below a symlink.
    pub named: BTreeSet<PathBuf>,
    /// The named relative paths at or below a symlink that leads out of the project.
    pub linked: BTreeSet<PathBuf>,
    /// The files and directories to send besides `named` and `linked`. They may vanish before they
    /// are read.
    pub listed: BTreeSet<PathBuf>,
    /// The build index and the name of each suite.
    pub suites: Vec<(u32, String)>,
    /// The real paths of the entries of `inputs`, and the symlinks on the way. Hidden and private
    /// files at or below these paths are sent too.
    pub declared: BTreeSet<PathBuf>,
    /// The paths that one suite refers to, and that may be withheld, each with the personal entry
    /// that it is in. The suite can only run on peers if they are all sent.
    pub doubtful: BTreeMap<PathBuf, (PathBuf, PersonalKind)>,
    /// Every file, symlink and directory that is sent. Empty until the project has been listed.
    pub files: HashSet<PathBuf>,
}

impl ShipmentContents {
    /// Returns the paths that one suite needs, including the user's `inputs`. `files` is still
    /// empty.
    pub fn of_suite(
        project: &ProjectSettings,
        mut inputs: PeerInputs,
        exclusions: &[ExclusionPattern],
    ) -> Self {
        let root = &project.root;
        let mut scope = inputs.scope;
        // A wrapper may start anything in the project, or else fall back to an installed engine.
        let is_own_script = |path: &PathBuf| is_script(path) && real_rel_path(root, path).is_some();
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
        paths.extend(helpers.filter(|rel_path| root.join(rel_path).exists()));
        // A link below a named directory is not followed, unless it is named itself.
        let data_dirs = project.data_dirs.iter().filter(|dir| dir.is_symlink());
        let mut data_links = Vec::from_iter(data_dirs.filter_map(|dir| dir.path_in(root)));
        data_links.retain(|link| is_within(link, &paths));
        paths.extend(data_links);
        paths.extend(project.included.iter().flat_map(|path| path.path_in(root)));

        let declared = inputs.declared.iter().chain(&project.included);
        let declared = declared.flat_map(|path| {
            let links = link_chain(root, path.trim_prefix(root)).into_iter();
            (links.map(|link| root.join(link))).chain(root.join(path).real_path())
        });
        let mut contents = Self {
            // An input that resolves to the root or its ancestor must not expose all of the
            // project's hidden files.
            declared: declared.filter(|real| !root.starts_with(real)).collect(),
            inputs,
            extent,
            ..Self::default()
        };
        for path in paths {
            contents.name(root, &path, exclusions);
        }
        let mut mentions = contents.add_mentions(root, exclusions);
        // A setup command or service may create the mentioned files on the peer, so don't require
        // sending them.
        if contents.inputs.has_setup {
            mentions.clear();
        }
        let rule = PersonalRule::new(project, &contents.inputs);
        for rel_path in contents.named.iter().chain(&mentions) {
            for step in link_chain(root, rel_path) {
                if let Some(part) = rule.personal_part(&step)
                    && root.join(&step).exists()
                    && !step.ancestors().any(is_never_sent)
                {
                    contents.doubtful.insert(step, part);
                }
            }
        }
        contents
    }

    /// Adds the paths in the suite's arguments and variables to `listed`, if the whole project is
    /// sent.
    ///
    /// They don't go into `named`, because some are outputs that may be deleted before they are
    /// read. Returns the mentioned paths that tests may need on peers.
    fn add_mentions(&mut self, root: &Path, exclusions: &[ExclusionPattern]) -> BTreeSet<PathBuf> {
        let mut mentions = mentioned_paths(&self.inputs.mentions, root);
        if self.extent != SendScope::Whole {
            mentions.retain(|rel_path| is_within(rel_path, &self.named));
            return mentions;
        }
        let named = std::mem::take(&mut self.named);
        // Skip the suite's programs. They are sent separately, even from outside the project.
        let programs = self.inputs.programs.keys();
        let programs = BTreeSet::from_iter(programs.flat_map(|path| path.real_path()));
        for rel_path in &mentions {
            if !is_part_of(root, rel_path, &named)
                && (root.join(rel_path).real_path()).is_ok_and(|real| !programs.contains(&real))
            {
                self.name(root, rel_path, exclusions);
            }
        }
        self.listed = std::mem::replace(&mut self.named, named);
        mentions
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
        self.suites.extend(other.suites);
        self.declared.extend(other.declared);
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
