//! The test patterns in Node's status files and on its command line (Node 18 `tools/test.py`:
//! `Pattern`, `SplitPath`).

use flotilla_judge::{PythonPattern, PythonPatternError};

/// A pattern for one component of a test's path: a Python regular expression in which `*` means
/// `.*`.
#[derive(Debug)]
pub struct ComponentPattern {
    /// The pattern as written.
    text: String,
    /// The literal prefix of every match.
    literal_prefix: String,
    /// `None` if the pattern is just a literal, as most are.
    regex: Option<PythonPattern>,
}

impl ComponentPattern {
    fn new(text: &str) -> Result<Self, PythonPatternError> {
        let Some(special) = text.find(|c: char| !(c.is_alphanumeric() || c == '-' || c == '_'))
        else {
            return Ok(Self {
                text: text.into(),
                literal_prefix: text.into(),
                regex: None,
            });
        };
        let regex = PythonPattern::new(&format!("^{}$", text.replace('*', ".*")))?;
        // Other special characters, such as `?` and `|`, can make the preceding text optional, in
        // which case there is no literal prefix.
        let is_fixed = text[special..].starts_with(['*', '.']) && !text.contains('|');
        Ok(Self {
            text: text.into(),
            literal_prefix: if is_fixed {
                text[..special].into()
            } else {
                String::new()
            },
            regex: Some(regex),
        })
    }

    /// Whether the pattern matches a component. A search that takes too long is treated as a
    /// mismatch.
    pub fn matches(&self, component: &str) -> bool {
        match &self.regex {
            None => component == self.literal_prefix,
            Some(regex) => {
                component.starts_with(&self.literal_prefix)
                    && regex.matches_at_start(component) == Some(true)
            }
        }
    }
}

impl PartialEq for ComponentPattern {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl Eq for ComponentPattern {}

/// Patterns for the leading components of a path: the suite, then directories and the name.
#[derive(Debug, PartialEq, Eq)]
pub struct PathPattern(Vec<ComponentPattern>);

impl PathPattern {
    /// Parses a slash-separated pattern.
    ///
    /// # Errors
    /// A component is not a valid Python regular expression.
    pub fn new(text: &str) -> Result<Self, PythonPatternError> {
        let components = text
            .split('/')
            .map(str::trim)
            .filter(|component| !component.is_empty());
        components
            .map(ComponentPattern::new)
            .collect::<Result<_, _>>()
            .map(Self)
    }

    /// Whether the pattern can match tests of this suite.
    pub fn matches_suite(&self, suite: &str) -> bool {
        self.0.first().is_none_or(|first| first.matches(suite))
    }

    /// Whether the pattern matches a name within a suite, assuming that the suite matches. A
    /// shorter pattern matches everything below it.
    pub fn matches_name(&self, name: &str) -> bool {
        let mut components = name.split('/');
        self.0.iter().skip(1).all(|pattern| {
            components
                .next()
                .is_some_and(|component| pattern.matches(component))
        })
    }

    /// Whether the pattern matches every name in a matching suite.
    pub fn matches_whole_suites(&self) -> bool {
        self.0.len() < 2 || self.0.len() == 2 && self.0[1].text == "*"
    }

    /// Returns the pattern for the first component of a name, as written.
    pub fn first_name_component(&self) -> &str {
        self.0.get(1).map_or("*", |pattern| &pattern.text)
    }

    /// Returns a prefix of every matching name.
    pub fn name_prefix(&self) -> &str {
        self.0.get(1).map_or("", |pattern| &pattern.literal_prefix)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn matches(pattern: &str, path: &str) -> bool {
        let pattern = PathPattern::new(pattern).unwrap();
        let (suite, name) = path.split_once('/').unwrap();
        pattern.matches_suite(suite)
            && name.starts_with(pattern.name_prefix())
            && pattern.matches_name(name)
    }

    #[test]
    fn components_are_regular_expressions_and_a_shorter_pattern_matches_all_below_it() {
        for (pattern, path) in [
            ("addons/x", "addons/x/test"),
            ("*/test*-fs-*", "parallel/test-fs-read"),
            ("p/a.c", "p/abc"),
            ("p/ab?c", "p/ac"),
            ("p/(a|b)-[0-9]", "p/b-3"),
            ("p/a.|b", "p/b"),
            ("p/test-(?!fs)*", "p/test-net"),
        ] {
            assert!(matches(pattern, path), "{pattern} {path}");
        }
        for (pattern, path) in [
            ("p/a", "p/ab"),
            ("p/a/b", "p/a"),
            ("q", "p/a"),
            ("p/test-(?!fs)*", "p/test-fs"),
        ] {
            assert!(!matches(pattern, path), "{pattern} {path}");
        }
        assert!(PathPattern::new("p/(a").is_err());
    }
}
