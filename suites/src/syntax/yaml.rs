//! Small documents of YAML as trees, in which each value has its line.

use super::frontmatter::MAX_DEPTH;
use super::frontmatter::collect::{Collection, Event, emit_yaml_events};

/// A mistake: its line, from 1, and a message.
pub type YamlError = (usize, String);

/// A value. Null is a collection of either kind without items.
#[derive(Debug, Default)]
pub struct Node {
    /// The line on which it begins, from 1.
    pub line: usize,
    text: Option<String>,
    kind: Option<Collection>,
    /// The items of a list, or the keys and values of a mapping in turn.
    children: Vec<Node>,
}

/// Parses the first document of a text.
///
/// # Errors
/// Invalid YAML, aliases, and values that nest deeply.
pub fn parse(text: &str) -> Result<Node, YamlError> {
    // The collections that have begun and not ended. The first one gets the document.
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
    /// The node is no scalar.
    pub fn text(&self) -> Result<&str, YamlError> {
        self.text.as_deref().ok_or_else(|| self.unlike("a text"))
    }

    /// Returns the items of a list.
    ///
    /// # Errors
    /// The node is no list.
    pub fn items(&self) -> Result<&[Self], YamlError> {
        if self.text.is_some() || self.kind == Some(Collection::Mapping) {
            return Err(self.unlike("a list"));
        }
        Ok(&self.children)
    }

    /// Returns the keys and values of a mapping.
    ///
    /// # Errors
    /// The node is no mapping.
    pub fn pairs(&self) -> Result<impl Iterator<Item = (&Self, &Self)>, YamlError> {
        if self.text.is_some() || self.kind == Some(Collection::Sequence) {
            return Err(self.unlike("keys with values"));
        }
        Ok(self
            .children
            .chunks_exact(2)
            .map(|pair| (&pair[0], &pair[1])))
    }

    /// Returns the value of a key, if a mapping has it.
    ///
    /// # Errors
    /// The node is no mapping.
    pub fn get(&self, wanted: &str) -> Result<Option<&Self>, YamlError> {
        let found = self
            .pairs()?
            .find(|(key, _)| key.text.as_deref() == Some(wanted));
        Ok(found.map(|(_, value)| value))
    }

    fn unlike(&self, wanted: &str) -> YamlError {
        (self.line, format!("expected {wanted}"))
    }
}
