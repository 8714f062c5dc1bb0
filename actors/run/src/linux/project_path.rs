//! The entries of `PATH` that are inside the project. Tests get them on peers too, or a command that
//! starts the engine by name would run the peer's installed copy.

use std::path::{Path, PathBuf};

use flotilla_messages::case::normalize;
use flotilla_messages::packet::ProjectPath;
use flotilla_os::PathExt;
use flotilla_os::files::has_execute_bit;
use flotilla_store::engine::arch_of;
use flotilla_store::inputs::is_excluded;
use flotilla_suites::Inputs;

use super::engine_directory::{follow_links, is_hidden, link_chain, top_level};
use super::outside_files::is_system_path;
use super::scripts::is_tied_to;
use crate::request::Request;
use crate::tree::environment::library_path;

/// Returns the entries of the user's `PATH` that are inside the project. They need not exist, since
/// a setup may create them.
pub fn project_path(request: &Request) -> ProjectPath {
    let root = &request.subject.root;
    let mut path = ProjectPath::default();
    let Some(variable) = request.environment.variable("PATH") else {
        return path;
    };
    let mut dirs = &mut path.before;
    for dir in std::env::split_paths(variable) {
        if dir == Path::new("/usr/bin") {
            dirs = &mut path.after;
        } else if let Some(inside) = root.join(dir).path_in(root) {
            let resolved = follow_links(root, &inside, &mut Vec::new());
            // The root itself needs a name, because peers reject an empty entry.
            dirs.push(match &*resolved.to_string_lossy() {
                "" => ".".into(),
                name => name.into(),
            });
        }
    }
    path
}

/// Why a directory in `PATH` would not work on peers. Paths are relative to the root.
#[derive(Clone, Debug, thiserror::Error)]
pub enum PathError {
    #[error(
        "PATH contains {dir}, but other machines don't get {}\n\
         help: add \"{}\" to `inputs` in suite.toml, or remove {dir} from PATH",
        path.display(), top_level(path).unwrap_or_default().display()
    )]
    Unsent { dir: String, path: PathBuf },
    #[error(
        "PATH contains {dir}, but {} is excluded\n\
         help: remove the exclusion from `inputs`, or remove {dir} from PATH",
        path.display()
    )]
    Excluded { dir: String, path: PathBuf },
    #[error(
        "PATH contains {dir}, but {} leads out of the project\n\
         help: replace the link with a copy, or remove {dir} from PATH",
        path.display()
    )]
    Outside { dir: String, path: PathBuf },
    #[error(
        "PATH contains {dir}, but the script {} has the project's absolute path, which differs on other machines\n\
         help: use paths relative to the script, or remove {dir} from PATH",
        path.display()
    )]
    Script { dir: String, path: PathBuf },
}

/// Checks that peers get the project's directories in `PATH`, with the programs in them. Links to
/// installed programs, such as a venv's `python`, are added to `inputs`, and so are programs that may
/// need libraries from `LD_LIBRARY_PATH`.
pub fn require_path(request: &Request, inputs: &mut Inputs) -> Result<(), PathError> {
    let root = &request.subject.root;
    let excluded = request.machines.excluded(root);
    let has_library_path = !library_path(request).is_empty();
    let mut engines = Vec::from_iter(
        inputs
            .engines
            .iter()
            .flat_map(|path| link_chain(root, path)),
    );
    for dir in project_path(request).dirs() {
        for path in paths_used(root, dir) {
            let dir = dir.clone();
            let absolute = root.join(&path);
            if is_excluded(&absolute, &excluded) {
                return Err(PathError::Excluded { dir, path });
            }
            // A build directory is sent in parts, without its intermediate files.
            let overlaps = |sent: &PathBuf| path.starts_with(sent) || sent.starts_with(&path);
            if engines.contains(&path) {
                continue;
            } else if !inputs.chosen.iter().any(overlaps) {
                return Err(PathError::Unsent { dir, path });
            }
            if is_tied_to(&absolute, root) && may_be_replaced(&absolute, root) {
                return Err(PathError::Script { dir, path });
            }
            if has_library_path && arch_of(&absolute).is_some() {
                inputs.programs.push(absolute.clone());
            }
            let Ok(real) = absolute.real_path() else {
                continue;
            };
            // Of a chain of links, only the one that leaves the project cannot be sent as a link.
            if real.starts_with(root) || link_chain(root, &path).len() > 1 {
                continue;
            }
            if !real.is_file() || !is_system_path(&real) {
                return Err(PathError::Outside { dir, path });
            }
            engines.push(path.clone());
            inputs.engines.push(path);
            inputs.programs.push(absolute);
        }
    }
    Ok(())
}

/// Whether an installed program may silently take the place of a script that cannot work on peers.
/// All scripts in a venv are like that, but they don't even start, and a shell then tries the next one in
/// `PATH`. So they only matter if this machine has another copy, which it always has of pip.
fn may_be_replaced(script: &Path, root: &Path) -> bool {
    if !script.with_file_name("../pyvenv.cfg").exists() {
        return true;
    }
    let name = script.file_name().unwrap_or_default().to_string_lossy();
    let mut copies = which::which_all(&*name).into_iter().flatten();
    !name.starts_with("pip") && copies.any(|copy| copy.path_in(root).is_none())
}

/// Returns `dir` if it exists, the programs in it, and the links and files that they lead to.
fn paths_used(root: &Path, dir: &str) -> Vec<PathBuf> {
    let Ok(entries) = root.join(dir).read_dir() else {
        return Vec::new();
    };
    let mut paths = vec![normalize(dir.as_ref())];
    for entry in entries.flatten() {
        let name = PathBuf::from(entry.file_name());
        if entry.path().is_file() && has_execute_bit(&entry.path()) && !is_hidden(&name) {
            paths.extend(link_chain(root, &Path::new(dir).join(name)));
        }
    }
    paths
}
