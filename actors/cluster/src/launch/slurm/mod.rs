//! Pilots: workers that Slurm starts as the tasks of one job array, and that connect back to the runner.
//!
//! | file | holds |
//! |---|---|
//! | `job` | the job's directory, its submission, and its cancellation |
//! | `private` | directories in which no other user can replace the program |
//! | `queue` | what `squeue` says about its tasks |
//! | `pilots` | the connections that have arrived, and the wait for the others |

mod job;
mod pilots;
mod private;
mod queue;

pub(super) use job::check;
pub(super) use pilots::Pilots;
