//! Puts untrusted text into Markdown, which people also read as plain text.

use super::printable::printable_text;

/// Escapes text for Markdown and puts it on one line.
pub fn escape_markdown(text: &str, monospaced: bool) -> String {
    let text = printable_text(text).replace(char::is_control, " ");
    // A code span needs no escapes, unless the text could end it or a table's cell. Text that looks
    // like HTML is escaped anyway, for readers that know no Markdown.
    if monospaced && !text.trim().is_empty() && !text.contains(['`', '|', '<', '\\']) {
        return format!("`{text}`");
    }
    let mut escaped = String::with_capacity(text.len());
    for (at, char) in text.char_indices() {
        let (before, after) = (&text[..at], &text[at + char.len_utf8()..]);
        let is_markup = match char {
            // Inside a word, an underscore starts no emphasis.
            '_' => {
                !before.ends_with(char::is_alphanumeric)
                    || !after.starts_with(char::is_alphanumeric)
            }
            // Two line numbers are also names of emoji.
            ':' if after.starts_with("100:") || after.starts_with("1234:") => true,
            // Before a number or a space, a colon starts no link.
            ':' => after.starts_with(|next: char| next != ' ' && !next.is_ascii_digit()),
            '.' | ',' | '/' | '(' | ')' | '-' | '\'' | '"' | ';' | '?' | '%' => false,
            _ => char.is_ascii_punctuation(),
        };
        if is_markup {
            escaped.push_str(&format!("&#{};", u32::from(char)));
        } else {
            escaped.push(char);
        }
    }
    if monospaced {
        format!("<code>{escaped}</code>")
    } else {
        escaped
    }
}
