//! The program that each action of `runner --remote` runs, and the two formats that it shares with the runner.
//!
//! Servers lose the signal that ended a process, count a timeout as an error of their own, and may cut output. So the
//! wrapper starts the test, enforces its time limit, and writes the result to the action's output files. It exits with 0
//! whatever the test did. It is linked statically, because nothing is known of the machines that it runs on.
//!
//! | file | holds |
//! |---|---|
//! | `plan` | [`Plan`]: what to run, as arguments |
//! | `report` | [`Report`]: how it ended, as lines |
//! | `action` | [`main`]: from the plan to the output files |
//! | `process` | one process, from its start to the end of its descendants |
//! | `streams` | its standard streams |

mod action;
mod plan;
mod process;
mod report;
mod streams;

pub use action::main;
pub use plan::{MADE, Plan, ROOT, Step, StepStreams, TEST_DIR, TMP};
pub use report::{Ending, OUTPUTS, Report, STREAM_LIMIT};
