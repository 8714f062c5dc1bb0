//! Everything besides the engine that affects a test's outcome: two runs with the same content and engine should agree.

use serde::Serialize;

use crate::case::{Arg, Program, TestCase};
use crate::inputs::Digest;
use crate::judge::Judge;
use crate::outcome::Outcome;
use crate::recipe::{Part, Recipe};

/// The content of a test: its command, its expectation, and the files that it names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TestContent {
    /// The digest of everything but the files, without the run's seed: a test that depends on the seed is flaky.
    pub digest: Digest,
    /// The files, relative to the root, in a fixed order. Other files that the test reads are not known.
    pub files: Vec<String>,
}

/// The parts of a case that can change its outcome.
#[derive(Serialize)]
struct Deciding<'a> {
    prefix: &'a [String],
    args: Vec<Arg>,
    recipe: Option<&'a Recipe>,
    env: Vec<(&'a String, &'a String)>,
    unset_env: &'a [String],
    timeout: std::time::Duration,
    judge: &'a Judge,
    expected: &'a [Outcome],
}

impl TestContent {
    /// The content of a test.
    pub fn of(case: &TestCase) -> Self {
        let seed = case.random_seed.map(|seed| seed.to_string());
        let seedless = |arg: &Arg| match (arg, &seed) {
            (Arg::Text(text), Some(seed)) => match text.strip_suffix(seed.as_str()) {
                Some(option) if option.is_empty() || option.ends_with('=') => {
                    Arg::Text(option.to_owned())
                }
                _ => arg.clone(),
            },
            _ => arg.clone(),
        };
        let deciding = Deciding {
            prefix: &case.prefix,
            args: case.args.iter().map(seedless).collect(),
            recipe: case.recipe.as_deref(),
            env: case.env.iter().collect(),
            unset_env: &case.unset_env,
            timeout: case.timeout,
            judge: &case.judge,
            expected: &case.expectation.outcomes,
        };
        // Cases are sent to peers, so that they always have a CBOR form.
        let bytes = serde_cbor::to_vec(&deciding).unwrap_or_default();
        Self {
            digest: Digest::of(&bytes),
            files: own_files(case).cloned().collect(),
        }
    }
}

/// All files below the root that a case names: those of its content, its program, and those of its setup command.
pub fn named_files(case: &TestCase) -> impl Iterator<Item = &String> {
    let setup = case.setup.as_deref();
    let programs = setup
        .map(|setup| &setup.program)
        .into_iter()
        .chain([&case.program]);
    let shells = programs.filter_map(|program| match program {
        Program::Shell(shell) => Some(shell),
        Program::Builtin => None,
    });
    own_files(case).chain(
        shells
            .chain(setup.into_iter().flat_map(|setup| &setup.args))
            .filter_map(path_of),
    )
}

fn own_files(case: &TestCase) -> impl Iterator<Item = &String> {
    let of_recipe = case.recipe.iter().flat_map(|recipe| {
        let parts = recipe.all_parts().filter_map(|part| match part {
            Part::File(path) | Part::QuotedFile(path) => Some(path),
            Part::Text(_) | Part::QuotedPath(_) => None,
        });
        parts.chain(&recipe.beside)
    });
    case.args
        .iter()
        .chain(&case.expected_file)
        .filter_map(path_of)
        .chain(of_recipe)
}

fn path_of(arg: &Arg) -> Option<&String> {
    match arg {
        Arg::Path(path) | Arg::Embedded { path, .. } => Some(path),
        Arg::Text(_) | Arg::Compiled | Arg::Harness => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn case(seed: i64) -> TestCase {
        TestCase {
            args: vec![
                Arg::Text(format!("--random-seed={seed}")),
                Arg::Text(seed.to_string()),
                Arg::Path("test/a.js".into()),
            ],
            expected_file: Some(Arg::Path("test/a.out".into())),
            random_seed: Some(seed),
            ..TestCase::for_tests("a")
        }
    }

    #[test]
    fn the_seed_is_no_part_of_the_content_but_flags_and_expectations_are() {
        let content = TestContent::of(&case(7));
        assert_eq!(content, TestContent::of(&case(1234)));
        assert_eq!(content.files, ["test/a.js", "test/a.out"]);
        let mut other = case(7);
        other.args.push(Arg::Text("--jitless".into()));
        assert_ne!(content.digest, TestContent::of(&other).digest);
        let mut other = case(7);
        other.expectation.outcomes = vec![Outcome::Fail];
        assert_ne!(content.digest, TestContent::of(&other).digest);
        other.expectation = case(7).expectation;
        other.expectation.reason = Some("a comment".into());
        assert_eq!(content, TestContent::of(&other));
    }
}
