//! Keeps the values of variables out of a log. It works on whole lines, so that no field can be forgotten.

use std::cmp::Reverse;

use serde_json::Value;

use super::form::values::OWN_WORDS;

/// The length in bytes from which a value is replaced wherever it stands. `1` and `true` stand everywhere.
const SHORTEST: usize = 6;

/// The values that must be in no line.
#[derive(Debug, Default)]
pub struct Secrets(Vec<Secret>);

#[derive(Debug)]
struct Secret {
    text: String,
    /// The text as it looks within a line.
    escaped: String,
    replacement: String,
}

impl Secrets {
    /// Adds the value of a variable, for which lines will have `${NAME}`.
    pub fn add(&mut self, name: &str, value: &str) {
        let mark = format!("${{{name}}}");
        if !value.is_empty() {
            self.push(format!("{name}={value}"), format!("{name}={mark}"));
        }
        // A diff has each line for itself; commands and the explanations of judges quote.
        for part in value.lines().map(str::trim).filter(|part| part.len() >= SHORTEST) {
            let quoted = format!("{part:?}");
            for text in [part, &part.replace('\'', r"'\''"), &quoted[1..quoted.len() - 1]] {
                self.push(text.to_owned(), mark.clone());
            }
        }
        // One value may be a part of another.
        self.0.sort_by_key(|secret| Reverse(secret.text.len()));
    }

    fn push(&mut self, text: String, replacement: String) {
        if self.0.iter().all(|known| known.text != text) {
            let quoted = Value::from(text.as_str()).to_string();
            self.0.push(Secret { escaped: quoted[1..quoted.len() - 1].to_owned(), text, replacement });
        }
    }

    /// Replaces the values in the last line of `lines`, which begins at `start`.
    pub(super) fn hide(&self, lines: &mut Vec<u8>, start: usize) {
        if self.0.is_empty() {
            return;
        }
        let line = String::from_utf8_lossy(&lines[start..]);
        if self.0.iter().any(|secret| line.contains(&secret.escaped)) {
            let mut value = serde_json::from_str(&line).unwrap_or_default();
            self.hide_in(&mut value);
            lines.truncate(start);
            lines.extend(format!("{value}\n").into_bytes());
        }
    }

    fn hide_in(&self, value: &mut Value) {
        match value {
            Value::String(text) => {
                for secret in &self.0 {
                    *text = text.replace(&secret.text, &secret.replacement);
                }
            }
            Value::Array(items) => items.iter_mut().for_each(|item| self.hide_in(item)),
            Value::Object(fields) => {
                let fields = fields.iter_mut().filter(|(name, _)| !OWN_WORDS.contains(&name.as_str()));
                fields.for_each(|(_, field)| self.hide_in(field));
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
        let mut secrets = Secrets::default();
        secrets.add("KEY", value);
        let mut lines = format!("{line}\n").into_bytes();
        secrets.hide(&mut lines, 0);
        serde_json::from_slice(&lines).unwrap()
    }

    #[test]
    fn a_value_is_found_in_quotes_and_line_by_line() {
        let line = json!(["+it's \"one\"\n+second", r#"'it'\''s "one"'"#, r#"is "it's \"one\"""#]);
        let wanted = json!(["+${KEY}\n+${KEY}", "'${KEY}'", "is \"${KEY}\""]);
        assert_eq!(hidden("it's \"one\"\nsecond\n", &line), wanted);
    }

    #[test]
    fn a_short_value_is_replaced_only_after_its_name() {
        assert_eq!(hidden("1", &json!(["regress-1", "KEY=1"])), json!(["regress-1", "KEY=${KEY}"]));
    }

    #[test]
    fn a_value_does_not_change_the_format() {
        let line = |text| json!({"outcome": "timeout", "timeout_ns": 1, "text": text});
        assert_eq!(hidden("timeout", &line("timeout")), line("${KEY}"));
    }
}
