//! Opens a tree. Every error that can be detected before a test runs is detected here.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

use super::filter::SelectionFilters;
use super::instance::InstanceKey;
use super::layout::SUITE_FILE;
use super::project::Project;
use super::select::{ResolvedSelection, SelectionContext};
use super::test::{Cache, Skipped};
use super::tree::{SelectedSuite, SelectionGaps, TestTree};
use super::unused::{file_warnings, lost_flags_warning};
use super::upstream_query::{QueryError, UpstreamQuerier};
use crate::common::arg_dir::ArgDir;
use crate::common::error::OpenError;
use crate::common::option_groups::{MissingProgramPolicy, SuiteOptions};
use crate::common::options::TreeOptions;
use crate::expectations::entries::ExpectationLayer;
use crate::expectations::{
    ExpectationFileRole, ExpectationsFile, StatusFileContext, SuiteExpectations, read_user_file,
};
use crate::files::select::{NameFilter, SelectorOrigin, TestPattern, TestSelector};
use crate::files::settings_text;
use crate::interface::{
    DEFAULT, EXHAUSTIVE, MissingProgram, OpenContext, ProjectConfig, RequestedSuite, TreeLayout,
    UnrecognizedPython, Variant,
};

impl TestTree {
    /// Opens a tree: reads its build configuration, its tables and the selected suites' status
    /// files.
    ///
    /// # Errors
    /// Any problem with these files or with the options; see [`OpenError::exit_code`].
    pub fn open(options: TreeOptions) -> Result<Self, OpenError> {
        let project = Project::read(options)?;
        let run = Arc::clone(&project.run);
        let mut notes = Notes {
            warnings: project.warnings.clone(),
            ..Notes::default()
        };
        if let Some(v8) = project.checkout.v8() {
            notes.warnings.extend(v8.warnings());
            notes.not_understood = v8.not_understood()?;
        }
        // Anything not understood so far may affect any suite.
        let unreliable_reason = first_problem(&notes.not_understood);

        // Suites are selected and filtered by name only. Opening a suite may run a program to list
        // its tests, so suites whose tests are all excluded are never opened.
        let context = SelectionContext::read(&project)?;
        let default_suites = context.default_suites();
        let selection = context.select(&mut notes.warnings);
        if matches!(selection, Err(OpenError::NoSuites { .. })) {
            // V8's runner reports an unknown variant first, and with a different exit code.
            selected_variants(&run)?;
        }
        let ResolvedSelection {
            selectors,
            suites: mut chosen,
            exclusions,
            unsupported,
            mut unreachable,
            name_parts,
        } = selection?;
        notes.add_unsupported(unsupported, &run);
        let mut selection_filters =
            SelectionFilters::new(&run, &selectors, exclusions, &context.known_suites)?;
        notes
            .warnings
            .extend(selection_filters.hidden_selectors(&selectors));
        chosen.retain(|suite| selection_filters.keep_or_drop_suite(&suite.name));
        unreachable.retain(|suite| {
            suite
                .name
                .as_ref()
                .is_none_or(|name| selection_filters.keep_or_drop_suite(name))
        });
        if run.options.select.missing != Some(MissingProgramPolicy::Skip) {
            let reasons = unreachable.iter().map(|suite| suite.reason.clone());
            notes.warnings.extend(reasons);
        }
        notes.gaps.unreachable = unreachable;
        let selected = selected_variants(&run)?;
        if chosen.is_empty() {
            return Err(selection_filters.no_suite_left(&run.options, &names(&selected)));
        }

        // Expectations are evaluated for each variant while they are read, so all variants of the
        // run must be known by now.
        let variants = with_suite_variants(&selected, &chosen, &run)?;
        let all_variants = run.variants.names();
        let file_context = StatusFileContext {
            variables: &run.build.variables,
            all_variants: &all_variants,
            selected: &names(&variants),
            vocabulary: run.rules.vocabulary,
            keywords: run.keywords.as_deref(),
        };
        let expectation_files = expectations(&context, file_context)?;
        let directories = context.directories;
        let opener = Opener {
            run: &run,
            file_context,
            selectors: &selectors,
            expectation_files: &expectation_files,
            unreliable_reason,
        };
        let mut opened = Vec::new();
        for candidate in chosen {
            opened.extend(opener.open(candidate, &mut notes)?);
        }
        let querier = UpstreamQuerier {
            run: &run,
            checkout: &project.checkout,
            selectors: &selectors,
            variants: file_context.selected,
        };
        let suites = resolve_unknown_code(opened, &querier, &mut notes);
        if suites.is_empty() {
            return Err(nothing_opened(notes.gaps));
        }
        selection_filters.prefer_printed_names(&suites, &names(&selected));

        let Notes {
            mut warnings,
            mut not_understood,
            mut gaps,
        } = notes;
        for file in &expectation_files {
            warnings.extend(file_warnings(file, &suites, &directories, &all_variants));
        }
        for suite in &suites {
            let name = &suite.name;
            if run.rules.layout != TreeLayout::V8
                && suite.info.variants.forced_variant.is_some()
                && !names(&selected).contains(&DEFAULT)
            {
                warnings.push(format!(
                    "--variants is ignored in {name}, which needs a suite.toml with `variants = true`"
                ));
            }
            warnings.extend(lost_flags_warning(suite));
            not_understood.extend_from_slice(&suite.status.base.not_understood);
        }
        gaps.not_understood_count = not_understood.len();
        warnings.extend(not_understood);
        let seeds: BTreeSet<_> = run
            .options
            .restored
            .values()
            .map(|conditions| conditions.seed)
            .collect();
        Ok(Self {
            has_mixed_seeds: seeds.len() > 1,
            project,
            run,
            product: None,
            variants,
            selected_variant_count: selected.len(),
            name_parts,
            selectors,
            selection_filters,
            suites,
            expectation_files,
            directories,
            default_suites,
            gaps,
            warnings,
            test_table: OnceLock::new(),
            cache: Cache::default(),
            shard_members: OnceLock::new(),
            skipped: Skipped::default(),
        })
    }
}

