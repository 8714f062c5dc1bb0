//! Opens a tree. All errors that are possible before a test runs are detected here.

mod conditions;

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, OnceLock};

use flotilla_messages::case::normalize;
use flotilla_messages::with_bytes_shown;

use crate::expectations::entries::Layer;
use crate::expectations::{EntryFile, Expectations, Reading, Variables, given};
use crate::files::select::{NameFilter, Origin, Pattern, Selector};
use crate::kind::{Candidate, Loader, Missing, Opened, Opening};
use crate::kit::error::OpenError;
use crate::kit::options::Options;
use crate::kit::place::Place;
use crate::kit::shard::Sharding;
use crate::plan::cache::Cache;
use crate::plan::choose::{Selected, SelectionContext};
use crate::plan::description::Description;
use crate::plan::instance::TestInstance;
use crate::plan::kinds::{SUITE_FILE, ground, kinds};
use crate::plan::narrow::Narrowing;
use crate::plan::shard::Members;
use crate::plan::suite::Suite;
use crate::plan::tree::Tree;
use crate::plan::unused::file_warnings;
use crate::v8::conflict::Conflicts;
use crate::v8::dialect::Layout;
use crate::v8::facts::{RunFacts, TreeFacts};
use crate::v8::tables::{DEFAULT, Variant};

use conditions::{missing_keys, variables};

impl Tree {
    /// Opens a tree: reads its build configuration, its tables and the selected suites' status files.
    ///
    /// # Errors
    /// Any problem with these files or with the options; see [`OpenError::exit_code`].
    pub fn open(mut options: Options) -> Result<Self, OpenError> {
        options.root = options.root.at(normalize(&options.root));
        let ground = ground(&options)?;
        if options.shard.is_some() && ground.detected.dialect.sharding != Sharding::Hash {
            // Where tests are dealt in turn, a test's shard depends on all others.
            options.recalled.clear();
        }
        let variants = selected_variants(&options, &ground)?;
        let run = Arc::new(RunFacts::new(options, ground)?);
        let variables = variables(
            &run.options,
            &run.build,
            &run.tables,
            &run.detected,
            &run.extra_flags,
        )?;
        let test_root = run.test_root();
        let kinds = kinds(&run);
        let mut notes = Notes::of_run(&run, &kinds);
        notes.not_understood.extend(missing_keys(
            &run.build,
            &run.tables,
            &variables,
            &run.detected,
        )?);
        // What was not understood so far may concern any suite.
        let doubt = doubt_from(&notes.not_understood);

        let among = SelectionContext {
            run: &run,
            test_root: &test_root,
            kinds: &kinds,
        };
        let Selected {
            selectors,
            suites: mut chosen,
            directories,
            known,
            exclusions,
            unsupported,
        } = among.select(&mut notes.warnings)?;
        notes.unsupported(&unsupported, &run);
        let mut narrowing = Narrowing::new(&run, exclusions, &known)?;
        chosen.retain(|suite| narrowing.is_empty() || narrowing.may_leave(&suite.name));
        if chosen.is_empty() {
            return Err(narrowing.no_suite_left(&run.options, &names(&variants)));
        }
        let opened = Openings {
            among,
            variables: &variables,
            variants: with_those_of_suites(&variants, &chosen, &run),
            selectors: &selectors,
            directories: &directories,
            doubt,
        }
        .open(chosen, &mut notes)?;

        let holds = |variable: &str| variables.holds(variable);
        let conflicts_of =
            |variant| Conflicts::new(&run.tables, run.dialect.contradictions, variant, holds);
        let Found {
            suites,
            refused,
            missing,
            given,
            variants: all_variants,
        } = opened;
        narrowing.prefer_printed_names(&suites, &names(&variants));
        let names = all_variants
            .iter()
            .map(|variant| Some(variant.name.as_str()));
        Ok(Self {
            conflicts: names.map(conflicts_of).collect(),
            base_conflicts: conflicts_of(None),
            unsupported,
            refused,
            not_understood: notes.not_understood.clone(),
            missing,
            narrowing,
            selected_variants: variants.len(),
            variants: all_variants,
            selectors,
            suites,
            warnings: [notes.warnings, notes.not_understood].concat(),
            test_files: OnceLock::new(),
            description: OnceLock::new(),
            shard_members: Members::default(),
            given,
            directories,
            skipped_ids: Default::default(),
            skipped_counts: Mutex::default(),
            cache: Cache::default(),
            run,
        })
    }
}

