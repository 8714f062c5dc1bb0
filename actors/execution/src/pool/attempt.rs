//! Runs one lease, from its case to its result.

use std::cell::Cell;
use std::error::Error;
use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use flotilla_judge::{Judging, RegexCache, has_native_stack};
use flotilla_messages::port::work::JudgedRun;
use flotilla_messages::{
    Comparison, Judgement, Memory, Outcome, Output, Service, SetupCommand, Stacks, Streams,
    TestCase,
};
use flotilla_os::process::{
    Ended, FORK_SERVER, Launch, Limits, LongReader, ProcessError, SerialLock, StopSwitch, Worker,
};

use super::baseline;
use super::client_paths::Rewriter;
use super::control::{Control, Setup};
use super::evidence::{RunEvidence, expected_output};
use super::permits::Permits;
use super::prerequisites::SetupError;
use super::residents::{FORKS_PER_SERVER, can_fork};
use super::scratch_dir::{ScratchDir, ScratchError};
use super::services::{self, ServicePlace};
use super::stacks::StackCollector;
use super::surroundings::Surroundings;
use super::warm::WarmSlot;
use crate::executor::{BaselineTrial, Failed, LeaseId, LeaseResult};

/// The time between SIGTERM and SIGKILL for a setup command that exceeds its time limit.
const SETUP_GRACE: Duration = Duration::from_secs(2);
/// Number of bytes that are kept of each stream of a setup command or a trial.
const SETUP_OUTPUT: usize = 64 << 10;
/// Number of bytes that are kept at least until the verdict, for a judge that needs all of them.
const WHOLE_OUTPUT: usize = 16 << 20;
/// The most bytes of subtests that a client gets. A frame has room for these beside both streams.
const MAX_SENT_SUBTESTS: usize = 3 << 19;

/// The signals with which a program crashes. Others come from outside, so a stack would say nothing.
const CRASH_SIGNALS: [&str; 7] = [
    "SIGSEGV", "SIGBUS", "SIGILL", "SIGFPE", "SIGTRAP", "SIGABRT", "SIGSYS",
];

/// An output with its judgement; `None` if the test was stopped.
type Ran = Option<(Output, Judgement)>;

/// One attempt at a test, on the thread of its slot.
pub(super) struct Attempt<'a> {
    pub(super) control: &'a Control,
    pub(super) lease: LeaseId,
    pub(super) switch: &'a StopSwitch,
    pub(super) worker: &'a mut Worker,
    pub(super) scratch_dir: &'a mut ScratchDir,
    pub(super) regexes: &'a RegexCache,
    /// Gets the lock of a serial test, which must outlive the attempt and the test's orphans.
    pub(super) serial_lock: &'a mut Option<SerialLock>,
    /// Is called once, just before the first process of the test starts.
    pub(super) started: Option<&'a mut dyn FnMut(&TestCase)>,
    /// Is called if the test passes and is then run on the baseline as well.
    pub(super) baseline_tried: &'a dyn Fn(BaselineTrial),
    pub(super) warm: &'a mut WarmSlot,
}

