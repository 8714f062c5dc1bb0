//! Walks a suite's directory to find its test files.

use std::ffi::{OsStr, OsString};
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use flotilla_messages::with_bytes_shown;
use flotilla_os::{PathExt, ReadRoot};

use crate::common::error::ReadError;

/// Rules that determine which of a suite's files are tests.
#[derive(Clone, Debug, Default)]
pub struct WalkRules {
    /// Whether the files in which macOS keeps metadata may be tests, as they are to V8's runner.
    pub includes_metadata: bool,
    /// Extensions of tests, with the dot. If a test exists with several, the first one wins.
    pub extensions: Vec<String>,
    /// Names of files that are not tests, at any depth.
    pub excluded_files: Vec<String>,
    /// Suffixes of file names that are not tests.
    pub excluded_suffixes: Vec<String>,
    /// Names of directories that are not walked, at any depth.
    pub excluded_dirs: Vec<String>,
    /// If not empty, the only top-level directories that contain tests.
    pub top_dirs: Vec<String>,
    /// Names of hidden directories that are walked anyway.
    pub walked_hidden_dirs: Vec<String>,
}

impl WalkRules {
    /// Returns rules that treat every file as a test. The test's name includes the extension.
    pub fn all_files() -> Self {
        Self {
            extensions: vec![String::new()],
            ..Self::default()
        }
    }

    /// Whether directories of this name are walked.
    fn walks(&self, name: &OsStr) -> bool {
        !is_among(name, &self.excluded_dirs)
            && (!name.as_encoded_bytes().starts_with(b".")
                || is_among(name, &self.walked_hidden_dirs))
    }
}

fn is_among(name: &OsStr, names: &[String]) -> bool {
    names.iter().any(|other| name == other.as_str())
}

/// A test file.
pub struct FoundFile<'a> {
    /// The file's path below the walk's root, without the extension, with `/` between components.
    /// Bytes that are not UTF-8 are [escaped](with_bytes_shown).
    pub name: &'a str,
    /// The index of its extension in [`WalkRules::extensions`].
    pub extension: usize,
    /// Whether the path is valid UTF-8.
    pub utf8: bool,
    /// Whether this is a broken symbolic link whose name suggests that it pointed to a directory.
    pub is_broken_dir_link: bool,
}

/// The location of a test file. Packed into a number, it serves as the key of a file-based test.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileKey {
    /// The index of its directory among the suite's test directories.
    pub dir: u8,
    /// The index of its extension in [`WalkRules::extensions`].
    pub extension: u8,
    /// Whether its path is valid UTF-8. If not, the test cannot run.
    pub utf8: bool,
}

impl FileKey {
    /// Packs the key into one number.
    pub fn pack(self) -> u32 {
        u32::from_le_bytes([self.dir, self.extension, self.utf8.into(), 0])
    }

    /// Restores a key from the result of [`Self::pack`].
    pub fn unpack(packed: u32) -> Self {
        let [dir, extension, utf8, _] = packed.to_le_bytes();
        Self {
            dir,
            extension,
            utf8: utf8 != 0,
        }
    }
}

