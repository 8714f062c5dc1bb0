//! The cluster as one daemon sees it: what the page, `/metrics` and `peerd top` show.
//!
//! | file | holds |
//! |---|---|
//! | `snapshot` | [`Cluster`]: machines, trust and refusals at one moment |
//! | `words` | the texts and charts that the page and `peerd top` have in common |

#[cfg(test)]
pub mod example;
mod snapshot;
pub mod words;

pub use snapshot::{Cluster, Member, MemberState, TrustNode};
