//! The libraries of the programs that a scan finds. Any test may start those programs by their paths.
//!
//! On a peer, the libraries of the suites' own programs are in one common directory. A program that
//! needs others gets them in a directory beside it, which is searched first.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use flotilla_messages::packet::PRIVATE_LIBRARIES;
use flotilla_store::engine::{Libraries, Requirements, Resolver};
use flotilla_store::exclusion::{Exclusion, is_included};
use flotilla_store::inputs::{Placed, ProgramRule, ScanError};

/// What a scan needs to know to send the libraries of the programs that it finds.
#[derive(Clone, Debug)]
pub struct PrivateLibraries {
    pub root: PathBuf,
    pub exclusions: Vec<Exclusion>,
    /// Finds the libraries of a program.
    pub resolver: Resolver,
    /// The libraries in the common directory.
    pub common: Libraries,
    /// The places of the programs in `PATH`. A peer replaces those that cannot work with stubs.
    pub in_path: BTreeSet<PathBuf>,
}

/// The programs in one directory that load the same libraries. A build may have hundreds, and
/// comparing libraries means reading them.
struct Group {
    /// The places of the programs, for naming one in an error.
    programs: Vec<PathBuf>,
    needs: Requirements,
}

impl ProgramRule for PrivateLibraries {
    /// Returns the libraries to put beside the programs that would otherwise load different ones: from
    /// the common directory, or the peer's own.
    ///
    /// Fails if a program that is not in `PATH` would load another program's library.
    fn apply(&self, executables: &[&Path]) -> Result<Vec<Placed>, ScanError> {
        let may_send = |file: &Path| is_included(file, &self.root, &self.exclusions);
        let mut placed = Vec::new();
        for (dir, groups) in self.programs(executables) {
            let mut in_dir = Libraries::new();
            for group in &groups {
                let private = group.needs.private_beside(&self.common);
                let Some(library) = self.conflict(&private, &groups, may_send) else {
                    in_dir.extend(private.into_iter().filter(|(_, file)| may_send(file)));
                    continue;
                };
                if let Some(program) = self.without_stub(group) {
                    return Err(ScanError::LibraryConflict {
                        program: program.clone(),
                        library: library.into(),
                    });
                }
            }
            for group in &groups {
                self.check_missing(group, &in_dir)?;
            }
            for (name, source) in in_dir {
                let place = dir.join(PRIVATE_LIBRARIES).join(name);
                placed.push(Placed { source, place });
            }
        }
        Ok(placed)
    }
}

impl PrivateLibraries {
    /// Returns a program of the group that a peer would really start.
    fn without_stub<'a>(&self, group: &'a Group) -> Option<&'a PathBuf> {
        let mut programs = group.programs.iter();
        programs.find(|program| !self.in_path.contains(*program))
    }

    /// Fails if a group cannot be loaded here, but would find another program's library on a peer.
    /// `in_dir` are the private libraries of its directory.
    fn check_missing(&self, group: &Group, in_dir: &Libraries) -> Result<(), ScanError> {
        let Some(program) = self.without_stub(group) else {
            return Ok(());
        };
        for library in &group.needs.missing {
            if self.common.contains_key(library) || in_dir.contains_key(library) {
                return Err(ScanError::MissingLibrary {
                    program: program.clone(),
                    library: library.clone(),
                });
            }
        }
        Ok(())
    }

    /// Returns the name of a library that keeps a group from getting its `private` libraries.
    fn conflict<'a>(
        &self,
        private: &'a Libraries,
        neighbors: &'a [Group],
        may_send: impl Fn(&Path) -> bool,
    ) -> Option<&'a str> {
        // The programs in one directory share their private libraries.
        for neighbor in neighbors {
            if let Some(name) = neighbor.needs.replaced_by(private) {
                return Some(name);
            }
        }
        // If its own file stays here, the group would load the common library of that name.
        for (name, file) in private {
            if self.common.contains_key(name) && !may_send(file) {
                return Some(name);
            }
        }
        None
    }

    /// Returns the project's native programs, by the places of their directories.
    fn programs<'a>(&self, executables: &[&'a Path]) -> BTreeMap<&'a Path, Vec<Group>> {
        let mut dirs: BTreeMap<&Path, Vec<Group>> = BTreeMap::new();
        for place in executables {
            if let Some(dir) = place.parent()
        // On some mounts every file is executable, and reading each test again would double the scan.
        && place.extension() != Some("js".as_ref())
        && let Ok(needs) = self.resolver.requirements(&[self.root.join(place)])
        // Libraries are executable too, but have no loader.
        && !needs.loaders.is_empty()
            {
                add_to_group(dirs.entry(dir).or_default(), place, needs);
            }
        }
        dirs
    }
}

fn add_to_group(groups: &mut Vec<Group>, program: &Path, needs: Requirements) {
    let same = groups
        .iter_mut()
        .find(|group| group.needs.has_same_libraries(&needs));
    match same {
        Some(group) => group.programs.push(program.into()),
        None => groups.push(Group {
            programs: vec![program.into()],
            needs,
        }),
    }
}
