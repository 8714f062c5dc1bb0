//! Test expectations: which tests are skipped, slow or known to fail (V8 9.2
//! `tools/testrunner/local/statusfile.py`).
//!
//! The primary source is a suite's status file, a Python literal that lists `[condition, {rule:
//! outcomes}]` sections. [`condition`] evaluates the conditions against the run's [`ConditionVariables`],
//! [`file`](mod@file) holds the merged rules, and [`outcomes`] defines the keywords that a rule can
//! set.
//!
//! Files passed to `--expectations` may also be in other formats ([`table`], [`plain`], [`jsc`],
//! [`deno`], [`skips`]). All of them are converted to [`entries`], which may carry
//! [`ExpectTableSettings`], and [`layers`] applies them on top of the suite's status file.

use std::path::Path;

use flotilla_messages::text_file::NO_BREAK_SPACE;

use crate::common::error::OpenError;
use crate::syntax::python::SourceProblem;

pub mod condition;
mod conflicts;
pub mod deno;
pub mod entries;
pub mod file;
pub mod jsc;
pub mod jsc_config;
pub mod layers;
pub mod outcomes;
pub mod plain;
mod reader;
pub mod skips;
pub mod subtests;
pub mod table;
pub mod update;

pub use condition::{ConditionValue, ConditionVariables};
pub use entries::{ExpectationEntry, ExpectationQuery, ExpectationsFile, TestNamingStyle};
pub use file::{MergedRule, RawStatusRule, StatusFile};
pub use layers::{AppliedRule, SuiteExpectations};
pub use outcomes::{KeywordVocabulary, Outcomes};
pub use plain::check_test_list;
pub use reader::StatusFileContext;
pub use skips::line_finder;
pub use table::ExpectTableSettings;

/// The format of an expectations file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FileFormat {
    /// A V8 status file.
    Status,
    /// `[[expect]]` tables.
    Table,
    /// A plain list.
    Plain,
    /// The format of JavaScriptCore's test262 runner.
    Jsc,
    /// Deno's list of Node.js tests.
    Deno,
    /// QuickJS's `test262.conf`.
    QuickJsSkips,
    /// JavaScriptCore's `config.yaml`.
    JscSkips,
    /// Boa's `test262_config.toml`.
    BoaSkips,
    /// Hermes' `skiplist.json`.
    HermesSkips,
}

/// Detects a file's format from a line that is unique to one format, else from its extension, else
/// from its first significant line.
fn detect_format(path: &Path, text: &str) -> FileFormat {
    for line in text.lines().map(str::trim_end) {
        match line {
            "[features]" | "[exclude]" => return FileFormat::QuickJsSkips,
            "skip:" | "flags:" => return FileFormat::JscSkips,
            "[ignored]" => return FileFormat::BoaSkips,
            _ if line.contains("skip_list\":") => return FileFormat::HermesSkips,
            _ => {}
        }
    }
    match path.extension().and_then(|extension| extension.to_str()) {
        Some("status") => return FileFormat::Status,
        Some("toml") => return FileFormat::Table,
        Some("txt" | "list") => return FileFormat::Plain,
        Some("yaml" | "yml") => return FileFormat::Jsc,
        Some("jsonc") => return FileFormat::Deno,
        _ => {}
    }
    let mut lines = text
        .lines()
        .map(str::trim)
        .filter(|line| !(line.is_empty() || line.starts_with('#')));
    match lines.next() {
        Some(line) if line == "{" || line.starts_with("{\"") => FileFormat::Deno,
        Some("---") => FileFormat::Jsc,
        Some(line) if line.starts_with("[[expect") => FileFormat::Table,
        Some(line) if line == "[" || line.starts_with("[[") || line.starts_with("[ALWAYS") => {
            FileFormat::Status
        }
        _ => FileFormat::Plain,
    }
}

/// Returns whether a file with this name can be a plain list that `--write-expectations` maintains.
pub fn may_be_plain_list(path: &Path) -> bool {
    detect_format(path, "") == FileFormat::Plain && !path.ends_with(QUICKJS_ERRORS)
}

/// Returns the full names of the tests that an expectations file selects to run. Only Deno's format
/// selects tests. An invalid file selects none, and [`read_user_file`] reports the error.
pub(crate) fn selected_tests(path: &Path, text: &str) -> Vec<String> {
    if detect_format(path, text) != FileFormat::Deno {
        return Vec::new();
    }
    let entries = deno::read(path, text).map_or_default(|file| file.entries);
    let selected = entries
        .into_iter()
        .filter(|entry| !entry.outcomes.has(Outcomes::SKIP));
    selected.map(|entry| entry.text).collect()
}

/// The default name of a project's list of known failures.
pub const KNOWN_FAILURES: &str = "known-failures.txt";
/// QuickJS's list of failing tests. It is parsed as a plain list, but QuickJS's upstream runner
/// maintains it.
pub const QUICKJS_ERRORS: &str = "test262_errors.txt";

/// The option through which a file was specified.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ExpectationFileRole {
    /// `--expectations`
    Expectations,
    /// `--skip-list`
    Skips,
}

