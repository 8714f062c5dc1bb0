//! Reports that are written to files.

#![allow(
    clippy::disallowed_methods,
    reason = "reports may go to pipes and devices"
)]

pub mod completion;
mod delivery;
pub mod expectations;
mod expected_file;
pub mod file;
pub mod flakiness;
pub mod json;
pub mod junit;
pub mod keep;
pub mod record;
pub mod regenerate;
pub mod report_files;
pub mod schedule;
pub mod system_memory;
pub mod test_names;
pub mod top;
