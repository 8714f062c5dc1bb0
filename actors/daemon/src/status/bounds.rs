//! How many links a daemon with many peers has: at most 28, which leaves 4 of 32 for links that are closing.
//!
//! A new link is never refused, since its peer may know no other machine: the oldest one gives way. Accepted links have
//! places of their own, so that no peer can displace the neighbours that this daemon has chosen.

use std::collections::BTreeSet;

use flotilla_messages::wire::Farewell;
use flotilla_net::link::{End, LinkId};

/// A daemon that trusts at most this many keys links to all of them.
pub const FULL_MESH: usize = 64;
/// The number of mutual links that a daemon with more keys dials and keeps.
pub const KEPT_DIALLED: usize = 8;
/// The maximum number of its dialled links, with those that are not mutual yet.
pub const MAX_DIALLED: usize = KEPT_DIALLED + 4;
/// The maximum number of its accepted links: twice the average, so that few have to give way.
const MAX_ACCEPTED: usize = 2 * KEPT_DIALLED;

/// Whether a link has ended only to give way, at either end.
pub fn made_room(end: &End) -> bool {
    end.farewell() == Some(&Farewell::NoRoom)
}

/// Returns the links that must give way. The `newest` stays even if its number is low, as after a slow handshake.
pub fn surplus(
    mut open: Vec<LinkId>,
    mutual: &BTreeSet<LinkId>,
    newest: Option<LinkId>,
) -> Vec<LinkId> {
    open.sort_by_key(|link| (Some(*link) == newest, *link));
    let (accepted, dialled): (Vec<_>, Vec<_>) = open
        .into_iter()
        .partition(|link| matches!(link, LinkId::Accepted(_)));
    let (kept, silent): (Vec<_>, Vec<_>) =
        dialled.into_iter().partition(|link| mutual.contains(link));
    let max_silent = MAX_DIALLED - kept.len().min(KEPT_DIALLED);
    let places = [
        (accepted, MAX_ACCEPTED),
        (kept, KEPT_DIALLED),
        (silent, max_silent),
    ];
    places
        .into_iter()
        .flat_map(|(links, max)| links.into_iter().rev().skip(max))
        .collect()
}