/// Walks a directory in V8's order: each directory's files in byte order, then its subdirectories
/// in byte order.
///
/// Hidden directories are skipped unless `rules` lists them. Symbolic links are followed unless
/// they point to an ancestor, which Python's `os.walk(followlinks=True)` would follow until the
/// path gets too long. A broken link is treated as a file.
///
/// `enter` returns whether a directory, given as a prefix of names (`a/b/`), can contain relevant
/// tests. Messages for the user are added to `warnings`. A root that does not exist contains no
/// tests.
///
/// Returns the prefixes of the linked directories that were walked, and of the broken links that
/// would have been if they were directories.
///
/// # Errors
/// A directory cannot be read or is a broken link, so its tests would be missing.
pub fn walk(
    root: &ReadRoot,
    rules: &WalkRules,
    enter: impl Fn(&str) -> bool,
    mut visit: impl FnMut(FoundFile<'_>),
    warnings: &mut Vec<String>,
) -> Result<Vec<String>, ReadError> {
    let mut links = Vec::new();
    let mut pending = vec![Directory {
        path: root.to_path_buf(),
        prefix: String::new(),
        utf8: true,
        link_parents: Vec::new(),
    }];
    let mut name = String::new();
    while let Some(directory) = pending.pop() {
        let (mut files, mut subdirectories) = match directory.read(root) {
            Ok(entries) => entries,
            // The root is optional, and any other directory must have been removed since its parent
            // was listed.
            Err(e) if e.kind() == ErrorKind::NotFound => continue,
            Err(source) => {
                return Err(ReadError {
                    path: directory.path,
                    source,
                });
            }
        };
        // If only some directories contain tests, files in the root are not tests.
        let top = directory.prefix.is_empty() && !rules.top_dirs.is_empty();
        if top {
            files.retain(|(name, dangles)| *dangles && is_among(name, &rules.top_dirs));
            subdirectories.retain(|(name, _)| is_among(name, &rules.top_dirs));
        }
        // A broken link is treated as a file, because its target's type is unknown. But if its name
        // looks like a directory that could contain selected tests, report an error, since the run
        // would otherwise silently omit all of them.
        for (file, dangles) in &files {
            let text = text_of(file);
            if *dangles && rules.walks(file) {
                let prefix = format!("{}{text}/", directory.prefix);
                if enter(&prefix) {
                    links.push(prefix);
                }
            }
            let is_broken_dir_link = *dangles && !has_extension(&text) && rules.walks(file);
            let Some((stem, extension)) = test_name(&text, rules) else {
                if is_broken_dir_link && enter(&format!("{}{text}/", directory.prefix)) {
                    let source = std::io::Error::other("it is a broken link");
                    return Err(ReadError {
                        path: directory.path.join(file),
                        source,
                    });
                }
                continue;
            };
            // The same test may exist with several extensions. V8's Python runner would list both
            // and run the first one twice.
            let first = rules.extensions[..extension].iter().find(|other| {
                let name = OsString::from(format!("{stem}{other}"));
                files.binary_search_by(|(file, _)| file.cmp(&name)).is_ok()
            });
            if let Some(first) = first {
                let path = directory.path.join(file);
                warnings.push(format!(
                    "skipping {}: {stem}{first} is the same test",
                    path.display()
                ));
                continue;
            }
            name.clear();
            name.push_str(&directory.prefix);
            name.push_str(stem);
            let utf8 = directory.utf8 && file.to_str().is_some();
            visit(FoundFile {
                name: &name,
                extension,
                utf8,
                is_broken_dir_link,
            });
        }
        subdirectories.retain(|(name, _)| rules.walks(name));
        // Push in reverse order, because the last directory pushed is walked next.
        for (name, is_link) in subdirectories.into_iter().rev() {
            let prefix = format!("{}{}/", directory.prefix, text_of(&name));
            if !enter(&prefix) {
                continue;
            }
            let path = directory.path.join(&name);
            // Each directory tracks the links that were followed to reach it. A link forms a cycle
            // if its target contains the parent directory of any of those links.
            let link_parents = if is_link {
                match directory.follow(&path) {
                    Ok(Some(link_parents)) => {
                        links.push(prefix.clone());
                        link_parents
                    }
                    Ok(None) => {
                        log::info!("not following {}: it links to an ancestor", path.display());
                        continue;
                    }
                    Err(source) => return Err(ReadError { path, source }),
                }
            } else {
                directory.link_parents.clone()
            };
            let utf8 = directory.utf8 && name.to_str().is_some();
            pending.push(Directory {
                path,
                prefix,
                utf8,
                link_parents,
            });
        }
    }
    Ok(links)
}

/// Whether a name looks like that of a file: `notes.txt`, but not `v1.2`.
fn has_extension(name: &str) -> bool {
    name.split('.')
        .skip(1)
        .any(|part| part.starts_with(char::is_alphabetic))
}

fn text_of(name: &OsStr) -> std::borrow::Cow<'_, str> {
    with_bytes_shown(name.as_encoded_bytes())
}

/// A directory to walk.
struct Directory {
    path: PathBuf,
    /// The prefix of its tests' names.
    prefix: String,
    utf8: bool,
    /// The real paths of the parent directories of the symbolic links that were followed to reach
    /// this directory.
    link_parents: Vec<PathBuf>,
}

/// A directory's files, each with whether it is a broken link, and its subdirectories, each with
/// whether it is a symbolic link. Both are in byte order.
type Entries = (Vec<(OsString, bool)>, Vec<(OsString, bool)>);

impl Directory {
    fn read(&self, root: &ReadRoot) -> std::io::Result<Entries> {
        let mut files = Vec::new();
        let mut subdirectories = Vec::new();
        for entry in root.list(&self.path)? {
            let entry = entry?;
            // The directory entry includes the file type, so only links need another system call.
            let kind = entry.file_type()?;
            if !kind.is_symlink() {
                let entries = if kind.is_dir() {
                    &mut subdirectories
                } else {
                    &mut files
                };
                entries.push((entry.file_name(), false));
                continue;
            }
            match fs::metadata(self.path.join(entry.file_name())) {
                Ok(target) if target.is_dir() => subdirectories.push((entry.file_name(), true)),
                Ok(_) => files.push((entry.file_name(), false)),
                // The target may be a directory. Treat it as one, so that the walk fails if it
                // could contain selected tests.
                Err(error) if error.kind() == ErrorKind::PermissionDenied => {
                    subdirectories.push((entry.file_name(), true));
                }
                Err(_) => files.push((entry.file_name(), true)),
            }
        }
        files.sort_unstable();
        subdirectories.sort_unstable();
        Ok((files, subdirectories))
    }

    /// Returns the [`Self::link_parents`] for the target of the link at `path`, or `None` if
    /// following it would form a cycle.
    ///
    /// # Errors
    /// The target cannot be resolved.
    fn follow(&self, path: &Path) -> std::io::Result<Option<Vec<PathBuf>>> {
        let target = path.real_path()?;
        let mut link_parents = self.link_parents.clone();
        link_parents.push(self.path.real_path()?);
        let is_cycle = link_parents.iter().any(|from| from.starts_with(&target));
        Ok((!is_cycle).then_some(link_parents))
    }
}

