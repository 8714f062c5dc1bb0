//! Finds the files that git ignores, and that would be sent although nothing names them. That is where
//! people keep their keys.

use std::collections::BTreeSet;
use std::fs::FileType;
use std::path::{Path, PathBuf};

use flotilla_os::{PathExt, is_repository};
use flotilla_store::exclusion::is_excluded;

use crate::contents::ShipmentContents;
use crate::listing::{ProjectFileLister, is_engine};
use crate::places::{has_any_of, is_never_sent, is_within, link_chain};
use crate::project::GitFailure;

/// A walk of the listed part of a project. It asks git about each repository that it enters, because a
/// repository says nothing about the files of those inside it.
pub struct IgnoredFileSearch<'a> {
    lister: ProjectFileLister<'a>,
    listed: &'a BTreeSet<PathBuf>,
    /// The places that the suites, the user and the engines name.
    named: BTreeSet<PathBuf>,
    /// The places of the engines, and of the links to them.
    engines: BTreeSet<PathBuf>,
    /// The real paths that the scan leaves out.
    withheld: BTreeSet<PathBuf>,
    /// The absolute paths that git has reported so far.
    ignored: BTreeSet<PathBuf>,
    found: Vec<PathBuf>,
}

impl<'a> IgnoredFileSearch<'a> {
    /// Returns the sorted places of those files. A directory stands for all that is in it.
    pub fn run(
        lister: ProjectFileLister<'a>,
        contents: &'a ShipmentContents,
    ) -> Result<Vec<PathBuf>, GitFailure> {
        let ProjectFileLister { project, .. } = lister;
        let root = &project.root;
        let inputs = &contents.inputs;
        let chain = |path: &Path| {
            let place = path.path_in(root);
            place.map_or_else(Vec::new, |place| link_chain(root, &place))
        };
        let mut engines = BTreeSet::new();
        for program in inputs.programs.keys() {
            let places = chain(program).into_iter();
            engines.extend(places.filter(|place| is_engine(inputs, program, place, root)));
        }
        let mut named = &contents.named | &contents.linked;
        named.extend(contents.engine_files(root));
        named.extend(
            engines
                .iter()
                .filter_map(|place| place.parent())
                .map(PathBuf::from),
        );
        named.remove(Path::new(""));
        // An error is reported when the libraries are selected.
        if let Ok(required) = lister.resolver.requirements(&inputs.program_paths()) {
            named.extend(required.own_libraries().flat_map(chain));
        }
        let withheld = project.withheld.iter().chain(&project.key_dir);
        let mut search = Self {
            lister,
            listed: &contents.listed,
            named,
            engines,
            withheld: withheld.flat_map(|path| path.real_path()).collect(),
            ignored: BTreeSet::from_iter(lister.checkout.ignored(root, &[])?),
            found: Vec::new(),
        };
        search.visit_entries(Path::new(""), search.ignored.contains(root))?;
        search.found.sort();
        Ok(search.found)
    }

    fn visit(
        &mut self,
        place: &Path,
        kind: FileType,
        is_in_ignored: bool,
    ) -> Result<(), GitFailure> {
        let path = self.lister.project.root.join(place);
        let is_ignored = is_in_ignored || self.ignored.contains(&path);
        let may_matter = kind.is_dir() || is_ignored && (kind.is_file() || kind.is_symlink());
        if !may_matter || self.named.contains(place) || !self.is_sent(place, &path) {
            return Ok(());
        }
        if !kind.is_dir() {
            self.found.push(place.into());
            return Ok(());
        }
        // With `build` ignored, `build/bin/js` names `build/lib` too.
        if is_ignored && has_any_of(place, &self.engines) {
            return Ok(());
        }
        if !is_ignored && is_repository(&path) {
            self.ignored
                .extend(self.lister.checkout.ignored(&path, &[])?);
        }
        self.visit_entries(place, is_ignored)
    }

    fn visit_entries(&mut self, dir: &Path, is_ignored: bool) -> Result<(), GitFailure> {
        let is_uniform = is_ignored && is_within(dir, self.listed) && !has_any_of(dir, &self.named);
        let count = self.found.len();
        // The scan reports a directory that cannot be read.
        let entries = self.lister.project.root.join(dir).read_dir();
        for entry in entries.into_iter().flatten().flatten() {
            if let Ok(kind) = entry.file_type() {
                self.visit(&dir.join(entry.file_name()), kind, is_ignored)?;
            }
            if is_uniform && self.found.len() > count {
                self.found.truncate(count);
                self.found.push(dir.into());
                break;
            }
        }
        Ok(())
    }

    /// Whether the scan would get an entry, or anything below it.
    fn is_sent(&self, place: &Path, path: &Path) -> bool {
        (is_within(place, self.listed) || has_any_of(place, self.listed))
            && !is_never_sent(place)
            && !self.withheld.contains(path)
            && !is_excluded(path, self.lister.exclusions)
    }
}
