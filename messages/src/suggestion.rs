//! Suggests a known name for a mistyped one.

/// Returns the candidate closest to `word`, ignoring case, if one is close enough to suggest. One
/// edit (such as a transposition) is allowed per three letters, from 1 to 8, but never one for
/// every letter. Failing that, a word of three or more letters matches a candidate that starts with
/// it. Ties go to the first candidate.
pub fn nearest<'a>(word: &str, candidates: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let word = word.to_lowercase();
    let length = word.chars().count();
    let mut limit = length.min((length / 3).clamp(1, 8) + 1);
    let mut best = None;
    let mut prefix_match = None;
    let mut plural = None;
    for candidate in candidates {
        let lower = candidate.to_lowercase();
        // The difference in length is a cheap lower bound for the distance.
        if lower.chars().count().abs_diff(length) < limit {
            let distance = strsim::osa_distance(&word, &lower);
            if distance < limit {
                limit = distance;
                best = Some(candidate);
            }
        }
        if prefix_match.is_none() && length > 2 && lower.starts_with(&word) {
            prefix_match = Some(candidate);
        }
        if lower.strip_suffix('s') == Some(&word) {
            plural = Some(candidate);
        }
    }
    // Among single mistakes, a missing plural is the likeliest.
    if limit == 1 && best.is_some() {
        best = plural.or(best);
    }
    best.or(prefix_match)
}

/// Formats `; did you mean 'x'?`, or an empty string.
pub fn hint(nearest: Option<&str>) -> String {
    nearest.map_or_else(String::new, |nearest| {
        format!("; did you mean '{nearest}'?")
    })
}

/// Shortens serde's message for an unknown field, which lists all valid ones, if one of them is a
/// close match.
pub fn with_nearest_field(message: &str) -> String {
    if let Some((unknown, known)) = message.split_once(", expected one of ")
        && let Some(field) = unknown.strip_prefix("unknown field ")
        && let known = known.split(", ").map(|name| name.trim_matches('`'))
        && let similar @ Some(_) = nearest(field.trim_matches('`'), known)
    {
        return format!("{unknown}{}", hint(similar));
    }
    message.to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_nearest_is_named_if_it_is_near() {
        let suites = ["mjsunit", "message", "webkit"];
        assert_eq!(nearest("mjsunt", suites), Some("mjsunit"));
        assert_eq!(nearest("mesage", suites), Some("message"));
        assert_eq!(nearest("MJSUNIT", suites), Some("mjsunit"));
        assert_eq!(nearest("mjs", suites), Some("mjsunit"));
        assert_eq!(nearest("test", ["gtest", "tests"]), Some("tests"));
        assert_eq!(nearest("cctest", suites), None);
        assert_eq!(nearest("", suites), None);
        assert_eq!(
            (nearest("d", ["k"]), nearest("", ["k"])),
            (None, None),
            "nothing in common"
        );
    }

    #[test]
    fn inserted_removed_replaced_and_swapped_letters_count_one_each() {
        assert_eq!(
            nearest("sittin", ["kitten", "setting", "sitting"]),
            Some("sitting")
        );
        assert_eq!(
            nearest("FIAL", ["FLAT", "FAIL"]),
            Some("FAIL"),
            "neighbors may swap"
        );
        assert_eq!(nearest("abc", ["xyz"]), None);
        assert_eq!(
            nearest("ab", ["", "abc", "b"]),
            Some("abc"),
            "of equally near ones the first"
        );
    }
}
