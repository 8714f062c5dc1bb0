//! Runs one lease, from its case to its ending.

use std::io;
use std::path::Path;
use std::time::Duration;

use flotilla_messages::judge::{self, Judging};
use flotilla_messages::port::work::JudgedRun;
use flotilla_messages::untrusted::LONG;
use flotilla_messages::{
    Judgement, Memory, Outcome, Output, SetupCommand, TestCase, shell_words, untrusted_lines,
};

use super::client_paths::{Rewriter, is_machines_fault, is_shortage};
use super::control::{Control, Setup};
use super::leased_test::LeasedTest;
use super::origins::name_origins;
use super::permits::Permits;
use super::scratch_dir::ScratchDir;
use super::serial_lock::SerialLock;
use super::surroundings::Surroundings;
use super::tree_file::TreeFiles;
use crate::execution::executor::{Failed, Judged, LeaseId, LeaseResult};
use crate::execution::process::{
    Ended, Launch, Limits, LongReader, ProcessError, StopSignal, Wiring, Worker,
};

/// The time between SIGTERM and SIGKILL for a setup command that exceeds its time limit.
const SETUP_GRACE: Duration = Duration::from_secs(2);
/// Number of bytes that are kept of each stream of a setup command or a trial.
const SETUP_OUTPUT: usize = 64 << 10;
/// Number of bytes that are kept at least until the verdict, for a judge that needs all of them.
const WHOLE_OUTPUT: usize = 16 << 20;
/// Maximum number of lines of each stream that are shown if it fails.
const SETUP_LINES: usize = 20;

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
    stop_signal: &StopSignal,
    started: &mut dyn FnMut(&TestCase),
) -> LeaseResult {
    let setup = &control.setup;
    let case = match test {
        LeasedTest::Case(case) => *case,
        LeasedTest::Id { id, cases } => match cases.case(id) {
            Ok(case) => case,
            Err(unrunnable) => return LeaseResult::Failed(Box::new(Failed::unrunnable(*unrunnable))),
        },
    };
    let needs_network = case.process.as_ref().is_some_and(|process| process.needs_network);
    let isolated = case.serial && setup.isolates_serial && !alone && !needs_network;
    let permit = setup.permits.as_ref().and_then(|permits| permits.claim(&case, isolated));
    while permit.as_ref().is_some_and(|permit| !permit.wait(Permits::LOOK)) {
        if stop_signal.is_raised() {
            return LeaseResult::Withdrawn;
        }
    }
    if case.serial && !isolated {
        let Some(lock) = SerialLock::take(stop_signal) else { return LeaseResult::Withdrawn };
        *state.serial_lock = Some(lock);
    }
    run_case(state, control, (lease, isolated), case, stop_signal, started)
}

