//! Makes the packs for one peer, compressed as hard as its link leaves time for.

use std::sync::Arc;
use std::sync::atomic::AtomicU8;
use std::sync::atomic::Ordering::Relaxed;

use flotilla_messages::inputs::{Digest, Effort, Pack};
use flotilla_messages::wire::OMITTED_DIGESTS_VERSION;

use crate::content::inputs::{Packs, SendError, Tree};

/// With this many bytes in its queue, a link is slower than compression: the kernel has as much as it takes.
const BUSY_QUEUE: usize = 32 << 10;
/// The efforts of the packs after one that found the link busy. A slow link does not run dry as soon as its queue is
/// empty, since much is still in the kernel.
const AFTER_BUSY: [Effort; 6] =
    [Effort::Most, Effort::High, Effort::Medium, Effort::Medium, Effort::Low, Effort::Low];

/// How packs are made for one peer. Clones share their content.
#[derive(Clone, Debug, Default)]
pub(super) struct Packing {
    omits_digests: bool,
    /// The number of packs since the link was last found busy.
    since_busy: Arc<AtomicU8>,
}

impl Packing {
    /// The packing for a link of this protocol version. It counts as slow at first: a small transfer is cheap anyway.
    pub(super) fn of_version(version: u16) -> Self {
        Self { omits_digests: version >= OMITTED_DIGESTS_VERSION, since_busy: Arc::default() }
    }

    /// Records that a pack found this many bytes in the link's queue.
    pub(super) fn found_queue(&self, bytes: usize) {
        let packs = if bytes >= BUSY_QUEUE { 0 } else { self.since_busy.load(Relaxed).saturating_add(1) };
        self.since_busy.store(packs, Relaxed);
    }

    /// Returns the effort for the next pack.
    fn effort(&self) -> Effort {
        AFTER_BUSY.get(usize::from(self.since_busy.load(Relaxed))).copied().unwrap_or(Effort::Least)
    }

    /// Packs the requested blobs, until `take` returns false. Blocks.
    pub(super) fn pack(
        &self,
        tree: &Tree,
        asked: Vec<Digest>,
        mut take: impl FnMut(Pack) -> bool,
    ) -> Result<(), SendError> {
        let mut packs = Packs::new(tree, asked)?;
        if self.omits_digests {
            packs.packer().omit_digests();
        }
        loop {
            packs.packer().set_effort(self.effort());
            if !packs.next().transpose()?.is_some_and(&mut take) {
                return Ok(());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::content::inputs::{Selection, StatCache, scan};

    fn only_pack(packing: &Packing) -> Pack {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("text"), include_str!("packing.rs")).unwrap();
        let selection =
            Selection { root: dir.path().into(), chosen: vec!["text".into()], ..Selection::default() };
        let tree = scan(&selection, &mut StatCache::load(dir.path().join("cache"))).unwrap();
        let mut first = None;
        packing
            .pack(&tree, tree.files.keys().copied().collect(), |pack| first.replace(pack).is_none())
            .unwrap();
        first.unwrap()
    }

    #[test]
    fn older_peers_get_all_digests() {
        let states = |version| only_pack(&Packing::of_version(version)).unpack().unwrap().states_digests();
        assert_eq!([6, 7].map(states), [true, false]);
    }

    #[test]
    fn packs_get_smaller_when_the_link_has_a_queue() {
        let packing = Packing::default();
        (0..AFTER_BUSY.len()).for_each(|_| packing.found_queue(0));
        assert_eq!(packing.effort(), Effort::Least);
        let quick = only_pack(&packing);
        packing.found_queue(BUSY_QUEUE);
        assert!(only_pack(&packing).data.len() < quick.data.len());
    }
}
