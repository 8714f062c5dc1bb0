//! How a negative test of the phase `runtime` proves the type of its error.
//!
//! INTERPRETING.md asks for the name of the error's constructor. Most shells print the property `name` instead, and print
//! `throw "TypeError: no"` just like a real TypeError. On these, the harness adds a *seal* to the name of the expected error,
//! and only a sealed name passes. A test whose error can be proved in neither way is skipped.

use std::sync::LazyLock;

use flotilla_messages::judge::SEAL;
use regex::bytes::Regex;
use serde::Deserialize;

/// The error that the harness defines.
const OWN_ERROR: &str = "Test262Error";
/// The errors that an engine defines.
const NATIVE_ERRORS: [&str; 9] = [
    "AggregateError",
    "Error",
    "EvalError",
    "RangeError",
    "ReferenceError",
    "SuppressedError",
    "SyntaxError",
    "TypeError",
    "URIError",
];

/// Finds code that gets past a seal. Another realm has errors without it, a subclass inherits it, and whoever catches an
/// error or turns it into a text can copy it.
#[expect(clippy::expect_used, reason = "a test uses the pattern")]
static BYPASS: LazyLock<Regex> = LazyLock::new(|| {
    let pattern = r"createRealm|extends\s+\w*Error|catch\s*[({]|\.then\(|String\(";
    Regex::new(pattern).expect("a constant pattern")
});

/// Where a shell takes the type from by which it reports an uncaught error: the key `error-type` of a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ErrorType {
    /// From the constructor of the thrown value, so that the report needs no seal.
    Constructor,
    /// From the property `name`.
    Name,
}

/// Why the output of a test could not prove the type of its error.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UnprovableError {
    /// The host has no [`ErrorType`].
    #[error("the host has no 'error-type', so any thrown text could pass for the expected error")]
    UnknownErrorType,
    /// The shell prints names, and no seal can tell this error from another value.
    #[error(
        "the shell prints only the name of an error, which does not prove the type of this one"
    )]
    Unsealable,
}

/// A change to the name of one type of error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Seal(&'static str);

impl Seal {
    /// Returns the seal for errors of this type, if they exist before the test begins. A raw test has no `Test262Error`.
    pub fn new(kind: &str, is_raw: bool) -> Option<Self> {
        if kind == OWN_ERROR && !is_raw {
            return Some(Self(OWN_ERROR));
        }
        NATIVE_ERRORS
            .into_iter()
            .find(|native| *native == kind)
            .map(Self)
    }

    /// Returns whether a seal would say nothing about the error of the test with this source.
    pub fn is_bypassed_by(source: &[u8]) -> bool {
        BYPASS.is_match(source)
    }

    /// Returns the code that applies the seal. It must be in one program with the harness.
    pub fn code(self) -> String {
        let Self(kind) = self;
        if kind != OWN_ERROR {
            return format!(";{kind}.prototype.name = \"{kind}{SEAL}\";");
        }
        // The harness makes plain objects, whose names many shells do not print. This later declaration replaces the
        // harness's own before any code runs, so that it gets `Test262Error.thrower` too.
        format!(
            ";function {kind}(message) {{ var error = new Error(message); error.name = \"{kind}{SEAL}\"; \
             error.constructor = {kind}; return error; }}"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_errors_that_exist_before_the_test_have_a_seal() {
        assert!(Seal::new("EvalError", true).is_some());
        assert!(Seal::new("Test262Error", false).is_some());
        assert_eq!(Seal::new("Test262Error", true), None);
        assert_eq!(Seal::new("OwnError", false), None);
    }

    #[test]
    fn code_that_could_copy_a_seal_is_found() {
        for code in [
            "$262.createRealm().evalScript('null.x');",
            "class Other extends TypeError {}",
            "try { null.x; } catch (error) { throw '' + error; }",
            "await failing.then(null, (error) => { throw error.name; });",
            "throw String(new TypeError());",
        ] {
            assert!(Seal::is_bypassed_by(code.as_bytes()), "{code}");
        }
        let prose = b"<!-- the comment extends to these characters, and nobody may catch it";
        assert!(!Seal::is_bypassed_by(prose));
    }
}