impl<'a> Attempt<'a> {
    /// Runs the test and judges it. `alone` is [`Lease::alone`](crate::executor::Lease::alone).
    pub(super) fn run(mut self, case: TestCase, alone: bool) -> LeaseResult {
        let setup = self.setup();
        let needs_network = case.process.as_ref().is_some_and(|it| it.needs_network);
        // A network namespace would have no service.
        let shares_network = alone || needs_network || case.service.is_some();
        let isolated = case.serial && setup.isolates_serial && !shares_network;

        // The tests of other runs on this machine may be in the way. The daemon knows about HEAVY
        // tests and groups, and the lock keeps serial tests apart even without a daemon.
        let permits = setup.permits.as_ref();
        let permit = permits.and_then(|permits| permits.claim(&case, isolated));
        while let Some(permit) = &permit
            && !permit.wait(Permits::LOOK)
        {
            if self.switch.is_raised() {
                return LeaseResult::Withdrawn;
            }
        }
        if case.serial && !isolated {
            let Some(lock) = SerialLock::take(self.switch) else {
                return LeaseResult::Withdrawn;
            };
            *self.serial_lock = Some(lock);
        }

        if let Some(command) = &case.setup {
            match self
                .control
                .setups
                .result(command, || self.run_setup(command))
            {
                Some(Ok(())) => {}
                None => return LeaseResult::Withdrawn,
                Some(Err(error)) if error.is_shortage => return self.unable(error.to_string()),
                // Another machine may have what the command needs.
                Some(Err(error)) => return self.cannot_run(case, error.to_string(), true),
            }
        }
        let result = match case.service.clone() {
            Some(service) => self.run_with_service(case, &service),
            None => self.run_prepared(case, isolated),
        };
        if setup.client.is_some() && has_too_many_subtests(&result) {
            return self.unable("the results of its subtests are too large to be sent".into());
        }
        result
    }

    /// Runs a test beside its service. Its result counts only if the service has lived to its end.
    fn run_with_service(&mut self, case: TestCase, service: &Service) -> LeaseResult {
        let setup = self.setup();
        let services = &self.control.services;
        let place = || ServicePlace {
            launcher: setup.launcher.clone(),
            builtin: setup.builtin.clone(),
            marker: setup.run.value(services::LEASE),
            scratch: setup.scratch.clone(),
        };
        let ports = match services.ports(service, place, self.switch) {
            Some(Ok(ports)) => ports,
            Some(Err(error)) => return self.unable(error.to_string()),
            None => return LeaseResult::Withdrawn,
        };
        let mut result = self.run_prepared(ports.told_case(&case), false);
        if let LeaseResult::Judged(judged) = &mut result {
            if let Err(error) = services.check(service) {
                return self.unable(error.to_string());
            }
            // Otherwise the ports would make it another test in each run.
            judged.case = case;
        }
        result
    }

    /// Runs a test for which this machine is ready, and tries the baseline on it if that is due.
    fn run_prepared(&mut self, case: TestCase, isolated: bool) -> LeaseResult {
        let setup = self.setup();
        let mut result = self.run_warm_or_cold(case, isolated);
        if let LeaseResult::Judged(judged) = &mut result {
            self.report_ends_of_engines(judged);
        }
        if let Some(baseline) = &setup.exec.baseline
            && let LeaseResult::Judged(judged) = &result
            && judged.run.judgement.outcome == Outcome::Pass
        {
            let budget = &self.control.baseline_trials;
            let root = setup.launcher.root();
            let again = &mut Again {
                attempt: self,
                isolated,
            };
            if let Some(trial) = baseline::try_on(baseline, budget, root, &judged.case, again) {
                (self.baseline_tried)(trial);
            }
        }
        result
    }

