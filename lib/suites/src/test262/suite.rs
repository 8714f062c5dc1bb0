//! A plain test262 checkout as a suite.

use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use flotilla_messages::{SmokeTest, TestProgram};
use flotilla_options::keys;
use flotilla_os::files::FileStamp;

use super::case::PreparedTest262;
use super::frontmatter_cache::FrontmatterCache;
use super::host::HostConfig;
use super::selection::FeatureFilter;
use crate::common::error::ReadError;
use crate::common::option_groups::Test262Options;
use crate::files::select::NameFilter;
use crate::files::walk::{FileKey, FoundFile, WalkRules, walk};
use crate::interface::{
    EMPTY_SCRIPT, EngineProgram, LocalOnlyReason, OpaqueTestKey, OpenSuite, PreparedTest,
    ProgramRole, ProjectConfig, ScoringMethod, SourceText, SuiteInfo, SuiteRequirements, TestError,
    TestFileError, TestRef,
};

/// The tests directory, relative to the checkout.
pub const TESTS: &str = "test";
/// A checkout of test262 as a suite.
#[derive(Debug)]
pub struct Test262Suite {
    /// The facts that all tests of the run share.
    pub run: Arc<ProjectConfig>,
    /// The checkout's directory: relative to the root, empty for the root itself, or absolute if it
    /// is outside the root.
    pub checkout: PathBuf,
    /// How to invoke the engine's shell, and what it supports.
    pub host: HostConfig,
    /// The `--features` filter.
    pub features: FeatureFilter,
    /// The tests that the user excludes from warm engines.
    pub always_cold: NameFilter,
    /// The program that runs the tests.
    pub program: TestProgram,
    /// The frontmatter that a listing prefetched.
    pub ahead: OnceLock<FrontmatterCache>,
    /// When the suite was opened, in nanoseconds since 1970. All sources are read after that.
    pub opened: i64,
    /// Whether results should be the same on every machine. V8's checkouts follow their upstream
    /// runner instead.
    pub has_portable_results: bool,
}

impl Test262Suite {
    /// Whether a file may have changed since the suite was opened.
    pub fn may_have_changed(&self, file: &str) -> bool {
        /// The coarsest resolution of file times, in nanoseconds.
        const RESOLUTION: i64 = 2_000_000_000;
        let metadata = self.run.root().join(file).metadata();
        metadata.is_ok_and(|found| FileStamp::from(&found).changed > self.opened - RESOLUTION)
    }

    /// Returns the path of the tests directory.
    pub fn tests_dir(&self) -> PathBuf {
        self.run.root().join(&self.checkout).join(TESTS)
    }

    /// Returns the host's smoke tests. The built-in shell needs none, unless there is a command
    /// prefix, extra flags or a custom host.
    fn smoke_tests(&self) -> Vec<SmokeTest> {
        let ProjectConfig {
            options,
            prefix,
            build,
            ..
        } = &*self.run;
        let is_plain =
            prefix.is_empty() && build.extra_flags.is_empty() && options.suites.host.is_none();
        if self.program == TestProgram::Builtin && is_plain {
            return Vec::new();
        }
        let mut tests = self.host.smoke_tests(&self.program, &build.extra_flags);
        for test in &mut tests {
            test.failure += self.host.advice_if_unfit(self.run.root());
        }
        tests
    }
}

/// The file extension of tests, with the dot.
const EXTENSION: &str = ".js";

impl OpenSuite for Arc<Test262Suite> {
    fn info(&self) -> SuiteInfo {
        SuiteInfo {
            programs: vec![self.program.clone()],
            directories: vec![self.run.root().join(&self.checkout)],
            options: [keys::<Test262Options>(), vec!["host".into()]].concat(),
            smoke_tests: self.smoke_tests(),
            skipped: self.run.build.why_other_suites_are_skipped(),
            // The tests quote the specification and each other, so their paths are a better guide
            // to what they test than their sources.
            has_similar_sources: true,
            names_sloppy_mode: true,
            omits_variant: self.run.variants.all.len() == 1,
            instances_depend_on_source: true,
            allows_many_failures: true,
            has_portable_results: self.has_portable_results,
            scoring: Some(ScoringMethod::ByFeature),
            ..SuiteInfo::default()
        }
    }

    fn tests(
        &self,
        enter: &dyn Fn(&str) -> bool,
        visit: &mut dyn FnMut(&str, OpaqueTestKey),
        warnings: &mut Vec<String>,
    ) -> Result<(), ReadError> {
        let visit = |file: FoundFile<'_>| {
            let key = FileKey {
                dir: 0,
                extension: 0,
                utf8: file.utf8,
            };
            visit(file.name, OpaqueTestKey(key.pack()));
        };
        let rules = WalkRules {
            extensions: vec![EXTENSION.into()],
            // As in test262-harness, these files are imported by tests, and are not tests
            // themselves.
            excluded_suffixes: vec!["_FIXTURE.js".into()],
            ..WalkRules::all_files()
        };
        walk(
            &self.run.root().at(self.tests_dir()),
            &rules,
            enter,
            visit,
            warnings,
        )?;
        Ok(())
    }

    fn source(&self, name: &str, _: OpaqueTestKey) -> SourceText {
        SourceText::File(self.tests_dir().join(format!("{name}{EXTENSION}")))
    }

    fn read_ahead(&self, names: &[&str]) {
        let texts = PreparedTest262::search_strings(&self.host);
        self.ahead.get_or_init(|| {
            FrontmatterCache::new(
                &self.run.root().at(self.tests_dir()),
                names,
                &texts,
                self.run.options.cache.as_deref(),
            )
        });
    }

    fn prepare(&self, test: TestRef<'_>) -> Result<Box<dyn PreparedTest>, TestError> {
        if !FileKey::unpack(test.key.0).utf8 {
            return Err(TestFileError::NameNotUtf8.into());
        }
        let file = format!(
            "{}/{}{EXTENSION}",
            self.checkout.join(TESTS).display(),
            test.name
        );
        // The few tests that expect a runtime error are read in full, to check whether they can
        // bypass an error tag.
        Ok(Box::new(
            match self.ahead.get().and_then(|ahead| ahead.get(test.name)) {
                Some((matter, found)) if matter.runtime_error().is_none() => {
                    PreparedTest262::new(self, test.name, file, matter, found.as_bytes())
                }
                _ => PreparedTest262::read(self, test.name, file)?,
            },
        ))
    }

    /// Returns the harness and the directories of the selected tests, which also contain their
    /// fixtures.
    fn needs(
        &self,
        suite: &str,
        filter: &NameFilter,
    ) -> Result<SuiteRequirements, LocalOnlyReason> {
        if self.checkout.is_absolute() {
            return Err(LocalOnlyReason::Suite(suite.to_owned()));
        }
        let mut paths = vec![self.checkout.join("harness")];
        paths.extend(
            filter
                .directories()
                .map(|dir| self.checkout.join(TESTS).join(dir)),
        );
        let engines = vec![EngineProgram {
            program: self.program.clone(),
            probe: Some(EMPTY_SCRIPT),
            role: ProgramRole::Main,
        }];
        Ok(SuiteRequirements {
            paths,
            engines,
            env: self.run.build.env.clone().into(),
            ..SuiteRequirements::default()
        })
    }
}
