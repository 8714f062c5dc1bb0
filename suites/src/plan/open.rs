//! Opens a tree. All errors that are possible before a test runs are detected here.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

use flotilla_messages::with_bytes_shown;

use super::answer::{AnswerError, Inquiry};
use super::choose::{Selected, SelectionContext};
use super::instance::InstanceKey;
use super::layout::SUITE_FILE;
use super::narrow::Narrowing;
use super::project::Project;
use super::test::{Cache, Skipped};
use super::tree::{Gaps, Suite, Tree};
use super::unused::{file_warnings, other_suites};
use crate::expectations::entries::Layer;
use crate::expectations::{EntryFile, Expectations, Purpose, Reading, read_given};
use crate::files::select::{NameFilter, Origin, Pattern, Selector};
use crate::kind::{
    Candidate, DEFAULT, EXHAUSTIVE, Layout, Missing, Opening, RunFacts, UnknownCode, Variant,
    VariantChoice,
};
use crate::kit::error::OpenError;
use crate::kit::option_groups::SuiteOptions;
use crate::kit::options::Options;
use crate::kit::place::Place;

impl Tree {
    /// Opens a tree: reads its build configuration, its tables and the selected suites' status files.
    ///
    /// # Errors
    /// Any problem with these files or with the options; see [`OpenError::exit_code`].
    pub fn open(options: Options) -> Result<Self, OpenError> {
        let project = Project::read(options)?;
        let run = Arc::clone(&project.run);
        let mut notes = Notes {
            warnings: project.warnings.clone(),
            ..Notes::default()
        };
        if let Some(v8) = project.checkout.v8() {
            notes.warnings.extend(v8.warnings());
            notes.not_understood = v8.doubts()?;
        }
        // What was not understood so far may concern any suite.
        let doubt = doubt_from(&notes.not_understood);

        // Suites are chosen and narrowed by their names alone. Opening one may run a program to list its tests, so none is opened
        // of which no test can be left.
        let among = SelectionContext::new(&project);
        let Selected {
            selectors,
            suites: mut chosen,
            directories,
            known,
            exclusions,
            unsupported,
            name_part,
        } = among.select(&mut notes.warnings)?;
        notes.add_unsupported(unsupported, &run);
        let mut narrowing = Narrowing::new(&run, exclusions, &known)?;
        chosen.retain(|suite| narrowing.may_leave(&suite.name));
        let mut of_tests = Vec::new();
        let mut with_own_variants = Vec::new();
        for suite in &mut chosen {
            // A variant that the user names may occur only in tests that are not selected.
            let filter = match run.options.select.variants {
                Some(_) => NameFilter::default(),
                None => NameFilter::new(selectors_of(&selectors, &suite.name)),
            };
            let own = suite.open.named_variants(&filter)?;
            if !own.is_empty() {
                with_own_variants.push(suite.name.clone());
            }
            of_tests.extend(own);
        }
        let selected = selected_variants(&run, &of_tests)?;
        if chosen.is_empty() {
            return Err(narrowing.no_suite_left(&run.options, &names(&selected)));
        }

        // Expectations are evaluated for each variant while they are read, so all variants of the run must be known by now.
        let variants = with_those_of_suites(&selected, &chosen, &of_tests, &run)?;
        let mut all_variants = run.variants.names();
        all_variants.extend(of_tests.iter().map(String::as_str));
        let reading = Reading {
            variables: &run.build.variables,
            all_variants: &all_variants,
            selected: &names(&variants),
            vocabulary: run.rules.vocabulary,
            syntax: run.rules.syntax,
            keywords: run.keywords.as_deref(),
        };
        let given = expectations(among, &directories, reading)?;
        let opener = Opener {
            run: &run,
            reading,
            selectors: &selectors,
            given: &given,
            doubt,
        };
        let mut opened = Vec::new();
        for candidate in chosen {
            opened.extend(opener.open(candidate, &mut notes)?);
        }
        let inquiry = Inquiry {
            run: &run,
            checkout: &project.checkout,
            selectors: &selectors,
            variants: reading.selected,
        };
        let suites = settle(opened, &inquiry, &mut notes);
        if suites.is_empty() {
            return Err(nothing_opened(notes.gaps));
        }
        narrowing.prefer_printed_names(&suites, &names(&selected));

        let Notes {
            mut warnings,
            mut not_understood,
            mut gaps,
        } = notes;
        // Somebody who picks single tests knows that others do not run.
        let are_suites_whole = selectors
            .iter()
            .all(|selector| selector.pattern == Pattern::All);
        for file in &given {
            warnings.extend(file_warnings(file, &suites, &directories, &all_variants));
            if are_suites_whole {
                warnings.extend(other_suites(file, &suites, &known));
            }
        }
        for suite in &suites {
            let name = &suite.name;
            if with_own_variants.contains(name) {
                // Its records say in which variants it runs.
            } else if selected.is_empty() {
                warnings.push(format!(
                    "the suite {name} has none of the selected variants"
                ));
            } else if run.rules.layout == Layout::Plain
                && suite.info.variants == VariantChoice::only_default()
                && !names(&selected).contains(&DEFAULT)
            {
                warnings.push(format!(
                    "the suite {name} runs only in the variant default, which is not selected"
                ));
            }
            not_understood.extend_from_slice(&suite.status.own.not_understood);
        }
        gaps.not_understood = not_understood.len();
        warnings.extend(not_understood);
        Ok(Self {
            project,
            run,
            product: None,
            variants,
            selected_variants: selected.len(),
            name_part,
            selectors,
            narrowing,
            suites,
            given,
            directories,
            gaps,
            warnings,
            test_files: OnceLock::new(),
            cache: Cache::default(),
            shard_members: OnceLock::new(),
            skipped: Skipped::default(),
        })
    }
}