    /// Runs the test in a process of its own. `isolated`: the process gets a network namespace.
    pub(super) fn run_cold(&mut self, case: TestCase, isolated: bool) -> LeaseResult {
        let control = self.control;
        let setup = self.setup();
        let root = setup.launcher.root();

        // A test whose expected file is missing still runs, so that the report can show its output.
        let (expected, unreadable) = match expected_output(&case, root, setup.exec.writes_expected)
        {
            Ok(expected) => (expected, None),
            Err(error) if error.is_shortage() => return self.unable(error.to_string()),
            Err(error) => (None, Some(self.for_client(error.to_string()))),
        };
        let assembled = self.compile(&case).and_then(|compiled| {
            let surroundings =
                Surroundings::new(&case, self.lease, isolated, setup, self.scratch_dir)?;
            Ok((compiled, surroundings))
        });
        let (compiled, surroundings) = match assembled {
            Ok(both) => both,
            Err(error) => {
                let reason = format!("cannot assemble the test: {error}");
                if error.is_machines_fault() {
                    return self.unable(reason);
                }
                return self.cannot_run(case, reason, false);
            }
        };

        let argv = surroundings.command(&case, compiled.as_deref(), setup);
        let launch = surroundings.launch(&argv, &case, setup);
        let limits = limits(&case, setup);
        self.announce(&case);
        let collector = self.collector(launch);
        let mut inspected = launch;
        if setup.exec.stacks > 0 && !case.expectation.allows(Outcome::Timeout) {
            inspected.inspector = Some(&collector);
        }
        let ran = self.run_process(&case, expected.as_deref(), inspected, limits);
        let (mut output, mut judgement) = match ran.and_then(|ran| surroundings.checked(ran)) {
            Ok(Some(ran)) => ran,
            Ok(None) => return LeaseResult::Withdrawn,
            Err(error) if error.is_shortage() => return self.unable(error.to_string()),
            Err(error) => {
                return self.cannot_run(case, error.to_string(), error.is_machines_fault(root));
            }
        };
        control.oom_kills.explain(&output, &mut judgement);

        // The trial comes after the first test, under the very same conditions. If it fails, the
        // outcome says nothing about the test, and the run ends.
        let run_trial = |trial: &TestCase| {
            let ran = self.run_trial(trial, launch, limits);
            ran.map_err(|error| self.for_client(error.to_string()).into())
        };
        if !control.trials.confirm(&case, run_trial) {
            return LeaseResult::Withdrawn;
        }
        let evidence = RunEvidence {
            expected: expected.as_deref(),
            compiled: compiled.as_deref(),
            ..self.evidence(&case)
        };
        if judgement.outcome != Outcome::Pass && !case.expectation.allows(judgement.outcome) {
            let of_hang = collector.of_hang.take();
            self.diagnose(&evidence, isolated, &mut output, &judgement, of_hang);
        }
        let run = evidence.complete(output, judgement);
        LeaseResult::from_run(case, run, unreadable)
    }

    /// Adds the comparison with the baseline and the stacks to the output of an unexpected failure. `stacks` are those
    /// of a hang.
    fn diagnose(
        &mut self,
        evidence: &RunEvidence<'_>,
        isolated: bool,
        output: &mut Output,
        judgement: &Judgement,
        mut stacks: Option<Stacks>,
    ) {
        let setup = self.setup();
        let case = evidence.case;
        let mut is_excusable = false;
        if let Some(baseline) = &setup.exec.baseline {
            let mut run = evidence.complete(output.clone(), judgement.clone());
            let again = &mut Again {
                attempt: self,
                isolated,
            };
            let comparison = baseline::compare(baseline, evidence.root, case, &mut run, again);
            output.diagnosis_mut().baseline = comparison;
            stacks = stacks.or_else(|| run.output.stacks().cloned());
            is_excusable = baseline.excuses && comparison == Some(Comparison::AlreadyFailing);
        }
        // A failure that will be excused must not use up the stacks of the new ones.
        if stacks.is_none()
            && !is_excusable
            && flotilla_judge::is_unmeant_end(&case.judge, judgement.outcome)
            && can_debug(case, output)
            && self.control.stacks.claim()
        {
            stacks = self.debug_crash(case, isolated, output);
        }
        output.diagnosis_mut().stacks = stacks.map(|stacks| Stacks {
            text: self.for_client(stacks.text),
            ..stacks
        });
    }

    /// Runs a test that has crashed once more, in a debugger.
    fn debug_crash(&mut self, case: &TestCase, isolated: bool, crash: &Output) -> Option<Stacks> {
        let signal = crash.exit.signal_name()?;
        self.rerun_in_debugger(case, isolated, signal)
            .inspect_err(|error| log::warn!("no stacks: {error}"))
            .ok()
    }

