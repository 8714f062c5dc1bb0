//! Runs commands that list tests. They are in a process of their own, because it becomes the parent
//! of all orphans.
#![cfg(target_os = "linux")]
#![expect(clippy::unwrap_used, reason = "helpers of tests fail the test")]

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::time::{Duration, Instant};

use flotilla_messages::{ListCommand, ListCommandRunner, ListOutput, ProcessExit};
use flotilla_os::process::ProcessLauncher;
use flotilla_plan::listing::GuardedListRunner;

fn listed(script: &str, timeout: Duration) -> ListOutput {
    let env = vec![("PATH".into(), "/usr/bin:/bin".into())];
    // No reaper: what it does is tested with the real binary.
    let processes = GuardedListRunner::new(ProcessLauncher::new("/".into(), env), Vec::new());
    let command = ListCommand {
        argv: ["sh", "-c", script].map(OsString::from).into(),
        dir: None,
        env: BTreeMap::new(),
        unset_env: Vec::new(),
        timeout,
        max_output: 1 << 20,
    };
    processes.run(&command).unwrap()
}

const LONG: Duration = Duration::from_secs(100);

#[test]
fn what_is_printed_comes_with_how_it_ended() {
    let output = listed("echo a; echo b >&2; exit 3", LONG);
    let expected = ListOutput {
        exit: ProcessExit::Code(3),
        timed_out: false,
        too_long: false,
        stdout: b"a\n".to_vec(),
        stderr: b"b\n".to_vec(),
    };
    assert_eq!(output, expected);
}

#[test]
fn a_command_that_ignores_sigterm_has_ended_within_its_limit() {
    let begun = Instant::now();
    let limit = Duration::from_secs(8);
    let output = listed("trap '' TERM; echo a; while :; do sleep 100; done", limit);
    assert!(output.timed_out && output.stdout == b"a\n", "{output:?}");
    assert!(begun.elapsed() < limit, "{:?}", begun.elapsed());
}

#[test]
fn an_endless_list_is_ended_and_a_left_process_not_waited_for() {
    let begun = Instant::now();
    let output = listed("yes", LONG);
    assert!(output.too_long && !output.timed_out);
    assert_eq!(output.stdout.len(), 1 << 20);
    assert_eq!(listed("echo a; sleep 100 & exit 0", LONG).stdout, b"a\n");
    assert!(begun.elapsed() < LONG / 2, "{:?}", begun.elapsed());
}
