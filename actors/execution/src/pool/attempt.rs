//! Runs one lease, from its case to its ending.

use std::time::Duration;

use flotilla_judge::Judging;
use flotilla_messages::{Judgement, Memory, Outcome, Output, SetupCommand, TestCase, Warmth};
use flotilla_os::is_shortage;
use flotilla_os::process::{
    Ended, Launch, Limits, LongReader, ProcessError, SerialLock, StopSwitch, Worker,
};

use super::client_paths::Rewriter;
use super::control::{Control, Setup};
use super::evidence::{RunEvidence, expected, setup_failed, setup_failure};
use super::leased_test::LeasedTest;
use super::permits::Permits;
use super::residents::can_fork;
use super::scratch_dir::ScratchDir;
use super::surroundings::Surroundings;
use super::warming::{self, warm_run};
use crate::executor::{Failed, Judged, LeaseId, LeaseResult};

/// The time between SIGTERM and SIGKILL for a setup command that exceeds its time limit.
const SETUP_GRACE: Duration = Duration::from_secs(2);
/// Number of bytes that are kept of each stream of a setup command or a trial.
const SETUP_OUTPUT: usize = 64 << 10;
/// Number of bytes that are kept at least until the verdict, for a judge that needs all of them.
const WHOLE_OUTPUT: usize = 16 << 20;

/// The state of the thread that runs the test.
pub(super) struct WorkerState<'a> {
    pub(super) worker: &'a mut Worker,
    pub(super) scratch_dir: &'a mut ScratchDir,
    /// Gets the lock of a serial test.
    pub(super) serial_lock: &'a mut Option<SerialLock>,
}

/// Runs the lease's test on this thread and judges it. Calls `started` just before the process starts.
pub(super) fn attempt(
    state: WorkerState<'_>,
    control: &Control,
    (lease, alone): (LeaseId, bool),
    test: LeasedTest,
    switch: &StopSwitch,
    started: &mut dyn FnMut(&TestCase),
) -> LeaseResult {
    let setup = &control.setup;
    let case = match test {
        LeasedTest::Case(case) => *case,
        LeasedTest::Id { id, cases } => match cases.case(id) {
            Ok(case) => case,
            Err(unrunnable) => {
                return LeaseResult::Failed(Box::new(Failed::unrunnable(*unrunnable)));
            }
        },
    };
    let needs_network = case
        .process
        .as_ref()
        .is_some_and(|process| process.needs_network);
    let isolated = case.serial && setup.isolates_serial && !alone && !needs_network;
    let permit = setup
        .permits
        .as_ref()
        .and_then(|permits| permits.claim(&case, isolated));
    while permit
        .as_ref()
        .is_some_and(|permit| !permit.wait(Permits::LOOK))
    {
        if switch.is_raised() {
            return LeaseResult::Withdrawn;
        }
    }
    if case.serial && !isolated {
        let Some(lock) = SerialLock::take(switch) else {
            return LeaseResult::Withdrawn;
        };
        *state.serial_lock = Some(lock);
    }
    let Some(warm) = warm_run(&case, control) else {
        return run_case(state, control, (lease, isolated), case, switch, started);
    };
    started(&case);
    let passed = warming::pass(
        (state.worker, state.scratch_dir),
        control,
        (lease, &case, warm),
        switch,
    );
    match passed {
        Some((output, judgement)) if !warm.checked => {
            let run = evidence(&case, setup).of(output, judgement);
            LeaseResult::Judged(Box::new(Judged::new(case, run)))
        }
        _ if switch.is_raised() => LeaseResult::Withdrawn,
        _ => {
            let mut result = run_case(state, control, (lease, isolated), case, switch, &mut |_| {});
            if let LeaseResult::Judged(judged) = &mut result
                && passed.is_some()
                && judged.run.judgement.outcome != Outcome::Pass
            {
                judged.run.output.warmth = Some(Warmth::Refuted);
                control.engines.end();
            }
            result
        }
    }
}

