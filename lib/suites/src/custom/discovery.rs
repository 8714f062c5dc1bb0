//! Finds the tests of a custom suite.

use std::collections::HashMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use flotilla_messages::case::env_with_root;
use flotilla_messages::{CommandArg, shell_words};
use flotilla_os::PathExt;

use super::config::{CustomSuiteConfig, DiscoveryMethod};
use super::google_test;
use super::loader::{CustomSuiteOpener, FILE};
use super::patterns::FilePatterns;
use super::records::{ParsedRecord, TestRecords};
use super::template::{ArgsTemplate, Placeholder};
use crate::common::error::{ListError, OpenError};
use crate::common::options::ListingContext;
use crate::expectations::{ExpectationEntry, ExpectationsFile, Outcomes, TestNamingStyle};
use crate::files::binary;
use crate::files::binary::ListingCommand;
use crate::files::select::{NameFilter, parent_dirs};
use crate::files::submodules::{UPDATE_SUBMODULE, destination, submodules};
use crate::files::walk::{FoundFile, WalkRules, walk};
use crate::interface::{SourceText, TreeLayout};

/// The environment variable that tells a list command which records are needed, as one name prefix
/// per line.
const PREFIXES_VARIABLE: &str = "FLOTILLA_TEST_PREFIXES";
/// The maximum size of [`PREFIXES_VARIABLE`] in bytes. Windows allows 32 KiB.
const MAX_PREFIXES_BYTES: usize = 16 << 10;
/// The maximum total size of the records in bytes.
const MAX_RECORDS_BYTES: usize = 256 << 20;

/// The result of listing a suite's tests.
#[derive(Debug, Default)]
pub struct FoundTests {
    /// The tests.
    pub listed: Vec<CustomTest>,
    /// For GoogleTest suites, the entries that skip `DISABLED_` tests.
    pub disabled: Option<ExpectationsFile>,
    /// Whether the tests are in a GoogleTest binary that can write a JSON report.
    pub writes_json: bool,
    /// The records of the tests, if they have any.
    pub records: TestRecords,
    /// Whether the listing may omit tests that the user did not select.
    pub is_partial: bool,
    /// The absolute paths of the links below which selected tests may be.
    pub links: Vec<PathBuf>,
    /// Warnings for the user.
    pub warnings: Vec<String>,
}

impl FoundTests {
    fn has_source_in(&self, path: &Path) -> bool {
        self.listed
            .iter()
            .any(|test| matches!(&test.source, SourceText::File(file) if file.starts_with(path)))
    }
}