/// The notices about a tree to show to the user.
#[derive(Default)]
struct Notes {
    warnings: Vec<String>,
    /// Problems found in a tree that matches no known version.
    not_understood: Vec<String>,
    gaps: SelectionGaps,
}

impl Notes {
    /// Adds the suites that are listed in groups but that no kind recognizes.
    fn add_unsupported(&mut self, suites: Vec<String>, run: &ProjectConfig) {
        if run.rules.is_newer {
            for suite in &suites {
                let dir = run.test_root.join(suite);
                self.not_understood
                    .push(format!("{}: skipped: unsupported suite", dir.display()));
            }
        } else if !suites.is_empty() {
            let names = suites.join(" ");
            self.warnings.push(format!(
                "skipped, because their configuration is not supported \
                 (add a {SUITE_FILE} to run them): {names}"
            ));
        }
        self.gaps.unsupported = suites;
    }
}

/// Opens the suites of a run.
struct Opener<'a> {
    run: &'a ProjectConfig,
    file_context: StatusFileContext<'a>,
    selectors: &'a [TestSelector],
    /// The files given with `--expectations` and `--skip-list`.
    expectation_files: &'a [Arc<ExpectationsFile>],
    /// Why the results of all suites may be unreliable, if so.
    unreliable_reason: Option<String>,
}

impl Opener<'_> {
    /// Returns the suite, unless it is rejected or its program is not built.
    fn open(
        &self,
        RequestedSuite {
            name,
            dir,
            forced_variant,
            open,
            ..
        }: RequestedSuite<'_>,
        notes: &mut Notes,
    ) -> Result<Option<PendingSuite>, OpenError> {
        let suite_selectors = || selectors_of(self.selectors, &name);
        let filter = NameFilter::new(suite_selectors());
        let opened = open(&OpenContext {
            filter: &filter,
            name: &name,
            dir: ArgDir::new(self.run.root(), &dir),
            file_context: self.file_context,
            by_group: suite_selectors()
                .all(|(_, selector)| selector.origin != SelectorOrigin::Named),
            is_whole: suite_selectors().any(|(_, selector)| selector.pattern == TestPattern::All),
            forced_variant: forced_variant.and_then(|forced_variant| {
                self.file_context
                    .selected
                    .iter()
                    .position(|variant| *variant == forced_variant)
            }),
        })?;
        notes.warnings.extend(opened.warnings);
        notes.gaps.missing.extend(opened.missing);
        notes.gaps.refused.extend(opened.refused);
        let Some(kind) = opened.suite else {
            return Ok(None);
        };
        // In increasing precedence: the suite's status file, the files in its directory, then the
        // run's files.
        let files = opened
            .more
            .into_iter()
            .map(Arc::new)
            .chain(self.expectation_files.iter().cloned());
        let layers = files
            .map(|file| ExpectationLayer::new(&file, &name))
            .collect();
        let mut suite = SelectedSuite {
            status: SuiteExpectations {
                base: opened.status,
                layers,
            },
            filter,
            info: kind.info(),
            kind,
            name,
            unreliable_reason: self.unreliable_reason.clone(),
            upstream_suite: None,
        };
        suite.filter = suite.with_files_resolved(suite.filter.clone());
        Ok(Some(PendingSuite {
            suite,
            unknown: opened.unknown,
            unknown_judging: opened.unknown_judging,
            not_understood: opened.not_understood,
        }))
    }
}