fn run_case(
    WorkerState { worker, scratch_dir, .. }: WorkerState<'_>,
    control: &Control,
    (lease, isolated): (LeaseId, bool),
    case: TestCase,
    stop_signal: &StopSignal,
    started: &mut dyn FnMut(&TestCase),
) -> LeaseResult {
    let setup = &control.setup;
    let root = setup.launcher.root();
    let files = TreeFiles { root, of_client: setup.client.is_some() };
    // The client must not see paths of this machine.
    let rewritten = |reason: String| match &setup.client {
        Some(client) => client.rewrite_text(reason),
        None => reason,
    };
    let prepared = match &case.setup {
        Some(command) => {
            control.setups.result(command, || prepare(worker, setup, lease, command, stop_signal))
        }
        None => Some(Ok(())),
    };
    match prepared {
        Some(Ok(())) => {}
        None => return LeaseResult::Withdrawn,
        // Another machine may have what the command needs.
        Some(Err(reason)) if setup.client.is_some() => {
            return LeaseResult::Unable { reason: rewritten(reason) };
        }
        Some(Err(reason)) => return LeaseResult::Failed(Box::new(Failed::of(case, reason))),
    }
    let (expected, unreadable) = match expected(&case, files, setup.writes_expected) {
        Ok(expected) => (expected, None),
        // A test that skips itself needs no expected file.
        Err(reason) if case.judge.may_skip() => (None, Some(reason)),
        Err(reason) => return LeaseResult::Failed(Box::new(Failed::of(case, rewritten(reason)))),
    };
    let compiled = case.recipe.as_deref().map(|recipe| scratch_dir.put(recipe, files)).transpose();
    let surroundings = |it| Ok((it, Surroundings::new(&case, (lease, isolated), setup, scratch_dir, files)?));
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
    let (env, wiring) = (&*surroundings.env, surroundings.wiring());
    let launch = Launch { argv: &argv, env, unset: &case.unset_env, marker: &marker, orphans, wiring };
    let limits = limits(&case, setup);
    started(&case);
    let ran = run(worker, setup, &case, expected.as_deref(), (launch, limits), stop_signal);
    let ran = ran.and_then(|ran| surroundings.checked(ran));
    match (ran, unreadable) {
        (Ok(None), _) => LeaseResult::Withdrawn,
        (Ok(Some((_, judgement))), Some(reason)) if judgement.outcome != Outcome::Skip => {
            LeaseResult::Failed(Box::new(Failed::of(case, rewritten(reason))))
        }
        (Ok(Some((mut output, judgement))), _) => {
            let run_trial = |trial: &TestCase| {
                let compiled =
                    trial.recipe.as_deref().map(|recipe| scratch_dir.put(recipe, files)).transpose();
                let compiled = compiled.map_err(|error| rewritten(error.to_string()))?;
                let argv = trial.argv(root, &setup.builtin, compiled.as_deref());
                let launch = Launch { argv: &argv, ..launch };
                let limits = Limits { timeout: trial.timeout, cap: SETUP_OUTPUT, ..limits };
                let ran = run(worker, setup, trial, None, (launch, limits), stop_signal);
                Ok(ran.map_err(|error| rewritten(error.to_string()))?.map(|(output, _)| output))
            };
            if !setup.trials.confirm(&case, run_trial) {
                return LeaseResult::Withdrawn;
            }
            judge::remove_reports(&case.judge, &mut output);
            if let (Some(recipe), Some(compiled)) = (&case.recipe, &compiled) {
                name_origins(&mut output, recipe, compiled, files, setup.client.as_ref());
            }
            let difference = difference(&case, &output, &judgement, expected.as_deref());
            [&mut output.stdout, &mut output.stderr].into_iter().for_each(|it| it.cut_to(setup.output_cap));
            let run = JudgedRun { output, judgement, difference };
            LeaseResult::Judged(Box::new(Judged::new(case, run)))
        }
        (Err(error), _) if setup.client.is_some() && is_machines_fault(&error) => {
            LeaseResult::Unable { reason: rewritten(error.to_string()) }
        }
        (Err(error), _) => LeaseResult::Failed(Box::new(Failed::of(case, rewritten(error.to_string())))),
    }
}

fn limits(case: &TestCase, setup: &Setup) -> Limits {
    let abort = case.process.as_ref().is_some_and(|process| process.abort_on_timeout);
    let least = if case.judge.needs_whole_output() { WHOLE_OUTPUT } else { 0 };
    Limits { timeout: case.timeout, grace: case.term_grace, abort, cap: setup.output_cap.max(least) }
}

/// Runs a setup command. Returns why its tests cannot run, if it fails; `None` if it was stopped.
fn prepare(
    worker: &mut Worker,
    setup: &Setup,
    lease: LeaseId,
    command: &SetupCommand,
    stop_signal: &StopSignal,
) -> Option<Result<(), String>> {
    let argv = command.argv(setup.launcher.root(), &setup.builtin);
    let marker = setup.run.value(lease);
    let launch = Launch {
        argv: &argv,
        env: &command.env,
        unset: &command.unset_env,
        marker: &marker,
        orphans: None,
        wiring: Wiring::Pipes,
    };
    let limits =
        Limits { timeout: command.timeout, grace: Some(SETUP_GRACE), abort: false, cap: SETUP_OUTPUT };
    let ended = worker.run(&setup.launcher, launch, limits, [&mut |_| {}, &mut |_| {}], stop_signal);
    if let Some(orphans) = &setup.orphans {
        // The test has the same lease, and would be blamed for them.
        orphans.test_ended(lease, &|other| other == lease);
    }
    let failure = match ended {
        Ok(Ended { stopped: true, .. }) => return None,
        Ok(Ended { output, .. }) if output.exit.success() && !output.timed_out => return Some(Ok(())),
        Ok(Ended { suspended: Some(why), .. }) => why,
        Ok(Ended { output, .. }) => {
            let how = match output.timed_out {
                true => format!("it did not end within {} s", command.timeout.as_secs_f64()),
                false => format!("it ended with {}", output.exit),
            };
            let texts = [&output.stdout, &output.stderr].map(|stream| last_lines(&stream.text()));
            texts.into_iter().filter(|text| !text.is_empty()).fold(how, |all, text| format!("{all}\n{text}"))
        }
        Err(error) => error.to_string(),
    };
    let words = shell_words::words(command.relative_argv());
    Some(Err(format!("the setup command `{}` failed: {failure}", String::from_utf8_lossy(&words))))
}

