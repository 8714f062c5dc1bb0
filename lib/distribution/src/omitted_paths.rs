//! Tells the user which files were not sent to other machines, after a failure that a missing file
//! could explain.

use std::collections::{BTreeSet, HashSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use flotilla_messages::case::normalize;

use crate::mentions::SEPARATORS;
use crate::notice::toml_string;
use crate::outside_files::shown;
use crate::personal::{PersonalKind, PersonalRule};
use crate::relative_paths::{has_any_of, has_hidden_name, is_within, typed_children};

/// The maximum number of omitted paths that a hint lists. An in-tree build can have hundreds of
/// ignored files.
const MAX_NAMED: usize = 8;

/// The kinds of omitted paths, in the order in which tests are likely to need them.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum OmittedKind {
    /// A file whose name is in the output of a failure.
    FileInOutput,
    Directory,
    /// A hidden directory, or one of CMake's own.
    ToolDirectory,
    File,
    ToolFile,
}

impl OmittedKind {
    fn of(root: &Path, rel_path: &Path) -> Self {
        let is_of_tool = has_hidden_name(rel_path) || rel_path.ends_with("CMakeFiles");
        match (root.join(rel_path).is_dir(), is_of_tool) {
            (true, false) => Self::Directory,
            (true, true) => Self::ToolDirectory,
            (false, false) => Self::File,
            (false, true) => Self::ToolFile,
        }
    }
}

/// The parts of a project that are not sent to other machines.
#[derive(Debug)]
pub struct OmittedPaths {
    pub(crate) root: PathBuf,
    pub(crate) rule: PersonalRule,
    /// The omitted paths, relative to the root. Some files below an omitted directory may still be
    /// sent.
    pub(crate) rel_paths: BTreeSet<PathBuf>,
    /// For each platform, the root-relative paths that are sent.
    pub(crate) sent: Vec<Arc<HashSet<PathBuf>>>,
    /// The patterns of the user's exclusions.
    pub(crate) excluded: Vec<String>,
}

impl OmittedPaths {
    /// Returns the message that lists these paths, if there are any. It starts with the files that
    /// appear in `output`, which is what the failed tests printed. May walk the omitted
    /// directories.
    pub fn hint(&self, output: &str) -> Option<String> {
        let in_output = self.files_in(output);
        let mut ranked = BTreeSet::new();
        for rel_path in self.rel_paths.union(&in_output) {
            let kind = match in_output.contains(rel_path) {
                true => OmittedKind::FileInOutput,
                false => OmittedKind::of(&self.root, rel_path),
            };
            ranked.insert((kind, rel_path));
        }
        let mut names = Vec::new();
        let mut offered = Vec::new();
        for &(kind, rel_path) in ranked.iter().take(MAX_NAMED) {
            names.push(shown(rel_path));
            // Users paste the suggested `inputs` line, so only suggest directories and the files
            // that a failure mentions, and nothing hidden or private. Other files are more likely
            // to be secret keys. If a failure mentions files, unrelated directories would only
            // distract from them.
            if kind <= OmittedKind::Directory
                && (in_output.is_empty() || has_any_of(rel_path, &in_output))
                && self.rule.personal_part(rel_path).is_none()
                && !self.has_private_entry(rel_path)
            {
                offered.retain(|file: &&PathBuf| !file.starts_with(rel_path));
                offered.push(rel_path);
            }
        }
        if ranked.len() > MAX_NAMED {
            names.push(format!("and {} more", ranked.len() - MAX_NAMED));
        }
        let mut help = String::new();
        if in_output
            .iter()
            .any(|file| self.rule.personal_part(file).is_some())
        {
            help += "\nnote: a file that git doesn't track stays here if it or its directory is hidden, or only readable by you";
        }
        if !ranked.is_empty() {
            help += "\nhelp: to send those that tests need, pass them to --inputs";
        }
        if !offered.is_empty() {
            let offered = Vec::from_iter(offered.iter().map(toml_string)).join(", ");
            help += &format!(
                ", or add them at the top of runner.toml or suite.toml: inputs = [{offered}]"
            );
        }
        if !self.excluded.is_empty() {
            names.extend(self.excluded.iter().map(|pattern| format!("!{pattern}")));
            help += "\nhelp: if tests need excluded files, remove their exclusion from `inputs`";
        }
        let names = names.join(", ");
        (!help.is_empty())
            .then(|| format!("these paths were not sent to other machines: {names}{help}"))
    }

    /// Returns the unsent files whose path appears in `output`. A file that is itself in
    /// `rel_paths`, rather than below an omitted directory, also matches by its file name alone.
    fn files_in(&self, output: &str) -> BTreeSet<PathBuf> {
        let output = output.replace(&format!("{}/", self.root.display()), "");
        let words = output.split(|char: char| {
            char.is_whitespace() || SEPARATORS.contains(&char) || "`‘’".contains(char)
        });
        let mut files =
            BTreeSet::from_iter(words.map(|word| normalize(word.trim_end_matches('.').as_ref())));
        let names = BTreeSet::from_iter(files.iter().flat_map(|word| word.file_name()));
        let is_named = |rel_path: &&PathBuf| {
            rel_path
                .file_name()
                .is_some_and(|name| names.contains(name))
        };
        files.extend(Vec::from_iter(
            self.rel_paths.iter().filter(is_named).cloned(),
        ));
        files.retain(|rel_path| {
            is_within(rel_path, &self.rel_paths)
                && !self.sent.iter().any(|sent| sent.contains(rel_path))
                && self.root.join(rel_path).is_file()
        });
        files
    }

    /// Whether there is a private entry anywhere below `dir`.
    fn has_private_entry(&self, dir: &Path) -> bool {
        typed_children(&self.root, dir).any(|(entry, kind)| {
            self.rule.kind_of(&entry) == Some(PersonalKind::Private)
                || kind.is_dir() && self.has_private_entry(&entry)
        })
    }
}
