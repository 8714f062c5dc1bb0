//! Data that the instances of one test share.

use std::collections::BTreeMap;

use flotilla_messages::Arg;

use super::wasm::WPT_ROOT;
use crate::kind::Strictness;
use crate::syntax::frontmatter::{FrontmatterError, IncludeError};
use crate::syntax::text::shlex::SplitError;

/// The data that the instances of one test share.
#[derive(Debug, Default)]
pub struct V8TestData {
    /// Files and other arguments in the place of files on the command line.
    pub files: Vec<Arg>,
    /// test262, FAIL_PHASE_ONLY: an extra file for all instances except the reverse half, with its index in
    /// [`Self::files`].
    pub phase_file: Option<(usize, Arg)>,
    /// Flags from the test's source.
    pub source_flags: Vec<String>,
    /// Flags from the suite.
    pub suite_flags: Vec<String>,
    /// wasm-js: whether the test may take ten times as long.
    pub long: bool,
    /// promises-aplus: whether the source says that the test must fail.
    pub negative: bool,
    /// Environment variables for the test.
    pub env: BTreeMap<String, String>,
    /// The modes that the test runs in.
    pub strictness: Strictness,
    /// test262: the type of the expected error.
    pub exception: Option<String>,
    /// test262: whether the test ends only when it reports completion.
    pub asynchronous: bool,
    /// test262: a feature that the test needs and the suite leaves out.
    pub left_out: Option<String>,
}

/// A mistake in the source of a test.
#[derive(Debug, thiserror::Error)]
pub enum SourceError {
    #[error("cannot split its flags '{0}': {1}")]
    Flags(String, #[source] SplitError),
    #[error("its environment variable '{0}' is not of the form NAME=value")]
    Variable(String),
    #[error("its script '{0}' is neither relative nor below {WPT_ROOT}")]
    Script(String),
    #[error("{}", .0.sentence())]
    Frontmatter(#[from] FrontmatterError),
    #[error(transparent)]
    Include(#[from] IncludeError),
}
