//! Parses small YAML documents into trees whose nodes record their line numbers.

use super::frontmatter::MAX_DEPTH;
use super::frontmatter::collect::{Collection, Event, emit_yaml_events};

/// An error: its 1-based line number and a message.
pub type YamlError = (usize, String);

/// A YAML value. Null behaves as both an empty list and an empty mapping.
#[derive(Debug, Default)]
pub struct Node {
    /// The 1-based line on which the value starts.
    pub line: usize,
    text: Option<String>,
    kind: Option<Collection>,
    /// The items of a list, or the alternating keys and values of a mapping.
    children: Vec<Node>,
}

/// Parses the first YAML document in `text`.
///
/// # Errors
/// Invalid YAML, aliases, or values that are nested too deeply.
pub fn parse(text: &str) -> Result<Node, YamlError> {
    // The stack of open collections. The bottom entry is a placeholder that receives the document.
    let mut open = vec![Node::default()];
    emit_yaml_events(text, &mut |event, line| {
        let mut node = Node {
            line,
            ..Node::default()
        };
        match event {
            Event::Begin(_) if open.len() > MAX_DEPTH => {
                return Err((
                    line,
                    format!("values are nested more than {MAX_DEPTH} deep"),
                ));
            }
            Event::Begin(kind) => {
                node.kind = Some(kind);
                open.push(node);
                return Ok(());
            }
            Event::Text { text, null } => node.text = (!null).then(|| text.into_owned()),
            Event::End => node = open.pop().unwrap_or_default(),
        }
        if let Some(parent) = open.last_mut() {
            parent.children.push(node);
        }
        Ok(())
    })?;
    let document = open.pop().and_then(|mut top| top.children.pop());
    Ok(document.unwrap_or_default())
}

impl Node {
    /// Returns the text of a scalar.
    ///
    /// # Errors
    /// The node is not a scalar.
    pub fn text(&self) -> Result<&str, YamlError> {
        self.text
            .as_deref()
            .ok_or_else(|| self.type_error("a string"))
    }

    /// Returns the items of a list.
    ///
    /// # Errors
    /// The node is not a list.
    pub fn items(&self) -> Result<&[Self], YamlError> {
        if self.text.is_some() || self.kind == Some(Collection::Mapping) {
            return Err(self.type_error("a list"));
        }
        Ok(&self.children)
    }

    /// Returns the keys and values of a mapping.
    ///
    /// # Errors
    /// The node is not a mapping.
    pub fn pairs(&self) -> Result<impl Iterator<Item = (&Self, &Self)>, YamlError> {
        if self.text.is_some() || self.kind == Some(Collection::Sequence) {
            return Err(self.type_error("keys with values"));
        }
        Ok(self
            .children
            .chunks_exact(2)
            .map(|pair| (&pair[0], &pair[1])))
    }

    /// Looks up a key in a mapping.
    ///
    /// # Errors
    /// The node is not a mapping.
    pub fn get(&self, wanted: &str) -> Result<Option<&Self>, YamlError> {
        let found = self
            .pairs()?
            .find(|(key, _)| key.text.as_deref() == Some(wanted));
        Ok(found.map(|(_, value)| value))
    }

    fn type_error(&self, wanted: &str) -> YamlError {
        (self.line, format!("expected {wanted}"))
    }
}
