//! The libraries of the programs that a scan finds. Any test may start those programs by their paths.
//!
//! On a peer, the libraries of the suites' own programs are in one common directory. A program that
//! needs others gets them in a directory beside it, which is searched first. If it still would not load
//! what it loads here, peers get a stub in its place, and the tests that start it run here. Only a peer
//! knows whether it has the system libraries, so it checks the remaining programs itself.
//!
//! # Limitations
//!
//! **A whole suite runs locally** if its program:
//!
//! - Would load another program's library. Libraries share one directory on peers, unless they are
//!   beside a program that is linked with `-Wl,-rpath,'$ORIGIN'`.
//! - Bundles its own C library, or is a script while `LD_LIBRARY_PATH` is set.
//! - Is a script that contains the project's absolute path, outside `node_modules/.bin`. For
//!   libtool, use `LD_LIBRARY_PATH=.libs runner --shell .libs/myjs`.
//!
//! **A single test runs locally** if it, its setup or its service starts one of the following
//! programs. On peers, the program is replaced by a stub. A test that starts the stub is rerun
//! locally, and its result on the peer is discarded. Without local slots, that's an infrastructure
//! error.
//!
//! - A program in the project that would load different libraries on the peer, or whose loader or
//!   system libraries the peer lacks.
//! - A program in the project's `PATH` entries that wasn't sent, contains the project's path, or
//!   lacks its interpreter or a system library. Being in `PATH` doesn't send a program, so you may
//!   need to add it to `inputs`.
//!
//! The following cases aren't detected. A test may then pass only because it uses the peer's own
//! program or library, or because the peer lacks one:
//!
//! - Libraries that are opened with `dlopen`, or found through `$ORIGIN` in an omitted directory.
//! - Programs that use musl, that a setup builds, or that Node's or V8's checkouts start by path.
//!   The system's programs may load the engine's libraries.
//! - Libraries that only a system library needs, and the symbol versions of system libraries other
//!   than the C and C++ runtimes.
//! - On Remote Execution servers, the missing system libraries of a program that a test starts by
//!   its path.
//! - A link from outside the project, as `npm link` creates, or a test that changes `PATH` or
//!   `LD_LIBRARY_PATH`.
//! - A test that reads or copies a program, and gets its stub.
//! - Valgrind only follows a stub with `--trace-children=yes`.
//!
//! If a test starts a stub with an empty environment, the peer's results for all later tests are
//! discarded too.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use flotilla_messages::packet::{PRIVATE_LIBRARIES, STUB_DIRECTORY, STUB_REPORTER};
use flotilla_messages::shell_words;
use flotilla_store::engine::{
    EngineRequirements, LibraryResolver, MachineCapabilities, SharedLibraries,
};
use flotilla_store::exclusion::{ExclusionPattern, is_included};
use flotilla_store::inputs::{MappedPath, ProgramNeedsRule, TreeAdjustments};

use crate::scripts::is_native_on;

/// What a scan needs to know to send the libraries of the programs that it finds.
#[derive(Clone, Debug)]
pub struct PrivateLibraries {
    pub root: PathBuf,
    pub exclusions: Vec<ExclusionPattern>,
    /// Finds the libraries of a program.
    pub resolver: LibraryResolver,
    /// The libraries in the common directory.
    pub common: SharedLibraries,
    /// The peers' architecture. Programs for others are just files.
    pub arch: &'static str,
    /// The real paths of the suites' own programs, whose libraries are sent already.
    pub of_suites: BTreeSet<PathBuf>,
}

/// The programs in one directory that load the same libraries. A build may have hundreds, and
/// comparing libraries means reading them.
struct Group {
    /// The relative paths of the programs.
    programs: Vec<PathBuf>,
    needs: EngineRequirements,
}

