//! Determines what peers need in order to run the tests: files and libraries.

use std::collections::{BTreeMap, BTreeSet};
use std::env::consts::ARCH;
use std::path::{Path, PathBuf};

use flotilla_messages::SuiteId;
use flotilla_messages::case::normalize;
use flotilla_messages::packet::{COMMON_LIBRARIES, Elsewhere, Engine, Native};
use flotilla_os::{PathExt, ReadRoot};
use flotilla_proxy::proxy::Platform;
use flotilla_store::engine::{Resolver, arch_of, runs_here, runs_on};
use flotilla_store::exclusion::{Exclusion, is_excluded};
use flotilla_store::inputs::{Placed, PrivateLibraries, Selection};
use flotilla_suites::{Inputs, Outside, SuiteInputs, Tree};

use super::build_trees::{OmittedTrees, ProjectChoice, choose_project};
use super::engine_directory::{follow_links, link_chain};
use super::executors::credential_files;
use super::fingerprint::fingerprints;
use super::local_suites::{LocalReason, LocalSuite, sendable};
use super::no_peers::PeersError;
use super::other_programs::OtherPrograms;
use super::outside_files::{home_with_key, outside_files, print_outside_files};
use super::peer_environment::PeerEnvironment;
use super::project_path::project_path;
use crate::machines::NetworkNeeds;
use crate::request::Request;
use crate::tree::environment;

/// What peers get of a run, and what they don't.
#[derive(Default)]
pub struct Distribution {
    /// For each architecture among the builds, the inputs of the builds that run on it. Empty if all
    /// suites are local.
    pub platforms: Vec<(Platform, Selection)>,
    pub local_suites: Vec<LocalSuite>,
    pub omitted: OmittedTrees,
    /// The messages to show when the first peer is contacted.
    pub notices: BTreeSet<String>,
    /// The environment variables that the distributed suites set.
    pub suite_env: Vec<(String, String)>,
}

/// A suite that may run on peers.
struct SentSuite<'a> {
    id: SuiteId,
    name: &'a str,
    tree: &'a Tree,
    inputs: Inputs,
}

/// The merged inputs for the peers of one architecture.
struct PlatformInputs {
    arch: &'static str,
    /// The builds that these peers cannot run.
    lacks: Vec<u32>,
    inputs: Inputs,
    choice: ProjectChoice,
}

impl Distribution {
    /// Decides which suites run on peers, and with which files. `is_requested` is whether the run
    /// asks for other machines.
    pub fn new(
        needs: &NetworkNeeds<'_>,
        variables: &PeerEnvironment,
        is_requested: bool,
    ) -> Result<Self, PeersError> {
        let request = needs.request;
        let root = &request.subject.root;
        let mut distribution = Self::default();
        let mut sent = Vec::new();
        for (build, tree) in (0..).zip(needs.tree.trees()) {
            for (number, SuiteInputs { name, inputs }) in (0..).zip(tree.inputs()?) {
                let id = (build, number);
                match sendable(request, inputs, is_requested) {
                    Ok(inputs) => sent.push(SentSuite {
                        id,
                        name,
                        tree,
                        inputs,
                    }),
                    Err(reason) => distribution.local_suites.push(LocalSuite {
                        id,
                        name: name.into(),
                        reason,
                    }),
                }
            }
        }
        let included = request.machines.included().map(|path| root.join(path));
        let resolver = Resolver::new(&environment::library_path(request), included.collect());
        distribution.keep_conflicting_suites_here(&mut sent, &resolver)?;
        let exclusions = distribution.exclusions(request, &sent)?;

        for PlatformInputs {
            arch,
            lacks,
            mut inputs,
            choice,
        } in merge_by_platform(request, &sent)
        {
            distribution.omitted.names.extend(choice.omitted);
            for dir in choice.hidden {
                distribution.notices.insert(format!(
                    "other machines get the hidden directory {}, which has a program of the tests; \
                     withhold any secrets with --inputs '!PATH'",
                    dir.display()
                ));
            }
            variables.add_suppressions(&mut inputs, root);
            distribution.suite_env.append(&mut inputs.env);
            let (engine, libraries) = engine(needs, &mut inputs, arch, &resolver, &exclusions)?;
            let platform = Platform {
                engine,
                lacks,
                smoke_tests: inputs.smoke_tests.clone(),
            };
            distribution.platforms.push((
                platform,
                selection(request, inputs, libraries, exclusions.clone())?,
            ));
        }
        Ok(distribution)
    }

