//! Decides what other machines get of a project, and which suites stay on this one.
//!
//! [`DistributionPlan::new`] takes a [`ProjectSettings`] and the needs of its [`CandidateSuite`]s,
//! and decides which suites may run on peers. [`DistributionPlan::shipments`] selects their files,
//! once a run needs peers. Both read the disk and query git through [`CheckoutQueries`], but print
//! nothing. Each module implements one rule:
//!
//! | Module | Decides |
//! |---|---|
//! | `policy` | Whether the run's settings consent to sending the project, and to which machines |
//! | `contents`, `mentions` | Which paths a suite refers to, and how much of the rest of the project it needs |
//! | `local_suites` | Whether a suite may be sent at all |
//! | `platforms` | Which builds go to the same peers |
//! | `listing` | Which parts of the project are sent |
//! | `sent_files`, `personal`, `git_status` | Which files in those parts are sent |
//! | `engine_directory` | Which parts of an engine's build are left out |
//! | `outside_files` | Which files outside the project may be sent |
//! | `project_path`, `path_programs` | What the project's programs in `PATH` need |
//! | `private_libraries` | What all other programs need. This runs during the scan |
//! | `environment` | Which variables are sent |
//!
//! `decision` and `shipment` apply these rules in order, along with the user's exclusions. `tests`
//! has a table of layouts, where a change to a rule needs a row, and a property test of generated
//! ones.

mod contents;
mod decision;
mod engine_directory;
mod environment;
mod git_status;
mod listing;
mod local_suites;
mod mentions;
mod notice;
mod omitted_paths;
mod outside_files;
mod path_programs;
mod personal;
mod platforms;
mod policy;
mod private_libraries;
mod project;
mod project_path;
mod relative_paths;
mod scripts;
mod sent_files;
mod shipment;
#[cfg(test)]
mod tests;

pub use decision::{DistributionError, DistributionPlan};
pub use environment::PeerEnvironment;
pub use local_suites::{LocalSuite, LocalSuiteReason, explain};
pub use notice::UserNotice;
pub use omitted_paths::OmittedPaths;
pub use outside_files::OutsideFileError;
pub use personal::PersonalKind;
pub use policy::{LocalCapacity, MachineSettings, PeerOptOut, PeerPolicy, PeerRequirement};
pub use project::{CandidateSuite, CheckoutQueries, ExcludedPattern, GitFailure, ProjectSettings};
pub use scripts::is_script;
pub use shipment::{RunShipments, Shipment};
