//! Detects a tree's V8 version and the rules that it follows.

use std::fmt;

use flotilla_os::ReadRoot;

use super::v9_2::V9_2;
use super::v9_3::{NEWEST_NUMBERED, NEWEST_NUMBERED_DIALECT};
use super::{V8Dialect, classic, unknown, v6_6, v9_2, v9_3};
use crate::common::error::OpenError;

/// The rules for a tree, and its version if that is known.
#[derive(Clone, Debug)]
pub struct DetectedV8Dialect {
    /// The rules.
    pub dialect: V8Dialect,
    /// The tree's version, if it defines one.
    pub version: Option<V8Version>,
    /// Whether the tree is newer than [`NEWEST_NUMBERED`], so that its rules are read from its
    /// runner rather than chosen by version. If so, its tables are evaluated with Python, and
    /// unrecognized code is recorded in `warnings` instead of causing an error.
    pub newer: bool,
    /// Whether the version had to be assumed, because the tree has neither a runner nor a version
    /// header.
    pub assumed: bool,
    /// A message, with the file, for each rule that was not found in the runner of a newer tree.
    pub warnings: Vec<String>,
}

impl DetectedV8Dialect {
    /// Uses a dialect's rules for a tree that does not define its version.
    pub fn new(dialect: &V8Dialect) -> Self {
        Self {
            dialect: *dialect,
            version: None,
            newer: false,
            assumed: false,
            warnings: Vec::new(),
        }
    }

    fn from_newer_runner(root: &ReadRoot, version: Option<V8Version>) -> Self {
        let (dialect, warnings) = unknown::rules(root);
        Self {
            dialect,
            version,
            newer: true,
            assumed: false,
            warnings,
        }
    }

    /// Whether the tree's upstream runner needs Python 2.
    pub fn needs_python2(&self) -> bool {
        self.version
            .is_some_and(|version| version < V8Version::new(9, 8))
    }
}

/// Formats as `V8 9.2`, followed by the tree's version in parentheses if it differs.
impl fmt::Display for DetectedV8Dialect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = self.dialect.name;
        match self.version {
            Some(version) if !name.ends_with(&format!(" {version}")) => {
                write!(f, "{name} (for {version})")
            }
            _ => f.write_str(name),
        }
    }
}

/// Returns the rules for a tree. `config` is the content of its build's `v8_build_config.json`, if
/// it has a build.
///
/// - A runner without test processors implies classic rules, regardless of the version.
/// - Otherwise the version in `include/v8-version.h` is used, if the file defines one.
/// - Otherwise the version is inferred from the files of the upstream runner, if there is one.
/// - Otherwise it is inferred from the key names in `config`. Without a build, the rules of V8 13.8
///   apply.
///
/// # Errors
/// The tree is older than V8 5.0.
pub fn detect(root: &ReadRoot, config: Option<&[u8]>) -> Result<DetectedV8Dialect, OpenError> {
    let header = root.text("include/v8-version.h").unwrap_or_default();
    let version = V8Version::defined_in(&header);
    let is_too_old = match version {
        Some(version) => version.major < 5,
        // Before V8 4.2, the version was defined here.
        None => root
            .text("src/version.cc")
            .is_some_and(|text| text.contains("#define MAJOR_VERSION")),
    };
    if is_too_old {
        return Err(OpenError::V8TooOld);
    }
    Ok(detect_rules(root, version, config))
}

fn detect_rules(
    root: &ReadRoot,
    version: Option<V8Version>,
    config: Option<&[u8]>,
) -> DetectedV8Dialect {
    let runner = root.join("tools/testrunner");
    if runner.join("local/execution.py").is_file() && !runner.join("testproc").is_dir() {
        let dialect = version
            .and_then(|version| classic_rules(root, version))
            .unwrap_or(&classic::V5_4);
        return DetectedV8Dialect {
            version,
            ..DetectedV8Dialect::new(dialect)
        };
    }
    if let Some(version) = version {
        if version > NEWEST_NUMBERED {
            return DetectedV8Dialect::from_newer_runner(root, Some(version));
        }
        let version_lists = [v6_6::VERSIONS, v9_2::VERSIONS, v9_3::VERSIONS];
        let dialect =
            DialectSinceVersion::find(version_lists, version).unwrap_or(&NEWEST_NUMBERED_DIALECT);
        return DetectedV8Dialect {
            version: Some(version),
            ..DetectedV8Dialect::new(dialect)
        };
    }
    let contains = |file: &str, word: &str| {
        root.text(runner.join(file))
            .is_some_and(|text| text.contains(word))
    };
    if !runner.is_dir() {
        return DetectedV8Dialect {
            assumed: true,
            ..DetectedV8Dialect::new(by_keys(config))
        };
    }
    if contains("local/variants.py", "def negate_flag") {
        return DetectedV8Dialect::from_newer_runner(root, None);
    }
    DetectedV8Dialect::new(if contains("build_config.py", "ensure_vars") {
        &NEWEST_NUMBERED_DIALECT
    } else if contains("local/variants.py", "INCOMPATIBLE_FLAGS_PER_VARIANT") {
        &V9_2
    } else if contains("standard_runner.py", "EXTRA_DEFAULT_FLAGS") {
        &v6_6::V8_0
    } else {
        &v6_6::V6_9
    })
}

