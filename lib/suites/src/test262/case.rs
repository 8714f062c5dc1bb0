//! Builds the test cases of a plain test262 checkout, and their labels for summaries.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use flotilla_messages::judge::HarnessLoadMarker;
use flotilla_messages::{
    CommandArg, FileRecipe, Judge, OperatingSystem, ProcessSetup, TestCase, TestLabels,
    UncaughtErrorFormat, WarmRunSpec,
};
use flotilla_os::{PathExt, ReadRoot};

use super::error_tag::{ErrorNameTag, ErrorTypeSource, UnprovableError};
use super::frontmatter::Frontmatter;
use super::host::{GoalInvocation, HostConfig, HostLimitOrigin, PROBED};
use super::markers::ProgressMarkers;
use super::selection::importable_files;
use super::suite::Test262Suite;
use super::template::{HostTemplatePiece, has_piece};
use super::warm::COLD_ONLY_WORDS;
use super::{MEMORY_LIMIT, TIMEOUT};
use crate::common::setting_source::SettingSource;
use crate::files::read;
use crate::interface::{
    CaseContext, PreparedTest, SkipOrigin, SourceSkipReason, Strictness, TestError,
};
use crate::syntax::frontmatter::{FrontmatterError, IncludeError};

/// The harness directory, relative to the checkout.
const HARNESS_DIR: &str = "harness";
/// Harness files for every test that is not `raw`. Asynchronous tests also need `ASYNC_INCLUDE`.
const DEFAULT_INCLUDES: [&str; 2] = ["assert.js", "sta.js"];
const ASYNC_INCLUDE: &str = "doneprintHandle.js";
/// A harness file that declares an empty function `print`. The declaration is hoisted, so no code
/// in the harness can save the real function first. Until April 2025, about 1,400 tests in
/// `staging/sm` included this file.
const SILENCING_INCLUDE: &str = "sm/non262.js";

/// Strings that suggest that a test imports something: the keyword, and part of the name of a
/// fixture, which may be imported by other means (ShadowRealm).
const IMPORT_MARKERS: [&str; 2] = ["import", "_FIXTURE"];

/// Flags that slow down V8's shell, with their timeout factors.
const SLOW_FLAGS: [(&str, f64); 4] = [
    ("--stress-opt", 4.0),
    ("--jitless", 2.0),
    ("--no-opt", 2.0),
    ("--noenable-vfp3", 2.0),
];

/// The information from a test's source that is needed to run it in strict and sloppy mode.
#[derive(Clone, Debug, Default)]
pub struct Test262SourceInfo {
    /// The test's frontmatter.
    pub matter: Frontmatter,
    /// The test's file, relative to the root.
    pub file: String,
    /// The checkout's directory, relative to the root.
    pub checkout: PathBuf,
    /// Whether the test may import anything.
    pub may_import: bool,
    /// Whether the test needs a process to itself, and so cannot run warm.
    pub needs_own_process: bool,
    /// Whether the test expects a runtime error and contains code that can bypass an [`ErrorNameTag`].
    pub may_bypass_tag: bool,
}

/// Why the test in a file cannot run.
#[derive(Debug, thiserror::Error)]
pub enum Test262Error {
    #[error("{0}:{line}: {1}", line = .1.line)]
    Frontmatter(String, #[source] FrontmatterError),
    #[error("{0}: {1}")]
    Include(String, #[source] IncludeError),
    #[error(
        "{0} was edited during the run, which changed its modes or made it skipped; run it again"
    )]
    Edited(String),
}

/// A test in one mode (strict or sloppy): its arguments, the file generated for it, and its judge.
pub struct ModeInvocation {
    /// The arguments for the shell.
    pub args: Vec<CommandArg>,
    /// How to assemble the file.
    pub recipe: FileRecipe,
    /// How the output is judged.
    pub judge: Judge,
}

impl Test262SourceInfo {
    /// Creates a test from its source `text`, assuming that the checkout is the root.
    pub fn new(
        host: &HostConfig,
        name: &str,
        file: String,
        matter: Frontmatter,
        text: &[u8],
    ) -> Self {
        let mentions = |word: &str| memchr::memmem::find(text, word.as_bytes()).is_some();
        let needs_own_process = COLD_ONLY_WORDS.into_iter().any(mentions)
            || host.flags(&matter).next().is_some()
            || host
                .warm
                .as_ref()
                .is_some_and(|warm| warm.requires_cold(name));
        let may_bypass_tag =
            matter.runtime_error().is_some() && ErrorNameTag::may_be_bypassed_by(text);
        Self {
            matter,
            file,
            checkout: PathBuf::new(),
            may_import: IMPORT_MARKERS.into_iter().any(mentions),
            needs_own_process,
            may_bypass_tag,
        }
    }

