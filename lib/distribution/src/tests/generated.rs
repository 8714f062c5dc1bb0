//! Generates projects, lays out what a peer gets of each, and compares that with the reference.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::symlink;

use flotilla_messages::inputs::{Digest, Directory, EntryKind};
use flotilla_os::{PathExt, os_string};
use flotilla_store::inputs::{MerkleTree, StatCache, scan};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::{Index, select};

use super::*;
use crate::relative_paths::link_chain;

/// There are few names, so that paths often meet.
const NAMES: [&str; 5] = ["a", "b", ".h", "out", "test"];
/// The directory beside the project that the user's settings allow.
const ALLOWED: &str = "allowed";
/// The directory beside the project that nothing allows.
const SECRET: &str = "secret";

/// A random project. An [`Index`] chooses among the paths that exist by then.
#[derive(Clone, Debug)]
struct Recipe {
    /// The files, and whether git tracks them unless it ignores them.
    files: Vec<(PathBuf, bool)>,
    links: Vec<(PathBuf, LinkTarget)>,
    /// The directory of a native engine.
    engine_dir: Option<PathBuf>,
    /// A top-level directory that CMake has marked.
    build_dir: Option<&'static str>,
    ignored: Vec<Index>,
    /// The excluded paths, and whether only their last name is given.
    excluded: Vec<(Index, bool)>,
    /// The user's `inputs`.
    included: Vec<Index>,
    /// Each suite's scope, and the paths that it names.
    suites: Vec<(InputScope, Vec<Index>)>,
    /// The paths that the suites mention.
    mentioned: Vec<Index>,
    /// Whether the user explicitly requests other machines, independently of `distribute = true`.
    asks_for_machines: bool,
}

