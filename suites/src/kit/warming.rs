//! The options of `--warm`.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::num::NonZeroU32;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// How tests run in warm engines. Clones end together.
#[derive(Clone, Debug)]
pub struct Warming {
    /// The number of tests for one process.
    pub tests: NonZeroU32,
    checked: f64,
    ended: Arc<AtomicBool>,
}

impl Warming {
    /// `checked` is the share of passes, from 0 to 1, that run again in a process of their own.
    pub fn new(tests: NonZeroU32, checked: f64) -> Self {
        Self {
            tests,
            checked,
            ended: Arc::default(),
        }
    }

    /// Makes all further tests run cold.
    pub fn end(&self) {
        self.ended.store(true, Ordering::Relaxed);
    }

    /// Whether [`end`](Self::end) was called, on this or on a clone.
    pub fn has_ended(&self) -> bool {
        self.ended.load(Ordering::Relaxed)
    }

    /// Whether the test with this id is in the sample of a seed.
    pub(crate) fn checks(&self, id: &str, seed: i64) -> bool {
        let mut hasher = DefaultHasher::new();
        (id, seed).hash(&mut hasher);
        f64::from(hasher.finish() as u32) < self.checked * 2_f64.powi(32)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_sample_has_its_share_and_depends_on_the_seed() {
        let sample = |share, seed| {
            let warming = Warming::new(NonZeroU32::MIN, share);
            (0..10_000)
                .filter(|number| warming.checks(&format!("t{number}"), seed))
                .collect::<Vec<_>>()
        };
        assert!((60..140).contains(&sample(0.01, 1).len()));
        assert_ne!(sample(0.01, 1), sample(0.01, 2));
        assert_eq!([sample(0.0, 1).len(), sample(1.0, 1).len()], [0, 10_000]);
    }
}
