//! Checks that a client's engines run on this machine, before the first lease.

use std::time::{Duration, Instant};

use flotilla_execution::executor::LeaseId;
use flotilla_messages::{Exit, Output};
use flotilla_os::process::{Ended, Launch, Launcher, Limits, StopSwitch, Worker};
use signal_hook::consts::{SIGILL, SIGSYS};

use super::protocol::JobSetup;

/// The lease in the marker of the probe's processes. No well-behaved client uses this number.
const PROBE: LeaseId = LeaseId(u64::MAX);
/// The maximum time for all probes together.
const PROBE_TIME: Duration = Duration::from_secs(60);
/// The exit codes of a probe that did not find all it needs.
const MISSING: [i32; 2] = [126, 127];
/// Part of the dynamic loader's message, with exit code 1, when a library lacks a version.
const UNDEFINED: &str = " not found (required by ";
/// The maximum number of bytes kept of each stream of a probe, which are reported if the probe fails.
const PROBE_OUTPUT: usize = 500;

/// Runs the job's probes. The error says why this machine cannot run the client's engine.
pub(super) fn run(setup: &JobSetup) -> Result<(), String> {
    let begun = Instant::now();
    setup
        .probes
        .iter()
        .try_for_each(|words| probe(setup, words, begun))
}

/// Checks that a program starts and ends by itself. Its exit code does not matter, except for the codes by which
/// loaders and shells report that something is missing (POSIX.1-2024, 2.8.2; ld.so).
fn probe(setup: &JobSetup, probe: &[String], begun: Instant) -> Result<(), String> {
    let Some((program, args)) = probe.split_first() else {
        return Ok(());
    };
    let launcher = Launcher::new(setup.root.clone().into(), setup.env.clone());
    let client = setup.client.clone().unwrap_or_default();
    let mut argv = vec![launcher.root().join(program).into_os_string()];
    argv.extend(args.iter().map(Into::into));
    let env = Default::default();
    let marker = setup.run.value(PROBE);
    let launch = Launch::plain(&argv, &env, &[], &marker);
    let limits = Limits {
        timeout: PROBE_TIME.saturating_sub(begun.elapsed()),
        grace: None,
        abort: false,
        cap: PROBE_OUTPUT,
    };
    let failed = |why: String| {
        format!(
            "the engine does not work here: {}",
            client.rewrite_text(why)
        )
    };
    let mut worker = Worker::new().map_err(|error| failed(error.to_string()))?;
    let never = StopSwitch::new().map_err(|error| failed(error.to_string()))?;
    let Ended { output, .. } = worker
        .run(
            &launcher,
            launch,
            limits,
            [&mut |_| {}, &mut |_| {}],
            &never,
        )
        .map_err(|error| failed(error.to_string()))?;
    // As typed in a shell. `failed` replaces the paths by those that the client knows.
    let typed = argv
        .iter()
        .map(|word| word.to_string_lossy())
        .collect::<Vec<_>>()
        .join(" ");
    probe_failure(&typed, &output).map_or(Ok(()), |why| Err(failed(why)))
}

/// Returns why the output of a probe shows that its engine does not work, if it does.
pub fn probe_failure(command: &str, output: &Output) -> Option<String> {
    let words = [&output.stderr, &output.stdout].map(|stream| stream.text().trim().to_owned());
    let words = words.iter().find(|words| !words.is_empty());
    let loads = !words.is_some_and(|words| words.contains(UNDEFINED));
    if matches!(output.exit, Exit::Code(code) if !MISSING.contains(&code))
        && !output.timed_out
        && loads
    {
        return None;
    }
    let words = words.map(|words| format!(": {words}")).unwrap_or_default();
    let hint = match output.exit {
        _ if output.timed_out => " after a timeout",
        Exit::Signal(SIGILL) => " (SIGILL: it needs a different processor)",
        Exit::Signal(SIGSYS) => " (SIGSYS: confined tests cannot be 32-bit programs)",
        _ => "",
    };
    Some(format!("{command} ended with {}{hint}{words}", output.exit))
}

#[cfg(test)]
mod tests;
