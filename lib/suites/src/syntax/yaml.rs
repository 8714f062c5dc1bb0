//! Parses small YAML documents into trees whose nodes record their line numbers.

use saphyr_parser::{Event, Parser, ScalarStyle};

/// The maximum nesting depth of values. test262 itself nests only one level deep.
pub const MAX_DEPTH: usize = 16;

/// A YAML value with its position.
#[derive(Debug)]
pub struct YamlNode {
    /// The 1-based line on which the value starts.
    pub line: usize,
    /// The value.
    pub value: YamlValue,
}

/// A YAML value.
#[derive(Debug)]
pub enum YamlValue {
    /// A scalar that means null, as it is written. It also serves as an empty list or mapping.
    Null(String),
    /// Any other scalar, without quotation marks.
    Text(String),
    /// A sequence.
    List(Vec<YamlNode>),
    /// The alternating keys and values of a mapping.
    Mapping(Vec<YamlNode>),
}

/// An error in a YAML document.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{kind}")]
pub struct YamlError {
    /// The 1-based line.
    pub line: usize,
    /// What is wrong there.
    pub kind: YamlErrorKind,
}

/// What is wrong with a YAML document.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum YamlErrorKind {
    /// The text is not YAML. Contains the parser's message.
    #[error("{0}")]
    Syntax(String),
    /// The document refers to an anchor.
    #[error("aliases are not supported")]
    Alias,
    /// The document exceeds [`MAX_DEPTH`].
    #[error("values are nested more than {MAX_DEPTH} deep")]
    TooDeep,
    /// A value has the wrong type. Contains a description of the right one.
    #[error("expected {0}")]
    Expected(&'static str),
}

/// Parses the first YAML document in `text`. Empty input is null.
///
/// # Errors
/// Invalid YAML, aliases, or values that are nested too deeply.
pub fn parse(text: &str) -> Result<YamlNode, YamlError> {
    // Keep the open collections on a stack of our own, because the parser's loading functions
    // recurse as deeply as the document nests.
    let mut open: Vec<YamlNode> = Vec::new();
    let mut document = YamlNode {
        line: 1,
        value: YamlValue::Null(String::new()),
    };
    for event in Parser::new_from_str(text) {
        let (event, span) = event.map_err(|error| YamlError {
            line: error.marker().line(),
            kind: YamlErrorKind::Syntax(error.info().to_owned()),
        })?;
        let line = span.start.line();
        let node = |value| YamlNode { line, value };
        let error = |kind| YamlError { line, kind };
        let complete = match event {
            Event::MappingStart(..) | Event::SequenceStart(..) if open.len() == MAX_DEPTH => {
                return Err(error(YamlErrorKind::TooDeep));
            }
            Event::MappingStart(..) => {
                open.push(node(YamlValue::Mapping(Vec::new())));
                None
            }
            Event::SequenceStart(..) => {
                open.push(node(YamlValue::List(Vec::new())));
                None
            }
            Event::MappingEnd | Event::SequenceEnd => open.pop(),
            Event::Scalar(text, ScalarStyle::Plain, ..) if matches!(&*text, "" | "~" | "null") => {
                Some(node(YamlValue::Null(text.into_owned())))
            }
            Event::Scalar(text, ..) => Some(node(YamlValue::Text(text.into_owned()))),
            Event::Alias(_) => return Err(error(YamlErrorKind::Alias)),
            Event::DocumentEnd | Event::StreamEnd => break,
            _ => None,
        };
        let Some(complete) = complete else { continue };
        match open.last_mut().map(|parent| &mut parent.value) {
            Some(YamlValue::List(children) | YamlValue::Mapping(children)) => {
                children.push(complete);
            }
            _ => document = complete,
        }
    }
    Ok(document)
}

impl YamlNode {
    /// Returns the text of a scalar, even if it means null.
    pub fn scalar(&self) -> Option<&str> {
        match &self.value {
            YamlValue::Null(text) | YamlValue::Text(text) => Some(text),
            YamlValue::List(_) | YamlValue::Mapping(_) => None,
        }
    }

    /// Returns the text of a string.
    ///
    /// # Errors
    /// The node is not a string.
    pub fn text(&self) -> Result<&str, YamlError> {
        match &self.value {
            YamlValue::Text(text) => Ok(text),
            _ => Err(self.type_error("a string")),
        }
    }

    /// Returns the items of a list.
    ///
    /// # Errors
    /// The node is not a list.
    pub fn items(&self) -> Result<&[Self], YamlError> {
        match &self.value {
            YamlValue::List(items) => Ok(items),
            YamlValue::Null(_) => Ok(&[]),
            _ => Err(self.type_error("a list")),
        }
    }

    /// Returns the keys and values of a mapping.
    ///
    /// # Errors
    /// The node is not a mapping.
    pub fn pairs(&self) -> Result<impl Iterator<Item = (&Self, &Self)>, YamlError> {
        let children = match &self.value {
            YamlValue::Mapping(children) => &children[..],
            YamlValue::Null(_) => &[],
            _ => return Err(self.type_error("keys with values")),
        };
        let (pairs, _) = children.as_chunks();
        Ok(pairs.iter().map(|[key, value]| (key, value)))
    }

    /// Looks up a key in a mapping.
    ///
    /// # Errors
    /// The node is not a mapping.
    pub fn get(&self, wanted: &str) -> Result<Option<&Self>, YamlError> {
        let found = self.pairs()?.find(|(key, _)| key.text() == Ok(wanted));
        Ok(found.map(|(_, value)| value))
    }

    /// Returns the error for a node that should have been `wanted`, such as `a list`.
    pub fn type_error(&self, wanted: &'static str) -> YamlError {
        YamlError {
            line: self.line,
            kind: YamlErrorKind::Expected(wanted),
        }
    }
}
