//! Opens the current checkout, with the options on the command line.

use std::cell::OnceCell;
use std::collections::BTreeSet;

use flotilla_history::ConfigurationNames;
use flotilla_plan::history::configuration_names;
use flotilla_plan::plan::{TreeSetup, VariantSelectors};
use flotilla_plan::request::CallerEnvironment;
use flotilla_plan::tree::omitted;
use flotilla_plan::{PlanError, PlanIntent};
use flotilla_report::why::{CurrentDefinition, TestQuery};
use flotilla_suites::BuildMatrix;

use crate::runner::args::Args;
use crate::runner::commands::error::CommandError;
use crate::runner::resolve::{CommandMode, resolve};

/// The current checkout, opened for the tests that a selector matches.
pub struct CurrentTree {
    build_matrix: BuildMatrix,
    /// The configurations, if the command line has options that may choose them.
    chosen: Option<ConfigurationNames>,
    /// The result of [`Self::misspelling_message`], which has to list all tests.
    misspelling: OnceCell<Option<String>>,
}

impl CurrentTree {
    /// Opens the tree for the tests that `text` selects, ignoring any selection in `args`.
    ///
    /// # Errors
    /// Fails if the settings or the tree cannot be read.
    pub fn open(
        args: &Args,
        environment: &CallerEnvironment,
        text: &str,
    ) -> Result<Self, CommandError> {
        // The notes about the settings were already printed while locating the records.
        let request = resolve(args, &CommandMode::Inquiry, environment, &|_| ())?;
        // As for --list, no engine is needed.
        let mut setup = TreeSetup::for_tests(&request, PlanIntent::List)?;
        setup.options.tests = VariantSelectors::selectors(&[text.to_owned()]);
        setup.options.allow_substring = true;
        let build_matrix = setup.open(request.policy.command.repeats)?;
        build_matrix
            .find_tests()
            .map_err(|error| PlanError::Unreadable(error.to_string()))?;
        let has_options = !request.origins.typed().0.is_empty() || args.tree.profile.is_some();
        let chosen =
            has_options.then(|| configuration_names(&build_matrix.descriptions(), &request));
        Ok(Self {
            build_matrix,
            chosen,
            misspelling: OnceCell::new(),
        })
    }

    /// Returns the configuration that the command line chooses for a test, if it chooses one.
    pub fn chosen_configuration(&self, test: &str) -> Option<&str> {
        Some(self.chosen.as_ref()?.of(test))
    }

    /// Returns the full names of the selected tests.
    pub fn names(&self) -> Vec<String> {
        let names: BTreeSet<String> = self
            .build_matrix
            .trees()
            .flat_map(flotilla_suites::TestTree::selected_names)
            .collect();
        names.into_iter().collect()
    }

    /// Returns the warnings that a run would print.
    pub fn warnings(&self) -> Vec<String> {
        self.build_matrix.warnings()
    }

    /// Returns the error message for a selector that matches nothing, if the tree contains a
    /// similar name.
    pub fn misspelling_message(&self) -> Option<&str> {
        let message = self.misspelling.get_or_init(|| {
            let mut unmatched = self.build_matrix.unmatched();
            self.build_matrix.add_suggestions(&mut unmatched);
            unmatched
                .iter()
                .rfind(|unmatched| unmatched.nearest.is_some())
                .map(omitted::no_match_message)
        });
        message.as_deref()
    }

    /// Returns the tree's information about a test, for each build that contains it.
    pub fn answers(&self, query: &TestQuery) -> Vec<CurrentDefinition> {
        let answers = self.build_matrix.trees().filter_map(|tree| {
            let description = tree.description();
            let product = description
                .has_product
                .then(|| description.product() + ", ");
            Some(CurrentDefinition {
                test: query.narrow(tree.provenance(&query.path)?)?,
                build: product.unwrap_or_default() + &description.engine,
            })
        });
        answers.collect()
    }
}
