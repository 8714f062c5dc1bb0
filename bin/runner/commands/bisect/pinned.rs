//! Decides which files are those of the starting commit at every step, so that only the engine varies.
//!
//! If a test followed each commit, a bisection would blame the commit that added an assertion instead of the one that broke
//! the engine. If a part of the engine did not, it would miss the commits that changed that part.

use std::collections::{BTreeSet, HashSet};
use std::ffi::OsStr;
use std::ops::Bound::{Excluded, Unbounded};
use std::path::{Path, PathBuf};

use flotilla_messages::TestCase;
use flotilla_messages::case::normalize;
use flotilla_os::PathExt;
use flotilla_os::ReadRoot;
use flotilla_run::tree::mentions;
use flotilla_suites::TestSources;

/// The names of the parts of V8's and Node's own runners that lie among the tests. They fit only the runner of their commit.
const OWN_RUNNER: [&str; 2] = ["testcfg.py", "testpy"];
/// The extensions of the sources of compiled tests. They fit only the engine of their commit.
const COMPILED: [&str; 10] = ["c", "cc", "cpp", "cxx", "h", "hh", "hpp", "rs", "go", "zig"];
/// The directory in the root that has a harness by convention, as in test262.
const HARNESS: &str = "harness";
/// The extension of V8's and Node's status files.
const STATUS: &str = "status";

/// What is known of the files of the failing tests at the starting commit. All paths are absolute.
pub struct TestFiles {
    /// The root of the tree.
    pub root: ReadRoot,
    /// The tests.
    pub cases: Vec<TestCase>,
    /// Where their suites are.
    pub sources: TestSources,
    /// The files of settings, lists and hosts.
    pub settings: Vec<PathBuf>,
    /// The engine that `--shell` names.
    pub shell: Option<PathBuf>,
}

/// The files and directories that are taken from the starting commit, by their absolute paths.
#[derive(Clone, Debug, Default)]
pub struct Pinned {
    /// Directories of tests. What is compiled, and what belongs to a tree's own runner, is not pinned in them.
    directories: BTreeSet<PathBuf>,
    /// The tests' own files, their harness and the settings.
    files: BTreeSet<PathBuf>,
    /// What the tests need outside of their directories, and may be either a harness or an engine that is not compiled.
    pub doubtful: BTreeSet<PathBuf>,
    /// Those of `doubtful` that are as likely to be either, because nothing declares them a part of the tests. An answer
    /// must not depend on them.
    pub ambiguous: BTreeSet<PathBuf>,
    /// The untracked files that the commands of tests name, such as the engine. Most likely the build makes them.
    pub built: BTreeSet<PathBuf>,
    /// The untracked copies of tests and harnesses that the tests run instead of the tracked originals. They must stay
    /// as the build of the starting commit made them.
    pub copies: BTreeSet<PathBuf>,
    /// The paths that these built files name. A submodule that has one of them is a library of the engine.
    named_by_engine: BTreeSet<PathBuf>,
    /// The engine, which is not pinned wherever it is.
    shell: Option<PathBuf>,
    /// The extensions of the files that are not pinned in directories.
    following: BTreeSet<&'static str>,
    /// Whether nothing but status files is pinned in directories.
    has_only_status_files: bool,
}

impl Pinned {
    /// Pins one directory.
    pub fn directory(path: &Path) -> Self {
        Self {
            directories: with_target(path).collect(),
            ..Self::default()
        }
    }

