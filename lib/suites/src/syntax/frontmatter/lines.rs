//! Parses frontmatter line by line, like V8's parser.
//!
//! Follows test262-harness-py's `parseTestRecord.py` and `_monkeyYaml.py`, because V8's
//! expectations are based on that parser.

use std::collections::BTreeMap;

use super::error::{FrontmatterError, FrontmatterErrorKind};
use crate::syntax::yaml::{MAX_DEPTH, YamlErrorKind, YamlNode, YamlValue};

/// Parses a document. Each value has the line of its key. If a key is repeated, the last value wins.
///
/// # Errors
/// A line that is neither `key: value` nor a continuation line.
pub fn parse(text: &str) -> Result<YamlNode, FrontmatterError> {
    // Lines may end in \r alone.
    let text = text.replace("\r\n", "\n");
    let before = text.len() - text.trim_start().len();
    let leading_blank_lines = text[..before].split(['\n', '\r']).count() - 1;
    let mut lines = vec![""; leading_blank_lines];
    lines.extend(text.trim().split(['\n', '\r']));
    let mut reader = LineReader {
        lines: &lines,
        next: 0,
    };
    Ok(YamlNode {
        line: 1,
        value: reader.dict("", 0)?,
    })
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
    fn dict(&mut self, indent: &str, depth: usize) -> Result<YamlValue, FrontmatterError> {
        if depth == MAX_DEPTH {
            return Err(FrontmatterErrorKind::Yaml(YamlErrorKind::TooDeep).at(self.next));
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
                entries.insert(key.clone(), YamlNode { line, value });
                last = Some(key);
            } else {
                // A line without a colon continues the value of the previous key.
                match last.as_ref().and_then(|key| entries.get_mut(key)) {
                    Some(YamlNode {
                        value: YamlValue::Text(text),
                        ..
                    }) => {
                        text.push(' ');
                        text.push_str(line.trim());
                    }
                    _ => return Err(FrontmatterErrorKind::Line(line.into()).at(self.next)),
                }
            }
        }
        let mut children = Vec::new();
        for (key, mut node) in entries {
            // A value is only known to be empty once no line can continue it.
            if node.scalar() == Some("") {
                node.value = YamlValue::Null(String::new());
            }
            children.push(text_node(node.line, key));
            children.push(node);
        }
        Ok(YamlValue::Mapping(children))
    }

    fn value(
        &mut self,
        value: &str,
        indent: &str,
        depth: usize,
    ) -> Result<YamlValue, FrontmatterError> {
        let key_line = self.next;
        let item = |text| text_node(key_line, text);
        if value == ">" || value == "|" {
            return Ok(YamlValue::Text(self.block()));
        }
        if value.is_empty()
            && let Some(line) = self.peek()
        {
            if list_item(line).is_some() {
                return Ok(YamlValue::List(
                    self.list()?.into_iter().map(item).collect(),
                ));
            }
            let next_indent_len = line.len() - line.trim_start().len();
            if line.starts_with(indent) && next_indent_len > indent.len() {
                return if line.contains(':') {
                    self.dict(&line[..next_indent_len], depth + 1)
                } else {
                    Ok(YamlValue::Text(self.block()))
                };
            }
        }
        Ok(match value.strip_circumfix('[', ']') {
            Some(items) => YamlValue::List(
                items
                    .split(',')
                    .map(|text| item(scalar(text.trim())))
                    .collect(),
            ),
            None => YamlValue::Text(scalar(value)),
        })
    }

    /// Reads `- item` lines, up to a line that is indented less than the first.
    fn list(&mut self) -> Result<Vec<String>, FrontmatterError> {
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
                return Err(FrontmatterErrorKind::Line(line.into()).at(self.next + 1));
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

fn text_node(line: usize, text: String) -> YamlNode {
    YamlNode {
        line,
        value: YamlValue::Text(text),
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
        if let Some(inner) = value.strip_circumfix(quote, quote) {
            return inner.into();
        }
    }
    value.into()
}
