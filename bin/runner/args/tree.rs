//! Command-line-only options that select the checkout.

use std::path::PathBuf;

use clap::Args;
use flotilla_options::{heading, options};
use serde::{Deserialize, Serialize};

options! {
    /// Options that select the checkout, and which of its settings apply.
    #[derive(Clone, Debug, Default, Args, Deserialize, Serialize)]
    #[serde(rename_all = "kebab-case", default)]
    pub struct TreeArgs {
        /// Root of the checkout [default: found by searching upwards from the current directory].
        #[arg(long, value_name = "DIR", help_heading = heading::TREE)]
        pub root: Option<PathBuf>,

        /// Ignore both the project and user runner.toml files, apart from the exclusions in the
        /// project's `inputs`.
        #[arg(long, help_heading = heading::TREE)]
        pub no_config: bool,

        /// Apply [profile.NAME] in runner.toml, which overrides the file's other settings [env:
        /// FLOTILLA_RUNNER__PROFILE].
        #[arg(long, value_name = "NAME", conflicts_with = "no_config", help_heading = heading::TREE)]
        pub profile: Option<String>,
    }
}
