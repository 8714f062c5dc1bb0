//! V8's suites. Each is fully described by the version's rules for its name.
//!
//! The [`loader`] opens a [`V8Suite`], whose tests are either files or [`listed`] in some other
//! way. A test's source is read once for all of its instances ([`prepare`](mod@prepare)), and each
//! [`case`] then assembles its command line in the version's order. If the upstream runner was
//! queried, the cases are built from its listing instead ([`from_upstream`]).

use std::collections::{BTreeMap, HashSet};
use std::path::PathBuf;
use std::sync::Arc;

use case::V8Test;
use flotilla_messages::{CommandArg, SuiteEnv, TestCase, TestProgram};
use listed::ListedTest;
use prepare::prepare;
use wasm::FlagTables;

use super::V8Tree;
use super::dialect::{
    BuildProperty, JudgingMethod, ListingMethod, PredictableBuildRules, V8SuiteRules,
};
use super::runner_source::TestcfgData;
use super::tree::PYTHON;
use crate::common::arg_dir::ArgDir;
use crate::common::error::ReadError;
use crate::common::option_groups::V8Options;
use crate::common::owned;
use crate::common::setting_source::SettingSource;
use crate::files::select::NameFilter;
use crate::files::walk::{FileKey, FoundFile, WalkRules, walk};
use crate::interface::{
    CaseContext, EMPTY_SCRIPT, EngineProgram, InputScope, LocalOnlyReason, OpaqueTestKey,
    OpenSuite, PreparedTest, ProgramRole, ProjectConfig, SourceText, SuiteInfo, SuiteRequirements,
    TestError, TestRef, UpstreamTest, VariantChoice,
};

mod case;
mod directives;
mod from_upstream;
mod listed;
mod loader;
mod prepare;
mod templates;
mod test262;
mod wasm;

/// One of V8's suites, with the data that its tests share.
#[derive(Debug)]
pub struct V8Suite {
    /// The facts that all tests of the run share.
    pub run: Arc<ProjectConfig>,
    /// The tree that the suite is in.
    pub tree: Arc<V8Tree>,
    /// The version's rules for this suite.
    pub rules: &'static V8SuiteRules,
    /// The suite's directory.
    pub dir: ArgDir,
    /// The directories that contain the tests, in byte order, as V8 walks them.
    pub test_dirs: Vec<ArgDir>,
    /// Rules that decide which files in [`Self::test_dirs`] are tests.
    pub walk: WalkRules,
    /// The tests that are not plain files; empty if each file is a test.
    pub listed: Vec<ListedTest>,
    /// The suite's program, which runs every test that does not specify a different shell.
    pub program: TestProgram,
    /// The programs for tests that specify a different shell, keyed by the shell's name.
    pub programs: BTreeMap<String, TestProgram>,
    /// The variants that the tests run in.
    pub variants: VariantChoice,
    /// The files before each test on its command line.
    pub before: Vec<CommandArg>,
    /// The files after each test on its command line.
    pub after: Vec<CommandArg>,
    /// wasm-js and wasm-spec-tests: tables that map parts of test names to flags.
    pub flag_tables: FlagTables,
    /// Flags before those of a test's source, for tests that are not in [`Self::flag_tables`].
    pub source_flags: Vec<String>,
    /// test262: pairs of a feature and the flags that enable it.
    pub feature_flags: Vec<(String, String)>,
    /// test262: features whose tests are excluded.
    pub skipped_features: Vec<String>,
}

impl V8Suite {
    /// Returns the path of the file that describes the suite to V8's runner.
    pub fn config_file(&self) -> PathBuf {
        self.dir.join("testcfg.py")
    }

    /// Returns whether d8 runs the suite's tests.
    pub fn is_on_d8(&self) -> bool {
        self.rules.shell_flags.contains(&"--test")
    }

    /// Returns whether a test's frontmatter decides which instances it has.
    pub fn has_frontmatter(&self) -> bool {
        self.rules.judging == JudgingMethod::Test262
    }

    /// Returns the listed test for a key, or `None` if the suite's tests are files.
    pub fn listed(&self, test: OpaqueTestKey) -> Option<&ListedTest> {
        self.listed.get(usize::try_from(test.0).ok()?)
    }

    /// Returns the program that runs a test.
    pub fn program_of(&self, test: OpaqueTestKey) -> &TestProgram {
        let shell = self.listed(test).and_then(|test| test.shell.as_ref());
        let named = shell.and_then(|shell| self.programs.get(shell));
        named.unwrap_or(&self.program)
    }

