//! Determines what peers need in order to run the tests: files and libraries.

use std::collections::{BTreeMap, BTreeSet};
use std::env::consts::ARCH;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use flotilla_messages::SuiteId;
use flotilla_messages::packet::{COMMON_LIBRARIES, EngineSpec, NativeEngine};
use flotilla_os::{PathExt, ReadRoot};
use flotilla_store::engine::{LibraryResolver, RequirementsError, arch_of, runs_here, runs_on};
use flotilla_store::exclusion::{ExclusionError, ExclusionPattern};
use flotilla_store::inputs::{InputSelection, MappedPath, ProgramNeedsRule};
use flotilla_suites::PeerInputs;

use crate::contents::{SendScope, ShipmentContents};
use crate::environment::PeerEnvironment;
use crate::listing::{ListingReport, ProjectFileLister};
use crate::local_suites::{LocalSuite, LocalSuiteReason, check_sendable, needs_request};
use crate::notice::{UserNotice, omission_hint};
use crate::outside_files::{OutsideFileError, outside_files, outside_notice};
use crate::path_programs::PathPrograms;
use crate::places::follow_links;
use crate::private_libraries::PrivateLibraries;
use crate::project::{CandidateSuite, CheckoutQueries, ExcludedPattern, ProjectSettings};
use crate::project_path::project_path;

/// What peers get of a run, and what they don't.
#[derive(Default)]
pub struct DistributionPlan {
    /// For each architecture among the builds, the inputs of the builds that run on it. Empty if all
    /// suites are local.
    pub shipments: Vec<Shipment>,
    /// The suites that stay here.
    pub local_suites: Vec<LocalSuite>,
    /// Whether a suite only leaves because the run asks for other machines.
    pub needs_request: bool,
    /// The message that names what is left out, for results that this could explain.
    pub omission_hint: Option<String>,
    /// What the user should know.
    pub notices: BTreeSet<UserNotice>,
    /// The environment variables that the distributed suites set.
    pub suite_env: Vec<(String, String)>,
    /// The names of the distributed suites, each with the locales that it cannot do without.
    pub suite_locales: BTreeMap<String, BTreeSet<String>>,
}

/// What the peers of one architecture get.
pub struct Shipment {
    /// What the programs require of a peer, except for their fingerprints.
    pub engine: EngineSpec,
    /// The builds that these peers cannot run.
    pub lacks: Vec<u32>,
    /// The merged needs of the suites.
    pub inputs: PeerInputs,
    /// The files to scan.
    pub selection: InputSelection,
}

