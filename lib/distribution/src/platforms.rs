//! Groups the builds of a run by the architecture of the peers that can run them.

use std::collections::BTreeMap;
use std::env::consts::ARCH;

use flotilla_store::engine::{arch_of, runs_here, runs_on};

use crate::contents::ShipmentContents;

/// The merged contents for the peers of one architecture.
#[derive(Clone)]
pub struct PlatformContents {
    pub arch: &'static str,
    /// The builds that these peers cannot run.
    pub lacks: Vec<u32>,
    pub contents: ShipmentContents,
}

/// Merges the suites' contents into one set per architecture. Each item of `suites` is a suite's
/// build index and its contents.
pub fn merge_by_platform<'a>(
    suites: impl Iterator<Item = (u32, &'a ShipmentContents)>,
) -> Vec<PlatformContents> {
    let mut builds = BTreeMap::<u32, ShipmentContents>::new();
    for (build, contents) in suites {
        builds.entry(build).or_default().merge(contents.clone());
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
