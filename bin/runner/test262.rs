//! Options for a plain checkout of test262, on any engine.

use std::num::NonZeroU32;
use std::path::PathBuf;

use clap::Args;
use flotilla_suites::Warming;

options! {
    /// Options for test262 on any engine.
    #[derive(Debug, Default, Args)]
    #[command(next_help_heading = "test262 on any engine")]
    pub struct Test262 {
        /// Run only tests with these features (+NAME) or without them (-NAME), separated by commas. Can be repeated.
        [harmless] #[arg(long, value_name = "LIST", allow_hyphen_values = true)]
        pub features: Vec<String>,

        /// Run up to N tests in one process of d8, node or SpiderMonkey, each in a new realm. A test that does not pass there
        /// runs again in a process of its own.
        [harmless] #[arg(long, value_name = "N", value_parser = count)]
        warm: Option<NonZeroU32>,

        /// Percentage of warm passes to check in a process of their own. One difference ends warm running [default: 1].
        [harmless] #[arg(long, value_name = "PERCENT", requires = "warm", value_parser = percentage)]
        warm_check: Option<f64>,

        /// Keep the assembled file of each test in this directory, under the test's name.
        [path] #[arg(long, value_name = "DIR")]
        pub keep_compiled: Option<PathBuf>,

        /// Write how many tests pass in each area and edition, or each module of Node.js, to this file: as JSON if its
        /// name ends in .json, else as Markdown.
        [path] #[arg(long, value_name = "FILE")]
        pub conformance: Option<PathBuf>,
    }
}

fn count(text: &str) -> Result<NonZeroU32, &'static str> {
    text.parse()
        .map_err(|_| "expected a number of tests, at least 1")
}

fn percentage(text: &str) -> Result<f64, &'static str> {
    let number = text.strip_suffix('%').unwrap_or(text).parse().ok();
    number
        .filter(|number| (0.0..=100.0).contains(number))
        .ok_or("expected a number from 0 to 100")
}

impl Test262 {
    /// Returns how tests run in warm engines, if they do.
    pub fn warming(&self) -> Option<Warming> {
        Some(Warming::new(
            self.warm?,
            self.warm_check.unwrap_or(1.0) / 100.0,
        ))
    }
}
