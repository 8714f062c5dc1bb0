//! Determines what peers need in order to run the tests: files and libraries.

use std::collections::{BTreeMap, BTreeSet};
use std::env::consts::ARCH;
use std::path::{Path, PathBuf};

use flotilla_messages::SuiteId;
use flotilla_messages::packet::{Elsewhere, Engine, Native, ProjectPath};
use flotilla_os::{PathExt, ReadRoot};
use flotilla_proxy::proxy::Platform;
use flotilla_store::engine::{arch_of, requirements, runs_here, runs_on};
use flotilla_store::inputs::{Placed, Selection, is_excluded};
use flotilla_suites::{Inputs, Outside, RESERVED, SuiteInputs, Tree};

use super::build_trees::{OmittedTrees, ProjectChoice, choose_project};
use super::engine_directory::{follow_links, link_chain};
use super::executors::credential_files;
use super::fingerprint::fingerprints;
use super::local_suites::{LocalSuite, sendable};
use super::no_peers::PeersError;
use super::outside_files::{home_with_key, outside_files, print_outside_files};
use super::peer_environment::PeerEnvironment;
use super::project_path::{PathError, project_path, require_path};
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
        // Whether a directory in PATH is sent depends on all suites together. The second attempt has
        // no suite that uses PATH, so it succeeds.
        let platforms = loop {
            match merge_by_platform(request, &sent) {
                Ok(platforms) => break platforms,
                Err(error) => {
                    for SentSuite { id, name, .. } in
                        sent.extract_if(.., |suite| suite.inputs.uses_path)
                    {
                        distribution.local_suites.push(LocalSuite {
                            id,
                            name: name.into(),
                            reason: error.clone().into(),
                        });
                    }
                }
            }
        };
        distribution.check_exclusions(request, &sent)?;

        for PlatformInputs {
            arch,
            lacks,
            mut inputs,
            choice,
        } in platforms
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
            let (engine, libraries) = engine(needs, &inputs, arch)?;
            let platform = Platform {
                engine,
                lacks,
                smoke_tests: inputs.smoke_tests.clone(),
            };
            distribution
                .platforms
                .push((platform, selection(request, inputs, libraries)?));
        }
        Ok(distribution)
    }

    /// Fails if the user excludes a test of these suites, and notes the exclusions for messages.
    fn check_exclusions(
        &mut self,
        request: &Request,
        suites: &[SentSuite<'_>],
    ) -> Result<(), PeersError> {
        let root = &request.subject.root;
        for path in request.machines.excluded(root) {
            for suite in suites {
                if let Some(test) = suite
                    .tree
                    .find_test_file(suite.name, |test| test.starts_with(&path))
                {
                    return Err(PeersError::Excluded(test));
                }
            }
            let name = format!("!{}", path.strip_prefix(root).unwrap_or(&path).display());
            if name.contains('*') && !path.exists() {
                return Err(PeersError::ExcludedPattern(name));
            }
            // A configured exclusion may be for a file that only some checkouts have.
            if request.typed.iter().any(|key| key == "inputs") && path.symlink_metadata().is_err() {
                notice!(
                    "runner: warning: the input '{name}' withholds nothing: {} does not exist",
                    path.display()
                );
            }
            self.omitted.names.insert(name.into());
        }
        Ok(())
    }
}

/// Returns the inputs for each architecture among the builds of these suites.
fn merge_by_platform(
    request: &Request,
    suites: &[SentSuite<'_>],
) -> Result<Vec<PlatformInputs>, PathError> {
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
        if inputs.uses_path {
            require_path(request, &mut inputs)?;
        }
        platforms.push(PlatformInputs {
            arch: peer_arch,
            lacks,
            inputs,
            choice,
        });
    }
    Ok(platforms)
}

/// Returns what the engines require of a peer with this architecture, and the libraries to send
/// with them.
fn engine(
    needs: &NetworkNeeds<'_>,
    inputs: &Inputs,
    arch: &str,
) -> Result<(Engine, Vec<Placed>), PeersError> {
    if !inputs.native {
        return Ok((Engine::Builtin, Vec::new()));
    }
    let library_path = &environment::library_path(needs.request);
    let required = requirements(&inputs.programs, library_path)?;
    let place = Path::new(RESERVED).join("lib");
    let libraries: Vec<_> = required
        .libraries
        .into_iter()
        .map(|(name, source)| Placed {
            source,
            place: place.join(name),
        })
        .collect();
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
        level: required.level,
        probes: inputs.probes.clone(),
        fingerprints: match needs.tree.command_runner() {
            Some(runner) => fingerprints(needs.request, inputs, runner),
            None => Vec::new(),
        },
        libraries: if libraries.is_empty() {
            Vec::new()
        } else {
            vec![text(&place)]
        },
        elsewhere,
        path: if inputs.uses_path {
            project_path(needs.request)
        } else {
            ProjectPath::default()
        },
        ..Native::here()
    };
    Ok((Engine::Native(native), libraries))
}

/// Selects the files to send to peers, and prints those that are outside the tree.
fn selection(
    request: &Request,
    mut inputs: Inputs,
    libraries: Vec<Placed>,
) -> Result<Selection, PeersError> {
    let root = &request.subject.root;
    let machines = &request.machines;
    let sources: Vec<PathBuf> = libraries
        .iter()
        .map(|library| library.source.clone())
        .collect();
    let allowed = outside_files(request, &inputs, &sources)?;
    print_outside_files(&allowed);
    let excluded = machines.excluded(root);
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
    placed.extend(libraries);
    Ok(Selection {
        root: ReadRoot::restricted(root, allowed).map_err(PeersError::Tree)?,
        chosen: inputs.chosen,
        withheld: credential_files(machines, root)
            .into_iter()
            .chain(home_with_key(machines.home.clone(), root))
            .collect(),
        excluded,
        placed,
    })
}