/// Returns the rules for a runner without test processors. Twice, they changed a month into a
/// version, in a commit that also added a file.
fn classic_rules(root: &ReadRoot, version: V8Version) -> Option<&'static V8Dialect> {
    let lacks = |file| !root.join(file).is_file();
    match (version.major, version.minor) {
        (5, 1) if lacks("test/intl/regexp-prepare.js") => Some(&classic::V5_0),
        (5, 4) if lacks("tools/testrunner/local/variants.py") => Some(&classic::V5_1),
        _ => DialectSinceVersion::find([classic::VERSIONS], version),
    }
}

/// Infers the rules from a build's key names, which until V8 11.4 are GN's.
fn by_keys(config: Option<&[u8]>) -> &'static V8Dialect {
    let named_by_gn = |config: &[u8]| {
        let keys: Option<serde_json::Map<String, serde_json::Value>> =
            serde_json::from_slice(config).ok();
        keys.is_some_and(|keys| keys.contains_key("v8_target_cpu") && !keys.contains_key("arch"))
    };
    if config.is_some_and(named_by_gn) {
        &V9_2
    } else {
        &NEWEST_NUMBERED_DIALECT
    }
}

/// A V8 version, as major and minor number. Rules do not change between patch versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct V8Version {
    /// The major version.
    pub major: u32,
    /// The minor version.
    pub minor: u32,
}

impl V8Version {
    /// Creates the version `MAJOR.MINOR`.
    pub const fn new(major: u32, minor: u32) -> Self {
        Self { major, minor }
    }

    /// Reads the version from the text of `include/v8-version.h`.
    /// `None` if it defines no version.
    pub fn defined_in(header: &str) -> Option<Self> {
        let number = |name: &str| {
            header.lines().find_map(|line| {
                let mut words = line.split_whitespace();
                (words.next() == Some("#define") && words.next() == Some(name))
                    .then(|| words.next()?.parse().ok())
                    .flatten()
            })
        };
        Some(Self {
            major: number("V8_MAJOR_VERSION")?,
            minor: number("V8_MINOR_VERSION")?,
        })
    }
}

/// Formats the version as `13.8`.
impl fmt::Display for V8Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.major, self.minor)
    }
}