    fn rerun_in_debugger(
        &mut self,
        case: &TestCase,
        isolated: bool,
        signal: &str,
    ) -> Result<Stacks, ScratchError> {
        let setup = self.setup();
        let compiled = self.start_afresh(case)?;
        let surroundings = Surroundings::new(case, self.lease, isolated, setup, self.scratch_dir)?;
        let argv = surroundings.command(case, compiled.as_deref(), setup);
        let script = self.scratch_dir.own_file("debugger")?;
        let collector = self.collector(surroundings.launch(&argv, case, setup));
        Ok(collector.rerun_crash(signal, &script))
    }

    fn collector<'l>(&self, launch: Launch<'l>) -> StackCollector<'l>
    where
        'a: 'l,
    {
        StackCollector {
            budget: &self.control.stacks,
            launcher: &self.setup().launcher,
            launch,
            switch: self.switch,
            of_hang: Cell::default(),
        }
    }

    /// Prepares for another process of the test. What the last one has left, such as files and ports,
    /// must not affect it, and a trial may have replaced the test's file. Returns that file's path.
    fn start_afresh(&mut self, case: &TestCase) -> Result<Option<PathBuf>, ScratchError> {
        self.scratch_dir.clear();
        self.scratch_dir.for_test()?;
        self.end_orphans();
        self.compile(case)
    }

    /// Ends the processes of this lease that have outlived their parents.
    fn end_orphans(&self) {
        if let Some(orphans) = &self.setup().orphans {
            orphans.test_ended(self.lease, &|other| other == self.lease);
        }
    }

    /// Runs a test again after its attempt, without reporting it; `None` if it was stopped.
    fn run_again(
        &mut self,
        case: &TestCase,
        isolated: bool,
    ) -> Result<Option<JudgedRun>, Box<dyn Error>> {
        if self.switch.is_raised() {
            return Ok(None);
        }
        let setup = self.setup();
        let expected = expected_output(case, setup.launcher.root(), setup.exec.writes_expected)?;
        let expected = expected.as_deref();
        let compiled = self.start_afresh(case)?;
        let surroundings = Surroundings::new(case, self.lease, isolated, setup, self.scratch_dir)?;
        let argv = surroundings.command(case, compiled.as_deref(), setup);
        let launch = surroundings.launch(&argv, case, setup);
        let mut worker = Worker::new()?.unviewed();
        let ran = until_judged(
            setup,
            self.regexes,
            case,
            expected,
            limits(case, setup),
            &mut |limits, long| worker.run(&setup.launcher, launch, limits, long, self.switch),
        )?;
        let evidence = RunEvidence {
            expected,
            compiled: compiled.as_deref(),
            ..self.evidence(case)
        };
        let ran = surroundings.checked(ran)?;
        Ok(ran.map(|(output, judgement)| evidence.complete(output, judgement)))
    }

    /// Runs a setup command; `None` if it was stopped.
    fn run_setup(&mut self, command: &SetupCommand) -> Option<Result<(), SetupError>> {
        let setup = self.setup();
        let argv = command.argv(setup.launcher.root(), &setup.builtin);
        let marker = setup.run.value(self.lease);
        let launch = Launch::plain(&argv, &command.env, &command.unset_env, &marker);
        let limits = Limits {
            timeout: command.timeout,
            grace: Some(SETUP_GRACE),
            abort: false,
            cap: SETUP_OUTPUT,
        };
        let ended = self
            .worker
            .run_plain(&setup.launcher, launch, limits, self.switch);
        // The test has the same lease, and would be blamed for what the command leaves behind.
        self.end_orphans();
        let error = match ended {
            Ok(Ended { stopped: true, .. }) => return None,
            Ok(Ended { output, .. }) if output.exit.success() && !output.timed_out => {
                return Some(Ok(()));
            }
            Ok(Ended {
                suspended: Some(why),
                ..
            }) => SetupError::new(command, why),
            Ok(Ended { output, .. }) => SetupError::from_output(command, &output),
            Err(error) => SetupError::from_process(command, &error),
        };
        Some(Err(error))
    }

    /// Runs the trial of an engine as the test was run: with its `launch` and its `limits`.
    fn run_trial(
        &mut self,
        trial: &TestCase,
        launch: Launch<'_>,
        limits: Limits,
    ) -> Result<Option<Output>, Box<dyn Error>> {
        let setup = self.setup();
        let compiled = self.compile(trial)?;
        let argv = trial.argv(setup.launcher.root(), &setup.builtin, compiled.as_deref());
        let launch = Launch {
            argv: &argv,
            ..launch
        };
        let limits = Limits {
            timeout: trial.timeout,
            cap: SETUP_OUTPUT,
            ..limits
        };
        // With --no-capture, the error of a trial would seem to be the test's.
        self.worker.set_viewed(false);
        let ran = self.run_process(trial, None, launch, limits);
        self.worker.set_viewed(true);
        Ok(ran?.map(|(output, _)| output))
    }

    /// Runs a command until it is judged: in a fork of the built-in shell if that is possible, or
    /// else in a new process.
    fn run_process(
        &mut self,
        case: &TestCase,
        expected: Option<&[u8]>,
        launch: Launch<'_>,
        limits: Limits,
    ) -> Result<Ran, ProcessError> {
        let setup = self.setup();
        let regexes = self.regexes;
        if can_fork(case, launch.argv, &setup.builtin) {
            let server_argv: Vec<OsString> = [&setup.builtin[..], &[FORK_SERVER.into()]].concat();
            let server_launch = Launch {
                argv: &server_argv,
                // The server runs many tests, so it gets no variable that names one.
                env: &case.env,
                ..launch
            };
            let args = &launch.argv[setup.builtin.len()..];
            let slot = self.scratch_dir.slot();
            let in_forks = |server: &mut _| {
                let once = &mut |limits, long: [LongReader<'_>; 2]| {
                    self.worker
                        .run_forked(server, args, limits, long, self.switch, launch.inspector)
                        .ok_or(())
                };
                until_judged(setup, regexes, case, expected, limits, once)
            };
            let servers = &self.control.servers;
            let forked = servers.with(
                slot,
                &setup.launcher,
                server_launch,
                FORKS_PER_SERVER,
                in_forks,
            );
            if let Some(Ok(ran)) = forked {
                return Ok(ran);
            }
            if self.switch.is_raised() {
                return Ok(None);
            }
        }
        until_judged(
            setup,
            regexes,
            case,
            expected,
            limits,
            &mut |limits, long| {
                self.worker
                    .run(&setup.launcher, launch, limits, long, self.switch)
            },
        )
    }

    /// Puts the file of a test together, if it has a recipe, and returns its path.
    fn compile(&mut self, case: &TestCase) -> Result<Option<PathBuf>, ScratchError> {
        let Some(recipe) = &case.recipe else {
            return Ok(None);
        };
        let root = self.setup().launcher.root();
        self.scratch_dir.put(recipe, root).map(Some)
    }

    /// Returns the result of a test that cannot run. If it `may_run_elsewhere`, because this machine lacks a program, and
    /// the test is a client's, the client tries another machine.
    fn cannot_run(&self, case: TestCase, reason: String, may_run_elsewhere: bool) -> LeaseResult {
        if may_run_elsewhere && self.setup().client.is_some() {
            return self.unable(reason);
        }
        LeaseResult::Failed(Box::new(Failed::new(case, self.for_client(reason))))
    }

    /// Returns the result of a test that a fault of this machine keeps from running. That is no verdict.
    fn unable(&self, reason: String) -> LeaseResult {
        LeaseResult::Unable {
            reason: self.for_client(reason),
        }
    }

    /// Replaces the paths of this machine in a text, which a client must not see.
    pub(super) fn for_client(&self, text: String) -> String {
        match &self.setup().client {
            Some(client) => client.rewrite_text(text),
            None => text,
        }
    }

    /// Returns the evidence of a test that has neither an expected file nor a made one.
    pub(super) fn evidence<'c>(&self, case: &'c TestCase) -> RunEvidence<'c>
    where
        'a: 'c,
    {
        let setup = self.setup();
        RunEvidence {
            case,
            expected: None,
            root: setup.launcher.root(),
            compiled: None,
            client: setup.client.as_ref(),
            cap: setup.exec.output_cap,
        }
    }

    pub(super) fn announce(&mut self, case: &TestCase) {
        if let Some(started) = self.started.take() {
            started(case);
        }
    }

    pub(super) fn setup(&self) -> &'a Setup {
        &self.control.setup
    }
}

