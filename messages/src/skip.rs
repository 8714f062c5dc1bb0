//! Why a test is skipped.

use std::fmt;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::name::TestName;

/// The reason why a test is skipped. Formats as `rule 'a*' (ALWAYS), test/s/s.status:3`.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Skip {
    /// The rule of an expectations file, the option (such as `--slow-tests=skip`), or the reason why the host or the
    /// build cannot run the test.
    pub rule: String,
    /// Condition of the section that contains the rule; empty if it always holds, and if no file skips the test.
    pub condition: String,
    /// The variant that is skipped; `None` if the test is skipped before variants are applied.
    pub variant: Option<String>,
    /// The file that contains the rule, relative to the root, and its line, from 1; `None` if no file skips the test.
    pub place: Option<(PathBuf, usize)>,
    /// The reason that the file's author gives.
    pub reason: Option<String>,
}

impl Skip {
    /// True if `--run-skipped` runs the test.
    pub fn is_lifted_by_option(&self) -> bool {
        self.place.is_some() || self.reason.is_some()
    }
}

impl fmt::Display for Skip {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            rule,
            condition,
            place,
            reason,
            ..
        } = self;
        let Some((file, line)) = place else {
            return f.write_str(reason.as_ref().unwrap_or(rule));
        };
        write!(f, "rule '{rule}'")?;
        if !condition.is_empty() {
            write!(f, " ({condition})")?;
        }
        write!(f, ", {}:{line}", file.display())?;
        reason
            .as_ref()
            .map_or(Ok(()), |reason| write!(f, ": {reason}"))
    }
}

/// A test that a run skips.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SkippedTest {
    /// The test's name. The variant is empty if the test is skipped in every variant.
    pub name: TestName,
    /// The test's stable identity, as in [`TestCase::id`](crate::TestCase::id); without a variant if the name has none.
    pub id: String,
    /// Why it is skipped.
    pub skip: Skip,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reason_names_what_to_change() {
        let by_file = Skip {
            rule: "a*".into(),
            condition: "ALWAYS".into(),
            place: Some(("test/s/s.status".into(), 3)),
            ..Skip::default()
        };
        assert_eq!(by_file.to_string(), "rule 'a*' (ALWAYS), test/s/s.status:3");
        let explained = Skip {
            condition: String::new(),
            reason: Some("bug 7".into()),
            ..by_file
        };
        assert_eq!(explained.to_string(), "rule 'a*', test/s/s.status:3: bug 7");
        let by_name = Skip {
            place: None,
            ..explained
        };
        assert_eq!(
            (by_name.to_string().as_str(), by_name.is_lifted_by_option()),
            ("bug 7", true)
        );
        let by_option = Skip {
            rule: "--slow-tests=skip".into(),
            ..Skip::default()
        };
        assert_eq!(
            (
                by_option.to_string().as_str(),
                by_option.is_lifted_by_option()
            ),
            ("--slow-tests=skip", false)
        );
    }
}
