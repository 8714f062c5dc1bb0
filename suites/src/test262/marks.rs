//! The statements by which a test shows how far it has got. An exit code alone does not show that.

use flotilla_messages::judge::{END_MARK, HARNESS_LOADED};

use super::error_tag::ErrorTag;

/// What is added to the harness and to a test. All of it follows their last lines, so no line number changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Marks {
    /// Nothing.
    None,
    /// The harness says that it has been evaluated. Otherwise its own error could pass a negative test.
    HarnessLoaded,
    /// The harness applies this seal, and then says that it has been evaluated.
    Tagged(ErrorTag),
    /// The test says that it has reached its end, by a function that the harness has saved.
    End,
    /// The test says that it has reached its end, by `print`. This is for a test without a harness.
    BareEnd,
    /// The test throws an error before it can say that.
    Error,
}

impl Marks {
    /// Returns the text that follows the harness.
    pub fn after_harness(self) -> String {
        match self {
            Self::HarnessLoaded => format!(";print(\"{HARNESS_LOADED}\");\n"),
            Self::Tagged(error_tag) => error_tag.code() + &Self::HarnessLoaded.after_harness(),
            // A test may replace `print`, and may count the global names. So the function is kept in those that the harness
            // has anyway: in both, because a test may use one of the names for something else.
            Self::End => ";if (typeof Test262Error === \"function\") Test262Error.$print = print; \
                 if (typeof assert === \"function\") assert.$print = print;\n"
                .to_owned(),
            Self::None | Self::BareEnd | Self::Error => String::new(),
        }
    }

    /// Returns the text that follows the test. That may end in a comment, or without a semicolon.
    pub fn after_test(self) -> String {
        let saved = "(typeof Test262Error === \"function\" && Test262Error.$print || \
            typeof assert === \"function\" && assert.$print || print)";
        match self {
            Self::None | Self::HarnessLoaded | Self::Tagged(_) => String::new(),
            Self::End => format!("\n;{saved}(\"{END_MARK}\");\n"),
            Self::BareEnd => format!("\n;print(\"{END_MARK}\");\n"),
            Self::Error => "\n;throw new Error(\"this script must fail\");\n".to_owned(),
        }
    }
}
