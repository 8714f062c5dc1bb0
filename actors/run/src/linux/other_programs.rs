//! The project's programs that a test may start, although no suite names them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use flotilla_messages::packet::{PRIVATE_LIBRARIES, Portability, ProjectPath};
use flotilla_os::PathExt;
use flotilla_os::files::has_execute_bit;
use flotilla_store::engine::{Libraries, Requirements, Resolver};
use flotilla_store::exclusion::{Exclusion, is_excluded};
use flotilla_store::inputs::{EXCLUDED, Placed};
use flotilla_suites::Inputs;
use walkdir::WalkDir;

use super::engine_directory::link_chain;
use super::no_peers::PeersError;
use super::outside_files::is_system_path;
use super::scripts::is_tied_to;

/// Sends what these programs need, as far as that is harmless. It is unknown whether
/// any test uses them, so they never keep a suite here or a peer out of the run.
pub struct OtherPrograms<'a> {
    pub root: &'a Path,
    pub resolver: &'a Resolver,
    pub exclusions: &'a [Exclusion],
    pub inputs: &'a mut Inputs,
    /// The requirements of the suites' own programs.
    pub required: &'a mut Requirements,
}

/// The programs in one directory that load the same libraries. A build may have hundreds, and the
/// run waits while their libraries are compared.
struct Group {
    /// The places of the programs, for naming one in an error.
    programs: Vec<PathBuf>,
    needs: Requirements,
}

