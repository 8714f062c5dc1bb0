//! Checks that the programs needed by the tests exist.

use std::fs;
use std::path::PathBuf;

use flotilla_messages::TestProgram;
use flotilla_os::files::has_execute_bit;

use super::tree::{SelectedSuite, TestTree};
use crate::common::error::EngineError;
use crate::interface::ProjectConfig;

impl TestTree {
    /// Checks that every shell needed by the selected tests exists and is executable. Walks the
    /// suites.
    ///
    /// # Errors
    /// Fails on the first unusable shell, or if there is no build and no other engine was selected.
    pub fn check_engines(&self) -> Result<(), EngineError> {
        let run = &self.run;
        let mut programs = Vec::new();
        for suite in &self.suites {
            programs.extend(suite.info.programs.iter().map(|program| (suite, program)));
        }
        // In a tree with an upstream runner, never fall back to another engine unless the user asks
        // for it.
        if run.rules.has_v8_runner
            && run.build.dir.is_none()
            && run.options.uses_tree_engine()
            && programs
                .iter()
                .any(|(_, program)| **program == TestProgram::Builtin)
        {
            return Err(EngineError::NoBuild {
                outdir: run.root().join(run.options.outdir()),
            });
        }
        programs.retain(|(suite, program)| self.is_program_needed(suite, program));
        check(run, &programs)
    }

    /// Whether a selected test that is not skipped runs `program`, one of the suite's
    /// [programs](crate::interface::SuiteInfo::programs).
    pub(super) fn is_program_needed(&self, suite: &SelectedSuite, program: &TestProgram) -> bool {
        self.tests().any(|test| {
            test.suite.name == suite.name
                && suite.kind.runs(test.key, program)
                && !test.is_fully_skipped()
        })
    }
}

/// Checks that each program exists, and that it is executable unless `--command-prefix` provides
/// the actual executable.
///
/// # Errors
/// The first program that fails the check.
fn check(
    run: &ProjectConfig,
    programs: &[(&SelectedSuite, &TestProgram)],
) -> Result<(), EngineError> {
    for (suite, program) in programs {
        let TestProgram::Shell(shell) = program else {
            continue;
        };
        let path = PathBuf::from(shell.resolve(run.root()));
        // A bare file name means that the shell was not located: it is not in PATH, or there is no
        // build directory.
        let reason = if path.components().count() < 2 && suite.info.looks_in_path {
            "was not found in PATH".into()
        } else if path.components().count() < 2 {
            "cannot be found: the checkout has no build, and the built-in shell does not replace it"
                .into()
        } else {
            match fs::metadata(&path) {
                // The program is only an argument to the prefix command, so it need not be
                // executable.
                Ok(_) if !run.prefix.is_empty() => continue,
                Ok(found) if !found.is_file() => "is not a file".into(),
                Ok(_) if !has_execute_bit(&path) => "is not executable".into(),
                Ok(_) => continue,
                Err(e) if e.kind() == std::io::ErrorKind::NotFound => {
                    format!("does not exist{}", run.build_hint(&path))
                }
                Err(e) => format!("cannot be used: {e}"),
            }
        };
        let dependents = programs
            .iter()
            .filter(|(_, other)| other == program)
            .map(|(suite, _)| suite);
        let mut suites: Vec<String> = dependents.map(|suite| suite.name.clone()).collect();
        suites.dedup();
        return Err(EngineError::Unusable {
            path,
            reason,
            suites,
        });
    }
    Ok(())
}
