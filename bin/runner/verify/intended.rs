//! The differences from the trees' own runners that docs/v8.md and docs/node.md list as intended.
//!
//! Each rule is as narrow as its line there, so that it hides no fault.

use flotilla_suites::{Options, Shell};
use serde_json::json;

use super::difference::{Conditions, OUTCOMES, TestDifference};
use crate::runner::environment::SANITIZER_OPTIONS;

/// Returns why the test with this full name is meant to differ in this way, if it is. `rule` is the rule from which
/// `runner` has the test's expectation, or nothing.
pub fn intention(
    difference: &TestDifference,
    name: &str,
    rule: &str,
    conditions: &Conditions<'_>,
    options: &Options,
) -> Option<&'static str> {
    const ROOT_STATUS: &str = "the rules of root.status apply to the suite message too";
    let is_root_rule = |text: &str| name.starts_with("message/") && text.contains("root.status");
    match difference {
        TestDifference::Repeated => Some("a test that is listed twice runs once"),
        TestDifference::OnlyOurs
            if name.contains("-http2-") && options.tests.iter().any(|it| it == "http2") =>
        {
            Some("http2 is a subsystem")
        }
        TestDifference::OnlyTheirs(reason) if is_root_rule(reason) => Some(ROOT_STATUS),
        TestDifference::Arguments { ours, theirs } => of_command(ours, theirs, options),
        TestDifference::Variable {
            name: variable,
            ours,
            theirs,
        } => match variable.as_str() {
            "NODE_TEST_DIR" => Some("runner always sets NODE_TEST_DIR"),
            "LC_ALL" if theirs.is_none() && !name.starts_with("intl/") => {
                Some("only intl tests lose LC_ALL")
            }
            variable if SANITIZER_OPTIONS.contains(&variable) => {
                let is_adapted =
                    words(ours.as_deref()?) == adapted(variable, theirs.as_deref()?, conditions);
                is_adapted.then_some(
                    "sanitizers get your options too, and only files that exist, by relative paths",
                )
            }
            _ => None,
        },
        TestDifference::Fact {
            name: fact,
            ours,
            theirs,
        } if fact == OUTCOMES => {
            if *theirs == json!([]) && *ours == json!(["PASS"]) {
                return Some("a test for which no outcome is expected must pass");
            }
            is_root_rule(rule).then_some(ROOT_STATUS)
        }
        _ => None,
    }
}

fn of_command(ours: &[String], theirs: &[String], options: &Options) -> Option<&'static str> {
    if let [_python, wrapper, rest @ ..] = theirs
        && wrapper.ends_with("/predictable_wrapper.py")
    {
        let same = (ours == rest)
            .then_some("runner repeats the tests of a predictable build without a wrapper");
        return same.or_else(|| of_command(ours, rest, options));
    }
    let mut different = ours
        .iter()
        .zip(theirs)
        .filter(|(ours, theirs)| ours != theirs);
    let (_, program) = different.next()?;
    let is_chosen = options.shell_dir.is_some()
        || matches!(options.shell, Shell::Path(_)) && program.ends_with("/d8");
    let is_only_one = ours.len() == theirs.len() && different.next().is_none();
    (is_chosen && is_only_one && !program.starts_with('-'))
        .then_some("--shell and --shell-dir choose the program")
}

/// Returns the options that `runner` would give a sanitizer to which V8's runner gives these.
fn adapted(variable: &str, theirs: &str, conditions: &Conditions<'_>) -> Vec<String> {
    let root = conditions.root;
    let mut adapted = words(&theirs.replace(&format!("={}/", root.display()), "="));
    adapted.retain(|word| match word.split_once('=') {
        Some(("external_symbolizer_path" | "suppressions", file)) => root.join(file).is_file(),
        _ => true,
    });
    adapted.extend(
        conditions
            .inherited
            .get(variable)
            .into_iter()
            .flat_map(|own| words(own)),
    );
    adapted
}

fn words(options: &str) -> Vec<String> {
    options
        .split([':', ' '])
        .filter(|word| !word.is_empty())
        .map(String::from)
        .collect()
}
