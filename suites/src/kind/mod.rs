//! The interface that every kind of suite implements: the wing between the tree and the kinds.
//!
//! | file | holds |
//! |---|---|
//! | `suite_kind` | [`SuiteKind`]: an open suite, and [`PreparedTest`]: one of its tests, after its source was read |
//! | `opening` | [`Loader`]: how a kind recognises its trees and suites, and opens them |
//! | `context` | [`CaseContext`]: inputs for building the test case of one instance |
//! | `variants` | the variants that a suite's tests run in |
//! | `needs` | what another machine needs to run a suite |
//! | `labels` | a test's area, features and places in the specification |
//! | `missing` | programs that are not built |
//! | `runner_query` | how the tree's own runner is asked what it would run |
//!
//! Each kind is a folder (`v8::suites`, `test262`, `custom`). `plan::kinds` lists them, and nothing else in `plan`
//! names one (`tests/architecture` checks it). To add a kind, add a folder with a [`Loader`] and a [`SuiteKind`], and a
//! line in `plan::kinds`.

pub mod context;
pub mod facts;
pub mod labels;
pub mod missing;
pub mod needs;
pub mod opening;
pub mod runner_query;
pub mod suite_kind;
pub mod variants;

pub use context::{CaseContext, TERM_GRACE, TestFlags};
pub use facts::{Build, Conventions, DEFAULT, Lists, Mode, RunFacts, TreeRules, Variant, Variants};
pub use labels::{Labels, Scoring};
pub use missing::Missing;
pub use needs::{Bound, EMPTY, Engine, Needs};
pub use opening::{Candidate, Loader, Opened, Opening, TreeKind, Typed, any_suite};
pub use runner_query::RunnerQuery;
pub use suite_kind::{
    FileError, OwnFlags, PreparedTest, SkippedByHost, Source, Strictness, SuiteKind, TestError,
    TestKey, TestRef,
};
pub use variants::VariantChoice;
