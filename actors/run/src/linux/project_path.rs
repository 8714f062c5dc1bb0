//! The entries of `PATH` that are inside the project. Tests get them on peers too, or a command that
//! starts the engine by name would run the peer's installed copy.

use std::path::{Path, PathBuf};

use flotilla_messages::packet::{Portability, ProjectPath};
use flotilla_os::PathExt;
use flotilla_os::files::has_execute_bit;
use flotilla_store::engine::{Requirements, Resolver};
use flotilla_store::exclusion::{Exclusion, is_excluded};
use flotilla_suites::Inputs;

use super::engine_directory::{follow_links, link_chain};
use super::outside_files::is_system_path;
use super::scripts::is_tied_to;
use crate::request::Request;

/// Returns the entries of the user's `PATH` that are inside the project, with the programs that are
/// found in them. The entries need not exist, since a setup may create them.
pub fn project_path(request: &Request) -> ProjectPath {
    let root = &request.subject.root;
    let mut path = ProjectPath::default();
    let Some(variable) = request.environment.variable("PATH") else {
        return path;
    };
    let mut dirs = &mut path.before;
    let mut searched: Vec<PathBuf> = Vec::new();
    for dir in std::env::split_paths(variable).map(|dir| root.join(dir)) {
        if dir == Path::new("/usr/bin") {
            dirs = &mut path.after;
        } else if let Some(inside) = dir.path_in(root) {
            let resolved = follow_links(root, &inside, &mut Vec::new());
            // The root itself needs a name, because peers reject an empty entry.
            let place = match &*resolved.to_string_lossy() {
                "" => ".".to_owned(),
                name => name.into(),
            };
            for entry in dir.read_dir().into_iter().flatten().flatten() {
                let name = entry.file_name();
                if has_execute_bit(&entry.path())
                    && !searched
                        .iter()
                        .any(|earlier| has_execute_bit(&earlier.join(&name)))
                {
                    path.programs
                        .insert(format!("{place}/{}", name.display()), Portability::Portable);
                }
            }
            dirs.push(place);
        }
        searched.push(dir);
    }
    path
}

/// Sends what the programs in `PATH` need, as far as that is harmless. No test may use them, so they
/// never keep a suite here or a peer out of the run.
pub struct PathInputs<'a> {
    pub root: &'a Path,
    pub resolver: &'a Resolver,
    pub exclusions: &'a [Exclusion],
    pub inputs: &'a mut Inputs,
    /// The requirements of the suites' own programs.
    pub required: &'a mut Requirements,
}

impl PathInputs<'_> {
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
        let may_send = own.libraries.iter().all(|(name, path)| {
            let is_inside = path.real_path().is_ok_and(|real| {
                real.starts_with(self.root) && !is_excluded(&real, self.exclusions)
            });
            self.required.libraries.contains_key(name)
                || (is_inside && !is_excluded(path, self.exclusions))
        });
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