fn run_case(
    WorkerState {
        worker,
        scratch_dir,
        ..
    }: WorkerState<'_>,
    control: &Control,
    (lease, isolated): (LeaseId, bool),
    case: TestCase,
    switch: &StopSwitch,
    started: &mut dyn FnMut(&TestCase),
) -> LeaseResult {
    let setup = &control.setup;
    let root = setup.launcher.root();
    // The client must not see paths of this machine.
    let rewritten = |reason: String| match &setup.client {
        Some(client) => client.rewrite_text(reason),
        None => reason,
    };
    let prepared = match &case.setup {
        Some(command) => control
            .setups
            .result(command, || prepare(worker, setup, lease, command, switch)),
        None => Some(Ok(())),
    };
    match prepared {
        Some(Ok(())) => {}
        None => return LeaseResult::Withdrawn,
        // Another machine may have what the command needs.
        Some(Err(reason)) if setup.client.is_some() => {
            return LeaseResult::Unable {
                reason: rewritten(reason),
            };
        }
        Some(Err(reason)) => return LeaseResult::Failed(Box::new(Failed::of(case, reason))),
    }
    let (expected, unreadable) = match expected(&case, root, setup.exec.writes_expected) {
        Ok(expected) => (expected, None),
        Err(reason) => (None, Some(rewritten(reason))),
    };
    let compiled = case
        .recipe
        .as_deref()
        .map(|recipe| scratch_dir.put(recipe, root))
        .transpose();
    let surroundings = |it| {
        Ok((
            it,
            Surroundings::new(&case, (lease, isolated), setup, scratch_dir, root)?,
        ))
    };
    let (compiled, surroundings) = match compiled.and_then(surroundings) {
        Ok(both) => both,
        Err(error) => {
            let full = error.of_system().is_some_and(is_shortage);
            let reason = rewritten(format!("cannot assemble the test: {error}"));
            return match setup.client {
                Some(_) if full => LeaseResult::Unable { reason },
                _ => LeaseResult::Failed(Box::new(Failed::of(case, reason))),
            };
        }
    };
    let argv = surroundings.command(case.argv(root, &setup.builtin, compiled.as_deref()), setup);
    let marker = setup.run.value(lease);
    let orphans = setup.orphans.as_ref().map(|orphans| (orphans, lease));
    let env = &*surroundings.env;
    let wiring = surroundings.wiring();
    let launch = Launch {
        argv: &argv,
        env,
        unset: &case.unset_env,
        marker: &marker,
        orphans,
        wiring,
    };
    let limits = limits(&case, setup);
    started(&case);
    let place = (scratch_dir.slot(), control);
    let ran = run(
        worker,
        place,
        &case,
        expected.as_deref(),
        (launch, limits),
        switch,
    );
    let ran = ran.and_then(|ran| surroundings.checked(ran));
    match ran {
        Ok(None) => LeaseResult::Withdrawn,
        Ok(Some((output, mut judgement))) => {
            control.oom_kills.explain(&output, &mut judgement);
            let run_trial = |trial: &TestCase| {
                let compiled = trial
                    .recipe
                    .as_deref()
                    .map(|recipe| scratch_dir.put(recipe, root))
                    .transpose();
                let compiled = compiled.map_err(|error| rewritten(error.to_string()))?;
                let argv = trial.argv(root, &setup.builtin, compiled.as_deref());
                let launch = Launch {
                    argv: &argv,
                    ..launch
                };
                let limits = Limits {
                    timeout: trial.timeout,
                    cap: SETUP_OUTPUT,
                    ..limits
                };
                let ran = run(worker, place, trial, None, (launch, limits), switch);
                Ok(ran
                    .map_err(|error| rewritten(error.to_string()))?
                    .map(|(output, _)| output))
            };
            if !control.trials.confirm(&case, run_trial) {
                return LeaseResult::Withdrawn;
            }
            let expected = expected.as_deref();
            let compiled = compiled.as_deref();
            let run = RunEvidence {
                expected,
                compiled,
                ..evidence(&case, setup)
            }
            .of(output, judgement);
            LeaseResult::of_run(case, run, unreadable)
        }
        Err(error) if setup.client.is_some() && error.is_machines_fault(root) => {
            LeaseResult::Unable {
                reason: rewritten(error.to_string()),
            }
        }
        Err(error) => LeaseResult::Failed(Box::new(Failed::of(case, rewritten(error.to_string())))),
    }
}

/// Returns the evidence of a test that has neither an expected file nor a made one.
fn evidence<'a>(case: &'a TestCase, setup: &'a Setup) -> RunEvidence<'a> {
    let root = setup.launcher.root();
    let client = setup.client.as_ref();
    RunEvidence {
        case,
        expected: None,
        root,
        compiled: None,
        client,
        cap: setup.exec.output_cap,
    }
}

fn limits(case: &TestCase, setup: &Setup) -> Limits {
    let abort = case
        .process
        .as_ref()
        .is_some_and(|process| process.abort_on_timeout);
    let least = if case.judge.needs_whole_output() {
        WHOLE_OUTPUT
    } else {
        0
    };
    Limits {
        timeout: case.timeout,
        grace: case.term_grace,
        abort,
        cap: setup.exec.output_cap.max(least),
    }
}

