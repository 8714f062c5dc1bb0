//! Builds [`Fields`] from the events of a document, and emits these events for YAML.

use std::borrow::Cow;

use saphyr_parser::{Event as Parsed, Parser, ScalarStyle};

use super::{Fields, LineError, MAX_DEPTH, Negative, Quirks};

/// Builds [`Fields`] from events.
pub struct Collector {
    quirks: Quirks,
    /// The fields found so far.
    pub fields: Fields,
    /// The open collections, outermost first, starting with the top-level mapping.
    open: Vec<Collection>,
    /// One entry per open mapping: the key whose value comes next, or `None` if a key comes next.
    keys: Vec<Option<String>>,
}

impl Collector {
    /// Creates an empty collector.
    pub fn new(quirks: Quirks) -> Self {
        Self {
            quirks,
            fields: Fields::default(),
            open: Vec::new(),
            keys: Vec::new(),
        }
    }

    /// Processes the next event.
    ///
    /// # Errors
    /// A known key has a value of the wrong type, the document is not a mapping, or it is nested
    /// too deeply.
    pub fn event(&mut self, event: Event<'_>, line: usize) -> Result<(), LineError> {
        match event {
            Event::Text { text, null } => self.scalar(&text, null, line),
            Event::Begin(kind) => self.enter(kind, line),
            Event::End => {
                if self.open.pop() == Some(Collection::Mapping) {
                    self.keys.pop();
                }
                self.end_value();
                Ok(())
            }
        }
    }

    /// Returns the top-level key whose value is being parsed.
    fn top_level_key(&self) -> Option<&str> {
        self.keys.first()?.as_deref()
    }

    fn enter(&mut self, kind: Collection, line: usize) -> Result<(), LineError> {
        match (self.open.len(), kind) {
            (0, Collection::Sequence) => {
                return Err((line, "it is a list, expected keys with values".into()));
            }
            (MAX_DEPTH.., _) => {
                return Err((line, format!("it is nested more than {MAX_DEPTH} deep")));
            }
            // A key that is itself a collection cannot be a known key, so record it as an empty
            // one.
            (_, _) if self.waits_for_key() => self.set_key(String::new()),
            _ => {}
        }
        match (self.open.len(), self.top_level_key(), kind) {
            (1, Some("negative"), Collection::Mapping) => {
                self.fields.negative = Some(Negative {
                    line,
                    ..Negative::default()
                });
            }
            (1, Some("negative"), Collection::Sequence) => {
                return Err((line, self.wrong_negative()));
            }
            (1, Some(key), Collection::Mapping) if is_list(key) => {
                return Err((line, format!("'{key}' is not a list")));
            }
            (2.., Some(key), _) if is_list(key) => {
                return Err((line, format!("'{key}' has an item that is not a string")));
            }
            _ => {}
        }
        self.open.push(kind);
        if kind == Collection::Mapping {
            self.keys.push(None);
        }
        Ok(())
    }

    fn waits_for_key(&self) -> bool {
        self.open.last() == Some(&Collection::Mapping) && self.keys.last() == Some(&None)
    }

    fn set_key(&mut self, key: String) {
        if let Some(last) = self.keys.last_mut() {
            *last = Some(key);
        }
    }

    /// Marks the current value of the innermost mapping as complete.
    fn end_value(&mut self) {
        if self.open.last() == Some(&Collection::Mapping)
            && let Some(last) = self.keys.last_mut()
        {
            *last = None;
        }
    }

    fn scalar(&mut self, text: &str, null: bool, line: usize) -> Result<(), LineError> {
        if self.open.is_empty() {
            // Empty input has no YAML document, which is fine. A lone scalar is a document, but not
            // valid frontmatter.
            return if null {
                Ok(())
            } else {
                Err((line, "it is a string, expected keys with values".into()))
            };
        }
        if self.waits_for_key() {
            self.set_key(text.to_owned());
            return Ok(());
        }
        let stored = self.store_value(text, null, line);
        self.end_value();
        stored
    }

