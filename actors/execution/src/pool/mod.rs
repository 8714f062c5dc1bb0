//! The job slots of this machine: [`PoolThreads`] with one [`ProcessRunner`] on each thread, and [`LocalPool`], the
//! executor of a run that gives them work. A job process gives them cases that came through its pipe.
//!
//! | file | holds |
//! |---|---|
//! | `residents` | the fork servers and warm engines of the job slots |
//! | `warming` | tries a test in a warm engine |
//! | `attempt` | one lease from its case to its ending; no actor |
//! | `scratch_dir` | the directories of files that are put together for tests |
//! | `origins` | names the tree's own files in the output of tests whose files were put together |
//! | `evidence` | what comes before and after the process, wherever that runs |
//! | `control` | the state that the pool's threads share with the code that stops them |
//! | `debugging` | runs one test in a debugger |
//! | `client_paths` | replaces this machine's paths in the output of a client's tests |
//! | `tree_file` | reads the files that a case names |
//! | `local` | the executor actor |
//! | `oom` | names the OOM killer as the reason for a failure |
//! | `permits` | lets HEAVY tests and groups wait for those of other runs |
//! | `serial_lock` | lets serial tests wait for those of other runs |
//! | `surroundings` | the variables, streams and limits that a test asks for |
//! | `runner` | the actor on each thread |
//! | `setups` | runs the commands that tests need before them |
//! | `threads` | the threads of a pool |
//! | `leased_test` | the tests that a pool is given |
//! | `trials` | finds out whether an engine can run tests at all |

mod attempt;
mod client_paths;
mod control;
mod debugging;
mod evidence;
mod leased_test;
mod local;
mod oom;
mod origins;
mod permits;
mod residents;
mod runner;
mod scratch_dir;
mod setups;
mod surroundings;
mod threads;
mod tree_file;
mod trials;
mod warming;

pub use client_paths::ClientPaths;
pub use control::{Control, Review, Setup};
pub use debugging::{DebuggingError, debug};
pub use evidence::{RunEvidence, expected_output, setup_failure};
pub use leased_test::{LeasedTest, QueuedTest};
pub use local::LocalPool;
pub use permits::Permit;
pub use permits::Permits;
pub use runner::panic_text;
pub use runner::{EventSink, ProcessRunner};
pub use scratch_dir::NAME as COMPILED_NAME;
pub use threads::PoolThreads;
pub use tree_file::read_tree_file;
pub use trials::trial_failure;
