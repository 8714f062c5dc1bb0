//! The fingerprints of engines that are scripts. Only the script is sent, so each machine may start another program for it.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use flotilla_messages::packet::{EngineFingerprint, VersionAnswer};
use flotilla_messages::{Exit, ListCommand, ListRunner};
use flotilla_store::engine::arch_of;
use flotilla_suites::Inputs;

use crate::request::Request;

/// How long a script may take on this machine. The run waits for it.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Why the answer of a script says nothing about the program behind it.
#[derive(Debug, thiserror::Error)]
enum Unusable {
    #[error("{0}")]
    NotStarted(String),
    #[error("it does not end in {} s", TIMEOUT.as_secs())]
    Hangs,
    #[error("it prints more than {} bytes", VersionAnswer::MAX_BYTES)]
    TooLong,
    #[error("it prints nothing")]
    Silent,
    #[error("it ends with {0}")]
    Fails(Exit),
    #[error("it prints something else each time")]
    Varies,
}

/// Asks each script among the engines for its version. Warns about those that give no usable answer.
pub(super) fn fingerprints(
    request: &Request,
    inputs: &Inputs,
    runner: &dyn ListRunner,
) -> Vec<EngineFingerprint> {
    let default = ["--version".to_owned()];
    let args = request.machines.fingerprint_args.as_deref();
    let args = args.unwrap_or(&default);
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

fn ask(runner: &dyn ListRunner, script: &Path, args: &[String]) -> Result<VersionAnswer, Unusable> {
    let mut argv = vec![script.as_os_str().to_owned()];
    argv.extend(args.iter().map(Into::into));
    let command = ListCommand {
        argv,
        env: BTreeMap::new(),
        unset_env: Vec::new(),
        timeout: TIMEOUT,
        max_output: VersionAnswer::MAX_BYTES,
    };
    let output = runner.run(&command);
    let output = output.map_err(|error| Unusable::NotStarted(error.to_string()))?;
    let answer = VersionAnswer::new(output.exit, &output.stdout, &output.stderr);
    match output.exit {
        _ if output.timed_out => Err(Unusable::Hangs),
        _ if output.too_long => Err(Unusable::TooLong),
        // With 126 and 127, the program behind the script is missing here.
        Exit::Code(0..126) if !answer.text.is_empty() => Ok(answer),
        Exit::Code(0) => Err(Unusable::Silent),
        exit => Err(Unusable::Fails(exit)),
    }
}