impl OtherPrograms<'_> {
    /// Adds what the program at this place needs, and returns whether it may work on peers.
    pub fn add(&mut self, place: &Path) -> Portability {
        let program = self.root.join(place);
        let chain = link_chain(self.root, place);
        // Peers notice by themselves that a program is missing.
        if !chain.iter().all(|link| self.is_sent(link)) {
            return Portability::Portable;
        }
        if is_tied_to(&program, self.root) {
            return Portability::HasAbsolutePath;
        }
        if !self.add_libraries(&program) {
            return Portability::LacksLibraries;
        }
        // A link to an installed program, such as a venv's `python`, is sent as a copy. Of a chain of
        // links, that only concerns the one that leaves the project.
        if let (Some(link), Ok(real)) = (chain.last(), program.real_path())
            && !real.starts_with(self.root)
            && is_system_path(&real)
            && !self.is_engine_file(link)
        {
            self.inputs.engines.push(link.clone());
            self.inputs.programs.push(self.root.join(link));
        }
        Portability::Portable
    }

    /// Returns the libraries to put beside the programs that would otherwise load different ones: from
    /// the common directory, or the peer's own. Any test may start those programs by their paths.
    ///
    /// Fails if one of them would load another program's library, except for the programs in `path`,
    /// which get stubs.
    pub fn private_libraries(&self, path: &ProjectPath) -> Result<Vec<Placed>, PeersError> {
        let has_stub = |program: &Path| path.programs.contains_key(&*program.to_string_lossy());
        let mut placed = Vec::new();
        for (dir, groups) in self.sent_programs() {
            let mut in_dir = Libraries::new();
            for Group { programs, needs } in &groups {
                let private = needs.private_beside(self.required);
                let Some(library) = self.conflict(&private, &groups) else {
                    let sendable = private.into_iter().filter(|(_, file)| self.may_send(file));
                    in_dir.extend(sendable);
                    continue;
                };
                if let Some(program) = programs.iter().find(|program| !has_stub(program)) {
                    return Err(PeersError::LibraryConflict {
                        program: program.clone(),
                        library: library.into(),
                    });
                }
            }
            for (name, source) in in_dir {
                let place = dir.join(PRIVATE_LIBRARIES).join(name);
                placed.push(Placed { source, place });
            }
        }
        Ok(placed)
    }

    /// Returns the name of a library that keeps a group from getting its `private` libraries.
    fn conflict<'a>(&self, private: &'a Libraries, neighbors: &'a [Group]) -> Option<&'a str> {
        // The programs in one directory share their private libraries.
        for neighbor in neighbors {
            if let Some(name) = neighbor.needs.replaced_by(private) {
                return Some(name);
            }
        }
        // If its own file stays here, the group would load the common library of that name.
        for (name, file) in private {
            if self.required.libraries.contains_key(name) && !self.may_send(file) {
                return Some(name);
            }
        }
        None
    }

    /// Returns the project's native programs that are sent, by their directories.
    fn sent_programs(&self) -> BTreeMap<PathBuf, Vec<Group>> {
        let mut dirs: BTreeMap<PathBuf, Vec<Group>> = BTreeMap::new();
        if self.inputs.project.is_none() {
            return dirs;
        }
        for chosen in BTreeSet::from_iter(&self.inputs.chosen) {
            for program in programs_below(&self.root.join(chosen), self.exclusions) {
                if let Ok(place) = program.strip_prefix(self.root)
                    && let Some(dir) = place.parent()
                    && self.is_sent(place)
                    && let Ok(needs) = self.resolver.requirements(std::slice::from_ref(&program))
                    // Libraries are executable too, but have no loader.
                    && !needs.loaders.is_empty()
                {
                    add_to_group(dirs.entry(dir.into()).or_default(), place, needs);
                }
            }
        }
        dirs
    }

    /// Whether a library is in the project and not excluded.
    fn may_send(&self, library: &Path) -> bool {
        let is_inside = library
            .real_path()
            .is_ok_and(|real| real.starts_with(self.root) && !is_excluded(&real, self.exclusions));
        is_inside && !is_excluded(library, self.exclusions)
    }

    /// Adds a program's libraries, if they are in the project or are sent anyway. Returns whether the
    /// program will load the right ones.
    fn add_libraries(&mut self, program: &Path) -> bool {
        let Ok(mut own) = self.resolver.requirements(&[program.into()]) else {
            return false;
        };
        // In the common directory, a library could replace that of a program which we don't know of.
        let are_sent_in_place = own.libraries.values().all(|path| {
            let place = path
                .real_path()
                .ok()
                .and_then(|real| real.path_in(self.root));
            place.is_some_and(|place| self.is_sent(&place))
        });
        if are_sent_in_place && !own.needs_library_path {
            own.libraries.clear();
        }
        let may_send = own
            .libraries
            .iter()
            .all(|(name, path)| self.required.libraries.contains_key(name) || self.may_send(path));
        may_send && self.required.try_add_libraries(own)
    }

    fn is_sent(&self, place: &Path) -> bool {
        let is_chosen = self
            .inputs
            .chosen
            .iter()
            .any(|sent| place.starts_with(sent));
        (is_chosen || self.is_engine_file(place))
            && !is_excluded(&self.root.join(place), self.exclusions)
    }

    fn is_engine_file(&self, place: &Path) -> bool {
        let mut files = self
            .inputs
            .engines
            .iter()
            .flat_map(|file| link_chain(self.root, file));
        files.any(|file| file == place)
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

/// Returns the files at or below a path that may be native programs. Links are not followed.
fn programs_below(path: &Path, exclusions: &[Exclusion]) -> Vec<PathBuf> {
    let entries = WalkDir::new(path).follow_root_links(false).into_iter();
    let is_sent = |entry: &walkdir::DirEntry| {
        let is_excluded_dir = entry.file_type().is_dir() && is_excluded(entry.path(), exclusions);
        !is_excluded_dir && !EXCLUDED.iter().any(|name| entry.file_name() == *name)
    };
    let mut programs = Vec::new();
    for entry in entries.filter_entry(is_sent).flatten() {
        // The run waits for this, so avoid a system call for each test.
        let is_script = entry.path().extension() == Some("js".as_ref());
        if !is_script && entry.file_type().is_file() && has_execute_bit(entry.path()) {
            programs.push(entry.into_path());
        }
    }
    programs
}
