//! Recipes for files that are generated where a test runs, from a harness, directives and the
//! test's source.
//!
//! A recipe lists files of the tree and the text between them; the executor reads and joins them. A
//! peer therefore needs only the files of the tree, and no machine has to keep a combined copy of
//! every test.

use std::borrow::Cow;
use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::system::OperatingSystem;

/// How to generate one file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileRecipe {
    /// The file's parts, in order, concatenated without separators.
    pub parts: Vec<RecipePart>,
    /// The parts of the harness file at [`harness_path`], which the shell loads first. May be
    /// empty; `None` means there is no such file. Using a separate file stops the test's directives
    /// from applying to the harness.
    pub harness: Option<Vec<RecipePart>>,
    /// Files that the test imports, which must be placed next to the generated file under their
    /// original names. Paths are relative to the root.
    pub beside: Vec<String>,
}

/// A part of a file.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum RecipePart {
    /// Literal text.
    Text(String),
    /// The bytes of a file below the root.
    File(String),
    /// The bytes of a file below the root, escaped for a double-quoted JavaScript string.
    QuotedFile(String),
    /// The absolute path of a file below the root on the machine that runs the test, escaped for a
    /// double-quoted JavaScript string.
    QuotedPath(String),
}

/// An error reading one of a recipe's files. The caller is expected to add that the test cannot be
/// assembled.
#[derive(Debug, thiserror::Error)]
#[error("cannot read {}: {source}", .path.display())]
pub struct RecipeError {
    /// The path of the file.
    pub path: PathBuf,
    /// The error when reading it.
    pub source: io::Error,
}

impl FileRecipe {
    /// The parts of the file and of its harness file.
    pub fn all_parts(&self) -> impl Iterator<Item = &RecipePart> {
        self.parts.iter().chain(self.harness.iter().flatten())
    }

    /// The bytes of the file and of its harness file on a machine with this root. `read` reads
    /// files.
    ///
    /// # Errors
    /// The first file that cannot be read.
    pub fn assemble(
        &self,
        root: &Path,
        mut read: impl FnMut(&Path) -> io::Result<Vec<u8>>,
    ) -> Result<GeneratedFiles, RecipeError> {
        let harness = self
            .harness
            .as_deref()
            .map(|parts| join(parts, root, &mut read))
            .transpose()?;
        Ok(GeneratedFiles {
            file: join(&self.parts, root, &mut read)?,
            harness,
        })
    }

    /// Maps a line of the generated file (or of its harness file, with `in_harness`) back to a file
    /// and line in the tree. Lines are 1-based. Returns `None` if the line is literal text from the
    /// recipe, or if a file cannot be read.
    pub fn origin(
        &self,
        in_harness: bool,
        line: usize,
        root: &Path,
        read: impl Fn(&Path) -> io::Result<Vec<u8>>,
    ) -> Option<(&str, usize)> {
        let count_newlines = |bytes: &[u8]| bytes.iter().filter(|byte| **byte == b'\n').count();
        let parts = if in_harness {
            self.harness.as_deref()?
        } else {
            &self.parts
        };
        // `first` is the line of the assembled file on which the next part begins. Quoted parts
        // have their line ends escaped, so they add no lines.
        let mut first = 1;
        for part in parts {
            let lines = match part {
                RecipePart::Text(text) => count_newlines(text.as_bytes()),
                RecipePart::File(path) => {
                    // Best-effort: if the file cannot be read, the caller shows the unmapped line.
                    let bytes = read(&root.join(path)).ok()?;
                    let lines = count_newlines(&bytes);
                    let last = first + lines - usize::from(bytes.ends_with(b"\n"));
                    if !bytes.is_empty() && (first..=last).contains(&line) {
                        return Some((path, line - first + 1));
                    }
                    lines
                }
                RecipePart::QuotedFile(_) | RecipePart::QuotedPath(_) => 0,
            };
            first += lines;
        }
        None
    }

