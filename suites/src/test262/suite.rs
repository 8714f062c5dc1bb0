//! A bare checkout as a suite.

use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use flotilla_messages::Program;

use super::choice::FeatureFilter;
use super::host::Host;
use super::read_ahead::ReadAhead;

use crate::kind::RunFacts;

/// The directory of the tests, relative to the root.
pub const TESTS: &str = "test";
/// A checkout of test262: one suite, whose directory is the root.
#[derive(Debug)]
pub struct Test262Suite {
    /// The facts that all tests of the run share.
    pub run: Arc<RunFacts>,
    /// How the engine's shell is started, and what it can do.
    pub host: Host,
    /// The features whose tests run.
    pub features: FeatureFilter,
    /// The program that runs the tests.
    pub program: Program,
    /// What a listing has read in advance.
    pub ahead: OnceLock<ReadAhead>,
}

impl Test262Suite {
    /// Returns the path of the directory of the tests.
    pub fn tests_dir(&self) -> PathBuf {
        self.run.root().join(TESTS)
    }
}
