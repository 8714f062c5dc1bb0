//! Which Python of a tree is known in full, so that no Python needs to run.
//!
//! A table has lines `VERSION NAME HASH`. A line holds from its version until the next line with that name. The hash is
//! that of some files of a tree on which `runner verify` found no difference. `tests/conformance/known_code.py` writes
//! the tables.

use std::path::Path;

use flotilla_messages::hash::hash;
use flotilla_os::ReadRoot;

/// The code that is known of one project.
#[derive(Clone, Copy, Debug)]
pub struct KnownCode {
    /// The lines, sorted by version.
    pub table: &'static str,
    /// The first two numbers of the tree's version; `None` stands for the newest.
    pub version: Option<(u32, u32)>,
}

impl KnownCode {
    /// Whether these files, one after the other, are what the table has under `name`. A missing file counts as empty.
    pub fn has(self, name: &str, root: &ReadRoot, files: &[impl AsRef<Path>]) -> bool {
        self.hash_of(name) == Some(&hash_of_files(root, files))
    }

    /// As [`Self::has`], but the line of any version will do.
    pub fn has_ever(self, name: &str, root: &ReadRoot, files: &[impl AsRef<Path>]) -> bool {
        let end = format!(" {name} {}", hash_of_files(root, files));
        self.table.lines().any(|line| line.ends_with(&end))
    }

    fn hash_of(self, name: &str) -> Option<&'static str> {
        self.table.lines().rev().find_map(|line| {
            let (major, rest) = line.split_once('.')?;
            let (minor, rest) = rest.split_once(' ')?;
            let hash = rest.strip_prefix(name)?.strip_prefix(' ')?;
            let since = (major.parse().ok()?, minor.parse().ok()?);
            self.version.is_none_or(|own| since <= own).then_some(hash)
        })
    }
}

fn hash_of_files(root: &ReadRoot, files: &[impl AsRef<Path>]) -> String {
    let mut code = String::new();
    for file in files {
        code += &root.text(file).unwrap_or_default();
    }
    // Git may check files out with the line ends of Windows.
    format!("{:016x}", hash(&code.replace('\r', "")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_holds_from_its_version_until_the_next_one_of_its_name() {
        let table = "# a. comment\n9.8 a old\n9.8 ab other\n10.1 a new\n";
        let of = |version| KnownCode { table, version }.hash_of("a");
        let versions = [
            Some((9, 7)),
            Some((9, 8)),
            Some((10, 0)),
            Some((10, 1)),
            None,
        ];
        assert_eq!(
            versions.map(of),
            [None, Some("old"), Some("old"), Some("new"), Some("new")]
        );
    }
}
