//! One run: listing, scheduling, executors and verdicts, wired together and watched.
//!
//! ```text
//!  Cases ──▶ lister ──▶ Scheduler ──Order──▶ executors: LocalPool, and a PeerProxy for each peer
//!                        │    ▲                                  │
//!                        │    └────────── ExecutorEvent ─────────┘
//!                        ▼
//!                 ResultAggregator ──Event──▶ reporters
//! ```
//!
//! | module or file | holds |
//! |---|---|
//! | [`scheduler`] | decides which test runs where |
//! | [`aggregator`] | one verdict per test, counts, and the reporters |
//! | [`proxy`] | a peer as an executor of a run |
//! | [`launch`] | starts workers by ssh, Slurm or any command |
//! | [`history`] | expected durations, and the thread that reads and writes the history |
//! | [`daemon_client`] | the client side of the Local port |
//! | `changes` | engines and inputs that change under the run |
//! | `drive` | [`run`]: builds everything, waits for the end, cleans up |
//! | [`peers`] | starts and ends the proxies of peers, and decides when a peer is dialled again |
//! | `sandbox` | this machine's executor if its tests are confined |
//! | `options` | the options and errors of a run |
//! | `request`, `stop` | requests to stop, and what causes them: signals, a reader that has left |
//! | `terminal` | the user at the terminal: keys, and Ctrl-Z |
//! | `suspend_signal` | how a run handles the signal of Ctrl-Z |
//! | `event` | the events that the driving future waits for |
//!
//! Threads: one actix system. The lister, the history, the watch and the maker of cases for peers have one thread each.
//!
//! Invariants: each test gets one verdict, or the run reports that it did not end. Nothing that a peer sends changes
//! which test a verdict belongs to.

pub mod aggregator;
mod changes;
pub mod daemon_client;
mod drive;
mod event;
#[cfg(test)]
pub(crate) mod fake;
pub mod history;
pub mod launch;
mod options;
pub mod peers;
pub mod proxy;
mod request;
mod sandbox;
pub mod scheduler;
mod stop;
mod suspend_signal;
mod terminal;
#[cfg(test)]
mod tests;

pub use changes::WatchOptions;
pub use drive::{drive, run};
pub use event::RunEvent;
pub use options::{PeersOptions, RunError, RunOptions};
pub use request::StopRequest;
pub use sandbox::SandboxOptions;
pub use stop::StopSource;
pub use terminal::TypedKeys;
