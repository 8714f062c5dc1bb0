//! Recognizes and opens V8's own suites.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use flotilla_messages::Program;

use super::listed::{ListedTest, ListingInputs, list};
use super::pattern::of_rules;
use super::suite::V8Suite;
use super::walk_rules::walk_rules;
use super::wasm::FlagTables;
use crate::expectations::StatusFile;
use crate::files::select::Pattern;
use crate::kind::opening::{Typed, any_suite};
use crate::kind::{Candidate, Loader, Missing, Opened, Opening, VariantChoice};
use crate::kit::error::OpenError;
use crate::kit::options::{Framework, Shell};
use crate::kit::place::Place;
use crate::v8::dialect::{FileCheckExit, Judging, Listing, Property, SuiteRules, SuiteVariants};
use crate::v8::facts::{D8, RunFacts};
use crate::v8::runner_source::SuiteConfig;
use crate::v8::tables::{DEFAULT, feature_flags, skipped_features};

/// The loader of V8's suites: opens suites whose names the tree's version knows.
#[derive(Clone, Debug)]
pub struct V8Loader {
    run: Arc<RunFacts>,
}

impl V8Loader {
    /// Creates a loader for one run.
    pub fn new(run: Arc<RunFacts>) -> Self {
        Self { run }
    }

    fn rules(&self, name: &str) -> Option<&'static SuiteRules> {
        self.run.dialect.suites.find(name)
    }

    /// Returns the variant that a suite runs in even if it is not selected.
    fn also(&self, rules: &SuiteRules, dir: &Path) -> Option<String> {
        let name = match rules.variants {
            SuiteVariants::And(name) => name,
            SuiteVariants::Default if self.run.dialect.default_suites_always => {
                return Some(DEFAULT.into());
            }
            _ => return None,
        };
        let config = self.run.root().read(dir.join("testcfg.py")).ok()?;
        let is_named = memchr::memmem::find(&config, format!("\"{name}\"").as_bytes()).is_some();
        (is_named
            && self
                .run
                .tables
                .variants
                .iter()
                .any(|variant| variant.name == name))
        .then(|| name.into())
    }
}

impl Loader for V8Loader {
    fn is_root(dir: &Path) -> bool {
        any_suite(dir, Self::is_suite)
    }

    fn is_suite(dir: &Path, name: &str) -> bool {
        dir.join(format!("{name}.status")).is_file() || dir.join("testcfg.py").is_file()
    }

    fn recognizes(&self, _: &Path, name: &str) -> bool {
        self.rules(name).is_some()
    }

    fn pattern(&self, dir: &Path, name: &str, typed: Typed<'_>) -> Option<Pattern> {
        of_rules(self.rules(name)?, dir, typed)
    }

    fn choose(&self, dir: PathBuf, name: &str) -> Result<Option<Candidate<'_>>, OpenError> {
        Ok(self.rules(name).map(|rules| Candidate {
            name: name.to_owned(),
            needs_build: rules.shell != D8,
            also: self.also(rules, &dir),
            dir,
            open: Box::new(|opening| {
                SuiteOpener {
                    run: &self.run,
                    rules,
                    opening,
                }
                .open()
            }),
        }))
    }
}

/// A suite that is being opened.
struct SuiteOpener<'a> {
    run: &'a Arc<RunFacts>,
    rules: &'static SuiteRules,
    opening: &'a Opening<'a>,
}

