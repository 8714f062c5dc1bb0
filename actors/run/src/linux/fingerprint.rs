//! Fingerprints engines that are wrapper scripts. Only the script is sent to other machines, so it
//! may start a different program on each of them.

use std::path::Path;

use flotilla_messages::packet::{EngineFingerprint, VersionAnswer};
use flotilla_messages::{Exit, ListRunner};
use flotilla_store::engine::arch_of;
use flotilla_suites::Inputs;

use crate::engine_version::{VersionQueryError, query_version, version_args};
use crate::request::Request;

/// Queries the version of each engine that is a script, and warns if the output is unusable.
pub(super) fn fingerprints(
    request: &Request,
    inputs: &Inputs,
    runner: &dyn ListRunner,
) -> Vec<EngineFingerprint> {
    let args = &version_args(request)[..];
    let mut fingerprints = Vec::new();
    if args.is_empty() {
        return fingerprints;
    }
    for script in inputs.main_programs.iter().filter(|path| is_script(path)) {
        let place = match inputs.outside.iter().find(|file| file.source == *script) {
            Some(outside) => &outside.place,
            None => script.strip_prefix(&request.subject.root).unwrap_or(script),
        };
        let answer = query_twice(runner, script, args);
        let problem = match answer {
            Ok(answer) => {
                // A usage message may include the version too, so the output is still compared.
                let problem =
                    (answer.exit != Exit::Code(0)).then_some(VersionQueryError::Fails(answer.exit));
                let argv = [&[place.to_string_lossy().into_owned()], args].concat();
                fingerprints.push(EngineFingerprint { argv, answer });
                problem
            }
            Err(problem) => Some(problem),
        };
        if let Some(problem) = problem {
            notice!(
                "runner: warning: other machines may test another engine: {} is a script, and with {}, {problem}\n\
                 help: set fingerprint-args in runner.toml to arguments that print its version, or to []",
                script.display(),
                args.join(" ")
            );
        }
    }
    fingerprints
}

fn is_script(path: &Path) -> bool {
    path.is_file() && arch_of(path).is_none()
}

fn query_twice(
    runner: &dyn ListRunner,
    script: &Path,
    args: &[String],
) -> Result<VersionAnswer, VersionQueryError> {
    let answer = query_version(runner, script, args)?;
    if query_version(runner, script, args)? != answer {
        return Err(VersionQueryError::Varies);
    }
    Ok(answer)
}
