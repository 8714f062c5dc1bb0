//! Asks an engine for its version.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use flotilla_messages::packet::VersionAnswer;
use flotilla_messages::{Exit, ListCommand, ListRunner};

use crate::request::Request;

/// How long an engine may take on this machine. The run waits for it.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Why the answer of an engine says nothing about its version.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Unusable {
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
    #[cfg(target_os = "linux")]
    Varies,
}

/// Returns the arguments with which an engine prints its version; none if it must not be asked.
pub(crate) fn version_args(request: &Request) -> Vec<String> {
    let configured = request.machines.fingerprint_args.clone();
    configured.unwrap_or_else(|| vec!["--version".into()])
}

/// Asks an engine for its version.
pub(crate) fn ask(
    runner: &dyn ListRunner,
    engine: &Path,
    args: &[String],
) -> Result<VersionAnswer, Unusable> {
    let mut argv = vec![engine.as_os_str().to_owned()];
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
        // With 126 and 127, the program behind a script is missing here.
        Exit::Code(0..126) if !answer.text.is_empty() => Ok(answer),
        Exit::Code(0) => Err(Unusable::Silent),
        exit => Err(Unusable::Fails(exit)),
    }
}
