//! Opens the current tree with the options of a run.
//!
//! Opening a suite may run a command that lists its tests, and options choose that command. So of a record that this
//! user's runner did not write here, only [harmless](Class::Harmless) options count. The others count only while no
//! command runs: a test may have written to the record, and a question should not start yesterday's program.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::PathBuf;

use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, CommandFactory, Parser};
use flotilla_report::format::command_line;
use flotilla_report::record::RunReader;
use flotilla_report::why::TreeAnswer;
use flotilla_report::why::finding::AskedTest;
use flotilla_suites::{Options, Products, Wanted};

use crate::options::{Class, Declares, all};
use crate::runner::cli::selection::PrintedNames;
use crate::runner::cli::{self, Cli, heading, rerun_command};
use crate::runner::error::AppError;
use crate::runner::tree::{self, left_out};

/// The headings of options that change nothing that a tree says about a test.
const OTHER_HEADINGS: [&str; 6] = [
    heading::REPEATS,
    heading::LISTING,
    heading::REPORTS,
    heading::SPECIAL_RUNS,
    heading::OUTPUT,
    heading::OTHER_MACHINES,
];
/// Further such options, and those that would hide the test, by their ids.
const OTHER_OPTIONS: &[&str] = option_ids!(Cli: root, shard, control.fail_fast, shard_count, shard_run, shuffle, choosing.test_list,
    choosing.exclude, choosing.filter, settings.jobs, settings.max_heavy_tests, settings.max_fail,
    settings.no_sorting, settings.order, control.changes,
    settings.total_timeout_sec, settings.changing_inputs, settings.max_output,
    settings.no_record, test262.conformance, test262.keep_compiled);

/// Options that choose which tests run or where the build is, but change no outcome.
const CHOOSING_OPTIONS: &[&str] = option_ids!(Cli: settings.variants, settings.no_variants,
    settings.exhaustive_variants, settings.outdir, settings.arch, settings.mode);

/// The tree, opened for the tests that a text selects.
pub struct TodaysTree {
    products: Products,
    options: Options,
    /// The options of the run that it was opened with.
    taken: Vec<OsString>,
    /// The options that it was opened without.
    dropped: Vec<OsString>,
}

/// An option of the run.
struct RunOption {
    words: Vec<OsString>,
    is_harmless: bool,
}

impl TodaysTree {
    /// Opens the tree with the `given` options, and as many further ones of the run as it can be opened with.
    ///
    /// # Errors
    /// The tree cannot be opened even without any of the run's.
    pub fn open(given: &ArgMatches, run: Option<&RunReader>, text: &str) -> Result<Self, AppError> {
        let options = run
            .map(|run| options_of(run, &|arg| !is_given(arg, given)))
            .unwrap_or_default();
        let cli = Cli::command();
        let typed = cli.get_arguments().filter(|arg| is_given(arg, given));
        let typed: Vec<OsString> = typed
            .flat_map(|arg| rerun_command::option(arg, given))
            .collect();
        let attempt = |takes: &dyn Fn(&RunOption) -> bool| {
            let words = |taken| {
                options
                    .iter()
                    .filter(move |one| takes(one) == taken)
                    .flat_map(|one| one.words.clone())
            };
            let cli = Cli::try_parse_from(
                ["runner".into()]
                    .into_iter()
                    .chain(words(true))
                    .chain(typed.clone()),
            );
            let cli = cli.map_err(|error| AppError::Unmatched(error.to_string()))?;
            let may_run_commands = options.iter().all(|one| one.is_harmless || !takes(one));
            let (products, options) = open(cli, text, may_run_commands)?;
            Ok(Self {
                products,
                options,
                taken: words(true).collect(),
                dropped: words(false).collect(),
            })
        };
        let is_own = run.is_some_and(RunReader::is_own);
        let any = |harmless| options.iter().any(|one| one.is_harmless == harmless);
        // Tests in the sandbox can change the record.
        let is_sandboxed = options.iter().any(|one| one.words == ["--sandbox"])
            || typed.iter().any(|it| it == "--sandbox");
        // The first attempt takes all options of the run. If that is not safe, or the tree cannot be opened so (the engine
        // may be gone), the second takes the harmless ones, and the last only those that restrict.
        if is_own
            && !is_sandboxed
            && any(false)
            && let Ok(tree) = attempt(&|_| true)
        {
            return Ok(tree);
        }
        if any(true)
            && let Ok(tree) = attempt(&|one| one.is_harmless)
        {
            return Ok(tree);
        }
        // Commands that the run refused or confined stay so.
        attempt(&|one| one.words == ["--untrusted-tree"] || one.words == ["--sandbox"])
    }

