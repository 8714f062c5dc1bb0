//! Finds the tests of a custom suite.

use std::collections::HashMap;
use std::ffi::OsString;
use std::path::Path;

use flotilla_messages::{Arg, shell_words};

use super::config::{Config, CustomKind};
use super::loader::{CustomOpening, FILE};
use super::template::{Hole, SuitePlaces, Template, Values, no_value_message};
use crate::expectations::{Entry, EntryFile, Naming, Outcomes};
use crate::files::binary;
use crate::files::binary::ListedBy;
use crate::files::walk::{FoundFile, WalkRules, walk};
use crate::kind::Source;
use crate::kit::error::{ListError, OpenError};
use crate::kit::place::Place;

/// Inputs for finding the tests of a suite.
pub struct TestListing<'a> {
    /// The suite that is being opened.
    pub opening: &'a CustomOpening<'a>,
    /// The suite's `suite.toml`.
    pub config: &'a Config,
    /// The values of placeholders.
    pub places: &'a SuitePlaces,
    /// The directory of the tests.
    pub test_dir: &'a Place,
}

/// The tests of a suite, and what else was found while listing them.
#[derive(Default)]
pub struct FoundTests {
    /// The tests themselves.
    pub listed: Vec<CustomTest>,
    /// In GoogleTest suites: entries that skip the tests whose names disable them.
    pub disabled: Option<EntryFile>,
    /// Warnings for the user.
    pub warnings: Vec<String>,
}

impl TestListing<'_> {
    /// Returns the tests. A suite without tests is an error, because the user requested tests that are missing.
    ///
    /// # Errors
    /// A program that fails to list its tests, two tests of the same name, or no tests at all.
    pub fn find(&self, refuse: &dyn Fn(String) -> OpenError) -> Result<FoundTests, OpenError> {
        match &self.config.kind {
            CustomKind::Files { .. } => self.files(refuse),
            CustomKind::GoogleTest { program } => {
                // The binary is the program under test: if `--command-prefix` runs it elsewhere, it is also listed
                // there. A `list` command only provides names, so it runs here.
                let mut command: Vec<OsString> =
                    self.opening.run.prefix.iter().map(OsString::from).collect();
                command.extend(self.words(program, refuse)?);
                command.push("--gtest_list_tests".into());
                let mut names = self.ask(command, binary::google_tests)?;
                names.sort_unstable();
                let mut found = named(names, refuse)?;
                let path = self
                    .places
                    .program
                    .as_ref()
                    .map(Arg::relative)
                    .unwrap_or_default();
                let mut disabled =
                    EntryFile::new(Path::new(&path), Naming::Within(self.opening.name.into()));
                disabled.literal = true;
                let names = found
                    .listed
                    .iter()
                    .map(|test| test.name.as_str())
                    .filter(|name| is_disabled(name));
                disabled.entries = names
                    .map(|name| Entry {
                        reason: Some("disabled by its name".into()),
                        ..Entry::new(name, 0, Outcomes::SKIP)
                    })
                    .collect();
                found.disabled = Some(disabled);
                Ok(found)
            }
            CustomKind::List { list } => {
                let command = self.words(list, refuse)?;
                named(self.ask(command, binary::lines)?, refuse)
            }
        }
    }

    /// Returns the words of a listing command. Its program is found like the program of a test.
    fn words(
        &self,
        template: &Template,
        refuse: &dyn Fn(String) -> OpenError,
    ) -> Result<Vec<OsString>, OpenError> {
        let (first, rest) = template.clone().split_first();
        let nothing = |hole| refuse(no_value_message(hole));
        let program = match self.opening.program(&first, self.places).map_err(nothing)? {
            flotilla_messages::Program::Shell(path) => path,
            flotilla_messages::Program::Builtin => return Err(nothing(Hole::Shell)),
        };
        let rest = rest.fill(self.places).map_err(nothing)?;
        let root = self.places.root();
        Ok(std::iter::once(&program)
            .chain(&rest)
            .map(|arg| arg.resolve(root))
            .collect())
    }

    /// Runs a command and returns the names that it prints, as extracted by `read`.
    fn ask(
        &self,
        argv: Vec<OsString>,
        read: impl FnOnce(&[u8]) -> Result<Vec<String>, ListError>,
    ) -> Result<Vec<String>, OpenError> {
        let Config { env, unset_env, .. } = self.config;
        let command = shell_words::command_in(self.places.root(), env, unset_env, &argv);
        let asked = ListedBy {
            argv,
            env: env.clone(),
            unset: unset_env.clone(),
        };
        asked
            .names(&self.opening.run.options.listings, read)
            .map_err(|source| OpenError::ListCommand {
                suite: self.opening.name.into(),
                command: String::from_utf8_lossy(&command).into_owned(),
                source,
            })
    }

    fn files(&self, refuse: &dyn Fn(String) -> OpenError) -> Result<FoundTests, OpenError> {
        let CustomKind::Files {
            include,
            exclude,
            keep_extensions,
        } = &self.config.kind
        else {
            return Ok(FoundTests::default());
        };
        let mut found = FoundTests::default();
        let own = [
            FILE.to_owned(),
            format!("{}.status", self.opening.name),
            format!("{}.expect.toml", self.opening.name),
        ];
        let is_suites = self.test_dir.path() == self.opening.dir.path();
        let mut seen: HashMap<String, String> = HashMap::new();
        let mut twice = None;
        let mut unnamed = None;
        let mut dangling = None;
        let visit = |file: FoundFile<'_>| {
            let path = file.name;
            if is_suites && own.iter().any(|own| own == path) || exclude.is_match(path) {
                return;
            }
            if !include.is_match(path) {
                // By its name, the link was to a directory, and all tests in that are missing.
                if file.dangles && include.may_match_in(path) && !exclude.match_all_in(path) {
                    dangling.get_or_insert_with(|| path.to_owned());
                }
                return;
            }
            if !file.utf8 {
                unnamed.get_or_insert_with(|| path.to_owned());
                return;
            }
            let name = if *keep_extensions { path } else { stem(path) };
            if let Some(other) = seen.insert(name.to_owned(), path.to_owned()) {
                twice.get_or_insert((name.to_owned(), other, path.to_owned()));
            }
            found.listed.push(CustomTest {
                name: name.into(),
                file: Some(self.test_dir.arg(path)),
                source: Source::File(self.test_dir.path().join(path)),
            });
        };
        let enter = |prefix: &str| {
            let dir = prefix.trim_end_matches('/');
            include.may_match_in(dir) && !exclude.match_all_in(dir)
        };
        // Files with any extension may be tests: the suite's own patterns decide.
        let rules = WalkRules {
            hidden_dirs: include.hidden_names().to_vec(),
            ..WalkRules::all_files()
        };
        walk(
            &self.opening.root.at(self.test_dir.path()),
            &rules,
            enter,
            visit,
            &mut found.warnings,
        )?;
        if let Some(link) = dangling {
            return Err(refuse(format!("broken link {link}: exclude or repair it")));
        }
        if let Some((name, one, other)) = twice {
            return Err(refuse(format!(
                "{one} and {other} would both be the test '{name}': exclude one of them, or set keep-extensions"
            )));
        }
        if let Some(first) = unnamed {
            return Err(refuse(format!(
                "the name of {first} is not UTF-8: exclude or rename it"
            )));
        }
        if found.listed.is_empty() {
            return Err(refuse(format!(
                "no tests among the files in {}",
                self.test_dir.path().display()
            )));
        }
        Ok(found)
    }
}

