//! Reads the file that GoogleTest writes for `--gtest_output=json:FILE`.

use flotilla_messages::GoogleTestResult;
use serde::Deserialize;
use serde_json::Value;

/// The maximum size of the failures that a result quotes.
const MAX_FAILURES_BYTES: usize = 16 << 10;

/// GoogleTest's listing of tests, or its report of a run.
#[derive(Debug, Deserialize)]
pub struct GoogleTestJson {
    testsuites: Vec<JsonSuite>,
}

#[derive(Debug, Deserialize)]
struct JsonSuite {
    name: String,
    #[serde(default)]
    testsuite: Vec<JsonTest>,
}

#[derive(Debug, Deserialize)]
struct JsonTest {
    name: String,
    /// `RUN`, or `NOTRUN` for a disabled test. A listing has neither this nor the fields below.
    status: Option<String>,
    /// `COMPLETED`, `SKIPPED` or `SUPPRESSED` (GoogleTest 1.10).
    result: Option<String>,
    /// When the test started, in local time (GoogleTest 1.10).
    timestamp: Option<String>,
    /// A list, unless the test has recorded a property with this name.
    failures: Option<Box<Value>>,
}

impl JsonTest {
    /// Returns each failure as GoogleTest's own printer would write it.
    fn failures(&self) -> impl Iterator<Item = String> {
        let failures = self.failures.as_deref().and_then(Value::as_array);
        failures.into_iter().flatten().map(|failure| {
            let text = decoded(failure["failure"].as_str().unwrap_or_default().to_owned());
            text.trim_end().replacen('\n', ": Failure\n", 1) + "\n\n"
        })
    }

    /// If a global environment skips, the tests are `COMPLETED`, and only their start at the epoch shows that
    /// they did not run.
    fn was_started(&self) -> bool {
        let timestamp = self.timestamp.as_deref().unwrap_or_default();
        !timestamp.starts_with("1970-01-01") && !timestamp.starts_with("1969-12-31")
    }
}

impl GoogleTestJson {
    /// Parses the file that `--gtest_list_tests` writes.
    ///
    /// # Errors
    /// The file is damaged.
    pub fn parse_listing(bytes: &[u8]) -> serde_json::Result<Self> {
        // A parameter may have any bytes.
        serde_json::from_str(&String::from_utf8_lossy(bytes))
    }

    /// Parses the file that a run of tests writes.
    ///
    /// # Errors
    /// The file is damaged.
    pub fn parse_report(bytes: &[u8]) -> serde_json::Result<Self> {
        // `RecordProperty` can repeat a key such as `result`, which only a `Value` accepts.
        serde_json::from_value(serde_json::from_str(&String::from_utf8_lossy(bytes))?)
    }

    /// Returns the result of the test with this full name, or `None` if the report has none.
    pub fn result_of(&self, name: &str) -> Option<GoogleTestResult> {
        let (_, test) = self.tests().find(|(other, _)| other == name)?;
        let is_enabled = test.status.as_ref()? == "RUN";
        // A global environment's failure is listed like a test's.
        let mut failures = String::from_iter(self.tests().flat_map(|(_, test)| test.failures()));
        if !failures.is_empty() {
            if failures.len() > MAX_FAILURES_BYTES {
                let kept = String::from_utf8_lossy(&failures.as_bytes()[..MAX_FAILURES_BYTES]);
                failures = format!("{kept}...\n\n");
            }
            Some(GoogleTestResult::Failed(failures))
        } else if is_enabled && test.was_started() && test.result.as_deref() != Some("SKIPPED") {
            Some(GoogleTestResult::Passed)
        } else {
            Some(GoogleTestResult::Skipped)
        }
    }

    /// Returns the full name of each test.
    pub fn names(&self) -> impl Iterator<Item = String> {
        self.tests().map(|(name, _)| name)
    }

    fn tests(&self) -> impl Iterator<Item = (String, &JsonTest)> {
        self.testsuites.iter().flat_map(|suite| {
            let tests = suite.testsuite.iter();
            tests.map(|test| (decoded(format!("{}.{}", suite.name, test.name)), test))
        })
    }
}

/// Restores text that is not ASCII. Where `char` is signed, GoogleTest's `EscapeJson` writes each byte as
/// a character of its own.
fn decoded(text: String) -> String {
    let bytes: Result<Vec<u8>, _> = text.chars().map(u8::try_from).collect();
    bytes
        .ok()
        .and_then(|bytes| String::from_utf8(bytes).ok())
        .unwrap_or(text)
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    /// Returns the result of `A.b` in a report in which it has these fields.
    fn result(fields: &str, other_suites: &str) -> Option<GoogleTestResult> {
        let json = format!(
            r#"{{"testsuites": [{{"name": "A", "testsuite": [{{"name": "b"{fields}}}]}}{other_suites}]}}"#
        );
        let report = GoogleTestJson::parse_report(json.as_bytes()).unwrap();
        assert_eq!(report.result_of("A.other"), None);
        report.result_of("A.b")
    }

    #[test]
    fn a_test_passes_only_if_it_ran_and_nothing_failed() {
        use GoogleTestResult::{Failed, Passed, Skipped};

        for (fields, expected) in [
            ("", Passed),
            (r#""result": "COMPLETED", "result": "42", "#, Passed),
            (r#""timestamp": "2027-01-05T10:00:00Z", "#, Passed),
            (r#""timestamp": "1970-01-01T01:00:00Z", "#, Skipped),
            (r#""timestamp": "1969-12-31T16:00:00Z", "#, Skipped),
            (r#""result": "SKIPPED", "#, Skipped),
            (r#""failures": "0", "#, Passed),
            (
                r#""failures": [{"failure": "a.cc:1\nNo"}], "#,
                Failed("a.cc:1: Failure\nNo\n\n".into()),
            ),
        ] {
            let fields = format!(r#", {fields}"status": "RUN""#);
            assert_eq!(result(&fields, ""), Some(expected), "{fields}");
        }
        assert_eq!(result(r#", "status": "NOTRUN""#, ""), Some(Skipped));
        let environment =
            r#", {"name": "NonTestSuiteFailure", "testsuite": [{"name": "", "failures": [{}]}]}"#;
        assert_matches!(result(r#", "status": "RUN""#, environment), Some(Failed(_)));
        assert_eq!(result("", ""), None, "a listing has no results");
    }
}
