//! How a negative test of the phase `runtime` proves the type of its error.
//!
//! INTERPRETING.md asks for the name of the error's constructor. Most shells print the property `name` instead, and print
//! `throw "TypeError: no"` just like a real TypeError. On such shells, the harness puts a *seal* before the name of the
//! expected error, and only a sealed name passes. A test whose error can be proved in neither way is skipped.

use std::sync::LazyLock;

use flotilla_messages::judge::ERROR_TAG;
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

/// Finds, in the group `handles`, each word by which a test can get hold of an error. Such a test could copy the seal to a
/// text or a subclass, or fail because of the changed name. The other alternatives skip what is harmless.
#[expect(clippy::expect_used, reason = "a test uses the pattern")]
static HANDLING: LazyLock<Regex> = LazyLock::new(|| {
    let pattern = r#"(?x)
        /\* (?s-u:.)*? \*/ | // [^\r\n\u2028\u2029]*                                  # a comment
        | throw \s+ new \s+ \w*Error \( (?: "[^"\n]*" | '[^'\n]*' | [^()"'] )* \) \s* [;}] # an error that is thrown at once
        | (?P<handles> (?: "[^"\n]*? | '[^'\n]*? )? (?: Error | \b (?: catch | then | createRealm | import ) \b ) )
        | "[^"\n]*" | '[^'\n]*'                                                       # a string, in which no comment begins"#;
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
    /// The host has no [`ErrorType`], so that any thrown text could pass.
    #[error(
        "the host lacks `error-type` after its `error`; for most shells, the value is \"name\""
    )]
    NoErrorType,
    /// The test expects a SyntaxError, and one of the parser could pass.
    #[error(
        "the host lacks a pattern `runtime` in [syntax-error], which shows that code was running"
    )]
    NoPhase,
    /// Nothing can apply a seal, because nothing comes before the test.
    #[error(
        "a raw test proves the type of its error only after a file `harness`, which the host lacks"
    )]
    NoHarness,
    /// The test defines its error, handles errors, or imports code that may do so.
    #[error(
        "the shell prints only the name of an error, which a test that handles errors or imports code could forge"
    )]
    Forgeable,
}

/// A change to the name of one type of error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ErrorTag(&'static str);

impl ErrorTag {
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

    /// Returns whether a seal would say nothing about the error of the test with this source. A seal holds only if the test
    /// catches and imports nothing, stays in its realm, and mentions errors only to throw a new one.
    pub fn is_bypassed_by(source: &[u8]) -> bool {
        let mut found = HANDLING.captures_iter(source);
        found.any(|groups| groups.name("handles").is_some())
    }

    /// Returns the code that applies the seal, and that must be in one program with the harness.
    pub fn code(self) -> String {
        let Self(kind) = self;
        let name = format!("\"{ERROR_TAG}{kind}\"");
        if kind == OWN_ERROR {
            // The harness makes plain objects, whose names many shells do not print. This later declaration replaces the
            // harness's own before any code runs.
            format!(
                ";function {kind}(message) {{ var error = new Error(message); error.name = {name}; \
                 error.constructor = {kind}; return error; }}"
            )
        } else {
            // An old engine may lack the type.
            format!(";if (typeof {kind} === \"function\") {kind}.prototype.name = {name};")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_errors_that_exist_before_the_test_have_a_tag() {
        assert!(ErrorTag::new("EvalError", true).is_some());
        assert!(ErrorTag::new("Test262Error", false).is_some());
        assert_eq!(ErrorTag::new("Test262Error", true), None);
        assert_eq!(ErrorTag::new("OwnError", false), None);
    }

    #[test]
    fn code_that_could_copy_a_tag_is_found() {
        for code in [
            "$262.createRealm().evalScript('null.x');",
            "class Other extends TypeError {}",
            "try { null.x; } catch (error) { throw '' + error; }",
            "await failing.then(null, (error) => { throw error.name; });",
            "throw new TypeError('x') + '';",
            "throw new TypeError('x').toString();",
            "var url = 'http://x'; throw '' + new TypeError();",
            "import './forges_FIXTURE.js';",
            "// a comment ends\rprint(new TypeError()); throw 1;",
        ] {
            assert!(ErrorTag::is_bypassed_by(code.as_bytes()), "{code}");
        }
    }

    #[test]
    fn comments_and_plain_throws_leave_a_tag_intact() {
        for code in [
            "/*---\ntype: TypeError\n---*/ null.x; // then nobody may catch the TypeError",
            "if (x) { throw new Test262Error('no TypeError (yet)' + x) }",
            "throw new EvalError();",
        ] {
            assert!(!ErrorTag::is_bypassed_by(code.as_bytes()), "{code}");
        }
    }
}
