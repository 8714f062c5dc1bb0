//! Scratch directories for the files generated for tests. Each pool thread has one, which it reuses
//! between tests.

#![allow(
    clippy::disallowed_methods,
    reason = "only files that were created here are written"
)]

use std::collections::{BTreeSet, HashMap};
use std::fs::{self, File, Metadata, OpenOptions};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use flotilla_messages::recipe::{GeneratedFiles, harness_path};
use flotilla_messages::{FileRecipe, OperatingSystem, RecipeError, TestCase};
use flotilla_os::ReadRoot;
use flotilla_os::files::{check_written, is_same_file, symlink_or_copy};
use flotilla_os::process::scratch;

/// The name of the generated file. The test's imports are placed next to it under their original
/// names, which never start with this prefix.
pub const NAME: &str = ".flotilla-compiled.js";
/// The maximum bytes of shared files cached per thread. The entire test262 harness is less than
/// half of this.
const MAX_SHARED_BYTES: usize = 1 << 20;

/// Why a test's file cannot be generated. The message reads well after "cannot assemble the test:
/// ".
#[derive(Debug, thiserror::Error)]
pub enum ScratchError {
    /// A file of the tree is missing.
    #[error(transparent)]
    Recipe(#[from] RecipeError),
    /// The input of a test cannot be read.
    #[error("cannot read {}: {source}", .path.display())]
    Read { path: PathBuf, source: io::Error },
    /// A file cannot be written.
    #[error("cannot write {}: {source}", .path.display())]
    Write { path: PathBuf, source: io::Error },
}

impl ScratchError {
    /// Whether the machine rather than the test is at fault: a temporary file cannot be written, or
    /// the system ran out of a resource.
    pub(super) fn is_machines_fault(&self) -> bool {
        match self {
            Self::Write { .. } => true,
            Self::Recipe(RecipeError { source, .. }) | Self::Read { source, .. } => {
                flotilla_os::is_shortage(source)
            }
        }
    }
}

/// The directory of one thread.
#[derive(Debug, Default)]
pub struct ScratchDir {
    /// The pool's directory.
    scratch: PathBuf,
    dir: PathBuf,
    file: ReusedFile,
    /// The file that the engine reads before `file`.
    harness: ReusedFile,
    shared: SharedFiles,
    links: Vec<PathBuf>,
    slot: usize,
    /// The directories that the running test was given.
    test_dirs: BTreeSet<PathBuf>,
}

/// A cache of files that many recipes include, such as a harness, so that each thread reads them
/// only once.
#[derive(Debug, Default)]
struct SharedFiles {
    contents: HashMap<PathBuf, Vec<u8>>,
    /// The number of bytes in `contents`.
    size: usize,
}

/// A file that is repeatedly overwritten, with its identity once it exists. It is not kept open, since
/// NFS cannot remove an open file, and some programs on Windows cannot read one.
#[derive(Debug, Default)]
struct ReusedFile(Option<Metadata>);

impl ScratchDir {
    /// Creates the scratch directory for `slot`, inside the pool's directory `scratch`. Nothing is
    /// created on disk until it is needed.
    pub fn new(scratch: &Path, slot: usize) -> Self {
        Self {
            scratch: scratch.to_owned(),
            dir: scratch.join(format!("compiled-{slot}")),
            slot,
            ..Self::default()
        }
    }

    /// Returns the number of the thread's slot.
    pub(super) fn slot(&self) -> usize {
        self.slot
    }

    /// Returns a directory for the test to write to, valid until [`Self::clear_test_dirs`].
    pub(super) fn dir_for_test(&mut self) -> Result<PathBuf, ScratchError> {
        self.make_test_dir("")
    }

    /// Like [`Self::dir_for_test`], for the test's temporary files.
    pub(super) fn temp_dir(&mut self) -> Result<PathBuf, ScratchError> {
        self.make_test_dir("t")
    }

    /// Creates one of the slot's directories. Their names are short because tests create sockets in them.
    fn make_test_dir(&mut self, prefix: &str) -> Result<PathBuf, ScratchError> {
        let path = self.scratch.join(format!("{prefix}{}", self.slot));
        if let Err(source) = scratch::make(&self.scratch).and_then(|()| scratch::make(&path)) {
            return Err(ScratchError::Write { path, source });
        }
        self.test_dirs.insert(path.clone());
        Ok(path)
    }

