//! Leaves a project's build trees out of the inputs for peers. They are large and change with every
//! build, and the engine and its libraries are sent separately.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use flotilla_messages::case::normalize;
use flotilla_messages::{Event, EventKind, Finding, Reporter};
use flotilla_suites::Inputs;

use super::fingerprint::is_script;
use crate::plan::Git;
use crate::request::Request;

/// The files with which Cargo, CMake and other tools mark their output directories.
const MARKERS: [&str; 2] = ["CACHEDIR.TAG", "CMakeCache.txt"];

/// Removes the build trees from `inputs`, except for the files that a suite mentions. Returns their
/// names.
pub fn omit_build_trees(request: &Request, inputs: &mut Inputs) -> Vec<String> {
    let root = &request.subject.root;
    let omitted = build_trees(request, inputs);
    inputs
        .chosen
        .retain(|path| omitted.iter().all(|dir| path != Path::new(dir)));
    for text in &inputs.mentions {
        // A path may be the value of an option, or part of a search path or of a shell command.
        for word in text
            .split(['=', ':', ',', ' ', '"', '\''])
            .chain([text.as_str()])
        {
            let paths = omitted
                .iter()
                .filter_map(|dir| mentioned_path(word, dir, root));
            inputs.chosen.extend(paths);
        }
    }
    omitted
}

/// Returns the existing path in the top-level directory `dir` that `word` seems to mention.
fn mentioned_path(word: &str, dir: &str, root: &Path) -> Option<PathBuf> {
    let word = word.replace(&format!("{}/", root.display()), "");
    let word = word.rsplit("{root}/").next()?;
    // Skip a prefix such as `-I` or `../`.
    let mut path = &word[word.find(&format!("{dir}/")).unwrap_or(0)..];
    if let Some((fixed, _)) = path.split_once('{') {
        // The placeholder varies by test, so its whole directory is needed.
        let (directory, _) = fixed.rsplit_once('/')?;
        path = directory;
    }
    let path = normalize(Path::new(path));
    (path.starts_with(dir) && root.join(&path).exists()).then_some(path)
}

/// Returns the top-level directories that git ignores, and that contain the engine or a marker.
fn build_trees(request: &Request, inputs: &Inputs) -> Vec<String> {
    let root = &request.root();
    let programs = &inputs.main_programs;
    // A script, or an interpreter such as `sh`, may start the real engine from any directory.
    let is_engine = |path: &PathBuf| inputs.shells.contains(path) || path.starts_with(&**root);
    if !programs.iter().any(is_engine) || programs.iter().any(|path| is_script(path)) {
        return Vec::new();
    }
    let mut names = Vec::new();
    for name in &inputs.optional {
        let dir = root.join(name);
        let is_build = programs.iter().any(|path| path.starts_with(&dir))
            || MARKERS.iter().any(|marker| dir.join(marker).exists());
        let is_needed = name.ends_with("node_modules") || request.machines.inputs.contains(name);
        if is_build && !is_needed && dir.is_dir() {
            names.extend(name.to_str());
        }
    }
    if !names.is_empty() {
        // Outside a repository, nothing is ignored.
        let ignored = Git::new(root, request)
            .ignored(root, &names)
            .unwrap_or_default();
        names.retain(|name| ignored.contains(&root.join(name)));
    }
    names.into_iter().map(String::from).collect()
}

/// A reporter that names the omitted directories, if they could explain a result.
#[derive(Clone, Default)]
pub struct OmittedTrees {
    /// The names of the directories.
    pub names: BTreeSet<String>,
    may_be_needed: bool,
}

impl Reporter for OmittedTrees {
    fn event(&mut self, event: &Event) {
        match &event.kind {
            EventKind::Finished(report) => {
                let failed_only_on_peers = !report.as_expected
                    && report.place.peer().is_some()
                    && report.finding() != Some(Finding::Flaky);
                self.may_be_needed |= failed_only_on_peers || report.overruled().is_some();
            }
            EventKind::RunFinished(end) if self.may_be_needed || !end.infra_errors.is_empty() => {
                notice!(
                    "runner: build directories were not sent to other machines: {}\n\
                     help: if tests need files from them, add those with --inputs",
                    Vec::from_iter(self.names.clone()).join(", ")
                );
            }
            _ => {}
        }
    }
}
