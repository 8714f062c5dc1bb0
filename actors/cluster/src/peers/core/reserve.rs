//! Peers that are dialled only once the work is worth them: each costs a transfer, a workspace and a job process.

use super::{Effect, MIN_PEERS, PeerState, PeersCore};

/// The most new dials for one input, so that the first peers run tests before the last have shaken hands.
const MAX_AT_ONCE: usize = 24;

impl PeersCore {
    /// Whether any peer has not been dialled yet.
    pub fn has_reserve(&self) -> bool {
        !self.over && self.in_state(PeerState::Reserve).next().is_some()
    }

    pub(super) fn wanted(&mut self, peers: usize, effects: &mut Vec<Effect>) {
        self.dial_reserve(peers, effects);
        self.look_whether_any_is_left(effects);
        if peers == 0 && self.has_reserve() && !std::mem::replace(&mut self.reserve_told, true) {
            let left = self.in_state(PeerState::Reserve).count();
            let all = self.peers.len();
            let text = format!(
                "leaving out {left} of {all} peers for now: there is too little work for them"
            );
            effects.push(Effect::Notice(text));
        }
    }

    /// Dials peers until `wanted` are about to join. One that is busy or drains is not.
    pub(super) fn dial_reserve(&mut self, wanted: usize, effects: &mut Vec<Effect>) {
        let is_awaited = |peer: &usize| {
            self.peers
                .get(*peer)
                .is_some_and(|it| it.target.reach.is_awaited())
        };
        let is_coming = |peer: &usize| !self.answering.contains(peer) && !is_awaited(peer);
        let coming = self.in_state(PeerState::Dialled).filter(is_coming).count();
        let fewest = match self.here {
            // A dial to a machine that is off takes seconds to fail, so two others follow it.
            0 => MIN_PEERS + self.in_state(PeerState::GivenUp).count(),
            here => MIN_PEERS.saturating_sub(here),
        };
        let more = wanted.max(fewest).saturating_sub(coming).min(MAX_AT_ONCE);
        let (awaited, others): (Vec<_>, Vec<_>) =
            self.in_state(PeerState::Reserve).partition(is_awaited);
        awaited
            .into_iter()
            .chain(others.into_iter().take(more))
            .for_each(|peer| self.dial(peer, effects));
    }

    fn in_state(&self, state: PeerState) -> impl Iterator<Item = usize> {
        self.peers
            .iter()
            .enumerate()
            .filter(move |(_, peer)| peer.state == state)
            .map(|(number, _)| number)
    }
}