/// Why nothing can be sent.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "each message describes its variant")]
pub enum DistributionError {
    #[error("cannot {0}")]
    Requirements(#[from] RequirementsError),
    #[error(transparent)]
    Exclusion(#[from] ExclusionError),
    #[error(transparent)]
    OutsideFile(#[from] OutsideFileError),
    #[error("cannot open the checkout: {0}")]
    Tree(#[source] std::io::Error),
}

/// A suite that may run on peers.
struct SentSuite {
    id: SuiteId,
    name: String,
    contents: ShipmentContents,
}

/// The merged contents for the peers of one architecture.
struct PlatformContents {
    arch: &'static str,
    /// The builds that these peers cannot run.
    lacks: Vec<u32>,
    contents: ShipmentContents,
}

impl DistributionPlan {
    /// Decides which suites run on peers, and with which files.
    ///
    /// # Errors
    /// [`DistributionError`].
    pub fn new(
        project: &ProjectSettings,
        suites: Vec<CandidateSuite>,
        variables: &PeerEnvironment,
        checkout: &dyn CheckoutQueries,
    ) -> Result<Self, DistributionError> {
        let mut distribution = Self::default();
        let exclusions = distribution.exclusions(project)?;
        let mut sent = Vec::new();
        for CandidateSuite { id, name, inputs } in suites {
            match inputs {
                Ok(mut inputs) => {
                    variables.add_suppressions(&mut inputs, &project.root);
                    let contents = ShipmentContents::of_suite(project, inputs, &exclusions);
                    sent.push(SentSuite { id, name, contents });
                }
                Err(reason) => distribution.local_suites.push(LocalSuite {
                    id,
                    name,
                    reason: reason.into(),
                }),
            }
        }
        let resolver = LibraryResolver::new(&project.library_path, project.included.clone());
        distribution.keep_here(&mut sent, |suite| {
            let checked = check_sendable(project, &suite.contents, &resolver, &exclusions);
            checked.err().or_else(|| {
                let test = excluded_test(suite, &exclusions, checkout)?;
                Some(LocalSuiteReason::Excluded(
                    test.trim_prefix(&project.root).into(),
                ))
            })
        });
        distribution.keep_conflicting_suites_here(&mut sent, &resolver)?;
        let lister = ProjectFileLister {
            project,
            checkout,
            exclusions: &exclusions,
        };
        let mut omitted = BTreeSet::new();
        for (platform, report) in distribution.list_platforms(lister, &mut sent) {
            omitted.extend(report.omitted);
            distribution.notices.extend(report.notices);
            distribution.add_shipment(lister, &resolver, platform)?;
        }
        distribution.omission_hint = omission_hint(project, &omitted);
        for SentSuite { name, contents, .. } in sent {
            distribution.needs_request |= needs_request(project, &contents);
            distribution
                .suite_locales
                .insert(name, contents.inputs.locales);
        }
        Ok(distribution)
    }

    /// Removes the suites for which there is a reason to stay here.
    fn keep_here(
        &mut self,
        suites: &mut Vec<SentSuite>,
        reason_for: impl Fn(&SentSuite) -> Option<LocalSuiteReason>,
    ) {
        for suite in std::mem::take(suites) {
            match reason_for(&suite) {
                Some(reason) => self.local_suites.push(LocalSuite {
                    id: suite.id,
                    name: suite.name,
                    reason,
                }),
                None => suites.push(suite),
            }
        }
    }

    /// Lists the project for each architecture, and removes the suites that must stay because of what is
    /// in it.
    fn list_platforms(
        &mut self,
        lister: ProjectFileLister<'_>,
        suites: &mut Vec<SentSuite>,
    ) -> Vec<(PlatformContents, ListingReport)> {
        loop {
            let count = suites.len();
            let mut platforms = Vec::new();
            for mut platform in merge_by_platform(suites) {
                let report = lister.list(&mut platform.contents);
                self.keep_here(suites, |suite| {
                    let file = lister.unsent_hidden_file(&suite.contents, &platform.contents)?;
                    let is_affected = !platform.lacks.contains(&suite.id.0);
                    is_affected.then_some(LocalSuiteReason::HiddenFile(file))
                });
                platforms.push((platform, report));
            }
            // The remaining suites need less, and also name less.
            if suites.len() == count {
                return platforms;
            }
        }
    }

    fn add_shipment(
        &mut self,
        lister: ProjectFileLister<'_>,
        resolver: &LibraryResolver,
        platform: PlatformContents,
    ) -> Result<(), DistributionError> {
        let PlatformContents {
            arch,
            lacks,
            mut contents,
        } = platform;
        let ProjectFileLister { project, .. } = lister;
        for path in &project.included {
            // An input outside the tree is not sent directly. Listing it only allows the tree to
            // refer to it, so the scan would not notice that it is missing.
            if path.path_in(&project.root).is_none() && !path.exists() {
                self.notices.insert(UserNotice::MissingInput(path.clone()));
            }
        }
        self.suite_env.append(&mut contents.inputs.env);
        let (engine, libraries) = engine(lister, resolver, &mut contents, arch)?;
        let inputs = contents.inputs.clone();
        let excluded = lister.exclusions.to_vec();
        let selection = selection(project, contents, libraries, excluded, &mut self.notices)?;
        self.shipments.push(Shipment {
            engine,
            lacks,
            inputs,
            selection,
        });
        Ok(())
    }

    /// Removes the suites whose programs would load another program's library. Peers have a single
    /// directory for the libraries of all programs.
    fn keep_conflicting_suites_here(
        &mut self,
        suites: &mut Vec<SentSuite>,
        resolver: &LibraryResolver,
    ) -> Result<(), DistributionError> {
        let mut programs = Vec::new();
        for program in BTreeSet::from_iter(
            suites
                .iter()
                .flat_map(|suite| suite.contents.inputs.program_paths()),
        ) {
            if let Some(arch) = arch_of(&program) {
                let required = resolver.requirements(std::slice::from_ref(&program))?;
                programs.push((program, arch, required));
            }
        }
        let mut conflicts = BTreeMap::new();
        for (program, arch, required) in &programs {
            for (_, other_arch, other_required) in &programs {
                let share_peers = runs_on(arch, other_arch) || runs_on(other_arch, arch);
                if share_peers
                    && let Some(library) = required.wrong_library(&other_required.libraries)
                {
                    conflicts.insert(program, library);
                }
            }
        }
        self.keep_here(suites, |suite| {
            let mut programs = suite.contents.inputs.programs.keys();
            let &library = programs.find_map(|program| conflicts.get(program))?;
            Some(LocalSuiteReason::LibraryConflict(library.into()))
        });
        Ok(())
    }

    /// Returns the user's exclusions, and notes those that have no effect.
    fn exclusions(
        &mut self,
        project: &ProjectSettings,
    ) -> Result<Vec<ExclusionPattern>, ExclusionError> {
        let root = &project.root;
        let mut exclusions = Vec::new();
        for ExcludedPattern { pattern, typed_in } in &project.excluded {
            let mut exclusion = ExclusionPattern::new(pattern, root, root)?;
            // The whole project is sent from any directory, so changing it must not withhold less.
            if let Some(here) = typed_in
                && here.starts_with(root)
                && here != root
            {
                exclusion.extend(ExclusionPattern::new(pattern, here, root)?);
            }
            // A configured exclusion may be for a file that only some checkouts have.
            if typed_in.is_some() && !exclusion.matches_any_file() {
                self.notices
                    .insert(UserNotice::UnusedExclusion(pattern.clone(), root.clone()));
            }
            exclusions.push(exclusion);
        }
        Ok(exclusions)
    }
}

/// Returns the absolute path of a suite's first test that an exclusion matches.
fn excluded_test(
    suite: &SentSuite,
    exclusions: &[ExclusionPattern],
    checkout: &dyn CheckoutQueries,
) -> Option<PathBuf> {
    exclusions.iter().find_map(|exclusion| {
        let is_excluded = |test: &Path| exclusion.matches(test, false);
        checkout.find_test_file(suite.id.0, &suite.name, &is_excluded)
    })
}

/// Returns the contents for each architecture among the builds of these suites.
fn merge_by_platform(suites: &[SentSuite]) -> Vec<PlatformContents> {
    let mut builds = BTreeMap::<u32, ShipmentContents>::new();
    for SentSuite {
        id: (build, _),
        contents,
        ..
    } in suites
    {
        builds.entry(*build).or_default().merge(contents.clone());
    }
    // A build without an architecture has only the built-in shell, which runs everywhere.
    let mut archs = Vec::new();
    for ShipmentContents { inputs, .. } in builds.values() {
        let mut of_programs = inputs.programs.keys().filter_map(|path| arch_of(path));
        let foreign = of_programs.find(|arch| !runs_here(arch));
        archs.push(inputs.native.then_some(foreign.unwrap_or(ARCH)));
    }
    let mut peer_archs: Vec<&str> = archs.iter().flatten().copied().collect();
    peer_archs.sort_by_key(|arch| (*arch != ARCH, *arch));
    peer_archs.dedup();
    if peer_archs.is_empty() && !builds.is_empty() {
        peer_archs.push(ARCH);
    }
    let mut platforms = Vec::new();
    for peer_arch in peer_archs {
        let mut contents = ShipmentContents::default();
        let mut lacks = Vec::new();
        for ((build, own), arch) in builds.iter().zip(&archs) {
            if arch.is_none_or(|arch| runs_on(arch, peer_arch)) {
                contents.merge(own.clone());
            } else {
                lacks.push(*build);
            }
        }
        platforms.push(PlatformContents {
            arch: peer_arch,
            lacks,
            contents,
        });
    }
    platforms
}

/// The libraries that peers get.
#[derive(Default)]
struct SentLibraries {
    /// Those in the directory that all programs search.
    common: Vec<MappedPath>,
    /// How to find those of other programs. That takes a walk of the project, for which local tests
    /// must not wait, so it is left to the scan.
    private: Option<Arc<dyn ProgramNeedsRule>>,
}

/// Returns what the engines require of a peer with this architecture, and the libraries to send
/// with them. Adds what the programs in `PATH` need to `contents`.
fn engine(
    lister: ProjectFileLister<'_>,
    resolver: &LibraryResolver,
    contents: &mut ShipmentContents,
    arch: &'static str,
) -> Result<(EngineSpec, SentLibraries), DistributionError> {
    let ProjectFileLister {
        project,
        exclusions,
        ..
    } = lister;
    if !contents.inputs.native {
        return Ok((EngineSpec::Builtin, SentLibraries::default()));
    }
    let mut required = resolver.requirements(&contents.inputs.program_paths())?;
    let mut path = project_path(project);
    let mut others = PathPrograms {
        project,
        arch,
        resolver,
        exclusions,
        contents,
        required: &mut required,
    };
    for (program, portability) in &mut path.programs {
        *portability = others.add(program.as_ref());
    }
    let inputs = &contents.inputs;
    let mut libraries = SentLibraries::default();
    if contents.extent == SendScope::Whole {
        libraries.private = Some(Arc::new(PrivateLibraries {
            root: project.root.clone(),
            exclusions: exclusions.to_vec(),
            resolver: resolver.clone(),
            common: required.libraries.clone(),
            arch,
            of_suites: inputs
                .programs
                .keys()
                .flat_map(|path| path.real_path())
                .collect(),
        }));
    }
    for (name, source) in required.libraries {
        let place = Path::new(COMMON_LIBRARIES).join(name);
        libraries.common.push(MappedPath { source, place });
    }
    let native = NativeEngine {
        arch: arch.into(),
        versions: required.versions,
        loaders: required.loaders,
        system_libraries: required.system_libraries,
        level: required.level,
        probes: inputs.probes(&project.root),
        libraries: if libraries.common.is_empty() {
            Vec::new()
        } else {
            vec![COMMON_LIBRARIES.into()]
        },
        elsewhere: inputs.external_dirs(),
        path,
        ..NativeEngine::here()
    };
    Ok((EngineSpec::Native(native), libraries))
}

/// Selects the files to send to peers, and notes those that are outside the tree.
fn selection(
    project: &ProjectSettings,
    contents: ShipmentContents,
    libraries: SentLibraries,
    excluded: Vec<ExclusionPattern>,
    notices: &mut BTreeSet<UserNotice>,
) -> Result<InputSelection, DistributionError> {
    let root = &project.root;
    let sources: Vec<PathBuf> = libraries
        .common
        .iter()
        .map(|library| library.source.clone())
        .collect();
    let allowed = outside_files(project, &contents, &sources)?;
    notices.extend(outside_notice(&allowed, project));
    let ShipmentContents {
        inputs,
        extent,
        named,
        linked,
        listed,
        ..
    } = contents;
    let optional = &listed - &named;
    let mut chosen = Vec::from_iter(&named | &listed);
    // An engine looks for its files beside its real path, so links to it must remain links.
    let mut programs = inputs.programs.values();
    let keeps_links =
        extent == SendScope::Whole || programs.any(|program| !program.companions.is_empty());
    let mut placed = libraries.common;
    for (path, program) in &inputs.programs {
        let mut place_of = |file: &Path| match inputs.place_of(file, root) {
            place if keeps_links && !program.is_external => follow_links(root, &place, &mut chosen),
            place => place,
        };
        for source in program.files.iter().cloned() {
            let place = place_of(&source);
            placed.push(MappedPath { source, place });
        }
        for source in program.companions.iter().cloned() {
            let place = place_of(path).with_file_name(source.file_name().unwrap_or_default());
            placed.push(MappedPath { source, place });
        }
    }
    // Programs in one directory share their libraries, which may be large.
    placed.sort();
    placed.dedup();
    Ok(InputSelection {
        root: ReadRoot::restricted(root, allowed).map_err(DistributionError::Tree)?,
        chosen,
        optional,
        linked: linked.into_iter().collect(),
        withheld: [&project.withheld, project.key_dir.as_slice()].concat(),
        excluded,
        placed,
        program_rule: libraries.private,
    })
}
