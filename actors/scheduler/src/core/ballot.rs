//! Collects the results of one test from different machines, and decides between them.

use flotilla_messages::Place;

use crate::aggregator::Attempt;

/// Maximum number of peers that must agree on a result. A larger quorum would make every flaky test
/// expensive in a large pool.
const MAX_QUORUM: usize = 3;

/// The granularity at which results are compared. For example, a crash and a timeout agree if both
/// are unexpected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Class {
    Expected,
    Skipped,
    Unexpected,
}

impl Class {
    pub(super) fn of(attempt: &Attempt) -> Self {
        if attempt.is_skipped() {
            Self::Skipped
        } else if attempt.as_expected() {
            Self::Expected
        } else {
            Self::Unexpected
        }
    }
}

/// The results of one test, oldest first. A machine can have several.
#[derive(Default)]
pub(super) struct Ballot {
    pub(super) results: Vec<Attempt>,
}

impl Ballot {
    /// Returns the number of results from this place.
    pub(super) fn count_from(&self, place: &Place) -> usize {
        let results = self.results.iter();
        results.filter(|result| result.place == *place).count()
    }

    /// Whether this place has a result of this class.
    pub(super) fn has(&self, place: &Place, class: Class) -> bool {
        let mut results = self.results.iter();
        results.any(|result| result.place == *place && Class::of(result) == class)
    }

    /// Returns the position of the first result of this class.
    pub(super) fn position_of(&self, class: Class) -> Option<usize> {
        let mut results = self.results.iter();
        results.position(|result| Class::of(result) == class)
    }

    /// Returns the class shared by all results, or `None` if they disagree. A skip contradicts
    /// nothing, since the peer may just lack what the test needs.
    pub(super) fn common_class(&self) -> Option<Class> {
        match (
            self.position_of(Class::Expected),
            self.position_of(Class::Unexpected),
        ) {
            (Some(_), Some(_)) => None,
            (Some(_), None) => Some(Class::Expected),
            (None, Some(_)) => Some(Class::Unexpected),
            (None, None) => Some(Class::Skipped),
        }
    }

    /// Returns the class that enough peers agree on, for a test that this machine cannot run.
    /// `peer_count` is the number of peers that can run it.
    ///
    /// Two agreeing peers are enough for an undisputed expected result. Everything else needs a
    /// majority (capped at [`MAX_QUORUM`]), since two machines are often broken in the same way.
    pub(super) fn quorum_class(&self, peer_count: usize) -> Option<Class> {
        let quorum = (peer_count / 2 + 1).clamp(2, MAX_QUORUM);
        let if_supported = |class, needed| (self.places(class).len() >= needed).then_some(class);
        match self.common_class() {
            Some(Class::Unexpected) => if_supported(Class::Unexpected, quorum),
            Some(class) => if_supported(class, 2),
            None => {
                if_supported(Class::Unexpected, quorum).or(if_supported(Class::Expected, quorum))
            }
        }
    }

    /// Returns the distinct places that have a result of this class.
    pub(super) fn places(&self, class: Class) -> Vec<&Place> {
        let mut places = Vec::new();
        for result in &self.results {
            if Class::of(result) == class && !places.contains(&&result.place) {
                places.push(&result.place);
            }
        }
        places
    }

    /// Describes results that disagree.
    pub(super) fn describe_conflict(&self) -> String {
        let names = |class| {
            let places = self.places(class);
            Vec::from_iter(places.iter().map(ToString::to_string)).join(" and ")
        };
        format!(
            "the machines disagree, and no other can break the tie: the result is as expected on {}, but not on {}",
            names(Class::Expected),
            names(Class::Unexpected)
        )
    }
}
