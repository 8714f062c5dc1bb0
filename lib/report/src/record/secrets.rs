//! Redacts the values of environment variables from a log. It operates on whole lines, so that no
//! field can be overlooked.

use std::cmp::Reverse;

use serde_json::Value;

use super::schema::{FIXED_VALUE_FIELDS, IDENTITY_FIELDS};

/// The minimum length in bytes of a value that is redacted everywhere. Shorter values such as `1`
/// and `true` are too common.
const MIN_SECRET_BYTES: usize = 6;
/// The marker that the runner inserts where it truncates a string.
const ELLIPSIS: &str = "...";
/// The characters that may appear between the marker and the remaining text.
const PADDING: [char; 5] = ['"', ' ', '\n', '[', ']'];

/// The values to redact.
#[derive(Debug, Default)]
pub struct SecretRedactor(Vec<Secret>);

#[derive(Debug)]
struct Secret {
    text: String,
    /// The [`ends`] of the value, as escaped in JSON.
    escaped_ends: [String; 2],
    replacement: String,
}

/// Returns the first and last [`MIN_SECRET_BYTES`] characters of a string.
fn ends(text: &str) -> [&str; 2] {
    let starts = || text.char_indices().map(|(at, _)| at);
    [
        &text[..starts().nth(MIN_SECRET_BYTES).unwrap_or(text.len())],
        &text[starts().nth_back(MIN_SECRET_BYTES - 1).unwrap_or(0)..],
    ]
}

impl Secret {
    /// Redacts a prefix of the value before an ellipsis, and a suffix after one. Partial matches
    /// elsewhere are kept, since many paths start like the value of `LD_LIBRARY_PATH`.
    fn redact_fragments(&self, text: &str) -> String {
        let [head, tail] = ends(&self.text);
        let starts: Vec<&str> = self
            .text
            .rmatch_indices("")
            .map(|(at, _)| &self.text[..at])
            .take_while(|part| part.len() >= head.len())
            .collect();
        let rests: Vec<&str> = self
            .text
            .match_indices("")
            .map(|(at, _)| &self.text[at..])
            .take_while(|part| part.len() >= tail.len())
            .collect();
        let mut pieces: Vec<String> = text.split(ELLIPSIS).map(String::from).collect();
        // `starts` and `rests` have the longest parts first, so as much of the value as possible is
        // replaced on each side of each ellipsis.
        for index in 1..pieces.len() {
            let before = pieces[index - 1].trim_end_matches(PADDING);
            if before.contains(head)
                && let Some(part) = starts.iter().find(|part| before.ends_with(**part))
            {
                let range = before.len() - part.len()..before.len();
                pieces[index - 1].replace_range(range, &self.replacement);
            }
            let rest = pieces[index].trim_start_matches(PADDING);
            if rest.contains(tail)
                && let Some(part) = rests.iter().find(|part| rest.starts_with(**part))
            {
                let start = pieces[index].len() - rest.len();
                pieces[index].replace_range(start..start + part.len(), &self.replacement);
            }
        }
        pieces.join(ELLIPSIS)
    }
}

impl SecretRedactor {
    /// Adds a variable whose value will be replaced with `${NAME}`.
    pub fn add(&mut self, name: &str, value: &str) {
        let mark = format!("${{{name}}}");
        if !value.is_empty() {
            self.push(format!("{name}={value}"), format!("{name}={mark}"));
        }
        // Diffs split a value into lines, and commands and judges' explanations quote it.
        for part in value
            .lines()
            .map(str::trim)
            .filter(|part| part.len() >= MIN_SECRET_BYTES)
        {
            let quoted = format!("{part:?}");
            for text in [
                part,
                &part.replace('\'', r"'\''"),
                &quoted[1..quoted.len() - 1],
            ] {
                self.push(text.to_owned(), mark.clone());
            }
        }
        // One value may contain another, so replace longer ones first.
        self.0.sort_by_key(|secret| Reverse(secret.text.len()));
    }

    /// Drops values that only list these variants. The log includes them anyway, and the
    /// commands that a replay prints need them.
    #[must_use]
    pub fn without_variants(mut self, variants: &[String]) -> Self {
        self.0.retain(|secret| {
            !secret
                .text
                .split(',')
                .all(|part| variants.iter().any(|variant| variant == part))
        });
        self
    }

