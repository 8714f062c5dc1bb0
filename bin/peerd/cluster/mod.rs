//! The cluster as one daemon sees it: what the page, `/metrics` and `peerd top` show.

#[cfg(test)]
pub mod example;
mod snapshot;
pub mod words;

pub use snapshot::{Cluster, Member, MemberState, TrustNode};
