//! Checks that the TESTS arguments match tests, and builds a helpful error if they do not.

use std::path::Path;

use flotilla_messages::OperatingSystem;
use flotilla_messages::suggestion::nearest;
use flotilla_options::{Origin, key};
use flotilla_suites::{BuildMatrix, EngineError, MissingSuiteData, OpenError};

use super::error::PlanError;
use super::names::VariantSelectors;
use crate::request::{
    BuildOptions, ConfiguredTests, RunRequest, SelectionSnapshot, TestSelection, names_any,
};
use crate::tree::engines::NotGoogleTestError;
use crate::tree::omitted;

/// Resolves the variants in `names` against the listed tests.
///
/// Fails if a TESTS or `--exclude` argument matches no test, or if nothing is left to run.
pub(super) fn resolve_and_check(
    build_matrix: &BuildMatrix,
    names: &mut VariantSelectors,
    without_data: &[MissingSuiteData],
    request: &RunRequest,
) -> Result<(), PlanError> {
    let mut unmatched = build_matrix.unmatched();
    names.retain_unmatched(&mut unmatched, |entry| &entry.selector);
    for entry in unmatched.extract_if(.., |entry| entry.is_optional) {
        if request.outputs.prints_header() {
            request.warn(format!(
                "{} is ignored: this checkout has no such tests",
                entry.selector
            ));
        }
    }
    build_matrix.add_suggestions(&mut unmatched);
    let mut lines = Vec::new();
    for entry in &unmatched {
        lines.push(omitted::no_match_message(entry));
    }
    let ineffective = build_matrix.ineffective_exclusions();
    for entry in &ineffective.unmatched {
        let is_configured = request.selection.options.exclude.contains(&entry.selector);
        let source = if is_configured {
            "the setting `exclude`"
        } else {
            "--exclude"
        };
        lines.push(format!("{source}: {}", omitted::no_match_message(entry)));
    }
    if !lines.is_empty() {
        lines.extend(without_data.iter().map(|data| data.line.clone()));
        return Err(PlanError::UnknownTests {
            message: lines.join("\nrunner: "),
            names: unmatched.into_iter().map(|entry| entry.selector).collect(),
        });
    }

    if request.outputs.prints_header() {
        for text in ineffective.unselected {
            request.warn(format!(
                "--exclude '{text}' has no effect: none of its tests is selected"
            ));
        }
    }
    let name_with_unknown_variant = names.resolve(build_matrix);
    build_matrix.check_any_left(&|id| names.allow_id(build_matrix, id))?;
    match name_with_unknown_variant {
        Some(name) => Err(PlanError::NoSuchVariant(name)),
        None => Ok(()),
    }
}

/// Improves an error with context that the tree does not have: the subcommands, and `--shell` and
/// TESTS as the user typed them.
pub(super) fn explained(error: PlanError, request: &RunRequest) -> PlanError {
    let RunRequest {
        test_target,
        selection,
        ..
    } = request;
    if !error.unknown_names().is_empty()
        && let Some(program) = NotGoogleTestError::among(&selection.tests)
    {
        return program.into();
    }
    if let Some(OpenError::ListConflict(conflict)) = error.open_error() {
        // The selection is left out, because the conflict may concern other tests.
        let help = format!(
            "to repair the list, run:\n    {} {}\n\
             help: if it is for a platform that you do not have, take either side instead, and replay that platform's log",
            request.run_command(&["--write-expectations"]),
            request.path_argument(&conflict.file)
        );
        return PlanError::WithHelp {
            source: Box::new(error),
            help,
        };
    }
    match error {
        PlanError::Open(OpenError::UnknownSuite { name, .. })
            if selection.subcommands.contains(&name.as_str()) =>
        {
            PlanError::LateSubcommand(name)
        }
        PlanError::Open(OpenError::UnknownSuite { ref name, .. })
            if test_target.root.join(name).is_dir() =>
        {
            PlanError::WithHelp {
                help: format!("if you meant a path in the directory {name}, no test has that file"),
                source: Box::new(error),
            }
        }
        PlanError::Engine(_)
            if test_target
                .builds
                .shell
                .as_ref()
                .is_some_and(|shell| shell.contains(" -")) =>
        {
            PlanError::WithHelp {
                source: Box::new(error),
                help: "--shell takes only the program; pass its arguments with --extra-flags"
                    .into(),
            }
        }
        PlanError::Engine(EngineError::Unusable { path, suites, .. })
            if let Some(name) = name_missing_from_path(&path, request) =>
        {
            PlanError::Engine(EngineError::Unusable {
                path: name.into(),
                reason: "was not found in PATH".into(),
                suites,
            })
        }
        other => match help_for_unknown(other.unknown_names(), selection) {
            Some(help) => PlanError::WithHelp {
                source: Box::new(other),
                help,
            },
            None => other,
        },
    }
}

/// Returns a hint if the `unknown` TESTS arguments, which select nothing, look like a common
/// mistake.
fn help_for_unknown(unknown: &[String], selection: &TestSelection) -> Option<String> {
    let word = unknown.first()?;
    if !selection.allows_substring || !word.chars().all(char::is_alphanumeric) {
        return None;
    }
    let similar = nearest(word, selection.subcommands.iter().copied()).or(selection
        .subcommands
        .iter()
        .copied()
        .find(|name| name.strip_prefix("--") == Some(word)));
    match &selection.tests[..] {
        [first, ..] if ["replay", "merge"].contains(&first.as_str()) => {
            Some(format!("did you mean 'runner runs {first}'?"))
        }
        [first, ..] if first == word && similar.is_some() => {
            similar.map(|name| format!("did you mean 'runner {name}'?"))
        }
        [_, _, ..] => Some(format!(
            "words only match parts of names if all arguments do; otherwise write '*{word}*'"
        )),
        _ => None,
    }
}

/// Returns the bare `--shell` name that `engine` comes from, if it was not found in PATH.
fn name_missing_from_path<'a>(engine: &Path, request: &'a RunRequest) -> Option<&'a str> {
    let shell = request.origins.values(key!(BuildOptions.shell)).last()?;
    let name = shell.value.as_str()?;
    let is_missing = shell.origin >= Origin::Environment
        && !name.contains(std::path::is_separator)
        && OperatingSystem::HOST.program(&request.test_target.engine()?) == engine
        && !engine.exists();
    is_missing.then_some(name)
}

/// Adds the lines of `--test-list`, or of the key `tests`, that contain the unknown names to the
/// error.
pub(super) fn with_source_lines(
    error: PlanError,
    selection: &TestSelection,
    snapshot: &SelectionSnapshot,
) -> PlanError {
    let list = snapshot.list.as_ref();
    let mut places = list.map_or_default(|list| list.lines_naming(error.unknown_names()));
    let is_unknown = names_any(error.unknown_names());
    for ConfiguredTests { word, location } in selection.configured_in_effect() {
        if is_unknown(word) {
            places.push(format!("{location}: `tests` has '{word}'"));
        }
    }
    drop(is_unknown);
    if places.is_empty() {
        return error;
    }
    PlanError::InList {
        source: Box::new(error),
        places,
    }
}
