//! From the pieces of a CHECK line and the values of variables to a search (filecheck 1.0.1 `compiler.py`).

use std::collections::HashMap;
use std::ops::Range;
use std::sync::LazyLock;

use fancy_regex::{Captures, RegexInput};
use regex::Regex;

use super::directive::{Piece, ValueKind};
use crate::python_regex::{PythonPattern, PythonPatternError, TooManySteps};
use crate::text::{constant_regex, quoted};

/// The maximum size of a regular expression in bytes. A variable can hold any part of the output and occur many
/// times.
pub(super) const MAX_BYTES: usize = 1 << 20;

/// What a space in the text of a CHECK line matches.
const ANY_SPACE: &str = r"\s+";

/// What filecheck takes for the start of a group.
static GROUP: LazyLock<Regex> = LazyLock::new(|| constant_regex(r"^\(|[^\\]\("));

/// The values of variables, by name. Numbers are in decimal.
pub(super) type Variables = HashMap<String, String>;

/// Why a directive cannot be checked.
#[derive(Debug, thiserror::Error)]
pub(super) enum CheckError {
    #[error("the variable {0} is not set")]
    Unset(String),
    #[error("filecheck 1.0.1 cannot compute {}", quoted(.0))]
    Expression(String),
    #[error("its regular expression has more than 1 MiB, which is not supported")]
    TooLarge,
    #[error("the regular expression {}: {source}", quoted(regex))]
    Regex {
        regex: String,
        source: PythonPatternError,
    },
    #[error("filecheck 1.0.1 miscounts the groups of its regular expression")]
    Miscounted,
    #[error("it captures {}, which is no number", quoted(.0))]
    NoNumber(String),
    #[error(transparent)]
    TooManySteps(#[from] TooManySteps),
    #[error("the end of the output is missing")]
    OutputCut,
    #[error("its regular expression is too large or ambiguous, which is not supported")]
    Unsupported,
}

/// The work that is left for judging one output. One step is about the time to search one byte.
///
/// The budget ends a test with endless or countless CHECK lines. `fancy-regex` does not tell how often a
/// search has backtracked, so each search begins with a low limit, and pays in advance for a higher one.
#[derive(Clone, Copy)]
pub(super) struct Budget(pub(super) usize);

impl Budget {
    /// A few seconds. V8's tests need less than a hundredth of it.
    pub(super) const FULL: Self = Self(1_000_000_000);
    /// The steps to compile any pattern, and those for each of its bytes.
    const COMPILING: usize = 50_000;
    const COMPILING_A_BYTE: usize = 100;
    /// The steps to backtrack once.
    const BACKTRACKING: usize = 50;
    /// The steps to begin a search, which pay for its first backtracks.
    const SEARCHING: usize = 1_000;
    /// How often a search may backtrack before it has to pay for more.
    const FREE_BACKTRACKS: usize = 100;

    /// Pays for compiling a regular expression, and compiles it.
    fn compile(&mut self, source: &str, backtracks: usize) -> Result<PythonPattern, CheckError> {
        self.spend(Self::COMPILING + source.len() * Self::COMPILING_A_BYTE)?;
        PythonPattern::with_limit(source, backtracks).map_err(|error| CheckError::Regex {
            regex: source.to_owned(),
            source: error,
        })
    }

    fn spend(&mut self, steps: usize) -> Result<(), TooManySteps> {
        self.0 = self.0.checked_sub(steps).ok_or(TooManySteps)?;
        Ok(())
    }
}

/// A directive's regular expression, and the groups that set variables.
pub(super) struct Pattern {
    source: String,
    regex: PythonPattern,
    captures: Vec<Capture>,
}

struct Capture {
    name: String,
    group: usize,
    value: ValueKind,
}

/// A match in the output.
pub(super) struct Found<'t> {
    pub(super) range: Range<usize>,
    groups: Captures<'t, str>,
}

