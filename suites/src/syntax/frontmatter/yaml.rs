//! Reads frontmatter as YAML.

use saphyr_parser::{Event as Parsed, Parser, ScalarStyle};

use super::event::{Collection, Event};
use super::fields::LineError;

/// Passes the events of a document to `take`, each with its line.
///
/// # Errors
/// Invalid YAML, aliases, and the errors of `take`.
pub fn emit_events(
    text: &str,
    emit: &mut dyn FnMut(Event<'_>, usize) -> Result<(), LineError>,
) -> Result<(), LineError> {
    // Pulls events one by one: the parser's own functions for loading a document recurse as deep as the document nests.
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
