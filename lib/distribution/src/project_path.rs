//! The entries of `PATH` that are inside the project. Tests get them on peers too, or a command that
//! starts the engine by name would run the peer's installed copy.

use std::path::{Path, PathBuf};

use flotilla_messages::packet::{PathAdditions, Portability};
use flotilla_os::PathExt;
use flotilla_os::files::has_execute_bit;

use crate::project::ProjectSettings;
use crate::relative_paths::follow_links;

/// Returns the entries of the user's `PATH` that are inside the project, with the programs that are
/// found in them. The entries need not exist, since a setup may create them.
pub fn project_path(project: &ProjectSettings) -> PathAdditions {
    let root = &project.root;
    let mut path = PathAdditions::default();
    let Some(variable) = &project.search_path else {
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
            let rel_path = match &*resolved.to_string_lossy() {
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
                    path.programs.insert(
                        format!("{rel_path}/{}", name.display()),
                        Portability::Portable,
                    );
                }
            }
            dirs.push(rel_path);
        }
        searched.push(dir);
    }
    path
}
