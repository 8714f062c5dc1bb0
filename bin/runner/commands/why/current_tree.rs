//! Opens the current checkout with the options of a recorded run.
//!
//! Opening a suite may run a command that lists its tests, and options determine that command. So
//! for a record that was imported or written by someone else, only its [harmless](HARMLESS) options
//! are applied. Even for a local record, the other options are only applied with listing commands
//! disabled: a test may have tampered with the record, and a query should not launch a program from
//! an old run.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::io;
use std::path::PathBuf;

use flotilla_options::{args_for_option, keys};
use flotilla_report::format::command_line;
use flotilla_report::record::{OptionValues, RunReader};
use flotilla_report::why::TreeAnswer;
use flotilla_report::why::finding::AskedTest;
use flotilla_run::plan::{PrintedNames, TreeSetup};
use flotilla_run::request::{Environment, Selection};
use flotilla_run::tree::omitted;
use flotilla_run::{Intent, PlanError, Request};
use flotilla_suites::{NameSelection, NodeOptions, Options, Products, Test262Options, V8Options};
use serde_json::Value;

use crate::runner::args::Args;
use crate::runner::commands::error::CommandError;
use crate::runner::resolve::{Mode, resolve};

/// The recorded options that select variants or locate the build, but do not affect outcomes.
const NON_OUTCOME_OPTIONS: [&str; 4] = ["variants", "outdir", "arch", "mode"];

/// The recorded options that specify no program, file or program argument. Boolean and numeric
/// options of the suite kinds are harmless too.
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

/// The current checkout, opened for the tests that a selector matches.
pub struct CurrentTree {
    products: Products,
    options: Options,
    /// The recorded options that were applied.
    applied: Vec<OsString>,
    /// The recorded options that were not applied.
    dropped: Vec<OsString>,
}

impl CurrentTree {
    /// Opens the tree with the `given` options, plus as many of the run's options as possible.
    ///
    /// # Errors
    /// Fails if the tree cannot be opened even without the run's options.
    pub fn open(
        given: &Args,
        environment: &Environment,
        run: Option<&RunReader>,
        text: &str,
    ) -> Result<Self, CommandError> {
        let recorded = given.inherited_from(&run.map(recorded_options).unwrap_or_default());
        let attempt =
            |is_applied: &dyn Fn((&String, &Value)) -> bool| -> Result<Self, CommandError> {
                let (applied, dropped): (OptionValues, _) = recorded
                    .clone()
                    .into_iter()
                    .partition(|(name, value)| is_applied((name, value)));
                let args = given.with_recorded(&applied).map_err(io::Error::from)?;
                // The notes about the settings were already printed while locating the records.
                let request = resolve(&args, &Mode::Inquiry, environment, &|_| ())?;
                let may_run_commands = applied.iter().all(is_harmless);
                let (products, options) = open(&request, text, may_run_commands)?;
                Ok(Self {
                    products,
                    options,
                    applied: words(&applied),
                    dropped: words(&dropped),
                })
            };

        // First try all of the run's options. If that is unsafe or fails (the engine may be gone),
        // try only the harmless ones, and finally none.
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

    /// Returns the full names of the selected tests.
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

    /// Whether TESTS, as typed in the directory `here`, select a test; `None` if they are empty or
    /// invalid.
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
        Some(NameSelection::read(&options).ok()?.matches(path, |_| ()))
    }

    /// Returns the error message for a selector that matches nothing, if the tree contains a
    /// similar name.
    pub fn misspelling_message(&self) -> Option<String> {
        self.products
            .unmatched()
            .iter()
            .rfind(|unmatched| unmatched.nearest.is_some())
            .map(omitted::no_match_message)
    }

    /// Returns the tree's information about a test, for each build that contains it.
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
                options_of_run: text(&self.applied),
                omitted_options: text(&self.dropped),
            })
        });
        answers.collect()
    }
}

/// Returns a run's options that can affect an outcome, with their values.
pub fn deciding_options(run: &RunReader) -> BTreeSet<String> {
    let mut options = BTreeSet::new();
    for (name, value) in recorded_options(run) {
        if !NON_OUTCOME_OPTIONS.contains(&name.as_str()) {
            options.insert(command_line(args_for_option(&name, &value, None)));
        }
    }
    options
}

/// Returns the options that determine a run's tests.
fn recorded_options(run: &RunReader) -> OptionValues {
    let request = &run.info().request;
    [&request.subject, &request.selection, &request.invocation]
        .into_iter()
        .flat_map(Clone::clone)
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
        .flat_map(|(name, value)| args_for_option(name, value, None))
        .collect()
}

/// Opens the tree for the tests that `text` selects, ignoring the request's selection.
fn open(
    request: &Request,
    text: &str,
    may_run_commands: bool,
) -> Result<(Products, Options), PlanError> {
    // As for --list, no engine is needed.
    let mut setup = TreeSetup::for_tests(request, Intent::List)?;
    setup.options.tests = PrintedNames::selectors(&[text.to_owned()]);
    setup.options.allow_substring = true;
    if !may_run_commands {
        setup.options.listings.runner = None;
    }
    let products = setup.open(request.policy.repeats)?;
    products
        .find_tests()
        .map_err(|error| PlanError::Unreadable(error.to_string()))?;
    Ok((products, setup.options))
}