/// Returns the selectors of a suite, with their indices.
fn selectors_of<'a>(
    all: &'a [TestSelector],
    suite: &str,
) -> impl Iterator<Item = (usize, &'a TestSelector)> {
    let numbered = all.iter().enumerate();
    numbered.filter(move |(_, selector)| selector.suite == suite)
}

/// A natively opened suite, for which the upstream runner may still need to be queried.
struct PendingSuite {
    suite: SelectedSuite,
    unknown: Option<UnrecognizedPython>,
    unknown_judging: Option<String>,
    not_understood: Vec<String>,
}

/// For each suite with unrecognized code, attaches the upstream runner's listing or marks the
/// suite's results as unreliable. Returns the suites that are not rejected.
fn resolve_unknown_code(
    opened: Vec<PendingSuite>,
    querier: &UpstreamQuerier<'_>,
    notes: &mut Notes,
) -> Vec<SelectedSuite> {
    let to_query = opened.iter().filter(|pending| pending.unknown.is_some());
    let to_query: Vec<&SelectedSuite> = to_query.map(|pending| &pending.suite).collect();
    let mut upstream_suites = querier.query(&to_query).into_iter();
    let mut suites_by_problem: BTreeMap<String, Vec<String>> = BTreeMap::new();
    let mut mark_unreliable = |suite: &mut SelectedSuite, problem: String| {
        suite.unreliable_reason = first_problem(std::slice::from_ref(&problem));
        suites_by_problem
            .entry(problem)
            .or_default()
            .push(suite.name.clone());
    };
    let mut suites = Vec::new();
    for PendingSuite {
        mut suite,
        unknown,
        mut unknown_judging,
        mut not_understood,
    } in opened
    {
        if let Some(UnrecognizedPython { path, unreadable }) = unknown
            && let Some(upstream_suite) = upstream_suites.next()
        {
            let path = path.display();
            let mut rejection = None;
            match (upstream_suite, unreadable) {
                (Ok(upstream_suite), _) => {
                    unknown_judging = unknown_judging.or(upstream_suite.unknown_judging(&suite));
                    suite.upstream_suite = Some(upstream_suite);
                    not_understood.clear();
                }
                (Err(QueryError::NotQueried(why)), None) => {
                    let problem = format!(
                        "{path} matches no known version, and was not queried for its tests: {why}"
                    );
                    mark_unreliable(&mut suite, problem);
                }
                (Err(QueryError::NotQueried(why)), Some(unreadable)) => {
                    rejection = Some(format!(
                        "{path}: {unreadable}, and it was not queried for its tests: {why}"
                    ));
                }
                (Err(QueryError::Unusable(reason)), _) => rejection = Some(reason),
            }
            if let Some(reason) = rejection {
                let message = format!("the suite {} is rejected: {reason}", suite.name);
                notes.gaps.refused.push(message);
                continue;
            }
        }
        if let Some(code) = unknown_judging {
            let problem = format!(
                "{code} matches no known version, so output is judged as in the known versions"
            );
            mark_unreliable(&mut suite, problem);
        }
        suite.unreliable_reason = first_problem(&not_understood).or(suite.unreliable_reason);
        notes.not_understood.extend(not_understood);
        suites.push(suite);
    }
    for (problem, names) in suites_by_problem {
        notes.not_understood.push(format!(
            "{problem}\n    these suites may differ from those of the upstream runner: {}",
            names.join(" ")
        ));
    }
    suites
}

/// Returns the error for a run in which no suite could be opened.
fn nothing_opened(gaps: SelectionGaps) -> OpenError {
    if gaps.refused.is_empty() {
        OpenError::NothingBuilt {
            program: gaps
                .missing
                .first()
                .map_or_default(|first| first.program.clone()),
            command: MissingProgram::build_command(&gaps.missing),
        }
    } else {
        OpenError::Refused(gaps.refused)
    }
}

