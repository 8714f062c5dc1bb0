//! What the console and the report files both say about a run: its failures, their commands, and its counts.

pub mod choices;
pub mod compiled;
pub mod context;
pub mod failed_tests;
pub mod failure;
pub mod slowest;
pub mod summary;