#[derive(Clone, Debug)]
enum LinkTarget {
    Relative(Index),
    Absolute(Index),
    /// A relative path that may not exist, or may be the link itself.
    Anywhere(PathBuf),
    Outside(&'static str),
}

fn rel_path(depth: std::ops::Range<usize>) -> impl Strategy<Value = PathBuf> {
    vec(select(&NAMES[..]), depth).prop_map(PathBuf::from_iter)
}

prop_compose! {
    fn recipe()(
        files in vec((rel_path(1..4), any::<bool>()), 4..16),
        links in vec((rel_path(1..3), prop_oneof![
            3 => any::<Index>().prop_map(LinkTarget::Relative),
            1 => any::<Index>().prop_map(LinkTarget::Absolute),
            1 => rel_path(1..3).prop_map(LinkTarget::Anywhere),
            2 => select(&[ALLOWED, ALLOWED, SECRET][..]).prop_map(LinkTarget::Outside),
        ]), 0..5),
        engine_dir in prop::option::of(rel_path(0..3)),
        build_dir in prop::option::of(select(&NAMES[..])),
        ignored in vec(any::<Index>(), 0..3),
        excluded in vec(any::<(Index, bool)>(), 0..3),
        included in vec(any::<Index>(), 0..2),
        suites in vec((select(&[InputScope::Named, InputScope::Project][..]), vec(any::<Index>(), 0..4)), 1..3),
        mentioned in vec(any::<Index>(), 0..2),
        asks_for_machines in any::<bool>(),
    ) -> Recipe {
        Recipe { files, links, engine_dir, build_dir, ignored, excluded, included, suites, mentioned, asks_for_machines }
    }
}

/// Returns the relative paths at and below `dir`, down to `depth`.
fn paths_in(dir: &Path, follows_links: bool, depth: usize) -> Vec<PathBuf> {
    let mut paths = vec![PathBuf::new()];
    for entry in dir
        .read_dir()
        .into_iter()
        .flatten()
        .flatten()
        .take_while(|_| depth > 0)
    {
        let name = PathBuf::from(entry.file_name());
        if follows_links || !entry.path().is_symlink() {
            let below = paths_in(&entry.path(), follows_links, depth - 1);
            paths.extend(below.iter().map(|path| name.iter().chain(path).collect()));
        } else {
            paths.push(name);
        }
    }
    paths.sort();
    paths
}

/// Returns the regular files at and below `path`, which may itself be a link. Paths start with `path`.
fn files_in(path: &Path) -> Vec<PathBuf> {
    if path.is_file() {
        return vec![path.into()];
    }
    let paths = paths_in(path, false, 9)
        .into_iter()
        .map(|below| path.join(below));
    paths
        .filter(|file| file.is_file() && !file.is_symlink())
        .collect()
}

/// Creates the parents of a new entry, unless something is in the way.
fn make_room(path: &Path) -> bool {
    !path.exists()
        && !path.ancestors().any(Path::is_symlink)
        && fs::create_dir_all(path.parent().unwrap()).is_ok()
}

/// Creates a file that contains its own path, so that its copies tell where they are from.
fn create_file(path: &Path) -> bool {
    make_room(path) && fs::write(path, path.to_str().unwrap()).is_ok()
}

/// A project on disk, with all that the reference needs to know. Paths are relative to the root.
struct Sample {
    project: ProjectSettings,
    checkout: FakeCheckout,
    engine: Option<PathBuf>,
    /// The excluded paths. One without a slash in its pattern is a name at any depth.
    excluded: Vec<(PathBuf, bool)>,
    suites: Vec<PeerInputs>,
}

impl Sample {
    fn create(recipe: &Recipe, dir: &Path) -> Self {
        let root = dir.join("project");
        for outside in [ALLOWED, SECRET] {
            for file in ["a", "b/a", "b/test"] {
                create_file(&dir.join(outside).join(file));
            }
        }
        create_file(&root.join("runner.toml"));
        let mut tracked = Vec::new();
        for (rel_path, is_tracked) in &recipe.files {
            if create_file(&root.join(rel_path)) && *is_tracked {
                tracked.push(rel_path.clone());
            }
        }
        if let Some(name) = recipe.build_dir {
            create_file(&root.join(name).join("CMakeCache.txt"));
        }
        let engine = recipe.engine_dir.as_ref().map(|dir| dir.join("js"));
        let engine = engine.filter(|rel_path| make_room(&root.join(rel_path)));
        if let Some(rel_path) = &engine {
            fs::copy("/bin/sh", root.join(rel_path)).unwrap();
        }
        for (rel_path, target) in &recipe.links {
            let existing = paths_in(&root, true, 3);
            let to_root = PathBuf::from_iter(rel_path.iter().skip(1).map(|_| ".."));
            let target = match target {
                LinkTarget::Relative(index) => to_root.join(index.get(&existing)),
                LinkTarget::Absolute(index) => root.join(index.get(&existing)),
                LinkTarget::Anywhere(rel_path) => to_root.join(rel_path),
                LinkTarget::Outside(name) => dir.join(name),
            };
            if target != Path::new("") && make_room(&root.join(rel_path)) {
                symlink(target, root.join(rel_path)).unwrap();
            }
        }

        let entries = paths_in(&root, false, 9).split_off(1);
        let ignored = Vec::from_iter(recipe.ignored.iter().map(|at| at.get(&entries).clone()));
        tracked.retain(|file| !ignored.iter().any(|rel_path| file.starts_with(rel_path)));
        let paths = paths_in(&root, true, 3);
        let mut excluded = Vec::new();
        let mut patterns = Vec::new();
        for &(index, is_name) in &recipe.excluded {
            let mut path = index.get(&paths[1..]).clone();
            let mut pattern = format!("/{}", path.display());
            if is_name {
                path = path.file_name().unwrap().into();
                pattern = path.display().to_string();
            }
            excluded.push((path, is_name));
            patterns.push(ExcludedPattern {
                pattern,
                typed_in: None,
            });
        }
        // Don't mention hidden paths: that makes the suite run locally, which the table of layouts
        // already tests.
        let is_hidden = |path: &PathBuf| {
            let chain = link_chain(&root, path);
            chain.iter().flatten().any(|name| name == ".h")
        };
        let mut mentioned = Vec::from_iter(recipe.mentioned.iter().map(|at| at.get(&paths[1..])));
        mentioned.retain(|path| !path.ends_with("js") && !is_hidden(path));
        let suite = |(scope, named): &(InputScope, Vec<Index>)| PeerInputs {
            scope: *scope,
            named: named
                .iter()
                .map(|at| at.get(&paths).clone())
                .filter(|path| !is_hidden(path))
                .collect(),
            mentions: mentioned
                .iter()
                .map(|it| it.display().to_string())
                .collect(),
            allows_distribution: true,
            ..engine
                .as_ref()
                .map_or_else(PeerInputs::default, |rel_path| {
                    needs(&root, rel_path.to_str().unwrap())
                })
        };
        Self {
            suites: recipe.suites.iter().map(suite).collect(),
            project: ProjectSettings {
                root: root.clone(),
                asks_for_machines: recipe.asks_for_machines,
                included: recipe
                    .included
                    .iter()
                    .map(|at| root.join(at.get(&paths)))
                    .collect(),
                excluded: patterns,
                named_paths: vec![dir.join(ALLOWED)],
                ..ProjectSettings::default()
            },
            checkout: FakeCheckout {
                root,
                ignored,
                tracked,
                ..FakeCheckout::default()
            },
            engine,
            excluded,
        }
    }