/// Parses an expectations file or skip list. If the file is named after a suite, as in
/// `SUITE.status` or `SUITE.expect.toml`, its test names are relative to that suite. In any other
/// file, names start with the suite.
///
/// # Errors
/// A syntax error or invalid content, with its position.
pub(crate) fn read_user_file(
    path: &Path,
    text: &str,
    suites: &[&str],
    file_context: StatusFileContext<'_>,
    purpose: ExpectationFileRole,
) -> Result<ExpectationsFile, OpenError> {
    let name = path
        .file_name()
        .and_then(|name| name.to_str())
        .unwrap_or_default();
    let of_suite = [".status", ".expect.toml"]
        .iter()
        .find_map(|end| name.strip_suffix(end));
    let naming = match of_suite.filter(|suite| suites.contains(suite)) {
        Some(suite) => TestNamingStyle::Within(suite.into()),
        None => TestNamingStyle::Across,
    };
    let format = detect_format(path, text);
    let yaml =
        matches!(format, FileFormat::Jsc | FileFormat::JscSkips).then(|| with_plain_spaces(text));
    let text = yaml.as_deref().unwrap_or(text);
    let located = |problem: SourceProblem| problem.located(path, text);
    let file = match format {
        FileFormat::Jsc | FileFormat::Deno | FileFormat::Status | FileFormat::Table
            if purpose == ExpectationFileRole::Skips =>
        {
            Err(located(SourceProblem::new(
                0,
                "this file is not a skip list",
            )))
        }
        FileFormat::Plain if purpose == ExpectationFileRole::Skips => {
            plain::read_skips(path, text, naming)
        }
        FileFormat::Status => StatusFile::read(path, text, file_context)
            .map(|file| ExpectationsFile::from_status(&file, naming)),
        FileFormat::Table => table::read(path, text, naming, file_context, &table::no_setup),
        FileFormat::Plain => {
            plain::read(path, text, naming, file_context.all_variants).map(|mut file| {
                file.resolve_variants(file_context.selected);
                ExpectationsFile {
                    plain: name != QUICKJS_ERRORS,
                    is_imported: name == QUICKJS_ERRORS,
                    ..file
                }
            })
        }
        FileFormat::Deno => deno::read(path, text),
        FileFormat::Jsc => jsc::read(path, text, naming).map(|file| ExpectationsFile {
            is_imported: true,
            ..file
        }),
        FileFormat::QuickJsSkips => Ok(skips::quickjs(path, text)),
        FileFormat::JscSkips => jsc_config::read(path, text).map_err(located),
        FileFormat::BoaSkips => skips::boa(path, text).map_err(located),
        FileFormat::HermesSkips => skips::hermes(path, text).map_err(located),
    };
    // Some formats are only guessed from the extension or the first line. For those, a parse error
    // may mean that the guess was wrong, so it is reported as an unsupported format.
    let is_certain = match format {
        FileFormat::Plain | FileFormat::Deno | FileFormat::Jsc => false,
        FileFormat::Table => text.contains("[[expect"),
        _ => true,
    };
    file.map_err(if is_certain {
        OpenError::Syntax
    } else {
        OpenError::Format
    })
}

/// Replaces the no-break spaces before the first quote of each line. YAML would take them for part of a key.
fn with_plain_spaces(yaml: &str) -> String {
    let plain = |line: &str| {
        let (start, rest) = line.split_at(line.find(['"', '\'']).unwrap_or(line.len()));
        start.replace(NO_BREAK_SPACE, " ") + rest
    };
    yaml.split_inclusive('\n').map(plain).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_files_name_or_beginning_says_its_form() {
        let format = |name: &str, text: &str| detect_format(Path::new(name), text);
        assert_eq!(format("a.status", "x"), FileFormat::Status);
        assert_eq!(format("a.toml", "[\n"), FileFormat::Table);
        assert_eq!(format("a.txt", "[a]*"), FileFormat::Plain);
        assert_eq!(format("known", "# c\n\n[\n[ALWAYS, {"), FileFormat::Status);
        assert_eq!(format("known", "[[ALWAYS, {}]]"), FileFormat::Status);
        assert_eq!(format("known", "# c\n[[expect]]\n"), FileFormat::Table);
        assert_eq!(format("known", "[ab]*/x FAIL"), FileFormat::Plain);
        assert_eq!(format("expectations.yaml", "# c\n---\n"), FileFormat::Jsc);
        assert_eq!(format("known", "# c\n---\n"), FileFormat::Jsc);
        assert_eq!(format("known", ""), FileFormat::Plain);
    }

    #[test]
    fn unknown_names_in_a_given_status_file_are_reported() {
        let mut variables = ConditionVariables::default();
        variables.allow_unknown();
        let file_context = StatusFileContext {
            variables: &variables,
            all_variants: &["default"],
            selected: &["default"],
            vocabulary: KeywordVocabulary::Modern,
            keywords: None,
        };
        let file = read_user_file(
            Path::new("s.status"),
            "[\n['brand_new', {'a': [FAIL]}],\n]",
            &["s"],
            file_context,
            ExpectationFileRole::Expectations,
        )
        .unwrap();
        let [warning] = file.warnings.as_slice() else {
            panic!("{:?}", file.warnings)
        };
        assert!(
            warning.starts_with("s.status:2: ")
                && warning.ends_with("ignored in a file for --expectations"),
            "{warning}"
        );
    }

    #[test]
    fn a_file_called_like_a_suite_is_about_it_alone() {
        let variables = ConditionVariables::default();
        let file_context = StatusFileContext {
            variables: &variables,
            all_variants: &["default"],
            selected: &["default"],
            vocabulary: KeywordVocabulary::Modern,
            keywords: None,
        };
        let naming = |name: &str, text: &str| {
            read_user_file(
                Path::new(name),
                text,
                &["s", "t"],
                file_context,
                ExpectationFileRole::Expectations,
            )
            .unwrap()
            .naming
        };
        assert_eq!(
            naming("x/s.status", "[]"),
            TestNamingStyle::Within("s".into())
        );
        assert_eq!(
            naming("x/s.expect.toml", ""),
            TestNamingStyle::Within("s".into())
        );
        assert_eq!(naming("x/u.status", "[]"), TestNamingStyle::Across);
        assert_eq!(naming("x/s.txt", ""), TestNamingStyle::Across);
    }
}
