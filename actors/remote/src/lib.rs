//! Runs tests as actions of the Remote Execution API, version 2. To a run, [`RemoteGateway`] is one more peer.
//!
//! ```text
//!  PeerProxy ──Assign──▶ gateway ──▶ attempt ──Plan──▶ action ──Execute──▶ server ──▶ wrapper ──▶ test
//!      ▲                               │  ▲                                              │
//!      └─────────────News──────────────┘  └────────────── report, stdout, stderr ────────┘
//! ```
//!
//! Tests are judged here, by the same judges as everywhere. Whatever goes wrong at the server is never a verdict.
//!
//! | file | holds |
//! |---|---|
//! | `settings` | [`RemoteSettings`] |
//! | `error` | why the server, or one action, has failed |
//! | `hashing` | the server's digest function, and the cache of digests |
//! | `server` | the connection, and what the server offers |
//! | `blobs` | uploads and downloads |
//! | `inputs` | the tree of inputs in the server's form |
//! | `operation` | one execution, across broken connections |
//! | `action` | from a plan of the wrapper to its report |
//! | `planning` | from a test case to a plan |
//! | `attempt` | from a lease to its result |
//! | `gateway` | the conversation with the run |
//!
//! Threads: one for each job, with a runtime of its own.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod action;
mod attempt;
mod blobs;
#[cfg(test)]
mod double;
mod error;
mod gateway;
mod hashing;
mod inputs;
mod operation;
mod planning;
mod server;
mod settings;
#[cfg(test)]
mod tests;

pub use gateway::RemoteGateway;
pub use settings::{CacheUse, RemoteSettings};