    /// Pins the files of tests. `top` is that of the repository, and `tracked` has its files and those of its submodules.
    pub fn new(tests: &TestFiles, top: &Path, tracked: &HashSet<PathBuf>) -> Self {
        let mut pinned = Self {
            shell: tests
                .shell
                .as_deref()
                .and_then(|shell| with_target(shell).last()),
            following: COMPILED.into(),
            ..Self::default()
        };
        for directory in &tests.sources.directories {
            if !top.starts_with(directory) {
                pinned.directories.extend(with_target(directory));
            }
        }
        pinned
            .directories
            .extend(with_target(&tests.root.join(HARNESS)));
        for file in &tests.settings {
            pinned.files.extend(with_target(file));
        }
        for input in &tests.sources.inputs {
            if !tests.root.starts_with(normalize(input)) {
                pinned.add_doubtful(input);
            }
        }
        for case in &tests.cases {
            pinned.add_case(case, tests, top, tracked);
        }
        pinned.add_copies(tracked);
        for engine in pinned.built.iter().chain(&pinned.shell) {
            pinned
                .named_by_engine
                .extend(mentions::in_script(engine, &tests.root));
        }
        pinned
    }

    /// Finds the files that the build has copied from the tests. Each commit's build would copy its own version of them.
    fn add_copies(&mut self, tracked: &HashSet<PathBuf>) {
        for path in self.built.union(&self.files) {
            if tracked.contains(path) || self.shell.as_ref() == Some(path) {
                continue;
            }
            // A file that a command only names may be a copy of the engine, so its original must belong to the tests.
            let is_test = self.files.contains(path);
            let belongs_to_tests = |original: &Path| {
                is_test || (self.covers(original) && !contains(&self.doubtful, original))
            };
            let mut originals = tracked.iter().filter(|original| is_copy(path, original));
            if originals.any(|original| belongs_to_tests(original)) {
                self.copies.insert(path.clone());
            }
        }
        self.built = &self.built - &self.copies;
    }

    fn add_case(
        &mut self,
        case: &TestCase,
        tests: &TestFiles,
        top: &Path,
        tracked: &HashSet<PathBuf>,
    ) {
        if let Some(source) = case.source_file() {
            // The tests of a compiler are scripts to it, and so are the headers beside them.
            let extension = Path::new(source).extension();
            if self.is_following(extension) {
                self.following.clear();
            }
            self.files.extend(with_target(&tests.root.join(source)));
        }
        if let Some(expected) = &case.expected_file {
            let expected = expected.resolve(&tests.root);
            self.files.extend(with_target(expected.as_ref()));
        }

        let mut scripts = Vec::new();
        let mut has_engine = tests.shell.is_some();
        for path in mentions::in_command(case, &tests.root) {
            if tracked.contains(&path) {
                scripts.push(path);
            } else if path.is_file() && !self.covers(&path) {
                has_engine |= path.starts_with(top);
                self.built.insert(path);
            }
        }
        scripts.retain(|script| !self.is_following(script.extension()));
        // A script that starts a product of the build is a wrapper around the engine.
        let mut started = scripts
            .iter()
            .flat_map(|script| mentions::in_script(script, &tests.root));
        has_engine |=
            started.any(|path| path.starts_with(top) && path.is_file() && !tracked.contains(&path));
        for script in scripts {
            if self.is_in_directory(&script) {
                self.files.extend(with_target(&script));
            } else if has_engine {
                self.add_doubtful(&script);
            } else {
                self.add_ambiguous(&script);
            }
        }

        let Some(source) = case.source_file() else {
            return;
        };
        let mut loaded = mentions::in_script(&tests.root.join(source), &tests.root);
        loaded.retain(|path| tracked.contains(path));
        for path in loaded {
            if self.is_in_directory(&path) {
                self.files.extend(with_target(&path));
            } else if !self.is_following(path.extension()) {
                // A test may load its harness in this way, or the library that it tests.
                self.add_ambiguous(&path);
            }
        }
    }

    fn add_ambiguous(&mut self, path: &Path) {
        if !self.covers(path) {
            self.add_doubtful(path);
            self.ambiguous.extend(with_target(path));
        }
    }

    fn add_doubtful(&mut self, path: &Path) {
        for path in with_target(path) {
            if !self.covers(&path) {
                self.doubtful.insert(path);
            }
        }
    }

