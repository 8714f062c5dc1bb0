//! Status files: what a tree expects of its tests (V8 9.2 `tools/testrunner/local/statusfile.py`).
//!
//! A status file is one Python literal: a list of `[condition, {rule: outcomes}]`. [`condition`] evaluates the
//! conditions over the [`Variables`] of a run, [`file`](mod@file) has the joined rules, and [`outcomes`] has the words
//! of a rule. Until 2012, status files had a line-based syntax of their own ([`lines`]).
//!
//! Other expectations ([`table`], [`plain`], [`jsc`], [`deno`]) are [`entries`], which may also have [`TestSettings`]; [`layers`] puts them on top of a suite's own
//! status file.

pub mod condition;
pub mod deno;
pub mod entries;
pub mod file;
mod given;
pub mod jsc;
pub mod layers;
pub mod lines;
pub mod list_lines;
pub mod outcomes;
pub mod plain;
mod read;
mod reader;
mod reading;
mod rules;
pub mod table;
mod test_settings;

pub use condition::{Variable, Variables};
pub use entries::{Entry, EntryFile, Naming, Subject};
pub use file::StatusFile;
pub(crate) use given::given;
pub use given::may_be_plain_list;
pub use layers::{AppliedRule, Expectations};
pub use outcomes::{Outcomes, Vocabulary};
pub use reading::{Reading, Syntax};
pub use rules::{Rule, SourceRule};
pub use test_settings::TestSettings;
