//! The project's programs in `PATH`, which a test may start although no suite names them.

use std::path::Path;

use flotilla_messages::packet::Portability;
use flotilla_os::PathExt;
use flotilla_store::engine::{EngineRequirements, LibraryResolver};
use flotilla_store::exclusion::{ExclusionPattern, is_excluded, is_included};
use flotilla_suites::PeerProgram;

use crate::contents::ShipmentContents;
use crate::outside_files::is_system_path;
use crate::project::ProjectSettings;
use crate::relative_paths::link_chain;
use crate::scripts::{is_native_on, is_tied_to};

/// Sends what these programs need, as far as that is harmless. It is unknown whether
/// any test uses them, so they never keep a suite here or a peer out of the run.
pub struct PathPrograms<'a> {
    pub project: &'a ProjectSettings,
    /// The peers' architecture.
    pub arch: &'a str,
    pub resolver: &'a LibraryResolver,
    pub exclusions: &'a [ExclusionPattern],
    pub contents: &'a mut ShipmentContents,
    /// The requirements of the suites' own programs.
    pub required: &'a mut EngineRequirements,
}

impl PathPrograms<'_> {
    /// Adds what the program at this relative path needs, and returns whether it may work on peers.
    pub fn add(&mut self, rel_path: &Path) -> Portability {
        let program = self.project.root.join(rel_path);
        let chain = link_chain(&self.project.root, rel_path);
        // Peers notice by themselves that a program is missing.
        if !chain.iter().all(|link| self.is_sent(link)) {
            return Portability::Portable;
        }
        if is_tied_to(&program, &self.project.root) {
            return Portability::HasAbsolutePath;
        }
        if is_native_on(&program, self.arch) && !self.add_libraries(&program) {
            return Portability::LacksLibraries;
        }
        // A link to an installed program, such as a venv's `python`, is sent as a copy. Of a chain of
        // links, that only concerns the one that leaves the project.
        if let (Some(link), Ok(real)) = (chain.last(), program.real_path())
            && !real.starts_with(&self.project.root)
            && is_system_path(&real, self.project)
            && !self.is_engine_file(link)
        {
            let path = self.project.root.join(link);
            let helper = PeerProgram {
                files: [path.clone()].into(),
                ..PeerProgram::default()
            };
            self.contents.inputs.add_program(path, helper);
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
            let rel_path = path
                .real_path()
                .ok()
                .and_then(|real| real.path_in(&self.project.root));
            rel_path.is_some_and(|rel_path| self.is_sent(&rel_path))
        });
        if are_sent_in_place && !own.needs_library_path {
            own.libraries.clear();
        }
        let may_send = own.libraries.iter().all(|(name, path)| {
            self.required.libraries.contains_key(name)
                || is_included(path, &self.project.root, self.exclusions)
        });
        may_send && self.required.try_add_libraries(own)
    }

    fn is_sent(&self, rel_path: &Path) -> bool {
        self.contents.files.contains(rel_path)
            && !is_excluded(&self.project.root.join(rel_path), self.exclusions)
    }

    fn is_engine_file(&self, rel_path: &Path) -> bool {
        let mut files = self.contents.engine_files(&self.project.root);
        files.any(|file| file == rel_path)
    }
}
