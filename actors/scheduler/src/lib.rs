//! Decides which test runs where, and gives each test one verdict.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

pub mod aggregator;
pub mod changes;
#[cfg(any(test, feature = "for-tests"))]
pub mod fake;
pub mod history;
pub mod peers;
mod request;
mod run_event;
pub mod scheduler;

pub use request::StopRequest;
pub use run_event::RunEvent;
