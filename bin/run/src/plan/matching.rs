//! Checks that TESTS name tests, and words the error if they do not.

use std::path::Path;

use flotilla_messages::System;
use flotilla_suites::{EngineError, OpenError, Products};

use super::error::PlanError;
use super::names::PrintedNames;
use crate::request::{Request, Selection, SelectionSnapshot, Subject};
use crate::tree::engines::NoGoogleTest;
use crate::tree::left_out::{self, Lacking};

/// Fails if one of TESTS or of `--exclude` names no test, or nothing is left to run.
pub(super) fn check(
    products: &Products,
    names: &mut PrintedNames,
    lacking: &[Lacking],
    request: &Request,
) -> Result<(), PlanError> {
    let mut unmatched = products.unmatched();
    names.retain_unmatched(&mut unmatched, |entry| &entry.selector);
    let mut lines = Vec::new();
    for entry in &unmatched {
        lines.push(left_out::no_test(entry));
    }
    let (not_excluded, idle) = products.idle_exclusions();
    for entry in &not_excluded {
        lines.push(format!("--exclude: {}", left_out::no_test(entry)));
    }
    if !lines.is_empty() {
        lines.extend(lacking.iter().map(|data| data.line.clone()));
        return Err(PlanError::UnknownTests {
            message: lines.join("\nrunner: "),
            names: unmatched.into_iter().map(|entry| entry.selector).collect(),
        });
    }

    if request.outputs.introduces_tests() {
        for text in idle {
            notice!(
                "runner: warning: --exclude '{text}' has no effect: none of its tests is selected"
            );
        }
    }
    let without_variant = names.resolve(products);
    products.check_any_left(&|id| names.allow_id(products, id))?;
    match without_variant {
        Some(name) => Err(PlanError::NoSuchVariant(name)),
        None => Ok(()),
    }
}

/// Explains an error by what the tree does not know: the subcommands, and `--shell` and TESTS as they were typed.
pub(super) fn explained(error: PlanError, request: &Request) -> PlanError {
    let Request {
        subject, selection, ..
    } = request;
    if !error.unknown_names().is_empty()
        && let Some(program) = NoGoogleTest::among(&selection.tests)
    {
        return program.into();
    }
    match error {
        PlanError::Open(OpenError::UnknownSuite { name, .. })
            if selection.subcommands.contains(&name) =>
        {
            PlanError::LateSubcommand(name)
        }
        PlanError::Engine(EngineError::Unusable { path, suites, .. })
            if is_unfound_name(&path, subject) =>
        {
            PlanError::Engine(EngineError::Unusable {
                path: subject.shell_name.clone().unwrap_or_default().into(),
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

/// Returns advice for TESTS of which `unknown` select nothing, if they look like a common mistake.
fn help_for_unknown(unknown: &[String], selection: &Selection) -> Option<String> {
    let word = unknown.first()?;
    if !selection.may_be_part || !word.chars().all(char::is_alphanumeric) {
        return None;
    }
    match &selection.tests[..] {
        [first, ..]
            if ["report", "replay", "merge", "export", "import"].contains(&first.as_str()) =>
        {
            Some(format!("did you mean 'runner runs {first}'?"))
        }
        [_, _, ..] => Some(format!(
            "only a single word selects by a part of the name; write '*{word}*'"
        )),
        _ => None,
    }
}

/// Whether `engine` stands for a name of `--shell` that PATH does not have.
fn is_unfound_name(engine: &Path, subject: &Subject) -> bool {
    let (Some(_), Some(shell)) = (&subject.shell_name, &subject.builds.shell) else {
        return false;
    };
    System::HOST.program(Path::new(shell)) == engine && !engine.exists()
}

/// Adds the lines of the list of tests that have the names which do not exist.
pub(super) fn with_places(error: PlanError, snapshot: &SelectionSnapshot) -> PlanError {
    let Some(list) = &snapshot.list else {
        return error;
    };
    let places = list.places(error.unknown_names());
    if places.is_empty() {
        return error;
    }
    PlanError::InList {
        source: Box::new(error),
        places,
    }
}