impl Description {
    /// Describes a tree and its build. Looks at no suite, so the selected tests make no difference.
    ///
    /// # Errors
    /// Any problem with the build's configuration or the tree's tables.
    pub fn of(mut options: Options) -> Result<Self, OpenError> {
        options.root = options.root.at(normalize(&options.root));
        // A description does not depend on the tables, so Python need not evaluate them.
        options.listings.runner = None;
        let ground = ground(&options)?;
        Ok(Self::of_ground(&options, &ground))
    }
}

/// Messages for the user about a tree.
#[derive(Default)]
struct Notes {
    warnings: Vec<String>,
    /// Problems found in a tree that is newer than the known versions.
    not_understood: Vec<String>,
}

impl Notes {
    /// Collects the messages that do not depend on suites.
    fn of_run(run: &RunFacts, kinds: &[Box<dyn Loader>]) -> Self {
        let options = &run.options;
        let build = &run.build;
        let mut warnings: Vec<String> = run.detected.warning().into_iter().collect();
        warnings.extend(
            kinds
                .iter()
                .filter_map(|kind| kind.unused_options())
                .map(String::from),
        );
        let unheeded: Vec<&str> = options
            .build_with
            .iter()
            .map(String::as_str)
            .filter(|with| !build.was_made_with(with))
            .collect();
        if !unheeded.is_empty() && build.is_configured() {
            let names = unheeded.join(", ");
            warnings.push(format!(
                "ignored, because the build has a v8_build_config.json: {names}"
            ));
        }
        warnings.extend(run.tables.problems.noise.clone());
        Self {
            warnings,
            not_understood: [run.tables.problems.doubts.as_slice(), &run.detected.doubts].concat(),
        }
    }

    /// Adds messages about suites that groups name but that no kind recognizes.
    fn unsupported(&mut self, suites: &[String], run: &RunFacts) {
        let test_root = run.test_root();
        match run.detected.newer {
            true => self.not_understood.extend(
                suites
                    .iter()
                    .map(|suite| format!("{}: skipped: unsupported suite", test_root.join(suite).display())),
            ),
            false if suites.is_empty() => {}
            false => self.warnings.push(format!(
                "skipped, because their configuration is not supported (add a {SUITE_FILE} to run them): {}",
                suites.join(" ")
            )),
        }
    }
}

/// Inputs for opening suites.
struct Openings<'a> {
    among: SelectionContext<'a>,
    variables: &'a Variables,
    /// The selected variants, and those that suites always run in.
    variants: Vec<Variant>,
    selectors: &'a [Selector],
    directories: &'a BTreeSet<String>,
    /// Why the results of all suites are doubtful, if they are.
    doubt: Option<String>,
}

/// Results of opening suites.
struct Found {
    suites: Vec<Suite>,
    /// Why suites are refused.
    refused: Vec<String>,
    /// Programs that are not built, of suites that were selected only through groups.
    missing: Vec<Missing>,
    /// The files given with `--expectations`.
    given: Vec<Arc<EntryFile>>,
    /// The selected variants, and those that suites always run in.
    variants: Vec<Variant>,
}

