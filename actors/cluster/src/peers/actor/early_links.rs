//! The peers that get files while the first scan goes on.

use actix::Addr;

use crate::peers::core::MIN_PEERS;
use crate::proxy::{CloseEarlyLink, EarlyLink, FilesRead, PortDialler, Target};

/// The early links of a run that no proxy has taken over.
#[derive(Default)]
pub(super) struct EarlyLinks {
    /// Whether it is too late to dial any.
    are_dialled: bool,
    links: Vec<(Target, Addr<EarlyLink>)>,
}

impl EarlyLinks {
    /// Passes files to all links. The first call dials those of the peers that the run uses however little work it has.
    pub(super) fn offer(&mut self, files: &FilesRead, peers: &[Target], dialler: &PortDialler) {
        if !std::mem::replace(&mut self.are_dialled, true) {
            let first = peers
                .iter()
                .filter(|peer| !peer.reach.is_awaited())
                .take(MIN_PEERS);
            self.links = first
                .filter_map(|peer| Some((peer.clone(), EarlyLink::dial(dialler, peer)?)))
                .collect();
        }
        self.links
            .iter()
            .for_each(|(_, link)| link.do_send(files.clone()));
    }

    /// Takes the link to this peer away, if there is one.
    pub(super) fn take(&mut self, peer: &Target) -> Option<Addr<EarlyLink>> {
        let at = self.links.iter().position(|(target, _)| target == peer)?;
        Some(self.links.swap_remove(at).1)
    }

    /// Closes all links, and dials no others.
    pub(super) fn close(&mut self) {
        self.are_dialled = true;
        self.links
            .drain(..)
            .for_each(|(_, link)| link.do_send(CloseEarlyLink));
    }
}