    /// Returns the last file that the parts reference, which is the test itself.
    pub fn test_file(&self) -> Option<&str> {
        self.parts.iter().rev().find_map(|part| match part {
            RecipePart::File(path)
            | RecipePart::QuotedFile(path)
            | RecipePart::QuotedPath(path) => Some(path.as_str()),
            RecipePart::Text(_) => None,
        })
    }
}

/// The files made by a recipe.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GeneratedFiles {
    /// The file's bytes.
    pub file: Vec<u8>,
    /// The bytes of the harness file, which is read first.
    pub harness: Option<Vec<u8>>,
}

/// The path of the harness file for the test file at `path`: in the same directory.
pub fn harness_path(path: &Path) -> PathBuf {
    path.with_extension("harness.js")
}

fn join(
    parts: &[RecipePart],
    root: &Path,
    read: &mut impl FnMut(&Path) -> io::Result<Vec<u8>>,
) -> Result<Vec<u8>, RecipeError> {
    let mut bytes = Vec::with_capacity(8 << 10);
    for part in parts {
        let mut file = |path: &String| {
            let path = root.join(path);
            read(&path).map_err(|source| RecipeError { path, source })
        };
        match part {
            RecipePart::Text(text) => bytes.extend_from_slice(text.as_bytes()),
            RecipePart::File(path) => bytes.append(&mut file(path)?),
            RecipePart::QuotedFile(path) => {
                bytes.extend_from_slice(&escape_js_string(&file(path)?));
            }
            RecipePart::QuotedPath(path) => {
                bytes.extend_from_slice(&escape_js_string(
                    OperatingSystem::slashed_path(&root.join(path))
                        .as_os_str()
                        .as_encoded_bytes(),
                ));
            }
        }
    }
    Ok(bytes)
}