    /// Returns the directory in [`Self::test_dirs`] that contains a test's file.
    pub fn dir_of(&self, key: FileKey) -> &ArgDir {
        self.test_dirs
            .get(usize::from(key.dir))
            .unwrap_or(&self.dir)
    }

    /// Returns the path of a test's file relative to its test directory.
    pub fn relative_path(&self, name: &str, key: FileKey) -> String {
        let extension = self
            .rules
            .extensions
            .get(usize::from(key.extension))
            .copied()
            .unwrap_or_default();
        format!("{name}{extension}")
    }

    /// Returns a test's file as an argument of the command line.
    pub fn file(&self, name: &str, key: FileKey) -> CommandArg {
        self.dir_of(key).arg(&self.relative_path(name, key))
    }

    /// Returns the path of a test's file.
    pub fn path(&self, name: &str, key: FileKey) -> PathBuf {
        self.dir_of(key).join(self.relative_path(name, key))
    }

    /// Returns whether any test is run by the suite's program.
    pub fn needs_suite_program(&self) -> bool {
        // The suite's program is not needed if every test specifies a different shell.
        let nameless = self.rules.shell.is_empty();
        !nameless && (self.listed.is_empty() || self.listed.iter().any(|test| test.shell.is_none()))
    }
}

impl V8Suite {
    /// Visits the tests that are files.
    fn visit_files(
        &self,
        enter: &dyn Fn(&str) -> bool,
        visit: &mut dyn FnMut(&str, OpaqueTestKey),
        warnings: &mut Vec<String>,
    ) -> Result<(), ReadError> {
        let several = self.test_dirs.len() > 1;
        let mut found: Vec<(String, FileKey)> = Vec::new();
        for (dir, place) in (0..).zip(&self.test_dirs) {
            let visit = |file: FoundFile<'_>| {
                let extension = u8::try_from(file.extension).unwrap_or_default();
                let key = FileKey {
                    dir,
                    extension,
                    utf8: file.utf8,
                };
                if several {
                    found.push((file.name.to_owned(), key));
                } else {
                    visit(file.name, OpaqueTestKey(key.pack()));
                }
            };
            walk(
                &self.run.root().at(place.path()),
                &self.walk,
                enter,
                visit,
                warnings,
            )?;
        }
        for (name, key) in use_last_dir(found, self.tree.dialect().test262.local_staging_once) {
            visit(&name, OpaqueTestKey(key.pack()));
        }
        Ok(())
    }
}

/// Returns the environment that all tests of a suite share.
fn suite_env(run: &ProjectConfig, rules: &V8SuiteRules) -> SuiteEnv {
    SuiteEnv {
        set: run.build.env.clone(),
        unset: owned(rules.unset_env),
    }
}

/// Points tests that exist in several directories at the last directory. V8 lists such a test once
/// per directory, but runs the last one's file each time (V8 9.2 test262: local-tests override
/// data). With `staging_once`, tests in `staging` are listed only once.
fn use_last_dir(mut found: Vec<(String, FileKey)>, staging_once: bool) -> Vec<(String, FileKey)> {
    let Some(last_dir) = found.last().map(|(_, key)| key.dir).filter(|dir| *dir > 0) else {
        return found;
    };
    let last_start = found.partition_point(|(_, key)| key.dir < last_dir);
    let (earlier, last) = found.split_at_mut(last_start);
    let last: HashSet<&str> = last.iter().map(|(name, _)| name.as_str()).collect();
    let mut once: HashSet<String> = HashSet::new();
    for (name, key) in earlier
        .iter_mut()
        .filter(|(name, _)| last.contains(name.as_str()))
    {
        key.dir = last_dir;
        if staging_once && name.starts_with("staging") {
            once.insert(name.clone());
        }
    }
    if !once.is_empty() {
        // Each name in `once` also occurs in an earlier directory, so its first occurrence is kept.
        let mut seen: HashSet<String> = HashSet::new();
        found.retain(|(name, key)| {
            !once.contains(name) || key.dir != last_dir || seen.insert(name.clone())
        });
    }
    found
}