/// What there is to tell the user about a tree.
#[derive(Default)]
struct Notes {
    warnings: Vec<String>,
    /// Problems found in a tree that is newer than the known versions.
    not_understood: Vec<String>,
    gaps: Gaps,
}

impl Notes {
    /// Adds the suites that groups name but that no kind recognizes.
    fn add_unsupported(&mut self, suites: Vec<String>, run: &RunFacts) {
        if run.rules.is_newer {
            for suite in &suites {
                let dir = run.test_root.join(suite);
                self.not_understood
                    .push(format!("{}: skipped: unsupported suite", dir.display()));
            }
        } else if !suites.is_empty() {
            self.warnings.push(format!(
"skipped, because their configuration is not supported (add a {SUITE_FILE} to run them): {}",
suites.join(" ")
));
        }
        self.gaps.unsupported = suites;
    }
}

/// Opens the suites of a run.
struct Opener<'a> {
    run: &'a RunFacts,
    reading: Reading<'a>,
    selectors: &'a [Selector],
    /// The files given with `--expectations`.
    given: &'a [Arc<EntryFile>],
    /// Why the results of all suites are doubtful, if they are.
    doubt: Option<String>,
}

impl Opener<'_> {
    /// Returns the suite, unless it is refused or its program is not built.
    fn open(
        &self,
        Candidate {
            name,
            dir,
            also,
            open,
            ..
        }: Candidate<'_>,
        notes: &mut Notes,
    ) -> Result<Option<Unsettled>, OpenError> {
        let own = || selectors_of(self.selectors, &name);
        let opened = open.open(&Opening {
            name: &name,
            dir: Place::new(self.run.root(), &dir),
            reading: self.reading,
            by_group: own().all(|(_, selector)| selector.origin != Origin::Named),
            is_whole: own().any(|(_, selector)| selector.pattern == Pattern::All),
            also: also.and_then(|also| {
                self.reading
                    .selected
                    .iter()
                    .position(|variant| *variant == also)
            }),
        })?;
        notes.warnings.extend(opened.warnings);
        notes.gaps.missing.extend(opened.missing);
        notes.gaps.refused.extend(opened.refused);
        let Some(kind) = opened.suite else {
            return Ok(None);
        };
        // The suite's own status file comes first, then the files of its directory, then those of the run.
        let files = opened
            .more
            .into_iter()
            .map(Arc::new)
            .chain(self.given.iter().cloned());
        let layers = files.map(|file| Layer::new(&file, &name)).collect();
        let suite = Suite {
            status: Expectations {
                own: opened.status,
                layers,
            },
            filter: NameFilter::new(own()),
            info: kind.info(),
            kind,
            name,
            doubt: self.doubt.clone(),
            answer: None,
        };
        Ok(Some(Unsettled {
            suite,
            unknown: opened.unknown,
            unknown_judging: opened.unknown_judging,
            not_understood: opened.not_understood,
        }))
    }
}