    /// Returns the modes in which the test runs (INTERPRETING.md, "Strict Mode").
    pub fn strictness(&self) -> Strictness {
        let has = |flag| self.matter.has_flag(flag);
        if has("module") {
            Strictness::Module
        } else if has("raw") || has("noStrict") {
            Strictness::Sloppy
        } else if has("onlyStrict") {
            Strictness::Strict
        } else {
            Strictness::Both
        }
    }

    /// Returns the harness files that the test needs, in order, as paths below the root.
    ///
    /// # Errors
    /// An include outside the directory of the harness.
    fn harness(&self) -> Result<Vec<String>, IncludeError> {
        if self.matter.has_flag("raw") {
            return Ok(Vec::new());
        }
        self.matter.check_includes()?;
        let async_harness = self.matter.has_flag("async").then_some(ASYNC_INCLUDE);
        let includes = self.matter.includes.iter().map(String::as_str);
        let names = DEFAULT_INCLUDES
            .into_iter()
            .chain(async_harness)
            .chain(includes);
        let dir = self.checkout.join(HARNESS_DIR);
        Ok(names
            .map(|name| format!("{}/{name}", dir.display()))
            .collect())
    }

    /// Checks that no include escapes the harness directory through a symlink. If `assert.js`
    /// escapes too, the whole tree consists of symlinks, like Bazel's runfiles, and their targets
    /// are meaningless.
    fn check_links(&self, root: &Path) -> Result<(), IncludeError> {
        let dir = root.join(&self.checkout).join(HARNESS_DIR);
        let escapes = |name: &str| {
            // Resolving a path costs a system call per directory, so do it only for the few
            // includes that are nested or are symlinks.
            let file = dir.join(name);
            (name.contains('/') || file.is_symlink())
                && matches!((file.real_path(), dir.real_path()), (Ok(file), Ok(dir)) if !file.starts_with(&dir))
        };
        match self.matter.includes.iter().find(|name| escapes(name)) {
            Some(name) if !escapes(DEFAULT_INCLUDES[0]) => Err(IncludeError::Link(name.clone())),
            _ => Ok(()),
        }
    }

    /// Returns the progress marks that the test needs, given the pieces of its compiled file.
    fn marks(
        &self,
        host: &HostConfig,
        goal: &GoalInvocation,
        file: &[HostTemplatePiece],
    ) -> ProgressMarkers {
        // A test that cannot print a mark is judged by its exit code and its error, like a `raw`
        // test.
        if self
            .matter
            .includes
            .iter()
            .any(|name| name == SILENCING_INCLUDE)
        {
            return ProgressMarkers::None;
        }
        // `$DONE` may run although the script threw, and a shell may then report only a rejection.
        let may_be_excused = self.matter.has_flag("async")
            && self.matter.negative.is_none()
            && host.uncaught.pattern.contains("<rejection>");
        let is_marked = (self.matter.needs_end_mark() || may_be_excused)
            && has_piece(file, HostTemplatePiece::Mark);
        match (is_marked, goal.has_harness(file)) {
            (true, true) => ProgressMarkers::End,
            (true, false) => ProgressMarkers::BareEnd,
            (false, true) if self.matter.negative.is_some() => match self.error_tag(host) {
                Ok(Some(error_tag)) => ProgressMarkers::Tagged(error_tag),
                _ => ProgressMarkers::HarnessLoaded,
            },
            (false, _) => ProgressMarkers::None,
        }
    }

    /// Returns the error tag that the test needs on this host, if any.
    ///
    /// # Errors
    /// The test must not run on this host, because it could pass with the wrong error.
    pub fn error_tag(&self, host: &HostConfig) -> Result<Option<ErrorNameTag>, UnprovableError> {
        let (Some(kind), Some(goal)) = (self.matter.runtime_error(), host.goal(&self.matter))
        else {
            return Ok(None);
        };
        let error_type = host.error_type.ok_or(UnprovableError::NoErrorType)?;
        if kind == "SyntaxError" && !goal.is_one_program() && !host.shows_runtime_phase() {
            return Err(UnprovableError::NoPhase);
        }
        if error_type == ErrorTypeSource::Constructor {
            return Ok(None);
        }
        if !goal.has_harness(&goal.file(false)) {
            return Err(UnprovableError::NoHarness);
        }
        match ErrorNameTag::new(kind, self.matter.has_flag("raw")) {
            Some(error_tag) if !self.may_bypass_tag => Ok(Some(error_tag)),
            _ => Err(UnprovableError::Forgeable),
        }
    }