/// Further runs of the test of an attempt, under the conditions of the first.
struct Again<'r, 'a> {
    attempt: &'r mut Attempt<'a>,
    isolated: bool,
}

impl baseline::Rerun for Again<'_, '_> {
    fn run(&mut self, case: &TestCase) -> Result<Option<JudgedRun>, Box<dyn Error>> {
        self.attempt.run_again(case, self.isolated)
    }

    fn debug(&mut self, case: &TestCase, crash: &Output) -> Option<Stacks> {
        // These stacks decide a verdict, so they do not depend on how many other tests have crashed before.
        if self.attempt.setup().exec.stacks == 0 || !can_debug(case, crash) {
            return None;
        }
        self.attempt.debug_crash(case, self.isolated, crash)
    }
}

/// Whether a result would not fit into a frame to the client.
fn has_too_many_subtests(result: &LeaseResult) -> bool {
    let LeaseResult::Judged(judged) = result else {
        return false;
    };
    let subtests = judged.run.output.subtests.as_ref();
    subtests.is_some_and(|subtests| subtests.size() > MAX_SENT_SUBTESTS)
}

/// Whether the output is that of a crash of which a debugger could say more.
fn can_debug(case: &TestCase, output: &Output) -> bool {
    let signal = output.exit.signal_name().unwrap_or_default();
    // The debugger has no terminal to give to a test that needs one.
    let process = case.process.as_ref();
    let needs_terminal = process.is_some_and(|process| process.streams == Streams::Terminal);
    CRASH_SIGNALS.contains(&signal)
        && !output.timed_out
        && !needs_terminal
        && !has_native_stack(output)
}