    /// Returns the same files without the [doubtful](Self::doubtful) ones.
    pub fn without_doubtful(&self) -> Self {
        Self {
            doubtful: BTreeSet::new(),
            ambiguous: BTreeSet::new(),
            ..self.clone()
        }
    }

    /// Pins those of these files that could be a harness, as [doubtful](Self::doubtful) ones, and returns them.
    pub fn add_possible_harnesses(&mut self, files: &BTreeSet<PathBuf>) -> Vec<PathBuf> {
        let mut added = Vec::new();
        for file in files {
            let is_below = |path: &PathBuf| path != file && path.starts_with(file);
            let is_library = self.named_by_engine.iter().any(is_below);
            if is_library || self.covers(file) || self.is_following(file.extension()) {
                continue;
            }
            self.doubtful.insert(file.clone());
            // The engine and the tree's own runner cannot be pinned.
            if self.covers(file) {
                added.push(file.clone());
            }
        }
        added
    }

    /// Lets the [ambiguous](Self::ambiguous) files follow each commit.
    pub fn release_ambiguous(&mut self) {
        self.doubtful = &self.doubtful - &std::mem::take(&mut self.ambiguous);
    }

    /// Returns the status files of V8 and Node.js in the pinned directories.
    pub fn status_files(&self) -> Self {
        Self {
            directories: self.directories.clone(),
            has_only_status_files: true,
            ..Self::default()
        }
    }

    /// Returns the directories and the files that certainly belong to the tests.
    pub fn paths(&self) -> Vec<PathBuf> {
        let paths = self.directories.iter().chain(&self.files);
        paths.filter(|path| self.covers(path)).cloned().collect()
    }

    /// Whether the file or the submodule with this path is pinned as a whole.
    pub fn covers(&self, path: &Path) -> bool {
        if self.shell.as_deref() == Some(path) {
            return false;
        }
        let is_own_runner = |name: &OsStr| OWN_RUNNER.iter().any(|own| name == *own);
        if path.iter().rev().take(2).any(is_own_runner) {
            return false;
        }
        if contains(&self.files, path) || contains(&self.doubtful, path) {
            return true;
        }
        if self.has_only_status_files && path.extension() != Some(STATUS.as_ref()) {
            return false;
        }
        self.is_in_directory(path) && !self.is_following(path.extension())
    }

    /// Whether this path is pinned, or anything below it.
    pub fn touches(&self, path: &Path) -> bool {
        let has_any_below = |paths: &BTreeSet<PathBuf>| {
            // Paths are ordered by their components, so those below a directory follow it directly.
            let mut following = paths.range::<Path, _>((Excluded(path), Unbounded));
            following.next().is_some_and(|next| next.starts_with(path))
        };
        let all = [&self.directories, &self.files, &self.doubtful];
        self.covers(path) || all.into_iter().any(has_any_below)
    }

    fn is_in_directory(&self, path: &Path) -> bool {
        contains(&self.directories, path)
    }

    fn is_following(&self, extension: Option<&OsStr>) -> bool {
        let extension = extension.and_then(OsStr::to_str);
        extension.is_some_and(|extension| self.following.contains(extension))
    }
}

/// Whether a path is one of these, or lies below one.
fn contains(paths: &BTreeSet<PathBuf>, path: &Path) -> bool {
    path.ancestors().any(|above| paths.contains(above))
}

/// Whether a path is another file with the name and the content of `original`.
fn is_copy(path: &Path, original: &Path) -> bool {
    if path.file_name() != original.file_name()
        || path.real_path().ok() == original.real_path().ok()
    {
        return false;
    }
    match (flotilla_os::read(path), flotilla_os::read(original)) {
        (Ok(copied), Ok(original)) => copied == original,
        _ => false,
    }
}

/// Returns a path, and where it leads if it has links.
fn with_target(path: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    [normalize(path)].into_iter().chain(path.real_path().ok())
}
