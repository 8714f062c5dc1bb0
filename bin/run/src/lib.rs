//! From a request to a finished run.
//!
//! A [`Request`] says what is to be run. It is made once, from the command line, the files of settings and the
//! environment, and this crate reads none of those itself. [`plan()`] opens the tree and selects the tests. [`run()`] plans
//! them too, runs them, writes all reports, and always returns a [`RunRecord`], whose conclusion is the exit code.
//!
//! ```no_run
//! # fn example(request: flotilla_run::Request) {
//! use flotilla_run::{RunContext, run};
//!
//! let context = RunContext::new(&request.outputs);
//! let record = run(&request, &context);
//! println!("{}", record.conclusion());
//! # }
//! ```
//!
//! Whoever runs tests again and again is a plain caller: it makes another request from the first one, and calls [`run()`].
//!
//! # A tour
//!
//! Each module imports only those above it:
//!
//! - [`helper_commands`] has the commands by which this program starts itself.
//! - [`request`] has the request, and writes it as options again, for commands to paste and for the record.
//! - [`tree`] has the tree's builds, the environment of its tests, and what it lacks.
//! - [`history`] keeps the results of tests by configuration, and [`slots`] counts how many tests run at a time.
//! - [`linux`] has all that involves other machines or the sandbox. A local run needs none of it.
//! - [`mod@plan`] selects and orders the tests.
//! - [`outputs`] creates the reporters, and brings all of them to one conclusion.
//! - `run` connects a plan with the actors and the outputs.

#![cfg_attr(
    not(target_os = "linux"),
    allow(
        dead_code,
        reason = "requests still name other machines, in order to be refused"
    )
)]
#![warn(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "they panic if the stream is closed or full"
)]

#[macro_use(notice)]
extern crate flotilla_report;

mod engine_version;
pub mod helper_commands;
pub mod history;
#[cfg_attr(not(target_os = "linux"), path = "without_linux.rs")]
pub mod linux;
pub mod outputs;
pub mod plan;
pub mod request;
mod run;
pub mod slots;
pub mod tree;

pub use plan::{Intent, Plan, PlanError, plan, recall};
pub use request::Request;
pub use run::{RunContext, RunError, RunRecord, Stop, refuse, run, run_observed, tell_error};
