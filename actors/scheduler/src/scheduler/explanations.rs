//! Why each test went where it did.

use std::collections::BTreeMap;

use flotilla_messages::{EventKind, Place, Placement, Why};

use super::effect::Effect;
use super::table::Index;

/// The reasons for placements.
#[derive(Default)]
pub(super) struct Explanations {
    /// Why tests wait for another lease; removed once they have it.
    waiting: BTreeMap<Index, Why>,
    /// The placements since the last input.
    placed: Vec<Placement>,
    /// True if each executor gets only its share of the remaining tests.
    near_the_end: bool,
}

impl Explanations {
    /// Records why this test will be leased once more.
    pub(super) fn set_reason(&mut self, index: Index, why: Why) {
        self.waiting.insert(index, why);
    }

    /// Returns why this test waits for another lease, if it had one before.
    pub(super) fn waiting(&self, index: Index) -> Option<&Why> {
        self.waiting.get(&index)
    }

    pub(super) fn set_near_the_end(&mut self, near: bool) {
        self.near_the_end = near;
    }

    pub(super) fn is_near_the_end(&self) -> bool {
        self.near_the_end
    }

    /// Records that a test was leased.
    pub(super) fn placed(&mut self, placement: Placement) {
        self.waiting.remove(&placement.position);
        self.placed.push(placement);
    }

    /// Takes out the placements since the last call, as events.
    pub(super) fn take_placements(&mut self) -> impl Iterator<Item = Effect> + use<'_> {
        self.placed
            .drain(..)
            .map(|placement| Effect::event(EventKind::Placed(Box::new(placement))))
    }
}

/// Creates the reason for leasing a test that was taken back from an executor.
pub(super) fn taken_back(from: Place, reason: &str) -> Why {
    Why::TakenBack {
        from,
        reason: reason.to_owned(),
    }
}
