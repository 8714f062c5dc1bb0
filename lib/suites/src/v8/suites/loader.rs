//! Recognizes and opens V8's suites, and selects their tests by file path.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use flotilla_messages::TestProgram;

use super::listed::{ListedTest, ListingInputs, list};
use super::wasm::FlagTables;
use super::{V8Suite, walk_rules};
use crate::common::arg_dir::ArgDir;
use crate::common::error::OpenError;
use crate::common::owned;
use crate::expectations::StatusFile;
use crate::files::read_text;
use crate::files::select::{SelectorOrigin, TestPattern, TestSelector};
use crate::interface::{
    DEFAULT, MissingProgram, OpenContext, OpenedSuite, ProjectConfig, RequestedSuite, SuiteLoader,
    UnrecognizedPython, UserSuppliedPath, VariantChoice,
};
use crate::syntax::glob::has_extension;
use crate::v8::dialect::{
    BuildProperty, FileCheckExit, JudgingMethod, LINES_SUFFIX, ListingMethod, SuiteVariants,
    TEMPLATE_SUFFIX, V8SuiteRules,
};
use crate::v8::runner_source::TestcfgData;
use crate::v8::tables::{feature_flags, skipped_features};
use crate::v8::tree::{D8, V8Tree};
use crate::v8::upstream_listing::{
    EXPECTED_FILE_JUDGE, is_known_config, unknown_code, unknown_judging,
};

impl V8Tree {
    fn rules(&self, name: &str) -> Option<&'static V8SuiteRules> {
        self.dialect().suites.find(name)
    }

    /// Returns the variant that a suite runs in even if it is not selected.
    fn forced_variant(&self, rules: &V8SuiteRules, dir: &Path) -> Option<String> {
        let SuiteVariants::And(name) = rules.variants else {
            return None;
        };
        let config = self.run.root().read(dir.join("testcfg.py")).ok()?;
        let is_named = memchr::memmem::find(&config, format!("\"{name}\"").as_bytes()).is_some();
        (is_named
            && self
                .tables
                .variants
                .iter()
                .any(|variant| variant.name == name))
        .then(|| name.into())
    }
}

impl SuiteLoader for Arc<V8Tree> {
    fn recognizes(&self, _: &Path, name: &str) -> bool {
        self.rules(name).is_some()
    }

    /// In `SUITE/PATTERN`, V8's runner reads `**` as `*`. It has no patterns for files.
    fn selectors(&self, text: &str, _: &[String]) -> Option<Vec<TestSelector>> {
        let (suite, pattern) = text.split_once('/')?;
        if !pattern.contains("**/") || has_extension(pattern) {
            return None;
        }
        let dir = self.run.test_root.join(suite);
        let is_own =
            dir.join(format!("{suite}.status")).exists() && !dir.join("suite.toml").exists();
        if !is_own {
            return None;
        }
        Some(vec![
            TestSelector::new(&text.replace("**/", "*/"), SelectorOrigin::Named).with_text(text),
        ])
    }

    fn pattern(&self, dir: &Path, name: &str, typed: UserSuppliedPath<'_>) -> Option<TestPattern> {
        pattern_for(self.rules(name)?, dir, typed)
    }

    fn candidate(&self, dir: PathBuf, name: &str) -> Result<RequestedSuite<'_>, OpenError> {
        let rules = self
            .rules(name)
            .ok_or_else(|| OpenError::UnsupportedSuite {
                name: name.to_owned(),
                known: Vec::new(),
            })?;
        Ok(RequestedSuite {
            name: name.to_owned(),
            lacks_build: rules.shell != D8 && self.run.programs.dir().is_none(),
            forced_variant: self.forced_variant(rules, &dir),
            dir,
            open: Box::new(|opening: &OpenContext<'_>| {
                SuiteOpener {
                    run: &self.run,
                    tree: self,
                    rules,
                    opening,
                }
                .open()
            }),
        })
    }
}

/// A suite that is being opened.
struct SuiteOpener<'a> {
    run: &'a Arc<ProjectConfig>,
    tree: &'a Arc<V8Tree>,
    rules: &'static V8SuiteRules,
    opening: &'a OpenContext<'a>,
}