/// Returns the selectors of a suite, with their indices.
fn selectors_of<'a>(
    all: &'a [Selector],
    suite: &str,
) -> impl Iterator<Item = (usize, &'a Selector)> {
    let numbered = all.iter().enumerate();
    numbered.filter(move |(_, selector)| selector.suite == suite)
}

/// A suite as we have read it, about which the tree's own runner may still have to be asked.
struct Unsettled {
    suite: Suite,
    unknown: Option<UnknownCode>,
    unknown_judging: Option<String>,
    not_understood: Vec<String>,
}

/// Gives each suite with unknown code the runner's answer, or a doubt. Returns those that are not refused.
fn settle(opened: Vec<Unsettled>, inquiry: &Inquiry<'_>, notes: &mut Notes) -> Vec<Suite> {
    let asked = opened.iter().filter(|open| open.unknown.is_some());
    let asked: Vec<&Suite> = asked.map(|open| &open.suite).collect();
    let mut answers = inquiry.ask(&asked).into_iter();
    let mut doubted: BTreeMap<String, Vec<String>> = BTreeMap::new();
    let mut cast_doubt = |suite: &mut Suite, doubt: String| {
        suite.doubt = doubt_from(std::slice::from_ref(&doubt));
        doubted.entry(doubt).or_default().push(suite.name.clone());
    };
    let mut suites = Vec::new();
    for Unsettled {
        mut suite,
        unknown,
        mut unknown_judging,
        mut not_understood,
    } in opened
    {
        if let Some(UnknownCode { path, unreadable }) = unknown
            && let Some(answer) = answers.next()
        {
            let (name, path) = (&suite.name, path.display());
            match (answer, unreadable) {
                (Ok(answer), _) => {
                    unknown_judging = unknown_judging.or(answer.unknown_judging());
                    suite.answer = Some(answer);
                    not_understood.clear();
                }
                (Err(AnswerError::NotAsked(why)), None) => {
                    let doubt = format!(
                        "{path} is of no known version, and was not asked for its tests: {why}"
                    );
                    cast_doubt(&mut suite, doubt);
                }
                (Err(AnswerError::NotAsked(why)), Some(unreadable)) => {
                    let reason =
                        format!("{path}: {unreadable}, and it was not asked for its tests: {why}");
                    notes
                        .gaps
                        .refused
                        .push(format!("the suite {name} is refused: {reason}"));
                    continue;
                }
                (Err(AnswerError::Unusable(reason)), _) => {
                    notes
                        .gaps
                        .refused
                        .push(format!("the suite {name} is refused: {reason}"));
                    continue;
                }
            }
        }
        if let Some(code) = unknown_judging {
            let doubt = format!(
                "{code} is of no known version, so output is judged as in those that are known"
            );
            cast_doubt(&mut suite, doubt);
        }
        suite.doubt = doubt_from(&not_understood).or(suite.doubt);
        notes.not_understood.extend(not_understood);
        suites.push(suite);
    }
    for (doubt, names) in doubted {
        notes.not_understood.push(format!(
            "{doubt}\n    these suites may differ from those of the tree's own runner: {}",
            names.join(" ")
        ));
    }
    suites
}

