//! Test discovery: finds the tests in a source checkout (a "tree") and turns them into test cases.
//! This crate decides which tests run, with which commands, and how each one is judged.
//!
//! [`TestTree::open`] reads the files that select and configure tests. The [`TestTree`] is then a lazy
//! source of test cases ([`flotilla_messages::TestCaseProvider`]), and [`BuildMatrix`] combines the trees of
//! several builds into one such source.
//!
//! ```no_run
//! use flotilla_messages::TestCaseProvider;
//! use flotilla_suites::{TreeOptions, TestTree};
//!
//! let tree = TestTree::open(TreeOptions {
//!     root: "/src/v8".into(),
//!     tests: vec!["mjsunit/array-*".into()],
//!     ..TreeOptions::default()
//! })?;
//! for entry in tree.entries() {
//!     let case = tree.case(entry.id)?;
//!     println!("{}", case.relative_argv().join(" "));
//! }
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! A tree has one of three [layouts](TreeLayout), which provides its build, its variants and its
//! groups: a `plain` project, a `v8` checkout or a `node` checkout. V8 and Node.js come with
//! their own suites. Any layout can also contain a `test262` checkout, a Web Platform Tests
//! checkout (`wpt`), and suites that are described by a `suite.toml` ([`custom`]).
//!
//! `interface` has the traits that these five kinds of suites implement, and `listing` turns any of them
//! into test cases. `build` decides which programs the tests run. The kinds of suites use `files`,
//! which finds tests on disk, [`expectations`], which reads status files, [`syntax`], which
//! contains the parsers, and `common`, which contains the shared options and errors.

mod build;
mod common;
pub mod custom;
pub mod expectations;
mod files;
mod interface;
mod listing;
mod node;
mod plain;
pub mod syntax;
mod test262;
mod v8;
mod wpt;

pub use build::{BuildNames, BuildSelection, GoogleTestSuite};
pub use common::commit_hash::{CommitHash, CommitHashError};
pub use common::error::{
    EngineError, HostError, OpenError, ProbeError, ReadError, UpstreamRunnerError,
};
pub use common::layout::V8_BUILD_CONFIG;
pub use common::option_groups::{
    BuildFlags, BuildOptions, FlakyTestPolicy, MissingProgramPolicy, NodeOptions, SelectOptions,
    SuiteOptions, Test262Options, TestClassPolicy, V8Options,
};
pub use common::options::{
    ChangedFiles, FilterContext, ListingContext, NodeContext, SETTINGS_FILE, Shard, ShellChoice,
    TreeOptions, WarmSettings,
};
pub use common::setting_source::SettingSource;
pub use common::{host_arch, map_in_parallel};
pub use custom::{LOCALE_VARIABLES, is_google_test};
pub use files::select::UnmatchedSelector;
pub use files::submodules::{Submodule, UPDATE_SUBMODULE, destination, is_empty_dir, submodules};
pub use interface::UpstreamTest;
pub use interface::{
    Conventions, DEFAULT as DEFAULT_VARIANT, InputScope, LocalOnlyReason, MissingProgram,
    ProgramRole, ScoringMethod, SkipOrigin, TreeLayout, UpstreamProperty,
};
pub use listing::build_matrix::{BuildMatrix, BuildMatrixError, EnvironmentRules, V8_LANG};
pub use listing::description::TreeDescription;
pub use listing::filter::IneffectiveExclusions;
pub use listing::inputs::{PeerInputs, SuiteInputs};
pub use listing::instance::ListedInstance;
pub use listing::layout::{
    default_test_root, enclosing_roots, guide_topic, has_suite, is_root,
    may_custom_suites_use_engine, suite_of_file,
};
pub use listing::programs::PeerProgram;
pub use listing::provenance::{
    FlagsWithSource, InstanceProvenance, MatchedRule, OmittedVariants, TestProvenance,
};
pub use listing::repeats::RepeatSettings;
pub use listing::select::{CompletionCandidates, NameSelection};
pub use listing::sources::SourceLocations;
pub use listing::tree::{SelectionGaps, TestTree};
pub use listing::unreachable::UnreachableSuite;
pub use listing::upstream_listing::UpstreamListing;
pub use node::{NodeRuntime, NodeStatusFile, is_checkout as is_node_checkout};
pub use syntax::filter::{FilterError, TestFilter, TestProperty};
pub use syntax::frontmatter::{FrontmatterError, FrontmatterErrorKind};
pub use syntax::gitmodules::{GitmodulesEntry, read_gitmodules};
pub use syntax::python::Diagnostic;
pub use syntax::shlex::split as split_words;
pub use test262::{
    EcmaEdition, EditionHints, Frontmatter, HostCheckResult, HostConfig, HostForkObstacle,
    REPOSITORY as TEST262_REPOSITORY, SUITE as TEST262, ShellProbe, area,
    fetch_command as test262_fetch_command, frontmatter_cache_files, is_root as is_test262,
    proposed, submodule as test262_submodule,
};
pub use v8::{
    MissingSuiteData, adapted_sanitizer_options, classic_builds, data_dirs as v8_data_dirs,
    is_checkout as is_v8_checkout, missing_data,
};
pub use wpt::{SUITE as WPT, check_host as check_wpt_host, is_root as is_wpt};
