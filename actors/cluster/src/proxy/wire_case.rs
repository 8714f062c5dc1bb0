//! Test cases as they are sent to a peer.

use std::path::Path;

use flotilla_messages::packet::Elsewhere;
use flotilla_messages::{Arg, Checks, Judge, Part, Patterns, Program, TestCase, TestName};

/// Converts a case to the form that is sent: the path of an engine outside the root becomes its place in the tree.
pub(super) fn relocate(case: &mut TestCase, elsewhere: &[Elsewhere]) {
    let of_setup = case.setup.as_deref_mut().map(|setup| &mut setup.program);
    relocate_programs([&mut case.program].into_iter().chain(of_setup), elsewhere);
}

/// The same for programs alone.
pub(super) fn relocate_programs<'a>(
    programs: impl Iterator<Item = &'a mut Program>,
    elsewhere: &[Elsewhere],
) {
    for program in programs {
        let Program::Shell(Arg::Text(path)) = program else {
            continue;
        };
        let placed = elsewhere.iter().find_map(|Elsewhere { place, path: dir }| {
            let below = Path::new(path).strip_prefix(dir).ok()?;
            Some(Path::new(place).join(below).to_string_lossy().into_owned())
        });
        if let Some(placed) = placed {
            *program = Program::Shell(Arg::Path(placed));
        }
    }
}

/// Returns the approximate size of a case on the wire, in bytes: its texts and what encodes them.
pub(super) fn size(case: &TestCase) -> usize {
    /// The names of a case's fields, and all fields of fixed size.
    const FIXED: usize = 500;
    /// The overhead of one text.
    const AROUND: usize = 24;
    let arg = |arg: &Arg| match arg {
        Arg::Text(text) | Arg::Path(text) => text.len(),
        Arg::Embedded {
            before,
            path,
            after,
        } => before.len() + path.len() + after.len(),
        Arg::Compiled | Arg::Harness => 0,
    };
    let program = |program: &Program| match program {
        Program::Shell(shell) => arg(shell),
        Program::Builtin => 0,
    };
    let setup = case.setup.as_deref().map_or(0, |setup| {
        let env = setup
            .env
            .iter()
            .map(|(name, value)| name.len() + value.len());
        let texts = setup
            .args
            .iter()
            .map(arg)
            .chain(env)
            .chain(setup.unset_env.iter().map(String::len));
        FIXED + program(&setup.program) + texts.map(|text| text + AROUND).sum::<usize>()
    });
    let TestName {
        suite,
        name,
        variant,
        detail,
    } = &case.name;
    let names = [suite, name, variant, &case.id]
        .into_iter()
        .chain(detail)
        .chain(&case.group)
        .chain(&case.expectation.reason);
    let texts = names
        .chain(&case.variant_flags)
        .chain(&case.prefix)
        .chain(&case.unset_env)
        .map(String::len);
    let patterns = match &case.judge {
        Judge::Checks(Checks {
            stdout,
            stderr,
            skip,
            ..
        }) => {
            let of = |patterns: &Patterns| {
                patterns
                    .required
                    .iter()
                    .chain(&patterns.forbidden)
                    .map(String::len)
                    .collect::<Vec<_>>()
            };
            let of_skip = skip
                .stdout
                .iter()
                .chain(&skip.stderr)
                .map(String::len)
                .collect();
            [of(stdout), of(stderr), of_skip].concat()
        }
        _ => Vec::new(),
    };
    let env = case
        .env
        .iter()
        .map(|(name, value)| name.len() + value.len());
    let process = case.process.as_deref();
    let supplied = process
        .iter()
        .flat_map(|process| &process.supplied)
        .map(|(name, _)| name.len());
    let input = process.and_then(|process| process.input());
    let args = case
        .all_args()
        .chain(&case.expected_file)
        .chain(input)
        .map(arg)
        .chain(supplied);
    let part = |part: &Part| match part {
        Part::Text(text) | Part::File(text) | Part::QuotedFile(text) | Part::QuotedPath(text) => {
            text.len()
        }
    };
    let recipe = case.all_recipes().flat_map(|recipe| {
        recipe
            .all_parts()
            .map(part)
            .chain(recipe.beside.iter().map(String::len))
    });
    FIXED
        + program(&case.program)
        + setup
        + process.map_or(0, |_| FIXED)
        + case.warm.as_ref().map_or(0, |_| FIXED)
        + args
            .chain(texts)
            .chain(patterns)
            .chain(recipe)
            .chain(env)
            .map(|text| text + AROUND)
            .sum::<usize>()
}
