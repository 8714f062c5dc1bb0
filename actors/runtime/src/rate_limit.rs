//! Rate limits that keep other machines from flooding the log or the disk.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// The default burst size.
const DEFAULT_BURST: u32 = 10;
/// The default interval after which one more event is allowed.
const DEFAULT_INTERVAL: Duration = Duration::from_secs(1);
/// The burst size and refill interval for log lines about one source.
const PER_SOURCE: (u32, Duration) = (5, Duration::from_mins(10));
/// The burst size and refill interval for all sources together: at most 1,440 lines a day after the
/// initial burst.
const ALL_SOURCES: (u32, Duration) = (30, Duration::from_mins(1));
/// Maximum number of sources that are remembered.
const MAX_SOURCES: usize = 256;

/// A token bucket: allows a burst of events and then one per interval, and counts the suppressed
/// events.
#[derive(Debug)]
pub struct RateLimit {
    burst: u32,
    every: Duration,
    tokens_used: u32,
    last_refill: Option<Instant>,
    suppressed: u64,
}

impl Default for RateLimit {
    /// A burst of ten, which is about as many lines as anyone reads.
    fn default() -> Self {
        Self::with_burst(DEFAULT_BURST)
    }
}

impl RateLimit {
    /// Creates a limit that allows `burst` events immediately, and then one per second.
    pub fn with_burst(burst: u32) -> Self {
        Self::new((burst, DEFAULT_INTERVAL))
    }

    fn new((burst, every): (u32, Duration)) -> Self {
        Self {
            burst,
            every,
            tokens_used: 0,
            last_refill: None,
            suppressed: 0,
        }
    }

    /// Checks one event. Returns `None` if it is suppressed, and otherwise the number of events
    /// suppressed before it.
    pub fn pass(&mut self, now: Instant) -> Option<u64> {
        let last_refill = *self.last_refill.get_or_insert(now);
        let regained = now.saturating_duration_since(last_refill).as_secs() / self.every.as_secs();
        if regained > 0 {
            self.tokens_used = self
                .tokens_used
                .saturating_sub(u32::try_from(regained).unwrap_or(u32::MAX));
            self.last_refill = Some(now);
        }
        if self.tokens_used >= self.burst {
            self.suppressed += 1;
            return None;
        }
        self.tokens_used += 1;
        Some(std::mem::take(&mut self.suppressed))
    }
}

/// A rate limit for log lines that untrusted machines can trigger. It applies per source, so that
/// one source cannot hide the others, and overall, since an attacker can have any number of
/// addresses and keys.
#[derive(Debug)]
pub struct PerSourceRateLimit<S> {
    sources: BTreeMap<S, RateLimit>,
    all: RateLimit,
    suppressed: u64,
}

impl<S> Default for PerSourceRateLimit<S> {
    fn default() -> Self {
        Self {
            sources: BTreeMap::new(),
            all: RateLimit::new(ALL_SOURCES),
            suppressed: 0,
        }
    }
}

impl<S: Ord> PerSourceRateLimit<S> {
    /// Checks one line about `source`. Returns `None` if it must be suppressed. Otherwise returns a
    /// suffix for the line, which reports the number of lines suppressed before it, if any.
    pub fn pass(&mut self, now: Instant, source: S) -> Option<String> {
        if self.sources.len() >= MAX_SOURCES && !self.sources.contains_key(&source) {
            self.sources.clear();
        }
        let for_source = self
            .sources
            .entry(source)
            .or_insert_with(|| RateLimit::new(PER_SOURCE));
        if for_source.pass(now).is_none() || self.all.pass(now).is_none() {
            self.suppressed += 1;
            return None;
        }
        Some(match std::mem::take(&mut self.suppressed) {
            0 => String::new(),
            1 => " (1 similar line suppressed)".to_owned(),
            count => format!(" ({count} similar lines suppressed)"),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_is_logged_in_part_and_its_rest_counted() {
        let start = Instant::now();
        let mut limit = RateLimit::default();
        let passed = (0..1000).filter(|_| limit.pass(start).is_some()).count();
        assert_eq!(passed, 10);
        assert_eq!(limit.pass(start + Duration::from_millis(900)), None);
        assert_eq!(limit.pass(start + Duration::from_secs(1)), Some(991));
        assert_eq!(limit.pass(start + Duration::from_secs(1)), None);
        let later = start + Duration::from_hours(1);
        assert_eq!((0..100).filter(|_| limit.pass(later).is_some()).count(), 10);
    }

    #[test]
    fn strangers_cannot_fill_a_log() {
        let start = Instant::now();
        let mut log = PerSourceRateLimit::default();
        assert_eq!(
            (0..1000).filter(|_| log.pass(start, 0).is_some()).count(),
            5,
            "one source"
        );
        assert_eq!(
            log.pass(start, 1).as_deref(),
            Some(" (995 similar lines suppressed)"),
            "is no cover for others"
        );
        assert_eq!(
            (2..100_000)
                .filter(|source| log.pass(start, *source).is_some())
                .count(),
            24,
            "any sources"
        );
        assert!(log.sources.len() <= MAX_SOURCES);
        let day = (1..=86_400).map(|second| start + Duration::from_secs(second));
        let lines = day
            .enumerate()
            .filter(|(source, now)| log.pass(*now, *source).is_some())
            .count();
        assert!((1_400..=1_440).contains(&lines), "{lines} lines in a day");
    }
}