impl ProgramNeedsRule for PrivateLibraries {
    fn apply(&self, executables: &[&Path]) -> TreeAdjustments {
        let machine = MachineCapabilities::detect();
        let mut changes = TreeAdjustments::default();
        for (dir, groups) in self.programs(executables) {
            let private = self.private_libraries(&groups);
            let mut searched = self.common.clone();
            searched.extend(private.clone());
            for Group { programs, needs } in groups {
                let works = self.works_with(&needs, &searched);
                for rel_path in programs {
                    if self.of_suites.contains(&self.root.join(&rel_path)) {
                        continue;
                    }
                    if !works {
                        let script = stub_script(&rel_path);
                        changes.stubs.insert(rel_path, script);
                    } else if machine.load_error(&needs).is_none() {
                        // If it doesn't load here either, tests only read it, or provide its libraries.
                        changes
                            .helpers
                            .push(rel_path.to_string_lossy().into_owned());
                    }
                }
            }
            for (name, source) in private {
                let rel_path = dir.join(PRIVATE_LIBRARIES).join(name);
                changes.libraries.push(MappedPath {
                    source,
                    place: rel_path,
                });
            }
        }
        changes
    }
}

impl PrivateLibraries {
    /// Returns the private libraries of one directory. All of its programs search them, so they must
    /// not be wrong for any.
    fn private_libraries(&self, groups: &[Group]) -> SharedLibraries {
        let mut libraries = SharedLibraries::new();
        for group in groups {
            let mut private = group.needs.private_beside(&self.common);
            private.retain(|_, file| self.may_send(file));
            if groups
                .iter()
                .all(|neighbor| neighbor.needs.wrong_library(&private).is_none())
            {
                libraries.extend(private);
            }
        }
        libraries
    }

    /// Whether a program loads the same libraries as here, if the `searched` ones are in its library path.
    fn works_with(&self, needs: &EngineRequirements, searched: &SharedLibraries) -> bool {
        let is_sent = |library: &Path| {
            let name = library.file_name().unwrap_or_default().to_string_lossy();
            searched.contains_key(&*name) || self.may_send(library)
        };
        needs.wrong_library(searched).is_none()
            && needs.private_beside(searched).is_empty()
            && needs.own_libraries().all(is_sent)
    }

    fn may_send(&self, file: &Path) -> bool {
        is_included(file, &self.root, &self.exclusions)
    }

    /// Returns the project's native programs, by the relative paths of their directories.
    fn programs<'a>(&self, executables: &[&'a Path]) -> BTreeMap<&'a Path, Vec<Group>> {
        let mut dirs: BTreeMap<&Path, Vec<Group>> = BTreeMap::new();
        for rel_path in executables {
            // On some mounts every file is executable, and reading each test again would double
            // the scan.
            let path = self.root.join(rel_path);
            if rel_path.extension() == Some("js".as_ref()) || !is_native_on(&path, self.arch) {
                continue;
            }
            // Libraries are executable too, but have no loader.
            if let Some(dir) = rel_path.parent()
                && let Ok(needs) = self.resolver.requirements(&[path])
                && !needs.loaders.is_empty()
            {
                add_to_group(dirs.entry(dir).or_default(), rel_path, needs);
            }
        }
        dirs
    }
}

/// Returns the script that takes a program's place. Omitting the program would not do, because a
/// negative test would accept its absence.
fn stub_script(rel_path: &Path) -> Vec<u8> {
    let what = format!(
        "{}, which would not load the same libraries on other machines",
        rel_path.display()
    );
    let to_root = "../".repeat(rel_path.iter().count() - 1);
    // The reporter is first in PATH, unless the test has replaced that variable.
    let start = format!(
        r#"#!/bin/sh
self=$(command -p readlink -f "$0")
PATH=$PATH:${{self%/*}}/{to_root}{STUB_DIRECTORY}
exec "#
    );
    [
        start.into_bytes(),
        shell_words::words([STUB_REPORTER, &what]),
    ]
    .concat()
}

fn add_to_group(groups: &mut Vec<Group>, program: &Path, needs: EngineRequirements) {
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
