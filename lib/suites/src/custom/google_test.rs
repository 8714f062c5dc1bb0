//! Lists the tests of a project's GoogleTest binary, and selects exactly one of them.
//!
//! Typed and registered tests can have any name, including spaces and the separators of a filter.

use std::collections::BTreeSet;
use std::ffi::OsString;

use flotilla_judge::GoogleTestJson;
use flotilla_os::ReadRoot;

use super::discovery::CustomTest;
use crate::common::error::ListError;
use crate::common::options::ListingContext;
use crate::files::binary::{ListingCommand, MAX_OUTPUT, google_tests_with, printed};

/// The option that selects tests.
pub const FILTER: &str = "--gtest_filter=";
/// The maximum size of a listing in JSON, in MiB. It has the file and the parameter of each test.
const MAX_JSON_MEBIBYTES: u64 = 512;

/// The tests of a binary.
pub struct GoogleTestListing {
    /// The full names of the tests, sorted.
    pub names: Vec<String>,
    /// Whether the binary wrote the names to a file on this machine, so that it can write a report too.
    pub writes_json: bool,
}

/// Returns the tests that `command` lists. `has_prefix` means that it may start the
/// binary on another system.
///
/// # Errors
/// [`ListError`]
pub fn list(
    command: &ListingCommand,
    has_prefix: bool,
    listings: &ListingContext,
) -> Result<GoogleTestListing, ListError> {
    let run = |option: Option<OsString>| {
        let mut command = command.clone();
        command.argv.extend(option);
        command.run(listings, MAX_OUTPUT)
    };
    let dir = tempfile::tempdir().map_err(ListError::JsonFile)?;
    let file = dir.path().join("tests.json");
    let mut option = OsString::from("--gtest_output=json:");
    option.push(&file);
    let output = match run(Some(option)) {
        // GoogleTest aborts if it cannot create the file.
        Err(ListError::Failed { .. }) if has_prefix => run(None)?,
        output => output?,
    };
    let files = ReadRoot::default().with_limit(MAX_JSON_MEBIBYTES);
    let json = files.read_if_there(&file).map_err(ListError::JsonFile)?;
    let writes_json = json.is_some();
    let mut names = match json.as_deref().and_then(names_in_json) {
        Some(names) => names,
        None => names_in_text(&output.stdout, || {
            Ok(run(Some(format!("{FILTER}-*").into()))?.stdout)
        })?,
    };
    if names.is_empty() {
        return Err(ListError::Nothing(printed(&output)));
    }
    names.sort_unstable();
    Ok(GoogleTestListing { names, writes_json })
}

/// Returns the test names in a JSON listing, or `None` if it is malformed. GoogleTest formats
/// numbers with the global locale, so even a working binary may write invalid JSON such as
/// `"line": 1,200`.
fn names_in_json(json: &[u8]) -> Option<Vec<String>> {
    let listing = GoogleTestJson::parse_listing(json)
        .inspect_err(|error| log::debug!("GoogleTest's listing is damaged: {error}"));
    Some(listing.ok()?.names().collect())
}

/// Returns the names in a printed listing. If a line is in doubt, `list_nothing` shows what the program prints
/// besides its tests.
fn names_in_text(
    text: &[u8],
    list_nothing: impl FnOnce() -> Result<Vec<u8>, ListError>,
) -> Result<Vec<String>, ListError> {
    let mut has_doubts = false;
    let certain = google_tests_with(text, &mut |_| {
        has_doubts = true;
        false
    })?;
    if !has_doubts {
        return Ok(certain);
    }
    // Messages may have times and process IDs.
    let shape = |line: &str| {
        line.trim_end()
            .replace(|char: char| char.is_ascii_digit(), "")
    };
    let messages =
        BTreeSet::from_iter(String::from_utf8_lossy(&list_nothing()?).lines().map(shape));
    google_tests_with(text, &mut |line| !messages.contains(&shape(line)))
}