/// Returns the error for a run none of whose suites could be opened.
fn nothing_opened(gaps: Gaps) -> OpenError {
    if gaps.refused.is_empty() {
        OpenError::NothingBuilt {
            missing: gaps.missing.iter().map(Missing::to_string).collect(),
        }
    } else {
        OpenError::Refused(gaps.refused)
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

/// Returns the selected variants of the tree, in the order they run. `of_tests` are the names that tests have given.
///
/// # Errors
/// An unknown variant.
fn selected_variants(run: &RunFacts, of_tests: &[String]) -> Result<Vec<Variant>, OpenError> {
    let list = if run.build.runs_default_only {
        Some(DEFAULT)
    } else {
        run.options.select.variants.as_deref()
    };
    run.variants.select(list, of_tests)
}

/// Returns the selected variants, followed by those that only some suites or tests run in.
///
/// # Errors
/// More variants than a case id can distinguish.
fn with_those_of_suites(
    selected: &[Variant],
    suites: &[Candidate<'_>],
    of_tests: &[String],
    run: &RunFacts,
) -> Result<Vec<Variant>, OpenError> {
    let list = run.options.select.variants.as_deref().unwrap_or(EXHAUSTIVE);
    // A lister has chosen the variants of its tests, so all of them run unless the user names some.
    let is_wanted = |name: &&String| {
        list.split(',')
            .any(|wanted| [name.as_str(), EXHAUSTIVE].contains(&wanted.trim()))
    };
    let also = suites.iter().filter_map(|suite| suite.also.as_ref());
    let mut variants = selected.to_vec();
    for name in also.chain(of_tests.iter().filter(is_wanted)) {
        let known = run
            .variants
            .all
            .iter()
            .find(|variant| variant.name == *name);
        let variant = match known {
            Some(known) => known.clone(),
            None if of_tests.contains(name) => Variant {
                name: name.clone(),
                flags: Vec::new(),
            },
            None => continue,
        };
        if !variants.contains(&variant) {
            variants.push(variant);
        }
        if variants.len() > InstanceKey::MAX_VARIANTS {
            break;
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

fn names(variants: &[Variant]) -> Vec<&str> {
    variants
        .iter()
        .map(|variant| variant.name.as_str())
        .collect()
}

/// Reads the files given with `--expectations`, and then those of `--skip-list`, which override them.
fn expectations(
    among: SelectionContext<'_>,
    directories: &BTreeSet<String>,
    reading: Reading<'_>,
) -> Result<Vec<Arc<EntryFile>>, OpenError> {
    let run = among.run;
    let suites: Vec<&str> = directories.iter().map(String::as_str).collect();
    let mut files = Vec::new();
    let SuiteOptions {
        expectations,
        skip_list,
        ..
    } = &run.options.suites;
    let expectations = expectations
        .iter()
        .map(|path| (path, "--expectations", Purpose::Expectations));
    let skip_lists = skip_list
        .iter()
        .map(|path| (path, "--skip-list", Purpose::Skips));
    for (path, option, purpose) in expectations.chain(skip_lists) {
        let path = run.root().join(path);
        let unreadable = |source| OpenError::OptionFile {
            option,
            path: path.clone(),
            source,
        };
        let bytes = run.root().read(&path).map_err(unreadable)?;
        let mut file = read_given(
            run.relative(&path),
            &with_bytes_shown(&bytes),
            &suites,
            reading,
            purpose,
        )?;
        // Other lists outlive features, and are not ours to mend.
        if !file.is_imported && !file.features.is_empty() {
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
            file.warnings.extend(
                file.features
                    .misspelt(&file.path, &Vec::from_iter(features.split_whitespace())),
            );
        }
        file.test262_dirs = among.project.test262_dirs();
        file.find_files(|path| among.test_of_file(path));
        files.push(Arc::new(file));
    }
    Ok(files)
}