impl Openings<'_> {
    fn open(self, chosen: Vec<Candidate<'_>>, notes: &mut Notes) -> Result<Found, OpenError> {
        let run = self.among.run;
        let all = names(&run.tables.variants);
        let selected = names(&self.variants);
        let reading = Reading {
            variables: self.variables,
            all_variants: &all,
            selected: &selected,
            vocabulary: run.dialect.vocabulary,
            syntax: run.dialect.status_syntax,
            keywords: run
                .tables
                .status_words
                .as_ref()
                .map(|words| words.keywords.as_slice()),
        };
        let given = expectations(self.among, self.directories, reading)?;
        let mut suites = Vec::with_capacity(chosen.len());
        let (mut missing, mut refused): (Vec<Missing>, Vec<String>) = Default::default();
        for Candidate {
            name,
            dir,
            also,
            open,
            ..
        } in chosen
        {
            let opening = Opening {
                name: &name,
                dir: Place::new(run.root(), &dir),
                reading,
                by_group: self
                    .selectors
                    .iter()
                    .all(|one| one.suite != name || one.origin != Origin::Named),
                is_whole: self
                    .selectors
                    .iter()
                    .any(|one| one.suite == name && one.pattern == Pattern::All),
                also: also.and_then(|name| {
                    self.variants
                        .iter()
                        .position(|variant| variant.name == name)
                }),
            };
            let Opened {
                suite,
                refused: why,
                status,
                more,
                missing: lacking,
                warnings,
                not_understood,
            } = open(&opening)?;
            let doubt = doubt_from(&not_understood).or_else(|| self.doubt.clone());
            notes.warnings.extend(warnings);
            notes.not_understood.extend(not_understood);
            missing.extend(lacking);
            refused.extend(why);
            let Some(kind) = suite else { continue };
            let of_suite = |(_, selector): &(usize, &Selector)| selector.suite == name;
            let filter = NameFilter::new(self.selectors.iter().enumerate().filter(of_suite));
            // The suite's own status file, then the files of its directory, then those of the run.
            let files = more
                .into_iter()
                .map(Arc::new)
                .chain(given.iter().map(Arc::clone));
            let layers = files.map(|file| Layer::new(&file, &name)).collect();
            suites.push(Suite {
                status: Expectations::new(status, layers),
                filter,
                kind,
                name,
                doubt,
            });
        }
        if suites.is_empty() && !refused.is_empty() {
            return Err(OpenError::Refused(refused));
        }
        if suites.is_empty() {
            return Err(OpenError::NothingBuilt {
                missing: missing.iter().map(Missing::to_string).collect(),
            });
        }
        for suite in &suites {
            notes
                .not_understood
                .extend_from_slice(suite.status.own().not_understood());
        }
        for file in &given {
            notes
                .warnings
                .extend(file_warnings(file, &suites, self.directories));
        }
        Ok(Found {
            suites,
            refused,
            missing,
            given,
            variants: self.variants,
        })
    }
}

/// Returns the first of some problems as one sentence, for each test that they make doubtful.
fn doubt_from(problems: &[String]) -> Option<String> {
    problems
        .first()?
        .lines()
        .next()
        .map(|line| format!("{line}."))
}

/// Returns the selected variants, in the order they run.
///
/// # Errors
/// An unknown variant, or more variants than a case id can distinguish.
fn selected_variants(options: &Options, ground: &TreeFacts) -> Result<Vec<Variant>, OpenError> {
    let list = if ground.runs_default_only(options) {
        Some(DEFAULT)
    } else {
        options.variants.as_deref()
    };
    let variants = ground.tables.select(list)?;
    if variants.len() > TestInstance::MAX_VARIANTS {
        return Err(OpenError::Option {
            option: "--variants",
            value: options.variants.clone().unwrap_or_default(),
            reason: format!("more than {} variants", TestInstance::MAX_VARIANTS),
        });
    }
    Ok(variants)
}

/// Returns the selected variants, followed by those that suites run in even if they are not selected.
fn with_those_of_suites(
    selected: &[Variant],
    suites: &[Candidate<'_>],
    run: &RunFacts,
) -> Vec<Variant> {
    let mut variants = selected.to_vec();
    for name in suites.iter().filter_map(|suite| suite.also.as_ref()) {
        let known = run
            .tables
            .variants
            .iter()
            .find(|variant| variant.name == *name);
        if let Some(variant) = known.filter(|variant| !variants.contains(variant)) {
            variants.push(variant.clone());
        }
    }
    variants
}

fn names(variants: &[Variant]) -> Vec<&str> {
    variants
        .iter()
        .map(|variant| variant.name.as_str())
        .collect()
}

/// Reads the files given with `--expectations`.
fn expectations(
    among: SelectionContext<'_>,
    directories: &BTreeSet<String>,
    reading: Reading<'_>,
) -> Result<Vec<Arc<EntryFile>>, OpenError> {
    let options = &among.run.options;
    let suites: Vec<&str> = directories.iter().map(String::as_str).collect();
    let mut files = Vec::with_capacity(options.expectations.len());
    for path in &options.expectations {
        let path = options.root.join(path);
        let unreadable = |source| OpenError::OptionFile {
            option: "--expectations",
            path: path.clone(),
            source,
        };
        let bytes = options.root.read(&path).map_err(unreadable)?;
        let shown = path.strip_prefix(&options.root).unwrap_or(&path);
        let mut file = given(shown, &with_bytes_shown(&bytes), &suites, reading)?;
        file.in_test262 = among.run.dialect.layout == Layout::Bare;
        file.find_files(|path| among.test_of_file(path));
        files.push(Arc::new(file));
    }
    Ok(files)
}
