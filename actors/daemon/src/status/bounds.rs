//! Link limits for a daemon with many peers: at most 28 links, which leaves 4 out of 32 for links
//! that are closing.
//!
//! A new link is never rejected, since its peer may know no other machine. The oldest link is
//! evicted instead. Accepted links have a separate quota, so that no peer can displace the
//! neighbours that this daemon chose.

use std::collections::BTreeSet;

use flotilla_messages::wire::CloseReason;
use flotilla_net::link::{End, LinkId};

/// A daemon that trusts at most this many keys links to all of them.
pub const FULL_MESH: usize = 64;
/// The number of mutual links that a daemon dials and keeps if it trusts more than [`FULL_MESH`]
/// keys.
pub const KEPT_DIALLED: usize = 8;
/// The maximum number of dialled links, including those that are not mutual yet.
pub const MAX_DIALLED: usize = KEPT_DIALLED + 4;
/// The maximum number of accepted links: twice the average, so that evictions are rare.
const MAX_ACCEPTED: usize = 2 * KEPT_DIALLED;

/// Whether a link was closed, by either side, only to make room for another.
pub fn was_evicted(end: &End) -> bool {
    end.close_reason() == Some(&CloseReason::NoRoom)
}

/// Returns the links to evict, which are those with the lowest numbers. `newest` is kept even if
/// its number is low, which happens after a slow handshake.
pub fn surplus(
    mut open: Vec<LinkId>,
    mutual: &BTreeSet<LinkId>,
    newest: Option<LinkId>,
) -> Vec<LinkId> {
    open.sort_by_key(|link| (Some(*link) == newest, *link));
    let (accepted, dialled): (Vec<_>, Vec<_>) = open
        .into_iter()
        .partition(|link| matches!(link, LinkId::Accepted(_)));
    let (dialled_mutual, not_mutual): (Vec<_>, Vec<_>) =
        dialled.into_iter().partition(|link| mutual.contains(link));
    let max_not_mutual = MAX_DIALLED - dialled_mutual.len().min(KEPT_DIALLED);
    let quotas = [
        (accepted, MAX_ACCEPTED),
        (dialled_mutual, KEPT_DIALLED),
        (not_mutual, max_not_mutual),
    ];
    quotas
        .into_iter()
        .flat_map(|(links, max)| links.into_iter().rev().skip(max))
        .collect()
}
