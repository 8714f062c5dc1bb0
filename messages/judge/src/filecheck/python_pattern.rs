//! Python's regular expressions for users other than FileCheck.

use super::re::{Budget, Regex};

/// The maximum number of steps for one match: far more than a name needs.
const STEPS: u64 = 100_000;

/// A regular expression with the syntax and meaning of Python's `re`, for short texts.
#[derive(Debug)]
pub struct PythonPattern(Regex);

impl PythonPattern {
    /// Compiles a pattern.
    ///
    /// # Errors
    /// What Python would object to.
    pub fn new(pattern: &str) -> Result<Self, String> {
        Regex::new(pattern)
            .map(Self)
            .map_err(|error| error.to_string())
    }

    /// Python's `re.match`: whether the pattern matches at the start of `text`. `None` if that takes too long to decide.
    pub fn matches(&self, text: &str) -> Option<bool> {
        self.0
            .match_at(text, 0, &mut Budget::of(STEPS))
            .ok()
            .map(|found| found.is_some())
    }
}