    /// Removes the suites whose programs need different libraries under one name. Peers have a single
    /// directory for the libraries of all programs.
    fn keep_conflicting_suites_here(
        &mut self,
        suites: &mut Vec<SentSuite<'_>>,
        resolver: &Resolver,
    ) -> Result<(), PeersError> {
        let mut programs = Vec::new();
        for program in BTreeSet::from_iter(
            suites
                .iter()
                .flat_map(|suite| suite.inputs.programs.clone()),
        ) {
            if let Some(arch) = arch_of(&program) {
                let required = resolver.requirements(std::slice::from_ref(&program))?;
                programs.push((program, arch, required));
            }
        }
        let mut conflicts = BTreeMap::new();
        for (program, arch, required) in &programs {
            for (other, other_arch, other_required) in &programs {
                let share_peers = runs_on(arch, other_arch) || runs_on(other_arch, arch);
                if share_peers
                    && let Some(library) = required.replaced_by(&other_required.libraries)
                {
                    conflicts.extend([(program, library), (other, library)]);
                }
            }
        }
        for suite in std::mem::take(suites) {
            match suite
                .inputs
                .programs
                .iter()
                .find_map(|program| conflicts.get(program))
            {
                Some(&library) => self.local_suites.push(LocalSuite {
                    id: suite.id,
                    name: suite.name.into(),
                    reason: LocalReason::LibraryConflict(library.into()),
                }),
                None => suites.push(suite),
            }
        }
        Ok(())
    }

