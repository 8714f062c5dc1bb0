//! Text that fits a number of columns.

use std::borrow::Cow;

use unicode_width::{UnicodeWidthChar, UnicodeWidthStr};

/// Shortens a text to this many columns. A longer one has "…" in the middle; two thirds of what stays are its end, which
/// tells the tests of a directory apart.
pub fn shortened(text: &str, columns: usize) -> Cow<'_, str> {
    if text.width() <= columns {
        return Cow::Borrowed(text);
    }
    let Some(room) = columns.checked_sub(1) else {
        return Cow::Borrowed("");
    };
    let first = taken(text.chars(), room / 3);
    let last = taken(text.chars().rev(), room - room / 3);
    Cow::Owned(format!("{}…{}", &text[..first], &text[text.len() - last..]))
}

/// Returns how many bytes the first of these characters have that fit the columns.
fn taken(chars: impl Iterator<Item = char>, columns: usize) -> usize {
    let mut width = 0;
    let fit = chars.take_while(|char| {
        width += char.width().unwrap_or(0);
        width <= columns
    });
    fit.map(char::len_utf8).sum()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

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
