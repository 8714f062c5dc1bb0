//! Reads the file that GoogleTest writes for `--gtest_output=json:FILE`.

use serde::Deserialize;

/// GoogleTest's listing of tests, in JSON.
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

/// Restores a name that is not ASCII. Where `char` is signed, GoogleTest's `EscapeJson` writes each byte as
/// a character of its own.
fn decoded(name: String) -> String {
    let bytes: Result<Vec<u8>, _> = name.chars().map(u8::try_from).collect();
    bytes
        .ok()
        .and_then(|bytes| String::from_utf8(bytes).ok())
        .unwrap_or(name)
}