    /// Like [`Self::dir_for_test`], but always returns a new, empty directory, even for a rerun of
    /// the same test.
    pub(super) fn recreate_test_dir(&mut self) -> Result<PathBuf, ScratchError> {
        let path = self.scratch.join(self.slot.to_string());
        scratch::remove(&path);
        // Leftovers from an earlier test could affect this test's verdict.
        if path.symlink_metadata().is_ok() {
            let source = io::ErrorKind::DirectoryNotEmpty.into();
            return Err(ScratchError::Write { path, source });
        }
        self.dir_for_test()
    }

    /// Returns a file path for `purpose` that is unique to this thread.
    pub(super) fn slot_file(&self, purpose: &str) -> Result<PathBuf, ScratchError> {
        let path = self.scratch.join(format!("{purpose}-{}", self.slot));
        match scratch::make(&self.scratch) {
            Ok(()) => Ok(path),
            Err(source) => Err(ScratchError::Write { path, source }),
        }
    }

    /// Removes what a test has left in the directories that it was given.
    pub(super) fn clear_test_dirs(&mut self) {
        for dir in std::mem::take(&mut self.test_dirs) {
            if !fs::read_dir(&dir).is_ok_and(|mut entries| entries.next().is_none()) {
                scratch::remove(&dir);
            }
        }
    }

    /// Returns the path at which [`Self::put`] writes.
    pub(super) fn compiled_path(&self) -> PathBuf {
        self.dir.join(NAME)
    }

    /// Generates a test's file, if it has a recipe, and returns its path.
    pub(super) fn compile(
        &mut self,
        case: &TestCase,
        root: &ReadRoot,
    ) -> Result<Option<PathBuf>, ScratchError> {
        let recipe = case.recipe.as_ref();
        recipe.map(|recipe| self.put(recipe, root)).transpose()
    }

    /// Generates a recipe's file and its harness file, replacing the previous ones. The returned
    /// path is valid until the next call.
    ///
    /// # Errors
    /// [`ScratchError`] if a file cannot be read or written.
    pub(super) fn put(
        &mut self,
        recipe: &FileRecipe,
        root: &ReadRoot,
    ) -> Result<PathBuf, ScratchError> {
        let test_file = recipe.test_file().map(|file| root.join(file));
        let read = |path: &Path| {
            if test_file.as_deref() == Some(path) {
                read_tree_file(root, path)
            } else {
                self.shared.read(root, path)
            }
        };
        let GeneratedFiles { file, harness } = recipe.assemble(root, read)?;
        let path = self.compiled_path();
        match self
            .write(&path, &file, harness.as_deref())
            .and_then(|()| self.link_siblings(recipe, root))
        {
            Ok(()) => Ok(path),
            Err(source) => {
                self.file = ReusedFile::default();
                self.harness = ReusedFile::default();
                Err(ScratchError::Write { path, source })
            }
        }
    }

    fn write(&mut self, path: &Path, file: &[u8], harness: Option<&[u8]>) -> io::Result<()> {
        let scratch = &self.scratch;
        let dir = &self.dir;
        let make = || {
            scratch::make(scratch)?;
            scratch::make(dir)
        };
        self.file.write(path, file, make)?;
        match harness {
            Some(bytes) => self.harness.write(&harness_path(path), bytes, make),
            None => Ok(()),
        }
    }

    fn link_siblings(&mut self, recipe: &FileRecipe, root: &Path) -> io::Result<()> {
        for link in self.links.drain(..) {
            let _ = fs::remove_file(link);
        }
        for path in &recipe.beside {
            let Some(name) = Path::new(path).file_name().filter(|name| *name != NAME) else {
                continue;
            };
            let link = self.dir.join(name);
            let _ = fs::remove_file(&link);
            symlink_or_copy(&root.join(path), &link)?;
            self.links.push(link);
        }
        Ok(())
    }
}

impl SharedFiles {
    fn read(&mut self, root: &ReadRoot, path: &Path) -> io::Result<Vec<u8>> {
        if let Some(bytes) = self.contents.get(path) {
            return Ok(bytes.clone());
        }
        let bytes = read_tree_file(root, path)?;
        if self.size + bytes.len() <= MAX_SHARED_BYTES {
            self.size += bytes.len();
            self.contents.insert(path.to_owned(), bytes.clone());
        }
        Ok(bytes)
    }
}

impl ReusedFile {
    /// Overwrites the file in place. Truncating it to zero and rewriting it would make some file
    /// systems flush it to disk immediately (ext4's auto_da_alloc). `make` creates the directory.
    fn write(
        &mut self,
        path: &Path,
        bytes: &[u8],
        make: impl FnOnce() -> io::Result<()>,
    ) -> io::Result<()> {
        let (mut file, old_length) = if let Some(reopened) = self.reopen(path) {
            reopened
        } else {
            make()?;
            let _ = fs::remove_file(path);
            let file = File::create_new(path)?;
            self.0 = Some(file.metadata()?);
            (file, 0)
        };
        file.write_all(bytes)?;
        let length = bytes.len() as u64;
        if length < old_length {
            file.set_len(length)?;
        }
        // If the write were lost, the engine would run the previous test again.
        check_written(&file)
    }