impl SuiteOpener<'_> {
    fn open(&self) -> Result<OpenedSuite, OpenError> {
        let Self {
            run,
            tree,
            rules,
            opening:
                OpenContext {
                    name,
                    dir,
                    file_context,
                    by_group,
                    ..
                },
        } = self;
        if *by_group && let Some(missing) = self.missing_program() {
            return Ok(OpenedSuite {
                missing: vec![missing],
                ..OpenedSuite::default()
            });
        }
        let path = dir.join(format!("{name}.status"));
        let text = read_text(run.root(), &path)?;
        let shown = run.relative(&path);
        let status = StatusFile::read(shown, &text, *file_context)?;
        let program = tree.program(rules.shell);
        let (config, mut problems) = TestcfgData::read(dir.path(), run.root());
        if rules.judging == JudgingMethod::FileCheck
            && tree.dialect().filecheck.exit == FileCheckExit::Unknown
        {
            let file = shown.with_file_name("testcfg.py");
            problems.push(format!(
                "{}: cannot read which tests must crash; exit codes are ignored",
                file.display()
            ));
        }
        let inputs = ListingInputs {
            run,
            dir,
            program: &program,
            config: &config,
        };
        let mut listed = match list(rules, &inputs) {
            // The other suites need no Python.
            Err(error @ OpenError::Templates(_)) => {
                return Ok(OpenedSuite {
                    refused: Some(format!("the suite {name} is not run: {error}")),
                    ..OpenedSuite::default()
                });
            }
            listed => listed?,
        };
        let missing = if *by_group {
            self.remove_unbuilt(&mut listed)
        } else {
            Vec::new()
        };
        let mut suite = self.suite(program, config, listed);
        // In known versions, the built-in tables cover whatever could not be read.
        if !file_context.variables.allows_unknown()
            && is_known_config(tree, name, &suite.config_file())
        {
            problems.clear();
        }
        let mut unknown_path = unknown_code(tree, name, &suite.config_file());
        // test262's `testcfg.py` imports code from the data, so a query would only give a traceback.
        // `flotilla-plan` explains how to fetch the data.
        if suite.has_frontmatter() && !dir.join("data/test").is_dir() {
            unknown_path = None;
        }
        // A suite's own judge is in the `outproc` module that has the suite's name.
        let judge = match suite.rules.judging {
            JudgingMethod::Lines { comments: false } => EXPECTED_FILE_JUDGE,
            _ => name,
        };
        let unknown_judging = unknown_judging(tree, judge, &suite.config_file());
        let unreadable = match read_tables(&mut suite) {
            Err(error) if unknown_path.is_none() => return Err(error),
            read => read.err().map(|error| error.to_string()),
        };
        Ok(OpenedSuite {
            suite: Some(Box::new(Arc::new(suite))),
            status,
            missing,
            unknown: unknown_path.map(|path| UnrecognizedPython { path, unreadable }),
            unknown_judging,
            not_understood: problems,
            ..OpenedSuite::default()
        })
    }

    fn suite(&self, program: TestProgram, config: TestcfgData, listed: Vec<ListedTest>) -> V8Suite {
        let Self {
            run,
            tree,
            rules,
            opening,
        } = self;
        let dir = &opening.dir;
        let root = run.root();
        let mut test_dirs: Vec<PathBuf> = rules
            .test_dirs
            .iter()
            .map(|test_dir| dir.join(test_dir))
            .collect();
        test_dirs.sort();
        let args = |files: &[&str]| {
            files
                .iter()
                .map(|file| dir.arg_normalized(root, file))
                .collect()
        };
        V8Suite {
            run: Arc::clone(run),
            tree: Arc::clone(tree),
            rules,
            test_dirs: test_dirs
                .iter()
                .map(|test_dir| ArgDir::new(root, test_dir))
                .collect(),
            walk: walk_rules(rules, &config, tree.build.has(BuildProperty::NoI18n)),
            programs: shells(&listed)
                .into_iter()
                .map(|shell| (shell.clone(), tree.program(shell)))
                .collect(),
            listed,
            variants: variants(
                rules,
                config.additional_variants.unwrap_or_default(),
                opening.forced_variant,
            ),
            before: args(rules.before),
            after: args(rules.after),
            program,
            flag_tables: FlagTables::default(),
            source_flags: match config.default_flags {
                Some(configured) if rules.proposals => configured,
                _ => owned(rules.source_flags),
            },
            feature_flags: Vec::new(),
            skipped_features: Vec::new(),
            dir: dir.clone(),
        }
    }

    /// Returns the suite's program if the suite needs it and the build lacks it. Without a build,
    /// returns `None`.
    fn missing_program(&self) -> Option<MissingProgram> {
        // A shell specified by the user is not part of the build, so it is an error if that shell
        // is missing.
        let is_user_shell = self.rules.shell == D8 && self.run.programs.has_named_engine();
        let needs_one = self.run.build.dir.is_some()
            && !is_user_shell
            && match self.rules.listing {
                ListingMethod::Fuzzer { .. } | ListingMethod::Nothing => false,
                ListingMethod::Binary(_) => true,
                _ => !self.run.options.list_only,
            };
        if !needs_one {
            return None;
        }
        self.tree.missing(self.opening.name, self.rules.shell)
    }

    /// Removes the tests whose programs have not been built, and returns those programs.
    fn remove_unbuilt(&self, listed: &mut Vec<ListedTest>) -> Vec<MissingProgram> {
        if self.run.build.dir.is_none() || self.run.options.list_only {
            return Vec::new();
        }
        let missing: Vec<MissingProgram> = shells(listed)
            .into_iter()
            .filter_map(|shell| self.tree.missing(self.opening.name, shell))
            .collect();
        listed.retain(|test| {
            missing
                .iter()
                .all(|missing| test.shell.as_ref() != Some(&missing.target))
        });
        missing
    }
}

