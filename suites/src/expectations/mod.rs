//! What a tree and its users expect of tests (V8 9.2 `tools/testrunner/local/statusfile.py`).
//!
//! A status file is one Python literal: a list of `[condition, {rule: outcomes}]`. [`condition`]
//! evaluates the conditions over the [`Variables`] of a run, [`file`](mod@file) has the joined
//! rules, and [`outcomes`] has the words of a rule. Until 2012, status files had a line-based
//! syntax of their own ([`lines`]).
//!
//! Files given with `--expectations` may have other formats too ([`table`], [`plain`], [`jsc`],
//! [`deno`], [`skips`]). All of them become [`entries`], which may also have [`TestSettings`]; [`layers`] puts
//! them on top of a suite's own status file.

use std::path::Path;

use crate::kit::error::OpenError;
use crate::syntax::python::Problem;

pub mod condition;
pub mod deno;
pub mod entries;
pub mod file;
pub mod jsc;
pub mod jsc_config;
pub mod layers;
pub mod lines;
pub mod outcomes;
pub mod plain;
mod reader;
pub mod skips;
pub mod subtests;
pub mod table;

pub use condition::{ConditionValue, Variables};
pub use entries::{Entry, EntryFile, Naming, Subject};
pub use file::{Rule, SourceRule, StatusFile};
pub use layers::{AppliedRule, Expectations};
pub use outcomes::{Outcomes, Vocabulary};
pub use reader::{Reading, Syntax};
pub use table::TestSettings;

/// The format of an expectations file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Form {
    /// A V8 status file.
    Status,
    /// `[[expect]]` tables.
    Table,
    /// A plain list.
    Plain,
    /// The format of JavaScriptCore's test262 runner.
    Jsc,
    /// Deno's list of Node's tests.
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

/// Returns a file's format, by a line that only one format has, by its extension, or by its first significant line.
fn form(path: &Path, text: &str) -> Form {
    for line in text.lines().map(str::trim_end) {
        match line {
            "[features]" | "[exclude]" => return Form::QuickJsSkips,
            "skip:" | "flags:" => return Form::JscSkips,
            "[ignored]" => return Form::BoaSkips,
            _ if line.contains("skip_list\":") => return Form::HermesSkips,
            _ => {}
        }
    }
    match path.extension().and_then(|extension| extension.to_str()) {
        Some("status") => return Form::Status,
        Some("toml") => return Form::Table,
        Some("txt" | "list") => return Form::Plain,
        Some("yaml" | "yml") => return Form::Jsc,
        Some("jsonc") => return Form::Deno,
        _ => {}
    }
    let mut lines = text
        .lines()
        .map(str::trim)
        .filter(|line| !(line.is_empty() || line.starts_with('#')));
    match lines.next() {
        Some(line) if line == "{" || line.starts_with("{\"") => Form::Deno,
        Some("---") => Form::Jsc,
        Some(line) if line.starts_with("[[expect") => Form::Table,
        Some(line) if line == "[" || line.starts_with("[[") || line.starts_with("[ALWAYS") => {
            Form::Status
        }
        _ => Form::Plain,
    }
}

/// Returns whether a plain list with this name would be read as one.
pub fn may_be_plain_list(path: &Path) -> bool {
    form(path, "") == Form::Plain
}

/// The name of a project's own list of known failures, unless it has chosen another.
pub const KNOWN_FAILURES: &str = "known-failures.txt";
/// The file in which QuickJS lists the tests that fail. It reads as a plain list, but belongs to QuickJS' own runner.
pub const QUICKJS_ERRORS: &str = "test262_errors.txt";

/// What a given file is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// `--expectations`
    Expectations,
    /// `--skip-list`
    Skips,
}

