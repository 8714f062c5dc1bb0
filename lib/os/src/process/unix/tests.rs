//! Tests with real processes, by every way of watching them that this system has.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::{Duration, Instant};
use std::{fs, thread};

use flotilla_messages::ProcessExit;
use rustix::io::Errno;
use rustix::process::{Pid, Signal, kill_process, test_kill_process};

use super::exit_watch::WaitThread;
use super::slot::retry_on_shortage;
use crate::process::{
    LaunchSpec, ProcessError, ProcessLauncher, ProcessLimits, ProcessResult, ProcessSlot,
    StdioWiring, StopSwitch, StopUrgency,
};
use flotilla_messages::LeaseId;

const LONG: Duration = Duration::from_mins(1);
const CAP: usize = 1 << 20;

fn launcher() -> ProcessLauncher {
    ProcessLauncher::new("/".into(), vec![("PATH".into(), "/usr/bin:/bin".into())])
}

/// Returns a slot for each way of watching.
fn slots() -> [ProcessSlot; 2] {
    let portable = Box::new(WaitThread::start().unwrap());
    [
        ProcessSlot::new().unwrap(),
        ProcessSlot::with(portable).unwrap(),
    ]
}

fn run_words(
    slot: &mut ProcessSlot,
    words: &[&str],
    limits: ProcessLimits,
    switch: &StopSwitch,
) -> Result<ProcessResult, ProcessError> {
    let argv: Vec<OsString> = words.iter().map(OsString::from).collect();
    let env = BTreeMap::from([("GREETING".to_owned(), "hello".to_owned())]);
    slot.run(
        &launcher(),
        LaunchSpec {
            inspector: None,
            argv: &argv,
            env: &env,
            unset: &[],
            marker: "run.1",
            orphans: None,
            wiring: StdioWiring::Pipes,
            input: None,
            dir: None,
        },
        limits,
        switch,
    )
}

fn run_script(slot: &mut ProcessSlot, script: &str, limits: ProcessLimits) -> ProcessResult {
    let switch = StopSwitch::new().unwrap();
    run_words(slot, &["/bin/sh", "-c", script], limits, &switch).unwrap()
}

fn whole(script: &str) -> [ProcessResult; 2] {
    slots().map(|mut slot| run_script(&mut slot, script, ProcessLimits::new(LONG, CAP)))
}

/// Checks that the process whose number the script printed is gone, or soon will be.
fn assert_ends(stdout: &[u8]) {
    let pid = std::str::from_utf8(stdout)
        .unwrap()
        .trim()
        .parse()
        .ok()
        .and_then(Pid::from_raw)
        .unwrap();
    let until = Instant::now() + Duration::from_secs(10);
    let alive = || {
        let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
        test_kill_process(pid).is_ok() && !stat.contains(") Z ")
    };
    while alive() {
        assert!(Instant::now() < until, "process {pid} lives on");
        thread::yield_now();
    }
}

#[test]
fn output_environment_directory_and_exit_code_are_as_asked() {
    let script = "printf '%s %s ' $GREETING $FLOTILLA_RUN; pwd; printf 'e\\377' >&2; cat; exit 7";
    for ended in whole(script) {
        assert!(!ended.stopped && !ended.output.timed_out);
        assert_eq!(ended.output.exit, ProcessExit::Code(7));
        assert_eq!(ended.output.stdout.bytes, b"hello run.1 /\n");
        assert_eq!(ended.output.stderr.bytes, b"e\xff");
    }
}

#[test]
fn a_signal_is_reported_as_such() {
    for ended in whole("kill -SEGV $$") {
        assert_eq!(ended.output.exit, ProcessExit::Signal(11));
    }
}

#[test]
fn a_process_that_stops_itself_is_ended_long_before_its_deadline() {
    for ended in whole("echo before; kill -TSTP $$") {
        assert_eq!(
            ended.suspended.unwrap(),
            "it was stopped by SIGTSTP: nothing resumed it"
        );
        assert_eq!(ended.output.stdout.bytes, b"before\n");
        assert!(!ended.output.timed_out && ended.output.duration < LONG);
    }
}

#[test]
fn a_grandchild_that_holds_the_pipes_delays_nothing_and_dies_with_the_group() {
    for ended in whole("sleep 60 & echo $!") {
        assert_eq!(ended.output.exit, ProcessExit::Code(0));
        assert!(ended.output.duration < Duration::from_secs(30));
        assert_ends(&ended.output.stdout.bytes);
    }
}

