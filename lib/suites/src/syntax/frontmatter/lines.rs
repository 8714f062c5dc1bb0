//! Parses frontmatter line by line, like V8's parser.
//!
//! Follows test262-harness-py's `parseTestRecord.py` and `_monkeyYaml.py`, because V8's
//! expectations are based on that parser.

use std::borrow::Cow;
use std::collections::BTreeMap;

use super::collect::{Collection, Emit, Event};
use super::{LineError, MAX_DEPTH};

/// Passes the events of a document to `emit`, each with the line number of its key. If a key is
/// repeated, the last value wins.
///
/// # Errors
/// A line that is neither `key: value` nor a continuation line, and any error from `emit`.
pub fn emit_events(text: &str, emit: Emit<'_>) -> Result<(), LineError> {
    // Lines may end in \r alone.
    let text = text.replace("\r\n", "\n");
    let before = text.len() - text.trim_start().len();
    let leading_blank_lines = text[..before].split(['\n', '\r']).count() - 1;
    let lines: Vec<&str> = text.trim().split(['\n', '\r']).collect();
    let entries = LineReader {
        lines: &lines,
        next: 0,
    }
    .dict("", 0);
    let in_text = |(line, reason): LineError| (line + leading_blank_lines, reason);
    mapping(&entries.map_err(in_text)?, 1, &mut |event, line| {
        emit(event, line + leading_blank_lines)
    })
}

/// Passes the events of a mapping that starts at `line` to `emit`.
fn mapping(
    entries: &BTreeMap<String, Field>,
    line: usize,
    emit: Emit<'_>,
) -> Result<(), LineError> {
    let text = |text: &str| Event::Text {
        text: Cow::Owned(text.to_owned()),
        null: false,
    };
    emit(Event::Begin(Collection::Mapping), line)?;
    for (key, Field { line, value }) in entries {
        emit(text(key), *line)?;
        match value {
            LineValue::Text(value) => {
                emit(
                    Event::Text {
                        text: Cow::Borrowed(value),
                        null: value.is_empty(),
                    },
                    *line,
                )?;
            }
            LineValue::List(items) => {
                emit(Event::Begin(Collection::Sequence), *line)?;
                items.iter().try_for_each(|item| emit(text(item), *line))?;
                emit(Event::End, *line)?;
            }
            LineValue::Dict(entries) => mapping(entries, *line, emit)?,
        }
    }
    emit(Event::End, line)
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum LineValue {
    Text(String),
    List(Vec<String>),
    Dict(BTreeMap<String, Field>),
}

/// A value with the 1-based line number of its key.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Field {
    line: usize,
    value: LineValue,
}

struct LineReader<'a> {
    lines: &'a [&'a str],
    next: usize,
}

impl<'a> LineReader<'a> {
    fn peek(&self) -> Option<&'a str> {
        self.lines.get(self.next).copied()
    }

    /// Parses consecutive `key: value` lines with this indentation.
    fn dict(&mut self, indent: &str, depth: usize) -> Result<BTreeMap<String, Field>, LineError> {
        if depth > MAX_DEPTH {
            return Err((
                self.next,
                format!("it is nested more than {MAX_DEPTH} deep"),
            ));
        }
        let mut entries = BTreeMap::new();
        let mut last: Option<String> = None;
        while let Some(line) = self.peek().filter(|line| line.starts_with(indent)) {
            self.next += 1;
            if is_blank(line) {
                continue;
            }
            if let Some((key, value)) = line.split_once(':') {
                let key = key.trim().to_string();
                let line = self.next;
                let value = self.value(value.trim(), indent, depth)?;
                entries.insert(key.clone(), Field { line, value });
                last = Some(key);
            } else {
                // A line without a colon continues the value of the previous key.
                match last.as_ref().and_then(|key| entries.get_mut(key)) {
                    Some(Field {
                        value: LineValue::Text(text),
                        ..
                    }) => {
                        text.push(' ');
                        text.push_str(line.trim());
                    }
                    _ => return Err((self.next, format!("it cannot be parsed at '{line}'"))),
                }
            }
        }
        Ok(entries)
    }

    fn value(&mut self, value: &str, indent: &str, depth: usize) -> Result<LineValue, LineError> {
        if value == ">" || value == "|" {
            return Ok(LineValue::Text(self.block()));
        }
        if value.is_empty()
            && let Some(line) = self.peek()
        {
            if list_item(line).is_some() {
                return Ok(LineValue::List(self.list()?));
            }
            let next_indent_len = line.len() - line.trim_start().len();
            if line.starts_with(indent) && next_indent_len > indent.len() {
                return if line.contains(':') {
                    self.dict(&line[..next_indent_len], depth + 1)
                        .map(LineValue::Dict)
                } else {
                    Ok(LineValue::Text(self.block()))
                };
            }
        }
        Ok(
            match value
                .strip_prefix('[')
                .and_then(|rest| rest.strip_suffix(']'))
            {
                Some(items) => {
                    LineValue::List(items.split(',').map(|item| scalar(item.trim())).collect())
                }
                None => LineValue::Text(scalar(value)),
            },
        )
    }

    /// Reads `- item` lines, up to a line that is indented less than the first.
    fn list(&mut self) -> Result<Vec<String>, LineError> {
        let mut items = Vec::new();
        let mut indent = None;
        while let Some(line) = self.peek() {
            let leading = leading_spaces(line);
            if is_blank(line) {
                self.next += 1;
                continue;
            }
            if indent.is_some_and(|indent| leading < indent) {
                break;
            }
            // List items may have the same indentation as their key, in which case the next key
            // ends the list.
            let Some(item) = list_item(line) else {
                if leading == 0 {
                    break;
                }
                return Err((self.next + 1, format!("it cannot be parsed at '{line}'")));
            };
            indent.get_or_insert(leading);
            items.push(scalar(item.trim_end()));
            self.next += 1;
        }
        Ok(items)
    }

    /// Parses a block of prose: the lines that are indented at least as far as the first. If the
    /// first line is not indented, for example because it is blank, the block swallows everything
    /// that follows, even keys. V8's parser does the same.
    fn block(&mut self) -> String {
        let mut text = String::new();
        let indent = self.peek().map_or(0, leading_spaces);
        while let Some(line) = self.peek() {
            if !is_blank(line) {
                if leading_spaces(line) < indent {
                    break;
                }
                if !text.is_empty() {
                    text.push(' ');
                }
                text.push_str(line.trim());
            }
            self.next += 1;
        }
        text
    }
}

fn is_blank(line: &str) -> bool {
    line.trim().is_empty()
}

fn leading_spaces(line: &str) -> usize {
    line.len() - line.trim_start_matches(' ').len()
}

/// Returns the text after `- `.
fn list_item(line: &str) -> Option<&str> {
    line.trim_start_matches(' ').strip_prefix("- ")
}

/// Removes the quotation marks of a quoted value.
fn scalar(value: &str) -> String {
    for quote in ['\'', '"'] {
        if let Some(inner) = value
            .strip_prefix(quote)
            .and_then(|rest| rest.strip_suffix(quote))
        {
            return inner.into();
        }
    }
    value.into()
}