impl Pattern {
    /// Compiles pieces. `start`, a regular expression without groups, precedes them.
    pub(super) fn new(
        start: &str,
        pieces: &[Piece],
        variables: &Variables,
        budget: &mut Budget,
    ) -> Result<Self, CheckError> {
        let mut source = String::from(start);
        let mut captures: Vec<Capture> = Vec::new();
        // filecheck counts `(?:` as a group, and `((` as only one. Its count decides what a variable holds, so this is
        // the same count, and not the true one.
        let count_groups = |regex| GROUP.find_iter(regex).count();
        let mut groups = 0;
        for piece in pieces {
            match piece {
                Piece::Literal(text) => source.push_str(&with_any_space(text)),
                Piece::Regex(regex) if regex.contains('|') => {
                    source.extend(["(", regex, ")"]);
                    groups += count_groups(regex) + 1;
                }
                Piece::Regex(regex) => {
                    source.push_str(regex);
                    groups += count_groups(regex);
                }
                Piece::Capture { name, regex, value } => {
                    if let Some(name) = name {
                        captures.retain(|earlier| earlier.name != *name);
                        captures.push(Capture {
                            name: name.clone(),
                            group: groups + 1,
                            value: *value,
                        });
                    }
                    source.extend(["(", regex, ")"]);
                    groups += count_groups(regex) + 1;
                }
                Piece::Variable(name) => {
                    // A variable that this very line captures has no value yet, and becomes a back reference.
                    if let Some(capture) = captures.iter().find(|capture| capture.name == *name) {
                        source.push_str(&format!(r"\{}", capture.group));
                    } else {
                        let value = variables
                            .get(name)
                            .ok_or_else(|| CheckError::Unset(name.clone()))?;
                        source.push_str(&regex::escape(value));
                    }
                }
                Piece::Expression(block) => return Err(CheckError::Expression(block.clone())),
            }
            if source.len() > MAX_BYTES {
                return Err(CheckError::TooLarge);
            }
        }
        let regex = budget.compile(&source, Budget::FREE_BACKTRACKS)?;
        Ok(Self {
            source,
            regex,
            captures,
        })
    }

    /// The first match within this range of the text, which may extend beyond the end. The pattern sees what precedes
    /// the range, but not what follows it, as with `pos` and `endpos` in Python.
    pub(super) fn search<'t>(
        &self,
        text: &'t str,
        within: Range<usize>,
        anchor: Anchor,
        budget: &mut Budget,
    ) -> Result<Option<Found<'t>>, CheckError> {
        let text = text.get(..within.end).unwrap_or(text);
        if within.start > text.len() {
            return Ok(None);
        }
        let input = || {
            RegexInput::new(text)
                .from_pos(within.start)
                .anchored(anchor == Anchor::Start)
        };
        budget.spend(Budget::SEARCHING)?;
        let mut searched = self.regex.search(input());
        let mut backtracks = Budget::FREE_BACKTRACKS;
        while searched.is_err() {
            backtracks *= 4;
            budget.spend(backtracks.saturating_mul(Budget::BACKTRACKING))?;
            searched = budget.compile(&self.source, backtracks)?.search(input());
        }
        let found = searched?.and_then(|groups| {
            Some(Found {
                range: groups.get(0)?.range(),
                groups,
            })
        });
        let searched_to = found.as_ref().map_or(text.len(), |found| found.range.end);
        budget.spend(searched_to - within.start)?;
        Ok(found)
    }

    /// Sets the variables that a match has captured.
    pub(super) fn set(
        &self,
        found: &Found<'_>,
        variables: &mut Variables,
    ) -> Result<(), CheckError> {
        for capture in &self.captures {
            if capture.group >= found.groups.len() {
                return Err(CheckError::Miscounted);
            }
            let Some(text) = found.groups.get(capture.group).map(|group| group.as_str()) else {
                // The group is in an alternative that did not match.
                variables.remove(&capture.name);
                continue;
            };
            let in_decimal = |radix| match i128::from_str_radix(text, radix) {
                Ok(number) => Ok(number.to_string()),
                Err(_) => Err(CheckError::NoNumber(text.into())),
            };
            let value = match capture.value {
                ValueKind::Text => text.to_owned(),
                ValueKind::Decimal => in_decimal(10)?,
                ValueKind::Hex => in_decimal(16)?,
            };
            variables.insert(capture.name.clone(), value);
        }
        Ok(())
    }
}

/// Where in a range a match may begin.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Anchor {
    Anywhere,
    Start,
}

/// Escapes a text, in which a run of spaces matches any whitespace.
fn with_any_space(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for (i, part) in text.split(' ').enumerate() {
        if i > 0 && !escaped.ends_with(ANY_SPACE) {
            escaped.push_str(ANY_SPACE);
        }
        escaped.push_str(&regex::escape(part));
    }
    escaped
}