    /// Returns how to run the test in one mode on this host, or `None` if the host has no way to
    /// run this kind of test (a module).
    ///
    /// # Errors
    /// As [`Self::harness`].
    pub fn invocation(
        &self,
        host: &HostConfig,
        strict: bool,
        root: &ReadRoot,
    ) -> Result<Option<ModeInvocation>, IncludeError> {
        let Some(goal) = host.goal(&self.matter) else {
            return Ok(None);
        };
        let negative = self.matter.negative.as_ref();
        let file = goal.file(self.matter.must_not_parse());
        let marks = self.marks(host, &goal, &file);
        let harness = self.harness()?;
        if !harness.is_empty() {
            self.check_links(root)?;
        }
        let substitutions = host.substitutions(strict, &harness, marks, &self.file);
        let beside = if self.may_import && goal.imports_beside {
            importable_files(root, &self.file)
        } else {
            Vec::new()
        };
        let report = match marks {
            ProgressMarkers::HarnessLoaded | ProgressMarkers::Tagged(_)
                if goal.is_one_program() =>
            {
                HarnessLoadMarker::Joined
            }
            ProgressMarkers::HarnessLoaded | ProgressMarkers::Tagged(_) => HarnessLoadMarker::Apart,
            _ => HarnessLoadMarker::Silent,
        };
        Ok(Some(ModeInvocation {
            args: host
                .flags(&self.matter)
                .map(CommandArg::Text)
                .chain(goal.args(&self.file))
                .collect(),
            recipe: FileRecipe {
                beside,
                ..substitutions.recipe(&file, goal.harness())
            },
            judge: Judge::Test262 {
                negative: negative.cloned(),
                asynchronous: self.matter.has_flag("async"),
                uncaught: UncaughtErrorFormat {
                    tagged: matches!(marks, ProgressMarkers::Tagged(_)),
                    ..host.uncaught.clone()
                },
                harness: report,
                marks_end: matches!(marks, ProgressMarkers::End | ProgressMarkers::BareEnd),
            },
        }))
    }

    /// Returns the warm engine's arguments and the recipe for running the test in it in one mode,
    /// or `None` if the test must run cold.
    pub fn warm_invocation(
        &self,
        host: &HostConfig,
        strict: bool,
    ) -> Option<(Vec<CommandArg>, FileRecipe)> {
        // A warm engine reports errors differently and might not print the error tag, so tests that
        // need a tag run cold.
        if self.error_tag(host) != Ok(None) {
            return None;
        }
        let goal = host.warm.as_ref()?.goal(self, host.module.is_some())?;
        let harness = self.harness().ok()?;
        let pieces = goal.file(false);
        let substitutions = host.substitutions(
            strict,
            &harness,
            self.marks(host, goal, &pieces),
            &self.file,
        );
        let recipe = substitutions.recipe(&pieces, goal.harness());
        Some((goal.args(&self.file), recipe))
    }
}

/// A test whose source has been read.
#[derive(Debug)]
pub struct PreparedTest262 {
    /// The test's suite.
    pub suite: Arc<Test262Suite>,
    /// The information from the test's source.
    pub source: Test262SourceInfo,
    /// Why the test is skipped, if it is.
    pub skipped: Option<SourceSkipReason>,
}

impl PreparedTest262 {
    /// Returns the strings that [`Self::new`] searches for in a source.
    pub fn search_strings(host: &HostConfig) -> Vec<&str> {
        host.mentions()
            .chain(IMPORT_MARKERS)
            .chain(COLD_ONLY_WORDS)
            .collect()
    }