/// Runs a setup command. Returns why its tests cannot run, if it fails; `None` if it was stopped.
fn prepare(
    worker: &mut Worker,
    setup: &Setup,
    lease: LeaseId,
    command: &SetupCommand,
    switch: &StopSwitch,
) -> Option<Result<(), String>> {
    let argv = command.argv(setup.launcher.root(), &setup.builtin);
    let marker = setup.run.value(lease);
    let launch = Launch::plain(&argv, &command.env, &command.unset_env, &marker);
    let limits = Limits {
        timeout: command.timeout,
        grace: Some(SETUP_GRACE),
        abort: false,
        cap: SETUP_OUTPUT,
    };
    let ended = worker.run(
        &setup.launcher,
        launch,
        limits,
        [&mut |_| {}, &mut |_| {}],
        switch,
    );
    if let Some(orphans) = &setup.orphans {
        // The test has the same lease, and would be blamed for them.
        orphans.test_ended(lease, &|other| other == lease);
    }
    let failure = match ended {
        Ok(Ended { stopped: true, .. }) => return None,
        Ok(Ended { output, .. }) if output.exit.success() && !output.timed_out => {
            return Some(Ok(()));
        }
        Ok(Ended {
            suspended: Some(why),
            ..
        }) => why,
        Ok(Ended { output, .. }) => return Some(Err(setup_failure(command, &output))),
        Err(error) => error.to_string(),
    };
    Some(Err(setup_failed(command, &failure)))
}

/// Runs a test until it is judged, with one time limit for all runs: tests of predictable builds run several times.
/// Returns the last output, with the time and memory of all runs; `None` if the test was stopped.
fn run(
    worker: &mut Worker,
    (slot, Control { setup, servers, .. }): (usize, &Control),
    case: &TestCase,
    expected: Option<&[u8]>,
    (launch, limits): (Launch<'_>, Limits),
    switch: &StopSwitch,
) -> Result<Option<(Output, Judgement)>, ProcessError> {
    if can_fork(case, launch.argv, &setup.builtin) {
        let forked = servers.with_server(
            (slot, &setup.launcher, launch),
            &setup.builtin,
            |server, args| {
                let once = &mut |limits, long: [LongReader<'_>; 2]| {
                    worker
                        .run_forked(server, args, limits, long, switch)
                        .ok_or(())
                };
                until_judged(setup, case, expected, limits, once).ok()
            },
        );
        if forked.is_some() || switch.is_raised() {
            return Ok(forked.flatten());
        }
    }
    until_judged(setup, case, expected, limits, &mut |limits, long| {
        worker.run(&setup.launcher, launch, limits, long, switch)
    })
}

fn until_judged<E>(
    setup: &Setup,
    case: &TestCase,
    expected: Option<&[u8]>,
    limits: Limits,
    once: &mut impl FnMut(Limits, [LongReader<'_>; 2]) -> Result<Ended, E>,
) -> Result<Option<(Output, Judgement)>, E> {
    let mut judging = Judging::new(&case.judge, expected);
    let mut spent = Duration::ZERO;
    let mut memory = Memory::default();
    let mut started = None;
    loop {
        let limits = Limits {
            timeout: limits.timeout.saturating_sub(spent),
            ..limits
        };
        let [mut out, mut err] = [(); 2].map(|()| Rewriter::new(setup.client.as_ref()));
        let mut read_out = |bytes: &[u8]| out.read(bytes, |bytes| judging.stdout.read(bytes));
        let mut read_err = |bytes: &[u8]| err.read(bytes, |bytes| judging.stderr.read(bytes));
        let long: [LongReader<'_>; 2] = [&mut read_out, &mut read_err];
        let Ended {
            mut output,
            stopped,
            suspended,
        } = once(limits, long)?;
        if stopped {
            return Ok(None);
        }
        out.finish(|bytes| judging.stdout.read(bytes));
        err.finish(|bytes| judging.stderr.read(bytes));
        if let Some(client) = &setup.client {
            client.rewrite(&mut output);
        }
        spent += output.duration;
        output.duration = spent;
        memory = memory.max(output.memory);
        output.memory = memory;
        started = started.or(output.started);
        output.started = started;
        let suspended = suspended.map(|why| Judgement {
            outcome: Outcome::Fail,
            why: Some(why),
        });
        if let Some(judgement) = suspended.or_else(|| judging.judge(&output)) {
            return Ok(Some((output, judgement)));
        }
    }
}