    /// Returns `text` with the values redacted, including those that were truncated.
    pub fn redact(&self, text: &str) -> String {
        let text = self.0.iter().fold(text.to_owned(), |text, secret| {
            text.replace(&secret.text, &secret.replacement)
        });
        if !text.contains(ELLIPSIS) {
            return text;
        }
        // A truncated `NAME=value` may have lost its name, so only look for fragments of the bare
        // values.
        let values = self
            .0
            .iter()
            .filter(|secret| secret.replacement.starts_with('$'));
        values.fold(text, |text, secret| secret.redact_fragments(&text))
    }

    fn push(&mut self, text: String, replacement: String) {
        if self.0.iter().all(|known| known.text != text) {
            let escaped_ends = ends(&text).map(|end| {
                let quoted = Value::from(end).to_string();
                quoted[1..quoted.len() - 1].to_owned()
            });
            self.0.push(Secret {
                escaped_ends,
                text,
                replacement,
            });
        }
    }

    /// Redacts the last line of `lines`, which starts at offset `start`.
    pub(crate) fn redact_last_line(&self, lines: &mut Vec<u8>, start: usize) {
        if self.0.is_empty() {
            return;
        }
        let line = String::from_utf8_lossy(&lines[start..]);
        if self
            .0
            .iter()
            .flat_map(|secret| &secret.escaped_ends)
            .any(|end| line.contains(end))
        {
            let mut value = serde_json::from_str(&line).unwrap_or_default();
            self.redact_json(&mut value);
            lines.truncate(start);
            lines.extend(format!("{value}\n").into_bytes());
        }
    }

    fn redact_json(&self, value: &mut Value) {
        match value {
            Value::String(text) => *text = self.redact(text),
            Value::Array(items) => items.iter_mut().for_each(|item| self.redact_json(item)),
            Value::Object(fields) => {
                // Truncated output is stored in two fields without an ellipsis, so add one
                // temporarily to redact values that were cut in two.
                let is_truncated = fields.contains_key("cut_bytes");
                for (name, field) in fields {
                    match (name.as_str(), field) {
                        (name, _)
                            if FIXED_VALUE_FIELDS.contains(&name)
                                || IDENTITY_FIELDS.contains(&name) => {}
                        ("text", Value::String(text)) if is_truncated => {
                            let marked = self.redact(&format!("{text}{ELLIPSIS}"));
                            *text = marked.trim_suffix(ELLIPSIS).into();
                        }
                        ("tail", Value::String(text)) => {
                            let marked = self.redact(&format!("{ELLIPSIS}{text}"));
                            *text = marked.trim_prefix(ELLIPSIS).into();
                        }
                        (_, field) => self.redact_json(field),
                    }
                }
            }
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn hidden(value: &str, line: &Value) -> Value {
        let mut secrets = SecretRedactor::default();
        secrets.add("KEY", value);
        let mut lines = format!("{line}\n").into_bytes();
        secrets.redact_last_line(&mut lines, 0);
        serde_json::from_slice(&lines).unwrap()
    }

    #[test]
    fn a_value_is_found_in_quotes_and_line_by_line() {
        let line = json!([
            "+it's \"one\"\n+second",
            r#"'it'\''s "one"'"#,
            r#"is "it's \"one\"""#
        ]);
        let wanted = json!(["+${KEY}\n+${KEY}", "'${KEY}'", "is \"${KEY}\""]);
        assert_eq!(hidden("it's \"one\"\nsecond\n", &line), wanted);
    }

    #[test]
    fn what_is_left_of_a_shortened_value_is_replaced() {
        let line = |start: &str, end: &str| json!([format!("is \"{start}\"..."), format!("{start}\n... 9 bytes cut ...\n{end}!"), {"text": start, "cut_bytes": 9, "tail": end}, "/home/mé/test ..."]);
        assert_eq!(
            hidden("/home/mé/secret/lib", &line("/home/mé/se", "ret/lib")),
            line("${KEY}", "${KEY}")
        );
    }

    #[test]
    fn a_short_value_is_replaced_only_after_its_name() {
        assert_eq!(
            hidden("1", &json!(["regress-1", "KEY=1"])),
            json!(["regress-1", "KEY=${KEY}"])
        );
    }

    #[test]
    fn a_value_does_not_change_the_format() {
        let line = |text| json!({"outcome": "timeout", "timeout_ns": 1, "text": text});
        assert_eq!(hidden("timeout", &line("timeout")), line("${KEY}"));
    }
}
