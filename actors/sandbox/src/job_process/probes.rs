//! Checks that a client's engines run on this machine, before the first lease.

use std::ffi::OsStr;
use std::io;
use std::time::{Duration, Instant};

use flotilla_messages::packet::EngineVersionOutput;
use flotilla_messages::untrusted::{NAME, untrusted_text};
use flotilla_messages::{ProbeCommand, ProcessExit, ProcessOutput};
use flotilla_os::ReadRoot;
use flotilla_os::linux::time_zone::zone_file;
use flotilla_os::process::{LaunchSpec, ProcessLauncher, ProcessLimits, ProcessSlot, StopSwitch};
use flotilla_pool::executor::LeaseId;
use signal_hook::consts::{SIGILL, SIGSYS};

use super::JobSetup;
use crate::stubs::ProgramStubs;

/// The lease ID in the process marker of probes. No well-behaved client uses this number.
const PROBE_LEASE: LeaseId = LeaseId(u64::MAX);
/// The timeout for all probes combined.
const PROBE_TIMEOUT: Duration = Duration::from_mins(1);
/// The timeout for each fingerprint: three times the client's.
const FINGERPRINT_TIMEOUT: Duration = Duration::from_secs(15);
/// The exit codes which indicate that a probe's program or one of its dependencies is missing.
const MISSING_EXIT_CODES: [i32; 2] = [126, 127];
/// Part of the message that the dynamic loader prints, with exit code 1, when a library lacks a
/// required version.
const MISSING_VERSION_MESSAGE: &str = " not found (required by ";
/// The maximum bytes captured per stream from a probe, for reporting if the probe fails.
const MAX_PROBE_OUTPUT: usize = 500;

/// Why this machine cannot run a client's engine. Messages use the client's paths.
#[derive(Debug, thiserror::Error)]
pub(super) enum ProbeError {
    #[error("{0}")]
    Fails(String),
    #[error("{0}")]
    Differs(String),
    #[error("it lacks the time zone {0}: install tzdata there, or run with TZ=UTC")]
    NoTimeZone(String),
}

/// Runs the job's probes and compares its fingerprints, stopping at the first failure.
pub(super) fn run(setup: &JobSetup, stubs: Option<&ProgramStubs>) -> Result<(), ProbeError> {
    // The C library silently falls back to UTC for a zone that it cannot find.
    let mut zones = setup.conditions.time_zones.iter();
    if let Some(zone) = zones.find(|zone| zone_file(zone).is_none()) {
        return Err(ProbeError::NoTimeZone(untrusted_text(zone, NAME)));
    }
    let launcher = ProcessLauncher::new(ReadRoot::new(&setup.root), setup.env.clone());
    let client = setup.client.clone().unwrap_or_default();
    let marker = setup.run.value(PROBE_LEASE);
    let begun = Instant::now();
    for probe in &setup.native.probes {
        let argv = probe.argv_at(launcher.root());
        let timeout = PROBE_TIMEOUT.saturating_sub(begun.elapsed());
        let failure = match run_command(&launcher, probe, &marker, timeout, MAX_PROBE_OUTPUT) {
            Ok(output) => probe_failure(&argv.join(OsStr::new(" ")).to_string_lossy(), &output),
            Err(error) => Some(error.to_string()),
        };
        if !started_stub(stubs, &marker)
            && let Some(why) = failure
        {
            return Err(ProbeError::Fails(client.rewrite_text(why)));
        }
    }
    for fingerprint in &setup.native.fingerprints {
        let timeout = FINGERPRINT_TIMEOUT;
        // Paths in the output may be longer here than on the client, so capture twice as much.
        let output = run_command(
            &launcher,
            &fingerprint.command,
            &marker,
            timeout,
            2 * EngineVersionOutput::MAX_BYTES,
        )
        .map_err(|error| ProbeError::Fails(client.rewrite_text(error.to_string())))?;
        if started_stub(stubs, &marker) {
            continue;
        }
        if output.timed_out {
            let why = format!(
                "{} timed out after {} s",
                fingerprint.command.argv.join(" "),
                timeout.as_secs()
            );
            return Err(ProbeError::Fails(why));
        }
        let mut answer =
            EngineVersionOutput::new(output.exit, &output.stdout.bytes, &output.stderr.bytes);
        answer.text = client.rewrite_text(answer.text);
        if let Some(difference) = fingerprint.difference(&answer) {
            return Err(ProbeError::Differs(difference));
        }
    }
    Ok(())
}

/// Whether the last command started a program that this machine lacks. That only rules out the tests
/// which do so too, and not the whole job.
fn started_stub(stubs: Option<&ProgramStubs>, marker: &str) -> bool {
    stubs.is_some_and(|stubs| stubs.take_report(marker))
}

