//! Determines what peers need in order to run the tests: files and libraries.

use std::env::consts::ARCH;
use std::path::{Path, PathBuf};

use flotilla_messages::packet::{Elsewhere, Engine, Native};
use flotilla_os::ReadRoot;
use flotilla_proxy::proxy::Platform;
use flotilla_store::engine::{arch_of, requirements, runs_here, runs_on};
use flotilla_store::inputs::{Placed, Selection};
use flotilla_suites::{Inputs, Outside, RESERVED};

use super::build_trees::{OmittedTrees, choose_project};
use super::engine_directory::follow_links;
use super::executors::credential_files;
use super::fingerprint::fingerprints;
use super::no_peers::PeersError;
use super::outside_files::{home_with_key, outside_files};
use super::peer_environment::PeerEnvironment;
use super::scripts::{has_path_into, is_script};
use crate::machines::NetworkNeeds;
use crate::request::Request;
use crate::tree::environment;

/// Returns the inputs to send to peers: for each architecture among the builds, the builds that run
/// on it. `omitted` receives the build trees that are left out.
pub fn platforms(
    needs: &NetworkNeeds<'_>,
    variables: &PeerEnvironment,
    omitted: &mut OmittedTrees,
) -> Result<Vec<(Platform, Selection)>, PeersError> {
    let builds = needs.tree.inputs_of_builds()?;
    // A build without an architecture has only the built-in shell, which runs everywhere.
    let mut archs = Vec::new();
    for inputs in &builds {
        let mut of_programs = inputs.programs.iter().filter_map(|path| arch_of(path));
        let foreign = of_programs.find(|arch| !runs_here(arch));
        archs.push(inputs.native.then_some(foreign.unwrap_or(ARCH)));
    }
    let mut peer_archs: Vec<&str> = archs.iter().flatten().copied().collect();
    peer_archs.sort_by_key(|arch| (*arch != ARCH, *arch));
    peer_archs.dedup();
    if peer_archs.is_empty() {
        peer_archs.push(ARCH);
    }
    let mut platforms = Vec::new();
    for peer_arch in peer_archs {
        let mut inputs = Inputs::default();
        let mut lacks = Vec::new();
        for (build, (own, arch)) in (0..).zip(builds.iter().zip(&archs)) {
            if arch.is_none_or(|arch| runs_on(arch, peer_arch)) {
                inputs.merge(own.clone());
            } else {
                lacks.push(build);
            }
        }
        check_scripts(&inputs, &needs.request.subject.root)?;
        // An input outside the tree is not sent directly. Listing it only allows the tree to refer to
        // it.
        let is_inside = |path: &&PathBuf| path.is_relative() && !path.starts_with("..");
        let requested = needs.request.machines.inputs.iter().filter(is_inside);
        inputs.chosen.extend(requested.cloned());
        omitted
            .names
            .extend(choose_project(needs.request, &mut inputs));
        variables.add_suppressions(&mut inputs, &needs.request.subject.root);
        let (engine, libraries) = engine(needs, &inputs, peer_arch)?;
        let selection = selection(needs.request, inputs, libraries)?;
        platforms.push((Platform { engine, lacks }, selection));
    }
    Ok(platforms)
}

/// Checks that no engine is a script that depends on the project's path, which differs on peers.
/// libtool's wrappers would load an installed library there instead of the one under test.
fn check_scripts(inputs: &Inputs, root: &Path) -> Result<(), PeersError> {
    for script in inputs.main_programs.iter().filter(|path| is_script(path)) {
        // An unreadable script is reported when it is sent.
        let text = flotilla_os::read(script).unwrap_or_default();
        if has_path_into(&String::from_utf8_lossy(&text), root) {
            return Err(PeersError::AbsolutePath(script.clone()));
        }
    }
    Ok(())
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
    if let Some(script) = &required.not_elf
        && !library_path.is_empty()
    {
        return Err(PeersError::Script(script.clone()));
    }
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
        placed,
    })
}
