//! Recognizes and opens custom suites.

use std::path::{Path, PathBuf};

use flotilla_messages::Program;
use flotilla_messages::case::normalize;
use flotilla_os::ReadRoot;

use super::config::CustomKind;
use super::find::stem;
use super::open::config;
use super::opening::{CustomOpening, FILE, has_file};
use crate::files::select::Pattern;
use crate::kind::opening::{Typed, any_suite};
use crate::kind::{Candidate, Loader};
use crate::kit::error::OpenError;
use crate::kit::options::Listings;

/// Opens directories that have a `suite.toml` as suites.
#[derive(Clone, Debug)]
pub struct CustomLoader {
    /// The tree's root.
    pub root: ReadRoot,
    /// The engine.
    pub shell: Program,
    /// The directory of the build's programs.
    pub build: Option<PathBuf>,
    /// The words before every command (`--command-prefix`).
    pub prefix: Vec<String>,
    /// True for a predictable build.
    pub on_predictable_build: bool,
    /// How commands that list tests are run.
    pub listings: Listings,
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
    fn is_root(dir: &Path) -> bool {
        any_suite(dir, Self::is_suite)
    }

    fn is_suite(dir: &Path, _: &str) -> bool {
        // A file that cannot be read counts: opening the suite reports the error.
        dir.join(FILE).symlink_metadata().is_ok()
    }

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
        let (config, _) = config(&self.root, dir).ok()?;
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
        if is_name && path.exists() && files_called(&self.root.at(&tests), inside).any(has_name) {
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
        path.is_dir().then(|| Pattern::of_path(name, true))
    }

    fn choose(&self, dir: PathBuf, name: &str) -> Result<Option<Candidate<'_>>, OpenError> {
        if !self.recognizes(&dir, name) {
            return Ok(None);
        }
        let read = config(&self.root, &dir)?;
        Ok(Some(Candidate {
            name: name.to_owned(),
            dir,
            needs_build: read.0.needs_build(),
            also: None,
            open: Box::new(|opening| {
                let opening = CustomOpening {
                    name: opening.name,
                    dir: &opening.dir,
                    root: &self.root,
                    shell: self.shell.clone(),
                    build: self.build.clone(),
                    prefix: &self.prefix,
                    reading: opening.reading,
                    on_predictable_build: self.on_predictable_build,
                    listings: &self.listings,
                    is_whole: opening.is_whole,
                };
                opening.open(read)
            }),
        }))
    }
}