/// Returns the end of a text: what a program prints last usually explains its failure.
fn last_lines(text: &str) -> String {
    let lines: Vec<&str> = text.trim_end().lines().collect();
    untrusted_lines(lines[lines.len().saturating_sub(SETUP_LINES)..].join("\n"), LONG / 2)
}

/// Runs a test until it is judged, with one time limit for all runs: tests of predictable builds run several times.
/// Returns the last output, with the time and memory of all runs; `None` if the test was stopped.
fn run(
    worker: &mut Worker,
    setup: &Setup,
    case: &TestCase,
    expected: Option<&[u8]>,
    (launch, limits): (Launch<'_>, Limits),
    stop_signal: &StopSignal,
) -> Result<Option<(Output, Judgement)>, ProcessError> {
    let mut judging = Judging::new(&case.judge, expected);
    let mut spent = Duration::ZERO;
    let (mut memory, mut started) = (Memory::default(), None);
    loop {
        let limits = Limits { timeout: limits.timeout.saturating_sub(spent), ..limits };
        let [mut out, mut err] = [(); 2].map(|()| Rewriter::new(setup.client.as_ref()));
        let mut read_out = |bytes: &[u8]| out.read(bytes, |bytes| judging.stdout.read(bytes));
        let mut read_err = |bytes: &[u8]| err.read(bytes, |bytes| judging.stderr.read(bytes));
        let long: [LongReader<'_>; 2] = [&mut read_out, &mut read_err];
        let Ended { mut output, stopped, suspended } =
            worker.run(&setup.launcher, launch, limits, long, stop_signal)?;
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
        let suspended = suspended.map(|why| Judgement { outcome: Outcome::Fail, why: Some(why) });
        if let Some(judgement) = suspended.or_else(|| judging.judge(&output)) {
            return Ok(Some((output, judgement)));
        }
    }
}

/// Returns how an output differs from the expected one, if that explains an unexpected outcome.
fn difference(
    case: &TestCase,
    output: &Output,
    judgement: &Judgement,
    expected: Option<&[u8]>,
) -> Option<String> {
    // V8 also shows a difference for a test that should fail and passed. Reporting a mismatch would be wrong there.
    if case.expectation.allows(judgement.outcome) || judgement.outcome == Outcome::Pass {
        return None;
    }
    // A process that a signal has ended did not print everything.
    if case.judge.crashed(output) {
        return None;
    }
    let file = case.expected_file.as_ref()?.relative();
    judge::difference(&case.judge, output, expected, &file)
}

/// Reads the expected file before the test starts: a test that cannot be judged need not run, unless it may skip itself.
/// With `may_lack_it`, a missing file counts as an empty one.
fn expected(case: &TestCase, files: TreeFiles<'_>, may_lack_it: bool) -> Result<Option<Vec<u8>>, String> {
    let Some(file) = &case.expected_file else { return Ok(None) };
    let path = file.resolve(files.root);
    match files.read(path.as_ref()) {
        Ok(bytes) => Ok(Some(bytes)),
        Err(error) if may_lack_it && error.kind() == io::ErrorKind::NotFound => Ok(Some(Vec::new())),
        Err(error) => {
            let hint = if error.kind() == io::ErrorKind::NotFound { "; --update writes it" } else { "" };
            Err(format!("cannot read the expected output {}: {error}{hint}", Path::new(&path).display()))
        }
    }
}