    /// Creates a test. Only the occurrences of [these strings](Self::search_strings) in `source`
    /// matter, unless the test expects a runtime error.
    pub fn new(
        suite: &Arc<Test262Suite>,
        name: &str,
        file: String,
        matter: Frontmatter,
        source: &[u8],
    ) -> Self {
        let host = &suite.host;
        let test = Test262SourceInfo {
            checkout: suite.checkout.clone(),
            ..Test262SourceInfo::new(host, name, file, matter, source)
        };
        let by_host = |reason: String, origin| SourceSkipReason {
            reason,
            origin: match origin {
                HostLimitOrigin::BuiltIn => SkipOrigin::FixedLimit,
                HostLimitOrigin::Probe => SkipOrigin::Probe,
                HostLimitOrigin::Custom | HostLimitOrigin::Line(_) => SkipOrigin::HostFile,
            },
            line: match origin {
                HostLimitOrigin::Line(line) => Some(line),
                HostLimitOrigin::BuiltIn | HostLimitOrigin::Probe | HostLimitOrigin::Custom => None,
            },
        };
        let skipped = if let Some(option) = suite.features.skip_reason(&test.matter) {
            Some(SourceSkipReason {
                reason: option,
                origin: SkipOrigin::Option,
                line: None,
            })
        } else if let Some((reason, origin)) = host.skip_reason(name, &test.matter, source) {
            Some(by_host(reason.to_owned(), origin))
        } else if let Err(unprovable) = test.error_tag(host) {
            let is_probed = host.kind == PROBED
                && matches!(unprovable, UnprovableError::NoErrorType)
                && !test.matter.has_flag("raw");
            Some(if is_probed {
                by_host(
                    "the shell's output does not show the type of an error".into(),
                    HostLimitOrigin::Probe,
                )
            } else {
                by_host(unprovable.to_string(), HostLimitOrigin::BuiltIn)
            })
        } else {
            None
        };
        Self {
            suite: Arc::clone(suite),
            source: test,
            skipped,
        }
    }

    /// Reads a test from its `file`, which is relative to the root.
    ///
    /// # Errors
    /// The file cannot be read, or its frontmatter is invalid.
    pub fn read(suite: &Arc<Test262Suite>, name: &str, file: String) -> Result<Self, TestError> {
        let root = suite.run.root();
        let source = read(root, &root.join(&file))?;
        let matter = Frontmatter::read(&source)
            .map_err(|error| Test262Error::Frontmatter(file.clone(), error))?;
        Ok(Self::new(suite, name, file, matter, &source))
    }

    /// Builds an instance's case from the source as it was read.
    fn case_as_read(&self, context: CaseContext<'_>) -> Result<TestCase, TestError> {
        let run = &self.suite.run;
        let invocation = self
            .source
            .invocation(&self.suite.host, context.strict, run.root())
            .map_err(|error| Test262Error::Include(self.source.file.clone(), error))?;
        let (host_args, recipe, judge) = match invocation {
            Some(invocation) => (
                invocation.args,
                Some(Box::new(invocation.recipe)),
                invocation.judge,
            ),
            // The host cannot run the test. It is listed but skipped, so these are placeholders.
            None => (Vec::new(), None, Judge::ExitCode),
        };
        let args: Vec<CommandArg> = context
            .run
            .build
            .extra_flags
            .iter()
            .chain(&context.variant_flags)
            .chain(&context.status_flags)
            .cloned()
            .map(CommandArg::Text)
            .chain(host_args)
            .collect();
        let mut timeout_factor = context.slow_factor();
        if run.options.timeout.is_none() {
            timeout_factor *= TIMEOUT / run.rules.timeout;
        }
        for (flag, factor) in SLOW_FLAGS {
            if args
                .iter()
                .any(|arg| matches!(arg, CommandArg::Text(text) if text == flag))
            {
                timeout_factor *= factor;
            }
        }
        let expectation = context.expectation(None);
        let mut case = TestCase {
            slashed_paths: OperatingSystem::HOST == OperatingSystem::Windows,
            warm: self.warm(&context),
            is_forkable: !self.source.matter.has_flag("module")
                && self.suite.host.can_share_start(),
            env: run.build.env.clone(),
            reason_patterns: self.suite.host.reason_patterns.clone(),
            recipe,
            random_seed: None,
            process: self.suite.host.cwd.clone().map(|dir| {
                Box::new(ProcessSetup {
                    dir: Some(dir),
                    ..ProcessSetup::default()
                })
            }),
            ..context.into_case(
                self.suite.program.clone(),
                args,
                timeout_factor,
                judge,
                expectation,
            )
        };
        // The harness may be the only generated file of a module, which would then be taken for the test.
        if self.source.matter.has_flag("module") {
            case.source = Some(CommandArg::Path(self.source.file.clone()));
        }
        if self.suite.has_portable_results {
            if OperatingSystem::HOST == OperatingSystem::Linux {
                case.env.insert("LANG".into(), self.suite.host.lang.clone());
            }
            let restored = run.options.restored.get(&case.id);
            let zone = restored.and_then(|conditions| conditions.zone.as_ref());
            if zone
                .or(run.options.variables.get("TZ"))
                .is_none_or(String::is_empty)
            {
                // Other zones need a database, without which engines silently disagree.
                case.env.insert("TZ".into(), "UTC".into());
            }
            if run.options.memory_limit.is_none() {
                case.memory_limit = Some(MEMORY_LIMIT);
            }
        }
        Ok(case)
    }