impl SuiteOpener<'_> {
    fn open(&self) -> Result<Opened, OpenError> {
        let Self {
            run,
            rules,
            opening:
                Opening {
                    name,
                    dir,
                    reading,
                    by_group,
                    ..
                },
        } = self;
        if let Some(missing) = self.missing_program().filter(|_| *by_group) {
            return Ok(Opened {
                missing: vec![missing],
                ..Opened::default()
            });
        }
        let path = dir.path().join(format!("{name}.status"));
        let bytes = run.root().read(&path).map_err(|source| OpenError::Read {
            path: path.clone(),
            source,
        })?;
        let shown = path.strip_prefix(run.root()).unwrap_or(&path);
        let status = StatusFile::read(shown, &String::from_utf8_lossy(&bytes), *reading)?;
        let program = run.program(rules.shell);
        let (config, mut problems) = SuiteConfig::read(dir.path(), run.root());
        if rules.judging == Judging::FileCheck
            && run.dialect.filecheck.exit == FileCheckExit::Unknown
        {
            let file = shown.with_file_name("testcfg.py");
            problems.push(format!(
                "{}: cannot read which tests must crash; exit codes are ignored",
                file.display()
            ));
        }
        let mut listed = self.list(&program, &config)?;
        let missing = if *by_group {
            self.leave_out_not_built(&mut listed)
        } else {
            Vec::new()
        };
        Ok(Opened {
            suite: Some(Box::new(Arc::new(self.suite(program, config, listed)?))),
            status,
            missing,
            // In known versions, the built-in tables cover whatever could not be read.
            not_understood: if reading.variables.allows_unknown() {
                problems
            } else {
                Vec::new()
            },
            ..Opened::default()
        })
    }

    /// Lists the tests that are not simply files.
    fn list(&self, program: &Program, config: &SuiteConfig) -> Result<Vec<ListedTest>, OpenError> {
        let Self {
            run,
            rules,
            opening,
        } = self;
        let how_to_make = match &program {
            Program::Shell(shell) => run
                .build
                .how_to_make(Path::new(&shell.resolve(run.root())), run.root()),
            Program::Builtin => String::new(),
        };
        let inputs = ListingInputs {
            dir: &opening.dir,
            root: run.root(),
            listings: &run.options.listings,
            program,
            prefix: &run.prefix,
            config,
            extra_flags: &run.extra_flags,
            seed: run.options.random_seed,
            how_to_make: &how_to_make,
        };
        list(rules, &inputs)
    }

    fn suite(
        &self,
        program: Program,
        config: SuiteConfig,
        listed: Vec<ListedTest>,
    ) -> Result<V8Suite, OpenError> {
        let Self {
            run,
            rules,
            opening: Opening { dir, also, .. },
        } = self;
        let root = run.root();
        let mut shells: Vec<&String> = listed
            .iter()
            .filter_map(|test| test.shell.as_ref())
            .collect();
        shells.sort_unstable();
        shells.dedup();
        let mut test_dirs: Vec<PathBuf> = rules
            .test_dirs
            .iter()
            .map(|test_dir| dir.path().join(test_dir))
            .collect();
        test_dirs.sort();
        let is_test262 = rules.judging == Judging::Test262;
        let args = |files: &[&str]| {
            files
                .iter()
                .map(|file| dir.arg_normalized(root, file))
                .collect()
        };
        Ok(V8Suite {
            run: Arc::clone(run),
            rules,
            test_dirs: test_dirs
                .iter()
                .map(|test_dir| Place::new(root, test_dir))
                .collect(),
            walk: walk_rules(rules, &config, run.build.has(Property::NoI18n)),
            programs: shells
                .into_iter()
                .map(|shell| (shell.clone(), run.program(shell)))
                .collect(),
            listed,
            variants: variants(rules, config.additional_variants.unwrap_or_default(), *also),
            before: args(rules.before),
            number_fuzzer_file: rules
                .number_fuzzer_file
                .filter(|_| run.options.framework == Framework::NumFuzzer)
                .map(|file| dir.arg_normalized(root, file)),
            after: args(rules.after),
            program,
            flag_tables: if rules.proposals {
                FlagTables::read(&root.at(dir.path()))?
            } else {
                FlagTables::default()
            },
            source_flags: match config.default_flags.filter(|_| rules.proposals) {
                Some(own) => own,
                None => rules
                    .source_flags
                    .iter()
                    .map(|flag| (*flag).into())
                    .collect(),
            },
            feature_flags: if is_test262 {
                feature_flags(&root.at(dir.path()), &run.dialect)?
            } else {
                Vec::new()
            },
            skipped_features: if is_test262 {
                skipped_features(&root.at(dir.path()))?
            } else {
                Vec::new()
            },
            local_staging_once: is_test262 && run.dialect.test262.local_staging_once,
            dir: dir.clone(),
        })
    }

    /// Returns the suite's program if the suite needs it and the build lacks it. Without a build, returns `None`.
    fn missing_program(&self) -> Option<Missing> {
        // A shell that the user named is no part of the build: if it is missing, that is an error.
        let is_named = self.rules.shell == D8 && matches!(self.run.options.shell, Shell::Path(_));
        let needs_one = self.run.build.dir.is_some()
            && !is_named
            && match self.rules.listing {
                Listing::Fuzzer { .. } | Listing::Nothing => false,
                Listing::Binary(_) => true,
                _ => !self.run.options.lists,
            };
        needs_one
            .then(|| self.run.missing(self.opening.name, self.rules.shell))
            .flatten()
    }

    /// Removes the tests whose own programs the build lacks, and returns these programs.
    fn leave_out_not_built(&self, listed: &mut Vec<ListedTest>) -> Vec<Missing> {
        if self.run.build.dir.is_none() || self.run.options.lists {
            return Vec::new();
        }
        let shells: BTreeSet<String> = listed
            .iter()
            .filter_map(|test| test.shell.clone())
            .collect();
        let gone: Vec<(String, Missing)> = shells
            .into_iter()
            .filter_map(|shell| Some((shell.clone(), self.run.missing(self.opening.name, &shell)?)))
            .collect();
        let is_gone = |shell: &String| gone.iter().any(|(gone, _)| gone == shell);
        listed.retain(|test| !test.shell.as_ref().is_some_and(is_gone));
        gone.into_iter().map(|(_, missing)| missing).collect()
    }
}

/// Returns the variants that a suite's tests run in. `additional` is the list of variants in the suite's `testcfg.py`.
fn variants(rules: &SuiteRules, additional: Vec<String>, also: Option<usize>) -> VariantChoice {
    let default = || vec![DEFAULT.to_owned()];
    VariantChoice {
        only: match rules.variants {
            SuiteVariants::Default => default(),
            SuiteVariants::Additional => [default(), additional].concat(),
            SuiteVariants::All | SuiteVariants::And(_) | SuiteVariants::Fast => Vec::new(),
        },
        fast: rules.variants == SuiteVariants::Fast,
        also,
    }
}
