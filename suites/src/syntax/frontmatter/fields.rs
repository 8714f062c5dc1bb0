//! The keys that are read, and how reading can fail.

use std::path::{Component, Path};

/// The deepest nesting of values. test262's own values nest once.
pub(super) const MAX_DEPTH: usize = 16;

/// The keys of a frontmatter that running and sorting a test need. `N` is the type that a reader gives to `negative`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fields<N = Negative> {
    /// The `flags`, such as `onlyStrict` or `module`.
    pub flags: Vec<String>,
    /// The `features`.
    pub features: Vec<String>,
    /// The `includes`: harness files.
    pub includes: Vec<String>,
    /// The error that the test must end with: `negative`.
    pub negative: Option<N>,
    /// The `esid`: the test's section in the specification.
    pub esid: Option<String>,
    /// The `es5id`: its section in the fifth edition.
    pub es5id: Option<String>,
    /// The `es6id`: its section in the sixth edition.
    pub es6id: Option<String>,
}

// A derived implementation would require `N: Default`.
impl<N> Default for Fields<N> {
    fn default() -> Self {
        Self {
            flags: Vec::new(),
            features: Vec::new(),
            includes: Vec::new(),
            negative: None,
            esid: None,
            es5id: None,
            es6id: None,
        }
    }
}

impl<N> Fields<N> {
    /// Checks that the names of the includes stay below the directory of the harness.
    ///
    /// # Errors
    /// The first one that does not.
    pub fn check_includes(&self) -> Result<(), IncludeError> {
        let is_inside = |name: &&String| {
            Path::new(name)
                .components()
                .all(|part| matches!(part, Component::Normal(_) | Component::CurDir))
        };
        match self.includes.iter().find(|name| !is_inside(name)) {
            Some(name) => Err(IncludeError::Outside(name.clone())),
            None => Ok(()),
        }
    }

    /// True if the test has this flag.
    pub fn has_flag(&self, flag: &str) -> bool {
        self.flags.iter().any(|own| own == flag)
    }

    /// True if the test lists this feature.
    pub fn has_feature(&self, feature: &str) -> bool {
        self.features.iter().any(|own| own == feature)
    }
}

/// The error that a test must end with.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Negative {
    /// A line of the test's file, from 1: where the value of `negative` begins in YAML, where its key stands for V8's
    /// reader.
    pub line: usize,
    /// The `phase`, if there is one.
    pub phase: Option<String>,
    /// The `type`: the name of the error's constructor.
    pub kind: Option<String>,
}

/// How a frontmatter is read: the deviations from YAML.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Quirks {
    /// True to read the lines that test262-harness-py's `_monkeyYaml.py` reads instead of YAML: V8's expectations are
    /// based on that reader. The frontmatter then extends to the last `---*/` of the file, and one without an end
    /// counts as absent.
    pub lines: bool,
    /// True if `negative` may be the error's type alone, as it was until late 2016.
    pub bare_negative: bool,
}

impl Quirks {
    /// No quirks: YAML, as test262 defines it.
    pub const NONE: Self = Self {
        lines: false,
        bare_negative: false,
    };
    /// The quirks of V8's own reader.
    pub const V8: Self = Self {
        lines: true,
        bare_negative: false,
    };
    /// The quirks of V8's reader in classic trees.
    pub const V8_CLASSIC: Self = Self {
        lines: true,
        bare_negative: true,
    };
}

/// An error in a frontmatter.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the frontmatter: {reason}")]
pub struct FrontmatterError {
    /// The line in the test's file, from 1.
    pub line: usize,
    /// The problem, as text that follows "the frontmatter: ".
    pub reason: String,
}

impl FrontmatterError {
    /// Returns the error without its line, as a clause about the test: `its frontmatter's 'flags' is not a list`. Errors
    /// of V8's reader are reported this way.
    pub fn sentence(&self) -> String {
        match self.reason.strip_prefix("it ") {
            Some(rest) => format!("its frontmatter {rest}"),
            None => format!("its frontmatter's {}", self.reason),
        }
    }
}

/// An error with its line of the frontmatter, from 1.
pub(super) type LineError = (usize, String);

/// An include that is not a file of the harness.
#[derive(Debug, thiserror::Error)]
pub enum IncludeError {
    /// The name leads out of the directory.
    #[error("the include '{0}' is not below harness/")]
    Outside(String),
    /// The name is that of a link which leads out of the directory.
    #[error("the include '{0}' is a link out of harness/")]
    Link(String),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_is_a_sentence_about_its_test() {
        let sentence = |reason: &str| {
            FrontmatterError {
                line: 1,
                reason: reason.into(),
            }
            .sentence()
        };
        assert_eq!(
            sentence("'flags' is not a list"),
            "its frontmatter's 'flags' is not a list"
        );
        assert_eq!(
            sentence("it has no end (---*/)"),
            "its frontmatter has no end (---*/)"
        );
    }
}
