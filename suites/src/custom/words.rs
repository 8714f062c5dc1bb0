//! Values of a `suite.toml` that are commands or patterns.

use flotilla_judge::{matches_anything, pattern_problem};
use flotilla_messages::Patterns;

use crate::expectations::table::{OneOrMany, place_in};
use crate::syntax::python::Problem;
use crate::syntax::text::shlex;

use super::template::{Allowed, Template};

/// Parses a command: a string that is split as by a shell, or a list of words.
///
/// # Errors
/// An unclosed quotation mark, an invalid placeholder, or an empty command.
pub fn command(text: &str, value: &OneOrMany, allowed: Allowed) -> Result<Template, Problem> {
    let mut words: Vec<(usize, String)> = Vec::new();
    for item in &value.texts {
        let start = item.span().start;
        let whole = item.get_ref();
        if value.is_list {
            words.push((start, whole.clone()));
        } else {
            let split =
                shlex::split(whole).map_err(|error| Problem::new(start, error.to_string()))?;
            words.extend(
                split
                    .into_iter()
                    .map(|word| (place_in(text, &item.span(), &word), word)),
            );
        }
    }
    if words.is_empty() {
        let at = value.texts.first().map_or(0, |item| item.span().start);
        return Err(Problem::new(at, "the command is empty"));
    }
    Template::read(text, &words, allowed)
}

/// Words that only a shell would act on.
const OPERATORS: [&str; 11] = [
    "|", "||", "&", "&&", ";", "<", ">", ">>", "2>", "2>&1", "|&",
];

/// Returns a warning for each word of a command that only a shell would act on, with its position.
pub fn operators(text: &str, value: &OneOrMany) -> Vec<Problem> {
    let mut found = Vec::new();
    for item in &value.texts {
        let whole = item.get_ref();
        let words = if value.is_list {
            vec![whole.clone()]
        } else {
            shlex::split(whole).unwrap_or_default()
        };
        for word in words
            .iter()
            .filter(|word| OPERATORS.contains(&word.as_str()))
        {
            // In quotes, it is meant as a word.
            if whole.split_whitespace().any(|bare| bare == word) {
                let message =
                    format!("'{word}' is passed as an argument: no shell runs the command");
                found.push(Problem::new(place_in(text, &item.span(), word), message));
            }
        }
    }
    found
}

/// Parses a path with placeholders.
///
/// # Errors
/// An invalid placeholder.
pub fn path(
    text: &str,
    value: &toml::Spanned<String>,
    allowed: Allowed,
) -> Result<Template, Problem> {
    Template::read(
        text,
        &[(value.span().start, value.get_ref().clone())],
        allowed,
    )
}

/// Parses regular expressions that must match, and others that must not.
///
/// # Errors
/// An invalid regular expression, with its position.
pub fn patterns(required: &OneOrMany, forbidden: &OneOrMany) -> Result<Patterns, Problem> {
    Ok(Patterns {
        required: expressions(required)?,
        forbidden: expressions(forbidden)?,
    })
}

/// Parses regular expressions.
///
/// # Errors
/// An invalid regular expression, or one that says nothing as it matches any text, with its position.
pub fn expressions(value: &OneOrMany) -> Result<Vec<String>, Problem> {
    let texts = value
        .texts
        .iter()
        .map(|item| match pattern_problem(item.get_ref()) {
            None if matches_anything(item.get_ref()) => Err(Problem::new(
                item.span().start,
                "this pattern matches any text, even none",
            )),
            None => Ok(item.get_ref().clone()),
            Some(why) => Err(Problem::new(
                item.span().start,
                format!("invalid regular expression: {why}"),
            )),
        });
    texts.collect()
}