/// Escapes bytes for a double-quoted JavaScript string. Bytes that are not UTF-8 are unchanged, so
/// an engine reads them as it would in a file. U+2028 and U+2029 are escaped because they end lines
/// in string literals of old engines.
pub fn escape_js_string(bytes: &[u8]) -> Cow<'_, [u8]> {
    let special = |&b: &u8| b < 0x20 || b == b'"' || b == b'\\' || b == 0xe2;
    if !bytes.iter().any(special) {
        return Cow::Borrowed(bytes);
    }
    let mut out = Vec::with_capacity(bytes.len() + bytes.len() / 8 + 16);
    let mut rest = bytes;
    while let Some(at) = rest.iter().position(special) {
        out.extend_from_slice(&rest[..at]);
        let byte = rest[at];
        rest = &rest[at + 1..];
        match byte {
            b'\n' => out.extend_from_slice(b"\\n"),
            b'\r' => out.extend_from_slice(b"\\r"),
            b'"' => out.extend_from_slice(b"\\\""),
            b'\\' => out.extend_from_slice(b"\\\\"),
            0..0x20 => out.extend_from_slice(format!("\\x{byte:02x}").as_bytes()),
            0xe2 if rest.starts_with(b"\x80\xa8") => {
                out.extend_from_slice(b"\\u2028");
                rest = &rest[2..];
            }
            0xe2 if rest.starts_with(b"\x80\xa9") => {
                out.extend_from_slice(b"\\u2029");
                rest = &rest[2..];
            }
            byte => out.push(byte),
        }
    }
    out.extend_from_slice(rest);
    Cow::Owned(out)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn parts_are_joined_without_anything_between_them() {
        let recipe = FileRecipe {
            parts: vec![
                RecipePart::Text("run(\"".into()),
                RecipePart::QuotedFile("a.js".into()),
                RecipePart::Text("\", \"".into()),
                RecipePart::QuotedPath("t\"/a.js".into()),
                RecipePart::Text("\");".into()),
                RecipePart::File("b.js".into()),
            ],
            ..FileRecipe::default()
        };
        let read = |path: &Path| Ok(format!("\"{}\"\n", path.display()).into_bytes());
        let assembled = recipe.assemble(Path::new("/r"), read).unwrap();
        assert_eq!(
            String::from_utf8(assembled.file).unwrap(),
            "run(\"\\\"/r/a.js\\\"\\n\", \"/r/t\\\"/a.js\");\"/r/b.js\"\n"
        );
        assert_eq!(assembled.harness, None);
    }

    #[test]
    fn lines_are_found_in_the_files_that_they_come_from() {
        let file = |path: &str| RecipePart::File(path.into());
        let recipe = FileRecipe {
            parts: vec![
                RecipePart::Text("'use strict';\n".into()),
                file("empty.js"),
                file("a.js"),
            ],
            harness: Some(vec![
                RecipePart::Text("x".into()),
                file("h.js"),
                RecipePart::Text("\n".into()),
                file("i.js"),
            ]),
            beside: Vec::new(),
        };
        let read = |path: &Path| match path.to_str() {
            Some("/r/i.js") => Err(io::ErrorKind::NotFound.into()),
            Some("/r/empty.js") => Ok(Vec::new()),
            _ => Ok(b"one\ntwo\n".to_vec()),
        };
        let origin = |in_harness, line| recipe.origin(in_harness, line, Path::new("/r"), read);
        assert_eq!(
            [1, 2, 3, 4].map(|line| origin(false, line)),
            [None, Some(("a.js", 1)), Some(("a.js", 2)), None]
        );
        assert_eq!(
            [1, 2, 3].map(|line| origin(true, line)),
            [Some(("h.js", 1)), Some(("h.js", 2)), None]
        );
        assert_eq!(recipe.test_file(), Some("a.js"));
    }

    #[test]
    fn what_is_read_before_a_file_is_a_file_of_its_own() {
        let recipe = FileRecipe {
            parts: vec![RecipePart::Text("test".into())],
            harness: Some(vec![RecipePart::Text("harness".into())]),
            beside: Vec::new(),
        };
        let assembled = recipe
            .assemble(Path::new("/r"), |_| Ok(Vec::new()))
            .unwrap();
        let expected = GeneratedFiles {
            file: b"test".to_vec(),
            harness: Some(b"harness".to_vec()),
        };
        assert_eq!(assembled, expected);
        assert_eq!(
            harness_path(Path::new("/d/a.strict.js")),
            Path::new("/d/a.strict.harness.js")
        );
    }

    #[test]
    fn a_missing_file_is_named() {
        let recipe = FileRecipe {
            parts: vec![RecipePart::File("a.js".into())],
            ..FileRecipe::default()
        };
        let error = recipe
            .assemble(Path::new("/r"), |_| Err(io::ErrorKind::NotFound.into()))
            .unwrap_err();
        assert!(
            error.to_string().starts_with("cannot read /r/a.js: "),
            "{error}"
        );
    }

    #[test]
    fn line_separators_are_escaped_and_other_bytes_stay() {
        assert_eq!(
            &*escape_js_string("a\u{2028}b\u{2029}\u{2026}".as_bytes()),
            "a\\u2028b\\u2029\u{2026}".as_bytes()
        );
        assert_eq!(&*escape_js_string(b"\xff\xe2"), b"\xff\xe2");
        assert_eq!(&*escape_js_string(b"\0\t\r\n"), b"\\x00\\x09\\r\\n");
    }

    proptest! {
        /// JSON's escapes are a subset of JavaScript's, except for `\xNN`.
        #[test]
        fn what_is_quoted_is_read_back(text in any::<String>()) {
            let escaped = String::from_utf8(escape_js_string(text.as_bytes()).into_owned()).unwrap();
            let json = escaped.replace("\\\\", "\0").replace("\\x", "\\u00").replace('\0', "\\\\");
            let back: String = serde_json::from_str(&format!("\"{json}\"")).unwrap();
            prop_assert_eq!(back, text);
        }
    }
}