/// Rules that apply from this version until the version of the next entry.
#[derive(Clone, Copy, Debug)]
pub struct DialectSinceVersion(pub V8Version, pub &'static V8Dialect);

impl DialectSinceVersion {
    /// Creates an entry for rules that start at version `major.minor`.
    pub const fn new(major: u32, minor: u32, dialect: &'static V8Dialect) -> Self {
        Self(V8Version::new(major, minor), dialect)
    }

    /// Returns the rules of the last entry at or before `version`, or of the first entry if the
    /// version predates all of them. Returns `None` if there are no entries.
    pub fn find<'a>(
        version_lists: impl IntoIterator<Item = &'a [Self]>,
        version: V8Version,
    ) -> Option<&'static V8Dialect> {
        let mut entries = version_lists.into_iter().flatten();
        let first = entries.next()?;
        let found = entries
            .take_while(|Self(since, _)| *since <= version)
            .last()
            .unwrap_or(first);
        Some(found.1)
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::classic::{V5_0, V5_1, V5_4, V6_0, V6_5};
    use super::v6_6::{V6_6, V6_9, V7_3, V7_9, V8_0, V8_5, V8_9};
    use super::*;

    fn detected(files: &[(&str, &str)], config: Option<&str>) -> DetectedV8Dialect {
        let root = tempfile::tempdir().unwrap();
        for (name, text) in files {
            let path = root.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        detect(&root.path().into(), config.map(str::as_bytes)).unwrap()
    }

    fn tree(files: &[(&str, &str)]) -> &'static str {
        detected(files, None).dialect.name
    }

    fn header(major: u32, minor: u32) -> String {
        format!("// x\n#define V8_MAJOR_VERSION {major}\n#define V8_MINOR_VERSION {minor}\n")
    }

    #[test]
    fn the_version_header_decides() {
        for (major, minor, name) in [
            (6, 8, V6_6.name),
            (7, 0, V6_9.name),
            (7, 3, V7_3.name),
            (7, 9, V7_9.name),
            (8, 4, V8_0.name),
            (8, 6, V8_5.name),
            (9, 0, V8_9.name),
            (9, 2, V9_2.name),
            (9, 4, "V8 9.3"),
            (10, 0, "V8 9.9"),
            (11, 5, "V8 11.5"),
            (12, 5, "V8 12.3"),
            (13, 8, "V8 13.8"),
        ] {
            let found = detected(&[("include/v8-version.h", &header(major, minor))], None);
            assert_eq!(found.dialect.name, name, "{major}.{minor}");
            assert_eq!(found.version, Some(V8Version::new(major, minor)));
            assert!(!found.newer && !found.assumed);
        }
    }

    #[test]
    fn eras_follow_one_another_without_a_gap() {
        let all = [v6_6::VERSIONS, v9_2::VERSIONS, v9_3::VERSIONS].concat();
        for table in [all.as_slice(), classic::VERSIONS] {
            assert!(table.array_windows().all(|[a, b]| a.0 < b.0));
        }
        for DialectSinceVersion(version, dialect) in all {
            assert!(dialect.name.starts_with("V8 "), "{version}");
        }
    }

    #[test]
    fn the_rules_of_a_tree_after_the_numbered_ones_come_from_its_runner() {
        let of = |major, minor| detected(&[("include/v8-version.h", &header(major, minor))], None);
        assert!(!of(13, 8).newer && of(13, 9).newer && of(40, 0).newer);
    }

    #[test]
    fn a_runner_without_test_processors_is_classic() {
        let execution = ("tools/testrunner/local/execution.py", "");
        assert_eq!(
            tree(&[execution, ("include/v8-version.h", &header(5, 9))]),
            V5_4.name
        );
        assert_eq!(
            tree(&[execution, ("tools/testrunner/testproc/base.py", "")]),
            V6_9.name
        );
        for (major, minor, name) in [
            (5, 0, V5_0.name),
            (5, 1, V5_0.name),
            (5, 2, V5_1.name),
            (5, 4, V5_1.name),
            (5, 5, V5_4.name),
            (6, 3, V6_0.name),
            (6, 5, V6_5.name),
        ] {
            let header = header(major, minor);
            assert_eq!(
                tree(&[execution, ("include/v8-version.h", &header)]),
                name,
                "{major}.{minor}"
            );
        }
    }

    #[test]
    fn without_a_header_the_runner_shows_its_age() {
        let variants = "tools/testrunner/local/variants.py";
        let runner = "tools/testrunner/standard_runner.py";
        let build_config = (
            "tools/testrunner/build_config.py",
            "def ensure_vars(self, build_vars): pass",
        );
        assert_eq!(tree(&[build_config]), NEWEST_NUMBERED_DIALECT.name);
        assert!(
            detected(
                &[build_config, (variants, "def negate_flag(flag): pass")],
                None
            )
            .newer
        );
        assert_eq!(
            tree(&[(variants, "INCOMPATIBLE_FLAGS_PER_VARIANT = {}")]),
            V9_2.name
        );
        assert_eq!(
            tree(&[(variants, "A = 1"), (runner, "EXTRA_DEFAULT_FLAGS = []")]),
            V8_0.name
        );
        assert_eq!(tree(&[(variants, "A = 1"), (runner, "A = 1")]), V6_9.name);
    }

    #[test]
    fn without_a_runner_the_build_shows_its_age() {
        let name = |config| {
            let found = detected(&[], config);
            assert!(found.assumed);
            found.dialect.name
        };
        assert_eq!(name(None), NEWEST_NUMBERED_DIALECT.name);
        assert_eq!(
            name(Some("{\"arch\": \"x64\", \"v8_target_cpu\": \"x64\"}")),
            NEWEST_NUMBERED_DIALECT.name
        );
        assert_eq!(name(Some("{\"v8_target_cpu\": \"x64\"}")), V9_2.name);
        assert_eq!(name(Some("{")), NEWEST_NUMBERED_DIALECT.name);
    }

    #[test]
    fn the_latest_entry_that_is_not_later_counts() {
        const ERAS: [&[DialectSinceVersion]; 2] = [
            &[
                DialectSinceVersion::new(7, 0, &V6_9),
                DialectSinceVersion::new(8, 4, &V8_0),
            ],
            &[DialectSinceVersion::new(9, 2, &V9_2)],
        ];
        let found = |major, minor| {
            DialectSinceVersion::find(ERAS, V8Version::new(major, minor)).map(|found| found.name)
        };
        assert_eq!(found(6, 9), Some(V6_9.name), "earlier than all");
        assert_eq!(found(8, 3), Some(V6_9.name));
        assert_eq!(found(8, 4), Some(V8_0.name));
        assert_eq!(found(9, 1), Some(V8_0.name));
        assert_eq!(found(13, 8), Some(V9_2.name));
        assert!(DialectSinceVersion::find([], V8Version::new(9, 2)).is_none());
    }

    #[test]
    fn the_header_defines_a_version() {
        let v8 = "// x\n#define V8_MAJOR_VERSION 13\n#define V8_MINOR_VERSION 8\n#define V8_BUILD_NUMBER 1\n";
        assert_eq!(V8Version::defined_in(v8), Some(V8Version::new(13, 8)));
        assert_eq!(V8Version::defined_in("#define V8_MAJOR_VERSION 13\n"), None);
    }
}