fn limits(case: &TestCase, setup: &Setup) -> Limits {
    let mut cap = setup.exec.output_cap;
    if case.judge.needs_whole_output() {
        cap = cap.max(WHOLE_OUTPUT);
    }
    Limits {
        timeout: case.timeout,
        grace: case.term_grace,
        abort: case.process.as_ref().is_some_and(|it| it.abort_on_timeout),
        cap,
    }
}

/// Calls `once` until the judge has decided, with one time limit for all runs: the tests of
/// predictable builds run several times. Returns the last output, with the time and memory of all.
fn until_judged<E>(
    setup: &Setup,
    regexes: &RegexCache,
    case: &TestCase,
    expected: Option<&[u8]>,
    limits: Limits,
    once: &mut impl FnMut(Limits, [LongReader<'_>; 2]) -> Result<Ended, E>,
) -> Result<Ran, E> {
    let mut judging = Judging::new(&case.judge, expected);
    let mut spent = Duration::ZERO;
    let mut memory = Memory::default();
    let mut started = None;
    loop {
        let limits = Limits {
            timeout: limits.timeout.saturating_sub(spent),
            ..limits
        };
        // An output that is longer than the cap is not kept whole, so the judge reads it as it comes.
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
        if let Some(judgement) = suspended.or_else(|| judging.judge(&output, regexes)) {
            output.subtests = judging.subtests;
            return Ok(Some((output, judgement)));
        }
    }
}
