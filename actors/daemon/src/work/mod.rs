//! The Work port: runs tests for runners of trusted peers, which share its job slots.
//!
//! ```text
//!  Link ──LinkNews──▶ WorkHandler ◀──▶ ClientQueue, Sharing (cores)
//!   │                   │     ▲
//!   │        SessionInput     SessionEvent
//!   │ in its turn       ▼     │
//!   └────LinkNews────▶ WorkSession* ◀─▶ Session (a core)
//!                       │   │  ▲
//!   SurveyInputs, Put,  │   │  └──ExecutorEvent── JobProcess ◀──pipes──▶ ProcessRunner*
//!   LayOut              ▼   └─────────run─────────▲
//!                   InputStore
//! ```
//!
//! Each job has a workspace, a job process and a directory for temporary files to itself. The last two end with the job,
//! whether the client sends Done, its link ends, its key is no longer trusted, or the daemon ends. Only then is its
//! place free for another client.
//!
//! The handler owns the link of a client until the first message in its turn. From then on, the session owns it.
//!
//! | file | holds |
//! |---|---|
//! | `handler` | [`WorkHandler`], the shell of the next two |
//! | `queue` | which client is served next: a state machine without clock, link or actor |
//! | `sharing` | whose test starts next: another one |
//! | `permit_line` | keeps HEAVY tests and groups apart, across all runs |
//! | `messages` | the messages from sessions and fetchers to their parents |
//! | `actor` | `WorkSession`, the core's shell |
//! | `session` | the conversation with one client: a state machine without clock, thread or actor |
//! | `pace` | how many leases a client may have at a time |
//! | `patience` | [`Patience`]: how long a client may be silent, and a test may take |
//! | `admission` | the checks before anything is done: packets, cases, environment |
//! | `referrals` | how often a client may send this machine to other peers for blobs |
//! | `fetch` | large blobs from peer to peer |
//! | `intake` | a client's packs on their way to the input store |
//! | `input_store` | the inputs on disk, on a separate thread |
//! | `store_requests` | its messages and errors |
//! | `upkeep` | orders to the input store that belong to no job |
//! | `logbook` | adds up what jobs and own runs do, for people who watch |
//! | `mishaps` | what has gone wrong in a job |
//! | `job` | how jobs are confined, and the setup of a job's host |
//! | `settings` | [`WorkSettings`] |

mod actor;
mod admission;
mod fetch;
mod handler;
mod input_store;
mod intake;
mod job;
mod logbook;
mod messages;
mod mishaps;
mod pace;
mod patience;
mod permit_line;
pub mod queue;
mod referrals;
pub mod session;
#[cfg(test)]
mod session_tests;
mod settings;
pub mod sharing;
mod store_requests;
mod upkeep;

pub use admission::AdmissionPolicy;
pub(crate) use fetch::Peers;
pub use handler::{ClaimPermits, Claimed, Drain, DrainAndEnd, GetClientLoad, OwnRun, WorkHandler};
pub(crate) use handler::{DaemonParts, WorkDependencies};
pub use input_store::StorePaths;
pub use job::confinement;
pub use messages::ClientLoad;
pub use patience::Patience;
pub use settings::{OUTGOING, WorkSettings};
pub(super) use upkeep::SweepInputs;
