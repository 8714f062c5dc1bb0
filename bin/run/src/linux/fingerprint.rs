//! The fingerprints of engines that are scripts. Only the script is sent, so each machine may start another program for it.

use std::path::Path;

use flotilla_messages::packet::{EngineFingerprint, VersionAnswer};
use flotilla_messages::{Exit, ListRunner};
use flotilla_store::engine::arch_of;
use flotilla_suites::Inputs;

use crate::engine_version::{Unusable, ask, version_args};
use crate::request::Request;

/// Asks each script among the engines for its version. Warns about those that give no usable answer.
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
        let answer = ask_twice(runner, script, args);
        let problem = match answer {
            Ok(answer) => {
                // A usage message may name the version too, so it is still compared.
                let problem =
                    (answer.exit != Exit::Code(0)).then_some(Unusable::Fails(answer.exit));
                let argv = [&[place.to_string_lossy().into_owned()], args].concat();
                fingerprints.push(EngineFingerprint { argv, answer });
                problem
            }
            Err(problem) => Some(problem),
        };
        if let Some(problem) = problem {
            notice!(
                "runner: warning: other machines may test another engine: {} is a script, and with {}, {problem}; \
                 set fingerprint-args in runner.toml to arguments that print its version, or to []",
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

fn ask_twice(
    runner: &dyn ListRunner,
    script: &Path,
    args: &[String],
) -> Result<VersionAnswer, Unusable> {
    let answer = ask(runner, script, args)?;
    if ask(runner, script, args)? != answer {
        return Err(Unusable::Varies);
    }
    Ok(answer)
}