#[test]
fn a_grandchild_that_left_the_session_delays_nothing() {
    for ended in whole("setsid sleep 60 & echo $!") {
        assert_eq!(ended.output.exit, ProcessExit::Code(0));
        assert!(ended.output.duration < Duration::from_secs(30));
        // Nothing ends orphans here.
        let pid = ended
            .output
            .stdout
            .text()
            .trim()
            .parse()
            .ok()
            .and_then(Pid::from_raw)
            .unwrap();
        kill_process(pid, Signal::KILL).ok();
    }
}

#[test]
fn the_deadline_kills_the_group_and_keeps_what_was_printed() {
    for mut slot in slots() {
        let limits = ProcessLimits::new(Duration::from_millis(300), CAP);
        let ended = run_script(
            &mut slot,
            "sleep 60 & echo $!; trap '' TERM; wait; sleep 60",
            limits,
        );
        assert!(ended.output.timed_out && !ended.stopped);
        assert_eq!(ended.output.exit, ProcessExit::Signal(9));
        assert!(ended.output.duration >= limits.timeout);
        assert_ends(&ended.output.stdout.bytes);
        let next = run_script(&mut slot, "echo next", ProcessLimits::new(LONG, CAP));
        assert_eq!(next.output.stdout.bytes, b"next\n");
    }
}

const GRACE: Duration = Duration::from_millis(100);

/// Runs the script up to a deadline of 0.3 s, with SIGTERM first.
fn late(slot: &mut ProcessSlot, grace: Duration, script: &str) -> ProcessResult {
    let limits = ProcessLimits {
        grace: Some(grace),
        ..ProcessLimits::new(Duration::from_millis(300), CAP)
    };
    let ended = run_script(slot, script, limits);
    assert!(ended.output.timed_out && !ended.stopped, "{ended:?}");
    assert!(ended.output.duration >= limits.timeout);
    ended
}

#[test]
fn with_a_grace_the_deadline_is_sigterm_and_what_is_printed_then_is_kept() {
    for mut slot in slots() {
        let ended = late(
            &mut slot,
            LONG,
            "trap 'echo got TERM; exit 5' TERM; echo started; while :; do sleep 0.01; done",
        );
        assert_eq!(ended.output.stdout.text(), "started\ngot TERM\n");
        assert_eq!(ended.output.exit, ProcessExit::Code(5));
        let ended = late(&mut slot, LONG, "exec sleep 60");
        assert_eq!(ended.output.exit, ProcessExit::Signal(15));
        let next = run_script(&mut slot, "echo next", ProcessLimits::new(LONG, CAP));
        assert_eq!(next.output.stdout.bytes, b"next\n");
    }
}

#[test]
fn a_process_that_ignores_sigterm_is_killed_after_the_grace() {
    for mut slot in slots() {
        let ended = late(
            &mut slot,
            GRACE,
            "sleep 60 & echo $!; trap '' TERM; while :; do sleep 0.01; done",
        );
        assert_eq!(ended.output.exit, ProcessExit::Signal(9));
        assert!(ended.output.duration >= Duration::from_millis(400));
        assert_ends(&ended.output.stdout.bytes);
    }
}

/// The leader dies of SIGTERM at once, as a wrapper does, while its child is still at work.
#[test]
fn the_grace_is_the_whole_groups_and_ends_with_it() {
    let child = "trap 'sleep 0.05; echo stack follows; exit' TERM; while :; do sleep 0.01; done";
    for mut slot in slots() {
        let begun = Instant::now();
        let ended = late(&mut slot, LONG, &format!("({child}) & wait"));
        assert_eq!(ended.output.exit, ProcessExit::Signal(15));
        assert_eq!(ended.output.stdout.text(), "stack follows\n");
        assert!(begun.elapsed() < LONG);
    }
}

#[test]
fn who_left_the_group_and_holds_the_pipes_gets_no_more_than_the_grace() {
    for mut slot in slots() {
        let begun = Instant::now();
        let ended = late(&mut slot, GRACE, "setsid sleep 60 & echo $!; exec sleep 60");
        assert_eq!(ended.output.exit, ProcessExit::Signal(15));
        assert!(begun.elapsed() < Duration::from_secs(20));
        let pid = ended
            .output
            .stdout
            .text()
            .trim()
            .parse()
            .ok()
            .and_then(Pid::from_raw)
            .unwrap();
        kill_process(pid, Signal::KILL).ok();
    }
}

