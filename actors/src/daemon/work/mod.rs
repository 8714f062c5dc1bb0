//! The Work port: runs tests for runners of trusted peers, one client at a time.
//!
//! ```text
//!  Link ──LinkNews──▶ WorkHandler ◀──▶ ClientQueue (a core)
//!   │                   │     ▲
//!   │        SessionInput     SessionEvent
//!   │ in its turn       ▼     │
//!   └────LinkNews────▶ WorkSession ◀──▶ Session (a core)
//!                       │   │  ▲
//!   SurveyInputs, Put,  │   │  └──ExecutorEvent── JobHost ◀──pipes──▶ ProcessRunner*
//!   LayOut              ▼   └─────────run─────────▲
//!                   InputStore
//! ```
//!
//! Each job has its own job host and its own directory for temporary files. They end with the job, whether
//! the client sends Done, its link ends, its key is no longer trusted, or the daemon ends. Only then does the next
//! client's turn come.
//!
//! The handler owns the link of a client that waits. Once the client's session begins, the session owns it.
//!
//! | file | holds |
//! |---|---|
//! | `handler` | [`WorkHandler`], the queue's shell |
//! | `queue` | which client is served next: a state machine without clock, link or actor |
//! | `messages` | the messages from sessions and fetchers to their parents |
//! | `actor` | `WorkSession`, the core's shell |
//! | `session` | the conversation with one client: a state machine without clock, thread or actor |
//! | `pace` | how many leases a client may have at a time |
//! | `patience` | [`Patience`]: how long a client may be silent |
//! | `admission` | the checks before anything is done: packets, cases, environment |
//! | `referrals` | how often a client may send this machine to other peers for blobs |
//! | `fetch` | large blobs from peer to peer |
//! | `input_store` | the inputs on disk, on a separate thread |
//! | `job` | how jobs are confined, and the setup of a job's host |
//! | `settings` | [`WorkSettings`] |

mod actor;
mod admission;
mod fetch;
mod handler;
mod input_store;
mod job;
mod messages;
mod pace;
mod patience;
mod queue;
mod referrals;
mod session;
#[cfg(test)]
mod session_tests;
mod settings;

pub use fetch::Dialler;
pub use handler::{Claimed, CountClients, Drain, DrainAndEnd, StopWork, WorkDependencies, WorkHandler};
pub use input_store::StorePaths;
pub use job::confinement;
pub use messages::ClientLoad;
pub use patience::Patience;
pub use settings::WorkSettings;
