//! The statements by which a test shows how far it has got. An exit code alone does not show that.

use flotilla_messages::judge::{END_MARK, HARNESS_LOADED, SEAL};
use flotilla_messages::{Negative, Phase};

/// The error that the harness defines.
const OWN_ERROR: &str = "Test262Error";
/// The errors that exist before a test begins, and whose names can therefore be sealed.
const SEALABLE: [&str; 10] = [
    "AggregateError",
    "Error",
    "EvalError",
    "RangeError",
    "ReferenceError",
    "SuppressedError",
    "SyntaxError",
    "TypeError",
    "URIError",
    OWN_ERROR,
];

/// What is added to the harness and to a test. All of it follows their last lines, so no line number changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Marks {
    /// Nothing.
    None,
    /// The harness says that it has been evaluated. Otherwise its own error could pass a negative test.
    HarnessLoaded,
    /// The harness adds [`SEAL`] to the name of this error, and then says that it has been evaluated. So the shell prints the
    /// seal only for an object of that constructor: not for a string, nor for another error that has taken its name.
    Sealed(&'static str),
    /// The test says that it has reached its end, by a function that the harness has saved.
    End,
    /// The test says that it has reached its end, by `print`. This is for a test without a harness.
    BareEnd,
    /// The test throws an error before it can say that.
    Error,
}

impl Marks {
    /// Returns the marks of a negative test, if its error is one whose name can be sealed.
    ///
    /// An error of an earlier phase than `runtime` may come before the harness, and is never a value of the test.
    pub fn sealed(negative: &Negative) -> Option<Self> {
        let kind = SEALABLE.into_iter().find(|kind| *kind == negative.kind)?;
        (negative.phase == Phase::Runtime).then_some(Self::Sealed(kind))
    }

    /// Returns the text that follows the harness.
    pub fn after_harness(self) -> String {
        match self {
            Self::HarnessLoaded => format!(";print(\"{HARNESS_LOADED}\");\n"),
            Self::Sealed(kind) => seal(kind) + &Self::HarnessLoaded.after_harness(),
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
            Self::None | Self::HarnessLoaded | Self::Sealed(_) => String::new(),
            Self::End => format!("\n;{saved}(\"{END_MARK}\");\n"),
            Self::BareEnd => format!("\n;print(\"{END_MARK}\");\n"),
            Self::Error => "\n;throw new Error(\"this script must fail\");\n".to_owned(),
        }
    }
}

/// Returns the statements that add [`SEAL`] to the name of an error.
fn seal(kind: &str) -> String {
    let renaming = format!(";{kind}.prototype.name = \"{kind}{SEAL}\";");
    if kind == OWN_ERROR {
        // The harness spells the name out in its own `toString`.
        format!("{renaming}{kind}.prototype.toString = Error.prototype.toString;")
    } else {
        renaming
    }
}