#[test]
fn a_flood_of_output_makes_the_grace_no_longer() {
    for mut slot in slots() {
        for script in [
            "trap '' TERM; exec cat /dev/zero",
            "trap '' TERM; cat /dev/zero & trap - TERM; wait",
        ] {
            let begun = Instant::now();
            let ended = late(&mut slot, GRACE, script);
            assert!(ended.output.stdout.total > 0);
            assert!(begun.elapsed() < Duration::from_secs(20), "{script}");
        }
    }
}

#[test]
fn a_run_that_is_killed_does_not_wait_for_the_grace() {
    for slot in slots() {
        // The run is killed as soon as the test has received SIGTERM, long before the grace period
        // is over.
        let limits = ProcessLimits {
            grace: Some(LONG),
            ..ProcessLimits::new(Duration::from_millis(300), CAP)
        };
        let script = "trap ': > $0' TERM; while :; do sleep 0.01; done";
        let (ended, _dir) = while_running_for(limits, slot, script, |switch| {
            switch.stop(StopUrgency::Terminate);
            switch.stop(StopUrgency::Kill);
        });
        assert!(ended.stopped);
        assert_eq!(ended.output.exit, ProcessExit::Signal(9));
        assert!(ended.output.duration < LONG);
    }
}

#[test]
fn a_deadline_holds_against_a_flood_of_output() {
    for mut slot in slots() {
        let limits = ProcessLimits::new(Duration::from_millis(200), 10);
        let ended = run_script(&mut slot, "exec cat /dev/zero", limits);
        assert!(ended.output.timed_out);
        assert_eq!(ended.output.stdout.bytes, [0; 10]);
        assert!(ended.output.stdout.total > 10);
    }
}

#[test]
fn the_cap_cuts_each_stream_and_counts_it_whole() {
    for mut slot in slots() {
        let script = "head -c 5000000 /dev/zero; echo done >&2";
        let ended = run_script(&mut slot, script, ProcessLimits::new(LONG, 1000));
        assert_eq!(ended.output.exit, ProcessExit::Code(0));
        assert_eq!(
            (ended.output.stdout.bytes.len(), ended.output.stdout.total),
            (1000, 5_000_000)
        );
        assert_eq!(ended.output.stderr.bytes, b"done\n");
    }
}

#[test]
fn a_process_that_closes_its_outputs_is_waited_for() {
    for ended in whole("exec >&- 2>&-; i=0; while [ $i -lt 2000 ]; do i=$((i+1)); done; exit 3") {
        assert_eq!(ended.output.exit, ProcessExit::Code(3));
    }
}

#[test]
fn a_leader_that_leaves_its_group_is_killed_all_the_same() {
    let script = "exec perl -e 'setpgrp(0, getppid()); sleep 60'";
    for mut slot in slots() {
        let limits = ProcessLimits::new(Duration::from_millis(200), CAP);
        let ended = run_script(&mut slot, script, limits);
        assert!(ended.output.timed_out);
    }
}

/// Runs the script on a thread, and calls `then` once the script has created the file whose name it
/// gets as `$0`.
fn while_running(
    slot: ProcessSlot,
    script: &'static str,
    then: impl FnOnce(&StopSwitch),
) -> (ProcessResult, tempfile::TempDir) {
    while_running_for(ProcessLimits::new(LONG, CAP), slot, script, then)
}

fn while_running_for(
    limits: ProcessLimits,
    mut slot: ProcessSlot,
    script: &'static str,
    then: impl FnOnce(&StopSwitch),
) -> (ProcessResult, tempfile::TempDir) {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("begun");
    let switch = StopSwitch::new().unwrap();
    switch.begin(LeaseId(1));
    let ended = thread::scope(|scope| {
        let name = file.to_str().unwrap();
        let switch = &switch;
        let running = scope.spawn(move || {
            run_words(&mut slot, &["/bin/sh", "-c", script, name], limits, switch).unwrap()
        });
        while !file.exists() {
            thread::yield_now();
        }
        then(switch);
        running.join().unwrap()
    });
    (ended, dir)
}

#[test]
fn a_stop_is_sigterm_first() {
    for slot in slots() {
        let script = "trap 'echo bye; exit 5' TERM; : > $0; while :; do sleep 0.01; done";
        let (ended, _dir) =
            while_running(slot, script, |switch| switch.stop(StopUrgency::Terminate));
        assert!(ended.stopped);
        assert_eq!(ended.output.exit, ProcessExit::Code(5));
        assert_eq!(ended.output.stdout.bytes, b"bye\n");
    }
}

