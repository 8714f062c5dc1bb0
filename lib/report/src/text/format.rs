//! Human-readable formatting of numbers, durations, dates and names, for `runner` and `peerd`.

use std::borrow::Cow;
use std::ffi::OsStr;
use std::fmt::Display;
use std::time::Duration;

use chrono::{DateTime, Utc};
use flotilla_messages::shell_words;
use serde::Serializer;
use unicode_width::{UnicodeWidthChar, UnicodeWidthStr};

pub use flotilla_messages::amount::bytes;
pub use flotilla_os::date;

/// Formats a duration as `0.42 s`, `12.3 s` or `3 min 20 s`.
pub fn seconds(duration: Duration) -> String {
    let secs = duration.as_secs_f64();
    match secs {
        secs if secs < 9.995 => format!("{secs:.2} s"),
        secs if secs < 59.95 => format!("{secs:.1} s"),
        _ => {
            // From 59.95 s, the format above would round up to a whole minute.
            let secs = duration.as_secs().max(60);
            format!("{} min {} s", secs / 60, secs % 60)
        }
    }
}

/// Formats a long duration with at most two units: `59 s`, `1 h 1 min`, `1 d 1 h`.
pub fn span(seconds: u64) -> String {
    match seconds {
        0..60 => format!("{seconds} s"),
        60..3600 => format!("{} min", seconds / 60),
        3600..86_400 => format!("{} h {} min", seconds / 3600, seconds / 60 % 60),
        _ => format!("{} d {} h", seconds / 86_400, seconds / 3600 % 24),
    }
}

/// Formats a duration as `MM:SS`, as in V8's status lines.
pub fn clock(duration: Duration) -> String {
    format!(
        "{:02}:{:02}",
        duration.as_secs() / 60,
        duration.as_secs() % 60
    )
}

/// Formats a time as `2026-11-30 18:07:00`, in UTC.
pub fn time(at: impl Into<DateTime<Utc>>) -> String {
    at.into().format("%Y-%m-%d %H:%M:%S").to_string()
}

/// Appends a full stop, unless the text already ends with one or with a question mark.
pub fn sentence(text: &str) -> String {
    if text.ends_with(['.', '?']) {
        text.to_owned()
    } else {
        format!("{text}.")
    }
}

/// Shortens `text` to `columns` by replacing its middle with "…". Two thirds of the space go to the
/// end, which distinguishes the tests in a directory.
pub fn shortened(text: &str, columns: usize) -> Cow<'_, str> {
    if text.width() <= columns {
        return Cow::Borrowed(text);
    }
    let Some(room) = columns.checked_sub(1) else {
        return Cow::Borrowed("");
    };
    let first = fitting_bytes(text.chars(), room / 3);
    let last = fitting_bytes(text.chars().rev(), room - room / 3);
    Cow::Owned(format!("{}…{}", &text[..first], &text[text.len() - last..]))
}

/// Truncates `text` to `columns`, marking the cut with "…".
pub fn cut(text: &str, columns: usize) -> Cow<'_, str> {
    if text.width() <= columns {
        return Cow::Borrowed(text);
    }
    let kept = fitting_bytes(text.chars(), columns.saturating_sub(1));
    Cow::Owned(format!("{}…", &text[..kept]))
}

/// Returns the length in bytes of the leading characters that fit in `columns`.
fn fitting_bytes(chars: impl Iterator<Item = char>, columns: usize) -> usize {
    let mut width = 0;
    let fit = chars.take_while(|char| {
        width += char.width().unwrap_or(0);
        width <= columns
    });
    fit.map(char::len_utf8).sum()
}

/// Returns the last line of a list that shows only `limit` of its `count` items:
/// `  ... and 3 more`, followed by `suffix`. Returns `None` if all items are shown.
pub(crate) fn and_more(count: usize, limit: usize, suffix: &str) -> Option<String> {
    (count > limit).then(|| format!("  ... and {} more{suffix}", count - limit))
}

/// Formats an optional part of a sentence: the value between `before` and `after`, or nothing.
pub fn clause(before: &str, value: Option<impl Display>, after: &str) -> String {
    value.map_or_else(String::new, |value| format!("{before}{value}{after}"))
}

/// Serializes a value as the text that it prints, for `serialize_with`.
pub(crate) fn as_printed<S: Serializer>(value: &impl Display, to: S) -> Result<S::Ok, S::Error> {
    to.collect_str(value)
}

/// Formats a command for pasting into a shell.
pub fn command_line(words: impl IntoIterator<Item = impl AsRef<OsStr>>) -> String {
    String::from_utf8_lossy_owned(shell_words::words(words))
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use proptest::prelude::*;

    use super::*;

    #[test]
    fn sizes_and_durations_read_well() {
        assert_eq!(
            [980, 12_345, 4_000_000].map(bytes),
            ["980 bytes", "12.3 kB", "4.0 MB"]
        );
        let durations =
            [5, 12_340, 59_960, 200_000].map(|millis| seconds(Duration::from_millis(millis)));
        assert_eq!(durations, ["0.01 s", "12.3 s", "1 min 0 s", "3 min 20 s"]);
        assert_eq!(
            [59, 60, 3_661, 90_000].map(span),
            ["59 s", "1 min", "1 h 1 min", "1 d 1 h"]
        );
    }

    #[test]
    fn clocks_are_v8s() {
        assert_eq!(clock(Duration::from_secs(6125)), "102:05");
    }

    #[test]
    fn dates_are_those_of_utc() {
        let at = SystemTime::UNIX_EPOCH + Duration::from_secs(1_700_000_000);
        assert_eq!(time(at), "2023-11-14 22:13:20");
        assert_eq!(date(1_700_000_000), "2023-11-14 22:13 UTC");
        assert_eq!(date(u64::MAX), u64::MAX.to_string());
    }

    #[test]
    fn the_middle_is_left_out() {
        assert_eq!(
            shortened("own/parser/case-165 (default)", 29),
            "own/parser/case-165 (default)"
        );
        assert_eq!(
            shortened("own/parser/case-165 (default)", 22),
            "own/par…-165 (default)"
        );
        assert_eq!(["abc"; 4].map(|text| shortened(text, 2)), ["…c"; 4]);
        assert_eq!(
            (shortened("abc", 1), shortened("abc", 0)),
            ("…".into(), "".into())
        );
        assert_eq!(shortened("漢字漢字漢字", 6), "…漢字");
    }

    proptest! {
        #[test]
        fn it_fits(text in "[a-c漢é\u{301}]*", columns in 0..20_usize) {
            prop_assert!(shortened(&text, columns).width() <= columns);
        }
    }
}