/// Makes tests that have a name but no file.
fn named(
    names: Vec<String>,
    refuse: &dyn Fn(String) -> OpenError,
) -> Result<FoundTests, OpenError> {
    let mut seen = std::collections::HashSet::new();
    if let Some(name) = names.iter().find(|name| !seen.insert(name.as_str())) {
        return Err(refuse(format!("the test '{name}' is listed twice")));
    }
    let test = |name: String| CustomTest {
        name,
        file: None,
        source: Source::Text(String::new()),
    };
    Ok(FoundTests {
        listed: names.into_iter().map(test).collect(),
        ..FoundTests::default()
    })
}

/// Removes the extension of the path's file. In a file name that begins with a dot, that dot does not start an
/// extension.
pub fn stem(path: &str) -> &str {
    let file = path.rfind('/').map_or(0, |slash| slash + 1);
    match path[file..].rfind('.') {
        Some(dot) if dot > 0 => &path[..file + dot],
        _ => path,
    }
}

/// A test of a custom suite.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CustomTest {
    /// The test's name within the suite.
    pub name: String,
    /// The test's file, in suites of files.
    pub file: Option<Arg>,
    /// The source that `--cat` shows.
    pub source: Source,
}

/// GoogleTest does not run tests and cases whose names begin like this.
const DISABLED: &str = "DISABLED_";
/// The option that makes GoogleTest run them.
pub const RUN_DISABLED: &str = "--gtest_also_run_disabled_tests";

/// True if GoogleTest runs this test only with [`RUN_DISABLED`].
pub fn is_disabled(name: &str) -> bool {
    name.split(['.', '/'])
        .any(|part| part.starts_with(DISABLED))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_paths_without_extensions() {
        for (path, name) in [
            ("a.js", "a"),
            ("d.x/b.test.js", "d.x/b.test"),
            ("d.x/b", "d.x/b"),
            (".a", ".a"),
        ] {
            assert_eq!(stem(path), name);
        }
    }

    #[test]
    fn disabled_tests_are_known_by_their_names() {
        for (name, disabled) in [
            ("A.b", false),
            ("A.DISABLED_b", true),
            ("DISABLED_A.b", true),
            ("P/DISABLED_A.b/0", true),
            ("A.xDISABLED_", false),
        ] {
            assert_eq!(is_disabled(name), disabled, "{name}");
        }
    }
}