fn run_command(
    launcher: &ProcessLauncher,
    command: &ProbeCommand,
    marker: &str,
    timeout: Duration,
    cap: usize,
) -> io::Result<ProcessOutput> {
    let argv = command.argv_at(launcher.root());
    let env = command.env_at(launcher.root());
    let launch = LaunchSpec::plain(&argv, &env, &command.env.unset, marker);
    let limits = ProcessLimits::new(timeout, cap);
    let never = StopSwitch::new()?;
    let ended = ProcessSlot::new()?
        .run(launcher, launch, limits, &never)
        .map_err(io::Error::other)?;
    Ok(ended.output)
}

/// Returns the reason if a probe's output shows that its engine does not work. The engine must
/// start and exit by itself. Its exit code is ignored, except for the codes that loaders and shells
/// use to report something missing (POSIX.1-2024, 2.8.2; ld.so).
pub fn probe_failure(command: &str, output: &ProcessOutput) -> Option<String> {
    let printed = [&output.stderr, &output.stdout].map(|stream| stream.text().trim().to_owned());
    let printed = printed.iter().find(|printed| !printed.is_empty());
    let loads = !printed.is_some_and(|printed| printed.contains(MISSING_VERSION_MESSAGE));
    if matches!(output.exit, ProcessExit::Code(code) if !MISSING_EXIT_CODES.contains(&code))
        && !output.timed_out
        && loads
    {
        return None;
    }
    let printed = printed
        .map(|printed| format!(": {printed}"))
        .unwrap_or_default();
    let hint = match output.exit {
        _ if output.timed_out => " after a timeout",
        ProcessExit::Signal(SIGILL) => " (SIGILL: it needs a different processor)",
        ProcessExit::Signal(SIGSYS) => " (SIGSYS: confined tests cannot be 32-bit programs)",
        _ => "",
    };
    Some(format!(
        "{command} {}{hint}{printed}",
        output.exit.verb_phrase()
    ))
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt;

    use flotilla_messages::ConfinementLevel;
    use flotilla_messages::packet::NativeEngine;
    use flotilla_pool::pool::ClientPathMap;

    use super::*;
    use crate::confine::ConfinementPolicy;

    /// Returns the result of a probe with this script as the engine. The script includes its `#!`
    /// line.
    fn probed(script: &str) -> Result<(), String> {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().canonicalize().unwrap();
        let engine = root.join("engine");
        fs::write(&engine, script).unwrap();
        fs::set_permissions(&engine, fs::Permissions::from_mode(0o755)).unwrap();
        let rewrite = vec![(
            root.as_os_str().as_encoded_bytes().to_vec(),
            b"/home/ada/v8".to_vec(),
        )];
        run(
            &JobSetup {
                root: root.into(),
                env: vec![("PATH".into(), "/usr/bin:/bin".into())],
                native: NativeEngine {
                    probes: vec![ProbeCommand::new(["engine", "/dev/null"])],
                    ..NativeEngine::here()
                },
                client: Some(ClientPathMap { rewrite }),
                ..JobSetup::bare(ConfinementPolicy {
                    level: ConfinementLevel::Off,
                    ..ConfinementPolicy::full()
                })
            },
            None,
        )
        .map_err(|error| error.to_string())
    }

    #[test]
    fn a_probe_tells_an_engine_that_runs_from_one_that_does_not() {
        assert_eq!(probed("#!/bin/sh\nexit 0\n"), Ok(()));
        // The engine fails, perhaps because it rejects an empty script, but it runs.
        assert_eq!(probed("#!/bin/sh\nexit 1\n"), Ok(()));
        let loader =
            "error while loading shared libraries: libx.so: cannot open shared object file";
        for (script, words) in [
            (
                format!("#!/bin/sh\necho '{loader}' >&2; exit 127\n"),
                loader,
            ),
            (
                "#!/bin/sh\necho \"$0: version 'GLIBC_9' not found (required by $0)\" >&2; exit 1"
                    .into(),
                "GLIBC_9",
            ),
            ("#!/bin/sh\nkill -ILL $$\n".into(), "SIGILL"),
            (
                "#!/no/such/interpreter\n".into(),
                "its interpreter or loader does not",
            ),
            (
                "\x7fELF, of another machine".into(),
                "neither a program for this machine",
            ),
        ] {
            let refusal = probed(&script).unwrap_err();
            assert!(refusal.contains(words), "{refusal}");
            // A refusal shows no path of this machine.
            assert!(!refusal.contains("/tmp/"), "{refusal}");
        }
    }
}
