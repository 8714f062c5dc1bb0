//! Wall-clock helpers.

use std::time::SystemTime;

use chrono::{DateTime, Utc};

/// Returns the seconds since 1970, or 0 if the clock is set earlier. For dates that are stored or
/// sent. Unlike a monotonic clock, it can go backwards when the machine's clock is adjusted.
pub fn unix_seconds() -> u64 {
    SystemTime::UNIX_EPOCH
        .elapsed()
        .map_or(0, |since| since.as_secs())
}

/// Formats seconds since 1970 as a date such as `2026-11-30 18:07 UTC`, or as a plain number if out
/// of range.
pub fn date(seconds: u64) -> String {
    let time = i64::try_from(seconds)
        .ok()
        .and_then(|seconds| DateTime::<Utc>::from_timestamp(seconds, 0));
    time.map_or_else(
        || seconds.to_string(),
        |time| time.format("%Y-%m-%d %H:%M UTC").to_string(),
    )
}

/// Returns the nanoseconds since 1970 on the clock used for file timestamps, or 0 if it is set
/// earlier.
pub fn unix_nanos() -> i64 {
    let since = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    since.as_nanos().try_into().unwrap_or(i64::MAX)
}

/// Converts a file timestamp's seconds and nanoseconds to nanoseconds.
pub fn nanoseconds(seconds: i64, rest: i64) -> i64 {
    seconds.saturating_mul(1_000_000_000).saturating_add(rest)
}