#[test]
fn a_stop_becomes_sigkill_after_the_grace() {
    for slot in slots() {
        let script = "trap '' TERM; : > $0; while :; do sleep 0.01; done";
        let (ended, _dir) = while_running(slot, script, |switch| {
            assert!(switch.withdraw(LeaseId(1)));
        });
        assert!(ended.stopped);
        assert_eq!(ended.output.exit, ProcessExit::Signal(9));
        assert!(ended.output.duration >= Duration::from_secs(1));
    }
}

#[test]
fn a_kill_does_not_wait_for_the_grace() {
    for slot in slots() {
        let script = "trap '' TERM; : > $0; while :; do sleep 0.01; done";
        let mut asked = Instant::now();
        let (ended, _dir) = while_running(slot, script, |switch| {
            asked = Instant::now();
            switch.stop(StopUrgency::Terminate);
            switch.stop(StopUrgency::Kill);
        });
        assert!(asked.elapsed() < Duration::from_secs(1));
        assert!(ended.stopped);
        assert_eq!(ended.output.exit, ProcessExit::Signal(9));
    }
}

#[test]
fn a_program_that_does_not_start_has_a_reason() {
    let dir = tempfile::tempdir().unwrap();
    let made = |name: &str, text: &str, mode| {
        let path = dir.path().join(name);
        fs::write(&path, text).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
        path
    };
    let plain = made("plain", "text", 0o644);
    let nonsense = made("nonsense", "neither ELF nor script", 0o755);
    let orphan = made("orphan", "#!/no/such/interpreter\n", 0o755);
    let missing = dir.path().join("missing");
    let error = |path: &Path| {
        let [mut slot, _] = slots();
        let limits = ProcessLimits::new(LONG, CAP);
        let words = [path.to_str().unwrap()];
        let error = run_words(&mut slot, &words, limits, &StopSwitch::new().unwrap()).unwrap_err();
        // The slot is still usable.
        assert_eq!(
            run_script(&mut slot, "exit 4", limits).output.exit,
            ProcessExit::Code(4)
        );
        error.to_string().replace(path.to_str().unwrap(), "PATH")
    };
    assert_eq!(
        error(&missing),
        "cannot start PATH: No such file or directory (os error 2)"
    );
    assert_eq!(
        error(&plain),
        "cannot start PATH: Permission denied (os error 13) (not executable)"
    );
    assert!(
        error(&nonsense)
            .ends_with("nor a script with a `#!` line; to use an emulator, pass --command-prefix)")
    );
    assert!(error(&orphan).ends_with("(the file exists, but its interpreter or loader does not)"));
}

#[test]
fn a_shortage_that_passes_is_waited_out_and_other_errors_are_not() {
    let switch = StopSwitch::new().unwrap();
    let mut attempts = 0;
    let done = retry_on_shortage(&switch, || {
        attempts += 1;
        if attempts < 4 {
            Err(Errno::AGAIN.into())
        } else {
            Ok(attempts)
        }
    });
    assert_eq!(done.unwrap(), Some(4));
    let error = retry_on_shortage::<()>(&switch, || Err(Errno::NOENT.into())).unwrap_err();
    assert_eq!(error.kind(), std::io::ErrorKind::NotFound);
    switch.stop(StopUrgency::Terminate);
    assert_eq!(
        retry_on_shortage::<()>(&switch, || Err(Errno::TXTBSY.into())).unwrap(),
        None
    );
}

#[test]
fn no_descriptor_is_lost_over_many_runs() {
    let count = || fs::read_dir("/proc/self/fd").unwrap().count();
    let [mut slot, _other] = slots();
    run_script(&mut slot, "exit 0", ProcessLimits::new(LONG, CAP));
    // Other tests of this process start and end meanwhile, so the lowest of several counts is used.
    let least = |slot: &mut ProcessSlot| {
        (0..20)
            .map(|_| {
                run_script(slot, "echo x", ProcessLimits::new(LONG, CAP));
                count()
            })
            .min()
            .unwrap()
    };
    let before = least(&mut slot);
    for _ in 0..200 {
        run_script(&mut slot, "exit 0", ProcessLimits::new(LONG, CAP));
    }
    assert!(least(&mut slot) < before + 200, "descriptors pile up");
}
