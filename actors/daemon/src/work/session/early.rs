//! The packs that a client sends before its packet.

use flotilla_messages::inputs::Pack;
use flotilla_messages::port::work::EarlyRoom;

/// The reason to refuse a client that sends a pack at the wrong time.
pub(super) const UNREQUESTED: &str = "blobs that were not requested";

/// How far a client is with early packs.
#[derive(Debug, Default)]
pub(super) enum EarlyPacks {
    /// It has not offered any.
    #[default]
    Unoffered,
    /// It has, and has got no answer.
    Offered,
    /// It may send them.
    Wanted { packs: Vec<Pack>, room: EarlyRoom },
}

impl EarlyPacks {
    /// Records an offer. Returns whether it is the first.
    pub(super) fn offer(&mut self) -> bool {
        self.advance(matches!(self, Self::Unoffered), Self::Offered)
    }

    /// Accepts the offer. Returns whether one was open.
    pub(super) fn want(&mut self) -> bool {
        self.advance(
            matches!(self, Self::Offered),
            Self::Wanted {
                packs: Vec::new(),
                room: EarlyRoom::default(),
            },
        )
    }

    /// Keeps a pack.
    ///
    /// # Errors
    /// The reason to refuse the client.
    pub(super) fn keep(&mut self, pack: Pack) -> Result<(), &'static str> {
        let Self::Wanted { packs, room } = self else {
            return Err(UNREQUESTED);
        };
        if !room.take(&pack) {
            return Err("too many blobs before the work packet");
        }
        packs.push(pack);
        Ok(())
    }

    /// Takes the packs away, if there are any.
    pub(super) fn take(&mut self) -> Option<Vec<Pack>> {
        match std::mem::take(self) {
            Self::Wanted { packs, .. } if !packs.is_empty() => Some(packs),
            _ => None,
        }
    }

    fn advance(&mut self, is_allowed: bool, next: Self) -> bool {
        if is_allowed {
            *self = next;
        }
        is_allowed
    }
}
