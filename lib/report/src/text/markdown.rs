//! Puts untrusted text into Markdown.

use super::printable::printable_text;

/// Escapes text for Markdown and puts it on one line.
pub fn escape_markdown(text: &str, monospaced: bool) -> String {
    let mut escaped = String::with_capacity(text.len());
    for char in printable_text(text).chars() {
        match char {
            char if char.is_control() => escaped.push(' '),
            char if char.is_ascii_punctuation()
                && !matches!(char, '.' | ',' | '/' | '(' | ')' | '-') =>
            {
                escaped.push_str(&format!("&#{};", u32::from(char)));
            }
            char => escaped.push(char),
        }
    }
    if monospaced {
        format!("<code>{escaped}</code>")
    } else {
        escaped
    }
}
