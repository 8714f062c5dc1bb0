//! Opens the current tree with the options of a run.
//!
//! Opening a suite may run a command that lists its tests, and options choose that command. So of a record that this
//! user's runner did not write here, only [harmless](HARMLESS) options count. The others count only while no
//! command runs: a test may have written to the record, and a question should not start yesterday's program.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::io;
use std::path::PathBuf;

use flotilla_options::{keys, words_of};
use flotilla_report::format::command_line;
use flotilla_report::record::{OptionValues, RunReader};
use flotilla_report::why::TreeAnswer;
use flotilla_report::why::finding::AskedTest;
use flotilla_run::plan::{PrintedNames, TreeSetup};
use flotilla_run::request::{Environment, Selection};
use flotilla_run::tree::left_out;
use flotilla_run::{Intent, PlanError, Request};
use flotilla_suites::{NodeOptions, Options, Products, Test262Options, V8Options, Wanted};
use serde_json::Value;

use crate::runner::args::Args;
use crate::runner::commands::error::CommandError;
use crate::runner::resolve::{Mode, resolve};

/// The recorded options that choose variants or say where the build is, but change no outcome.
const CHOOSING: [&str; 4] = ["variants", "outdir", "arch", "mode"];

/// The recorded options that name no program, no file and no argument of a program, besides the switches and numbers of
/// the kinds of suites.
const HARMLESS: [&str; 14] = [
    "no-config",
    "build-type",
    "features",
    "skip-tests",
    "variants",
    "slow-tests",
    "pass-fail-tests",
    "flaky-tests",
    "run-skipped",
    "missing",
    "random-seed",
    "timeout",
    "max-output",
    "framework",
];

/// The tree, opened for the tests that a text selects.
pub struct TodaysTree {
    products: Products,
    options: Options,
    /// The options of the run that it was opened with.
    taken: Vec<OsString>,
    /// The options that it was opened without.
    dropped: Vec<OsString>,
}

impl TodaysTree {
    /// Opens the tree with the `given` options, and as many further ones of the run as it can be opened with.
    ///
    /// # Errors
    /// The tree cannot be opened even without any of the run's.
    pub fn open(
        given: &Args,
        environment: &Environment,
        run: Option<&RunReader>,
        text: &str,
    ) -> Result<Self, CommandError> {
        let recorded = given.missing_from(&run.map(recorded_options).unwrap_or_default());
        let attempt = |is_taken: &dyn Fn((&String, &Value)) -> bool| -> Result<Self, CommandError> {
            let (taken, dropped): (OptionValues, _) = recorded
                .clone()
                .into_iter()
                .partition(|(name, value)| is_taken((name, value)));
            let args = given.with_recorded(&taken).map_err(io::Error::from)?;
            // Looking for the records has printed the notes about the settings.
            let request = resolve(&args, &Mode::Inquiry, environment, &|_| ())?;
            let may_run_commands = taken.iter().all(is_harmless);
            let (products, options) = open(&request, text, may_run_commands)?;
            Ok(Self {
                products,
                options,
                taken: words(&taken),
                dropped: words(&dropped),
            })
        };

        // The first attempt takes all options of the run. If that is not safe, or the tree cannot be opened so (the engine
        // may be gone), the second takes the harmless ones, and the last none.
        if run.is_some_and(RunReader::is_own)
            && !recorded.iter().all(is_harmless)
            && let Ok(tree) = attempt(&|_| true)
        {
            return Ok(tree);
        }
        if recorded.iter().any(is_harmless)
            && let Ok(tree) = attempt(&is_harmless)
        {
            return Ok(tree);
        }
        attempt(&|_| false)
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
    pub fn selects(&self, typed: &[String], here: PathBuf, path: &str) -> Option<bool> {
        if typed.is_empty() {
            return None;
        }
        let texts: Vec<String> = typed.iter().map(|text| Selection::selector(text)).collect();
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

/// Returns the options of a run that can change an outcome, each with its value.
pub fn deciding_options(run: &RunReader) -> BTreeSet<String> {
    let mut options = BTreeSet::new();
    for (name, value) in recorded_options(run) {
        if !CHOOSING.contains(&name.as_str()) {
            options.insert(command_line(words_of(&name, &value, None)));
        }
    }
    options
}

/// Returns the options of a run that shape its tests.
fn recorded_options(run: &RunReader) -> OptionValues {
    let request = &run.info().request;
    [&request.subject, &request.selection, &request.invocation]
        .into_iter()
        .flat_map(Clone::clone)
        // Whether this process is inside the sandbox was decided before any record was read.
        .filter(|(name, _)| name != "sandbox")
        .collect()
}

fn is_harmless((name, value): (&String, &Value)) -> bool {
    let of_kinds = [
        keys::<V8Options>(),
        keys::<NodeOptions>(),
        keys::<Test262Options>(),
    ];
    let is_plain = value.is_boolean() || value.is_number();
    HARMLESS.contains(&name.as_str()) || is_plain && of_kinds.concat().contains(name)
}

fn words(options: &OptionValues) -> Vec<OsString> {
    options
        .iter()
        .flat_map(|(name, value)| words_of(name, value, None))
        .collect()
}

/// Opens the tree for the tests that a text selects, whichever tests the request would select.
fn open(
    request: &Request,
    text: &str,
    may_run_commands: bool,
) -> Result<(Products, Options), PlanError> {
    // As for --list, no engine is needed.
    let mut setup = TreeSetup::for_tests(request, Intent::List)?;
    setup.options.tests = PrintedNames::selectors(&[text.to_owned()]);
    setup.options.may_be_part = true;
    if !may_run_commands {
        setup.options.listings.runner = None;
    }
    let products = setup.open(request.policy.repeats)?;
    products
        .find_tests()
        .map_err(|error| PlanError::Unreadable(error.to_string()))?;
    Ok((products, setup.options))
}