/// Returns the first problem as one sentence, to attach to each test whose result it makes
/// unreliable.
fn first_problem(problems: &[String]) -> Option<String> {
    problems
        .first()?
        .lines()
        .next()
        .map(|line| format!("{line}."))
}

/// Returns the tree's selected variants, in the order they run.
///
/// # Errors
/// Fails on an unknown variant.
fn selected_variants(run: &ProjectConfig) -> Result<Vec<Variant>, OpenError> {
    let list = if run.build.runs_default_only {
        Some(DEFAULT)
    } else {
        run.options.select.variants.as_deref()
    };
    run.variants.select(list)
}

/// Returns the selected variants, followed by those that only some suites run in.
///
/// # Errors
/// Fails if there are more variants than a case id can distinguish.
fn with_suite_variants(
    selected: &[Variant],
    suites: &[RequestedSuite<'_>],
    run: &ProjectConfig,
) -> Result<Vec<Variant>, OpenError> {
    let list = run.options.select.variants.as_deref().unwrap_or(EXHAUSTIVE);
    let forced_variants = suites
        .iter()
        .filter_map(|suite| suite.forced_variant.as_ref());
    let mut variants = selected.to_vec();
    for name in forced_variants {
        let known = run
            .variants
            .all
            .iter()
            .find(|variant| variant.name == *name);
        if let Some(variant) = known
            && !variants.contains(variant)
        {
            variants.push(variant.clone());
        }
    }
    if variants.len() > InstanceKey::MAX_VARIANTS {
        return Err(OpenError::option(
            "--variants",
            list,
            format!("more than {} variants", InstanceKey::MAX_VARIANTS),
        ));
    }
    Ok(variants)
}

/// Returns the names of these variants.
pub(super) fn names(variants: &[Variant]) -> Vec<&str> {
    variants
        .iter()
        .map(|variant| variant.name.as_str())
        .collect()
}

/// Reads the files given with `--expectations`, and then those of `--skip-list`, which override
/// them.
fn expectations(
    context: &SelectionContext<'_>,
    file_context: StatusFileContext<'_>,
) -> Result<Vec<Arc<ExpectationsFile>>, OpenError> {
    let run = context.run;
    let suites: Vec<&str> = context.directories.iter().map(String::as_str).collect();
    let mut files = Vec::new();
    let SuiteOptions {
        expectations,
        skip_list,
        ..
    } = &run.options.suites;
    let expectations = expectations
        .iter()
        .map(|path| (path, "--expectations", ExpectationFileRole::Expectations));
    let skip_lists = skip_list
        .iter()
        .map(|path| (path, "--skip-list", ExpectationFileRole::Skips));
    let mut has_reached_updated = false;
    for (path, option, purpose) in expectations.chain(skip_lists) {
        let path = run.root().join(path);
        let unreadable = |source| OpenError::OptionFile {
            option,
            path: path.clone(),
            source,
        };
        let is_updated =
            run.options.updated_list.as_deref() == Some(run.root().destination(&path).path());
        has_reached_updated |= is_updated;
        let bytes = if is_updated && !path.exists() {
            Vec::new()
        } else {
            run.root().read(&path).map_err(unreadable)?
        };
        let mut file = read_user_file(
            run.relative(&path),
            &settings_text(&bytes),
            &suites,
            file_context,
            purpose,
        )?;
        match file.conflict.take() {
            // Lists are repaired in order, so a later one must not block this update.
            Some(_) if has_reached_updated && file.plain => {}
            Some(conflict) if file.plain => return Err(OpenError::ListConflict(conflict)),
            Some(conflict) => return Err(conflict.into()),
            None => {}
        }
        // Do not check imported lists for unknown features: they often mention removed ones, and
        // belong to other projects.
        if !file.is_imported && !file.skipped_features.is_empty() {
            let features = run
                .root()
                .text(
                    run.options
                        .suites
                        .test262
                        .clone()
                        .unwrap_or_default()
                        .join("features.txt"),
                )
                .unwrap_or_default();
            file.warnings
                .extend(file.skipped_features.unknown_feature_warnings(
                    &file.path,
                    &Vec::from_iter(features.split_whitespace()),
                ));
        }
        file.test262_dirs = context.project.test262_dirs();
        file.resolve_files(|path| context.tests_of_file(path));
        files.push(Arc::new(file));
    }
    Ok(files)
}