    /// Whether an exclusion covers an absolute path, by that name or through a linked directory.
    fn excludes(&self, path: &Path) -> bool {
        let root = &self.project.root;
        self.excluded.iter().any(|(excluded, is_name)| {
            let rel_path = path.strip_prefix(root).unwrap_or(Path::new(""));
            path.starts_with(root.join(excluded))
                || path.starts_with(root.join(excluded).with_real_parent())
                || *is_name && rel_path.iter().any(|name| name == excluded)
        })
    }

    /// Whether an exclusion covers any step of opening an absolute path.
    fn excludes_way_to(&self, path: &Path) -> bool {
        let root = &self.project.root;
        let parts = path.strip_prefix(root).unwrap().ancestors();
        let mut steps = parts
            .flat_map(|part| link_chain(root, part))
            .map(|step| root.join(step));
        self.excludes(path)
            || steps.any(|step| self.excludes(&step) || self.excludes(&step.with_real_parent()))
            || path.real_path().is_ok_and(|real| self.excludes(&real))
    }

    /// Returns the absolute paths that a suite or the user names.
    fn named_by(&self, suite: &PeerInputs) -> Vec<PathBuf> {
        let own = suite
            .named
            .iter()
            .map(|rel_path| self.project.root.join(rel_path));
        own.chain(self.project.included.clone()).collect()
    }

    fn is_root(&self, path: &Path) -> bool {
        path.real_path().is_ok_and(|real| real == self.project.root)
    }

    fn ignores(&self, rel_path: &Path) -> bool {
        self.checkout
            .ignored
            .iter()
            .any(|ignored| rel_path.starts_with(ignored))
    }

    /// Whether the file at an absolute path is withheld from peers because it is untracked, and it
    /// or a directory that is not around the engine is hidden.
    fn withholds(&self, file: &Path) -> bool {
        let real = file.real_path().unwrap();
        let mut inputs = self
            .project
            .included
            .iter()
            .filter(|input| !self.is_root(input));
        let root = &self.project.root;
        let is_around_engine = |dir: &Path| {
            self.engine
                .iter()
                .any(|engine| root.join(engine).starts_with(dir))
        };
        let mut parts = real.ancestors().take_while(|part| part.starts_with(root));
        parts.any(|part| part.file_name() == Some(".h".as_ref()) && !is_around_engine(part))
            && !self
                .checkout
                .tracked
                .iter()
                .any(|rel_path| self.project.root.join(rel_path) == real)
            && !inputs.any(|input| input.real_path().is_ok_and(|input| real.starts_with(input)))
    }

    /// Returns the absolute paths that a suite mentions.
    fn mentioned_by(&self, suite: &PeerInputs) -> Vec<PathBuf> {
        let texts = suite.mentions.iter();
        texts.map(|text| self.project.root.join(text)).collect()
    }

    /// Whether `rel_path` is sent with the engine, either directly or as the target of a symlink
    /// that is.
    fn engine_reaches(&self, rel_path: &Path) -> bool {
        let root = &self.project.root;
        let mut links = paths_in(root, false, 9);
        links.retain(|link| root.join(link).is_symlink() && self.engine_names(link));
        let mut targets = links.iter().flat_map(|link| root.join(link).real_path());
        self.engine_names(rel_path)
            || targets.any(|target| target != *root && root.join(rel_path).starts_with(target))
    }

    /// Whether the engine names a relative path: it is in the engine's directory, or in an ignored
    /// one around that.
    fn engine_names(&self, rel_path: &Path) -> bool {
        let mut parts = self
            .engine
            .iter()
            .flat_map(|engine| engine.ancestors().enumerate());
        parts.any(|(up, part)| {
            (up <= 1 || self.ignores(part)) && part != Path::new("") && rel_path.starts_with(part)
        })
    }

    /// Checks that a suite stays here for a reason that the reference gives.
    fn check_local_suite(&self, suite: &LocalSuite) {
        let secret = self.project.root.with_file_name(SECRET);
        let inputs = &self.suites[suite.id.1 as usize];
        let named = [self.named_by(inputs), self.mentioned_by(inputs)].concat();
        let is_secret =
            |path: &PathBuf| path.real_path().is_ok_and(|real| real.starts_with(&secret));
        match &suite.reason {
            LocalSuiteReason::OutsideFile(_) => assert!(named.iter().any(is_secret), "{suite:?}"),
            LocalSuiteReason::Excluded(rel_path) => {
                assert!(
                    rel_path.ends_with("js") && self.excludes(&self.project.root.join(rel_path))
                );
            }
            _ => panic!("{suite:?}"),
        }
    }

