//! The names of tests.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::quoted::{is_plain, typed};

/// The names that reports and command lines use for a test.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TestName {
    /// The suite, such as `mjsunit`.
    pub suite: String,
    /// The test within the suite: path without extension, `/` between components.
    pub name: String,
    /// The variant, such as `default` or `stress`.
    pub variant: String,
    /// Distinguishes subtests of one variant (test262: `strict`); `None` if there is only one.
    pub detail: Option<String>,
}

impl TestName {
    /// `suite/name`, as it is typed on the command line.
    pub fn path(&self) -> String {
        [&self.suite, "/", &self.name].concat()
    }

    /// The variant with the detail, such as `stress` or `default strict`, as V8's own formats have it.
    pub fn variant_and_detail(&self) -> String {
        match &self.detail {
            Some(detail) => format!("{} {detail}", self.variant),
            None => self.variant.clone(),
        }
    }

    /// The part of the printed name that distinguishes the runs of one test, such as `stress` or `default, strict`.
    pub fn variation(&self) -> String {
        self.variation_parts().collect::<Vec<_>>().join(", ")
    }

    fn variation_parts(&self) -> impl Iterator<Item = &str> {
        let variant = Some(self.variant.as_str()).filter(|variant| !variant.is_empty());
        variant.into_iter().chain(self.detail.as_deref())
    }
}

/// The one printed form of a test's name: `suite/name (variant, detail)`. A test before variants has only the first part,
/// which is [in quotes](typed) if it could mean something else.
impl fmt::Display for TestName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Written part by part: a list has many thousand names.
        if is_plain(&self.suite) && is_plain(&self.name) {
            [&self.suite, "/", &self.name]
                .iter()
                .try_for_each(|part| f.write_str(part))?;
        } else {
            f.write_str(&typed(&self.path()))?;
        }
        let mut before = " (";
        for part in self.variation_parts() {
            f.write_str(before)?;
            f.write_str(part)?;
            before = ", ";
        }
        if before == ", " {
            f.write_str(")")
        } else {
            Ok(())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_has_one_printed_form() {
        let name = |variant: &str, detail: Option<&str>| TestName {
            suite: "s".into(),
            name: "a/b".into(),
            variant: variant.into(),
            detail: detail.map(String::from),
        };
        assert_eq!(name("default", None).to_string(), "s/a/b (default)");
        assert_eq!(
            name("default", Some("strict")).to_string(),
            "s/a/b (default, strict)"
        );
        assert_eq!(name("", None).to_string(), "s/a/b");
        let odd = TestName {
            name: "a*\n".into(),
            ..name("default", None)
        };
        assert_eq!(odd.to_string(), "\"s/a*\\n\" (default)");
    }
}