    /// Returns the full names of the tests that the text selects.
    pub fn names(&self) -> Vec<String> {
        let names: BTreeSet<String> = self
            .products
            .trees()
            .flat_map(flotilla_suites::Tree::selected_names)
            .collect();
        names.into_iter().collect()
    }

    /// Returns the warnings that a run would print.
    pub fn warnings(&self) -> Vec<String> {
        self.products.warnings()
    }

    /// Whether TESTS that were typed in the directory `here` select a test; `None` if there are none, or they are invalid.
    pub fn selects(&self, texts: &[OsString], here: PathBuf, path: &str) -> Option<bool> {
        let texts = tree::texts("TESTS", texts)
            .ok()
            .filter(|texts| !texts.is_empty())?;
        let options = Options {
            tests: PrintedNames::selectors(&texts),
            here: Some(here),
            ..self.options.clone()
        };
        Some(Wanted::read(&options).ok()?.takes(path, |_| ()))
    }

    /// Returns the message for a text that selects nothing, if the tree has a similar name.
    pub fn misspelt(&self) -> Option<String> {
        self.products
            .unmatched()
            .iter()
            .rfind(|one| one.nearest.is_some())
            .map(left_out::no_test)
    }

    /// Returns what the tree says about a test, for each build that has it.
    pub fn answers(&self, asked: &AskedTest) -> Vec<TreeAnswer> {
        let text = |words: &[OsString]| (!words.is_empty()).then(|| command_line(words));
        let answers = self.products.trees().filter_map(|tree| {
            let description = tree.description();
            let product = description
                .has_product
                .then(|| description.product() + ", ");
            Some(TreeAnswer {
                test: asked.narrow(tree.provenance(&asked.path)?)?,
                build: product.unwrap_or_default() + &description.engine,
                options_of_run: text(&self.taken),
                options_left_out: text(&self.dropped),
            })
        });
        answers.collect()
    }
}

fn is_given(arg: &Arg, matches: &ArgMatches) -> bool {
    !arg.is_positional()
        && matches.value_source(arg.get_id().as_str()) == Some(ValueSource::CommandLine)
}

/// Returns the options of a run that can change an outcome, each with its value.
pub fn deciding_options(run: &RunReader) -> BTreeSet<String> {
    let options = options_of(run, &|arg| {
        !CHOOSING_OPTIONS.contains(&arg.get_id().as_str())
    });
    options.iter().map(|one| command_line(&one.words)).collect()
}

/// Returns the `wanted` ones among the options of a run that shape tests.
fn options_of(run: &RunReader, wanted: &dyn Fn(&Arg) -> bool) -> Vec<RunOption> {
    let argv = cli::recorded(&run.info().argv);
    let Ok(matches) = Cli::command().try_get_matches_from(argv) else {
        return Vec::new();
    };
    let shapes = |arg: &Arg| {
        !OTHER_HEADINGS.contains(&arg.get_help_heading().unwrap_or_default())
            && !OTHER_OPTIONS.contains(&arg.get_id().as_str())
    };
    let declared = all(Cli::OPTIONS);
    let option = |arg: &Arg| RunOption {
        words: rerun_command::option(arg, &matches),
        is_harmless: declared
            .iter()
            .any(|one| arg.get_id() == one.field && one.class == Class::Harmless),
    };
    let counts = |arg: &&Arg| shapes(arg) && is_given(arg, &matches) && wanted(arg);
    Cli::command()
        .get_arguments()
        .filter(counts)
        .map(option)
        .collect()
}

fn open(mut cli: Cli, text: &str, may_run_commands: bool) -> Result<(Products, Options), AppError> {
    // As for --list, no engine is needed, and --untrusted-tree refuses commands.
    cli.list = true;
    // Looking for the records has printed the notices.
    let (root, settings) = tree::enter(&mut cli, &|_| ())?;
    let mut options = Options {
        tests: PrintedNames::selectors(&[text.to_owned()]),
        shard: None,
        may_be_part: true,
        exclude: Vec::new(),
        ..tree::options_of_run(&cli, &settings, &root)?
    };
    options.listings.runner.take_if(|_| !may_run_commands);
    let products = tree::open(
        &cli.builds.choose(&settings, &root)?,
        &options,
        cli.special.repeats(None),
    )?;
    products
        .find_tests()
        .map_err(|error| AppError::Unreadable(error.to_string()))?;
    Ok((products, options))
}