    /// Checks the workspace at `peer`, for a run of these suites.
    fn check_workspace(&self, suites: &[&PeerInputs], peer: &Path) {
        let root = &self.project.root;
        let mut named = Vec::from_iter(suites.iter().flat_map(|suite| self.named_by(suite)));
        let is_whole = |suite: &PeerInputs| {
            let is_root = |path: &PathBuf| self.is_root(path) && !self.excludes_way_to(path);
            suite.scope == InputScope::Project || self.named_by(suite).iter().any(is_root)
        };
        let needs_project = suites.iter().any(|suite| is_whole(suite));
        for suite in suites.iter().filter(|suite| is_whole(suite)) {
            named.extend(self.mentioned_by(suite));
        }
        named.retain(|path| !self.is_root(path));
        let arrives = |file: &Path| {
            let copy = peer.join(file.strip_prefix(root).unwrap());
            fs::read(copy).ok() == fs::read(file).ok()
                || self.excludes_way_to(file)
                || self.withholds(file)
        };

        let named_files = Vec::from_iter(named.iter().flat_map(|path| files_in(path)));
        for file in &named_files {
            assert!(arrives(file), "the named {} is missing", file.display());
        }
        for file in files_in(root).iter().filter(|_| needs_project) {
            let rel_path = file.strip_prefix(root).unwrap();
            if self.engine_names(rel_path) || !self.ignores(rel_path) {
                assert!(
                    arrives(file),
                    "the project's {} is missing",
                    rel_path.display()
                );
            }
        }

        let named_files = BTreeSet::from_iter(named_files.iter().flat_map(|file| file.real_path()));
        for copy in files_in(peer).iter().filter(|copy| !copy.ends_with("js")) {
            let origin = PathBuf::from(fs::read_to_string(copy).unwrap());
            let shown = origin.display();
            let here = root.join(copy.strip_prefix(peer).unwrap());
            assert!(
                !self.excludes(&origin) && !self.excludes(&here),
                "the excluded {shown} arrives"
            );
            assert!(
                !origin.starts_with(root.with_file_name(SECRET)),
                "{shown} arrives"
            );
            assert!(!self.withholds(&origin), "the hidden {shown} arrives");
            if named_files.contains(&origin) {
                continue;
            }
            let rel_path = match origin.strip_prefix(root) {
                Ok(rel_path) if needs_project => rel_path,
                _ => panic!("the unnamed {shown} arrives"),
            };
            assert!(
                !self.ignores(rel_path) || self.engine_reaches(rel_path),
                "the ignored {shown} arrives"
            );
        }
    }
}

/// Creates a directory of a tree on disk, as a peer does.
fn lay_out(tree: &MerkleTree, digest: Digest, dir: &Path) {
    fs::create_dir(dir).unwrap();
    for entry in Directory::decode(&tree.directories[&digest])
        .unwrap()
        .entries()
    {
        let path = dir.join(os_string(entry.name.as_bytes()));
        match &entry.node {
            EntryKind::Directory { digest } => lay_out(tree, *digest, &path),
            EntryKind::File { digest, .. } => {
                fs::copy(&tree.files[digest].path, path).unwrap();
            }
            EntryKind::Symlink { target } => symlink(&*target.to_string_lossy(), path).unwrap(),
        }
    }
}

proptest! {
    #[test]
    fn a_peer_gets_what_the_reference_says(recipe in recipe()) {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path().real_path().unwrap();
        let sample = Sample::create(&recipe, &dir);
        let suites = (0..).zip(&sample.suites).map(|(number, inputs)| CandidateSuite {
            id: (0, number),
            name: number.to_string(),
            inputs: Ok(inputs.clone()),
        });
        let variables = PeerEnvironment::default();
        let decided = DistributionPlan::new(sample.project.clone(), suites.collect(), &variables, &sample.checkout);
        let distribution = decided.unwrap();
        let mut sent = Vec::from_iter(sample.suites.iter().map(Some));
        for suite in &distribution.local_suites {
            sample.check_local_suite(suite);
            sent[suite.id.1 as usize] = None;
        }
        let sent = Vec::from_iter(sent.into_iter().flatten());
        let shipments = distribution.shipments(&sample.checkout).unwrap().shipments;
        assert_eq!(shipments.is_empty(), sent.is_empty());
        for shipment in shipments {
            let tree = scan(&shipment.selection, &mut StatCache::load("/nowhere/cache")).unwrap();
            lay_out(&tree, tree.root, &dir.join("peer"));
            sample.check_workspace(&sent, &dir.join("peer"));
        }
    }
}