    /// Returns the user's exclusions, and notes them for messages. Fails if one matches a test of these
    /// suites.
    fn exclusions(
        &mut self,
        request: &Request,
        suites: &[SentSuite<'_>],
    ) -> Result<Vec<Exclusion>, PeersError> {
        let root = &request.subject.root;
        let mut exclusions = Vec::new();
        for (pattern, is_typed) in request.machines.excluded() {
            let dir = match &request.environment.here {
                Some(here) if is_typed && here.starts_with(root) => here,
                _ => root,
            };
            let exclusion = Exclusion::new(pattern, dir, root)?;
            for suite in suites {
                if let Some(test) = suite
                    .tree
                    .find_test_file(suite.name, |test| exclusion.matches(test, false))
                {
                    return Err(PeersError::Excluded(test));
                }
            }
            // A configured exclusion may be for a file that only some checkouts have.
            if is_typed && !exclusion.matches_any_file() {
                request.warn(format!(
                    "the input '!{pattern}' withholds nothing: it has no match in {}",
                    dir.display()
                ));
            }
            self.omitted.names.insert(format!("!{pattern}").into());
            exclusions.push(exclusion);
        }
        Ok(exclusions)
    }
}

/// Returns the inputs for each architecture among the builds of these suites.
fn merge_by_platform(request: &Request, suites: &[SentSuite<'_>]) -> Vec<PlatformInputs> {
    let root = &request.subject.root;
    let mut builds = BTreeMap::<u32, Inputs>::new();
    for SentSuite {
        id: (build, _),
        inputs,
        ..
    } in suites
    {
        builds.entry(*build).or_default().merge(inputs.clone());
    }
    // A build without an architecture has only the built-in shell, which runs everywhere.
    let mut archs = Vec::new();
    for inputs in builds.values() {
        let mut of_programs = inputs.programs.iter().filter_map(|path| arch_of(path));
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
        let mut inputs = Inputs::default();
        let mut lacks = Vec::new();
        for ((build, own), arch) in builds.iter().zip(&archs) {
            if arch.is_none_or(|arch| runs_on(arch, peer_arch)) {
                inputs.merge(own.clone());
            } else {
                lacks.push(*build);
            }
        }
        // An input outside the tree is not sent directly. Listing it only allows the tree to refer to
        // it.
        for path in request.machines.included() {
            inputs.chosen.extend(root.join(path).path_in(root));
        }
        let choice = choose_project(request, &mut inputs);
        platforms.push(PlatformInputs {
            arch: peer_arch,
            lacks,
            inputs,
            choice,
        });
    }
    platforms
}

/// The libraries that peers get.
#[derive(Default)]
struct SentLibraries {
    /// Those in the directory that all programs search.
    common: Vec<Placed>,
    /// How to find those of other programs. That takes a walk of the project, for which local tests
    /// must not wait, so it is left to the scan.
    private: Option<PrivateLibraries>,
}

/// Returns what the engines require of a peer with this architecture, and the libraries to send
/// with them. Adds what the programs in `PATH` need to `inputs`.
fn engine(
    needs: &NetworkNeeds<'_>,
    inputs: &mut Inputs,
    arch: &str,
    resolver: &Resolver,
    exclusions: &[Exclusion],
) -> Result<(Engine, SentLibraries), PeersError> {
    if !inputs.native {
        return Ok((Engine::Builtin, SentLibraries::default()));
    }
    let mut required = resolver.requirements(&inputs.programs)?;
    // A peer might silently load its system's library of that name instead.
    if let Some(library) = required
        .own_libraries()
        .find(|path| is_excluded(&normalize(path), exclusions))
    {
        return Err(PeersError::Excluded(library.into()));
    }
    let mut path = project_path(needs.request);
    let mut others = OtherPrograms {
        root: &needs.request.subject.root,
        resolver,
        exclusions,
        inputs,
        required: &mut required,
    };
    for (program, portability) in &mut path.programs {
        *portability = others.add(program.as_ref());
    }
    let mut libraries = SentLibraries::default();
    if inputs.project.is_some() {
        libraries.private = Some(PrivateLibraries {
            resolver: resolver.clone(),
            common: required.libraries.clone(),
            in_path: path.programs.keys().map(PathBuf::from).collect(),
        });
    }
    for (name, source) in required.libraries {
        let place = Path::new(COMMON_LIBRARIES).join(name);
        libraries.common.push(Placed { source, place });
    }
    let text = |path: &Path| path.to_string_lossy().into_owned();
    let mut elsewhere: Vec<Elsewhere> = Vec::new();
    for Outside { source, place } in &inputs.outside {
        let (Some(dir), Some(place)) = (source.parent(), place.parent()) else {
            continue;
        };
        let found = Elsewhere {
            place: text(place),
            path: text(dir),
        };
        if !elsewhere.contains(&found) {
            elsewhere.push(found);
        }
    }
    let native = Native {
        arch: arch.into(),
        versions: required.versions,
        loaders: required.loaders,
        system_libraries: required.system_libraries,
        level: required.level,
        probes: inputs.probes.clone(),
        fingerprints: match needs.tree.command_runner() {
            Some(runner) => fingerprints(needs.request, inputs, runner),
            None => Vec::new(),
        },
        libraries: if libraries.common.is_empty() {
            Vec::new()
        } else {
            vec![COMMON_LIBRARIES.into()]
        },
        elsewhere,
        path,
        ..Native::here()
    };
    Ok((Engine::Native(native), libraries))
}

/// Selects the files to send to peers, and prints those that are outside the tree.
fn selection(
    request: &Request,
    mut inputs: Inputs,
    libraries: SentLibraries,
    excluded: Vec<Exclusion>,
) -> Result<Selection, PeersError> {
    let root = &request.subject.root;
    let machines = &request.machines;
    let sources: Vec<PathBuf> = libraries
        .common
        .iter()
        .map(|library| library.source.clone())
        .collect();
    let allowed = outside_files(request, &inputs, &sources)?;
    print_outside_files(&allowed);
    for program in inputs.programs.iter().chain(&sources) {
        let chain = link_chain(root, program.strip_prefix(root).unwrap_or(program));
        if chain
            .iter()
            .any(|path| is_excluded(&root.join(path), &excluded))
        {
            return Err(PeersError::Excluded(program.clone()));
        }
    }
    let mut placed = Vec::new();
    for mut place in inputs.engines {
        let source = root.join(&place);
        // An engine looks for its files beside its real path, so links to it must remain links.
        if inputs.project.is_some() {
            place = follow_links(root, &place, &mut inputs.chosen);
        }
        placed.push(Placed { source, place });
    }
    for Outside { source, place } in inputs.outside {
        placed.push(Placed { source, place });
    }
    placed.extend(libraries.common);
    Ok(Selection {
        root: ReadRoot::restricted(root, allowed).map_err(PeersError::Tree)?,
        chosen: inputs.chosen,
        withheld: credential_files(machines, root)
            .into_iter()
            .chain(home_with_key(machines.home.clone(), root))
            .collect(),
        excluded,
        placed,
        private_libraries: libraries.private,
    })
}