/// Returns the filter that selects the test `name` among `tests`, which are sorted by name.
///
/// A filter has no escapes, so `?` stands in for each character with a meaning there. The other tests that
/// this matches are excluded, unless they only differ in such characters.
pub fn filter_for(name: &str, tests: &[CustomTest]) -> String {
    let mut filter = name.replace(['-', ':', '*'], "?");
    let mut siblings = Vec::new();
    if filter.contains('?') {
        find_matches(filter.as_bytes(), 0, tests, &mut siblings);
    }
    let mut separator = '-';
    for sibling in siblings {
        // Only the first hyphen of a filter is a separator.
        let pattern = sibling.replace([':', '*'], "?");
        let mut pairs = pattern.bytes().zip(name.bytes());
        if pairs.any(|(wanted, own)| wanted != b'?' && wanted != own) {
            filter.push(separator);
            filter.push_str(&pattern);
            separator = ':';
        }
    }
    filter
}

/// Adds the names that a pattern with `?` matches. `tests` are sorted, and all match its first `at` bytes.
fn find_matches<'a>(
    pattern: &[u8],
    at: usize,
    mut tests: &'a [CustomTest],
    found: &mut Vec<&'a str>,
) {
    let end = pattern[at..]
        .iter()
        .position(|byte| *byte == b'?')
        .map_or(pattern.len(), |more| at + more);
    let literal = &pattern[at..end];
    let rest = |test: &'a CustomTest| &test.name.as_bytes()[at..];
    tests = &tests[tests.partition_point(|test| &test.name.as_bytes()[at..] < literal)..];
    tests = &tests[..tests.partition_point(|test| test.name.as_bytes()[at..].starts_with(literal))];
    if end == pattern.len() {
        found.extend(
            tests
                .first()
                .filter(|test| rest(test) == literal)
                .map(|test| test.name.as_str()),
        );
        return;
    }
    while let Some(first) = tests.first() {
        let byte = first.name.as_bytes().get(end);
        let (same, others) =
            tests.split_at(tests.partition_point(|test| test.name.as_bytes().get(end) == byte));
        if byte.is_some() {
            find_matches(pattern, end + 1, same, found);
        }
        tests = others;
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::interface::SourceText;

    fn tests_named(names: &BTreeSet<String>) -> Vec<CustomTest> {
        let test = |name: &String| CustomTest {
            name: name.clone(),
            file: None,
            source: SourceText::Text(String::new()),
            record: None,
        };
        names.iter().map(test).collect()
    }

    /// Applies a filter without `*` as GoogleTest does.
    fn selects(filter: &str, name: &str) -> bool {
        let matches = |pattern: &str| {
            let mut pairs = pattern.bytes().zip(name.bytes());
            pattern.len() == name.len()
                && pairs.all(|(wanted, own)| wanted == b'?' || wanted == own)
        };
        let (positive, negative) = filter.split_once('-').unwrap_or((filter, ""));
        positive.split(':').any(matches) && !negative.split(':').any(matches)
    }

    proptest! {
        #[test]
        fn a_filter_selects_its_test_and_none_that_can_be_told_apart(
            names in prop::collection::btree_set("A\\.[ab:*?-]{1,3}", 1..30),
        ) {
            let tests = tests_named(&names);
            for name in &names {
                let filter = filter_for(name, &tests);
                prop_assert!(selects(&filter, name) && !filter.contains('*'), "{}", filter);
                for other in names.iter().filter(|other| *other != name && selects(&filter, other)) {
                    let mut pairs = other.chars().zip(name.chars());
                    prop_assert!(pairs.all(|(its, own)| its == own || ":*?".contains(its)), "{}", other);
                }
            }
        }
    }

    #[test]
    fn a_line_in_doubt_is_a_name_unless_the_program_prints_it_anyway() {
        let text = b"Started as process 12.\nNum/unsigned int.  # TypeParam = unsigned\n  Wraps\n  is it null?\n  took 15 ms\n";
        let names = names_in_text(
            text,
            || Ok(b"Started as process 345.\n  took 9 ms\n".into()),
        );
        assert_eq!(
            names.unwrap(),
            ["Num/unsigned int.Wraps", "Num/unsigned int.is it null?"]
        );
        let names = names_in_text(b"A.\n  b\n", || unreachable!("no line is in doubt"));
        assert_eq!(names.unwrap(), ["A.b"]);
    }

    #[test]
    fn names_in_json_are_decoded_unless_it_is_damaged() {
        let listing = r#"{"testsuites": [{"name": "A", "testsuite": [{"name": "\u00C3\u00A9"}, {"name": "ö"}]}]}"#;
        assert_eq!(names_in_json(listing.as_bytes()).unwrap(), ["A.é", "A.ö"]);
        assert_eq!(names_in_json(&listing.as_bytes()[..30]), None);
    }
}