/// Reads a file of expectations or skips. If the file is named after a suite, as in `SUITE.status` or `SUITE.expect.toml`, it
/// contains names within that suite, like the suites' own files. In any other file, names begin with the suite.
///
/// # Errors
/// A syntax error or invalid content, with its position.
pub(crate) fn read_given(
    path: &Path,
    text: &str,
    suites: &[&str],
    reading: Reading<'_>,
    purpose: Purpose,
) -> Result<EntryFile, OpenError> {
    // Some editors begin a file with a mark of its encoding.
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    let name = path
        .file_name()
        .and_then(|name| name.to_str())
        .unwrap_or_default();
    let of_suite = [".status", ".expect.toml"]
        .iter()
        .find_map(|end| name.strip_suffix(end));
    let naming = match of_suite.filter(|suite| suites.contains(suite)) {
        Some(suite) => Naming::Within(suite.into()),
        None => Naming::Across,
    };
    let located = |problem: Problem| problem.located(path, text);
    let form = form(path, text);
    let file = match form {
        Form::Jsc | Form::Deno | Form::Status | Form::Table if purpose == Purpose::Skips => {
            Err(located(Problem::new(0, "this is no list of tests to skip")))
        }
        Form::Plain if purpose == Purpose::Skips => plain::read_skips(path, text, naming),
        Form::Status => {
            StatusFile::read(path, text, reading).map(|file| EntryFile::from_status(&file, naming))
        }
        Form::Table => table::read(path, text, naming, reading, &table::no_setup),
        Form::Plain => plain::read(path, text, naming).map(|mut file| {
            file.find_variants(reading.selected);
            EntryFile {
                plain: true,
                is_imported: name == QUICKJS_ERRORS,
                ..file
            }
        }),
        Form::Deno => deno::read(path, text),
        Form::Jsc => jsc::read(path, text, naming).map(|file| EntryFile {
            is_imported: true,
            ..file
        }),
        Form::QuickJsSkips => Ok(skips::quickjs(path, text)),
        Form::JscSkips => jsc_config::read(path, text).map_err(located),
        Form::BoaSkips => skips::boa(path, text).map_err(located),
        Form::HermesSkips => skips::hermes(path, text).map_err(located),
    };
    // The other forms are guesses: any file with such an extension or such a first line is taken for one.
    let is_certain = match form {
        Form::Plain | Form::Deno | Form::Jsc => false,
        Form::Table => text.contains("[[expect"),
        _ => true,
    };
    file.map_err(if is_certain {
        OpenError::Syntax
    } else {
        OpenError::Format
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_files_name_or_beginning_says_its_form() {
        let form = |name: &str, text: &str| form(Path::new(name), text);
        assert_eq!(form("a.status", "x"), Form::Status);
        assert_eq!(form("a.toml", "[\n"), Form::Table);
        assert_eq!(form("a.txt", "[a]*"), Form::Plain);
        assert_eq!(form("known", "# c\n\n[\n[ALWAYS, {"), Form::Status);
        assert_eq!(form("known", "[[ALWAYS, {}]]"), Form::Status);
        assert_eq!(form("known", "# c\n[[expect]]\n"), Form::Table);
        assert_eq!(form("known", "[ab]*/x FAIL"), Form::Plain);
        assert_eq!(form("expectations.yaml", "# c\n---\n"), Form::Jsc);
        assert_eq!(form("known", "# c\n---\n"), Form::Jsc);
        assert_eq!(form("known", ""), Form::Plain);
    }

    #[test]
    fn unknown_names_in_a_given_status_file_are_reported() {
        let mut variables = Variables::default();
        variables.allow_unknown();
        let reading = Reading {
            variables: &variables,
            all_variants: &["default"],
            selected: &["default"],
            vocabulary: Vocabulary::Modern,
            syntax: Syntax::Python,
            keywords: None,
        };
        let file = read_given(
            Path::new("s.status"),
            "[\n['brand_new', {'a': [FAIL]}],\n]",
            &["s"],
            reading,
            Purpose::Expectations,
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
        let variables = Variables::default();
        let reading = Reading {
            variables: &variables,
            all_variants: &["default"],
            selected: &["default"],
            vocabulary: Vocabulary::Modern,
            syntax: Syntax::Python,
            keywords: None,
        };
        let naming = |name: &str, text: &str| {
            read_given(
                Path::new(name),
                text,
                &["s", "t"],
                reading,
                Purpose::Expectations,
            )
            .unwrap()
            .naming
        };
        assert_eq!(naming("x/s.status", "[]"), Naming::Within("s".into()));
        assert_eq!(naming("x/s.expect.toml", ""), Naming::Within("s".into()));
        assert_eq!(naming("x/u.status", "[]"), Naming::Across);
        assert_eq!(naming("x/s.txt", ""), Naming::Across);
    }
}