    /// Returns how to run this instance warm, or `None` if it must run cold.
    fn warm(&self, context: &CaseContext<'_>) -> Option<Box<WarmRunSpec>> {
        let warming = self.suite.run.options.warm.as_ref()?;
        let has_own_flags = !context.status_flags.is_empty() || !context.variant_flags.is_empty();
        let is_always_cold = self.suite.always_cold.matches(&context.name.name, |_| {});
        if warming.has_ended() || has_own_flags || is_always_cold {
            return None;
        }
        let (host_args, recipe) = self
            .source
            .warm_invocation(&self.suite.host, context.strict)?;
        let flags = context.run.build.extra_flags.iter().cloned();
        Some(Box::new(WarmRunSpec {
            args: flags.map(CommandArg::Text).chain(host_args).collect(),
            recipe,
            tests: warming.tests_per_process,
            checked: warming.is_in_check_sample(&context.id, context.run.options.random_seed),
        }))
    }
}

impl PreparedTest for PreparedTest262 {
    fn strictness(&self) -> Strictness {
        self.source.strictness()
    }

    fn skipped(&self) -> Option<&SourceSkipReason> {
        self.skipped.as_ref()
    }

    fn skip_cause(&self) -> Option<SettingSource> {
        let SourceSkipReason { reason, line, .. } = self
            .skipped
            .as_ref()
            .filter(|skipped| skipped.origin != SkipOrigin::Option)?;
        let host = &self.suite.host;
        let cause = SettingSource::new(format!("{reason} (host {})", host.kind));
        Some(match line {
            Some(line) => cause.at(Path::new(&host.kind), *line),
            None => cause,
        })
    }

    fn features(&self) -> &[String] {
        &self.source.matter.features
    }

    fn labels(&self, name: &str) -> Option<TestLabels> {
        Some(labels(name, &self.source.matter))
    }

    fn case(&self, context: CaseContext<'_>) -> Result<TestCase, TestError> {
        let file = &self.source.file;
        if self.suite.run.options.list_only || !self.suite.may_have_changed(file) {
            return self.case_as_read(context);
        }
        // The engine gets the current source, so the current frontmatter must judge it.
        let current = Self::read(&self.suite, &context.name.name, file.clone())?;
        if current.strictness() != self.strictness()
            || current.skipped.is_some() != self.skipped.is_some()
        {
            return Err(Test262Error::Edited(file.clone()).into());
        }
        current.case_as_read(context)
    }
}

/// Returns the first two directories of a test's name, or the only one if there is no second.
pub fn area(name: &str) -> &str {
    let Some((dirs, _)) = name.rsplit_once('/') else {
        return "";
    };
    match dirs.match_indices('/').nth(1) {
        Some((end, _)) => &dirs[..end],
        None => dirs,
    }
}