    fn store_value(&mut self, text: &str, null: bool, line: usize) -> Result<(), LineError> {
        let depth = self.open.len();
        let inner = self.keys.last().cloned().flatten();
        let Some(key) = self.keys.first().and_then(|key| key.as_deref()) else {
            return Ok(());
        };
        let texts = match key {
            "flags" => &mut self.fields.flags,
            "features" => &mut self.fields.features,
            "includes" => &mut self.fields.includes,
            "esid" | "es5id" | "es6id" if depth == 1 && !null => {
                let id = match key {
                    "esid" => &mut self.fields.esid,
                    "es5id" => &mut self.fields.es5id,
                    _ => &mut self.fields.es6id,
                };
                *id = Some(text.to_owned());
                return Ok(());
            }
            "negative" if depth == 1 => {
                let is_type = self.quirks.bare_negative && !null;
                if is_type {
                    let kind = Some(text.to_owned());
                    self.fields.negative = Some(Negative {
                        line,
                        kind,
                        phase: None,
                    });
                }
                // V8's line-based parser has no notion of null, so only YAML may leave the value
                // empty.
                let is_absent = null && !self.quirks.line_based;
                return if is_type || is_absent {
                    Ok(())
                } else {
                    Err((line, self.wrong_negative()))
                };
            }
            "negative" => {
                if depth == 2
                    && let Some(negative) = &mut self.fields.negative
                {
                    match inner.as_deref() {
                        Some("phase") => negative.phase = Some(text.to_owned()),
                        Some("type") => negative.kind = Some(text.to_owned()),
                        _ => {}
                    }
                }
                return Ok(());
            }
            _ => return Ok(()),
        };
        if null {
            return Ok(());
        }
        if depth == 1 {
            return Err((line, format!("'{key}' is not a list")));
        }
        texts.push(text.to_owned());
        Ok(())
    }

    /// Returns the error for a `negative` of the wrong type.
    fn wrong_negative(&self) -> String {
        let why = if self.quirks.line_based {
            "has no type"
        } else {
            "is not a mapping"
        };
        format!("'negative' {why}")
    }
}

fn is_list(key: &str) -> bool {
    matches!(key, "flags" | "features" | "includes")
}

/// A parser event. Events are emitted in document order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event<'a> {
    /// A scalar, which may be a key.
    Text {
        /// The text, without quotation marks.
        text: Cow<'a, str>,
        /// Whether the scalar means null.
        null: bool,
    },
    /// The start of a collection.
    Begin(Collection),
    /// The end of the innermost open collection.
    End,
}

/// A kind of collection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Collection {
    /// Alternating keys and values.
    Mapping,
    /// A list of values.
    Sequence,
}

/// A callback that receives each event with its line number.
pub type Emit<'a> = &'a mut dyn FnMut(Event<'_>, usize) -> Result<(), LineError>;

/// Passes the events of a YAML document to `emit`, each with its line number.
///
/// # Errors
/// Invalid YAML, aliases, and any error from `emit`.
pub fn emit_yaml_events(text: &str, emit: Emit<'_>) -> Result<(), LineError> {
    // Pull events one at a time, because the parser's loading functions recurse as deeply as the
    // document nests.
    for event in Parser::new_from_str(text) {
        let (event, span) =
            event.map_err(|error| (error.marker().line(), error.info().to_owned()))?;
        let line = span.start.line();
        match event {
            Parsed::DocumentEnd | Parsed::StreamEnd => break,
            Parsed::Scalar(text, style, ..) => {
                // An empty plain value is null.
                let null = style == ScalarStyle::Plain && matches!(&*text, "" | "~" | "null");
                emit(Event::Text { text, null }, line)?;
            }
            Parsed::MappingStart(..) => emit(Event::Begin(Collection::Mapping), line)?,
            Parsed::SequenceStart(..) => emit(Event::Begin(Collection::Sequence), line)?,
            Parsed::MappingEnd | Parsed::SequenceEnd => emit(Event::End, line)?,
            Parsed::Alias(_) => return Err((line, "aliases are not supported".into())),
            _ => {}
        }
    }
    Ok(())
}
