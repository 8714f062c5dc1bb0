//! Recognizes and opens custom suites.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use flotilla_messages::case::normalize;
use flotilla_os::ReadRoot;

use super::config::CustomKind;
use super::find::stem;
use super::open::config;
use super::opening::{CustomOpening, FILE, has_file};
use crate::files::select::Pattern;
use crate::kind::{Candidate, Loader};
use crate::kind::{RunFacts, Typed};
use crate::kit::error::OpenError;

/// Opens directories that have a `suite.toml` as suites, in a tree of any kind.
#[derive(Debug)]
pub struct CustomLoader {
    /// The facts that all tests of the run share.
    pub run: Arc<RunFacts>,
}

/// Returns the files below `tests` that are called `name` with or without an extension, relative to `tests`.
fn files_called(tests: &ReadRoot, name: &str) -> impl Iterator<Item = String> {
    let dir = Path::new(name).parent().unwrap_or(Path::new(""));
    let entries = tests.list(dir).into_iter().flatten().flatten();
    let files = entries.filter_map(|entry| {
        dir.join(entry.file_name())
            .into_os_string()
            .into_string()
            .ok()
    });
    files.filter(move |file| (file == name || stem(file) == name) && tests.join(file).is_file())
}

impl Loader for CustomLoader {
    fn recognizes(&self, dir: &Path, _: &str) -> bool {
        has_file(dir)
    }

    fn pattern(
        &self,
        dir: &Path,
        _: &str,
        Typed {
            path,
            inside,
            is_name,
        }: Typed<'_>,
    ) -> Option<Pattern> {
        if inside.is_empty() {
            return Some(Pattern::All);
        }
        // An invalid file is reported when the suite is opened.
        let (config, _) = config(self.run.root(), dir)
            .inspect_err(|error| log::debug!("paths select nothing: {error}"))
            .ok()?;
        let CustomKind::Files {
            include,
            exclude,
            keep_extensions,
        } = config.kind
        else {
            return None;
        };
        let tests = normalize(&dir.join(&config.dir));
        // A test's name may be the path of a directory, or of another test.
        let has_name = |file: String| {
            let name = if keep_extensions { &file } else { stem(&file) };
            name == inside && include.is_match(&file) && !exclude.is_match(&file)
        };
        if is_name
            && path.exists()
            && files_called(&self.run.root().at(&tests), inside).any(has_name)
        {
            return Some(Pattern::Exact(inside.to_owned()));
        }
        let Some(name) = path.strip_prefix(&tests).ok().and_then(Path::to_str) else {
            return tests.starts_with(path).then_some(Pattern::All);
        };
        if path.is_file() {
            return Some(Pattern::Exact(
                if keep_extensions { name } else { stem(name) }.to_owned(),
            ));
        }
        path.is_dir().then(|| Pattern::from_path(name, true))
    }

    fn choose(&self, dir: PathBuf, name: &str) -> Result<Option<Candidate<'_>>, OpenError> {
        if !self.recognizes(&dir, name) {
            return Ok(None);
        }
        let read = config(self.run.root(), &dir)?;
        Ok(Some(Candidate {
            name: name.to_owned(),
            dir,
            needs_build: read.0.needs_build(),
            also: None,
            open: Box::new(|opening| {
                let opening = CustomOpening {
                    name: opening.name,
                    dir: &opening.dir,
                    root: self.run.root(),
                    run: &self.run,
                    reading: opening.reading,
                    is_whole: opening.is_whole,
                };
                opening.open(read)
            }),
        }))
    }
}

/// Returns whether a directory has a [`FILE`]. One that cannot be read counts: opening the suite reports the error.
pub fn is_suite(dir: &Path, _name: &str) -> bool {
    dir.join(FILE).symlink_metadata().is_ok()
}
