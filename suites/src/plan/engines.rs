//! Checks that the programs that tests run exist.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

use flotilla_messages::Program;

use crate::kind::TestKey;
use crate::kit::error::EngineError;
use crate::kit::options::Shell;
use crate::plan::suite::Suite;
use crate::v8::facts::RunFacts;

/// Returns the programs that at least one of the tests `used` runs, each with its suite. `used` yields the tests that
/// will run, as the index of their suite and their key.
pub fn used(
    suites: &[Suite],
    used: impl Iterator<Item = (u16, TestKey)>,
) -> Vec<(&Suite, &Program)> {
    let mut programs: Vec<(usize, &Suite, &Program, bool)> = Vec::new();
    for (index, suite) in suites.iter().enumerate() {
        programs.extend(
            suite
                .kind
                .programs()
                .into_iter()
                .map(|program| (index, suite, program, false)),
        );
    }
    let mut left: BTreeSet<usize> = (0..programs.len()).collect();
    for (index, key) in used {
        if left.is_empty() {
            break;
        }
        left.retain(|at| {
            let (of_suite, suite, program, is_used) = &mut programs[*at];
            *is_used = usize::from(index) == *of_suite && suite.kind.runs(key, program);
            !*is_used
        });
    }
    let found = programs.into_iter().filter(|(.., is_used)| *is_used);
    found
        .map(|(_, suite, program, _)| (suite, program))
        .collect()
}

/// Checks that each of these programs exists, and that it can be executed unless `--command-prefix` names the program
/// that is executed.
///
/// # Errors
/// The first program that fails the check.
pub fn check(run: &RunFacts, programs: &[(&Suite, &Program)]) -> Result<(), EngineError> {
    for (suite, program) in programs {
        let Program::Shell(shell) = program else {
            continue;
        };
        let path = PathBuf::from(shell.resolve(run.root()));
        // Without a build, a shell of the build has no directory.
        let reason = if path.components().count() < 2 && suite.kind.looks_in_path() {
            "was not found in PATH".into()
        } else if path.components().count() < 2 {
            "cannot be found: the tree has no build, and the built-in shell does not replace it"
                .into()
        } else {
            match fs::metadata(&path) {
                // The program is an argument of another program, which knows best how to use it.
                Ok(_) if !run.prefix.is_empty() => continue,
                Ok(found) if !found.is_file() => "is not a file".into(),
                Ok(found) if !is_executable(&found) => "is not executable".into(),
                Ok(_) => continue,
                Err(e) if e.kind() == std::io::ErrorKind::NotFound => {
                    format!("does not exist{}", run.build.how_to_make(&path, run.root()))
                }
                Err(e) => format!("cannot be used: {e}"),
            }
        };
        let needed = programs
            .iter()
            .filter(|(_, other)| other == program)
            .map(|(suite, _)| suite);
        let mut suites: Vec<String> = needed.map(|suite| suite.name.clone()).collect();
        suites.dedup();
        return Err(EngineError::Unusable {
            path,
            reason,
            suites,
        });
    }
    Ok(())
}

/// Returns an error if a tree with a runner of its own lacks a build, and no option names an engine in its place.
pub fn lacks_build(run: &RunFacts, programs: &[(&Suite, &Program)]) -> Option<EngineError> {
    let options = &run.options;
    let stands_in = options.shell == Shell::FromTree && options.shell_dir.is_none();
    // The tree's tests run on an engine other than its own only on request.
    let lacks = run.has_runner
        && run.build.dir.is_none()
        && stands_in
        && programs
            .iter()
            .any(|(_, program)| **program == Program::Builtin);
    lacks.then(|| EngineError::NoBuild {
        outdir: options.root.join(&options.outdir),
    })
}

#[cfg(unix)]
fn is_executable(file: &fs::Metadata) -> bool {
    use std::os::unix::fs::PermissionsExt;
    file.permissions().mode() & 0o111 != 0
}

#[cfg(not(unix))]
fn is_executable(_: &fs::Metadata) -> bool {
    true
}
