//! The clocks, one for each purpose.

use std::time::SystemTime;

use chrono::{DateTime, Utc};

/// Returns the seconds since 1970; 0 if the clock is before 1970. Statements and histories use this clock, since they
/// are about dates, whatever the machine's clock was set to meanwhile.
pub fn unix_seconds() -> u64 {
    SystemTime::UNIX_EPOCH
        .elapsed()
        .map_or(0, |since| since.as_secs())
}

/// Returns a date such as `2026-11-30 18:07 UTC`, of seconds since 1970; the number itself where no calendar reaches.
pub fn date(seconds: u64) -> String {
    let time = i64::try_from(seconds)
        .ok()
        .and_then(|seconds| DateTime::<Utc>::from_timestamp(seconds, 0));
    time.map_or_else(
        || seconds.to_string(),
        |time| time.format("%Y-%m-%d %H:%M UTC").to_string(),
    )
}

/// Returns the nanoseconds since 1970, by the clock that dates files; 0 if it is before 1970.
pub fn unix_nanos() -> i64 {
    let since = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    since.as_nanos().try_into().unwrap_or(i64::MAX)
}

/// Converts the two parts of a file's time to nanoseconds.
pub fn nanoseconds(seconds: i64, rest: i64) -> i64 {
    seconds.saturating_mul(1_000_000_000).saturating_add(rest)
}
