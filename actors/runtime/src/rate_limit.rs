//! Keeps others from filling a log or keeping a disk busy.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// The default number of events that may pass in a row.
const IN_A_ROW: u32 = 10;
/// The time after which one more event may pass.
const EVERY: Duration = Duration::from_secs(1);
/// Log lines about one source: how many at once, and the time after which one more may follow.
const PER_SOURCE: (u32, Duration) = (5, Duration::from_secs(600));
/// Log lines about all sources: at most 1,440 a day after the first ones.
const ALL_SOURCES: (u32, Duration) = (30, Duration::from_secs(60));
/// Maximum number of sources that are remembered.
const MAX_SOURCES: usize = 256;

/// A limit that lets a few events through at once and then one per interval, and counts those that it holds back.
#[derive(Debug)]
pub struct RateLimit {
    burst: u32,
    every: Duration,
    passed: u32,
    since: Option<Instant>,
    held_back: u64,
}

impl Default for RateLimit {
    /// Ten in a row: about as many lines as a person reads.
    fn default() -> Self {
        Self::in_a_row(IN_A_ROW)
    }
}

impl RateLimit {
    /// Creates a limit that lets this many events through at once, and then one per second.
    pub fn in_a_row(burst: u32) -> Self {
        Self::new((burst, EVERY))
    }

    fn new((burst, every): (u32, Duration)) -> Self {
        Self {
            burst,
            every,
            passed: 0,
            since: None,
            held_back: 0,
        }
    }

    /// Decides on one event. Returns the number of events held back before it if it may pass, and `None` if it may not.
    pub fn pass(&mut self, now: Instant) -> Option<u64> {
        let since = *self.since.get_or_insert(now);
        let regained = now.saturating_duration_since(since).as_secs() / self.every.as_secs();
        if regained > 0 {
            self.passed = self
                .passed
                .saturating_sub(u32::try_from(regained).unwrap_or(u32::MAX));
            self.since = Some(now);
        }
        if self.passed >= self.burst {
            self.held_back += 1;
            return None;
        }
        self.passed += 1;
        Some(std::mem::take(&mut self.held_back))
    }
}

/// A limit for log lines that strangers can cause. It holds for each source, so that one cannot hide the others, and for
/// all together, since an attacker can have any number of addresses and keys.
#[derive(Debug)]
pub struct StrangerLog<S> {
    sources: BTreeMap<S, RateLimit>,
    all: RateLimit,
    left_out: u64,
}

impl<S> Default for StrangerLog<S> {
    fn default() -> Self {
        Self {
            sources: BTreeMap::new(),
            all: RateLimit::new(ALL_SOURCES),
            left_out: 0,
        }
    }
}

impl<S: Ord> StrangerLog<S> {
    /// Decides on one line about this source; `None` if it must be left out. Otherwise returns the text to append to the
    /// line: the number of lines left out before it, if any.
    pub fn pass(&mut self, now: Instant, source: S) -> Option<String> {
        if self.sources.len() >= MAX_SOURCES && !self.sources.contains_key(&source) {
            self.sources.clear();
        }
        let for_source = self
            .sources
            .entry(source)
            .or_insert_with(|| RateLimit::new(PER_SOURCE));
        if for_source.pass(now).is_none() || self.all.pass(now).is_none() {
            self.left_out += 1;
            return None;
        }
        Some(match std::mem::take(&mut self.left_out) {
            0 => String::new(),
            1 => " (1 similar line left out)".to_owned(),
            count => format!(" ({count} similar lines left out)"),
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
        let later = start + Duration::from_secs(3600);
        assert_eq!((0..100).filter(|_| limit.pass(later).is_some()).count(), 10);
    }

    #[test]
    fn strangers_cannot_fill_a_log() {
        let start = Instant::now();
        let mut log = StrangerLog::default();
        assert_eq!(
            (0..1000).filter(|_| log.pass(start, 0).is_some()).count(),
            5,
            "one source"
        );
        assert_eq!(
            log.pass(start, 1).as_deref(),
            Some(" (995 similar lines left out)"),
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