    /// Opens the file and returns its length, unless a test has removed or replaced it.
    fn reopen(&self, path: &Path) -> Option<(File, u64)> {
        let created = self.0.as_ref()?;
        // Windows has no inode numbers by which to recognize the file.
        if OperatingSystem::HOST == OperatingSystem::Windows
            || !path.symlink_metadata().ok()?.is_file()
        {
            return None;
        }
        let file = OpenOptions::new().write(true).open(path).ok()?;
        let opened = file.metadata().ok()?;
        is_same_file(created, &opened).then_some((file, opened.len()))
    }
}

/// Reads a file that a case refers to: its expected output, or part of a generated file. The file
/// is untrusted, since an earlier test may have replaced it.
///
/// # Errors
/// As [`ReadRoot::read`].
pub fn read_tree_file(root: &ReadRoot, path: &Path) -> io::Result<Vec<u8>> {
    // Smoke tests use `/dev/null` as an empty test file. Join it to the root before comparing,
    // because on Windows the path includes the root's drive.
    if path == root.join("/dev/null") {
        return Ok(Vec::new());
    }
    root.read(path)
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use flotilla_messages::RecipePart;

    use super::*;

    fn opened(root: &Path) -> ReadRoot {
        root.into()
    }

    fn text(text: &str, beside: &[&str]) -> FileRecipe {
        let beside = beside.iter().map(|path| (*path).to_owned()).collect();
        FileRecipe {
            parts: vec![RecipePart::Text(text.into())],
            beside,
            ..FileRecipe::default()
        }
    }

    #[test]
    fn a_file_takes_the_place_of_the_one_before() {
        let dir = tempfile::tempdir().unwrap();
        let mut bench = ScratchDir::new(&dir.path().join("run"), 3);
        let mut content = |text_: &str| {
            fs::read_to_string(bench.put(&text(text_, &[]), &opened(dir.path())).unwrap())
        };
        assert_eq!(content("long text").unwrap(), "long text");
        assert_eq!(content("short").unwrap(), "short");
        let generated = fs::read_dir(dir.path().join("run/compiled-3")).unwrap();
        for entry in generated {
            fs::write(entry.unwrap().path(), "a test has made it longer").unwrap();
        }
        assert_eq!(content("longer").unwrap(), "longer");
        fs::remove_dir_all(dir.path().join("run")).unwrap();
        assert_eq!(
            content("a test has removed it").unwrap(),
            "a test has removed it"
        );
    }

    #[test]
    fn what_is_read_before_a_file_lies_beside_it() {
        let dir = tempfile::tempdir().unwrap();
        let mut bench = ScratchDir::new(&dir.path().join("run"), 0);
        let mut put = |harness: &str| {
            let harness = Some(vec![RecipePart::Text(harness.into())]);
            let path = bench
                .put(
                    &FileRecipe {
                        harness,
                        ..text("test", &[])
                    },
                    &opened(dir.path()),
                )
                .unwrap();
            (
                fs::read_to_string(&path).unwrap(),
                fs::read_to_string(harness_path(&path)).unwrap(),
            )
        };
        assert_eq!(put("the harness"), ("test".into(), "the harness".into()));
        assert_eq!(
            put(""),
            ("test".into(), "".into()),
            "nothing is left of the one before"
        );
    }

    #[test]
    fn imports_are_next_to_the_generated_file_of_one_test_only() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("x_FIXTURE.js"), "fixture").unwrap();
        let mut bench = ScratchDir::new(&dir.path().join("run"), 0);
        let path = bench
            .put(&text("a", &["x_FIXTURE.js"]), &opened(dir.path()))
            .unwrap();
        let beside = path.with_file_name("x_FIXTURE.js");
        assert_eq!(fs::read_to_string(&beside).unwrap(), "fixture");
        bench.put(&text("a", &[]), &opened(dir.path())).unwrap();
        assert!(fs::symlink_metadata(&beside).is_err());
    }

    #[test]
    fn a_place_that_cannot_be_written_is_named() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("file");
        fs::write(&file, "").unwrap();
        let error = ScratchDir::new(&file, 0)
            .put(&text("a", &[]), &opened(dir.path()))
            .unwrap_err();
        assert!(error.to_string().starts_with("cannot write "), "{error}");
        assert_matches!(error, ScratchError::Write { .. });
    }
}
