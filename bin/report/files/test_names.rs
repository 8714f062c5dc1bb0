//! Many names of tests in little space, for the JSON results.

use std::collections::BTreeMap;

use flotilla_messages::TestName;
use serde::{Deserialize, Serialize};

/// Tests by variation ([`TestName::variation`]), then by suite and directory: the last parts of their names. Names that
/// share both are written once: 100,000 tests (80,000 of test262, 20,000 of mjsunit) take 3.1 MB, and 8.2 MB with full
/// names.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TestNames(BTreeMap<String, BTreeMap<String, Vec<String>>>);

impl TestNames {
    /// Adds a test.
    pub fn add(&mut self, name: &TestName) {
        let path = name.path();
        let (directory, last) = path.rsplit_once('/').unwrap_or(("", &path));
        let variation = match self.0.get_mut(&name.variant) {
            Some(variation) if name.detail.is_none() => variation,
            _ => self.0.entry(name.variation()).or_default(),
        };
        match variation.get_mut(directory) {
            Some(names) => names.push(last.to_owned()),
            None => drop(variation.insert(directory.to_owned(), vec![last.to_owned()])),
        }
    }

    /// Returns the variation and the full name of each test, in no particular order.
    pub fn tests(&self) -> impl Iterator<Item = (&str, String)> {
        self.0.iter().flat_map(|(variation, directories)| {
            directories.iter().flat_map(move |(directory, names)| {
                let path = move |last: &String| {
                    let path = if directory.is_empty() {
                        last.clone()
                    } else {
                        format!("{directory}/{last}")
                    };
                    (variation.as_str(), path)
                };
                names.iter().map(path)
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(name: &str, variant: &str, detail: Option<&str>) -> TestName {
        let name = name.into();
        let variant = variant.into();
        let detail = detail.map(str::to_owned);
        TestName {
            suite: "s".into(),
            name,
            variant,
            detail,
        }
    }

    #[test]
    fn what_was_added_is_written_compactly_and_read_again() {
        let mut names = TestNames::default();
        for one in [
            name("a", "default", None),
            name("d/e/b", "default", None),
            name("a", "stress", None),
        ] {
            names.add(&one);
        }
        names.add(&name("a", "default", Some("strict")));
        let text = serde_json::to_string(&names).unwrap();
        let expected = r#"{"default":{"s":["a"],"s/d/e":["b"]},"default, strict":{"s":["a"]},"stress":{"s":["a"]}}"#;
        assert_eq!(text, expected);
        let read: TestNames = serde_json::from_str(&text).unwrap();
        let all: Vec<(&str, String)> = read.tests().collect();
        let expected = [
            ("default", "s/a"),
            ("default", "s/d/e/b"),
            ("default, strict", "s/a"),
            ("stress", "s/a"),
        ];
        assert_eq!(
            all,
            expected.map(|(variation, path)| (variation, path.to_owned()))
        );
    }
}