impl CustomSuiteOpener<'_> {
    /// Lists the suite's tests. An empty suite is an error, because the user asked for tests that
    /// are missing.
    ///
    /// # Errors
    /// The listing program fails, two tests have the same name, or there are no tests.
    pub fn find(&self, filter: &NameFilter) -> Result<FoundTests, OpenError> {
        self.check_submodules(&[String::new()], filter)?;
        match &self.config.kind {
            DiscoveryMethod::Files {
                include,
                exclude,
                keep_extensions,
            } => self.files(include, exclude, *keep_extensions, filter),
            DiscoveryMethod::GoogleTest { program } => {
                // The binary is the program under test, so if `--command-prefix` runs it elsewhere,
                // it must be listed there too.
                let mut command = self.list_argv(program, true)?;
                command.push("--gtest_list_tests".into());
                command.extend(self.listing_flags());
                let listing = self.run_list_command(command, |list_command, listings| {
                    google_test::list(&list_command, !self.run.prefix.is_empty(), listings)
                })?;
                let mut found = self.named(listing.names)?;
                found.writes_json = listing.writes_json;
                let path = self
                    .placeholder_values
                    .program
                    .as_ref()
                    .map(CommandArg::relative)
                    .unwrap_or_default();
                let mut disabled = ExpectationsFile::new(
                    Path::new(&path),
                    TestNamingStyle::Within(self.name.clone()),
                );
                disabled.trailing_wildcard_only = true;
                let runs_disabled = self.listing_flags().iter().any(|flag| flag == RUN_DISABLED);
                let names = found
                    .listed
                    .iter()
                    .map(|test| test.name.as_str())
                    .filter(|name| is_disabled(name) && !runs_disabled);
                disabled.entries = names
                    .map(|name| ExpectationEntry {
                        reason: Some("disabled by its name".into()),
                        ..ExpectationEntry::new(name, 0, Outcomes::SKIP)
                    })
                    .collect();
                found.disabled = Some(disabled);
                Ok(found)
            }
            DiscoveryMethod::List { list, has_records } => {
                // Programs of the build may need an emulator, but a script that lists tests does not.
                let (first, _) = list.split_first();
                let is_built = first.has(Placeholder::Shell) || first.has(Placeholder::Build);
                let command = self.list_argv(list, is_built)?;
                if *has_records {
                    let found = self.run_list_command(command, |list_command, listings| {
                        self.list_records(list_command, listings, filter)
                    })?;
                    // Tests need not be named after their files, so the prefixes may have been
                    // wrong.
                    if found.is_partial && !filter.files().all(|path| found.has_source_in(path)) {
                        return self.find(&NameFilter::default());
                    }
                    return Ok(found);
                }
                let names = self.run_list_command(command, |list_command, listings| {
                    list_command.run_for_names(listings, binary::lines)
                })?;
                self.named(names)
            }
        }
    }

    /// Fails if selected tests may be in a submodule that is not checked out. `prefixes` are the
    /// directories to check, as prefixes of names (`a/b/`). Links below them are not followed.
    fn check_submodules(&self, prefixes: &[String], filter: &NameFilter) -> Result<(), OpenError> {
        if prefixes.is_empty() || self.run.rules.layout != TreeLayout::Plain {
            return Ok(());
        }
        let root = self.run.root();
        for submodule in submodules(root) {
            if prefixes
                .iter()
                .any(|prefix| self.may_select_in(&submodule.path, prefix, filter))
                && submodule.is_missing(&self.run.options.listings)
            {
                return Err(self.refuse(format!(
                    "the submodule {} is not checked out\nhelp: run `{}`, or add DIR/** to `exclude`, with its path in the suite",
                    self.run.relative(&submodule.path).display(),
                    submodule.command(UPDATE_SUBMODULE, root)
                )));
            }
        }
        Ok(())
    }

    /// Whether `filter` could select a test whose name starts with `prefix`, and whose file is in
    /// `dir`, which is canonical.
    fn may_select_in(&self, dir: &Path, prefix: &str, filter: &NameFilter) -> bool {
        let tests = destination(&self.test_dir.join(prefix));
        if tests.starts_with(dir) {
            return true;
        }
        let Some(inside) = dir.strip_prefix(&tests).ok().and_then(Path::to_slashed) else {
            return false;
        };
        let prefix = format!("{prefix}{inside}/");
        let may_have_tests = match &self.config.kind {
            DiscoveryMethod::Files {
                include, exclude, ..
            } => parent_dirs(&prefix)
                .all(|dir| include.may_match_in(dir) && !exclude.match_all_in(dir)),
            // Most submodules of a whole project are its dependencies.
            DiscoveryMethod::List { .. } => !self.run.root().starts_with(&tests),
            DiscoveryMethod::GoogleTest { .. } => false,
        };
        may_have_tests && filter.may_match_below(&prefix)
    }

    /// Runs a command that prints records.
    fn list_records(
        &self,
        mut list_command: ListingCommand,
        listings: &ListingContext,
        filter: &NameFilter,
    ) -> Result<FoundTests, ListError> {
        let mut prefixes = Vec::from_iter(filter.prefixes()).join("\n");
        if filter.prefixes().any(str::is_empty) || prefixes.len() > MAX_PREFIXES_BYTES {
            prefixes.clear();
        }
        let is_partial = !prefixes.is_empty();
        list_command.env.insert(PREFIXES_VARIABLE.into(), prefixes);
        let output = list_command.run(listings, MAX_RECORDS_BYTES)?;
        if output.stdout.trim_ascii().is_empty() && !is_partial {
            return Err(ListError::Nothing(binary::printed(&output)));
        }
        let (records, listed) = TestRecords::read(output.stdout, &self.config, self.run)?;
        Ok(FoundTests {
            listed,
            records,
            is_partial,
            ..FoundTests::default()
        })
    }

    /// Expands a list command into its arguments. The program is resolved in the same way as a
    /// test's program.
    fn list_argv(
        &self,
        template: &ArgsTemplate,
        needs_prefix: bool,
    ) -> Result<Vec<OsString>, OpenError> {
        let (first, rest) = template.split_first();
        let missing_value = |placeholder| self.no_value(placeholder);
        let program = self.program(&first).map_err(missing_value)?.into_path();
        let program = program.ok_or_else(|| missing_value(Placeholder::Shell))?;
        let rest = rest.fill(&self.placeholder_values).map_err(missing_value)?;
        let root = self.run.root();
        let mut argv = Vec::new();
        if needs_prefix {
            argv.extend(self.run.prefix.iter().map(OsString::from));
        }
        argv.push(program.resolve(root));
        argv.extend(rest.iter().map(|arg| arg.resolve(root)));
        Ok(argv)
    }

    /// Returns the flags that all tests of a GoogleTest binary get. It may register tests for them.
    fn listing_flags(&self) -> Vec<OsString> {
        if !self.config.command.has(Placeholder::Flags) {
            return Vec::new();
        }
        let flags = self.config.flags.iter().chain(&self.run.build.extra_flags);
        let expanded =
            |flag: &String| CommandArg::Text(self.placeholder_values.with_directories(flag));
        flags
            .map(|flag| expanded(flag).resolve(self.run.root()))
            .collect()
    }

    /// Calls `run` with a list command set up in the suite's directory and environment, and adds the command line
    /// to any error.
    fn run_list_command<T>(
        &self,
        argv: Vec<OsString>,
        run: impl FnOnce(ListingCommand, &ListingContext) -> Result<T, ListError>,
    ) -> Result<T, OpenError> {
        let CustomSuiteConfig { env, unset_env, .. } = &self.config;
        let root = self.run.root();
        let env = env_with_root(env, root);
        let dir = self.cwd()?.map(|dir| PathBuf::from(dir.resolve(root)));
        let command =
            shell_words::command_in(dir.as_deref().unwrap_or(root), &env, unset_env, &argv);
        let list_command = ListingCommand {
            argv,
            dir,
            env,
            unset: unset_env.clone(),
        };
        run(list_command, &self.run.options.listings).map_err(|source| OpenError::ListCommand {
            suite: self.name.clone(),
            command: String::from_utf8_lossy_owned(command),
            source,
        })
    }

    fn files(
        &self,
        include: &FilePatterns,
        exclude: &FilePatterns,
        keep_extensions: bool,
        filter: &NameFilter,
    ) -> Result<FoundTests, OpenError> {
        let mut found = FoundTests::default();
        let config_files = [
            FILE.to_owned(),
            format!("{}.status", self.name),
            format!("{}.expect.toml", self.name),
        ];
        let is_suite_dir = self.test_dir.path() == self.dir.path();
        let mut seen: HashMap<String, String> = HashMap::new();
        let mut duplicate = None;
        let mut non_utf8 = None;
        let mut dangling = None;
        let is_excluded = |path: &str| {
            is_suite_dir && config_files.iter().any(|name| name == path) || exclude.is_match(path)
        };
        let visit = |file: FoundFile<'_>| {
            let path = file.name;
            // While `a.js` has unsaved changes, Emacs keeps the broken link `.#a.js` beside it.
            let file_name = path.rsplit('/').next().unwrap_or(path);
            if is_excluded(path) || file_name.starts_with(".#") {
                return;
            }
            if !include.is_match(path) {
                // Judging by its name, the broken link pointed to a directory, whose tests are now
                // missing.
                if file.is_broken_dir_link
                    && include.may_match_in(path)
                    && !exclude.match_all_in(path)
                {
                    dangling.get_or_insert_with(|| path.to_owned());
                }
                return;
            }
            if !file.utf8 {
                non_utf8.get_or_insert_with(|| path.to_owned());
                return;
            }
            let name = if keep_extensions { path } else { stem(path) };
            if let Some(other) = seen.insert(name.to_owned(), path.to_owned()) {
                duplicate.get_or_insert((name.to_owned(), other, path.to_owned()));
            }
            found.listed.push(CustomTest {
                name: name.into(),
                file: Some(self.test_dir.arg(path)),
                source: SourceText::File(self.test_dir.join(path)),
                record: None,
            });
        };
        let enter = |prefix: &str| {
            let dir = prefix.trim_end_matches('/');
            include.may_match_in(dir) && !exclude.match_all_in(dir)
        };
        // Files with any extension may be tests, so leave the filtering to the suite's patterns.
        let rules = WalkRules {
            walked_hidden_dirs: include.hidden_names().to_vec(),
            ..WalkRules::all_files()
        };
        let mut links = walk(
            &self.run.root().at(self.test_dir.path()),
            &rules,
            enter,
            visit,
            &mut found.warnings,
        )?;
        links.retain(|prefix| filter.may_match_below(prefix));
        self.check_submodules(&links, filter)?;
        found.links = links
            .iter()
            .map(|prefix| self.test_dir.join(prefix))
            .collect();
        if let Some(link) = dangling {
            return Err(self.refuse(format!("broken link {link}\nhelp: exclude or repair it; if it leads into a submodule, update that")));
        }
        if let Some((name, one, other)) = duplicate {
            return Err(self.refuse(format!(
                "{one} and {other} would both be the test '{name}'\nhelp: exclude one of them, or set keep-extensions"
            )));
        }
        if let Some(first) = non_utf8 {
            return Err(self.refuse(format!(
                "the name of {first} is not UTF-8\nhelp: exclude or rename it"
            )));
        }
        let files = Vec::from_iter(seen.values().map(String::as_str));
        for (pattern, corrected) in include.corrections_of_unmatched(&files) {
            let is_lost = |file: &str| !include.is_match(file) && !is_excluded(file);
            if let Some(file) = self.first_match(&corrected, exclude, is_lost) {
                return Err(self.refuse(format!(
                    "'{pattern}' in `files` does not match {file}\n\
                     help: separate directories with /, and check the letter case; if that is no test, add it to `exclude`"
                )));
            }
        }
        if found.listed.is_empty() {
            return Err(self.refuse(format!(
                "no test files found in {}\nhelp: check the patterns in `files` and `exclude`",
                self.test_dir.path().display()
            )));
        }
        Ok(found)
    }

    /// Returns the first file that `patterns` match and `is_wanted` accepts, as far as directories can be read.
    fn first_match(
        &self,
        patterns: &FilePatterns,
        exclude: &FilePatterns,
        is_wanted: impl Fn(&str) -> bool,
    ) -> Option<String> {
        let mut first = None;
        let enter = |prefix: &str| {
            let dir = prefix.trim_end_matches('/');
            patterns.may_match_in(dir) && !exclude.match_all_in(dir)
        };
        let visit = |FoundFile { name, .. }: FoundFile<'_>| {
            if first.is_none() && patterns.is_match(name) && is_wanted(name) {
                first = Some(name.to_owned());
            }
        };
        let root = self.run.root().at(self.test_dir.path());
        if let Err(error) = walk(
            &root,
            &WalkRules::all_files(),
            enter,
            visit,
            &mut Vec::new(),
        ) {
            log::debug!("{error}");
        }
        first
    }

    /// Creates tests that have a name but no file.
    fn named(&self, names: Vec<String>) -> Result<FoundTests, OpenError> {
        let mut seen = std::collections::HashSet::new();
        if let Some(name) = names.iter().find(|name| !seen.insert(name.as_str())) {
            return Err(self.refuse(format!("the test '{name}' is listed twice")));
        }
        let test = |name: String| CustomTest {
            name,
            file: None,
            source: SourceText::Text(String::new()),
            record: None,
        };
        Ok(FoundTests {
            listed: names.into_iter().map(test).collect(),
            ..FoundTests::default()
        })
    }
}

/// Removes the file extension from a path. A leading dot in the file name does not start an
/// extension.
pub fn stem(path: &str) -> &str {
    let name_start = path.rfind('/').map_or(0, |slash| slash + 1);
    match path[name_start..].rfind('.') {
        Some(dot) if dot > 0 => &path[..name_start + dot],
        _ => path,
    }
}

/// A test of a custom suite.
#[derive(Clone, Debug)]
pub struct CustomTest {
    /// The test's name within the suite.
    pub name: String,
    /// The test's file, if it has one.
    pub file: Option<CommandArg>,
    /// The source that `--cat` shows.
    pub source: SourceText,
    /// The test's record, if the suite uses records. Each mode of a test is listed separately.
    pub record: Option<ParsedRecord>,
}

/// By default, GoogleTest does not run tests or test suites whose names have this prefix.
const DISABLED: &str = "DISABLED_";
/// The option that makes GoogleTest run disabled tests.
pub const RUN_DISABLED: &str = "--gtest_also_run_disabled_tests";

/// Whether GoogleTest runs this test only with [`RUN_DISABLED`].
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