/// Returns the names of the programs that tests use instead of their suite's program.
fn shells(listed: &[ListedTest]) -> BTreeSet<&String> {
    listed
        .iter()
        .filter_map(|test| test.shell.as_ref())
        .collect()
}

/// Loads the tables of flags and features from a suite's `testcfg.py`.
fn read_tables(suite: &mut V8Suite) -> Result<(), OpenError> {
    let dir = suite.run.root().at(suite.dir.path());
    if suite.rules.proposals {
        suite.flag_tables = FlagTables::read(&dir)?;
    }
    if suite.has_frontmatter() {
        suite.feature_flags = feature_flags(&dir, suite.tree.dialect())?;
        suite.skipped_features = skipped_features(&dir)?;
    }
    Ok(())
}

/// Returns the variants that a suite's tests run in. `additional` is the list of variants in the
/// suite's `testcfg.py`.
fn variants(
    rules: &V8SuiteRules,
    additional: Vec<String>,
    forced_variant: Option<usize>,
) -> VariantChoice {
    let default = || vec![DEFAULT.to_owned()];
    VariantChoice {
        only: match rules.variants {
            SuiteVariants::Default => default(),
            SuiteVariants::Additional => [default(), additional].concat(),
            SuiteVariants::All | SuiteVariants::And(_) | SuiteVariants::Fast => Vec::new(),
        },
        fast: rules.variants == SuiteVariants::Fast,
        forced_variant,
    }
}

/// Returns the pattern for the tests that a path in the directory of one of V8's suites selects, or
/// `None` if it selects none.
pub fn pattern_for(
    rules: &V8SuiteRules,
    suite_dir: &Path,
    typed: UserSuppliedPath<'_>,
) -> Option<TestPattern> {
    let UserSuppliedPath {
        inside: rest,
        is_name,
        ..
    } = typed;
    let is_listed = !matches!(rules.listing, ListingMethod::Files);
    // A listed test that has a file is named by that file's path in the suite's directory.
    let dirs: &[&str] = if is_listed { &[""] } else { rules.test_dirs };
    let inside = |dir: &&str| match *dir {
        "" => Some(rest),
        dir if rest == dir => Some(""),
        dir => rest.strip_prefix(dir)?.strip_prefix('/'),
    };
    // The longest of several matching directories wins, which leaves the shortest name.
    let mut found: Vec<&str> = dirs.iter().filter_map(inside).collect();
    found.sort_by_key(|name| name.len());
    let is_dir = suite_dir.join(rest).is_dir();
    let Some(name) = found.first() else {
        // A directory above the tests selects all of them.
        let above = dirs.iter().any(|dir| Path::new(dir).starts_with(rest));
        return (is_dir && above).then_some(TestPattern::All);
    };
    if is_listed {
        return suite_dir
            .join(rest)
            .exists()
            .then(|| TestPattern::from_path(name, is_dir));
    }
    let is_file_of_test =
        rules.extensions.iter().any(|end| name.ends_with(end)) && suite_dir.join(rest).is_file();
    // A test's name may also be the path of a directory or of another test's file. In that case,
    // the test is selected only if the argument was given as a name.
    let is_test = |name: &str| {
        dirs.iter()
            .any(|dir| exists_with_extension(&suite_dir.join(dir).join(name), rules))
    };
    if is_test(name) && (is_name || !(is_dir || is_file_of_test)) {
        return Some(TestPattern::Exact((*name).to_owned()));
    }
    if is_dir {
        return Some(TestPattern::from_path(name, true));
    }
    // A failure's location may be in the test's expected output.
    let of_expected = [TEMPLATE_SUFFIX, LINES_SUFFIX]
        .iter()
        .find_map(|suffix| name.strip_suffix(suffix));
    let stem = rules
        .extensions
        .iter()
        .find_map(|extension| name.strip_suffix(extension))
        .or(of_expected.filter(|stem| is_test(stem)))?;
    suite_dir
        .join(rest)
        .is_file()
        .then(|| TestPattern::Exact(stem.to_owned()))
}

/// Returns whether `file` with one of the suite's extensions appended is an existing file.
fn exists_with_extension(file: &Path, rules: &V8SuiteRules) -> bool {
    let with = |extension: &&str| {
        let mut file = file.as_os_str().to_owned();
        file.push(extension);
        Path::new(&file).is_file()
    };
    rules.extensions.iter().any(with)
}
