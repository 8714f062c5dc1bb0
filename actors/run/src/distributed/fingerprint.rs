//! Fingerprints engines that may differ between machines. A wrapper script may start a different
//! program on each of them, and a packaged engine may live in a system library, which is not sent.

use std::path::Path;

use flotilla_distribution::is_script;
use flotilla_messages::case::env_with_root;
use flotilla_messages::packet::{EngineVersionCheck, EngineVersionOutput};
use flotilla_messages::{ListCommandRunner, ProbeCommand, ProcessExit, SuiteEnv};
use flotilla_os::PathExt;
use flotilla_plan::engine_version::{VersionQueryError, query_version, version_args};
use flotilla_plan::request::RunRequest;
use flotilla_suites::{PeerInputs, PeerProgram, ProgramRole};

/// Queries the version of each script among the main programs, of the run's engine, and of
/// programs from the user's `PATH`. Adds to `warnings` if a script's output is unusable.
pub(super) fn query_fingerprints(
    request: &RunRequest,
    inputs: &PeerInputs,
    runner: &dyn ListCommandRunner,
    warnings: &mut Vec<String>,
) -> Vec<EngineVersionCheck> {
    let args = &version_args(request)[..];
    let mut fingerprints = Vec::new();
    if args.is_empty() {
        return fingerprints;
    }
    let root = &request.test_target.root;
    for (program, record @ PeerProgram { env, .. }) in &inputs.programs {
        let is_wrapper = is_script(program) && record.role == ProgramRole::Main;
        // Other native programs may ignore the arguments. GoogleTest would run all its tests.
        let has_version = is_wrapper || record.is_shell || is_from_users_path(program, root);
        if !has_version || record.role == ProgramRole::Setup {
            continue;
        }
        let place = inputs.place_of(program, root);
        let local_env = SuiteEnv {
            set: env_with_root(&env.set, root),
            unset: env.unset.clone(),
        };
        let answer = query_twice(runner, program, args, &local_env);
        // Many native engines have no such option, and most need no comparison.
        if !is_wrapper
            && !answer
                .as_ref()
                .is_ok_and(|answer| is_plain_version(answer, program))
        {
            continue;
        }
        let problem = match answer {
            Ok(answer) => {
                // A usage message may include the version too, so the output is still compared.
                let problem = (answer.exit != ProcessExit::Code(0))
                    .then_some(VersionQueryError::Fails(answer.exit));
                let argv = [&[place.to_string_lossy().into_owned()], args].concat();
                let command = ProbeCommand {
                    argv,
                    env: env.clone(),
                };
                fingerprints.push(EngineVersionCheck { command, answer });
                problem
            }
            Err(problem) => Some(problem),
        };
        if let Some(problem) = problem {
            warnings.push(format!("warning: other machines may test another engine: {} is a script, and with {}, {problem}\n\
                 help: set fingerprint-args in runner.toml to arguments that print its version, or to []",
                program.display(),
                args.join(" ")));
        }
    }
    fingerprints
}

/// Whether `PATH` finds a program outside the project and the system's directories. It may be the
/// shim of a version manager, which picks another version on a peer.
fn is_from_users_path(program: &Path, root: &Path) -> bool {
    const SYSTEM_DIRS: [&str; 5] = ["/bin", "/sbin", "/usr/bin", "/usr/sbin", "/usr/local/bin"];
    let name = program.file_name().unwrap_or_default();
    !program.starts_with(root)
        && !SYSTEM_DIRS.iter().any(|dir| program.starts_with(dir))
        && which::which(name).is_ok_and(|found| found == program)
}

/// Whether the program accepted the query, and printed nothing that depends on its location.
fn is_plain_version(answer: &EngineVersionOutput, program: &Path) -> bool {
    let mut paths = std::iter::once(program.to_owned()).chain(program.real_path());
    answer.exit.success() && !paths.any(|path| answer.text.contains(&*path.to_string_lossy()))
}

fn query_twice(
    runner: &dyn ListCommandRunner,
    program: &Path,
    args: &[String],
    env: &SuiteEnv,
) -> Result<EngineVersionOutput, VersionQueryError> {
    let answer = query_version(runner, program, args, env)?;
    if query_version(runner, program, args, env)? != answer {
        return Err(VersionQueryError::Varies);
    }
    Ok(answer)
}