impl OpenSuite for Arc<V8Suite> {
    fn info(&self) -> SuiteInfo {
        let suite_program = self.needs_suite_program().then_some(&self.program);
        let others = self.programs.values();
        let places = self.test_dirs.iter().chain([&self.dir]);
        let checks_only_d8 = self.tree.dialect().predictable == PredictableBuildRules::PositiveOnD8;
        let mut options = owned(&V8Options::FOR_V8_SUITES);
        options.extend(owned(&["random-seed", "variants"]));
        if self.has_frontmatter() {
            options.push("one-mode".into());
        }
        SuiteInfo {
            options,
            variants: self.variants.clone(),
            programs: suite_program.into_iter().chain(others).cloned().collect(),
            directories: places.map(|place| place.path().to_owned()).collect(),
            is_listed_by_program: !self.is_on_d8(),
            is_unpredictable: checks_only_d8 && !self.is_on_d8(),
            instances_depend_on_source: self.has_frontmatter(),
            // A test262 test can be listed twice: for its two phases, or in its two directories.
            may_be_listed_twice: self.has_frontmatter(),
            may_lack_data: true,
            is_of_v8: true,
            ..SuiteInfo::default()
        }
    }

    fn tests(
        &self,
        enter: &dyn Fn(&str) -> bool,
        visit: &mut dyn FnMut(&str, OpaqueTestKey),
        warnings: &mut Vec<String>,
    ) -> Result<(), ReadError> {
        for (number, test) in (0..).zip(&self.listed) {
            visit(&test.name, OpaqueTestKey(number));
        }
        if self.rules.listing == ListingMethod::Files {
            self.visit_files(enter, visit, warnings)
        } else {
            Ok(())
        }
    }

    fn runs(&self, test: OpaqueTestKey, program: &TestProgram) -> bool {
        self.program_of(test) == program
    }

    fn unlisted(&self, name: &str) -> Option<SettingSource> {
        let mut files = self
            .rules
            .extensions
            .iter()
            .map(|extension| format!("{name}{extension}"));
        let file = files.find(|file| self.test_dirs.iter().any(|dir| dir.join(file).is_file()))?;
        let mut excluded = self
            .walk
            .excluded_dirs
            .iter()
            .chain(&self.walk.excluded_files);
        let part = excluded.find(|excluded| file.split('/').any(|part| part == *excluded))?;
        let needs_i18n = self
            .rules
            .excluded_dirs_without_i18n
            .contains(&part.as_str());
        let because = if needs_i18n && self.tree.build.has(BuildProperty::NoI18n) {
            ", because the build has no i18n"
        } else {
            ""
        };
        let cause = SettingSource::new(format!("the suite excludes {part}{because}"));
        Some(cause.found_in(self.run.root(), &self.config_file(), "", part))
    }

    fn source(&self, name: &str, key: OpaqueTestKey) -> SourceText {
        match self.listed(key) {
            Some(listed) => listed.source.clone(),
            None => SourceText::File(self.path(name, FileKey::unpack(key.0))),
        }
    }

    fn prepare(&self, test: TestRef<'_>) -> Result<Box<dyn PreparedTest>, TestError> {
        let prepared = prepare(self, test)?;
        Ok(Box::new(V8Test {
            suite: Arc::clone(self),
            key: test.key,
            prepared,
        }))
    }

    fn supports_upstream(&self, upstream: &UpstreamTest) -> bool {
        from_upstream::judging(self, upstream).is_some()
    }

    fn unknown_judging(&self, judge: &str) -> Option<String> {
        super::upstream_listing::unknown_judging(&self.tree, judge, &self.config_file())
    }

    fn case_from_upstream(
        &self,
        upstream: &UpstreamTest,
        context: CaseContext<'_>,
    ) -> Result<TestCase, TestError> {
        from_upstream::case(self, upstream, context)
    }

    /// Returns the suite's directories and the files that it puts before and after each test.
    /// `mjsunit` is always included, because other suites load its helpers by path.
    fn needs(&self, suite: &str, _: &NameFilter) -> Result<SuiteRequirements, LocalOnlyReason> {
        let dir = self.run.input_path(self.dir.path(), suite)?;
        let mut paths = vec![dir.with_file_name("mjsunit"), dir];
        for place in &self.test_dirs {
            paths.push(self.run.input_path(place.path(), suite)?);
        }
        paths.extend(
            self.before
                .iter()
                .chain(&self.after)
                .filter_map(|file| match file {
                    CommandArg::Path(path) => Some(path.into()),
                    _ => None,
                }),
        );
        // Python test scripts spawn the suite's program, so it is needed for them too.
        let interpreted = self.programs.contains_key(PYTHON);
        let suite_program = (self.needs_suite_program() || interpreted).then_some(&self.program);
        let others = self
            .programs
            .iter()
            .filter(|(name, _)| *name != PYTHON)
            .map(|(_, program)| program);
        let engine = |program: &TestProgram| EngineProgram {
            program: program.clone(),
            // Only the JavaScript shell is known to end on an empty script: `inspector-test` waits
            // forever, whatever its arguments. Any other program that can't start fails its own tests.
            probe: (*program == self.run.engine()).then_some(EMPTY_SCRIPT),
            role: ProgramRole::Main,
        };
        let engines = suite_program
            .into_iter()
            .chain(others)
            .map(engine)
            .collect();
        Ok(SuiteRequirements {
            paths,
            engines,
            env: suite_env(&self.run, self.rules),
            native: false,
            scope: InputScope::Project,
            ..SuiteRequirements::default()
        })
    }
}

