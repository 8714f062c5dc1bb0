//! Queries an engine for its version.

use std::path::Path;
use std::time::Duration;

use flotilla_messages::packet::EngineVersionOutput;
use flotilla_messages::{ListCommand, ListCommandRunner, ProcessExit, SuiteEnv};

use crate::request::RunRequest;

/// The timeout for the version command on this machine. The run is blocked until the command exits.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Why an engine's output cannot be used to identify its version.
#[derive(Debug, thiserror::Error)]
pub enum VersionQueryError {
    /// The command did not start.
    #[error("{0}")]
    NotStarted(String),
    /// The command timed out.
    #[error("it times out after {} s", TIMEOUT.as_secs())]
    Hangs,
    /// The output exceeds the limit.
    #[error("it prints more than {} bytes", EngineVersionOutput::MAX_BYTES)]
    TooLong,
    /// The output is empty.
    #[error("it prints nothing")]
    Silent,
    /// The command failed.
    #[error("it exits with {0}")]
    Fails(ProcessExit),
    /// Two runs printed different output.
    #[error("it prints something else each time")]
    #[cfg(target_os = "linux")]
    Varies,
}

/// Returns the arguments that make an engine print its version. Empty if the query is disabled.
pub fn version_args(request: &RunRequest) -> Vec<String> {
    let configured = request.machines.fingerprint_args.clone();
    configured.unwrap_or_else(|| vec!["--version".into()])
}

/// Runs an engine with `args` and returns the version that it prints. The values in `env` are used
/// literally.
pub fn query_version(
    runner: &dyn ListCommandRunner,
    engine: &Path,
    args: &[String],
    env: &SuiteEnv,
) -> Result<EngineVersionOutput, VersionQueryError> {
    let mut argv = vec![engine.as_os_str().to_owned()];
    argv.extend(args.iter().map(Into::into));
    let command = ListCommand {
        argv,
        dir: None,
        env: env.set.clone(),
        unset_env: env.unset.clone(),
        timeout: TIMEOUT,
        max_output: EngineVersionOutput::MAX_BYTES,
    };
    let output = runner.run(&command);
    let output = output.map_err(|error| VersionQueryError::NotStarted(error.to_string()))?;
    let answer = EngineVersionOutput::new(output.exit, &output.stdout, &output.stderr);
    match output.exit {
        _ if output.timed_out => Err(VersionQueryError::Hangs),
        _ if output.too_long => Err(VersionQueryError::TooLong),
        // Exit codes 126 and 127 mean that a wrapper script could not start the real engine.
        ProcessExit::Code(0..126) if !answer.text.is_empty() => Ok(answer),
        ProcessExit::Code(0) => Err(VersionQueryError::Silent),
        exit => Err(VersionQueryError::Fails(exit)),
    }
}