/// Returns a test file's name without its extension, and the index of the extension. Returns `None`
/// if the file is not a test.
fn test_name<'a>(file: &'a str, rules: &WalkRules) -> Option<(&'a str, usize)> {
    let found = rules
        .extensions
        .iter()
        .enumerate()
        .find_map(|(i, extension)| file.strip_suffix(extension.as_str()).map(|stem| (stem, i)))?;
    let is_metadata = file == ".DS_Store" || file.starts_with("._");
    let excluded = (is_metadata && !rules.includes_metadata)
        || rules.excluded_files.iter().any(|excluded| excluded == file)
        || rules
            .excluded_suffixes
            .iter()
            .any(|suffix| file.ends_with(suffix.as_str()));
    (!excluded).then_some(found)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::common::for_tests::tree;

    fn rules() -> WalkRules {
        WalkRules {
            extensions: vec![".js".into(), ".mjs".into()],
            ..WalkRules::default()
        }
    }

    fn names(root: &Path, enter: impl Fn(&str) -> bool) -> (Vec<String>, Vec<String>) {
        let mut names = Vec::new();
        let mut warnings = Vec::new();
        walk(
            &root.into(),
            &rules(),
            enter,
            |file| names.push(file.name.to_string()),
            &mut warnings,
        )
        .unwrap();
        (names, warnings)
    }

    #[test]
    fn files_come_before_subdirectories_both_in_byte_order() {
        let root = tree(&[
            "b.js",
            "Z.mjs",
            "a/z.js",
            "a/b/c.js",
            "a-b.js",
            "c.txt",
            "d/e.js",
            "a/.x.js",
            ".git/a.js",
        ]);
        assert_eq!(
            names(root.path(), |_| true).0,
            ["Z", "a-b", "b", "a/.x", "a/z", "a/b/c", "d/e"]
        );
        assert_eq!(
            names(root.path(), |dir| dir.starts_with("a/"))
                .0
                .last()
                .unwrap(),
            "a/b/c"
        );
    }

    #[test]
    fn of_two_tests_of_one_name_the_first_extension_wins() {
        let root = tree(&["a.js", "a.k.js", "a.mjs"]);
        let (names, warnings) = names(root.path(), |_| true);
        assert_eq!(names, ["a", "a.k"]);
        assert!(
            warnings[0].ends_with("a.mjs: a.js is the same test"),
            "{warnings:?}"
        );
    }

    #[test]
    fn a_missing_root_holds_no_tests() {
        assert_eq!(
            names(Path::new("/nonexistent/x"), |_| true),
            (vec![], vec![])
        );
    }

    #[test]
    fn keys_come_apart_as_they_were_packed() {
        for key in [
            FileKey {
                dir: 0,
                extension: 0,
                utf8: true,
            },
            FileKey {
                dir: 255,
                extension: 1,
                utf8: false,
            },
            FileKey {
                dir: 1,
                extension: 255,
                utf8: true,
            },
        ] {
            assert_eq!(FileKey::unpack(key.pack()), key);
        }
    }

    #[cfg(unix)]
    #[test]
    fn links_are_followed_but_not_round_and_round() {
        use std::os::unix::fs::symlink;
        let root = tree(&["x/a.js", "y/b.js", "z/c.js"]);
        symlink("../y", root.path().join("x/to_y")).unwrap();
        symlink("../x", root.path().join("y/to_x")).unwrap();
        symlink("..", root.path().join("z/up")).unwrap();
        symlink("nowhere", root.path().join("broken.js")).unwrap();
        let (names, warnings) = names(root.path(), |_| true);
        assert_eq!(
            names,
            ["broken", "x/a", "x/to_y/b", "y/b", "y/to_x/a", "z/c"]
        );
        assert_eq!(warnings, [""; 0]);
    }

    #[cfg(unix)]
    #[test]
    fn names_that_are_not_utf8_are_found_and_shown() {
        use std::os::unix::ffi::OsStringExt;
        let root = tree(&["a.js"]);
        for odd in [b"b\xfe.js", b"b\xff.js"] {
            if fs::write(root.path().join(OsString::from_vec(odd.to_vec())), "").is_err() {
                return; // This file system refuses such names.
            }
        }
        let mut found = Vec::new();
        let visit = |file: FoundFile<'_>| found.push((file.name.to_string(), file.utf8));
        walk(&root.path().into(), &rules(), |_| true, visit, &mut vec![]).unwrap();
        let expected = [("a", true), ("b\\xfe", false), ("b\\xff", false)];
        assert_eq!(found, expected.map(|(name, utf8)| (name.to_string(), utf8)));
    }

    #[test]
    fn what_cannot_be_listed_is_an_error_and_not_an_empty_directory() {
        let root = tree(&["a.js"]);
        let walked = walk(
            &root.path().join("a.js").into(),
            &rules(),
            |_| true,
            |_| (),
            &mut vec![],
        );
        assert!(
            walked
                .unwrap_err()
                .to_string()
                .contains("/a.js: Not a directory")
        );
    }
}