/// Returns the rules for finding a suite's test files, for a build with or without
/// internationalization. Values from the suite's `testcfg.py` take precedence over the version's.
pub fn walk_rules(rules: &V8SuiteRules, config: &TestcfgData, without_i18n: bool) -> WalkRules {
    let mut excluded_dirs = config
        .excluded_dirs
        .clone()
        .unwrap_or_else(|| owned(rules.excluded_dirs));
    if without_i18n {
        excluded_dirs.extend(owned(rules.excluded_dirs_without_i18n));
    }
    WalkRules {
        extensions: owned(rules.extensions),
        excluded_files: config
            .excluded_files
            .clone()
            .unwrap_or_else(|| owned(rules.excluded_files)),
        excluded_suffixes: owned(rules.excluded_suffixes),
        excluded_dirs,
        top_dirs: owned(rules.top_dirs),
        walked_hidden_dirs: Vec::new(),
        includes_metadata: true,
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::common::for_tests::tree;
    use crate::files::walk::walk;
    use crate::v8::dialect::V9_2;

    #[test]
    fn of_tests_in_several_directories_the_last_ones_file_runs() {
        let test = |name: &str, dir, extension| {
            (
                name.to_owned(),
                FileKey {
                    dir,
                    extension,
                    utf8: true,
                },
            )
        };
        let found = vec![test("a", 0, 1), test("staging/s", 0, 0), test("only", 0, 0)];
        let data = [test("a", 1, 0), test("b", 1, 0), test("staging/s", 1, 0)];
        let all = [found.clone(), data.to_vec()].concat();
        let listed = |once| use_last_dir(all.clone(), once);
        let expected = [
            test("a", 1, 1),
            test("staging/s", 1, 0),
            test("only", 0, 0),
            data[0].clone(),
            data[1].clone(),
        ];
        assert_eq!(listed(true), expected);
        assert_eq!(listed(false), [expected.as_slice(), &data[2..]].concat());
        assert_eq!(
            use_last_dir(found.clone(), true),
            found,
            "one directory alone"
        );
        assert!(use_last_dir(Vec::new(), true).is_empty());
    }

    fn names(root: &Path, suite: &str, config: &TestcfgData) -> Vec<String> {
        let rules = walk_rules(V9_2.suites.find(suite).unwrap(), config, true);
        let mut names = Vec::new();
        walk(
            &root.into(),
            &rules,
            |_| true,
            |file| names.push(file.name.to_string()),
            &mut Vec::new(),
        )
        .unwrap();
        names
    }

    #[test]
    fn what_is_excluded_is_so_at_any_depth() {
        let root = tree(&[
            "mjsunit.js",
            "a/mjsunit.js",
            "a/x.js",
            "resources/y.js",
            "z_FIXTURE.js",
            "intl402/i.js",
        ]);
        let names = |suite| names(root.path(), suite, &TestcfgData::default());
        assert_eq!(
            names("mjsunit"),
            ["z_FIXTURE", "a/x", "intl402/i", "resources/y"]
        );
        assert_eq!(
            names("webkit"),
            ["mjsunit", "z_FIXTURE", "a/mjsunit", "a/x", "intl402/i"]
        );
        assert_eq!(
            names("test262"),
            ["mjsunit", "a/mjsunit", "a/x", "resources/y"]
        );
    }

    #[test]
    fn what_the_suite_itself_excludes_comes_first() {
        let root = tree(&["mjsunit.js", "mine.js", "x.js", "resources/y.js"]);
        let config = TestcfgData {
            excluded_files: Some(vec!["mine.js".into()]),
            excluded_dirs: Some(Vec::new()),
            ..TestcfgData::default()
        };
        assert_eq!(
            names(root.path(), "webkit", &config),
            ["mjsunit", "x", "resources/y"]
        );
    }
}