/// Returns the labels of a test with this name and frontmatter.
pub fn labels(name: &str, matter: &Frontmatter) -> TestLabels {
    let Frontmatter {
        features,
        esid,
        es5id,
        es6id,
        ..
    } = matter.clone();
    TestLabels {
        area: area(name).to_owned(),
        features,
        esid,
        es5id,
        es6id,
        is_negative: matter.negative.is_some(),
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use flotilla_messages::{ErrorPhase, ExpectedError, RecipePart};

    use super::*;

    fn source(flags: &[&str]) -> Test262SourceInfo {
        let flags = flags.iter().map(|flag| (*flag).to_owned()).collect();
        let includes = vec!["compareArray.js".to_owned()];
        Test262SourceInfo {
            matter: Frontmatter {
                flags,
                includes,
                ..Frontmatter::default()
            },
            checkout: PathBuf::new(),
            file: "test/a.js".into(),
            may_import: false,
            may_bypass_tag: false,
            needs_own_process: false,
        }
    }

    fn invocation(source: &Test262SourceInfo, host: &HostConfig, strict: bool) -> ModeInvocation {
        source
            .invocation(host, strict, &Path::new("/").into())
            .unwrap()
            .unwrap()
    }

    #[test]
    fn flags_choose_halves_and_harness() {
        assert_eq!(source(&[]).strictness(), Strictness::Both);
        assert_eq!(source(&["raw"]).strictness(), Strictness::Sloppy);
        assert_eq!(source(&["module", "raw"]).strictness(), Strictness::Module);
        assert_eq!(source(&["onlyStrict"]).strictness(), Strictness::Strict);
        assert_eq!(
            source(&["async"]).harness().unwrap(),
            [
                "assert.js",
                "sta.js",
                "doneprintHandle.js",
                "compareArray.js"
            ]
            .map(|name| format!("harness/{name}"))
        );
        assert!(source(&["raw", "async"]).harness().unwrap().is_empty());
    }

    #[test]
    fn raw_tests_stay_as_they_are() {
        let host = HostConfig::named("d8").unwrap();
        let raw = invocation(&source(&["raw"]), &host, false);
        assert_eq!(raw.recipe.parts, [RecipePart::File("test/a.js".into())]);
        let strict = invocation(&source(&[]), &host, true);
        assert_matches!(
            &strict.recipe.parts[0],
            RecipePart::Text(text) if text.starts_with("\"use strict\";\n")
        );
    }

    #[test]
    fn includes_stay_below_the_harness() {
        let with = |include: &str| {
            let mut source = source(&[]);
            source.matter.includes = vec![include.to_owned()];
            source
                .harness()
                .map(|files| files[2].clone())
                .map_err(|error| Test262Error::Include(source.file, error))
        };
        assert_eq!(with("sm/a.js").unwrap(), "harness/sm/a.js");
        assert_eq!(
            with("../x.js").unwrap_err().to_string(),
            "test/a.js: the include '../x.js' is not below harness/"
        );
        assert!(with("a/../../x.js").is_err() && with("/etc/x.js").is_err());
    }

    /// Returns the contents of a negative test's files, and whether its judge waits for the
    /// harness's report.
    fn negative(kind: &str, phase: ErrorPhase, flags: &[&str]) -> (String, bool) {
        let mut source = source(flags);
        source.matter.negative = Some(ExpectedError {
            phase,
            kind: "SyntaxError".into(),
        });
        let invocation = invocation(&source, &HostConfig::named(kind).unwrap(), false);
        let texts = invocation.recipe.all_parts().filter_map(|part| match part {
            RecipePart::Text(text) => Some(text.as_str()),
            _ => None,
        });
        (
            texts.collect(),
            !matches!(
                invocation.judge,
                Judge::Test262 {
                    harness: HarnessLoadMarker::Silent,
                    ..
                }
            ),
        )
    }

    /// An engine that does not load the harness must not pass negative tests with the harness's
    /// error.
    #[test]
    fn the_harness_of_a_negative_test_reports_wherever_it_can() {
        for kind in ["boa", "builtin", "d8", "hermes", "jsc", "node", "qjs", "sm"] {
            let (texts, is_awaited) = negative(kind, ErrorPhase::Runtime, &[]);
            assert!(
                is_awaited && texts.contains("Test262:HarnessLoaded"),
                "{kind}: {texts}"
            );
        }
        // The prelude is read before raw tests, too.
        assert!(negative("d8", ErrorPhase::Parse, &["raw"]).1);
        assert!(!negative("node", ErrorPhase::Parse, &["raw"]).1);
    }

    #[test]
    fn a_test_that_must_not_parse_shares_its_program_with_nothing() {
        assert_eq!(
            negative("hermes", ErrorPhase::Parse, &[]),
            (String::new(), false)
        );
    }

    #[test]
    fn an_area_is_the_first_two_directories() {
        assert_eq!(area("built-ins/Array/prototype/map/a"), "built-ins/Array");
        assert_eq!(area("built-ins/Array/length"), "built-ins/Array");
        assert_eq!(area("harness/assert"), "harness");
        assert_eq!(area("a"), "");
    }
}
