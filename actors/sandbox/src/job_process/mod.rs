//! A pool in a confined process of its own: one for each job of a client, and for `runner --sandbox`.
//!
//! ```text
//!  peerd or runner           supervisor           job process                   tests
//!  JobProcess ────starts───▶ checks limits ─────▶ confined; init of the job ──▶ ...
//!     │ ▲                    ends what is left    relay ◀──▶ ProcessRunner*
//!     │ └─────────────── JobEvent (stdout) ─────────┘ ▲
//!     └───────────────── JobOrder (stdin) ────────────┘
//! ```
//!
//! There are two processes because only a child can be init of a new PID namespace. That leaves the supervisor outside
//! the confinement, where tests cannot reach it. Both write the reason for an early end to standard error.
//!
//! Invariants: the job ends when the pipe for orders is closed, also by the death of its owner. When the supervisor has
//! exited, no process of the job is left. The owner opens no file that a test case names, and does not trust events.

mod handle;
mod listing;
mod probes;
mod protocol;
mod relay;
mod supervisor;

pub use handle::{BestConfinement, JobOwner, JobProcess, JobProcessError, detect};
pub use listing::list_confined;
pub use probes::probe_failure;
pub use protocol::JobSetup;
pub use supervisor::main;
