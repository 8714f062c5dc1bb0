//! An expression with the text that it was read from.

use std::fmt;
use std::path::Path;
use std::str::FromStr;

use super::expr::FilterExpr;
use super::parse::parse;
use crate::syntax::python::{Diagnostic, Problem};

/// The value of a `--filter`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TestFilter {
    text: String,
    /// The expression.
    pub expr: FilterExpr,
}

/// Why the value of a `--filter` cannot be used: the message, and the expression with a caret below the place.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub struct FilterError {
    diagnostic: Box<Diagnostic>,
    /// Further lines, such as the names that there are.
    more: Vec<String>,
}

impl TestFilter {
    /// Returns the text as typed.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Returns the error for something at a byte offset of the text. `more`: further lines for the user.
    pub fn error(&self, at: usize, message: impl Into<String>, more: Vec<String>) -> FilterError {
        FilterError {
            more,
            ..located(Problem::new(at, message), &self.text)
        }
    }
}

impl FromStr for TestFilter {
    type Err = FilterError;

    fn from_str(text: &str) -> Result<Self, FilterError> {
        let expr = parse(text).map_err(|problem| located(problem, text))?;
        Ok(Self {
            text: text.to_owned(),
            expr,
        })
    }
}

fn located(problem: Problem, text: &str) -> FilterError {
    FilterError {
        diagnostic: Box::new(problem.located(Path::new(""), text)),
        more: Vec::new(),
    }
}

impl fmt::Display for FilterError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}{}",
            self.diagnostic.message,
            self.diagnostic.excerpt()
        )?;
        self.more
            .iter()
            .try_for_each(|line| write!(f, "\n    {line}"))
    }
}
